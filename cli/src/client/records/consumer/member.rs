//! Group membership with the classic protocol: JoinGroup, SyncGroup, Heartbeat, OffsetCommit and LeaveGroup.
//!
//! Uses the `range` assignor, so it can share a group with clients that use Kafka's RangeAssignor. It is
//! single-threaded, so heartbeats stop while standard output is blocked. A member that is evicted as a result rejoins.

use super::assignor::{Subscriber, range};
use crate::connection::coordinator::explain;
use crate::connection::{Kafka, Link, OFFSET_COMMIT_VERSION_MAX, OFFSET_FETCH_VERSION_MAX, Settings, TopicPartition};
use crate::records::commits::{Offsets, commit_topics};
use kq::api::Api;
use kq::api::heartbeat::{Heartbeat, HeartbeatRequest};
use kq::api::join_group::{JoinGroup, JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use kq::api::leave_group::{LeaveGroup, LeaveGroupRequest, MemberIdentity};
use kq::api::offset_commit::{OffsetCommit, OffsetCommitRequest};
use kq::api::offset_fetch::{
    OffsetFetch, OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kq::api::sync_group::{SyncGroup, SyncGroupRequest, SyncGroupRequestAssignment};
use kq::client::Response;
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::consumer_protocol::{
    AssignedPartitions, ConsumerProtocolAssignment, ConsumerProtocolSubscription, PROTOCOL_TYPE,
};
use kq_cli_base::failure::{Failure, Kind, PROTOCOL_ERROR};
use kq_cli_base::shell::quoted;
use kq_cli_base::stall;
use kq_cli_base::wait::Wait;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The name of the assignor.
const PROTOCOL: &str = "range";
/// The version of the subscription and assignment format, which all clients can read.
const EMBEDDED_VERSION: i16 = 1;
/// Interval between checks for Ctrl-C while waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Extra time beyond the rebalance timeout before the connection is considered dead.
const JOIN_SLACK: Duration = Duration::from_secs(5);
/// Time allowed for leaving the group. The command exits after it regardless.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Group membership timeouts and intervals.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupTimeouts {
    /// `session.timeout.ms`
    pub session: Duration,
    /// `max.poll.interval.ms`: how long a rebalance waits for members.
    pub rebalance: Duration,
    /// `heartbeat.interval.ms`
    pub heartbeat: Duration,
}

/// The outcome of a heartbeat or commit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum MemberStatus {
    /// The assignment is still valid.
    Stable,
    /// The request did not reach the coordinator and can be retried.
    CoordinatorUnreachable,
    /// The group is rebalancing, and the member must rejoin.
    Rejoin,
}

/// A member of a group.
pub(crate) struct Member {
    group: String,
    instance: Option<String>,
    timeouts: GroupTimeouts,
    interrupted: Arc<AtomicBool>,
    id: String,
    generation: i32,
    /// The coordinator, and the connection to it.
    link: Option<(NodeId, Link)>,
    last_heartbeat: Instant,
}

impl Member {
    /// Creates a member that has not joined yet.
    pub(crate) fn new(
        group: &str,
        instance: Option<&str>,
        times: GroupTimeouts,
        interrupted: Arc<AtomicBool>,
    ) -> Member {
        Member {
            group: group.into(),
            instance: instance.map(Into::into),
            timeouts: times,
            interrupted,
            id: String::new(),
            generation: -1,
            link: None,
            last_heartbeat: Instant::now(),
        }
    }

    /// Joins the group with a subscription to `topics`. Returns the assignment, or `None` if interrupted.
    ///
    /// # Errors
    /// Fails if the coordinator rejects this member or cannot be found in time.
    pub(crate) fn join(
        &mut self,
        kafka: &mut Kafka,
        topics: &BTreeSet<String>,
    ) -> Result<Option<Vec<TopicPartition>>, Failure> {
        let timeout = kafka.settings().timeout;
        let mut wait = Wait::every(POLL_INTERVAL).within(timeout);
        loop {
            kafka.set_deadline(wait.began() + timeout);
            match self.attempt(kafka, topics) {
                Ok(Attempt::Joined(partitions)) => return Ok(Some(partitions)),
                Ok(Attempt::Interrupted) => return Ok(None),
                // Another rebalance or a new member ID counts as progress, so the deadline is extended.
                Ok(Attempt::Retry) => wait.restart(),
                Ok(Attempt::CoordinatorLost(failure)) => {
                    tracing::debug!("{}; rediscovering the coordinator", failure.message);
                    stall::retrying(wait.began(), stall::describe(&failure));
                    self.link = None;
                    if !wait.next_attempt() {
                        return Err(failure);
                    }
                }
                Err(failure) => return Err(failure),
            }
            if self.interrupted.load(Ordering::Relaxed) {
                return Ok(None);
            }
        }
    }

