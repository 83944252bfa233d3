//! A leader's periodic task: retention, uploads, one write of the manifest, and the deletions that follow from it.
//!
//! An upload starts at the manifest's end offset, wherever the leader's own segments end, so no record is stored twice.
//!
//! A leader of a tiered partition that may lack committed records compares its log with the manifest before it serves
//! clients. If the bucket has more records, the local log restarts at the manifest's end.

use super::cache::Cache;
use super::claim::{Claim, delete_orphans, discard, object_name};
use super::damage::Gap;
use super::delete::delete_obsolete;
use super::format::damaged;
use super::grace::{self, GraceRules};
use super::manifest::{Manifest, TopicInfo, encode_page};
use super::read::RemoteLog;
use super::retention::{Dropped, advance_start, has_expired, local_breach, log_start, summarize};
use super::segment::{SegmentUploader, Source, local_error};
use super::store::{PutMode, Store, StoreError, StoreErrorKind, StoreResult};
use kq_base::record::producer::Producers;
use kq_base::simulation::Flaw;
use kq_base::types::{Millis, Offset};
use kq_config::remote::TopicRemoteSettings;
use kq_config::{RemoteSettings, TopicSettings};
use kq_log::LocalLog;
use kq_log::removal::{ObsoleteObjects, Retention, Trim};
use std::sync::Arc;

/// Maximum number of segments that one write of the manifest adds.
const UPLOADS_MAX: usize = 64;
/// No further upload begins after this many bytes, so that other partitions get their turn.
const UPLOAD_BYTES_MAX: u64 = 256 << 20;
/// The backup of a compacted log is replaced once it is this many times as large as the log.
const REWRITE_RATIO: u64 = 2;

/// A leader's claim finds a failback's truncation within this time, unless the store is down.
const CLAIM_DELAY_MS_MAX: Millis = 60_000;

/// What the bucket is to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It holds the log, of which the local replicas have the newest part.
    Tiered,
    /// It holds a copy of the local log.
    Backup,
    /// Tiering was turned off and there is no backup, so its segments are deleted.
    Purge,
}

/// The inputs of one task. The node takes them from the leader's state, all at one time.
#[derive(Clone, Debug)]
pub struct LeaderTask {
    pub mode: Mode,
    pub settings: Arc<RemoteSettings>,
    pub topic: Arc<TopicSettings>,
    pub remote: TopicRemoteSettings,
    pub info: TopicInfo,
    pub producer_expiration_ms: Millis,
    pub cache: Cache,
    pub now: Millis,
    pub high_watermark: Offset,
    /// Records below this offset are stable and on disk.
    pub stable: Offset,
    /// The log start offset that DeleteRecords has asked for.
    pub wanted_start: Offset,
    /// Once the bucket reaches this offset, it has everything that was stable at this time.
    pub goal: (Offset, Millis),
    /// The active segment is uploaded too, to bound the age of the backup.
    pub is_overdue: bool,
    pub may_upload: bool,
    pub checks_orphans: bool,
    /// Earlier tasks have failed, so uploads continue without the producer state of a damaged segment.
    pub skips_damage: bool,
    pub safeguards: Safeguards,
}

/// What keeps the bucket restorable.
#[derive(Clone, Copy, Debug, Default)]
pub struct Safeguards {
    /// Retention and the check for orphans wait, after a restore or a recovery.
    pub keeps_objects: bool,
    /// The objects are listed, and lost ones are uploaded again.
    pub audits: bool,
    /// It is the partition's turn to upload, so it can replace its backup even with `remote.log.copy.disable`.
    pub has_upload_turn: bool,
    /// An audit also reads at this offset.
    pub suspect: Option<Offset>,
    /// A compacted log replaces its backup if it is smaller at all, so that deleted values leave the bucket.
    pub is_rewrite_due: bool,
    pub rewrite_limit: RewriteLimit,
    /// `None` leaves the grace copies as they are.
    pub grace: Option<GraceRules>,
    /// An operator erases records, so a backup that the log does not continue is replaced at once.
    pub erases: bool,
    /// A failback is copying the log afresh, so the old backup is the only complete one.
    pub is_replacing: bool,
    /// A backup that had diverged by this time is the one from before a failback, and is replaced at once.
    pub replaced_at: Option<Millis>,
    /// The log end offset at the election. Another replica may have compacted the records below it.
    pub inherited_end: Offset,
    /// The longest retention among the replicas, which the bucket has for all of them.
    pub longest_retention: Option<Retention>,
    /// Only the local log lacks the records from this offset up to its start, so the bucket keeps them until they expire.
    pub lost_from: Option<Offset>,
}

