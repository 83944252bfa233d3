//! [`MemoryAccount`]: how much memory the state of clients takes, and whether more fits.
//!
//! State cannot be evicted, and a start loads all of it again. So it gets a third of the limit, by an estimate from its counts.
//! As it grows, health warns, then idle producers expire early, and then new state is refused. The measured memory of the
//! process covers what the estimate misses.

mod creators;
mod pressure;
mod report;

pub(crate) use creators::Creators;
use pressure::Pauses;

use kq_base::limits::{MemoryLimit, Pool};
use kq_base::types::Millis;
use std::cell::Cell;

/// A count visits every replica, so the time between two grows with their number.
const REPLICAS_COUNTED_PER_MS: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateKind {
    Producers,
    /// With their offsets and share-partitions.
    Groups,
    TransactionalIds,
}

impl StateKind {
    pub(crate) const ALL: [StateKind; 3] = [StateKind::Producers, StateKind::Groups, StateKind::TransactionalIds];
}

#[derive(Debug, Default)]
pub(crate) struct MemoryAccount {
    pub limit: MemoryLimit,
    /// The limit at which the kernel kills the process.
    pub hard_limit: MemoryLimit,
    /// The memory of the process, without the page cache.
    measured_bytes: u64,
    is_under_pressure: bool,
    pub pauses: Pauses,
    /// By [`StateKind`].
    state_bytes: [usize; 3],
    /// A failover may bring the coordinators of another broker, which are about as large as this one's.
    has_peers: bool,
    next_count_at: Millis,
    /// What the current request has added to the state.
    created: Cell<Option<StateKind>>,
}

impl MemoryAccount {
    /// Takes the driver's measurement, and returns whether the state is to be counted again.
    pub(crate) fn set_measured(&mut self, now: Millis, bytes: u64) -> bool {
        self.measured_bytes = bytes;
        now >= self.next_count_at
    }

    /// Takes a count of the state, which has visited this many replicas.
    pub(crate) fn set_counted(&mut self, now: Millis, state_bytes: [usize; 3], replicas: usize, has_peers: bool) {
        self.state_bytes = state_bytes;
        self.has_peers = has_peers;
        self.next_count_at = now + (replicas / REPLICAS_COUNTED_PER_MS) as Millis;
    }

    pub(crate) fn bytes(&self, kind: StateKind) -> usize {
        self.state_bytes[kind as usize]
    }

    /// With the reserve for a failover. Followers have the producers already.
    fn reserved_bytes_of(&self, kind: StateKind) -> usize {
        if self.has_peers && kind != StateKind::Producers { 2 * self.bytes(kind) } else { self.bytes(kind) }
    }

    fn reserved_bytes(&self) -> usize {
        StateKind::ALL.into_iter().map(|kind| self.reserved_bytes_of(kind)).sum()
    }

    fn bound(&self) -> usize {
        self.limit.of(Pool::State)
    }

    /// The state beyond its bound, which a failover or a start has brought. Buffers have to do without that much.
    pub(crate) fn excess_bytes(&self) -> usize {
        self.state_bytes.iter().sum::<usize>().saturating_sub(self.bound())
    }

    /// Whether the process is about to reach its limit, and `bytes` of state are enough to matter.
    fn is_exhausted_with(&self, bytes: usize) -> bool {
        self.measured_bytes >= self.limit.0 - 2 * self.limit.margin() && bytes as u64 >= self.limit.0 / 256
    }

    /// Whether all state has reached `percent` of its bound. A kind with less than an eighth of the bound is spared, so that
    /// abandoned groups keep out no producers.
    fn has_reached(&self, kind: StateKind, percent: usize) -> bool {
        let is_large = self.reserved_bytes_of(kind) >= self.bound() / 8;
        (is_large && self.reserved_bytes() >= self.bound() / 100 * percent) || self.is_exhausted_with(self.bytes(kind))
    }

