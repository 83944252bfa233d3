//! Finds the objects that an erasure would delete. Nothing here writes to the bucket.

use super::cache::Cache;
use super::claim::{load_manifest, version_in};
use super::grace::kept_segments;
use super::leader::Mode;
use super::manifest::{Manifest, RemoteSegment, partition_prefix, topic_prefix};
use super::read::RemoteLog;
use super::store::{Store, StoreResult};
use kq_base::types::{Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

const SEGMENT_SUFFIX: &str = ".segment";

/// Segments of one partition that an erasure deletes for the same reason.
#[derive(Debug)]
pub struct ErasedCopy {
    pub kind: CopyKind,
    pub segments: usize,
    /// The offsets and the size of the records, if a manifest describes them.
    pub extent: Option<(Range<Offset>, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyKind {
    /// The whole backup or tiered log.
    Log,
    Grace,
    /// A backup with records that the leader's log lacks.
    Diverged,
    /// The part of a backup below the log start offset.
    Trimmed,
    /// The backup of a compacted log, which is replaced if it is larger than the log.
    Compacted,
    Orphans,
}

/// A partition that outlives the erasure, as its leader has it.
#[derive(Clone, Copy, Debug)]
pub struct LedPartition {
    pub topic_id: TopicId,
    pub partition: Partition,
    pub mode: Mode,
    pub local_start: Offset,
    pub is_compacted: bool,
    /// A restore or a recovery has suspended the deletion of orphans.
    pub keeps_objects: bool,
}

/// The segment objects of one partition.
struct Inventory {
    log: Vec<RemoteSegment>,
    grace: Vec<RemoteSegment>,
    /// The manifest version in the name of each other segment.
    orphan_versions: Vec<i64>,
}

impl LedPartition {
    /// The copies that a [`LeaderTask`](super::LeaderTask) of the cluster `owner` deletes when it erases.
    pub async fn erased_copies(self, store: &Store, owner: &str) -> StoreResult<Vec<ErasedCopy>> {
        let Some((manifest, _)) = load_manifest(store, self.topic_id, self.partition).await? else {
            return Ok(Vec::new());
        };
        let is_tiered = self.mode == Mode::Tiered && manifest.is_tiered;
        let has_diverged = manifest.diverged_at > 0;
        if !manifest.is_owned_by(owner) || (is_tiered && has_diverged) {
            return Ok(Vec::new());
        }

        let keys = store.list(&partition_prefix(self.topic_id, self.partition)).await?;
        let Inventory { log, grace, orphan_versions } = Inventory::load(store, &manifest, &keys).await?;

        let mut copies = Vec::from_iter(ErasedCopy::of(CopyKind::Grace, &grace));
        if self.mode == Mode::Purge {
            copies.extend(ErasedCopy::of(CopyKind::Log, &log));
        } else if has_diverged {
            copies.extend(ErasedCopy::of(CopyKind::Diverged, &log));
        } else if !is_tiered {
            let (trimmed, remaining) = log.split_at(log.partition_point(|segment| segment.end <= self.local_start));
            copies.extend(ErasedCopy::of(CopyKind::Trimmed, trimmed));
            if self.mode == Mode::Backup && self.is_compacted {
                copies.extend(ErasedCopy::of(CopyKind::Compacted, remaining));
            }
        }

        if !self.keeps_objects {
            // A segment of the current version may be an upload in progress.
            let count = orphan_versions.iter().filter(|version| **version < manifest.version).count();
            copies.extend(ErasedCopy::orphans(count));
        }
        Ok(copies)
    }
}

/// The keys of a topic's objects, by partition.
pub async fn keys_by_partition(store: &Store, id: TopicId) -> StoreResult<BTreeMap<Partition, Vec<String>>> {
    let prefix = topic_prefix(id);
    let partition_of = |key: &str| key.strip_prefix(&prefix)?.split_once('/')?.0.parse::<Partition>().ok();
    let mut partitions: BTreeMap<Partition, Vec<String>> = BTreeMap::new();
    for key in store.list(&prefix).await? {
        if let Some(partition) = partition_of(&key) {
            partitions.entry(partition).or_default().push(key);
        }
    }
    Ok(partitions)
}

/// The copies among a partition's `keys` that the cluster `owner` deletes when it purges the topic.
pub async fn purged_copies(
    store: &Store,
    owner: &str,
    id: TopicId,
    partition: Partition,
    keys: &[String],
) -> StoreResult<Vec<ErasedCopy>> {
    let Some((manifest, _)) = load_manifest(store, id, partition).await? else {
        let count = keys.iter().filter(|key| key.ends_with(SEGMENT_SUFFIX)).count();
        return Ok(Vec::from_iter(ErasedCopy::orphans(count)));
    };
    if !manifest.is_owned_by(owner) {
        return Ok(Vec::new());
    }

    let inventory = Inventory::load(store, &manifest, keys).await?;
    let copies = [
        ErasedCopy::of(CopyKind::Grace, &inventory.grace),
        ErasedCopy::of(CopyKind::Log, &inventory.log),
        ErasedCopy::orphans(inventory.orphan_versions.len()),
    ];
    Ok(copies.into_iter().flatten().collect())
}

impl ErasedCopy {
    fn of(kind: CopyKind, segments: &[RemoteSegment]) -> Option<ErasedCopy> {
        let start = segments.iter().map(|segment| segment.base).min()?;
        let end = segments.iter().map(|segment| segment.end).max()?;
        let bytes: u64 = segments.iter().map(|segment| segment.bytes).sum();
        Some(ErasedCopy { kind, segments: segments.len(), extent: Some((start..end, bytes)) })
    }

    fn orphans(segments: usize) -> Option<ErasedCopy> {
        (segments > 0).then_some(ErasedCopy { kind: CopyKind::Orphans, segments, extent: None })
    }
}

impl Inventory {
    async fn load(store: &Store, manifest: &Manifest, keys: &[String]) -> StoreResult<Inventory> {
        let remote = RemoteLog::new(Store::clone(store), Arc::new(manifest.clone()), Cache::default());
        let (log, _) = remote.compare(keys).await?;
        let grace = kept_segments(store, manifest).await?;

        let prefix = manifest.key_of("");
        let referenced: BTreeSet<&str> = log.iter().chain(&grace).map(|segment| segment.name.as_str()).collect();
        let names = keys.iter().filter_map(|key| key.strip_prefix(&prefix));
        let orphans = names.filter(|name| name.ends_with(SEGMENT_SUFFIX) && !referenced.contains(name));
        let orphan_versions = orphans.filter_map(version_in).collect();
        Ok(Inventory { log, grace, orphan_versions })
    }
}
