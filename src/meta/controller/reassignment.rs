//! Reassignment (KIP-455): new replicas are added and catch up, and the old ones are removed once all new ones are in
//! sync. Until then a reassignment can be cancelled, which restores the original replicas.

use super::ControllerContext;
use super::command::{
    FactorChange, OngoingReassignment, PartitionResult, PartitionSelection, Reassignment, Refusal, Reply,
};
use super::dirs::only_directory;
use super::elect::{self, ElectionMode, PartitionChangeBuilder};
use super::limits::ReplicaBudget;
use super::replication_policy::ReplicationPolicy;
use super::topics::{check_not_cordoned, check_replicas};
use crate::MetadataRecord;
use crate::guard_rails::violation;
use crate::image::PartitionImage;
use kq_base::types::{ErrorCode, NodeId, Partition};
use std::collections::BTreeSet;

pub(super) fn decide_reassign(
    cx: &mut ControllerContext,
    partitions: Vec<Reassignment>,
    factor_change: FactorChange,
) -> (Vec<MetadataRecord>, Reply) {
    let mut records = Vec::new();
    let mut results: Vec<PartitionResult> = Vec::new();
    let mut seen: BTreeSet<(String, Partition)> = BTreeSet::new();
    let mut budget = ReplicaBudget::default();
    for wanted in partitions {
        let topic = wanted.topic.clone();
        let partition = wanted.partition;
        let result = if seen.insert((topic.clone(), partition)) {
            reassign_one(cx, wanted, factor_change, Some(&mut budget)).map(|changes| records.extend(changes))
        } else {
            let message = format!("Partition {topic}-{partition} appears more than once in this request.");
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        };
        results.push((topic, partition, result));
    }
    (records, Reply::Reassigned(results))
}

/// `None` if the change is refused.
pub(super) fn reassign_for_healing(
    cx: &mut ControllerContext,
    topic: String,
    partition: Partition,
    target: Vec<NodeId>,
) -> Option<Vec<MetadataRecord>> {
    let wanted = Reassignment { topic, partition, replicas: Some(target) };
    reassign_one(cx, wanted, FactorChange::Forbidden, None).ok().filter(|records| !records.is_empty())
}

/// Self-healing passes no `budget`, because it counts the replicas in slices. It never elects uncleanly, and its
/// target may keep an unregistered broker that a later move replaces.
fn reassign_one(
    cx: &mut ControllerContext,
    wanted: Reassignment,
    factor_change: FactorChange,
    budget: Option<&mut ReplicaBudget>,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let Reassignment { topic: name, partition: index, replicas } = wanted;
    let unknown = |message: String| Refusal::new(ErrorCode::UnknownTopicOrPartition, message);
    let topic = cx.image().topic(&name).ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
    let partition = cx
        .image()
        .partition(topic.id, index)
        .ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
    let policy = ReplicationPolicy::of(cx, &name);
    let mut change = PartitionChangeBuilder::new(cx.image(), (topic.id, index), partition, &policy);
    let is_manual = budget.is_some();
    let may_be_unclean = is_manual && policy.settings.unclean_leader_election_enable;
    if may_be_unclean {
        change.mode = ElectionMode::Unclean;
    }
    let original = original(partition);
    let target = match replicas {
        None if !partition.is_moving() => {
            let message = "No partition reassignment is in progress.";
            return Err(Refusal::new(ErrorCode::NoReassignmentInProgress, message));
        }
        None => original.clone(),
        Some(target) => {
            if is_manual {
                check_replicas(cx, &target, None)?;
            }
            check_not_cordoned(cx.image(), target.iter().copied().filter(|id| !partition.replicas.contains(id)))?;
            if factor_change == FactorChange::Forbidden && target.len() != original.len() {
                let message = format!("The replication factor is changed from {} to {}", original.len(), target.len());
                return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
            }
            if target.len() < original.len() {
                cx.image()
                    .limits_for(cx.settings(), &name)
                    .check_replication_factor(target.len())
                    .map_err(violation)?;
            }
            target
        }
    };
    // Replicas that were being added and are not in the new target are dropped immediately, since they never
    // counted.
    change.adding = target.iter().copied().filter(|id| !original.contains(id)).collect();
    change.removing = original.iter().copied().filter(|id| !target.contains(id)).collect();
    change.replicas = target;
    change.replicas.extend(change.removing.iter().copied());
    let added: Vec<NodeId> = change.replicas.iter().copied().filter(|id| !partition.replicas.contains(id)).collect();
    change.new_directories = added.iter().map(|id| (*id, only_directory(cx.image(), *id))).collect();
    if let Some(budget) = budget {
        budget.reserve(cx, &[(added, Vec::new())])?;
    }
    let target_replicas = change.replicas.clone();
    let has_working_leader = change.has_working_leader(&|id, directory| cx.may_serve(id, directory));
    change.isr.retain(|id| target_replicas.contains(id));
    if change.isr.is_empty() && !partition.isr.is_empty() {
        if !may_be_unclean {
            let message = format!(
                "Unable to revert partition assignment for {name}:{index} because it would require an unclean \
                 leader election."
            );
            return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
        }
        // An ELR member is elected, or else any live replica.
    } else if !may_be_unclean && change.leaves_too_few(&target_replicas) {
        let message = format!(
            "Unable to revert partition assignment for {name}:{index} because too few of the remaining replicas \
             have every acknowledged record; min.insync.replicas requires {}. Bring the other replicas back in \
             sync first, or choose different replicas.",
            policy.min_isr_for(partition.leader)
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    if has_working_leader && !target_replicas.contains(&partition.leader) && !change.isr.is_empty() {
        // A dropped replica that leads stays until its handover, without counting for the replication factor.
        for ids in [&mut change.replicas, &mut change.isr, &mut change.adding, &mut change.removing] {
            ids.push(partition.leader);
        }
    }
    let built = change.build(&|id, directory| cx.may_serve(id, directory));
    Ok(built.map(|change| cx.accept_change(&name, change)).unwrap_or_default())
}

pub(super) fn ongoing_reassignments(cx: &ControllerContext, chosen: PartitionSelection) -> Vec<OngoingReassignment> {
    let chosen = chosen.unwrap_or_else(|| elect::every_partition(cx));
    let moving = |(topic, index): (String, Partition)| {
        let partition = cx.image().partition(cx.image().topic(&topic)?.id, index)?;
        partition.is_moving().then(|| OngoingReassignment {
            topic,
            partition: index,
            replicas: partition.replicas.clone(),
            adding: partition.adding.clone(),
            removing: partition.removing.clone(),
        })
    };
    chosen.into_iter().filter_map(moving).collect()
}

/// The replicas before a reassignment began.
fn original(partition: &PartitionImage) -> Vec<NodeId> {
    partition.replicas.iter().copied().filter(|id| !partition.adding.contains(id)).collect()
}