/// Whether a compacted log may replace its backup, in which a restore to the last restore point may abort transactions.
#[derive(Clone, Copy, Debug, Default)]
pub enum RewriteLimit {
    #[default]
    Unlimited,
    /// A log that is compacted beyond this offset may lack values of the point.
    CleanedTo(Offset),
    /// The leader has not completed a point yet. Its cleaner offset says too little, because it is unset in a copied log,
    /// and a crash can precede its checkpoint.
    AwaitsPoint,
}

impl RewriteLimit {
    fn allows(self, cleaned_to: Offset) -> bool {
        match self {
            RewriteLimit::Unlimited => true,
            RewriteLimit::CleanedTo(limit) => cleaned_to <= limit,
            RewriteLimit::AwaitsPoint => false,
        }
    }
}

/// The size of a local log, and of its closed segments that are not uploaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    pub local_bytes: u64,
    pub bytes: u64,
    pub segments: u64,
}

/// What a task has done, also if it failed.
#[derive(Debug, Default)]
pub struct Progress {
    pub uploads: u64,
    pub uploaded_bytes: u64,
    /// More can be uploaded at once.
    pub has_more: bool,
    pub deletions: u64,
    /// The number and size of the segments that were dropped and could not be deleted.
    pub undeleted: (u64, u64),
    pub has_checked_orphans: bool,
    /// The result of an audit: the first loss that this replica cannot repair.
    pub audit: Option<Result<(), StoreError>>,
    pub has_replaced: bool,
    /// What local retention may delete.
    pub local_trim: Option<Trim>,
    /// A failure that did not stop the task.
    pub warning: Option<StoreError>,
}

impl Mode {
    pub fn of(remote: &TopicRemoteSettings) -> Option<Mode> {
        let modes = [
            (remote.is_tiered, Mode::Tiered),
            (remote.is_backed_up, Mode::Backup),
            (remote.deletes_on_disable, Mode::Purge),
        ];
        modes.into_iter().find_map(|(applies, mode)| applies.then_some(mode))
    }
}

impl Backlog {
    pub fn of(local: &dyn LocalLog, uploaded_end: Offset) -> Backlog {
        let spans = local.spans();
        let pending = || spans[..spans.len() - 1].iter().filter(|span| span.end > uploaded_end);
        Backlog {
            local_bytes: spans.iter().map(|span| span.bytes).sum(),
            bytes: pending().map(|span| span.bytes).sum(),
            segments: pending().count() as u64,
        }
    }
}

impl LeaderTask {
    /// Returns the claim for the next task. After an error, the leader must claim the partition again.
    pub async fn run(
        &self,
        store: &Store,
        claim: Claim,
        local: &mut dyn LocalLog,
        progress: &mut Progress,
    ) -> StoreResult<Claim> {
        let stored = &claim.manifest;
        let lacks_records = self.safeguards.lost_from.is_some() && stored.start < local.start();
        let can_replace = self.safeguards.has_upload_turn && self.stable >= stored.end && !lacks_records;
        // Until it can be replaced, the backup stays a backup, which consumers do not read.
        let waits = self.would_serve_compacted_values(stored, local) && !can_replace;
        if waits && lacks_records {
            let message = "tiering waits, because the local log lacks the first records of its backup (hint: elect \
                           another replica, or delete those records with `kq topic erase`)";
            progress.warning = Some(StoreError::new(StoreErrorKind::Local, message));
        }
        let as_backup = waits.then(|| LeaderTask { mode: Mode::Backup, ..self.clone() });
        as_backup.as_ref().unwrap_or(self).update(store, claim, local, progress).await
    }

