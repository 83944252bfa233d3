//! Consumer groups of the KIP-848 protocol: the broker computes assignments and members reconcile independently.
//!
//! # Epochs
//!
//! The *group epoch* is bumped when a member joins, leaves or changes its subscription, and when a subscribed topic
//! gains partitions or is deleted. The *target assignment* is computed for a group epoch, at most once per
//! `group.consumer.assignment.interval.ms` (KIP-1263). The *member epoch* is the epoch of the last target that the
//! member has moved to. Each heartbeat [reconciles](self) the member towards its target: it first revokes partitions,
//! then receives those that no other member holds. A partition therefore never has two owners.
//!
//! # Decide, then replay
//!
//! A command is evaluated against the replayed state and returns a [`Decision`]. Its records must be applied with
//! [`ConsumerGroup::replay`] before the next command. Deadlines are soft state (`soft`): commands set them directly,
//! and they are not persisted.
//!
//! # Both protocols in one group
//!
//! During a migration (`group.consumer.migration.policy`), a group may also have classic protocol members (JoinGroup,
//! SyncGroup, Heartbeat). See [`ConsumerGroup::join`] and the related methods. These members receive their assignment
//! through SyncGroup. [`upgrade`] converts an active classic group to a consumer group. When the last consumer protocol
//! member leaves, [`Answer::becomes`] holds the resulting classic group.
//!
//! # Out of scope
//!
//! Authorization is the caller's job. As in Apache Kafka 4, racks are stored but not used for assignment.

mod assign;
mod classic;
mod convert;
mod describe;
mod heartbeat;
mod member;
mod offsets;
mod reconcile;
pub mod record;
mod regex;
mod soft;
mod state;
mod topics;
mod update;

#[cfg(test)]
pub(crate) mod tests;

pub use self::regex::compile as compile_regex;
pub(crate) use assign::Assignor;
pub(crate) use convert::upgrade;
pub(crate) use describe::Description;
pub use heartbeat::Heartbeat;
pub(crate) use heartbeat::{HeartbeatReply, check_heartbeat};
pub use member::{JOIN_EPOCH, Partitions, STATIC_LEAVE_EPOCH};
pub(crate) use member::{LEAVE_EPOCH, MemberState};
pub(crate) use offsets::Committer;
pub(crate) use record::Record;

pub use self::regex::compile_unicode;
pub(super) use topics::metadata_hash;

use super::counts::{sub, sub_all};
use crate::classic::ClassicGroup;
use crate::{Alarm, Cause, Cx};
use convert::downgrade;
use kq_base::types::{Epoch, Millis};
use soft::{Deadlines, Overdue, SeenVersions, Timer};
use state::State;
use std::collections::BTreeSet;
use update::member_tombstones;

/// The result of a command.
pub(crate) type Decision<A> = crate::Decision<Record, Answer<A>>;

/// The reply to a command, and the downgraded group if there is one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer<A> {
    pub reply: A,
    /// Set if the records delete this group in a downgrade. The classic group's record must go into the same batch.
    pub becomes: Option<Box<ClassicGroup>>,
}

