//! Uploads, retention and reads.

use super::*;
use kq_config::remote::TopicRemoteSettings;

#[test]
fn only_closed_segments_below_the_last_stable_offset_are_uploaded() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.produce(5);
    leader.produce_in_transaction(1);
    leader.produce(4);
    leader.run();
    assert_holds(&bucket, 0..4);
    leader.end_transaction(1, true);
    leader.run();
    assert_holds(&bucket, 0..8);
    leader.try_run(&LeaderTask { is_overdue: true, ..leader.task() }).unwrap();
    assert_holds(&bucket, 0..11);
}

#[test]
fn a_leader_that_rolls_elsewhere_continues_at_the_manifests_end_and_counts_each_byte_once() {
    let bucket = Rc::default();
    let mut first = Replica::new(&bucket, 4);
    let mut second = Replica::new(&bucket, 5);
    first.produce(9);
    first.run();
    second.produce(16);
    second.epoch = 1;
    second.set(&[("retention.bytes", &(13 * BATCH_BYTES).to_string())]);
    second.run();
    assert_holds(&bucket, 0..15);
    assert_eq!(manifest(&bucket).bytes(), 15 * BATCH_BYTES);
    second.produce(1);
    second.run();
    assert_holds(&bucket, 4..15);
    assert_eq!(orphans(&bucket), 0);
}

#[test]
fn old_segments_move_to_pages_and_expire_from_them() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 2);
    leader.produce(41);
    leader.run();
    let paged = manifest(&bucket);
    assert_eq!((paged.pages.len(), paged.segments.len(), paged.segment_count()), (6, 2, 20));
    let before = bucket.requests.get();
    leader.take_over(false).unwrap();
    assert_eq!(bucket.requests.get() - before, 2, "a claim reads no page");
    // The record at offset 10 is the oldest within the retention.
    leader.set(&[("retention.ms", "990")]);
    leader.run();
    assert_holds(&bucket, 10..40);
    assert_eq!((manifest(&bucket).bytes(), orphans(&bucket)), (30 * BATCH_BYTES, 0));
    leader.try_run(&LeaderTask { wanted_start: 41, ..leader.task() }).unwrap();
    assert_eq!((manifest(&bucket).start, manifest(&bucket).end, bucket.keys().len()), (41, 41, 1));
}

#[test]
fn local_retention_waits_for_the_upload_and_ignores_future_timestamps() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.now = 0;
    leader.produce(10);
    leader.set(&[("local.retention.ms", "100")]);
    assert_eq!(leader.run().local_trim.unwrap().start(), 0);
    leader.now = 101;
    assert_eq!(
        leader.try_run(&LeaderTask { may_upload: false, ..leader.task() }).unwrap().local_trim.unwrap().start(),
        8
    );
    assert_eq!(leader.run().local_trim.unwrap().start(), 10, "the active segment has expired too");
    leader.log.segments.trim(10);
    assert_eq!((leader.log.retain(101, 101, 10).unwrap(), leader.log.size_bytes()), (Some(10), 0));
    leader.run();
    assert_holds(&bucket, 0..10);
}

#[test]
fn a_copy_lag_delays_uploads_until_either_limit_is_reached() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.produce(9);
    leader.set(&[("remote.copy.lag.ms", "5000"), ("remote.copy.lag.bytes", &(5 * BATCH_BYTES).to_string())]);
    leader.run();
    assert_holds(&bucket, 0..4);
    leader.now += 5_000;
    leader.run();
    assert_holds(&bucket, 0..8);
}

#[test]
fn reads_and_lookups_keep_to_their_limits() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 2_000);
    leader.produce(4_001);
    leader.try_run(&leader.task()).unwrap();
    leader.try_run(&LeaderTask { wanted_start: 5, ..leader.task() }).unwrap();
    let log = remote_log(&bucket);
    let read = |offset, upto, batches: u64, at_least_one| {
        offsets_of(&block_on(log.read(offset, upto, (batches * BATCH_BYTES) as u32, at_least_one)).unwrap().batches)
    };
    assert_eq!(read(900, 4_000, 2, false), [900, 901]);
    assert_eq!(read(900, 901, 2, false), [900]);
    assert_eq!((read(900, 4_000, 0, true), read(900, 4_000, 0, false)), (vec![900], vec![]));
    assert_eq!(read(1_999, 4_000, 2, false), [1_999]);
    let find = |offset: Offset, upto| block_on(log.find_time(FIRST_TIME + offset, upto)).unwrap().map(|found| found.0);
    let found = [find(0, 4_000), find(2_900, 4_000), find(2_900, 2_900), find(4_000, 5_000)];
    assert_eq!(found, [Some(5), Some(2_900), None, None]);
}

