//! Starts a leader's tasks, and applies their results to the replica.

use super::erase::grace_rules;
use super::status::Operation;
use super::truncate::Truncation;
use super::{HAS_STORE, IS_HOSTED, IS_TRACKED, Phase, RemoteLogManager, Role, closed_log, interval_ms};
use crate::broker::context::{Cx, Event};
use crate::broker::continuation::{ControllerCall, remote_call};
use crate::broker::replica_manager::{HostedReplica, ReplicaManager, Replicas, State, tiered};
use kq_base::record::Marker;
use kq_base::simulation::splitmix;
use kq_base::types::{LogId, Millis, Offset};
use kq_config::RemoteSettings;
use kq_meta::{Command, IsrChange, ResourceType};
use kq_remote::{
    Backlog, Claim, ClaimRequest, Claimed, Gap, LeaderTask, Manifest, Mode, OpenTransaction, Progress, Safeguards,
    Store, StoreError, StoreErrorKind, StoreResult, TopicInfo,
};
use kq_replica::{Leader, ReplicaView};
use kq_step::{Pool, Snapshot};
use std::ops::Range;
use std::sync::Arc;

/// After an election or a failure, orphans are looked for this many times sooner than otherwise: within five minutes
/// by default. By then the requests of an earlier leader have ended.
const EARLY_CHECK_DIVISOR: i64 = 288;
/// The number of failed tasks after which a damaged index is not taken for a transmission error.
const DAMAGE_RETRIES_MAX: u32 = 10;

/// A partition's objects are listed once in this many times the backup's maximum age: hourly by default.
const AUDIT_AGES: i64 = 6;

/// A leader's state between its tasks.
#[derive(Debug)]
pub(super) struct LeaderState {
    /// `None` before the first claim, during a task, and after a failure.
    pub claim: Option<Claim>,
    pub truncation: Option<Truncation>,
    /// The last manifest that this leader has written.
    pub manifest: Option<Arc<Manifest>>,
    /// The number and the size of its segments.
    pub remote_size: (u64, u64),
    pub backlog: Backlog,
    /// The number and the size of the segments whose deletion has failed.
    pub undeleted: (u64, u64),
    /// The bucket has everything that was stable at this time.
    pub complete_at: Millis,
    /// The last stable offset, and the time, when the backup became overdue.
    goal: Option<(Offset, Millis)>,
    /// The log end offset when the term began.
    first_end: Offset,
    wanted_start: Offset,
    orphan_check_at: Millis,
    audit_at: Millis,
    /// What the last audit could not repair.
    loss: Option<StoreError>,
    /// The first offset that a check could not read.
    suspect: Option<Offset>,
    /// An operator erases what the bucket has beyond the log.
    pub erases: bool,
    /// When the term began, or the backup was last replaced.
    replaced_at: Millis,
    /// When the term began, or a task last added the time to the grace periods.
    pub grace_recorded_at: Millis,
}

impl LeaderState {
    pub(crate) fn new(cx: &Cx<'_, '_>, hosted: &HostedReplica, settings: &RemoteSettings) -> Self {
        LeaderState {
            claim: None,
            truncation: None,
            manifest: None,
            remote_size: (0, 0),
            backlog: Backlog::default(),
            undeleted: (0, 0),
            complete_at: cx.state.clocks().0,
            goal: None,
            first_end: view(hosted).expect("a replica with a role is open").end(),
            wanted_start: 0,
            orphan_check_at: early_check(cx, settings),
            audit_at: cx.now.saturating_add(settings.backup_max_age_ms),
            loss: None,
            suspect: None,
            erases: false,
            replaced_at: cx.now,
            grace_recorded_at: cx.now,
        }
    }

    pub(crate) fn has_claim(&self) -> bool {
        self.claim.is_some()
    }

