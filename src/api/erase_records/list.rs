//! The response to the steps of EraseRecords that list the records that the other steps would destroy.

use super::{EraseRecordsResponse, ErasedItem, response};
use crate::broker::procedures::erasure::list::{Item, Listing};
use crate::broker::{Callback, ReplyTo, respond};
use kq_base::types::{Partition, TopicId};
use kq_remote::erasure::{CopyKind, ErasedCopy};

/// The kind of an item that stands for records that could not be listed.
pub const UNKNOWN: &str = "unknown";

pub(super) fn responder(to: ReplyTo) -> Callback<Listing> {
    respond(move |_, listing: Listing, out| match listing {
        Ok(items) => {
            let items = items.into_iter().map(erased_item).collect();
            to.reply(&EraseRecordsResponse { is_listed: true, items, ..Default::default() }, out);
        }
        Err(refusal) => to.reply(&response(Err(refusal)), out),
    })
}

fn erased_item(item: Item) -> ErasedItem<'static> {
    match item {
        Item::Replica { topic_id, partition, start_offset, end_offset } => ErasedItem {
            kind: "replica".into(),
            detail: "the log on disk".into(),
            is_local: true,
            topic_id,
            partition_index: partition,
            start_offset,
            end_offset,
            ..Default::default()
        },
        Item::Remote { topic_id, partition, subject, copy } => remote_item(topic_id, partition, subject, copy),
        Item::Unknown { topic_id, partition, subject, cause } => ErasedItem {
            kind: UNKNOWN.into(),
            detail: format!("cannot list the remote objects of {subject}: {cause}").into(),
            topic_id,
            partition_index: partition.unwrap_or(-1),
            ..Default::default()
        },
    }
}

fn remote_item(topic_id: TopicId, partition_index: Partition, subject: &str, copy: ErasedCopy) -> ErasedItem<'static> {
    let (kind, remark) = match copy.kind {
        CopyKind::Log => ("remote-log", ""),
        CopyKind::Grace => ("grace-copy", ", with records that the log no longer has"),
        CopyKind::Diverged => ("diverged-backup", ", with records that the log has lost"),
        CopyKind::Trimmed => ("trimmed-backup", ", below the log start offset"),
        CopyKind::Compacted => ("compacted-backup", ", replaced if compaction has made the log smaller"),
        CopyKind::Orphans => ("orphans", ", which no manifest refers to"),
    };
    let detail = format!("{} remote segment(s) of {subject}{remark}", copy.segments);
    let mut item =
        ErasedItem { kind: kind.into(), detail: detail.into(), topic_id, partition_index, ..Default::default() };
    if let Some((offsets, bytes)) = copy.extent {
        item.start_offset = offsets.start;
        item.end_offset = offsets.end;
        item.size_bytes = bytes.cast_signed();
    }
    item
}
