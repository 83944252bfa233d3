//! Worker threads, not the event loop or the network threads, read a log that is not in the page cache.

use crate::broker::Broker;
use crate::client::batch_at;
use rustix::fs::Advice;
use std::fs::File;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::path::Path;

const BATCHES: i64 = 2_000;
const VALUE_BYTES: usize = 16_000;
const LOG_BYTES: u64 = BATCHES as u64 * VALUE_BYTES as u64;

/// The bytes that a process or thread has requested from a disk, readahead included. 0 without I/O accounting.
fn disk_bytes(task: &Path) -> u64 {
    let io = std::fs::read_to_string(task.join("io")).unwrap_or_default();
    io.lines().find_map(|line| line.strip_prefix("read_bytes: ")).map_or(0, |bytes| bytes.parse().unwrap())
}

/// The disk bytes of the threads that serve connections, and of the whole process.
fn serving_and_total_bytes(broker: &Broker) -> [u64; 2] {
    let process = Path::new("/proc").join(broker.pid().to_string());
    let mut serving = broker.threads("kqd-net-");
    // The main thread runs the event loop.
    serving.push(process.join(format!("task/{}", broker.pid())));
    [serving.iter().map(|task| disk_bytes(task)).sum(), disk_bytes(&process)]
}

/// Drops a partition's files from the page cache: whole, or only the second MiB of every two.
fn evict(partition: &Path, is_partial: bool) {
    for entry in std::fs::read_dir(partition).unwrap() {
        let file = File::open(entry.unwrap().path()).unwrap();
        // Dirty pages cannot be dropped.
        file.sync_all().unwrap();
        let (first, len) = if is_partial { (1 << 20, NonZeroU64::new(1 << 20)) } else { (0, None) };
        for position in (first..file.metadata().unwrap().len()).step_by(2 << 20) {
            rustix::fs::fadvise(&file, position, len, Advice::DontNeed).unwrap();
        }
    }
}

#[test]
fn the_event_loop_leaves_an_uncached_log_to_other_threads() {
    let dir = tempfile::tempdir().unwrap();
    let partition = dir.path().join("data/t-0");
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[("segment.bytes", "14000000"), ("retention.ms", "-1")]), 0);
    let value = "x".repeat(VALUE_BYTES);
    let batch_bytes = batch_at(0, &[&value]).len();
    for offset in 0..BATCHES {
        assert_eq!(client.produce("t", 0, 1, &batch_at(1000 + offset, &[&value])), (0, offset));
    }
    assert_eq!(broker.stop(), Some(0));

    // Large fetches use the index and sendfile, small ones are copied. A size of 0 stands for lookups by time.
    for (fetch_bytes, is_partial) in [(1 << 20, false), (50_000, false), (3 << 20, true), (0, false)] {
        let index = partition.join("00000000000000000000.index");
        if !is_partial {
            std::fs::remove_file(&index).unwrap();
        }
        let broker = Broker::start(dir.path(), &[]);
        let mut client = broker.client();
        evict(&partition, is_partial);
        let before = serving_and_total_bytes(&broker);
        let mut offset: i64 = 0;
        while offset < BATCHES {
            if fetch_bytes == 0 {
                assert_eq!(client.offset("t", 0, 1000 + offset), offset);
                offset += 50;
            } else {
                let fetched = client.fetch("t", 0, offset, fetch_bytes, 0);
                assert_eq!((fetched.error, fetched.bytes.get(..8)), (0, Some(&offset.to_be_bytes()[..])));
                offset += (fetched.bytes.len() / batch_bytes) as i64;
            }
        }
        let after = serving_and_total_bytes(&broker);
        let [serving, total] = [0, 1].map(|i| after[i] - before[i]);
        // Where nothing can be evicted, as on tmpfs, both are zero.
        assert!(serving * 50 <= total.max(LOG_BYTES / 4), "{fetch_bytes}: serving threads read {serving} of {total}");
        assert!(index.metadata().unwrap().len() > 0, "the index is rebuilt");
        if fetch_bytes == 50_000 {
            // There were over 600 fetches. Prefetching serves most of them, also where RWF_NOWAIT is rejected.
            let cold = broker.metric("kqd_cold_reads_total").unwrap();
            assert!((1.0..100.0).contains(&cold), "{cold} cold reads");
        }
        assert_eq!(broker.stop(), Some(0));
    }
}

#[test]
fn damage_in_the_bytes_that_are_read_ahead_is_not_served() {
    read_up_to_damage("28000000", 1_200);
}

/// No job reads ahead there, but the kernel does.
#[test]
fn damage_just_before_the_log_end_is_not_served() {
    for damaged_offset in [BATCHES - 100, BATCHES - 20] {
        read_up_to_damage("100000000", damaged_offset);
    }
}

fn read_up_to_damage(segment_bytes: &str, damaged_offset: i64) {
    let dir = tempfile::tempdir().unwrap();
    let partition = dir.path().join("data/t-0");
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[("segment.bytes", segment_bytes), ("retention.ms", "-1")]), 0);
    let batch = batch_at(1000, &[&"x".repeat(VALUE_BYTES)]);
    for offset in 0..BATCHES {
        assert_eq!(client.produce("t", 0, 1, &batch), (0, offset));
    }
    let segment = File::options().write(true).open(partition.join("00000000000000000000.log")).unwrap();
    segment.write_all_at(b"y", damaged_offset as u64 * batch.len() as u64 + 1_000).unwrap();
    evict(&partition, false);

    let mut offset = 0;
    while offset < BATCHES {
        let fetched = client.fetch("t", 0, offset, 1 << 20, 0);
        if fetched.error != 0 {
            break;
        }
        offset += (fetched.bytes.len() / batch.len()) as i64;
    }
    // Where nothing can be evicted, as on tmpfs, no read is verified.
    let was_evicted = broker.metric("kqd_cold_reads_total").unwrap() > 0.0;
    assert_eq!(offset, if was_evicted { damaged_offset } else { BATCHES });
}
