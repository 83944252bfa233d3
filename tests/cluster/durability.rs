//! Acknowledged records survive kill -9, a full disk, and both together.

use crate::broker::{Broker, eventually};
use crate::client::{Client, batch, fetch, produce};
use kq::api::fetch::{Fetch, FetchRequest};
use kq::api::offset_for_leader_epoch::{
    OffsetForLeaderEpoch, OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kq::api::produce::{Produce, ProduceResponse};
use kq_base::record::BatchHeader;
use kq_base::record::batch::set_max_timestamp;
use kq_base::wire::Message;
use rustix::process::{Resource, Rlimit, getrlimit, prlimit};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Acknowledged values by partition and offset.
type Acked = Arc<Mutex<BTreeMap<(i32, i64), String>>>;

fn produce_until_disconnected(mut client: Client, worker: usize, acked: &Acked, count: &AtomicUsize) {
    const IN_FLIGHT: usize = 5;
    let mut waiting = std::collections::VecDeque::new();
    for n in 0.. {
        let partition = (worker + n) as i32 % 4;
        let value = format!("worker {worker} record {n} {}", "x".repeat(12_000));
        if client.send::<Produce>(7, &produce("t", partition, -1, &batch(&[&value]))).is_err() {
            return;
        }
        waiting.push_back((partition, value));
        if waiting.len() < IN_FLIGHT {
            continue;
        }
        let Ok(frame) = client.receive() else { return };
        let answer = ProduceResponse::read(&frame[4..], 7).unwrap();
        let answer = &answer.responses[0].partition_responses[0];
        let (partition, value) = waiting.pop_front().unwrap();
        assert_eq!(answer.error_code, 0);
        let before = acked.lock().unwrap().insert((partition, answer.base_offset), value);
        assert_eq!(before, None, "two records were assigned the same offset");
        count.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn every_acknowledged_record_survives_kill_9() {
    let dir = tempfile::tempdir().unwrap();
    let acked = Acked::default();
    for round in 0..3 {
        // Small segments, so that the kill also hits newly rolled ones.
        let broker = Broker::start(dir.path(), &["log.segment.bytes=1048576"]);
        if round == 0 {
            assert_eq!(broker.client().create("t", 4, &[]), 0);
        }
        let count = Arc::new(AtomicUsize::new(0));
        let workers: Vec<_> = (0..3)
            .map(|worker| {
                let client = broker.client();
                let acked = Arc::clone(&acked);
                let count = Arc::clone(&count);
                std::thread::spawn(move || produce_until_disconnected(client, worker, &acked, &count))
            })
            .collect();
        eventually("500 records are acknowledged", || count.load(Ordering::Relaxed) >= 500);
        broker.kill();
        for worker in workers {
            worker.join().unwrap();
        }
        let broker = Broker::start(dir.path(), &["log.segment.bytes=1048576"]);
        assert!(broker.server_log().contains("not cleanly stopped: running recovery"), "{}", broker.server_log());
        let mut client = broker.client();
        let mut found = BTreeMap::new();
        for partition in 0..4 {
            let records = client.read_all("t", partition);
            let offsets: Vec<i64> = records.iter().map(|(offset, _)| *offset).collect();
            assert_eq!(offsets, (0..offsets.len() as i64).collect::<Vec<_>>(), "offsets should have no gaps");
            found.extend(records.into_iter().map(|(offset, value)| ((partition, offset), value)));
        }
        for (position, value) in acked.lock().unwrap().iter() {
            assert!(
                found.get(position) == Some(value),
                "round {round}: the acknowledged record at {position:?} is lost"
            );
        }
        broker.kill();
    }
}

#[test]
fn a_full_disk_refuses_appends_until_space_is_available() {
    let dir = tempfile::tempdir().unwrap();
    // Limit files to 1 MiB (ulimit counts 512-byte blocks), so that further writes fail as on a full disk.
    let mut broker = Broker::start_limited(dir.path(), &[], "-S -f 2048");
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.create("other", 1, &[]), 0);
    let value = "x".repeat(100_000);
    let mut kept = 0;
    let refused = loop {
        match client.produce_values("t", &[&value]) {
            (0, offset) => {
                assert_eq!(offset, kept);
                kept += 1;
                assert!(kept < 100, "the limit was never reached");
            }
            (error, _) => break error,
        }
    };
    assert_eq!(refused, 56, "KAFKA_STORAGE_ERROR");
    assert!(kept >= 9, "{kept}");
    assert!(broker.is_running());
    broker.wait_for_log("cannot write ");
    // Acknowledged records can still be read, and other partitions can still be written.
    assert_eq!(client.produce_values("other", &["small"]), (0, 0));
    eventually("the partition is readable again", || client.fetch("t", 0, 0, 1000, 0).error == 0);
    assert_eq!(client.read_all("t", 0).len() as i64, kept);
    assert_eq!(broker.http_get("/readyz").0, "HTTP/1.1 200 OK");
    // Space becomes available again, without a restart.
    let limit = Rlimit { current: None, maximum: None };
    prlimit(Some(broker.pid()), Resource::Fsize, limit).unwrap();
    eventually("an append succeeds again", || client.produce_values("t", &[&value]).0 == 0);
    let records = client.read_all("t", 0);
    assert_eq!(records.len() as i64, kept + 1);
    assert!(records.iter().all(|(_, read)| *read == value));
    assert_eq!(broker.stop(), Some(0));
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().read_all("t", 0).len() as i64, kept + 1);
}

#[test]
fn a_broker_survives_file_descriptor_exhaustion() {
    let dir = tempfile::tempdir().unwrap();
    let mut broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    for topic in ["t", "gone"] {
        assert_eq!(client.create(topic, 1, &[]), 0);
        assert_eq!(client.produce_values(topic, &["one"]), (0, 0));
    }
    let limit = |current| Rlimit { current: Some(current), ..getrlimit(Resource::Nofile) };
    let before = prlimit(Some(broker.pid()), Resource::Nofile, limit(3)).unwrap();
    // Deletion renames the partition directory and syncs the rename.
    assert_eq!(client.delete("gone"), 0);
    eventually("the deleted topic's directory is gone", || !dir.path().join("data/gone-0").exists());
    for offset in 1..20 {
        assert_eq!(client.produce_values("t", &["more"]), (0, offset));
    }
    assert!(broker.is_running());
    prlimit(Some(broker.pid()), Resource::Nofile, before).unwrap();
    assert_eq!(client.create("other", 1, &[]), 0);
    assert_eq!(client.produce_values("other", &["one"]), (0, 0));
    assert_eq!(broker.stop(), Some(0));
}

/// Some clients do not set a batch's max timestamp, but retention and lookups by time depend on it.
#[test]
fn a_missing_max_timestamp_is_computed() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let mut bytes = batch(&["one", "two"]);
    set_max_timestamp(&mut bytes, -1);
    assert_eq!(client.produce("t", 0, -1, &bytes), (0, 0));
    let answer = client.fetch("t", 0, 0, 1000, 0);
    let header = BatchHeader::peek(&answer.bytes).unwrap();
    assert!(header.max_timestamp >= header.base_timestamp && header.base_timestamp > 0, "{header:?}");
    assert_eq!(client.read_all("t", 0).len(), 2);
}

