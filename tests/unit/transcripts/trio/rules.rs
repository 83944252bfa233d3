//! Replication rules as clients see them, through error codes. `src/replica/tests` tests the state machines.

use super::world::Hold;
use super::*;
use kq::api::delete_records::*;
use kq::api::list_offsets::*;
use kq::api::offset_for_leader_epoch::*;
use kq_base::event::Tombstones;
use kq_step::{Input, ScrubEvent};

impl World {
    /// The latest offset, requested with a current leader epoch. -1 skips the epoch check.
    fn latest(&mut self, at: NodeId, topic: &str, epoch: Epoch) -> Result<Offset, ErrorCode> {
        self.offset(at, topic, epoch, -1)
    }

    fn offset(&mut self, at: NodeId, topic: &str, epoch: Epoch, timestamp: i64) -> Result<Offset, ErrorCode> {
        let conn = self.connect(at);
        let partition =
            ListOffsetsPartition { partition_index: 0, current_leader_epoch: epoch, timestamp, ..Default::default() };
        let topics = vec![ListOffsetsTopic { name: topic.to_owned().into(), partitions: vec![partition] }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        self.ask(conn, 7, &request, |body| {
            let response = ListOffsetsResponse::read(body, 7).expect("a response");
            let part = &response.topics[0].partitions[0];
            match ErrorCode::from_code(part.error_code) {
                ErrorCode::None => Ok(part.offset),
                code => Err(code),
            }
        })
    }

    /// Error codes of Fetch and OffsetForLeaderEpoch for a given current leader epoch.
    fn codes(&mut self, at: NodeId, topic: &str, epoch: Epoch) -> [ErrorCode; 2] {
        let conn = self.connect(at);
        let partition =
            FetchPartition { current_leader_epoch: epoch, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics =
            vec![FetchTopic { topic: topic.to_owned().into(), partitions: vec![partition], ..Default::default() }];
        let request = FetchRequest { replica_id: -1, max_bytes: 1 << 20, topics, ..Default::default() };
        let fetched = self.ask(conn, 12, &request, |body| {
            FetchResponse::read(body, 12).expect("a response").responses[0].partitions[0].error_code
        });
        let partition = OffsetForLeaderPartition { partition: 0, current_leader_epoch: epoch, leader_epoch: 0 };
        let topics = vec![OffsetForLeaderTopic { topic: topic.to_owned().into(), partitions: vec![partition] }];
        let request = OffsetForLeaderEpochRequest { topics, ..Default::default() };
        let ended = self.ask(conn, 4, &request, |body| {
            OffsetForLeaderEpochResponse::read(body, 4).expect("a response").topics[0].partitions[0].error_code
        });
        [fetched, ended].map(ErrorCode::from_code)
    }

    /// Error code of a Fetch at this offset without a leader epoch.
    fn fetch_error(&mut self, at: NodeId, topic: &str, fetch_offset: Offset) -> ErrorCode {
        let conn = self.connect(at);
        let partition = FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics =
            vec![FetchTopic { topic: topic.to_owned().into(), partitions: vec![partition], ..Default::default() }];
        let request = FetchRequest { replica_id: -1, max_bytes: 1 << 20, topics, ..Default::default() };
        self.ask(conn, 12, &request, |body| {
            let response = FetchResponse::read(body, 12).expect("a response");
            ErrorCode::from_code(response.responses[0].partitions[0].error_code)
        })
    }

    /// Leader and follower of a new topic with two replicas.
    fn pair(&mut self) -> (NodeId, NodeId) {
        assert_eq!(self.create(1, "t", 1, 2), ErrorCode::None);
        let (leader, _) = self.await_leader(1, "t", 2);
        let (_, _, members) = self.partition(1, "t");
        (leader, members.into_iter().find(|id| *id != leader).expect("another node"))
    }

    pub(super) fn restart(&mut self, id: NodeId) {
        self.start(id);
        assert!(self.run(30_000, |world| world.is_ready(id)), "{:#?}", self.log_lines);
    }
}

/// A request with one batch for `t`.
fn produce_request(builder: Builder) -> ProduceRequest<'static> {
    let data = PartitionProduceData { index: 0, records: Some(Records::Bytes(builder.finish().into())) };
    let topic = TopicProduceData { name: "t".into(), partition_data: vec![data], ..Default::default() };
    ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: vec![topic], ..Default::default() }
}

