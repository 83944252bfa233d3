//! A partition's manifest and its pages: the only record of its remote segments.
//!
//! The manifest lists the newest segments, and refers to immutable pages for the older ones. Its size, and so the time
//! and memory to take over a partition, hardly depend on the number of segments.

use super::format::{
    damaged, read_bytes, read_list, read_size, read_text, read_uuid, seal, unseal, write_bytes, write_list,
};
use super::grace::GraceCopies;
use super::store::{StoreError, StoreErrorKind, StoreResult};
use kq_base::collections::CollectMap;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::{Epoch, Millis, Offset, Partition, ProducerId, TopicId};
use kq_base::wire::{Reader, WireError, Writer};
use std::collections::BTreeMap;

/// The prefix of all partitions' objects.
pub const TOPICS_PREFIX: &str = "topics/";
pub const MANIFEST_NAME: &str = "manifest";

const MANIFEST_MAGIC: &[u8; 4] = b"KQRM";
const PAGE_MAGIC: &[u8; 4] = b"KQRP";
/// Stored among the topic's configs, which earlier releases replace without reading them.
const COMPACTED_KEY: &str = "kq.compacted";

pub fn topic_prefix(topic: TopicId) -> String {
    format!("{TOPICS_PREFIX}{topic}/")
}

pub fn partition_prefix(topic: TopicId, partition: Partition) -> String {
    format!("{TOPICS_PREFIX}{topic}/{partition}/")
}

pub fn manifest_key(topic: TopicId, partition: Partition) -> String {
    format!("{}{MANIFEST_NAME}", partition_prefix(topic, partition))
}

/// What a restore needs to know about a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicInfo {
    pub name: String,
    pub partitions: i32,
    pub replication_factor: i16,
    /// The topic's own configs, without the broker's defaults.
    pub configs: BTreeMap<String, String>,
}

/// One segment object: record batches, followed by their index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSegment {
    /// The object's name in the partition's prefix.
    pub name: String,
    /// The end of the previous segment, or the log start offset. The first batch may begin below it.
    pub base: Offset,
    /// The offset after the last record.
    pub end: Offset,
    /// The size of the batches.
    pub bytes: u64,
    pub index_bytes: u64,
    /// The largest record timestamp, or -1.
    pub max_timestamp: Millis,
    /// The time from which `retention.ms` counts.
    pub retention_time: Millis,
}

/// A summary of one page's segments that end above the log start offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageSummary {
    pub name: String,
    pub end: Offset,
    pub segments: u64,
    pub bytes: u64,
    pub max_timestamp: Millis,
}

/// The state of one partition in the bucket. Its segments cover the offsets `start..end`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    pub topic_id: TopicId,
    pub partition: Partition,
    /// Counts the writes, so that no two have the same ETag.
    pub version: i64,
    /// The cluster that may write the partition. After a takeover, a slash and its backup id follow.
    pub cluster_id: String,
    /// Leaders of lower epochs are fenced.
    pub leader_epoch: Epoch,
    /// Random for each claim, so that a writer recognizes its own write.
    pub writer: i64,
    /// The bucket has the only copy of the oldest records. Otherwise it is a backup of the local log.
    pub is_tiered: bool,
    /// The objects are being deleted, and no leader may write.
    pub is_deleted: bool,
    pub topic: TopicInfo,
    /// The log start offset.
    pub start: Offset,
    pub end: Offset,
    /// The bucket has every record that was committed and stable at this time.
    pub complete_at: Millis,
    /// When the leader's log was found to lack records of this backup, or 0.
    pub diverged_at: Millis,
    /// The largest producer id in any segment so far, or -1.
    pub max_producer_id: ProducerId,
    /// Leader epochs and their start offsets, oldest first.
    pub epochs: Vec<(Epoch, Offset)>,
    /// Transactions that a restore has aborted, although the segments' indexes may not list them.
    pub aborted: Vec<AbortedTxn>,
    pub grace: GraceCopies,
    /// The segments may have values that compaction has removed from the log.
    pub was_compacted: bool,
    /// Oldest first.
    pub pages: Vec<PageSummary>,
    /// The segments after those of the pages, oldest first. The newest segment is always here.
    pub segments: Vec<RemoteSegment>,
}

