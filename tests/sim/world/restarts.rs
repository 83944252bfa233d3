//! Restart cycle of the single-node simulation. Each incarnation ends with a crash or a clean shutdown, and the last
//! one reads back all remaining data.

use super::{AnyClient, CHECKPOINT_MS, CLUSTER_ID, Event, SETTLE_MS_MAX, Summary, Verbosity, World};
use crate::node::{node_config, parse_settings};
use crate::oracle::Durability;
use crate::storage::Storage;
use kq::engine::{Engine, Input};
use kq::log::DiskErrorKind;
use kq::log::memory::MemoryDisk;
use kq::types::{Millis, Uuid};

/// How the node stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StopKind {
    Kill,
    PowerCut,
    Clean,
}

/// Runs the producer and consumer simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    World::new(seed).run_incarnations(verbosity, World::finish)
}

/// Runs the group simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run_groups(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    World::of_groups(seed).run_incarnations(verbosity, World::finish_groups)
}

impl World {
    fn run_incarnations(mut self, verbosity: Verbosity, finish: fn(&mut World)) -> Result<Summary, String> {
        self.oracle.tracing = verbosity == Verbosity::Trace;
        let incarnations = 1 + self.rng.below(4);
        let mut was_unmounted = false;
        for incarnation in 0..incarnations {
            self.unmounted = incarnation > 0 && !self.unmounted && self.disks.len() > 1 && self.rng.one_in(8);
            was_unmounted |= self.unmounted;
            self.run_incarnation(incarnation + 1 == incarnations);
            if let Some(what) = self.oracle.violation.take() {
                return Err(what);
            }
        }
        if was_unmounted {
            self.unmounted = false;
            // A partition that was never created stays offline in the first run after the directories changed.
            self.start();
            self.end(StopKind::Kill);
        }
        finish(&mut self);
        let oracle = &mut self.oracle;
        match oracle.violation.take() {
            Some(what) => Err(what),
            None => Ok(Summary {
                acks: oracle.acks,
                reads: oracle.reads,
                assignments: oracle.assignments,
                commits: oracle.commits,
                ..self.summary
            }),
        }
    }

    /// Runs one incarnation of the node.
    fn run_incarnation(&mut self, last: bool) {
        self.busy = true;
        let disk = self.disks[self.rng.below(self.disks.len() as i64) as usize].clone();
        match self.rng.below(8) {
            0 | 1 => disk.freeze_at_sync(1 + self.rng.below(60) as u64),
            2 => disk.freeze_at_change(1 + self.rng.below(200) as u64),
            3 => {
                let later = 5 + self.rng.below(60) as u64;
                disk.fail_sync(later);
                self.failing_sync = Some((disk.clone(), disk.syncs() + later));
            }
            4 => disk.fail_change(5 + self.rng.below(200) as u64, DiskErrorKind::Io),
            5 => {
                let used: usize = disk.image().values().map(Vec::len).sum();
                let capacity = used as u64 + self.rng.below(6000) as u64;
                self.at(self.now + 30, Event::Capacity(Some(capacity)));
                let later = self.now + 30 + self.rng.below(60);
                self.at(later, Event::Capacity(None));
            }
            _ => {}
        }
        let until = self.now + 30 + self.rng.below(self.uptime_ms_max);
        let mut ending = match self.rng.below(5) {
            0 => StopKind::Clean,
            1 | 2 => StopKind::Kill,
            _ => StopKind::PowerCut,
        };
        if self.start() && self.advance(until) && last {
            // Let all clients finish, then check what survives one more crash.
            self.settle();
        }
        if self.is_frozen() && ending == StopKind::Clean {
            ending = StopKind::PowerCut;
        }
        if self.oracle.violation.is_none() {
            self.end(ending);
        }
    }

    /// Runs the last incarnation, which reads everything and writes nothing.
    fn finish(&mut self) {
        self.busy = false;
        if !self.start() {
            return self.oracle.violated("the node does not start on healthy disks".to_owned());
        }
        self.settle();
        for (client, _) in &mut self.clients {
            if let AnyClient::Consumer(consumer) = client {
                consumer.audit();
            }
        }
        let limit = self.now + SETTLE_MS_MAX;
        let audited = |client: &AnyClient| match client {
            AnyClient::Consumer(consumer) => consumer.audited().is_some(),
            _ => true,
        };
        while self.now < limit && self.oracle.violation.is_none() {
            if self.clients.iter().all(|(client, _)| audited(client)) {
                break;
            }
            self.advance(self.now + 20);
        }
        for (client, _) in &mut self.clients {
            let AnyClient::Consumer(consumer) = client else { continue };
            match consumer.audited() {
                Some((partition_id, audit)) => {
                    let end = audit.end.unwrap_or_default();
                    self.oracle.check(partition_id, audit.start, end, &audit.content);
                }
                None => self.oracle.violated(format!("partition {:?} cannot be read to its end", consumer.of())),
            }
        }
    }

