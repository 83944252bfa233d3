//! A client that closes its sending side gets its responses, and one that is gone frees its connection.

use crate::broker::{Broker, INLINE, THREADED, eventually};
use crate::client::{Client, batch, fetch, produce};
use kq::api::api_versions::ApiVersions;
use kq::api::fetch::{Fetch, FetchRequest, FetchResponse};
use kq::api::produce::Produce;
use std::io::{Read, Write};
use std::net::Shutdown;

/// Longer than a test waits for anything.
const FOREVER_MS: i32 = 200_000;
const FETCH_VERSION: i16 = 11;

fn record_bytes(response: &FetchResponse<'_>) -> usize {
    response.responses[0].partitions[0].records.as_ref().map_or(0, |records| records.bytes().len())
}

/// Sends a fetch, and returns its correlation ID once it waits.
fn begin_fetch(broker: &Broker, client: &mut Client, min_bytes: i32) -> i32 {
    let request = FetchRequest { min_bytes, ..fetch("t", 0, 0, 1 << 20, FOREVER_MS) };
    let id = client.send::<Fetch>(FETCH_VERSION, &request).unwrap();
    eventually("the fetch waits", || broker.metric("kqd_requests_parked") == Some(1.0));
    id
}

#[test]
fn every_complete_request_is_answered_before_the_close() {
    // The large batches move the connection to a network thread.
    for (cores, count, value_bytes) in [(INLINE, 1, 1), (INLINE, 1_000, 1), (THREADED, 100, 40_000)] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::start_with_cores(dir.path(), &[], cores);
        let mut client = broker.client();
        assert_eq!(client.create("t", 1, &[]), 0);

        let records = batch(&[&"v".repeat(value_bytes)]);
        let request = produce("t", 0, -1, &records);
        let ids: Vec<i32> = (0..count).map(|_| client.send::<Produce>(7, &request).unwrap()).collect();
        let incomplete_request = [0, 0, 0, 100, 0];
        client.stream.write_all(&incomplete_request).unwrap();
        client.stream.shutdown(Shutdown::Write).unwrap();

        for (offset, id) in (0_i64..).zip(ids) {
            let result = client.read_response::<Produce, _>(7, id, |response| {
                let partition = &response.responses[0].partition_responses[0];
                (partition.error_code, partition.base_offset)
            });
            assert_eq!(result, (0, offset));
        }
        assert_eq!(client.stream.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn a_waiting_fetch_gets_the_records_that_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut writer = broker.client();
    assert_eq!(writer.create("t", 1, &[]), 0);

    let mut consumer = broker.client();
    let id = begin_fetch(&broker, &mut consumer, 1);
    consumer.stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!(writer.produce_values("t", &["v"]), (0, 0));
    assert_eq!(consumer.read_response::<Fetch, _>(FETCH_VERSION, id, record_bytes), batch(&["v"]).len());
    assert!(consumer.is_closed());
}

#[test]
fn a_long_wait_ends_early_with_the_records_so_far() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce_values("t", &["v"]), (0, 0));

    let id = begin_fetch(&broker, &mut client, 100_000);
    client.stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!(client.read_response::<Fetch, _>(FETCH_VERSION, id, record_bytes), batch(&["v"]).len());
    assert!(client.is_closed());
}

#[test]
fn a_client_that_is_gone_frees_its_connection_and_its_fetch() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().create("t", 1, &[]), 0);

    for resets in [false, true] {
        let mut consumer = broker.client();
        if resets {
            // Closing a socket with an unread response resets the connection.
            consumer.send::<ApiVersions>(0, &Default::default()).unwrap();
            consumer.stream.read_exact(&mut [0]).unwrap();
        }
        begin_fetch(&broker, &mut consumer, 1);
        drop(consumer);
        eventually("the connection is closed", || broker.metric("kqd_connections") == Some(0.0));
        eventually("the fetch has ended", || broker.metric("kqd_requests_parked") == Some(0.0));
    }
}
