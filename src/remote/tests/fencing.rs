//! Deposed leaders, failed requests, unclean elections and other clusters.

use super::*;
use std::cell::RefCell;

fn is_fenced<T>(result: StoreResult<T>) -> bool {
    result.is_err_and(|error| error.kind == StoreErrorKind::Fenced)
}

/// A leader whose next task uploads segments and a page, and deletes the offsets below 4.
fn busy_leader(bucket: &Rc<MemoryStore>) -> (Replica, LeaderTask) {
    let mut leader = Replica::new(bucket, 2);
    leader.produce(7);
    leader.run();
    leader.produce(8);
    let task = LeaderTask { wanted_start: 4, checks_orphans: true, ..leader.task() };
    leader.claim = None;
    (leader, task)
}

#[test]
fn a_leader_that_is_deposed_before_any_request_loses_and_leaks_nothing() {
    for requests in 0.. {
        let bucket = Rc::default();
        let (mut old, task) = busy_leader(&bucket);
        let new = Rc::new(RefCell::new(Replica::new(&bucket, 3)));
        new.borrow_mut().produce(19);
        new.borrow_mut().epoch = 1;
        let elected = Rc::clone(&new);
        bucket.interrupt(requests, move || {
            let task = LeaderTask { checks_orphans: true, ..elected.borrow().task() };
            elected.borrow_mut().try_run(&task).map(drop)
        });
        let is_committed = old.try_run(&task).is_ok();
        if !bucket.was_interrupted() {
            assert!(requests > 8, "{requests}");
            break;
        }
        assert_eq!(manifest(&bucket).leader_epoch, 1);
        assert_holds(&bucket, if is_committed { 4..18 } else { 0..18 });
        assert_eq!(orphans(&bucket), 0, "after {requests} requests");
        assert!(is_fenced(old.take_over(false)));
    }
}

#[test]
fn the_objects_of_a_task_that_fails_at_any_request_are_removed_later() {
    for requests in 0.. {
        let bucket = Rc::default();
        let (mut leader, task) = busy_leader(&bucket);
        bucket.interrupt(requests, || Err(StoreError::new(StoreErrorKind::Unavailable, "down")));
        let has_succeeded = leader.try_run(&task).is_ok_and(|progress| progress.warning.is_none());
        assert_ne!(has_succeeded, bucket.was_interrupted());
        let foreign = format!("{}notes.segment", partition_prefix(TOPIC, 0));
        bucket.set(&foreign, Vec::new());
        leader.try_run(&task).unwrap();
        assert_holds(&bucket, 4..14);
        assert_eq!((orphans(&bucket), bucket.object(&foreign).is_some()), (1, true));
        if has_succeeded {
            break;
        }
    }
}

#[test]
fn a_put_that_fails_against_its_own_success_is_read_back() {
    let bucket: Rc<MemoryStore> = Rc::default();
    bucket.repeats_puts.set(true);
    let (mut leader, task) = busy_leader(&bucket);
    leader.try_run(&task).unwrap();
    assert_holds(&bucket, 4..14);
}

#[test]
fn another_cluster_changes_nothing_unless_it_restores_the_partition() {
    let bucket = Rc::default();
    let (mut leader, task) = busy_leader(&bucket);
    let before = manifest(&bucket);
    let mut other = Replica { cluster_id: "two", epoch: 9, ..Replica::new(&bucket, 2) };
    assert!(is_fenced(other.take_over(true)));
    assert_eq!(block_on(mark_deleted(&other.store(), TOPIC, 0, "two", 1)), Ok(None));
    assert!(block_on(adopt(&other.store(), TOPIC, 0, "two", 1, 5, None)).is_err());
    assert_eq!(manifest(&bucket), before);
    assert_eq!(block_on(adopt(&other.store(), TOPIC, 0, "two", 1, 0, None)).unwrap().unwrap().leader_epoch, 1);
    assert!(is_fenced(leader.try_run(&task)));
    assert_eq!(other.take_over(true).unwrap().restart.unwrap().start, 6);
    assert!(block_on(mark_deleted(&other.store(), TOPIC, 0, "two", 1)).unwrap().unwrap().is_deleted);
    assert!(is_fenced(other.take_over(true)));
}

