//! Lists everything that an erasure would destroy, and changes nothing.

use super::Entry;
use crate::connection::{Kafka, To};
use kq::api::erase_records::list::UNKNOWN;
use kq::api::erase_records::{EraseRecords, EraseRecordsRequest, ErasedItem, LIST, LIST_AT_CONTROLLER};
use kq_base::types::{ErrorCode, NodeId, TopicId};
use kq_cli_base::failure::Failure;
use std::ops::Range;

/// Records in one place that an erasure destroys.
#[derive(Debug, Default)]
pub struct Item {
    pub kind: String,
    pub broker: Option<NodeId>,
    pub topic_id: Option<TopicId>,
    pub partition: Option<i32>,
    /// Empty if they are unknown.
    pub offsets: Range<i64>,
    pub bytes: Option<i64>,
    pub detail: String,
}

impl Item {
    /// Whether it stands for a broker or for remote objects that could not be listed.
    pub fn is_unknown(&self) -> bool {
        self.kind == UNKNOWN
    }

    fn new(kind: &str, detail: impl Into<String>) -> Item {
        Item { kind: kind.to_owned(), detail: detail.into(), ..Item::default() }
    }

    fn unknown(subject: &str, failure: &Failure) -> Item {
        Item::new(UNKNOWN, format!("cannot list {subject}: {}", failure.message))
    }

    fn of_entry(entry: &Entry) -> Item {
        Item {
            kind: "set-aside".to_owned(),
            broker: Some(entry.broker),
            topic_id: Some(entry.topic_id),
            partition: Some(entry.partition),
            offsets: entry.offsets.clone(),
            bytes: Some(entry.bytes),
            detail: format!("{} ({})", entry.id(), entry.cause),
        }
    }

    fn of_response(broker: NodeId, item: &ErasedItem<'_>) -> Item {
        Item {
            kind: item.kind.to_string(),
            broker: item.is_local.then_some(broker),
            topic_id: Some(item.topic_id),
            partition: Some(item.partition_index).filter(|index| *index >= 0),
            offsets: item.start_offset..item.end_offset,
            bytes: Some(item.size_bytes).filter(|bytes| *bytes >= 0),
            detail: item.detail.to_string(),
        }
    }
}

/// `deleted_id` is that of a topic that the caller would delete first.
pub(super) fn list(kafka: &mut Kafka, brokers: &[NodeId], topic: &str, deleted_id: Option<TopicId>) -> Vec<Item> {
    let mut items = Vec::new();
    if deleted_id.is_some() {
        let item = Item::new("topic", "the topic, with all its records, its settings and its groups' offsets");
        items.push(Item { topic_id: deleted_id, ..item });
    } else if let Ok(known) = kafka.topic(topic) {
        let detail = "on each replica: deleted segments, given-up damage, and records due for retention or compaction";
        items.push(Item { topic_id: Some(known.id), ..Item::new("cleanup", detail) });
    }

    let request = EraseRecordsRequest { step: LIST, topic: topic.into(), deleted_id: deleted_id.unwrap_or_default() };
    for &id in brokers {
        match call(kafka, id, &request) {
            Ok(found) => items.extend(found),
            Err(failure) => {
                let item = Item::unknown("the broker's partitions and their remote copies", &failure);
                items.push(Item { broker: Some(id), ..item });
            }
        }
    }

    if let Some(&id) = brokers.first() {
        match call(kafka, id, &EraseRecordsRequest { step: LIST_AT_CONTROLLER, ..request }) {
            Ok(found) => items.extend(found),
            Err(failure) => items.push(Item::unknown("the remote objects of deleted topics", &failure)),
        }
    }

    kafka.reset_deadline();
    let (entries, failures) = super::list(kafka).unwrap_or_else(|failure| (Vec::new(), vec![failure]));
    items.extend(entries.iter().filter(|entry| entry.topic == topic).map(Item::of_entry));
    items.extend(failures.iter().map(|failure| Item::unknown("the records that are set aside", failure)));

    items.push(Item::new("write-ahead-log", "on each broker: second copies of recent records, of all topics"));
    items
}

fn call(kafka: &mut Kafka, id: NodeId, request: &EraseRecordsRequest<'_>) -> Result<Vec<Item>, Failure> {
    kafka.reset_deadline();
    let answer = kafka.call::<EraseRecords>(To::Broker(id), request)?;
    let response = answer.read()?;

    let node = if request.step == LIST { format!("broker {id}") } else { format!("broker {id} or the controller") };
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None if response.is_listed => {
            Ok(response.items.iter().map(|item| Item::of_response(id, item)).collect())
        }
        ErrorCode::None | ErrorCode::InvalidRequest => {
            Err(Failure::new("UNSUPPORTED_VERSION", format!("{node} runs a release before 0.6.0")))
        }
        code => Err(Failure::from_error_code(code, node, response.error_message.as_deref())),
    }
}
