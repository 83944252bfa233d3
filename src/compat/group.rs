//! The released commands, replies, records and outcomes of groups, and the methods that mention them. They cover
//! classic groups, consumer groups and offsets, so an [`Outcome`] omits the records of other group types.

use crate::error::ErrorCode;
use crate::group::classic::ClassicGroup;
use crate::group::command::{
    Commit, Described, FetchOffsets, Identity, Join, Joined, Leaver, Listed, Sync, Synced, TopicOffsets,
};
use crate::group::consumer::{self, Answer, ConsumerGroup};
use crate::group::offsets::{Expiry, Offsets, offset_tombstone};
use crate::group::record::{BadRecord, GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue};
use crate::group::{
    Alarm, Cx, Decision, GroupCommand, GroupId, GroupOutcome, GroupRecord, GroupReply, Refusal, Shard, Token,
};
use crate::types::{Millis, Partition, ProducerId, TopicId};

/// The reply to a group command, or a coordinator error.
pub type GroupResult = Result<Reply, ErrorCode>;

/// A request to one group.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// JoinGroup.
    Join(Join),
    /// SyncGroup.
    Sync(Sync),
    /// Heartbeat.
    Heartbeat(Identity),
    /// LeaveGroup. Each member gets its own error code.
    Leave(Vec<Leaver>),
    /// OffsetCommit.
    Commit(Commit),
    /// OffsetFetch.
    FetchOffsets(FetchOffsets),
    /// OffsetDelete: partitions by topic.
    DeleteOffsets(Vec<(String, Vec<Partition>)>),
    /// DescribeGroups.
    Describe,
    /// ConsumerGroupHeartbeat, and the request's version.
    Consume(Box<consumer::Heartbeat>, i16),
    /// ConsumerGroupDescribe.
    DescribeConsumer,
    /// DeleteGroups.
    Delete,
}

impl Command {
    fn into_internal(self) -> GroupCommand {
        match self {
            Command::Join(content) => GroupCommand::Join(content),
            Command::Sync(content) => GroupCommand::Sync(content),
            Command::Heartbeat(content) => GroupCommand::Heartbeat(content),
            Command::Leave(content) => GroupCommand::Leave(content),
            Command::Commit(content) => GroupCommand::Commit(content),
            Command::FetchOffsets(content) => GroupCommand::FetchOffsets(content),
            Command::DeleteOffsets(content) => GroupCommand::DeleteOffsets(content),
            Command::Describe => GroupCommand::Describe,
            Command::Consume(request, version) => GroupCommand::Consume(request, version),
            Command::DescribeConsumer => GroupCommand::DescribeConsumer,
            Command::Delete => GroupCommand::Delete,
        }
    }
}

/// A shard's reply to a command.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// For [`Command::Join`].
    Join(Box<Joined>),
    /// For [`Command::Sync`].
    Sync(Synced),
    /// For [`Command::Leave`]: a code for each.
    Leave(Vec<ErrorCode>),
    /// For [`Command::Commit`]: a code for each partition, in the request's order.
    Committed(Vec<ErrorCode>),
    /// For [`Command::FetchOffsets`]: by topic; no offset where none is committed.
    Offsets(Vec<TopicOffsets>),
    /// For [`Command::DeleteOffsets`]: a code for each partition, in the request's order.
    OffsetsDeleted(Vec<ErrorCode>),
    /// For [`Command::Describe`].
    Described(Box<Described>),
    /// For [`Command::Consume`].
    Consuming(Box<consumer::HeartbeatReply>),
    /// For [`Command::DescribeConsumer`].
    Consumers(Box<consumer::Description>),
    /// All groups of the shard.
    Listed(Vec<Listed>),
    /// Success, for commands that return no data.
    Done,
    /// The command failed.
    Refused(Refusal),
}

impl From<ErrorCode> for Reply {
    fn from(code: ErrorCode) -> Reply {
        if code.is_none() { Reply::Done } else { Reply::Refused(code.into()) }
    }
}

impl Reply {
    fn released(reply: GroupReply) -> Reply {
        match reply {
            GroupReply::Join(content) => Reply::Join(content),
            GroupReply::Sync(content) => Reply::Sync(content),
            GroupReply::Leave(content) => Reply::Leave(content),
            GroupReply::Committed(content) => Reply::Committed(content),
            GroupReply::Offsets(content) => Reply::Offsets(content),
            GroupReply::OffsetsDeleted(content) => Reply::OffsetsDeleted(content),
            GroupReply::Described(content) => Reply::Described(content),
            GroupReply::Consuming(content) => Reply::Consuming(content),
            GroupReply::Consumers(content) => Reply::Consumers(content),
            GroupReply::Listed(content) => Reply::Listed(content),
            GroupReply::Done => Reply::Done,
            GroupReply::Refused(content) => Reply::Refused(content),
            other => unreachable!("a released command has the reply {other:?}"),
        }
    }
}

