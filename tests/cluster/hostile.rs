//! Hostile clients and clients that speak other protocols only affect their own connection.

use crate::broker::{Broker, eventually};
use crate::client::{batch, closed, fetch, frame, keyed_batch, produce};
use crate::rng::Rng;
use crate::roles::start_all;
use crate::setup::{ports, scratch};
use kq::api::alter_partition::AlterPartition;
use kq::api::broker_heartbeat::BrokerHeartbeat;
use kq::api::broker_registration::BrokerRegistration;
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::api::create_topics::{CreateTopics, CreateTopicsRequest};
use kq::api::fetch::Fetch;
use kq::api::produce::Produce;
use kq_base::record::{Builder, Codec};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

#[test]
fn frames_of_impossible_length_end_the_connection() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["socket.request.max.bytes=1000000"]);
    for (first, note) in [
        (&1_000_001i32.to_be_bytes(), "a request of 1000001 bytes is not allowed (socket.request.max.bytes = 1000000)"),
        (&(-1i32).to_be_bytes(), "a request of -1 bytes is not allowed"),
        (b"GET ", "this looks like HTTP, which is served on http.listener"),
        (b"\x16\x03\x01\x02", "this looks like TLS; the listener is plaintext"),
    ] {
        let mut stream = broker.connect();
        stream.write_all(first).unwrap();
        assert!(closed(&mut stream), "{note}");
        broker.wait_for_log(note);
    }
    assert_eq!(broker.client().create("t", 1, &[]), 0);
}

#[test]
fn a_claimed_length_reserves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let before = broker.status("RssAnon");
    let mut streams: Vec<_> = (0..200).map(|_| broker.connect()).collect();
    for stream in &mut streams {
        stream.write_all(&100_000_000i32.to_be_bytes()).unwrap();
        stream.write_all(&[0; 100]).unwrap();
    }
    eventually("all bytes are read", || broker.metric("kqd_bytes_in_total") == Some(200.0 * 104.0));
    // Each connection may hold a 64 KiB buffer, of which one page is touched. Reserving 100 MB for each would take 20
    // GB.
    let grown = broker.status("RssAnon").saturating_sub(before);
    assert!(grown < 16 * 1024, "{grown} KiB for 200 incomplete requests");
    drop(streams);
    eventually("the connections are closed", || broker.metric("kqd_connections") == Some(0.0));
}

/// Forwarded requests share the controller connection with other requests and with the broker's heartbeats.
#[test]
fn a_broken_request_for_the_controller_ends_only_its_connection() {
    let dir = scratch("hostile");
    let brokers = start_all(&dir, ports());
    let mut broken = frame::<CreateTopics>(4, &CreateTopicsRequest::default(), 1);
    broken.pop();
    let length = broken.len() as i32 - 4;
    broken[..4].copy_from_slice(&length.to_be_bytes());
    for broker in &brokers {
        for _ in 0..3 {
            let mut stream = broker.connect();
            stream.write_all(&broken).unwrap();
            assert!(closed(&mut stream));
        }
        broker.wait_for_log("bad CreateTopics v4 request");
    }
    for (number, broker) in brokers.iter().enumerate() {
        assert_eq!(broker.client().create(&format!("t{number}"), 1, &[]), 0);
        assert!(!broker.server_log().contains("it disconnected and did not reconnect"), "{}", broker.server_log());
    }
}

/// The partition that holds a group's offsets depends on the partition count.
#[test]
fn the_offsets_topic_keeps_its_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    let topics = ["__consumer_offsets", "t"].map(|name| CreatePartitionsTopic {
        name: name.into(),
        count: 60,
        assignments: None,
    });
    let request = CreatePartitionsRequest { topics: topics.into(), timeout_ms: 10_000, ..Default::default() };
    assert_eq!(client.create("t", 1, &[]), 0);
    let mut codes = client.call::<CreatePartitions, _>(1, &request, |response| {
        response.results.iter().map(|result| (result.name.to_string(), result.error_code)).collect::<Vec<_>>()
    });
    codes.sort();
    assert_eq!(codes, [("__consumer_offsets".to_owned(), 37), ("t".to_owned(), 0)], "INVALID_PARTITIONS");
}

