//! Deletes the objects of deleted topics, once their grace period has ended and every copy of them is in the bucket.
//!
//! Only prefixes that the metadata log names are emptied, and only partitions that this cluster owns. A topic's row is
//! removed when a later pass finds nothing to delete, so an upload that was in flight does not leak.

use super::grace::GracePeriods;
use super::metadata::MetadataUploader;
use super::verify::gap_keys;
use super::{BackupResult, Decided, Parts, Task, is_due, refusal_of, warn};
use crate::broker::continuation::to_backups;
use crate::broker::{Callback, Cx};
use kq_base::types::{Millis, Offset, TopicId, Uuid};
use kq_log::removal::ObsoleteObjects;
use kq_meta::backup::{RestoredTopic, TopicBackup};
use kq_meta::controller::backup::{decide_copied, decide_purge, decide_purged, only_for_existing_rows};
use kq_meta::{Refusal, Reply};
use kq_remote::erasure::keys_by_partition;
use kq_remote::{Store, StoreResult, delete_obsolete, load_manifest, manifest_key, mark_deleted};
use kq_step::Pool;
use std::collections::VecDeque;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Purger {
    phase: Phase,
    periods: GracePeriods,
    /// The settings as of the last pause.
    interval_ms: Millis,
    grace_ms: Millis,
    /// The restored topics that this pass has yet to check.
    copies: VecDeque<(TopicId, RestoredTopic)>,
    /// The deleted topics that this pass has yet to purge.
    expired: VecDeque<TopicBackup>,
}

/// In the order of a pass. `String` is the name of a deleted topic.
#[derive(Debug, Default)]
enum Phase {
    #[default]
    Stopped,
    Paused(Millis),
    CheckingCopy(TopicId),
    /// The controller records that a restored topic does not need its source.
    RecordingCopy(TopicId),
    /// With the periods and the expired topics that apply if the time is recorded.
    RecordingTime(GracePeriods, Vec<TopicBackup>),
    /// The controller records that the topic cannot be restored.
    RecordingPurge(TopicId, String),
    Deleting(TopicId, String),
    RemovingRow(String),
}

#[derive(Debug)]
pub(super) enum Outcome {
    Decided(Decided),
    Checked(StoreResult<CopyState>),
    /// Whether there was anything to delete.
    Deleted(StoreResult<bool>),
}

/// Whether a restored topic's own manifests have all restored offsets.
#[derive(Debug)]
pub(super) enum CopyState {
    Incomplete,
    Complete { has_gaps: bool },
}

