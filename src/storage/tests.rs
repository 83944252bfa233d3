//! The `StorageManager` with one stalled log directory, whose jobs run only when a test lets them.

use super::reserve::{Purpose, ensure_working_space};
use super::{Job, LogDir, Pass, StorageManager, Worker};
use kq_base::event::{LogName, Tombstones};
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::{LogId, Millis, Offset, Uuid};
use kq_config::BrokerSettings;
use kq_log::checkpoint::{Offsets, RECOVERY_POINTS, read_offsets, write_offsets};
use kq_log::memory::MemoryDisk;
use kq_log::removal::{Cleanup, Removal, Trim};
use kq_log::{Disk, DiskErrorKind, DiskFile, LogConfig, deleted_dir_name};
use kq_step::{Effect, Input};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::Arc;

const NOW: Millis = 1_000_000;
const SLOW: LogId = LogId(1);
const FAST: LogId = LogId(2);

struct Harness {
    manager: StorageManager<MemoryDisk>,
    slow_disk: MemoryDisk,
    stalled: VecDeque<Job<MemoryDisk>>,
    inputs: Vec<Input<'static>>,
}

impl Harness {
    /// Opens one log in each directory. A segment of the slow log has space for one batch.
    fn new() -> Harness {
        let disks = [MemoryDisk::new(), MemoryDisk::new()];
        let load = |dir: usize| LogDir::load(format!("/disk{dir}").into(), disks[dir].clone(), None).unwrap();
        let manager = StorageManager::new(vec![load(0), load(1)], Vec::new(), Vec::new(), &BrokerSettings::default());
        let mut harness =
            Harness { manager, slow_disk: disks[0].clone(), stalled: VecDeque::new(), inputs: Vec::new() };
        for (dir, log, topic, segment_bytes) in [(0, SLOW, "slow", 100), (1, FAST, "fast", 1 << 20)] {
            let name = LogName { topic: topic.to_owned(), topic_id: Uuid([log.0 as u8; 16]), partition: 0 };
            let config = LogConfig { segment_bytes, retention_ms: 10, file_delete_delay_ms: 0, ..LogConfig::default() };
            let dir = Some(dir);
            let config = Arc::new(config);
            harness.submit(Effect::Open { log, generation: 0, name, dir, config, replay: false, must_exist: false });
        }
        while harness.run_stalled_job() {}
        harness
    }

    /// Does work of the event loop, which must neither sync the slow disk nor create, rename or remove a file on it.
    fn on_loop(&mut self, work: impl FnOnce(&mut StorageManager<MemoryDisk>)) {
        let before = (self.slow_disk.syncs(), self.slow_files());
        work(&mut self.manager);
        assert_eq!((self.slow_disk.syncs(), self.slow_files()), before);
        self.inputs.append(&mut self.manager.output().inputs);
        for job in std::mem::take(&mut self.manager.output().jobs) {
            if matches!(job.worker(), Worker::Flusher(0) | Worker::Roller(0) | Worker::Recovery(0)) {
                self.stalled.push_back(job);
            } else {
                self.run(job);
            }
        }
    }

    fn run(&mut self, job: Job<MemoryDisk>) {
        let result = job.run();
        self.on_loop(|manager| manager.complete(NOW, result));
    }

    fn run_stalled_job(&mut self) -> bool {
        let Some(job) = self.stalled.pop_front() else { return false };
        self.run(job);
        true
    }

    fn submit(&mut self, effect: Effect<'static>) {
        self.on_loop(|manager| {
            let mut pass = Pass::default();
            assert!(manager.submit(NOW, effect, &mut pass).is_none());
            manager.end_pass(NOW, &mut pass);
        });
    }

    /// Appends one record and asks for a sync.
    fn produce(&mut self, log: LogId, base_offset: Offset) {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(1, None, Some(b"value".as_slice()), &[]);
        self.submit(Effect::Append { log, generation: 0, base_offset, epoch: 0, batch: Cow::Owned(builder.finish()) });
        self.submit(Effect::Sync { log, generation: 0 });
    }

    /// The offset up to which a log was reported to the node as synced.
    fn synced(&self, wanted: LogId) -> Offset {
        let ends = self.inputs.iter().filter_map(|input| match input {
            Input::Synced { log, result: Ok(end), .. } if *log == wanted => Some(*end),
            _ => None,
        });
        ends.max().unwrap_or(0)
    }

    /// Runs the stalled jobs. The other directory must complete a write while each one waits.
    fn drain(&mut self) {
        while !self.stalled.is_empty() {
            let end = self.synced(FAST);
            self.produce(FAST, end);
            assert_eq!(self.synced(FAST), end + 1);
            self.run_stalled_job();
        }
    }

    fn slow_files(&self) -> Vec<String> {
        self.slow_disk.image().into_keys().collect()
    }

    /// The offsets in the names of the slow log's files with this ending.
    fn offsets_of(&self, ending: &str) -> Vec<Offset> {
        let offset = |path: &String| path.strip_prefix("slow-0/")?.strip_suffix(ending)?.parse::<Offset>().ok();
        self.slow_files().iter().filter_map(offset).collect()
    }
}

