//! `kq topic describe`.

use super::list::replication_factor;
use crate::args::CommonArgs;
use crate::cmd::client::warn_if_incomplete;
use crate::cmd::{Ctx, quorum};
use crate::output::{Column, Format, OutputSchema, Ui, printable_field, section};
use clap::ValueEnum;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, unless_denied};
use kq_cli_base::time::format_time;
use kq_client::admin::applications::{Clients, Identity, Selection, clients_of, list_clients};
use kq_client::admin::configs::Setting;
use kq_client::admin::eligible::fetch_eligible;
use kq_client::admin::moves::{Reassignments, moves_if_supported};
use kq_client::admin::remote_logs::{RemoteLog, describe_remote_logs};
use kq_client::admin::topics::describe::{
    Offsets, PartitionRow, Size, TopicDescription, describe, offsets, partition_rows, sizes,
};
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::procedures::health::{broker_of_lost_replica, down_reason};
use kq_client::procedures::retention::storage::{Storage, describe_storage};
use kq_meta::election_waits::{describe_lost_replicas, describe_waits};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// A section of the output.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Part {
    /// One row per topic, with its durability guarantee
    Summary,
    /// One row per partition
    Partitions,
    /// Settings that differ from the default
    Configs,
    /// Start and end offset of each partition
    Offsets,
    /// Size of each replica
    Size,
    /// Local and remote size of each partition that is tiered or backed up
    Remote,
    /// The applications that write or read each topic
    Clients,
    /// Size and oldest record of each topic, and what retention or compaction waits for
    Storage,
}

/// Show the partitions, settings and durability guarantee of topics
#[derive(clap::Args, Debug)]
#[command(
    after_help = "-o tsv prints the same format as kafka-topics.sh. Names are not treated as patterns; use -r for a \
         regex.\n\nExamples:\n  kq topic describe orders\n  kq topic describe --under-replicated\n  kq topic \
         describe orders --section offsets,size\n  kq topic describe -r 'orders-.*' -o json"
)]
pub(crate) struct Args {
    /// Topic names [default: all topics except internal ones]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Describe the topics whose full name matches this regex
    #[arg(short = 'r', long, value_name = "RE", conflicts_with = "names")]
    regex: Option<String>,
    /// Only these sections: summary, partitions, configs, offsets, size, remote, clients, storage
    #[arg(long = "section", value_name = "PART", value_enum, value_delimiter = ',', hide_possible_values = true)]
    sections: Vec<Part>,
    /// Only partitions with out-of-sync replicas
    #[arg(long)]
    under_replicated: bool,
    /// Only partitions without a leader
    #[arg(long)]
    unavailable: bool,
    /// Only partitions with fewer in-sync replicas than min.insync.replicas
    #[arg(long)]
    under_min_isr: bool,
    /// Only partitions with exactly min.insync.replicas in-sync replicas
    #[arg(long)]
    at_min_isr: bool,
    /// Only topics with config overrides
    #[arg(long)]
    with_overrides: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

impl Args {
    fn filters(&self) -> bool {
        self.under_replicated || self.unavailable || self.under_min_isr || self.at_min_isr
    }

    /// The sections to show.
    fn parts(&self) -> Vec<Part> {
        if !self.sections.is_empty() {
            self.sections.clone()
        } else if self.filters() {
            vec![Part::Partitions]
        } else {
            vec![Part::Summary, Part::Partitions, Part::Configs, Part::Remote, Part::Clients, Part::Storage]
        }
    }
}

const SUMMARY: &[Column<TopicDescription>] = &[
    Column::new("topic", "string: topic name", |d| json!(d.topic.name)),
    Column::new("id", "string: topic id, which never changes", |d| json!(d.topic.id.to_text())),
    Column::new("partitions", "integer: number of partitions", |d| json!(d.topic.partitions.len())),
    Column::new("replication_factor", "integer: number of replicas of partition 0", |d| {
        json!(replication_factor(&d.topic))
    }),
    Column::wide("internal", "boolean: whether this is an internal topic", |d| json!(d.topic.internal)),
    Column::new("durability", "string: what acks=all guarantees: on disk, or in the page cache", |d| {
        json!(d.durability())
    }),
    Column::wide("flush_replicas", "string or null: the in-sync replicas that flush: all, or all-but-one", |d| {
        json!(d.commit_rule())
    }),
];

const SETTINGS: &[Column<(String, Setting)>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.0)),
    Column::new("name", "string: setting name", |r| json!(r.1.name)),
    Column::new("value", "string or null: value", |r| json!(r.1.value)),
    Column::new("source", "string: source of the value", |r| json!(r.1.source.name())),
    Column::wide("default", "string or null: default value", |r| json!(r.1.default)),
];

