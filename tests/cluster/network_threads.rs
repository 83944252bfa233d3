//! Which threads serve a connection, by the number of cores. Requests and responses keep their order and results.

use crate::broker::{Broker, INLINE, THREADED, eventually};
use crate::client::{Client, fetch, produce};
use kq::api::fetch::Fetch;
use kq::api::produce::Produce;
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use std::path::Path;

const BROKER_RESOURCE: i8 = 4;
/// With cores to spare, a message of this size moves its connection to a thread.
const BULK_BYTES: usize = 100_000;
const SMALL_BUDGET: &str = "queued.max.request.bytes=100000";

fn network_threads(broker: &Broker) -> usize {
    broker.threads("kqd-net-").len()
}

fn batch(codec: Codec, value: &str) -> Vec<u8> {
    let mut builder = Builder::new(codec, None);
    builder.push(-1, None, Some(value.as_bytes()), &[]);
    builder.finish()
}

/// Reads a Produce response, and returns its error code and base offset.
fn read_produced(client: &mut Client, correlation: i32) -> (i16, i64) {
    client.read_response::<Produce, _>(7, correlation, |response| {
        let partition = &response.responses[0].partition_responses[0];
        (partition.error_code, partition.base_offset)
    })
}

/// Reads a Fetch response, and returns its batches.
fn read_fetched(client: &mut Client, correlation: i32) -> Vec<u8> {
    client.read_response::<Fetch, _>(6, correlation, |response| match &response.responses[0].partitions[0].records {
        Some(Records::Bytes(bytes)) => bytes.to_vec(),
        _ => Vec::new(),
    })
}

#[test]
fn appends_and_bulk_data_leave_the_event_loop_from_three_cores() {
    for cores in [1, 2, 3] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::start_with_cores(dir.path(), &[], cores);
        let mut client = broker.client();
        assert_eq!(client.create("t", 1, &[]), 0);
        assert_eq!(client.produce_values("t", &["v"]), (0, 0));
        assert_eq!(broker.threads("kqd-write-0").is_empty(), cores < 3, "{cores} cores");
        assert_eq!(network_threads(&broker), 0, "small requests stay on the event loop");

        assert_eq!(client.produce_values("t", &[&"v".repeat(BULK_BYTES)]), (0, 1));
        assert_eq!(network_threads(&broker), usize::from(cores == 3), "{cores} cores");
    }
}

#[test]
fn pipelined_requests_keep_their_order_and_their_errors() {
    let loads = [(Codec::Zstd, 16_000), (Codec::Zstd, 300_000), (Codec::None, 300_000)];
    for (cores, (codec, value_bytes)) in [1, INLINE, THREADED].into_iter().flat_map(|n| loads.map(|load| (n, load))) {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::start_with_cores(dir.path(), &[SMALL_BUDGET], cores);
        let mut client = broker.client();
        assert_eq!(client.create("t", 1, &[]), 0);
        assert_eq!(client.create("compacted", 1, &[("cleanup.policy", "compact")]), 0);
        assert_eq!(client.produce_values("t", &["0"]), (0, 0));
        let mut stored = vec![(0, "0".to_owned())];
        for _ in 0..3 {
            let mut sent = Vec::new();
            for step in 0..6 {
                let offset = stored.len() as i64;
                let value = format!("{}{}", stored.len(), "v".repeat(value_bytes));
                let mut bytes = batch(codec, &value);
                let (topic, expected) = match step {
                    2 => ("compacted", (ErrorCode::InvalidRecord.code(), -1)),
                    4 => {
                        *bytes.last_mut().unwrap() ^= 1;
                        ("t", (ErrorCode::CorruptMessage.code(), -1))
                    }
                    _ => {
                        stored.push((offset, value));
                        ("t", (0, offset))
                    }
                };
                sent.push((client.send::<Produce>(7, &produce(topic, 0, -1, &bytes)).unwrap(), expected));
            }
            for (correlation, expected) in sent {
                assert_eq!(read_produced(&mut client, correlation), expected, "{codec} {value_bytes}");
            }
        }
        assert_eq!(network_threads(&broker) > 0, cores > 1, "{codec} {value_bytes}");
        assert!(client.read_all("t", 0) == stored, "{codec} {value_bytes}");
        assert_eq!(broker.stop(), Some(0));
    }
}

#[test]
fn requests_without_acks_survive_the_close_of_their_connection() {
    for cores in [1, INLINE, THREADED] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::start_with_cores(dir.path(), &[SMALL_BUDGET], cores);
        let mut client = broker.client();
        let mut producer = broker.client();
        assert_eq!(client.create("t", 1, &[]), 0);
        let bytes = batch(Codec::None, &"v".repeat(300_000));
        for _ in 0..10 {
            producer.send::<Produce>(7, &produce("t", 0, 0, &bytes)).unwrap();
        }
        drop(producer);
        eventually("all batches are appended", || client.offset("t", 0, -1) == 10);
    }
}

