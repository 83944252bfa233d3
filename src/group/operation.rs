//! The commands, replies and outcomes of a shard, for groups of every type.

use super::command::{
    Commit, CommitTopic, Described, FetchOffsets, Identity, Join, Joined, Leaver, Listed, Sync, Synced, TopicOffsets,
};
use super::{Alarm, GroupRecord, Refusal, Token, consumer, share, streams};
use kq_base::types::{ErrorCode, Millis, Partition, ProducerId};

/// A request to one group.
#[derive(Clone, Debug)]
pub enum GroupCommand {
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
    /// TxnOffsetCommit. The caller must append the outcome's records as part of the producer's transaction.
    CommitTransactional(ProducerId, Commit),
    /// Offsets that a mirror copies. They are committed whether or not the group has members.
    CommitMirrored(Vec<CommitTopic>),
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
    /// ListGroups. It covers the whole shard, and ignores the group id.
    List,
    Share(share::Command),
    Streams(streams::Command),
}

impl GroupCommand {
    /// Whether it creates its group if that is missing. A transactional commit does too, but its transaction must go on.
    pub fn may_create_group(&self) -> bool {
        match self {
            GroupCommand::Join(request) => request.member_id.is_empty(),
            GroupCommand::Commit(request) => request.who.generation < 0,
            GroupCommand::CommitMirrored(topics) => !topics.is_empty(),
            GroupCommand::Consume(request, _) => request.member_epoch == 0,
            GroupCommand::Share(share::Command::Heartbeat(request, _)) => request.member_epoch == 0,
            GroupCommand::Streams(streams::Command::Heartbeat(request, _)) => request.member_epoch == 0,
            _ => false,
        }
    }

    /// The offsets that it commits.
    pub fn offsets(&self) -> &[CommitTopic] {
        match self {
            GroupCommand::Commit(request) | GroupCommand::CommitTransactional(_, request) => &request.topics,
            GroupCommand::CommitMirrored(topics) => topics,
            _ => &[],
        }
    }
}

/// A shard's reply to a command.
#[derive(Debug, PartialEq)]
pub enum GroupReply {
    /// For [`GroupCommand::Join`].
    Join(Box<Joined>),
    /// For [`GroupCommand::Sync`].
    Sync(Synced),
    /// For [`GroupCommand::Leave`]: a code for each.
    Leave(Vec<ErrorCode>),
    /// For a commit: a code for each partition, in the request's order.
    Committed(Vec<ErrorCode>),
    /// For [`GroupCommand::FetchOffsets`]: by topic; no offset where none is committed.
    Offsets(Vec<TopicOffsets>),
    /// For [`GroupCommand::DeleteOffsets`]: a code for each partition, in the request's order.
    OffsetsDeleted(Vec<ErrorCode>),
    /// For [`GroupCommand::Describe`].
    Described(Box<Described>),
    /// For [`GroupCommand::Consume`].
    Consuming(Box<consumer::HeartbeatReply>),
    /// For [`GroupCommand::DescribeConsumer`].
    Consumers(Box<consumer::Description>),
    /// All groups of the shard.
    Listed(Vec<Listed>),
    Share(share::Reply),
    Streams(streams::Reply),
    /// Success, for commands that return no data.
    Done,
    /// The command failed.
    Refused(Refusal),
}

impl From<ErrorCode> for GroupReply {
    fn from(code: ErrorCode) -> GroupReply {
        if code.is_none() { GroupReply::Done } else { GroupReply::Refused(code.into()) }
    }
}

impl GroupReply {
    /// The reply to a JoinGroup that has failed.
    pub(crate) fn join_refused(code: ErrorCode, member_id: &str) -> GroupReply {
        GroupReply::Join(Box::new(Joined {
            code,
            member_id: member_id.to_owned(),
            generation: -1,
            protocol_type: None,
            protocol: None,
            leader: String::new(),
            skip_assignment: false,
            members: Vec::new(),
        }))
    }
}

/// The reply to a command, or the error of a coordinator that could not run or commit it.
pub type CoordinatorResult = Result<GroupReply, ErrorCode>;

/// The result of a command or an alarm. A shard returns it with the records applied, and without the alarms, which it
/// has set.
#[derive(Debug, Default)]
pub struct GroupOutcome {
    /// Records to append.
    pub records: Vec<GroupRecord<'static>>,
    /// Replies to send once all records up to this point are committed.
    pub replies: Vec<(Token, GroupReply)>,
    pub alarms: Vec<(Millis, Alarm)>,
}

impl GroupOutcome {
    pub fn append(&mut self, later: GroupOutcome) {
        self.records.extend(later.records);
        self.replies.extend(later.replies);
        self.alarms.extend(later.alarms);
    }
}

/// A [`GroupCommand`], or the part of it that belongs to one group type, whose sender gets only that type's replies.
pub trait TypedCommand: 'static {
    type Result: 'static;

    fn into_command(self) -> GroupCommand;
    fn result(result: CoordinatorResult) -> Self::Result;
}

impl TypedCommand for GroupCommand {
    type Result = CoordinatorResult;

    fn into_command(self) -> GroupCommand {
        self
    }

    fn result(result: CoordinatorResult) -> Self::Result {
        result
    }
}

impl TypedCommand for share::Command {
    type Result = share::CommandResult;

    fn into_command(self) -> GroupCommand {
        GroupCommand::Share(self)
    }

    fn result(result: CoordinatorResult) -> Self::Result {
        match result? {
            GroupReply::Share(reply) => Ok(reply),
            GroupReply::Refused(refusal) => Err(refusal),
            other => unreachable!("the reply to a share group command is {other:?}"),
        }
    }
}

impl TypedCommand for streams::Command {
    type Result = streams::CommandResult;

    fn into_command(self) -> GroupCommand {
        GroupCommand::Streams(self)
    }

    fn result(result: CoordinatorResult) -> Self::Result {
        match result? {
            GroupReply::Streams(reply) => Ok(reply),
            GroupReply::Refused(refusal) => Err(refusal),
            other => unreachable!("the reply to a streams group command is {other:?}"),
        }
    }
}
