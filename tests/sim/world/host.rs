//! A simulated machine: disks, a skewed clock and, while it is up, a process that runs a node.

use super::bucket::RemoteJobs;
use super::client_conn::AnyClient;
use super::storage::Storage;
use super::volume::Volume;
use super::{Cluster, Event};
use crate::checks::exemptions::Exemption;
use crate::checks::oracle::Durability;
use crate::checks::uncreated_logs::LogHistory;
use crate::coverage;
use crate::node::{node_config, parse_settings};
use crate::rng::Rng;
use crate::scenario::{Part, Scenario};
use kq::engine::{Engine, Machine, assemble};
use kq_base::types::{LogId, Millis, NodeId, Uuid};
use kq_config::BrokerSettings;
use kq_log::checkpoint::{META_PROPERTIES, MetaProperties};
use kq_log::memory::MemoryDisk;
use kq_log::{Disk, DiskErrorKind, DiskResult};
use kq_meta::METADATA_TOPIC;
use kq_step::{Channel, Input};
use kq_storage::{LogDir, StorageManager};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

/// Port for clients and followers.
pub const DATA_PORT: u16 = 9092;
/// Port for quorum and controller traffic.
pub const CONTROLLER_PORT: u16 = 9093;
/// The size of a disk that no fault has filled.
pub const DISK_BYTES: u64 = 1 << 32;
/// What a sync of a healthy disk takes by the disk's own clock, from which a flusher chooses how to sync.
pub const SYNC_US: u64 = 10_000;
/// Time after which a node that has not finished its shutdown is killed, in milliseconds.
const STOP_MS_MAX: Millis = 3_000;
/// Time after which the supervisor starts a node that has exited with an error, in milliseconds.
pub const RESTART_MS: Millis = 50;

/// How a process stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopKind {
    /// kill -9.
    Kill,
    /// Unsynced writes are lost, kept or torn.
    PowerCut,
    /// Every unsynced write is lost. Connections are reset at once, as after a kill.
    TotalPowerCut,
    Clean,
}

/// The node's `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Broker and controller.
    Both,
    Broker,
    Controller,
}

pub struct Host {
    pub role: Role,
    /// Log directories. The first holds the metadata log.
    pub disks: Vec<MemoryDisk>,
    /// Directory ids (KIP-858). A replacement disk gets a new id.
    pub disk_ids: Vec<Uuid>,
    /// The bandwidth of each disk from the next start on. `None` is unlimited.
    pub disk_bytes_per_ms: Option<u64>,
    pub process: Option<Process>,
    /// The operator keeps the node from starting.
    pub stays_down: bool,
    /// Offset of the host's clock from simulation time, in milliseconds.
    pub skew_ms: Millis,
    /// The process is paused (SIGSTOP) until this time.
    pub paused_until: Millis,
    /// The fault that destroys data at the next stop.
    pub damage_at_stop: Option<(Part, Rng)>,
    /// A disk will freeze at one of its next changes, and the node then stops in this way.
    pub crashes_mid_write: Option<StopKind>,
    /// The next start happens without the second disk mounted.
    pub loses_mount: bool,
    pub log_history: LogHistory,
    /// The next start has `--accept-lost-logs`.
    pub accepts_lost_logs: bool,
    /// Settings that the scenario lacks.
    pub extra_settings: &'static str,
    /// A disk was full, missing or failed in this incarnation, so a fatal error is allowed.
    pub has_bad_disk: bool,
    /// A fault has destroyed synced data of this host, so its logs may be found damaged.
    pub has_lost_data: bool,
    /// All damage is from before the start, so the broker must find it before it serves the batch.
    pub must_notice_damage: bool,
    /// The batches whose bits a fault has flipped.
    pub damaged_batches: Vec<Vec<u8>>,
    /// Why the node has last exited by itself, or has not started.
    pub last_error: String,
    /// The cluster id in `meta.properties`, once it has replaced the placeholder.
    cluster_id: Option<Uuid>,
    /// Incarnation number, incremented on each stop.
    pub incarnation: u64,
    /// The last properties text, and what it was parsed to.
    settings: Option<(String, Arc<BrokerSettings>)>,
}