const PARTITIONS: &[Column<PartitionRow>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition.index)),
    Column::new("leader", "integer or null: broker id of the leader", |r| json!(r.partition.leader)),
    Column::new("epoch", "integer: leader epoch, which increases with every election", |r| {
        json!(r.partition.leader_epoch)
    }),
    Column::new("replicas", "list of integers: replicas, preferred leader first", |r| json!(r.partition.replicas)),
    Column::new("isr", "list of integers: in-sync replicas", |r| json!(r.partition.isr)),
    Column::new(
        "elr",
        "list of integers: replicas outside the ISR that have had every acknowledged record (KIP-966)",
        |r| json!(r.eligible.elr),
    ),
    Column::wide("last_known_elr", "list of integers: last known leader, if no eligible replica is left", |r| {
        json!(r.eligible.last_known)
    }),
    Column::wide("awaited", "list of integers: brokers whose return can give the partition a leader", |r| {
        json!(r.eligible.awaited)
    }),
    Column::new("offline", "list of integers: replicas whose broker or log directory is offline", |r| {
        json!(r.partition.offline)
    }),
    Column::wide("adding", "list of integers: replicas being added by a reassignment", |r| {
        json!(r.moving.as_ref().map_or(&[][..], |moving| &moving.adding))
    }),
    Column::wide("removing", "list of integers: replicas being removed by a reassignment", |r| {
        json!(r.moving.as_ref().map_or(&[][..], |moving| &moving.removing))
    }),
    Column::new("health", "string: the most severe of ok, moving, under-replicated, under-min-isr, unavailable", |r| {
        json!(r.health())
    }),
];

const OFFSETS: &[Column<Offsets>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.key.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.key.1)),
    Column::new("start", "integer or null: log start offset", |r| json!(r.start)),
    Column::new("end", "integer or null: the offset after the last record", |r| json!(r.end)),
];

const SIZES: &[Column<Size>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.key.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.key.1)),
    Column::new("broker", "integer: id of the broker that hosts the replica", |r| json!(r.broker)),
    Column::new("bytes", "integer: size on disk", |r| json!(r.bytes)),
    Column::wide("log_dir", "string: path of the log directory", |r| json!(r.dir)),
];

const REMOTE: &[Column<RemoteLog>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.key.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.key.1)),
    Column::new("mode", "string: tiered, or backup if all records also stay on local disk", |r| {
        json!(if r.is_tiered { "tiered" } else { "backup" })
    }),
    Column::wide("start", "integer: log start offset", |r| json!(r.start)),
    Column::new("local_start", "integer: first offset on the leader's disk", |r| json!(r.local_start)),
    Column::new("remote_end", "integer or null: the offset after the last uploaded record", |r| json!(r.remote_end)),
    Column::new("local_bytes", "integer or null: size on the leader's disk", |r| json!(r.measured(r.local_bytes))),
    Column::new("remote_bytes", "integer or null: size of the records in the remote store", |r| {
        json!(r.measured(r.remote_bytes))
    }),
    Column::wide("remote_segments", "integer or null: number of segments in the remote store", |r| {
        json!(r.measured(r.remote_segments))
    }),
    Column::wide("copy_lag_bytes", "integer or null: bytes that wait for their upload", |r| {
        json!(r.measured(r.copy_lag_bytes))
    }),
    Column::wide("backup_age_ms", "integer: how far the remote store is behind", |r| json!(r.backup_age_ms)),
    Column::new("error", "string or null: why uploads or reads fail", |r| json!(r.error)),
];