    /// Whether tiering was turned on over a backup that may have values which compaction has removed from the log.
    fn would_serve_compacted_values(&self, stored: &Manifest, local: &dyn LocalLog) -> bool {
        self.mode == Mode::Tiered
            && !stored.is_tiered
            && stored.diverged_at == 0
            && !stored.segments.is_empty()
            && (stored.was_compacted || local.cleaned_to() > local.start())
    }

    async fn update(
        &self,
        store: &Store,
        claim: Claim,
        local: &mut dyn LocalLog,
        progress: &mut Progress,
    ) -> StoreResult<Claim> {
        let claim = if self.safeguards.audits { self.audit(store, claim, local, progress).await? } else { claim };
        let stored = Arc::clone(&claim.manifest);
        let remote = RemoteLog::new(Store::clone(store), Arc::clone(&stored), self.cache.clone());
        let replaces = self.replaces(&stored, local)?;
        if stored.diverged_at > 0 && !replaces {
            progress.warning = Some(self.divergence(&stored));
            let mut next = Manifest::clone(&stored);
            if let Some(rules) = self.safeguards.grace {
                grace::record_time(&mut next, rules);
            }
            return if next == *stored { Ok(claim) } else { claim.commit(store, next).await };
        }
        let local_retention =
            Retention { ms: self.remote.local_retention_ms, bytes: self.remote.local_retention_bytes };
        if Flaw::LocalDeletedBeforeUpload.is_planted() && self.mode == Mode::Tiered {
            let start = local_breach(local_retention, local, self.now, (0, self.stable), true)?;
            progress.local_trim = Some(Trim::of_upload(start, self.stable));
        }
        let (mut next, mut dropped) = match self.drop_segments(&remote, &stored, local, replaces).await {
            // A lost page must not stop the uploads, or the disk would fill.
            Err(error) if error.is_lost_object() && !replaces && stored.is_tiered && local.start() <= stored.end => {
                progress.warning = Some(error);
                (Manifest::clone(&stored), Dropped::default())
            }
            result => result?,
        };
        next.is_tiered = self.mode == Mode::Tiered;
        next.topic = self.info.clone();
        next.was_compacted = self.topic.compact || (stored.was_compacted && !replaces && !next.is_tiered);
        let ends = self.plan_uploads(local, next.end, replaces, progress)?;
        let mut added = self.upload(store, &remote, &mut next, local, &ends, progress).await?;
        if let Some(rules) = self.safeguards.grace {
            added.extend(grace::update(store, (&stored, &mut next), &mut dropped, rules, self.now).await?);
        }
        while next.segments.len() > self.settings.page_segments {
            let segments: Vec<_> = next.segments.drain(..self.settings.page_segments).collect();
            let page = summarize(object_name(&next, segments[0].base, "page"), &segments, next.start);
            let key = next.key_of(&page.name);
            store.put(&key, encode_page(&segments), PutMode::Overwrite).await?;
            added.push(key);
            next.pages.push(page);
        }
        let claim = if next == *stored { claim } else { self.commit(store, claim, next, added).await? };
        progress.has_replaced = replaces;
        if let Err(error) = self.delete(store, &claim.manifest, dropped, progress).await {
            progress.warning = Some(error);
        }
        if self.mode == Mode::Tiered && progress.local_trim.is_none() {
            let range = (local.start(), claim.manifest.end.min(self.high_watermark));
            // The manifest is written, so this failure must not lose the claim.
            match local_breach(local_retention, local, self.now, range, true) {
                Ok(start) => progress.local_trim = Some(Trim::of_upload(start, claim.manifest.end)),
                Err(error) => progress.warning = Some(error),
            }
        }
        Ok(claim)
    }

