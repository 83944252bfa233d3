//! `read_committed` in Fetch and ListOffsets.

use super::consumer::{FETCH_VERSION, Fetched, decode, ends, fetch, fetch_request};
use super::producer::Producer;
use super::{PROTOCOLS, Roles, World, one_node, three_nodes};
use crate::trio::world::Hold;
use kq::api::fetch::{FetchRequest, FetchResponse};
use kq::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic};
use kq_base::types::Offset;
use kq_base::wire::Message;
use kq_step::Channel;
use kq_txn::Protocol;

const LATEST: i64 = -1;
const MAX_TIMESTAMP: i64 = -3;

fn list_offset(world: &mut World, isolation_level: i8, timestamp: i64) -> Offset {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "a".into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, isolation_level, topics, ..Default::default() };
    let conn = world.connect(1);
    world.ask(conn, 7, &request, |body| {
        let response = ListOffsetsResponse::read(body, 7).expect("a response");
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        response.topics[0].partitions[0].offset
    })
}

#[test]
fn every_replica_holds_the_last_stable_offset_until_the_marker_is_replicated() {
    for protocol in PROTOCOLS {
        let (mut world, Roles { a, b, .. }) = three_nodes();
        let mut producer = Producer::new(&mut world, "x", protocol);
        producer.write_first(&mut world, (a, "a"), "aborted");
        assert_eq!(world.produce(a, "a", "plain"), Ok(1));
        world.settle();
        world.hold(Hold::RequestsTo(a, Channel::Fetch));
        producer.abort(&mut world);
        assert_eq!([a, b].map(|node| ends(&mut world, (node, "a"))), [(0, 2); 2]);
        world.release();
        world.settle();
        let aborted = vec![(producer.id, 0)];
        let values = vec!["plain".to_owned()];
        let expected = Fetched { last_stable_offset: 3, high_watermark: 3, aborted, values };
        for node in [a, b] {
            assert_eq!(fetch(&mut world, (node, "a"), 0), expected);
        }
        world.kill(a);
        let (leader, _) = world.await_leader(b, "a", 2);
        assert_eq!(fetch(&mut world, (leader, "a"), 0), expected);
    }
}

#[test]
fn a_waiting_session_wakes_when_the_last_stable_offset_moves() {
    let mut world = one_node("");
    let mut producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (1, "a"), "first");
    let conn = world.connect(1);
    let request = FetchRequest { session_epoch: 0, ..fetch_request("a", 0) };
    let session_id = world.ask(conn, FETCH_VERSION, &request, |body| {
        FetchResponse::read(body, FETCH_VERSION).expect("a response").session_id
    });
    let request =
        FetchRequest { session_id, session_epoch: 1, min_bytes: 1, max_wait_ms: 30_000, topics: Vec::new(), ..request };
    let sent_at = world.now;
    world.send(conn, FETCH_VERSION, &request);
    // The high watermark moves, but there is still nothing to read.
    assert_eq!(world.produce(1, "a", "second"), Ok(1));
    producer.commit(&mut world);
    let fetched = world.reply(conn, FetchRequest::KEY, true, decode).expect("no error");
    assert_eq!(fetched.values, ["first", "second"]);
    assert_eq!(fetched.last_stable_offset, 3);
    assert!(world.now - sent_at < 30_000, "the fetch timed out");
}

#[test]
fn list_offsets_stops_at_the_last_stable_offset() {
    let mut world = one_node("");
    assert_eq!(world.produce(1, "a", "plain"), Ok(0));
    world.settle();
    let lookups = [LATEST, world.now, MAX_TIMESTAMP];
    let mut producer = Producer::new(&mut world, "x", Protocol::V2);
    producer.write_first(&mut world, (1, "a"), "open");
    assert_eq!(lookups.map(|timestamp| list_offset(&mut world, 0, timestamp)), [2, 1, 1]);
    assert_eq!(lookups.map(|timestamp| list_offset(&mut world, 1, timestamp)), [1, -1, 0]);
    producer.commit(&mut world);
    assert_eq!([lookups[0], lookups[1]].map(|timestamp| list_offset(&mut world, 1, timestamp)), [3, 1]);
}

#[test]
fn a_fetch_from_the_middle_lists_overlapping_aborts_of_other_segments() {
    let mut world = one_node("");
    world.create_on("rolling", &[1], &[("segment.ms", "500")]);
    let partition = (1, "rolling");
    let [mut outer, mut inner] = ["outer", "inner"].map(|name| Producer::new(&mut world, name, Protocol::V2));
    assert_eq!(outer.write_first(&mut world, partition, "outer"), 0);
    assert_eq!(inner.write_first(&mut world, partition, "inner"), 1);
    world.settle();
    assert_eq!(outer.produce(&mut world, partition, 1, "outer"), Ok(2));
    assert_eq!(world.produce(1, "rolling", "plain"), Ok(3));
    world.settle();
    inner.abort(&mut world);
    outer.abort(&mut world);
    let check = |world: &mut World| {
        let fetched = fetch(world, partition, 2);
        assert_eq!(fetched.aborted, [(outer.id, 0), (inner.id, 1)]);
        assert_eq!(fetched.values, ["plain"]);
        assert_eq!(fetch(world, partition, 5).aborted, [(outer.id, 0)]);
        assert!(fetch(world, partition, 6).aborted.is_empty());
    };
    check(&mut world);
    world.power_cycle(&[1]);
    check(&mut world);
}
