//! A simulated machine: disks, a skewed clock and, while it is up, a process that runs a node.

use super::invariants::First;
use super::net::{Direction, Packet};
use super::tiering::{RemoteJobs, keeps_all_records};
use super::{Cluster, Event};
use crate::node::{node_config, parse_settings};
use crate::rng::Rng;
use crate::storage::{Storage, StorageEvent};
use crate::world::brief;
use kq::config::BrokerSettings;
use kq::engine::{Effect, Engine, Input};
use kq::event::{Peer, PeerChannel, StorageQuery};
use kq::log::checkpoint::{RECOVERY_POINTS, read_offsets};
use kq::log::memory::MemoryDisk;
use kq::record::batches;
use kq::types::{ConnId, LogId, Millis, NodeId, Offset, Uuid};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Port for clients and followers.
pub const DATA_PORT: u16 = 9092;
/// Port for quorum and controller traffic.
pub const CONTROLLER_PORT: u16 = 9093;
/// How often recovery points are written, in milliseconds.
const CHECKPOINT_MS: Millis = 60;
/// The longest pause between two moves of a replica to another log directory.
const MOVE_PAUSE_MS: Millis = 150;
/// API key of AlterPartition, which changes the ISR.
const ALTER_PARTITION: i16 = 56;
/// Time after which a node that has not finished its shutdown is killed, in milliseconds.
const STOP_MS_MAX: Millis = 3_000;

/// How a process stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopKind {
    /// kill -9.
    Kill,
    /// Unsynced writes are lost, kept or torn.
    PowerCut,
    /// Clean shutdown.
    Clean,
}

/// The node's `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Broker and controller.
    Both,
    /// Broker only.
    Broker,
    /// Controller only.
    Controller,
}

pub struct Host {
    pub role: Role,
    /// Log directories. The first holds the metadata log.
    pub disks: Vec<MemoryDisk>,
    /// Directory ids (KIP-858). A replacement disk gets a new id.
    pub disk_ids: Vec<Uuid>,
    pub process: Option<Process>,
    /// Offset of the host's clock from simulation time, in milliseconds.
    pub skew_ms: Millis,
    /// The process is paused (SIGSTOP) until this time.
    pub paused_until: Millis,
    /// At the next stop, the disks from this index on are replaced with empty ones.
    pub loses_disks: Option<usize>,
    /// At the next stop, some data on the disks is corrupted.
    pub is_damaged: bool,
    /// The next start happens without the second disk mounted.
    pub loses_mount: bool,
    /// The next start has `--accept-lost-logs`.
    pub accepts_lost_logs: bool,
    /// Settings that the other nodes lack.
    pub tuning: &'static str,
    /// A disk was full or failed in this incarnation, so a fatal error is allowed.
    pub has_bad_disk: bool,
    /// A fault has destroyed synced data of this host, so its logs may be found damaged.
    pub has_lost_data: bool,
    /// The cluster id in `meta.properties`, once it has replaced the placeholder.
    pub cluster_id: Option<Uuid>,
    /// Incarnation number, incremented on each stop.
    pub incarnation: u64,
    /// The node's startup settings.
    settings: Option<Arc<BrokerSettings>>,
}

/// A running kqd.
pub struct Process {
    pub node: Engine,
    pub store: Storage,
    /// The jobs for the remote store, if there is one.
    pub remote: Option<RemoteJobs>,
    /// What the mirrors have asked of their sources.
    pub source_requests: Vec<kq::mirror::SourceRequest>,
    /// Shutdown was requested.
    pub stopping: bool,
    /// The node keeps a replica offline, and its log asks the operator for `--accept-lost-logs`.
    pub misses_logs: bool,
    /// Number of times that the share coordinator has refused a write of this leader, which then dropped its locks.
    pub share_unloads: u64,
    /// Outgoing peer connections.
    pub peer_conns: BTreeMap<(NodeId, PeerChannel), u64>,
    /// Peer addresses.
    pub addresses: BTreeMap<(NodeId, PeerChannel), (String, u16)>,
    /// Time of the last disconnect of each peer channel.
    pub lost_at: BTreeMap<(NodeId, PeerChannel), Millis>,
    /// Logs that were open in a directory when its failure was reported to the node.
    failed: Vec<LogId>,
    /// Cached deadline of the node, on its own clock. Reset to `None` by each step.
    deadline: Option<Option<Millis>>,
}

