//! `kafka-consumer-groups.sh`: lists, describes and deletes consumer groups, and resets or deletes their offsets.
//!
//! Kafka's tool exits with 1 only for a mistake on the command line. It prints every other error to stdout and exits
//! with 0, so scripts search the output for `Error:`.

mod arguments;
mod delete;
mod describe;
pub(super) mod errors;
pub(super) mod hash_order;
mod list;
mod regex;
mod reset;
mod stdout;
mod timestamp;
mod topics;

use super::options::{self, ClusterOptions};
use crate::output::printable;
use arguments::Arguments;
use errors::{Abort, print_cause};
use kq_client::connection::{Kafka, To, UNREACHABLE};
use std::ffi::OsString;
use std::time::Duration;

pub(crate) fn main(words: &[OsString]) -> u8 {
    let arguments: Arguments = match options::parse(words) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    match run(&arguments) {
        Ok(()) => 0,
        Err(Abort::Usage(message)) => {
            eprintln!("{}\nRun with --help to see the options.", printable(&message));
            options::FAILED
        }
        Err(Abort::Failed(message)) => {
            stdout::print_error(&format!("Executing consumer group command failed due to {message}"));
            0
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), Abort> {
    arguments.check()?;
    arguments.warn();
    if let Some(pattern) = arguments::single("validate-regex", &arguments.validate_regex)? {
        regex::run(pattern);
        return Ok(());
    }
    let kafka = &mut connect(&arguments.cluster, arguments.timeout()?)?;
    if arguments.list {
        list::run(kafka, arguments)
    } else if arguments.describe {
        describe::run(kafka, arguments)
    } else if arguments.delete {
        delete::groups(kafka, arguments)
    } else if arguments.delete_offsets {
        delete::offsets(kafka, arguments)
    } else {
        reset::run(kafka, arguments)
    }
}

/// Creates the client and, like Kafka's, waits for a broker that is still starting. If none becomes reachable, the
/// first request reports that, because the message depends on the request.
fn connect(cluster: &ClusterOptions, timeout: Duration) -> Result<Kafka, Abort> {
    let client = cluster.client().map_err(|failure| {
        print_cause(&failure);
        match &cluster.command_config {
            Some(path) if !path.exists() => {
                Abort::Failed(format!("java.nio.file.NoSuchFileException: {}", path.display()))
            }
            _ if cluster.zookeeper.is_some() => Abort::Usage("cannot connect to the cluster with --zookeeper".into()),
            _ => Abort::Failed("Failed to create new KafkaAdminClient".into()),
        }
    })?;
    let mut settings = client.settings().clone();
    settings.timeout = timeout;
    let mut kafka = Kafka::new(settings);
    let mut retry = kafka.retry();
    let mut has_warned = false;
    while let Some(failure) = kafka.link(To::Any).err() {
        if failure.code != UNREACHABLE || !retry.after(&failure) {
            break;
        }
        if !std::mem::replace(&mut has_warned, true) {
            eprintln!("WARN {}; retrying for up to {} ms", printable(&failure.message), timeout.as_millis());
        }
    }
    Ok(kafka)
}