    /// Looks for vanished objects, and uploads the log again from the first of them that the disk still has.
    async fn audit(
        &self,
        store: &Store,
        mut claim: Claim,
        local: &mut dyn LocalLog,
        progress: &mut Progress,
    ) -> StoreResult<Claim> {
        let mut keys = store.list(&claim.manifest.key_of("")).await?;
        claim = Claim::recreate(store, &claim.manifest, &keys).await?.unwrap_or(claim);
        let stored = Arc::clone(&claim.manifest);
        let remote = RemoteLog::new(Store::clone(store), Arc::clone(&stored), Cache::default());
        if let Some(offset) = self.safeguards.suspect
            && remote.read_or_gap(offset.max(stored.start), 1).await?.is_err()
            && let Ok(Some(damaged)) = remote.segment_at(offset).await
        {
            keys.retain(|key| *key != stored.key_of(&damaged.name));
        }
        let (present, mut gaps) = remote.compare(&keys).await?;
        let local_start = local.start();
        gaps.retain(|gap| stored.is_tiered || gap.offsets.end > local_start);
        let may_upload =
            self.may_upload && self.stable >= stored.end && stored.diverged_at == 0 && self.mode != Mode::Purge;
        if let Some(gap) =
            gaps.first().filter(|gap| may_upload && (!stored.is_tiered || gap.offsets.start >= local_start))
        {
            // Compaction may have removed the tombstone of a value in an earlier segment.
            let keeps_earlier = !self.topic.compact && gap.offsets.start >= local_start;
            let (start, end) =
                if keeps_earlier { (stored.start, gap.offsets.start) } else { (local_start, local_start) };
            let segments = present.into_iter().filter(|segment| keeps_earlier && segment.end <= end).collect();
            let mut next = Manifest { start, end, segments, pages: Vec::new(), ..Manifest::clone(&stored) };
            let ends = self.plan_uploads(local, end, true, progress)?;
            let added = self.upload(store, &remote, &mut next, local, &ends, progress).await?;
            claim = self.commit(store, claim, next, added).await?;
            gaps.clear();
        }
        progress.audit = Some(gaps.first().map(Gap::to_error).map_or(Ok(()), Err));
        Ok(claim)
    }

    /// Whether all remote segments are dropped, and the local log is uploaded in their place.
    fn replaces(&self, stored: &Manifest, local: &mut dyn LocalLog) -> StoreResult<bool> {
        let is_complete = self.may_upload && self.stable >= stored.end;
        Ok(match self.mode {
            Mode::Purge => stored.is_tiered || !stored.segments.is_empty(),
            Mode::Tiered if stored.is_tiered => false,
            _ if stored.diverged_at > 0 => {
                let Safeguards { erases, is_replacing, replaced_at, .. } = self.safeguards;
                let is_due = self.safeguards.grace.is_some_and(|rules| rules.has_passed(stored.grace.diverged_ms))
                    || replaced_at.is_some_and(|at| stored.diverged_at <= at.saturating_add(CLAIM_DELAY_MS_MAX));
                self.may_upload && (erases || (is_due && !is_replacing))
            }
            Mode::Backup if self.topic.compact && is_complete && !stored.segments.is_empty() => {
                let later = local.bytes_from(stored.end).map_err(local_error)?;
                let covered = local.bytes_from(0).map_err(local_error)?.saturating_sub(later);
                // After this long, compaction may have removed tombstones that the bucket has never seen.
                let is_stale = self.stable > stored.end
                    && self.now.saturating_sub(stored.complete_at) > self.topic.delete_retention_ms
                    && local.cleaned_to().max(self.safeguards.inherited_end) > stored.end;
                let Safeguards { is_rewrite_due, rewrite_limit, .. } = self.safeguards;
                let is_wasteful = stored.bytes() > covered * if is_rewrite_due { 1 } else { REWRITE_RATIO };
                let is_whole = self.safeguards.lost_from.is_none();
                is_stale || (is_wasteful && is_whole && rewrite_limit.allows(local.cleaned_to()))
            }
            Mode::Tiered => self.would_serve_compacted_values(stored, local),
            Mode::Backup => false,
        })
    }

    fn divergence(&self, stored: &Manifest) -> StoreError {
        if self.safeguards.is_replacing {
            let message = "a failback is copying the log afresh; the backup keeps the old one until that has caught up";
            return StoreError::new(StoreErrorKind::Local, message);
        }
        let outcome = match self.mode == Mode::Tiered && stored.is_tiered {
            true => "nothing is uploaded or deleted until tiering is turned off for the topic",
            false => "the backup is kept for remote.log.delete.grace.ms, and then replaced",
        };
        let message = format!(
            "the local log lacks records that the remote store has; {outcome} (hint: `kq restore` recovers them under \
             another topic name)"
        );
        StoreError::new(StoreErrorKind::Local, message)
    }