impl Manifest {
    /// The key of one of the partition's objects.
    pub fn key_of(&self, name: &str) -> String {
        format!("{}{name}", partition_prefix(self.topic_id, self.partition))
    }

    /// Whether the cluster `owner`, which is `CLUSTER_ID/BACKUP_ID`, may write the partition.
    pub fn is_owned_by(&self, owner: &str) -> bool {
        self.cluster_id == owner || self.cluster_id == cluster_of(owner)
    }

    /// The size of all segments' batches.
    pub fn bytes(&self) -> u64 {
        let paged = self.pages.iter().map(|page| page.bytes);
        paged.chain(self.segments.iter().map(|segment| segment.bytes)).sum()
    }

    pub fn segment_count(&self) -> u64 {
        self.pages.iter().map(|page| page.segments).sum::<u64>() + self.segments.len() as u64
    }

    /// The largest record timestamp, or -1.
    pub fn max_timestamp(&self) -> Millis {
        let paged = self.pages.iter().map(|page| page.max_timestamp);
        paged.chain(self.segments.iter().map(|segment| segment.max_timestamp)).fold(-1, Millis::max)
    }

    /// The keys of the pages and segments that the manifest refers to. `get` returns an object by its key.
    ///
    /// # Errors
    /// A page is missing or damaged.
    pub fn referenced_keys(&self, get: impl Fn(&str) -> Option<Vec<u8>>) -> StoreResult<Vec<String>> {
        let mut keys: Vec<String> = self.segments.iter().map(|segment| self.key_of(&segment.name)).collect();
        for (name, start) in
            self.pages.iter().map(|page| (&page.name, self.start)).chain(self.grace.pages().map(|name| (name, 0)))
        {
            let key = self.key_of(name);
            let missing = || StoreError::new(StoreErrorKind::NotFound, format!("{key} is missing"));
            let segments = decode_page(&key, &get(&key).ok_or_else(missing)?)?;
            let live = segments.iter().filter(|segment| segment.end > start);
            keys.extend(live.map(|segment| self.key_of(&segment.name)));
            keys.push(key);
        }
        Ok(keys)
    }

    pub fn encode(&self) -> Vec<u8> {
        seal(MANIFEST_MAGIC, |w| {
            w.put(&self.topic_id.0);
            w.i32(self.partition);
            w.i64(self.version);
            write_bytes(w, self.cluster_id.as_bytes());
            w.i32(self.leader_epoch);
            w.i64(self.writer);
            w.i8(i8::from(self.is_tiered));
            w.i8(i8::from(self.is_deleted));
            write_bytes(w, self.topic.name.as_bytes());
            w.i32(self.topic.partitions);
            w.i16(self.topic.replication_factor);
            let mut configs = self.grace.encode();
            configs.extend(self.was_compacted.then(|| (COMPACTED_KEY.to_owned(), true.to_string())));
            configs.extend(self.topic.configs.clone());
            write_list(w, configs.iter(), |w, (name, value)| {
                write_bytes(w, name.as_bytes());
                write_bytes(w, value.as_bytes());
            });
            for value in [self.start, self.end, self.complete_at, self.diverged_at, self.max_producer_id] {
                w.i64(value);
            }
            write_list(w, self.epochs.iter(), |w, (epoch, offset)| {
                w.i32(*epoch);
                w.i64(*offset);
            });
            write_bytes(w, &AbortedTxn::encode_all(&self.aborted));
            write_list(w, self.pages.iter(), |w, page| {
                write_bytes(w, page.name.as_bytes());
                for value in [page.end, page.segments as i64, page.bytes as i64, page.max_timestamp] {
                    w.i64(value);
                }
            });
            write_list(w, self.segments.iter(), write_segment);
        })
    }

