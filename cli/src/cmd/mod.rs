//! The command tree: one file a subcommand, a folder a noun. Each file has its `Args`, whose doc comments are the help,
//! and `run(ui, ctx, args)`.
//!
//! To add a command: a file with those two, a line in the enum below (or in its noun's `Verb`), a line in the match that
//! runs it, and a line in `CONTENTS`, which a test holds against the enum.

mod audit;
mod bench;
mod broker;
mod cluster;
mod completion;
mod config;
mod console;
mod console_consumer;
mod console_producer;
mod dist;
mod doctor;
mod dump_log;
mod feature;
mod group;
mod install;
mod logs;
mod moving;
mod playground;
mod profile;
mod ps;
mod quorum;
mod release;
mod releases;
mod resume;
mod top;
mod topic;
mod uninstall;
mod version;
mod xcall;

use crate::args::ConnectArgs;
use crate::failure::Failure;
use crate::kafka::{Kafka, Settings, known_settings};
use crate::profile::Profiles;
use crate::ui::{Format, Settings as UiSettings, Ui};
use clap::{CommandFactory, Parser, Subcommand};
use signal_hook::consts::{SIGINT, SIGTERM};
use std::ffi::{OsString, c_int};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

const CONTENTS: &str = "\
Begin
  playground        brokers to try things on, on this machine: `kq playground -n 3`; kill, restart

Topics and records
  topic             create, list, describe, alter, delete, trim, offsets, elect-leaders, move
  console-producer  write records: `kq console-producer -t orders`
  console-consumer  read records: `kq console-consumer -t orders --from-beginning`

Groups
  group             list, describe, lag, seek, delete, delete-offsets, copy

The cluster
  cluster           from bare hosts to healthy, and all its life: `kq cluster deploy --start`
  broker            list, describe, logdirs, decommission, api-versions
  top               brokers, topics and groups, live: what comes in, who is behind
  quorum            status, add, remove, transfer: who agrees on the metadata, and who leads
  feature           list, upgrade, downgrade: what all brokers of a cluster can do
  config            get, set, unset, diff: settings of topics, brokers and groups while they run
  doctor            check the path from here to the cluster
  dump-log          what stands in log segments, indexes and snapshots
  bench             produce, consume, e2e; compare: against Apache Kafka; curves

Hosts, over ssh
  xcall             a command on all hosts at once: `kq xcall -- uptime`
  dist              files and folders to the same place on all hosts, as xsync did
  ps                where kqd runs: pid, version, uptime, memory, ports
  logs              server.log of all hosts in one stream: `kq logs -f`
  resume            go on with a run that was broken off
  audit             what was done to hosts, by whom, and how it went

Releases
  install           a release onto this machine, verified: from a file, a folder, a web server
  uninstall         off it again
  releases          which are installed, which one is active; --remote: what there is
  release           pack, key, trust: make releases, and say whose are installed

This tool
  profile           named clusters, so that -b need not be typed
  completion        for bash, zsh, fish, powershell
  version           print it

Every command explains itself: `kq topic create --help`. Addresses come from -b, KQ_BOOTSTRAP_SERVER, or a profile.
Exit codes: 0 done, 1 failed, 2 wrong usage, 3 check failed, 4 host unreachable, 5 failed on a host,
10 unhealthy or over a limit, 124 timed out, 130 interrupted.";

/// A Kafka cluster's operator in one tool
#[derive(Parser, Debug)]
#[command(
    name = "kq",
    version,
    about = "kq: operate kqd brokers, and any Kafka cluster",
    after_help = CONTENTS,
    help_template = "{about}\n\n{usage-heading} {usage}{after-help}\n",
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true
)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Create, list, describe, alter, delete, trim and move topics
    #[command(alias = "topics", subcommand_required = true, arg_required_else_help = true)]
    Topic {
        #[command(subcommand)]
        verb: topic::Verb,
    },
    #[command(alias = "produce")]
    ConsoleProducer(Box<console_producer::ProducerArgs>),
    #[command(alias = "consume")]
    ConsoleConsumer(Box<console_consumer::ConsumerArgs>),
    DumpLog(Box<dump_log::DumpArgs>),
    /// List and describe groups, watch their lag, move their offsets
    #[command(alias = "groups", subcommand_required = true, arg_required_else_help = true)]
    Group {
        #[command(subcommand)]
        verb: group::Verb,
    },
    /// Put a cluster on its hosts, start, stop, restart and watch it
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Cluster {
        #[command(subcommand)]
        verb: cluster::Verb,
    },
    /// List, describe and decommission brokers
    #[command(alias = "brokers", subcommand_required = true, arg_required_else_help = true)]
    Broker {
        #[command(subcommand)]
        verb: broker::Verb,
    },
    /// Look at the metadata quorum, and change who votes in it
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Quorum {
        #[command(subcommand)]
        verb: quorum::Verb,
    },
    /// See what the whole cluster can do, and change that
    #[command(alias = "features", subcommand_required = true, arg_required_else_help = true)]
    Feature {
        #[command(subcommand)]
        verb: feature::Verb,
    },
    /// Get, set, unset and compare settings
    #[command(alias = "configs", subcommand_required = true, arg_required_else_help = true)]
    Config {
        #[command(subcommand)]
        verb: config::Verb,
    },
    Playground(playground::Args),
    Install(install::Args),
    Uninstall(uninstall::Args),
    Releases(releases::Args),
    /// Make releases, and say whose are installed here
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Release {
        #[command(subcommand)]
        verb: release::Verb,
    },
    Ps(ps::Args),
    Resume(resume::Args),
    Audit(audit::Args),
    Dist(Box<dist::Args>),
    Xcall(Box<xcall::Args>),
    Top(Box<top::Args>),
    Logs(Box<logs::Args>),
    Doctor(doctor::Args),
    /// Measure how fast a cluster takes and gives records
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Bench {
        #[command(subcommand)]
        verb: bench::Verb,
    },
    /// Keep named clusters with their settings
    #[command(alias = "profiles", subcommand_required = true, arg_required_else_help = true)]
    Profile {
        #[command(subcommand)]
        verb: profile::Verb,
    },
    #[command(alias = "completions")]
    Completion(completion::Args),
    #[command(hide = true)]
    Generate(completion::GenerateArgs),
    Version(version::Args),
}

