//! Applies [flow control](kq_flow) to the local replicas. This file counts each log's pending bytes and admits
//! queued produce requests, and [`watch`] scans the progress of replication.
//!
//! A topic that acknowledges from the page cache is synced only while other clients wait for the directory's syncs.

mod problems;
mod waits;
mod watch;

use super::log_dirs::LogDirs;
use super::space::is_internal;
use super::{AppendWait, HostedReplica, Replicas, State};
use crate::broker::context::{Cx, NodeState};
use crate::broker::purgatory::{PartitionStatus, Token};
use kq_base::collections::SmallMap;
use kq_base::types::{ConnId, LogId, Millis, NodeId, Offset, Uuid};
use kq_flow::{Backlog, DirFlow, Ledger, Pace, Scope};
use kq_replica::{Durability, Leader, ReplicaView};

/// The broker's flow control state: a congestion window for each log directory, and a pace for each broker that
/// replicates its partitions. Appends fill the windows, commits and syncs drain them, and `tick` resumes the produce
/// requests that fit again.
#[derive(Debug, Default)]
pub(crate) struct Flow {
    /// By the index of the log directory.
    dirs: Vec<DirFlow>,
    /// By the broker whose replicas are behind, which may be this one.
    paces: SmallMap<NodeId, Pace>,
    watch: watch::Watch,
    /// A window may be full, a pace may apply, or requests may be waiting.
    is_congested: bool,
    /// When to admit more requests, even if nothing is committed.
    admit_at: Option<Millis>,
    /// A waiting request may be for a partition whose leader has been replaced or suspended.
    has_lost_leader: bool,
}

/// A limit at which a produce request may have to queue: a lagging broker's pace, or a log directory's window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Gate {
    Pace(NodeId),
    Window(usize),
}

/// The gates that a request has passed or waited at. It waits at none of them again.
#[derive(Debug, Default)]
pub(crate) struct PassedGates(Vec<Gate>);

/// One log's share of the bytes that its directory's flow control counts.
#[derive(Debug, Default)]
pub(super) struct LogFlow {
    /// The directory that has counted the bytes below.
    dir: usize,
    /// Bytes in the window until they are committed. Used by a leader that has followers.
    uncommitted: Ledger,
    /// Bytes in the window until they are synced. Used without followers, and in page-cache mode.
    unsynced: Ledger,
    /// Bytes in the directory's [`Backlog`].
    backlog: Ledger,
    /// In page-cache mode: the offset up to which a sync is due, and what has been appended since.
    sync_until: Offset,
    uncounted_bytes: u64,
    /// The bytes and the records of the last append.
    last_append: (u64, u64),
    /// A consumer has read the log since the last append. In disk mode it sees only synced records, so it waits for the
    /// directory's syncs.
    has_consumers: bool,
    watched: Option<Box<watch::WatchedLog>>,
}

impl LogFlow {
    pub(super) fn on_consumed(&mut self) {
        self.has_consumers = true;
    }
}

/// The source of an append, which decides whether its bytes count against the window.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AppendOrigin {
    /// A producer that waits for no sync, of a partition with a single replica.
    LoneProducer,
    Producer,
    /// A coordinator never waits for the window.
    Coordinator,
    /// Replication from the partition's leader, whose own window limits these bytes.
    Leader,
}

impl Flow {
    pub(super) fn deadline(&self) -> Option<Millis> {
        match (self.admit_at, self.watch.scan_at) {
            (Some(admit_at), Some(scan_at)) => Some(admit_at.min(scan_at)),
            (admit_at, scan_at) => admit_at.or(scan_at),
        }
    }

    #[inline]
    fn dir(&mut self, index: usize) -> &mut DirFlow {
        if self.dirs.len() <= index {
            self.dirs.resize_with(index + 1, DirFlow::default);
        }
        &mut self.dirs[index]
    }