impl Host {
    /// Creates a host that has not been started.
    pub fn new(role: Role, rng: &mut Rng) -> Host {
        let count = 1 + rng.below(2);
        Host {
            role,
            disks: (0..count).map(|_| MemoryDisk::new()).collect(),
            disk_ids: (0..count).map(|_| new_id(rng)).collect(),
            process: None,
            skew_ms: rng.below(7_200_000) - 3_600_000,
            paused_until: 0,
            loses_disks: None,
            is_damaged: false,
            loses_mount: false,
            accepts_lost_logs: false,
            tuning: "",
            has_bad_disk: false,
            has_lost_data: false,
            cluster_id: None,
            incarnation: 0,
            settings: None,
        }
    }

    /// Whether all of the node's replicas are in sync and, if it should be a voter, it is one.
    pub fn is_settled(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.node.status().after_restart().reasons.is_empty())
    }

    /// The node's next deadline, in simulation time.
    pub fn deadline(&mut self, now: Millis) -> Option<Millis> {
        let process = self.process.as_mut()?;
        let deadline = (*process.deadline.get_or_insert_with(|| process.node.deadline()))?;
        Some(deadline.saturating_sub(self.skew_ms).max(now).max(self.paused_until))
    }

    /// Returns the index of the listener on `port`, or `None` if connections are refused.
    pub fn listener(&self, port: u16) -> Option<usize> {
        let process = self.process.as_ref()?;
        let serves = process.node.status().is_ready() && !process.stopping;
        match (port, self.role) {
            (DATA_PORT, Role::Both | Role::Broker) if serves => Some(0),
            (CONTROLLER_PORT, Role::Both) => Some(1),
            (CONTROLLER_PORT, Role::Controller) => Some(0),
            _ => None,
        }
    }
}

fn new_id(rng: &mut Rng) -> Uuid {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&rng.bits().to_be_bytes());
    id[8..].copy_from_slice(&rng.bits().to_be_bytes());
    Uuid(id)
}

/// Settings of node `id` in ZooKeeper mode.
fn settings_with_ensemble(id: usize, tuning: &str) -> Arc<BrokerSettings> {
    let text = format!(
        "node.id={id}\nlisteners=PLAINTEXT://node{id}:{DATA_PORT}\nzookeeper.connect=zookeeper:2181/kq\n{tuning}"
    );
    parse_settings(&text)
}

/// Settings of node `id` in a quorum of `voters`.
fn settings(id: usize, role: Role, voters: &[usize], tuning: &str) -> Arc<BrokerSettings> {
    let voters: Vec<String> = voters.iter().map(|n| format!("{n}@node{n}:{CONTROLLER_PORT}")).collect();
    let (data, control) =
        (format!("PLAINTEXT://node{id}:{DATA_PORT}"), format!("CONTROLLER://node{id}:{CONTROLLER_PORT}"));
    let (roles, listeners) = match role {
        Role::Both => ("broker,controller", format!("{data},{control}")),
        Role::Broker => ("broker", data),
        Role::Controller => ("controller", control),
    };
    let between = if role == Role::Controller { "" } else { "inter.broker.listener.name=PLAINTEXT\n" };
    let text = format!(
        "process.roles={roles}\nnode.id={id}\nlisteners={listeners}\ncontroller.listener.names=CONTROLLER\n{between}\
         controller.quorum.voters={}\n{tuning}",
        voters.join(",")
    );
    parse_settings(&text)
}

