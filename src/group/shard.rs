//! All groups of one partition of `__consumer_offsets`, of any type, and their offsets.

use super::classic::ClassicGroup;
use super::command::{CommitTopic, Listed, Token};
use super::consumer::{self, ConsumerGroup};
use super::history::Histories;
use super::offsets::{Expiry, Offsets};
use super::record::GroupMetadataKey;
use super::share::ShareGroup;
use super::streams::StreamsGroup;
use super::{
    Alarm, CoordinatorStats, Cx, GroupCommand, GroupId, GroupOutcome, GroupRecord, GroupReply, Rebalance, Refusal,
};
use kq_base::types::{ErrorCode, Millis, TopicId};
use memory::MemberMemory;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

mod memory;
mod mirrored;
mod mixed;
mod monitoring;
mod offsets_and_admin;
mod share;
mod streams;
mod transactions;

/// By how much the length of an offset's metadata may vary in ordinary use.
const METADATA_SLACK_BYTES: usize = 64;

/// A group of any type.
#[derive(Debug)]
enum Group {
    Classic(Box<ClassicGroup>),
    Consumer(Box<ConsumerGroup>),
    Share(Box<ShareGroup>),
    Streams(Box<StreamsGroup>),
}

/// The groups of one partition, and their offsets.
#[derive(Debug, Default)]
pub struct Shard {
    groups: BTreeMap<GroupId, Group>,
    offsets: Offsets,
    alarms: BTreeSet<(Millis, GroupId, Alarm)>,
    rebalances: Vec<Rebalance>,
    histories: Histories,
    member_memory: MemberMemory,
}

impl Shard {
    /// Applies an offset or a record of a classic or consumer group, loaded from the log or just produced.
    pub(crate) fn apply_record(&mut self, record: &GroupRecord<'_>) {
        match record {
            GroupRecord::Offset(key, value) => {
                // A client that only commits offsets gets a group without members.
                if value.is_some() && !self.groups.contains_key(&*key.group) {
                    self.classic(&key.group);
                }
                self.offsets.replay(key, value.as_ref());
            }
            GroupRecord::Group(key, None) => {
                if let Some(Group::Classic(_)) = self.groups.get(&*key.group) {
                    self.remove_group(&key.group);
                }
            }
            GroupRecord::Group(key, Some(value)) => self.classic(&key.group).replay(value),
            GroupRecord::Consumer(id, record) => {
                if record.makes_group() && !matches!(self.groups.get(id), Some(Group::Consumer(_))) {
                    // The group's offsets may precede its own records in the log.
                    self.groups.insert(Arc::clone(id), Group::Consumer(Box::new(ConsumerGroup::new(id))));
                }
                let Some(Group::Consumer(group)) = self.groups.get_mut(id) else { return };
                group.replay(record);
                if record.ends_group() {
                    self.remove_group(id);
                }
            }
            GroupRecord::Share(..) | GroupRecord::Streams(..) => {
                unreachable!("share groups and streams groups apply their own records")
            }
        }
    }

    /// Applies a record loaded from the log. Its timestamp is the only evidence of when a consumer group became empty.
    pub(crate) fn load_record(&mut self, record: GroupRecord<'_>, written_at: Millis) {
        match record {
            GroupRecord::Share(id, record) => return self.load_share_record(&id, record),
            GroupRecord::Streams(id, record) => return self.load_streams_record(&id, record, written_at),
            GroupRecord::Offset(..) | GroupRecord::Group(..) | GroupRecord::Consumer(..) => self.apply_record(&record),
        }
        if let GroupRecord::Consumer(id, consumer::Record::Epoch(Some(_))) = &record
            && let Some(Group::Consumer(group)) = self.groups.get_mut(id)
        {
            // Membership changes bump the epoch, so an empty group's last epoch record marks when it became empty.
            group.empty_since = Some(written_at);
        }
    }

    /// Starts the session timers of all members once the log is fully loaded.
    pub fn activate(&mut self, cx: &Cx<'_>) -> GroupOutcome {
        self.begin_sessions(cx, ClassicGroup::activate)
    }

