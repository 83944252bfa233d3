//! ShareGroupHeartbeat: joining, heartbeating and leaving, session timeouts, and the target assignment.

use super::assign::{Subscriber, assign};
use super::record::{Current, Record, Subscription};
use super::{Initialization, Member, ShareGroup};
use crate::consumer::{JOIN_EPOCH, LEAVE_EPOCH, Partitions};
use crate::{Alarm, Cause, Cx, Refusal};
use kq_base::collections::CollectMap;
use kq_base::types::{Epoch, ErrorCode, Millis};
use kq_config::{ShareGroupSettings, ShareSettings};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum length of a member id, in UTF-16 units: that of a UUID with hyphens.
const MEMBER_ID_CHARS_MAX: usize = 36;
/// The shortest heartbeat interval, which members get while a new assignment is imminent.
const SHORT_HEARTBEAT_INTERVAL_MS: Millis = 100;

/// The settings that a heartbeat depends on.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub max_size: i32,
    pub session_timeout_ms: Millis,
    pub heartbeat_interval_ms: Millis,
    pub assignment_interval_ms: Millis,
    pub initialize_retry_interval_ms: Millis,
}

impl Settings {
    pub fn new(broker: &ShareSettings, group: &ShareGroupSettings) -> Settings {
        Settings {
            max_size: broker.max_size,
            session_timeout_ms: group.session_timeout_ms.into(),
            heartbeat_interval_ms: group.heartbeat_interval_ms.into(),
            assignment_interval_ms: group.assignment_interval_ms.into(),
            initialize_retry_interval_ms: broker.initialize_retry_interval_ms,
        }
    }
}

/// A ShareGroupHeartbeat request. `None` means unchanged since the last request.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    pub member_id: String,
    /// 0 to join, -1 to leave.
    pub member_epoch: Epoch,
    pub rack_id: Option<String>,
    pub topic_names: Option<BTreeSet<String>>,
    pub client_id: String,
    pub client_host: String,
}

#[derive(Debug, Default, PartialEq)]
pub struct HeartbeatReply {
    pub member_epoch: Epoch,
    /// 0 if the member left.
    pub heartbeat_interval_ms: i32,
    /// The member's full assignment, or `None` if it is unchanged.
    pub assignment: Option<Partitions>,
    /// The share-partitions to initialize once the heartbeat's records are committed.
    pub initialization: Option<Initialization>,
}

