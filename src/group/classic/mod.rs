//! A classic group: JoinGroup, SyncGroup, Heartbeat, LeaveGroup.
//!
//! ```text
//!                 first join                      all joined, or timeout
//!   Empty ───────────────────▶ PreparingRebalance ─────────────────▶ CompletingRebalance
//!     ▲                          ▲    ▲        │                       │      │
//!     └── no members left ───────┼────┼────────┘      a member joins,  │      │ the leader's
//!                                │    └────────── leaves or times out ─┘      │ assignment
//!                                │                                            ▼
//!                                └─── a member joins, leaves or times out ── Stable
//! ```
//!
//! A group's record is a snapshot. It is written when the leader sends the assignment, when a static member is replaced
//! without a rebalance, and when the group becomes empty. Changes between snapshots are soft state.

mod downgraded;
mod join;
mod phase;
mod size;
mod sync;

use super::command::{Described, DescribedMember, Token};
use super::counts::NAME_BYTES;
use super::offsets::Expiry;
use super::record::{GroupMetadataKey, GroupMetadataValue, MemberMetadata};
use super::{Alarm, Cause, Cx, GroupId, GroupOutcome, GroupRecord, GroupReply};
use crate::history::EventKind;
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::Reader;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Protocol type of consumers. The coordinator can parse member metadata only for this type.
pub(crate) const CONSUMER_PROTOCOL: &str = "consumer";
/// Time after which a new member with an unanswered JoinGroup is removed. It does not know its id yet, so it cannot
/// send heartbeats.
const NEW_MEMBER_JOIN_TIMEOUT_MS: Millis = 300_000;
/// Maximum number of member ids per group that were issued but not yet used (KIP-394).
const PENDING_MEMBERS_MAX: usize = 100_000;
/// Maximum number of topics parsed from a member's subscription.
const SUBSCRIBED_TOPICS_MAX: usize = 100_000;
/// The memory of a member without its metadata and assignment, in a map that is half full.
const MEMBER_BYTES: usize = 600;

/// State of a classic group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The group has no members.
    Empty,
    /// Waiting for members to join.
    PreparingRebalance,
    /// Waiting for the leader's assignment.
    CompletingRebalance,
    /// The assignment for the current generation is in effect.
    Stable,
}

impl State {
    /// The state's name in Kafka.
    pub(crate) fn name(self) -> &'static str {
        match self {
            State::Empty => "Empty",
            State::PreparingRebalance => "PreparingRebalance",
            State::CompletingRebalance => "CompletingRebalance",
            State::Stable => "Stable",
        }
    }
}

/// A member of a classic group.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Member {
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// Maximum time the member may take to rejoin.
    pub rebalance_timeout_ms: i32,
    /// The member is removed after this long without a heartbeat.
    pub session_timeout_ms: i32,
    /// Names and metadata of the supported protocols, in order of preference.
    pub protocols: Vec<(String, Vec<u8>)>,
    /// The serialized assignment from the leader.
    pub assignment: Vec<u8>,
    /// The assignment is stale: another rebalance started before the leader sent a new one.
    is_outdated: bool,
    is_new: bool,
    joining: Option<Token>,
    syncing: Option<Token>,
    deadline: Millis,
    /// Time of the earliest alarm set for this member.
    armed: Millis,
}

impl Member {
    /// Creates a member with no protocols, assignment or soft state.
    pub(crate) fn new(
        client_id: String,
        client_host: String,
        session_timeout_ms: i32,
        rebalance_timeout_ms: i32,
    ) -> Member {
        Member {
            instance_id: None,
            client_id,
            client_host,
            rebalance_timeout_ms,
            session_timeout_ms,
            protocols: Vec::new(),
            assignment: Vec::new(),
            is_outdated: false,
            is_new: false,
            joining: None,
            syncing: None,
            deadline: Millis::MAX,
            armed: Millis::MAX,
        }
    }

    /// The member's metadata for `protocol`, or empty if it does not support the protocol.
    pub(crate) fn metadata(&self, protocol: &str) -> &[u8] {
        self.protocols.iter().find(|(name, _)| name == protocol).map_or(&[], |(_, metadata)| metadata)
    }

    /// Whether the member is waiting for a JoinGroup or SyncGroup response, and so needs no heartbeat.
    fn is_waiting(&self) -> bool {
        !self.is_new && (self.joining.is_some() || self.syncing.is_some())
    }
}

