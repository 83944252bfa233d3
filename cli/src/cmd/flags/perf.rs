//! The flags of the benchmarks that start their own brokers.

use crate::perf::compare::bench::RunArgs;
use crate::perf::compare::broker::Kind;
use crate::perf::curves::Curve;
use std::path::PathBuf;

/// Flags that control how the benchmarked brokers are run.
#[derive(clap::Args)]
struct RunFlags {
    /// Duration of each run in seconds. Above about 4, disk throughput affects the results [default: 3, or 20 for the
    /// steady, light, tail, full and tools rows of a comparison]
    #[arg(long, value_name = "S", value_parser = positive)]
    seconds: Option<f64>,
    /// Seconds of unmeasured warm-up load for each workload. For Kafka it is repeated until JIT compilation settles;
    /// for kqd it is capped at 1 second
    #[arg(long, value_name = "S", default_value_t = 8.0, value_parser = not_negative)]
    warm_seconds: f64,
    /// Stop repeating Kafka's warm-up load after this many seconds
    #[arg(long, value_name = "S", default_value_t = 300.0, value_parser = not_negative)]
    warm_max_seconds: f64,
    /// Maximum bytes to write and delete before each run, to pre-fault the memory used by the page cache
    #[arg(long, value_name = "BYTES", default_value_t = 4 << 30)]
    warm_bytes: u64,
    /// Directory for broker data, on the disk to measure [default: the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// kqd binary to measure [default: the kqd built into kq]
    #[arg(long, value_name = "FILE")]
    kqd: Option<PathBuf>,
}

parse_with!(RunFlags => RunArgs: seconds, warm_seconds, warm_max_seconds, warm_bytes, data_dir, kqd);

fn not_negative(text: &str) -> Result<f64, String> {
    let seconds = text.parse::<f64>().map_err(|_| "expected a number of seconds".to_string())?;
    if (0.0..=3600.0).contains(&seconds) { Ok(seconds) } else { Err("expected 0 to 3600 seconds".into()) }
}

fn positive(text: &str) -> Result<f64, String> {
    not_negative(text).and_then(|seconds| if seconds > 0.0 { Ok(seconds) } else { Err("expected more than 0".into()) })
}

values! {
    Kind:
    Kqd = "kqd", "kq's broker";
    Kafka = "kafka", "Apache Kafka";
}

values! {
    Curve:
    Partitions = "partitions", "Number of partitions, written round-robin";
    IdlePartitions = "idle-partitions", "Number of idle partitions with data, alongside one active partition";
    Connections = "connections", "Number of idle connections, alongside 16 active ones";
    Producers = "producers", "Number of producer IDs tracked by the broker";
    Log = "log", "Size of the existing log, in gigabytes";
}