/// A running kqd.
pub struct Process {
    pub node: Engine,
    pub store: Storage,
    pub remote: RemoteJobs,
    /// What the mirrors have asked of their sources.
    pub source_requests: Vec<kq_step::SourceRequest>,
    /// Shutdown was requested.
    pub stopping: bool,
    /// An `Event::ReaderTurn` is on its way.
    pub has_reader_turn: bool,
    /// The node keeps a replica offline, and its log asks the operator for `--accept-lost-logs`.
    pub misses_logs: bool,
    /// Number of times that the share coordinator has refused a write of this leader, which then dropped its locks.
    pub share_unloads: u64,
    /// Outgoing peer connections.
    pub peer_conns: BTreeMap<(NodeId, Channel), u64>,
    pub addresses: BTreeMap<(NodeId, Channel), (String, u16)>,
    /// Time of the last disconnect of each peer channel.
    pub lost_at: BTreeMap<(NodeId, Channel), Millis>,
    /// Logs that were open in a directory when its failure was reported to the node.
    pub failed: Vec<LogId>,
    /// Cached deadline of the node, on its own clock. Reset to `None` by each step.
    pub deadline: Option<Option<Millis>>,
}

impl Host {
    pub fn new(scenario: &Scenario, h: usize, rng: &mut Rng) -> Host {
        let skew_ms = rng.below(7_200_000) - 3_600_000;
        Host {
            role: scenario.roles[h],
            disks: (0..scenario.dirs[h]).map(|_| new_disk()).collect(),
            disk_ids: (0..scenario.dirs[h]).map(|_| new_id(rng)).collect(),
            disk_bytes_per_ms: None,
            process: None,
            stays_down: false,
            skew_ms: if scenario.has(Part::SkewedClocks) { skew_ms } else { 0 },
            paused_until: 0,
            damage_at_stop: None,
            crashes_mid_write: None,
            loses_mount: false,
            log_history: LogHistory::default(),
            accepts_lost_logs: false,
            extra_settings: "",
            has_bad_disk: false,
            has_lost_data: false,
            must_notice_damage: false,
            damaged_batches: Vec::new(),
            last_error: String::new(),
            cluster_id: None,
            incarnation: 0,
            settings: None,
        }
    }

    /// Whether the node serves, all of its replicas are in sync and, if it should be a voter, it is one.
    pub fn is_settled(&self) -> bool {
        let process = self.process.as_ref().filter(|process| !process.stopping);
        process.is_some_and(|process| process.node.status().after_restart().reasons.is_empty())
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

    /// Replaces the disks from index `first` on with empty ones.
    pub fn replace_disks(&mut self, first: usize, rng: &mut Rng) {
        for disk in first..self.disks.len() {
            self.disks[disk] = new_disk();
            self.disk_ids[disk] = new_id(rng);
        }
        self.cluster_id = self.cluster_id.filter(|_| first > 0);
    }
}

fn new_disk() -> MemoryDisk {
    let disk = MemoryDisk::new();
    disk.set_sync_us(SYNC_US);
    disk.set_capacity(Some(DISK_BYTES));
    disk
}

fn new_id(rng: &mut Rng) -> Uuid {
    Uuid(rng.bytes(16).try_into().expect("16 bytes"))
}

impl Cluster {
    /// Starts a process unless one is running.
    pub fn start(&mut self, h: usize) {
        if self.hosts[h].process.is_some() || self.hosts[h].stays_down || self.is_recovering {
            return;
        }
        self.trace(|| format!("n{} starts", h + 1));
        self.hosts[h].has_bad_disk |= self.faults.has_full_disk(h);
        let (node, manager) = match self.assemble(h) {
            Ok(assembled) => assembled,
            Err(error) => return self.exit(h, &format!("cannot start: {error}")),
        };
        self.hosts[h].process = Some(Process {
            node,
            store: Storage::new(manager, self.scenario.tuning()),
            remote: RemoteJobs::default(),
            source_requests: Vec::new(),
            stopping: false,
            has_reader_turn: false,
            misses_logs: false,
            share_unloads: 0,
            peer_conns: BTreeMap::new(),
            addresses: BTreeMap::new(),
            lost_at: BTreeMap::new(),
            failed: Vec::new(),
            deadline: None,
        });
        if self.scenario.has(Part::MoveDirs) {
            self.at(self.now + 20, Event::MoveReplica { host: h, incarnation: self.hosts[h].incarnation });
        }
        self.step(h, Input::Start);
    }

