//! This node's log directories (KIP-112, KIP-858): which are in service, and in which of them each replica lies.
//!
//! The controller is told where replicas lie, and with the next sign of life which directories failed: it gives what lay
//! there other leaders, and the rest goes on. A replica whose directory is not there at a start stays out of service: it is
//! not begun anew elsewhere, for its records may come back.

use super::damage::Damage;
use super::{Broker, State};
use crate::error::ErrorCode;
use crate::event::{Effect, StorageFault};
use crate::meta::{Command, Placing, Reply, directory};
use crate::types::{LogId, Millis, Uuid};
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

/// So many replicas are placed with one request.
const PLACED_MAX: usize = 5_000;
/// What the controller did not take is said again after so long, in milliseconds.
const AGAIN_MS: i64 = 500;

/// The log directories.
#[derive(Debug, Default)]
pub(super) struct Dirs {
    /// Their ids, by the index that storage has for them.
    pub(super) ids: Vec<Uuid>,
    /// The real path of each entry of `log.dirs`.
    real_paths: Vec<String>,
    /// Logs whose directories are gone are begun anew: the operator says so.
    accepted: bool,
    /// Some that are configured could not be used at the start.
    incomplete: bool,
    /// Those that failed since.
    offline: BTreeSet<usize>,
    /// Logs that lie where the controller may not know it.
    untold: BTreeSet<LogId>,
    /// The number of the last one that was told of.
    told_last: u32,
    /// It is being told.
    telling: bool,
    /// Nothing is told before.
    not_before: Millis,
}

/// Where the log of a replica is to be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Home {
    /// In this directory.
    In(usize),
    /// Wherever it is; where it is not yet, storage chooses.
    Anywhere,
    /// In a directory that is not in service.
    OutOfService,
}

impl Dirs {
    /// The ids of the directories in service.
    pub fn online(&self) -> Vec<Uuid> {
        let online = self.ids.iter().enumerate().filter(|(index, _)| !self.offline.contains(index));
        online.map(|(_, id)| *id).collect()
    }

    /// The id of the directory that has the metadata log.
    pub fn of_metadata(&self) -> Uuid {
        self.ids.first().copied().unwrap_or_default()
    }

    /// The ids of the directories that failed since the start.
    pub fn failed(&self) -> Vec<Uuid> {
        self.offline.iter().filter_map(|index| self.ids.get(*index)).copied().collect()
    }

    /// Where the log of a replica is that the metadata place in `directory`.
    pub fn home(&self, directory: Uuid) -> Home {
        match self.ids.iter().position(|id| *id == directory) {
            Some(index) if self.offline.contains(&index) => Home::OutOfService,
            Some(index) => Home::In(index),
            // With all directories there, the one that had it was replaced.
            None if self.incomplete && directory::is_known(directory) => Home::OutOfService,
            None => Home::Anywhere,
        }
    }

    /// Whether a log may be in a directory that is not there: on a disk that is not mounted, perhaps.
    pub fn misses(&self, directory: Uuid) -> bool {
        !self.accepted && !self.ids.is_empty() && directory::is_known(directory) && !self.ids.contains(&directory)
    }

    pub fn deadline(&self) -> Option<Millis> {
        (!self.untold.is_empty() && !self.telling && self.not_before > 0).then_some(self.not_before)
    }
}

impl Broker {
    /// The ids of this node's log directories, by index, before it begins: a broker that comes back with all of them has
    /// what it had.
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

    /// Some of the log directories that this node should have cannot be used.
    pub fn lacks_log_dirs(&mut self) {
        self.dirs.incomplete = true;
    }

    /// Directories that are not there are gone for good: what only they had is lost.
    pub fn accept_lost_logs(&mut self) {
        self.dirs.accepted = true;
    }

    /// A log directory is out of service: all its partitions are.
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

    /// A log is to lie in another directory (KIP-113). One that lies there stays: a move that is under way is called off.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR where one of the two directories is out of service.
    pub fn carry(&mut self, log: LogId, dir: usize, out: &mut Vec<Effect<'_>>) -> Result<(), ErrorCode> {
        let hosted = self.hosted(log).ok_or(ErrorCode::ReplicaNotAvailable)?;
        if self.dirs.offline.contains(&dir) || matches!(hosted.state, State::Offline(_)) {
            return Err(ErrorCode::KafkaStorageError);
        }
        out.push(Effect::Carry { log, generation: hosted.generation, dir });
        Ok(())
    }

    /// A log is nearly copied: it rests until it is opened where the copy is.
    pub fn carried(&mut self, log: LogId, generation: u32, dir: usize, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted(log) else { return };
        if hosted.generation != generation || matches!(hosted.state, State::Opening | State::Offline(_)) {
            // It was cut or opened anew meanwhile: the copy is of another log.
            let generation = hosted.generation;
            return out.push(Effect::Carry { log, generation, dir });
        }
        let Some(generation) = self.set_aside(log) else { return };
        out.push(Effect::Settle { log, generation });
        self.note_role(log);
        self.fail_waiters(log, ErrorCode::NotLeaderOrFollower, out);
    }

    /// A log was opened, or could not be: the controller may have to be told where it lies.
    pub(super) fn look_at_place(&mut self, log: LogId) {
        if !self.dirs.ids.is_empty() {
            self.dirs.untold.insert(log);
        }
    }

    /// Tells the controller where replicas lie, where it believes something else.
    pub(super) fn tell_places(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.dirs.untold.is_empty() || self.dirs.telling || now < self.dirs.not_before {
            return;
        }
        // Its time has come: where nothing can be told yet, what changes that comes by itself.
        self.dirs.not_before = 0;
        if self.broker_epoch() < 0 || !self.is_registered() || self.has_left() {
            return;
        }
        let dirs = &self.dirs;
        let told = |log: &LogId| Some((*log, self.placing(*log)?));
        // Those that are refused for now do not keep the others back.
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
                // Where it refuses one, the partition has changed: its log will be looked at again. Only one that nobody leads yet
                // is told again, and one that there is more to say of.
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

    /// Where a log lies, if the metadata say something else.
    fn placing(&self, log: LogId) -> Option<Placing> {
        let hosted = self.hosted(log)?;
        let known = self.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        let directory = match (hosted.dir, &hosted.state) {
            _ if hosted.damage == Damage::Untold && self.others_count(known) => directory::LOST,
            (Some(dir), _) => *self.dirs.ids.get(dir)?,
            // It could not be opened, and nobody had written down where it is: what is known may come back as it was.
            (None, State::Offline(fault)) if !fault.passes && !directory::is_known(known.directory(self.node)) => {
                match self.dirs.failed()[..] {
                    [] => return None,
                    // Then it comes back with that directory: called lost, the last one in sync could never lead again.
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

/// Why a replica does not serve whose log directory does not.
pub(super) fn out_of_service() -> StorageFault {
    let message = "its log directory is out of service".to_owned();
    StorageFault::new(message)
}
