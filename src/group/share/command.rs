//! Commands to a share group and its replies.

use super::{
    Description, Heartbeat, HeartbeatReply, Initialization, MirrorWrite, Settings, ShareGroup, TopicPartition,
};
use crate::consumer::Partitions;
use crate::{Cx, Refusal};
use kq_base::types::{Epoch, ErrorCode, Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug)]
pub enum Command {
    /// ShareGroupHeartbeat. The first join creates the group.
    Heartbeat(Box<Heartbeat>, Settings),
    /// ShareGroupDescribe.
    Describe,
    /// Lists the initialized share-partitions.
    ListPartitions,
    /// AlterShareGroupOffsets, with the new start offsets. It creates a missing group.
    AlterOffsets(BTreeMap<TopicPartition, Offset>),
    /// As `AlterOffsets`, for a mirror.
    AlterMirrored(MirrorWrite, BTreeMap<TopicPartition, Offset>),
    /// The state epoch of an [`Initialization`], and the share coordinator's answers to it.
    EndInitialization(Epoch, Vec<(TopicPartition, ErrorCode)>),
    /// Begins to delete the state of some topics, or of all.
    BeginDeletion(Option<BTreeSet<TopicId>>),
    /// The topics whose state the share coordinator has deleted.
    EndDeletion(BTreeSet<TopicId>),
}

#[derive(Debug, PartialEq)]
pub enum Reply {
    Heartbeat(HeartbeatReply),
    Described(Description),
    /// For [`Command::ListPartitions`] and [`Command::BeginDeletion`].
    Partitions(Partitions),
    /// For [`Command::AlterOffsets`].
    Initialize(Initialization),
    Done,
}

pub type CommandResult = Result<Reply, Refusal>;

impl ShareGroup {
    pub fn execute(&mut self, cx: &Cx<'_>, command: Command) -> CommandResult {
        match command {
            Command::Heartbeat(request, settings) => self.heartbeat(cx, &settings, &request).map(Reply::Heartbeat),
            Command::Describe => Ok(Reply::Described(self.describe())),
            Command::ListPartitions => Ok(Reply::Partitions(self.state.initialized.clone())),
            Command::AlterOffsets(start_offsets) => self.alter_offsets(cx, start_offsets).map(Reply::Initialize),
            Command::AlterMirrored(write, offsets) => self.alter_mirrored(cx, write, offsets).map(Reply::Initialize),
            Command::EndInitialization(state_epoch, results) => {
                self.end_initialization(cx.now, state_epoch, &results).map(|()| Reply::Done)
            }
            Command::BeginDeletion(topics) => self.begin_deletion(cx, topics.as_ref()).map(Reply::Partitions),
            Command::EndDeletion(deleted) => {
                self.end_deletion(&deleted);
                Ok(Reply::Done)
            }
        }
    }
}
