//! The write-ahead log, on a bare [`StorageManager`] with two disks. A seeded script is repeated with a power cut at
//! each change of a disk, and with a failure of each sync. Afterwards every synced record must be there, no removed
//! record may be back, and no log may count as damaged.

use crate::coverage::{self, Counter};
use crate::rng::Rng;
use kq_base::event::{Level, LogName, Opened, Tombstones};
use kq_base::monitoring::metrics::{Metric, Sink, WRITE_AHEAD_BYPASSED, WRITE_AHEAD_BYTES};
use kq_base::record::{Builder, Codec, batches, decode};
use kq_base::types::{Epoch, LogId, Millis, Offset, Uuid};
use kq_config::BrokerSettings;
use kq_flow::Tuning;
use kq_log::checkpoint::{META_PROPERTIES, MetaProperties};
use kq_log::memory::MemoryDisk;
use kq_log::removal::{Cleanup, Removal};
use kq_log::{Disk, DiskResult, LogConfig};
use kq_step::{Effect, Input};
use kq_storage::{Job, LogDir, MetricsCursor, Pass, StorageManager, Worker};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

const START: Millis = 1_000_000;
/// The pace of the write-ahead log's background jobs.
const TICK_MS: Millis = 20;
/// The partition that is compacted. A record's key is its offset modulo [`KEYS`].
const COMPACTED: usize = 0;
const KEYS: usize = 2;
const SCRIPT_LOGS: usize = 3;
/// The time of a sync in a bulk script, which changes after each step. Slow syncs start a bypass of the write-ahead log, end
/// it, and use up the pause before the next one. A bypass lasts while they are quick.
const BULK_SYNC_US: [u64; 2] = [4_000_000, 1_000];
/// It shortens the waits of flow control.
const TUNING_DIVISOR: u64 = 64;

static SETTINGS: LazyLock<BrokerSettings> = LazyLock::new(BrokerSettings::default);

#[derive(Clone, Copy, Debug)]
enum Fault {
    None,
    Freeze { dir: usize, change: u64 },
    FailSync { dir: usize, sync: u64 },
}

struct Record {
    epoch: Epoch,
    value: Vec<u8>,
    /// Compaction has removed it.
    is_removed: bool,
}

/// What a partition's log may contain.
#[derive(Default)]
struct Model {
    id: u32,
    generation: u32,
    dir: usize,
    epoch: Epoch,
    /// Indexed by offset.
    records: Vec<Record>,
    synced: usize,
    /// The end offset once the truncation or deletion in progress is complete.
    next_end: Option<usize>,
    opened: Option<Opened>,
    is_copied: bool,
}

struct Driver {
    manager: StorageManager<MemoryDisk>,
    disks: [MemoryDisk; 2],
    jobs: Vec<Job<MemoryDisk>>,
    logs: Vec<Model>,
    errors: Vec<String>,
    fault: Fault,
    segment_bytes: u32,
    is_bulk: bool,
    /// For each flush job of a bulk script without a fault that has taken appends, whether they bypassed the write-ahead log.
    bypasses: Vec<bool>,
    now: Millis,
    rng: Rng,
}

/// The metrics of the write-ahead logs, summed over the directories.
#[derive(Default)]
struct Usage {
    used_bytes: f64,
    bypassed: f64,
}

impl Sink for Usage {
    fn sample(&mut self, metric: &'static Metric, _: &[(&'static str, &str)], value: f64) {
        if metric.name == WRITE_AHEAD_BYTES.name {
            self.used_bytes += value;
        } else if metric.name == WRITE_AHEAD_BYPASSED.name {
            self.bypassed += value;
        }
    }
}

fn load_dir(dir: usize, disk: &MemoryDisk) -> DiskResult<LogDir<MemoryDisk>> {
    let meta = disk.open(META_PROPERTIES).is_err().then(|| MetaProperties {
        cluster_id: Uuid([7; 16]).to_string(),
        node_id: 1,
        directory_id: Uuid([1 + dir as u8; 16]),
    });
    disk.guard_syncs();
    LogDir::load(format!("/disk{dir}").into(), disk.clone(), meta)
}

fn load(disks: &[MemoryDisk; 2]) -> Result<StorageManager<MemoryDisk>, String> {
    let dirs: DiskResult<Vec<_>> = disks.iter().enumerate().map(|(dir, disk)| load_dir(dir, disk)).collect();
    let mut manager = StorageManager::new(dirs.map_err(|error| error.what)?, Vec::new(), Vec::new(), &SETTINGS);
    manager.set_record_clock(START);
    Ok(manager)
}

