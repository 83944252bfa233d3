//! The command tree, with one file per subcommand and one directory per command group. Each file defines `Args`, whose
//! doc comments are the help text, `schema()` for `-o schema`, and `run(ui, ctx, args)`.
//!
//! To add a command, create such a file, add a variant to the enum below (or to its group's `Verb`), add an arm to the
//! match that runs it, and add a line to the list in `help`, which a test checks against the enum.

mod acl;
mod audit;
mod backup;
mod bench;
mod broker;
mod client;
mod cluster;
mod completion;
mod config;
mod console_consumer;
pub(crate) mod console_producer;
pub(crate) mod dist;
mod doctor;
pub(crate) mod dump_log;
mod effect;
mod feature;
mod group;
mod help;
mod install;
mod keep;
mod logs;
mod mirror;
mod plan_folding;
mod plan_output;
mod playground;
mod profile;
mod proto_args;
mod ps;
mod push;
mod quorum;
mod quota;
mod reassigning;
mod release;
mod releases;
mod resources;
mod restore;
mod resume;
mod schema;
mod set_aside;
mod shorthand;
mod tips;
mod token;
mod top;
mod topic;
mod txn;
mod ui;
mod uniform;
mod uninstall;
mod user;
mod version;
pub(crate) mod xcall;

use crate::args::ConnectArgs;
use crate::output::{Format, OutputSchema, Settings as UiSettings, Ui};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use effect::Effect;
use kq_cli_base::failure::Failure;
use kq_client::admin::memory_shortage;
use kq_client::connection::{Kafka, known_settings};
use kq_fleet::addressing;
use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

