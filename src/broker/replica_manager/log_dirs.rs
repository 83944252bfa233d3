//! [`LogDirs`]: this node's log directories (KIP-112, KIP-858), which of them are online, and which holds each replica.
//!
//! The broker reports replica assignments to the controller, and failed directories with the next heartbeat. The
//! controller then elects new leaders for the affected partitions only. A replica whose directory is missing at startup
//! stays offline and is not recreated elsewhere, because the directory may come back.

use super::partition::partition_of;
use super::{Replicas, State, damage};
use crate::broker::context::{Cx, NodeState};
use crate::broker::continuation::ControllerCall;
use kq_base::event::StorageError;
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, LogId, Millis, Uuid};
use kq_config::BrokerSettings;
use kq_meta::{Command, DirectoryAssignment, Reply, directory};
use kq_step::Effect;
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

/// Maximum number of replicas per AssignReplicasToDirs request.
const ASSIGNMENTS_PER_REQUEST_MAX: usize = 5_000;
/// Delay before a rejected assignment is retried, in milliseconds.
const RETRY_MS: i64 = 500;

#[derive(Debug, Default)]
pub(crate) struct LogDirs {
    /// Directory ids, by storage index.
    ids: Vec<Uuid>,
    /// The real path of each entry of `log.dirs`.
    real_paths: Vec<String>,
    /// The index of a `metadata.log.dir` that is not in `log.dirs`.
    metadata_only: Option<usize>,
    /// The operator allows logs in missing directories to be recreated empty, and incomplete logs to be served.
    accept_lost: bool,
    /// Some configured directories were unusable at startup.
    incomplete: bool,
    /// Directories that have failed since startup.
    offline: BTreeSet<usize>,
    /// Whether the metadata at startup has a sole replica in a missing directory, once that is known.
    has_stranded_replica: Option<bool>,
    /// A directory of the previous registration that is missing now.
    dropped: Option<Uuid>,
    /// Logs whose directory assignment the controller may not know.
    unreported: BTreeSet<LogId>,
    /// The id of the last log reported.
    last_reported: u32,
    /// An AssignReplicasToDirs request is in flight.
    request_in_flight: bool,
    /// End of the retry backoff.
    not_before: Millis,
}

/// Where to open a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogLocation {
    /// In the directory with this index.
    In(usize),
    /// Wherever it exists. Storage chooses the directory for a new log.
    Anywhere,
    /// The directory is offline.
    Offline,
}

impl LogDirs {
    /// Sets the log directory ids, by index, before startup. A broker that restarts with the same ids is assumed to
    /// have its data.
    pub(crate) fn set_ids(&mut self, ids: Vec<Uuid>) {
        self.ids = ids;
    }

    pub(crate) fn set_metadata_only(&mut self, index: Option<usize>) {
        self.metadata_only = index;
    }

    pub(crate) fn set_real_paths(&mut self, paths: Vec<String>) {
        self.real_paths = paths;
    }

    /// Whether the log directory with this real path is cordoned.
    pub(crate) fn is_cordoned(&self, settings: &BrokerSettings, path: &str) -> bool {
        let mut dirs = settings.log_dirs.iter().zip(&self.real_paths);
        dirs.any(|(entry, real)| real == path && settings.is_cordoned(entry))
    }

    /// Records that some configured log directories are unusable.
    pub(crate) fn mark_incomplete(&mut self) {
        self.incomplete = true;
    }

    /// Treats missing directories as permanently lost, along with data that only they held.
    pub(crate) fn accept_lost_logs(&mut self) {
        self.accept_lost = true;
    }

    pub(super) fn accepts_lost_logs(&self) -> bool {
        self.accept_lost
    }

    pub(crate) fn is_incomplete(&self) -> bool {
        self.incomplete
    }

    pub(crate) fn offline(&self) -> &BTreeSet<usize> {
        &self.offline
    }

    /// Whether the directories have ids, without which nothing is reported to the controller.
    pub(crate) fn have_ids(&self) -> bool {
        !self.ids.is_empty()
    }

