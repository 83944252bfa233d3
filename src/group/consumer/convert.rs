//! Converts an active classic group to a consumer group and back (KIP-848 online upgrade and downgrade).
//!
//! A group may change protocol during a rebalance, when its members' partitions differ from the last assignment
//! (upgrade) or the target assignment (downgrade). The converted group starts from the partitions that members may
//! still hold, so no partition is reassigned before its owner has revoked it.

use super::member::{ClassicMetadata, Member, MemberState, Partitions, with_epoch};
use super::record::{Current, Record};
use super::state::State;
use crate::classic::{self, ClassicGroup};
use crate::counts::add;
use crate::{Cx, Refusal, Topics};
use kq_base::types::{Epoch, ErrorCode, Partition, TopicId};
use kq_base::wire::consumer_protocol::{
    AssignedPartitions, ConsumerProtocolAssignment, ConsumerProtocolSubscription, PROTOCOL_TYPE, VERSION,
};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the records that convert a classic group, to be replayed into a
/// [`ConsumerGroup::new`](super::ConsumerGroup::new). Append them after the classic group's tombstone in the same
/// batch, then call [`ConsumerGroup::loaded`](super::ConsumerGroup::loaded). Pending JoinGroup and SyncGroup requests
/// get `REBALANCE_IN_PROGRESS`.
///
/// # Errors
/// `GROUP_ID_NOT_FOUND` if the settings or the group's assignor do not allow the upgrade.
pub(crate) fn upgrade(cx: &Cx<'_>, group_id: &str, group: &ClassicGroup) -> Result<Vec<Record>, Refusal> {
    let cannot = |reason: &str| {
        let text = format!("Cannot upgrade classic group {group_id} to consumer group because {reason}.");
        Refusal::new(ErrorCode::GroupIdNotFound, text)
    };
    let settings = &cx.settings.consumer;
    if !settings.migration_policy.upgrades() {
        return Err(cannot("online upgrade is disabled"));
    }
    if group.protocol_type() != Some(PROTOCOL_TYPE) {
        return Err(cannot("the group does not use the consumer embedded protocol"));
    }
    if group.members().len() > usize::try_from(settings.max_size).unwrap_or(0) {
        return Err(cannot("the group size exceeds the consumer group maximum size"));
    }
    let malformed = || cannot("the embedded consumer protocol is malformed");
    let generation = group.generation();
    let mut members = Vec::with_capacity(group.members().len());
    let mut claims = Claims::default();
    for (id, of) in group.members() {
        let assignment = ConsumerProtocolAssignment::from_bytes(&of.assignment).map_err(|_| malformed())?.1;
        if assignment.user_data.as_ref().is_some_and(|data| !data.is_empty()) {
            return Err(cannot(
                "an unsupported custom assignor is in use. Please refer to the documentation or switch to a default \
                 assignor before re-attempting the upgrade",
            ));
        }
        let chosen = of.protocols.iter().find(|(name, _)| Some(name.as_str()) == group.protocol());
        let (_, subscription) = chosen.or(of.protocols.first()).ok_or_else(malformed)?;
        let subscription = ConsumerProtocolSubscription::from_bytes(subscription).map_err(|_| malformed())?.1;
        let target = by_id(assigned(&assignment), cx.topics);
        let owned = subscription.owned_partitions.iter().map(|of| (&*of.topic, of.partitions.as_slice()));
        claims.add(members.len(), subscription.generation_id, &by_id(owned, cx.topics));
        claims.assigned.extend(each(&target));
        let member = Member {
            instance_id: of.instance_id.clone(),
            rack_id: subscription.rack_id.filter(|rack| !rack.is_empty()).map(|rack| rack.into_owned()),
            client_id: of.client_id.clone(),
            client_host: of.client_host.clone(),
            topic_names: subscription.topics.into_iter().map(|name| name.into_owned()).collect(),
            rebalance_timeout_ms: of.rebalance_timeout_ms,
            classic: Some(ClassicMetadata {
                session_timeout_ms: of.session_timeout_ms,
                protocols: of.protocols.clone(),
            }),
            epoch: generation,
            previous_epoch: generation,
            assigned: with_epoch(&target, generation),
            ..Member::new(id)
        };
        members.push((member, target));
    }
    for (at, revoking) in claims.pending_revocations() {
        let (member, _) = &mut members[at];
        member.state = MemberState::UnrevokedPartitions;
        member.revoking = with_epoch(&revoking, generation);
    }
    let mut records = Vec::with_capacity(members.len() * 3 + 2);
    records.extend(members.iter().map(|(m, _)| Record::Member(m.id.clone(), Some(Box::new(m.clone())))));
    // No metadata hash: the last assignment may be based on stale topics, so the next heartbeat must check them.
    records.push(Record::Epoch(Some((generation, 0))));
    records.extend(members.iter().map(|(m, target)| Record::Target(m.id.clone(), Some(target.clone()))));
    records.push(Record::TargetEpoch(Some((generation, 0))));
    records.extend(members.iter().map(|(m, _)| Record::Current(m.id.clone(), Some(Current::from(m)))));
    Ok(records)
}

/// The partitions that cooperative members reported as owned in their last JoinGroup (KIP-429).
#[derive(Default)]
struct Claims {
    /// Generation and member index of the claim with the highest generation (KIP-792).
    claimants: BTreeMap<(TopicId, Partition), (Epoch, usize)>,
    /// Partitions that the last assignment gave to some member.
    assigned: BTreeSet<(TopicId, Partition)>,
}

impl Claims {
    fn add(&mut self, at: usize, generation: Epoch, owned: &Partitions) {
        for part in each(owned) {
            let best = self.claimants.entry(part).or_insert((generation, at));
            if best.0 < generation {
                *best = (generation, at);
            }
        }
    }