/// Deadline of the join phase.
#[derive(Clone, Copy, Debug, PartialEq)]
enum JoinPhase {
    /// The phase ends at this time, or earlier once all members have joined.
    Until(Millis),
    /// First rebalance of an empty group: always waits, and extends the delay while members arrive (KIP-134).
    Initial { at: Millis, delay_ms: Millis, remaining_ms: Millis },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ClassicGroup {
    id: GroupId,
    state: State,
    /// Time of the last state change. Unknown for records written in an older version.
    state_timestamp: Option<Millis>,
    generation: i32,
    protocol_type: Option<String>,
    protocol: Option<String>,
    leader: Option<Arc<str>>,
    members: BTreeMap<Arc<str>, Member>,
    /// Member ids of static members, by instance id.
    static_members: BTreeMap<String, Arc<str>>,
    /// Subscribed topics, or `None` if the member metadata cannot be parsed.
    subscribed: Option<BTreeSet<String>>,
    /// Member ids that were issued but not yet used, with their expiry times (KIP-394).
    pending: BTreeMap<Arc<str>, Millis>,
    /// Members that have not sent SyncGroup yet.
    unsynced: BTreeSet<Arc<str>>,
    /// Number of members that support each protocol.
    supported: BTreeMap<String, usize>,
    joining: usize,
    was_empty: bool,
    new_member_added: bool,
    phase: Option<JoinPhase>,
    sync_until: Option<Millis>,
    /// The cause of the rebalance in progress.
    cause: Option<Cause>,
    /// The cause of the last completed rebalance, until the shard takes it.
    completed: Option<Cause>,
    /// The members that the last operation has evicted or has seen leave a rebalance, until the shard takes them.
    removals: Vec<(EventKind, Cause)>,
}

impl ClassicGroup {
    /// Creates an empty group.
    pub(crate) fn new(id: GroupId) -> ClassicGroup {
        ClassicGroup {
            id,
            state: State::Empty,
            state_timestamp: None,
            generation: 0,
            protocol_type: None,
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            subscribed: None,
            pending: BTreeMap::new(),
            unsynced: BTreeSet::new(),
            supported: BTreeMap::new(),
            joining: 0,
            was_empty: true,
            new_member_added: false,
            phase: None,
            sync_until: None,
            cause: None,
            completed: None,
            removals: Vec::new(),
        }
    }

    /// Sets the time of the last state change to `now`.
    pub(crate) fn with_state_timestamp(self, now: Millis) -> ClassicGroup {
        ClassicGroup { state_timestamp: Some(now), ..self }
    }

    pub(crate) fn state(&self) -> State {
        self.state
    }

    pub(crate) fn generation(&self) -> i32 {
        self.generation
    }

    /// The protocol type, or `None` for a group that only commits offsets.
    pub(crate) fn protocol_type(&self) -> Option<&str> {
        self.protocol_type.as_deref()
    }

    /// The selected protocol.
    pub(crate) fn protocol(&self) -> Option<&str> {
        self.protocol.as_deref()
    }

    /// The members, ordered by id.
    pub(crate) fn members(&self) -> impl ExactSizeIterator<Item = (&Arc<str>, &Member)> {
        self.members.iter()
    }

    /// Number of members, including pending ones.
    pub(crate) fn size(&self) -> usize {
        self.members.len() + self.pending.len()
    }

    /// Estimates the memory of the members from the first one.
    pub(crate) fn member_bytes(&self) -> usize {
        let data_bytes = self.members.values().next().map_or(0, |member| {
            let metadata_bytes: usize = member.protocols.iter().map(|(_, metadata)| metadata.len()).sum();
            metadata_bytes + member.assignment.len()
        });
        let names = self.pending.len() + self.subscribed.as_ref().map_or(0, BTreeSet::len);
        self.members.len() * (MEMBER_BYTES + data_bytes) + names * NAME_BYTES
    }

    /// Whether the group has neither members nor pending members.
    pub(crate) fn is_vacant(&self) -> bool {
        self.state == State::Empty && self.pending.is_empty()
    }