/// Validates a heartbeat without consulting the group.
///
/// # Errors
/// INVALID_REQUEST.
pub fn check_heartbeat(group_id: &str, request: &Heartbeat) -> Result<(), Refusal> {
    let is_blank = |text: &str| text.trim().is_empty();
    let message = if !(1..=MEMBER_ID_CHARS_MAX).contains(&request.member_id.encode_utf16().count()) {
        "Invalid member id in the request."
    } else if is_blank(&request.member_id) {
        "MemberId can't be empty."
    } else if is_blank(group_id) {
        "GroupId can't be empty."
    } else if request.rack_id.as_deref().is_some_and(is_blank) {
        "RackId can't be empty."
    } else if request.member_epoch == JOIN_EPOCH && request.topic_names.as_ref().is_none_or(BTreeSet::is_empty) {
        "SubscribedTopicNames must be set in first request."
    } else if request.member_epoch < LEAVE_EPOCH {
        "MemberEpoch is invalid."
    } else {
        return Ok(());
    };
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

impl ShareGroup {
    /// Handles a heartbeat that passed [`check_heartbeat`]. A rejected heartbeat changes nothing.
    ///
    /// # Errors
    /// UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH, GROUP_MAX_SIZE_REACHED, or INVALID_REQUEST if the subscription is too
    /// large to store.
    pub fn heartbeat(
        &mut self,
        cx: &Cx<'_>,
        settings: &Settings,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Refusal> {
        let id = request.member_id.as_str();
        if request.member_epoch == LEAVE_EPOCH {
            self.member(id)?;
            self.remove_member(cx, id, "a member left");
            return Ok(HeartbeatReply { member_epoch: LEAVE_EPOCH, ..HeartbeatReply::default() });
        }
        self.check_member(settings, request)?;
        self.rebalance = self.update_subscription(cx, request)?.or_else(|| self.check_topics(cx));
        if self.rebalance.is_some() {
            self.bump_epoch(cx);
        }
        let initialization = self.initialize_subscribed(cx, settings.initialize_retry_interval_ms);
        let retry_ms = self.update_target(cx, settings);
        // A member that sends its previous epoch may have missed the response with its assignment.
        let is_behind = request.member_epoch != self.member(id)?.current.epoch;
        let is_changed = self.reconcile(cx, id);
        self.extend_session(id, cx.now.saturating_add(settings.session_timeout_ms));

        let current = &self.member(id)?.current;
        let needs_assignment = is_changed || is_behind || request.topic_names.is_some();
        let interval_ms = retry_ms.map_or(Millis::MAX, |ms| ms.max(SHORT_HEARTBEAT_INTERVAL_MS));
        Ok(HeartbeatReply {
            member_epoch: current.epoch,
            heartbeat_interval_ms: i32::try_from(interval_ms.min(settings.heartbeat_interval_ms)).unwrap_or(i32::MAX),
            assignment: needs_assignment.then(|| current.assigned.clone()),
            initialization,
        })
    }

    /// Gives every member a session that lasts until `deadline`, after a load or a pause.
    pub fn begin_sessions(&mut self, deadline: Millis) {
        for id in self.members.keys() {
            self.sessions.insert(id.clone(), deadline);
            self.outcome.alarms.push((deadline, Alarm::Member(id.as_str().into())));
        }
    }

    /// Handles an alarm, removing the member if its session has expired.
    pub(crate) fn alarm(&mut self, cx: &Cx<'_>, alarm: &Alarm) {
        let Alarm::Member(id) = alarm else { return };
        match self.sessions.get(&**id).copied() {
            Some(deadline) if deadline <= cx.now => self.remove_member(cx, id, "a member timed out"),
            Some(deadline) => self.outcome.alarms.push((deadline, alarm.clone())),
            None => {}
        }
    }

    fn member(&self, id: &str) -> Result<&Member, Refusal> {
        self.members.get(id).ok_or_else(|| {
            Refusal::new(ErrorCode::UnknownMemberId, format!("Member {id} is not a member of group {}.", self.id))
        })
    }

    fn check_member(&self, settings: &Settings, request: &Heartbeat) -> Result<(), Refusal> {
        let max_size = usize::try_from(settings.max_size).unwrap_or(0);
        if self.members.len() >= max_size && !self.members.contains_key(&request.member_id) {
            let message = format!("The share group has reached its maximum capacity of {max_size} members.");
            return Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message));
        }
        if request.member_epoch == JOIN_EPOCH {
            return Ok(());
        }
        let received = request.member_epoch;
        let current = &self.member(&request.member_id)?.current;
        if received == current.epoch || received == current.previous_epoch {
            return Ok(());
        }
        let message = format!(
            "Member epoch {received} is neither the current one ({}) nor the previous one ({}). Rejoin the group.",
            current.epoch, current.previous_epoch
        );
        Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
    }

    /// Stores the member's details. Returns a cause if its topics have changed.
    fn update_subscription(&mut self, cx: &Cx<'_>, request: &Heartbeat) -> Result<Option<Cause>, Refusal> {
        let id = &request.member_id;
        let old = self.members.get(id).map(|member| &member.subscription);
        let new = Subscription {
            rack_id: request.rack_id.as_ref().or(old.and_then(|old| old.rack_id.as_ref())).cloned(),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            topic_names: request.topic_names.as_ref().or(old.map(|old| &old.topic_names)).cloned().unwrap_or_default(),
        };
        let cause = match old {
            None => Some(Cause::member("a member joined", id)),
            Some(old) if *old == new => return Ok(None),
            Some(old) if old.topic_names == new.topic_names => None,
            Some(_) => Some(Cause::member("a member changed its subscription", id)),
        };
        let record = Record::Member(id.clone(), Some(new));
        let (key, value) = record.encode(&self.id);
        if key.len() + value.map_or(0, |value| value.len()) > cx.record_bytes_max {
            let message = format!("The subscription exceeds {} bytes. Subscribe to fewer topics.", cx.record_bytes_max);
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        self.write(record);
        Ok(cause)
    }

    /// Returns a cause if the subscribed topics, or their initialized partitions, call for a new assignment.
    fn check_topics(&mut self, cx: &Cx<'_>) -> Option<Cause> {
        if self.current_hash(cx) != self.metadata_hash {
            return Some(Cause::group("the subscribed topics changed"));
        }
        if self.assignment_epoch < self.epoch || std::mem::replace(&mut self.is_target_checked, true) {
            return None;
        }
        let mut assigned = Partitions::new();
        for (topic, partitions) in self.targets.values().flatten() {
            assigned.entry(*topic).or_default().extend(partitions);
        }
        (assigned != self.assignable(cx)).then(|| Cause::group("share-partitions were initialized"))
    }

    /// The initialized partitions of the subscribed topics.
    fn assignable(&self, cx: &Cx<'_>) -> Partitions {
        let topics = self.subscribed.keys().filter_map(|name| cx.topics.id_of(name));
        topics.filter_map(|topic| Some((topic, self.state.initialized.get(&topic)?.clone()))).collect_map()
    }

    /// Computes the target assignment if it is due. If a new one is imminent, returns the time until then.
    fn update_target(&mut self, cx: &Cx<'_>, settings: &Settings) -> Option<Millis> {
        let is_initializing = cx.now < self.initializing_until && self.has_uninitialized_attempts();
        if self.assignment_epoch < self.epoch {
            // An assignment without the initializing partitions would delay the next one by a whole interval.
            if is_initializing && settings.assignment_interval_ms > 0 {
                return Some(0);
            }
            // The timestamp may come from a coordinator whose clock is ahead.
            let elapsed_ms = cx.now.saturating_sub(self.assigned_at);
            if self.assigned_at != 0 && (0..settings.assignment_interval_ms).contains(&elapsed_ms) {
                return Some(settings.assignment_interval_ms - elapsed_ms);
            }
            self.compute_target(cx);
        }
        is_initializing.then_some(0)
    }

    fn compute_target(&mut self, cx: &Cx<'_>) {
        let assignable = self.assignable(cx);
        let mut subscribers = Vec::new();
        let mut resolved: BTreeMap<&BTreeSet<String>, BTreeSet<_>> = BTreeMap::new();
        for (id, member) in &self.members {
            let names = &member.subscription.topic_names;
            let ids =
                || names.iter().filter_map(|name| cx.topics.id_of(name)).filter(|topic| assignable.contains_key(topic));
            let topics = resolved.entry(names).or_insert_with(|| ids().collect()).clone();
            subscribers.push(Subscriber { topics, previous: self.targets.get(id) });
        }
        let targets = self.members.keys().zip(assign(&subscribers, &assignable));
        let changed = targets.filter(|(id, target)| self.targets.get(*id) != Some(target));
        let mut records: Vec<Record> = changed.map(|(id, target)| Record::Target(id.clone(), Some(target))).collect();
        records.push(Record::TargetEpoch(Some((self.epoch, cx.now))));
        for record in records {
            self.write(record);
        }
    }

    /// Moves a member to its target, without topics that it has dropped or that were deleted since the target was
    /// computed. Returns whether its partitions have changed.
    fn reconcile(&mut self, cx: &Cx<'_>, id: &str) -> bool {
        let Member { subscription, current } = &self.members[id];
        let mut assigned = self.targets.get(id).cloned().unwrap_or_default();
        assigned
            .retain(|topic, _| cx.topics.name_of(*topic).is_some_and(|name| subscription.topic_names.contains(name)));
        let epoch = self.assignment_epoch;
        let is_changed = assigned != current.assigned;
        if is_changed || epoch != current.epoch {
            let previous_epoch = if epoch == current.epoch { current.previous_epoch } else { current.epoch };
            self.write(Record::Current(id.to_owned(), Some(Current { epoch, previous_epoch, assigned })));
        }
        is_changed
    }

    fn extend_session(&mut self, id: &str, deadline: Millis) {
        // The alarm for an earlier deadline sets the next one when it fires.
        if self.sessions.insert(id.to_owned(), deadline).is_none_or(|old| deadline < old) {
            self.outcome.alarms.push((deadline, Alarm::Member(id.into())));
        }
    }

    fn remove_member(&mut self, cx: &Cx<'_>, id: &str, reason: &'static str) {
        self.write(Record::Current(id.to_owned(), None));
        self.write(Record::Target(id.to_owned(), None));
        self.write(Record::Member(id.to_owned(), None));
        self.bump_epoch(cx);
        self.sessions.remove(id);
        self.rebalance = Some(Cause::member(reason, id));
    }
}
