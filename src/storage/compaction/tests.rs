//! The cleaner's scheduling, on a `StorageManager` with in-memory directories.

use crate::{Job, LogDir, Pass, StorageManager};
use kq_base::event::{LogName, QueryResult, Read, StorageQuery, Tombstones};
use kq_base::record::{Builder, Codec, batches, decode};
use kq_base::types::{LogId, Millis, Offset, Uuid};
use kq_config::{BrokerSettings, parse_properties};
use kq_log::memory::MemoryDisk;
use kq_log::removal::{Cleanup, Removal, Trim};
use kq_log::{DiskErrorKind, DiskFile, Log, LogConfig, Opening};
use kq_step::{Effect, Input};
use std::borrow::Cow;
use std::sync::Arc;

const A: LogId = LogId(1);
const B: LogId = LogId(2);
const KEYS: Offset = 40;
/// Each key is written twice. One more record is in the active segment.
const CLOSED_END: Offset = 2 * KEYS;
const SMALL_BUFFER: &str = "log.cleaner.dedupe.buffer.size=500";
const THROTTLED: &str = "log.cleaner.io.max.bytes.per.second=1000";

struct Harness {
    manager: StorageManager<MemoryDisk>,
    disk: MemoryDisk,
    now: Millis,
}

fn settings(text: &str) -> BrokerSettings {
    BrokerSettings::load(&parse_properties(text).unwrap()).unwrap().0
}

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 1000,
        index_interval_bytes: 200,
        compact: true,
        delete: false,
        min_cleanable_dirty_ratio: 0.0,
        ..LogConfig::default()
    }
}

impl Harness {
    /// Fills the logs `A` and `B`, and does not sync them.
    fn new(text: &str) -> Harness {
        Harness::with_second_dir(text, None)
    }

    fn with_second_dir(text: &str, second: Option<MemoryDisk>) -> Harness {
        let disk = MemoryDisk::new();
        let mut dirs = vec![LogDir::load("/data".into(), disk.clone(), None).unwrap()];
        dirs.extend(second.map(|disk| LogDir::load("/second".into(), disk, None).unwrap()));
        let manager = StorageManager::new(dirs, Vec::new(), Vec::new(), &settings(text));
        let mut harness = Harness { manager, disk, now: 1_000_000 };
        harness.manager.set_record_clock(harness.now);
        for (log, topic) in [(A, "a"), (B, "b")] {
            let name = LogName { topic: topic.to_owned(), topic_id: Uuid([log.0 as u8; 16]), partition: 0 };
            let dir = Some(0);
            let config = Arc::new(config());
            harness.submit(Effect::Open { log, generation: 0, name, dir, config, replay: false, must_exist: false });
            harness.run_jobs();
            for base_offset in 0..=CLOSED_END {
                let key = base_offset % KEYS;
                let value = vec![0; if base_offset == CLOSED_END { 900 } else { 10 }];
                let mut builder = Builder::new(Codec::None, None);
                builder.push(harness.now, Some(key.to_be_bytes().as_slice()), Some(value.as_slice()), &[]);
                let batch = Cow::Owned(builder.finish());
                harness.submit(Effect::Append { log, generation: 0, base_offset, epoch: 0, batch });
                harness.run_jobs();
            }
        }
        harness
    }

    fn submit(&mut self, effect: Effect<'static>) {
        let mut pass = Pass::default();
        self.manager.submit(self.now, effect, &mut pass);
        self.manager.end_pass(self.now, &mut pass);
    }

    fn retain(&mut self, log: LogId) {
        self.submit(Effect::Retain {
            log,
            generation: 0,
            cleanup: Cleanup::unchecked(CLOSED_END + 1),
            tombstones: Tombstones::Expire,
        });
    }

    /// Runs the oldest job, if there is one. Its completion must not sync the disk.
    fn run_job(&mut self) -> bool {
        if self.manager.out.jobs.is_empty() {
            return false;
        }
        let result = self.manager.out.jobs.remove(0).run();
        let syncs = self.disk.syncs();
        self.manager.complete(self.now, result);
        assert_eq!(self.disk.syncs(), syncs);
        true
    }

    fn run_jobs(&mut self) {
        assert!((0..1000).any(|_| !self.run_job()), "the jobs do not end");
    }

    /// Runs the jobs that the throttle allows next. Returns false if no round waits for it.
    fn wait_for_throttle(&mut self) -> bool {
        let Some(at) = self.manager.cleaner.deadline() else { return false };
        self.now = at;
        self.manager.tick(at);
        self.run_jobs();
        true
    }

    /// The topic of each finished round, in order.
    fn rounds(&self) -> String {
        let lines = self.manager.out.log_events.iter().filter(|(_, line)| line.contains("compaction dropped"));
        lines.map(|(_, line)| &line[..1]).collect()
    }