impl Cluster {
    /// Starts a process unless one is running.
    pub(super) fn start(&mut self, h: usize) {
        if self.hosts[h].process.is_some() || self.is_recovering {
            return;
        }
        let id = h + 1;
        let (differ, mut tuning) = (self.profile.min_isr_differs, self.tuning.clone() + self.hosts[h].tuning);
        if differ {
            tuning.push_str(&format!("min.insync.replicas={}\n", 1 + (h as u64 + self.hosts[h].incarnation) % 2));
        }
        let known = self.hosts[h].settings.take().filter(|_| !differ).unwrap_or_else(|| match self.zookeeper {
            Some(_) => settings_with_ensemble(id, &tuning),
            None => settings(id, self.hosts[h].role, &self.first_voters(), &tuning),
        });
        self.hosts[h].settings = Some(known.clone());
        let placeholder = known.cluster.new_cluster_id().filter(|_| self.hosts[h].cluster_id.is_none());
        let cluster_id = self.hosts[h].cluster_id.or(placeholder).unwrap_or(Uuid([7; 16]));
        let mut config = node_config(&known, cluster_id, [self.rng.bits(), self.rng.bits()]);
        config.is_cluster_id_placeholder = placeholder.is_some();
        config.accepts_lost_logs = std::mem::take(&mut self.hosts[h].accepts_lost_logs);
        let mounted = if std::mem::take(&mut self.hosts[h].loses_mount) { 1 } else { self.hosts[h].disks.len() };
        config.log_dirs.ids = self.hosts[h].disk_ids[..mounted].to_vec();
        if mounted < self.hosts[h].disks.len() {
            config.log_dirs.is_incomplete = true;
            self.hosts[h].has_bad_disk = true;
            // The operator mounts the disk and restarts the node.
            let restart_at = self.now + 1 + self.rng.below(self.profile.fault_ms);
            self.at(restart_at, Event::KillIfRunning { host: h, incarnation: self.hosts[h].incarnation });
        }
        let mut store =
            Storage::open(&self.hosts[h].disks[..mounted], &known, CHECKPOINT_MS, &self.shape).expect("working disks");
        store.written = Some(Vec::new());
        let host = &mut self.hosts[h];
        host.process = Some(Process {
            node: Engine::new(config),
            source_requests: Vec::new(),
            store,
            remote: self.store.is_some().then(RemoteJobs::default),
            stopping: false,
            misses_logs: false,
            share_unloads: 0,
            peer_conns: BTreeMap::new(),
            addresses: BTreeMap::new(),
            lost_at: BTreeMap::new(),
            failed: Vec::new(),
            deadline: None,
        });
        self.oracle.trace(|| format!("{} n{id} starts", self.now));
        let mut effects = Vec::new();
        if let Host { process: Some(process), skew_ms, .. } = &mut self.hosts[h] {
            process.node.step(self.now + *skew_ms, Input::Start, &mut effects);
        }
        self.perform(h, effects);
        self.after_step(h);
        let incarnation = self.hosts[h].incarnation;
        if self.profile.moves_between_dirs {
            self.at(self.now + 20, Event::MoveReplica { host: h, incarnation });
        }
    }

    /// The initial voters: all nodes with the controller role.
    fn first_voters(&self) -> Vec<usize> {
        let votes = |role: Role| role != Role::Broker;
        (1..).zip(&self.hosts).filter(|(_, host)| votes(host.role)).map(|(id, _)| id).collect()
    }

    /// Stops the process and restarts it after `down_ms`.
    pub(super) fn end(&mut self, h: usize, ending: StopKind, down_ms: Millis) {
        if self.profile.page_cache && h > 0 {
            return self.pause(h, down_ms);
        }
        let ending = if self.profile.page_cache && ending == StopKind::Kill { StopKind::PowerCut } else { ending };
        let Some(process) = self.hosts[h].process.take() else { return };
        self.summary.crashes += 1;
        self.oracle.trace(|| format!("{} n{} stops: {ending:?}, for {down_ms} ms", self.now, h + 1));
        let had_bad_disk = std::mem::take(&mut self.hosts[h].has_bad_disk);
        self.hosts[h].has_lost_data |= had_bad_disk || self.hosts[h].is_damaged;
        if let Some(id) = process.node.status().cluster_id().and_then(Uuid::from_text) {
            if *self.cluster_id.get_or_insert(id) != id {
                self.oracle.violated(format!("n{} has another cluster id than a node before it", h + 1));
            }
            // Some stops come before the id is stored.
            self.hosts[h].cluster_id = self.hosts[h].cluster_id.or((self.hosts[h].incarnation % 2 == 1).then_some(id));
        }
        if ending == StopKind::Clean {
            let closed = process.store.close(self.now + self.hosts[h].skew_ms, process.node.status().logs_loaded());
            assert!(closed.is_ok() || had_bad_disk, "{closed:?}");
        }
        for disk in 0..self.hosts[h].disks.len() {
            let disk = &mut self.hosts[h].disks[disk];
            disk.set_capacity(None);
            *disk = match ending {
                StopKind::PowerCut => disk.power_cut(&mut || self.rng.bits()),
                StopKind::Kill | StopKind::Clean => disk.kill(),
            };
        }
        // During the shutdown, a topic may have been created that only this node has.
        let is_everywhere = self.hosts.iter().enumerate().all(|(other, host)| other == h || host.is_settled());
        if let Some(first) = self.hosts[h].loses_disks.take().filter(|_| is_everywhere) {
            self.replace_disks(h, first);
        }
        if std::mem::take(&mut self.hosts[h].is_damaged) {
            for disk in &self.hosts[h].disks {
                damage(disk, &mut self.rng);
            }
            self.lost_disk_at = self.now;
            self.oracle.trace(|| format!("{} n{} has corrupt logs", self.now, h + 1));
        }
        self.hosts[h].incarnation += 1;
        self.hosts[h].paused_until = 0;
        self.disconnect_zk(h, ending == StopKind::Clean);
        self.hang_up_all(h, ending);
        self.at(self.now + down_ms, Event::Start { host: h });
    }

