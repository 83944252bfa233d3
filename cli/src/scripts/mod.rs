//! Drop-in replacements for Apache Kafka's shell scripts. Each runs as `kq --script NAME`, or as a link to `kq` with
//! that name. Other scripts parse their output, so flags, stdout and exit codes are those of Kafka 4.4.
//!
//! To add a script:
//!
//! 1. Create a module in `cli/src/scripts`, following `get_offsets.rs`. Match Kafka's flags, stdout and exit codes.
//! 2. Add it to `SCRIPTS` in `cli/src/scripts/mod.rs`, to `cli/src/fleet/release/scripts.rs` and to
//!    `config/container/install.sh`.
//! 3. Add Kafka's main class to `run_class.rs` and `tests/clients/scripts.py`, and compare the two tools in a test.
//! 4. List the script and its differences in docs/deployment.md.

mod acls;
mod add_scram;
mod admin;
mod broker_api_versions;
mod configs;
mod console_consumer;
mod console_producer;
mod console_shared;
mod consumer_groups;
mod consumer_perf_test;
mod delegation_tokens;
mod delete_records;
mod dump_log;
mod get_offsets;
mod hosts;
mod installation;
mod java_library;
mod leader_election;
mod log_dirs;
mod metadata_quorum;
mod node_config;
mod options;
mod partition_lists;
mod producer_perf_test;
mod reassign_partitions;
mod run_class;
mod server_start;
mod server_stop;
mod storage;
mod topic_filter;
mod topics;
mod xcall;
mod xsync;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

/// The first argument with which `config/release/kafka-script.sh` runs kq. The name of the script follows it.
const FLAG: &str = "--script";

/// Runs a script and returns its exit code. The first word is the path that the script was started under.
type Main = fn(&[OsString]) -> u8;

const SCRIPTS: [(&str, Main); 23] = [
    ("kafka-acls.sh", acls::main),
    ("kafka-broker-api-versions.sh", broker_api_versions::main),
    ("kafka-configs.sh", configs::main),
    ("kafka-console-consumer.sh", console_consumer::main),
    ("kafka-console-producer.sh", console_producer::main),
    ("kafka-consumer-groups.sh", consumer_groups::main),
    ("kafka-consumer-perf-test.sh", consumer_perf_test::main),
    ("kafka-delegation-tokens.sh", delegation_tokens::main),
    ("kafka-delete-records.sh", delete_records::main),
    ("kafka-dump-log.sh", dump_log::main),
    ("kafka-get-offsets.sh", get_offsets::main),
    ("kafka-leader-election.sh", leader_election::main),
    ("kafka-log-dirs.sh", log_dirs::main),
    ("kafka-metadata-quorum.sh", metadata_quorum::main),
    ("kafka-producer-perf-test.sh", producer_perf_test::main),
    ("kafka-reassign-partitions.sh", reassign_partitions::main),
    ("kafka-run-class.sh", run_class::main),
    ("kafka-server-start.sh", server_start::main),
    ("kafka-server-stop.sh", server_stop::main),
    ("kafka-storage.sh", storage::main),
    ("kafka-topics.sh", topics::main),
    ("xcall.sh", xcall::main),
    ("xsync", xsync::main),
];

/// Runs the script that the command line asks for, if any.
pub(crate) fn dispatch(words: &[OsString]) -> Option<ExitCode> {
    let code = match words {
        [_, flag, name, ..] if flag == FLAG => run(&words[2..]).unwrap_or_else(|| {
            let name = name.to_string_lossy();
            eprintln!("kq has no script {} (hint: link to a script instead of renaming it)", name.escape_debug());
            options::FAILED
        }),
        _ => run(words)?,
    };
    Some(ExitCode::from(code))
}

/// Runs the script that the first word names, if any. The `.sh` is optional, because some packages of Kafka omit it.
fn run(words: &[OsString]) -> Option<u8> {
    let started_as = Path::new(words.first()?).file_name()?.to_str()?;
    let (_, main) =
        SCRIPTS.into_iter().find(|(name, _)| *name == started_as || name.strip_suffix(".sh") == Some(started_as))?;
    Some(main(words))
}

#[cfg(test)]
mod tests {
    use kq_fleet::release::{links, scripts};

    #[test]
    fn a_release_has_every_script() {
        assert_eq!(super::SCRIPTS.map(|(name, _)| name).to_vec(), [scripts::NAMES, links::NAMES].concat());
    }

    #[test]
    fn the_image_has_every_kafka_script() {
        let words: Vec<&str> = include_str!("../../../config/container/install.sh").split([' ', ';']).collect();
        for name in scripts::NAMES.iter().filter_map(|name| name.strip_prefix("kafka-")?.strip_suffix(".sh")) {
            assert!(words.contains(&name), "{name}");
        }
    }
}