    /// Applies a snapshot record. Soft state is kept for members whose subscription matches the snapshot.
    pub(crate) fn replay(&mut self, value: &GroupMetadataValue<'_>) {
        let mut known = std::mem::take(&mut self.members);
        self.static_members.clear();
        self.supported.clear();
        self.joining = 0;
        self.generation = value.generation;
        self.protocol_type = (!value.protocol_type.is_empty()).then(|| value.protocol_type.to_string());
        self.protocol = value.protocol.as_ref().map(ToString::to_string);
        self.leader = value.leader.as_ref().map(|leader| Arc::from(&**leader));
        self.state_timestamp = (value.current_state_timestamp != -1).then_some(value.current_state_timestamp);
        self.state = if value.members.is_empty() { State::Empty } else { State::Stable };
        for m in &value.members {
            let timeout = if m.rebalance_timeout == -1 { m.session_timeout } else { m.rebalance_timeout };
            let fresh = || Member {
                instance_id: m.group_instance_id.as_ref().map(ToString::to_string),
                protocols: vec![(self.protocol.clone().unwrap_or_default(), m.subscription.to_vec())],
                ..Member::new(m.client_id.to_string(), m.client_host.to_string(), m.session_timeout, timeout)
            };
            let (id, member) = known.remove_entry(&*m.member_id).unwrap_or_else(|| (Arc::from(&*m.member_id), fresh()));
            let protocol = self.protocol.as_deref().unwrap_or_default();
            let agrees = member.protocols.iter().any(|(name, of)| name == protocol && **of == *m.subscription);
            // During a load, the member may come from an earlier snapshot, which this one overrides.
            let member = if agrees { member } else { fresh() };
            let assignment = m.assignment.to_vec();
            let rebalance_timeout_ms = timeout;
            let session_timeout_ms = m.session_timeout;
            let is_outdated = false;
            self.insert(id, Member { assignment, is_outdated, rebalance_timeout_ms, session_timeout_ms, ..member });
        }
        self.update_subscribed_topics();
    }