impl Cli {
    /// Runs the command and returns the exit code.
    pub fn run(self) -> u8 {
        self.run_in(&Ctx::default())
    }

    /// The same, perhaps as a part of something else.
    fn run_in(self, ctx: &Ctx) -> u8 {
        match self.command {
            Command::Topic { verb } => verb.run(ctx),
            Command::ConsoleProducer(args) => perform("console-producer", args.story.settings(Format::Table), |ui| {
                console_producer::run(ui, ctx, &args)
            }),
            Command::DumpLog(args) => {
                perform("dump-log", args.story.settings(Format::Table), |ui| dump_log::run(ui, ctx, &args))
            }
            Command::ConsoleConsumer(args) => perform("console-consumer", args.story.settings(Format::Table), |ui| {
                console_consumer::run(ui, ctx, &args)
            }),
            Command::Group { verb } => verb.run(ctx),
            Command::Cluster { verb } => verb.run(ctx),
            Command::Broker { verb } => verb.run(ctx),
            Command::Quorum { verb } => verb.run(ctx),
            Command::Feature { verb } => verb.run(ctx),
            Command::Config { verb } => verb.run(ctx),
            Command::Playground(args) => args.run(),
            Command::Install(args) => perform("install", args.output.settings(), |ui| install::run(ui, &args)),
            Command::Uninstall(args) => {
                perform("uninstall", args.story.settings(Format::Table), |ui| uninstall::run(ui, &args))
            }
            Command::Releases(args) => perform("releases", args.output.settings(), |ui| releases::run(ui, &args)),
            Command::Release { verb } => verb.run(&Cli::command()),
            Command::Dist(args) => perform("dist", args.output.settings(), |ui| dist::run(ui, ctx, &args)),
            Command::Ps(args) => perform("ps", args.output.settings(), |ui| ps::run(ui, &args)),
            Command::Resume(args) => resume::run(&args),
            Command::Audit(args) => perform("audit", args.output.settings(), |ui| audit::run(ui, &args)),
            Command::Xcall(args) => perform("xcall", args.output.settings(), |ui| xcall::run(ui, &args)),
            Command::Logs(args) => perform("logs", args.story.settings(Format::Table), |ui| logs::run(ui, &args)),
            Command::Top(args) => perform("top", args.output.settings(), |ui| top::run(ui, ctx, &args)),
            Command::Doctor(args) => perform("doctor", args.common.settings(), |ui| doctor::run(ui, ctx, &args)),
            Command::Bench { verb } => verb.run(ctx),
            Command::Profile { verb } => verb.run(ctx),
            Command::Completion(args) => {
                perform("completion", UiSettings::default(), |ui| completion::run(ui, Cli::command(), &args))
            }
            Command::Generate(args) => {
                perform("generate", UiSettings::default(), |ui| completion::generate(ui, &Cli::command(), &args))
            }
            Command::Version(args) => perform("version", args.settings(), version::run),
        }
    }
}

/// What commands share that is not the user's face: how to get at a cluster.
#[derive(Debug, Default)]
pub struct Ctx {
    /// The run that goes on: `kq resume`.
    pub resumes: Option<String>,
}