#[test]
fn an_unclean_leader_restarts_at_the_manifests_end_and_learns_the_open_transactions() {
    let bucket = Rc::default();
    let mut first = Replica::new(&bucket, 4);
    first.produce(2);
    first.epoch = 2;
    first.produce_in_transaction(1);
    first.produce_in_transaction(2);
    first.end_transaction(1, true);
    first.end_transaction(2, false);
    first.run();
    // One replica is empty, and one has more records of an older epoch.
    for records in [0, 9] {
        let mut elected = Replica::new(&bucket, 4);
        elected.produce(records);
        elected.epoch = 3;
        let seed = elected.take_over(true).unwrap().restart.unwrap();
        elected.log.restart_with(&seed, 0).unwrap();
        let found = elected.log.reload_state().unwrap();
        assert_eq!((found.start, found.end, &found.epochs[..]), (4, 4, &[(0, 0), (2, 2)][..]));
        elected.producers = found.producers;
        elected.epochs = found.epochs;
        let claimed = elected.take_over(true).unwrap();
        let outcomes: Vec<_> = claimed.transactions.iter().map(|txn| (txn.producer_id, txn.is_aborted)).collect();
        assert_eq!((claimed.restart, outcomes), (None, vec![(1, false), (2, true)]));
    }
    // A restore aborts both, because the rest of the committed one may be lost.
    block_on(adopt(&first.store(), TOPIC, 0, "two", 1, 3, None)).unwrap();
    assert_eq!(block_on(remote_log(&bucket).read(0, 4, u32::MAX, true)).unwrap().aborted, [(1, 2), (2, 3)]);
}

#[test]
fn records_that_a_serving_leader_lacks_are_kept() {
    for (is_tiered, after_grace) in [("true", 0..8), ("false", 0..2)] {
        let bucket = Rc::default();
        let [mut first, mut emptied] = [9, 2].map(|records| {
            let mut replica = Replica::new(&bucket, 4);
            replica.set(&[("remote.storage.enable", is_tiered)]);
            replica.produce(records);
            replica
        });
        first.run();
        let progress = emptied.run();
        assert_eq!(
            (progress.warning.map(|error| error.kind), progress.local_trim),
            (Some(StoreErrorKind::Local), None)
        );
        assert_holds(&bucket, 0..8);
        emptied.now += DAY_MS;
        emptied.run_after(DAY_MS / 2);
        assert_holds(&bucket, 0..8);
        emptied.take_over(false).unwrap();
        emptied.run_after(DAY_MS / 2);
        assert_holds(&bucket, after_grace);
        assert_eq!(orphans(&bucket), 0);
    }
}

#[test]
fn a_leader_that_has_used_another_store_deletes_nothing_until_it_is_told_to() {
    let bucket = Rc::default();
    let other = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.produce(5);
    leader.run();
    leader.bucket = other;
    leader.claim = None;
    leader.produce(8);
    leader.run();
    leader.log.segments.trim(8);
    leader.bucket = Rc::clone(&bucket);
    leader.claim = None;
    assert_eq!(leader.try_run(&leader.task()).unwrap_err().kind, StoreErrorKind::Local);
    assert_holds(&bucket, 0..4);
    leader.try_run(&LeaderTask { wanted_start: 4, ..leader.task() }).unwrap();
    assert_holds(&bucket, 8..12);
}

#[test]
fn a_lost_manifest_is_not_replaced_while_its_segments_exist() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.produce(9);
    leader.run();
    leader.log.segments.trim(4);
    block_on(leader.store().delete(&[manifest_key(TOPIC, 0)])).unwrap();
    assert!(is_fenced(leader.take_over(false)));
    assert!(is_fenced(Replica::new(&bucket, 4).take_over(true)));
    block_on(leader.store().delete(&bucket.keys())).unwrap();
    assert_eq!(leader.take_over(false).unwrap().claim.manifest.start, 4);
}