    /// Whether the bucket has all of the leader's stable records.
    pub(crate) fn is_complete(&self, leader: &Leader) -> bool {
        let uploaded = self.manifest.as_ref().filter(|manifest| manifest.diverged_at == 0).map(|manifest| manifest.end);
        uploaded.unwrap_or(0).max(leader.start()) >= leader.last_stable_offset()
    }

    pub(crate) fn check_invariants(&self, role: Role) {
        if let Some(claim) = &self.claim {
            let is_last = self.manifest.as_ref().is_some_and(|known| Arc::ptr_eq(known, &claim.manifest));
            assert!(is_last, "a claim is on the last manifest");
        }
        if let Some(manifest) = &self.manifest {
            assert!(role.is_leader, "a follower writes no manifest");
            assert_eq!(manifest.leader_epoch, role.epoch, "a leader's manifest fences earlier epochs");
            assert!(!manifest.is_deleted, "no leader owns a deleted partition");
        }
        assert!(self.suspect.is_none() || self.loss.is_some(), "a gap is reported until an audit succeeds");
    }

    pub(crate) fn accept(&mut self, claim: Claim) {
        let manifest = Arc::clone(&claim.manifest);
        self.remote_size = (manifest.segment_count(), manifest.bytes());
        if self.manifest.as_ref().is_none_or(|known| known.complete_at != manifest.complete_at) {
            self.complete_at = manifest.complete_at;
        }
        self.goal = self.goal.filter(|(offset, _)| manifest.end < *offset);
        self.claim = Some(claim);
        self.manifest = Some(manifest);
    }
}

impl RemoteLogManager {
    /// Advances a tiered partition's log start offset. The replicas follow once the manifest has it.
    pub(crate) fn delete_records(&mut self, now: Millis, log: LogId, start: Offset) {
        // A topic can be tiered although this broker has no store. The request then times out.
        let Some(tracked) = self.partitions.get_mut(&log) else { return };
        tracked.leader.wanted_start = tracked.leader.wanted_start.max(start);
        self.expedite(now, log);
    }

    /// Has a partition's objects listed now, because one was found missing.
    pub(crate) fn audit_soon(&mut self, now: Millis, log: LogId) {
        if let Some(tracked) = self.partitions.get_mut(&log).filter(|tracked| tracked.leader.loss.is_none()) {
            tracked.leader.audit_at = now;
            self.expedite(now, log);
        }
    }

    /// A check of the bucket has found a gap. The partition fails until an audit repairs it or finds it whole.
    pub(crate) fn report_gap(&mut self, cx: &Cx<'_, '_>, hosted: &HostedReplica, log: LogId, gap: &Gap) {
        // A client can verify a partition that this replica does not upload.
        let (Some(settings), Some(tracked)) = (&self.settings, self.partitions.get_mut(&log)) else { return };
        if tracked.role.is_leader {
            let state = &mut tracked.leader;
            state.audit_at = state.audit_at.min(cx.now.saturating_add(settings.backup_max_age_ms / 8));
            state.suspect = Some(state.suspect.unwrap_or(Offset::MAX).min(gap.offsets.start));
            self.health.report(cx, log, &hosted.name, state.loss.insert(gap.to_error()));
        }
    }

    /// The offsets of a leader's last manifest.
    pub(crate) fn uploaded(&self, log: LogId) -> Range<Offset> {
        let manifest = self.partitions.get(&log).and_then(|tracked| tracked.leader.manifest.as_ref());
        manifest.map_or(0..0, |manifest| manifest.start..manifest.end)
    }

