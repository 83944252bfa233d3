//! A `StorageManager` with writers, whose writes run only when a test lets them.

use crate::{Job, LogDir, Pass, SharedBytes, StorageManager};
use kq_base::event::{LogName, QueryResult, Read, StorageQuery, Tombstones};
use kq_base::record::{Builder, Codec, Marker};
use kq_base::types::{LogId, Millis, Offset, Uuid};
use kq_config::BrokerSettings;
use kq_log::memory::MemoryDisk;
use kq_log::removal::{Cleanup, Removal};
use kq_log::{DiskErrorKind, Log, LogConfig, Opening};
use kq_step::{Effect, Input};
use std::borrow::Cow;
use std::sync::Arc;

const NOW: Millis = 1_000_000;
const LOG: LogId = LogId(1);
/// A later topic of the same name.
const SUCCESSOR: LogId = LogId(2);

struct Harness {
    manager: StorageManager<MemoryDisk>,
    disks: [MemoryDisk; 2],
    config: Arc<LogConfig>,
}

fn name(log: LogId) -> LogName {
    LogName { topic: "t".to_owned(), topic_id: Uuid([log.0 as u8; 16]), partition: 0 }
}

fn batch(is_transactional: bool) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    if is_transactional {
        builder.set_producer(7, 0, 0);
        builder.set_transactional();
    }
    builder.push(NOW, None, Some(b"value".as_slice()), &[]);
    builder.finish()
}