/// Command-line tool for operating Kafka clusters
#[derive(Parser, Debug)]
#[command(
    name = "kq",
    version,
    about = "kq: operate kqd brokers and any Kafka cluster",
    after_help = help::COMMANDS,
    help_template = help::OWN_LIST,
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
    #[arg(skip)]
    effect: Effect,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Create, list, describe, alter, delete, copy, trim and move topics
    #[command(alias = "topics", subcommand_required = true, arg_required_else_help = true)]
    Topic {
        #[command(subcommand)]
        verb: topic::Verb,
    },
    #[command(alias = "produce")]
    ConsoleProducer(Box<console_producer::ProducerArgs>),
    #[command(alias = "consume")]
    ConsoleConsumer(Box<console_consumer::ConsumerArgs>),
    Push(Box<push::Args>),
    /// List, register, check and delete the schemas of a schema registry
    #[command(alias = "schemas", subcommand_required = true, arg_required_else_help = true)]
    Schema {
        #[command(subcommand)]
        verb: schema::Verb,
    },
    DumpLog(Box<dump_log::DumpArgs>),
    /// List and describe consumer groups, monitor their lag and reset their offsets
    #[command(alias = "groups", subcommand_required = true, arg_required_else_help = true)]
    Group {
        #[command(subcommand)]
        verb: group::Verb,
    },
    /// List, describe and abort transactions, and find hanging ones
    #[command(alias = "transactions", subcommand_required = true, arg_required_else_help = true)]
    Txn {
        #[command(subcommand)]
        verb: txn::Verb,
    },
    /// Deploy, start, stop, restart and monitor a cluster
    #[command(subcommand_required = true, arg_required_else_help = true)]
    #[command(after_help = help::CLUSTER_COMMANDS, help_template = help::OWN_LIST)]
    Cluster {
        #[command(subcommand)]
        verb: cluster::Verb,
    },
    /// List, describe, demote and decommission brokers
    #[command(alias = "brokers", subcommand_required = true, arg_required_else_help = true)]
    Broker {
        #[command(subcommand)]
        verb: broker::Verb,
    },
    /// Copy topics from another cluster with the same offsets, to migrate or to keep a standby
    #[command(alias = "mirrors", subcommand_required = true, arg_required_else_help = true)]
    Mirror {
        #[command(subcommand)]
        verb: mirror::Verb,
    },
    /// Show, update and check the backup in the remote store
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Backup {
        #[command(subcommand)]
        verb: backup::Verb,
    },
    /// List, copy and discard the records that brokers have set aside
    #[command(subcommand_required = true, arg_required_else_help = true)]
    SetAside {
        #[command(subcommand)]
        verb: set_aside::Verb,
    },
    /// Show the metadata quorum and change its voters
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Quorum {
        #[command(subcommand)]
        verb: quorum::Verb,
    },
    /// Show and change cluster-wide feature levels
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
    /// List, create and delete SCRAM users, and change their passwords
    #[command(alias = "users", subcommand_required = true, arg_required_else_help = true)]
    User {
        #[command(subcommand)]
        verb: user::Verb,
    },
    /// List, create, renew and expire delegation tokens
    #[command(alias = "tokens", subcommand_required = true, arg_required_else_help = true)]
    Token {
        #[command(subcommand)]
        verb: token::Verb,
    },
    /// List, add and remove ACLs, and explain access decisions
    #[command(alias = "acls", subcommand_required = true, arg_required_else_help = true)]
    Acl {
        #[command(subcommand)]
        verb: acl::Verb,
    },
    /// List the clients of the cluster
    #[command(alias = "clients", subcommand_required = true, arg_required_else_help = true)]
    Client {
        #[command(subcommand)]
        verb: client::Verb,
    },
    /// List, set and delete client quotas
    #[command(alias = "quotas", subcommand_required = true, arg_required_else_help = true)]
    Quota {
        #[command(subcommand)]
        verb: quota::Verb,
    },
    Export(Box<resources::export::Args>),
    Diff(Box<resources::diff::Args>),
    Apply(Box<resources::apply::Args>),
    Playground(playground::Args),
    Ui(ui::Args),
    Install(install::Args),
    Uninstall(uninstall::Args),
    Releases(releases::Args),
    /// Build releases and manage trusted signing keys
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
    Restore(restore::Args),
    Doctor(doctor::Args),
    /// Measure a cluster's produce and consume performance
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Bench {
        #[command(subcommand)]
        verb: bench::Verb,
    },
    /// Manage named clusters and their client settings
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
    /// Parses a command line, which starts with the program's name and may use [short forms](shorthand).
    ///
    /// # Errors
    /// The command line is invalid, or asks for help.
    pub(crate) fn from_words(words: &[OsString]) -> Result<Cli, clap::Error> {
        let matches = uniform::parse(Cli::command(), words)?;
        Ok(Cli { effect: Effect::of(&matches), ..Cli::from_arg_matches(&matches)? })
    }

    /// Runs the command and returns the exit code.
    pub(crate) fn run(self) -> u8 {
        self.run_in(None)
    }

    /// Runs the command as the continuation of the run `resumes`, if there is one.
    fn run_in(self, resumes: Option<String>) -> u8 {
        let ctx = &Ctx { resumes, effect: self.effect };
        match self.command {
            Command::Topic { verb } => verb.run(ctx),
            Command::ConsoleProducer(args) => {
                perform("console-producer", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                    console_producer::run(ui, ctx, &args).map_err(without_timeout_flag)
                })
            }
            Command::DumpLog(args) => {
                perform("dump-log", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                    dump_log::run(ui, ctx, &args)
                })
            }
            Command::ConsoleConsumer(args) => {
                perform("console-consumer", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                    console_consumer::run(ui, ctx, &args).map_err(without_timeout_flag)
                })
            }
            Command::Push(args) => perform("push", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                push::run(ui, ctx, &args).map_err(without_timeout_flag)
            }),
            Command::Schema { verb } => verb.run(ctx),
            Command::Group { verb } => verb.run(ctx),
            Command::Txn { verb } => verb.run(ctx),
            Command::Cluster { verb } => verb.run(ctx),
            Command::Broker { verb } => verb.run(ctx),
            Command::Mirror { verb } => verb.run(ctx),
            Command::Backup { verb } => verb.run(ctx),
            Command::SetAside { verb } => verb.run(ctx),
            Command::Quorum { verb } => verb.run(ctx),
            Command::Feature { verb } => verb.run(ctx),
            Command::Config { verb } => verb.run(ctx),
            Command::User { verb } => verb.run(ctx),
            Command::Token { verb } => verb.run(ctx),
            Command::Acl { verb } => verb.run(ctx),
            Command::Quota { verb } => verb.run(ctx),
            Command::Client { verb } => verb.run(ctx),
            Command::Export(args) => {
                perform("export", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                    resources::export::run(ui, ctx, &args)
                })
            }
            Command::Diff(args) => perform("diff", args.plan.common.settings(), resources::schema(), |ui| {
                resources::diff::run(ui, ctx, &args)
            }),
            Command::Apply(args) => perform("apply", args.plan.common.settings(), resources::schema(), |ui| {
                resources::apply::run(ui, ctx, &args)
            }),
            Command::Playground(args) => args.run(),
            Command::Ui(args) => {
                perform("ui", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| ui::run(ui, ctx, &args))
            }
            Command::Install(args) => {
                perform("install", args.output.settings(), install::schema(&args), |ui| install::run(ui, &args))
            }
            Command::Uninstall(args) => {
                perform("uninstall", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                    uninstall::run(ui, &args)
                })
            }
            Command::Releases(args) => {
                perform("releases", args.output.settings(), releases::schema(&args), |ui| releases::run(ui, &args))
            }
            Command::Release { verb } => verb.run(&Cli::command()),
            Command::Dist(args) => {
                perform("dist", args.output.settings(), dist::schema(), |ui| dist::run(ui, ctx, &args))
            }
            Command::Ps(args) => perform("ps", args.output.settings(), ps::schema(), |ui| ps::run(ui, &args)),
            Command::Resume(args) => resume::run(&args),
            Command::Audit(args) => {
                perform("audit", args.output.settings(), audit::schema(&args), |ui| audit::run(ui, &args))
            }
            Command::Xcall(args) => {
                perform("xcall", args.output.settings(), xcall::schema(), |ui| xcall::run(ui, &args))
            }
            Command::Logs(args) => {
                perform("logs", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| logs::run(ui, &args))
            }
            Command::Top(args) => perform("top", args.output.settings(), top::schema(), |ui| top::run(ui, ctx, &args)),
            Command::Restore(args) => {
                perform("restore", args.common.settings(), restore::schema(&args), |ui| restore::run(ui, ctx, &args))
            }
            Command::Doctor(args) => {
                perform("doctor", args.common.settings(), doctor::schema(&args), |ui| doctor::run(ui, ctx, &args))
            }
            Command::Bench { verb } => verb.run(ctx),
            Command::Profile { verb } => verb.run(ctx),
            Command::Completion(args) => perform("completion", UiSettings::default(), OutputSchema::None, |ui| {
                completion::run(ui, Cli::command(), &args)
            }),
            Command::Generate(args) => perform("generate", UiSettings::default(), OutputSchema::None, |_| {
                completion::generate(&Cli::command(), &args)
            }),
            Command::Version(args) => perform("version", args.settings(), version::schema(), version::run),
        }
    }
}