    /// Uploads a leader's records below `end` at once, if it backs them up. Returns what they still wait for.
    pub(crate) fn flush(
        &mut self,
        cx: &Cx<'_, '_>,
        hosted: &HostedReplica,
        log: LogId,
        end: Offset,
    ) -> Option<&'static str> {
        let tracked = self.partitions.get_mut(&log)?;
        let leader = hosted.leader().ok()?;
        let remote = hosted.remote.settings;
        // A diverged partition reports its own error, and must not hold back the others.
        let is_done = tracked.leader.manifest.as_ref().is_some_and(|known| known.end >= end || known.diverged_at > 0);
        if is_done || leader.start() >= end || !remote.is_backed_up || (remote.is_tiered && remote.is_copy_disabled) {
            return None;
        }
        if hosted.is_truncating() {
            return Some("its truncation");
        }
        if leader.last_stable_offset() < end {
            return Some(if leader.high_watermark() < end { "its replicas" } else { "an open transaction" });
        }
        tracked.leader.goal.get_or_insert((leader.last_stable_offset(), cx.state.clocks().0));
        if !tracked.is_queued {
            self.expedite(cx.now, log);
        }
        Some("its upload")
    }

    /// Claims the partition, or else runs its task or queues it for an upload.
    pub(super) fn begin_leader_task(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut Replicas,
        log: LogId,
        settings: &Arc<RemoteSettings>,
    ) {
        let hosted = replicas.hosted(log).expect(IS_HOSTED);
        let tracked = self.partitions.get_mut(&log).expect(IS_TRACKED);
        let state = &mut tracked.leader;
        let (Some(claim), Ok(leader)) = (&state.claim, hosted.leader()) else { return self.claim(cx, hosted, log) };
        if hosted.is_truncating() {
            return self.run_truncation(cx, replicas, log);
        }
        let manifest = &claim.manifest;
        let is_complete = state.is_complete(leader);
        // An earlier leader's clock may have been ahead.
        let now = cx.state.clocks().0;
        state.complete_at = if is_complete { now } else { state.complete_at.min(now) };
        let is_tiered = hosted.remote.settings.is_tiered;
        let is_idle_backup = !is_tiered
            && !manifest.is_tiered
            && (is_complete || !hosted.remote.settings.is_backed_up)
            && !hosted.settings.compact
            && manifest.diverged_at == 0
            && manifest.start >= leader.start()
            && (hosted.remote.settings.is_backed_up || manifest.segments.is_empty())
            && cx.now < state.orphan_check_at.min(state.audit_at)
            && !state.erases
            && (manifest.end == 0 || !manifest.grace.is_outdated(grace_rules(cx, hosted, settings, state)))
            && state.loss.is_none()
            && manifest.topic == topic_info(cx, hosted);
        if is_idle_backup {
            return self.end_task(cx, replicas, log, Ok(false));
        }
        let is_copy_disabled = is_tiered && hosted.remote.settings.is_copy_disabled;
        // DeleteRecords does not wait for other partitions' uploads.
        let is_urgent = state.wanted_start > manifest.start && tracked.failures == 0;
        let skips_upload = is_copy_disabled || is_urgent || (is_tiered && is_complete && cx.now < state.audit_at);
        // Neither do retention and the measurement of the lag. A backup may need replacing before it becomes tiered.
        if tracked.is_queued || (skips_upload && (manifest.is_tiered || !is_tiered)) {
            return self.run_leader_task(cx, replicas, log, settings, false);
        }
        tracked.is_queued = true;
        self.set_phase(log, Phase::Due(cx.now.saturating_add(interval_ms(settings))));
        self.uploaders.push_back(log);
    }

    fn claim(&mut self, cx: &mut Cx<'_, '_>, hosted: &HostedReplica, log: LogId) {
        let tracked = self.partitions.get(&log).expect(IS_TRACKED);
        let replica = view(hosted).expect("a replica with a role is open");
        let term = tracked.term;
        let role = tracked.role;
        let known = tracked.leader.manifest.as_ref();
        let local_epochs = match replica {
            ReplicaView::Leader(leader) => leader.epochs(),
            ReplicaView::Follower(follower) => follower.epochs(),
        };
        let reversal = cx.image.mirrored_row_of(hosted.name.topic_id);
        let request = ClaimRequest {
            topic_id: hosted.name.topic_id,
            partition: hosted.name.partition,
            topic: topic_info(cx, hosted),
            cluster_id: cx.image.manifest_owner(&cx.state.cluster_id),
            leader_epoch: role.epoch,
            nonce: splitmix(&mut self.random) as i64,
            now: cx.state.clocks().0,
            is_tiered: hosted.remote.settings.is_tiered,
            is_compacted: hosted.settings.compact,
            is_reversed: reversal.is_some_and(|row| row.is_replacing || row.replaced_at.is_some()),
            must_exist: known.is_some(),
            may_restart: hosted.remote.is_held,
            has_open_transactions: replica.producers().first_open_txn().is_some(),
            local_start: replica.start(),
            local_end: if known.is_some() { replica.end() } else { tracked.leader.first_end.max(replica.start()) },
            local_epochs: local_epochs.entries().to_vec(),
        };
        let cache = self.limited_cache();
        let known_end = known.map_or(0, |manifest| manifest.end);
        let known = known.cloned();
        let is_truncating = hosted.is_truncating();
        let work = move |store: Store, local: Snapshot| async move {
            let result = match is_truncating {
                true => request.run_for_truncation(Store::clone(&store), cache).await,
                false => request.run(Store::clone(&store), cache).await,
            };
            if let Some(known) =
                known.filter(|_| result.as_ref().is_err_and(|error| error.kind == StoreErrorKind::Fenced))
                && let Ok(keys) = store.list(&known.key_of("")).await
            {
                // The next claim finds the manifest, or reports it missing.
                let _ = Claim::recreate(&store, &known, &keys).await;
            }
            let end = result.as_ref().map_or(known_end, |claimed| claimed.claim.manifest.end);
            (result, local.map(|local| Backlog::of(&*local, end)))
        };
        let operation = remote_call(move |manager, cx, replicas, (result, backlog)| {
            manager.on_claimed(cx, replicas, (log, term), result, backlog);
        });
        cx.run_remote_on(Pool::Metadata, "claim", Some((log, role.generation)), work, operation);
    }

    fn on_claimed(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        (log, term): (LogId, u64),
        result: StoreResult<Claimed>,
        backlog: Option<Backlog>,
    ) {
        self.counters.count(Operation::Metadata, 1, 0, result.is_err());
        // The role may have changed while the job ran. The next term has its own tasks.
        let Some(tracked) = self.current(replicas.table(), log, term) else { return };
        tracked.leader.backlog = backlog.unwrap_or_default();
        let Claimed { claim, restart, transactions } = match result {
            Ok(claimed) => claimed,
            Err(error) => return self.end_task(cx, replicas.table(), log, Err(error)),
        };
        if let Some(seed) = restart {
            // The new log begins another term, whose claim confirms it.
            return self.restart_leader(cx, replicas, log, seed);
        }
        let manifest = Arc::clone(&claim.manifest);
        tracked.leader.accept(claim);
        replicas.release_leader(cx, log);
        end_transactions(cx, replicas, log, manifest.end, &transactions);
        publish(cx, replicas.table_mut(), log, manifest);
        // A claim alone does not end a failure: the task after it may fail again.
        self.set_phase(log, Phase::Due(cx.now));
    }

    /// Starts the task of a leader that has a claim.
    pub(super) fn run_leader_task(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut Replicas,
        log: LogId,
        settings: &Arc<RemoteSettings>,
        is_upload: bool,
    ) {
        let cache = self.limited_cache();
        let hosted = replicas.hosted(log).expect(IS_HOSTED);
        if hosted.is_truncating() {
            return self.run_truncation(cx, replicas, log);
        }
        let tracked = self.partitions.get_mut(&log).expect(IS_TRACKED);
        let remote = hosted.remote.settings;
        let state = &mut tracked.leader;
        let now = cx.state.clocks().0;
        state.truncation = None;
        let claim = state.claim.take().expect("a leader's task follows a claim");
        let leader = hosted.leader().expect("a leader that serves does so until its term ends");
        let mode = Mode::of(&remote).expect("a replica with a role uses the store");
        let manifest = &claim.manifest;
        let last_stable = leader.last_stable_offset();
        // One interval passes until the next task, and one is left for the upload.
        let overdue_at = state.complete_at.saturating_add(settings.backup_max_age_ms) - 2 * interval_ms(settings);
        if remote.is_backed_up && now >= overdue_at && manifest.end < last_stable {
            state.goal.get_or_insert((last_stable, now));
        }
        let stable = last_stable.min(leader.on_disk());
        let reversal = cx.image.mirrored_row_of(hosted.name.topic_id);
        let grace = grace_rules(cx, hosted, settings, state);
        if grace.records_time() {
            // If the task fails, the grace periods only get longer.
            state.grace_recorded_at = cx.now;
        }
        let mut longest_retention = hosted.longest_retention(cx.state);
        if hosted.has_copied_size_limit(cx.image) {
            longest_retention.bytes = -1;
        }
        let safeguards = Safeguards {
            longest_retention: Some(longest_retention),
            lost_from: hosted.lost_from().filter(|_| !state.erases),
            keeps_objects: cx.image.keeps_objects(hosted.name.topic_id),
            audits: (is_upload || remote.is_copy_disabled) && cx.now >= state.audit_at,
            has_upload_turn: is_upload,
            suspect: state.suspect,
            grace: Some(grace),
            erases: state.erases,
            is_rewrite_due: state.erases
                || cx.now - state.replaced_at >= settings.delete_grace_ms.max(settings.backup_max_age_ms),
            rewrite_limit: hosted.rewrite_limit(),
            is_replacing: hosted.is_read_only() && reversal.is_some_and(|row| row.is_replacing),
            replaced_at: reversal.and_then(|row| row.replaced_at),
            inherited_end: state.first_end,
        };
        if safeguards.keeps_objects {
            state.orphan_check_at = state.orphan_check_at.max(early_check(cx, settings).saturating_add(1));
        }
        let task = LeaderTask {
            mode,
            settings: Arc::clone(settings),
            topic: Arc::clone(&hosted.settings),
            remote,
            info: topic_info(cx, hosted),
            producer_expiration_ms: cx.settings.producer_id_expiration_ms,
            cache,
            now,
            high_watermark: leader.high_watermark(),
            stable,
            wanted_start: if mode == Mode::Tiered { state.wanted_start } else { 0 },
            goal: state.goal.unwrap_or((last_stable, now)),
            is_overdue: state.goal.is_some(),
            may_upload: is_upload && !(remote.is_tiered && remote.is_copy_disabled),
            checks_orphans: cx.now >= state.orphan_check_at || (state.erases && !safeguards.keeps_objects),
            skips_damage: tracked.failures >= DAMAGE_RETRIES_MAX,
            safeguards,
        };
        let shortest = hosted.remote.shortest_retention;
        let erases = state.erases && (is_upload || mode != Mode::Backup);
        let term = tracked.term;
        let generation = tracked.role.generation;
        if stable < last_stable && (task.is_overdue || mode == Mode::Tiered) {
            tiered::sync_for_upload(cx, replicas, log);
        }
        let work = move |store: Store, local: Snapshot| async move {
            let mut progress = Progress::default();
            let Some(mut local) = local else { return (Err(closed_log()), progress, None) };
            let known_end = claim.manifest.end;
            let result = task.run(&store, claim, &mut *local, &mut progress).await;
            let backlog = Backlog::of(&*local, result.as_ref().map_or(known_end, |claim| claim.manifest.end));
            (result, progress, Some(backlog))
        };
        let operation = remote_call(
            move |manager, cx, replicas, (result, progress, backlog): (StoreResult<Claim>, Progress, _)| {
                manager.running_uploads -= usize::from(is_upload);
                if result.is_ok()
                    && progress.warning.is_none()
                    && let Some(tracked) = manager.current(replicas.table(), log, term)
                {
                    tracked.leader.erases &= !erases;
                    tiered::forget_short_retention(replicas.table_mut(), log, shortest);
                }
                manager.on_leader_task(cx, replicas, (log, term), result, progress, backlog);
            },
        );
        self.running_uploads += usize::from(is_upload);
        let pool = if is_upload { Pool::Copy } else { Pool::Metadata };
        cx.run_remote_on(pool, "leader task", Some((log, generation)), work, operation);
    }

    fn on_leader_task(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        (log, term): (LogId, u64),
        result: StoreResult<Claim>,
        progress: Progress,
        backlog: Option<Backlog>,
    ) {
        let settings = self.settings.clone().expect(HAS_STORE);
        self.copy_quota.charge(cx.now, settings.copy_bytes_per_second, progress.uploaded_bytes);
        let operation = if progress.uploads > 0 { Operation::Copy } else { Operation::Metadata };
        self.counters.count(operation, progress.uploads, progress.uploaded_bytes, result.is_err());
        self.counters.count(Operation::Delete, progress.deletions, 0, progress.undeleted.0 > 0);
        let may_delete = self.health.is_reachable();
        // The role may have changed while the job ran. The next term has its own tasks.
        let Some(tracked) = self.current(replicas.table(), log, term) else { return };
        let state = &mut tracked.leader;
        state.backlog = backlog.unwrap_or(state.backlog);
        state.undeleted = (state.undeleted.0 + progress.undeleted.0, state.undeleted.1 + progress.undeleted.1);
        if progress.has_checked_orphans {
            state.undeleted = (0, 0);
            state.orphan_check_at = cx.now.saturating_add(settings.orphan_check_interval_ms);
        }
        if progress.has_replaced {
            state.replaced_at = cx.now;
        }
        if let Some(audit) = progress.audit {
            let delay_ms = if audit.is_ok() {
                settings.backup_max_age_ms.saturating_mul(AUDIT_AGES)
            } else {
                interval_ms(&settings)
            };
            state.suspect.take_if(|_| audit.is_ok());
            state.audit_at = cx.now.saturating_add(delay_ms);
            state.loss = audit.err();
        } else if result.as_ref().is_err_and(|error| error.is_lost_object() || error.kind == StoreErrorKind::Conflict) {
            state.audit_at = cx.now;
        }
        // Compaction also makes local reads fail, but not repeatedly.
        let is_repeated = tracked.failures > 1 && tracked.failures.is_power_of_two();
        if result.as_ref().is_err_and(|error| is_repeated && error.kind == StoreErrorKind::Local)
            && let Some(hosted) = replicas.table().hosted(log)
            && let Ok(leader) = hosted.leader()
        {
            let uploaded = state.manifest.as_ref().filter(|_| !hosted.settings.compact).map_or(0, |known| known.end);
            cx.emit(Event::DamageSuspected(log, uploaded.max(leader.start())..leader.high_watermark()));
        }
        let warning = state.loss.clone().or(progress.warning);
        if result.is_err() || progress.undeleted.0 > 0 {
            state.orphan_check_at = state.orphan_check_at.min(early_check(cx, &settings));
        }
        let ended = match result {
            Ok(claim) => {
                let manifest = Arc::clone(&claim.manifest);
                state.accept(claim);
                publish(cx, replicas.table_mut(), log, manifest);
                end_recovery(cx, replicas.table(), log);
                warning.map_or(Ok(progress.has_more), Err)
            }
            Err(error) => Err(error),
        };
        if let Some(trim) = progress.local_trim.filter(|_| may_delete) {
            tiered::trim_local(cx, replicas.table_mut(), log, trim);
        }
        self.end_task(cx, replicas.table(), log, ended);
    }
}