fn outcome(body: &[u8]) -> ErrorCode {
    let response = ProduceResponse::read(body, 9).expect("a response");
    ErrorCode::from_code(response.responses[0].partition_responses[0].error_code)
}

#[test]
fn rule_2_writes_below_min_isr_are_refused_and_not_visible() {
    let mut world = cluster();
    let (leader, follower) = world.pair();
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));
    // This batch is in flight when the follower dies.
    world.kill(follower);
    let conn = world.connect(leader);
    let mut builder = Builder::new(Codec::None, None);
    builder.push(world.now, None, Some(b"b"), &[]);
    world.send(conn, 9, &produce_request(builder));
    world.await_leader(leader, "t", 1);
    assert_eq!(world.produce(leader, "t", "c"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(world.reply(conn, ProduceRequest::KEY, true, outcome), ErrorCode::NotEnoughReplicasAfterAppend);
    assert_eq!(world.consume(leader, "t"), ["a"]);
    world.restart(follower);
    world.await_leader(leader, "t", 2);
    assert_eq!(world.produce(leader, "t", "d"), Ok(2));
    assert_eq!(world.consume(leader, "t"), ["a", "b", "d"]);
}

#[test]
fn rule_5_a_leader_rejects_other_leader_epochs() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (first, _) = world.await_leader(1, "t", 3);
    world.kill(first);
    let left = IDS.into_iter().find(|id| *id != first).expect("another node");
    let (leader, epoch) = world.await_leader(left, "t", 2);
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));
    assert_eq!((world.latest(leader, "t", epoch), world.codes(leader, "t", epoch)), (Ok(1), [ErrorCode::None; 2]));
    for (request_epoch, code) in [(epoch - 1, ErrorCode::FencedLeaderEpoch), (epoch + 1, ErrorCode::UnknownLeaderEpoch)]
    {
        assert_eq!(world.latest(leader, "t", request_epoch), Err(code));
        assert_eq!(world.codes(leader, "t", request_epoch), [code; 2]);
    }
}

#[test]
fn rule_9_the_latest_offset_does_not_go_back() {
    // Both replicas crash before the high watermark is checkpointed, so the next leader starts without it.
    let mut world = cluster();
    let (leader, follower) = world.pair();
    (0..3).for_each(|n| assert_eq!(world.produce(leader, "t", "a"), Ok(n)));
    assert_eq!(world.latest(leader, "t", -1), Ok(3));
    [leader, follower].into_iter().for_each(|id| world.kill(id));
    world.restart(follower);
    world.restart(leader);
    let (next, _) = world.await_leader(follower, "t", 2);
    assert_eq!(world.latest(next, "t", -1), Ok(3));
}

#[test]
fn a_possibly_stale_leader_does_not_make_consumers_reset_their_offsets() {
    // The consumer has read further on a newer leader and then fetches from the old one again.
    let mut world = super::cluster_with(super::LONG_SESSIONS);
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));
    assert_eq!(world.fetch_error(leader, "t", 5), ErrorCode::OffsetOutOfRange, "no other replica can have this offset");
    IDS.into_iter().filter(|id| *id != leader).for_each(|id| world.kill(id));
    world.run(20_000, |_| false);
    assert_eq!(world.fetch_error(leader, "t", 5), ErrorCode::OffsetNotAvailable);
}

