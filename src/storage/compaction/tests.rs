//! The cleaner's scheduling, on a log manager with one in-memory directory.

use crate::config::{BrokerSettings, parse_properties};
use crate::event::{Effect, Input, LogName, QueryResult, Read, StorageQuery, Tombstones};
use crate::log::LogConfig;
use crate::log::memory::MemoryDisk;
use crate::record::{Builder, Codec, batches, decode};
use crate::storage::{LogDir, LogManager, Pass};
use crate::types::{LogId, Millis, Offset, Uuid};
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
    manager: LogManager<MemoryDisk>,
    disk: MemoryDisk,
    now: Millis,
}

fn settings(text: &str) -> BrokerSettings {
    BrokerSettings::load(&parse_properties(text).unwrap()).unwrap().0
}

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 1000,
        compact: true,
        delete: false,
        min_cleanable_dirty_ratio: 0.0,
        ..LogConfig::default()
    }
}

impl Harness {
    /// Fills the logs `A` and `B`, and does not sync them.
    fn new(text: &str) -> Harness {
        let disk = MemoryDisk::new();
        let dir = LogDir::load("/data".into(), disk.clone(), None).unwrap();
        let manager = LogManager::new(vec![dir], Vec::new(), Vec::new(), &settings(text));
        let mut harness = Harness { manager, disk, now: 1_000_000 };
        harness.manager.set_record_clock(harness.now);
        for (log, topic) in [(A, "a"), (B, "b")] {
            let name = LogName { topic: topic.to_owned(), topic_id: Uuid([log.0 as u8; 16]), partition: 0 };
            let (dir, config) = (Some(0), Arc::new(config()));
            harness.submit(Effect::Open { log, generation: 0, name, dir, config, replay: false, must_exist: false });
            harness.run_jobs();
            for base_offset in 0..=CLOSED_END {
                let (key, value) = (base_offset % KEYS, vec![0; if base_offset == CLOSED_END { 900 } else { 10 }]);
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
        self.submit(Effect::Retain { log, generation: 0, upto: CLOSED_END + 1, tombstones: Tombstones::Expire });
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
        let content = self.manager.log_mut(log).unwrap().read_all().unwrap();
        offsets(&content).into_iter().eq(KEYS..=CLOSED_END)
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
    let (began, bytes) = (harness.now, harness.manager.log_mut(A).unwrap().size_bytes() as Millis - 1000);
    harness.retain(A);
    harness.run_jobs();
    while harness.wait_for_throttle() {}
    assert!(harness.is_compacted(A));
    // At one byte per millisecond, the closed segments are read twice, and parts of them are written.
    let elapsed_ms = harness.now - began;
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
    harness.submit(Effect::Delete { log: A });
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
    harness.retain(A);
    while harness.manager.cleaner.swapping.is_empty() {
        assert!(harness.run_job());
    }
    let flushes = std::mem::take(&mut harness.manager.out.jobs);
    harness.manager.out.inputs.clear();
    let read = Read { log: A, offset: 0, upto: CLOSED_END, max_bytes: 1, at_least_one: true, skip_empty: true };
    harness.submit(Effect::Ask { token: 7, question: StorageQuery::Content(read) });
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