    /// Replaces a stopped host's disks from index `first` on with empty ones.
    pub(super) fn replace_disks(&mut self, h: usize, first: usize) {
        for disk in first..self.hosts[h].disks.len() {
            self.hosts[h].disks[disk] = MemoryDisk::new();
            self.hosts[h].disk_ids[disk] = new_id(&mut self.rng);
        }
        self.hosts[h].cluster_id = self.hosts[h].cluster_id.filter(|_| first > 0);
        self.lost_disk_at = self.now;
        self.oracle.trace(|| format!("{} n{} lost its disks from index {first} on", self.now, h + 1));
    }

    /// Requests a controlled shutdown, like SIGTERM.
    pub(super) fn request_shutdown(&mut self, h: usize) {
        let incarnation = self.hosts[h].incarnation;
        if self.hosts[h].paused_until > self.now || (self.profile.page_cache && h > 0) {
            return;
        }
        let Some(process) = self.hosts[h].process.as_mut().filter(|process| !process.stopping) else { return };
        process.stopping = true;
        self.oracle.trace(|| format!("{} n{} receives SIGTERM", self.now, h + 1));
        self.at(self.now + STOP_MS_MAX, Event::KillIfRunning { host: h, incarnation });
        self.step(h, Input::Stop);
    }

    pub(super) fn kill_if_running(&mut self, h: usize, incarnation: u64) {
        if self.hosts[h].incarnation == incarnation {
            self.end(h, StopKind::Kill, 5);
        }
    }

    /// Steps a node, if it is running.
    pub(super) fn step(&mut self, h: usize, input: Input<'_>) {
        let host = &mut self.hosts[h];
        let Some(process) = &mut host.process else { return };
        let mut effects = Vec::new();
        process.node.step(self.now + host.skew_ms, input, &mut effects);
        process.node.check_invariants();
        process.deadline = None;
        self.perform(h, effects);
        // Vary the number of steps per pass.
        if self.rng.one_in(3) {
            self.flush(h);
        } else {
            self.after_step(h);
        }
    }

