//! Requests that are read on a network thread, and responses that are written there, keep their order and results.

use crate::broker::{Broker, command, eventually};
use crate::client::produce;
use kq::api::produce::Produce;
use kq::error::ErrorCode;
use kq::record::{Builder, Codec};
use std::path::Path;

/// Starts a broker that also hands plaintext connections to its network threads.
fn start(dir: &Path) -> Broker {
    let mut command = command(dir, &["queued.max.request.bytes=100000"]);
    command.env("KQD_CORES", "8");
    Broker::run(command, dir)
}

fn has_network_thread(broker: &Broker) -> bool {
    let mut threads = std::fs::read_dir(format!("/proc/{}/task", broker.pid().as_raw_nonzero())).unwrap().flatten();
    threads.any(|thread| std::fs::read_to_string(thread.path().join("comm")).is_ok_and(|name| name == "kqd-net\n"))
}

fn batch(codec: Codec, value: &str) -> Vec<u8> {
    let mut builder = Builder::new(codec, None);
    builder.push(-1, None, Some(value.as_bytes()), &[]);
    builder.finish()
}

#[test]
fn pipelined_requests_keep_their_order_and_their_errors() {
    for (codec, value_bytes) in [(Codec::Zstd, 16_000), (Codec::Zstd, 300_000), (Codec::None, 300_000)] {
        let dir = tempfile::tempdir().unwrap();
        let broker = start(dir.path());
        let mut client = broker.client();
        assert_eq!(client.create("t", 1, &[]), 0);
        assert_eq!(client.create("compacted", 1, &[("cleanup.policy", "compact")]), 0);
        assert_eq!(client.produce_values("t", &["0"]), (0, 0));
        assert!(!has_network_thread(&broker), "small requests stay on the event loop");
        let mut stored = vec![(0, "0".to_owned())];
        for _ in 0..3 {
            let mut sent = Vec::new();
            for step in 0..6 {
                let (offset, value) = (stored.len() as i64, format!("{}{}", stored.len(), "v".repeat(value_bytes)));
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
                let answer = client.read_response::<Produce, _>(7, correlation, |response| {
                    let partition = &response.responses[0].partition_responses[0];
                    (partition.error_code, partition.base_offset)
                });
                assert_eq!(answer, expected, "{codec} {value_bytes}");
            }
        }
        assert!(has_network_thread(&broker));
        assert!(client.read_all("t", 0) == stored, "{codec} {value_bytes}");
        assert_eq!(broker.stop(), Some(0));
    }
}

#[test]
fn requests_without_acks_survive_the_close_of_their_connection() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let (mut client, mut producer) = (broker.client(), broker.client());
    assert_eq!(client.create("t", 1, &[]), 0);
    let bytes = batch(Codec::None, &"v".repeat(300_000));
    for _ in 0..10 {
        producer.send::<Produce>(7, &produce("t", 0, 0, &bytes)).unwrap();
    }
    drop(producer);
    eventually("all batches are appended", || client.offset("t", 0, -1) == 10);
}