    /// The manifest after retention, and the objects that it drops.
    async fn drop_segments(
        &self,
        remote: &RemoteLog,
        stored: &Manifest,
        local: &mut dyn LocalLog,
        replaces: bool,
    ) -> StoreResult<(Manifest, Dropped)> {
        if replaces {
            let (next, dropped) = advance_start(remote, stored, Offset::MAX).await?;
            return Ok((Manifest { start: local.start(), end: local.start(), diverged_at: 0, ..next }, dropped));
        }
        let mut start = stored.start.max(self.wanted_start);
        if self.mode != Mode::Tiered || !stored.is_tiered {
            start = start.max(self.safeguards.lost_from.unwrap_or(local.start()));
        }
        let has_own_retention = self.mode == Mode::Tiered || start < local.start();
        if has_own_retention && self.topic.delete && !self.safeguards.keeps_objects {
            let total = self.safeguards.longest_retention.unwrap_or(Retention::of(&self.topic));
            // A backup keeps every record that the local log has.
            let upto = if self.mode == Mode::Tiered { self.high_watermark } else { local.start() };
            start = log_start(total, (remote, stored), local, self.now, (start, upto)).await?;
        }
        // Local retention stops at the manifest's end, so this replica may have used another store meanwhile.
        if local.start() > stored.end {
            if start < stored.end {
                return Err(gap(stored.end, local.start()));
            }
            start = start.max(local.start());
        }
        advance_start(remote, stored, start).await
    }

    /// The end offsets of the segments to upload. The first begins at `from`, wherever this replica has rolled.
    fn plan_uploads(
        &self,
        local: &mut dyn LocalLog,
        from: Offset,
        replaces: bool,
        progress: &mut Progress,
    ) -> StoreResult<Vec<Offset>> {
        let mut ends: Vec<Offset> = Vec::new();
        if !(self.may_upload || replaces) || self.mode == Mode::Purge {
            return Ok(ends);
        }
        let spans = local.spans();
        let bytes_max = UPLOAD_BYTES_MAX.min(self.settings.copy_bytes_per_second.unsigned_abs());
        let mut later_bytes = spans.iter().map(|span| span.bytes).sum::<u64>();
        let mut bytes = 0;
        for (i, span) in spans.iter().enumerate() {
            later_bytes -= span.bytes;
            let end = span.end.min(self.stable);
            if end <= ends.last().map_or(from, |last| *last) {
                continue;
            }
            // Compaction may have removed a value because of a newer one, so that must reach the bucket too.
            let is_forced = replaces || self.is_overdue || (self.topic.compact && !ends.is_empty());
            if !is_forced && (end < span.end || !self.is_due(local, i, i + 1 == spans.len(), later_bytes)?) {
                break;
            }
            if !replaces && (ends.len() == UPLOADS_MAX || bytes >= bytes_max) {
                progress.has_more = true;
                break;
            }
            bytes += span.bytes;
            ends.push(end);
        }
        Ok(ends)
    }

    /// Whether the stable local segment `i`, after which `later_bytes` follow, should be uploaded now.
    fn is_due(&self, local: &mut dyn LocalLog, i: usize, is_active: bool, later_bytes: u64) -> StoreResult<bool> {
        let remote = &self.remote;
        let limit = match (self.mode, is_active) {
            // Local retention can roll the active segment only once it is uploaded.
            (Mode::Tiered, true) => Retention { ms: remote.local_retention_ms, bytes: remote.local_retention_bytes },
            (Mode::Tiered, false) if remote.copy_lag_ms != 0 => {
                Retention { ms: remote.copy_lag_ms, bytes: remote.copy_lag_bytes }
            }
            _ => return Ok(!is_active),
        };
        let is_excess = limit.is_excess(later_bytes);
        Ok(is_excess || has_expired(limit, local, i, self.now, true)?)
    }