    pub(super) fn perform(&mut self, h: usize, effects: Vec<Effect<'_>>) {
        let (mut stopped, mut again) = (false, Vec::new());
        for effect in effects {
            let now = self.now + self.hosts[h].skew_ms;
            let Some(process) = &mut self.hosts[h].process else { return };
            self.oracle.trace(|| format!("{} n{}   {}", self.now, h + 1, brief(&effect)));
            if process.failed.iter().any(|log| serves(&effect, *log)) {
                self.oracle.violated(format!(
                    "I12: n{} serves from a directory that failed: {}",
                    h + 1,
                    brief(&effect)
                ));
            }
            if let Effect::Restart { log, start: 1.., seed: None, .. } = &effect
                && let Some(partition_id) = process.store.partition_id(*log)
                && !keeps_all_records(&self.topics, self.profile, partition_id)
            {
                self.invariants.begins_late(h, partition_id);
            }
            if let Effect::Note { message, .. } = &effect {
                process.misses_logs |= message.contains("--accept-lost-logs");
                process.share_unloads += u64::from(message.contains("share-partition unloaded"));
                if message.contains("was not requested") {
                    self.oracle.violated(format!("n{}: {message}", h + 1));
                }
            }
            match process.store.submit(now, effect) {
                Some(Effect::Reply { conn, slot, chunks, .. }) => self.replied(h, conn.0, slot, chunks),
                Some(Effect::Close { conn, reason, .. }) => self.close(h, conn.0, &reason),
                Some(Effect::Peer { node, channel, address }) => match address {
                    Some(address) => {
                        process.addresses.insert((node, channel), address);
                    }
                    None => {
                        process.addresses.remove(&(node, channel));
                        if let Some(conn) = process.peer_conns.remove(&(node, channel)) {
                            self.hang_up(conn);
                        }
                    }
                },
                Some(Effect::Send { node, channel, frame }) => {
                    if frame.starts_with(&ALTER_PARTITION.to_be_bytes())
                        || matches!(channel, PeerChannel::Markers | PeerChannel::Share)
                    {
                        self.critical_point(h);
                    }
                    self.send(h, node, channel, frame);
                }
                Some(Effect::Again { conn, slot, peer, bytes }) => again.push((conn, slot, peer, bytes)),
                Some(Effect::Ensemble(request)) => self.send_zk_request(h, request),
                Some(Effect::Remote(job)) => process.remote.as_mut().expect("a remote store").new.push(*job),
                Some(Effect::Source(request)) => process.source_requests.push(request),
                Some(Effect::Stopped) => stopped = true,
                Some(Effect::Fatal { .. }) if self.hosts[h].has_bad_disk => return self.end(h, StopKind::Kill, 20),
                Some(Effect::Fatal { reason }) => {
                    self.oracle.violated(format!("n{} hit a fatal error: {reason}", h + 1))
                }
                _ => {}
            }
        }
        for (conn, slot, peer, bytes) in again {
            self.step(h, Input::Frame { conn, slot, peer: &peer, bytes: &bytes, summary: None });
        }
        if stopped {
            self.flush(h);
            let down_ms = 5 + self.rng.below(200);
            self.end(h, StopKind::Clean, down_ms);
        }
    }

    /// Ends the pass and writes its appends.
    pub(super) fn flush(&mut self, h: usize) {
        let now = self.now + self.hosts[h].skew_ms;
        let Some(process) = &mut self.hosts[h].process else { return };
        process.store.end_pass(now);
        self.after_step(h);
    }

    /// Delivers storage's inputs to the node, and schedules its jobs.
    fn after_step(&mut self, h: usize) {
        loop {
            self.start_remote_jobs(h);
            let is_intact = !self.hosts[h].has_lost_data && !self.hosts[h].has_bad_disk;
            let Host { process: Some(process), incarnation, skew_ms, .. } = &mut self.hosts[h] else { return };
            let (incarnation, now) = (*incarnation, self.now + *skew_ms);
            process.store.set_ready(process.node.status().is_ready());
            process
                .store
                .take_log_events()
                .for_each(|line| self.oracle.trace(|| format!("{} n{} {line}", self.now, h + 1)));
            let inputs = process.store.take_inputs();
            let written = process.store.written.replace(Vec::new()).unwrap_or_default();
            let events = process.store.schedule(self.now, *skew_ms, &mut self.rng);
            let (is_done, mut effects, mut failed) = (inputs.is_empty(), Vec::new(), Vec::new());
            for input in inputs {
                self.oracle.trace(|| format!("{} n{} {input:?}", self.now, h + 1));
                if is_intact && matches!(&input, Input::Opened { result: Ok(opened), .. } if opened.damaged) {
                    // With all replicas reported as damaged, the partition would have no leader.
                    self.oracle.violated(format!("n{} takes an intact log for damaged: {input:?}", h + 1));
                }
                if let Input::DirFailed { dir } = input {
                    failed.extend(process.store.partitions_in(dir));
                }
                process.node.step(now, input, &mut effects);
                process.deadline = None;
            }
            for (at, event) in events {
                self.at(at, Event::Storage { host: h, incarnation, event });
            }
            for batch in written {
                match self.invariants.check_append(h, &batch) {
                    Ok(First::InEpoch) => self.critical_point(h),
                    Ok(First::No) => {}
                    Err(what) => self.oracle.violated(what),
                }
            }
            if is_done {
                return;
            }
            self.perform(h, effects);
            if let Some(process) = &mut self.hosts[h].process {
                process.failed.extend(failed);
                process.store.end_pass(now);
            }
        }
    }

