//! [`CopiedProducers`]: keeps a follower that copies old records from reviving the producers that its leader has expired.
//!
//! A leader's producer state follows its log. So if it has a batch and lacks the batch's producer, it has expired that
//! producer. It lists its producers to a follower that is behind, and the follower forgets the others as it copies their
//! batches. Record timestamps are no evidence, because clients choose them. A single offset would not do either, because one
//! hanging transaction would hold it back for good.
//!
//! A start replays the log after the last snapshot, which would revive the producers too. So the follower takes a snapshot
//! whenever it has forgotten as many producers as it keeps, and at the end of the copy.

use super::Replicas;
use kq_base::record::BatchHeader;
use kq_base::types::{Epoch, LogId, Offset, ProducerId};
use kq_replica::{Follower, ReplicatedBatch};

/// During a copy, fewer forgotten producers are not worth the syncs of a snapshot. They take about 30 KB after a replay.
const FORGOTTEN_PER_SNAPSHOT_MIN: usize = 100;

/// What a fetch response says about the leader's producers.
#[derive(Debug)]
pub(crate) enum ProducerListing {
    /// The follower is not behind, or the leader cannot tell which producers have expired.
    Absent,
    /// The leader has expired every other producer of the batches below this offset.
    New { below: Offset, ids: Vec<ProducerId> },
    /// The list that was sent with this offset still holds.
    Repeated { below: Offset },
}

#[derive(Debug)]
struct ProducerList {
    below: Offset,
    /// Ascending.
    ids: Vec<ProducerId>,
}

#[derive(Debug, Default)]
pub(super) struct CopiedProducers {
    /// The leader's producers, until the copy reaches the list's offset.
    list: Option<ProducerList>,
    /// How many producers were forgotten since the last snapshot.
    unsaved: usize,
}

impl CopiedProducers {
    fn take_listing(&mut self, listing: ProducerListing) {
        self.list = match listing {
            ProducerListing::Absent => None,
            ProducerListing::New { below, mut ids } => {
                ids.sort_unstable();
                Some(ProducerList { below, ids })
            }
            ProducerListing::Repeated { below } => self.list.take().filter(|list| list.below == below),
        };
    }

    /// Forgets the expired producers of the batches that the follower has just copied. Returns the highest ID among them.
    pub(super) fn forget_expired(
        &mut self,
        follower: &mut Follower,
        batches: &[ReplicatedBatch<'_>],
    ) -> Option<ProducerId> {
        let list = self.list.as_ref()?;
        let mut highest = None;
        for batch in batches {
            let id = BatchHeader::peek(&batch.bytes).expect("the follower has checked the batch").producer_id;
            if list.ids.binary_search(&id).is_err() && follower.forget_producer(id, list.below) {
                self.unsaved += 1;
                highest = highest.max(Some(id));
            }
        }
        if follower.end() >= list.below {
            self.list = None;
        }
        highest
    }

    /// Whether the caller must take a snapshot now. The follower has `kept` producers.
    pub(super) fn take_snapshot_due(&mut self, kept: usize) -> bool {
        let needed = if self.list.is_some() { kept.max(FORGOTTEN_PER_SNAPSHOT_MIN) } else { 1 };
        let is_due = self.unsaved >= needed;
        if is_due {
            self.unsaved = 0;
        }
        is_due
    }
}

/// Records what the leader of `epoch` says about its producers, before the records of the same response are applied.
pub(crate) fn set_producer_listing(replicas: &mut Replicas, log: LogId, epoch: Epoch, listing: ProducerListing) {
    if let Some(hosted) = replicas.hosted_mut(log).filter(|hosted| hosted.role_epoch() == Some(epoch)) {
        hosted.copied_producers.take_listing(listing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::event::Opened;
    use kq_base::record::{Builder, Codec, Marker};
    use kq_replica::{Durability, Step};

    struct Copier {
        follower: Follower,
        copied: CopiedProducers,
    }

    fn batch(id: ProducerId, sequence: i32, is_transactional: bool) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(id, 0, sequence);
        if is_transactional {
            builder.set_transactional();
        }
        builder.push(0, None, None, &[]);
        builder.finish()
    }

    fn first_batches(ids: impl IntoIterator<Item = ProducerId>) -> Vec<Vec<u8>> {
        ids.into_iter().map(|id| batch(id, 0, false)).collect()
    }

    impl Copier {
        fn new() -> Copier {
            let follower = Follower::new(LogId(1), 1, 0, 2, Opened::default(), 0, Durability::Disk);
            Copier { follower, copied: CopiedProducers::default() }
        }

        /// Copies one response, whose batches have one record each. Returns the producers that the follower then has.
        fn copy(&mut self, listing: ProducerListing, mut batches: Vec<Vec<u8>>) -> Vec<ProducerId> {
            for (batch, offset) in batches.iter_mut().zip(self.follower.end()..) {
                batch[..8].copy_from_slice(&offset.to_be_bytes());
                batch[12..16].fill(0);
            }
            let bytes = batches.concat();
            self.copied.take_listing(listing);
            let Step::Append { batches, .. } = self.follower.resume(0, &bytes) else { panic!("nothing is copied") };
            self.copied.forget_expired(&mut self.follower, &batches);
            self.follower.producers().iter().map(|producer| producer.id).collect()
        }
    }

    #[test]
    fn only_unlisted_producers_without_later_batches_are_forgotten() {
        let mut copier = Copier::new();
        assert_eq!(copier.copy(ProducerListing::New { below: 4, ids: vec![2] }, first_batches([1, 2, 3])), [2]);
        // Producer 4 has expired and writes again, and producer 5 is newer than the list.
        let later = vec![batch(4, 0, false), batch(4, 1, false), batch(5, 0, false)];
        assert_eq!(copier.copy(ProducerListing::Repeated { below: 4 }, later), [2, 4, 5]);
    }

    #[test]
    fn a_list_holds_only_while_the_leader_repeats_it() {
        for listing in [ProducerListing::Absent, ProducerListing::Repeated { below: 8 }] {
            let mut copier = Copier::new();
            assert!(copier.copy(ProducerListing::New { below: 9, ids: Vec::new() }, first_batches([1])).is_empty());
            assert_eq!(copier.copy(listing, first_batches([2])), [2]);
        }
    }

    #[test]
    fn an_open_transaction_keeps_its_producer_until_the_marker() {
        let mut copier = Copier::new();
        assert_eq!(copier.copy(ProducerListing::New { below: 2, ids: Vec::new() }, vec![batch(1, 0, true)]), [1]);
        let abort = Marker { producer_id: 1, producer_epoch: 0, coordinator_epoch: 0, commit: false };
        assert!(copier.copy(ProducerListing::Repeated { below: 2 }, vec![abort.encode(0)]).is_empty());
        assert_eq!(copier.follower.producers().first_open_txn(), None);
    }

    #[test]
    fn a_snapshot_is_due_after_many_forgotten_producers_and_at_the_end() {
        let mut copier = Copier::new();
        copier.copy(ProducerListing::New { below: 102, ids: Vec::new() }, first_batches(0..100));
        assert_eq!([101, 100, 0].map(|kept| copier.copied.take_snapshot_due(kept)), [false, true, false]);
        for (id, is_due) in [(100, false), (101, true)] {
            copier.copy(ProducerListing::Repeated { below: 102 }, first_batches([id]));
            assert_eq!(copier.copied.take_snapshot_due(0), is_due);
        }
    }
}
