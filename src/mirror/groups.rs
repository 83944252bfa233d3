//! The offsets of the groups that this broker coordinates: copied from the source in rounds, and clamped at a cutover.

pub(super) mod read;
mod shares;
mod states;

use super::Cx;
use super::source::{Purpose, Source};
use super::task::Plan;
use crate::api::report_mirrors::{MirrorReport, OffsetsPartition, TopicProgress, TopicReport};
use crate::broker::{GroupCoordinator, MirrorInput, respond, to_mirrors};
use kq_base::collections::CollectMap;
use kq_base::types::{Epoch, ErrorCode, Millis, Offset, Partition, TopicId};
use kq_group::command::CommitTopic;
use kq_group::offsets::CommitAuthor;
use kq_group::share::MirrorWrite;
use kq_group::{CoordinatorResult, GroupReply, OFFSETS_TOPIC, Shard, partition_of};
use kq_meta::mirror::{MirroredTopic, State};
use kq_share::SharePartitionKey;
use read::{GroupOffsets, Reader};
use std::collections::{BTreeMap, BTreeSet};

/// The pause before a round that a cutover waits for is tried again.
const RETRY_MS: Millis = 200;
/// The interval of attempts to create the offsets topic.
const CREATE_TOPIC_MS: Millis = 10_000;

/// Partitions of the offsets topic, with their leader epochs.
type Shards = BTreeSet<(Partition, Epoch)>;

/// Of the state batches of share-partitions.
type Checksums = BTreeMap<SharePartitionKey, u32>;

/// What a clamp is for: a topic, its state and the time of its attempt. A topic is clamped at every stop and reversal.
type Occasion = (TopicId, State, Millis);

fn occasion(topic: &MirroredTopic) -> Occasion {
    (topic.id, topic.state, topic.attempt_at)
}

/// Writes of offsets that have yet to be committed.
#[derive(Debug)]
struct Writes {
    token: u64,
    pending: usize,
    error: Option<String>,
}

impl Writes {
    fn new(cx: &mut Cx<'_, '_>) -> Writes {
        Writes { token: cx.new_id(), pending: 0, error: None }
    }

    fn commit(&mut self, cx: &mut Cx<'_, '_>, partition: Partition, group: &str, topics: Vec<CommitTopic>) {
        let token = self.token;
        let then = to_mirrors(move |result| MirrorInput::OffsetsWritten { token, result: outcome(result) });
        self.pending += 1;
        cx.groups.commit_mirrored(&mut cx.base, cx.replicas, (partition, group), topics, then);
    }
}

#[derive(Debug)]
struct Round {
    started_at: Millis,
    shards: Shards,
    /// The promotion whose last sync this is.
    promotion: Option<i32>,
    /// `None` once the source has been read.
    reader: Option<Reader>,
    groups: BTreeSet<String>,
    checksums: Checksums,
    writes: Writes,
}

impl Round {
    /// The last sync of a switch also writes groups with members. Those may be the ones from before the last move, whose
    /// sessions have not timed out yet.
    fn ends_switch(&self, plan: &Plan) -> bool {
        self.promotion.is_some() && plan.mirror.switch_command.is_some()
    }
}

#[derive(Debug)]
struct Clamp {
    topics: BTreeSet<Occasion>,
    shards: Shards,
    writes: Writes,
}

#[derive(Debug, Default)]
pub(super) struct GroupSync {
    round: Option<Round>,
    ended_at: Millis,
    /// When the last round without an error began.
    synced_at: Option<Millis>,
    problem: Option<String>,
    /// The last promotion that has had its last sync, and for which shards.
    promoted: (i32, Shards),
    /// The groups that the last round has copied.
    seen: BTreeSet<String>,
    /// The state batches that are known to be copied.
    checksums: Checksums,
    /// How far each topic is copied, from the controller.
    high_watermarks: BTreeMap<TopicId, Vec<Offset>>,
    clamp: Option<Clamp>,
    clamp_at: Millis,
    clamped: BTreeMap<Occasion, Shards>,
    create_topic_at: Millis,
}

impl GroupSync {
    /// Starts over after the connections were closed.
    pub(crate) fn restart(&mut self) {
        self.round = None;
    }

    pub(crate) fn set_progress(&mut self, topics: Vec<TopicProgress>) {
        self.high_watermarks = topics.into_iter().map(|topic| (topic.topic_id, topic.high_watermarks)).collect_map();
    }