#[test]
fn a_read_lists_an_abort_whose_marker_is_not_uploaded() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 2);
    leader.produce_in_transaction(1);
    leader.produce_in_transaction(2);
    leader.produce(2);
    leader.end_transaction(1, true);
    leader.end_transaction(2, false);
    leader.run();
    let aborted = |offset| block_on(remote_log(&bucket).read(offset, 4, u32::MAX, true)).unwrap().aborted;
    assert_eq!((manifest(&bucket).end, aborted(0), aborted(2)), (4, vec![(2, 1)], vec![(2, 1)]));
}

#[test]
fn a_changed_byte_in_any_object_is_detected() {
    let bucket: Rc<MemoryStore> = Rc::default();
    let mut leader = Replica::new(&bucket, 1);
    leader.produce(5);
    leader.run();
    let read_all = || -> StoreResult<()> {
        let (manifest, _) = block_on(load_manifest(&leader.store(), TOPIC, 0))?.unwrap();
        let log = RemoteLog::new(leader.store(), Arc::new(manifest), Cache::default());
        (0..4).try_for_each(|offset| block_on(log.read(offset, 4, 1, true)).map(drop))
    };
    assert_eq!((read_all(), bucket.keys().len()), (Ok(()), 6));
    for key in bucket.keys() {
        let intact = bucket.object(&key).unwrap();
        for position in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[position] ^= 1;
            bucket.set(&key, damaged);
            assert_eq!(read_all().map_err(|error| error.kind), Err(StoreErrorKind::Damaged), "{key} at {position}");
        }
        bucket.set(&key, intact);
    }
}

#[test]
fn a_backup_keeps_what_only_its_leader_lacks_under_the_longest_retention() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.set(&[("remote.storage.enable", "false")]);
    leader.produce(13);
    leader.run();
    leader.log.segments.trim(8);

    for (bytes, kept) in [(-1, 0..12), (9 * BATCH_BYTES as i64, 4..12), (0, 8..12)] {
        let mut task = leader.task();
        task.safeguards.lost_from = Some(0);
        task.safeguards.longest_retention = Some(kq_log::removal::Retention { ms: -1, bytes });
        leader.try_run(&task).unwrap();
        assert_holds(&bucket, kept);
    }
}

#[test]
fn turning_tiering_off_deletes_what_only_the_bucket_has() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.produce(13);
    leader.run();
    leader.log.segments.trim(8);
    leader.run();
    assert_holds(&bucket, 0..12);
    leader.set(&[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")]);
    leader.run();
    assert_holds(&bucket, 8..12);
    leader.set(&[("remote.backup.enable", "false")]);
    leader.run();
    assert_eq!(bucket.keys(), [manifest_key(TOPIC, 0)]);
}

#[test]
fn a_follower_starts_at_the_leaders_local_start_or_after_all_uploads() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.produce_in_transaction(1);
    leader.produce(4);
    leader.epoch = 3;
    leader.end_transaction(1, true);
    leader.produce(7);
    leader.run();
    let follower = FollowerTask {
        topic_id: TOPIC,
        partition: 0,
        cluster_id: "one".to_owned(),
        remote: TopicRemoteSettings { local_retention_bytes: 0, ..leader.task().remote },
        now: leader.now,
        leader_epoch: 3,
        high_watermark: 13,
        epochs: leader.epochs.clone(),
    };
    let seed = |local_start, skips| {
        let seed = block_on(follower.seed(leader.store(), Cache::default(), local_start, skips)).unwrap();
        (seed.start, seed.epochs, Producers::decode(&seed.producers).unwrap().first_open_txn())
    };
    assert_eq!(seed(4, false), (4, vec![(0, 0)], Some(0)));
    assert_eq!(seed(5, false), (8, vec![(0, 0), (3, 5)], None));
    assert_eq!(seed(4, true).0, 12);
    let local_start = |task: &FollowerTask| {
        block_on(task.local_trim(&leader.store(), &mut *leader.log.export()))
            .map(|trim| trim.map_or(0, |trim| trim.start()))
    };
    assert_eq!(local_start(&follower), Ok(12));
    assert_eq!(local_start(&FollowerTask { epochs: vec![(0, 0)], ..follower.clone() }), Ok(0));
}