impl<A> Answer<A> {
    fn plain(reply: A) -> Answer<A> {
        Answer { reply, becomes: None }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ConsumerGroup {
    id: String,
    state: State,
    seen: SeenVersions,
    deadlines: Deadlines,
    /// When the last member left, if this coordinator knows.
    pub empty_since: Option<Millis>,
    /// The last new group epoch and its cause, until the shard takes them.
    rebalance: Option<(Epoch, Cause)>,
    /// The member that the last alarm has evicted, until the shard takes it.
    eviction: Option<Cause>,
}

impl ConsumerGroup {
    /// Creates an empty group.
    pub(crate) fn new(id: &str) -> ConsumerGroup {
        let state = State::default();
        let seen = SeenVersions::default();
        let deadlines = Deadlines::default();
        ConsumerGroup { id: id.to_owned(), state, seen, deadlines, empty_since: None, rebalance: None, eviction: None }
    }

    /// Applies one of this group's records, from the log or from a [`Decision`]. The caller must drop the group after a
    /// record for which [`Record::ends_group`] is true.
    pub(crate) fn replay(&mut self, record: &Record) {
        self.state.replay(record);
    }

    /// Starts every member's timers after a load or an [`upgrade`]. Returns the alarms to set.
    pub(crate) fn loaded(&mut self, cx: &Cx<'_>) -> Vec<(Millis, Alarm)> {
        let session = i64::from(cx.settings.consumer.session_timeout_ms);
        let mut timers = Vec::new();
        for member in self.state.members.values() {
            let own = member.classic.as_ref().map(|classic| i64::from(classic.session_timeout_ms));
            timers.push((member.id.clone(), Timer::Session(own.unwrap_or(session))));
            if member.state == MemberState::UnrevokedPartitions && member.classic.is_none() {
                let ms = i64::from(member.rebalance_timeout_ms.max(0));
                timers.push((member.id.clone(), Timer::Rebalance(member.epoch, ms)));
            }
        }
        self.deadlines.apply(cx.now, &timers)
    }

    /// Handles an alarm, fencing the member if its deadline has passed.
    pub(crate) fn alarm(&mut self, cx: &Cx<'_>, alarm: &Alarm) -> Decision<()> {
        let no_records = |alarms| Decision { records: Vec::new(), alarms, reply: Answer::plain(()) };
        let Alarm::Member(id) = alarm else { return no_records(Vec::new()) };
        let (overdue, next) = self.deadlines.check(cx.now, id);
        let eviction_reason = match (overdue, self.state.members.get(&**id)) {
            (Overdue::Yes, Some(member)) if member.classic.is_some() => {
                Some("sent no heartbeat, JoinGroup or SyncGroup in time")
            }
            (Overdue::Yes, Some(_)) => Some("sent no heartbeat within the session timeout"),
            (Overdue::InEpoch(epoch), Some(member)) if member.epoch == epoch => {
                Some("did not revoke its partitions within the rebalance timeout (max.poll.interval.ms)")
            }
            (Overdue::No | Overdue::InEpoch(_), _) | (_, None) => None,
        };
        if let Some(reason) = eviction_reason {
            self.eviction = Some(self.with_client(Cause::member(reason, id)));
            let decision = self.fence(cx, &BTreeSet::from([id.to_string()]), ());
            if let Some((_, cause)) = &mut self.rebalance {
                cause.reason = "a member timed out";
            }
            return decision;
        }
        no_records(next.into_iter().collect())
    }

    /// The tombstones that delete the group, excluding its offsets.
    pub(crate) fn tombstones(&self) -> Vec<Record> {
        self.state.tombstones()
    }

    fn decided<A>(
        &mut self,
        cx: &Cx<'_>,
        records: Vec<Record>,
        timers: &[(String, Timer)],
        reply: Answer<A>,
    ) -> Decision<A> {
        let epoch = records.iter().find_map(|record| if let Record::Epoch(value) = record { *value } else { None });
        self.rebalance = epoch.map(|(epoch, _)| (epoch, self.with_client(self.cause_of(&records))));
        let alarms = self.deadlines.apply(cx.now, timers);
        Decision { records, alarms, reply }
    }

    /// Why `records`, which have not been replayed yet, bump the group epoch.
    fn cause_of(&self, records: &[Record]) -> Cause {
        // A static member's replacement follows the tombstone of its old id, so the last record decides.
        let by_member = records.iter().rev().find_map(|record| match record {
            Record::Member(id, None) => Some(Cause::member("a member left", id)),
            Record::Member(id, Some(_)) if self.state.members.contains_key(id) => {
                Some(Cause::member("a member changed its subscription", id))
            }
            Record::Member(id, Some(_)) => Some(Cause::member("a member joined", id)),
            _ => None,
        });
        by_member.unwrap_or_else(|| Cause::group("the subscribed topics changed"))
    }

    /// Takes the group epoch that the last decision has started, with its cause.
    pub(crate) fn take_rebalance(&mut self) -> Option<(Epoch, Cause)> {
        // A member that has joined is known only now that the decision's records are replayed.
        let (epoch, cause) = self.rebalance.take()?;
        Some((epoch, self.with_client(cause)))
    }

    /// Takes the eviction by the last alarm.
    pub(crate) fn take_eviction(&mut self) -> Option<Cause> {
        self.eviction.take()
    }

    /// Adds the client of the cause's member, if the group has that member.
    fn with_client(&self, cause: Cause) -> Cause {
        let member = cause.member.as_deref().and_then(|id| self.state.members.get(id));
        match member {
            Some(member) => cause.with_client(&member.client_id, &member.client_host, ""),
            None => cause,
        }
    }

    /// Removes members. If only classic protocol members remain, the group may be downgraded.
    fn fence<A>(&mut self, cx: &Cx<'_>, ids: &BTreeSet<String>, reply: A) -> Decision<A> {
        if ids.is_empty() {
            return self.decided(cx, Vec::new(), &[], Answer::plain(reply));
        }
        if self.state.members.len() == ids.len() {
            self.empty_since = Some(cx.written_at);
        }
        let state = &self.state;
        if let Some(classic) = downgrade(state, cx, &self.id, ids) {
            let becomes = Some(Box::new(classic));
            let records = state.tombstones();
            return self.decided(cx, records, &[], Answer { reply, becomes });
        }
        let mut records: Vec<Record> = ids.iter().flat_map(|id| member_tombstones(id)).collect();
        let members = || ids.iter().filter_map(|id| state.members.get(id));
        let mut hash = state.metadata_hash;
        if self.seen.metadata != Some(cx.topics.version())
            || !members().all(|member| state.is_subscription_shared(member, ids.len()))
        {
            let mut names = state.names.clone();
            let mut regexes = state.regexes.clone();
            for member in members() {
                sub_all(&mut names, &member.topic_names);
                member.regex().into_iter().for_each(|regex| sub(&mut regexes, regex));
            }
            let unused = state.regexes.keys().filter(|regex| !regexes.contains_key(*regex));
            records.extend(unused.map(|regex| Record::Regex(regex.clone(), None)));
            hash = State::hash(&names, &regexes, &state.resolved, cx.topics);
            if !state.has_partition_metadata {
                self.seen.metadata = Some(cx.topics.version());
            }
        }
        records.push(Record::Epoch(Some((state.epoch.saturating_add(1), hash))));
        let timers: Vec<_> = ids.iter().map(|id| (id.clone(), Timer::Removed)).collect();
        self.decided(cx, records, &timers, Answer::plain(reply))
    }
}
