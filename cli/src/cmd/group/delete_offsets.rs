//! `kq group delete-offsets`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::describe::find_group;
use kq_client::admin::groups::offsets::{delete_offsets, group_offsets};
use kq_client::admin::groups::select::TopicSelection;
use kq_client::admin::groups::share::{delete_share_offsets, share_offsets_of};
use kq_client::connection::TopicPartition;
use kq_client::connection::coordinator::explain;
use kq_client::procedures::groups::offset_deletion::{partitions_to_delete, predict_error};
use serde_json::json;

/// Delete a group's offsets for some topics or partitions
#[derive(clap::Args, Debug)]
#[command(
    after_help = "The group may have members, as long as none of them consumes the topic. A share group must have \
         no members, and loses the state of whole topics. Asks for confirmation; without a terminal, -y is \
         required.\n\nExamples:\n  kq group delete-offsets billing --topic orders\n  kq \
         group delete-offsets billing --topic orders:0,1 -y"
)]
pub(crate) struct Args {
    /// Group id
    #[arg(value_name = "GROUP", required_unless_present = "named")]
    group: Option<String>,
    /// Group id, for compatibility with kafka-consumer-groups.sh
    #[arg(long = "group", value_name = "GROUP", hide = true, conflicts_with = "group")]
    named: Option<String>,
    /// Topic, or some of its partitions. Repeat for more topics
    #[arg(long = "topic", value_name = "T[:0,1]", required = true)]
    topics: Vec<TopicSelection>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    partition: TopicPartition,
    offset: Option<i64>,
    result: String,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.partition.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition.1)),
    Column::new("offset", "integer or null: committed offset, or start offset of a share group", |r| json!(r.offset)),
    Column::new("result", "string: deleted, planned (--dry-run), or the Kafka error name", |r| json!(r.result)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let group = args.group.as_ref().or(args.named.as_ref()).ok_or_else(|| Failure::usage("no group given"))?;
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let not_found = || explain(ErrorCode::GroupIdNotFound, format!("group {group}"), None);
    let described = find_group(&mut kafka, group)?.ok_or_else(not_found)?;
    let kind = described.offset_kind();
    let (stored, current) = if described.is_share() {
        let offsets = share_offsets_of(&mut kafka, group)?;
        (offsets.partitions, offsets.start_offsets)
    } else {
        let offsets = group_offsets(&mut kafka, group, kind)?;
        (offsets.keys().cloned().collect_set(), offsets)
    };
    let partitions = partitions_to_delete(group, kind, &args.topics, stored)?;
    let mut failures = Vec::new();
    let offset = |topic_partition: &TopicPartition| current.get(topic_partition).map(|committed| committed.offset);
    let rows: Vec<Row> = if args.change.dry_run {
        kafka.refresh(&partitions.iter().map(|topic_partition| &topic_partition.0).collect::<Vec<_>>())?;
        let row = |topic_partition: &TopicPartition| {
            let (topic, partition) = topic_partition;
            let code = predict_error(&kafka, &described, topic_partition);
            failures.extend(code.map(|code| explain(code, format!("topic {topic}, partition {partition}"), None)));
            Row {
                partition: topic_partition.clone(),
                offset: offset(topic_partition),
                result: code.map_or("planned", ErrorCode::name).into(),
            }
        };
        partitions.iter().map(row).collect()
    } else {
        args.change
            .confirm(ui, &format!("delete the offsets of group {group} in {} partition(s)?", partitions.len()))?;
        kafka.reset_deadline();
        let results = match described.is_share() {
            true => delete_share_offsets(&mut kafka, group, &partitions)?,
            false => delete_offsets(&mut kafka, group, &partitions)?,
        };
        let mut rows = Vec::new();
        for (topic_partition, result) in results {
            let result = match result {
                Ok(()) => "deleted".to_string(),
                Err(failure) => {
                    let code = failure.code.clone();
                    failures.push(failure);
                    code
                }
            };
            rows.push(Row { offset: offset(&topic_partition), partition: topic_partition, result });
        }
        rows
    };
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, rows.len())
}
