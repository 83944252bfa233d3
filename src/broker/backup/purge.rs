//! Deletes the objects of deleted topics, once their grace period has ended and every copy of them is in the bucket.
//!
//! Only prefixes that the metadata log names are emptied, and only partitions that this cluster owns. A topic's row is
//! removed when a later pass finds nothing to delete, so an upload that was in flight does not leak.

use super::grace::GracePeriods;
use super::refusal_of;
use super::tasks::Io;
use crate::broker::Pool;
use crate::meta::Refusal;
use crate::meta::backup::{RestoredTopic, TopicBackup};
use crate::remote::{Store, StoreResult, load_manifest, manifest_key, mark_deleted, topic_prefix};
use crate::types::{Offset, Partition, TopicId};
use std::collections::BTreeMap;
use std::ops::Range;

pub(super) async fn run(io: Io) {
    let mut periods = GracePeriods::default();
    loop {
        let settings = io.settings().await;
        io.sleep(settings.task_interval_ms.max(1)).await;
        let copies = io.with(|cx, _| {
            let all = RestoredTopic::all(cx.image).filter(|(_, origin)| cx.status.is_controller && origin.is_copying);
            all.collect::<Vec<_>>()
        });
        for (id, origin) in copies.await {
            if let Err(refusal) = check_copy(&io, id, origin.offsets).await {
                io.warn("cannot check the backup of a restored topic", id.to_text(), refusal).await;
            }
        }
        let mut due =
            periods.advance(&io, settings.task_interval_ms, settings.delete_grace_ms).await.unwrap_or_default();
        let due = io.with(move |cx, _| {
            due.retain(|topic| !RestoredTopic::is_copying_from(cx.image, topic.id));
            due
        });
        for topic in due.await {
            let name = topic.name.clone();
            if let Err(refusal) = purge(&io, topic).await {
                io.warn("cannot delete the remote objects of a deleted topic", name, refusal).await;
            }
        }
    }
}

/// Records that a restored topic no longer needs its source, if its own manifests have all restored offsets.
async fn check_copy(io: &Io, id: TopicId, offsets: Vec<Range<Offset>>) -> Result<(), Refusal> {
    let is_complete = io.job(Pool::Metadata, "check a restored topic", move |store| is_uploaded(store, id, offsets));
    if is_complete.await.map_err(refusal_of)? {
        let has_gaps =
            super::verify::gap_keys(io).await.map_err(refusal_of)?.iter().any(|key| key.contains(&id.to_text()));
        io.decide(move |controller| Ok(controller.decide_copied(id, has_gaps))).await?;
    }
    Ok(())
}

async fn is_uploaded(store: Store, id: TopicId, offsets: Vec<Range<Offset>>) -> StoreResult<bool> {
    for (partition, restored) in (0..).zip(offsets) {
        let uploaded =
            load_manifest(&store, id, partition).await?.map_or(0..0, |(manifest, _)| manifest.start..manifest.end);
        if uploaded.start < restored.start || uploaded.end < restored.end {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn purge(io: &Io, topic: TopicBackup) -> Result<(), Refusal> {
    let id = topic.id;
    io.decide(move |controller| controller.decide_purge(&topic)).await?;
    let (cluster_id, nonce) = io.writer().await;
    let deleted = io.job(Pool::Copy, "delete a topic", move |store| delete_objects(store, id, cluster_id, nonce));
    if !deleted.await.map_err(refusal_of)? {
        io.decide(move |controller| Ok(controller.decide_purged(id))).await?;
    }
    Ok(())
}

/// Returns whether there was anything to delete.
async fn delete_objects(store: Store, id: TopicId, cluster_id: String, nonce: i64) -> StoreResult<bool> {
    let prefix = topic_prefix(id);
    let partition_of = |key: &str| key.strip_prefix(&prefix)?.split_once('/')?.0.parse::<Partition>().ok();
    let mut partitions: BTreeMap<Partition, Vec<String>> = BTreeMap::new();
    for key in store.list(&prefix).await? {
        if let Some(partition) = partition_of(&key) {
            partitions.entry(partition).or_default().push(key);
        }
    }
    let mut has_deleted = false;
    for (partition, mut keys) in partitions {
        if mark_deleted(&store, id, partition, &cluster_id, nonce).await? {
            // The manifest goes last, because it names the owner.
            let manifest = manifest_key(id, partition);
            keys.retain(|key| *key != manifest);
            store.delete(&keys).await?;
            store.delete(&[manifest]).await?;
            has_deleted = true;
        }
    }
    Ok(has_deleted)
}
