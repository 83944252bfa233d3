//! Offset lookup in a log: segment, index entry and batch.

use crate::build_batch;
use divan::{Bencher, black_box};
use kq_base::event::{LogName, Read};
use kq_base::types::{LogId, Uuid};
use kq_log::memory::MemoryDisk;
use kq_log::{AppendBatch, Log, LogConfig};
use std::sync::Arc;

/// Builds a log of `batches` single-record batches in 64 KiB segments.
fn log(batches: i64) -> Log<MemoryDisk> {
    let name = LogName { topic: "orders".into(), topic_id: Uuid([1; 16]), partition: 0 };
    let config = LogConfig { segment_bytes: 64 << 10, ..LogConfig::default() };
    let mut log = Log::create(MemoryDisk::new(), &name, Arc::new(config), 0).expect("a log in memory");
    let bytes = build_batch(1, 100);
    for base_offset in 0..batches {
        log.append(0, &[AppendBatch { base_offset, epoch: 0, bytes: &bytes }]).expect("an append in memory");
    }
    log
}

#[divan::bench(args = [1, 1_000, 100_000], sample_size = 200)]
fn locate_offset(bencher: Bencher<'_, '_>, batches: i64) {
    let mut log = log(batches);
    let mut offset = 0;
    bencher.bench_local(|| {
        // A prime stride keeps consecutive lookups far apart.
        offset = (offset + 7_919) % batches;
        let read =
            Read { log: LogId(1), offset, upto: batches, max_bytes: 1 << 10, at_least_one: true, skip_empty: false };
        let found = log.segments.locate(black_box(&read)).expect("a read in memory");
        assert!(found.is_some());
        found
    });
}
