//! The steps of EraseRecords that change nothing, and list the records that the other steps would destroy.

use super::{EraseRecordsResponse, ErasedItem, deleted_topics, replicas_of};
use crate::broker::{Broker, HostedReplica, ReplyTo, cx, respond};
use crate::remote::erasure::{CopyKind, ErasedCopy, LedPartition, keys_by_partition, purged_copies};
use crate::remote::{Mode, Store, StoreResult, join_all};
use crate::step::{Effect, Pool};
use crate::types::{Partition, TopicId};

/// The kind of an item that stands for records that could not be listed.
pub const UNKNOWN: &str = "unknown";

/// Maximum number of partitions whose objects are examined at a time.
const CONCURRENT_PARTITIONS_MAX: usize = 16;

type Items = Vec<ErasedItem<'static>>;

/// Lists this broker's replicas of a topic that is to be deleted, or else the remote copies of the partitions that it leads.
pub(super) fn at_broker(broker: &mut Broker, topic: &str, deleted_id: TopicId, to: ReplyTo, out: &mut Vec<Effect<'_>>) {
    let mut items = Items::new();
    let mut led: Vec<LedPartition> = Vec::new();
    for (_, hosted) in replicas_of(broker, topic) {
        if hosted.name.topic_id == deleted_id {
            items.push(replica_item(hosted));
        } else {
            led.extend(led_partition(broker, hosted));
        }
    }
    if led.is_empty() {
        return reply(to, items, out);
    }

    let owner = broker.state.image.manifest_owner(&broker.state.cluster_id);
    let list = move |store: Store| async move {
        let searches = led.iter().map(|led| led.erased_copies(&store, &owner)).collect();
        let results = join_all(searches, CONCURRENT_PARTITIONS_MAX).await;
        for (led, copies) in led.iter().zip(results) {
            items.extend(remote_items(led.topic_id, led.partition, "the topic", copies));
        }
        items
    };
    let answer = respond(move |_, items: Items, out| reply(to, items, out));
    cx!(broker, out).run_remote(Pool::Metadata, "list an erasure", list, answer);
}

/// Lists the objects of the deleted topics of this name, and of the one that is to be deleted.
pub(super) fn at_controller(
    broker: &mut Broker,
    topic: &str,
    deleted_id: TopicId,
    to: ReplyTo,
    out: &mut Vec<Effect<'_>>,
) {
    let mut topics: Vec<(TopicId, &'static str)> = Vec::new();
    for row in deleted_topics(broker, topic) {
        let subject = if row.is_lost { "a lost topic of this name" } else { "a deleted topic of this name" };
        topics.push((row.id, subject));
    }
    if broker.remote.settings().is_none() {
        let items = topics.iter().map(|(id, subject)| unknown_item(*id, subject, "the controller has no remote store"));
        return reply(to, items.collect(), out);
    }
    // The caller is authorized for the name, and not for any id.
    if broker.state.image.topic(topic).is_some_and(|known| known.id == deleted_id) {
        topics.push((deleted_id, "the topic"));
    }

    let owner = broker.state.image.manifest_owner(&broker.state.cluster_id);
    let list = move |store: Store| async move {
        let mut items = Items::new();
        for (id, subject) in topics {
            items.extend(purged_items(&store, &owner, id, subject).await);
        }
        items
    };
    let answer = respond(move |_, items: Items, out| reply(to, items, out));
    cx!(broker, out).run_remote(Pool::Metadata, "list an erasure", list, answer);
}

fn reply(to: ReplyTo, items: Items, out: &mut Vec<Effect<'_>>) {
    to.reply(&EraseRecordsResponse { is_listed: true, items, ..Default::default() }, out);
}

/// `None` unless this broker maintains the partition's objects.
fn led_partition(broker: &Broker, hosted: &HostedReplica) -> Option<LedPartition> {
    broker.remote.settings()?;
    Some(LedPartition {
        topic_id: hosted.name.topic_id,
        partition: hosted.name.partition,
        mode: Mode::of(&hosted.remote.settings)?,
        local_start: hosted.leader().ok()?.start(),
        is_compacted: hosted.settings.compact,
        keeps_objects: broker.state.image.keeps_objects(hosted.name.topic_id),
    })
}

fn replica_item(hosted: &HostedReplica) -> ErasedItem<'static> {
    let (start_offset, end_offset) = hosted.open_replica().map_or((-1, -1), |(view, _)| (view.start(), view.end()));
    ErasedItem {
        kind: "replica".into(),
        detail: "the log on disk".into(),
        is_local: true,
        topic_id: hosted.name.topic_id,
        partition_index: hosted.name.partition,
        start_offset,
        end_offset,
        ..Default::default()
    }
}

async fn purged_items(store: &Store, owner: &str, id: TopicId, subject: &str) -> Items {
    let partitions = match keys_by_partition(store, id).await {
        Ok(partitions) => partitions,
        Err(error) => return vec![unknown_item(id, subject, &error.to_string())],
    };
    let searches = partitions.iter().map(|(index, keys)| purged_copies(store, owner, id, *index, keys)).collect();
    let results = join_all(searches, CONCURRENT_PARTITIONS_MAX).await;

    let mut items = Items::new();
    for (index, copies) in partitions.keys().zip(results) {
        items.extend(remote_items(id, *index, subject, copies));
    }
    items
}

fn remote_items(id: TopicId, partition: Partition, subject: &str, copies: StoreResult<Vec<ErasedCopy>>) -> Items {
    match copies {
        Ok(copies) => copies.into_iter().map(|copy| remote_item(id, partition, subject, copy)).collect(),
        Err(error) => vec![ErasedItem { partition_index: partition, ..unknown_item(id, subject, &error.to_string()) }],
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

fn unknown_item(topic_id: TopicId, subject: &str, cause: &str) -> ErasedItem<'static> {
    let detail = format!("cannot list the remote objects of {subject}: {cause}");
    ErasedItem { kind: UNKNOWN.into(), detail: detail.into(), topic_id, ..Default::default() }
}
