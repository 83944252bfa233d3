//! The state that the caller and the consumer's threads share, and the division of the caller's demand among leaders.

use super::Attempts;
use super::locks::{Locks, TopicIdPartition};
use super::records::Acquisition;
use crate::connection::Settings;
use crate::records::consumer::limits::Limits;
use kq::client::Broker;
use kq_base::types::{ErrorCode, NodeId, Uuid};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::password::random_bytes;
use kq_share::UNCOUNTED_MEMBER_PREFIX;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The longest wait of a fetch that acknowledgements, renewals or other leaders may have to wait for.
const SHORT_WAIT_MS: i32 = 100;
/// The wait of a fetch from a leader without records while another leader has some.
const PROBE_WAIT_MS: i32 = 5;
/// Maximum number of warnings that wait to be printed.
const WARNINGS_MAX: usize = 16;
/// Minimum interval between warnings about retries.
const RETRY_WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Errors that retrying cannot fix.
const FATAL: [ErrorCode; 6] = [
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::GroupIdNotFound,
    ErrorCode::GroupMaxSizeReached,
    ErrorCode::InvalidGroupId,
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::UnsupportedVersion,
];

pub(crate) fn is_fatal(failure: &Failure) -> bool {
    failure.is_authentication() || failure.kind == Kind::Usage || failure.is_any(&FATAL)
}

pub(crate) struct Shared {
    pub settings: Settings,
    pub limits: Limits,
    pub group: String,
    pub topic: String,
    pub member_id: String,
    /// Notified after every change of the state that another thread may wait for.
    pub changed: Condvar,
    state: Mutex<State>,
}

impl Shared {
    pub(crate) fn new(settings: &Settings, group: &str, topic: &str, attempts: Attempts) -> Result<Shared, Failure> {
        if group.trim().is_empty() {
            return Err(Failure::usage("the name of the share group is empty"));
        }
        let random = random_bytes()?;
        let mut member_id = Uuid(std::array::from_fn(|index| random[index])).to_text();
        if attempts == Attempts::OnlyReleases {
            // The ID keeps the form of a UUID, which some versions of Kafka require.
            member_id.replace_range(..UNCOUNTED_MEMBER_PREFIX.len(), UNCOUNTED_MEMBER_PREFIX);
        }
        Ok(Shared {
            settings: settings.clone(),
            limits: Limits::from_settings(settings, None)?,
            group: group.to_owned(),
            topic: topic.to_owned(),
            member_id,
            changed: Condvar::new(),
            state: Mutex::default(),
        })
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a change, but not beyond `deadline`.
    pub(crate) fn wait<'a>(&self, state: MutexGuard<'a, State>, deadline: Instant) -> MutexGuard<'a, State> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        self.changed.wait_timeout(state, timeout).unwrap_or_else(PoisonError::into_inner).0
    }
}

#[derive(Default)]
pub(crate) struct State {
    /// Number of records that the caller still allows, including those in `acquired` and in fetches in flight.
    pub wanted: usize,
    /// Whether a fetch may exceed `wanted` to acquire the rest of a large batch.
    pub allows_whole_batches: bool,
    pub is_ordered: bool,
    /// Records that the caller has not seen yet.
    pub acquired: Vec<Acquisition>,
    /// Every broker that has led an assigned partition. Each has a session thread.
    pub leaders: BTreeMap<NodeId, Leader>,
    pub is_metadata_stale: bool,
    pub is_woken: bool,
    pub is_closing: bool,
    pub failure: Option<Failure>,
    pub warnings: Vec<String>,
    retry_warned_at: Option<Instant>,
}

pub(crate) struct Leader {
    pub broker: Broker,
    /// The assigned partitions that this broker leads.
    pub partitions: BTreeSet<TopicIdPartition>,
    pub locks: Locks,
    /// `MaxRecords` of the fetch in flight.
    pub reserved: usize,
    /// Whether the session is connected and has no request in flight.
    pub is_ready: bool,
    /// Whether the latest fetch returned records.
    pub has_records: bool,
    /// The earliest time of the next connection attempt or fetch. Leaders take turns in this order.
    pub next_fetch_at: Instant,
}

