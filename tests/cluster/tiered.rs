//! Tiered storage on one broker, with a directory as its store. The client tests use an S3 server.

use crate::broker::{Broker, INLINE, THREADED, command, eventually, run_to_exit};
use crate::client::{Client, batch_at, fetch};
use kq::api::fetch::Fetch;
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq_base::types::ErrorCode;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

const RECORDS: i64 = 30;
const VALUE_BYTES: usize = 1000;
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING: i64 = -6;

fn start(dir: &Path, cores: u32) -> Broker {
    let url = format!("remote.log.storage.url=file://{}", dir.join("store").display());
    let settings = [
        url.as_str(),
        "remote.log.manager.task.interval.ms=20",
        "remote.log.manager.task.retry.backoff.ms=20",
        "remote.log.manager.task.retry.backoff.max.ms=20",
        "remote.log.manifest.page.segments=4",
        "log.retention.check.interval.ms=20",
    ];
    let is_new = !dir.join("store").exists();
    let broker = Broker::start_with_cores(dir, &settings, cores);
    // The first restore point would also upload the active segment of a topic that had records by then.
    eventually("the first restore point is complete", || !is_new || has_restore_point(dir));
    broker
}

fn has_restore_point(dir: &Path) -> bool {
    let list = |dir| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files = list(dir.join("store/backups")).flat_map(|backup| list(backup.join("points")));
    files.any(|file| file.extension().is_some_and(|extension| extension == "complete"))
}

/// Creates a tiered topic with three records in a segment.
fn create(client: &mut Client, topic: &str, configs: &[(&str, &str)]) {
    let tiered = [("remote.storage.enable", "true"), ("internal.segment.bytes", "3500"), ("retention.ms", "-1")];
    assert_eq!(client.create(topic, 1, &[&tiered[..], configs].concat()), 0);
}

fn value(offset: i64) -> String {
    format!("{offset:VALUE_BYTES$}")
}

fn records(offsets: std::ops::Range<i64>) -> Vec<(i64, String)> {
    offsets.map(|offset| (offset, value(offset))).collect()
}

/// Each record's timestamp is `time` plus its offset.
fn write(client: &mut Client, topic: &str, offsets: std::ops::Range<i64>, time: i64) {
    for (offset, value) in records(offsets) {
        assert_eq!(client.produce(topic, 0, -1, &batch_at(time + offset, &[&value])), (0, offset));
    }
}

fn offset(client: &mut Client, topic: &str, timestamp: i64) -> i64 {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: topic.into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, timeout_ms: 10_000, topics, ..Default::default() };
    client.call::<ListOffsets, _>(11, &request, |response| response.topics[0].partitions[0].offset)
}

fn await_offset(client: &mut Client, topic: &str, timestamp: i64, expected: i64) {
    eventually(&format!("offset {timestamp} of {topic} is {expected}"), || {
        offset(client, topic, timestamp) == expected
    });
}

/// Reads the whole topic. A remote fetch may return before its records have arrived.
fn read_all(client: &mut Client, topic: &str) -> Vec<(i64, String)> {
    let start = offset(client, topic, EARLIEST);
    eventually("the first record is served", || !client.fetch(topic, 0, start, 1, 0).bytes.is_empty());
    client.read_all(topic, 0)
}

fn segment_objects(dir: &Path) -> usize {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    entries
        .map(|path| if path.is_dir() { segment_objects(&path) } else { usize::from(!path.ends_with("manifest")) })
        .sum()
}