    /// Uploads the segments that end at `ends` and adds them to `next`. Returns their keys.
    async fn upload(
        &self,
        store: &Store,
        remote: &RemoteLog,
        next: &mut Manifest,
        local: &mut dyn LocalLog,
        ends: &[Offset],
        progress: &mut Progress,
    ) -> StoreResult<Vec<String>> {
        let mut keys = Vec::new();
        if ends.is_empty() {
            return Ok(keys);
        }
        // Open files are safe from retention and compaction.
        let mut sources = Vec::new();
        for (from, end) in std::iter::once(next.end).chain(ends.iter().copied()).zip(ends) {
            sources.push(local.open(from, *end).map_err(local_error)?);
        }
        let aborted = local.aborted(next.end..ends[ends.len() - 1]);
        let rewritten = || StoreError::new(StoreErrorKind::Local, "the local log was rewritten during an upload");
        if local.is_outdated() {
            return Err(rewritten());
        }
        let aborted = aborted.map_err(local_error)?;
        let mut producers = Producers::new();
        if let Some(last) = next.segments.last() {
            let decoded = remote.index(last).await.and_then(|index| {
                Producers::decode(&index.producers).map_err(|why| damaged(&next.key_of(&last.name), &why.to_string()))
            });
            match decoded {
                Ok(decoded) => producers = decoded,
                Err(error) if error.is_lost_object() && self.skips_damage => progress.warning = Some(error),
                Err(error) => return Err(error),
            }
        }
        let aborted = &aborted[..];
        let now = self.now;
        let producer_expiration_ms = self.producer_expiration_ms;
        let mut uploader = SegmentUploader { store, manifest: next, producers, aborted, now, producer_expiration_ms };
        for (mut source, end) in sources.into_iter().zip(ends) {
            let name = object_name(uploader.manifest, uploader.manifest.end, "segment");
            keys.push(uploader.manifest.key_of(&name));
            progress.uploads += 1;
            progress.uploaded_bytes += uploader.upload(name, *end, Source::Local(&mut *source)).await?;
        }
        // A deposed leader truncates its files in place.
        if !self.topic.compact && local.is_outdated() { Err(rewritten()) } else { Ok(keys) }
    }

    async fn commit(&self, store: &Store, claim: Claim, mut next: Manifest, added: Vec<String>) -> StoreResult<Claim> {
        if next.end >= self.goal.0 {
            next.complete_at = self.goal.1;
        }
        let stored = Arc::clone(&claim.manifest);
        let committed = claim.commit(store, next).await;
        if !added.is_empty() && committed.as_ref().is_err_and(|error| error.kind != StoreErrorKind::Unavailable) {
            // If this fails too, the next leader finds the orphans.
            let _ = discard(store, &stored, added).await;
        }
        committed
    }

    async fn delete(
        &self,
        store: &Store,
        manifest: &Arc<Manifest>,
        dropped: Dropped,
        progress: &mut Progress,
    ) -> StoreResult<()> {
        if !dropped.keys.is_empty() {
            let segments = dropped.removed.len() as u64;
            let bytes = dropped.removed.iter().map(|segment| segment.bytes).sum();
            progress.deletions = segments;
            progress.undeleted = (segments, bytes);
            delete_obsolete(store, ObsoleteObjects::of_partition(dropped.keys, &**manifest)).await?;
            progress.undeleted = (0, 0);
        }
        if self.checks_orphans {
            let keys = store.list(&manifest.key_of("")).await?;
            delete_orphans(store, manifest, keys).await?;
            progress.has_checked_orphans = true;
        }
        Ok(())
    }
}

fn gap(remote_end: Offset, local_start: Offset) -> StoreError {
    let message = format!(
        "the remote records end at offset {remote_end}, but the local log starts at {local_start}; nothing is uploaded \
         or deleted (hint: check remote.log.storage.url and elect another replica, or save the remote records with \
         `kq restore --as` and delete them with `kq topic trim --to {local_start}`)"
    );
    StoreError::new(StoreErrorKind::Local, message)
}