/// One record of a group.
#[derive(Clone, Debug, PartialEq)]
pub enum Record<'a> {
    /// A committed offset, or its tombstone.
    Offset(OffsetCommitKey<'a>, Option<OffsetCommitValue<'a>>),
    /// A classic group's members and assignments, or its tombstone.
    Group(GroupMetadataKey<'a>, Option<GroupMetadataValue<'a>>),
    /// A consumer group record (KIP-848) and its group id.
    Consumer(GroupId, consumer::Record),
}

impl<'a> Record<'a> {
    /// The id of the record's group.
    pub fn group(&self) -> &str {
        match self {
            Record::Offset(key, _) => &key.group,
            Record::Group(key, _) => &key.group,
            Record::Consumer(group, _) => group,
        }
    }

    /// Serializes the key and value.
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        self.to_internal().encode()
    }

    /// Decodes a log record. Returns `None` for an unknown type.
    ///
    /// # Errors
    /// [`BadRecord`] if the record is malformed.
    pub fn decode(key: &'a [u8], value: Option<&'a [u8]>) -> Result<Option<Record<'a>>, BadRecord> {
        Ok(GroupRecord::decode_classic_or_consumer(key, value)?.and_then(Record::try_released))
    }

    fn to_internal(&self) -> GroupRecord<'a> {
        match self.clone() {
            Record::Offset(key, value) => GroupRecord::Offset(key, value),
            Record::Group(key, value) => GroupRecord::Group(key, value),
            Record::Consumer(group, record) => GroupRecord::Consumer(group, record),
        }
    }

    fn try_released(record: GroupRecord<'a>) -> Option<Record<'a>> {
        match record {
            GroupRecord::Offset(key, value) => Some(Record::Offset(key, value)),
            GroupRecord::Group(key, value) => Some(Record::Group(key, value)),
            GroupRecord::Consumer(group, record) => Some(Record::Consumer(group, record)),
            _ => None,
        }
    }

    fn released(record: GroupRecord<'a>) -> Record<'a> {
        Record::try_released(record).expect("offsets and classic groups have released records")
    }
}

/// The result of a shard command or an alarm.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Records to append. The shard has already applied them.
    pub records: Vec<Record<'static>>,
    /// Replies to send once all records up to this point are committed.
    pub replies: Vec<(Token, Reply)>,
    /// Alarms to set.
    pub alarms: Vec<(Millis, Alarm)>,
}

impl Outcome {
    fn released(outcome: GroupOutcome) -> Outcome {
        let mut released = Outcome::default();
        released.append(outcome);
        released
    }

    fn append(&mut self, outcome: GroupOutcome) {
        self.records.extend(outcome.records.into_iter().filter_map(Record::try_released));
        self.replies.extend(outcome.replies.into_iter().map(|(token, reply)| (token, Reply::released(reply))));
        self.alarms.extend(outcome.alarms);
    }
}

impl Joined {
    /// Builds an error response.
    pub fn refused(code: ErrorCode, member_id: &str) -> Reply {
        Reply::released(GroupReply::join_refused(code, member_id))
    }
}

impl Shard {
    /// Handles a command to one group.
    pub fn submit(&mut self, cx: &Cx<'_>, token: Token, group: &str, command: Command) -> Outcome {
        Outcome::released(self.execute(cx, token, group, command.into_internal()))
    }

    /// Starts the session timers of all members once the log is fully loaded.
    pub fn loaded(&mut self, cx: &Cx<'_>) -> Outcome {
        Outcome::released(self.activate(cx))
    }

    /// Extends all sessions after this node was paused.
    pub fn extend_sessions_after_pause(&mut self, cx: &Cx<'_>) -> Outcome {
        Outcome::released(self.extend_sessions(cx))
    }

    /// Handles all alarms that are due.
    pub fn wake(&mut self, cx: &Cx<'_>) -> Outcome {
        Outcome::released(self.run_alarms(cx))
    }

    /// Deletes expired offsets, and empty groups that have no offsets left.
    pub fn expire(&mut self, cx: &Cx<'_>) -> Outcome {
        Outcome::released(self.remove_expired(cx))
    }

    /// Deletes the offsets of deleted topics. Call this only with up-to-date metadata.
    pub fn forget_dead(&mut self, cx: &Cx<'_>) -> Outcome {
        Outcome::released(self.remove_deleted_topics(cx))
    }

    /// Deletes the offsets of a deleted topic.
    pub fn forget_topic(&mut self, topic: &str, id: TopicId) -> Outcome {
        Outcome::released(self.remove_topic(topic, id))
    }

