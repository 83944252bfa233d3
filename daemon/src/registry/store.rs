//! Replays the registry's topic and appends to it. This occupies one of the runtime's blocking threads until the
//! `Store` is dropped.

use super::topic::{Batch, Failure, Leader, Topic, TopicSettings};
use crate::http::calls::LoopHandle;
use crate::logging::LogLimit;
use crate::runtime::thread_pool::spawn_blocking;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::record::batch::UNPACKED_BYTES_MAX;
use kq_base::record::{batches, decode};
use kq_base::types::{Epoch, Offset, TopicId};
use kq_registry::store::{Record, Registry};
use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How often an idle broker catches up, so that it can answer while the topic has no leader.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// After this long without the topic, it is read again from its start, because tombstones may have expired.
const RELOAD_AFTER: Duration = Duration::from_secs(3600);
/// A shorter failure is an election, and is not logged.
const WARN_AFTER: Duration = Duration::from_secs(20);
/// How long a writer that was overtaken waits for the other one's records to be committed.
const COMMIT_WAIT_MS: i32 = 500;
/// The IDs that are skipped after a restore or a failover. Records of other topics may use IDs that the copy lacks.
const LOST_IDS_MAX: i32 = 10_000;

static BAD_RECORDS: LogLimit = LogLimit::new();
static OUTAGES: LogLimit = LogLimit::new();

/// The end of the replayed records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// Counts how often the log has turned out to be another one than before.
    generation: u64,
    offset: Offset,
}

/// A registry that has replayed every record that was committed before it was asked for.
#[derive(Clone)]
pub(crate) struct Snapshot {
    pub registry: Arc<Registry>,
    pub position: Position,
}

/// The result of one attempt to append.
pub(crate) enum Append {
    Committed,
    /// Other records are committed at the position, so these never will be.
    Overtaken,
    /// They may or may not be appended. Repeating the attempt is safe.
    Undecided,
    Refused(String),
}

enum Job {
    CatchUp(oneshot::Sender<Snapshot>),
    Append(Position, Arc<[Record]>, oneshot::Sender<Append>),
}

#[derive(Default)]
struct Status {
    /// Set once the whole topic has been replayed.
    registry: Option<Arc<Registry>>,
    problem: Option<String>,
    awaits_restore: bool,
}

pub(crate) struct Store {
    jobs: Sender<Job>,
    status: Arc<Mutex<Status>>,
}

fn lock(status: &Mutex<Status>) -> MutexGuard<'_, Status> {
    status.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Store {
    pub(crate) fn start(settings: TopicSettings, event_loop: LoopHandle) -> io::Result<Store> {
        let (jobs, queue) = mpsc::channel();
        let store = Store { jobs, status: Arc::default() };
        let status = Arc::clone(&store.status);
        let runtime = kq_connect::tasks::runtime()?;
        spawn_blocking(move || {
            let topic = Topic::new(settings, event_loop, runtime);
            Follower { topic, status, replay: Replay::default(), attempt: None, reached_at: Instant::now() }
                .run(&queue);
        })?;
        Ok(store)
    }

    /// The registry as far as it has been replayed, unless it is still being loaded.
    pub(crate) fn registry(&self) -> Option<Arc<Registry>> {
        lock(&self.status).registry.clone()
    }

    /// Why the last attempt to read or write has failed.
    pub(crate) fn problem(&self) -> Option<String> {
        lock(&self.status).problem.clone()
    }

    /// The problem, if waiting will not end it.
    pub(crate) fn refusal(&self) -> Option<String> {
        let status = lock(&self.status);
        status.problem.clone().filter(|_| status.awaits_restore)
    }

    /// Tries once to replay all committed records.
    pub(crate) async fn catch_up(&self) -> Option<Snapshot> {
        let (reply, answer) = oneshot::channel();
        self.jobs.send(Job::CatchUp(reply)).ok()?;
        answer.await.ok()
    }

    /// Tries once to append records at a position. Only one change at a time may call this.
    pub(crate) async fn append(&self, at: Position, records: Arc<[Record]>) -> Append {
        let (reply, answer) = oneshot::channel();
        let _ = self.jobs.send(Job::Append(at, records, reply));
        answer.await.unwrap_or(Append::Undecided)
    }
}

/// The state that one log has built.
#[derive(Default)]
struct Replay {
    registry: Arc<Registry>,
    position: Position,
    topic_id: Option<TopicId>,
    /// The epoch of the last replayed batch, and that of the leader from which it was fetched.
    epochs: Option<(Epoch, Epoch)>,
    /// [`Leader::epoch_jumps`] at the last fetch.
    epoch_jumps: Option<i32>,
    is_published: bool,
}

impl Replay {
    /// Whether a mirror may have replaced the replayed records, under the same topic id.
    fn precedes_jump(&self, leader: &Leader) -> bool {
        self.epoch_jumps.is_some_and(|jumps| jumps != leader.epoch_jumps())
    }