/// State shared by all commands, other than the UI.
#[derive(Debug, Default)]
pub(crate) struct Ctx {
    /// Id of the run that `kq resume` is continuing.
    pub resumes: Option<String>,
    effect: Effect,
}

impl Ctx {
    /// Creates a client for the cluster selected by the flags, environment and profiles. It connects lazily.
    ///
    /// # Errors
    /// A usage error if a setting is invalid.
    pub(crate) fn kafka(&self, ui: &Ui, connect: &ConnectArgs, timeout: Option<Duration>) -> Result<Kafka, Failure> {
        let settings = addressing::client_settings(ui, &connect.sources(), timeout, self.effect.alters)?;
        self.begin_plan(ui);
        ui.client_settings.get_or_init(|| settings.clone());
        Ok(Kafka::new(settings))
    }

    /// Names the selected cluster, if the command is going to print a plan.
    fn begin_plan(&self, ui: &Ui) {
        if self.effect.prints_plan {
            ui.begin_plan();
        }
    }
}

/// Runs one command with a new UI and returns the exit code. `name` is the dotted command name. With `-o schema`,
/// prints `schema` instead.
pub(crate) fn perform(
    name: &'static str,
    settings: UiSettings,
    schema: OutputSchema,
    run: impl FnOnce(&mut Ui) -> Result<(), Failure>,
) -> u8 {
    let mut ui = Ui::new(name, settings);
    crate::output::logging::install(ui.verbosity(), ui.colored(&std::io::stderr()));
    let measures_or_deploys = name.starts_with("bench.")
        || ["cluster.deploy", "cluster.upgrade", "dist", "playground", "release.pack", "version"].contains(&name);
    if let Some(warning) = kqd::unoptimized_warning().filter(|_| measures_or_deploys) {
        ui.warn(warning);
    }
    let mut result = schema.print_or_run(&mut ui, run);
    if let Some(settings) = ui.client_settings.get() {
        result = result.map_err(|failure| memory_shortage::explain(settings, failure));
    }
    ui.finish(result)
}

