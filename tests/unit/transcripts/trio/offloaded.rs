//! Work that other threads do for the core: batches that are checked ahead, and appends that complete late.

use super::world::{Hold, call};
use super::*;
use kq::api::delete_records::{DeleteRecords, DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use kq::api::{Api, verify_fetch_response};
use kq_base::event::Peer;
use kq_base::record::HEADER_BYTES;
use kq_base::wire::Writer;
use kq_base::wire::header::encode_response;
use kq_step::{Channel, Effect, Input};

const VALUE: &[u8] = b"the value";

fn one_record(codec: Codec, timestamp: Millis) -> Vec<u8> {
    let mut builder = Builder::new(codec, None);
    builder.push(timestamp, None, Some(VALUE), &[]);
    builder.finish()
}

fn produce_request(acks: i16, batch: Vec<u8>) -> ProduceRequest<'static> {
    let data = PartitionProduceData { index: 0, records: Some(Records::Bytes(batch.into())) };
    let topic = TopicProduceData { name: "t".into(), partition_data: vec![data], ..Default::default() };
    ProduceRequest { acks, timeout_ms: 5_000, topic_data: vec![topic], ..Default::default() }
}

/// Sends a record, and runs until nothing more happens without time passing.
fn send_record(world: &mut World, conn: ConnId, acks: i16) {
    world.send(conn, 9, &produce_request(acks, one_record(Codec::None, world.now)));
    world.run(0, |_| false);
}

/// The base offset in the next Produce response, which is -1 after an error.
fn base_offset(world: &mut World, conn: ConnId) -> Offset {
    world.reply(conn, ProduceRequest::KEY, true, |body| {
        ProduceResponse::read(body, 9).expect("a response").responses[0].partition_responses[0].base_offset
    })
}

fn standalone() -> World {
    let mut world = World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)), "{:#?}", world.log_lines);
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    world
}

/// A cluster with the leader and a follower of a partition, whose followers wait for records.
fn replicated() -> (World, NodeId, NodeId) {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    world.run(1_000, |_| false);
    (world, leader, leader % 3 + 1)
}

