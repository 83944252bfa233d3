//! `kq playground`: temporary local brokers for experiments.

mod faults;

use crate::args::VerbosityArgs;
use crate::cmd::perform;
use crate::output::{Format, OutputSchema, Ui};
use faults::BrokerArgs;
use kq_cli_base::failure::{Failure, INTERRUPTED};
use kq_cli_base::signal::graceful_stop_flag_on;
use kq_client::admin::topics::create::{NewTopics, create};
use kq_client::connection::profile::{Profile, Profiles};
use kq_client::connection::{Kafka, Settings, URL_SETTING};
use kq_fleet::playground::cluster::{ClusterOptions, LocalCluster};
use kq_fleet::playground::dir::PlaygroundDir;
use kq_fleet::playground::state::{PROFILE, StateDir};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

/// Maximum number of brokers in a playground.
const BROKERS_MAX: i64 = 9;
/// With `--tiered`, records reach the store and leave the disk within seconds, so that one can watch it happen.
const TIERED_BROKER: [&str; 2] = ["remote.log.manager.task.interval.ms=500", "remote.log.backup.max.age.ms=5000"];
const TIERED_TOPIC: [(&str, &str); 3] = [
    (kq_config::declared!(Topic, "remote.storage.enable"), "true"),
    (kq_config::declared!(Topic, "segment.bytes"), "1048576"),
    (kq_config::declared!(Topic, "local.retention.ms"), "5000"),
];

/// Start local test brokers with a schema registry on 127.0.0.1; Ctrl-C stops them
#[derive(clap::Args, Debug)]
#[command(
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    after_help = "Examples:\n  kq playground\n  kq playground --data-dir ~/kq-data --port 19092\n  kq playground --override num.partitions=3\n  kq playground -n 3\n  kq playground --tiered\n  kq playground kill 2"
)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// Number of brokers in the cluster
    #[arg(short = 'n', long = "brokers", value_name = "N", default_value = "1", value_parser = clap::value_parser!(u16).range(1..=BROKERS_MAX))]
    brokers: u16,
    /// Keep the data in this directory across runs [default: a temporary directory, removed on exit]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// First port to listen on; more brokers use the following ports [default: 9092 if it is free, else any free port]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Topic to create
    #[arg(long, value_name = "NAME", default_value = "demo")]
    topic: String,
    /// Use a directory as the remote store: tier the topic, and back up all others
    #[arg(long)]
    tiered: bool,
    /// Set a broker setting by its Kafka name; can be repeated
    #[arg(long = "override", value_name = "K=V")]
    overrides: Vec<String>,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

/// Subcommands that act on a running playground.
#[derive(clap::Subcommand, Debug)]
enum Verb {
    /// Kill a playground broker with SIGKILL to simulate a crash
    #[command(after_help = "Example:\n  kq playground kill 2")]
    Kill(BrokerArgs),
    /// Restart a playground broker, stopping it cleanly first if it is running
    #[command(after_help = "Example:\n  kq playground restart 2")]
    Restart(BrokerArgs),
}

impl Args {
    /// Runs the command and returns the exit code.
    pub(crate) fn run(self) -> u8 {
        match &self.verb {
            Some(Verb::Kill(args)) => {
                perform("playground.kill", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                    faults::kill(ui, args)
                })
            }
            Some(Verb::Restart(args)) => {
                perform("playground.restart", args.verbosity.settings(Format::Table), OutputSchema::None, |ui| {
                    faults::restart(ui, args)
                })
            }
            None => {
                perform("playground", self.verbosity.settings(Format::Table), OutputSchema::None, |ui| run(ui, &self))
            }
        }
    }
}

/// Removes the playground's profile on drop.
struct ProfileGuard {
    made_current: bool,
}

impl Drop for ProfileGuard {
    fn drop(&mut self) {
        if let Ok(mut profiles) = Profiles::load() {
            profiles.profiles.remove(PROFILE);
            if self.made_current && profiles.current.as_deref() == Some(PROFILE) {
                profiles.current = None;
            }
            let _ = profiles.save();
        }
    }
}

fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let stop = graceful_stop_flag_on(&[SIGINT, SIGTERM, SIGHUP])?;
    let data = PlaygroundDir::create(args.data_dir.as_deref())?;
    let mut overrides = Vec::new();
    // The store of an earlier run may hold the only copy of some records.
    if args.tiered || data.remote_store().exists() {
        overrides.push(format!("remote.log.storage.url=file://{}", data.remote_store().display()));
        overrides.extend(TIERED_BROKER.map(String::from));
    }
    overrides.extend(args.overrides.iter().cloned());
    let options = ClusterOptions { brokers: args.brokers, port: args.port, overrides };
    let result = LocalCluster::start(&options, &data, &stop).and_then(|mut cluster| {
        let result = serve(ui, args, &data, &mut cluster, &stop);
        if stop.load(Ordering::Relaxed) {
            ui.note("stopping");
        }
        let stopped = cluster.stop();
        result.and(stopped)
    });
    match result {
        // An interrupt during startup is not an error.
        Err(failure) if failure.code == INTERRUPTED => {
            ui.note("stopping");
            Ok(())
        }
        result => result,
    }
}

