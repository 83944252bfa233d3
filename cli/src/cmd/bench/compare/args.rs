//! Flags of `kq bench compare`, including those shared with `kq bench curves`.

use crate::args::OutputArgs;
use kq_perf::compare::bench::RunArgs;
use kq_perf::compare::broker::Kind;
use kq_perf::compare::rows::ROWS;
use kq_perf::compare::{day, trio};
use std::path::PathBuf;

/// Compare kqd with Apache Kafka on this machine, alternating the same workloads between them
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  \
        kq bench compare               # all rows; takes about an hour\n  \
        kq bench compare --row tiny --row 16k-16 --rounds 3\n  \
        kq bench compare --brokers 3   # three-broker clusters\n  \
        kq bench compare --row day     # events on a full, busy cluster; needs root\n  \
        kq bench compare --only kqd --row tiny --rounds 1   # one row, for profiling\n  \
        kq bench compare -o json --svg compare.svg > compare.json")]
pub(crate) struct Args {
    /// Run only this row (benchmark); may be repeated [default: all but the day rows]
    #[arg(long = "row", value_name = "NAME", value_parser = clap::builder::PossibleValuesParser::new(names()))]
    pub rows: Vec<String>,
    /// Number of brokers: 1, or 3 for a replicated cluster, which has its own set of rows
    #[arg(long, value_name = "N", default_value = "1", value_parser = brokers)]
    pub brokers: u16,
    /// Measure only this broker
    #[arg(long, value_name = "BROKER")]
    pub only: Option<Kind>,
    /// Number of runs per row and broker
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub rounds: u32,
    #[command(flatten)]
    pub site: RunArgs,
    /// With --brokers 3, the directory for one broker's data; give it three times for a disk each [default: --data-dir]
    #[arg(long = "broker-dir", value_name = "DIR", value_parser = existing_file)]
    pub broker_dirs: Vec<PathBuf>,
    /// Size of the data in the day rows, from 0.01 to 1 [default: 1]
    #[arg(long, value_name = "FACTOR", value_parser = scale)]
    pub(super) day_scale: Option<f64>,
    /// Python with the confluent-kafka package, for the steady, light, tail and syncs rows [env: KQ_PYTHON] [default: python3]
    #[arg(long, value_name = "FILE")]
    pub python: Option<PathBuf>,
    /// Directory with the Apache Kafka jars [env: KAFKA_JARS] [default: the cache directory of tests/run]
    #[arg(long, value_name = "DIR")]
    pub kafka_jars: Option<PathBuf>,
    /// Also run the rows tiny, 16k-16 and 1m-4 on this build of tests/bench/bare_server.c, and compare kqd with it
    #[arg(long, value_name = "FILE", value_parser = existing_file)]
    pub bare_server: Option<PathBuf>,
    /// Write an SVG chart of the results to this file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
    /// Write the results to this file as a Markdown table
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The distinct names of all single-broker, cluster and day rows.
fn names() -> Vec<&'static str> {
    let mut names: Vec<&str> = ROWS.iter().map(|row| row.name).collect();
    names.extend(trio::rows::ROWS.iter().map(|row| row.name).filter(|name| ROWS.iter().all(|row| row.name != *name)));
    names.extend(day::rows::names());
    names
}

fn existing_file(text: &str) -> Result<PathBuf, String> {
    std::fs::canonicalize(text).map_err(|error| error.to_string())
}

fn scale(text: &str) -> Result<f64, String> {
    text.parse::<f64>().ok().filter(|scale| (0.01..=1.0).contains(scale)).ok_or_else(|| "expected 0.01 to 1".into())
}

fn brokers(text: &str) -> Result<u16, String> {
    text.parse().ok().filter(|count| [1, trio::BROKERS].contains(count)).ok_or_else(|| "expected 1 or 3".into())
}