fn view(hosted: &HostedReplica) -> Option<ReplicaView<'_>> {
    match &hosted.state {
        State::Leading(leader) => Some(ReplicaView::Leader(leader)),
        State::Following(follower) => Some(ReplicaView::Follower(follower)),
        State::Opening | State::Offline(_) => None,
    }
}

fn early_check(cx: &Cx<'_, '_>, settings: &RemoteSettings) -> Millis {
    cx.now.saturating_add(settings.orphan_check_interval_ms / EARLY_CHECK_DIVISOR)
}

fn topic_info(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> TopicInfo {
    let name = &hosted.name;
    let known = cx.image.partition(name.topic_id, name.partition);
    TopicInfo {
        name: name.topic.clone(),
        partitions: cx.image.topic_by_id(name.topic_id).map_or(0, |topic| topic.partitions.len() as i32),
        replication_factor: known.map_or(1, |known| known.replication_factor() as i16),
        configs: cx.image.overrides(ResourceType::Topic, &name.topic).clone(),
    }
}

/// Lets readers use a manifest. A backup, and a history that the log does not continue, add nothing to the local log.
pub(super) fn publish(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId, manifest: Arc<Manifest>) {
    // A held leader that is released may still have to wait for a new leader epoch.
    let Ok(start) = replicas.leader_at(log, -1).map(Leader::start) else { return };
    let is_served = manifest.is_tiered && manifest.diverged_at == 0;
    // The log start offset must not skip a gap, or the followers would delete the records that fill it.
    if is_served && manifest.end < start {
        return;
    }
    let manifest = if is_served { manifest } else { Arc::new(Manifest { start, end: start, ..Manifest::default() }) };
    tiered::publish_manifest(cx, replicas, log, manifest);
}

/// Writes the markers that were lost with the records after the manifest's `end`. No coordinator sends them again.
fn end_transactions(
    cx: &mut Cx<'_, '_>,
    replicas: &mut ReplicaManager,
    log: LogId,
    end: Offset,
    transactions: &[OpenTransaction],
) {
    // A mirror copies the markers again, at their offsets.
    if replicas.table().hosted(log).is_some_and(HostedReplica::is_read_only) {
        return;
    }
    for txn in transactions {
        let known = replicas.table().leader_at(log, -1).ok().and_then(|leader| leader.producers().get(txn.producer_id));
        // The local log may have the marker.
        let Some(producer) = known.filter(|known| known.txn_first_offset.is_some_and(|first| first < end)) else {
            continue;
        };
        let marker = Marker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            coordinator_epoch: producer.coordinator_epoch.max(0),
            commit: !txn.is_aborted,
        };
        // If the append fails, the log is reopened and claimed again.
        let _ = replicas.append_internal(cx, log, marker.encode(cx.state.wall_time()));
    }
}

/// Tells the controller that a tiered leader has recovered (KIP-704), so that its next start does not need the bucket.
/// A change of the ISR does that too, but a sole replica never makes one.
fn end_recovery(cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) {
    let hosted = replicas.hosted(log).expect(IS_HOSTED);
    let topic = hosted.name.topic_id;
    let partition = hosted.name.partition;
    if hosted.remote.settings.is_tiered
        && let (Some(known), Ok(leader)) = (cx.image.partition(topic, partition), hosted.leader())
        && known.recovering
        && known.isr == [cx.node]
        && leader.proposed().is_none()
    {
        let broker = cx.node;
        let epoch = cx.status.broker_epoch;
        let leader_epoch = leader.epoch;
        let partition_epoch = known.partition_epoch;
        let isr = vec![(broker, epoch)];
        let parts = vec![IsrChange { topic, partition, leader_epoch, partition_epoch, isr, recovering: false }];
        cx.send_to_controller(Command::AlterPartition { broker, epoch, parts }, ControllerCall::Notification);
    }
}
