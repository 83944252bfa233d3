//! Group membership with the classic protocol: JoinGroup, SyncGroup, Heartbeat, OffsetCommit and LeaveGroup.
//!
//! Uses the `range` assignor, so it can share a group with clients that use Kafka's RangeAssignor. It is
//! single-threaded, so heartbeats stop while standard output is blocked. A member that is evicted as a result rejoins.

mod lead;
mod offsets;

use crate::failure::Failure;
use crate::kafka::groups::explain;
use crate::kafka::offsets::TopicPartition;
use crate::kafka::{Kafka, Link, Settings};
use crate::ui::Ui;
use kq::api::Api;
use kq::api::heartbeat::{Heartbeat, HeartbeatRequest};
use kq::api::join_group::{JoinGroup, JoinGroupRequest, JoinGroupRequestProtocol};
use kq::api::leave_group::{LeaveGroup, LeaveGroupRequest, MemberIdentity};
use kq::api::sync_group::{SyncGroup, SyncGroupRequest};
use kq::client::Answer;
use kq::error::ErrorCode;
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
const LOOK: Duration = Duration::from_millis(100);
/// Extra time beyond the rebalance timeout before the connection is considered dead.
const JOIN_SLACK: Duration = Duration::from_secs(5);
/// Time allowed for leaving the group. The command exits after it regardless.
const LEAVE_PATIENCE: Duration = Duration::from_secs(5);

/// Group membership timeouts and intervals.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// `session.timeout.ms`
    pub session: Duration,
    /// `max.poll.interval.ms`: how long a rebalance waits for members.
    pub rebalance: Duration,
    /// `heartbeat.interval.ms`
    pub heartbeat: Duration,
}

/// The outcome of a heartbeat or commit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Word {
    /// The assignment is still valid.
    Stay,
    /// The request did not reach the coordinator and can be retried.
    Unheard,
    /// The group is rebalancing, and the member must rejoin.
    Rejoin,
}

/// A member of a group.
pub struct Member {
    group: String,
    instance: Option<String>,
    times: Times,
    interrupted: Arc<AtomicBool>,
    id: String,
    generation: i32,
    link: Option<Link>,
    beat: Instant,
}

impl Member {
    /// Creates a member that has not joined yet.
    pub fn new(group: &str, instance: Option<&str>, times: Times, interrupted: Arc<AtomicBool>) -> Member {
        Member {
            group: group.into(),
            instance: instance.map(Into::into),
            times,
            interrupted,
            id: String::new(),
            generation: -1,
            link: None,
            beat: Instant::now(),
        }
    }

    /// Joins the group with a subscription to `topics`. Returns the assignment, or `None` if interrupted.
    ///
    /// # Errors
    /// Fails if the coordinator rejects this member or cannot be found in time.
    pub fn join(
        &mut self,
        kafka: &mut Kafka,
        ui: &Ui,
        topics: &BTreeSet<String>,
    ) -> Result<Option<Vec<TopicPartition>>, Failure> {
        let mut deadline = Instant::now() + kafka.settings().timeout;
        loop {
            kafka.set_deadline(deadline);
            match self.attempt(kafka, ui, topics) {
                Ok(Attempt::Joined(partitions)) => return Ok(Some(partitions)),
                Ok(Attempt::Interrupted) => return Ok(None),
                // Another rebalance or a new member ID counts as progress, so the deadline is extended.
                Ok(Attempt::Again) => deadline = Instant::now() + kafka.settings().timeout,
                Ok(Attempt::Lost(failure)) => {
                    ui.detail(format!("{}; rediscovering the coordinator", failure.message));
                    self.link = None;
                    if Instant::now() >= deadline {
                        return Err(failure);
                    }
                    std::thread::sleep(LOOK);
                }
                Err(failure) => return Err(failure),
            }
            if self.interrupted.load(Ordering::Relaxed) {
                return Ok(None);
            }
        }
    }