    pub(crate) fn on_written(&mut self, token: u64, result: &Result<(), String>) {
        let running =
            self.round.iter_mut().map(|round| &mut round.writes).chain(self.clamp.iter_mut().map(|c| &mut c.writes));
        for writes in running.filter(|writes| writes.token == token) {
            writes.pending -= 1;
            writes.error = writes.error.take().or(result.clone().err());
        }
    }

    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) {
        if plan.is_in_cutover {
            self.poll_clamp(cx, plan);
        } else {
            self.clamp = None;
            self.clamped.clear();
        }
        if plan.mirror.state != State::Mirroring || source.settings.groups.is_empty() || source.cluster_id.is_none() {
            if self.round.take().is_some() {
                source.close(cx, |purpose| purpose == Purpose::Groups);
            }
            self.problem = None;
            return;
        }
        if self.round.is_none() {
            self.begin_round(cx, source, plan);
        }
        let Some(mut round) = self.round.take() else { return };
        if let Some(mut reader) = round.reader.take() {
            let count = offsets_partitions(cx);
            let selection = source.settings.groups.clone();
            let is_own = |group: &str| round.shards.iter().any(|(index, _)| *index == partition_of(group, count));
            let (found, is_done) = reader.poll(cx, source, |group| selection.matches(group) && is_own(group));
            for group in found {
                if group.is_share {
                    self.copy_share_group(cx, plan, &mut round, group);
                } else {
                    self.copy_group(cx, plan, &mut round, group);
                }
            }
            if is_done {
                round.writes.error = round.writes.error.take().or(reader.error);
            } else {
                round.reader = Some(reader);
            }
        }
        if round.reader.is_some() || round.writes.pending > 0 {
            self.round = Some(round);
        } else {
            self.end_round(cx, round);
        }
    }

    fn begin_round(&mut self, cx: &mut Cx<'_, '_>, source: &Source, plan: &Plan) {
        let promotion =
            plan.mirror.promotion.filter(|promotion| promotion.syncs_groups).map(|_| plan.mirror.promotions);
        let pause_ms = if promotion.is_some() { RETRY_MS } else { source.settings.sync_interval_ms };
        if !cx.is_due(self.ended_at + pause_ms) {
            return;
        }
        let shards = loaded_shards(cx);
        if offsets_partitions(cx) == 0 && self.create_topic_at <= cx.now {
            self.create_topic_at = cx.now + CREATE_TOPIC_MS;
            GroupCoordinator::ensure_topic(&mut cx.base, respond(|_, (), _| {}));
        }
        if shards.is_empty() {
            (self.synced_at, self.problem, self.seen) = Default::default();
        }
        if shards.is_empty() || promotion.is_some_and(|id| id == self.promoted.0 && shards == self.promoted.1) {
            self.ended_at = cx.now;
            return cx.wake_at(cx.now + pause_ms);
        }
        let reader = Some(Reader::new(Purpose::Groups));
        let writes = Writes::new(cx);
        self.round = Some(Round {
            started_at: cx.now,
            shards,
            promotion,
            reader,
            groups: BTreeSet::new(),
            checksums: Checksums::new(),
            writes,
        });
    }

    fn end_round(&mut self, cx: &mut Cx<'_, '_>, round: Round) {
        self.ended_at = cx.now;
        cx.wake_at(cx.now + 1);
        self.problem = round.writes.error.map(|why| format!("group offsets are not copied: {why}"));
        if self.problem.is_some() {
            return;
        }
        self.synced_at = Some(round.started_at);
        self.checksums = round.checksums;
        let known = self.seen.len();
        self.seen.retain(|group| round.groups.contains(group));
        // A group that has vanished may only be between two of the source's coordinators, so another round must agree.
        if let Some(promotion) = round.promotion.filter(|_| self.seen.len() == known) {
            self.promoted = (promotion, round.shards);
        }
    }

    /// How far a partition is copied, if that is known.
    fn copied_end(&self, topic: &MirroredTopic, index: Partition) -> Option<Offset> {
        let reported = || self.high_watermarks.get(&topic.id)?.get(usize::try_from(index).ok()?).copied();
        // While a topic is copied afresh, its backup has the old log, which a group must not skip beyond the divergence.
        let recorded = topic.ends.get(&index).copied();
        let end = if topic.is_replacing {
            reported().map(|end| end.min(recorded.unwrap_or(end)))
        } else {
            recorded.or_else(reported)
        };
        end.filter(|end| *end >= 0)
    }

    fn copy_group(&mut self, cx: &mut Cx<'_, '_>, plan: &Plan, round: &mut Round, found: GroupOffsets) {
        let GroupOffsets { group, offsets, unstable_topics, .. } = found;
        let partition = partition_of(&group, offsets_partitions(cx).max(1));
        // The shard may have moved during the round.
        let Some(shard) = shard(cx, partition) else { return };
        self.seen.remove(&group);
        let is_forced = round.ends_switch(plan) && shard.share_group(&group).is_none();
        let mut is_seen = false;
        let mut commits = Vec::new();
        for (name, index, offset, metadata) in offsets {
            // The plan may be a few milliseconds older than the metadata.
            let topic = plan.topics.get(&name).filter(|topic| plan.copies(topic) && cx.image().is_mirrored(&name));
            let Some(topic) = topic.filter(|_| is_forced || !shard.is_consuming(&group, &name)) else {
                continue;
            };
            let is_last = round.promotion.is_some() && topic.state == State::Promoting;
            let Some(wanted) = self.copied_end(topic, index).map(|end| offset.min(end)) else { continue };
            is_seen = true;
            let stored = shard.stored_offset(&group, &name, index);
            // Once a client has committed here, the offset only advances.
            let local = stored.filter(|stored| stored.is_local());
            let has_moved = local.is_some_and(|local| local.offset >= wanted);
            let is_stored = stored.is_some_and(|stored| stored.offset == wanted && *stored.metadata == metadata);
            if !has_moved && (is_last || !is_stored) {
                // The source's leader epochs mean nothing here, and a higher one would stall a Java consumer.
                let author = if local.is_some() { CommitAuthor::Client } else { CommitAuthor::Mirror };
                add(&mut commits, &name, topic.id, (index, wanted, author.epoch(), metadata));
            }
        }
        let is_promoting = |name: &String| plan.topics.get(name).is_some_and(|topic| topic.state == State::Promoting);
        if round.promotion.is_some() && unstable_topics.iter().any(is_promoting) {
            round.writes.error =
                Some(format!("group {} has offsets in an open transaction", kq_config::excerpt(&group)));
        }
        if !commits.is_empty() {
            round.writes.commit(cx, partition, &group, commits);
        }
        if is_seen {
            round.groups.insert(group.clone());
            self.seen.insert(group);
        }
    }

    /// Lowers offsets beyond a stopping topic's end, where a consumer would skip the first new records. It writes the
    /// others again, so that their retention counts from now. A truncation also lowers the offsets of groups with
    /// members, and hands all offsets to the mirror.
    fn poll_clamp(&mut self, cx: &mut Cx<'_, '_>, plan: &Plan) {
        if let Some(clamp) = self.clamp.take_if(|clamp| clamp.writes.pending == 0).filter(|c| c.writes.error.is_none())
        {
            self.clamped.extend(clamp.topics.into_iter().map(|topic| (topic, clamp.shards.clone())));
        }
        if self.clamp.is_some() || !cx.is_due(self.clamp_at) {
            return;
        }
        self.clamp_at = cx.now + RETRY_MS / 4;
        let shards = loaded_shards(cx);
        let mut due = plan.topics.iter().filter(|(_, topic)| topic.state.clamps_groups()).collect_map();
        let occasions: BTreeSet<Occasion> = due.values().copied().map(occasion).collect();
        self.clamped.retain(|key, _| occasions.contains(key));
        due.retain(|_, topic| self.clamped.get(&occasion(topic)) != Some(&shards));
        if due.is_empty() {
            return;
        }
        let mut writes = Writes::new(cx);
        for (partition, _) in &shards {
            // The first write, which is empty, waits for the shard's earlier ones.
            let mut all = vec![(String::new(), Vec::new())];
            let shard = shard(cx, *partition).expect("the shard was just listed as loaded");
            let mut queues = Vec::new();
            for (group, ..) in shard.groups_from("") {
                if let Some(queue) = shard.share_group(group) {
                    queues.push((group.to_string(), shares::to_clamp(queue, due.values().copied())));
                    continue;
                }
                let mut commits = Vec::new();
                for (name, stored) in shard.offsets_from(group, "") {
                    let Some(topic) = due.get(&name.to_owned()) else { continue };
                    let is_truncating = topic.state == State::Truncating;
                    if !is_truncating && shard.is_consuming(group, name) {
                        continue;
                    }
                    for (index, stored) in stored {
                        let offset = topic.ends.get(index).map_or(stored.offset, |end| stored.offset.min(*end));
                        let epoch = if offset == stored.offset && !is_truncating {
                            stored.leader_epoch
                        } else {
                            CommitAuthor::Mirror.epoch()
                        };
                        add(&mut commits, name, topic.id, (*index, offset, epoch, stored.metadata.to_string()));
                    }
                }
                all.extend((!commits.is_empty()).then(|| (group.to_string(), commits)));
            }
            all.into_iter().for_each(|(group, commits)| writes.commit(cx, *partition, &group, commits));
            for (group, positions) in queues {
                writes.alter(cx, &group, MirrorWrite::Clamp, positions);
            }
        }
        self.clamp = Some(Clamp { topics: due.into_values().map(occasion).collect(), shards, writes });
    }

    pub(crate) fn check_invariants(&self) {
        if let Some(round) = &self.round {
            assert!(!round.shards.is_empty(), "only a coordinator reads the source's groups");
            assert!(round.reader.is_some() || round.writes.pending > 0, "a round waits for the source or for a write");
        }
        assert!(self.clamp.as_ref().is_none_or(|clamp| !clamp.topics.is_empty()), "a clamp has topics");
    }

    pub(crate) fn report(&self, now: Millis) -> MirrorReport<'static> {
        MirrorReport {
            groups: i32::try_from(self.seen.len()).unwrap_or(i32::MAX),
            group_sync_age_ms: self.synced_at.map_or(-1, |at| now - at),
            group_problem: self.problem.clone().map(Into::into),
            promotion: self.promoted.0,
            synced: listed(&self.promoted.1),
            ..MirrorReport::default()
        }
    }

    pub(crate) fn report_clamped(&self, plan: &Plan, reports: &mut Vec<TopicReport<'static>>) {
        for topic in plan.topics.values().filter(|topic| topic.state.clamps_groups()) {
            let clamped = self.clamped.get(&occasion(topic)).map(listed).unwrap_or_default();
            reports.push(TopicReport {
                topic_id: topic.id,
                state: topic.state as i8,
                clamped,
                ..TopicReport::default()
            });
        }
    }
}

