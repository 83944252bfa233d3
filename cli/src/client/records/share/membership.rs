//! The thread that keeps the group membership alive and maps the assigned partitions to their leaders.

use super::locks::TopicIdPartition;
use super::session::Session;
use super::state::{Leader, Shared, is_fatal};
use crate::connection::{Kafka, To};
use kq::api::share_fetch::ShareFetch;
use kq::api::share_group_heartbeat::{ShareGroupHeartbeat, ShareGroupHeartbeatRequest};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::stall;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The first ShareFetch version with record-limit mode and lock renewal.
const SHARE_FETCH_VERSION_MIN: i16 = 2;
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
/// Time limit of one heartbeat or metadata refresh. It is far below the session timeout, so that the member finds a
/// new coordinator in time.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failure, and the minimum interval between metadata refreshes.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

pub(crate) struct Membership {
    shared: Arc<Shared>,
    kafka: Kafka,
    coordinator: Option<NodeId>,
    epoch: i32,
    interval: Duration,
    assignment: Vec<TopicIdPartition>,
    sessions: Vec<JoinHandle<()>>,
}

impl Membership {
    pub(crate) fn new(shared: Arc<Shared>) -> Membership {
        Membership {
            kafka: Kafka::new(shared.settings.clone()),
            shared,
            coordinator: None,
            epoch: JOIN_EPOCH,
            interval: RETRY_BACKOFF,
            assignment: Vec::new(),
            sessions: Vec::new(),
        }
    }

    /// Sends heartbeats in quick succession until there is an assignment. The first response of a new group has none,
    /// and the regular interval is several seconds.
    pub(crate) fn join(&mut self, stop: &AtomicBool) -> Result<(), Failure> {
        let version = self.kafka.link(To::Any)?.connection().version_of::<ShareFetch>();
        if !version.is_ok_and(|version| version >= SHARE_FETCH_VERSION_MIN) {
            return Err(unsupported(None));
        }
        let mut retry = self.kafka.retry();
        loop {
            let result = self.heartbeat();
            let is_final = !self.assignment.is_empty() || result.as_ref().is_err_and(is_fatal);
            let reason = result.as_ref().map_or_else(stall::describe, |_| "the group has assigned no partition".into());
            if is_final || stop.load(Ordering::Relaxed) || !retry.pause(reason) {
                return result;
            }
        }
    }