fn write_ahead_files(disk: &MemoryDisk) -> BTreeMap<String, Vec<u8>> {
    disk.image().into_iter().filter(|(path, _)| path.starts_with("write-ahead.")).collect()
}

impl Driver {
    fn new(rng: Rng, limit_bytes: u64, segment_bytes: u32) -> Driver {
        let disks = [MemoryDisk::new(), MemoryDisk::new()];
        let mut manager = load(&disks).expect("empty disks");
        manager.limit_write_ahead_log(limit_bytes);
        manager.scale_checkpoint_interval();
        manager.set_tuning(Tuning::scaled(TUNING_DIVISOR, TUNING_DIVISOR));
        let jobs = Vec::new();
        let logs = Vec::new();
        let errors = Vec::new();
        Driver {
            manager,
            disks,
            jobs,
            logs,
            errors,
            fault: Fault::None,
            segment_bytes,
            is_bulk: false,
            bypasses: Vec::new(),
            now: START,
            rng,
        }
    }

    /// Creates logs in the first directory, and syncs them until that has a write-ahead log.
    fn warm_up(&mut self, logs: usize) {
        self.logs.resize_with(logs, Model::default);
        self.open_all();
        for _ in 0..3 {
            self.produce(0..logs, 30);
            self.drain();
        }
        self.idle();
    }

    fn is_frozen(&self) -> bool {
        self.disks.iter().any(MemoryDisk::is_frozen)
    }

    fn has_failed(&self) -> bool {
        self.is_frozen() || matches!(self.fault, Fault::FailSync { dir, sync } if self.disks[dir].syncs() >= sync)
    }

    fn submit(&mut self, effects: impl IntoIterator<Item = Effect<'static>>) {
        if self.is_frozen() {
            return;
        }
        let mut pass = Pass::default();
        for effect in effects {
            assert!(self.manager.submit(self.now, effect, &mut pass).is_none());
        }
        self.manager.end_pass(self.now, &mut pass);
        self.take_output();
    }

    fn take_output(&mut self) {
        let output = self.manager.output();
        self.jobs.append(&mut output.jobs);
        self.errors.extend(output.log_events.drain(..).filter(|event| event.0 == Level::Error).map(|event| event.1));
        for input in output.inputs.drain(..) {
            let key = match &input {
                Input::Synced { log, generation, .. }
                | Input::Opened { log, generation, .. }
                | Input::FutureLogCaughtUp { log, generation, .. } => (log.0, *generation),
                _ => continue,
            };
            let Some(model) = self.logs.iter_mut().find(|model| (model.id, model.generation) == key) else { continue };
            match input {
                Input::Synced { result: Ok(end), .. } => model.synced = model.synced.max(end as usize),
                Input::FutureLogCaughtUp { .. } => model.is_copied = true,
                Input::Opened { result: Ok(opened), .. } => {
                    if let Some(end) = model.next_end.take() {
                        assert_eq!(opened.end, end as Offset, "{:?}", self.fault);
                        model.records.truncate(end);
                    }
                    model.dir = opened.dir;
                    model.opened = Some(opened);
                }
                _ => {}
            }
        }
    }

    /// Runs a random job. Those of a flusher or a mover keep their order, and a flusher's may be merged.
    fn run_job(&mut self) -> bool {
        if self.jobs.is_empty() || self.is_frozen() {
            return false;
        }
        let mut index = self.rng.below(self.jobs.len());
        let worker = self.jobs[index].worker();
        if matches!(worker, Worker::Flusher(_) | Worker::Mover(_)) {
            index = self.first_job_of(worker).unwrap_or(index);
        }
        let mut job = self.jobs.remove(index);
        if matches!(worker, Worker::Flusher(_)) && !self.rng.one_in(3) {
            while let Some(later) = self.first_job_of(worker) {
                job = job.merge(self.jobs.remove(later));
            }
        }
        let before = self.usage();
        self.manager.complete(self.now, job.run());
        self.take_output();
        let after = self.usage();
        if after.bypassed > before.bypassed || after.used_bytes > before.used_bytes {
            self.bypasses.push(after.bypassed > before.bypassed);
        }
        true
    }

