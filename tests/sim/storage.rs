//! Drives the production [`StorageManager`] on in-memory disks. Each job runs after a seeded delay, and its result arrives
//! after another, so a crash can fall between any two jobs or between a job and its completion. With
//! most seeds, writes are jobs too, and those of different logs run and complete in any order.

use crate::oracle::PartitionId;
use crate::rng::Rng;
use kq::api::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest};
use kq::config::BrokerSettings;
use kq::engine::{Effect, Input};
use kq::event::{LogName, QueryResult, StorageError, StorageQuery};
use kq::log::memory::MemoryDisk;
use kq::log::{DiskFile, DiskResult, LogConfig};
use kq::share::SHARE_STATE_TOPIC;
use kq::storage::{Job, JobResult, LogDir, Pass, StorageManager, Worker};
use kq::types::{Epoch, FileRange, LogId, META_LOG, Millis, Offset};
use kq::wire::header::RequestHeader;
use kq::wire::{Message, Writer};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// The dead-letter topic of the share group simulation.
pub const DEAD_LETTER_TOPIC: &str = "dlq.workers";

/// The longest delay of a write. Most have 1 ms at most.
const WRITE_STALL_MS: Millis = 25;
/// The recorded seeds of regressions and flaws that were found without writers and a write-ahead log.
const INLINE_SEEDS: [u64; 30] = [
    0, 1, 2, 9, 17, 21, 23, 25, 33, 107, 112, 298, 326, 394, 485, 1_322, 1_467, 3_328, 4_291, 4_370, 4_750, 5_958,
    6_319, 6_674, 7_316, 7_995, 9_452, 35_619, 62_192, 77_346,
];

/// What the storage of every node has in common throughout a run.
pub struct Shape {
    rng: Rng,
    uses_writers: bool,
    write_ahead_bytes: u64,
    pub heals: bool,
    /// No log gets a small `retention.bytes`.
    pub keeps_records: bool,
}

impl Shape {
    /// Three quarters of the seeds use writers, and four fifths a write-ahead log. That takes no number from `rng`.
    pub fn new(seed: u64, rng: &mut Rng) -> Shape {
        let uses_writers = !INLINE_SEEDS.contains(&seed) && !Rng::new(!seed).one_in(4);
        let kib = if INLINE_SEEDS.contains(&seed) { 0 } else { [0, 32, 128, 256, 512][(seed % 5) as usize] };
        Shape {
            rng: Rng::new(rng.bits()),
            write_ahead_bytes: kib << 10,
            uses_writers,
            keeps_records: false,
            heals: false,
        }
    }

    /// Directories are watched and scrubbed, as in kqd.
    pub fn heal(&mut self) {
        (self.heals, self.uses_writers) = (true, true);
    }
}

pub enum StorageEvent {
    /// A worker takes its next job.
    Run(Worker),
    Write(Box<Job<MemoryDisk>>),
    Complete(Box<JobResult<MemoryDisk>>),
    Tick,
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
    pub bytes: Vec<u8>,
}

/// The storage of one run of a node.
pub struct Storage {
    manager: StorageManager<MemoryDisk>,
    pass: Pass<'static>,
    queues: BTreeMap<Worker, VecDeque<Job<MemoryDisk>>>,
    finished: Vec<JobResult<MemoryDisk>>,
    finished_writes: Vec<JobResult<MemoryDisk>>,
    completed_at: Millis,
    tick_at: Option<Millis>,
    names: BTreeMap<LogId, LogName>,
    is_ready: bool,
    retention_bytes: i64,
    segment_bytes: u32,
    index_interval_bytes: u32,
    /// The number of content reads that are to fail.
    pub unreadable: u32,
    /// Appends whose result is not known yet.
    appending: Vec<(LogId, Written)>,
    /// Successful appends, if the world compares them between nodes.
    pub written: Option<Vec<Written>>,
}

