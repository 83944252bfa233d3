//! Moves of a log that stays in use, on a `StorageManager` with two in-memory directories.

use crate::{LogDir, Pass, StorageManager};
use kq_base::event::{LogName, QueryResult, Read, StorageQuery};
use kq_base::record::{Builder, Codec};
use kq_base::types::{LogId, Millis, Offset, Uuid};
use kq_config::BrokerSettings;
use kq_log::checkpoint::{LOG_STARTS, read_offsets};
use kq_log::memory::MemoryDisk;
use kq_log::removal::{Removal, Trim};
use kq_log::{DiskErrorKind, Log, LogConfig, Opening};
use kq_step::{Effect, Input};
use std::borrow::Cow;
use std::sync::Arc;

const NOW: Millis = 1_000_000;
const LOG: LogId = LogId(1);

struct Harness {
    manager: StorageManager<MemoryDisk>,
    disks: [MemoryDisk; 2],
    end: Offset,
}

fn name() -> LogName {
    LogName { topic: "t".to_owned(), topic_id: Uuid([1; 16]), partition: 0 }
}

fn config() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes: 300, ..LogConfig::default() })
}

/// The end offset of the log on a disk after a power cut.
fn durable_end(disk: &MemoryDisk) -> Offset {
    let dir = LogDir::load("/data".into(), disk.power_cut_all_lost(), None).unwrap();
    Log::open(dir.disk, &name(), config(), Opening::default(), NOW).unwrap().0.end()
}

impl Harness {
    /// A log with ten records in directory 0, whose promotion in directory 1 has just been requested.
    fn new() -> Harness {
        let disks = [MemoryDisk::new(), MemoryDisk::new()];
        let load = |dir: usize| LogDir::load(format!("/disk{dir}").into(), disks[dir].clone(), None).unwrap();
        let manager = StorageManager::new(vec![load(0), load(1)], Vec::new(), Vec::new(), &BrokerSettings::default());
        let mut harness = Harness { manager, disks, end: 0 };
        let name = name();
        let dir = Some(0);
        let config = config();
        harness.submit(Effect::Open { log: LOG, generation: 0, name, dir, config, replay: false, must_exist: false });
        harness.run_jobs();
        (0..10).for_each(|_| harness.produce());
        harness.run_jobs();
        harness.submit(Effect::CopyToFutureLog { log: LOG, generation: 0, dir: 1 });
        harness.run_jobs();
        harness.submit(Effect::PromoteFutureLog { log: LOG, generation: 0 });
        harness.manager.out.inputs.clear();
        harness
    }

    /// As [`Harness::new`], once the job has the log.
    fn promoting() -> Harness {
        let mut harness = Harness::new();
        while !harness.manager.moves.has_promotions() {
            assert!(harness.run_job());
        }
        harness
    }

    fn submit(&mut self, effect: Effect<'static>) {
        let mut pass = Pass::default();
        assert!(self.manager.submit(NOW, effect, &mut pass).is_none());
        self.manager.end_pass(NOW, &mut pass);
    }

    /// Appends one record and asks for a sync.
    fn produce(&mut self) {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(NOW, None, Some(b"value".as_slice()), &[]);
        let batch = Cow::Owned(builder.finish());
        self.submit(Effect::Append { log: LOG, generation: 0, base_offset: self.end, epoch: 0, batch });
        self.submit(Effect::Sync { log: LOG, generation: 0 });
        self.end += 1;
    }

    fn run_job(&mut self) -> bool {
        if self.manager.out.jobs.is_empty() {
            return false;
        }
        let result = self.manager.out.jobs.remove(0).run();
        self.manager.complete(NOW, result);
        true
    }

    fn run_jobs(&mut self) {
        assert!((0..1000).any(|_| !self.run_job()), "the jobs do not end");
    }

    /// The directory and the end offset of the open log.
    fn position(&self) -> Option<(usize, Offset)> {
        self.manager.logs().next().map(|(_, dir, log)| (dir, log.end()))
    }

    /// The offset up to which the log was reported as synced. No operation may have failed.
    fn synced(&self) -> Offset {
        let mut synced = 0;
        for input in &self.manager.out.inputs {
            match input {
                Input::Synced { result: Ok(end), .. } => synced = synced.max(*end),
                Input::Appended { result: Ok(_), .. } | Input::Opened { result: Ok(_), .. } => {}
                other => panic!("{other:?}"),
            }
        }
        synced
    }
}