const CLIENTS: &[Column<(String, &'static str, Identity)>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.0)),
    Column::new("role", "string: writer, reader, or writer and reader", |r| json!(r.1)),
    Column::new("client_id", "string: client.id", |r| json!(r.2.client_id)),
    Column::new("principal", "string: who has logged in, or User:ANONYMOUS", |r| json!(r.2.principal)),
    Column::new("address", "string: IP address", |r| json!(r.2.address)),
    Column::new("library", "string: name and version of the library, if it sends them", |r| json!(r.2.software)),
];

const STORAGE: &[Column<Storage>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.topic)),
    Column::new("leader_size_bytes", "integer or null: size on the leaders' disks", |r| json!(r.leader_bytes)),
    Column::new("oldest_record", "string or null: earliest time among the partitions' first records", |r| {
        json!(r.oldest_ms.map(format_time))
    }),
    Column::new("cleanup", "string or null: what retention or compaction waits for", |r| {
        json!(Some(r.cleanup.join("; ")).filter(|text| !text.is_empty()))
    }),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    let empty = |part| match part {
        Part::Summary => section("summary", SUMMARY, &[]),
        Part::Partitions => section("partitions", PARTITIONS, &[]),
        Part::Configs => section("configs", SETTINGS, &[]),
        Part::Offsets => section("offsets", OFFSETS, &[]),
        Part::Size => section("size", SIZES, &[]),
        Part::Remote => section("remote", REMOTE, &[]),
        Part::Clients => section("clients", CLIENTS, &[]),
        Part::Storage => section("storage", STORAGE, &[]),
    };
    let sections: Vec<_> = args.parts().into_iter().map(empty).collect();
    OutputSchema::sections(&sections)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    // Health counts the partitions of internal topics too, so a search for problems must not pass over them in silence.
    let counts_internal = args.filters() && args.names.is_empty() && args.regex.is_none();
    let regex = if counts_internal { Some(".*") } else { args.regex.as_deref() };
    let kafka = &mut ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut described = describe(kafka, &args.names, regex, args.with_overrides)?;
    let names: Vec<String> = described.iter().map(|d| d.topic.name.clone()).collect();
    let eligible = fetch_eligible(kafka, &names)?;
    let mut moves = Reassignments::new();
    if quorum::check_leader(ui, kafka) {
        moves = unless_denied(moves_if_supported(kafka))?;
    }
    let mut lines = partition_rows(&described, &eligible, &moves);
    lines.retain(|line| matches_filters(args, line));
    warn_of_down_brokers(ui, kafka, &lines);
    warn_of_awaited_brokers(ui, kafka, &lines);
    if counts_internal {
        omit_internal(ui, &mut described, &mut lines);
    }
    if ui.format() == Format::Tsv && args.sections.is_empty() {
        return print_kafka_format(ui, args, &described, &lines);
    }
    let keys: Vec<TopicPartition> = lines.iter().map(|line| (line.topic.clone(), line.partition.index)).collect();
    let led: Vec<TopicPartition> = (keys.iter().zip(&lines))
        .filter(|(_, line)| line.partition.leader.is_some())
        .map(|(key, _)| key.clone())
        .collect();
    let mut failures = Vec::new();
    let mut sections = Vec::new();
    for part in args.parts() {
        sections.push(match part {
            Part::Summary => section("summary", SUMMARY, &described),
            Part::Partitions => section("partitions", PARTITIONS, &lines),
            Part::Configs => {
                let rows: Vec<(String, Setting)> = described
                    .iter()
                    .flat_map(|d| d.changed().map(|setting| (d.topic.name.clone(), setting.clone())))
                    .collect();
                section("configs", SETTINGS, &rows)
            }
            Part::Offsets => section("offsets", OFFSETS, &offsets(kafka, &keys, &led, &mut failures)?),
            Part::Size => section("size", SIZES, &sizes(kafka, &keys)?),
            Part::Remote => {
                let names: Vec<String> = described.iter().map(|d| d.topic.name.clone()).collect();
                let (mut logs, unanswered) = describe_remote_logs(kafka, &names)?;
                for failure in unanswered {
                    ui.warn(format!("the remote sizes are incomplete: {}", failure.message));
                }
                let rows: Vec<RemoteLog> = keys.iter().filter_map(|key| logs.remove(key)).collect();
                if rows.is_empty() && args.sections.is_empty() {
                    continue;
                }
                section("remote", REMOTE, &rows)
            }
            Part::Clients => {
                let names: Vec<String> = described.iter().map(|d| d.topic.name.clone()).collect();
                let clients = if args.sections.is_empty() {
                    clients_of(kafka, &names).unwrap_or_default()
                } else {
                    list_clients(kafka, Selection { topics: Some(&names), ..Selection::default() })?
                };
                warn_if_incomplete(ui, &clients);
                let rows = client_rows(&names, &clients);
                if rows.is_empty() && args.sections.is_empty() {
                    continue;
                }
                section("clients", CLIENTS, &rows)
            }
            Part::Storage => {
                let mut unanswered = Vec::new();
                let rows = describe_storage(kafka, &described, &mut unanswered);
                if let Some(failure) = unanswered.first() {
                    ui.warn(format!("some sizes or oldest records are unknown: {}", failure.message));
                }
                section("storage", STORAGE, &rows)
            }
        });
    }
    ui.sections(&sections)?;
    Failure::of_many(failures, keys.len())
}

