//! The acquisition locks of one share session, and the acknowledgements that have not been sent yet.

use super::AcknowledgeType;
use kq_base::types::{NodeId, TopicId};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A lock is renewed this many times per lock duration, so that one slow request does not lose it.
const RENEWALS_PER_DURATION: u32 = 3;

pub(crate) type TopicIdPartition = (TopicId, i32);

/// The ranges of each partition, ascending and without overlaps once they are taken from [`Locks`].
pub(crate) type Acknowledgements = BTreeMap<TopicIdPartition, Vec<OffsetRange>>;

/// Identifies one partition's part of one ShareFetch response. It distinguishes two deliveries of the same offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct AcquisitionId {
    pub leader: NodeId,
    pub partition: TopicIdPartition,
    pub sequence: u64,
}

/// Offsets with one acknowledgement type. Both ends are inclusive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct OffsetRange {
    pub first: i64,
    pub last: i64,
    pub kind: AcknowledgeType,
}

#[derive(Clone, Copy)]
struct Lock {
    first: i64,
    sequence: u64,
    expires_at: Instant,
    /// `None` once the leader has refused a renewal.
    renew_at: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Locks {
    /// Ranges of unacknowledged offsets, by their last offset.
    held: BTreeMap<(TopicIdPartition, i64), Lock>,
    pending: Acknowledgements,
    pending_since: Option<Instant>,
}

impl Locks {
    /// Adds a lock. Older locks and unsent acknowledgements that overlap it have expired on the leader.
    pub(crate) fn acquire(&mut self, id: AcquisitionId, first: i64, last: i64, now: Instant, duration: Duration) {
        while let Some((key, _)) = self.next_lock(id.partition, first).filter(|(_, lock)| lock.first <= last) {
            self.held.remove(&key);
        }
        if let Some(ranges) = self.pending.get_mut(&id.partition) {
            ranges.retain(|range| range.last < first || last < range.first);
        }
        let renew_at = Some(now + duration / RENEWALS_PER_DURATION);
        let lock = Lock { first, sequence: id.sequence, expires_at: now + duration, renew_at };
        self.held.insert((id.partition, last), lock);
    }

    pub(crate) fn holds(&self, id: AcquisitionId, offset: i64) -> bool {
        self.find(id, offset).is_some()
    }

    /// Whether any record is still unacknowledged.
    pub(crate) fn holds_any(&self) -> bool {
        !self.held.is_empty()
    }

    /// Queues an acknowledgement, unless its lock is lost: the leader would refuse it together with all others of
    /// the partition.
    pub(crate) fn acknowledge(&mut self, id: AcquisitionId, range: OffsetRange, now: Instant) {
        let Some((key, lock)) = self.find(id, range.first).filter(|(key, _)| range.last <= key.1) else { return };
        if range.last < key.1 {
            self.held.insert(key, Lock { first: range.last + 1, ..lock });
        } else {
            self.held.remove(&key);
        }
        if lock.first < range.first {
            self.held.insert((id.partition, range.first - 1), lock);
        }
        self.pending_since.get_or_insert(now);
        let ranges = self.pending.entry(id.partition).or_default();
        match ranges.last_mut() {
            Some(previous) if previous.kind == range.kind && previous.last.checked_add(1) == Some(range.first) => {
                previous.last = range.last;
            }
            _ => ranges.push(range),
        }
    }

    /// When the oldest unsent acknowledgement was queued.
    pub(crate) fn pending_since(&self) -> Option<Instant> {
        self.pending_since
    }

    pub(crate) fn pending_partitions(&self) -> impl Iterator<Item = &TopicIdPartition> {
        self.pending.keys()
    }

    pub(crate) fn take_pending(&mut self) -> Acknowledgements {
        self.pending_since = None;
        let mut pending = std::mem::take(&mut self.pending);
        pending.retain(|_, ranges| !ranges.is_empty());
        pending.values_mut().for_each(|ranges| ranges.sort_unstable_by_key(|range| range.first));
        pending
    }

    pub(crate) fn next_renewal(&self) -> Option<Instant> {
        self.held.values().filter_map(|lock| lock.renew_at).min()
    }

