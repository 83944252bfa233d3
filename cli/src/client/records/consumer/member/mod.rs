//! Group membership with the classic protocol: JoinGroup, SyncGroup, Heartbeat, OffsetCommit and LeaveGroup.
//!
//! Uses the `range` assignor, so it can share a group with clients that use Kafka's RangeAssignor. It is
//! single-threaded, so heartbeats stop while standard output is blocked. A member that is evicted as a result rejoins.

mod leader;
mod offsets;

use crate::client::connection::coordinator::explain;
use crate::client::connection::{Kafka, Link, Settings, TopicPartition};
use crate::failure::{Failure, Kind, PROTOCOL_ERROR};
use crate::shell::quoted;
use crate::stall;
use crate::wait::Wait;
use kq::api::Api;
use kq::api::heartbeat::{Heartbeat, HeartbeatRequest};
use kq::api::join_group::{JoinGroup, JoinGroupRequest, JoinGroupRequestProtocol};
use kq::api::leave_group::{LeaveGroup, LeaveGroupRequest, MemberIdentity};
use kq::api::offset_commit::OffsetCommit;
use kq::api::sync_group::{SyncGroup, SyncGroupRequest};
use kq::client::Response;
use kq::error::ErrorCode;
use kq::types::NodeId;
use kq::wire::consumer_protocol::{
    AssignedPartitions, ConsumerProtocolAssignment, ConsumerProtocolSubscription, PROTOCOL_TYPE,
};
use std::collections::BTreeSet;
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
pub struct GroupTimeouts {
    /// `session.timeout.ms`
    pub session: Duration,
    /// `max.poll.interval.ms`: how long a rebalance waits for members.
    pub rebalance: Duration,
    /// `heartbeat.interval.ms`
    pub heartbeat: Duration,
}

/// The outcome of a heartbeat or commit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MemberStatus {
    /// The assignment is still valid.
    Stable,
    /// The request did not reach the coordinator and can be retried.
    CoordinatorUnreachable,
    /// The group is rebalancing, and the member must rejoin.
    Rejoin,
}

/// A member of a group.
pub struct Member {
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
    pub fn new(group: &str, instance: Option<&str>, times: GroupTimeouts, interrupted: Arc<AtomicBool>) -> Member {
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
    pub fn join(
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
        let assignments = if leads { leader::assign(kafka, &joined)? } else { Vec::new() };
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
    pub fn heartbeat(&mut self, kafka: &mut Kafka) -> Result<MemberStatus, Failure> {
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
    pub fn leave(&mut self, kafka: &mut Kafka) {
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
    pub fn prepare_close(&mut self, kafka: &mut Kafka) {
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

/// Whether a request failed because of the login, an ACL or an overlong name, which another attempt would not change.
fn is_final(failure: &Failure) -> bool {
    failure.is_authentication() || failure.kind == Kind::Usage || failure.is(ErrorCode::GroupAuthorizationFailed)
}

fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