/// A lagging consumer with a large `min_bytes` gets an immediate response if `max_bytes` is already filled, because new
/// records could not make the response larger.
#[test]
fn a_lagging_consumer_does_not_wait_for_min_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    for offset in 0..10 {
        assert_eq!(client.produce_values("t", &[&"x".repeat(1000)]), (0, offset));
    }
    let ask = |client: &mut Client, offset: i64, wait_ms: i32| {
        let request = FetchRequest { min_bytes: 1_000_000, ..fetch("t", 0, offset, 2500, wait_ms) };
        let started = Instant::now();
        client.call::<Fetch, _>(6, &request, |response| assert_eq!(response.responses[0].partitions[0].error_code, 0));
        started.elapsed()
    };
    assert!(
        ask(&mut client, 0, 15_000) < Duration::from_secs(10),
        "the fetch waited although more than max_bytes was available"
    );
    // The broker uses its own clock, in whole milliseconds.
    assert!(ask(&mut client, 8, 300) >= Duration::from_millis(290), "a fetch near the log end should wait");
}

#[test]
fn large_batches_come_back_whole() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["message.max.bytes=9000000"]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let values: Vec<String> = (0..6).map(|i| i.to_string().repeat(1_500_000 + i)).collect();
    for (i, value) in values.iter().enumerate() {
        assert_eq!(client.produce_values("t", &[value]), (0, i as i64));
    }
    let read: Vec<String> = client.read_all("t", 0).into_iter().map(|(_, value)| value).collect();
    assert!(read == values);
    // Read again from disk: flushed pages can be dropped from the page cache.
    assert_eq!(broker.stop(), Some(0));
    let segment = std::fs::File::open(dir.path().join("data/t-0/00000000000000000000.log")).unwrap();
    rustix::fs::fadvise(&segment, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let read: Vec<String> = broker.client().read_all("t", 0).into_iter().map(|(_, value)| value).collect();
    assert!(read == values);
}

