//! Executes the core's effects. Responses go to their connections' slots, and appends are coalesced into one write per
//! log. Immediate storage results are fed back to the core until it emits no more effects.

use crate::disk::RealFile;
use crate::helpers::Helpers;
use crate::http::Page;
use crate::links::Links;
use crate::mailbox::Mailbox;
use crate::metrics::{Metrics, Moment};
use crate::note::Notes;
use crate::outbound::{FilePart, Part};
use crate::pages;
use crate::peers::Peers;
use crate::probes;
use crate::store::{Done, PendingAppend, Store};
use crate::timers::{Timer, Timers};
use crate::zookeeper::ZooKeeper;
use kq::config::BrokerSettings;
use kq::event::{Answer, Effect, Input, Question, Read, StorageFault};
use kq::log::DiskFile;
use kq::node::Node;
use kq::record::RecordError;
use kq::record::inspect::Inspection;
use kq::types::{ConnId, FileRange, LogId, Millis};
use kq::wire::Chunk;
use std::sync::Arc;
use std::time::Instant;

/// File ranges smaller than this are copied into the response. Larger ones use sendfile.
const SENDFILE_BYTES_MIN: u32 = 64 * 1024;
/// Approximate limit on copied bytes in one connection's responses, because the client may be slow to read them.
const COPIED_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of concurrent hostname lookups.
const RESOLVERS: usize = 2;
/// Maximum number of requests being decompressed at once. Each may use memory of twice the maximum batch size.
const INSPECTORS: usize = 2;
/// Delay between a sync and the recovery point checkpoint.
const CHECKPOINT_MS: i64 = 60_000;

/// All state outside the core that an effect can act on.
pub struct Shell {
    /// Accepted connections.
    pub links: Links,
    /// Outgoing connections to other nodes.
    pub peers: Peers,
    /// The ZooKeeper client, if metadata is stored there.
    pub zookeeper: Option<ZooKeeper>,
    pub store: Store,
    /// Completions from worker threads.
    pub mailbox: Mailbox<Done>,
    /// The current broker settings.
    pub settings: Arc<BrokerSettings>,
    pub timers: Timers,
    pub metrics: Metrics,
    /// The logger for `server.log`.
    pub notes: Notes,
    /// The time at the start of this pass.
    pub now: Millis,
    /// Microseconds since startup.
    pub now_us: u64,
    /// The node accepts clients.
    pub ready: bool,
    /// The core has stopped and answered all pending requests.
    pub stopped: bool,
    /// A fatal error that ends the event loop.
    pub fatal: Option<String>,
    /// Accepting connections is temporarily paused.
    pub accept_paused: bool,
    /// Threads for blocking disk reads.
    pub readers: Helpers,
    /// Threads for blocking hostname lookups.
    pub resolvers: Helpers,
    inspectors: Helpers,
    started: Instant,
    started_seconds: f64,
    checkpoint_due: bool,
    /// The earliest pending timer for [`EffectExecutor::sweep`].
    sweep_at: Option<Millis>,
}

impl Shell {
    pub fn new(mut store: Store, mailbox: Mailbox<Done>, settings: Arc<BrokerSettings>, notes: Notes) -> Shell {
        store.configure(&settings);
        store.is_alone = !settings.cluster.is_cluster();
        let readers = Helpers::new("kqd-read", usize::try_from(settings.num_io_threads).unwrap_or(1));
        Shell {
            links: Links::default(),
            peers: Peers::default(),
            zookeeper: settings.cluster.zookeeper.clone().map(|at| ZooKeeper::new(at, mailbox.clone())),
            store,
            mailbox,
            settings,
            timers: Timers::default(),
            metrics: Metrics::default(),
            notes,
            now: 0,
            now_us: 0,
            ready: false,
            stopped: false,
            fatal: None,
            accept_paused: false,
            readers,
            resolvers: Helpers::new("kqd-names", RESOLVERS),
            inspectors: Helpers::new("kqd-inspect", INSPECTORS),
            started: Instant::now(),
            started_seconds: crate::clock::wall_us() as f64 / 1e6,
            checkpoint_due: false,
            sweep_at: None,
        }
    }

