//! Tests of share groups on one shard, with the share coordinator's answers given by each test.

use super::*;
use crate::command::{Commit, Identity, Join};
use crate::{
    GroupCommand, GroupOutcome, GroupRecord, GroupReply, NO_OVERRIDES, Shard, Topics, TypedCommand, consumer,
    replay_batches,
};
use kq_base::record::{Builder, Codec};
use kq_base::types::Uuid;
use kq_config::BrokerSettings;
use std::collections::BTreeSet;

/// The id of `t`, the only topic.
const T: TopicId = Uuid([1; 16]);
const SETTINGS: Settings = Settings {
    max_size: 3,
    session_timeout_ms: 45_000,
    heartbeat_interval_ms: 5_000,
    assignment_interval_ms: 1_000,
    initialize_retry_interval_ms: 30_000,
};

/// The partition count of `t`, or 0 if it does not exist.
struct OneTopic(i32);

impl Topics for OneTopic {
    fn id_of(&self, name: &str) -> Option<TopicId> {
        self.partitions_of(name).map(|_| T)
    }
    fn name_of(&self, id: TopicId) -> Option<&str> {
        (id == T && self.0 > 0).then_some("t")
    }
    fn partitions_of(&self, name: &str) -> Option<i32> {
        (name == "t" && self.0 > 0).then_some(self.0)
    }
    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(self.name_of(T).into_iter())
    }
    fn version(&self) -> u64 {
        self.0 as u64
    }
}

