//! kqd, the I/O layer around the core. It owns the sockets, files, threads and clock, and the core makes all decisions.
//!
//! ```text
//! cli, startup, bootstrap   from the command line to a running broker
//! environment               settings from KAFKA_* variables
//! event_loop                wait, take the requests, step, execute
//! executor                  carries out the core's effects
//! net                       listeners, and the processors that own connections
//! disk                      the real disk, directory locks, and the threads that run storage jobs
//! remote                    the object store
//! admin                     HTTP: health checks, probes and metrics
//! services                  the tokio runtime, the HTTP server and the schema registry
//! telemetry                 forwards clients' metrics to a collector
//! runtime                   clock, timers, thread pool and completions
//! tls, oauth                stores and encryption; OAuth tokens and keys. Both are also for the CLI
//! kerberos                  checks and gets Kerberos tickets, also for the CLI
//! logging, zookeeper        server.log; the ZooKeeper session
//! recovery                  reads stored metadata, also for the CLI; rebuilds a lost quorum
//! input                     reads users' files, also for the CLI
//! internal                  items for the CLI that are no interface
//! deprecated                old names of public items
//! ```

mod admin;
mod bootstrap;
mod cli;
mod deprecated;
mod disk;
mod environment;
mod event_loop;
mod executor;
#[doc(hidden)]
pub mod internal;
pub mod logging;
mod mirror_sources;
mod net;
pub mod recovery;
pub mod remote;
mod runtime;
mod services;
mod startup;
mod telemetry;
mod zookeeper;

pub use admin::metrics;
#[allow(deprecated, reason = "the released path")]
pub use deprecated::note;
pub use disk::{format, refuse_foreign};
pub use kq_connect::{input, kerberos, oauth, tls};
pub use zookeeper::zookeeper_connector;

use kq::config::BrokerSettings;
use kq_connect::random;
use startup::run;
use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

/// Runs kqd with the given arguments (excluding the program name) and returns its exit code.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let options = match cli::parse(args) {
        Ok(options) => options,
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
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("kqd: {why}");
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
