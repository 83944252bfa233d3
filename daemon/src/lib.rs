//! kqd, the I/O layer around the core. It owns the sockets, files, threads and clock, and the core makes all decisions.
//!
//! Begin with `startup.rs`, which goes from the settings to a running broker, and then read `event_loop`. The program is
//! [`main`], which takes the arguments of the command line:
//!
//! ```
//! let folder = tempfile::tempdir()?;
//! let file = folder.path().join("server.properties");
//! std::fs::write(&file, "node.id=1\nnum.partitions=3\n")?;
//! assert_eq!(kqd::main(["--check-config".into(), file.into()]), std::process::ExitCode::SUCCESS);
//! # Ok::<(), std::io::Error>(())
//! ```
//!
//! # Layers
//!
//! A module never imports from a higher layer, and the imports within a layer form no cycle
//! (`tests/unit/tidy` checks this):
//!
//! ```text
//!  6  startup  ports  start_watch         from the settings to a running broker
//!  5  bootstrap  recovery                 finds a running cluster; reads stored metadata and rebuilds a lost quorum
//!  5  cluster_id_file                     keeps a node without its disks from forming a new cluster
//!  5  event_loop                          wait, take the requests and completions, step the core, execute its effects
//!  4  admin  registry                     HTTP routes: health checks, probes, metrics and reloads; the schema registry
//!  4  remote  telemetry                   clients of the object store and of the collector for clients' metrics
//!  4  zookeeper  mirror_sources           clients of ZooKeeper and of the mirrors' sources
//!  3  cli  environment  memory_plan       settings from the command line, files and KAFKA_* variables
//!  2  net  disk  http                     connections and network threads; files and storage workers; the HTTP server
//!  1  logging  metrics                    server.log; counters and their text format
//!  0  process                             the umask, and the warning of a build without optimization
//!  0  runtime                             clock, memory, timers, epoll, mailbox and thread pools
//! ```

#![warn(unreachable_pub)]

mod admin;
mod bootstrap;
mod cli;
mod cluster_id_file;
mod disk;
mod environment;
mod event_loop;
mod http;
pub mod logging;
mod memory_plan;
pub mod metrics;
mod mirror_sources;
mod net;
mod ports;
mod process;
pub mod recovery;
mod registry;
pub mod remote;
mod runtime;
mod start_watch;
mod startup;
mod telemetry;
mod zookeeper;

pub use cluster_id_file::CLUSTER_ID_FILE;
pub use disk::metadata_dir::{LOCATION_FILE, METADATA_LOG_DIR, has_metadata_log, storage_dirs, with_metadata_dir};
pub use disk::standalone::write_standalone_quorum;
pub use disk::{format, refuse_foreign};
pub use kq_connect::input;
pub(crate) use kq_connect::{kerberos, oauth, tls};
pub use process::{keep_new_files_private, unoptimized_warning};
pub use zookeeper::{ZOOKEEPER_TOO_OLD, ZOOKEEPER_UPGRADE_HINT, check_zookeeper_version, zookeeper_connector};

use kq_config::BrokerSettings;
use kq_connect::random;
use startup::run;
use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

/// Runs kqd with the given arguments (excluding the program name) and returns its exit code.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let options = match cli::parse(args) {
        Ok(options) => options.limited_to(runtime::memory::limit()),
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(2) } else { ExitCode::SUCCESS };
        }
    };
    let loaded = match cli::settings(&options) {
        Ok(loaded) => loaded,
        Err(problems) => {
            problems.iter().for_each(|problem| eprintln!("kqd: {problem}"));
            return ExitCode::from(2);
        }
    };
    runtime::memory::configure(loaded.settings.memory_limit_bytes);
    if options.check_config {
        if let Err(problem) = startup::load_stores(&loaded.settings).and(remote::check_settings(&loaded.settings)) {
            eprintln!("kqd: {problem}");
            return ExitCode::from(2);
        }
        loaded.warnings.iter().for_each(|warning| eprintln!("kqd: warning: {warning}"));
        loaded.notes.iter().for_each(|note| eprintln!("kqd: note: {note}"));
        let _ = writeln!(std::io::stdout(), "the configuration is valid");
        return ExitCode::SUCCESS;
    }
    keep_new_files_private();
    // A closed stdout is not an error.
    let print = |line: String| drop(writeln!(std::io::stdout(), "{line}"));
    let ended = if options.describe_metadata {
        recovery::description(&loaded.settings).map(print)
    } else if let Some(path) = &options.export_metadata {
        recovery::export_to(&loaded.settings, path).map(print)
    } else if !options.recover_quorum.is_empty() {
        recovery::recover(&loaded.settings, &options.recover_quorum, options.recover_from.as_deref()).map(print)
    } else {
        run(&options, loaded, |addresses| {
            if options.ready_line {
                let http = addresses.http.as_deref().unwrap_or("off");
                let registry = addresses.registry.as_ref().map(|url| format!(" registry={url}")).unwrap_or_default();
                print(format!("READY {} http={http}{registry}", addresses.listeners.join(",")));
            }
        })
    };
    logging::flush();
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            logging::print_failure(&why);
            ExitCode::FAILURE
        }
    }
}

/// The settings of a kqd that is started in `working_dir` with these arguments and environment variables.
///
/// # Errors
/// Returns one message per problem in the arguments or the configuration.
pub fn settings_of(
    args: impl IntoIterator<Item = OsString>,
    working_dir: &Path,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<BrokerSettings, Vec<String>> {
    let mut options = cli::parse_in(args, environment).map_err(|error| {
        vec![error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()]
    })?;
    options.config = options.config.take().map(|file| working_dir.join(file));
    working_dir.clone_into(&mut options.working_dir);
    cli::settings(&options).map(|loaded| loaded.settings)
}

/// The command line of kqd, for generating its man page and shell completions.
pub fn command() -> clap::Command {
    <cli::Options as clap::CommandFactory>::command()
}