fn path_of(dir: usize) -> PathBuf {
    format!("/disk{dir}").into()
}

impl Storage {
    /// Loads what an earlier run left on `disks`.
    pub fn open(
        disks: &[MemoryDisk],
        settings: &BrokerSettings,
        checkpoint_ms: Millis,
        shape: &Shape,
    ) -> DiskResult<Storage> {
        let dirs = disks.iter().enumerate().map(|(dir, disk)| LogDir::load(path_of(dir), disk.clone(), None));
        let mut manager = StorageManager::new(dirs.collect::<DiskResult<_>>()?, Vec::new(), Vec::new(), settings);
        manager.set_checkpoint_delay(checkpoint_ms);
        manager.limit_write_ahead_log(shape.write_ahead_bytes);
        if shape.heals {
            manager.watch_dirs();
            manager.use_scrubber(shape.rng.clone().bits());
        }
        if shape.uses_writers {
            manager.use_writers();
        }
        let (keeps_records, mut shape) = (shape.keeps_records, shape.rng.clone());
        Ok(Storage {
            manager,
            pass: Pass::default(),
            queues: BTreeMap::new(),
            finished: Vec::new(),
            finished_writes: Vec::new(),
            completed_at: 0,
            tick_at: None,
            names: BTreeMap::new(),
            is_ready: false,
            retention_bytes: if shape.one_in(3) && !keeps_records { 4000 + shape.below(8000) } else { -1 },
            segment_bytes: 600 + shape.below(4000) as u32,
            index_interval_bytes: 1 + shape.below(500) as u32,
            unreadable: 0,
            appending: Vec::new(),
            written: None,
        })
    }

    /// Scales a log's settings down, so that segments roll and expire within a short run.
    fn shrink(&self, log: LogId, config: &LogConfig) -> Arc<LogConfig> {
        // The share coordinator prunes its own topic, and the final checks need every dead letter.
        let is_kept = |name: &LogName| [SHARE_STATE_TOPIC, DEAD_LETTER_TOPIC].contains(&name.topic.as_str());
        let expires = config.delete && !self.names.get(&log).is_some_and(is_kept);
        Arc::new(LogConfig {
            segment_bytes: self.segment_bytes,
            index_interval_bytes: self.index_interval_bytes,
            retention_bytes: if expires { self.retention_bytes } else { -1 },
            file_delete_delay_ms: 20,
            ..config.clone()
        })
    }

