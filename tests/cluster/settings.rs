//! The observable effect of each broker setting.

use crate::broker::{Broker, INLINE, eventually};
use crate::client::{Client, batch, batch_at, fetch, frame, keyed_batch, produce};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::api::fetch::Fetch;
use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use kq::api::produce::Produce;
use kq_base::types::ErrorCode;
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;

/// The resource type of broker configs.
const BROKER: i8 = 4;

/// Starts a broker with `settings` and passes it, a client and its directory to `look`.
fn with(settings: &[&str], look: impl FnOnce(&Broker, &mut Client, &Path)) {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), settings);
    let mut client = broker.client();
    look(&broker, &mut client, dir.path());
}

/// Sends Metadata with auto-creation allowed. Returns the error code and partition count.
fn metadata(client: &mut Client, topic: &str) -> (i16, usize) {
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
    client.call::<Metadata, _>(4, &request, |response| {
        (response.topics[0].error_code, response.topics[0].partitions.len())
    })
}

fn segments(dir: &Path, log: &str) -> usize {
    let names = std::fs::read_dir(dir.join("data").join(log)).unwrap();
    names.filter(|name| name.as_ref().unwrap().path().extension().is_some_and(|ext| ext == "log")).count()
}

#[test]
fn auto_creation_follows_its_settings() {
    with(&["num.partitions=5"], |_, client, _| {
        eventually("the topic is created", || metadata(client, "made") == (0, 5));
    });
    with(&["auto.create.topics.enable=false"], |_, client, _| {
        assert_eq!(metadata(client, "unmade"), (3, 0));
        assert_eq!(metadata(client, "unmade"), (3, 0));
    });
}

#[test]
fn disabled_deletion_is_refused_with_a_code_that_the_version_knows() {
    with(&["delete.topic.enable=false"], |_, client, _| {
        assert_eq!(client.create("t", 1, &[]), 0);
        let request = DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms: 1_000, ..Default::default() };
        let code =
            |version| client.call::<DeleteTopics, _>(version, &request, |response| response.responses[0].error_code);
        assert_eq!([2, 3].map(code), [42, 73]);
    });
}