    /// Builds the group's record, taking each member's assignment from `assignment`.
    fn snapshot<'s>(&'s self, assignment: impl Fn(&'s str, &'s Member) -> &'s [u8]) -> GroupRecord<'static> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let member = |(id, m): (&'s Arc<str>, &'s Member)| MemberMetadata {
            member_id: id.to_string().into(),
            group_instance_id: m.instance_id.clone().map(Into::into),
            client_id: m.client_id.clone().into(),
            client_host: m.client_host.clone().into(),
            rebalance_timeout: m.rebalance_timeout_ms,
            session_timeout: m.session_timeout_ms,
            subscription: m.metadata(protocol).to_vec().into(),
            assignment: assignment(id, m).to_vec().into(),
        };
        let value = GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default().into(),
            generation: self.generation,
            protocol: self.protocol.clone().map(Into::into),
            leader: self.leader.as_ref().map(|leader| leader.to_string().into()),
            current_state_timestamp: self.state_timestamp.unwrap_or(-1),
            members: self.members.iter().map(member).collect(),
        };
        GroupRecord::Group(GroupMetadataKey { group: self.id.to_string().into() }, Some(value))
    }

    /// Builds the group's record with the current assignments.
    pub(crate) fn to_record(&self) -> GroupRecord<'static> {
        self.snapshot(|_, member| &member.assignment)
    }

    /// Starts every member's session timer after a load. Also starts a rebalance if the group exceeds its maximum size
    /// or was downgraded and has not rebalanced yet.
    pub(crate) fn activate(&mut self, cx: &Cx<'_>, out: &mut GroupOutcome) {
        self.renew_sessions(cx, out);
        if self.members.len() > cx.settings.max_size.max(1) as usize {
            self.prepare_rebalance(cx, Cause::group("the group is larger than group.max.size"), out);
        } else if self.needs_rebalance() {
            self.prepare_rebalance(cx, Cause::group("the group returned to the classic protocol"), out);
        }
    }

    /// Extends every member's deadline to at least a full session timeout from now.
    pub(crate) fn renew_sessions(&mut self, cx: &Cx<'_>, out: &mut GroupOutcome) {
        // A member loaded from the log has no deadline yet.
        let until = |m: &Member| cx.now.saturating_add(Millis::from(m.session_timeout_ms));
        let has_less = |m: &Member| m.deadline == Millis::MAX || m.deadline < until(m);
        let ids: Vec<Arc<str>> =
            self.members.iter().filter(|(_, m)| has_less(m)).map(|(id, _)| Arc::clone(id)).collect();
        ids.iter().for_each(|id| self.renew_session(cx, id, out));
    }

    /// Takes the tokens of all pending JoinGroup and SyncGroup requests, for the caller to fail.
    pub(crate) fn abandon(&mut self) -> Vec<Token> {
        let waiting = self.members.values_mut().flat_map(|m| [m.joining.take(), m.syncing.take()]);
        self.joining = 0;
        waiting.flatten().collect()
    }

    /// Handles an alarm.
    pub(crate) fn handle_alarm(&mut self, cx: &Cx<'_>, alarm: &Alarm, out: &mut GroupOutcome) {
        match alarm {
            Alarm::Group => self.phase_alarm(cx, out),
            Alarm::Member(id) => self.member_alarm(cx, id, out),
        }
    }

    /// Builds the DescribeGroups response.
    pub(crate) fn describe(&self) -> Described {
        let stable = self.state == State::Stable;
        let protocol = self.protocol.as_deref().filter(|_| stable).unwrap_or_default();
        let members = self.members.iter().map(|(id, m)| DescribedMember {
            member_id: id.to_string(),
            instance_id: m.instance_id.clone(),
            client_id: m.client_id.clone(),
            client_host: m.client_host.clone(),
            metadata: if stable { m.metadata(protocol).to_vec() } else { Vec::new() },
            assignment: if m.is_outdated { Vec::new() } else { m.assignment.clone() },
        });
        Described {
            state: self.state.name(),
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol: protocol.to_owned(),
            members: members.collect(),
        }
    }

    /// The expiry policy for the group's offsets (KIP-211).
    pub(crate) fn expiry(&self) -> Expiry {
        match (&self.protocol_type, self.state) {
            // The group had another type until `since`.
            (None, State::Empty) if self.state_timestamp.is_some() => Expiry::SinceEmpty(self.state_timestamp),
            (None, _) => Expiry::SinceCommit,
            (Some(_), State::Empty) => Expiry::SinceEmpty(self.state_timestamp),
            (Some(kind), State::Stable) if kind == CONSUMER_PROTOCOL && self.subscribed.is_some() => {
                Expiry::SinceCommit
            }
            _ => Expiry::Never,
        }
    }

    /// Whether the group subscribes to `topic`. Consumers with unparsable metadata count as subscribed to every topic.
    pub(crate) fn is_subscribed(&self, topic: &str) -> bool {
        match &self.subscribed {
            Some(topics) => topics.contains(topic),
            None => self.protocol_type.as_deref() == Some(CONSUMER_PROTOCOL),
        }
    }

    /// The topics that the members are known to subscribe to.
    pub(crate) fn subscribed_topics(&self) -> impl Iterator<Item = &String> {
        self.subscribed.iter().flatten()
    }

    /// Checks that offsets may be deleted. An active group of another protocol type may be reading any topic.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP.
    pub(crate) fn check_delete_offsets(&self) -> Result<(), ErrorCode> {
        let consumers = self.protocol_type.as_deref() == Some(CONSUMER_PROTOCOL);
        if self.state == State::Empty || consumers { Ok(()) } else { Err(ErrorCode::NonEmptyGroup) }
    }

    /// Whether the group may be deleted.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP.
    pub(crate) fn check_delete(&self) -> Result<(), ErrorCode> {
        if self.state == State::Empty { Ok(()) } else { Err(ErrorCode::NonEmptyGroup) }
    }

    /// Checks that the member exists and owns `instance_id`, if one is given.
    fn check_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<Arc<str>, ErrorCode> {
        if let Some(instance) = instance_id {
            match self.static_members.get(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(known) if **known != *member_id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        self.members.get_key_value(member_id).map(|(id, _)| Arc::clone(id)).ok_or(ErrorCode::UnknownMemberId)
    }

    /// Adds a member and updates the protocol and join counts.
    pub(super) fn insert(&mut self, id: Arc<str>, member: Member) {
        if let Some(instance) = &member.instance_id {
            self.static_members.insert(instance.clone(), Arc::clone(&id));
        }
        self.count(&member.protocols);
        self.joining += usize::from(member.joining.is_some());
        self.members.insert(id, member);
    }

    fn count(&mut self, protocols: &[(String, Vec<u8>)]) {
        let names: BTreeSet<&String> = protocols.iter().map(|(name, _)| name).collect();
        for name in names {
            match self.supported.get_mut(name) {
                Some(count) => *count += 1,
                None => drop(self.supported.insert(name.clone(), 1)),
            }
        }
    }

    fn uncount(&mut self, protocols: &[(String, Vec<u8>)]) {
        let names: BTreeSet<&String> = protocols.iter().map(|(name, _)| name).collect();
        for name in names {
            let Some(count) = self.supported.get_mut(name) else { continue };
            *count -= 1;
            if *count == 0 {
                self.supported.remove(name);
            }
        }
    }

    /// Removes a member. Its pending requests must already have been answered.
    fn remove(&mut self, id: &str) {
        if let Some(member) = self.members.remove(id) {
            self.uncount(&member.protocols);
            self.joining -= usize::from(member.joining.is_some());
            if let Some(instance) = &member.instance_id {
                self.static_members.remove(instance);
            }
        }
        if self.leader.as_deref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
        self.pending.remove(id);
        self.unsynced.remove(id);
    }

    /// Selects the protocol that most members prefer among those that all members support.
    fn elect_protocol(&self) -> Option<String> {
        let all = self.members.len();
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let vote = member.protocols.iter().find(|(name, _)| self.supported.get(name) == Some(&all));
            if let Some((name, _)) = vote {
                *votes.entry(name).or_default() += 1;
            }
        }
        let most = votes.values().max().copied()?;
        votes.into_iter().find(|(_, count)| *count == most).map(|(name, _)| name.to_owned())
    }

    /// Whether a member with these protocols is compatible with the group.
    fn supports(&self, protocol_type: &str, protocols: &[(String, Vec<u8>)]) -> bool {
        if self.state == State::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        let all = self.members.len();
        let common = |name: &String| self.supported.get(name).copied().unwrap_or(0) == all;
        self.protocol_type.as_deref() == Some(protocol_type) && protocols.iter().any(|(name, _)| common(name))
    }

    /// Recomputes the subscribed topics from the members' metadata.
    fn update_subscribed_topics(&mut self) {
        if self.protocol_type.as_deref() != Some(CONSUMER_PROTOCOL) {
            self.subscribed = None;
            return;
        }
        let Some(protocol) = self.protocol.as_deref() else {
            self.subscribed = self.members.is_empty().then(BTreeSet::new);
            return;
        };
        let each = self.members.values().map(|member| subscription_topics(member.metadata(protocol)));
        self.subscribed = each.collect::<Option<Vec<_>>>().map(|topics| topics.into_iter().flatten().collect());
    }

    /// Restarts the member's session timer.
    fn renew_session(&mut self, cx: &Cx<'_>, id: &Arc<str>, out: &mut GroupOutcome) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.deadline = cx.now.saturating_add(Millis::from(member.session_timeout_ms));
        arm(member, id, out);
    }

    fn transition_to(&mut self, now: Millis, state: State) {
        self.was_empty = self.state == State::Empty;
        self.state = state;
        self.state_timestamp = Some(now);
    }

    fn reply(out: &mut GroupOutcome, token: Option<Token>, reply: impl FnOnce() -> GroupReply) {
        if let Some(token) = token {
            out.replies.push((token, reply()));
        }
    }
}