    fn is_compacted(&mut self, log: LogId) -> bool {
        let content = self.manager.log_mut(log).unwrap().segments.read_all().unwrap();
        offsets(&content).into_iter().eq(KEYS..=CLOSED_END)
    }

    /// Compacts `A` up to the swap, and returns the jobs that would run next.
    fn run_until_swap(&mut self) -> Vec<Job<MemoryDisk>> {
        self.retain(A);
        while self.manager.cleaner.swapping.is_empty() {
            assert!(self.run_job());
        }
        self.manager.out.inputs.clear();
        std::mem::take(&mut self.manager.out.jobs)
    }

    /// Makes the `step`-th change of `A`'s swap fail for lack of space. Returns false if the swap has fewer.
    fn fail_swap_at(&mut self, step: u64) -> bool {
        self.manager.out.jobs = self.run_until_swap();
        self.disk.fail_change(step, DiskErrorKind::Full);
        assert!(self.run_job());
        self.manager.log_mut(A).unwrap().compactor.has_unfinished_swap()
    }

    fn has_logged(&self, text: &str) -> bool {
        self.manager.out.log_events.iter().any(|(_, line)| line.contains(text))
    }

    fn has_temporary_files(&self) -> bool {
        self.has_cleaned_files() || self.disk.image().keys().any(|name| name.ends_with(".swap"))
    }

    fn has_cleaned_files(&self) -> bool {
        self.disk.image().keys().any(|name| name.ends_with(".cleaned"))
    }
}

fn offsets(content: &[u8]) -> Vec<Offset> {
    let mut offsets = Vec::new();
    for batch in batches(content) {
        let decoded = decode(batch.unwrap().1, 1 << 20).unwrap();
        offsets.extend(decoded.iter().map(|record| record.unwrap().offset));
    }
    offsets
}

#[test]
fn one_request_compacts_a_log_completely_and_logs_take_turns() {
    let mut harness = Harness::new(SMALL_BUFFER);
    harness.retain(A);
    harness.retain(B);
    harness.run_jobs();
    assert!(harness.rounds().starts_with("ababab"), "{}", harness.rounds());
    assert!(harness.is_compacted(A) && harness.is_compacted(B));
    assert_eq!((harness.manager.cleaner.backlog().count(), harness.manager.cleaner.deadline()), (0, None));
}

#[test]
fn the_thread_setting_limits_concurrent_rounds() {
    for threads in 0..=2 {
        let mut harness = Harness::new(&format!("{THROTTLED}\nlog.cleaner.threads={threads}"));
        harness.retain(A);
        harness.retain(B);
        harness.run_jobs();
        assert_eq!(harness.manager.cleaner.running.len(), threads);
    }
}

#[test]
fn the_throttle_counts_reads_and_writes() {
    let mut harness = Harness::new(THROTTLED);
    let started = harness.now;
    let bytes = harness.manager.log_mut(A).unwrap().size_bytes() as Millis - 1000;
    harness.retain(A);
    harness.run_jobs();
    while harness.wait_for_throttle() {}
    assert!(harness.is_compacted(A));
    // At one byte per millisecond, the closed segments are read twice, and parts of them are written.
    let elapsed_ms = harness.now - started;
    assert!((2 * bytes - 500..3 * bytes).contains(&elapsed_ms), "{elapsed_ms} ms for {bytes} bytes");
}

#[test]
fn a_throttled_round_follows_new_settings_and_deletion_at_once() {
    let mut harness = Harness::new(THROTTLED);
    harness.retain(A);
    harness.retain(B);
    harness.run_jobs();
    while !harness.has_cleaned_files() {
        assert!(harness.wait_for_throttle());
    }
    harness.submit(Effect::Delete { log: A, removal: Removal::unchecked() });
    harness.run_jobs();
    assert!(harness.manager.cleaner.running.keys().eq([&B]) && !harness.has_cleaned_files());
    harness.submit(Effect::Settings { settings: Arc::new(settings(SMALL_BUFFER)) });
    harness.run_jobs();
    assert!(harness.is_compacted(B) && harness.rounds().starts_with("bb"), "{}", harness.rounds());
}

#[test]
fn a_round_without_progress_is_not_repeated_until_the_next_request() {
    let mut harness = Harness::new("");
    harness.submit(Effect::Sync { log: A, generation: 0 });
    harness.run_jobs();
    harness.disk.set_capacity(Some(0));
    harness.retain(A);
    harness.run_jobs();
    assert!(harness.manager.out.log_events.iter().any(|(_, line)| line.contains("not enough disk space to compact")));
    harness.disk.set_capacity(None);
    harness.retain(A);
    harness.run_jobs();
    assert!(harness.is_compacted(A));
}