fn serve(
    ui: &mut Ui,
    args: &Args,
    data: &PlaygroundDir,
    cluster: &mut LocalCluster<'_>,
    stop: &AtomicBool,
) -> Result<(), Failure> {
    let addresses = cluster.addresses();
    let registry = cluster.registry_urls();
    make_topic(&addresses, args)?;
    let post = match StateDir::open() {
        Ok(Some(post)) => Some(post),
        Ok(None) => {
            ui.warn("another playground is running: `kq playground kill` and `restart` will act on that one");
            None
        }
        Err(failure) => {
            ui.warn(format!("`kq playground kill` and `restart` will not work for this playground: {failure}"));
            None
        }
    };
    let _pointer = write_profile(ui, &addresses, &registry);
    welcome(ui, args, data, &addresses, &registry)?;
    cluster.watch(ui, post.as_ref(), stop)
}

fn make_topic(address: &str, args: &Args) -> Result<(), Failure> {
    let connect = crate::args::ConnectArgs { bootstrap_server: Some(address.to_string()), ..Default::default() };
    let mut kafka = Kafka::new(Settings::resolve(&connect.sources(), None, &Profiles::default())?);
    let topic = NewTopics {
        names: std::slice::from_ref(&args.topic),
        partitions: Some(3),
        replication_factor: None,
        assignments: &[],
        configs: if args.tiered { &TIERED_TOPIC } else { &[] },
        if_not_exists: true,
        dry_run: false,
    };
    create(&mut kafka, &topic)?.1.pop().map_or(Ok(()), Err)
}

/// Writes the playground's profile. It is only a convenience, so a failure is a warning.
fn write_profile(ui: &Ui, address: &str, registry: &str) -> Option<ProfileGuard> {
    let write = || -> Result<ProfileGuard, Failure> {
        let mut profiles = Profiles::load()?;
        let mut profile = Profile { bootstrap_server: Some(address.to_string()), ..Default::default() };
        if !registry.is_empty() {
            profile.set(URL_SETTING, registry);
        }
        profiles.profiles.insert(PROFILE.into(), profile);
        let made_current = profiles.current.is_none();
        if made_current {
            profiles.current = Some(PROFILE.into());
        }
        profiles.save()?;
        Ok(ProfileGuard { made_current })
    };
    write().map_err(|failure| ui.warn(format!("no profile written: {failure}"))).ok()
}

fn welcome(ui: &mut Ui, args: &Args, data: &PlaygroundDir, addresses: &str, registry: &str) -> Result<(), Failure> {
    let fate = if data.temporary { "removed on exit" } else { "kept" };
    // Show the examples with the path that the user ran, so that they work as printed.
    let kq = std::env::args().next().filter(|word| word.contains('/')).unwrap_or_else(|| "kq".into());
    let topic = &args.topic;
    let (who, them, drills) = match args.brokers {
        1 => ("A broker is".to_owned(), "the broker", String::new()),
        n => (
            format!("{n} brokers are"),
            "the brokers",
            format!("  {kq} playground kill 2\n  {kq} playground restart 2\n"),
        ),
    };
    let registry = if registry.is_empty() { String::new() } else { format!("The schema registry is at {registry}\n") };
    let tiered = match args.tiered {
        true => format!(
            "\nThe remote store is {}. To see what it holds:\n\n  \
             {kq} topic describe {topic} -b {addresses}\n  \
             {kq} restore --list -b {addresses}\n",
            data.remote_store().display()
        ),
        false => String::new(),
    };
    ui.text(&format!(
        "{who} ready on {addresses} (data in {}, {fate}). Try, in another terminal:\n\n  \
         {kq} topic create orders -p 3 -b {addresses}\n  \
         {kq} console-producer --topic {topic} -b {addresses}\n  \
         {kq} console-consumer --topic {topic} --from-beginning -b {addresses}\n{drills}{tiered}\n\
         {registry}For the web console, run `{kq} ui -b {addresses}` and open the URL that it prints.\n\
         Ctrl-C stops {them}.\n",
        data.dir.display(),
    ))?;
    ui.flush()
}