    /// Starts the node and waits until it is ready. Returns false if it crashed first.
    pub(super) fn start(&mut self) -> bool {
        let settings = parse_settings(&self.settings);
        let mut config = node_config(&settings, CLUSTER_ID, [self.rng.bits(), self.rng.bits()]);
        let mut disks = self.disks.clone();
        let mut ids: Vec<Uuid> = (1..=disks.len()).map(|dir| Uuid([dir as u8; 16])).collect();
        if self.unmounted && self.rng.one_in(2) {
            // The mount point is an empty directory, which looks like a new disk. It takes no data here, because the
            // real disk would hide that data later.
            (disks[1], ids[1]) = (MemoryDisk::new(), Uuid([0xee; 16]));
            disks[1].set_capacity(Some(0));
        } else if self.unmounted {
            disks.truncate(1);
            ids.truncate(1);
            config.log_dirs.is_incomplete = true;
        }
        config.log_dirs.ids = ids;
        self.node = Engine::new(config);
        (self.stopped, self.dir_failed, self.metadata_offline, self.log_closed) = (false, false, false, false);
        let Ok(store) = Storage::open(&disks, &settings, CHECKPOINT_MS * self.pace, &self.shape) else {
            assert!(self.is_offline_or_frozen(), "the checkpoints cannot be read");
            return false;
        };
        self.store = Some(store);
        if let Some((AnyClient::Auditor(_), _)) = self.clients.last()
            && self.busy
            && self.rng.one_in(30)
            && let Some(store) = &mut self.store
        {
            store.unreadable = 1;
        }
        let mut effects = Vec::new();
        self.node.step(self.now, Input::Start, &mut effects);
        self.perform(effects);
        self.after_step();
        if !self.unmounted && self.rng.one_in(2) {
            self.at(self.now + 20, Event::MoveReplica);
        }
        let limit = self.now + SETTLE_MS_MAX;
        while !self.node.status().is_ready() {
            if !self.pass(limit) {
                if self.is_offline_or_frozen() {
                    return false;
                }
                self.oracle.violated("the node does not become ready".to_owned());
                return false;
            }
        }
        for client in 0..self.clients.len() {
            self.connect(client);
        }
        true
    }

    /// Advances time. Returns false if a disk froze or a violation occurred before `until`.
    pub(super) fn advance(&mut self, until: Millis) -> bool {
        while self.pass(until) {
            if self.oracle.violation.is_some() {
                return false;
            }
        }
        let works = !self.is_frozen();
        if works {
            self.now = self.now.max(until);
        }
        works
    }

    /// Waits until the producers and the admin client have finished.
    pub(super) fn settle(&mut self) {
        self.busy = false;
        let limit = self.now + SETTLE_MS_MAX;
        while self.now < limit
            && self.oracle.violation.is_none()
            && !self.is_offline_or_frozen()
            && !self.needs_restart()
        {
            if self.clients.iter_mut().all(|(client, _)| client.client().is_idle()) {
                return;
            }
            if !self.advance(self.now + 20) {
                return;
            }
        }
        if !self.is_offline_or_frozen() && !self.needs_restart() && self.oracle.violation.is_none() {
            let waiting =
                self.clients.iter_mut().find_map(|(client, _)| (!client.client().is_idle()).then_some(client));
            if let Some(client) = waiting {
                let name = client.client().name();
                self.oracle.violated(format!("{name} never finishes"));
            }
        }
    }

    /// Stops or crashes the node.
    pub(super) fn end(&mut self, ending: StopKind) {
        let mut has_failed_dir = self.store.as_ref().is_some_and(Storage::has_offline_dir);
        if ending == StopKind::Clean {
            has_failed_dir |= self.stop();
        }
        self.summary.crashes += 1;
        self.oracle.trace(|| format!("{} the node stops: {ending:?}, disks frozen: {}", self.now, self.is_frozen()));
        // After a failed sync, data in the page cache may be lost, whether or not the node has seen the failure.
        let has_failed_sync = self.failing_sync.take().is_some_and(|(disk, number)| disk.syncs() >= number);
        let lossy = ending == StopKind::PowerCut || has_failed_dir || has_failed_sync;
        self.events.clear();
        self.store = None;
        for i in 0..self.disks.len() {
            let disk = &self.disks[i];
            disk.set_capacity(None);
            self.disks[i] = match ending {
                StopKind::PowerCut => disk.power_cut(&mut || self.rng.bits()),
                _ => disk.kill(),
            };
        }
        if lossy {
            self.oracle.power_cut();
        }
        for (client, conn) in &mut self.clients {
            *conn = None;
            client.client().disconnected();
            let lossy = |topic: usize| lossy && self.topics[topic].durability == Durability::PageCache;
            match client {
                AnyClient::Consumer(consumer) if lossy(consumer.of().0) => consumer.power_cut(),
                AnyClient::Producer(producer) if lossy(producer.topic()) => producer.power_cut(),
                _ => {}
            }
        }
        self.now += self.rng.below(1000);
    }

    /// Shuts down cleanly: answers pending requests, then closes the logs. Returns true if a disk failure prevented
    /// that.
    fn stop(&mut self) -> bool {
        self.step(Input::Stop);
        let limit = self.now + SETTLE_MS_MAX;
        while !self.stopped && self.pass(limit) {}
        if self.is_offline_or_frozen() {
            return true;
        }
        if !self.stopped {
            self.oracle.violated("the node does not stop".to_owned());
        }
        // A disk that fails now gets no clean shutdown marker.
        let closed = self.store.take().map(|store| store.close(self.now, self.node.status().logs_loaded()));
        self.oracle.trace(|| format!("{} closed: {closed:?}", self.now));
        !matches!(closed, Some(Ok(())))
    }

    /// Whether something is offline until the next restart.
    pub(super) fn needs_restart(&self) -> bool {
        self.metadata_offline || self.log_closed || self.unmounted
    }
}
