//! One broker with its real storage code on a disk in memory, driven as kqd drives it on a machine with cores to spare.

use crate::allocations;
use crate::config::{node_config, parse_settings};
use kq::engine::{Engine, Machine, assemble};
use kq_base::event::Peer;
use kq_base::types::{ConnId, Millis, NodeId, Uuid};
use kq_base::wire::Chunk;
use kq_log::DiskFile;
use kq_log::checkpoint::MetaProperties;
use kq_log::memory::{MemoryDisk, MemoryFile};
use kq_step::{Effect, Input};
use kq_storage::{Job, JobResult, LogDir, Pass, StorageManager, Worker};
use std::path::PathBuf;

const CLUSTER_ID: Uuid = Uuid([7; 16]);

/// What a node sends.
pub enum Output {
    Request { node: NodeId, channel: kq_step::Channel, frame: Vec<u8> },
    Response { conn: ConnId, slot: u64, frame: Vec<u8> },
    Address { node: NodeId, channel: kq_step::Channel, port: u16 },
    Close { conn: ConnId, reason: String },
}

pub struct Node {
    pub engine: Engine,
    storage: StorageManager<MemoryDisk>,
    pub disk: MemoryDisk,
    /// While this is set, no round of group commit begins.
    pub is_flusher_paused: bool,
    /// The flusher's next round, and the result of the one that is running.
    flushes: Option<Job<MemoryDisk>>,
    flushing: Option<JobResult<MemoryDisk>>,
    jobs: Vec<Job<MemoryDisk>>,
    /// The requests that the engine has put back.
    deferred: Vec<(ConnId, u64, Peer, Vec<u8>)>,
    is_ready: bool,
    pub outputs: Vec<Output>,
    pub job_count: u64,
    pub allocations: u64,
}

impl Node {
    pub fn new(id: NodeId, properties: &str) -> Node {
        let settings = parse_settings(&format!(
            "node.id={id}\nlog.dirs=/data\nlog.dir.reserve.bytes=16384\n\
             log.write.ahead.max.bytes=16777216\n{properties}"
        ));
        let directory_id = Uuid([id as u8; 16]);
        let mut config = node_config(&settings, CLUSTER_ID, [id as u64, 1]);
        config.log_dirs.ids = vec![directory_id];

        let disk = MemoryDisk::new();
        let path = PathBuf::from("/data");
        let meta = MetaProperties { cluster_id: CLUSTER_ID.to_text(), node_id: id, directory_id };
        let dirs = vec![LogDir::load(path.clone(), disk.clone(), Some(meta)).expect("an empty directory")];
        let machine = Machine { dirs, unusable_dirs: Vec::new(), real_paths: vec![path], has_spare_cores: true };
        let (engine, storage) = assemble(config, machine);
        Node {
            engine,
            storage,
            disk,
            is_flusher_paused: false,
            flushes: None,
            flushing: None,
            jobs: Vec::new(),
            deferred: Vec::new(),
            is_ready: false,
            outputs: Vec::new(),
            job_count: 0,
            allocations: 0,
        }
    }

    pub fn disk_calls(&self) -> u64 {
        self.disk.changes() + self.disk.reads()
    }

    /// One pass of the event loop. A job takes one pass, and a round of group commit takes two.
    pub fn pass(&mut self, now: Millis, inputs: Vec<Input<'_>>) {
        let mut count = 0;
        allocations::count(&mut count, || {
            self.complete_jobs(now);
            if self.storage.deadline().is_some_and(|at| at <= now) {
                self.storage.tick(now);
            }
            self.perform(now, Vec::new());

            let mut effects = Vec::new();
            for input in inputs {
                self.engine.step(now, input, &mut effects);
            }
            if self.engine.deadline().is_some_and(|at| at <= now) {
                self.engine.step(now, Input::Tick, &mut effects);
            }
            self.perform(now, effects);

            for (conn, slot, peer, bytes) in std::mem::take(&mut self.deferred) {
                let mut effects = Vec::new();
                self.engine.step(
                    now,
                    Input::Frame { conn, slot, peer: &peer, bytes: &bytes, summary: None },
                    &mut effects,
                );
                self.perform(now, effects);
            }
        });
        self.allocations += count;
    }

    fn complete_jobs(&mut self, now: Millis) {
        self.storage.set_record_clock(now);
        if self.engine.status().is_ready() && !std::mem::replace(&mut self.is_ready, true) {
            self.storage.metadata_caught_up();
        }
        for job in self.jobs.drain(..) {
            self.storage.complete(now, job.run());
        }
        match self.flushing.take() {
            Some(result) => self.storage.complete(now, result),
            None if self.is_flusher_paused => {}
            None => self.flushing = self.flushes.take().map(Job::run),
        }
    }

    fn perform<'a>(&mut self, now: Millis, mut effects: Vec<Effect<'a>>) {
        let mut pass = Pass::default();
        loop {
            for effect in effects.drain(..) {
                if let Some(effect) = self.storage.submit(now, effect, &mut pass) {
                    self.send(effect);
                }
            }
            self.storage.end_pass(now, &mut pass);
            let output = self.storage.output();
            output.log_events.clear();
            for job in output.jobs.drain(..) {
                self.job_count += 1;
                if job.as_write().is_none() && matches!(job.worker(), Worker::Flusher(_)) {
                    self.flushes = self.flushes.take().into_iter().chain([job]).reduce(Job::merge);
                } else {
                    self.jobs.push(job);
                }
            }
            self.engine.step_all(now, &mut output.inputs.drain(..).map(|input| input as Input<'a>), &mut effects);
            if effects.is_empty() {
                return self.storage.drop_loaded();
            }
        }
    }

    fn send(&mut self, effect: Effect<'_>) {
        let output = match effect {
            Effect::Send { node, channel, frame } => Output::Request { node, channel, frame },
            Effect::Peer { node, channel, address: Some((_, port)) } => Output::Address { node, channel, port },
            Effect::Reply { conn, slot, chunks, .. } => Output::Response { conn, slot, frame: self.join(chunks) },
            Effect::Redispatch { conn, slot, peer, bytes } => return self.deferred.push((conn, slot, peer, bytes)),
            Effect::Close { conn, reason, .. } => Output::Close { conn, reason },
            Effect::Fatal { .. } => panic!("unexpected: {effect:?}"),
            _ => return,
        };
        self.outputs.push(output);
    }

    /// Puts a response together. A range that is not in memory takes a disk call, as `sendfile` does.
    fn join(&mut self, chunks: Vec<Chunk>) -> Vec<u8> {
        let bytes_of = |chunk| match chunk {
            Chunk::Bytes(bytes) => bytes,
            Chunk::Range(range) => self.storage.take_loaded(&range).unwrap_or_else(|| {
                let file: MemoryFile = self.storage.file_of(&range).expect("a located range");
                let mut bytes = vec![0; range.len as usize];
                assert_eq!(file.read_at(&mut bytes, range.position), Ok(bytes.len()));
                bytes
            }),
        };
        let mut parts: Vec<Vec<u8>> = chunks.into_iter().map(bytes_of).collect();
        if parts.len() == 1 { parts.remove(0) } else { parts.concat() }
    }
}