    pub(super) fn storage_event(&mut self, h: usize, incarnation: u64, event: StorageEvent) {
        // As in the daemon, results and timers are handled between passes.
        self.flush(h);
        let host = &mut self.hosts[h];
        if let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) {
            process.store.handle(self.now + host.skew_ms, event, &mut self.rng);
            self.after_step(h);
        }
    }

    /// Asks a broker to move one of its replicas to another log directory.
    pub(super) fn move_replica(&mut self, h: usize, incarnation: u64) {
        let host = &self.hosts[h];
        let Some(process) = host.process.as_ref().filter(|_| host.incarnation == incarnation && !self.faults_ended)
        else {
            return;
        };
        if let Some((listener, bytes)) = host.listener(DATA_PORT).zip(process.store.move_request(&mut self.rng)) {
            self.next_conn += 1;
            let (conn, peer) = (self.next_conn, Peer { listener, host: "operator".to_owned() });
            self.step(h, Input::Frame { conn: ConnId(conn), slot: 0, peer: &peer, bytes: &bytes, summary: None });
            self.at(self.now + 1, Event::Gone { host: h, incarnation, conn });
        }
        let next = self.now + 1 + self.rng.below(MOVE_PAUSE_MS);
        self.at(next, Event::MoveReplica { host: h, incarnation });
    }

    /// Sends a frame on a peer channel, connecting first if needed.
    fn send(&mut self, h: usize, node: NodeId, channel: PeerChannel, frame: Vec<u8>) {
        let Some(process) = &mut self.hosts[h].process else { return };
        let conn = match process.peer_conns.get(&(node, channel)) {
            Some(conn) => *conn,
            None => {
                let address = process.addresses.get(&(node, channel)).cloned();
                let Some(conn) = self.connect_peer(h, node, channel, address) else {
                    return self
                        .oracle
                        .violated(format!("n{} sends to node {node} without knowing its address", h + 1));
                };
                conn
            }
        };
        self.post(conn, Direction::ToServer, Packet::Frame(frame));
    }

    /// Delivers a request frame to a node.
    pub(super) fn frame_for(&mut self, conn: u64, bytes: &[u8]) {
        let Some(known) = self.conns.get_mut(&conn) else { return };
        let (host, slot, peer) = (known.server, known.next_slot, known.peer.clone());
        known.next_slot += 1;
        self.oracle.trace(|| {
            format!("{} n{} frame {slot} of {}, {conn}: key {:?}", self.now, host + 1, peer.host, &bytes[..2])
        });
        self.step(host, Input::Frame { conn: ConnId(conn), slot, peer: &peer, bytes, summary: None });
    }
}

/// Whether the effect appends to or reads from the log.
fn serves(effect: &Effect<'_>, served: LogId) -> bool {
    match effect {
        Effect::Append { log, .. } => *log == served,
        Effect::Ask { question: StorageQuery::Locate { reads, .. }, .. } => reads.iter().any(|read| read.log == served),
        _ => false,
    }
}

/// Corrupts every partition's log from a batch below the recovery point to its end, which recovery must truncate.
fn damage(disk: &MemoryDisk, rng: &mut Rng) {
    let files = disk.image();
    for ((topic, partition), point) in read_offsets(disk, RECOVERY_POINTS).expect("working disks") {
        let dir_prefix = format!("{topic}-{partition}/");
        let base = |path: &str| path.strip_prefix(&dir_prefix)?.strip_suffix(".log")?.parse::<Offset>().ok();
        let mut segments = files.iter().rev().filter(|(path, _)| base(path).is_some_and(|base| base < point));
        let Some((path, bytes)) = segments.next() else { continue };
        let (mut all, mut ends) = (batches(bytes), Vec::new());
        while let Some(Ok((header, _))) = all.next()
            && header.base_offset < point
        {
            ends.push(all.position());
        }
        if !ends.is_empty() {
            let end = ends[rng.below(ends.len() as i64) as usize];
            disk.tamper(path, |bytes| bytes[end - 1..].iter_mut().for_each(|byte| *byte ^= 1));
            for later in files.keys().filter(|other| base(other) > base(path)) {
                disk.take_away(later);
            }
        }
    }
}
