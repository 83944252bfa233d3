//! This node's log directories (KIP-112, KIP-858): which are online, and which directory holds each replica.
//!
//! The broker reports replica assignments to the controller, and failed directories with the next heartbeat. The
//! controller then elects new leaders for the affected partitions only. A replica whose directory is missing at startup
//! stays offline and is not recreated elsewhere, because the directory may come back.

use super::damage::Damage;
use super::{Broker, State};
use crate::error::ErrorCode;
use crate::event::{Effect, StorageError};
use crate::meta::{Command, DirectoryAssignment, Reply, directory};
use crate::types::{LogId, Millis, Uuid};
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

/// Maximum number of replicas per AssignReplicasToDirs request.
const ASSIGNMENTS_PER_REQUEST_MAX: usize = 5_000;
/// Delay before a rejected assignment is retried, in milliseconds.
const RETRY_MS: i64 = 500;

#[derive(Debug, Default)]
pub(super) struct LogDirs {
    /// Directory ids, by storage index.
    pub(super) ids: Vec<Uuid>,
    /// The real path of each entry of `log.dirs`.
    real_paths: Vec<String>,
    /// The operator allows logs in missing directories to be recreated empty.
    accept_lost: bool,
    /// Some configured directories were unusable at startup.
    incomplete: bool,
    /// Directories that have failed since startup.
    offline: BTreeSet<usize>,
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
    /// Its directory is offline.
    Offline,
}

impl LogDirs {
    /// The ids of the online directories.
    pub fn online(&self) -> Vec<Uuid> {
        let online = self.ids.iter().enumerate().filter(|(index, _)| !self.offline.contains(index));
        online.map(|(_, id)| *id).collect()
    }

    /// The id of the directory that holds the metadata log.
    pub fn metadata_dir_id(&self) -> Uuid {
        self.ids.first().copied().unwrap_or_default()
    }

    /// The ids of the directories that have failed since startup.
    pub fn failed(&self) -> Vec<Uuid> {
        self.offline.iter().filter_map(|index| self.ids.get(*index)).copied().collect()
    }

    /// Locates the log of a replica that the metadata assigns to `directory`.
    pub fn locate(&self, directory: Uuid) -> LogLocation {
        match self.ids.iter().position(|id| *id == directory) {
            Some(index) if self.offline.contains(&index) => LogLocation::Offline,
            Some(index) => LogLocation::In(index),
            // If all configured directories are usable, an unknown id means that the directory was replaced.
            None if self.incomplete && directory::is_known(directory) => LogLocation::Offline,
            None => LogLocation::Anywhere,
        }
    }

    /// Whether `directory` is missing and may still hold logs, for example on an unmounted disk.
    pub fn is_missing(&self, directory: Uuid) -> bool {
        !self.accept_lost && !self.ids.is_empty() && directory::is_known(directory) && !self.ids.contains(&directory)
    }

    /// Whether a configured directory is unusable, or one that the previous run had is missing.
    pub fn is_any_missing(&self, previous: &[Uuid]) -> bool {
        (self.incomplete && !self.accept_lost) || previous.iter().any(|id| self.is_missing(*id))
    }

    pub fn deadline(&self) -> Option<Millis> {
        (!self.unreported.is_empty() && !self.request_in_flight && self.not_before > 0).then_some(self.not_before)
    }
}

impl Broker {
    /// Sets the log directory ids, by index, before startup. A broker that restarts with the same ids is assumed to
    /// have its data.
    pub fn set_log_dirs(&mut self, ids: Vec<Uuid>) {
        self.dirs.ids = ids;
    }

    pub(crate) fn set_real_paths(&mut self, paths: Vec<String>) {
        self.dirs.real_paths = paths;
    }

    /// Whether the log directory with this real path is cordoned.
    pub(crate) fn is_cordoned(&self, path: &str) -> bool {
        let mut dirs = self.settings.log_dirs.iter().zip(&self.dirs.real_paths);
        dirs.any(|(entry, real)| real == path && self.settings.is_cordoned(entry))
    }

    /// Records that some configured log directories are unusable.
    pub fn mark_log_dirs_incomplete(&mut self) {
        self.dirs.incomplete = true;
    }

    /// Treats missing directories as permanently lost, along with data that only they held.
    pub fn accept_lost_logs(&mut self) {
        self.dirs.accept_lost = true;
    }

    /// Takes a log directory and all its partitions offline.
    pub fn dir_failed(&mut self, dir: usize, out: &mut Vec<Effect<'_>>) {
        if !self.dirs.offline.insert(dir) {
            return;
        }
        let logs: Vec<LogId> = self.all_hosted().filter(|(_, h)| h.dir == Some(dir)).map(|(log, _)| log).collect();
        for log in logs {
            self.take_offline(log, offline_dir_error(), out);
        }
        self.expedite_heartbeat();
    }

    /// Starts moving a log to another directory (KIP-113). Naming its current directory cancels a move in progress.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR if the source or destination directory is offline.
    pub fn start_log_move(&mut self, log: LogId, dir: usize, out: &mut Vec<Effect<'_>>) -> Result<(), ErrorCode> {
        let hosted = self.hosted(log).ok_or(ErrorCode::ReplicaNotAvailable)?;
        if self.dirs.offline.contains(&dir) || matches!(hosted.state, State::Offline(_)) {
            return Err(ErrorCode::KafkaStorageError);
        }
        out.push(Effect::Carry { log, generation: hosted.generation, dir });
        Ok(())
    }