    /// Like `has_reached`, without the reserve for a failover, which may be in use by now.
    #[inline]
    fn exceeds_by(&self, kind: StateKind, excess_bytes: usize) -> bool {
        let bytes = self.bytes(kind);
        (bytes >= self.bound() / 8 && self.excess_bytes() >= excess_bytes) || self.is_exhausted_with(bytes)
    }

    fn warns_of(&self, kind: StateKind) -> bool {
        self.has_reached(kind, 60)
    }

    pub(crate) fn expires_producers_early(&self) -> bool {
        self.has_reached(StateKind::Producers, 80)
    }

    /// Whether a new producer, group or transactional ID has to wait.
    pub(crate) fn refuses(&self, kind: StateKind) -> bool {
        self.has_reached(kind, 100)
    }

    /// Whether a producer's first batch in a partition has to wait. Until then, those that have their IDs can use more partitions.
    #[inline]
    pub(crate) fn refuses_first_batches(&self) -> bool {
        self.exceeds_by(StateKind::Producers, self.bound() / 4)
    }

    /// Whether even existing groups and transactional IDs may not add offsets or partitions. The next step would be a kill.
    pub(crate) fn refuses_growth(&self, kind: StateKind) -> bool {
        self.exceeds_by(kind, self.bound() / 2)
    }

    /// What the process can still take, for work that may be cut short.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.limit.0.saturating_sub(self.measured_bytes + self.limit.margin())
    }

    /// Whether coordinators load one partition at a time, so that some are complete when the memory ends.
    pub(crate) fn is_scarce(&self) -> bool {
        self.measured_bytes >= self.limit.0 / 2
    }

    /// Whether the load of a coordinator's partition may go on. Only a hard limit ends it, and small ones always fit into
    /// the margin.
    pub(crate) fn may_continue_load(&self, loaded_bytes: usize) -> bool {
        let limit = self.hard_limit;
        let is_small = (loaded_bytes as u64).saturating_mul(16) < limit.0 / 256;
        is_small || self.measured_bytes < limit.0 - 2 * limit.margin()
    }

    pub(crate) fn note_created(&self, kind: StateKind) {
        self.created.set(Some(kind));
    }

    #[inline]
    pub(crate) fn take_created(&self) -> Option<StateKind> {
        self.created.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bound is 1,000,000 bytes.
    fn account(state_bytes: [usize; 3], has_peers: bool) -> MemoryAccount {
        MemoryAccount { limit: MemoryLimit(3_000_000), state_bytes, has_peers, ..MemoryAccount::default() }
    }

    #[test]
    fn the_steps_come_in_order() {
        let steps = [590_000, 600_000, 800_000, 1_000_000, 1_250_000, 1_500_000].map(|bytes| {
            let it = account([bytes, 0, 0], true);
            let kind = StateKind::Producers;
            let taken = [
                it.warns_of(kind),
                it.expires_producers_early(),
                it.refuses(kind),
                it.refuses_first_batches(),
                it.refuses_growth(kind),
            ];
            taken.into_iter().take_while(|is_taken| *is_taken).count()
        });
        assert_eq!(steps, [0, 1, 2, 3, 4, 5]);
    }

    #[test]
    fn groups_leave_a_reserve_for_a_failover_and_keep_out_no_producers() {
        let refused = |it: MemoryAccount| StateKind::ALL.map(|kind| it.refuses(kind));
        assert_eq!(refused(account([1_000, 500_000, 0], false)), [false; 3]);
        assert_eq!(refused(account([1_000, 500_000, 0], true)), [false, true, false]);
    }

    #[test]
    fn the_measurement_covers_what_the_estimate_misses() {
        let it = MemoryAccount { measured_bytes: 2_000_000, ..account([0, 20_000, 0], false) };
        assert_eq!(StateKind::ALL.map(|kind| it.refuses(kind)), [false, true, false]);
        assert!(it.may_continue_load(1_000), "the limit is not a hard one");
        let it = MemoryAccount { hard_limit: it.limit, ..it };
        assert_eq!([100, 1_000].map(|bytes| it.may_continue_load(bytes)), [true, false]);
    }
}
