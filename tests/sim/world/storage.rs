//! Drives the production [`StorageManager`] on in-memory disks. Each job runs after a seeded delay, and its result arrives
//! after another, so a crash can fall between any two jobs or between a job and its completion. Where
//! writes are jobs too, those of different logs run and complete in any order.

use super::volume::Volume;
use crate::checks::oracle::PartitionId;
use crate::rng::Rng;
use crate::workloads::client::frame;
use kq::api::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest};
use kq::engine::Engine;
use kq_base::event::LogName;
use kq_base::record::{batches, check};
use kq_base::types::{Epoch, FileRange, LogId, META_LOG, Millis, Offset};
use kq_flow::{Spacing, Tuning};
use kq_log::DiskFile;
use kq_step::{Effect, Input};
use kq_storage::{Job, JobResult, Pass, StorageManager, Worker};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::PathBuf;

/// The longest delay of a write. Most have 1 ms at most.
const WRITE_STALL_MS: Millis = 25;

pub enum StorageEvent {
    /// A worker takes its next job.
    Run(Worker),
    Write(Box<Job<Volume>>),
    /// A limited volume has transferred the bytes that a worker's job has synced.
    Transferred(Worker),
    Complete(Box<JobResult<Volume>>),
    /// The timer that was set for this time.
    Tick(Millis),
}

impl StorageEvent {
    /// The directory that this job writes to.
    pub fn dir(&self) -> Option<usize> {
        match self {
            StorageEvent::Run(
                Worker::Flusher(dir) | Worker::Roller(dir) | Worker::Recovery(dir) | Worker::Mover(dir),
            ) => Some(*dir),
            StorageEvent::Write(job) => job.as_write().map(|write| write.dir),
            _ => None,
        }
    }
}

/// A batch that was appended to a log.
pub struct Written {
    pub name: LogName,
    pub base_offset: Offset,
    pub epoch: Epoch,
    pub bytes: Vec<u8>,
}

/// The whole contents of a log.
pub struct Content {
    pub name: LogName,
    pub start: Offset,
    pub end: Offset,
    /// Empty if the log is damaged.
    pub bytes: Vec<u8>,
    pub is_damaged: bool,
}

/// The storage of one run of a node.
pub struct Storage {
    pub manager: StorageManager<Volume>,
    pass: Pass<'static>,
    queues: BTreeMap<Worker, VecDeque<Job<Volume>>>,
    finished: Vec<JobResult<Volume>>,
    finished_writes: Vec<JobResult<Volume>>,
    /// Each volume, and the time in microseconds at which its queued transfers end.
    volumes: Vec<(Volume, u64)>,
    /// The workers that wait for a transfer, each with the time of its end and the job's result.
    blocked: BTreeMap<Worker, (Millis, JobResult<Volume>)>,
    tuning: Tuning,
    /// Each flusher's spacing, and when its next round may begin.
    spacings: BTreeMap<Worker, (Spacing, Millis)>,
    /// Events that wait for a transfer, with their times on the node's clock.
    delayed: Vec<(Millis, StorageEvent)>,
    completed_at: Millis,
    tick_at: Option<Millis>,
    names: BTreeMap<LogId, LogName>,
    is_ready: bool,
    /// Appends whose result is not known yet.
    appending: Vec<(LogId, Written)>,
}

fn path_of(dir: usize) -> PathBuf {
    format!("/disk{dir}").into()
}

impl Storage {
    pub fn new(manager: StorageManager<Volume>, tuning: Tuning) -> Storage {
        Storage {
            volumes: manager.disks().into_iter().map(|volume| (volume, 0)).collect(),
            manager,
            pass: Pass::default(),
            queues: BTreeMap::new(),
            finished: Vec::new(),
            finished_writes: Vec::new(),
            blocked: BTreeMap::new(),
            tuning,
            spacings: BTreeMap::new(),
            delayed: Vec::new(),
            completed_at: 0,
            tick_at: None,
            names: BTreeMap::new(),
            is_ready: false,
            appending: Vec::new(),
        }
    }