#[test]
fn rolls_snapshots_retention_and_deletion_wait_only_in_jobs() {
    let mut harness = Harness::new();
    harness.submit(Effect::SaveEpochs { log: SLOW, generation: 0, epochs: vec![(0, 0)] });
    (0..3).for_each(|offset| harness.produce(SLOW, offset));
    harness.submit(Effect::SaveProducers { log: SLOW, generation: 0, offset: 3, bytes: vec![7] });
    assert_eq!(harness.synced(SLOW), 0);
    harness.drain();
    assert_eq!(harness.synced(SLOW), 3);
    assert_eq!((harness.offsets_of(".log"), harness.offsets_of(".snapshot")), (vec![0, 1, 2], vec![3]));
    assert!(harness.slow_files().contains(&"slow-0/leader-epoch-checkpoint".to_owned()));

    harness.manager.set_record_clock(NOW);
    harness.submit(Effect::Retain {
        log: SLOW,
        generation: 0,
        cleanup: Cleanup::unchecked(3),
        tombstones: Tombstones::Stay,
    });
    harness.drain();
    assert_eq!(harness.offsets_of(".log"), [3]);

    // The second batch starts a roll, which the deletion overtakes.
    (3..5).for_each(|offset| harness.produce(SLOW, offset));
    harness.submit(Effect::Delete { log: SLOW, removal: Removal::unchecked() });
    harness.drain();
    assert!(!harness.slow_files().iter().any(|path| path.starts_with("slow-0")));
}

#[test]
fn a_failed_roll_fails_the_appends_that_wait_for_it() {
    let mut harness = Harness::new();
    harness.produce(SLOW, 0);
    harness.drain();
    harness.inputs.clear();
    (1..3).for_each(|offset| harness.produce(SLOW, offset));
    harness.slow_disk.fail_change(1, DiskErrorKind::Full);
    while harness.run_stalled_job() {}
    let failed = harness.inputs.iter().filter(|input| matches!(input, Input::Appended { result: Err(_), .. }));
    assert_eq!((failed.count(), harness.synced(SLOW)), (2, 1));
    harness.produce(SLOW, 1);
    while harness.run_stalled_job() {}
    assert_eq!(harness.synced(SLOW), 2);
}

#[test]
fn the_first_trim_frees_a_disk_that_another_program_keeps_filling() {
    let mut harness = Harness::new();
    harness.produce(SLOW, 0);
    harness.drain();
    let disk = harness.slow_disk.clone();
    let reserve = disk.create(".kq_reserve").unwrap();
    reserve.set_len(8 << 20).unwrap();
    let fill = || {
        disk.set_capacity(Some(1 << 30));
        let free = disk.space().unwrap().unwrap().usable_bytes;
        disk.set_capacity(Some((1 << 30) - free));
    };

    fill();
    harness.submit(Effect::Trim { log: SLOW, generation: 0, trim: Trim::unchecked(1) });
    harness.drain();
    assert!(harness.inputs.iter().any(|input| matches!(input, Input::Trimmed { result: Ok(1), .. })));
    assert_eq!(reserve.len().unwrap(), 7 << 20);

    for _ in 0..10 {
        fill();
        ensure_working_space(&disk, Purpose::Writing);
    }
    assert_eq!(reserve.len().unwrap(), 1 << 20, "other writes leave the last part");

    harness.submit(Effect::Retain {
        log: SLOW,
        generation: 0,
        cleanup: Cleanup::unchecked(1),
        tombstones: Tombstones::Stay,
    });
    // As on XFS, the roll cannot create a file.
    disk.fail_change(1, DiskErrorKind::Full);
    harness.drain();
    assert_eq!(harness.offsets_of(".log"), [1]);
}

#[test]
fn shutdown_writes_the_appends_that_wait_for_a_roll() {
    let mut harness = Harness::new();
    harness.produce(SLOW, 0);
    harness.drain();
    (1..3).for_each(|offset| harness.produce(SLOW, offset));
    harness.manager.close().unwrap();
    // The job must not create the segment a second time.
    harness.stalled.into_iter().for_each(|job| drop(job.run()));
    let image = harness.slow_disk.power_cut_all_lost().image();
    assert_eq!(image.iter().filter(|(path, bytes)| path.ends_with(".log") && !bytes.is_empty()).count(), 3);
}

#[test]
fn a_deletion_that_a_crash_and_a_full_disk_have_interrupted_ends_without_another_start() {
    let disk = MemoryDisk::new();
    let name = LogName { topic: "gone".to_owned(), topic_id: Uuid([1; 16]), partition: 0 };
    let folder = deleted_dir_name(&name);
    disk.create_dir(&folder).unwrap();
    write_offsets(&disk, RECOVERY_POINTS, &Offsets::from([((name.topic, 0), 5)])).unwrap();
    disk.set_capacity(Some(0));

    let dir = LogDir::load("/disk0".into(), disk.clone(), None).unwrap();
    let mut manager = StorageManager::new(vec![dir], Vec::new(), Vec::new(), &BrokerSettings::default());
    let mut run_at = |now: Millis| {
        manager.tick(now);
        while let Some(job) = manager.output().jobs.pop() {
            manager.complete(now, job.run());
        }
    };
    run_at(NOW);
    assert!(disk.is_dir(&folder), "only the directory shows that the recovery point is stale");

    disk.set_capacity(None);
    run_at(NOW + 1_000);
    assert!(!disk.is_dir(&folder));
    assert!(read_offsets(&disk, RECOVERY_POINTS).unwrap().is_empty());
}