/// Sets an alarm for the member's deadline, unless an earlier alarm is already set.
fn arm(member: &mut Member, id: &Arc<str>, out: &mut GroupOutcome) {
    if member.armed > member.deadline {
        member.armed = member.deadline;
        out.alarms.push((member.deadline, Alarm::Member(Arc::clone(id))));
    }
}

/// Parses the topic list that starts every version of a consumer subscription. Returns `None` if it is malformed.
fn subscription_topics(metadata: &[u8]) -> Option<Vec<String>> {
    let mut r = Reader::new(metadata);
    r.i16().ok().filter(|version| *version >= 0)?;
    let count = usize::try_from(r.i32().ok()?).ok().filter(|count| *count <= SUBSCRIBED_TOPICS_MAX)?;
    let mut topics = Vec::new();
    for _ in 0..count {
        let len = usize::try_from(r.i16().ok()?).ok()?;
        topics.push(std::str::from_utf8(r.take(len).ok()?).ok()?.to_owned());
    }
    Some(topics)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If a member rejoins with different metadata between two snapshots, a load uses the second.
    #[test]
    fn a_load_uses_the_last_group_snapshot() {
        let snapshot = |generation, subscription: &'static [u8], session_timeout| GroupMetadataValue {
            protocol_type: CONSUMER_PROTOCOL.into(),
            generation,
            protocol: Some("range".into()),
            leader: Some("m".into()),
            current_state_timestamp: 7,
            members: vec![MemberMetadata {
                member_id: "m".into(),
                group_instance_id: None,
                client_id: "c".into(),
                client_host: "/h".into(),
                rebalance_timeout: 9,
                session_timeout,
                subscription: subscription.into(),
                assignment: (&b"share"[..]).into(),
            }],
        };
        let mut group = ClassicGroup::new("g".into());
        group.replay(&snapshot(1, b"old", 5));
        group.replay(&snapshot(2, b"new", 6));
        assert_eq!(group.describe().members[0].metadata, b"new");
        assert_eq!(group.members["m"].session_timeout_ms, 6);
        let mut other = ClassicGroup::new("g".into());
        other.replay(&snapshot(2, b"new", 6));
        assert_eq!(group.to_record(), other.to_record());
    }
}
