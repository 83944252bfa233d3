//! The inputs of self-healing: demotions and maintenance periods in the metadata, and the brokers' health reports.

use super::codec::fields::row;
use kq_base::types::{DiskSpace, Millis, NodeId, Partition, TopicId, Uuid};
use std::collections::{BTreeMap, BTreeSet};

/// The most sizes, and the most damaged replicas, in one report.
pub const REPORTED_REPLICAS_MAX: usize = 2_000;

/// A broker that registers this respects [`Demotion::leaves_isrs`], as a leader and as the controller.
pub(crate) const LEAVE_ISRS_FEATURE: &str = "kq.leave.isrs";

row! {
    /// A demoted broker leads a partition only if no other replica can.
    struct Demotion, enum DemotionField {
        is_manual: bool => Manual("manual"),
        /// Why the controller has demoted it.
        cause: Option<String> => Cause("cause"),
        /// The slow mark: a controller of release 0.8.0 has demoted it for a slow disk. It counts only with `cause`.
        is_slow: bool => Slow("slow"),
        /// The operator wants it only in the ISRs that need it. It counts only with `is_manual`.
        leaves_isrs: bool => LeavesIsrs("leaves.isrs"),
    }
}

/// The demotion that an operator asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManualDemotion {
    /// A promotion, which also ends an automatic demotion.
    None,
    /// The broker gives up the leadership of its partitions.
    KeepsIsrs,
    /// It also gives up the leadership of the quorum, and leaves the ISRs that can spare it.
    LeavesIsrs,
}

/// The size of an ISR that does not need a slow replica.
pub fn isr_size_without_slow(min_isr: usize) -> usize {
    min_isr.max(2)
}

impl super::Image {
    /// Whether a broker belongs only in the ISRs that need it, and should not lead the quorum.
    pub fn is_slow_broker(&self, id: NodeId) -> bool {
        let demotion = self.tables().demotions.get_or_default(&id);
        (demotion.leaves_isrs && demotion.is_manual) || (demotion.is_slow && demotion.cause.is_some())
    }
}

row! {
    struct HealingState, enum HealingField {
        is_paused: bool => Paused("paused"),
        /// Brokers that are down on purpose, each with the time at which its maintenance period ends.
        maintenance: BTreeMap<NodeId, Millis> => Maintenance("maintenance:"),
    }
}

row! {
    /// The reassignments of one topic that self-healing has started.
    struct HealingMoves, enum HealingMoveField {
        moves: BTreeMap<Partition, super::healing_move::HealingMove> => Move("move:"),
        /// The number of racks that a partition spanned before a move narrowed it.
        racks: BTreeMap<Partition, i32> => Racks("racks:"),
    }
}

/// A broker's latest report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealthReport {
    pub dirs: Vec<DirReport>,
    /// The leaders that have answered no fetch for a long time, and those that answer.
    pub unreachable: Vec<NodeId>,
    pub reachable: Vec<NodeId>,
    /// The time for which commits wait for each follower.
    pub follower_waits_ms: BTreeMap<NodeId, Millis>,
    /// The same for this broker's own disk, in the partitions that it leads.
    pub own_wait_ms: Option<Millis>,
    /// The longest that records have recently waited for their disk, in all replicated partitions.
    pub sync_wait_ms: Millis,
    /// The replicas with known damage.
    pub damaged: BTreeSet<(TopicId, Partition)>,
    /// The local bytes of the largest replicas.
    pub sizes: BTreeMap<(TopicId, Partition), u64>,
    /// No other replica is larger. `None` if the sizes are unknown.
    pub other_bytes_max: Option<u64>,
    /// The topics whose use is yet to be recorded.
    pub used_topics: Vec<TopicId>,
    pub moved: MovedBytes,
    pub offers: Vec<super::handover::Offer>,
    pub commit_sets: Vec<super::commit_set::CommitSetChange>,
    pub final_ends: super::commit_set::FinalEnds,
    /// Only those that are yet to be recorded.
    pub shortened_starts: Vec<super::topic_history::ShortenedStart>,
}

/// The record bytes that a broker has moved since its start. Only a controller of release 0.8.0 uses them, to
/// compare the brokers' `disk` counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MovedBytes {
    /// Received and appended.
    pub written: u64,
    /// Sent to consumers and followers.
    pub sent: u64,
    /// Appended, or loaded for fetches. While a log directory is slow, the much faster ones do not count.
    pub disk: u64,
}

impl HealthReport {
    pub(crate) fn stalled_dirs(&self) -> impl Iterator<Item = &DirReport> {
        self.dirs.iter().filter(|dir| dir.is_stalled)
    }

    pub fn lagging_dirs(&self) -> impl Iterator<Item = Uuid> {
        self.dirs.iter().filter(|dir| dir.is_lagging).map(|dir| dir.id)
    }

    pub(crate) fn slowest_dir(&self) -> Option<&DirReport> {
        self.dirs.iter().max_by_key(|dir| dir.probe_ms)
    }
}

/// See [`DirHealth`](kq_base::monitoring::health::DirHealth).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirReport {
    pub id: Uuid,
    pub path: String,
    pub is_stalled: bool,
    /// Its unsynced backlog has reached the limit in bytes or in time.
    pub is_lagging: bool,
    pub is_full: bool,
    pub is_cordoned: bool,
    pub has_metadata: bool,
    pub probe_ms: Millis,
    pub space: Option<DiskSpace>,
    pub file_system: u64,
    pub epoch: Option<i64>,
    pub has_outdated_logs: bool,
}