    /// Whether the topic has got no record since a mirror stopped copying it.
    fn ends_before_jump(&self, leader: &Leader) -> bool {
        self.epochs.map_or(0, |(last, _)| kq::engine::Status::epoch_jumps(last)) < leader.epoch_jumps()
    }
}

/// The last append, whose response may have been lost. Only the log shows for certain what became of it.
struct Attempt {
    at: Position,
    records: Arc<[Record]>,
    /// How many of its records have been replayed at their offsets.
    found: usize,
}

struct Follower {
    topic: Topic,
    status: Arc<Mutex<Status>>,
    replay: Replay,
    attempt: Option<Attempt>,
    /// When it last caught up.
    reached_at: Instant,
}

impl Follower {
    fn run(&mut self, queue: &Receiver<Job>) {
        loop {
            let first =
                match queue.recv_timeout(if self.replay.is_published { POLL_INTERVAL } else { FIRST_POLL_INTERVAL }) {
                    Ok(job) => job,
                    Err(RecvTimeoutError::Timeout) => {
                        self.catch_up(false);
                        continue;
                    }
                    Err(RecvTimeoutError::Disconnected) => return,
                };
            // The readers that are waiting share one round trip, which begins after they have asked.
            let mut readers = Vec::new();
            let mut writers = Vec::new();
            for job in std::iter::once(first).chain(queue.try_iter()) {
                match job {
                    Job::CatchUp(reply) => readers.push(reply),
                    Job::Append(at, records, reply) => writers.push((at, records, reply)),
                }
            }
            if !readers.is_empty() && self.catch_up(true) {
                let snapshot = Snapshot { registry: Arc::clone(&self.replay.registry), position: self.replay.position };
                readers.drain(..).for_each(|reply| _ = reply.send(snapshot.clone()));
            }
            drop(readers);
            for (at, records, reply) in writers.into_iter().filter(|(_, _, reply)| !reply.is_closed()) {
                let _ = reply.send(self.append(at, records));
            }
        }
    }

    /// Returns whether all committed records are replayed. `is_awaited` also makes sure that a missing topic is missing.
    fn catch_up(&mut self, is_awaited: bool) -> bool {
        let result = self.try_catch_up(is_awaited);
        let error = result.as_ref().err().filter(|why| !matches!(why, Failure::NotServing));
        self.topic.report(error.filter(|_| self.reached_at.elapsed() > WARN_AFTER).map(ToString::to_string));
        let mut status = lock(&self.status);
        status.problem = result.as_ref().err().map(ToString::to_string);
        match result {
            Ok(()) => self.reached_at = Instant::now(),
            Err(Failure::NotServing) => return false,
            Err(why) => {
                if self.reached_at.elapsed() > WARN_AFTER {
                    OUTAGES.log(Level::Warn, &format!("the schema registry cannot read its topic: {why}"));
                }
                return false;
            }
        }
        if !std::mem::replace(&mut self.replay.is_published, true) {
            let former = status.registry.replace(Arc::clone(&self.replay.registry));
            drop(status);
            drop(former);
            let (subjects, versions) = self.replay.registry.counts();
            let message = LogMessage::new("loaded the schema registry").field("subjects", subjects);
            tracing::info!("{}", message.field("versions", versions).finish());
        }
        true
    }

    fn try_catch_up(&mut self, is_awaited: bool) -> Result<(), Failure> {
        let leader = self.topic.find_leader()?;
        if self.replay.topic_id.is_some_and(|id| Some(id) != leader.as_ref().map(|leader| leader.topic_id)) {
            self.start_over("the topic was deleted");
        } else if leader.as_ref().is_some_and(|leader| self.replay.precedes_jump(leader)) {
            tracing::info!("the schema registry is loaded again: the topic's mirror has stopped or was reversed");
            self.forget_records();
        } else if self.replay.is_published && self.reached_at.elapsed() > RELOAD_AFTER {
            self.start_over("the topic was out of reach for a long time");
        }
        let deletion = if leader.is_none() { self.topic.check_not_deleted() } else { Ok(()) };
        lock(&self.status).awaits_restore = matches!(deletion, Err(Failure::Permanent(_)));
        deletion?;
        let Some(leader) = leader else { return if is_awaited { self.topic.confirm_missing() } else { Ok(()) } };
        let end = self.topic.committed_end(&leader)?;
        // A new leader's log is checked even if it has nothing new.
        let is_new = |replay: &Replay| replay.epochs.is_some_and(|(_, leader_epoch)| leader_epoch != leader.epoch);
        while self.replay.position.offset != end || is_new(&self.replay) {
            let before = self.replay.position;
            let was_new = is_new(&self.replay);
            self.fetch(&leader, 0)?;
            if self.replay.position.offset >= end {
                break;
            }
            if self.replay.position == before && !was_new {
                return Err(Failure::Transient(format!("the leader returned no record at offset {}", before.offset)));
            }
        }
        Ok(())
    }