    pub(crate) fn appended_bytes(&self, dir: usize) -> u64 {
        self.dirs.get(dir).map_or(0, |dir| dir.appended_bytes)
    }

    #[inline]
    pub(super) fn is_congested(&self) -> bool {
        self.is_congested
    }

    pub(crate) fn on_leader_lost(&mut self) {
        self.has_lost_leader = true;
    }

    /// The first gate at which a request has to queue. `batches` has the log and the size of each of its batches.
    pub(crate) fn find_wait(
        &mut self,
        state: &NodeState,
        replicas: &Replicas,
        conn: ConnId,
        batches: &[(LogId, u64)],
        passed: &mut PassedGates,
    ) -> Option<AppendWait> {
        let mut by_gate: SmallMap<Gate, u64> = SmallMap::new();
        for &(log, bytes) in batches {
            if let Some(hosted) = replicas.hosted(log).filter(|hosted| takes_appends(hosted))
                && !is_internal(state, hosted)
            {
                hosted.gates().for_each(|gate| *by_gate.get_or_insert_default(gate) += bytes);
            }
        }
        for (gate, bytes) in by_gate {
            if passed.0.contains(&gate) {
                continue;
            }
            passed.0.push(gate);
            if self.must_wait(state, gate, conn, bytes) {
                return Some(AppendWait::Turn { gate, bytes, logs: batches.iter().map(|(log, _)| *log).collect() });
            }
        }
        None
    }

    fn must_wait(&mut self, state: &NodeState, gate: Gate, conn: ConnId, bytes: u64) -> bool {
        match gate {
            Gate::Pace(node) => self.paces.get_or_insert_default(node).must_wait(state.now, conn, bytes, &state.tuning),
            Gate::Window(dir) => self.dir(dir).must_wait(conn, bytes, &state.tuning),
        }
    }

    pub(super) fn enqueue(&mut self, gate: Gate, token: Token, bytes: u64, logs: Vec<LogId>) {
        self.is_congested = true;
        match gate {
            Gate::Pace(node) => self.paces.get_or_insert_default(node).turns.enqueue(token, bytes, logs),
            Gate::Window(dir) => self.dir(dir).turns.enqueue(token, bytes, logs),
        }
    }

    /// Continues the requests whose turn has come.
    fn admit(&mut self, cx: &mut Cx<'_, '_>) {
        let state = cx.state;
        let tuning = &state.tuning;
        let mut has_admitted = false;
        let mut admit = |token: Token| {
            cx.complete_part(token, 0, PartitionStatus::Done);
            has_admitted = true;
        };
        for dir in &mut self.dirs {
            let mut free_bytes = dir.free_bytes(tuning);
            while free_bytes > 0
                && let Some((token, bytes)) = dir.turns.take_next()
            {
                free_bytes = free_bytes.saturating_sub(bytes);
                admit(token);
            }
        }
        for pace in self.paces.values_mut() {
            while let Some(token) = pace.take_next(state.now, tuning) {
                admit(token);
            }
        }

        // An admitted request may append nothing, and then no commit triggers the next admission. So set a timer.
        let paced_at = self.paces.values().filter(|pace| !pace.turns.is_empty()).filter_map(Pace::free_at).min();
        self.admit_at = if has_admitted { Some(state.now + 1) } else { paced_at };
        self.is_congested = self.dirs.iter().any(|dir| dir.is_congested(tuning))
            || self.paces.values().any(|pace| pace.scope() != Scope::None);
    }
}

fn takes_appends(hosted: &HostedReplica) -> bool {
    hosted.leader().is_ok() && !hosted.is_suspended()
}

/// The offset below which a leader's records have left the window, normally the high watermark. While commits are
/// overdue or the partition is under min ISR, the local sync suffices, so that a failing follower blocks neither
/// `acks=1` nor other partitions.
#[inline]
fn released_end(leader: &Leader, is_overdue: bool) -> Offset {
    if is_overdue || leader.is_under_min_isr() {
        leader.high_watermark().max(ReplicaView::Leader(leader).synced())
    } else {
        leader.high_watermark()
    }
}

