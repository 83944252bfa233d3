//! Runs elections: those that an operator asks for, the periodic ones, and those that follow a change of a broker.

use super::change::{ElectionMode, PartitionChangeBuilder};
use super::rank::Rank;
use super::unclean::BrokerLogs;
use crate::controller::ControllerContext;
use crate::controller::command::{Election, PartitionResult, PartitionSelection, Refusal, Reply};
use crate::controller::replication_policy::ReplicationPolicy;
use crate::image::{PartitionImage, TopicImage};
use crate::{MetadataRecord, NO_LEADER, directory};
use kq_base::types::{ErrorCode, NodeId, Partition, TopicId, Uuid};
use std::collections::BTreeSet;

pub(in crate::controller) fn decide_elect(
    cx: &mut ControllerContext,
    election: Election,
    chosen: PartitionSelection,
) -> (Vec<MetadataRecord>, Reply) {
    let all = chosen.is_none();
    let partitions = chosen.unwrap_or_else(|| every_partition(cx));
    let mut records = Vec::new();
    let mut results: Vec<PartitionResult> = Vec::new();
    let mut seen: BTreeSet<(String, Partition)> = BTreeSet::new();
    for (topic, index) in partitions {
        if !seen.insert((topic.clone(), index)) {
            continue;
        }
        let result = elect_one(cx, &topic, index, election).map(|changes| records.extend(changes));
        if !(all && result.as_ref().is_err_and(|refusal| refusal.code == ErrorCode::ElectionNotNeeded)) {
            results.push((topic, index, result));
        }
    }
    (records, Reply::Elected(results))
}

fn elect_one(
    cx: &mut ControllerContext,
    name: &str,
    index: Partition,
    election: Election,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let unknown = |message: String| Refusal::new(ErrorCode::UnknownTopicOrPartition, message);
    let topic = cx.image().topic(name).ok_or_else(|| unknown(format!("No such topic as {name}")))?;
    let partition =
        cx.image().partition(topic.id, index).ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;
    let needed = match election {
        Election::Preferred => partition.replicas.first() != Some(&partition.leader),
        Election::Unclean => partition.leader == NO_LEADER,
    };
    if !needed {
        let message = "Leader election not needed for topic partition.";
        return Err(Refusal::new(ErrorCode::ElectionNotNeeded, message));
    }
    let rules = ReplicationPolicy::of(cx, name);
    let mut change = PartitionChangeBuilder::new(cx.image(), (topic.id, index), partition, &rules);
    let is_demoted = partition.replicas.first().is_some_and(|id| change.rank(*id) != Rank::Healthy);
    change.mode = match election {
        Election::Preferred => ElectionMode::Preferred,
        Election::Unclean => ElectionMode::UncleanNow,
    };
    let mut built = change.build(&|id, directory| cx.may_serve(id, directory));
    // A pending handover to another replica is not what was asked for.
    built.take_if(|built| built.successor.is_some_and(|id| partition.replicas.first() != Some(&id)));
    let has_copy = |id: &NodeId| !partition.adding.contains(id) && cx.may_serve(*id, partition.directory(*id));
    if election == Election::Unclean {
        // A damaged replica counts as lost while another replica may have the missing records. An explicit unclean
        // election overrides this.
        let is_damaged = |id: NodeId| partition.directory(id) == directory::LOST && !partition.adding.contains(&id);
        let damaged: Vec<NodeId> =
            partition.replicas.iter().copied().filter(|id| cx.is_active_broker(*id) && is_damaged(*id)).collect();
        let intact: Vec<NodeId> = partition.replicas.iter().copied().filter(has_copy).collect();
        if built.is_none() && !intact.is_empty() {
            return Err(unreported_logs());
        }
        let is_clean = intact.iter().any(|id| partition.isr.contains(id) || partition.elr.contains(id));
        if !is_clean && let Some(damaged) = longest_damaged(&rules.logs, (topic.id, index), &intact, &damaged)? {
            let mut change = PartitionChangeBuilder::new(cx.image(), (topic.id, index), partition, &rules);
            change.mode = ElectionMode::UncleanNow;
            change.give_up_members(damaged);
            built = change.build(&|id, _| id == damaged);
        }
    }
    if built.is_none() && election == Election::Unclean {
        let mut change = PartitionChangeBuilder::new(cx.image(), (topic.id, index), partition, &rules);
        change.mode = ElectionMode::UncleanAnyReplica;
        built = change.build(&|id, directory| cx.may_serve(id, directory));
    }
    match (built, election) {
        (Some(change), _) => Ok(cx.accept_change(name, change)),
        (None, Election::Preferred) => {
            let message = match is_demoted {
                true => "The preferred leader is demoted, or its replica has a fault.",
                false => "The preferred leader was not available.",
            };
            Err(Refusal::new(ErrorCode::PreferredLeaderNotAvailable, message))
        }
        (None, Election::Unclean) => {
            let message = "Eligible topic partition leaders are not available.";
            Err(Refusal::new(ErrorCode::EligibleLeadersNotAvailable, message))
        }
    }
}