    fn usage(&self) -> Usage {
        let mut usage = Usage::default();
        if self.is_bulk && matches!(self.fault, Fault::None) {
            assert!(self.manager.collect_metrics(self.now, &mut MetricsCursor::default(), &mut usage));
        }
        usage
    }

    fn set_bulk_sync_time(&self, step: usize) {
        if self.is_bulk {
            self.disks.iter().for_each(|disk| disk.set_sync_us(BULK_SYNC_US[step % BULK_SYNC_US.len()]));
        }
    }

    fn first_job_of(&self, worker: Worker) -> Option<usize> {
        self.jobs.iter().position(|job| job.worker() == worker)
    }

    fn drain(&mut self) {
        assert!((0..10_000).any(|_| !self.run_job()), "{:?}: the jobs do not end", self.fault);
    }

    fn tick(&mut self) {
        self.now += TICK_MS;
        if !self.is_frozen() && self.manager.deadline().is_some_and(|at| at <= self.now) {
            self.manager.tick(self.now);
            self.take_output();
        }
    }

    /// Lets paced work proceed.
    fn idle(&mut self) {
        for _ in 0..20 {
            self.tick();
            self.drain();
        }
    }

    fn wait_for(&mut self, partition: usize, is_done: impl Fn(&Model) -> bool) {
        let deadline = self.now + 10_000;
        while !is_done(&self.logs[partition]) && !self.has_failed() {
            assert!(self.now < deadline, "{:?}: t-{partition} is stuck: {:?}", self.fault, self.errors);
            if !self.run_job() {
                self.tick();
            }
        }
    }

    fn handle(&self, partition: usize) -> (LogId, u32) {
        (LogId(self.logs[partition].id), self.logs[partition].generation)
    }

    /// Opens a partition under a new log ID.
    fn open(&mut self, partition: usize) {
        let id = 1 + self.logs.iter().map(|model| model.id).max().unwrap_or(0);
        let model = &mut self.logs[partition];
        model.id = id;
        model.generation = 0;
        model.opened = None;
        let name = LogName { topic: "t".to_owned(), topic_id: Uuid([9; 16]), partition: partition as i32 };
        let config = Arc::new(LogConfig {
            segment_bytes: self.segment_bytes,
            compact: partition == COMPACTED,
            delete: partition != COMPACTED,
            min_cleanable_dirty_ratio: 0.0,
            file_delete_delay_ms: 0,
            ..LogConfig::default()
        });
        let log = LogId(id);
        let dir = Some(model.dir);
        self.submit([Effect::Open { log, generation: 0, name, dir, config, replay: false, must_exist: false }]);
        self.wait_for(partition, |model| model.opened.is_some());
    }

    fn open_all(&mut self) {
        (0..self.logs.len()).for_each(|partition| self.open(partition));
    }