impl Ctx {
    /// The cluster that the flags, the environment and the profiles name. Nothing is connected yet.
    ///
    /// # Errors
    /// A usage failure for settings that are wrong.
    pub fn kafka(&self, ui: &Ui, connect: &ConnectArgs, timeout: Option<Duration>) -> Result<Kafka, Failure> {
        let settings = Settings::resolve(connect, timeout, &Profiles::load()?)?;
        settings.warnings.iter().for_each(|warning| ui.warn(warning));
        Ok(Kafka::new(settings, ui.loudness()))
    }
}

/// Runs one command under its dotted name, with its user; returns the exit code.
pub fn perform(name: &'static str, settings: UiSettings, run: impl FnOnce(&mut Ui) -> Result<(), Failure>) -> u8 {
    let mut ui = Ui::new(name, settings);
    let result = run(&mut ui);
    ui.finish(result)
}

/// Set by Ctrl-C and by SIGTERM. A second Ctrl-C ends kq at once.
///
/// # Errors
/// When the system does not let kq listen for signals.
pub fn stop_flag() -> Result<Arc<AtomicBool>, Failure> {
    stop_flag_on(&[SIGINT, SIGTERM])
}

/// As [`stop_flag`], set by these signals.
///
/// # Errors
/// As [`stop_flag`].
pub fn stop_flag_on(signals: &[c_int]) -> Result<Arc<AtomicBool>, Failure> {
    let stop = Arc::default();
    // Before what sets the flag, or the first Ctrl-C would do. Only Ctrl-C: `timeout`, and a terminal that closes, may
    // send their signals twice in a row.
    signal_hook::flag::register_conditional_shutdown(SIGINT, 130, Arc::clone(&stop)).map_err(deaf)?;
    set_by(&stop, signals)?;
    Ok(stop)
}

/// As [`stop_flag_on`], for who has to tidy up: a second Ctrl-C changes nothing.
///
/// # Errors
/// As [`stop_flag`].
pub fn patient_stop_flag_on(signals: &[c_int]) -> Result<Arc<AtomicBool>, Failure> {
    let stop = Arc::default();
    set_by(&stop, signals)?;
    Ok(stop)
}

fn set_by(stop: &Arc<AtomicBool>, signals: &[c_int]) -> Result<(), Failure> {
    signals.iter().try_for_each(|signal| signal_hook::flag::register(*signal, Arc::clone(stop)).map(drop)).map_err(deaf)
}

fn deaf(error: std::io::Error) -> Failure {
    Failure::new("SIGNAL", "cannot listen for Ctrl-C").because(error)
}

/// What is answered before the command line is parsed: the daemon's part, `--help-json`, `-X list`.
pub fn early(words: &[OsString]) -> Option<ExitCode> {
    if words.get(1).is_some_and(|word| word == crate::DAEMON_WORD) {
        return Some(kqd::main(words.iter().skip(2).cloned()));
    }
    if words.get(1).is_some_and(|word| word == crate::agent::WORD) {
        return Some(crate::agent::main());
    }
    if words.get(1).is_some_and(|word| word == crate::keeper::WORD) {
        return Some(crate::keeper::main(words.iter().skip(2).cloned()));
    }
    let mine: Vec<&OsString> = words.iter().skip(1).take_while(|word| *word != "--").collect();
    if mine.iter().any(|word| *word == "--help-json") {
        let names: Vec<String> = mine.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        let code = perform("help", UiSettings::default(), |ui| completion::help_json(ui, Cli::command(), &names));
        return Some(ExitCode::from(code));
    }
    let listed = mine.iter().any(|word| *word == "-Xlist") || mine.windows(2).any(|w| w[0] == "-X" && w[1] == "list");
    listed.then(|| {
        let width = known_settings().map(|known| known.name.len()).max().unwrap_or(0);
        ExitCode::from(perform("settings", UiSettings::default(), |ui| {
            known_settings().try_for_each(|k| {
                ui.text(&format!("{:width$}  {} [{}]\n", k.name, k.doc, k.default.unwrap_or_default()))
            })
        }))
    })
}

/// Shows what clap has to say: help on stdout, a usage error on stderr (and in the JSON envelope when JSON was asked for).
pub fn usage(error: &clap::Error, words: &[OsString]) -> u8 {
    let _ = error.print();
    if !error.use_stderr() {
        return 0;
    }
    let wants_json = words.iter().any(|word| word == "-ojson" || word == "--output=json")
        || words.windows(2).any(|w| (w[0] == "-o" || w[0] == "--output") && w[1] == "json");
    if wants_json {
        let message = error.to_string();
        let first = message.lines().next().unwrap_or_default().trim_start_matches("error: ").to_string();
        println!("{:#}", serde_json::json!({ "kq": 1, "command": null, "error": Failure::usage(first).to_json() }));
    }
    2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tree_is_sound() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_contents_name_every_command() {
        for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
            let line = format!("\n  {} ", command.get_name());
            let name = command.get_name();
            assert!(CONTENTS.contains(&line), "add a line for `{name}` to CONTENTS in cli/src/cmd/mod.rs");
        }
    }
}