#[test]
fn random_bytes_end_only_their_connection() {
    let dir = tempfile::tempdir().unwrap();
    let mut broker = Broker::start(dir.path(), &[]);
    let mut rng = Rng::new(1);
    for round in 0..300 {
        let mut stream = broker.connect();
        let length = 8 + rng.below(200);
        let mut bytes = rng.bytes(length);
        // Every other frame gets a valid length and a plausible API key, to reach the decoders.
        if round % 2 == 0 {
            let body = (length - 4) as u32;
            bytes[..4].copy_from_slice(&body.to_be_bytes());
            bytes[4] = 0;
            bytes[5] = rng.below(76);
            bytes[6] = 0;
            bytes[7] = rng.below(14);
        }
        // The broker may close the connection before everything is written.
        let _ = stream.write_all(&bytes);
        let _ = stream.shutdown(std::net::Shutdown::Write);
        let _ = stream.read_to_end(&mut Vec::new());
    }
    assert!(broker.is_running(), "{}", broker.server_log());
    assert_eq!(broker.client().create("t", 1, &[]), 0);
}

/// The checksum does not cover a batch's base offset, which the broker assigns.
#[test]
fn the_base_offset_of_a_produced_batch_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    for (next, claimed) in [-1, i64::MIN, i64::MAX, 7].into_iter().enumerate() {
        let mut bytes = batch(&["v"]);
        bytes[..8].copy_from_slice(&claimed.to_be_bytes());
        assert_eq!(client.produce("t", 0, -1, &bytes), (0, next as i64), "{claimed}");
    }
    assert_eq!(client.read_all("t", 0).len(), 4);
}

#[test]
fn a_partial_request_does_not_reset_the_idle_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["connections.max.idle.ms=1500"]);
    let mut stream = broker.connect();
    let started = Instant::now();
    stream.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
    stream.write_all(&1000i32.to_be_bytes()).unwrap();
    let ended = loop {
        assert!(started.elapsed() < Duration::from_secs(15), "the connection is still open");
        if stream.write_all(&[0]).is_err() || matches!(stream.read(&mut [0]), Ok(0)) {
            break started.elapsed();
        }
    };
    assert!(ended >= Duration::from_millis(1400), "{ended:?}");
}

#[test]
fn responses_keep_the_order_of_mixed_requests() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    // One write with a delayed fetch and produce requests with and without responses. Its 200 frames exceed the
    // in-flight limit.
    let one = batch(&["v"]);
    let mut bytes = Vec::new();
    let mut expected = Vec::new();
    bytes.extend(frame::<Fetch>(6, &fetch("t", 0, 0, 1000, 1000), 0));
    expected.push(0);
    for id in 1..200 {
        let acks = [-1, 0, 1][id as usize % 3];
        bytes.extend(frame::<Produce>(7, &produce("t", 0, acks, &one), id));
        if acks != 0 {
            expected.push(id);
        }
    }
    client.stream.write_all(&bytes).unwrap();
    for id in expected {
        let frame = client.receive().unwrap();
        assert_eq!(frame[..4], i32::to_be_bytes(id));
    }
    assert_eq!(client.read_all("t", 0).len(), 199);
}

#[test]
fn a_client_that_never_reads_uses_bounded_memory() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let value = "x".repeat(60_000);
    for _ in 0..20 {
        assert_eq!(client.produce_values("t", &[&value]).0, 0);
    }
    let before = broker.status("RssAnon");
    let mut non_reading = broker.connect();
    non_reading.set_write_timeout(Some(Duration::from_secs(2))).unwrap();
    let request = frame::<Fetch>(6, &fetch("t", 0, 0, 60_000, 0), 1);
    // The broker stops reading requests once enough responses are queued.
    let sent = (0..100_000).take_while(|_| non_reading.write_all(&request).is_ok()).count();
    assert!(sent < 100_000, "every request was read");
    let grown = broker.status("RssAnon").saturating_sub(before);
    assert!(grown < 32 * 1024, "{grown} KiB for a client that does not read");
    assert_eq!(client.produce_values("t", &["others go on"]).0, 0);
}