impl Purger {
    pub(crate) fn start(&mut self, now: Millis, parts: &Parts<'_>) {
        self.phase = self.pause(now, parts);
    }

    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Stopped)
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        if let Phase::Paused(until) = self.phase { Some(until) } else { None }
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, metadata: &MetadataUploader) {
        if is_due(self.deadline(), cx.now) {
            let all = RestoredTopic::all(cx.image).filter(|(_, origin)| cx.status.is_controller && origin.is_copying);
            self.copies = all.collect();
            self.phase = self.check_next(cx, parts, metadata);
        }
    }

    pub(crate) fn on_outcome(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        metadata: &MetadataUploader,
        outcome: Outcome,
    ) {
        self.phase = match (std::mem::take(&mut self.phase), outcome) {
            (Phase::CheckingCopy(id), Outcome::Checked(Ok(CopyState::Complete { has_gaps }))) => {
                parts.decide(
                    cx,
                    |controller| Ok(decide_copied(controller.image(), id, has_gaps)),
                    resume(Outcome::Decided),
                );
                Phase::RecordingCopy(id)
            }
            (Phase::CheckingCopy(id), Outcome::Checked(result)) => {
                self.end_check(cx, parts, metadata, id, result.err().map(refusal_of))
            }
            (Phase::RecordingCopy(id), Outcome::Decided(result)) => {
                self.end_check(cx, parts, metadata, id, result.err())
            }
            (Phase::RecordingTime(after, expired), Outcome::Decided(Ok(()))) => {
                self.begin_purges(cx, parts, after, expired)
            }
            // The controller may have been replaced. Losing the unrecorded time only lengthens the grace periods.
            (Phase::RecordingTime(..), Outcome::Decided(Err(_))) => self.pause(cx.now, parts),
            (Phase::RecordingPurge(id, name), Outcome::Decided(Ok(()))) => {
                let (cluster_id, nonce) = parts.writer(cx);
                let delete = move |store: Store| delete_objects(store, id, cluster_id, nonce);
                cx.run_remote(Pool::Copy, "delete a topic", delete, resume(Outcome::Deleted));
                Phase::Deleting(id, name)
            }
            (Phase::Deleting(id, name), Outcome::Deleted(Ok(false))) => {
                parts.decide(cx, |controller| Ok(decide_purged(controller.image(), id)), resume(Outcome::Decided));
                Phase::RemovingRow(name)
            }
            (Phase::Deleting(_, name), Outcome::Deleted(result)) => {
                self.end_purge(cx, parts, &name, result.err().map(refusal_of))
            }
            (Phase::RecordingPurge(_, name) | Phase::RemovingRow(name), Outcome::Decided(result)) => {
                self.end_purge(cx, parts, &name, result.err())
            }
            _ => unreachable!("a purge gets the result that it waits for"),
        };
    }

    pub(crate) fn check_invariants(&self) {
        let is_checking = matches!(self.phase, Phase::CheckingCopy(_) | Phase::RecordingCopy(_));
        assert!(is_checking || self.copies.is_empty(), "all copies are checked before anything is deleted");
        let is_purging = matches!(self.phase, Phase::RecordingPurge(..) | Phase::Deleting(..) | Phase::RemovingRow(_));
        assert!(is_purging || self.expired.is_empty(), "each pass decides again which topics have expired");
        assert!(self.expired.iter().all(|topic| !topic.is_lost), "a topic that a recovery has lost is never purged");
    }

    fn pause(&mut self, now: Millis, parts: &Parts<'_>) -> Phase {
        let settings = parts.settings();
        self.interval_ms = settings.task_interval_ms;
        self.grace_ms = settings.delete_grace_ms;
        Phase::Paused(now.saturating_add(self.interval_ms.max(1)))
    }

    fn check_next(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, metadata: &MetadataUploader) -> Phase {
        let Some((id, origin)) = self.copies.pop_front() else { return self.count_time(cx, parts, metadata) };
        let backup = cx.image.backup_id().unwrap_or_default();
        let offsets = origin.offsets;
        let check = move |store: Store| check_copy(store, backup, id, offsets);
        cx.run_remote(Pool::Metadata, "check a restored topic", check, resume(Outcome::Checked));
        Phase::CheckingCopy(id)
    }

    fn end_check(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        metadata: &MetadataUploader,
        id: TopicId,
        failure: Option<Refusal>,
    ) -> Phase {
        if let Some(refusal) = failure {
            warn(cx, "cannot check the backup of a restored topic", &id.to_text(), &refusal);
        }
        self.check_next(cx, parts, metadata)
    }

    /// Adds the last pause to the grace periods.
    fn count_time(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, metadata: &MetadataUploader) -> Phase {
        let before = std::mem::take(&mut self.periods);
        // A controller that cannot write the metadata may have been replaced.
        let is_current = cx.status.is_controller && metadata.is_stored();
        if !is_current || cx.image.unfinished_restores().next().is_some() {
            return self.pause(cx.now, parts);
        }
        let (after, records, expired) = before.count(cx.image, self.interval_ms, self.grace_ms);
        if records.is_empty() {
            return self.begin_purges(cx, parts, after, expired);
        }
        let operation = resume(Outcome::Decided);
        parts.decide(
            cx,
            |controller| Ok((only_for_existing_rows(controller.image(), records), Reply::Done)),
            operation,
        );
        Phase::RecordingTime(after, expired)
    }

    fn begin_purges(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        periods: GracePeriods,
        mut expired: Vec<TopicBackup>,
    ) -> Phase {
        expired.retain(|topic| !RestoredTopic::is_copying_from(cx.image, topic.id));
        self.periods = periods;
        self.expired = expired.into();
        self.purge_next(cx, parts)
    }

    fn purge_next(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) -> Phase {
        let Some(topic) = self.expired.pop_front() else { return self.pause(cx.now, parts) };
        parts.decide(cx, |controller| decide_purge(controller.image(), &topic), resume(Outcome::Decided));
        Phase::RecordingPurge(topic.id, topic.name)
    }

    fn end_purge(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, name: &str, failure: Option<Refusal>) -> Phase {
        if let Some(refusal) = failure {
            warn(cx, "cannot delete the remote objects of a deleted topic", name, &refusal);
        }
        self.purge_next(cx, parts)
    }
}

fn resume<T: 'static>(outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
    to_backups(move |result| BackupResult(Task::Purge(outcome(result))))
}

async fn check_copy(store: Store, backup: Uuid, id: TopicId, offsets: Vec<Range<Offset>>) -> StoreResult<CopyState> {
    for (partition, restored) in (0..).zip(offsets) {
        let uploaded =
            load_manifest(&store, id, partition).await?.map_or(0..0, |(manifest, _)| manifest.start..manifest.end);
        if uploaded.start < restored.start || uploaded.end < restored.end {
            return Ok(CopyState::Incomplete);
        }
    }
    let has_gaps = gap_keys(store, backup).await?.iter().any(|key| key.contains(&id.to_text()));
    Ok(CopyState::Complete { has_gaps })
}

/// Returns whether there was anything to delete.
async fn delete_objects(store: Store, id: TopicId, cluster_id: String, nonce: i64) -> StoreResult<bool> {
    let partitions = keys_by_partition(&store, id).await?;
    let mut has_deleted = false;
    for (partition, mut keys) in partitions {
        if let Some(marked) = mark_deleted(&store, id, partition, &cluster_id, nonce).await? {
            // The manifest goes last, because it names the owner.
            let manifest = manifest_key(id, partition);
            keys.retain(|key| *key != manifest);
            delete_obsolete(&store, ObsoleteObjects::of_partition(keys, &*marked)).await?;
            delete_obsolete(&store, ObsoleteObjects::of_partition(vec![manifest], &*marked)).await?;
            has_deleted = true;
        }
    }
    Ok(has_deleted)
}