    /// Carries out a storage effect, and returns any other. Appends and syncs wait for [`Storage::end_pass`].
    pub fn submit<'a>(&mut self, now: Millis, effect: Effect<'a>) -> Option<Effect<'a>> {
        match &effect {
            Effect::Open { log, name, .. } => _ = self.names.insert(*log, name.clone()),
            &Effect::Append { log, base_offset, epoch, ref batch, .. } => {
                let name = self.names[&log].clone();
                self.appending.push((log, Written { name, base_offset, epoch, bytes: batch.to_vec() }));
            }
            _ => {}
        }
        self.manager.set_record_clock(now);
        // A pass lasts several steps here, so it has to own its batches.
        let mut pass: Pass<'a> = std::mem::take(&mut self.pass);
        let other = self.manager.submit(now, effect, &mut pass);
        self.pass = pass.into_owned();
        other
    }

    pub fn end_pass(&mut self, now: Millis) {
        self.manager.end_pass(now, &mut self.pass);
    }

    /// Takes the inputs for the node, and the batches whose appends they complete. As in the daemon, the inputs must be
    /// delivered before time passes.
    pub fn take_inputs(&mut self) -> (Vec<Input<'static>>, Vec<Written>) {
        let inputs = std::mem::take(&mut self.manager.output().inputs);
        let mut written = Vec::new();
        for input in &inputs {
            if let Input::Appended { log, result, .. } = input {
                let end = result.as_ref().map_or(Offset::MAX, |appended| appended.end);
                let done = self.appending.extract_if(.., |(other, batch)| other == log && batch.base_offset < end);
                written.extend(done.map(|(_, batch)| batch).filter(|_| result.is_ok()));
            }
        }
        if inputs.is_empty() {
            self.manager.drop_loaded();
        }
        (inputs, written)
    }

    /// Returns the new events with their times. `now` is the world's time; the node's clock is `skew_ms` ahead.
    pub fn schedule(&mut self, now: Millis, skew_ms: Millis, rng: &mut Rng) -> Vec<(Millis, StorageEvent)> {
        let mut events: Vec<_> = self.delayed.drain(..).map(|(at, event)| (at - skew_ms, event)).collect();
        for job in self.manager.output().jobs.drain(..) {
            if job.as_write().is_some() {
                let delay_end = if rng.one_in(50) { WRITE_STALL_MS } else { 2 };
                match rng.below(delay_end) {
                    0 => self.finished_writes.push(job.run()),
                    delay => events.push((now + delay, StorageEvent::Write(Box::new(job)))),
                }
                continue;
            }
            let worker = job.worker();
            let queue = self.queues.entry(worker).or_default();
            // A flusher takes its whole queue at once.
            if queue.is_empty() || !matches!(worker, Worker::Flusher(_)) {
                events.push((now + rng.below(6), StorageEvent::Run(worker)));
            }
            queue.push_back(job);
        }
        for result in self.finished.drain(..) {
            // All workers post to one mailbox, so results arrive in order.
            self.completed_at = self.completed_at.max(now + rng.below(3));
            events.push((self.completed_at, StorageEvent::Complete(Box::new(result))));
        }
        for result in self.finished_writes.drain(..) {
            // A writer may keep a result while it does the next write, so other results can overtake it.
            events.push((now + rng.below(2), StorageEvent::Complete(Box::new(result))));
        }
        let deadline = self.manager.deadline().map(|at| at - skew_ms);
        if let Some(at) = deadline.filter(|at| self.tick_at.is_none_or(|scheduled| *at < scheduled)) {
            self.tick_at = Some(at);
            events.push((at, StorageEvent::Tick(at)));
        }
        events
    }

    pub fn handle(&mut self, now: Millis, event: StorageEvent, rng: &mut Rng) {
        match event {
            StorageEvent::Run(worker) if self.is_busy(now, worker) => self.delayed.push((now + 1, event)),
            StorageEvent::Run(worker) => {
                let queue = self.queues.get_mut(&worker).expect("a queue");
                let has_overlap = queue.len() > 1;
                let job = match worker {
                    Worker::Flusher(_) => queue.drain(..).reduce(Job::merge),
                    Worker::Mover(_) | Worker::Cleaner => queue.pop_front(),
                    // These have several threads, so any queued job may be the next to finish.
                    _ => queue.remove(rng.below(queue.len() as i64) as usize),
                };
                self.run_job(now, worker, job.expect("a job"), has_overlap);
            }
            // A change of the bandwidth may have moved the end.
            StorageEvent::Transferred(worker) if self.blocked.get(&worker).is_some_and(|(at, _)| now < *at) => {}
            StorageEvent::Transferred(worker) => self.finished.extend(self.blocked.remove(&worker).map(|it| it.1)),
            StorageEvent::Write(job) => self.finished_writes.push(job.run()),
            StorageEvent::Complete(result) => self.manager.complete(now, *result),
            // A timer that an earlier one has replaced must not fire, or each would keep setting a new one.
            StorageEvent::Tick(at) if self.tick_at != Some(at) => {}
            StorageEvent::Tick(_) => {
                self.tick_at = None;
                self.manager.tick(now);
            }
        }
    }

    fn is_busy(&self, now: Millis, worker: Worker) -> bool {
        self.blocked.contains_key(&worker) || self.spacings.get(&worker).is_some_and(|(_, next_at)| now < *next_at)
    }

    /// Runs a job. Its result waits until the bytes that it has synced are transferred, after those of earlier jobs.
    fn run_job(&mut self, now: Millis, worker: Worker, job: Job<Volume>, has_overlap: bool) {
        let before_us: Vec<u64> = self.volumes.iter().map(|(volume, _)| volume.transfer_us()).collect();
        let result = job.run();
        let (spacing, next_at) = self.spacings.entry(worker).or_default();
        let interval_us = spacing.interval_us(result.round_size(), has_overlap, &self.tuning);
        *next_at = if interval_us > 0 { now + interval_us.div_ceil(1_000) as Millis } else { Millis::MIN };

        let mut done_at = now;
        for ((volume, idle_at_us), before_us) in self.volumes.iter_mut().zip(before_us) {
            let transfer_us = volume.transfer_us() - before_us;
            if transfer_us > 0 {
                *idle_at_us = (*idle_at_us).max(now as u64 * 1_000) + transfer_us;
                done_at = done_at.max((*idle_at_us / 1_000) as Millis);
            }
        }

        if done_at == now {
            self.finished.push(result);
        } else {
            self.blocked.insert(worker, (done_at, result));
            self.delayed.push((done_at, StorageEvent::Transferred(worker)));
        }
    }

    /// Changes the bandwidth of the only volume, also for the rest of the transfers that have begun.
    pub fn set_bandwidth(&mut self, now: Millis, bytes_per_ms: u64) {
        let [(volume, idle_at_us)] = self.volumes.as_mut_slice() else { panic!("the host has several volumes") };
        let former = volume.replace_bandwidth(bytes_per_ms);
        let moved = |end: u64, now: u64| now + end.saturating_sub(now) * former / bytes_per_ms;

        *idle_at_us = moved(*idle_at_us, now as u64 * 1_000);
        for (worker, (done_at, _)) in &mut self.blocked {
            *done_at = moved(*done_at as u64, now as u64) as Millis;
            self.delayed.push((*done_at, StorageEvent::Transferred(*worker)));
        }
    }

    pub fn set_ready(&mut self, is_ready: bool) {
        if is_ready && !std::mem::replace(&mut self.is_ready, true) {
            self.manager.metadata_caught_up();
        }
    }

    /// A clean shutdown.
    pub fn close(mut self, now: Millis, node: &Engine) -> Result<(), String> {
        self.manager.set_broker_epoch(node.status().broker_epoch());
        self.manager.set_lost_usage(node.status().has_unrecorded_usage());
        if !self.manager.may_close_cleanly(node.status().logs_loaded()) {
            return Ok(());
        }
        self.end_pass(now);
        let jobs = self.queues.into_values().flatten().chain(self.manager.output().jobs.drain(..));
        jobs.filter(|job| job.worker().blocks_shutdown()).for_each(|job| drop(job.run()));
        self.manager.close()
    }

    /// The bytes of a range that was located in this pass. A failed read is reported to the manager, as in the daemon.
    /// Bytes from memory must be those of the file, unless a fault may have changed that.
    pub fn read(&mut self, range: &FileRange, may_be_damaged: bool) -> Result<Vec<u8>, String> {
        let loaded = self.manager.take_loaded(range);
        if let Some(bytes) = loaded.as_ref().filter(|_| may_be_damaged) {
            return Ok(bytes.clone());
        }
        let file = self.manager.file_of(range)?;
        let mut bytes = vec![0; range.len as usize];
        match file.read_at(&mut bytes, range.position) {
            Ok(read) if read < bytes.len() => return Err("a range beyond the end of its file".to_owned()),
            Ok(_) => {}
            Err(error) => {
                let dir = self.manager.logs_from(range.log).next().map_or(0, |(_, dir, _)| dir);
                self.manager.read_failed(&path_of(dir), &error);
                return Err(error.what);
            }
        }
        let is_same = loaded.is_none_or(|loaded| loaded == bytes);
        if is_same { Ok(bytes) } else { Err("the loaded bytes differ from the file".to_owned()) }
    }

    /// An AlterReplicaLogDirs request that moves a random replica to a random directory.
    pub fn move_request(&self, rng: &mut Rng) -> Option<Vec<u8>> {
        let logs = self.manager.logs().filter(|(id, ..)| *id != META_LOG);
        let names: Vec<&LogName> = logs.map(|(_, _, log)| log.name()).collect();
        let dirs = self.manager.dir_states().count();
        if names.is_empty() || dirs < 2 {
            return None;
        }
        let name = names[rng.below(names.len() as i64) as usize];
        let topics =
            vec![AlterReplicaLogDirTopic { name: name.topic.as_str().into(), partitions: vec![name.partition] }];
        let path = path_of(rng.below(dirs as i64) as usize).display().to_string();
        Some(frame(1, &AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path: path.into(), topics }] }))
    }

    pub fn partition_id(&self, log: LogId) -> Option<PartitionId> {
        self.names.get(&log).map(|name| (name.topic_id, name.partition))
    }

    /// The start and end offsets of a partition's open log.
    pub fn offsets(&self, partition: PartitionId) -> Option<Range<Offset>> {
        let mut logs = self.manager.logs().map(|(_, _, log)| log);
        logs.find(|log| (log.name().topic_id, log.name().partition) == partition).map(|log| log.start()..log.end())
    }

    /// The open partition logs in a directory.
    pub fn partitions_in(&self, dir: usize) -> impl Iterator<Item = LogId> {
        self.manager.logs().filter(move |(log, other, _)| *other == dir && *log != META_LOG).map(|(log, ..)| log)
    }

    pub fn content(&mut self, id: LogId) -> Option<Content> {
        let log = self.manager.log_mut(id)?;
        let is_intact = |bytes: &Vec<u8>| batches(bytes).all(|batch| batch.and_then(|(_, batch)| check(batch)).is_ok());
        let bytes = log.segments.read_all().ok().filter(is_intact);
        let name = log.name().clone();
        let start = log.start();
        let end = log.end();
        let is_damaged = bytes.is_none();
        Some(Content { name, start, end, bytes: bytes.unwrap_or_default(), is_damaged })
    }

    /// The contents of every open partition log.
    pub fn contents(&mut self) -> Vec<Content> {
        let ids: Vec<LogId> = self.manager.logs().map(|(id, ..)| id).filter(|id| *id != META_LOG).collect();
        ids.into_iter().filter_map(|id| self.content(id)).collect()
    }
}