fn has_append(effects: &[Effect<'_>]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Append { log, .. } if *log != META_LOG))
}

/// A response with one partition for each entry of `records`.
fn fetch_response(records: &[&[u8]]) -> Vec<u8> {
    let data =
        |bytes: &&[u8]| PartitionData { records: Some(Records::Bytes(bytes.to_vec().into())), ..Default::default() };
    let topic = FetchableTopicResponse { partitions: records.iter().map(data).collect(), ..Default::default() };
    let mut writer = Writer::new();
    encode_response(&mut writer, Fetch::KEY, 7, true);
    FetchResponse { responses: vec![topic], ..Default::default() }.write(&mut writer, Fetch::SERVED.1);
    writer.into_bytes()
}

#[test]
fn checking_batches_ahead_changes_no_effect() {
    let [plain, checked] = [false, true].map(|checks_ahead| {
        let (mut world, leader, _) = replicated();
        world.checks_ahead = checks_ahead;
        world.trace = Some(Vec::new());
        let conn = world.connect(leader);
        for codec in Codec::ALL {
            // The topic refuses the second timestamp.
            for timestamp in [world.now, world.now + 86_400_000] {
                world.send(conn, 9, &produce_request(-1, one_record(codec, timestamp)));
            }
        }
        for offset in 0..Codec::ALL.len() as Offset {
            assert_eq!([base_offset(&mut world, conn), base_offset(&mut world, conn)], [offset, -1]);
        }
        world.trace
    });
    assert_eq!(plain, checked);
}

#[test]
fn a_damaged_batch_is_never_verified() {
    let good = one_record(Codec::None, 5);
    let two = [&good[..], &good[..]].concat();
    let frame = fetch_response(&[&good, &[], &two, &two[..two.len() - 1]]);
    assert!(verify_fetch_response(&frame).is_some(), "a partial batch may end a partition's records");
    assert!((0..frame.len()).all(|end| verify_fetch_response(&frame[..end]).is_none()));
    // The format version, the checksum, and all that it covers.
    for at in 16..good.len() {
        let mut damaged = two.clone();
        damaged[good.len() + at] ^= 1;
        assert_eq!(verify_fetch_response(&fetch_response(&[&good, &damaged])), None, "byte {at}");
    }
    let sasl_handshake = b"\0\0\0\x07\0\0\0\0\0\x01\0\x05PLAIN";
    assert_eq!(verify_fetch_response(sasl_handshake), None);
}

#[test]
fn a_follower_skips_the_checksum_only_with_the_proof_for_that_response() {
    for (proof, is_appended) in [("its own", true), ("another's", false), ("none", false)] {
        let (mut world, leader, follower) = replicated();
        world.hold(Hold::RepliesFrom(leader, Channel::Fetch));
        let conn = world.connect(leader);
        send_record(&mut world, conn, 1);
        let mut bytes = world.take_held_reply(follower);
        let verified = match proof {
            "its own" => verify_fetch_response(&bytes),
            "another's" => verify_fetch_response(&fetch_response(&[])),
            _ => None,
        };
        let at = bytes.windows(VALUE.len()).position(|window| window == VALUE).expect("the record");
        bytes[at] ^= 1;
        let now = world.now;
        let mut effects = Vec::new();
        let node = world.node(follower);
        node.step(
            now,
            Input::PeerReply { node: leader, channel: Channel::Fetch, bytes: &bytes, verified },
            &mut effects,
        );
        assert_eq!(has_append(&effects), is_appended, "proof: {proof}");
    }
}

#[test]
fn the_records_of_a_summarized_request_are_not_read() {
    for codec in Codec::ALL {
        let mut world = standalone();
        let mut batch = one_record(codec, world.now);
        let summary =
            summarize(&world.frame(9, &produce_request(1, batch.clone())), &mut (1 << 20)).expect("a summary");
        batch[HEADER_BYTES..].fill(0xff);
        let bytes = world.frame(9, &produce_request(1, batch));
        let peer = Peer { listener: 0, host: "h".to_owned() };
        let frame =
            Input::Frame { conn: world.connect(1), slot: 0, peer: &peer, bytes: &bytes, summary: Some(summary) };
        let now = world.now;
        let mut effects = Vec::new();
        world.node(1).step(now, frame, &mut effects);
        assert!(has_append(&effects), "{codec}: {effects:?}");
    }
}

#[test]
fn pipelined_requests_wait_for_their_writes_without_being_deferred() {
    let mut world = standalone();
    let producer = world.connect(1);
    let consumer = world.connect(1);
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    world.send(consumer, 12, &FetchRequest { max_wait_ms: 10_000, min_bytes: 1, topics, ..Default::default() });
    world.hold(Hold::Appends(1));
    (0..3).for_each(|_| send_record(&mut world, producer, 1));
    assert_eq!(world.node(1).status().deferred_request_bytes(), 0);
    assert!(!world.run(200, |world| world.has_reply(producer) || world.has_reply(consumer)));
    world.release();
    assert!(world.run(0, |world| world.has_reply(producer) && world.has_reply(consumer)));
    assert_eq!([0; 3].map(|_| base_offset(&mut world, producer)), [0, 1, 2]);
}

#[test]
fn replication_continues_as_soon_as_a_late_append_completes() {
    // After the longer delay, a follower has sent its next fetch without the partition.
    for (is_leader_slow, delay_ms) in [(true, 0), (true, 200), (false, 0), (false, 200)] {
        let (mut world, leader, follower) = replicated();
        let conn = world.connect(leader);
        world.hold(Hold::Appends(if is_leader_slow { leader } else { follower }));
        (0..2).for_each(|_| send_record(&mut world, conn, -1));
        assert!(!world.run(delay_ms, |world| world.has_reply(conn)));
        world.release();
        let released_at = world.now;
        assert_eq!([base_offset(&mut world, conn), base_offset(&mut world, conn)], [0, 1]);
        assert_eq!(world.now, released_at, "slow leader: {is_leader_slow}, {delay_ms} ms");
    }
}

#[test]
fn deleting_records_during_an_append_saves_the_producer_state() {
    let mut world = standalone();
    let id = world.producer_id(1);
    assert_eq!(world.produce_as((id, 0), 1, "t", "a"), Ok(0));
    world.hold(Hold::Appends(1));
    let producer = world.connect(1);
    let admin = world.connect(1);
    send_record(&mut world, producer, 1);
    world.trace = Some(Vec::new());
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 1 }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    let response = call::<DeleteRecords>(&mut world, admin, 2, &DeleteRecordsRequest { topics, timeout_ms: 5_000 });
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    assert!(world.trace.iter().flatten().any(|effect| effect.contains("SaveProducers")));
}