    /// Decodes the object `key`.
    ///
    /// # Errors
    /// It is damaged or inconsistent, belongs under another key, or has a newer format.
    pub fn decode(key: &str, bytes: &[u8]) -> StoreResult<Manifest> {
        let mut manifest = unseal(key, MANIFEST_MAGIC, bytes, |r| {
            Ok(Manifest {
                topic_id: read_uuid(r)?,
                partition: r.i32()?,
                version: r.i64()?,
                cluster_id: read_text(r)?,
                leader_epoch: r.i32()?,
                writer: r.i64()?,
                is_tiered: r.i8()? != 0,
                is_deleted: r.i8()? != 0,
                topic: TopicInfo {
                    name: read_text(r)?,
                    partitions: r.i32()?,
                    replication_factor: r.i16()?,
                    configs: read_list(r, |r| Ok((read_text(r)?, read_text(r)?)))?.into_iter().collect_map(),
                },
                start: r.i64()?,
                end: r.i64()?,
                complete_at: r.i64()?,
                diverged_at: r.i64()?,
                max_producer_id: r.i64()?,
                epochs: read_list(r, |r| Ok((r.i32()?, r.i64()?)))?,
                aborted: AbortedTxn::decode_all(read_bytes(r)?).collect(),
                grace: GraceCopies::default(),
                was_compacted: false,
                pages: read_list(r, |r| {
                    Ok(PageSummary {
                        name: read_text(r)?,
                        end: r.i64()?,
                        segments: read_size(r)?,
                        bytes: read_size(r)?,
                        max_timestamp: r.i64()?,
                    })
                })?,
                segments: read_list(r, read_segment)?,
            })
        })?;
        if manifest.key_of(MANIFEST_NAME) != key {
            return Err(damaged(key, "it describes another partition"));
        }
        manifest.grace = GraceCopies::extract(&mut manifest.topic.configs);
        manifest.was_compacted = manifest.topic.configs.remove(COMPACTED_KEY).is_some();
        manifest.validate(key)?;
        Ok(manifest)
    }

    /// Checks what lookups and retention rely on. `key` names the manifest in the error.
    pub fn validate(&self, key: &str) -> StoreResult<()> {
        let ends = self.pages.iter().map(|page| page.end).chain(self.segments.iter().map(|segment| segment.end));
        let paged_end = self.pages.last().map_or(0, |page| page.end);
        let mut sizes = self.pages.iter().map(|page| page.bytes).chain(self.segments.iter().map(|one| one.bytes));
        let rules = [
            ((0..=self.end).contains(&self.start), "its start offset is out of range"),
            (std::iter::once(self.start).chain(ends).is_sorted_by(|a, b| a < b), "its segments are out of order"),
            (are_disjoint(&self.segments, paged_end), "its segments are empty or overlap"),
            (self.pages.is_empty() || !self.segments.is_empty(), "it lacks its newest segment"),
            (self.segments.last().map_or(self.start, |last| last.end) == self.end, "its segments end elsewhere"),
            (self.epochs.is_sorted_by(|a, b| a.0 < b.0), "its leader epochs are out of order"),
            (sizes.try_fold(0, i64::checked_add_unsigned).is_some(), "its size is out of range"),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, why)| Err(damaged(key, why)))
    }
}

/// Whether each segment has offsets, from `first` on and after those of the one before. There may be holes: the repair
/// of a backup leaves out lost segments below the local log start offset.
pub(super) fn are_disjoint(segments: &[RemoteSegment], first: Offset) -> bool {
    segments.iter().try_fold(first, |from, one| (from..one.end).contains(&one.base).then_some(one.end)).is_some()
}