#[test]
fn writes_succeed_at_every_step_of_a_promotion() {
    let mut harness = Harness::new();
    for _ in 0..30 {
        harness.produce();
        harness.run_job();
    }
    harness.run_jobs();
    assert_eq!((harness.position(), harness.synced()), (Some((1, 40)), 40));
    assert_eq!(durable_end(&harness.disks[1]), 40);
}

#[test]
fn queued_writes_go_to_the_source_if_the_promotion_fails() {
    let mut harness = Harness::promoting();
    harness.produce();
    harness.disks[1].fail_change(1, DiskErrorKind::Full);
    harness.run_jobs();
    assert_eq!((harness.position(), harness.synced()), (Some((0, 11)), 11));
    assert_eq!(durable_end(&harness.disks[0]), 11);
}

#[test]
fn queries_and_settings_wait_for_a_promotion() {
    let mut harness = Harness::new();
    let by_time = StorageQuery::FindTime { log: LOG, timestamp: 0, upto: 10 };
    // This lookup's job runs only once the promotion has begun.
    harness.submit(Effect::Query { token: 0, question: by_time.clone() });
    assert!(harness.run_job() && harness.position().is_none());
    let read = Read { log: LOG, offset: 0, upto: 10, max_bytes: 1_000, at_least_one: true, skip_empty: false };
    let locate = StorageQuery::Locate { reads: vec![read], max_bytes: 1_000 };
    for question in [by_time, StorageQuery::Content(read), locate] {
        harness.submit(Effect::Query { token: 1, question });
    }
    harness.submit(Effect::Configure { log: LOG, config: Arc::new(LogConfig::default()) });
    assert!(harness.manager.out.inputs.is_empty());
    harness.run_jobs();
    let has_records = |input: &&Input<'_>| match input {
        Input::Answer { answer: QueryResult::Found(found), .. } => *found == Ok(Some((0, NOW))),
        Input::Answer { answer: QueryResult::Content(Ok(bytes)), .. } => !bytes.is_empty(),
        Input::Answer { answer: QueryResult::Located(ranges), .. } => matches!(ranges[..], [Ok(Some(_))]),
        _ => false,
    };
    assert_eq!(harness.manager.out.inputs.iter().filter(has_records).count(), 4);
    assert_eq!(harness.manager.log_mut(LOG).unwrap().config().segment_bytes, LogConfig::default().segment_bytes);
}

#[test]
fn the_target_has_the_latest_log_start_offset_before_it_has_the_log() {
    let mut harness = Harness::new();
    harness.submit(Effect::Trim { log: LOG, generation: 0, trim: Trim::unchecked(3) });
    while !harness.manager.moves.has_promotions() {
        assert!(harness.run_job());
    }
    let starts = read_offsets(&harness.disks[1].power_cut_all_lost(), LOG_STARTS).unwrap();
    assert_eq!(starts.into_values().collect::<Vec<_>>(), [3]);
}

#[test]
fn a_truncation_makes_a_copy_stale_or_follows_its_promotion() {
    for (mut harness, dir) in [(Harness::new(), 0), (Harness::promoting(), 1)] {
        harness.submit(Effect::Truncate { log: LOG, generation: 1, to: 7, removal: Removal::unchecked() });
        harness.run_jobs();
        assert_eq!(harness.position(), Some((dir, 7)));
        let is_copied_again = |input: &Input<'_>| matches!(input, Input::FutureLogCaughtUp { generation: 1, .. });
        assert_eq!(harness.manager.out.inputs.iter().any(is_copied_again), dir == 0);
    }
}

#[test]
fn a_cancelled_promotion_leaves_the_log_in_use() {
    let mut harness = Harness::new();
    harness.submit(Effect::CopyToFutureLog { log: LOG, generation: 0, dir: 0 });
    harness.submit(Effect::PromoteFutureLog { log: LOG, generation: 0 });
    harness.produce();
    harness.run_jobs();
    assert_eq!((harness.position(), harness.synced()), (Some((0, 11)), 11));
    assert!(read_offsets(&harness.disks[1], LOG_STARTS).unwrap().is_empty());
}

#[test]
fn a_deletion_during_a_promotion_leaves_no_copy() {
    for mut harness in [Harness::new(), Harness::promoting()] {
        harness.submit(Effect::Delete { log: LOG, removal: Removal::unchecked() });
        harness.run_jobs();
        for disk in &harness.disks {
            assert!(!disk.image().keys().any(|path| path.starts_with("t-0")));
        }
    }
}

#[test]
fn shutdown_writes_the_appends_that_wait_for_a_promotion() {
    let mut harness = Harness::promoting();
    (0..5).for_each(|_| harness.produce());
    harness.manager.close().unwrap();
    assert_eq!(durable_end(&harness.disks[1]), 15);
}