/// A shard with the group `g`, and its log.
struct Coordinator {
    shard: Shard,
    broker: BrokerSettings,
    topic: OneTopic,
    now: Millis,
    log: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Coordinator {
    fn new(partitions: i32) -> Coordinator {
        let shard = Shard::default();
        let broker = BrokerSettings::default();
        Coordinator { shard, broker, topic: OneTopic(partitions), now: 1_000_000, log: Vec::new() }
    }

    /// A group whose member `a` has both partitions of `t`, in epoch 2.
    fn stable() -> Coordinator {
        let mut c = Coordinator::new(2);
        let initialization = c.heartbeat("a", 0).unwrap().initialization.unwrap();
        c.answer(&initialization, ErrorCode::None).unwrap();
        assert_eq!(c.assignment("a", 1), (2, Some(vec![0, 1])));
        c
    }

    /// Appends the records of an operation to the log, and returns its reply.
    fn run(&mut self, operation: impl FnOnce(&mut Shard, &Cx<'_>) -> GroupOutcome) -> Option<GroupReply> {
        let cx = Cx {
            now: self.now,
            written_at: self.now,
            settings: &self.broker.groups,
            own: NO_OVERRIDES,
            topics: &self.topic,
            fresh: Uuid([7; 16]),
            record_bytes_max: 1_000,
        };
        let mut outcome = operation(&mut self.shard, &cx);
        self.log.extend(outcome.records.iter().map(GroupRecord::encode));
        outcome.replies.pop().map(|(_, reply)| reply)
    }

    fn execute(&mut self, command: Command) -> Result<Reply, ErrorCode> {
        let reply = self.run(|shard, cx| shard.execute(cx, 1, "g", GroupCommand::Share(command)));
        let result = Command::result(Ok(reply.expect("a reply")));
        result.map_err(|error| error.code)
    }

    fn describe(&mut self) -> Description {
        let Ok(Reply::Described(description)) = self.execute(Command::Describe) else { panic!("no description") };
        description
    }

    fn partitions(&mut self, command: Command) -> Result<Partitions, ErrorCode> {
        let Reply::Partitions(partitions) = self.execute(command)? else { panic!("no partitions") };
        Ok(partitions)
    }

    fn send(&mut self, request: &Heartbeat) -> Result<HeartbeatReply, ErrorCode> {
        check_heartbeat("g", request).map_err(|error| error.code)?;
        let command = Command::Heartbeat(Box::new(request.clone()), SETTINGS);
        let Reply::Heartbeat(reply) = self.execute(command)? else { panic!("no heartbeat reply") };
        Ok(reply)
    }

    fn heartbeat(&mut self, member: &str, member_epoch: Epoch) -> Result<HeartbeatReply, ErrorCode> {
        let topic_names = (member_epoch == 0).then(|| BTreeSet::from(["t".to_owned()]));
        self.send(&Heartbeat { member_id: member.to_owned(), member_epoch, topic_names, ..Heartbeat::default() })
    }

    /// The epoch and partitions that a heartbeat returns.
    fn assignment(&mut self, member: &str, epoch: Epoch) -> (Epoch, Option<Vec<Partition>>) {
        let reply = self.heartbeat(member, epoch).unwrap();
        (reply.member_epoch, reply.assignment.map(|topics| topics.into_values().flatten().collect()))
    }

    fn answer(&mut self, initialization: &Initialization, code: ErrorCode) -> Result<(), ErrorCode> {
        let results: Vec<_> = initialization.start_offsets.keys().map(|key| (*key, code)).collect();
        self.execute(Command::EndInitialization(initialization.state_epoch, results)).map(drop)
    }

    fn alter(&mut self) -> Result<Initialization, ErrorCode> {
        let command = Command::AlterOffsets(BTreeMap::from([((T, 0), 40)]));
        let Reply::Initialize(initialization) = self.execute(command)? else { panic!("no initialization") };
        Ok(initialization)
    }

    fn submit(&mut self, command: GroupCommand) -> GroupReply {
        self.run(|shard, cx| shard.execute(cx, 1, "g", command)).expect("a reply")
    }

    fn refusal(&mut self, command: GroupCommand) -> Option<ErrorCode> {
        if let GroupReply::Refused(refusal) = self.submit(command) { Some(refusal.code) } else { None }
    }

    fn advance(&mut self, ms: Millis) {
        self.now += ms;
        self.run(|shard, cx| shard.run_alarms(cx));
    }

    fn states(&self) -> Vec<&'static str> {
        self.shard.list().map(|group| group.state).collect()
    }

    /// Reloads the shard from the compacted log.
    fn restart(&mut self) {
        let mut builder = Builder::new(Codec::default(), None);
        for (index, (key, value)) in self.log.iter().enumerate() {
            if self.log[index + 1..].iter().all(|(later, _)| later != key) {
                builder.push(self.now, Some(key.as_slice()), value.as_deref(), &[]);
            }
        }
        self.shard = Shard::default();
        assert_eq!(replay_batches(&mut self.shard, &builder.finish()).unwrap().skipped, 0);
        self.shard.begin_share_sessions(self.now, &|_| SETTINGS.session_timeout_ms);
    }
}

#[test]
fn only_initialized_partitions_are_assigned() {
    let mut c = Coordinator::new(2);
    let reply = c.heartbeat("a", 0).unwrap();
    assert_eq!((reply.member_epoch, reply.assignment, reply.heartbeat_interval_ms), (1, Some(Partitions::new()), 100));
    let initialization = reply.initialization.unwrap();
    assert_eq!(initialization.state_epoch, 2);
    assert_eq!(initialization.start_offsets, BTreeMap::from([((T, 0), -1), ((T, 1), -1)]));
    let reply = c.heartbeat("a", 1).unwrap();
    assert!(reply.assignment.is_none() && reply.initialization.is_none());

    c.answer(&initialization, ErrorCode::None).unwrap();
    assert_eq!(c.assignment("a", 1), (2, Some(vec![0, 1])));
    assert_eq!(c.heartbeat("a", 2).unwrap().heartbeat_interval_ms, 5_000);
}

#[test]
fn added_partitions_are_initialized_and_deleted_topics_forgotten() {
    let mut c = Coordinator::stable();
    c.topic = OneTopic(3);
    let initialization = c.heartbeat("a", 2).unwrap().initialization.unwrap();
    assert_eq!(initialization.start_offsets, BTreeMap::from([((T, 2), 0)]));
    c.answer(&initialization, ErrorCode::None).unwrap();
    c.advance(400);
    assert_eq!(c.heartbeat("a", 2).unwrap().heartbeat_interval_ms, 600, "the rest of the assignment interval");
    c.advance(600);
    assert_eq!(c.assignment("a", 2), (3, Some(vec![0, 1, 2])));

    c.topic = OneTopic(0);
    c.run(|shard, _| shard.remove_topic("t", T));
    assert_eq!(c.assignment("a", 3), (3, Some(vec![])));
    assert_eq!(c.partitions(Command::ListPartitions), Ok(Partitions::new()));
}

#[test]
fn only_partitions_that_are_added_to_a_known_topic_start_at_0_also_after_a_crash() {
    let join = |c: &mut Coordinator| c.heartbeat("a", 0).unwrap().initialization.unwrap();
    let offsets = |initialization: Initialization| initialization.start_offsets.into_values().collect::<Vec<_>>();
    let mut c = Coordinator::new(2);
    let first = join(&mut c);
    c.execute(Command::EndInitialization(first.state_epoch, vec![((T, 0), ErrorCode::None)])).unwrap();
    c.topic = OneTopic(3);
    for _ in 0..2 {
        c.restart();
        assert_eq!(offsets(join(&mut c)), [-1, 0], "partitions 1 and 2");
    }

    // A topic that is created again is new to the group.
    c.topic = OneTopic(0);
    c.run(|shard, _| shard.remove_topic("t", T));
    c.topic = OneTopic(4);
    assert_eq!(offsets(join(&mut c)), [-1; 4]);
}

#[test]
fn initialization_is_repeated_after_a_crash_a_failure_or_a_timeout() {
    let mut c = Coordinator::new(1);
    let before_crash = c.heartbeat("a", 0).unwrap().initialization.unwrap();
    c.restart();
    assert_eq!(c.answer(&before_crash, ErrorCode::None), Err(ErrorCode::CoordinatorLoadInProgress));

    let failed = c.heartbeat("a", 1).unwrap().initialization.unwrap();
    c.answer(&failed, ErrorCode::FencedStateEpoch).unwrap();
    assert!(c.heartbeat("a", 2).unwrap().initialization.is_none());
    c.advance(1_000);
    let unanswered = c.heartbeat("a", 2).unwrap().initialization.unwrap();
    assert_eq!((failed.state_epoch, unanswered.state_epoch), (2, 4));

    c.advance(30_000);
    let latest = c.heartbeat("b", 0).unwrap().initialization.unwrap();
    assert!(c.answer(&unanswered, ErrorCode::None).is_err(), "the later call could still reset the state");
    c.answer(&latest, ErrorCode::None).unwrap();
    c.advance(1_000);
    assert_eq!(c.assignment("a", 4), (6, Some(vec![0])));
}

#[test]
fn a_new_epoch_alone_does_not_resend_the_assignment() {
    let mut c = Coordinator::stable();
    c.advance(1_000);
    let topic_names = Some(BTreeSet::from(["missing".to_owned()]));
    c.send(&Heartbeat { member_id: "b".to_owned(), topic_names, ..Heartbeat::default() }).unwrap();
    assert_eq!(c.assignment("a", 2), (3, None));
}

#[test]
fn heartbeats_are_validated_and_fenced() {
    let mut c = Coordinator::new(2);
    assert_eq!(c.heartbeat("a", 1).err(), Some(ErrorCode::GroupIdNotFound));
    for (member, epoch) in [("", 0), (" ", 0), ("a".repeat(37).as_str(), 0), ("a", -2)] {
        assert_eq!(c.heartbeat(member, epoch).err(), Some(ErrorCode::InvalidRequest));
    }
    for topic_names in [None, Some(BTreeSet::new()), Some(BTreeSet::from(["t".repeat(1_000)]))] {
        let request = Heartbeat { member_id: "a".to_owned(), topic_names, ..Heartbeat::default() };
        assert_eq!(c.send(&request).err(), Some(ErrorCode::InvalidRequest));
    }
    assert!(c.log.is_empty() && c.states().is_empty());

    let mut c = Coordinator::stable();
    assert_eq!(c.assignment("a", 2), (2, None));
    assert_eq!(c.assignment("a", 1), (2, Some(vec![0, 1])), "the last response may have been lost");
    assert_eq!(c.heartbeat("a", 3).err(), Some(ErrorCode::FencedMemberEpoch));
    assert_eq!(c.heartbeat("b", 2).err(), Some(ErrorCode::UnknownMemberId));
    c.advance(1_000);
    assert_eq!(c.assignment("b", 0), (3, Some(vec![1])));
    assert_eq!(c.assignment("a", 2), (3, Some(vec![0])));
    assert_eq!(c.heartbeat("a", 1).err(), Some(ErrorCode::FencedMemberEpoch));
    c.heartbeat("c", 0).unwrap();
    assert_eq!(c.heartbeat("d", 0).err(), Some(ErrorCode::GroupMaxSizeReached));
    assert_eq!(c.assignment("a", -1), (-1, None));
}

#[test]
fn members_survive_a_restart_and_time_out_but_the_group_does_not_expire() {
    let mut c = Coordinator::stable();
    let before = c.describe();
    c.advance(40_000);
    c.restart();
    assert_eq!(c.describe(), before);
    c.advance(44_999);
    assert_eq!(c.assignment("a", 2), (2, None));
    c.advance(44_999);
    assert_eq!(c.states(), ["Stable"]);
    c.advance(1);
    let rebalance = c.shard.take_rebalances().pop().unwrap();
    assert_eq!((rebalance.protocol, rebalance.generation, rebalance.cause.reason), ("share", 3, "a member timed out"));

    c.advance(365 * 86_400_000);
    c.run(|shard, cx| shard.remove_expired(cx));
    c.restart();
    assert_eq!(c.states(), ["Empty"]);
}

#[test]
fn group_types_have_one_namespace() {
    let commit = || {
        GroupCommand::Commit(Commit { who: Identity { generation: -1, ..Default::default() }, ..Default::default() })
    };
    let join = consumer::Heartbeat {
        member_id: "m".to_owned(),
        rebalance_timeout_ms: 1,
        topic_names: Some(BTreeSet::from(["t".to_owned()])),
        owned: Some(Partitions::new()),
        ..Default::default()
    };
    let consume = GroupCommand::Consume(Box::new(join), 1);
    let mut c = Coordinator::stable();
    let offset_delete = GroupCommand::DeleteOffsets(Vec::new());
    for command in [commit(), consume.clone(), offset_delete, GroupCommand::Describe, GroupCommand::DescribeConsumer] {
        assert_eq!(c.refusal(command), Some(ErrorCode::GroupIdNotFound));
    }
    for command in [GroupCommand::Heartbeat(Identity::default()), GroupCommand::Leave(Vec::new())] {
        assert_eq!(c.refusal(command), Some(ErrorCode::UnknownMemberId));
    }
    assert_eq!(
        c.submit(GroupCommand::Join(Join::default())),
        GroupReply::join_refused(ErrorCode::InconsistentGroupProtocol, "")
    );
    assert_eq!(c.shard.list().map(|group| group.kind).collect::<Vec<_>>(), ["share"]);

    let mut c = Coordinator::new(2);
    assert_eq!(c.refusal(consume), None);
    assert_eq!(c.heartbeat("a", 0).err(), Some(ErrorCode::GroupIdNotFound));
    assert_eq!(c.alter().err(), Some(ErrorCode::GroupIdNotFound));
}

#[test]
fn altering_offsets_needs_an_empty_group_and_raises_the_state_epoch() {
    let mut c = Coordinator::new(2);
    let first = c.alter().unwrap();
    c.answer(&first, ErrorCode::None).unwrap();
    assert_eq!(c.states(), ["Empty"]);
    let second = c.alter().unwrap();
    assert_eq!((first.state_epoch, second.state_epoch, second.start_offsets[&(T, 0)]), (2, 3, 40));

    // The partition keeps its start offset although the second change has failed.
    c.answer(&second, ErrorCode::CoordinatorNotAvailable).unwrap();
    c.advance(1_000);
    let initialization = c.heartbeat("a", 0).unwrap().initialization.unwrap();
    assert_eq!(initialization.start_offsets, BTreeMap::from([((T, 1), -1)]));
    assert_eq!(c.alter().err(), Some(ErrorCode::NonEmptyGroup));
}

#[test]
fn a_group_is_deleted_only_after_its_state() {
    let mut c = Coordinator::stable();
    let begin = |c: &mut Coordinator| c.partitions(Command::BeginDeletion(None));
    let end = |c: &mut Coordinator, deleted: BTreeSet<TopicId>| c.execute(Command::EndDeletion(deleted));
    assert_eq!(begin(&mut c), Err(ErrorCode::NonEmptyGroup));
    assert_eq!(c.refusal(GroupCommand::Delete), Some(ErrorCode::NonEmptyGroup));
    c.heartbeat("a", -1).unwrap();
    let all = Partitions::from([(T, BTreeSet::from([0, 1]))]);
    assert_eq!(begin(&mut c), Ok(all.clone()));

    // Nothing may create state that a call in flight would delete, even on the next coordinator.
    c.restart();
    assert!(c.heartbeat("a", 0).unwrap().initialization.is_none());
    c.heartbeat("a", -1).unwrap();
    assert_eq!(c.alter().err(), Some(ErrorCode::CoordinatorLoadInProgress));

    end(&mut c, BTreeSet::new()).unwrap();
    assert_eq!(c.refusal(GroupCommand::Delete), Some(ErrorCode::CoordinatorLoadInProgress));
    assert_eq!(begin(&mut c), Ok(all));
    end(&mut c, BTreeSet::from([T])).unwrap();
    assert_eq!(c.submit(GroupCommand::Delete), GroupReply::Done);
    let compacted: BTreeMap<_, _> = c.log.iter().cloned().collect();
    assert!(compacted.values().all(Option::is_none));
    c.restart();
    assert!(c.states().is_empty());
}

#[test]
fn an_alarm_returns_its_share_records_in_its_own_outcome() {
    let mut c = Coordinator::stable();
    c.log.clear();
    c.advance(SETTINGS.session_timeout_ms);
    let types: Vec<_> = c.log.iter().map(|(key, value)| (key[1], value.is_some())).collect();
    assert_eq!(types, [(14, false), (13, false), (10, false), (11, true)], "the member's tombstones and a new epoch");
}

#[test]
fn records_have_kafkas_format() {
    let c = Coordinator::stable();
    assert_eq!(c.log.iter().map(|(key, _)| key[1]).collect::<BTreeSet<u8>>(), (10..=15).collect::<BTreeSet<u8>>());
    for (key, value) in &c.log {
        let (group, record) = Record::decode(key, value.as_deref()).unwrap().unwrap();
        assert_eq!(record.encode(&group), (key.clone(), value.clone()));
    }
    let (key, value) = Record::Epoch(Some((2, 9))).encode("g");
    assert_eq!(key, [0, 11, 0, 1, b'g']);
    assert_eq!(value.unwrap(), [0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 9, 0]);
}