    /// The future log has nearly caught up: pauses the partition until it is reopened in the new directory.
    pub fn on_future_log_caught_up(&mut self, log: LogId, generation: u32, dir: usize, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log) else { return };
        if hosted.generation != generation || matches!(hosted.state, State::Opening | State::Offline(_)) {
            // The log was truncated or reopened meanwhile, so the copy is stale.
            let generation = hosted.generation;
            return out.push(Effect::Carry { log, generation, dir });
        }
        let Some(generation) = self.prepare_reopen(log) else { return };
        out.push(Effect::Settle { log, generation });
        self.update_role_index(log);
        self.fail_waiters(log, ErrorCode::NotLeaderOrFollower, out);
    }

    /// Queues a check of the log's directory assignment, after an attempt to open it.
    pub(super) fn queue_dir_assignment(&mut self, log: LogId) {
        if !self.dirs.ids.is_empty() {
            self.dirs.unreported.insert(log);
        }
    }

    /// Reports directory assignments that differ from the metadata to the controller.
    pub(super) fn send_dir_assignments(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.dirs.unreported.is_empty() || self.dirs.request_in_flight || now < self.dirs.not_before {
            return;
        }
        // The backoff is over. If nothing can be sent yet, the event that changes that triggers another step.
        self.dirs.not_before = 0;
        if self.broker_epoch() < 0 || !self.is_registered() || self.is_shutdown_complete() {
            return;
        }
        let dirs = &self.dirs;
        let told = |log: &LogId| Some((*log, self.changed_dir_assignment(*log)?));
        // Resume after the last log reported, so that rejected assignments do not starve the others.
        let last = LogId(dirs.last_reported);
        let next = dirs.unreported.range((Excluded(last), Unbounded)).chain(dirs.unreported.range(..=last));
        let next = next.filter_map(told).take(ASSIGNMENTS_PER_REQUEST_MAX);
        let (logs, replicas): (Vec<LogId>, Vec<DirectoryAssignment>) = next.unzip();
        if replicas.is_empty() {
            self.dirs.unreported.clear();
            return;
        }
        (self.dirs.request_in_flight, self.dirs.not_before) = (true, 0);
        self.dirs.last_reported = logs.last().map_or(0, |log| log.0);
        let told: Vec<Uuid> = replicas.iter().map(|placing| placing.directory).collect();
        let command = Command::AssignDirectories { broker: self.node, epoch: self.broker_epoch(), replicas };
        let then = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            broker.dirs.request_in_flight = false;
            match reply {
                // A rejection means that the partition has changed, which queues its log again. Retry only logs that
                // have no leader yet, are damaged, or have moved since.
                Some(Reply::Assigned(results)) => {
                    for (at, log) in logs.iter().enumerate() {
                        let is_refused = results.get(at) == Some(&Err(ErrorCode::LeaderNotAvailable));
                        if is_refused {
                            broker.on_damaged_replica_rejected(*log, out);
                        }
                        let has_moved =
                            broker.changed_dir_assignment(*log).is_some_and(|placing| placing.directory != told[at]);
                        if is_refused || broker.hosted(*log).is_some_and(|hosted| hosted.damage != Damage::None) {
                            broker.dirs.not_before = broker.now.saturating_add(RETRY_MS);
                        } else if !has_moved {
                            broker.dirs.unreported.remove(log);
                        }
                    }
                }
                _ => broker.dirs.not_before = broker.now.saturating_add(RETRY_MS),
            }
        };
        self.ask_controller(now, command, Box::new(then), out);
    }

    /// A log's actual directory assignment, if it differs from the metadata.
    fn changed_dir_assignment(&self, log: LogId) -> Option<DirectoryAssignment> {
        let hosted = self.hosted(log)?;
        let known = self.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        let directory = match (hosted.dir, &hosted.state) {
            _ if hosted.damage == Damage::Unreported && self.has_other_eligible_replica(known) => directory::LOST,
            (Some(dir), _) => *self.dirs.ids.get(dir)?,
            // The log failed to open and has no recorded directory. A recorded one is left unchanged, since it may come
            // back.
            (None, State::Offline(fault)) if !fault.passes && !directory::is_known(known.directory(self.node)) => {
                match self.dirs.failed()[..] {
                    [] => return None,
                    // The replica then returns with that directory. If marked as lost, the last ISR member could never
                    // lead again.
                    [only] => only,
                    _ => directory::LOST,
                }
            }
            (None, _) => return None,
        };
        let placing = DirectoryAssignment { topic: hosted.name.topic_id, partition: hosted.name.partition, directory };
        (known.replicas.contains(&self.node) && known.directory(self.node) != directory).then_some(placing)
    }
}

/// The error for a replica in an offline log directory.
pub(super) fn offline_dir_error() -> StorageError {
    let message = "its log directory is offline".to_owned();
    StorageError::new(message)
}