#[test]
fn small_fetches_download_each_block_once() {
    let bucket: Rc<MemoryStore> = Rc::default();
    let mut leader = Replica::new(&bucket, 2000);
    leader.produce(6001);
    leader.run();
    for sizes in [[4_000, 4_000], [60_000, 60_000], [4_000, 140_000]] {
        // One reader for each segment.
        let log = remote_log(&bucket);
        let mut readers = [0..2000, 2000..4000, 4000..6000_i64];
        bucket.read_bytes.set(0);
        for max_bytes in sizes.into_iter().cycle().take(50) {
            for unread in &mut readers {
                let read = block_on(log.read(unread.start, unread.end, max_bytes, true)).unwrap();
                for offset in offsets_of(&read.batches) {
                    assert_eq!(unread.next(), Some(offset));
                }
            }
        }
        assert!(readers.iter().all(|unread| unread.start == unread.end));
        assert!(bucket.read_bytes.get() < 6100 * BATCH_BYTES, "{sizes:?}: {}", bucket.read_bytes.get());
    }
}

#[test]
fn a_grace_copy_ages_only_while_a_leader_runs() {
    let bucket = Rc::default();
    let mut leader = Replica::new(&bucket, 4);
    leader.produce(9);
    leader.run_after(0);
    leader.set(&[("retention.bytes", "1")]);
    // The time before the lowering does not count.
    leader.run_after(DAY_MS / 2);

    for (running_ms, start) in [(0, 0), (DAY_MS / 2, 0), (DAY_MS / 2 - 1, 0), (1, 8)] {
        leader.now += 2 * DAY_MS;
        leader.take_over(false).unwrap();
        leader.run_after(running_ms);
        let restorable = block_on(with_grace_copies(&leader.store(), &manifest(&bucket))).unwrap();
        assert_eq!((restorable.start, orphans(&bucket)), (start, 0));
    }
}

#[test]
fn turning_tiering_on_replaces_a_backup_only_if_its_log_was_compacted() {
    // A replica that has copied a compacted log has no cleaner offset, and an earlier release's manifest no flag.
    for (policy, cleaned_to, replaces) in [("delete", 0, false), ("compact", 0, true), ("delete", 4, true)] {
        let bucket = Rc::default();
        let mut leader = Replica::new(&bucket, 4);
        leader.set(&[("remote.storage.enable", "false"), ("cleanup.policy", policy)]);
        leader.produce(9);
        leader.try_run(&LeaderTask { is_overdue: true, ..leader.task() }).unwrap();
        let first = manifest(&bucket).segments.remove(0);
        leader.log.compactor.set_cleaned_to(cleaned_to);
        leader.set(&[("cleanup.policy", "delete")]);
        leader.run();
        leader.take_over(false).unwrap();

        leader.set(&[("remote.storage.enable", "true")]);
        let mut task = LeaderTask { may_upload: false, ..leader.task() };
        assert_eq!(leader.try_run(&task).unwrap().local_trim.is_none(), replaces);
        assert_ne!(manifest(&bucket).is_tiered, replaces);

        task.safeguards.has_upload_turn = true;
        leader.try_run(&task).unwrap();
        assert!(manifest(&bucket).is_tiered);
        assert_ne!(manifest(&bucket).segments.contains(&first), replaces);
        assert_holds(&bucket, 0..9);
        assert_eq!(orphans(&bucket), 0);
    }
}

#[test]
fn a_smaller_log_replaces_its_backup_only_within_the_limit_of_a_restore_point() {
    use RewriteLimit::{AwaitsPoint, CleanedTo, Unlimited};
    let cases = [(Unlimited, 9, true), (CleanedTo(4), 4, true), (CleanedTo(4), 9, false), (AwaitsPoint, 0, false)];
    for (limit, cleaned_to, replaces) in cases {
        let bucket = Rc::default();
        let [mut leader, mut successor] = [(); 2].map(|()| Replica::new(&bucket, 4));
        for replica in [&mut leader, &mut successor] {
            replica.set(&[("remote.storage.enable", "false"), ("cleanup.policy", "compact")]);
        }
        leader.produce(9);
        leader.try_run(&LeaderTask { is_overdue: true, ..leader.task() }).unwrap();
        let first = manifest(&bucket).segments.remove(0);

        // It has the same offsets in far fewer bytes, as after a compaction.
        let mut builder = Builder::new(Codec::None, None);
        for _ in 0..9 {
            builder.push(FIRST_TIME, None, None, &[]);
        }
        successor.append(&builder.finish());
        successor.log.compactor.set_cleaned_to(cleaned_to);
        successor.epoch = 1;
        let mut task = LeaderTask { is_overdue: true, ..successor.task() };
        task.safeguards.rewrite_limit = limit;
        successor.try_run(&task).unwrap();
        assert_ne!(manifest(&bucket).segments.contains(&first), replaces, "{limit:?} at {cleaned_to}");
    }
}