/// The one of the `damaged` replicas that has more records than all `intact` ones.
fn longest_damaged(
    logs: &BrokerLogs,
    partition: (TopicId, Partition),
    intact: &[NodeId],
    damaged: &[NodeId],
) -> Result<Option<NodeId>, Refusal> {
    if intact.len() + damaged.len() > 1 && !damaged.iter().all(|id| logs.has_reported(*id)) {
        return Err(unreported_logs());
    }
    // A damaged replica may have no log end yet: its broker's last heartbeat can precede the loss of the leader.
    let reported: Vec<NodeId> = damaged.iter().copied().filter(|id| logs.end(*id, partition).is_some()).collect();
    if reported.is_empty() {
        return Ok(damaged.first().copied().filter(|_| intact.is_empty()));
    }
    let longest = logs.most_complete(partition, &[intact, &reported].concat(), false).ok_or_else(unreported_logs)?;
    Ok(reported.contains(&longest).then_some(longest))
}

fn unreported_logs() -> Refusal {
    let message = "The replicas have not reported the ends of their logs yet. Try again in a moment.";
    Refusal::new(ErrorCode::EligibleLeadersNotAvailable, message)
}

/// Moves leadership back to the preferred replicas (`auto.leader.rebalance.enable`).
pub(in crate::controller) fn elect_preferred_everywhere(cx: &mut ControllerContext) -> Vec<MetadataRecord> {
    // A leader with a full disk refuses producers, and hands over each partition only once a minute.
    let has_full_dir = |id: &NodeId| cx.report(*id).is_some_and(|report| report.dirs.iter().any(|dir| dir.is_full));
    let full: Vec<NodeId> = cx.image().brokers().map(|broker| broker.id).filter(has_full_dir).collect();
    let is_not_preferred = |_: &TopicImage, p: &PartitionImage| {
        p.leader != NO_LEADER && p.replicas.first().is_some_and(|id| *id != p.leader && !full.contains(id))
    };
    change_where(cx, &is_not_preferred, |change, _| change.mode = ElectionMode::Preferred, None)
}

/// Elects leaders for leaderless partitions whose topics allow unclean election.
pub(in crate::controller) fn elect_where_unclean_is_allowed(cx: &mut ControllerContext) -> Vec<MetadataRecord> {
    change_where(cx, &|_, p| p.leader == NO_LEADER, |_, _| {}, None)
}

/// Applies `alter` to all partitions selected by `wanted` and returns the records. Broker `also` is treated as
/// active. Elections may be unclean if the topic allows it.
pub(in crate::controller) fn change_where(
    cx: &mut ControllerContext,
    wanted: &dyn Fn(&TopicImage, &PartitionImage) -> bool,
    alter: impl Fn(&mut PartitionChangeBuilder<'_>, &ReplicationPolicy),
    also: Option<NodeId>,
) -> Vec<MetadataRecord> {
    change_without(cx, &|topic, _, partition| wanted(topic, partition), alter, also, None)
}

/// Like `change_where`, but broker `without` cannot be elected.
pub(in crate::controller) fn change_without(
    cx: &mut ControllerContext,
    wanted: &dyn Fn(&TopicImage, Partition, &PartitionImage) -> bool,
    alter: impl Fn(&mut PartitionChangeBuilder<'_>, &ReplicationPolicy),
    also: Option<NodeId>,
    without: Option<NodeId>,
) -> Vec<MetadataRecord> {
    let may_lead = |id: NodeId, directory: Uuid| {
        let is_active = Some(id) == also || cx.is_active_broker(id);
        Some(id) != without && is_active && cx.is_directory_online(id, directory)
    };
    let mut built = Vec::new();
    for topic in cx.image().topics() {
        let mut known = None;
        for (index, partition) in (0..).zip(&topic.partitions).filter(|(index, p)| wanted(topic, *index, p)) {
            let rules = known.get_or_insert_with(|| ReplicationPolicy::of(cx, &topic.name));
            let mut change = PartitionChangeBuilder::new(cx.image(), (topic.id, index), partition, rules);
            change.leaving = without;
            if rules.settings.unclean_leader_election_enable {
                change.mode = ElectionMode::Unclean;
            }
            alter(&mut change, rules);
            if let Some(change) = change.build(&may_lead) {
                built.push((topic.name.clone(), change));
            }
        }
    }
    built.into_iter().flat_map(|(topic, change)| cx.accept_change(&topic, change)).collect()
}

pub(in crate::controller) fn every_partition(cx: &ControllerContext) -> Vec<(String, Partition)> {
    let of = |topic: &TopicImage| {
        let name = topic.name.clone();
        (0..topic.partitions.len()).map(move |index| (name.clone(), index as Partition))
    };
    cx.image().topics().flat_map(of).collect()
}