    fn attempt(&mut self, kafka: &mut Kafka, topics: &BTreeSet<String>) -> Result<Attempt, Failure> {
        let subscription = ConsumerProtocolSubscription {
            topics: topics.iter().map(|topic| topic.as_str().into()).collect(),
            ..Default::default()
        };
        let request = JoinGroupRequest {
            group_id: self.group.clone().into(),
            session_timeout_ms: millis(self.timeouts.session),
            rebalance_timeout_ms: millis(self.timeouts.rebalance),
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: PROTOCOL.into(),
                metadata: subscription.to_bytes(EMBEDDED_VERSION).into(),
            }],
            reason: None,
        };
        let answer = match self.call_coordinator::<JoinGroup>(kafka, &request, i16::MAX)? {
            CoordinatorReply::Response(answer) => answer,
            CoordinatorReply::Interrupted => return Ok(Attempt::Interrupted),
            CoordinatorReply::Failed(failure) => return Ok(Attempt::CoordinatorLost(failure)),
        };
        let joined = answer.read()?;
        let code = ErrorCode::from_code(joined.error_code);
        match code {
            ErrorCode::None => {}
            ErrorCode::MemberIdRequired => {
                self.id = joined.member_id.to_string();
                return Ok(Attempt::Retry);
            }
            code => return self.handle_join_error(code),
        }
        self.id = joined.member_id.to_string();
        self.generation = joined.generation_id;
        let leads = joined.leader == joined.member_id && !joined.skip_assignment;
        let assignments = if leads { assign(kafka, &joined)? } else { Vec::new() };
        let request = SyncGroupRequest {
            group_id: self.group.clone().into(),
            generation_id: self.generation,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: joined.protocol_name.clone(),
            assignments,
        };
        let answer = match self.call_coordinator::<SyncGroup>(kafka, &request, i16::MAX)? {
            CoordinatorReply::Response(answer) => answer,
            CoordinatorReply::Interrupted => return Ok(Attempt::Interrupted),
            CoordinatorReply::Failed(failure) => return Ok(Attempt::CoordinatorLost(failure)),
        };
        let synced = answer.read()?;
        let code = ErrorCode::from_code(synced.error_code);
        if !code.is_none() {
            return self.handle_join_error(code);
        }
        let (_, assignment) = ConsumerProtocolAssignment::from_bytes(&synced.assignment).map_err(|error| {
            Failure::new("BAD_ANSWER", format!("group {}: cannot parse the assignment", self.group)).because(error)
        })?;
        let given = |topic: &AssignedPartitions<'_>| {
            let name = topic.topic.to_string();
            topic.partitions.iter().map(|partition| (name.clone(), *partition)).collect::<Vec<_>>()
        };
        let mut partitions: Vec<TopicPartition> = assignment.assigned_partitions.iter().flat_map(given).collect();
        partitions.sort();
        self.last_heartbeat = Instant::now();
        let shown: Vec<String> =
            partitions.iter().map(|topic_partition| format!("{}-{}", topic_partition.0, topic_partition.1)).collect();
        tracing::debug!(
            "group {}, generation {}: {} was assigned {} partition(s): {}",
            self.group,
            self.generation,
            self.id,
            partitions.len(),
            shown.join(" ")
        );
        Ok(Attempt::Joined(partitions))
    }

    /// Maps an error code from the coordinator to the next step in joining.
    fn handle_join_error(&mut self, code: ErrorCode) -> Result<Attempt, Failure> {
        let failure = explain(code, format!("group {}", self.group), None);
        match code {
            ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => {
                if code == ErrorCode::UnknownMemberId {
                    self.id.clear();
                }
                self.generation = -1;
                Ok(Attempt::Retry)
            }
            ErrorCode::RebalanceInProgress => Ok(Attempt::Retry),
            ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress => Ok(Attempt::CoordinatorLost(failure)),
            ErrorCode::InconsistentGroupProtocol => Err(failure.hint(format!(
                "kq supports only the {PROTOCOL} assignor; `kq group describe {} --state` shows the group's assignor",
    quoted(&self.group)
            ))),
            ErrorCode::GroupMaxSizeReached => Err(failure.hint("the limit is the broker setting group.max.size")),
            ErrorCode::FencedInstanceId => {
                Err(failure.hint("another member has the same group.instance.id; give each member a unique one"))
            }
            ErrorCode::InvalidSessionTimeout => Err(failure.hint(
                "set session.timeout.ms between the broker's group.min.session.timeout.ms and group.max.session.timeout.ms",
            )),
            _ => Err(failure),
        }
    }

    /// Sends a heartbeat if one is due.
    ///
    /// # Errors
    /// Fails on a fatal group error, such as being fenced.
    pub(crate) fn heartbeat(&mut self, kafka: &mut Kafka) -> Result<MemberStatus, Failure> {
        if self.last_heartbeat.elapsed() < self.timeouts.heartbeat {
            return Ok(MemberStatus::Stable);
        }
        self.last_heartbeat = Instant::now();
        let request = HeartbeatRequest {
            group_id: self.group.clone().into(),
            generation_id: self.generation,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
        };
        match self.call_coordinator::<Heartbeat>(kafka, &request, i16::MAX)? {
            CoordinatorReply::Response(answer) => {
                let code = answer.read()?.error_code;
                self.status_for(ErrorCode::from_code(code))
            }
            // The next heartbeat rediscovers the coordinator. The session timeout spans several heartbeats.
            CoordinatorReply::Interrupted | CoordinatorReply::Failed(_) => Ok(MemberStatus::CoordinatorUnreachable),
        }
    }

    /// Fetches the group's committed offsets for `partitions`.
    ///
    /// # Errors
    /// Fails if the coordinator cannot be reached in time.
    pub(crate) fn committed(
        &mut self,
        kafka: &mut Kafka,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in partitions {
            by_topic.entry(topic).or_default().push(*partition);
        }
        // Fill in both request layouts: the single-group one before version 8 and the batched one from version 8.
        let mut plain = Vec::new();
        let mut batched = Vec::new();
        for (topic, indexes) in by_topic {
            plain.push(OffsetFetchRequestTopic { name: topic.into(), partition_indexes: indexes.clone() });
            batched.push(OffsetFetchRequestTopics {
                name: topic.into(),
                partition_indexes: indexes,
                ..Default::default()
            });
        }
        let request = OffsetFetchRequest {
            group_id: self.group.clone().into(),
            topics: Some(plain),
            groups: vec![OffsetFetchRequestGroup {
                group_id: self.group.clone().into(),
                topics: Some(batched),
                ..Default::default()
            }],
            require_stable: true,
        };
        let mut retry = kafka.retry();
        loop {
            let error = match self.call_coordinator::<OffsetFetch>(kafka, &request, OFFSET_FETCH_VERSION_MAX)? {
                CoordinatorReply::Interrupted => return Ok(BTreeMap::new()),
                CoordinatorReply::Failed(failure) => failure,
                CoordinatorReply::Response(answer) => match read_committed(&answer)? {
                    Ok(found) => return Ok(found),
                    Err(code) => {
                        let failure = explain(code, format!("offsets of group {}", self.group), None);
                        if !code.is_retriable() {
                            return Err(failure);
                        }
                        failure
                    }
                },
            };
            self.link = None;
            if !retry.after(&error) {
                return Err(error);
            }
        }
    }

    /// Commits `offsets`. A transient failure is not retried here, because the next commit covers it.
    ///
    /// # Errors
    /// Fails on a fatal group error or if an offset is rejected.
    pub(crate) fn commit(&mut self, kafka: &mut Kafka, offsets: &Offsets) -> Result<MemberStatus, Failure> {
        if offsets.is_empty() {
            return Ok(MemberStatus::Stable);
        }
        if self.generation < 0 {
            // A commit without a generation could overwrite newer commits from other members.
            return Ok(MemberStatus::Rejoin);
        }
        let topics = commit_topics(offsets);
        let request = OffsetCommitRequest {
            group_id: self.group.clone().into(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            topics,
            ..Default::default()
        };
        let answer = match self.call_coordinator::<OffsetCommit>(kafka, &request, OFFSET_COMMIT_VERSION_MAX)? {
            CoordinatorReply::Response(answer) => answer,
            CoordinatorReply::Interrupted | CoordinatorReply::Failed(_) => {
                return Ok(MemberStatus::CoordinatorUnreachable);
            }
        };
        let response = answer.read()?;
        let mut word = MemberStatus::Stable;
        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let code = ErrorCode::from_code(partition.error_code);
            // Ignore partitions that have been deleted.
            let gone = matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId);
            if !gone {
                word = word.max(self.status_for(code)?);
            }
        }
        Ok(word)
    }

    /// Maps the error code of a heartbeat or commit to the member's status.
    fn status_for(&mut self, code: ErrorCode) -> Result<MemberStatus, Failure> {
        match code {
            ErrorCode::None => Ok(MemberStatus::Stable),
            code => match self.handle_join_error(code)? {
                Attempt::Retry => Ok(MemberStatus::Rejoin),
                _ => {
                    self.link = None;
                    Ok(MemberStatus::CoordinatorUnreachable)
                }
            },
        }
    }

    /// Sends LeaveGroup so that the group rebalances without waiting for the session timeout. Static members do not
    /// leave, because they are expected to return.
    pub(crate) fn leave(&mut self, kafka: &mut Kafka) {
        if self.instance.is_some() || self.id.is_empty() {
            return;
        }
        let request = LeaveGroupRequest {
            group_id: self.group.clone().into(),
            member_id: self.id.clone().into(),
            members: vec![MemberIdentity {
                member_id: self.id.clone().into(),
                group_instance_id: None,
                reason: Some("kq console-consumer ends".into()),
            }],
        };
        match self.call_coordinator::<LeaveGroup>(kafka, &request, i16::MAX) {
            Ok(CoordinatorReply::Response(_) | CoordinatorReply::Interrupted) => {}
            Ok(CoordinatorReply::Failed(failure)) | Err(failure) => {
                tracing::debug!("cannot leave the group: {}", failure.message);
            }
        }
    }

    /// Clears the interrupt flag and shortens the timeouts, so that the final requests can be sent after Ctrl-C.
    pub(crate) fn prepare_close(&mut self, kafka: &mut Kafka) {
        self.interrupted = Arc::default();
        self.timeouts.rebalance = Duration::ZERO;
        self.timeouts.session = self.timeouts.session.min(JOIN_SLACK);
        kafka.set_deadline(Instant::now() + LEAVE_TIMEOUT);
    }

    /// Sends a request to the coordinator and waits for the response, which may take as long as a rebalance.
    fn call_coordinator<A: Api>(
        &mut self,
        kafka: &mut Kafka,
        request: &A::Request<'_>,
        version_max: i16,
    ) -> Result<CoordinatorReply<A>, Failure> {
        if self.link.is_none() {
            let id = match kafka.coordinator(&self.group) {
                Ok(id) => id,
                Err(failure) if is_final(&failure) => return Err(failure),
                Err(failure) => return Ok(CoordinatorReply::Failed(failure)),
            };
            let settings = Settings {
                request_timeout: (self.timeouts.rebalance + JOIN_SLACK).max(kafka.settings().request_timeout),
                ..kafka.settings().clone()
            };
            match kafka.open_with(id, &settings) {
                Ok(link) => self.link = Some((id, link)),
                Err(failure) if failure.is_authentication() => return Err(failure),
                Err(failure) => return Ok(CoordinatorReply::Failed(failure)),
            }
        }
        let Some((id, link)) = self.link.as_mut() else { return Ok(CoordinatorReply::Interrupted) };
        // Only JoinGroup and SyncGroup wait for other members.
        let time_limit = match A::KEY {
            JoinGroup::KEY | SyncGroup::KEY => self.timeouts.rebalance + JOIN_SLACK,
            _ => kafka.settings().request_timeout.min(self.timeouts.session),
        };
        let time_limit = Instant::now() + time_limit + link.throttle_time();
        let _wait = stall::blocked(match A::KEY {
            JoinGroup::KEY | SyncGroup::KEY => format!("group {} is rebalancing", self.group),
            _ => format!("the coordinator at {} has not responded to {}", link.address(), A::NAME),
        });
        let mut send = || {
            link.send_up_to::<A>(request, version_max)?;
            // These are answered at once, and the partitions are not read meanwhile.
            if A::KEY == Heartbeat::KEY || A::KEY == OffsetCommit::KEY {
                kafka.await_broker(*id, link, time_limit)?;
            }
            while !link.poll_response(POLL_INTERVAL)? {
                if self.interrupted.load(Ordering::Relaxed) {
                    return Ok(None);
                }
                if Instant::now() >= time_limit {
                    return Err(Failure::timed_out(format!("the coordinator did not respond to {} in time", A::NAME)));
                }
            }
            link.receive::<A>(time_limit).map(Some)
        };
        match send() {
            Ok(Some(answer)) => Ok(CoordinatorReply::Response(answer)),
            Ok(None) => {
                // Drop the connection, because the abandoned response would still arrive on it.
                self.link = None;
                Ok(CoordinatorReply::Interrupted)
            }
            Err(failure) if failure.code == PROTOCOL_ERROR || is_final(&failure) => Err(failure),
            Err(failure) => {
                self.link = None;
                Ok(CoordinatorReply::Failed(failure))
            }
        }
    }
}

