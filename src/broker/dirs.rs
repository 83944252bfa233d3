//! This node's log directories (KIP-112, KIP-858): which are online, and which directory holds each replica.
//!
//! The broker reports replica assignments to the controller, and failed directories with the next heartbeat. The
//! controller then elects new leaders for the affected partitions only. A replica whose directory is missing at startup
//! stays offline and is not recreated elsewhere, because the directory may come back.

use super::damage::Damage;
use super::{Broker, State};
use crate::error::ErrorCode;
use crate::event::{Effect, StorageFault};
use crate::meta::{Command, Placing, Reply, directory};
use crate::types::{LogId, Millis, Uuid};
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

/// Maximum number of replicas per AssignReplicasToDirs request.
const PLACED_MAX: usize = 5_000;
/// Delay before a rejected assignment is retried, in milliseconds.
const AGAIN_MS: i64 = 500;

#[derive(Debug, Default)]
pub(super) struct Dirs {
    /// Directory ids, by storage index.
    pub(super) ids: Vec<Uuid>,
    /// The real path of each entry of `log.dirs`.
    real_paths: Vec<String>,
    /// The operator allows logs in missing directories to be recreated empty.
    accepted: bool,
    /// Some configured directories were unusable at startup.
    incomplete: bool,
    /// Directories that have failed since startup.
    offline: BTreeSet<usize>,
    /// Logs whose directory assignment the controller may not know.
    untold: BTreeSet<LogId>,
    /// The id of the last log reported.
    told_last: u32,
    /// An AssignReplicasToDirs request is in flight.
    telling: bool,
    /// End of the retry backoff.
    not_before: Millis,
}

/// Where to open a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Home {
    /// In the directory with this index.
    In(usize),
    /// Wherever it exists. Storage chooses the directory for a new log.
    Anywhere,
    /// Its directory is offline.
    OutOfService,
}

impl Dirs {
    /// The ids of the online directories.
    pub fn online(&self) -> Vec<Uuid> {
        let online = self.ids.iter().enumerate().filter(|(index, _)| !self.offline.contains(index));
        online.map(|(_, id)| *id).collect()
    }

    /// The id of the directory that holds the metadata log.
    pub fn of_metadata(&self) -> Uuid {
        self.ids.first().copied().unwrap_or_default()
    }

    /// The ids of the directories that have failed since startup.
    pub fn failed(&self) -> Vec<Uuid> {
        self.offline.iter().filter_map(|index| self.ids.get(*index)).copied().collect()
    }

    /// Locates the log of a replica that the metadata assigns to `directory`.
    pub fn home(&self, directory: Uuid) -> Home {
        match self.ids.iter().position(|id| *id == directory) {
            Some(index) if self.offline.contains(&index) => Home::OutOfService,
            Some(index) => Home::In(index),
            // If all configured directories are usable, an unknown id means that the directory was replaced.
            None if self.incomplete && directory::is_known(directory) => Home::OutOfService,
            None => Home::Anywhere,
        }
    }

    /// Whether `directory` is missing and may still hold logs, for example on an unmounted disk.
    pub fn misses(&self, directory: Uuid) -> bool {
        !self.accepted && !self.ids.is_empty() && directory::is_known(directory) && !self.ids.contains(&directory)
    }

    /// Whether a configured directory is unusable, or one that the previous run had is missing.
    pub fn is_any_missing(&self, previous: &[Uuid]) -> bool {
        (self.incomplete && !self.accepted) || previous.iter().any(|id| self.misses(*id))
    }

