//! Readers take turns behind writers, keep their place on their own connection, and miss no wake-up.

use crate::broker::{Broker, INLINE, THREADED, eventually};
use crate::client::{Client, batch, fetch, produce};
use crate::setup::{combined_settings, ports, scratch};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchResponse};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq::api::produce::Produce;
use kq_base::types::ErrorCode;
use rustix::process::{Signal, kill_process};

/// With this setting, a lone replica commits a record as soon as it is written.
const PAGE_CACHE: [(&str, &str); 1] = [("flush.messages", "1000000")];
/// Longer than a client waits for a response.
const FOREVER_MS: i32 = 200_000;
const VERSION: i16 = 11;

fn send_end_query(client: &mut Client) -> i32 {
    let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
    client.send::<ListOffsets>(2, &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() }).unwrap()
}

fn read_end(client: &mut Client, id: i32) -> i64 {
    client.read_response::<ListOffsets, _>(2, id, |response| response.topics[0].partitions[0].offset)
}

fn send_record(client: &mut Client) -> i32 {
    client.send::<Produce>(7, &produce("t", 0, 1, &batch(&["v"]))).unwrap()
}

fn read_base_offset(client: &mut Client, id: i32) -> i64 {
    client.read_response::<Produce, _>(7, id, |response| response.responses[0].partition_responses[0].base_offset)
}

/// The error code, the log start offset and the bytes of records of the only partition, if the response has it.
fn summary(response: &FetchResponse<'_>) -> Option<(ErrorCode, i64, usize)> {
    let partition = &response.responses.first()?.partitions[0];
    let bytes = partition.records.as_ref().map_or(0, |records| records.bytes().len());
    Some((ErrorCode::from_code(partition.error_code), partition.log_start_offset, bytes))
}

fn await_delayed_requests(broker: &Broker, count: u32) {
    eventually("the fetches wait", || broker.metric("kqd_requests_parked") == Some(f64::from(count)));
}

#[test]
fn a_write_passes_the_reads_of_other_connections_but_not_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start_with_cores(dir.path(), &[], INLINE);
    let mut clients: Vec<Client> = (0..20).map(|_| broker.client()).collect();
    assert_eq!(clients[0].create("t", 1, &PAGE_CACHE), 0);
    assert!(clients.iter_mut().all(|client| client.offset("t", 0, -1) == 0));
    let mut writer = clients.pop().unwrap();
    let mut mixed = clients.pop().unwrap();

    // All requests arrive in one pass.
    kill_process(broker.pid(), Signal::STOP).unwrap();
    let stat = format!("/proc/{}/stat", broker.pid());
    eventually("the broker has stopped", || std::fs::read_to_string(&stat).unwrap().contains(") T "));
    let [before, write, after] = [send_end_query(&mut mixed), send_record(&mut mixed), send_end_query(&mut mixed)];
    let queries: Vec<i32> = clients.iter_mut().map(send_end_query).collect();
    let last = send_record(&mut writer);
    kill_process(broker.pid(), Signal::CONT).unwrap();

    assert_eq!(read_base_offset(&mut writer, last), 0);
    assert_eq!(
        [read_end(&mut mixed, before), read_base_offset(&mut mixed, write), read_end(&mut mixed, after)],
        [1, 1, 2]
    );
    for (client, id) in clients.iter_mut().zip(queries) {
        assert!(read_end(client, id) >= 1);
    }
}

#[test]
fn waiting_fetches_are_answered_by_the_write_that_brings_their_minimum() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start_with_cores(dir.path(), &[], THREADED);
    let mut writer = broker.client();
    assert_eq!(writer.create("t", 1, &[]), 0);
    let bytes = 10 * batch(&["v"]).len();
    let request = FetchRequest { min_bytes: bytes as i32, ..fetch("t", 0, 0, 1 << 20, FOREVER_MS) };
    let mut consumers: Vec<Client> = (0..50).map(|_| broker.client()).collect();
    let ids: Vec<i32> = consumers.iter_mut().map(|it| it.send::<Fetch>(VERSION, &request).unwrap()).collect();
    await_delayed_requests(&broker, 50);

    for offset in 0..10 {
        assert_eq!(writer.produce_values("t", &["v"]), (0, offset));
    }
    for (consumer, id) in consumers.iter_mut().zip(ids) {
        assert_eq!(consumer.read_response::<Fetch, _>(VERSION, id, summary), Some((ErrorCode::None, 0, bytes)));
    }
}

/// A fetch from the three partitions of `t` that waits for a full response.
fn fetch_of_three(max_bytes: i32, partition_max_bytes: i32) -> FetchRequest<'static> {
    let mut request = FetchRequest { min_bytes: max_bytes, ..fetch("t", 0, 0, max_bytes, FOREVER_MS) };
    let partition = |partition| FetchPartition { partition, partition_max_bytes, ..Default::default() };
    request.topics[0].partitions = (0..3).map(partition).collect();
    request
}