    /// Whether a directory is in `log.dirs`. As in Kafka, only those are registered and shown to clients.
    pub(crate) fn is_for_partitions(&self, index: usize) -> bool {
        self.metadata_only != Some(index)
    }

    /// The ids of the online entries of `log.dirs`.
    pub(crate) fn online(&self) -> Vec<Uuid> {
        let online = self.ids.iter().enumerate().filter(|(index, _)| !self.offline.contains(index));
        online.filter(|(index, _)| self.is_for_partitions(*index)).map(|(_, id)| *id).collect()
    }

    /// The id of a directory that has not failed.
    pub(crate) fn id_if_online(&self, index: usize) -> Option<Uuid> {
        if !self.offline.contains(&index) { Some(self.ids.get(index).copied().unwrap_or_default()) } else { None }
    }

    /// The id of the directory that holds the metadata log.
    pub(crate) fn metadata_dir_id(&self) -> Uuid {
        self.ids.first().copied().unwrap_or_default()
    }

    /// The ids of the directories that have failed since startup.
    pub(crate) fn failed(&self) -> Vec<Uuid> {
        let failed = self.offline.iter().filter(|index| self.is_for_partitions(**index));
        failed.filter_map(|index| self.ids.get(*index)).copied().collect()
    }

    /// Locates the log of a replica that the metadata assigns to `directory`.
    pub(super) fn locate(&self, directory: Uuid) -> LogLocation {
        match self.ids.iter().position(|id| *id == directory) {
            Some(index) if self.offline.contains(&index) => LogLocation::Offline,
            Some(index) => LogLocation::In(index),
            // If all configured directories are usable, an unknown id means that the directory was replaced.
            None if self.incomplete && directory::is_known(directory) => LogLocation::Offline,
            None => LogLocation::Anywhere,
        }
    }

    /// Whether `directory` is missing and may still hold logs, for example on an unmounted disk.
    pub(crate) fn is_missing(&self, directory: Uuid) -> bool {
        !self.accept_lost && !self.ids.is_empty() && directory::is_known(directory) && !self.ids.contains(&directory)
    }

    /// Whether a configured directory is unusable, or one that an earlier run had is missing.
    fn is_any_missing(&mut self, cx: &Cx<'_, '_>) -> bool {
        let previous = cx.image.broker(cx.node).map_or(&[][..], |broker| &broker.log_dirs);
        // A start without the directory has replaced the registration, but the replicas still name it.
        let has_stranded_replica = self.has_stranded_replica.unwrap_or_else(|| {
            let mut partitions = cx.image.topics().flat_map(|topic| topic.partitions.iter());
            partitions.any(|known| known.replicas == [cx.node] && self.is_missing(known.directory(cx.node)))
        });
        self.has_stranded_replica = Some(has_stranded_replica);
        let dropped = previous.iter().copied().find(|id| self.is_missing(*id));
        self.dropped = dropped.or(self.dropped);
        let is_any_unusable = self.incomplete || !self.offline.is_empty();
        (is_any_unusable && !self.accept_lost) || has_stranded_replica || dropped.is_some()
    }

    /// A missing directory that may hold a log which is not where the metadata has `recorded` it. A log can have moved there
    /// if that directory has served in the last run of the recorded one, or later.
    fn suspected_dir(&self, state: &NodeState, recorded: Uuid) -> Option<Uuid> {
        let is_unreported = [directory::UNASSIGNED, directory::MIGRATING].contains(&recorded);
        if !is_unreported && !matches!(self.locate(recorded), LogLocation::In(_)) {
            return None;
        }
        if Flaw::MissingDirForgotten.is_planted() {
            return self.dropped;
        }
        let served = &state.image.dir_epochs(state.node).served;
        let last_run = served.get(&recorded).or(served.values().max());
        let suspects = served.iter().filter(|(id, epoch)| Some(*epoch) >= last_run && self.is_missing(**id));
        // If the oldest one returns without the log, the same rule then finds the others.
        suspects.min_by_key(|(_, epoch)| **epoch).map(|(id, _)| *id).or(self.dropped)
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        if !self.unreported.is_empty() && !self.request_in_flight && self.not_before > 0 {
            Some(self.not_before)
        } else {
            None
        }
    }

