//! `kq broker logdirs`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use clap::ValueEnum;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_client::admin::brokers::{LogDir, ReplicaLog, log_dirs};
use serde_json::json;

/// How rows are grouped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
enum By {
    /// One row per log directory
    #[default]
    Dir,
    /// One row per replica
    Partition,
    /// One row per topic, summed over all brokers
    Topic,
}

/// Row order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
enum Sort {
    /// By broker, directory, topic
    #[default]
    Name,
    /// Largest first
    Size,
}

/// Show log directories and their disk usage
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq broker logdirs\n  kq broker logdirs 1 --by topic --sort size")]
pub(crate) struct Args {
    /// Show only these brokers
    #[arg(value_name = "ID")]
    ids: Vec<i32>,
    /// Group rows by dir, partition or topic
    #[arg(long, value_enum, default_value_t, hide_possible_values = true)]
    by: By,
    /// Sort by name or size
    #[arg(long, value_enum, default_value_t, hide_possible_values = true)]
    sort: Sort,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct ReplicaUsage {
    broker: i32,
    path: String,
    topic: String,
    partition: i32,
    bytes: i64,
}

struct Topic {
    topic: String,
    replicas: usize,
    bytes: i64,
}

/// Columns of the log directory table.
pub(crate) const DIRS: &[Column<LogDir>] = &[
    Column::new("broker", "integer: broker id", |d| json!(d.broker)),
    Column::new("log_dir", "string: path of the log directory", |d| json!(d.path)),
    Column::new("state", "string: online, or the Kafka error name", |d| {
        json!(if d.error.is_none() { "online" } else { d.error.name() })
    }),
    Column::new("replicas", "integer: number of replicas", |d| json!(d.replicas)),
    Column::new("bytes", "integer: total log size", |d| json!(d.bytes)),
    Column::wide("usable_bytes", "integer or null: free space on the volume", |d| json!(d.usable_bytes)),
    Column::wide("total_bytes", "integer or null: size of the volume", |d| json!(d.total_bytes)),
];

const REPLICAS: &[Column<ReplicaUsage>] = &[
    Column::new("broker", "integer: broker id", |p| json!(p.broker)),
    Column::new("topic", "string: topic name", |p| json!(p.topic)),
    Column::new("partition", "integer: partition index", |p| json!(p.partition)),
    Column::new("bytes", "integer: log size", |p| json!(p.bytes)),
    Column::new("log_dir", "string: path of the log directory", |p| json!(p.path)),
];

const TOPICS: &[Column<Topic>] = &[
    Column::new("topic", "string: topic name", |t| json!(t.topic)),
    Column::new("replicas", "integer: number of replicas on all brokers", |t| json!(t.replicas)),
    Column::new("bytes", "integer: total log size of all replicas", |t| json!(t.bytes)),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    match args.by {
        By::Dir => OutputSchema::rows(DIRS),
        By::Partition => OutputSchema::rows(REPLICAS),
        By::Topic => OutputSchema::rows(TOPICS),
    }
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    kafka.refresh::<&str>(&[])?;
    let ids = if args.ids.is_empty() { kafka.cluster.brokers.keys().copied().collect() } else { args.ids.clone() };
    let mut all = Vec::new();
    for id in ids {
        all.extend(log_dirs(&mut kafka, id)?);
    }
    match args.by {
        By::Dir => {
            all.shared_sort_by(|a, b| (a.broker, &a.path).cmp(&(b.broker, &b.path)));
            if args.sort == Sort::Size {
                all.shared_sort_by_key(|dir| -dir.bytes);
            }
            ui.rows(DIRS, &all)
        }
        By::Partition => {
            let mut parts: Vec<ReplicaUsage> = all.iter().flat_map(replicas_of).collect();
            parts.shared_sort_by(|a, b| (&a.topic, a.partition, a.broker).cmp(&(&b.topic, b.partition, b.broker)));
            if args.sort == Sort::Size {
                parts.shared_sort_by_key(|part| -part.bytes);
            }
            ui.rows(REPLICAS, &parts)
        }
        By::Topic => {
            let mut topics: std::collections::BTreeMap<String, Topic> = std::collections::BTreeMap::new();
            for part in all.iter().flat_map(replicas_of) {
                let topic =
                    topics.entry(part.topic.clone()).or_insert(Topic { topic: part.topic, replicas: 0, bytes: 0 });
                topic.replicas += 1;
                topic.bytes += part.bytes;
            }
            let mut topics: Vec<Topic> = topics.into_values().collect();
            if args.sort == Sort::Size {
                topics.shared_sort_by_key(|topic| -topic.bytes);
            }
            ui.rows(TOPICS, &topics)
        }
    }
}

fn replicas_of(dir: &LogDir) -> Vec<ReplicaUsage> {
    let part = |log: &ReplicaLog| ReplicaUsage {
        broker: dir.broker,
        path: dir.path.clone(),
        topic: log.topic.clone(),
        partition: log.partition,
        bytes: log.bytes,
    };
    dir.parts.iter().map(part).collect()
}
