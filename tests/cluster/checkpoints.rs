//! A start after `kill -9` resumes from each log's checkpoint.

use crate::broker::{Broker, eventually};
use crate::client::Client;
use kq::api::describe_producers::{DescribeProducers, DescribeProducersRequest, TopicRequest};
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::ErrorCode;
use std::path::Path;

const SETTINGS: &[&str] = &[
    "log.flush.offset.checkpoint.interval.ms=100",
    "producer.id.expiration.check.interval.ms=20",
    // These two would add reads that depend on timing.
    "log.scrub.bytes.per.second=0",
    "log.write.ahead.max.bytes=0",
];
/// A batch of this size is always followed by a checkpoint.
const LARGE_BYTES: usize = 300_000;
/// The position of the offset in `.kq_checkpoint`.
const OFFSET_AT: usize = 10;
const BROKER_RESOURCE: i8 = 4;

/// Waits until both the checkpoint and the recovery point of `t-0` are stored at `offset`.
fn await_checkpoint(dir: &Path, offset: i64) {
    eventually(&format!("the checkpoint is at {offset}"), || {
        let bytes = std::fs::read(dir.join("data/t-0/.kq_checkpoint")).unwrap_or_default();
        bytes.get(OFFSET_AT..).is_some_and(|rest| rest.starts_with(&offset.to_be_bytes()))
    });
    eventually(&format!("the recovery point is {offset}"), || {
        let points = std::fs::read_to_string(dir.join("data/recovery-point-offset-checkpoint")).unwrap_or_default();
        points.contains(&format!("\nt 0 {offset}\n"))
    });
}

/// The bytes that the process has read, from the page cache too.
fn read_bytes(broker: &Broker) -> usize {
    let io = std::fs::read_to_string(format!("/proc/{}/io", broker.pid())).unwrap();
    io.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

/// A producer's first batch, with a timestamp from 1970.
fn old_batch(producer_id: i64, value: &str) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(producer_id, 0, 0);
    builder.push(1_000, None, Some(value.as_bytes()), &[]);
    builder.finish()
}

fn producer_ids(client: &mut Client) -> Vec<i64> {
    let topics = vec![TopicRequest { name: "t".into(), partition_indexes: vec![0] }];
    client.call::<DescribeProducers, _>(0, &DescribeProducersRequest { topics }, |response| {
        let partition = &response.topics[0].partitions[0];
        assert_eq!(partition.error_code, 0);
        partition.active_producers.iter().map(|producer| producer.producer_id).collect()
    })
}

fn set_expiration_ms(client: &mut Client, value: &str) {
    let (code, message) = client.alter_configs(BROKER_RESOURCE, "", &[("producer.id.expiration.ms", Some(value))]);
    assert_eq!(code, ErrorCode::None, "{message}");
}

#[test]
fn a_start_after_a_kill_reads_little_of_a_checkpointed_segment() {
    const BATCHES: i64 = 100;
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), SETTINGS);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);

    let large = "x".repeat(LARGE_BYTES);
    for offset in 0..BATCHES {
        assert_eq!(client.produce_values("t", &[&large]), (0, offset));
    }
    await_checkpoint(dir.path(), BATCHES);
    assert_eq!(client.produce_values("t", &["tail"]), (0, BATCHES));
    broker.kill();

    let broker = Broker::start(dir.path(), SETTINGS);
    let mut client = broker.client();
    eventually("the log is open", || client.offset("t", 0, -1) == BATCHES + 1);
    let bytes = read_bytes(&broker);
    assert!(bytes < BATCHES as usize * LARGE_BYTES / 10, "the start read {bytes} bytes");

    let mut records = client.read_all("t", 0);
    assert_eq!(records.pop(), Some((BATCHES, "tail".to_owned())));
    assert!(records.iter().map(|(offset, _)| *offset).eq(0..BATCHES));
    assert!(records.iter().all(|(_, value)| *value == large));
}

#[test]
fn a_kill_neither_revives_an_expired_producer_nor_expires_one_with_old_timestamps() {
    const EXPIRED: i64 = 7;
    const LIVE: i64 = 8;
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), SETTINGS);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[("retention.ms", "-1"), ("segment.ms", "9000000000000")]), 0);

    // The log is so small that only the expiry causes this checkpoint.
    assert_eq!(client.produce("t", 0, -1, &old_batch(EXPIRED, "small")), (0, 0));
    set_expiration_ms(&mut client, "1");
    eventually("the producer has expired", || producer_ids(&mut client).is_empty());
    set_expiration_ms(&mut client, "86400000");
    await_checkpoint(dir.path(), 1);

    let large = "x".repeat(LARGE_BYTES);
    let retried = old_batch(LIVE, &large);
    assert_eq!(client.produce("t", 0, -1, &retried), (0, 1));
    await_checkpoint(dir.path(), 2);
    broker.kill();

    let broker = Broker::start(dir.path(), SETTINGS);
    let mut client = broker.client();
    eventually("the log is open", || client.offset("t", 0, -1) == 2);
    // Checks for idle producers are more frequent than checkpoints, so one runs meanwhile.
    assert_eq!(client.produce_values("t", &[&large]), (0, 2));
    await_checkpoint(dir.path(), 3);

    assert_eq!(producer_ids(&mut client), [LIVE]);
    assert_eq!(client.produce("t", 0, -1, &retried), (0, 1));
    assert_eq!(client.offset("t", 0, -1), 3);
}