/// Replaces the default hint of a timeout, for a command that has no `--timeout` or gives it another meaning.
fn without_timeout_flag(failure: Failure) -> Failure {
    if failure.hint != Failure::timed_out("").hint {
        return failure;
    }
    failure.hint("raise default.api.timeout.ms and request.timeout.ms with -X to wait longer")
}

/// Handles the invocations that bypass clap: daemon, agent and supervisor modes, `--help-json` and `-X list`.
pub(crate) fn run_before_parsing(words: &[OsString]) -> Option<ExitCode> {
    if words.get(1).is_some_and(|word| word == completion::names::FLAG) {
        return Some(completion::names::run(Cli::command(), &words[2..]));
    }
    if words.get(1).is_some_and(|word| word == kq_cli_base::DAEMON_FLAG) {
        return Some(kqd::main(words.iter().skip(2).cloned()));
    }
    if words.get(1).is_some_and(|word| word == kq_fleet::agent::FLAG) {
        return Some(kq_fleet::agent::serve(Box::new(std::io::stdin()), Box::new(std::io::stdout())));
    }
    if words.get(1).is_some_and(|word| word == kq_fleet::supervisor::FLAG) {
        return Some(keep::run(words.iter().skip(2).cloned()));
    }
    let mine: Vec<&OsString> = words.iter().skip(1).take_while(|word| *word != "--").collect();
    if mine.iter().any(|word| *word == "--help-json") {
        let names: Vec<String> = mine.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        let code = perform("help", UiSettings::default(), OutputSchema::None, |ui| {
            completion::help_json(ui, Cli::command(), &names)
        });
        return Some(ExitCode::from(code));
    }
    let listed = mine.iter().any(|word| *word == "-Xlist") || mine.windows(2).any(|w| w[0] == "-X" && w[1] == "list");
    listed.then(|| {
        let width = known_settings().map(|known| known.name.len()).max().unwrap_or(0);
        ExitCode::from(perform("settings", UiSettings::default(), OutputSchema::None, |ui| {
            known_settings().try_for_each(|k| {
                ui.text(&format!("{:width$}  {} [{}]\n", k.name, k.doc, k.default.unwrap_or_default()))
            })
        }))
    })
}

/// Prints clap's output: help on stdout, or a usage error on stderr (and in the JSON envelope if JSON was requested).
pub(crate) fn usage(error: &clap::Error, words: &[OsString]) -> u8 {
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
    fn command_tree_is_valid() {
        Cli::command().debug_assert();
    }
}