impl Leader {
    pub(crate) fn new(broker: Broker, now: Instant) -> Leader {
        Leader {
            broker,
            partitions: BTreeSet::new(),
            locks: Locks::default(),
            reserved: 0,
            is_ready: false,
            has_records: false,
            next_fetch_at: now,
        }
    }

    fn may_fetch(&self, now: Instant) -> bool {
        !self.partitions.is_empty() && self.reserved == 0 && self.next_fetch_at <= now
    }
}

/// The limits of one fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Allowance {
    pub records: usize,
    pub wait_ms_max: i32,
    pub whole_batches: bool,
}

impl State {
    pub(crate) fn acquired_offsets(&self) -> usize {
        self.acquired.iter().map(Acquisition::offsets).fold(0, usize::saturating_add)
    }

    /// The part of the demand that leader `id` may fetch now. All fetches together never exceed the demand, so
    /// leaders take turns if it is smaller than their number.
    pub(crate) fn allowance(&self, id: NodeId, now: Instant) -> Option<Allowance> {
        let leader = self.leaders.get(&id).filter(|leader| leader.may_fetch(now))?;
        let reserved: usize = self.leaders.values().map(|leader| leader.reserved).sum();
        let free = self.wanted.saturating_sub(self.acquired_offsets()).saturating_sub(reserved);
        let others = || self.leaders.values().filter(|other| other.broker.id != id && other.may_fetch(now));
        let is_ahead = |other: &&Leader| (other.next_fetch_at, other.broker.id) < (leader.next_fetch_at, id);
        if others().filter(|other| other.is_ready).filter(is_ahead).count() >= free {
            return None;
        }
        let wait_ms_max = if self.is_ordered && leader.locks.holds_any() {
            0
        } else if !leader.has_records && self.leaders.values().any(|other| other.has_records) {
            PROBE_WAIT_MS
        } else if leader.locks.holds_any() || others().count() >= free {
            SHORT_WAIT_MS
        } else {
            i32::MAX
        };
        Some(Allowance {
            records: free.div_ceil(others().count() + 1),
            wait_ms_max,
            whole_batches: self.allows_whole_batches,
        })
    }

    pub(crate) fn warn(&mut self, warning: String) {
        if self.warnings.len() < WARNINGS_MAX && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Records the failure of a request. The first of `failures` consecutive ones is routine, as after a leader
    /// change, and causes no warning.
    pub(crate) fn request_failed(&mut self, failure: Failure, failures: u32) {
        tracing::debug!("{failure}");
        self.is_metadata_stale = true;
        if is_fatal(&failure) {
            self.failure.get_or_insert(failure);
        } else if failures > 1 && self.retry_warned_at.is_none_or(|at| at.elapsed() >= RETRY_WARNING_INTERVAL) {
            self.retry_warned_at = Some(Instant::now());
            self.warn(format!("{failure}; retrying"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The records that each of three leaders may fetch if they ask in the order 3, 2, 1, twice.
    fn reservations(wanted: usize) -> Vec<usize> {
        let mut state = State { wanted, ..State::default() };
        let now = Instant::now();
        for id in 1..=3 {
            let leader = Leader::new(Broker { id, host: String::new(), port: 0, rack: None }, now);
            state.leaders.insert(id, Leader { partitions: [(Uuid::ZERO, id)].into(), is_ready: true, ..leader });
        }
        for id in [3, 2, 1, 3, 2, 1] {
            if let Some(allowance) = state.allowance(id, now) {
                state.leaders.get_mut(&id).unwrap().reserved = allowance.records;
            }
        }
        state.leaders.values().map(|leader| leader.reserved).collect()
    }

    #[test]
    fn leaders_share_the_demand_and_never_exceed_it() {
        assert_eq!([0, 1, 2, 10].map(reservations), [[0, 0, 0], [1, 0, 0], [1, 1, 0], [3, 3, 4]]);
    }
}