    /// TxnOffsetCommit. The caller must append all records of the outcome as part of the producer's transaction. The
    /// request's retention and version are ignored.
    pub fn commit_transactional(
        &mut self,
        cx: &Cx<'_>,
        token: Token,
        group: &str,
        producer_id: ProducerId,
        commit: Commit,
    ) -> Outcome {
        let command = GroupCommand::CommitTransactional(producer_id, Commit { version: 0, ..commit });
        Outcome::released(self.execute(cx, token, group, command))
    }

    /// Applies a record, either loaded from the log or just produced by a command.
    pub fn replay(&mut self, record: &Record<'_>) {
        self.apply_record(&record.to_internal());
    }

    /// Applies a record loaded from the log. Its timestamp is the only evidence of when a consumer group became empty.
    pub fn load(&mut self, record: &Record<'_>, written_at: Millis) {
        self.load_record(record.to_internal(), written_at);
    }
}

impl ClassicGroup {
    /// Handles JoinGroup. The response is sent once all members have joined or the rebalance timeout expires.
    pub fn join(&mut self, cx: &Cx<'_>, token: Token, request: Join, out: &mut Outcome) {
        with_outcome(out, |out| self.handle_join(cx, token, request, out))
    }

    /// Handles SyncGroup. Followers get their response once the leader has sent the assignment.
    pub fn sync(&mut self, cx: &Cx<'_>, token: Token, request: Sync, out: &mut Outcome) {
        with_outcome(out, |out| self.handle_sync(cx, token, request, out))
    }

    /// Handles Heartbeat.
    pub fn heartbeat(&mut self, cx: &Cx<'_>, identity: &Identity, out: &mut Outcome) -> ErrorCode {
        with_outcome(out, |out| self.handle_heartbeat(cx, identity, out))
    }

    /// Handles LeaveGroup. Returns an error code for each leaving member.
    pub fn leave(&mut self, cx: &Cx<'_>, leavers: &[Leaver], out: &mut Outcome) -> Vec<ErrorCode> {
        with_outcome(out, |out| self.handle_leave(cx, leavers, out))
    }

    /// Handles an alarm.
    pub fn alarm(&mut self, cx: &Cx<'_>, alarm: &Alarm, out: &mut Outcome) {
        with_outcome(out, |out| self.handle_alarm(cx, alarm, out))
    }

    /// Checks that `who` may commit offsets.
    ///
    /// # Errors
    /// The error code to return to the client.
    pub fn check_commit(&mut self, cx: &Cx<'_>, identity: &Identity, out: &mut Outcome) -> Result<(), ErrorCode> {
        with_outcome(out, |out| self.admit_commit(cx, identity, out))
    }

    /// Starts every member's session timer after a load. Also starts a rebalance if the group exceeds its maximum size
    /// or was downgraded and has not rebalanced yet.
    pub fn loaded(&mut self, cx: &Cx<'_>, out: &mut Outcome) {
        with_outcome(out, |out| self.activate(cx, out))
    }

    /// Extends every member's deadline to at least a full session timeout from now.
    pub fn extend_sessions(&mut self, cx: &Cx<'_>, out: &mut Outcome) {
        with_outcome(out, |out| self.renew_sessions(cx, out))
    }

    /// Builds the group's record with the current assignments.
    pub fn record(&self) -> Record<'static> {
        Record::released(self.to_record())
    }
}

impl ConsumerGroup {
    /// Handles SyncGroup, ignoring any assignments in the request. Replies with the member's assignment or
    /// `REBALANCE_IN_PROGRESS`. Updates the member's deadlines and writes no records.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, `ILLEGAL_GENERATION`, `INCONSISTENT_GROUP_PROTOCOL`.
    pub fn sync(&mut self, cx: &Cx<'_>, request: &Sync) -> Result<consumer::Decision<Reply>, Refusal> {
        let Decision { records, alarms, reply: Answer { reply, becomes } } = self.classic_sync(cx, request)?;
        Ok(Decision { records, alarms, reply: Answer { reply: Reply::released(reply), becomes } })
    }
}

impl Offsets {
    /// Appends tombstones for all offsets of a group.
    pub fn forget_group(&self, group: &str, out: &mut Vec<Record<'static>>) {
        with_records(out, |out| self.delete_group(group, out))
    }

    /// Appends tombstones for a topic's offsets in all groups. Offsets of a newer topic with the same name are kept.
    pub fn forget_topic(&self, topic: &str, id: TopicId, out: &mut Vec<Record<'static>>) {
        with_records(out, |out| self.delete_topic(topic, id, out))
    }

    /// Appends tombstones for offsets whose topic id no longer exists. Offsets without a topic id are kept.
    pub fn forget_dead(&self, topic_exists: impl Fn(TopicId) -> bool, out: &mut Vec<Record<'static>>) {
        with_records(out, |out| self.delete_dead_topics(topic_exists, out))
    }