    /// Extends all sessions after this node was paused, because heartbeats sent meanwhile have not been read yet.
    pub fn extend_sessions(&mut self, cx: &Cx<'_>) -> GroupOutcome {
        self.begin_sessions(cx, ClassicGroup::renew_sessions)
    }

    /// Gives every member a full session timeout from now. `classic` does this for a classic group.
    fn begin_sessions(
        &mut self,
        cx: &Cx<'_>,
        classic: fn(&mut ClassicGroup, &Cx<'_>, &mut GroupOutcome),
    ) -> GroupOutcome {
        self.histories.set_time(cx.written_at);
        let mut all = GroupOutcome::default();
        let ids: Vec<GroupId> = self.groups.keys().cloned().collect();
        for id in ids {
            let cx = &cx.for_group(&id);
            let mut out = GroupOutcome::default();
            match self.groups.get_mut(&id) {
                Some(Group::Classic(group)) => classic(group, cx, &mut out),
                Some(Group::Consumer(group)) => out.alarms = group.loaded(cx),
                Some(Group::Share(_) | Group::Streams(_)) | None => {}
            }
            self.apply_outcome(&id, out, &mut all);
        }
        all
    }

    /// Deletes the offsets of deleted topics, which a crash may have left behind. Call this only with up-to-date
    /// metadata: right after startup, the newest topics may still be missing.
    pub fn remove_deleted_topics(&mut self, cx: &Cx<'_>) -> GroupOutcome {
        let mut out = GroupOutcome::default();
        let mut all = GroupOutcome::default();
        self.offsets.delete_dead_topics(|id| cx.topics.name_of(id).is_some(), &mut out.records);
        self.apply_outcome(&Arc::from(""), out, &mut all);
        self.for_each_share_group(&mut all, &|_, group| group.retain_topics(&|id| cx.topics.name_of(id).is_some()));
        all
    }

    /// Handles a command to one group.
    pub fn execute(&mut self, cx: &Cx<'_>, token: Token, group: &str, command: GroupCommand) -> GroupOutcome {
        self.histories.set_time(cx.written_at);
        let id: GroupId = self.groups.get_key_value(group).map_or_else(|| group.into(), |(id, _)| Arc::clone(id));
        let cx = &cx.for_group(&id);
        let mut out = GroupOutcome::default();
        let mut all = GroupOutcome::default();
        let refused = |code: ErrorCode| GroupReply::Refused(code.into());
        let reply = match (command, self.groups.get_mut(&id)) {
            (GroupCommand::Join(request), Some(Group::Consumer(group))) if !group.is_empty() => {
                self.join_mixed(cx, &id, request, &mut all)
            }
            (GroupCommand::Join(_), Some(Group::Share(_))) => {
                GroupReply::join_refused(ErrorCode::InconsistentGroupProtocol, "")
            }
            (GroupCommand::Join(_), Some(Group::Streams(group))) if !group.is_empty() => {
                GroupReply::join_refused(ErrorCode::InconsistentGroupProtocol, "")
            }
            (GroupCommand::Join(request), _) => return self.join(cx, token, &id, request),
            (GroupCommand::Consume(request, version), _) => {
                let reply = self.consumer_heartbeat(cx, &id, *request, version, &mut all);
                reply.unwrap_or_else(GroupReply::Refused)
            }
            (GroupCommand::Sync(request), Some(Group::Classic(group))) => {
                group.handle_sync(cx, token, request, &mut out);
                self.apply_outcome(&id, out, &mut all);
                return all;
            }
            (GroupCommand::Sync(request), Some(Group::Consumer(_))) => self.sync_mixed(cx, &id, request, &mut all),
            (GroupCommand::Heartbeat(identity), Some(Group::Classic(group))) => {
                group.handle_heartbeat(cx, &identity, &mut out).into()
            }
            (GroupCommand::Heartbeat(identity), Some(Group::Consumer(_))) => {
                self.heartbeat_mixed(cx, &id, identity, &mut all)
            }
            (GroupCommand::Sync(_) | GroupCommand::Heartbeat(_), Some(Group::Share(_) | Group::Streams(_)) | None)
            | (GroupCommand::Leave(_), Some(Group::Share(_) | Group::Streams(_))) => {
                refused(ErrorCode::UnknownMemberId)
            }
            (GroupCommand::Leave(leavers), Some(Group::Classic(group))) => {
                GroupReply::Leave(group.handle_leave(cx, &leavers, &mut out))
            }
            (GroupCommand::Leave(leavers), Some(Group::Consumer(_))) => self.leave_mixed(cx, &id, &leavers, &mut all),
            (GroupCommand::Leave(leavers), None) => GroupReply::Leave(vec![ErrorCode::UnknownMemberId; leavers.len()]),
            (GroupCommand::Commit(request), _) => {
                self.commit(cx, &id, request, &mut out).unwrap_or_else(GroupReply::Refused)
            }
            (GroupCommand::CommitTransactional(producer_id, request), _) => {
                self.commit_pending(cx, &id, producer_id, request, &mut all)
            }
            (GroupCommand::CommitMirrored(topics), _) => mirrored::commit(cx, &id, topics, &mut out),
            (GroupCommand::FetchOffsets(request), _) => self.fetch(&id, request).unwrap_or_else(GroupReply::Refused),
            (GroupCommand::DeleteOffsets(topics), _) => {
                self.delete_offsets(&id, &topics, &mut out).unwrap_or_else(GroupReply::Refused)
            }
            (GroupCommand::Describe, _) => self.describe(&id).unwrap_or_else(GroupReply::Refused),
            (GroupCommand::DescribeConsumer, _) => self.describe_consumer(cx, &id).unwrap_or_else(GroupReply::Refused),
            (GroupCommand::Delete, Some(Group::Share(group))) => match group.delete() {
                Ok(()) => {
                    let tombstones = group.take_outcome();
                    self.apply_share_outcome(&id, tombstones, &mut all);
                    self.remove_group(&id);
                    GroupReply::Done
                }
                Err(refusal) => GroupReply::Refused(refusal),
            },
            (GroupCommand::Delete, Some(Group::Streams(group))) if !group.is_empty() => {
                refused(ErrorCode::NonEmptyGroup)
            }
            (GroupCommand::Delete, Some(Group::Streams(_))) => {
                self.offsets.delete_group(&id, &mut out.records);
                self.apply_outcome(&id, std::mem::take(&mut out), &mut all);
                self.remove_streams_group(&id, &mut all);
                GroupReply::Done
            }
            (GroupCommand::Delete, _) => self.delete(&id, &mut out).err().map_or(GroupReply::Done, GroupReply::Refused),
            (GroupCommand::List, _) => GroupReply::Listed(self.list().collect()),
            (GroupCommand::Share(command), _) => {
                self.execute_share(cx, &id, command, &mut all).map_or_else(GroupReply::Refused, GroupReply::Share)
            }
            (GroupCommand::Streams(command), _) => {
                self.execute_streams(cx, &id, command, &mut all).map_or_else(GroupReply::Refused, GroupReply::Streams)
            }
        };
        out.replies.push((token, reply));
        self.apply_outcome(&id, out, &mut all);
        all
    }

    /// The time of the next alarm.
    pub fn deadline(&self) -> Option<Millis> {
        self.alarms.first().map(|(at, ..)| *at)
    }

    /// Handles all alarms that are due.
    pub fn run_alarms(&mut self, cx: &Cx<'_>) -> GroupOutcome {
        self.histories.set_time(cx.written_at);
        let mut all = GroupOutcome::default();
        while let Some((_, id, alarm)) = self.next_due(cx.now) {
            let cx = &cx.for_group(&id);
            match self.groups.get_mut(&id) {
                Some(Group::Classic(group)) => {
                    let mut out = GroupOutcome::default();
                    group.handle_alarm(cx, &alarm, &mut out);
                    self.apply_outcome(&id, out, &mut all);
                }
                Some(Group::Consumer(group)) => {
                    let decision = group.alarm(cx, &alarm);
                    self.apply_decision(cx, &id, decision, &mut all);
                }
                Some(Group::Share(group)) => {
                    group.alarm(cx, &alarm);
                    let out = group.take_outcome();
                    self.apply_share_outcome(&id, out, &mut all);
                }
                Some(Group::Streams(group)) => {
                    group.alarm(cx, &alarm);
                    self.apply_streams_outcome(&id, &mut all);
                }
                None => {}
            }
        }
        all
    }

    /// Deletes expired offsets, and empty groups that have no offsets left.
    pub fn remove_expired(&mut self, cx: &Cx<'_>) -> GroupOutcome {
        let mut out = GroupOutcome::default();
        let now = cx.now;
        let retention_ms = cx.settings.offsets_retention_ms;
        let mut expired_streams = Vec::new();
        for (id, group) in &self.groups {
            let records = &mut out.records;
            match group {
                Group::Classic(group) => {
                    let subscribed = |topic: &str| group.is_subscribed(topic) || cx.topics.is_mirrored(topic);
                    let all_expired =
                        self.offsets.delete_expired(now, retention_ms, id, group.expiry(), subscribed, records);
                    let is_unused = !self.offsets.has(id) && !self.offsets.pending().has_group(id);
                    if group.is_vacant() && (all_expired || is_unused) {
                        records.push(classic_group_tombstone(id));
                    }
                }
                Group::Consumer(group) => {
                    let subscribed = |topic: &str| group.is_subscribed_to(topic) || cx.topics.is_mirrored(topic);
                    // A group that is only briefly empty keeps even its old offsets.
                    let expiry = match group.is_empty() {
                        true => Expiry::SinceEmpty(group.empty_since),
                        false => Expiry::SinceCommit,
                    };
                    let all_expired = self.offsets.delete_expired(now, retention_ms, id, expiry, subscribed, records);
                    if group.is_empty() && all_expired {
                        records
                            .extend(group.tombstones().into_iter().map(|r| GroupRecord::Consumer(Arc::clone(id), r)));
                    }
                }
                Group::Streams(group) => {
                    let subscribed = |topic: &str| group.is_subscribed_to(topic) || cx.topics.is_mirrored(topic);
                    let expiry = match group.is_empty() {
                        true => Expiry::SinceEmpty(group.epoch_written_at),
                        false => Expiry::SinceCommit,
                    };
                    if self.offsets.delete_expired(now, retention_ms, id, expiry, subscribed, records)
                        && group.is_empty()
                    {
                        expired_streams.push(Arc::clone(id));
                    }
                }
                // Share groups do not expire.
                Group::Share(_) => {}
            }
        }
        let mut all = GroupOutcome::default();
        self.apply_outcome(&Arc::from(""), out, &mut all);
        expired_streams.iter().for_each(|id| self.remove_streams_group(id, &mut all));
        all
    }

    /// Deletes the offsets of a deleted topic.
    pub fn remove_topic(&mut self, topic: &str, id: TopicId) -> GroupOutcome {
        let mut out = GroupOutcome::default();
        let mut all = GroupOutcome::default();
        self.offsets.delete_topic(topic, id, &mut out.records);
        self.apply_outcome(&Arc::from(""), out, &mut all);
        self.for_each_share_group(&mut all, &|_, group| group.retain_topics(&|other| other != id));
        all
    }

    /// Takes the tokens of all pending JoinGroup and SyncGroup requests when the shard is unloaded.
    pub fn abandon(&mut self) -> Vec<Token> {
        let mut tokens = Vec::new();
        for group in self.groups.values_mut() {
            if let Group::Classic(group) = group {
                tokens.extend(group.abandon());
            }
        }
        tokens
    }

    /// Lists all groups.
    pub fn list(&self) -> impl Iterator<Item = Listed> {
        self.groups.iter().map(|(id, group)| {
            let (protocol_type, state, kind) = match group {
                Group::Classic(group) => (group.protocol_type().unwrap_or_default(), group.state().name(), "classic"),
                Group::Consumer(group) => ("consumer", group.group_state().name(), "consumer"),
                Group::Share(group) => ("share", group.state_name(), "share"),
                Group::Streams(group) => ("streams", group.state_name(), "streams"),
            };
            Listed { id: id.to_string(), protocol_type: protocol_type.to_owned(), state, kind }
        })
    }

    /// Whether a commit has a new partition, or much longer metadata for one.
    pub fn would_grow(&self, group: &str, topics: &[CommitTopic]) -> bool {
        topics.iter().any(|topic| {
            topic.partitions.iter().any(|(partition, _, _, metadata)| {
                let stored = self.offsets.get(group, &topic.name, *partition);
                stored.is_none_or(|stored| metadata.len() > stored.metadata.len() + METADATA_SLACK_BYTES)
            })
        })
    }

    /// Counts the objects held in memory.
    pub fn stats(&self) -> CoordinatorStats {
        let members = self.groups.values().map(|group| match group {
            Group::Classic(group) => group.size(),
            Group::Consumer(group) => group.size(),
            Group::Share(group) => group.size(),
            Group::Streams(group) => group.size(),
        });
        CoordinatorStats {
            groups: self.groups.len(),
            members: members.sum(),
            offsets: self.offsets.len(),
            alarms: self.alarms.len(),
        }
    }

    /// Replays the records in `out`, sets its alarms, and adds its records and replies to `all`.
    fn apply_outcome(&mut self, group: &GroupId, mut out: GroupOutcome, all: &mut GroupOutcome) {
        for record in &out.records {
            self.apply_record(record);
        }
        self.note_rebalance(group);
        self.recount_members(group);
        self.set_alarms(group, std::mem::take(&mut out.alarms));
        all.append(out);
    }

    fn set_alarms(&mut self, group: &GroupId, alarms: Vec<(Millis, Alarm)>) {
        self.alarms.extend(alarms.into_iter().map(|(at, alarm)| (at, Arc::clone(group), alarm)));
    }

    fn next_due(&mut self, now: Millis) -> Option<(Millis, GroupId, Alarm)> {
        let (at, ..) = self.alarms.first()?;
        if *at <= now { self.alarms.pop_first() } else { None }
    }

    fn remove_group(&mut self, id: &str) {
        self.groups.remove(id);
        self.member_memory.remove(id);
        self.histories.remove(id);
    }

    /// Returns the classic group with this id, creating it if needed.
    fn classic(&mut self, group: &str) -> &mut ClassicGroup {
        let id: GroupId = self.groups.get_key_value(group).map_or_else(|| group.into(), |(id, _)| Arc::clone(id));
        let fresh = || Group::Classic(Box::new(ClassicGroup::new(Arc::clone(&id))));
        let slot = self.groups.entry(Arc::clone(&id)).or_insert_with(fresh);
        if let Group::Consumer(_) | Group::Share(_) | Group::Streams(_) = slot {
            *slot = fresh();
        }
        match slot {
            Group::Classic(group) => group,
            Group::Consumer(_) | Group::Share(_) | Group::Streams(_) => unreachable!("the group was replaced above"),
        }
    }

    /// Handles JoinGroup for a classic group, creating it or converting an empty consumer or streams group if needed.
    fn join(&mut self, cx: &Cx<'_>, token: Token, id: &GroupId, request: super::command::Join) -> GroupOutcome {
        let mut all = GroupOutcome::default();
        if !matches!(self.groups.get(id), Some(Group::Classic(_))) {
            if !request.member_id.is_empty() {
                let reply = GroupReply::join_refused(ErrorCode::UnknownMemberId, &request.member_id);
                all.replies.push((token, reply));
                return all;
            }
            let mut out = GroupOutcome::default();
            if let Some(Group::Consumer(empty)) = self.groups.get(id) {
                out.records.extend(empty.tombstones().into_iter().map(|r| GroupRecord::Consumer(Arc::clone(id), r)));
            }
            if self.streams_group(id).is_some() {
                self.remove_streams_group(id, &mut all);
            }
            // Persist the group immediately, even though its first member may never rejoin.
            out.records.push(ClassicGroup::new(Arc::clone(id)).with_state_timestamp(cx.written_at).to_record());
            self.apply_outcome(id, out, &mut all);
        }
        let mut out = GroupOutcome::default();
        self.classic(id).handle_join(cx, token, request, &mut out);
        self.apply_outcome(id, out, &mut all);
        all
    }
}

/// The tombstone for a classic group.
fn classic_group_tombstone(group: &str) -> GroupRecord<'static> {
    GroupRecord::Group(GroupMetadataKey { group: group.to_owned().into() }, None)
}

fn not_found(id: &GroupId) -> Refusal {
    Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} not found."))
}

fn not_a_consumer_group(id: &str) -> Refusal {
    Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a consumer group."))
}
