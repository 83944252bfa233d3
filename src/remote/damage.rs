//! Finds the offsets that missing and damaged objects cost, and rebuilds a lost manifest from its segments.

use super::claim::{empty, version_in};
use super::format::{confirmed, damaged};
use super::manifest::{Manifest, RemoteSegment, manifest_key, partition_prefix};
use super::read::{RemoteLog, RemoteRead};
use super::segment::{INDEX_MAGIC, SegmentIndex};
use super::store::{PutMode, Store, StoreError, StoreErrorKind, StoreResult};
use kq_base::types::{Offset, Partition, TopicId};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

/// How much of a segment's end is searched for its index, in turn.
const TAIL_BYTES: [u64; 3] = [64 << 10, 2 << 20, 64 << 20];

/// Offsets that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub offsets: Range<Offset>,
    pub reason: String,
}

impl Gap {
    pub fn to_error(&self) -> StoreError {
        let first = self.offsets.start;
        let last = self.offsets.end - 1;
        let message = format!(
            "offsets {first} to {last} are missing or damaged in the bucket (hint: run `kq backup verify --deep`)"
        );
        StoreError::new(StoreErrorKind::Damaged, message)
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "offsets {} to {}: {}", self.offsets.start, self.offsets.end - 1, self.reason)
    }
}

/// Separates a lost object, which costs `offsets`, from a failure that may pass.
fn or_gap<T>(result: StoreResult<T>, offsets: Range<Offset>) -> StoreResult<Result<T, Gap>> {
    match result {
        Err(error) if error.is_lost_object() => Ok(Err(Gap { offsets, reason: error.message })),
        result => result.map(Ok),
    }
}

impl RemoteLog {
    /// The segments that are among the listed `keys`, and a gap for each other one.
    pub async fn compare(&self, keys: &[String]) -> StoreResult<(Vec<RemoteSegment>, Vec<Gap>)> {
        let keys: BTreeSet<&String> = keys.iter().collect();
        let mut present = Vec::new();
        let mut gaps = Vec::new();
        let mut offset = self.manifest.start;
        while let Some(found) = self.segment_or_gap(offset).await?.transpose() {
            let found = found.and_then(|segment| match self.manifest.key_of(&segment.name) {
                key if keys.contains(&key) => Ok(segment),
                key => Err(Gap { offsets: offset..segment.end, reason: format!("the remote object {key} is missing") }),
            });
            offset = found.as_ref().map_or_else(|gap| gap.offsets.end, |segment| segment.end);
            match found {
                Ok(segment) => present.push(segment),
                Err(gap) => gaps.push(gap),
            }
        }
        Ok((present, gaps))
    }

    /// Reads at least one batch from `offset` on, unless there is none. Damage in the records costs only its block.
    pub async fn read_or_gap(&self, mut offset: Offset, max_bytes: u32) -> StoreResult<Result<RemoteRead, Gap>> {
        match self.read(offset, self.manifest.end, max_bytes, true).await {
            Err(error) if error.is_lost_object() => {}
            result => return result.map(Ok),
        }
        loop {
            let segment = match self.segment_or_gap(offset).await? {
                Ok(Some(segment)) => segment,
                other => return Ok(other.map(|_| RemoteRead::default())),
            };
            let index = match or_gap(confirmed(async || self.index(&segment).await).await, offset..segment.end)? {
                Ok(index) => index,
                Err(gap) => return Ok(Err(gap)),
            };
            if let Some(block) = index.blocks.iter().find(|block| block.end > offset) {
                return or_gap(
                    confirmed(async || self.read(offset, block.end, max_bytes, true).await).await,
                    offset..block.end,
                );
            }
            offset = segment.end;
        }
    }

    /// A log cannot continue after the manifest without the newest segment's index.
    pub async fn check_last_index(&self) -> StoreResult<Option<Gap>> {
        let Some(last) = self.manifest.segments.last() else { return Ok(None) };
        Ok(or_gap(confirmed(async || self.index(last).await).await, last.base..last.end)?.err())
    }

    async fn segment_or_gap(&self, offset: Offset) -> StoreResult<Result<Option<RemoteSegment>, Gap>> {
        let pages = &self.manifest.pages;
        let end = pages.get(pages.partition_point(|page| page.end <= offset)).map_or(offset, |page| page.end);
        or_gap(confirmed(async || self.segment_at(offset).await).await, offset..end)
    }
}