/// The result of a request to the coordinator.
enum CoordinatorReply<A: Api> {
    Response(Response<A>),
    Interrupted,
    Failed(Failure),
}

/// The result of one attempt to join.
enum Attempt {
    Joined(Vec<TopicPartition>),
    /// Retry immediately with the updated member state.
    Retry,
    /// The coordinator has moved or is not ready.
    CoordinatorLost(Failure),
    Interrupted,
}

/// Assigns the partitions of all subscribed topics to the members. Only the group's leader does this.
fn assign(
    kafka: &mut Kafka,
    joined: &JoinGroupResponse<'_>,
) -> Result<Vec<SyncGroupRequestAssignment<'static>>, Failure> {
    let mut members = Vec::new();
    for member in &joined.members {
        // A subscription that cannot be parsed is treated as empty.
        let subscription = ConsumerProtocolSubscription::from_bytes(&member.metadata);
        let topics = subscription.map(|(_, subscription)| subscription.topics).unwrap_or_default();
        members.push(Subscriber {
            id: member.member_id.to_string(),
            instance: member.group_instance_id.as_ref().map(|id| id.to_string()),
            topics: topics.iter().map(|topic| topic.to_string()).collect_set(),
        });
    }
    let wanted: BTreeSet<String> = members.iter().flat_map(|member| member.topics.iter().cloned()).collect_set();
    let wanted: Vec<String> = wanted.into_iter().collect();
    if !wanted.is_empty() {
        kafka.refresh(&wanted)?;
    }
    let partitions = |name: &String| {
        let topic = kafka.cluster.topics.get(name).filter(|topic| topic.error.is_none())?;
        Some((name.clone(), i32::try_from(topic.partitions.len()).ok()?))
    };
    let topics: BTreeMap<String, i32> = wanted.iter().filter_map(partitions).collect_map();
    let encoded = |(member, topic_partitions): (String, Vec<TopicPartition>)| {
        let mut by_topic: Vec<AssignedPartitions<'_>> = Vec::new();
        for (topic, partition) in topic_partitions {
            if by_topic.last().is_none_or(|last| last.topic != topic) {
                by_topic.push(AssignedPartitions { topic: topic.into(), partitions: Vec::new() });
            }
            by_topic.last_mut().into_iter().for_each(|last| last.partitions.push(partition));
        }
        let assignment = ConsumerProtocolAssignment { assigned_partitions: by_topic, user_data: None };
        SyncGroupRequestAssignment {
            member_id: member.into(),
            assignment: assignment.to_bytes(EMBEDDED_VERSION).into(),
        }
    };
    Ok(range(&members, &topics).into_iter().map(encoded).collect())
}