#[test]
fn a_recreated_topic_inherits_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    for round in 0..3 {
        assert_eq!(client.create("t", 1, &[]), 0, "round {round}");
        for n in 0..20 {
            assert_eq!(client.produce_values("t", &["old"]), (0, n));
        }
        assert_eq!(client.delete_records("t", 15), (0, 15));
        assert_eq!(client.offset("t", 0, -2), 15);
        assert_eq!(client.delete("t"), 0);
    }
    assert_eq!(client.create("t", 1, &[]), 0);
    for n in 0..3 {
        assert_eq!(client.produce_values("t", &[&format!("new {n}")]), (0, n));
    }
    // A stale log start offset of 15 in the checkpoint would empty the new log here.
    broker.kill();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    let expected: Vec<(i64, String)> = (0..3).map(|n| (n, format!("new {n}"))).collect();
    assert_eq!(client.read_all("t", 0), expected);
    let left: Vec<_> = std::fs::read_dir(dir.path().join("data")).unwrap().map(|e| e.unwrap().file_name()).collect();
    assert_eq!(left.iter().filter(|name| name.to_string_lossy().starts_with("t-0")).count(), 1, "{left:?}");
}

#[test]
fn the_log_start_offset_of_delete_records_survives_kill_9() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    for n in 0..10 {
        assert_eq!(client.produce_values("t", &[&n.to_string()]), (0, n));
    }
    assert_eq!(client.delete_records("t", 7), (0, 7));
    broker.kill();
    let broker = Broker::start(dir.path(), &[]);
    let left: Vec<i64> = broker.client().read_all("t", 0).into_iter().map(|(offset, _)| offset).collect();
    assert_eq!(left, [7, 8, 9]);
}

/// A consumer that has read everything looks up the end offset of its last record's epoch. It would reset its position
/// if the broker did not know that epoch.
#[test]
fn the_end_offset_of_an_epoch_is_known_after_its_records_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce_values("t", &["a", "b"]), (0, 0));
    broker.kill();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.produce_values("t", &["c"]), (0, 2));
    assert_eq!(client.delete_records("t", 2), (0, 2));
    let mut end_of = |leader_epoch| {
        let partitions = vec![OffsetForLeaderPartition { partition: 0, current_leader_epoch: -1, leader_epoch }];
        let topics = vec![OffsetForLeaderTopic { topic: "t".into(), partitions }];
        let request = OffsetForLeaderEpochRequest { topics, ..Default::default() };
        client.call::<OffsetForLeaderEpoch, _>(4, &request, |response| {
            let result = &response.topics[0].partitions[0];
            (result.error_code, result.leader_epoch, result.end_offset)
        })
    };
    assert_eq!(end_of(0), (0, 0, 2));
    assert_eq!(end_of(1), (0, 1, 3));
    assert_eq!(end_of(2), (0, -1, -1), "epoch 2 should be unknown");
}

/// A crash between renaming a deleted log's directory and updating the checkpoint leaves a stale entry.
#[test]
fn the_log_start_offset_of_a_deleted_topic_is_not_reused() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(Broker::start(dir.path(), &[]).stop(), Some(0));
    let checkpoint = dir.path().join("data/log-start-offset-checkpoint");
    std::fs::write(&checkpoint, "0\n1\nt 0 7\n").unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce_values("t", &["a"]), (0, 0));
    eventually("the stale checkpoint entry is removed", || {
        !std::fs::read_to_string(&checkpoint).unwrap().contains("t 0 7")
    });
    broker.kill();
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().read_all("t", 0), [(0, "a".to_owned())]);
}

#[test]
fn several_directories_share_the_logs() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["data", "b/c", "d"].map(|name| dir.path().join(name).display().to_string());
    let setting = format!("log.dirs={}", dirs.join(","));
    let broker = Broker::start(dir.path(), &[&setting]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 8, &[]), 0);
    for partition in 0..8 {
        assert_eq!(client.produce("t", partition, -1, &batch(&["v"])), (0, 0));
    }
    let logs = |dir: &String| {
        let names = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("t-")).count()
    };
    let counts = dirs.each_ref().map(logs);
    assert_eq!(counts.iter().sum::<usize>(), 8);
    assert!(counts.iter().all(|count| (2..=3).contains(count)), "{counts:?}");
    broker.kill();
    let broker = Broker::start(dir.path(), &[&setting]);
    let mut client = broker.client();
    for partition in 0..8 {
        assert_eq!(client.read_all("t", partition), [(0, "v".to_owned())]);
    }
    assert_eq!(dirs.each_ref().map(logs), counts);
}