    /// Claimed partitions that are assigned to no member, by claimant. The claimant may not have revoked them yet.
    fn pending_revocations(self) -> BTreeMap<usize, Partitions> {
        let mut open: BTreeMap<usize, Partitions> = BTreeMap::new();
        for ((topic, partition), (_, at)) in self.claimants {
            if !self.assigned.contains(&(topic, partition)) {
                open.entry(at).or_default().entry(topic).or_default().insert(partition);
            }
        }
        open
    }
}

fn each(partitions: &Partitions) -> impl Iterator<Item = (TopicId, Partition)> {
    partitions.iter().flat_map(|(topic, of)| of.iter().map(|partition| (*topic, *partition)))
}

/// Returns the classic group that remains without the `leaving` members, or `None` if the group stays a consumer group.
/// All remaining members must rejoin.
pub(super) fn downgrade(state: &State, cx: &Cx<'_>, id: &str, leaving: &BTreeSet<String>) -> Option<ClassicGroup> {
    // Fast path: this runs for every leaving member, and downgrades are rare.
    if !cx.settings.consumer.migration_policy.downgrades()
        || state.classic_members + leaving.len() < state.members.len()
    {
        return None;
    }
    let remaining: Vec<&Member> = state.members.values().filter(|member| !leaving.contains(&member.id)).collect();
    let settings = cx.settings;
    let may = settings.consumer.migration_policy.downgrades()
        && !remaining.is_empty()
        && remaining.len() <= usize::try_from(settings.max_size).unwrap_or(0);
    if !may || remaining.iter().any(|member| member.classic.is_none()) {
        return None;
    }
    Some(classic_group(cx, id, state.epoch, &remaining))
}

/// Builds a classic group from classic protocol members, each with the partitions it may hold. All must rejoin.
pub(super) fn classic_group(cx: &Cx<'_>, id: &str, generation: Epoch, members: &[&Member]) -> ClassicGroup {
    let protocol = select_protocol(members);
    let members = members.iter().filter_map(|member| {
        let metadata = member.classic.as_ref()?;
        let chosen = metadata.protocols.iter().find(|(name, _)| *name == protocol).or(metadata.protocols.first());
        let version = chosen.map_or(0, |(_, metadata)| version_of(metadata));
        let client_id = member.client_id.clone();
        let client_host = member.client_host.clone();
        let mut of =
            classic::Member::new(client_id, client_host, metadata.session_timeout_ms, member.rebalance_timeout_ms);
        of.instance_id.clone_from(&member.instance_id);
        of.protocols.clone_from(&metadata.protocols);
        of.assignment = assignment_bytes(&member.held(), cx.topics, version);
        Some((member.id.as_str().into(), of))
    });
    ClassicGroup::of_members(id.into(), cx.written_at, generation, protocol.clone(), members)
}

/// Selects the assignor that most members prefer among those that all members support.
fn select_protocol(members: &[&Member]) -> String {
    let known_to_all = |name: &str| members.iter().all(|member| member.protocols().any(|other| other == name));
    let mut votes = BTreeMap::new();
    for member in members {
        if let Some(name) = member.protocols().find(|name| known_to_all(name)) {
            add(&mut votes, name);
        }
    }
    let votes_max = votes.values().max().copied();
    votes.into_iter().find(|(_, count)| Some(*count) == votes_max).map(|(name, _)| name).unwrap_or_default()
}

/// Serializes an assignment for SyncGroup in `version` of the consumer protocol. Deleted topics are omitted.
pub(super) fn assignment_bytes(partitions: &Partitions, topics: &dyn Topics, version: i16) -> Vec<u8> {
    let named = partitions.iter().filter_map(|(id, of)| {
        let partitions = of.iter().copied().collect();
        Some(AssignedPartitions { topic: topics.name_of(*id)?.into(), partitions })
    });
    ConsumerProtocolAssignment { assigned_partitions: named.collect(), user_data: None }.to_bytes(version)
}

/// Maps topic names to ids, omitting unknown topics.
pub(super) fn by_id<'n>(named: impl Iterator<Item = (&'n str, &'n [Partition])>, topics: &dyn Topics) -> Partitions {
    let mut all = Partitions::new();
    for (name, partitions) in named {
        if let Some(id) = topics.id_of(name) {
            all.entry(id).or_default().extend(partitions);
        }
    }
    all
}

/// The partitions of an assignment, by topic name.
pub(super) fn assigned<'n>(
    assignment: &'n ConsumerProtocolAssignment<'_>,
) -> impl Iterator<Item = (&'n str, &'n [Partition])> {
    assignment.assigned_partitions.iter().map(|of| (&*of.topic, of.partitions.as_slice()))
}

/// The version for a member's assignment: that of its subscription, capped at the latest supported version.
pub(super) fn version_of(metadata: &[u8]) -> i16 {
    ConsumerProtocolSubscription::from_bytes(metadata).map_or(0, |(version, _)| version.min(VERSION))
}

/// Whether replacing the static member `old` with a classic protocol member downgrades the group.
pub(super) fn downgrades_by_replacing(state: &State, cx: &Cx<'_>, old: &Member) -> bool {
    old.classic.is_none()
        && state.classic_members == state.members.len() - 1
        && cx.settings.consumer.migration_policy.downgrades()
        && state.members.len() <= usize::try_from(cx.settings.max_size).unwrap_or(0)
}

/// Tombstones for the whole group after applying `records`, which give the replaced static member its new id.
pub(super) fn tombstones_after(state: &State, records: &[Record]) -> Vec<Record> {
    let mut after = state.clone();
    records.iter().for_each(|record| after.replay(record));
    after.tombstones()
}