    /// The effects that append one record, if the log is open.
    fn append(&mut self, partition: usize, bytes: usize) -> Vec<Effect<'static>> {
        let (log, generation) = self.handle(partition);
        let model = &mut self.logs[partition];
        let mut effects = Vec::new();
        if model.opened.is_none() {
            return effects;
        }
        let offset = model.records.len();
        let epoch = model.epoch;
        let value = self.rng.bytes(bytes);
        let mut builder = Builder::new(Codec::None, None);
        builder.push(START, Some([(offset % KEYS) as u8].as_slice()), Some(value.as_slice()), &[]);
        let is_new_epoch = model.records.last().is_none_or(|last| last.epoch != epoch);
        model.records.push(Record { epoch, value, is_removed: false });
        if is_new_epoch {
            let mut epochs: Vec<(Epoch, Offset)> = model.records.iter().map(|record| record.epoch).zip(0..).collect();
            epochs.dedup_by_key(|entry| entry.0);
            effects.push(Effect::SaveEpochs { log, generation, epochs });
        }
        let batch = Cow::Owned(builder.finish());
        effects.push(Effect::Append { log, generation, base_offset: offset as Offset, epoch, batch });
        effects
    }

    /// Appends a record to each partition and asks for syncs, in one pass.
    fn produce(&mut self, partitions: impl IntoIterator<Item = usize>, bytes: usize) {
        let mut effects = Vec::new();
        for partition in partitions {
            let (log, generation) = self.handle(partition);
            effects.extend(self.append(partition, bytes));
            effects.extend(self.logs[partition].opened.is_some().then_some(Effect::Sync { log, generation }));
        }
        self.submit(effects);
    }

    /// Small appends to most logs. Some of their jobs may be left for later.
    fn round(&mut self) {
        let partitions: Vec<usize> = (0..SCRIPT_LOGS).filter(|_| !self.rng.one_in(4)).collect();
        let spread: usize = if self.rng.one_in(8) { 1500 } else { 100 };
        let bytes = if self.is_bulk { 1800 } else { 8 + self.rng.below(spread) };
        self.produce(partitions, bytes);
        self.tick();
        while !self.rng.one_in(8) && self.run_job() {}
    }

    fn append_unsynced(&mut self, partition: usize) {
        let effects = self.append(partition, 50);
        self.submit(effects);
    }

    fn append_bulk(&mut self, partition: usize) {
        self.produce([partition], 3000);
    }

    fn begin_epoch(&mut self, partition: usize) {
        self.logs[partition].epoch += 1;
    }

    fn truncate(&mut self, partition: usize) {
        let model = &mut self.logs[partition];
        let end = model.records.len().saturating_sub(1 + self.rng.below(3_usize));
        model.synced = model.synced.min(end);
        model.next_end = Some(end);
        model.opened = None;
        model.generation += 1;
        model.epoch += Epoch::from(self.rng.one_in(2));
        let (log, generation) = self.handle(partition);
        self.submit([Effect::Truncate { log, generation, to: end as Offset, removal: Removal::unchecked() }]);
        self.wait_for(partition, |model| model.opened.is_some());
    }

    fn recreate(&mut self, partition: usize) {
        self.submit([Effect::Delete { log: self.handle(partition).0, removal: Removal::unchecked() }]);
        let model = &mut self.logs[partition];
        model.synced = 0;
        model.next_end = Some(0);
        self.open(partition);
        self.drain();
    }

    fn compact(&mut self, _partition: usize) {
        // Two bulk records do not fit into one segment.
        self.append_bulk(COMPACTED);
        self.append_bulk(COMPACTED);
        self.wait_for(COMPACTED, |model| model.synced == model.records.len());
        let (log, generation) = self.handle(COMPACTED);
        let upto = self.logs[COMPACTED].synced as Offset;
        self.submit([Effect::Retain {
            log,
            generation,
            cleanup: Cleanup::unchecked(upto),
            tombstones: Tombstones::Stay,
        }]);
        self.drain();
        if !self.has_failed() {
            let kept = self.read(COMPACTED);
            for (offset, record) in self.logs[COMPACTED].records.iter_mut().enumerate() {
                record.is_removed = !kept.contains_key(&offset);
            }
        }
    }

    /// In the other directory, the log may lose records that the first one's write-ahead log still has.
    fn move_and_return(&mut self, partition: usize) {
        self.move_to(partition, 1);
        (0..3).for_each(|_| self.round());
        if self.rng.one_in(2) && !self.has_failed() {
            self.truncate(partition);
        }
        self.move_to(partition, 0);
    }

    fn move_to(&mut self, partition: usize, dir: usize) {
        if self.has_failed() {
            return;
        }
        let (log, generation) = self.handle(partition);
        self.submit([Effect::CopyToFutureLog { log, generation, dir }]);
        self.wait_for(partition, |model| model.is_copied);
        self.round();
        if std::mem::take(&mut self.logs[partition].is_copied) {
            self.submit([Effect::PromoteFutureLog { log, generation }]);
            self.wait_for(partition, |model| model.dir == dir);
        }
        self.drain();
    }

    /// The values of an open log, by offset.
    fn read(&mut self, partition: usize) -> BTreeMap<usize, Vec<u8>> {
        let (log, _) = self.handle(partition);
        let content = self.manager.log_mut(log).expect("an open log").segments.read_all().expect("a working disk");
        let mut values = BTreeMap::new();
        for batch in batches(&content) {
            let decoded = decode(batch.expect("a whole batch").1, 1 << 20).expect("a valid batch");
            for record in decoded.iter().map(Result::unwrap) {
                let earlier = values.insert(record.offset as usize, record.value.unwrap_or_default().to_vec());
                assert!(earlier.is_none(), "t-{partition} has offset {} twice", record.offset);
            }
        }
        values
    }

    fn cut_power(&mut self) {
        let loses_all = self.rng.one_in(4);
        let rng = &mut self.rng;
        self.disks = self.disks.each_ref().map(|disk| disk.power_cut(&mut || if loses_all { 0 } else { rng.bits() }));
    }

    fn restart(&mut self) -> Result<(), String> {
        self.jobs.clear();
        self.errors.clear();
        self.fault = Fault::None;
        self.logs.iter_mut().for_each(|model| model.next_end = None);
        self.manager = load(&self.disks)?;
        self.open_all();
        Ok(())
    }

    /// Cuts the power, sometimes again during or just after the replay, and checks every log.
    fn crash_and_check(&mut self) -> Result<(), String> {
        self.cut_power();
        if self.rng.one_in(3) {
            for (dir, disk) in self.disks.iter().enumerate() {
                disk.freeze_at_change(1 + self.rng.below(40_u64));
                let _ = load_dir(dir, disk);
            }
            self.cut_power();
        }
        self.restart()?;
        for partition in 0..self.logs.len() {
            self.check(partition).map_err(|what| format!("t-{partition}: {what}; errors: {:?}", self.errors))?;
        }
        self.errors.pop().map_or(Ok(()), Err)
    }

    fn check(&mut self, partition: usize) -> Result<(), String> {
        let found = self.read(partition);
        let model = &self.logs[partition];
        let opened = model.opened.as_ref().expect("an open log");
        if opened.damaged {
            return Err("reported as damaged".to_owned());
        }
        for (&offset, value) in &found {
            let record = model.records.get(offset).filter(|record| record.value == *value && !record.is_removed);
            let Some(record) = record else { return Err(format!("a removed record is back at offset {offset}")) };
            let epoch = opened.epochs.iter().rfind(|entry| entry.1 <= offset as Offset).map(|entry| entry.0);
            if offset < model.synced && epoch != Some(record.epoch) {
                return Err(format!("offset {offset} has epoch {epoch:?} instead of {}", record.epoch));
            }
        }
        let is_replaced = |at: usize| partition == COMPACTED && found.range(at..).any(|one| one.0 % KEYS == at % KEYS);
        match (0..model.synced).find(|at| !found.contains_key(at) && !is_replaced(*at)) {
            Some(offset) => Err(format!("offset {offset} is lost, but the log was synced up to {}", model.synced)),
            None => Ok(()),
        }
    }
}