fn append(base_offset: Offset, batch: Cow<'_, [u8]>) -> Effect<'_> {
    Effect::Append { log: LOG, generation: 0, base_offset, epoch: 0, batch }
}

impl Harness {
    /// An empty log in directory 0, whose segments have space for `batches` batches.
    fn new(batches: u32) -> Harness {
        let disks = [MemoryDisk::new(), MemoryDisk::new()];
        let load = |dir: usize| LogDir::load(format!("/disk{dir}").into(), disks[dir].clone(), None).unwrap();
        let mut manager =
            StorageManager::new(vec![load(0), load(1)], Vec::new(), Vec::new(), &BrokerSettings::default());
        manager.use_writers();
        let segment_bytes = batches * batch(false).len() as u32;
        let config = Arc::new(LogConfig { segment_bytes, index_interval_bytes: 1, ..LogConfig::default() });
        let mut harness = Harness { manager, disks, config };
        harness.open(LOG, 0);
        harness.run_jobs();
        harness.manager.out.inputs.clear();
        harness
    }

    /// Does work of the event loop, which must neither change nor sync a disk.
    fn on_loop(&mut self, work: impl FnOnce(&mut StorageManager<MemoryDisk>)) {
        let operations = |disks: &[MemoryDisk; 2]| disks.each_ref().map(|disk| (disk.changes(), disk.syncs()));
        let before = operations(&self.disks);
        work(&mut self.manager);
        assert_eq!(operations(&self.disks), before);
    }

    fn submit(&mut self, effect: Effect<'_>) {
        self.on_loop(|manager| {
            let mut pass = Pass::default();
            assert!(manager.submit(NOW, effect, &mut pass).is_none());
            manager.end_pass(NOW, &mut pass);
        });
    }

    fn open(&mut self, log: LogId, generation: u32) {
        let name = name(log);
        let dir = Some(0);
        let config = Arc::clone(&self.config);
        self.submit(Effect::Open { log, generation, name, dir, config, replay: false, must_exist: false });
    }

    /// Appends one record at each offset, and asks for a sync after each.
    fn produce(&mut self, offsets: std::ops::Range<Offset>) {
        for offset in offsets {
            self.submit(append(offset, Cow::Owned(batch(false))));
            self.submit(Effect::Sync { log: LOG, generation: 0 });
        }
    }

    fn take_write(&mut self) -> Job<MemoryDisk> {
        let position = self.manager.out.jobs.iter().position(|job| job.as_write().is_some()).expect("a write");
        self.manager.out.jobs.remove(position)
    }

    fn run(&mut self, job: Job<MemoryDisk>) {
        let result = job.run();
        self.on_loop(|manager| manager.complete(NOW, result));
    }

    fn run_job(&mut self) {
        let job = self.manager.out.jobs.remove(0);
        self.run(job);
    }

    fn run_jobs(&mut self) {
        while !self.manager.out.jobs.is_empty() {
            self.run_job();
        }
    }

    /// The end offset of each append since the last call, or `None` if it failed. Rolls are left out.
    fn appended(&mut self) -> Vec<Option<Offset>> {
        let ends = self.manager.out.inputs.drain(..).filter_map(|input| match input {
            Input::Appended { result: Ok(done), .. } => (!done.rolled).then_some(Some(done.end)),
            Input::Appended { result: Err(_), .. } => Some(None),
            _ => None,
        });
        ends.collect()
    }

    fn synced(&self) -> Vec<Offset> {
        let ends = self.manager.out.inputs.iter().filter_map(|input| match input {
            Input::Synced { result: Ok(end), .. } => Some(*end),
            _ => None,
        });
        ends.collect()
    }

    /// The ID and the end offset of each open log.
    fn ends(&self) -> Vec<(LogId, Offset)> {
        self.manager.logs().map(|(id, _, log)| (id, log.end())).collect()
    }

    fn file_bytes(&self, ending: &str) -> usize {
        self.disks[0].image().iter().filter(|(path, _)| path.ends_with(ending)).map(|(_, bytes)| bytes.len()).sum()
    }
}

/// The end offset of the log on a disk after a power cut.
fn durable_end(disk: &MemoryDisk) -> Offset {
    let config = Arc::new(LogConfig::default());
    Log::open(disk.power_cut_all_lost(), &name(LOG), config, Opening::default(), NOW).unwrap().0.end()
}

#[test]
fn queued_appends_share_a_write_and_their_syncs_follow_it() {
    let mut harness = Harness::new(100);
    harness.produce(0..5);
    assert_eq!(harness.manager.out.jobs.len(), 1);
    assert_eq!(harness.manager.unshared_bytes(), 4 * batch(false).len());
    harness.run_jobs();
    assert_eq!(harness.synced(), [1, 5, 5, 5, 5]);
    assert_eq!((harness.appended(), harness.manager.unshared_bytes()), (vec![Some(1), Some(5)], 0));
    assert_eq!(durable_end(&harness.disks[0]), 5);
}

#[test]
fn a_sync_is_not_postponed_beyond_the_next_roll() {
    let mut harness = Harness::new(3);
    harness.produce(0..9);
    harness.run_jobs();
    assert_eq!(harness.synced(), [1, 3, 3, 6, 6, 6, 9, 9, 9]);
    assert_eq!(harness.appended(), [1, 3, 6, 9].map(Some));
    assert_eq!(durable_end(&harness.disks[0]), 9);
}

#[test]
fn shared_batches_are_kept_without_a_copy_until_they_are_written() {
    let mut harness = Harness::new(100);
    let plain = batch(false);
    let buffers: [SharedBytes; 3] = [0, 1, 2].map(|_| Arc::new([&b"abc"[..], &plain[..]].concat()) as SharedBytes);
    let references = || buffers.each_ref().map(|buffer| Arc::strong_count(buffer) - 1);
    let mut pass = Pass::default();
    buffers.iter().for_each(|buffer| pass.share(buffer));
    let [first, _, last] = buffers.each_ref().map(|buffer| &(**buffer).as_ref()[3..]);
    for batches in [vec![(0, last)], vec![(1, first), (2, &plain[..]), (3, first)]] {
        for (offset, bytes) in batches {
            harness.manager.submit(NOW, append(offset, Cow::Borrowed(bytes)), &mut pass);
        }
        harness.manager.end_pass(NOW, &mut pass);
    }
    assert_eq!((references(), harness.manager.unshared_bytes()), ([2, 0, 1], plain.len()));
    let result = harness.take_write().run();
    assert_eq!(references(), [2, 0, 0]);
    harness.manager.complete(NOW, result);
    harness.run_jobs();
    assert_eq!(references(), [0; 3]);
    let content = harness.manager.log_mut(LOG).unwrap().segments.read_all().unwrap();
    let bodies: Vec<&[u8]> = content.chunks(plain.len()).map(|stored| &stored[16..]).collect();
    assert_eq!(bodies, [&plain[16..]; 4]);
}

#[test]
fn readers_see_a_write_only_once_it_has_completed() {
    let mut harness = Harness::new(100);
    harness.produce(0..2);
    harness.run_job();
    let result = harness.take_write().run();
    let read = Read { log: LOG, offset: 0, upto: 2, max_bytes: 1_000, at_least_one: true, skip_empty: false };
    let located = |harness: &mut Harness| {
        let question = StorageQuery::Locate { reads: vec![read], max_bytes: 1_000 };
        harness.submit(Effect::Query { token: 0, question });
        match harness.manager.out.inputs.pop() {
            Some(Input::Answer { answer: QueryResult::Located(ranges), .. }) => ranges[0].clone().unwrap().unwrap().len,
            other => panic!("{other:?}"),
        }
    };
    let one = batch(false).len() as u32;
    assert_eq!(located(&mut harness), one);
    harness.manager.complete(NOW, result);
    assert_eq!(located(&mut harness), 2 * one);
}

#[test]
fn a_failed_write_fails_the_appends_and_the_snapshot_behind_it() {
    let mut harness = Harness::new(100);
    harness.produce(0..2);
    harness.submit(Effect::SaveProducers { log: LOG, generation: 0, offset: 2, bytes: vec![7] });
    harness.disks[0].fail_change(1, DiskErrorKind::Full);
    harness.run_jobs();
    assert_eq!((harness.appended(), harness.manager.unshared_bytes()), (vec![None, None], 0));
    assert_eq!((harness.file_bytes(".log"), harness.file_bytes(".snapshot")), (0, 0));
    harness.produce(0..1);
    harness.run_jobs();
    assert_eq!(harness.appended(), [Some(1)]);
}

#[test]
fn truncation_and_reopening_follow_the_writes_and_rolls_before_them() {
    for is_truncated in [true, false] {
        let mut harness = Harness::new(2);
        harness.produce(0..5);
        if is_truncated {
            harness.submit(Effect::Truncate { log: LOG, generation: 1, to: 3, removal: Removal::unchecked() });
        } else {
            harness.open(LOG, 1);
        }
        harness.submit(Effect::CopyToFutureLog { log: LOG, generation: 1, dir: 1 });
        harness.run_jobs();
        let end = if is_truncated { 3 } else { 5 };
        assert_eq!(harness.ends(), [(LOG, end)]);
        assert!(
            harness
                .manager
                .out
                .inputs
                .iter()
                .any(|input| matches!(input, Input::FutureLogCaughtUp { generation: 1, .. }))
        );
        assert_eq!(durable_end(&harness.disks[0]), end);
    }
}

#[test]
fn the_write_of_a_deleted_log_does_not_reach_its_successor() {
    let mut harness = Harness::new(100);
    harness.submit(append(0, Cow::Owned(batch(true))));
    harness.run_job();
    // This one creates the transaction checkpoint by its path.
    let write = harness.take_write();
    harness.open(LOG, 1);
    harness.submit(Effect::Delete { log: LOG, removal: Removal::unchecked() });
    harness.open(SUCCESSOR, 2);
    harness.run_jobs();
    let before = harness.disks[0].image();
    harness.run(write);
    assert_eq!((harness.ends(), harness.disks[0].image()), (vec![(SUCCESSOR, 0)], before));
}

#[test]
fn a_promotion_follows_a_write_and_a_deletion_follows_the_promotion() {
    let mut harness = Harness::new(100);
    harness.submit(Effect::CopyToFutureLog { log: LOG, generation: 0, dir: 1 });
    harness.run_jobs();
    harness.submit(Effect::PromoteFutureLog { log: LOG, generation: 0 });
    harness.produce(0..1);
    let write = harness.take_write();
    harness.run_jobs();
    assert!(!harness.manager.moves.has_promotions());
    harness.run(write);
    assert!(harness.manager.moves.has_promotions());
    harness.submit(Effect::Delete { log: LOG, removal: Removal::unchecked() });
    harness.open(SUCCESSOR, 1);
    harness.run_jobs();
    assert_eq!((harness.ends(), harness.file_bytes(".log")), (vec![(SUCCESSOR, 0)], 0));
    assert!(!harness.disks[1].image().keys().any(|path| path.starts_with("t-0")));
}

#[test]
fn indexes_are_written_by_jobs() {
    let mut harness = Harness::new(1000);
    (0..600).for_each(|offset| harness.submit(append(offset, Cow::Owned(batch(false)))));
    harness.run_jobs();
    assert_eq!(harness.file_bytes(".index"), 599 * 8);
    let abort = Marker { producer_id: 7, producer_epoch: 0, coordinator_epoch: 0, commit: false }.encode(NOW);
    for (offset, aborts) in [(600, 1), (602, 2)] {
        harness.submit(append(offset, Cow::Owned(batch(true))));
        harness.submit(append(offset + 1, Cow::Borrowed(&abort[..])));
        harness.run_jobs();
        assert_eq!(harness.file_bytes(".txnindex"), aborts * 34);
    }
    let checkpoint_bytes = harness.file_bytes("txnindex-checkpoint");
    harness.submit(Effect::SaveProducers { log: LOG, generation: 0, offset: 604, bytes: vec![7] });
    harness.run_job();
    assert_eq!(
        (harness.file_bytes("txnindex-checkpoint"), harness.file_bytes(".snapshot")),
        (checkpoint_bytes + 16, 0)
    );
    harness.run_jobs();
    assert_eq!(harness.file_bytes(".snapshot"), 1);
}

#[test]
fn retention_follows_a_write_and_rolls_in_a_job() {
    let mut harness = Harness::new(100);
    harness.produce(0..1);
    harness.manager.set_record_clock(NOW + harness.config.retention_ms + 1);
    harness.submit(Effect::Retain {
        log: LOG,
        generation: 0,
        cleanup: Cleanup::unchecked(1),
        tombstones: Tombstones::Stay,
    });
    harness.run_jobs();
    assert_eq!(harness.manager.log_mut(LOG).unwrap().start(), 1);
}

#[test]
fn shutdown_finishes_the_write_in_flight_and_the_queued_appends() {
    for has_run in [false, true] {
        let mut harness = Harness::new(2);
        harness.produce(0..5);
        let mut write = Some(harness.take_write());
        drop(write.take_if(|_| has_run).map(Job::run));
        harness.manager.close().unwrap();
        let changes = harness.disks[0].changes();
        drop(write.map(Job::run));
        assert_eq!(harness.disks[0].changes(), changes);
        assert_eq!(durable_end(&harness.disks[0]), 5);
    }
}