#[test]
fn delete_records_waits_for_every_replica_that_may_lead() {
    let mut world = cluster();
    let (leader, follower) = world.pair();
    (0..3).for_each(|n| assert_eq!(world.produce(leader, "t", "a"), Ok(n)));
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 2 }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 30_000 };
    let conn = world.connect(leader);
    let told = world.ask(conn, 2, &request, |body| {
        let response = DeleteRecordsResponse::read(body, 2).expect("a response");
        let part = &response.topics[0].partitions[0];
        (ErrorCode::from_code(part.error_code), part.low_watermark)
    });
    assert_eq!(told, (ErrorCode::None, 2));
    // The leader crashes immediately. The next leader must not serve the deleted records.
    world.kill(leader);
    let (next, _) = world.await_leader(follower, "t", 1);
    assert_eq!(next, follower);
    assert_eq!(world.offset(next, "t", -1, -2), Ok(2));
}

#[test]
fn a_transactional_batch_needs_a_transactional_id() {
    let mut world = cluster();
    let (leader, _) = world.pair();
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(world.producer_id(1), 0, 0);
    builder.set_transactional();
    builder.push(world.now, None, Some(b"a"), &[]);
    let conn = world.connect(leader);
    assert_eq!(world.ask(conn, 9, &produce_request(builder), outcome), ErrorCode::TransactionalIdAuthorizationFailed);
}

/// Otherwise a replica that is offline for longer than `delete.retention.ms` would miss the tombstones and keep the
/// deleted values.
#[test]
fn rule_23_tombstones_stay_while_a_replica_is_behind() {
    let mut world = cluster();
    let (leader, follower) = world.pair();
    world.kill(follower);
    world.run(60_000, |_| false);
    assert_eq!(world.disk(leader).tombstones, Some(Tombstones::Stay));
    world.restart(follower);
    world.run(300_000, |_| false);
    assert_eq!(world.disk(leader).tombstones, Some(Tombstones::Expire));
}

#[test]
fn a_follower_fetches_other_partitions_while_it_persists_one() {
    let mut world = cluster();
    for topic in ["a", "b"] {
        world.create_on(topic, &[1, 2], &[]);
        world.await_leader(1, topic, 2);
        assert_eq!(world.produce(1, topic, "first"), Ok(0));
    }
    world.hold(world::Hold::Appends(2));
    let conns = [("a", "waits for the disk"), ("b", "is fetched meanwhile")].map(|(topic, value)| {
        let conn = world.connect(1);
        let request = world.produce_request((-1, -1), topic, value);
        world.send(conn, 9, &request);
        assert!(!world.run(5, |world| world.has_reply(conn)), "the follower has not persisted it");
        assert!(world.disk(2).has_value(value), "{value}");
        conn
    });
    world.release();
    assert!(world.run(5, |world| conns.iter().all(|conn| world.has_reply(*conn))));
}

#[test]
fn a_follower_that_reopens_its_log_still_reports_its_sync() {
    const GENERATION_MAX: u32 = 9;
    let world = &mut cluster();
    assert_eq!(world.create(1, "events", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "events", 3);
    assert_eq!(world.produce(leader, "events", "first"), Ok(0));
    let followers: Vec<NodeId> = (1..=3).filter(|id| *id != leader).collect();

    followers.iter().for_each(|id| world.hold(Hold::Syncs(*id)));
    let conn = world.connect(leader);
    let request = world.produce_request((-1, -1), "events", "second");
    world.send(conn, 9, &request);
    assert!(!world.run(100, |world| world.has_reply(conn)));

    // Only the event with the log's generation has an effect.
    for id in followers {
        let log = world.disk(id).logs["events-0"];
        for generation in (1..=GENERATION_MAX).rev() {
            world.step(id, Input::Scrub(Box::new(ScrubEvent::StateOutdated { log, generation })));
        }
    }
    world.release();
    assert!(world.run(1_000, |world| world.has_reply(conn)));
    assert_eq!(world.consume(leader, "events"), ["first", "second"]);
}