#[test]
fn metadata_has_the_configured_id_and_advertised_address() {
    let settings = ["broker.id=42", "advertised.listeners=PLAINTEXT://broker.example:1234"];
    let dir = tempfile::tempdir().unwrap();
    let mut command = crate::broker::command(dir.path(), &settings);
    command.stdout(std::process::Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut line = String::new();
    std::io::BufRead::read_line(&mut std::io::BufReader::new(child.stdout.take().unwrap()), &mut line).unwrap();
    // meta.properties is written during startup, before any data changes, but possibly after READY.
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    child.wait().unwrap();
    assert!(line.starts_with("READY PLAINTEXT://broker.example:1234 http="), "{line}");
    let meta = std::fs::read_to_string(dir.path().join("data/meta.properties")).unwrap();
    assert!(meta.contains("node.id=42\n"), "{meta}");
    with(&["broker.id=42"], |broker, client, _| {
        client.call::<Metadata, _>(4, &MetadataRequest::default(), |response| {
            let only = &response.brokers[0];
            assert_eq!((only.node_id, &*only.host, only.port), (42, "127.0.0.1", i32::from(broker.address.port())));
        });
    });
}

#[test]
fn segments_roll_by_size_and_by_time() {
    with(&["log.segment.bytes=1048576", "log.index.interval.bytes=100"], |_, client, dir| {
        assert_eq!(client.create("t", 1, &[]), 0);
        for _ in 0..10 {
            assert_eq!(client.produce_values("t", &[&"x".repeat(300_000)]).0, 0);
        }
        assert_eq!(segments(dir, "t-0"), 4);
        let index = dir.join("data/t-0/00000000000000000000.index");
        assert_eq!(std::fs::metadata(index).unwrap().len(), 16, "an entry for every batch but the first");
    });
    with(&["log.roll.ms=1000"], |_, client, dir| {
        assert_eq!(client.create("t", 1, &[]), 0);
        let now = 1_767_000_000_000;
        for seconds in [0, 0, 5, 5, 10] {
            assert_eq!(client.produce("t", 0, -1, &batch_at(now + seconds * 1000, &["v"])).0, 0);
        }
        assert_eq!(segments(dir, "t-0"), 3);
    });
}

#[test]
fn retention_deletes_by_time_and_by_size() {
    let old = 1_600_000_000_000;
    let settings = ["log.retention.hours=1", "log.retention.check.interval.ms=300", "log.segment.delete.delay.ms=0"];
    with(&settings, |_, client, dir| {
        assert_eq!(client.create("t", 1, &[]), 0);
        assert_eq!(client.produce("t", 0, -1, &batch_at(old, &["old"])).0, 0);
        eventually("the old record is gone", || client.offset("t", 0, -2) == 1);
        assert_eq!(client.produce_values("t", &["new"]), (0, 1));
        assert_eq!(client.read_all("t", 0), [(1, "new".into())]);
        eventually("its file is gone", || !dir.join("data/t-0/00000000000000000000.log").exists());
    });
    let settings = ["log.retention.bytes=2500000", "log.segment.bytes=1048576", "log.retention.check.interval.ms=300"];
    with(&settings, |broker, client, _| {
        assert_eq!(client.create("t", 1, &[]), 0);
        for _ in 0..20 {
            assert_eq!(client.produce_values("t", &[&"x".repeat(500_000)]).0, 0);
        }
        let size = || broker.metric("kqd_log_size_bytes{topic=\"t\",partition=\"0\"}").unwrap();
        eventually("old segments are gone", || (2.5e6..3.5e6).contains(&size()) && client.offset("t", 0, -2) > 12);
        let left = client.read_all("t", 0).len() as i64;
        assert_eq!(left + client.offset("t", 0, -2), 20);
    });
}

#[test]
fn compaction_keeps_the_last_record_of_a_key() {
    with(&["log.cleaner.backoff.ms=100", "log.cleaner.min.cleanable.ratio=0.01"], |broker, client, dir| {
        let configs = [("cleanup.policy", "compact"), ("segment.bytes", "1048576")];
        assert_eq!(client.create("t", 1, &configs), 0);
        let filler = "x".repeat(100_000);
        for n in 0..40 {
            let value = format!("{n} {filler}");
            let batch = keyed_batch(&format!("key {}", n % 4), &value);
            assert_eq!(client.produce("t", 0, -1, &batch).0, 0);
        }
        eventually("old values are gone", || client.read_all("t", 0).len() <= 16);
        let size = broker.metric("kqd_log_size_bytes{topic=\"t\",partition=\"0\"}").unwrap();
        assert!(size < 2e6, "{size}");
        let left = client.read_all("t", 0);
        assert!(left.len() >= 4);
        for (offset, value) in &left[left.len() - 4..] {
            assert!(value.starts_with(&format!("{offset} ")), "offsets never change");
        }
        eventually("the cleaner checkpoint lists the partition", || {
            std::fs::read_to_string(dir.join("data/cleaner-offset-checkpoint")).is_ok_and(|text| text.contains("t 0 "))
        });
    });
}

#[test]
fn a_dynamic_change_must_leave_each_cleaner_thread_more_than_a_megabyte() {
    let buffer = "log.cleaner.dedupe.buffer.size";
    let threads = "log.cleaner.threads";
    with(&["log.cleaner.dedupe.buffer.size=500"], |_, client, _| {
        let mut alter = |changes: &[(&str, Option<&str>)]| client.alter_configs(BROKER, "", changes);
        assert_eq!(alter(&[("log.cleaner.backoff.ms", Some("100"))]).0, ErrorCode::None);
        assert_eq!(alter(&[(buffer, Some("2097152"))]).0, ErrorCode::None);
        for change in [(threads, Some("2")), (buffer, Some("1048576")), (buffer, Some("-1"))] {
            let (code, message) = alter(&[change]);
            assert!(code == ErrorCode::InvalidRequest && message.contains("1MB per cleaner thread"), "{message}");
        }
        assert_eq!(alter(&[(threads, Some("2")), (buffer, Some("2097154"))]).0, ErrorCode::None);
        assert_eq!(alter(&[(buffer, None)]).0, ErrorCode::None);
    });
}

#[test]
fn produced_batches_follow_the_broker_settings() {
    with(&["message.max.bytes=1000"], |_, client, _| {
        assert_eq!(client.create("t", 1, &[]), 0);
        assert_eq!(client.produce_values("t", &[&"x".repeat(1000)]).0, 10, "MESSAGE_TOO_LARGE");
        assert_eq!(client.produce_values("t", &[&"x".repeat(800)]).0, 0);
    });
    with(&["min.insync.replicas=2"], |_, client, _| {
        assert_eq!(client.create("t", 1, &[]), 0);
        // As in Kafka, min.insync.replicas is capped at the replication factor, which is 1 here.
        assert_eq!(client.produce_values("t", &["v"]).0, 0);
        let mut configs = Vec::new();
        let resource = DescribeConfigsResource {
            resource_type: 2,
            resource_name: "t".into(),
            configuration_keys: Some(vec!["min.insync.replicas".into()]),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        client.call::<DescribeConfigs, _>(1, &request, |response| {
            configs.extend(response.results[0].configs.iter().map(|c| c.value.as_deref().map(str::to_owned)));
        });
        assert_eq!(configs, [Some("2".to_owned())]);
    });
    with(&["log.message.timestamp.type=LogAppendTime"], |_, client, _| {
        assert_eq!(client.create("t", 1, &[]), 0);
        assert_eq!(client.produce("t", 0, -1, &batch_at(1, &["v"])).0, 0);
        let fetched = client.fetch("t", 0, 0, 1000, 0);
        let header = kq_base::record::batch::BatchHeader::peek(&fetched.bytes).unwrap();
        assert!(header.max_timestamp > 1_700_000_000_000, "{}", header.max_timestamp);
    });
    with(&["compression.type=gzip"], |_, client, _| {
        assert_eq!(client.create("t", 1, &[]), 0);
        assert_eq!(client.produce_values("t", &[&"x".repeat(10_000)]).0, 0);
        let fetched = client.fetch("t", 0, 0, 100_000, 0);
        assert!(fetched.bytes.len() < 1000, "{}", fetched.bytes.len());
        assert_eq!(client.read_all("t", 0), [(0, "x".repeat(10_000))]);
    });
}

#[test]
fn flush_settings_decide_when_appends_are_synced() {
    let syncs = |broker: &Broker, dir: &Path| {
        broker.metric(&format!("kqd_fsync_seconds_count{{dir=\"{}\"}}", dir.join("data").display())).unwrap_or(0.0)
    };
    with(&[], |broker, client, dir| {
        assert_eq!(client.create("t", 1, &[]), 0);
        let before = syncs(broker, dir);
        for _ in 0..5 {
            assert_eq!(client.produce_values("t", &["v"]).0, 0);
        }
        assert!(syncs(broker, dir) >= before + 5.0);
    });
    with(&["log.flush.interval.messages=9223372036854775807"], |broker, client, dir| {
        assert!(broker.server_log().contains("writes are acknowledged before fsync"), "{}", broker.server_log());
        assert_eq!(client.create("t", 1, &[]), 0);
        let before = syncs(broker, dir);
        for _ in 0..20 {
            assert_eq!(client.produce_values("t", &["v"]).0, 0);
        }
        // The new partition directory and the record of the topic's first use are each synced once, in the background.
        assert!(syncs(broker, dir) <= before + 2.0, "produce requests should not trigger an fsync");
    });
    with(&["log.flush.interval.messages=1000000", "log.flush.interval.ms=200"], |broker, client, dir| {
        assert_eq!(client.create("t", 1, &[]), 0);
        let before = syncs(broker, dir);
        assert_eq!(client.produce_values("t", &["v"]).0, 0);
        eventually("the flush interval triggers an fsync", || syncs(broker, dir) > before);
    });
}

#[test]
fn retention_frees_disk_space_in_page_cache_mode() {
    let settings = [
        "log.flush.interval.messages=9223372036854775807",
        "log.segment.bytes=1048576",
        "log.retention.bytes=1",
        "log.segment.delete.delay.ms=0",
        "log.retention.check.interval.ms=100",
    ];
    with(&settings, |broker, client, dir| {
        assert_eq!(client.create("t", 1, &[]), 0);
        let value = "x".repeat(300_000);
        for _ in 0..40 {
            assert_eq!(client.produce_values("t", &[&value]).0, 0);
        }
        let files = || std::fs::read_dir(dir.join("data/t-0")).unwrap().flatten().map(|entry| entry.path());
        eventually("retention", || files().filter(|path| path.extension().is_some_and(|e| e == "log")).count() == 1);
        let held = || {
            let open = std::fs::read_dir(format!("/proc/{}/fd", broker.pid())).unwrap().flatten();
            let names = open.filter_map(|file| std::fs::read_link(file.path()).ok());
            names.filter(|name| name.to_string_lossy().ends_with(" (deleted)")).count()
        };
        eventually("deleted files are closed", || held() == 0);
    });
}

#[test]
fn configured_socket_buffer_sizes_are_applied() {
    // The send buffer size shows in how many bytes the broker can write to a client that does not read.
    let accepted = |settings: &[&str]| {
        let mut bytes = 0;
        with(settings, |broker, client, _| {
            assert_eq!(client.create("t", 1, &[]), 0);
            let value = "x".repeat(900_000);
            for _ in 0..10 {
                assert_eq!(client.produce_values("t", &[&value]).0, 0);
            }
            let before = broker.metric("kqd_bytes_out_total").unwrap();
            let mut non_reading = broker.client();
            non_reading.send::<Fetch>(6, &fetch("t", 0, 0, 9_000_000, 0)).unwrap();
            std::thread::sleep(std::time::Duration::from_millis(500));
            bytes = (broker.metric("kqd_bytes_out_total").unwrap() - before) as u64;
        });
        bytes
    };
    let small = accepted(&["socket.send.buffer.bytes=20000"]);
    let tuned = accepted(&[]);
    assert!(small * 2 <= tuned, "{small} bytes with a small buffer, {tuned} with the kernel's default");
}

#[test]
fn num_recovery_threads_limits_the_threads_that_open_logs() {
    for wanted in [1, 3] {
        with(&[&format!("num.recovery.threads.per.data.dir={wanted}")], |broker, client, _| {
            // A thread is only started while the others are busy, and stays alive for a while after its work is done.
            let mut topics = (0..).map(|number| format!("t{number}"));
            eventually("all threads have started", || {
                assert_eq!(client.create(&topics.next().unwrap(), 60, &[]), 0);
                broker.threads("kqd-open-0").len() >= wanted
            });
            assert_eq!(broker.threads("kqd-open-0").len(), wanted);
        });
    }
}

#[test]
fn num_io_threads_limits_the_threads_for_cold_reads() {
    with(&["num.io.threads=1", "message.max.bytes=2000000"], |broker, client, dir| {
        assert_eq!(client.create("t", 6, &[]), 0);
        let batch = batch(&[&"x".repeat(1_500_000)]);
        for partition in 0..6 {
            assert_eq!(client.produce("t", partition, -1, &batch).0, 0);
            // Drop the segment from the page cache, so that the six concurrent reads below are cold.
            let segment = dir.join(format!("data/t-{partition}/00000000000000000000.log"));
            let segment = std::fs::File::open(segment).unwrap();
            // Pages that are dirty or being written back cannot be dropped.
            segment.sync_all().unwrap();
            rustix::fs::fadvise(&segment, 0, None, rustix::fs::Advice::DontNeed).unwrap();
        }
        let mut readers: Vec<Client> = (0..6).map(|_| broker.client()).collect();
        for (partition, reader) in (0..).zip(&mut readers) {
            reader.send::<Fetch>(6, &fetch("t", partition, 0, 1_600_000, 0)).unwrap();
        }
        readers.iter_mut().for_each(|reader| assert!(reader.receive().unwrap().len() > 1_500_000));
        assert!(broker.metric("kqd_cold_reads_total").unwrap() > 1.0, "the reads were not cold");
        assert_eq!(broker.threads("kqd-read").len(), 1);
    });
}

#[test]
fn queued_max_requests_limits_the_requests_per_write() {
    // Requests that arrive together are appended in one write, up to `queued.max.requests` of them.
    const FRAMES: i32 = 40;
    let writes = |settings: &[&str]| {
        let dir = tempfile::tempdir().unwrap();
        // A writer thread also merges the appends that arrive during a write.
        let broker = Broker::start_with_cores(dir.path(), settings, INLINE);
        assert_eq!(broker.client().create("t", 1, &[]), 0);
        let batch = batch(&["v"]);
        // A topic's first use is recorded in the metadata log, which would count as a write.
        let mut first = broker.client();
        for _ in 0..2 {
            first.send::<Produce>(7, &produce("t", 0, -1, &batch)).unwrap();
            first.receive().unwrap();
        }
        let frames = (1..=FRAMES).flat_map(|id| frame::<Produce>(7, &produce("t", 0, -1, &batch), id));
        let before = broker.metric("kqd_append_writes_total").unwrap();
        let mut stream = TcpStream::connect(broker.address).unwrap();
        stream.write_all(&frames.collect::<Vec<u8>>()).unwrap();
        let mut client = Client::new(stream);
        (0..FRAMES).for_each(|_| assert!(!client.receive().unwrap().is_empty()));
        broker.metric("kqd_append_writes_total").unwrap() - before
    };
    assert_eq!(writes(&["queued.max.requests=1"]), f64::from(FRAMES));
    assert!(writes(&[]) < f64::from(FRAMES));
}

#[test]
fn queued_max_request_bytes_limits_the_memory_of_large_requests() {
    with(&["queued.max.request.bytes=500000", "message.max.bytes=2000000"], |broker, client, _| {
        assert_eq!(client.create("t", 1, &[]), 0);
        let waits = || broker.metric("kqd_requests_crowded_total").unwrap();
        let large = frame::<Produce>(7, &produce("t", 0, -1, &batch(&[&"x".repeat(1_000_000)])), 1);
        let half = large.len() / 2;
        // The first request takes the whole memory pool and arrives slowly.
        let mut slow = TcpStream::connect(broker.address).unwrap();
        slow.write_all(&large[..half]).unwrap();
        eventually("half of the request is received", || broker.metric("kqd_bytes_in_total").unwrap() > half as f64);
        let mut others: Vec<TcpStream> = (0..3).map(|_| TcpStream::connect(broker.address).unwrap()).collect();
        let senders: Vec<_> = others
            .drain(..)
            .map(|mut stream| {
                let large = large.clone();
                std::thread::spawn(move || {
                    stream.write_all(&large).unwrap();
                    assert!(!Client::new(stream).receive().unwrap().is_empty());
                })
            })
            .collect();
        eventually("the other requests are waiting for memory", || waits() >= 3.0);
        assert_eq!(client.produce_values("t", &["small ones are served"]), (0, 0));
        slow.write_all(&large[half..]).unwrap();
        assert!(!Client::new(slow).receive().unwrap().is_empty());
        senders.into_iter().for_each(|sender| sender.join().unwrap());
        assert_eq!(client.produce_values("t", &["after them"]), (0, 5));
        // A stalled request loses its memory to a waiting one.
        let mut stalled = TcpStream::connect(broker.address).unwrap();
        let before = broker.metric("kqd_bytes_in_total").unwrap();
        stalled.write_all(&large[..half]).unwrap();
        eventually("half of the request is received", || {
            broker.metric("kqd_bytes_in_total").unwrap() - before > half as f64 - 1.0
        });
        let mut patient = TcpStream::connect(broker.address).unwrap();
        patient.write_all(&large).unwrap();
        assert!(!Client::new(patient).receive().unwrap().is_empty());
        assert!(Client::new(stalled).receive().is_err());
    });
}