#[test]
fn offsets_and_lookups_span_the_bucket_and_the_local_log() {
    for cores in [INLINE, THREADED] {
        let dir = tempfile::tempdir().unwrap();
        let broker = start(dir.path(), cores);
        let mut client = broker.client();
        create(&mut client, "t", &[("local.retention.bytes", "3400")]);
        assert_eq!(offset(&mut client, "t", LATEST_TIERED), -1);
        write(&mut client, "t", 0..RECORDS, 1000);
        await_offset(&mut client, "t", EARLIEST_LOCAL, 24);
        await_offset(&mut client, "t", LATEST_TIERED, 26);
        broker.kill();

        let broker = start(dir.path(), cores);
        let mut client = broker.client();
        await_offset(&mut client, "t", LATEST_TIERED, 26);
        let queries = [EARLIEST, EARLIEST_LOCAL, EARLIEST_PENDING, MAX_TIMESTAMP, LATEST, 0, 1004, 1028, 2000];
        assert_eq!(queries.map(|timestamp| offset(&mut client, "t", timestamp)), [0, 24, 27, 29, 30, 0, 4, 28, -1]);
        assert_eq!(read_all(&mut client, "t"), records(0..RECORDS));
        // A fetch exceeds its limit only for its first batch.
        let batch_bytes = batch_at(0, &[&value(0)]).len();
        assert_eq!(
            [1, 2500].map(|limit| client.fetch("t", 0, 3, limit, 0).bytes.len()),
            [batch_bytes, 2 * batch_bytes]
        );
        let mut request = fetch("t", 0, 3, 1 << 20, 0);
        request.max_bytes = 1500;
        let served = client.call::<Fetch, _>(6, &request, |response| {
            response.responses[0].partitions[0].records.as_ref().map(|records| records.bytes().len())
        });
        assert_eq!(served, Some(batch_bytes));
        assert_eq!(broker.stop(), Some(0));
    }
}

#[test]
fn local_retention_rolls_the_active_segment_whatever_its_timestamps() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), INLINE);
    let mut client = broker.client();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    for (topic, time) in [("past", 1000), ("future", now + 1_800_000)] {
        create(&mut client, topic, &[("local.retention.ms", "50")]);
        write(&mut client, topic, 0..4, time);
        await_offset(&mut client, topic, EARLIEST_LOCAL, 4);
        assert_eq!(read_all(&mut client, topic), records(0..4));
    }
}

#[test]
fn total_retention_counts_each_byte_once() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), INLINE);
    let mut client = broker.client();
    // Both tiers have most of these records. The limit is a little more than four segments.
    create(&mut client, "t", &[("retention.bytes", "13000"), ("local.retention.bytes", "10000")]);
    write(&mut client, "t", 0..RECORDS, 1000);
    await_offset(&mut client, "t", LATEST_TIERED, 26);
    await_offset(&mut client, "t", EARLIEST, 15);
    broker.kill();
    let broker = start(dir.path(), INLINE);
    let mut client = broker.client();
    write(&mut client, "t", RECORDS..RECORDS + 3, 1000);
    await_offset(&mut client, "t", EARLIEST, 18);
    assert_eq!(read_all(&mut client, "t"), records(18..RECORDS + 3));
    assert_eq!(client.fetch("t", 0, 17, 1 << 20, 0).error, ErrorCode::OffsetOutOfRange.code());
}

#[test]
fn tiering_is_disabled_with_or_without_its_remote_data() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), INLINE);
    let mut client = broker.client();
    for topic in ["t", "witness"] {
        create(&mut client, topic, &[("local.retention.bytes", "1"), ("remote.backup.enable", "false")]);
    }
    write(&mut client, "t", 0..8, 1000);
    await_offset(&mut client, "t", EARLIEST_LOCAL, 6);
    let read_only = ("remote.log.copy.disable", Some("true"));
    let off = ("remote.storage.enable", Some("false"));
    for refused in [read_only, off, ("cleanup.policy", Some("compact"))] {
        assert_eq!(client.alter_configs(TOPIC, "t", &[refused]).0, ErrorCode::InvalidConfig, "{refused:?}");
    }
    assert_eq!(client.alter_configs(TOPIC, "t", &[read_only, ("local.retention.bytes", None)]).0, ErrorCode::None);
    write(&mut client, "t", 8..RECORDS, 1000);
    write(&mut client, "witness", 0..8, 1000);
    await_offset(&mut client, "witness", EARLIEST_LOCAL, 6);
    let [local_start, uploaded] = [EARLIEST_LOCAL, LATEST_TIERED].map(|timestamp| offset(&mut client, "t", timestamp));
    assert!(local_start <= 8 && uploaded < 8, "{local_start}, {uploaded}");
    assert_eq!(read_all(&mut client, "t"), records(0..RECORDS));

    for topic in ["t", "witness"] {
        let changes = [off, ("remote.log.delete.on.disable", Some("true"))];
        assert_eq!(client.alter_configs(TOPIC, topic, &changes).0, ErrorCode::None);
    }
    await_offset(&mut client, "t", EARLIEST, local_start);
    eventually("the remote segments are deleted", || segment_objects(&dir.path().join("store/topics")) == 0);
    assert_eq!(client.read_all("t", 0), records(local_start..RECORDS));
}