/// Extracts the offsets from either response layout, or returns the first error code.
fn read_committed(answer: &Response<OffsetFetch>) -> Result<Result<BTreeMap<TopicPartition, i64>, ErrorCode>, Failure> {
    let response = answer.read()?;
    let group = response.groups.first();
    let mut codes = vec![response.error_code];
    codes.extend(group.map(|group| group.error_code));
    let mut found = BTreeMap::new();
    let mut take = |topic: &str, index: i32, code: i16, offset: i64| {
        codes.push(code);
        if offset >= 0 {
            found.insert((topic.to_string(), index), offset);
        }
    };
    for topic in &response.topics {
        for p in &topic.partitions {
            take(&topic.name, p.partition_index, p.error_code, p.committed_offset);
        }
    }
    for topic in group.iter().flat_map(|group| &group.topics) {
        for p in &topic.partitions {
            take(&topic.name, p.partition_index, p.error_code, p.committed_offset);
        }
    }
    let bad = codes.into_iter().map(ErrorCode::from_code).find(|code| !code.is_none());
    Ok(match bad {
        Some(ErrorCode::UnknownTopicOrPartition) | None => Ok(found),
        Some(code) => Err(code),
    })
}

/// Whether a request failed because of the login, an ACL or an overlong name, which another attempt would not change.
fn is_final(failure: &Failure) -> bool {
    failure.is_authentication() || failure.kind == Kind::Usage || failure.is(ErrorCode::GroupAuthorizationFailed)
}

fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