    /// Runs until the consumer closes. Then waits for the sessions to close, and leaves the group.
    pub(crate) fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        let mut heartbeat_at = Instant::now() + self.interval;
        let mut refresh_at = Instant::now();
        let mut failures = 0;
        loop {
            let mut state = shared.lock();
            let due = if state.is_metadata_stale { heartbeat_at.min(refresh_at) } else { heartbeat_at };
            let now = Instant::now();
            if state.is_closing {
                break;
            } else if now < due {
                drop(shared.wait(state, due));
                continue;
            }
            let refreshes = state.is_metadata_stale && refresh_at <= now;
            state.is_metadata_stale &= !refreshes;
            drop(state);
            let result = if refreshes {
                let result = self.find_leaders();
                refresh_at = Instant::now() + RETRY_BACKOFF;
                result
            } else {
                let result = self.heartbeat();
                heartbeat_at = Instant::now() + if result.is_ok() { self.interval } else { RETRY_BACKOFF };
                result
            };
            match result {
                Ok(()) if refreshes => {}
                Ok(()) => failures = 0,
                Err(failure) => {
                    failures += 1;
                    shared.lock().request_failed(failure, failures);
                }
            }
            shared.changed.notify_all();
        }
        for session in self.sessions.drain(..) {
            let _ = session.join();
        }
        // If this fails, the coordinator removes the member after the session timeout.
        if self.coordinator.is_some() && self.epoch != JOIN_EPOCH {
            self.epoch = LEAVE_EPOCH;
            if let Err(failure) = self.heartbeat() {
                tracing::debug!("cannot leave the group: {failure}");
            }
        }
    }

    fn heartbeat(&mut self) -> Result<(), Failure> {
        let shared = Arc::clone(&self.shared);
        self.kafka.set_deadline(Instant::now() + STEP_TIMEOUT);
        let coordinator = match self.coordinator.take() {
            Some(id) => id,
            None => self.kafka.coordinator(&shared.group)?,
        };
        // Naming the topic every time makes the coordinator repeat the assignment, so a lost response does no harm.
        let request = ShareGroupHeartbeatRequest {
            group_id: shared.group.as_str().into(),
            member_id: shared.member_id.as_str().into(),
            member_epoch: self.epoch,
            rack_id: None,
            subscribed_topic_names: (self.epoch != LEAVE_EPOCH).then(|| vec![shared.topic.as_str().into()]),
        };
        let answer = self.kafka.call::<ShareGroupHeartbeat>(To::Broker(coordinator), &request)?;
        let response = answer.read()?;
        let code = ErrorCode::from_code(response.error_code);
        let message = response.error_message.as_deref();
        let failure = || Failure::from_error_code(code, format!("share group {}", shared.group), message);
        match code {
            ErrorCode::None => {}
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound
                if self.epoch != JOIN_EPOCH =>
            {
                tracing::debug!("{}; joining again", failure());
                self.epoch = JOIN_EPOCH;
                self.interval = RETRY_BACKOFF;
                return Ok(());
            }
            ErrorCode::GroupIdNotFound => {
                return Err(failure().hint("a group of another type has this name; choose another name"));
            }
            ErrorCode::UnsupportedVersion => return Err(unsupported(message)),
            _ => return Err(failure()),
        }
        self.coordinator = Some(coordinator);
        self.epoch = response.member_epoch;
        let interval_ms = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0);
        self.interval = Duration::from_millis(interval_ms).max(RETRY_BACKOFF);
        if let Some(assignment) = &response.assignment {
            let mut partitions = Vec::new();
            for topic in &assignment.topic_partitions {
                partitions.extend(topic.partitions.iter().map(|index| (topic.topic_id, *index)));
            }
            shared.lock().is_metadata_stale |= partitions != self.assignment;
            self.assignment = partitions;
        }
        Ok(())
    }

    /// Refreshes the metadata, gives each leader its partitions, and starts the sessions of new leaders.
    fn find_leaders(&mut self) -> Result<(), Failure> {
        let topic = self.shared.topic.as_str();
        self.kafka.set_deadline(Instant::now() + STEP_TIMEOUT);
        self.kafka.refresh(&[topic])?;
        let topic_id = self.kafka.topic(topic)?.id;
        let mut state = self.shared.lock();
        state.leaders.values_mut().for_each(|leader| leader.partitions.clear());
        for &(assigned_id, index) in &self.assignment {
            // The ids differ for a while after the topic was recreated.
            let Some(broker) = self.kafka.cluster.leader(topic, index).ok().filter(|_| assigned_id == topic_id) else {
                state.is_metadata_stale = true;
                continue;
            };
            let leader = state.leaders.entry(broker.id).or_insert_with(|| {
                let session = Session::new(Arc::clone(&self.shared), broker.id);
                self.sessions.push(std::thread::spawn(move || session.run()));
                Leader::new(broker.clone(), Instant::now())
            });
            leader.broker.clone_from(broker);
            leader.partitions.insert((topic_id, index));
        }
        state.leaders.values_mut().for_each(|leader| leader.has_records &= !leader.partitions.is_empty());
        Ok(())
    }
}

fn unsupported(message: Option<&str>) -> Failure {
    Failure::from_error_code(ErrorCode::UnsupportedVersion, "cannot use share groups", message).hint(
        "every broker must be a kqd newer than 0.1.0, or Apache Kafka 4.2 or later; `kq feature list` shows \
         share.version",
    )
}