#[test]
fn quotas_hold_back_only_remote_work() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), INLINE);
    let mut client = broker.client();
    create(&mut client, "t", &[("local.retention.bytes", "3400")]);
    write(&mut client, "t", 0..RECORDS, 1000);
    await_offset(&mut client, "t", EARLIEST_LOCAL, 24);
    await_offset(&mut client, "t", LATEST_TIERED, 26);
    let quotas = ["remote.log.manager.copy.max.bytes.per.second", "remote.log.manager.fetch.max.bytes.per.second"];
    assert_eq!(client.alter_configs(BROKER, "", &quotas.map(|name| (name, Some("1")))).0, ErrorCode::None);
    eventually("remote fetches are throttled", || {
        let fetched = client.fetch("t", 0, 0, 1 << 20, 0);
        assert_eq!(fetched.error, 0);
        fetched.bytes.is_empty()
    });
    assert!(!client.fetch("t", 0, 24, 1 << 20, 0).bytes.is_empty());
    write(&mut client, "t", RECORDS..2 * RECORDS, 1000);
    eventually("uploads lag", || broker.metric("kqd_remote_copy_lag_segments").is_some_and(|lag| lag >= 5.0));

    assert_eq!(client.alter_configs(BROKER, "", &quotas.map(|name| (name, None))).0, ErrorCode::None);
    // The active segment may follow the closed ones at once.
    eventually("the closed segments are uploaded", || offset(&mut client, "t", LATEST_TIERED) >= 56);
    assert_eq!(read_all(&mut client, "t"), records(0..2 * RECORDS));
}

#[test]
fn a_broker_starts_and_keeps_its_records_while_the_store_is_down() {
    let dir = tempfile::tempdir().unwrap();
    let store = dir.path().join("store");
    std::fs::write(&store, "not a directory").unwrap();
    let broker = start(dir.path(), INLINE);
    broker.wait_for_log("uploads begin once the check passes");
    let mut client = broker.client();
    create(&mut client, "t", &[("local.retention.bytes", "3400")]);
    write(&mut client, "t", 0..RECORDS, 1000);
    eventually("/healthz reports the outage", || broker.http_get("/healthz").1.starts_with("alive\nremote store: "));
    assert_eq!(broker.http_get("/healthz").0, "HTTP/1.1 200 OK");
    assert_eq!(broker.metric("kqd_remote_store_healthy"), Some(0.0));
    assert_eq!(offset(&mut client, "t", EARLIEST_LOCAL), 0);
    assert_eq!(client.read_all("t", 0), records(0..RECORDS));

    std::fs::remove_file(&store).unwrap();
    await_offset(&mut client, "t", EARLIEST_LOCAL, 24);
    eventually("/healthz reports no outage", || broker.http_get("/healthz").1 == "alive\n");
    assert_eq!(read_all(&mut client, "t"), records(0..RECORDS));
}

#[test]
fn a_store_that_cannot_fence_is_refused() {
    // This server has no objects, and accepts every write.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("remote.log.storage.endpoint=http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let mut head = String::new();
            while reader.read_line(&mut head).unwrap() > 2 {}
            let (status, body) = if head.starts_with("GET") { (404, "<Code>NoSuchKey</Code>") } else { (200, "") };
            let headers = format!("etag: \"1\"\r\nconnection: close\r\ncontent-length: {}", body.len());
            write!(&stream, "HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").unwrap();
            let _ = std::io::copy(&mut reader, &mut std::io::sink());
        }
    });
    let settings = [
        "remote.log.storage.url=s3://bucket/prefix",
        &endpoint,
        "remote.log.storage.access.key.id=key-id",
        "remote.log.storage.secret.access.key=very-secret",
    ];
    let dir = tempfile::tempdir().unwrap();
    let (code, stderr) = run_to_exit(command(dir.path(), &settings));
    assert_eq!(code, Some(1));
    assert!(stderr.contains("the remote store s3://bucket/prefix cannot fence a deposed leader"), "{stderr}");

    // Without a store, nothing runs for it.
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.metric("kqd_remote_store_healthy"), None);
    assert!(!broker.threads("kqd-services").is_empty(), "the HTTP port uses the runtime");
    assert_eq!(broker.stop(), Some(0));
    assert!(Broker::start(dir.path(), &["http.listener="]).threads("kqd-services").is_empty());
}