    pub fn deadline(&self) -> Option<Millis> {
        (!self.untold.is_empty() && !self.telling && self.not_before > 0).then_some(self.not_before)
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
    pub fn lacks_log_dirs(&mut self) {
        self.dirs.incomplete = true;
    }

    /// Treats missing directories as permanently lost, along with data that only they held.
    pub fn accept_lost_logs(&mut self) {
        self.dirs.accepted = true;
    }

    /// Takes a log directory and all its partitions offline.
    pub fn dir_failed(&mut self, dir: usize, out: &mut Vec<Effect<'_>>) {
        if !self.dirs.offline.insert(dir) {
            return;
        }
        let logs: Vec<LogId> = self.all_hosted().filter(|(_, h)| h.dir == Some(dir)).map(|(log, _)| log).collect();
        for log in logs {
            self.take_offline(log, out_of_service(), out);
        }
        self.hurry();
    }

    /// Starts moving a log to another directory (KIP-113). Naming its current directory cancels a move in progress.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR if the source or destination directory is offline.
    pub fn carry(&mut self, log: LogId, dir: usize, out: &mut Vec<Effect<'_>>) -> Result<(), ErrorCode> {
        let hosted = self.hosted(log).ok_or(ErrorCode::ReplicaNotAvailable)?;
        if self.dirs.offline.contains(&dir) || matches!(hosted.state, State::Offline(_)) {
            return Err(ErrorCode::KafkaStorageError);
        }
        out.push(Effect::Carry { log, generation: hosted.generation, dir });
        Ok(())
    }

    /// The future log has nearly caught up: pauses the partition until it is reopened in the new directory.
    pub fn carried(&mut self, log: LogId, generation: u32, dir: usize, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log) else { return };
        if hosted.generation != generation || matches!(hosted.state, State::Opening | State::Offline(_)) {
            // The log was truncated or reopened meanwhile, so the copy is stale.
            let generation = hosted.generation;
            return out.push(Effect::Carry { log, generation, dir });
        }
        let Some(generation) = self.set_aside(log) else { return };
        out.push(Effect::Settle { log, generation });
        self.note_role(log);
        self.fail_waiters(log, ErrorCode::NotLeaderOrFollower, out);
    }

    /// Queues a check of the log's directory assignment, after an attempt to open it.
    pub(super) fn look_at_place(&mut self, log: LogId) {
        if !self.dirs.ids.is_empty() {
            self.dirs.untold.insert(log);
        }
    }

    /// Reports directory assignments that differ from the metadata to the controller.
    pub(super) fn tell_places(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.dirs.untold.is_empty() || self.dirs.telling || now < self.dirs.not_before {
            return;
        }
        // The backoff is over. If nothing can be sent yet, the event that changes that triggers another step.
        self.dirs.not_before = 0;
        if self.broker_epoch() < 0 || !self.is_registered() || self.has_left() {
            return;
        }
        let dirs = &self.dirs;
        let told = |log: &LogId| Some((*log, self.placing(*log)?));
        // Resume after the last log reported, so that rejected assignments do not starve the others.
        let last = LogId(dirs.told_last);
        let next = dirs.untold.range((Excluded(last), Unbounded)).chain(dirs.untold.range(..=last));
        let next = next.filter_map(told).take(PLACED_MAX);
        let (logs, replicas): (Vec<LogId>, Vec<Placing>) = next.unzip();
        if replicas.is_empty() {
            self.dirs.untold.clear();
            return;
        }
        (self.dirs.telling, self.dirs.not_before) = (true, 0);
        self.dirs.told_last = logs.last().map_or(0, |log| log.0);
        let told: Vec<Uuid> = replicas.iter().map(|placing| placing.directory).collect();
        let command = Command::AssignDirectories { broker: self.node, epoch: self.broker_epoch(), replicas };
        let then = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            broker.dirs.telling = false;
            match reply {
                // A rejection means that the partition has changed, which queues its log again. Retry only logs that
                // have no leader yet, are damaged, or have moved since.
                Some(Reply::Assigned(results)) => {
                    for (at, log) in logs.iter().enumerate() {
                        let is_refused = results.get(at) == Some(&Err(ErrorCode::LeaderNotAvailable));
                        if is_refused {
                            broker.refused_as_new(*log, out);
                        }
                        let has_moved = broker.placing(*log).is_some_and(|placing| placing.directory != told[at]);
                        if is_refused || broker.hosted(*log).is_some_and(|hosted| hosted.damage != Damage::None) {
                            broker.dirs.not_before = broker.now.saturating_add(AGAIN_MS);
                        } else if !has_moved {
                            broker.dirs.untold.remove(log);
                        }
                    }
                }
                _ => broker.dirs.not_before = broker.now.saturating_add(AGAIN_MS),
            }
        };
        self.ask_controller(now, command, Box::new(then), out);
    }

    /// A log's actual directory assignment, if it differs from the metadata.
    fn placing(&self, log: LogId) -> Option<Placing> {
        let hosted = self.hosted(log)?;
        let known = self.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        let directory = match (hosted.dir, &hosted.state) {
            _ if hosted.damage == Damage::Untold && self.others_count(known) => directory::LOST,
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
        let placing = Placing { topic: hosted.name.topic_id, partition: hosted.name.partition, directory };
        (known.replicas.contains(&self.node) && known.directory(self.node) != directory).then_some(placing)
    }
}

/// The error for a replica in an offline log directory.
pub(super) fn out_of_service() -> StorageFault {
    let message = "its log directory is offline".to_owned();
    StorageFault::new(message)
}