    /// The renewals of all locks, including those that are not due yet, so that they share a request.
    pub(crate) fn renewals(&self) -> Acknowledgements {
        let mut renewals = Acknowledgements::new();
        for (&(partition, last), lock) in self.held.iter().filter(|(_, lock)| lock.renew_at.is_some()) {
            let range = OffsetRange { first: lock.first, last, kind: AcknowledgeType::Renew };
            renewals.entry(partition).or_default().push(range);
        }
        renewals
    }

    /// Applies the response to [`Locks::renewals`]. The locks of `refused` partitions last until they expire.
    pub(crate) fn renewed(&mut self, refused: &[TopicIdPartition], now: Instant, duration: Duration) {
        for ((partition, _), lock) in self.held.iter_mut().filter(|(_, lock)| lock.renew_at.is_some()) {
            if refused.contains(partition) {
                lock.renew_at = None;
            } else {
                lock.expires_at = now + duration;
                lock.renew_at = Some(now + duration / RENEWALS_PER_DURATION);
            }
        }
    }

    /// Removes expired locks, and returns whether there were any.
    pub(crate) fn expire(&mut self, now: Instant) -> bool {
        let before = self.held.len();
        self.held.retain(|_, lock| lock.expires_at > now);
        self.held.len() < before
    }

    /// Lets the locks of a partition that has moved expire at `deadline`.
    pub(crate) fn end_partition_at(&mut self, partition: TopicIdPartition, deadline: Instant) {
        for (_, lock) in self.held.iter_mut().filter(|(key, _)| key.0 == partition) {
            lock.expires_at = lock.expires_at.min(deadline);
            lock.renew_at = None;
        }
    }

    /// Removes the locks of a partition that has moved, and returns whether there were any.
    pub(crate) fn remove_partition(&mut self, partition: TopicIdPartition) -> bool {
        let before = self.held.len();
        self.held.retain(|key, _| key.0 != partition);
        self.held.len() < before
    }

    fn find(&self, id: AcquisitionId, offset: i64) -> Option<((TopicIdPartition, i64), Lock)> {
        self.next_lock(id.partition, offset).filter(|(_, lock)| lock.first <= offset && lock.sequence == id.sequence)
    }

    /// The partition's first lock that ends at or after `offset`.
    fn next_lock(&self, partition: TopicIdPartition, offset: i64) -> Option<((TopicIdPartition, i64), Lock)> {
        self.held.range((partition, offset)..=(partition, i64::MAX)).next().map(|(key, lock)| (*key, *lock))
    }
}

#[cfg(test)]
mod tests {
    use super::AcknowledgeType::{Accept, Release, Renew};
    use super::*;

    const DURATION: Duration = Duration::from_secs(30);

    fn id(sequence: u64) -> AcquisitionId {
        AcquisitionId { sequence, ..AcquisitionId::default() }
    }

    fn ranges(acknowledgements: &Acknowledgements) -> Vec<(i64, i64, AcknowledgeType)> {
        acknowledgements.values().flatten().map(|range| (range.first, range.last, range.kind)).collect()
    }

    #[test]
    fn only_held_offsets_are_acknowledged_and_the_rest_is_renewed() {
        let mut locks = Locks::default();
        let now = Instant::now();
        locks.acquire(id(1), 10, 19, now, DURATION);
        for (offset, kind) in [(15, Release), (10, Accept), (11, Accept), (11, Release), (20, Accept)] {
            locks.acknowledge(id(1), OffsetRange { first: offset, last: offset, kind }, now);
        }
        assert_eq!(ranges(&locks.take_pending()), [(10, 11, Accept), (15, 15, Release)]);
        assert_eq!(ranges(&locks.renewals()), [(12, 14, Renew), (16, 19, Renew)]);
        locks.acquire(id(2), 12, 15, now, DURATION);
        assert!(!locks.holds(id(1), 12) && locks.holds(id(2), 12) && locks.holds(id(1), 16));
    }

    #[test]
    fn a_lock_outlasts_a_refused_renewal_until_it_expires() {
        let mut locks = Locks::default();
        let now = Instant::now();
        locks.acquire(id(1), 0, 0, now, DURATION);
        locks.renewed(&[], now + DURATION / 2, DURATION);
        locks.renewed(&[id(1).partition], now + DURATION, DURATION);
        assert!(!locks.expire(now + DURATION) && locks.next_renewal().is_none());
        assert!(locks.expire(now + DURATION * 2) && !locks.holds_any());
    }
}