#[test]
fn retention_runs_between_rounds() {
    let mut harness = Harness::new(&format!("{THROTTLED}\n{SMALL_BUFFER}"));
    harness.retain(A);
    harness.run_jobs();
    let config = Arc::new(LogConfig { delete: true, retention_bytes: 3000, ..config() });
    harness.submit(Effect::Configure { log: A, config });
    harness.retain(A);
    while harness.rounds().is_empty() {
        assert_eq!(harness.manager.log_mut(A).unwrap().start(), 0);
        assert!(harness.wait_for_throttle());
    }
    assert!(harness.manager.log_mut(A).unwrap().start() > 0);
}

#[test]
fn a_read_waits_for_the_swap() {
    let mut harness = Harness::new("");
    let flushes = harness.run_until_swap();
    let read = Read { log: A, offset: 0, upto: CLOSED_END, max_bytes: 1, at_least_one: true, skip_empty: true };
    harness.submit(Effect::Query { token: 7, question: StorageQuery::Content(read) });
    harness.run_jobs();
    assert!(harness.manager.out.inputs.is_empty());
    harness.manager.out.jobs = flushes;
    harness.run_jobs();
    let content = harness.manager.out.inputs.iter().find_map(|input| match input {
        Input::Answer { token: 7, answer: QueryResult::Content(Ok(content)) } => Some(content),
        _ => None,
    });
    assert_eq!(offsets(content.expect("an answer")), [KEYS]);
}

#[test]
fn a_fetch_waits_for_the_swap_even_if_earlier_reads_seem_to_fill_it() {
    for is_second in [false, true] {
        let mut harness = Harness::new("");
        let flushes = harness.run_until_swap();
        let read =
            Read { log: A, offset: KEYS, upto: CLOSED_END, max_bytes: 100, at_least_one: false, skip_empty: true };
        // This read counts as the whole response, but finds nothing, because its first batch is too large.
        let first = is_second.then_some(Read { log: B, offset: CLOSED_END, upto: CLOSED_END + 1, ..read });
        let reads = first.into_iter().chain([read]).collect();
        harness.submit(Effect::Query { token: 7, question: StorageQuery::Locate { reads, max_bytes: 100 } });
        harness.run_jobs();
        assert!(harness.manager.out.inputs.is_empty());
        harness.manager.out.jobs = flushes;
        harness.run_jobs();
        let range = harness.manager.out.inputs.iter().find_map(|input| match input {
            Input::Answer { token: 7, answer: QueryResult::Located(located) } => located.last()?.clone().unwrap(),
            _ => None,
        });
        let range = range.expect("a range");
        let mut content = vec![0; range.len as usize];
        harness.manager.file_of(&range).unwrap().read_at(&mut content, range.position).unwrap();
        assert_eq!(offsets(&content), [KEYS]);
    }
}

#[test]
fn a_swap_survives_a_lack_of_space_at_any_step() {
    let mut failed_syncs = 0;
    for step in 1.. {
        let mut harness = Harness::new("");
        if !harness.fail_swap_at(step) {
            // The swap syncs the directory three times, and the flusher once more.
            assert!(step > 10 && failed_syncs == 4, "{step} steps, {failed_syncs} syncs");
            break;
        }
        harness.run_jobs();
        if harness.has_logged("sync a-0: injected") {
            // A failed sync may have lost changes, whatever its cause.
            assert!(harness.manager.all_dirs_offline());
            failed_syncs += 1;
            continue;
        }
        assert!(!harness.manager.all_dirs_offline() && harness.has_logged("continues at the next check"));
        assert!(harness.is_compacted(A) && harness.manager.cleaner.running.is_empty(), "step {step}");
        let open = harness.manager.log_mut(A).unwrap();
        assert_eq!(open.compactor.cleaned_to(), 0);
        let mut snapshot = open.segments.snapshot(0);
        for offset in KEYS..CLOSED_END {
            let read = Read { log: A, offset, upto: CLOSED_END, max_bytes: 1, at_least_one: true, skip_empty: true };
            assert_eq!(offsets(&snapshot.segments.content(&read).unwrap()), [offset], "step {step}");
        }
        // One check completes the swap, and the next one the parts that were left.
        for _ in 0..2 {
            harness.retain(A);
            harness.run_jobs();
        }
        assert!(harness.is_compacted(A) && !harness.has_temporary_files(), "step {step}");
        assert_eq!(harness.manager.log_mut(A).unwrap().compactor.cleaned_to(), CLOSED_END);
    }
}

