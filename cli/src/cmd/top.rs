//! `kq top`: live per-second activity of brokers, topics and groups. Most of the data comes from the Kafka protocol and
//! works with any cluster. Broker metrics are added if kq can reach the hosts.

use crate::args::{ConnectArgs, OutputArgs};
use crate::cmd::Ctx;
use crate::output::top::sample::{BROKERS, GROUPS, Sort, TOPICS, sort_tables};
use crate::output::top::screen;
use crate::output::{OutputSchema, Ui, section};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_cli_base::time::parse_duration;
use kq_cli_base::wait;
use kq_client::procedures::activity::{Sample, Sampler};
use kq_fleet::addressing;
use kq_fleet::gauges::Gauges;
use kq_fleet::host::{ConnectOptions, SshArgs};
use std::io::{IsTerminal, stdout};
use std::path::PathBuf;
use std::time::Duration;

/// Default interval between the two samples that `--once` needs to compute rates.
const ONCE_INTERVAL: Duration = Duration::from_secs(1);

/// Show live throughput and lag of brokers, topics and groups
#[derive(clap::Args, Debug)]
#[command(after_help = "Keys: q quits, s changes the sort order, the arrows scroll. Broker traffic, requests and \
         connections require a topology (./cluster.toml or --topology) and ssh access to its hosts. Everything \
         else works with any Kafka cluster.\n\nExamples:\n  kq top\n  kq top --sort lag\n  kq top --once -o json")]
pub(crate) struct Args {
    /// Sort by bytes-in, lag or size (largest first), or by name
    #[arg(long, value_enum, default_value_t, value_name = "WHAT", hide_possible_values = true)]
    sort: Sort,
    /// Refresh interval [default: 2s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    interval: Option<Duration>,
    /// Print one sample and exit, for use in scripts
    #[arg(long)]
    once: bool,
    /// Topology file with the brokers' hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]
    #[arg(long, value_name = "FILE")]
    topology: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    pub output: OutputArgs,
    #[command(flatten)]
    ssh: SshArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[
        section("brokers", BROKERS, &[]),
        section("topics", TOPICS, &[]),
        section("groups", GROUPS, &[]),
    ])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let live = stdout().is_terminal() && ui.is_for_people();
    if !args.once && !live {
        return Err(Failure::usage("kq top requires a terminal")
            .hint("use --once to print a single sample; it also supports -o json"));
    }
    let mut topology =
        addressing::optional_topology(&Silent, args.topology.as_deref(), args.connect.cluster.as_deref())?;
    let interval = args.interval.unwrap_or(if args.once { ONCE_INTERVAL } else { Duration::from_secs(2) });
    let kafka = ctx.kafka(ui, &args.connect, None)?;
    if args.topology.is_none() && addressing::other_nearby_cluster(&args.connect.sources(), kafka.settings()).is_some()
    {
        // Its hosts' load would be shown for the brokers with the same IDs.
        topology = None;
    }
    args.ssh.resolve()?;
    let options = ConnectOptions { ssh: args.ssh, ..ConnectOptions::default() };
    let gauges = topology.map_or_else(Gauges::none, |topology| Gauges::start(&topology, interval, options));
    let mut sampler = Sampler::new(kafka);
    let readings = gauges.clone();
    let mut sample = move || -> Result<Sample, Failure> {
        let mut sample = sampler.sample()?;
        sample.brokers.iter_mut().for_each(|broker| broker.gauges = readings.get(broker.id));
        Ok(sample)
    };
    if !args.once {
        return screen::run(sample, interval, args.sort);
    }
    sample()?;
    wait::pause(interval);
    gauges.wait_for_first_readings();
    let mut picture = sample()?;
    sort_tables(&mut picture, args.sort);
    show(ui, &picture)
}

fn show(ui: &mut Ui, picture: &Sample) -> Result<(), Failure> {
    ui.sections(&[
        section("brokers", BROKERS, &picture.brokers),
        section("topics", TOPICS, &picture.topics),
        section("groups", GROUPS, &picture.groups),
    ])
}