/// A partition's manifest, with the condition on which it can be replaced. One that is lost is rebuilt, and then has no
/// owner and no leader epochs. `None` if the partition has no records in the bucket.
pub async fn load_or_rebuild(
    store: &Store,
    topic_id: TopicId,
    partition: Partition,
) -> StoreResult<Option<(Manifest, PutMode)>> {
    let key = manifest_key(topic_id, partition);
    let mode = match confirmed(async || super::load_manifest(store, topic_id, partition).await).await {
        Ok(Some((manifest, version))) => return Ok(Some((manifest, PutMode::Update(version)))),
        Ok(None) => PutMode::Create,
        Err(error) if error.is_lost_object() => PutMode::Update(store.get(&key).await?.1),
        Err(error) => return Err(error),
    };
    let manifest = rebuild(store, topic_id, partition).await?;
    Ok((mode != PutMode::Create || !manifest.segments.is_empty()).then_some((manifest, mode)))
}

/// Whether the result of [`load_or_rebuild`] is no stored manifest.
pub fn lacks_manifest(found: Option<&(Manifest, PutMode)>) -> bool {
    found.is_none_or(|(manifest, _)| manifest.cluster_id.is_empty())
}

/// Adds a gap to such a result for the newest of the `uploaded` offsets, if their segments are lost too.
pub fn add_lost_end(
    found: &mut Option<(Manifest, PutMode)>,
    (topic_id, partition): (TopicId, Partition),
    uploaded: Option<&Range<Offset>>,
) {
    let Some(uploaded) = uploaded.filter(|offsets| !offsets.is_empty() && lacks_manifest(found.as_ref())) else {
        return;
    };
    let (manifest, _) = found.get_or_insert_with(|| (empty(topic_id, partition), PutMode::Create));
    if manifest.segments.is_empty() {
        manifest.start = uploaded.start;
        manifest.end = uploaded.start;
    }
    add_gap(manifest, uploaded.end);
}

pub(super) fn add_gap(manifest: &mut Manifest, end: Offset) {
    if end > manifest.end {
        manifest.segments.push(unreadable(format!("{:020}.segment", manifest.end), manifest.end..end));
        manifest.end = end;
    }
}

async fn rebuild(store: &Store, topic_id: TopicId, partition: Partition) -> StoreResult<Manifest> {
    let prefix = partition_prefix(topic_id, partition);
    let parse = |key: &String| {
        let name = key.strip_prefix(&prefix).filter(|name| name.ends_with(".segment"))?;
        Some((name.split('-').next()?.parse::<Offset>().ok()?, Reverse(version_in(name)?), name.to_owned()))
    };
    // Failed uploads leave segments that overlap later ones. All hold committed records, so any of them will do.
    let names: BTreeSet<_> = store.list(&prefix).await?.iter().filter_map(parse).collect();
    let start = names.first().map_or(0, |(base, ..)| *base);
    let mut manifest = Manifest { start, end: start, ..empty(topic_id, partition) };
    for (base, Reverse(version), name) in names {
        manifest.version = manifest.version.max(version + 1);
        add_gap(&mut manifest, base);
        let segment = match confirmed(async || describe(store, &manifest.key_of(&name), &name, base).await).await {
            Err(error) if error.kind == StoreErrorKind::Damaged => unreadable(format!("{name}.index"), base..base + 1),
            result => result?,
        };
        if segment.end > manifest.end {
            let base = std::mem::replace(&mut manifest.end, segment.end);
            manifest.segments.push(RemoteSegment { base, ..segment });
        }
    }
    Ok(manifest)
}

/// An entry without an object, which readers report as a gap.
fn unreadable(name: String, Range { start: base, end }: Range<Offset>) -> RemoteSegment {
    RemoteSegment { name, base, end, bytes: 0, index_bytes: 1, max_timestamp: -1, retention_time: -1 }
}

/// Makes a segment's entry from the index at its end.
async fn describe(store: &Store, key: &str, name: &str, base: Offset) -> StoreResult<RemoteSegment> {
    let size = store.size(key).await?;
    let starts: BTreeSet<u64> = TAIL_BYTES.iter().map(|bytes| size.saturating_sub(*bytes)).collect();
    for start in starts.into_iter().rev() {
        let tail = store.read(key, size, start..size, false).await?;
        let Some(at) = tail.windows(name.len()).rposition(|found| found == name.as_bytes()) else { continue };
        let Some(at) = tail[..at].windows(INDEX_MAGIC.len()).rposition(|found| found == INDEX_MAGIC) else { continue };
        let bytes = start + at as u64;
        let segment = RemoteSegment { bytes, index_bytes: size - bytes, ..unreadable(name.to_owned(), base..base) };
        let blocks = SegmentIndex::decode(key, &segment, &tail[at..])?.blocks;
        let max_timestamp = blocks.iter().map(|block| block.max_timestamp).max().unwrap_or(-1);
        let end = blocks.last().map_or(base, |block| block.end);
        return Ok(RemoteSegment { end, max_timestamp, retention_time: max_timestamp, ..segment });
    }
    Err(damaged(key, "it has no index"))
}