fn bytes_by_partition(response: &FetchResponse<'_>) -> Vec<usize> {
    let partitions = response.responses[0].partitions.iter();
    partitions.map(|partition| partition.records.as_ref().map_or(0, |records| records.bytes().len())).collect()
}

#[test]
fn a_fetch_does_not_wait_once_a_ready_batch_does_not_fit() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut writer = broker.client();
    assert_eq!(writer.create("t", 3, &[]), 0);
    let records = batch(&[&"v".repeat(1_000)]);
    let size = records.len();
    for partition in 0..2 {
        assert_eq!(writer.produce("t", partition, -1, &records), (0, 0));
    }

    // The third batch arrives while the fetch waits.
    let mut consumer = broker.client();
    let request = fetch_of_three(size as i32 * 5 / 2, 1 << 20);
    let id = consumer.send::<Fetch>(VERSION, &request).unwrap();
    await_delayed_requests(&broker, 1);
    assert_eq!(writer.produce("t", 2, -1, &records), (0, 0));
    assert_eq!(consumer.read_response::<Fetch, _>(VERSION, id, bytes_by_partition), [size, size, 0]);

    // It is there before the fetch.
    assert_eq!(consumer.call::<Fetch, _>(VERSION, &request, bytes_by_partition), [size, size, 0]);

    // Only the first batch of a response may exceed its partition's limit.
    let request = fetch_of_three(size as i32 * 2, size as i32 - 1);
    assert_eq!(consumer.call::<Fetch, _>(VERSION, &request, bytes_by_partition), [size, 0, 0]);
}

#[test]
fn a_quiet_partition_of_a_session_reports_a_new_start_and_its_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut admin = broker.client();
    assert_eq!(admin.create("t", 1, &[]), 0);
    assert_eq!(admin.produce_values("t", &["a", "b"]), (0, 0));
    let mut consumer = broker.client();
    let full = FetchRequest { session_epoch: 0, ..fetch("t", 0, 2, 1 << 20, 0) };
    let session_id = consumer.call::<Fetch, _>(VERSION, &full, |response| response.session_id);
    let next = |session_epoch, wait_ms| FetchRequest {
        session_id,
        session_epoch,
        topics: Vec::new(),
        ..fetch("t", 0, 2, 1 << 20, wait_ms)
    };

    assert_eq!(consumer.call::<Fetch, _>(VERSION, &next(1, 0), summary), None);
    assert_eq!(admin.delete_records("t", 1), (0, 1));
    assert_eq!(consumer.call::<Fetch, _>(VERSION, &next(2, 0), summary), Some((ErrorCode::None, 1, 0)));

    let id = consumer.send::<Fetch>(VERSION, &next(3, FOREVER_MS)).unwrap();
    await_delayed_requests(&broker, 1);
    assert_eq!(admin.delete("t"), 0);
    let deleted = Some((ErrorCode::UnknownTopicOrPartition, -1, 0));
    assert_eq!(consumer.read_response::<Fetch, _>(VERSION, id, summary), deleted);
}

#[test]
fn a_followers_consumer_does_not_wait_for_the_end_of_a_replica_fetch() {
    let root = scratch("follower-consumer");
    let at = ports::<3>();
    let nodes = std::thread::scope(|scope| {
        let start = |id| {
            let dir = root.join(format!("node{id}"));
            std::fs::create_dir_all(&dir).unwrap();
            let mut settings = combined_settings(at, id);
            settings.push("replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector".into());
            settings.push("replica.fetch.wait.max.ms=25000".into());
            scope.spawn(move || Broker::start(&dir, &settings.iter().map(String::as_str).collect::<Vec<_>>()))
        };
        [1, 2, 3].map(start).map(|node| node.join().unwrap())
    });
    let mut admin = nodes[0].client();
    assert_eq!(admin.create("t", 1, &[]), 0);
    let all_topics = MetadataRequest { topics: None, ..Default::default() };
    let mut leader = -1;
    eventually("the topic has a leader", || {
        leader = admin.call::<Metadata, _>(12, &all_topics, |it| it.topics[0].partitions[0].leader_id);
        leader > 0 && nodes[leader as usize - 1].client().produce_values("t", &["first"]).0 == 0
    });

    let mut writer = nodes[leader as usize - 1].client();
    let mut consumer = nodes[leader as usize % 3].client();
    for _ in 0..3 {
        let (_, offset) = writer.produce_values("t", &["v"]);
        let found = consumer.call::<Fetch, _>(VERSION, &fetch("t", 0, offset, 1 << 20, 5_000), summary);
        assert_eq!(found, Some((ErrorCode::None, 0, batch(&["v"]).len())));
    }
}
