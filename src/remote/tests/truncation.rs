//! The removal of a partition's tail for a reversed mirror.

use super::*;
use kq_log::{LogSeed, Truncation};
use std::ops::Range;

/// Truncates the bucket for a leader that has the offsets `local` on disk.
fn truncate(
    replica: &mut Replica,
    to: Offset,
    local: Range<Offset>,
    open: Vec<(ProducerId, Offset)>,
) -> Option<LogSeed> {
    let now = replica.now;
    let local_epochs = replica.epochs.clone();
    let task = TruncationTask { to, is_tiered: true, now, producer_expiration_ms: 60_000, local, local_epochs, open };
    let claim = replica.claim.take().unwrap();
    let (claim, seed) = block_on(task.run(&replica.store(), claim)).unwrap();
    replica.claim = Some(claim);
    seed
}

fn upload_all(replica: &mut Replica) {
    let task = LeaderTask { is_overdue: true, ..replica.task() };
    replica.try_run(&task).unwrap();
}

#[test]
fn uploads_continue_after_a_truncation_to_any_offset() {
    for to in 0..=16 {
        let bucket = Rc::new(MemoryStore::default());
        let mut replica = Replica::new(&bucket, 2);
        replica.produce(16);
        upload_all(&mut replica);
        assert_eq!(truncate(&mut replica, to, 0..16, Vec::new()).is_some(), to == 0);
        assert_holds(&bucket, 0..to);
        assert_eq!(orphans(&bucket), 0);
        replica.log.apply_truncation(Truncation::From(to), replica.now).unwrap();
        replica.epoch = 1;
        assert_eq!(replica.take_over(false).unwrap().claim.manifest.diverged_at, 0);
        replica.produce(3);
        upload_all(&mut replica);
        assert_holds(&bucket, 0..to + 3);
    }
}

#[test]
fn a_transaction_that_loses_its_commit_is_open_in_the_seed_and_read_as_aborted() {
    let bucket = Rc::new(MemoryStore::default());
    let mut replica = Replica::new(&bucket, 8);
    replica.produce(1);
    replica.produce_in_transaction(7);
    replica.end_transaction(7, true);
    upload_all(&mut replica);
    let seed = truncate(&mut replica, 2, 3..3, Vec::new()).unwrap();
    assert_eq!((seed.start, seed.epochs.clone()), (2, vec![(0, 0)]));
    assert_eq!(Producers::decode(&seed.producers).unwrap().last_stable_offset(2), 1);
    assert_eq!(truncate(&mut replica, 2, 2..2, vec![(7, 1)]), None);
    assert_eq!(block_on(remote_log(&bucket).read(0, 2, u32::MAX, true)).unwrap().aborted, [(7, 1)]);
    // A crash has emptied the log without storing the seed.
    replica.epochs.clear();
    assert_eq!(truncate(&mut replica, 2, 2..2, Vec::new()), Some(seed));
}