impl HostedReplica {
    pub(super) fn gates(&self) -> impl Iterator<Item = Gate> {
        let paces = self.flow.watched.iter().flat_map(|watched| &watched.paced_by);
        paces.copied().map(Gate::Pace).chain(self.dir.map(Gate::Window))
    }

    /// Whether the caller must start a sync for counted bytes, which page-cache mode would not do by itself.
    pub(super) fn request_sync_for_window(&mut self) -> bool {
        let is_due = self.flow.sync_until > 0;
        match &mut self.state {
            State::Leading(leader) => is_due && leader.request_sync(),
            State::Following(follower) => is_due && follower.request_sync(),
            State::Opening | State::Offline(_) => false,
        }
    }

    /// Whether this leader's commits take longer than `Tuning::slow_ms`, which queueing in the window cannot explain.
    pub(crate) fn has_overdue_commits(&self) -> bool {
        self.flow.watched.as_ref().is_some_and(|watched| watched.is_overdue)
    }
}

impl Flow {
    #[inline]
    pub(super) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        if self.watch.scan_at.is_some_and(|at| at <= cx.now) {
            self.scan_replication(cx, replicas);
        }
        if self.is_congested || self.admit_at.is_some() {
            if std::mem::take(&mut self.has_lost_leader) {
                self.admit_misdirected_requests(cx, replicas);
            }
            self.admit(cx);
        }
    }

    /// Resumes the queued requests that would be refused, so that their clients look for another leader at once.
    #[cold]
    fn admit_misdirected_requests(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        let is_refused = |log: LogId| !replicas.hosted(log).is_some_and(takes_appends);
        let at_windows = self.dirs.iter_mut().map(|dir| &mut dir.turns);
        let at_paces = self.paces.values_mut().map(|pace| &mut pace.turns);
        for token in at_windows.chain(at_paces).flat_map(|turns| turns.take_for_logs(is_refused)) {
            cx.complete_part(token, 0, PartitionStatus::Done);
        }
    }

    /// Counts batches that are about to be written at these offsets.
    #[inline]
    pub(super) fn count_appended(
        &mut self,
        state: &NodeState,
        log: LogId,
        hosted: &mut HostedReplica,
        offsets: (Offset, Offset),
        mut bytes: u64,
        origin: AppendOrigin,
    ) {
        let now = state.now;
        let tuning = &state.tuning;
        hosted.appended_bytes.add(hosted.known_high_watermark(), offsets.1, bytes);
        let is_disk_mode = hosted.durability() == Durability::Disk;
        let has_followers = hosted.leader().is_ok_and(|leader| leader.has_followers());
        let is_producer = matches!(origin, AppendOrigin::LoneProducer | AppendOrigin::Producer);
        let own = &mut hosted.flow;
        own.last_append = (bytes, offsets.1.abs_diff(offsets.0));
        if own.uncommitted.is_empty() && own.unsynced.is_empty() && own.backlog.is_empty() {
            own.dir = hosted.dir.unwrap_or(0);
        }

        if has_followers {
            self.watch_append(state, log, own, offsets.0);
            if is_producer {
                own.uncommitted.add(offsets, bytes);
                self.is_congested |= self.dir(own.dir).add(now, bytes, tuning);
            }
        }

        let has_consumers = std::mem::take(&mut own.has_consumers);
        let dir = self.dir(own.dir);
        dir.appended_bytes += bytes;
        if is_disk_mode {
            if origin != AppendOrigin::LoneProducer || has_consumers {
                dir.note_dependence(now, tuning);
            }
            if has_followers || origin == AppendOrigin::Leader {
                own.backlog.add(offsets, bytes);
                dir.backlog.add(now, bytes, tuning);
                self.is_congested |= dir.backlog.is_full(tuning);
                return self.watch.start(now, tuning);
            }
        } else if !dir.is_depended_on(now) {
            return;
        } else {
            // Small amounts are left to the kernel, so that page-cache mode does not sync for each request.
            own.uncounted_bytes += bytes;
            if own.uncounted_bytes < tuning.page_cache_sync_bytes {
                return;
            }
            bytes = std::mem::take(&mut own.uncounted_bytes);
            own.sync_until = offsets.1;
        }

        if is_producer {
            own.unsynced.add(offsets, bytes);
            let is_full = dir.add(now, bytes, tuning);
            self.is_congested |= is_full;
        }
    }

    /// Counts the bytes below `synced` as synced. A log that closes passes [`Offset::MAX`].
    pub(super) fn count_synced(&mut self, state: &NodeState, hosted: &mut HostedReplica, synced: Offset) {
        let own = &mut hosted.flow;
        if synced >= own.sync_until {
            own.sync_until = 0;
        }
        if let bytes @ 1.. = own.unsynced.release(synced) {
            self.dir(own.dir).complete(state.now, bytes, &state.tuning);
        }
        if !own.backlog.is_empty() {
            self.dir(own.dir).backlog.complete(state.now, own.backlog.release(synced), &state.tuning);
        }
    }

    /// Takes a log's committed bytes out of the window.
    #[inline]
    pub(super) fn count_committed(&mut self, state: &NodeState, hosted: &mut HostedReplica) {
        if hosted.flow.uncommitted.is_empty() {
            return;
        }
        let end = hosted.leader().map_or(Offset::MAX, |leader| released_end(leader, hosted.has_overdue_commits()));
        if let bytes @ 1.. = hosted.flow.uncommitted.release(end) {
            self.dir(hosted.flow.dir).complete(state.now, bytes, &state.tuning);
        }
    }

    /// Releases all pending bytes of a log that is closed or removed.
    pub(super) fn close(&mut self, state: &NodeState, hosted: &mut HostedReplica) {
        self.count_synced(state, hosted, Offset::MAX);
        if let bytes @ 1.. = hosted.flow.uncommitted.release(Offset::MAX) {
            self.dir(hosted.flow.dir).complete(state.now, bytes, &state.tuning);
        }
    }

    pub(crate) fn backlog(&self, dir: usize) -> Option<&Backlog> {
        self.dirs.get(dir).map(|dir| &dir.backlog)
    }

    /// The ids of the directories whose backlog is at its limit.
    pub(crate) fn lagging_dirs(&self, log_dirs: &LogDirs) -> Vec<Uuid> {
        let lagging = self.dirs.iter().enumerate().filter(|(_, dir)| dir.backlog.is_at_limit());
        lagging.filter_map(|(index, _)| log_dirs.id_if_online(index)).collect()
    }

    /// Whether a follower's directory may take more records that are not synced.
    pub(crate) fn may_fetch_ahead(&self, state: &NodeState, hosted: &HostedReplica) -> bool {
        self.backlog(hosted.flow.dir).is_none_or(|backlog| !backlog.is_full(&state.tuning))
    }
}

/// The approximate size of this many records of a log, or 0 if nothing is known of them.
pub(crate) fn estimate_bytes(state: &NodeState, replicas: &Replicas, log: LogId, records: Offset) -> u64 {
    let Some(hosted) = replicas.hosted(log) else { return 0 };
    let whole_log = || {
        let (replica, _) = hosted.open_replica()?;
        Some((state.log_sizes.get(log)?.bytes, replica.end().abs_diff(replica.start())))
    };
    let sample = Some(hosted.flow.last_append).filter(|(_, count)| *count > 0).or_else(whole_log);
    sample.map_or(0, |sample| bytes_of(records, sample))
}

/// Estimates the size of `records` records from the average size in a sample of `bytes` and `count` records.
fn bytes_of(records: Offset, (bytes, count): (u64, u64)) -> u64 {
    bytes.saturating_mul(records.max(0) as u64) / count.max(1)
}