    /// Whether a missing directory may hold a log that the metadata at startup has `recorded` elsewhere.
    pub(super) fn may_have_moved_away(&mut self, cx: &Cx<'_, '_>, recorded: Uuid) -> bool {
        self.is_any_missing(cx) || self.suspected_dir(cx.state, recorded).is_some()
    }

    /// Whether a replica's directory is missing or lost, and the operator has not given its logs up.
    pub(super) fn is_gone(&self, recorded: Uuid) -> bool {
        self.is_missing(recorded) || (recorded == directory::LOST && !self.accept_lost)
    }

    /// Takes a directory offline. Returns whether it was online.
    pub(super) fn mark_failed(&mut self, dir: usize) -> bool {
        self.offline.insert(dir)
    }

    /// Starts moving a log to another directory (KIP-113). Naming its current directory cancels a move in progress.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR if the source or destination directory is offline.
    pub(crate) fn start_log_move(
        &self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        log: LogId,
        dir: usize,
    ) -> Result<(), ErrorCode> {
        let hosted = replicas.hosted(log).ok_or(ErrorCode::ReplicaNotAvailable)?;
        if hosted.integrity.loss().is_some() || self.offline.contains(&dir) || matches!(hosted.state, State::Offline(_))
        {
            return Err(ErrorCode::KafkaStorageError);
        }
        cx.out.push(Effect::CopyToFutureLog { log, generation: hosted.generation(), dir });
        Ok(())
    }
}

/// The assignments of replicas to directories, which the controller must learn.
impl LogDirs {
    /// Queues a check of the log's directory assignment, after an attempt to open it.
    pub(super) fn queue_assignment(&mut self, log: LogId) {
        if !self.ids.is_empty() {
            self.unreported.insert(log);
        }
    }

    /// Reports directory assignments that differ from the metadata to the controller.
    pub(crate) fn send_assignments(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        if self.unreported.is_empty() || self.request_in_flight || cx.now < self.not_before {
            return;
        }
        // The backoff is over. If nothing can be sent yet, the event that changes that triggers another step.
        self.not_before = 0;
        if cx.status.broker_epoch < 0 || !cx.state.is_registered() || cx.status.is_shut_down {
            return;
        }

        let changed = |log: &LogId| Some((*log, self.changed_assignment(cx, replicas, *log)?));
        // Resume after the last log reported, so that rejected assignments do not starve the others.
        let last = LogId(self.last_reported);
        let next = self.unreported.range((Excluded(last), Unbounded)).chain(self.unreported.range(..=last));
        let next = next.filter_map(changed).take(ASSIGNMENTS_PER_REQUEST_MAX);
        let (logs, assignments): (Vec<LogId>, Vec<DirectoryAssignment>) = next.unzip();
        if assignments.is_empty() {
            self.unreported.clear();
            return;
        }
        self.request_in_flight = true;
        self.not_before = 0;
        self.last_reported = logs.last().map_or(0, |log| log.0);
        let reported: Vec<Uuid> = assignments.iter().map(|assignment| assignment.directory).collect();
        let command =
            Command::AssignDirectories { broker: cx.node, epoch: cx.status.broker_epoch, replicas: assignments };
        cx.send_to_controller(command, ControllerCall::DirAssignments { logs, dirs: reported });
    }

    /// `reported` has the directory that was reported for each of `logs`.
    pub(crate) fn on_assignment_response(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut Replicas,
        logs: &[LogId],
        reported: &[Uuid],
        reply: Option<Reply>,
    ) {
        self.request_in_flight = false;
        match reply {
            // A rejection means that the partition has changed, which queues its log again. Retry only logs that
            // have no leader yet, are damaged, or have moved since.
            Some(Reply::Assigned(results)) => {
                for (at, log) in logs.iter().enumerate() {
                    let is_refused = results.get(at) == Some(&Err(ErrorCode::LeaderNotAvailable));
                    if is_refused {
                        damage::on_return_refused(cx, replicas, *log);
                    }
                    let has_moved = self
                        .changed_assignment(cx, replicas, *log)
                        .is_some_and(|assignment| assignment.directory != reported[at]);
                    if is_refused || replicas.hosted(*log).is_some_and(|hosted| hosted.integrity.is_damaged()) {
                        self.not_before = cx.now.saturating_add(RETRY_MS);
                    } else if !has_moved {
                        self.unreported.remove(log);
                    }
                }
            }
            _ => self.not_before = cx.now.saturating_add(RETRY_MS),
        }
    }