/// At the move, one response is partly written, one is delayed, and more wait behind it.
#[test]
fn a_connection_moves_to_a_thread_between_pipelined_requests_and_responses() {
    for (codec, value_bytes) in [(Codec::None, 300_000), (Codec::Zstd, 16_000)] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::start_with_cores(dir.path(), &["socket.send.buffer.bytes=20000"], INLINE);
        let mut moving = broker.client();
        let mut other = broker.client();
        for topic in ["backlog", "empty", "t"] {
            assert_eq!(other.create(topic, 1, &[]), 0);
        }
        // The backlog exceeds the socket buffers, and does not repeat itself.
        for first in 0..5_u32 {
            let value: String = (first..20_000).map(|n| n.to_string()).collect();
            assert_eq!(other.produce_values("backlog", &[&value]).0, 0);
        }
        let backlog = other.fetch("backlog", 0, 0, 1 << 20, 0).bytes;
        assert!(backlog.len() > 400_000, "{}", backlog.len());
        let partly_written = moving.send::<Fetch>(6, &fetch("backlog", 0, 0, 1 << 20, 0)).unwrap();
        let delayed = moving.send::<Fetch>(6, &fetch("empty", 0, 0, 1 << 20, 60_000)).unwrap();
        let mut stored = Vec::new();
        let mut sent = Vec::new();
        for sizes in [[1, 1, 1], [1, value_bytes, 1], [value_bytes, 1, value_bytes], [value_bytes, value_bytes, 1]] {
            for size in sizes {
                let offset = stored.len() as i64;
                let value = format!("{}{}", stored.len(), "v".repeat(size));
                let bytes = batch(if size == 1 { Codec::None } else { codec }, &value);
                sent.push((moving.send::<Produce>(7, &produce("t", 0, -1, &bytes)).unwrap(), offset));
                stored.push((offset, value));
            }
            eventually("the batches are appended", || other.offset("t", 0, -1) == stored.len() as i64);
            if sizes == [1, 1, 1] {
                assert_eq!(network_threads(&broker), 0, "small requests stay on the event loop");
            }
        }
        eventually("the connection has moved", || network_threads(&broker) == 1);

        assert_eq!(other.produce_values("empty", &["late"]), (0, 0));
        assert!(read_fetched(&mut moving, partly_written) == backlog, "{codec}");
        assert_eq!(read_fetched(&mut moving, delayed), other.fetch("empty", 0, 0, 1 << 20, 0).bytes, "{codec}");
        for (correlation, offset) in sent {
            assert_eq!(read_produced(&mut moving, correlation), (0, offset), "{codec}");
        }
        assert!(moving.read_all("t", 0) == stored, "{codec}");
        assert_eq!(broker.stop(), Some(0));
    }
}

/// How often a thread has gone to sleep. 0 once it has exited.
fn sleeps(task: &Path) -> u64 {
    let status = std::fs::read_to_string(task.join("status")).unwrap_or_default();
    let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
    count.map_or(0, |count| count.trim().parse().unwrap())
}

#[test]
fn num_network_threads_changes_at_run_time_and_closes_no_connection() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start_with_cores(dir.path(), &["num.network.threads=2"], THREADED);
    let mut admin = broker.client();
    assert_eq!(admin.create("t", 1, &[]), 0);
    assert_eq!(admin.create("bulk", 1, &[]), 0);
    let mut resize = |threads: &str| {
        let change = [("num.network.threads", Some(threads))];
        assert_eq!(admin.alter_configs(BROKER_RESOURCE, "", &change).0, ErrorCode::None);
    };
    // Opens 16 connections, and sends requests on each.
    let connect = || {
        let mut clients: Vec<Client> = (0..16).map(|_| broker.client()).collect();
        assert!(clients.iter_mut().all(|client| client.produce_values("bulk", &[&"v".repeat(BULK_BYTES)]).0 == 0));
        for _ in 0..20 {
            assert!(clients.iter_mut().all(|client| client.offset("t", 0, -1) == 0));
        }
        clients
    };
    let mut clients = connect();
    assert_eq!(network_threads(&broker), 2);

    resize("4");
    clients.extend(connect());
    assert_eq!(network_threads(&broker), 4);
    let added = [broker.threads("kqd-net-2"), broker.threads("kqd-net-3")].concat();
    assert_eq!(added.len(), 2);

    resize("2");
    let added_sleeps = || added.iter().map(|task| sleeps(task)).sum::<u64>();
    let before = added_sleeps();
    clients.extend(connect());
    // Each connection that one of them serves wakes it at least once per request.
    let woken = added_sleeps().saturating_sub(before);
    assert!(woken < 20, "the threads beyond the limit were woken {woken} times by new connections");

    for (offset, client) in (0..).zip(&mut clients) {
        assert_eq!(client.produce_values("t", &["v"]), (0, offset));
    }
    assert_eq!(broker.stop(), Some(0));
}
