//! A ShareFetch or ShareAcknowledge request as the leader sees it, and its result.

use crate::broker::replica_manager::Replicas;
use crate::broker::{Access, Caller, NodeState};
use kq_base::types::{ConnId, ErrorCode, LogId, Millis, TopicId};
use kq_security::acl::{Operation, ResourceKind};
use kq_share::ShareError;
use kq_share::partition::{AcknowledgementBatch, AcquireLimits, AcquiredRange};
use kq_share::session::{ShareSessionKey, TopicPartition};
use std::collections::BTreeMap;

#[derive(Debug)]
pub(crate) struct ShareRequest {
    pub session: ShareSessionKey,
    pub epoch: i32,
    pub requester: Requester,
    /// The request has `IsRenewAck` set (KIP-1222).
    pub may_renew: bool,
    /// The partitions that the request names, with their acknowledgements.
    pub partitions: BTreeMap<TopicPartition, Vec<AcknowledgementBatch>>,
    /// The partitions to remove from the session.
    pub forgotten: Vec<TopicPartition>,
    /// `None` for ShareAcknowledge.
    pub fetch: Option<FetchLimits>,
}

/// The origin of a request.
#[derive(Debug)]
pub(crate) struct Requester {
    pub conn: ConnId,
    pub listener: usize,
    /// The API's name, for the audit log.
    pub api: &'static str,
    /// `None` without an authorizer.
    pub caller: Option<Caller>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchLimits {
    pub deadline: Millis,
    pub min_bytes: u32,
    pub max_bytes: u32,
    pub acquire: AcquireLimits,
}

#[derive(Debug, Default)]
pub(crate) struct PartitionResult {
    pub fetch_error: Option<ShareError>,
    pub acknowledge_error: Option<ShareError>,
    /// Whole batches that contain the acquired offsets.
    pub records: Vec<u8>,
    pub acquired: Vec<AcquiredRange>,
}

/// The partitions that the response lists, or the error of the whole request.
pub(crate) type ShareResult = Result<BTreeMap<TopicPartition, PartitionResult>, ErrorCode>;

impl Requester {
    /// Checks that a topic exists and that the client may read it.
    pub(super) fn check_topic(&self, state: &NodeState, id: TopicId) -> Result<(), ErrorCode> {
        let topic = state.image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
        let is_allowed = self.caller.as_ref().is_none_or(|caller| {
            let access = Access::new(state, caller).for_request(self.api, self.listener);
            access.allows(Operation::Read, ResourceKind::Topic, topic.name.as_str())
        });
        if is_allowed { Ok(()) } else { Err(ErrorCode::TopicAuthorizationFailed) }
    }
}

/// Finds the logs of one request's partitions. Each topic is checked once, so a denial is logged once.
pub(super) struct LogFinder<'a> {
    state: &'a NodeState,
    replicas: &'a Replicas,
    topics: BTreeMap<TopicId, Result<(), ErrorCode>>,
}

impl<'a> LogFinder<'a> {
    pub(crate) fn new(state: &'a NodeState, replicas: &'a Replicas) -> Self {
        LogFinder { state, replicas, topics: BTreeMap::new() }
    }

    /// The log of a partition that this broker leads and the client may read.
    pub(crate) fn find(&mut self, requester: &Requester, (topic, index): TopicPartition) -> Result<LogId, ErrorCode> {
        let state = self.state;
        (*self.topics.entry(topic).or_insert_with(|| requester.check_topic(state, topic)))?;
        state.image.partition(topic, index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let log = self.replicas.find(topic, index).ok_or(ErrorCode::NotLeaderOrFollower)?;
        match self.replicas.leader_at(log, -1) {
            Ok(_) => self.replicas.check_not_suspended(log).map(|()| log),
            // The log is being opened. Share consumers do not expect LEADER_NOT_AVAILABLE.
            Err(ErrorCode::LeaderNotAvailable) => Err(ErrorCode::NotLeaderOrFollower),
            Err(code) => Err(code),
        }
    }
}