    /// Appends tombstones for a group's expired offsets, except where an offset is pending. Returns true if the group
    /// has no other offsets, committed or pending.
    pub fn expire(
        &self,
        now: Millis,
        retention_ms: Millis,
        group: &str,
        expiry: Expiry,
        is_subscribed: impl Fn(&str) -> bool,
        out: &mut Vec<Record<'static>>,
    ) -> bool {
        with_records(out, |out| self.delete_expired(now, retention_ms, group, expiry, is_subscribed, out))
    }
}

/// The tombstone for an offset.
pub fn tombstone(group: &str, topic: &str, partition: Partition) -> Record<'static> {
    Record::released(offset_tombstone(group, topic, partition))
}

fn with_outcome<T>(out: &mut Outcome, operation: impl FnOnce(&mut GroupOutcome) -> T) -> T {
    let mut outcome = GroupOutcome::default();
    let result = operation(&mut outcome);
    out.append(outcome);
    result
}

fn with_records<T>(out: &mut Vec<Record<'static>>, operation: impl FnOnce(&mut Vec<GroupRecord<'static>>) -> T) -> T {
    let mut records = Vec::new();
    let result = operation(&mut records);
    out.extend(records.into_iter().map(Record::released));
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerSettings;
    use crate::group::command::CommitTopic;
    use crate::group::consumer::tests::TopicTable;
    use crate::group::{NO_OVERRIDES, streams};
    use crate::types::Uuid;

    fn with_cx(test: impl FnOnce(&Cx<'_>)) {
        test(&Cx {
            now: 1,
            written_at: 1,
            settings: &BrokerSettings::default().groups,
            own: NO_OVERRIDES,
            topics: &TopicTable::default(),
            fresh: Uuid([7; 16]),
            record_bytes_max: 10_000,
        });
    }

    fn commit(generation: i32) -> Commit {
        let topic = CommitTopic { name: "t".into(), id: Uuid([1; 16]), partitions: vec![(0, 5, -1, String::new())] };
        let who = Identity { generation, ..Identity::default() };
        Commit { who, retention_ms: -1, version: 9, topics: vec![topic] }
    }

    #[test]
    fn a_committed_offset_loads_into_another_shard() {
        with_cx(|cx| {
            let outcome = Shard::default().submit(cx, 3, "g", Command::Commit(commit(-1)));
            assert_eq!(outcome.replies, [(3, Reply::Committed(vec![ErrorCode::None]))]);
            let (key, value) = outcome.records[0].encode();
            let record = Record::decode(&key, value.as_deref()).unwrap().unwrap();
            assert_eq!(record.group(), "g");
            let mut shard = Shard::default();
            shard.load(&record, 1);
            assert_eq!(shard.forget_dead(cx).records, [tombstone("g", "t", 0)]);
        });
    }

    #[test]
    fn a_transactional_commit_ignores_its_version_and_stays_pending() {
        with_cx(|cx| {
            let mut shard = Shard::default();
            let refused = shard.commit_transactional(cx, 1, "g", 9, commit(4));
            assert_eq!(refused.replies, [(1, Reply::from(ErrorCode::IllegalGeneration))]);
            assert_eq!(shard.commit_transactional(cx, 2, "g", 9, commit(-1)).records.len(), 1);
            assert!(shard.stored_offset("g", "t", 0).is_none());
            shard.end_transaction(9, true);
            assert!(shard.stored_offset("g", "t", 0).is_some());
        });
    }

    #[test]
    fn a_classic_group_adds_its_replies_and_alarms_to_the_outcome() {
        with_cx(|cx| {
            let mut group = ClassicGroup::new("g".into());
            let mut out = Outcome::default();
            let protocol_type = "consumer".to_owned();
            let protocols = vec![("range".to_owned(), Vec::new())];
            let join = Join { protocol_type, protocols, needs_member_id: true, ..Join::default() };
            group.join(cx, 1, join.clone(), &mut out);
            group.join(cx, 2, Join { member_id: "m".into(), ..join }, &mut out);
            assert_eq!((out.replies.len(), out.alarms.len()), (2, 1));
            assert_eq!(out.replies[1], (2, Joined::refused(ErrorCode::UnknownMemberId, "m")));
        });
    }

    #[test]
    fn records_of_other_group_types_are_unknown_even_if_malformed() {
        let record = GroupRecord::Streams("g".into(), streams::Record::Epoch(None));
        let (key, _) = record.encode();
        assert_eq!(Record::decode(&key, None), Ok(None));
        assert_eq!(Record::decode(&key[..2], None), Ok(None));
        assert!(GroupRecord::decode(&key[..2], None).is_err());
        assert!(Outcome::released(GroupOutcome { records: vec![record], ..Default::default() }).records.is_empty());
    }
}