pub(super) fn cluster_of(owner: &str) -> &str {
    owner.rsplit_once('/').map_or(owner, |(cluster, _)| cluster)
}

/// The leader epoch of the record at `offset`, if `epochs` reach back to it.
pub(crate) fn epoch_at(epochs: &[(Epoch, Offset)], offset: Offset) -> Option<Epoch> {
    epochs.iter().rev().find(|(_, start)| *start <= offset).map(|(epoch, _)| *epoch)
}

pub(super) fn encode_page(segments: &[RemoteSegment]) -> Vec<u8> {
    seal(PAGE_MAGIC, |w| write_list(w, segments.iter(), write_segment))
}

pub(super) fn decode_page(key: &str, bytes: &[u8]) -> StoreResult<Vec<RemoteSegment>> {
    unseal(key, PAGE_MAGIC, bytes, |r| read_list(r, read_segment))
}

fn write_segment(w: &mut Writer, segment: &RemoteSegment) {
    write_bytes(w, segment.name.as_bytes());
    w.i64(segment.base);
    w.i64(segment.end);
    w.i64(segment.bytes as i64);
    w.i64(segment.index_bytes as i64);
    w.i64(segment.max_timestamp);
    w.i64(segment.retention_time);
}

fn read_segment(r: &mut Reader<'_>) -> Result<RemoteSegment, WireError> {
    Ok(RemoteSegment {
        name: read_text(r)?,
        base: r.i64()?,
        end: r.i64()?,
        bytes: read_size(r)?,
        index_bytes: read_size(r)?,
        max_timestamp: r.i64()?,
        retention_time: r.i64()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(base: Offset, end: Offset) -> RemoteSegment {
        let name = base.to_string();
        RemoteSegment { name, base, end, bytes: 1, index_bytes: 1, max_timestamp: -1, retention_time: -1 }
    }

    /// The error with which a valid manifest is decoded after `change`.
    fn error_after(change: fn(&mut Manifest)) -> Option<StoreErrorKind> {
        let pages = vec![PageSummary { name: "page".to_owned(), end: 10, segments: 1, bytes: 1, max_timestamp: -1 }];
        let segments = vec![segment(10, 20), segment(20, 30)];
        let epochs = vec![(0, 0), (2, 15)];
        let mut manifest = Manifest { start: 5, end: 30, pages, segments, epochs, ..Manifest::default() };
        change(&mut manifest);
        Manifest::decode(&manifest.key_of(MANIFEST_NAME), &manifest.encode()).err().map(|error| error.kind)
    }

    #[test]
    fn a_manifest_may_be_empty_have_holes_or_start_inside_a_segment() {
        assert_eq!(error_after(|_| {}), None);
        assert_eq!(error_after(|m| *m = Manifest { start: 7, end: 7, ..Manifest::default() }), None);
        assert_eq!(error_after(|m| m.segments[1].base = 25), None);
        assert_eq!(
            error_after(|m| {
                m.start = 15;
                m.pages = Vec::new();
            }),
            None
        );
    }

    #[test]
    fn an_inconsistent_manifest_is_damaged() {
        let expected = Some(StoreErrorKind::Damaged);
        assert_eq!(error_after(|m| m.start = -1), expected);
        assert_eq!(error_after(|m| m.start = 10), expected);
        assert_eq!(error_after(|m| m.end = 31), expected);
        assert_eq!(error_after(|m| m.segments.reverse()), expected);
        assert_eq!(error_after(|m| m.segments[0].base = 9), expected);
        assert_eq!(error_after(|m| m.segments[1].base = 30), expected);
        assert_eq!(
            error_after(|m| {
                m.end = 5;
                m.segments = Vec::new();
            }),
            expected
        );
        assert_eq!(error_after(|m| m.epochs.reverse()), expected);
        assert_eq!(error_after(|m| m.pages[0].bytes = u64::MAX / 2), expected);
    }
}
