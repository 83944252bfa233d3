//! Where a consumer without a group begins.

use super::ConsumerArgs;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_cli_base::shell::quoted;
use kq_client::admin::groups::offsets::fetch_committed;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::records::consumer::limits::Limits;
use kq_client::records::consumer::range::{Point, Range};
use kq_client::records::consumer::standalone::StandaloneConsumer;
use std::collections::BTreeMap;

pub(super) fn standalone(
    kafka: &mut Kafka,
    ui: &Ui,
    args: &ConsumerArgs,
    partitions: &[TopicPartition],
    range: Range,
    limits: Limits,
) -> Result<StandaloneConsumer, Failure> {
    if args.offset.is_none() && range == (Range { from: Point::End, to: Some(Point::End) }) {
        ui.warn(
            "without a start position, kq begins at the end, so -e finds nothing (hint: add --from-beginning, --tail N or \
             -o -1h)",
        );
    }
    let committed = args.from_group.as_ref().map(|group| committed(kafka, ui, group, partitions)).transpose()?;
    let mut consumer = StandaloneConsumer::new(kafka, ui, partitions, range, limits)?;
    if let Some(offsets) = committed {
        consumer.start_at(offsets);
    }
    if let Some(count) = args.tail {
        consumer.start_at_tail(kafka, count, limits)?;
    }
    Ok(consumer)
}

fn committed(
    kafka: &mut Kafka,
    ui: &Ui,
    group: &String,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let all = fetch_committed(kafka, std::slice::from_ref(group))?.remove(group).transpose()?.unwrap_or_default();
    let offsets: BTreeMap<TopicPartition, i64> =
        partitions.iter().filter_map(|key| Some((key.clone(), all.get(key)?.offset))).collect();
    if offsets.is_empty() {
        let failure = Failure::new("NO_OFFSET", format!("group {group} has no committed offset in these partitions"));
        return Err(failure.hint(format!("`kq group describe {}` shows its offsets", quoted(group))));
    }
    if offsets.len() < partitions.len() {
        let count = partitions.len() - offsets.len();
        ui.note(format!("group {group} has no offset in {count} partition(s), which are read from the beginning"));
    }
    Ok(offsets)
}