/// A compressed batch of one keyed record. The broker must decompress it for a compacted topic.
fn compressed_batch(value: &[u8]) -> Vec<u8> {
    let mut builder = Builder::new(Codec::Zstd, None);
    builder.push(0, Some(b"k"), Some(value), &[]);
    builder.finish()
}

/// A request of a few kilobytes that decompresses to a gigabyte must not block the event loop.
#[test]
fn other_clients_are_served_during_decompression() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut hostile = broker.client();
    let mut other = broker.client();
    assert_eq!(other.create("t", 1, &[("cleanup.policy", "compact")]), 0);
    let bomb = compressed_batch(&vec![0; 100 << 20]);
    let mut request = produce("t", 0, 1, &bomb);
    request.topic_data = vec![request.topic_data[0].clone(); 12];
    let asked = hostile.send::<Produce>(7, &request).unwrap();
    eventually("the request is read", || broker.metric("kqd_bytes_in_total") > Some(12.0 * bomb.len() as f64));
    assert_eq!(other.produce("t", 0, 1, &keyed_batch("k", "v")), (0, 0), "the later request should be appended first");
    let codes = hostile.read_response::<Produce, Vec<i16>>(7, asked, |response| {
        response.responses.iter().map(|topic| topic.partition_responses[0].error_code).collect()
    });
    assert_eq!(codes, [[0; 10].as_slice(), &[10, 10]].concat(), "MESSAGE_TOO_LARGE beyond 1 GiB");
}

#[test]
fn batches_in_decompression_keep_their_order_and_survive_a_disconnect() {
    let dir = tempfile::tempdir().unwrap();
    // Large frames are only read as fast as the core releases the memory of earlier ones.
    let broker = Broker::start(dir.path(), &["queued.max.request.bytes=200000"]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[("cleanup.policy", "compact")]), 0);
    let values: Vec<String> = (0..200).map(|n| format!("{n} ").repeat(if n % 10 == 1 { 40_000 } else { 1 })).collect();
    let frames = (0..).zip(&values).flat_map(|(n, value)| {
        let batch = if n % 3 == 0 { compressed_batch(value.as_bytes()) } else { keyed_batch("k", value) };
        frame::<Produce>(7, &produce("t", 0, 0, &batch), n)
    });
    broker.connect().write_all(&frames.collect::<Vec<u8>>()).unwrap();
    eventually("all records are appended", || client.offset("t", 0, -1) == 200);
    assert!(client.read_all("t", 0).into_iter().map(|(_, value)| value).eq(values));
}

#[test]
fn internal_apis_are_not_served_to_clients() {
    let dir = scratch("hostile-nodes");
    for broker in start_all(&dir, ports()) {
        for (name, request) in [
            ("AlterPartition", frame::<AlterPartition>(3, &Default::default(), 1)),
            ("BrokerRegistration", frame::<BrokerRegistration>(3, &Default::default(), 1)),
            ("BrokerHeartbeat", frame::<BrokerHeartbeat>(1, &Default::default(), 1)),
        ] {
            let mut stream = broker.connect();
            stream.write_all(&request).unwrap();
            assert!(closed(&mut stream), "{name}");
            broker.wait_for_log(&format!("{name} is an internal API and is not supported on a client listener"));
        }
    }
}

#[test]
fn the_log_names_the_address_and_client_id_of_a_refused_client() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut outdated = broker.connect();
    outdated.write_all(&frame::<Fetch>(3, &Default::default(), 1)).unwrap();
    assert!(closed(&mut outdated));
    broker.wait_for_log(
        "closed a connection from 127.0.0.1: Fetch version 3 is not supported (supported versions: 4 to 18) \
         client_id=cluster-test\n",
    );
    // This refusal comes before the request's header is read.
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    client.stream.write_all(&i32::MAX.to_be_bytes()).unwrap();
    assert!(client.is_closed());
    broker.wait_for_log("is not allowed (socket.request.max.bytes = 104857600) client_id=cluster-test\n");
}