    fn start_over(&mut self, why: &str) {
        tracing::warn!("the schema registry is loaded again: {why}");
        self.forget_records();
    }

    /// Forgets the replayed records. Requests get the former state until the new one is complete.
    fn forget_records(&mut self) {
        let position = Position { generation: self.replay.position.generation + 1, offset: 0 };
        let former = std::mem::replace(&mut self.replay, Replay { position, ..Replay::default() });
        self.replay.registry.reserve_ids(former.registry.highest_id());
    }

    fn fetch(&mut self, leader: &Leader, wait_ms: i32) -> Result<(), Failure> {
        self.replay.topic_id = Some(leader.topic_id);
        self.replay.epoch_jumps = Some(leader.epoch_jumps());
        let last_epoch = self.replay.epochs.filter(|(_, fetched_in)| *fetched_in != leader.epoch).map(|(last, _)| last);
        match self.topic.fetch(leader, self.replay.position.offset, last_epoch, wait_ms)? {
            Batch::Records(bytes) => {
                self.replay.epochs = self.replay.epochs.map(|(last, _)| (last, leader.epoch));
                self.apply(&bytes, leader.epoch)
                    .inspect_err(|_| self.topic.report_damage(leader, self.replay.position.offset))
                    .map_err(|error| Failure::Transient(format!("a batch is damaged: {error}")))?;
            }
            Batch::StartsAt(start) if self.replay.position.offset == 0 => {
                tracing::warn!("the schema registry's topic starts at offset {start}, so it may have lost schemas");
                self.replay.position.offset = start;
            }
            Batch::StartsAt(_) | Batch::Truncated => self.start_over("the topic has lost records that were replayed"),
        }
        Ok(())
    }

    fn apply(&mut self, bytes: &[u8], leader_epoch: Epoch) -> Result<(), kq_base::record::RecordError> {
        let Replay { registry, position, epochs, .. } = &mut self.replay;
        for batch in batches(bytes) {
            let (header, batch) = batch?;
            for record in decode(batch, UNPACKED_BYTES_MAX)?.iter().filter(|_| !header.is_control()) {
                let record = record?;
                let Some(key) = record.key.filter(|_| record.offset >= position.offset) else { continue };
                if let Err(warning) = registry.replay(record.offset, key, record.value) {
                    let message =
                        LogMessage::new("a record of the schema registry has a problem").field("offset", record.offset);
                    BAD_RECORDS.log(Level::Warn, &message.field("problem", warning).finish());
                }
                if let Some(attempt) = self.attempt.as_mut().filter(|it| it.at.generation == position.generation)
                    && let Some(own) =
                        usize::try_from(record.offset - attempt.at.offset).ok().and_then(|at| attempt.records.get(at))
                    && (own.key.as_slice(), own.value.as_deref()) == (key, record.value)
                {
                    attempt.found += 1;
                }
            }
            position.offset = position.offset.max(header.next_offset());
            *epochs = Some((header.leader_epoch, leader_epoch));
        }
        Ok(())
    }

    fn append(&mut self, at: Position, records: Arc<[Record]>) -> Append {
        if self.attempt.as_ref().is_none_or(|attempt| !Arc::ptr_eq(&attempt.records, &records)) {
            self.attempt = Some(Attempt { at, records: Arc::clone(&records), found: 0 });
        }
        let sent = if self.replay.position == at { self.send(at, &records) } else { Ok(()) };
        if self.replay.position == at {
            self.catch_up(true);
        }
        match sent {
            _ if self.attempt.as_ref().is_some_and(|attempt| attempt.found == records.len()) => Append::Committed,
            _ if self.replay.position != at => Append::Overtaken,
            Err(Failure::Permanent(why)) => Append::Refused(why),
            Err(why) => {
                lock(&self.status).problem = Some(why.to_string());
                Append::Undecided
            }
            Ok(()) => Append::Undecided,
        }
    }

    /// Sends the records, and replays the batch that is committed at their position.
    fn send(&mut self, at: Position, records: &[Record]) -> Result<(), Failure> {
        let leader = self.topic.prepare_for_writing()?;
        if self.replay.topic_id.is_some_and(|id| id != leader.topic_id) || self.replay.precedes_jump(&leader) {
            return Ok(());
        }
        // Once the mirror is deleted, only the leader epochs show that the topic was a copy, which may have been cut off.
        let is_former_copy = self.replay.ends_before_jump(&leader) && !self.topic.has_mirror()?;
        if is_former_copy || self.topic.end_of_partial_copy()? == Some(at.offset) {
            // The copy may also lack the source's own skip after an earlier failover, so each skip is longer.
            let count = LOST_IDS_MAX * leader.epoch_jumps().max(1);
            // This overtakes the change, which is then decided again.
            self.topic.append(&leader, at.offset, &[self.replay.registry.skip_ids(count)])?;
        } else {
            self.topic.append(&leader, at.offset, records)?;
        }
        self.fetch(&leader, COMMIT_WAIT_MS)
    }
}
