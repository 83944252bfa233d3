//! `kq logs`: the server logs of all hosts as one stream.

use crate::args::VerbosityArgs;
use crate::output::{Paint, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_cli_base::time::{format_time, now_ms, parse_duration, parse_time};
use kq_fleet::addressing;
use kq_fleet::agent::tail::{Level, Tail};
use kq_fleet::logs::{merge, source};
use kq_fleet::topology::{HostArgs, LOG_DIR, Topology};
use std::io::stdout;
use std::path::PathBuf;

/// Lines per host if neither a count nor a time is given.
const LINES: usize = 100;

/// Show server.log from all hosts, merged by timestamp
#[derive(clap::Args, Debug)]
#[command(
    after_help = "For a broker that was started by hand, kq reads the log that the running kqd has open, or else \
         that of the last kafka-server-start.sh.\n\n\
         Exit codes: 0 all hosts were read, 1 a host has no log, 4 a host is unreachable.\n\nExamples:\n  \
         kq logs -f\n  kq logs --since 10m --level warn\n  kq logs -N kq2 -n 1000 --grep 'leader|ISR'\n  \
         kq logs --hosts kq1,kq2,kq3"
)]
pub(crate) struct Args {
    /// Keep printing new lines, and reconnect to hosts that become unreachable
    #[arg(short = 'f', long)]
    follow: bool,
    /// Show the last N lines of each host [default: 100, or all lines with --since]
    #[arg(short = 'n', long, value_name = "N")]
    lines: Option<usize>,
    /// Start at this time: `10m` (ago), or 2026-11-23T01:02:03Z
    #[arg(long, value_name = "TIME", value_parser = parse_time_arg)]
    since: Option<i64>,
    /// Stop at this time
    #[arg(long, value_name = "TIME", value_parser = parse_time_arg, conflicts_with = "follow")]
    until: Option<i64>,
    /// Only lines that match this regular expression
    #[arg(long, value_name = "RE")]
    grep: Option<String>,
    /// Only messages of this level or more severe
    #[arg(long, value_enum, default_value_t, hide_default_value = true)]
    level: Level,
    /// Merge by timestamp (time), or print host by host and new lines as they arrive (none)
    #[arg(long, value_enum, default_value_t, value_name = "HOW")]
    merge: Merge,
    /// Same as -N
    #[arg(long = "hosts", value_name = "HOSTS", help_heading = "Hosts")]
    host_names: Vec<String>,
    #[command(flatten)]
    hosts: HostArgs,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum Merge {
    #[default]
    Time,
    None,
}

/// Prints each line after the prefix of its host.
struct Printer<'a> {
    ui: &'a mut Ui,
    prefixes: Vec<String>,
}

impl merge::Sink for Printer<'_> {
    fn line(&mut self, source: usize, line: &[u8]) -> Result<(), Failure> {
        self.ui.bytes(self.prefixes[source].as_bytes())?;
        self.ui.bytes(line)
    }

    fn note(&self, text: &str) {
        self.ui.note(text);
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.ui.flush()
    }
}

/// Parses a duration before now, or an absolute time.
fn parse_time_arg(text: &str) -> Result<i64, String> {
    let now = now_ms();
    match parse_duration(text) {
        Ok(ago) if !text.ends_with(|c: char| c.is_ascii_digit()) => Ok(now - ago.as_millis() as i64),
        _ => parse_time(text, now),
    }
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    if let Some(grep) = &args.grep {
        kq_cli_base::pattern::compile(grep).map_err(|error| Failure::usage(format!("--grep {grep}: {error}")))?;
    }
    let nodes = [args.hosts.nodes.as_slice(), args.host_names.as_slice()].concat();
    let targets = addressing::hosts(ui, &HostArgs { nodes, ..args.hosts.clone() })?;
    // The default cluster says nothing about other hosts.
    let is_named = addressing::find(args.hosts.topology.as_deref(), args.hosts.cluster.as_deref()).is_ok();
    let applies = |topology: &Topology| is_named || targets.iter().any(|target| topology.node(&target.host).is_some());
    let topology = addressing::topology(&Silent, &args.hosts).ok().filter(applies);
    let dir = topology.map_or_else(|| PathBuf::from(LOG_DIR), |topology| topology.global.log_dir);
    let question = Tail {
        path: dir.join("server.log"),
        lines: args.lines.or((args.since.is_none() && args.until.is_none()).then_some(LINES)),
        since: args.since.map(format_time),
        until: args.until.map(format_time),
        level: args.level,
        grep: args.grep.clone(),
        follow: args.follow,
        after: None,
    };
    let width = targets.iter().map(|target| target.host.chars().count()).max().unwrap_or(0);
    let prefixes = targets
        .iter()
        .enumerate()
        .map(|(at, target)| Paint::of(at, ui.colored(&stdout())).text(&format!("{:width$}", target.host)) + " | ");
    let prefixes: Vec<String> = prefixes.collect();
    let mut sources = Vec::with_capacity(targets.len());
    for target in &targets {
        sources.push(source::begin(target.clone(), args.hosts.connect_options(), question.clone())?);
    }
    let mut printer = Printer { ui, prefixes };
    let failures = match args.merge {
        Merge::Time => merge::by_time(&mut printer, sources)?,
        Merge::None => merge::by_host(&mut printer, sources, args.follow)?,
    };
    ui.flush()?;
    Failure::of_hosts(ui, failures, targets.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_relative_and_absolute_times() {
        assert!((now_ms() - 600_000 - parse_time_arg("10m").unwrap()).abs() < 1_000);
        assert_eq!(parse_time_arg("1970-01-01T00:00:01Z"), Ok(1_000));
        assert_eq!(parse_time_arg("1795383220016"), Ok(1_795_383_220_016));
        assert!(parse_time_arg("yesterday").is_err());
    }
}