    /// Whether the metadata has yet to name the missing directory that may hold a partition's only log. Until then, the
    /// directories' new epochs must not be reported, because the old ones are the evidence against that directory.
    pub(crate) fn has_unrecorded_suspect(&self, state: &NodeState, replicas: &Replicas) -> bool {
        self.unreported.iter().any(|log| self.suspected_dir_of(state, replicas, *log).is_some())
    }

    /// The missing directory that may hold this partition's only log, unless the metadata names it already.
    fn suspected_dir_of(&self, state: &NodeState, replicas: &Replicas, log: LogId) -> Option<Uuid> {
        let hosted =
            replicas.hosted(log).filter(|hosted| hosted.dir.is_none() && hosted.integrity.may_be_only_copy())?;
        self.suspected_dir(state, partition_of(state, hosted)?.directory(state.node))
    }

    /// A log's actual directory assignment, if it differs from the metadata.
    fn changed_assignment(&self, cx: &Cx<'_, '_>, replicas: &Replicas, log: LogId) -> Option<DirectoryAssignment> {
        let hosted = replicas.hosted(log)?;
        let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        let suspected = self.suspected_dir_of(cx.state, replicas, log);
        let directory = match (hosted.dir, &hosted.state) {
            _ if hosted.integrity.loss().is_some() => directory::LOST,
            _ if hosted.integrity.counts_as_lost() && damage::has_other_eligible_replica(cx, known) => directory::LOST,
            (Some(dir), _) => *self.ids.get(dir)?,
            // Unless the replica names the missing directory, a later start would create an empty log in place of the only
            // copy.
            (None, State::Offline(fault)) if !fault.passes && suspected.is_some() => suspected?,
            // The log failed to open and has no recorded directory. A recorded one is left unchanged, since it may come
            // back.
            (None, State::Offline(fault)) if !fault.passes && !directory::is_known(known.directory(cx.node)) => {
                match self.failed()[..] {
                    [] => return None,
                    // The replica then returns with that directory. If marked as lost, the last ISR member could never
                    // lead again.
                    [only] => only,
                    _ => directory::LOST,
                }
            }
            (None, _) => return None,
        };
        let assignment =
            DirectoryAssignment { topic: hosted.name.topic_id, partition: hosted.name.partition, directory };
        if known.replicas.contains(&cx.node) && known.directory(cx.node) != directory { Some(assignment) } else { None }
    }
}

/// Promotes a future log that has nearly caught up. The partition keeps its state and accepts writes, which storage
/// queues while it switches directories.
pub(crate) fn on_future_log_caught_up(
    cx: &mut Cx<'_, '_>,
    replicas: &Replicas,
    log: LogId,
    generation: u32,
    dir: usize,
) {
    // The replica may have been removed during the copy.
    let Some(hosted) = replicas.hosted(log) else { return };
    if let Some(dir) = hosted.dir
        && hosted.integrity.loss().is_some()
    {
        // The evidence of the loss would stay behind, so the move is cancelled.
        return cx.out.push(Effect::CopyToFutureLog { log, generation: hosted.generation(), dir });
    }
    if hosted.generation() != generation || matches!(hosted.state, State::Opening | State::Offline(_)) {
        // The log was truncated or reopened meanwhile, so the copy is stale.
        let generation = hosted.generation();
        return cx.out.push(Effect::CopyToFutureLog { log, generation, dir });
    }
    cx.out.push(Effect::PromoteFutureLog { log, generation });
}

/// The error for a replica in an offline log directory.
pub(super) fn offline_dir_error() -> StorageError {
    let message = "its log directory is offline".to_owned();
    StorageError::new(message)
}
