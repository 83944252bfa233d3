//! Commands to a streams group and its replies.

use super::wire::{Endpoint, EndpointToPartitions, KeyValue, TaskOffset, TopicInfo, Topology};
use super::{Description, MemberId, StreamsGroup, Tasks};
use crate::{Cx, Refusal};
use kq_base::types::Epoch;
use kq_base::wire::Str;
use kq_config::streams::StreamsSettings;

#[derive(Clone, Debug)]
pub enum Command {
    /// StreamsGroupHeartbeat. The first join creates the group.
    Heartbeat(Box<Heartbeat>, StreamsSettings),
    /// StreamsGroupDescribe.
    Describe,
}

#[derive(Debug, PartialEq)]
pub enum Reply {
    Heartbeat(HeartbeatReply),
    Described(Description),
}

pub type CommandResult = Result<Reply, Refusal>;

/// A well-formed StreamsGroupHeartbeat request. `None` means unchanged since the last request.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    pub member_id: MemberId,
    /// 0 to join, -1 to leave, and -2 for a static member that will return.
    pub member_epoch: Epoch,
    pub endpoint_epoch: Epoch,
    pub instance_id: Option<Str<'static>>,
    pub rack_id: Option<Str<'static>>,
    pub rebalance_timeout_ms: Option<i32>,
    /// Sent with every join, and only then.
    pub topology: Option<Topology<'static>>,
    pub owned: Option<Tasks>,
    pub process_id: Option<Str<'static>>,
    pub endpoint: Option<Endpoint<'static>>,
    /// Sorted by key.
    pub client_tags: Option<Vec<KeyValue<'static>>>,
    pub task_offsets: Option<Vec<TaskOffset<'static>>>,
    pub task_end_offsets: Option<Vec<TaskOffset<'static>>>,
    pub shutdown_application: bool,
    pub client_id: String,
    pub client_host: String,
}

#[derive(Debug, Default, PartialEq)]
pub struct HeartbeatReply {
    pub member_epoch: Epoch,
    pub statuses: Vec<Status>,
    /// The member's full assignment, or `None` if it is unchanged.
    pub tasks: Option<Tasks>,
    pub endpoint_epoch: Epoch,
    /// `None` if the member has the current list.
    pub endpoints: Option<Vec<EndpointToPartitions<'static>>>,
    /// The internal topics to create, with their partition counts.
    pub missing_topics: Vec<TopicInfo<'static>>,
}

/// A condition that does not fail a heartbeat, and its explanation.
pub(crate) type Status = (StatusCode, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
    MissingClientTags = 6,
}

impl StreamsGroup {
    /// A command that fails changes nothing.
    pub fn execute(&mut self, cx: &Cx<'_>, command: Command) -> CommandResult {
        match command {
            Command::Heartbeat(request, _) if request.member_epoch < 0 => {
                self.leave(cx, &request).map(Reply::Heartbeat)
            }
            Command::Heartbeat(request, settings) => self.heartbeat(cx, &settings, &request).map(Reply::Heartbeat),
            Command::Describe => Ok(Reply::Described(self.describe(cx))),
        }
    }
}
