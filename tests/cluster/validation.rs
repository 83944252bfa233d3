//! Produced batches are validated record by record, and retention uses the records' timestamps.

use crate::broker::{Broker, eventually};
use crate::client::batch_at;
use kq_base::record::batch::set_max_timestamp;
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

fn batch(codec: Codec, timestamps: &[i64], value_bytes: usize) -> Vec<u8> {
    let mut builder = Builder::new(codec, None);
    timestamps.iter().for_each(|timestamp| builder.push(*timestamp, None, Some(&vec![b'v'; value_bytes]), &[]));
    builder.finish()
}

/// A batch with a valid length and checksum whose payload is cut short.
fn truncated(codec: Codec, value_bytes: usize) -> Vec<u8> {
    let now = now_ms();
    let mut bytes = batch(codec, &[now; 3], value_bytes);
    bytes.truncate(bytes.len() - 3);
    let length = bytes.len() as i32 - 12;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    set_max_timestamp(&mut bytes, now);
    bytes
}

#[test]
fn unreadable_batches_are_refused_unless_the_topic_opts_out() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.create("trusting", 1, &[("validate.compressed.batches", "false")]), 0);
    // The small ones are validated on the event loop, the large ones on a worker thread.
    for (codec, value_bytes) in Codec::ALL.into_iter().flat_map(|codec| [(codec, 10), (codec, 200_000)]) {
        let bad = truncated(codec, value_bytes);
        assert_eq!(client.produce("t", 0, -1, &bad), (ErrorCode::InvalidRecord.code(), -1), "{codec} {value_bytes}");
        assert_eq!(client.produce("trusting", 0, -1, &bad).0 == 0, codec != Codec::None, "{codec} {value_bytes}");
    }
    assert_eq!(client.offset("t", 0, -1), 0);
}

#[test]
fn validation_does_not_hold_the_decompressed_batch() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce("t", 0, -1, &batch(Codec::Zstd, &[now_ms()], 200 << 20)), (0, 0));
    assert!(broker.status("VmHWM") < 100 << 10, "{} kB", broker.status("VmHWM"));
}

#[test]
fn a_wrong_max_timestamp_is_corrected() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    let start = now_ms() - 60_000;
    for codec in Codec::ALL {
        assert_eq!(client.create(codec.name(), 1, &[]), 0);
        let mut bytes = batch(codec, &[start, start + 5000, start + 1000], 1);
        set_max_timestamp(&mut bytes, start + 1000);
        assert_eq!(client.produce(codec.name(), 0, -1, &bytes), (0, 0));
        assert_eq!(client.offset(codec.name(), 0, start + 3000), 1, "{codec}");
    }
}

#[test]
fn records_without_a_timestamp_keep_their_age_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let settings = ["log.retention.check.interval.ms=50", "log.retention.hours=1"];
    let broker = Broker::start(dir.path(), &settings);
    let mut client = broker.client();
    for topic in ["fresh", "old"] {
        assert_eq!(client.create(topic, 1, &[]), 0);
        assert_eq!(client.produce(topic, 0, -1, &batch_at(-1, &["v"])), (0, 0));
    }
    assert_eq!(broker.stop(), Some(0));
    let segment = std::fs::File::open(dir.path().join("data/old-0/00000000000000000000.log")).unwrap();
    segment.set_modified(SystemTime::now() - Duration::from_secs(7200)).unwrap();

    let broker = Broker::start(dir.path(), &settings);
    let mut client = broker.client();
    eventually("the old record expires", || client.offset("old", 0, -2) == 1);
    assert_eq!(client.offset("fresh", 0, -2), 0);
}
