//! [`MemoryAccount`]: how much memory the state of clients takes, and whether more fits.
//!
//! State cannot be evicted, and a start loads all of it again. So it gets a third of the limit, by an estimate from its counts.
//! As it grows, there are three steps: health warns and idle producers expire early, then new state is refused, and then
//! existing state may not grow. The measured memory of the process covers what the estimate misses.

mod creators;
mod new_producers;
mod pressure;
mod report;

pub(crate) use creators::Creators;
pub(crate) use new_producers::NewProducers;
use pressure::Pauses;

use kq_base::limits::{MemoryLimit, Pool};
use kq_base::record::BatchHeader;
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
    /// Set while new producers are refused.
    new_producers: Option<NewProducers>,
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

    /// Whether the process is about to reach its limit.
    fn is_exhausted(&self) -> bool {
        self.measured_bytes >= self.limit.0 - 2 * self.limit.margin()
    }

    /// Whether all state has reached `percent` of its bound. A kind with less than an eighth of the bound is spared, so that
    /// abandoned groups keep out no producers.
    fn has_reached(&self, kind: StateKind, percent: usize) -> bool {
        let is_large = self.reserved_bytes_of(kind) >= self.bound() / 8;
        is_large && (self.reserved_bytes() >= self.bound() / 100 * percent || self.is_exhausted())
    }

    fn warns_of(&self, kind: StateKind) -> bool {
        self.has_reached(kind, 80)
    }

    pub(crate) fn expires_producers_early(&self) -> bool {
        self.warns_of(StateKind::Producers)
    }

    /// Whether a new producer, group or transactional ID has to wait.
    pub(crate) fn refuses(&self, kind: StateKind) -> bool {
        self.has_reached(kind, 100)
    }

    /// Whether even existing producers and groups may not add partitions or offsets. The next step would be a kill. The reserve
    /// for a failover does not count, because it may be in use by now.
    #[inline]
    pub(crate) fn refuses_growth(&self, kind: StateKind) -> bool {
        self.bytes(kind) >= self.bound() / 8 && (self.excess_bytes() >= self.bound() / 2 || self.is_exhausted())
    }

    /// Begins or ends the refusal of new producers, after a count. `unissued` are the IDs that no producer has yet.
    pub(crate) fn track_new_producers(&mut self, unissued: NewProducers) {
        if self.refuses(StateKind::Producers) {
            self.new_producers.get_or_insert(unissued);
        } else {
            self.new_producers = None;
        }
    }

    /// Whether a batch has to wait if its partition does not know its producer. A transactional producer is never new,
    /// because its coordinator has admitted it.
    pub(crate) fn refuses_first_batch(&self, batch: &BatchHeader) -> bool {
        let is_new = self.new_producers.as_ref().is_some_and(|new| new.contains(batch.producer_id));
        (is_new && !batch.is_transactional()) || self.refuses_growth(StateKind::Producers)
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
    use kq_base::record::{Builder, Codec};

    /// The bound is 1,000,000 bytes.
    fn account(state_bytes: [usize; 3], has_peers: bool) -> MemoryAccount {
        MemoryAccount { limit: MemoryLimit(3_000_000), state_bytes, has_peers, ..MemoryAccount::default() }
    }

    #[test]
    fn the_steps_come_in_order() {
        let steps = [790_000, 800_000, 990_000, 1_000_000, 1_490_000, 1_500_000].map(|bytes| {
            let it = account([bytes, 0, 0], true);
            let kind = StateKind::Producers;
            let taken = [it.warns_of(kind), it.refuses(kind), it.refuses_growth(kind)];
            taken.into_iter().take_while(|is_taken| *is_taken).count()
        });
        assert_eq!(steps, [0, 1, 1, 2, 2, 3]);
    }

    #[test]
    fn a_producer_is_new_if_its_id_was_unissued_when_the_pool_became_full() {
        let mut it = account([0; 3], true);
        let mut refused_after_count = |bytes, own_block, next_block| {
            it.state_bytes[0] = bytes;
            it.track_new_producers(NewProducers { own_block, next_block });
            [4, 5, 1_500, 2_000].map(|id| {
                let mut builder = Builder::new(Codec::None, None);
                builder.set_producer(id, 0, 0);
                builder.push(0, None, None, &[]);
                it.refuses_first_batch(&BatchHeader::peek(&builder.finish()).unwrap())
            })
        };
        assert_eq!(refused_after_count(1_000_000, 5..1_000, 2_000), [false, true, false, true]);
        assert_eq!(refused_after_count(1_400_000, 9..1_000, 3_000), [false, true, false, true]);
        assert_eq!(refused_after_count(1_500_000, 9..1_000, 3_000), [true; 4]);
        assert_eq!(refused_after_count(990_000, 9..1_000, 3_000), [false; 4]);
    }

    #[test]
    fn groups_leave_a_reserve_for_a_failover_and_keep_out_no_producers() {
        let refused = |it: MemoryAccount| StateKind::ALL.map(|kind| it.refuses(kind));
        assert_eq!(refused(account([1_000, 500_000, 0], false)), [false; 3]);
        assert_eq!(refused(account([1_000, 500_000, 0], true)), [false, true, false]);
    }

    #[test]
    fn the_measurement_covers_what_the_estimate_misses() {
        let it = MemoryAccount { measured_bytes: 2_000_000, ..account([100_000, 125_000, 0], false) };
        assert_eq!(StateKind::ALL.map(|kind| it.refuses(kind)), [false, true, false]);
        assert!(it.may_continue_load(1_000), "the limit is not a hard one");
        let it = MemoryAccount { hard_limit: it.limit, ..it };
        assert_eq!([100, 1_000].map(|bytes| it.may_continue_load(bytes)), [true, false]);
    }
}
