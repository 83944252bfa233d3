//! Removes a partition's tail from the bucket, with one write of the manifest, when its mirror is reversed.
//!
//! Offsets are used again afterwards. Object names are not, so no cache can serve the tail.

use super::cache::Cache;
use super::claim::{Claim, object_name};
use super::delete::delete_obsolete;
use super::format::damaged;
use super::manifest::{Manifest, RemoteSegment, epoch_at};
use super::read::RemoteLog;
use super::segment::{SegmentUploader, Source};
use super::store::{Store, StoreResult};
use kq_base::record::BatchHeader;
use kq_base::record::producer::Producers;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::{Epoch, Millis, Offset, ProducerId};
use kq_log::LogSeed;
use kq_log::removal::ObsoleteObjects;
use std::ops::Range;
use std::sync::Arc;

/// A leader's state at the start of a truncation. The task runs before and after the local log is truncated.
#[derive(Clone, Debug)]
pub struct TruncationTask {
    pub to: Offset,
    pub is_tiered: bool,
    pub now: Millis,
    pub producer_expiration_ms: Millis,
    pub local: Range<Offset>,
    pub local_epochs: Vec<(Epoch, Offset)>,
    /// The producer and first offset of each transaction that is open at the local log's end.
    pub open: Vec<(ProducerId, Offset)>,
}

impl TruncationTask {
    /// Returns the next claim, and a seed if the local log must start again at the manifest's end.
    pub async fn run(&self, store: &Store, claim: Claim) -> StoreResult<(Claim, Option<LogSeed>)> {
        let stored = Arc::clone(&claim.manifest);
        // It is the only copy of another history, which is neither served nor continued.
        if stored.diverged_at > 0 {
            return Ok((claim, None));
        }
        let remote = RemoteLog::new(Store::clone(store), Arc::clone(&stored), Cache::default());
        let mut next = Manifest::clone(&stored);
        let mut dropped = Vec::new();
        if stored.end > self.to {
            dropped = self.drop_tail(store, &remote, &mut next).await?;
        }
        self.abort_open_transactions(&mut next);
        let claim = if next == *stored { claim } else { claim.commit(store, next).await? };
        // If this fails, the check for orphans finds them.
        let _ = delete_obsolete(store, ObsoleteObjects::of_partition(dropped, &*claim.manifest)).await;
        let manifest = Arc::clone(&claim.manifest);
        if !self.needs_restart(&manifest) {
            return Ok((claim, None));
        }
        let remote = RemoteLog::new(Store::clone(store), Arc::clone(&manifest), Cache::default());
        let seed = match manifest.segments.last() {
            Some(last) => remote.seed_after(last).await?,
            None => LogSeed { start: manifest.end, epochs: Vec::new(), producers: Producers::new().encode() },
        };
        Ok((claim, Some(seed)))
    }

    /// Returns the keys of the objects that `next` drops.
    async fn drop_tail(&self, store: &Store, remote: &RemoteLog, next: &mut Manifest) -> StoreResult<Vec<String>> {
        let stored = &remote.manifest;
        let to = self.boundary(remote).await?;
        let mut dropped = Vec::new();
        // The newest whole segment that stays must be in the manifest itself.
        while next.segments.first().is_none_or(|first| first.end > to) {
            let Some(page) = next.pages.pop() else { break };
            dropped.push(stored.key_of(&page.name));
            let is_needed = next.pages.last().map_or(stored.start, |before| before.end) < to;
            let paged = match remote.page(&page).await {
                Err(error) if error.is_lost_object() && !is_needed => continue,
                result => result?,
            };
            let live = paged.iter().filter(|segment| segment.end > stored.start).cloned();
            next.segments = live.chain(std::mem::take(&mut next.segments)).collect();
        }
        let kept = next.segments.partition_point(|segment| segment.end <= to);
        let tail = next.segments.split_off(kept);
        dropped.extend(tail.iter().map(|segment| stored.key_of(&segment.name)));
        // Also if the leader has these records on disk: a follower may rely on the bucket for them.
        if let Some(segment) = tail.first().filter(|segment| segment.base.max(stored.start) < to) {
            let is_replaceable = !stored.is_tiered || self.local.start <= segment.base.max(stored.start);
            match self.upload_prefix(store, remote, next, segment, to).await {
                Err(error) if error.is_lost_object() && is_replaceable => {}
                result => result?,
            }
        }
        let start = stored.start.min(to);
        let end = next.segments.last().map_or(start, |last| last.end);
        next.start = start;
        next.end = end;
        next.epochs = stored.epochs.iter().filter(|(_, first)| start < end && *first < end).copied().collect();
        next.aborted.retain(|txn| start < to && txn.first_offset < to);
        for txn in &mut next.aborted {
            txn.marker_offset = txn.marker_offset.min(to - 1);
        }
        Ok(dropped)
    }

    /// Where the local log will end: it drops a batch that contains the offset whole.
    async fn boundary(&self, remote: &RemoteLog) -> StoreResult<Offset> {
        if self.to <= remote.manifest.start {
            return Ok(self.to);
        }
        match remote.read(self.to, self.to + 1, 1, true).await {
            Ok(read) => Ok(BatchHeader::peek(&read.batches).map_or(self.to, |header| header.base_offset)),
            Err(error) if error.is_lost_object() => Ok(self.to),
            Err(error) => Err(error),
        }
    }

    /// Adds the batches of `segment` below `to` as a new object, whose index has the producer state at `to`.
    async fn upload_prefix(
        &self,
        store: &Store,
        remote: &RemoteLog,
        next: &mut Manifest,
        segment: &RemoteSegment,
        to: Offset,
    ) -> StoreResult<()> {
        let producers = match next.segments.last() {
            Some(last) => Producers::decode(&remote.index(last).await?.producers)
                .map_err(|why| damaged(&next.key_of(&last.name), &why.to_string()))?,
            None => Producers::new(),
        };
        let index = remote.index(segment).await?;
        next.end = segment.base;
        next.epochs.retain(|(_, first)| *first < segment.base);
        let name = object_name(next, segment.base, "segment");
        let aborted = &index.aborted[..];
        let now = self.now;
        let producer_expiration_ms = self.producer_expiration_ms;
        let mut uploader = SegmentUploader { store, manifest: next, producers, aborted, now, producer_expiration_ms };
        uploader.upload(name, to, Source::Remote(remote, segment.base..to)).await?;
        Ok(())
    }

    /// The failover has aborted the transactions that are open where the logs diverge. The segments' indexes have the
    /// outcome of the dropped markers instead.
    fn abort_open_transactions(&self, next: &mut Manifest) {
        if self.local.end != self.to || next.segments.is_empty() {
            return;
        }
        for &(producer_id, first_offset) in &self.open {
            let txn =
                AbortedTxn { producer_id, first_offset, marker_offset: self.to, last_stable_offset: first_offset };
            if first_offset < next.end && !next.aborted.contains(&txn) {
                next.aborted.push(txn);
            }
        }
    }

    fn needs_restart(&self, manifest: &Manifest) -> bool {
        let keeps_nothing = self.local.start >= self.to && self.local.end > self.to;
        // A crash during a restart leaves an empty log at the right offset.
        let lacks_seed = self.local == (manifest.end..manifest.end)
            && !manifest.segments.is_empty()
            && epoch_at(&self.local_epochs, manifest.end - 1).is_none()
            && epoch_at(&manifest.epochs, manifest.end - 1).is_some();
        self.is_tiered && manifest.is_tiered && (keeps_nothing || lacks_seed)
    }
}