/// Runs a seed's script. After a failed sync it only appends, to show whether a later sync hides the failure.
fn play(seed: u64, fault: Fault) -> Driver {
    let mut rng = Rng::new(seed);
    let limit_kib: u64 = *rng.pick(&[32, 32, 64, 64, 128, 256]);
    let segment_bytes = 3200 + rng.below(2800_u32);
    let is_bulk = seed % 4 == 3;
    let (limit_kib, segment_bytes) = if is_bulk { (32, 1 << 20) } else { (limit_kib, segment_bytes) };
    let mut driver = Driver::new(rng, limit_kib << 10, segment_bytes);
    driver.is_bulk = is_bulk;
    driver.manager.set_checkpoint_delay(*driver.rng.pick(&[100, 60_000]));
    if driver.rng.one_in(2) {
        driver.manager.use_writers();
    }
    driver.fault = fault;
    match fault {
        Fault::None => {}
        Fault::Freeze { dir, change } => {
            driver.disks[dir].freeze_at_change(change.saturating_sub(driver.disks[dir].changes()));
        }
        Fault::FailSync { dir, sync } => driver.disks[dir].fail_sync(sync.saturating_sub(driver.disks[dir].syncs())),
    }
    driver.warm_up(SCRIPT_LOGS);
    driver.set_bulk_sync_time(0);
    // A seed's cost grows with the square of its script's length, so each has one of the long steps.
    let long: [Step; 3] = [Driver::recreate, Driver::compact, Driver::move_and_return];
    let mut steps: Vec<Step> = vec![
        long[seed as usize % long.len()],
        Driver::truncate,
        Driver::append_unsynced,
        Driver::append_bulk,
        Driver::begin_epoch,
    ];
    (0..3).for_each(|_| driver.round());
    while !steps.is_empty() && !driver.is_frozen() {
        let step = steps.swap_remove(driver.rng.below(steps.len()));
        driver.set_bulk_sync_time(steps.len() + 1);
        let partition = COMPACTED + 1 + driver.rng.below(SCRIPT_LOGS - 1);
        if !driver.has_failed() {
            step(&mut driver, partition);
        }
        (0..3).for_each(|_| driver.round());
    }
    driver.idle();
    driver
}