    fn attempt(&mut self, kafka: &mut Kafka, ui: &Ui, topics: &BTreeSet<String>) -> Result<Attempt, Failure> {
        let subscription = ConsumerProtocolSubscription {
            topics: topics.iter().map(|topic| topic.as_str().into()).collect(),
            ..Default::default()
        };
        let request = JoinGroupRequest {
            group_id: self.group.clone().into(),
            session_timeout_ms: millis(self.times.session),
            rebalance_timeout_ms: millis(self.times.rebalance),
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: PROTOCOL.into(),
                metadata: subscription.to_bytes(EMBEDDED_VERSION).into(),
            }],
            reason: None,
        };
        let answer = match self.ask::<JoinGroup>(kafka, &request, i16::MAX)? {
            Asked::Answer(answer) => answer,
            Asked::Interrupted => return Ok(Attempt::Interrupted),
            Asked::Broken(failure) => return Ok(Attempt::Lost(failure)),
        };
        let joined = answer.read()?;
        let code = ErrorCode::from_code(joined.error_code);
        match code {
            ErrorCode::None => {}
            ErrorCode::MemberIdRequired => {
                self.id = joined.member_id.to_string();
                return Ok(Attempt::Again);
            }
            code => return self.refused(code),
        }
        self.id = joined.member_id.to_string();
        self.generation = joined.generation_id;
        let leads = joined.leader == joined.member_id && !joined.skip_assignment;
        let assignments = if leads { lead::deal(kafka, &joined)? } else { Vec::new() };
        let request = SyncGroupRequest {
            group_id: self.group.clone().into(),
            generation_id: self.generation,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: joined.protocol_name.clone(),
            assignments,
        };
        let answer = match self.ask::<SyncGroup>(kafka, &request, i16::MAX)? {
            Asked::Answer(answer) => answer,
            Asked::Interrupted => return Ok(Attempt::Interrupted),
            Asked::Broken(failure) => return Ok(Attempt::Lost(failure)),
        };
        let synced = answer.read()?;
        let code = ErrorCode::from_code(synced.error_code);
        if !code.is_none() {
            return self.refused(code);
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
        self.beat = Instant::now();
        let shown: Vec<String> = partitions.iter().map(|place| format!("{}-{}", place.0, place.1)).collect();
        ui.detail(format!(
            "group {}, generation {}: {} was assigned {} partition(s): {}",
            self.group,
            self.generation,
            self.id,
            partitions.len(),
            shown.join(" ")
        ));
        Ok(Attempt::Joined(partitions))
    }

    /// Maps an error code from the coordinator to the next step in joining.
    fn refused(&mut self, code: ErrorCode) -> Result<Attempt, Failure> {
        let failure = explain(code, format!("group {}", self.group), None);
        match code {
            ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => {
                if code == ErrorCode::UnknownMemberId {
                    self.id.clear();
                }
                self.generation = -1;
                Ok(Attempt::Again)
            }
            ErrorCode::RebalanceInProgress => Ok(Attempt::Again),
            ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress => Ok(Attempt::Lost(failure)),
            ErrorCode::InconsistentGroupProtocol => Err(failure.hint(format!(
                "kq supports only the {PROTOCOL} assignor; `kq group describe {} --state` shows the group's assignor",
                self.group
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
    pub fn heartbeat(&mut self, kafka: &mut Kafka) -> Result<Word, Failure> {
        if self.beat.elapsed() < self.times.heartbeat {
            return Ok(Word::Stay);
        }
        self.beat = Instant::now();
        let request = HeartbeatRequest {
            group_id: self.group.clone().into(),
            generation_id: self.generation,
            member_id: self.id.clone().into(),
            group_instance_id: self.instance.clone().map(Into::into),
        };
        match self.ask::<Heartbeat>(kafka, &request, i16::MAX)? {
            Asked::Answer(answer) => {
                let code = answer.read()?.error_code;
                self.told(ErrorCode::from_code(code))
            }
            // The next heartbeat rediscovers the coordinator. The session timeout spans several heartbeats.
            Asked::Interrupted | Asked::Broken(_) => Ok(Word::Unheard),
        }
    }

    /// Maps the error code of a heartbeat or commit to the member's status.
    fn told(&mut self, code: ErrorCode) -> Result<Word, Failure> {
        match code {
            ErrorCode::None => Ok(Word::Stay),
            code => match self.refused(code)? {
                Attempt::Again => Ok(Word::Rejoin),
                _ => {
                    self.link = None;
                    Ok(Word::Unheard)
                }
            },
        }
    }

    /// Sends LeaveGroup so that the group rebalances without waiting for the session timeout. Static members do not
    /// leave, because they are expected to return.
    pub fn leave(&mut self, kafka: &mut Kafka, ui: &Ui) {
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
        match self.ask::<LeaveGroup>(kafka, &request, i16::MAX) {
            Ok(Asked::Answer(_) | Asked::Interrupted) => {}
            Ok(Asked::Broken(failure)) | Err(failure) => {
                ui.detail(format!("cannot leave the group: {}", failure.message))
            }
        }
    }

    /// Clears the interrupt flag and shortens the timeouts, so that the final requests can be sent after Ctrl-C.
    pub fn last_words(&mut self, kafka: &mut Kafka) {
        self.interrupted = Arc::default();
        self.times.rebalance = Duration::ZERO;
        self.times.session = self.times.session.min(JOIN_SLACK);
        kafka.set_deadline(Instant::now() + LEAVE_PATIENCE);
    }

    /// Sends a request to the coordinator and waits for the response, which may take as long as a rebalance.
    fn ask<A: Api>(
        &mut self,
        kafka: &mut Kafka,
        request: &A::Request<'_>,
        version_max: i16,
    ) -> Result<Asked<A>, Failure> {
        if self.link.is_none() {
            let id = match kafka.coordinator(&self.group) {
                Ok(id) => id,
                Err(failure) => return Ok(Asked::Broken(failure)),
            };
            let settings = Settings {
                request_timeout: (self.times.rebalance + JOIN_SLACK).max(kafka.settings().request_timeout),
                ..kafka.settings().clone()
            };
            match kafka.open_with(id, &settings) {
                Ok(link) => self.link = Some(link),
                Err(failure) => return Ok(Asked::Broken(failure)),
            }
        }
        let Some(link) = self.link.as_mut() else { return Ok(Asked::Interrupted) };
        // Only JoinGroup and SyncGroup wait for other members.
        let patience = match A::KEY {
            JoinGroup::KEY | SyncGroup::KEY => self.times.rebalance + JOIN_SLACK,
            _ => kafka.settings().request_timeout.min(self.times.session),
        };
        let patience = Instant::now() + patience;
        let mut send = || {
            link.send_up_to::<A>(request, version_max)?;
            while !link.has_answer(LOOK)? {
                if self.interrupted.load(Ordering::Relaxed) {
                    return Ok(None);
                }
                if Instant::now() >= patience {
                    return Err(Failure::timed_out(format!("the coordinator did not respond to {} in time", A::NAME)));
                }
            }
            link.receive::<A>(patience).map(Some)
        };
        match send() {
            Ok(Some(answer)) => Ok(Asked::Answer(answer)),
            Ok(None) => {
                // Drop the connection, because the abandoned response would still arrive on it.
                self.link = None;
                Ok(Asked::Interrupted)
            }
            Err(failure) if failure.code == "PROTOCOL" => Err(failure),
            Err(failure) => {
                self.link = None;
                Ok(Asked::Broken(failure))
            }
        }
    }
}

/// The result of a request to the coordinator.
enum Asked<A: Api> {
    Answer(Answer<A>),
    Interrupted,
    Broken(Failure),
}

/// The result of one attempt to join.
enum Attempt {
    Joined(Vec<TopicPartition>),
    /// Retry immediately with the updated member state.
    Again,
    /// The coordinator has moved or is not ready.
    Lost(Failure),
    Interrupted,
}

fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