#[test]
fn a_round_needs_space_for_two_segments_however_large_the_log_is() {
    let mut harness = Harness::new("");
    let end = 20 * CLOSED_END;
    // Every segment has one value that a later one replaces.
    for base_offset in CLOSED_END + 1..end {
        let key = if base_offset % 5 == 0 { 0 } else { base_offset };
        let mut builder = Builder::new(Codec::None, None);
        builder.push(harness.now, Some(key.to_be_bytes().as_slice()), Some(&[0; 10]), &[]);
        harness.submit(Effect::Append {
            log: A,
            generation: 0,
            base_offset,
            epoch: 0,
            batch: Cow::Owned(builder.finish()),
        });
        harness.run_jobs();
    }
    let used = |harness: &Harness| harness.disk.image().values().map(Vec::len).sum::<usize>() as u64;
    harness.submit(Effect::Sync { log: A, generation: 0 });
    harness.run_jobs();
    harness.disk.set_capacity(Some(used(&harness) + 2 * u64::from(config().segment_bytes)));
    harness.submit(Effect::Retain {
        log: A,
        generation: 0,
        cleanup: Cleanup::unchecked(end),
        tombstones: Tombstones::Expire,
    });
    while harness.run_job() {}
    let open = harness.manager.log_mut(A).unwrap();
    assert_eq!(open.compactor.cleaned_to(), open.segments.closed_end());
    assert!(harness.rounds() == "a" && !harness.has_logged("space"), "{:?}", harness.manager.out.log_events);
}

#[test]
fn a_power_failure_after_a_stopped_swap_loses_nothing() {
    for step in 1.. {
        let mut harness = Harness::new("");
        if !harness.fail_swap_at(step) {
            break;
        }
        let name = harness.manager.log_mut(A).unwrap().name().clone();
        let disk = harness.disk.power_cut_all_lost();
        let opening = Opening { recovery_point: 1, ..Opening::default() };
        let (mut log, _) = Log::open(disk, &name, Arc::new(config()), opening, harness.now).unwrap();
        let kept = offsets(&log.segments.read_all().unwrap());
        assert!(kept.into_iter().filter(|offset| *offset >= KEYS).eq(KEYS..=CLOSED_END), "step {step}");
    }
}

#[test]
fn truncation_first_completes_a_stopped_swap() {
    let mut harness = Harness::new("");
    assert!(harness.fail_swap_at(4));
    harness.submit(Effect::Truncate { log: A, generation: 1, to: KEYS + 5, removal: Removal::unchecked() });
    harness.run_jobs();
    assert!(!harness.has_temporary_files());
    let content = harness.manager.log_mut(A).unwrap().segments.read_all().unwrap();
    assert!(offsets(&content).into_iter().eq(KEYS..KEYS + 5));
}

#[test]
fn records_that_are_deleted_during_a_stopped_swap_do_not_come_back() {
    for start in [KEYS + 25, CLOSED_END] {
        let mut tested_steps = 0;
        for step in 1.. {
            let mut harness = Harness::new("");
            if !harness.fail_swap_at(step) {
                break;
            }
            harness.run_jobs();
            if harness.manager.all_dirs_offline() {
                continue;
            }
            harness.submit(Effect::Trim { log: A, generation: 0, trim: Trim::unchecked(start) });
            for _ in 0..3 {
                harness.run_jobs();
                let content = harness.manager.log_mut(A).unwrap().segments.read_all().unwrap();
                assert!(offsets(&content).into_iter().eq(start..=CLOSED_END), "step {step}");
                harness.now += config().file_delete_delay_ms + 1;
                harness.manager.tick(harness.now);
                harness.retain(A);
            }
            harness.run_jobs();
            assert!(!harness.has_temporary_files(), "step {step}");
            let image = harness.disk.image();
            let segments = image.iter().filter(|(name, _)| name.starts_with("a-0/") && name.ends_with(".log"));
            let stored: Vec<Vec<Offset>> = segments.map(|(_, content)| offsets(content)).collect();
            assert!(stored.iter().all(|segment| segment.last() >= Some(&start)), "step {step}: {stored:?}");
            assert!(stored.concat().into_iter().filter(|offset| *offset >= start).eq(start..=CLOSED_END));
            tested_steps += 1;
        }
        assert!(tested_steps > 10);
    }
}

#[test]
fn a_move_waits_for_a_stopped_swap() {
    let mut harness = Harness::with_second_dir("", Some(MemoryDisk::new()));
    let is_copied = |harness: &Harness| {
        harness.manager.out.inputs.iter().any(|input| matches!(input, Input::FutureLogCaughtUp { .. }))
    };
    assert!(harness.fail_swap_at(4));
    harness.submit(Effect::CopyToFutureLog { log: A, generation: 0, dir: 1 });
    harness.run_jobs();
    assert!(!is_copied(&harness));
    harness.retain(A);
    harness.run_jobs();
    assert!(is_copied(&harness) && !harness.has_temporary_files());
    harness.submit(Effect::PromoteFutureLog { log: A, generation: 1 });
    harness.run_jobs();
    assert!(harness.is_compacted(A));
    assert!(!harness.disk.image().keys().any(|name| name.starts_with("a-0/")));
}