/// Something that a script does to a partition.
type Step = fn(&mut Driver, usize);

pub fn run(seed: u64) -> Result<(), String> {
    let whole = play(seed, Fault::None);
    if !whole.errors.is_empty() || write_ahead_files(&whole.disks[0]).is_empty() {
        return Err(format!("a run without faults has errors or no write-ahead log: {:?}", whole.errors));
    }
    let mut faults = vec![Fault::None];
    for (dir, disk) in whole.disks.iter().enumerate() {
        faults.extend((1..=disk.changes()).map(|change| Fault::Freeze { dir, change }));
        faults.extend((1..=disk.syncs()).map(|sync| Fault::FailSync { dir, sync }));
    }
    let mut rng = Rng::new(!seed);
    for fault in faults {
        if crate::run::IS_TRACING.get() {
            println!("{fault:?}");
        }
        let mut driver = play(seed, fault);
        driver.rng = Rng::new(rng.bits());
        let cause = driver.errors.first().cloned();
        driver.crash_and_check().map_err(|what| format!("{fault:?} ({cause:?}): {what}"))?;
        coverage::add(Counter::Fingerprint, driver.rng.bits());
    }
    Ok(())
}

/// Logs with a write-ahead log that is too large for a checkpoint within a few rounds.
fn spacious(logs: usize) -> Driver {
    let mut driver = Driver::new(Rng::new(0), 4 << 20, 1 << 20);
    driver.warm_up(logs);
    for _ in 0..2 {
        driver.produce(0..logs, 30);
        driver.idle();
    }
    driver
}

/// [`run`] cuts the power at each change of these scripts.
#[test]
fn the_bulk_scripts_switch_the_bypass_on_and_off() {
    let switches = |seed: u64| {
        let mut bypasses = play(4 * seed + 3, Fault::None).bypasses;
        bypasses.dedup();
        bypasses.len() - 1
    };
    let counts: Vec<usize> = (0..8).map(switches).collect();
    assert!(counts.iter().filter(|count| **count >= 2).count() > 4, "most scripts turn it on and off: {counts:?}");
    assert!(counts.iter().any(|count| *count >= 3), "a script turns it on again: {counts:?}");
}

#[test]
fn a_round_over_fifty_logs_costs_one_sync() {
    let mut driver = spacious(50);
    let before = driver.disks[0].syncs();
    driver.produce(0..50, 30);
    driver.drain();
    assert_eq!(driver.disks[0].syncs() - before, 1);
    assert!(driver.logs.iter().all(|model| model.synced == model.records.len()));
    driver.disks = driver.disks.each_ref().map(MemoryDisk::power_cut_all_lost);
    driver.crash_and_check().unwrap();
}

#[test]
fn a_damaged_entry_before_valid_ones_is_reported() {
    let mut driver = spacious(2);
    let middle = driver.logs[1].records.len() + 1;
    for _ in 0..4 {
        driver.produce(0..2, 30);
        driver.drain();
    }
    driver.disks = driver.disks.each_ref().map(MemoryDisk::power_cut_all_lost);
    let value = driver.logs[1].records[middle].value.as_slice();
    let (path, position) = write_ahead_files(&driver.disks[0])
        .into_iter()
        .find_map(|(path, bytes)| bytes.windows(value.len()).position(|window| window == value).map(|at| (path, at)))
        .expect("the record is in the write-ahead log");
    assert!(driver.disks[0].tamper(&path, |bytes| bytes[position] ^= 1));
    driver.restart().unwrap();
    assert!(driver.errors.iter().any(|error| error.contains("write-ahead log")), "{:?}", driver.errors);
    assert!(driver.logs.iter().all(|model| model.opened.as_ref().is_some_and(|opened| opened.damaged)));
}

#[test]
fn a_file_that_ends_early_at_a_block_boundary_is_reported() {
    let mut driver = spacious(2);
    driver.disks = driver.disks.each_ref().map(MemoryDisk::power_cut_all_lost);
    assert!(driver.disks[0].tamper("write-ahead.0", |bytes| bytes.truncate(4096)));
    driver.restart().unwrap();
    assert!(driver.errors.iter().any(|error| error.contains("write-ahead log")), "{:?}", driver.errors);
}