    /// Updates the time at the start of a pass.
    pub fn new_pass(&mut self, now: Millis) {
        self.now = now;
        self.stamp();
    }

    /// Executes effects, including those that the core emits in response to immediate results.
    pub fn perform<'a>(&mut self, node: &mut Node, mut effects: Vec<Effect<'a>>) {
        let mut appends: Vec<PendingAppend<'a>> = Vec::new();
        let mut syncs: Vec<(LogId, u32)> = Vec::new();
        let mut inputs: Vec<Input<'a>> = Vec::new();
        let mut again = Vec::new();
        while !effects.is_empty() {
            self.stamp();
            for effect in effects.drain(..) {
                match effect {
                    Effect::Reply { conn, slot, chunks, throttle_ms } => self.reply(conn, slot, chunks, throttle_ms),
                    Effect::Append { log, generation, base_offset, epoch, batch } => {
                        appends.push(PendingAppend { log, generation, base_offset, epoch, batch });
                    }
                    Effect::Sync { log, generation } => syncs.push((log, generation)),
                    Effect::Ask { token, question: Question::Content(read) } => {
                        self.read_content(token, &read, &mut inputs);
                    }
                    Effect::Ask { token, question: Question::Inspect(inspection) } => self.inspect(token, inspection),
                    Effect::Ask { token, question } => {
                        let answer = self.store.answer(question, &mut inputs);
                        inputs.push(Input::Answer { token, answer });
                    }
                    Effect::Close { conn, reason } => {
                        self.metrics.protocol_errors += 1;
                        self.notes.warn(&format!("closed a connection: {reason}"));
                        self.links.close(conn);
                    }
                    Effect::Again { conn, slot, peer, bytes } => again.push((conn, slot, peer, bytes)),
                    Effect::Note { level, message } => self.notes.write(level, &message),
                    Effect::Peer { node, lane, address } => self.peers.direct(self.now, node, lane, address),
                    Effect::Send { node, lane, frame } => self.peers.send(self.now, node, lane, frame),
                    Effect::Ensemble(ask) => {
                        if let Some(Err(why)) = self.zookeeper.as_mut().map(|zookeeper| zookeeper.ask(ask)) {
                            self.fatal = Some(why);
                        }
                    }
                    Effect::Settings { settings } => {
                        self.store.configure(&settings);
                        self.readers.limit(usize::try_from(settings.num_io_threads).unwrap_or(1));
                        self.settings = settings;
                    }
                    Effect::Stopped => self.stopped = true,
                    Effect::Fatal { reason } => self.fatal = Some(reason),
                    on_log => {
                        self.append(&mut appends, &mut inputs);
                        self.store.perform(self.now, on_log, &mut inputs);
                    }
                }
            }
            self.append(&mut appends, &mut inputs);
            for (log, generation) in syncs.drain(..) {
                self.store.sync(log, generation, &mut inputs);
            }
            self.store.hand_over();
            for input in inputs.drain(..) {
                node.step(self.now, input, &mut effects);
            }
        }
        self.store.drop_loaded();
        self.note_from_store();
        for (conn, slot, peer, bytes) in again {
            let mut effects = Vec::new();
            node.step(self.now, Input::Frame { conn, slot, peer: &peer, bytes: &bytes }, &mut effects);
            self.perform(node, effects);
        }
    }

    /// Handles a completion from a worker thread.
    pub fn take_done(&mut self, done: Done, inputs: &mut Vec<Input<'_>>) {
        let done = match done {
            Done::Answer { token, answer } => return inputs.push(Input::Answer { token, answer }),
            Done::Resolved { node, lane, host, found } => return self.peers.resolved(node, lane, &host, found),
            Done::Ensemble(heard) => return inputs.push(Input::Ensemble(heard)),
            Done::Note { level, message } => return self.notes.write(level, &message),
            done => done,
        };
        if let Done::Warmed { conn, failure, .. } = &done {
            if let Some(link) = self.links.get(*conn) {
                link.cold = false;
                match failure {
                    Some(_) => link.out.give_up(),
                    None => link.out.warmed(),
                }
            }
            match failure {
                Some(error) => {
                    self.notes.error(&format!("closed a connection: {error}"));
                    self.links.close(*conn);
                }
                None => self.links.touch(*conn),
            }
        }
        if let Some(round) = self.store.done(self.now, done, inputs) {
            self.metrics.synced(round.dir, round.us);
        }
        self.store.hand_over();
    }

    /// Writes the store's log messages and schedules its timers.
    pub fn note_from_store(&mut self) {
        for (level, message) in self.store.take_notes() {
            self.notes.write(level, &message);
        }
        if let Some(at) = self.store.take_sweep_at()
            && self.sweep_at.is_none_or(|earliest| at < earliest)
        {
            self.sweep_at = Some(at);
            self.timers.add(at, Timer::Chores);
        }
        if self.store.wants_checkpoint() && !self.checkpoint_due {
            self.checkpoint_due = true;
            self.timers.add(self.now + CHECKPOINT_MS, Timer::Checkpoint);
        }
        if self.store.is_lost() && self.fatal.is_none() {
            self.fatal = Some("all log directories are offline".into());
        }
    }

    /// Checkpoints the recovery points.
    pub fn checkpoint(&mut self) {
        self.checkpoint_due = false;
        self.store.checkpoint();
    }

    /// Removes the files of deleted segments.
    pub fn sweep(&mut self, inputs: &mut Vec<Input<'_>>) {
        self.sweep_at = None;
        self.store.sweep(self.now, inputs);
        self.store.hand_over();
        self.note_from_store();
    }

    /// Stops accepting connections for `ms` milliseconds and logs `why`.
    pub fn pause_accepting(&mut self, ms: i64, why: &str) {
        if !self.accept_paused {
            self.accept_paused = true;
            self.timers.add(self.now + ms, Timer::Accept);
            self.notes.warn(why);
        }
    }

    /// Loads a file range into the page cache on a reader thread.
    pub fn warm(&mut self, conn: ConnId, file: RealFile, position: u64, length: u64) {
        let mailbox = self.mailbox.clone();
        self.readers.run(move || {
            let mut buffer = vec![0; 256 * 1024];
            let (mut at, end) = (position, position + length);
            let mut failure = None;
            while at < end {
                let wanted = usize::try_from(end - at).unwrap_or(buffer.len()).min(buffer.len());
                match file.read_at(&mut buffer[..wanted], at) {
                    Ok(0) => break,
                    Ok(n) => at += n as u64,
                    Err(error) => {
                        failure = Some(error);
                        break;
                    }
                }
            }
            mailbox.post(Done::Warmed { conn, path: file.path().to_owned(), failure });
        });
    }

    /// Validates and, if needed, recompresses produced batches on a worker thread.
    fn inspect(&self, token: u64, inspection: Inspection) {
        let mailbox = self.mailbox.clone();
        self.inspectors.run(move || {
            // Respond even if a codec panics, because the connection and a clean shutdown both wait for this request.
            let failed = vec![Err(RecordError::BadHeader("the compression codec panicked").into()); inspection.0.len()];
            let findings = std::panic::catch_unwind(|| inspection.run()).unwrap_or(failed);
            mailbox.post(Done::Answer { token, answer: Answer::Inspected(findings) });
        });
    }

    /// Reads part of a log for the core on a reader thread.
    fn read_content(&mut self, token: u64, read: &Read, inputs: &mut Vec<Input<'_>>) {
        let file = match self.store.find(read, inputs) {
            Ok(Some(range)) => self.store.file_of(&range).map(|file| (file, range)).map_err(StorageFault::new),
            Ok(None) => return inputs.push(Input::Answer { token, answer: Answer::Content(Ok(Vec::new())) }),
            Err(fault) => Err(fault),
        };
        match file {
            Ok((file, range)) => {
                let mailbox = self.mailbox.clone();
                self.readers.run(move || {
                    let mut bytes = vec![0; range.len as usize];
                    let result = match file.read_at(&mut bytes, range.position) {
                        Ok(n) if n == bytes.len() => Ok(bytes),
                        Ok(n) => Err(StorageFault::new(format!("short read: got {n} of {} bytes", bytes.len()))),
                        Err(error) => Err(StorageFault::new(error.what)),
                    };
                    mailbox.post(Done::Answer { token, answer: Answer::Content(result) });
                });
            }
            Err(fault) => inputs.push(Input::Answer { token, answer: Answer::Content(Err(fault)) }),
        }
    }

    /// Builds the response for an HTTP endpoint.
    pub fn page(&self, page: Page, node: &Node) -> pages::Answer {
        match page {
            Page::Health => ("200 OK", "text/plain", "alive\n".into()),
            Page::Ready if self.ready && !self.stopped => ("200 OK", "text/plain", "ready\n".into()),
            Page::Ready => ("503 Service Unavailable", "text/plain", "opening the logs, or stopping\n".into()),
            Page::PreRestart => probes::pre_restart(&node.before_restart()),
            Page::PostRestart => probes::post_restart(&node.after_restart()),
            Page::Metrics => {
                let moment = Moment {
                    connections: self.links.len(),
                    peers: self.peers.open(),
                    parked: node.parked(),
                    unclean_elections: node.unclean_elections(),
                    started_seconds: self.started_seconds,
                    logs: self.store.figures(),
                    dirs: self.store.dir_states(),
                };
                ("200 OK", "text/plain; version=0.0.4", self.metrics.render(&moment))
            }
        }
    }

    fn stamp(&mut self) {
        self.now_us = self.started.elapsed().as_micros() as u64;
    }

    /// Writes the pending batches with one write per log.
    fn append<'a>(&mut self, appends: &mut Vec<PendingAppend<'a>>, inputs: &mut Vec<Input<'a>>) {
        if appends.is_empty() {
            return;
        }
        // The sort is stable, so the batches of one log stay in order.
        appends.sort_by_key(|append| append.log);
        for batches in appends.chunk_by(|a, b| a.log == b.log && a.generation == b.generation) {
            self.store.append(self.now, batches, inputs);
            self.metrics.append_writes += 1;
            self.metrics.batches_appended += batches.len() as u64;
        }
        appends.clear();
        self.stamp();
    }

    fn reply(&mut self, conn: ConnId, slot: u64, chunks: Vec<Chunk>, throttle_ms: u32) {
        let mut parts = Vec::with_capacity(chunks.len());
        // Stop copying file data into memory for a client that is not reading its responses.
        let mut copied = self.links.get(conn).map_or(0, |link| link.out.unsent_bytes());
        for chunk in chunks {
            match chunk {
                Chunk::Bytes(bytes) => parts.push(Part::Bytes(bytes)),
                Chunk::Range(range) => match self.file_part(&range, copied < COPIED_BYTES_MAX) {
                    Ok(part) => {
                        copied += part.memory_bytes();
                        parts.push(part);
                    }
                    Err(why) => {
                        self.notes.error(&format!("closed a connection: cannot build a fetch response: {why}"));
                        self.links.close(conn);
                        return;
                    }
                },
            }
        }
        let Some(link) = self.links.get(conn) else { return };
        if let Some(slot) = link.out.fill(slot, parts, throttle_ms) {
            let (key, since) = (slot.api_key, slot.since_us);
            self.metrics.answered(key, self.now_us.saturating_sub(since));
        }
        self.links.touch(conn);
    }

    fn file_part(&mut self, range: &FileRange, may_copy: bool) -> Result<Part, String> {
        if let Some(bytes) = self.store.take_loaded(range) {
            return Ok(Part::Bytes(bytes));
        }
        let file = self.store.file_of(range)?;
        if may_copy && range.len < SENDFILE_BYTES_MIN {
            let mut bytes = vec![0; range.len as usize];
            if file.read_cached(&mut bytes, range.position) == bytes.len() {
                return Ok(Part::Bytes(bytes));
            }
        }
        Ok(Part::File(FilePart { file, position: range.position, left: u64::from(range.len), warm_to: 0 }))
    }
}