fn add(commits: &mut Vec<CommitTopic>, name: &str, id: TopicId, offset: (Partition, Offset, Epoch, String)) {
    match commits.last_mut() {
        Some(last) if last.id == id => last.partitions.push(offset),
        _ => commits.push(CommitTopic { name: name.to_owned(), id, partitions: vec![offset] }),
    }
}

fn outcome(result: CoordinatorResult) -> Result<(), String> {
    let code = match result {
        Ok(GroupReply::Committed(codes)) => codes.into_iter().find(|code| !code.is_none()),
        Ok(_) => Some(ErrorCode::UnknownServerError),
        Err(code) => Some(code),
    };
    code.map_or(Ok(()), |code| Err(format!("this cluster refuses the commit with {code}")))
}

fn offsets_partitions(cx: &Cx<'_, '_>) -> i32 {
    cx.image().topic(OFFSETS_TOPIC).map_or(0, |topic| topic.partitions.len() as i32)
}

fn shard<'s>(cx: &'s Cx<'_, '_>, partition: Partition) -> Option<&'s Shard> {
    cx.groups.loaded_shards(partition).next().filter(|(found, _)| *found == partition).map(|(_, shard)| shard)
}

fn loaded_shards(cx: &Cx<'_, '_>) -> Shards {
    let Some(topic) = cx.image().topic(OFFSETS_TOPIC) else { return Shards::new() };
    let replicas = cx.replicas.table();
    let epoch = |index| Some(replicas.leader_at(replicas.find(topic.id, index)?, -1).ok()?.epoch);
    cx.groups.loaded_shards(0).filter_map(|(index, _)| Some((index, epoch(index)?))).collect()
}

fn listed(shards: &Shards) -> Vec<OffsetsPartition> {
    shards.iter().map(|&(partition_index, leader_epoch)| OffsetsPartition { partition_index, leader_epoch }).collect()
}
