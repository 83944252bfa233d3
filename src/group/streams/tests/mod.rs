//! Tests of streams groups on one shard.

mod assignor;
mod invariants;
mod membership;
mod offsets;
mod topologies;

use super::task::Role;
use super::wire::{Subtopology, TopicInfo, Topology};
use super::{Command, Description, Heartbeat, HeartbeatReply, Reply, Tasks};
use crate::consumer::tests::TopicTable;
use crate::{
    Cx, GroupCommand, GroupOutcome, GroupRecord, GroupReply, NO_OVERRIDES, Shard, TypedCommand, replay_batches,
};
use kq_base::record::{Builder, Codec};
use kq_base::types::{Epoch, ErrorCode, Millis, Uuid};
use kq_config::BrokerSettings;
use kq_config::streams::StreamsSettings;
use std::collections::BTreeMap;

const REBALANCE_TIMEOUT_MS: i32 = 10_000;

/// A shard with the group `g`, and its log.
struct Coordinator {
    shard: Shard,
    broker: BrokerSettings,
    settings: StreamsSettings,
    topics: TopicTable,
    now: Millis,
    log: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Coordinator {
    /// Assignments are not delayed, and the topics `in` and `log` have two partitions.
    fn new() -> Coordinator {
        let broker = BrokerSettings::default();
        let mut settings = StreamsSettings::in_force(&broker, &BTreeMap::new());
        settings.initial_rebalance_delay_ms = 0;
        settings.assignment_interval_ms = 0;
        let shard = Shard::default();
        let topics = TopicTable::default();
        let mut c = Coordinator { shard, broker, settings, topics, now: 1_000_000, log: Vec::new() };
        c.put_topics(&[("in", 2), ("log", 2)]);
        c
    }

    /// `a` is in epoch 2 and must revoke task 1, for which `b` waits in epoch 3.
    fn revoking() -> Coordinator {
        let mut c = Coordinator::new();
        c.check(join("a"), 2, Some("A0 A1"));
        c.check(join("b"), 3, Some(""));
        c.check(heartbeat("a", 2, None), 2, Some("A0"));
        c
    }

    fn put_topics(&mut self, topics: &[(&str, i32)]) {
        for (name, partitions) in topics {
            self.topics.put(name, Uuid([1; 16]), *partitions);
        }
    }

    /// Appends the records of an operation to the log, and returns its reply.
    fn run(&mut self, operation: impl FnOnce(&mut Shard, &Cx<'_>) -> GroupOutcome) -> Option<GroupReply> {
        let cx = Cx {
            now: self.now,
            written_at: self.now,
            settings: &self.broker.groups,
            own: NO_OVERRIDES,
            topics: &self.topics,
            fresh: Uuid([7; 16]),
            record_bytes_max: 1 << 20,
        };
        let mut outcome = operation(&mut self.shard, &cx);
        self.shard.check_invariants();
        self.log.extend(outcome.records.iter().map(GroupRecord::encode));
        outcome.replies.pop().map(|(_, reply)| reply)
    }

    fn execute(&mut self, command: Command) -> Result<Reply, ErrorCode> {
        let records = self.log.len();
        let reply = self.run(|shard, cx| shard.execute(cx, 1, "g", GroupCommand::Streams(command)));
        let result = Command::result(Ok(reply.expect("a reply")));
        assert!(result.is_ok() || self.log.len() == records, "a refused command has written records");
        result.map_err(|refusal| refusal.code)
    }

    fn send(&mut self, request: Heartbeat) -> HeartbeatReply {
        match self.execute(Command::Heartbeat(Box::new(request), self.settings.clone())) {
            Ok(Reply::Heartbeat(reply)) => reply,
            other => panic!("{other:?}"),
        }
    }

    fn error(&mut self, request: Heartbeat) -> ErrorCode {
        self.execute(Command::Heartbeat(Box::new(request), self.settings.clone())).unwrap_err()
    }

    #[track_caller]
    fn check(&mut self, request: Heartbeat, epoch: Epoch, assigned: Option<&str>) {
        let reply = self.send(request);
        assert_eq!((reply.member_epoch, reply.tasks), (epoch, assigned.map(tasks)));
    }

    fn statuses(&mut self, request: Heartbeat) -> Vec<i8> {
        self.send(request).statuses.into_iter().map(|(code, _)| code as i8).collect()
    }

    fn describe(&mut self) -> Description {
        let Ok(Reply::Described(description)) = self.execute(Command::Describe) else { panic!("no description") };
        description
    }

    fn wait(&mut self, ms: Millis) {
        self.now += ms;
        self.run(|shard, cx| shard.run_alarms(cx));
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
        let timeout_ms = self.settings.session_timeout_ms;
        self.shard.begin_streams_sessions(self.now, &|_| timeout_ms);
        self.shard.check_invariants();
    }
}

/// Parses tasks of subtopology 0: `A0 S1` is the active task 0 and the standby task 1.
fn tasks(text: &str) -> Tasks {
    let role = |word: &str| if word.starts_with('A') { Role::Active } else { Role::Standby };
    text.split_whitespace().map(|word| (role(word), ("0".into(), word[1..].parse().unwrap()))).collect()
}

fn topic(name: &'static str, partitions: i32) -> TopicInfo<'static> {
    TopicInfo { name: name.into(), partitions, ..Default::default() }
}

/// Reads `in`, and has the changelog `log`.
fn stateful() -> Subtopology<'static> {
    Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["in".into()],
        state_changelog_topics: vec![topic("log", 0)],
        ..Default::default()
    }
}

/// The member has a process of its own.
fn join(member: &'static str) -> Heartbeat {
    Heartbeat {
        process_id: Some(member.into()),
        rebalance_timeout_ms: Some(REBALANCE_TIMEOUT_MS),
        topology: Some(Topology { epoch: 1, subtopologies: vec![stateful()] }),
        ..heartbeat(member, 0, Some(""))
    }
}

fn heartbeat(member: &str, member_epoch: Epoch, owned: Option<&str>) -> Heartbeat {
    Heartbeat { member_id: member.into(), member_epoch, owned: owned.map(tasks), ..Heartbeat::default() }
}