    /// Loads the directories and builds the node, as kqd does.
    fn assemble(&mut self, h: usize) -> DiskResult<(Engine, StorageManager<Volume>)> {
        let host = &mut self.hosts[h];
        let text = self.scenario.properties(h, host.incarnation) + host.extra_settings;
        let known = host.settings.take().filter(|(former, _)| *former == text);
        let settings = known.map_or_else(|| parse_settings(&text), |(_, settings)| settings);
        host.settings = Some((text, Arc::clone(&settings)));
        let placeholder = settings.cluster.new_cluster_id().filter(|_| host.cluster_id.is_none());
        let cluster_id = host.cluster_id.or(placeholder).unwrap_or(self.formatted_id);
        let mut config = node_config(&settings, cluster_id, [self.rng.bits(), self.rng.bits()]);
        config.tuning = self.scenario.tuning();
        config.is_cluster_id_placeholder = placeholder.is_some();
        config.accepts_lost_logs = std::mem::take(&mut host.accepts_lost_logs);
        let real_paths: Vec<PathBuf> = settings.log_dirs.iter().map(PathBuf::from).collect();
        let mut disks = host.disks.clone();
        let mut unusable_dirs = Vec::new();
        config.log_dirs.ids.clone_from(&host.disk_ids);
        let loses_mount = std::mem::take(&mut host.loses_mount);
        host.log_history.record_start(loses_mount);
        if loses_mount {
            host.has_bad_disk = true;
            let has_logs = disks[1].list("").is_ok_and(|names| names.iter().any(|name| disks[1].is_dir(name)));
            if self.brokers == 1 && self.rng.one_in(2) && has_logs {
                // The mount point is an empty directory, which looks like a new disk. It takes no data here, because
                // the real disk would hide that data later.
                disks[1] = MemoryDisk::new();
                config.log_dirs.ids[1] = Uuid([0xee; 16]);
                disks[1].set_capacity(Some(0));
            } else {
                disks.pop();
                config.log_dirs.ids.pop();
                unusable_dirs = real_paths[1..].to_vec();
            }
        }
        let volumes: Vec<Volume> = disks.iter().map(|disk| Volume::new(disk.clone(), host.disk_bytes_per_ms)).collect();
        let mut dirs = Vec::new();
        for ((disk, path), directory_id) in volumes.iter().cloned().zip(&real_paths).zip(config.log_dirs.ids.clone()) {
            let meta = MetaProperties { cluster_id: cluster_id.to_text(), node_id: settings.node_id, directory_id };
            let new_meta = Some(meta).filter(|_| disk.open(META_PROPERTIES).is_err());
            disk.guard_syncs();
            let has_run = new_meta.is_none();
            let accepts_damage = config.accepts_lost_logs || settings.has_peers();
            match LogDir::load_with(path.clone(), disk, new_meta, &volumes, accepts_damage) {
                Err(error) if !dirs.is_empty() && has_run && error.kind != DiskErrorKind::Damaged => {
                    config.log_dirs.ids.retain(|id| *id != directory_id);
                    unusable_dirs.push(path.clone());
                    host.has_bad_disk = true;
                }
                loaded => dirs.push(loaded?),
            }
        }
        if loses_mount || !unusable_dirs.is_empty() {
            // The operator mounts or repairs the disk, and restarts the node.
            let incarnation = host.incarnation;
            let at = self.now + 1 + self.rng.below(self.scenario.fault_ms);
            self.at(at, Event::KillIfRunning { host: h, incarnation });
        }
        config.log_dirs.has_joined =
            dirs.iter().flat_map(LogDir::partitions).any(|name| !name.starts_with(METADATA_TOPIC));
        let has_spare_cores = self.scenario.has(Part::SpareCores);
        let (mut node, mut manager) = assemble(config, Machine { dirs, unusable_dirs, real_paths, has_spare_cores });
        node.give_reader_turns();
        node.check_shortcuts();
        manager.scale_checkpoint_interval();
        Ok((node, manager))
    }

    /// Ends a node that has a fatal error. Only a fault of its disks justifies one.
    pub fn exit(&mut self, h: usize, error: &str) {
        self.trace(|| format!("n{} exits: {error}", h + 1));
        let host = &mut self.hosts[h];
        let crash = host.crashes_mid_write.filter(|_| host.disks.iter().any(MemoryDisk::is_frozen));
        if crash.is_none() && !host.has_bad_disk && !host.has_lost_data {
            self.oracle.violated(format!("n{} hit a fatal error: {error}", h + 1));
        }
        host.last_error = error.to_owned();
        self.stop(h, crash.unwrap_or(StopKind::Kill), RESTART_MS);
    }

    /// Stops a running process, and restarts it after `down_ms`.
    pub fn end(&mut self, h: usize, ending: StopKind, down_ms: Millis) {
        if self.keeps_page_cache(h) {
            self.pause(h, down_ms);
        } else if self.hosts[h].process.is_some() {
            self.stop(h, ending, down_ms);
        }
    }

    /// Whether the host must not stop, because acknowledged records may be only in its page cache and one other.
    pub fn keeps_page_cache(&self, h: usize) -> bool {
        self.scenario.has(Part::PageCache) && h != self.faults.victim && h < self.brokers
    }