    /// Carries out a storage effect, and returns any other. Appends and syncs wait for [`Storage::end_pass`].
    pub fn submit<'a>(&mut self, now: Millis, mut effect: Effect<'a>) -> Option<Effect<'a>> {
        match &mut effect {
            Effect::Open { log, name, config, .. } => {
                self.names.insert(*log, name.clone());
                *config = self.shrink(*log, config);
            }
            Effect::Configure { log, config, .. } => *config = self.shrink(*log, config),
            Effect::Append { log, base_offset, epoch, batch, .. } if self.written.is_some() => {
                let name = self.names[log].clone();
                self.appending
                    .push((*log, Written { name, base_offset: *base_offset, epoch: *epoch, bytes: batch.to_vec() }));
            }
            Effect::Ask { token, question: StorageQuery::Content(_) } if self.unreadable > 0 => {
                self.unreadable -= 1;
                let answer = QueryResult::Content(Err(StorageError::new("injected read error")));
                self.manager.output().inputs.push(Input::Answer { token: *token, answer });
                return None;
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

    /// Takes the inputs for the node. As in the daemon, they must be delivered before time passes.
    pub fn take_inputs(&mut self) -> Vec<Input<'static>> {
        let inputs = std::mem::take(&mut self.manager.output().inputs);
        for input in &inputs {
            if let (Input::Appended { log, result, .. }, Some(written)) = (input, &mut self.written) {
                let end = result.as_ref().map_or(Offset::MAX, |appended| appended.end);
                let done = self.appending.extract_if(.., |(other, batch)| other == log && batch.base_offset < end);
                written.extend(done.map(|(_, batch)| batch).filter(|_| result.is_ok()));
            }
        }
        if inputs.is_empty() {
            self.manager.drop_loaded();
        }
        inputs
    }

    pub fn take_log_events(&mut self) -> impl Iterator<Item = String> {
        self.manager.output().log_events.drain(..).map(|(level, message)| format!("{level:?}: {message}"))
    }

    /// Returns the new events with their times. `now` is the world's time; the node's clock is `skew_ms` ahead.
    pub fn schedule(&mut self, now: Millis, skew_ms: Millis, rng: &mut Rng) -> Vec<(Millis, StorageEvent)> {
        let mut events = Vec::new();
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
            events.push((at, StorageEvent::Tick));
        }
        events
    }

    pub fn handle(&mut self, now: Millis, event: StorageEvent, rng: &mut Rng) {
        match event {
            StorageEvent::Run(worker) => {
                let queue = self.queues.get_mut(&worker).expect("a queue");
                let job = match worker {
                    Worker::Flusher(_) => queue.drain(..).reduce(Job::merge),
                    Worker::Mover(_) | Worker::Cleaner => queue.pop_front(),
                    // These have several threads, so any queued job may be the next to finish.
                    _ => queue.remove(rng.below(queue.len() as i64) as usize),
                };
                self.finished.push(job.expect("a job").run());
            }
            StorageEvent::Write(job) => self.finished_writes.push(job.run()),
            StorageEvent::Complete(result) => self.manager.complete(now, *result),
            StorageEvent::Tick => {
                self.tick_at = None;
                self.manager.tick(now);
            }
        }
    }

    pub fn set_ready(&mut self, is_ready: bool) {
        if is_ready && !std::mem::replace(&mut self.is_ready, true) {
            self.manager.metadata_caught_up();
        }
    }

    /// A clean shutdown.
    pub fn close(mut self, now: Millis, logs_loaded: bool) -> Result<(), String> {
        if !self.manager.may_close_cleanly(logs_loaded) {
            return Ok(());
        }
        self.end_pass(now);
        let jobs = self.queues.into_values().flatten().chain(self.manager.output().jobs.drain(..));
        jobs.filter(|job| job.worker().blocks_shutdown()).for_each(|job| drop(job.run()));
        self.manager.close()
    }

    /// The bytes of a range that was located in this pass.
    pub fn read(&mut self, range: &FileRange) -> Vec<u8> {
        let file = self.manager.file_of(range).expect("a located range can be read");
        let mut bytes = vec![0; range.len as usize];
        let read = file.read_at(&mut bytes, range.position).expect("the disk works");
        assert_eq!(read, bytes.len(), "a range beyond the end of its file");
        assert!(
            self.manager.take_loaded(range).is_none_or(|loaded| loaded == bytes),
            "loaded bytes differ from the file"
        );
        bytes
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
        let request = AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path: path.into(), topics }] };
        let api_key = AlterReplicaLogDirsRequest::KEY;
        let mut writer = Writer::new();
        RequestHeader { api_key, api_version: 1, correlation_id: 0, client_id: None }.encode(&mut writer, false);
        request.write(&mut writer, 1);
        Some(writer.into_bytes())
    }

    pub fn has_offline_dir(&self) -> bool {
        self.manager.dir_states().any(|(_, online)| !online)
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

    /// The contents of every open log.
    pub fn contents(&mut self) -> DiskResult<Vec<Content>> {
        let ids: Vec<LogId> = self.manager.logs().map(|(id, ..)| id).collect();
        let read = |id| {
            let log = self.manager.log_mut(id).expect("an open log");
            Ok(Content { name: log.name().clone(), start: log.start(), end: log.end(), bytes: log.read_all()? })
        };
        ids.into_iter().map(read).collect()
    }
}