/// Gives the cause of missing replicas in the words of `kq cluster health`.
fn warn_of_down_brokers(ui: &Ui, kafka: &Kafka, lines: &[PartitionRow]) {
    let replicas: BTreeSet<i32> = lines.iter().flat_map(|line| &line.partition.replicas).copied().collect_set();
    let down: Vec<i32> = replicas.into_iter().filter(|id| !kafka.cluster.brokers.contains_key(id)).collect();
    if let Some(reason) = down_reason(&down) {
        let next = kafka.settings().start_command().unwrap_or_else(|| "kq cluster health".to_owned());
        ui.warn(format!("{reason} (hint: run `{next}`)"));
    }
}

fn warn_of_awaited_brokers(ui: &Ui, kafka: &Kafka, lines: &[PartitionRow]) {
    let mut waiting = Vec::new();
    let mut lost = Vec::new();
    for line in lines.iter().filter(|line| !line.eligible.awaited.is_empty()) {
        match broker_of_lost_replica(kafka, &line.partition, &line.eligible) {
            Some(broker) => lost.push((line.topic.as_str(), line.partition.index, broker)),
            None => waiting.push((line.topic.as_str(), line.partition.index, &line.eligible.awaited[..])),
        }
    }
    for wait in describe_waits(waiting.into_iter()).into_iter().chain(describe_lost_replicas(&lost)) {
        ui.warn(format!("{} (hint: {})", wait.cause, wait.hint));
    }
}

/// Removes the internal topics, and says how many of their partitions have matched.
fn omit_internal(ui: &Ui, described: &mut Vec<TopicDescription>, lines: &mut Vec<PartitionRow>) {
    let internal: BTreeSet<String> = described.extract_if(.., |d| d.topic.internal).map(|d| d.topic.name).collect_set();
    let omitted = lines.extract_if(.., |line| internal.contains(&line.topic)).count();
    if omitted > 0 {
        ui.note(format!("internal topics have {omitted} matching partition(s); add -r '.*' to list them too"));
    }
}

fn client_rows(topics: &[String], clients: &Clients) -> Vec<(String, &'static str, Identity)> {
    let topics = BTreeSet::from_iter(topics);
    let mut rows = Vec::new();
    for application in &clients.applications {
        let used = application.writes.union(&application.reads).filter(|topic| topics.contains(topic));
        rows.extend(
            used.filter_map(|topic| Some((topic.clone(), application.role(topic)?, application.identity.clone()))),
        );
    }
    rows.sort();
    rows
}

fn matches_filters(args: &Args, line: &PartitionRow) -> bool {
    !args.filters()
        || (args.under_replicated && line.is_under_replicated())
        || (args.unavailable && line.partition.leader.is_none())
        || (args.under_min_isr && line.is_under_min_isr())
        || (args.at_min_isr && line.min_isr == Some(line.partition.isr.len()))
}

/// Prints the tab-separated format of `kafka-topics.sh --describe`.
fn print_kafka_format(
    ui: &mut Ui,
    args: &Args,
    described: &[TopicDescription],
    lines: &[PartitionRow],
) -> Result<(), Failure> {
    let list = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let mut by_topic: BTreeMap<&str, Vec<&PartitionRow>> = BTreeMap::new();
    for line in lines {
        by_topic.entry(line.topic.as_str()).or_default().push(line);
    }
    for d in described {
        let topic = &d.topic;
        let lines = by_topic.get(topic.name.as_str()).map_or(&[][..], Vec::as_slice);
        if !args.filters() {
            let configs: Vec<String> =
                d.changed().map(|s| format!("{}={}", s.name, s.value.as_deref().unwrap_or(""))).collect();
            // Replicas being added do not count toward the replication factor.
            let first = lines.iter().find(|line| line.partition.index == 0);
            let moving = first.and_then(|line| line.moving.as_ref()).map(|moving| moving.origin().len());
            ui.text(&format!(
                "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}\n",
                topic.name,
                topic.id,
                topic.partitions.len(),
                moving.unwrap_or_else(|| replication_factor(topic)),
                printable_field(&configs.join(","))
            ))?;
        }
        for line in lines {
            let p = &line.partition;
            let leader = p.leader.map_or("none".to_string(), |leader| leader.to_string());
            let moving = line.moving.as_ref().map(|moving| {
                let adding = list(&moving.adding);
                let removing = list(&moving.removing);
                format!("\tAdding Replicas: {adding}\tRemoving Replicas: {removing}")
            });
            ui.text(&format!(
                "\tTopic: {}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}{}\tElr: {}\tLastKnownElr: {}\n",
                topic.name,
                p.index,
                list(&p.replicas),
                list(&p.isr),
                moving.unwrap_or_default(),
                list(&line.eligible.elr),
                list(&line.eligible.last_known)
            ))?;
        }
    }
    Ok(())
}