    fn stop(&mut self, h: usize, ending: StopKind, down_ms: Millis) {
        coverage::work("crashes", 1);
        self.trace(|| format!("n{} stops: {ending:?}, for {down_ms} ms", h + 1));
        let host = &mut self.hosts[h];
        let had_bad_disk = std::mem::take(&mut host.has_bad_disk) | host.crashes_mid_write.take().is_some();
        if let Some(process) = host.process.take() {
            if let Some(id) = process.node.status().cluster_id().and_then(Uuid::from_text) {
                if *self.cluster_id.get_or_insert(id) != id {
                    self.oracle.violated(format!("n{} has another cluster id than a node before it", h + 1));
                }
                // As in kqd, the id is stored before the first partition is created.
                host.cluster_id = Some(id);
            }
            if ending == StopKind::Clean && !process.node.status().awaits_log_comparison() {
                let closed = process.store.close(self.now + host.skew_ms, &process.node);
                assert!(closed.is_ok() || had_bad_disk || host.has_lost_data, "{closed:?}");
            }
        }
        for disk in &mut host.disks {
            *disk = match ending {
                StopKind::PowerCut => disk.power_cut(&mut || self.rng.bits()),
                StopKind::TotalPowerCut => disk.power_cut_all_lost(),
                StopKind::Kill | StopKind::Clean => disk.kill(),
            };
        }
        host.incarnation += 1;
        host.paused_until = 0;
        // If the other disk is missing at the replay, the last records are set aside, and so leave the log.
        let may_move = self.scenario.has(Part::MoveDirs)
            && !self.scenario.has(Part::UnmountedDisk)
            && host.disks.len() == 2
            && host.last_error.is_empty();
        if may_move
            && ending == StopKind::PowerCut
            && !had_bad_disk
            && !self.faults.has_full_disk(h)
            && self.rng.one_in(3)
        {
            self.move_directory_by_hand(h);
        }
        self.damage_stopped_host(h);
        self.disconnect_zk(h, ending == StopKind::Clean);
        self.hang_up_all(h, ending);
        // After a failed sync, data in the page cache may be lost, whether or not the node has seen the failure.
        if self.brokers == 1
            && h == 0
            && (matches!(ending, StopKind::PowerCut | StopKind::TotalPowerCut) || had_bad_disk)
        {
            self.lose_page_cache();
        }
        self.at(self.now + down_ms, Event::Start { host: h });
    }

    /// Gives up what a single broker has acknowledged before it was on disk, also in responses that are on their way.
    fn lose_page_cache(&mut self) {
        Exemption::PageCacheLoss.when(self.oracle.power_cut());
        if self.scenario.has(Part::LazyFlush) {
            self.oracle.shares.forget_records();
        }
        for client_index in 0..self.clients.len() {
            self.reconnect(client_index);
            let is_lazy = |topic: usize| self.topics[topic].durability == Durability::PageCache;
            match &mut self.clients[client_index].client {
                AnyClient::Consumer(consumer) if is_lazy(consumer.of().0) => consumer.power_cut(),
                AnyClient::Producer(producer) if is_lazy(producer.of().0) => producer.forget(),
                _ => {}
            }
        }
    }

    /// Requests a controlled shutdown, like SIGTERM.
    pub fn request_shutdown(&mut self, h: usize) {
        let incarnation = self.hosts[h].incarnation;
        if self.hosts[h].paused_until > self.now {
            return;
        }
        let Some(process) = self.hosts[h].process.as_mut().filter(|process| !process.stopping) else { return };
        process.stopping = true;
        self.trace(|| format!("n{} receives SIGTERM", h + 1));
        self.at(self.now + STOP_MS_MAX * self.scenario.pace, Event::KillIfRunning { host: h, incarnation });
        self.step(h, Input::Stop);
    }

    pub fn stop_cleanly(&mut self, h: usize) {
        self.flush(h);
        let down_ms = 5 + self.rng.below(200);
        if self.hosts[h].process.is_some() {
            self.stop(h, StopKind::Clean, down_ms);
        }
    }

    pub fn kill_if_running(&mut self, h: usize, incarnation: u64) {
        if self.hosts[h].incarnation == incarnation {
            self.stop(h, StopKind::Kill, 5);
        }
    }

    /// The running nodes, with their indexes.
    pub fn processes(&self) -> impl Iterator<Item = (usize, &Process)> {
        self.hosts.iter().enumerate().filter_map(|(h, host)| Some((h, host.process.as_ref()?)))
    }
}
