//! AlterPartition: a leader proposes a new ISR. The controller accepts it if the partition has not changed since
//! (KIP-497), every member is eligible (KIP-841), and every member's broker epoch is current (KIP-903).
//!
//! Unlike in Kafka, a replica may also leave the ISR or depose its leader: see [`IsrIntent`].

use super::ControllerContext;
use super::command::{IsrChange, PartitionState, Reply};
use super::elect::{ElectionMode, PartitionChangeBuilder};
use super::replication_policy::ReplicationPolicy;
use crate::MetadataRecord;
use crate::commit_set::commit_set_record;
use crate::image::{Image, PartitionImage, TopicImage};
use crate::isr_intent::{IsrIntent, IsrOutcome, UNCHECKED_BROKER_EPOCH};
use crate::record::PartitionChangeRecord;
use kq_base::event::Level;
use kq_base::types::{ErrorCode, NodeId, Partition, TopicId};
use std::collections::BTreeSet;

pub(super) fn decide_alter(
    cx: &mut ControllerContext,
    broker: NodeId,
    epoch: i64,
    parts: Vec<IsrChange>,
) -> (Vec<MetadataRecord>, Reply) {
    if let Err(refusal) = cx.check_broker_epoch(broker, epoch) {
        return (Vec::new(), Reply::Refused(refusal));
    }
    let mut records = Vec::new();
    let mut results = Vec::new();
    let mut seen: BTreeSet<(TopicId, Partition)> = BTreeSet::new();
    for part in parts {
        // A second proposal for the same partition is based on an epoch that the first one made stale.
        let first = seen.insert((part.topic, part.partition));
        let result =
            if first { alter_one(cx, broker, part, &mut records) } else { Err(ErrorCode::InvalidUpdateVersion) };
        results.push(result.and_then(IsrOutcome::into_reply));
    }
    (records, Reply::Altered(results))
}

fn alter_one(
    cx: &mut ControllerContext,
    broker: NodeId,
    part: IsrChange,
    records: &mut Vec<MetadataRecord>,
) -> Result<IsrOutcome, ErrorCode> {
    let (_, partition) = find(cx.image(), &part)?;
    match check(broker, &part, partition)? {
        IsrIntent::Set | IsrIntent::Resign => change_isr(cx, broker, part, records),
        IsrIntent::DeposeLeader => depose_leader(cx, broker, part, records),
    }
}

fn depose_leader(
    cx: &mut ControllerContext,
    broker: NodeId,
    part: IsrChange,
    records: &mut Vec<MetadataRecord>,
) -> Result<IsrOutcome, ErrorCode> {
    let (topic, partition) = find(cx.image(), &part)?;
    if !cx.may_serve(broker, partition.directory(broker)) {
        return Err(ErrorCode::IneligibleReplica);
    }

    let index = part.partition;
    let former = partition.leader;
    let message = format!(
        "broker {former} lacks committed records of {}-{index}, so broker {broker}, which has them, takes over (hint: check the disk of broker {former})",
        topic.name
    );
    // The other followers may have truncated those records already.
    if !cx.image().commit_set(part.topic, index).is_empty() {
        records.push(commit_set_record(part.topic, index, &[]));
    }
    records.push(MetadataRecord::PartitionChange(PartitionChangeRecord {
        partition_id: index,
        topic_id: part.topic,
        leader: broker,
        isr: Some(vec![broker]),
        eligible_leader_replicas: Some(Vec::new()),
        ..PartitionChangeRecord::default()
    }));
    cx.log(Level::Error, message);
    Ok(IsrOutcome::NewLeader)
}

fn change_isr(
    cx: &mut ControllerContext,
    broker: NodeId,
    part: IsrChange,
    records: &mut Vec<MetadataRecord>,
) -> Result<IsrOutcome, ErrorCode> {
    let (topic, partition) = find(cx.image(), &part)?;
    if cx.elections().expels_successors(cx.observer(), broker, &part, partition) {
        // A duplicate may be accepted later. That is safe, because the leader then waits for a larger ISR.
        return Err(ErrorCode::OperationNotAttempted);
    }
    let are_eligible = part.isr.iter().all(|(id, epoch)| may_be_in_sync(cx, *id, *epoch, partition));
    let policy = ReplicationPolicy::of(cx, &topic.name);
    let min_isr = partition.effective_min_isr(policy.min_isr_for(crate::NO_LEADER));
    if !are_eligible
        || cx.elections().adds_stalled_replica(cx, &part, partition)
        || cx.elections().adds_lagging_replica(&part, partition, min_isr)
    {
        // A duplicate of this proposal may still be in flight. Bump the partition epoch so that it is rejected too.
        let newer = PartitionChangeRecord {
            partition_id: part.partition,
            topic_id: part.topic,
            ..PartitionChangeRecord::default()
        };
        records.push(MetadataRecord::PartitionChange(newer));
        return Err(ErrorCode::IneligibleReplica);
    }
    let name = topic.name.clone();
    let mut change = PartitionChangeBuilder::new(cx.image(), (part.topic, part.partition), partition, &policy);
    change.isr = part.isr.iter().map(|(id, _)| *id).collect();
    change.recovering = part.recovering;
    if policy.settings.unclean_leader_election_enable {
        change.mode = ElectionMode::Unclean;
    }
    let built = change.build(&|id, directory| cx.may_serve(id, directory));
    let leader = partition.leader;
    let mut state = partition.clone();
    if let Some(change) = built {
        change.record.iter().for_each(|record| state.replay(record));
        records.extend(cx.accept_change(&name, change));
    }
    if state.leader != leader {
        // The leader removed itself from the ISR, added a better leader, or completed a reassignment.
        return Ok(IsrOutcome::NewLeader);
    }
    Ok(IsrOutcome::SameLeader(PartitionState {
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        isr: state.isr,
        recovering: state.recovering,
    }))
}

fn may_be_in_sync(cx: &ControllerContext, id: NodeId, epoch: i64, partition: &PartitionImage) -> bool {
    let known = cx.image().broker(id);
    cx.may_serve(id, partition.directory(id))
        && known.is_none_or(|known| epoch == UNCHECKED_BROKER_EPOCH || known.epoch == epoch)
}

fn find<'a>(image: &'a Image, part: &IsrChange) -> Result<(&'a TopicImage, &'a PartitionImage), ErrorCode> {
    let topic = image.topic_by_id(part.topic).ok_or(ErrorCode::UnknownTopicId)?;
    let partition = image.partition(part.topic, part.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok((topic, partition))
}

/// Validates a proposal with the checks of Kafka's `ReplicationControlManager`, in the same order.
fn check(broker: NodeId, part: &IsrChange, partition: &PartitionImage) -> Result<IsrIntent, ErrorCode> {
    if part.leader_epoch > partition.leader_epoch || part.partition_epoch > partition.partition_epoch {
        // The leader has newer metadata than this node, so another controller must be active.
        return Err(ErrorCode::NotController);
    }
    if part.leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    let intent = IsrIntent::parse(broker, &part.isr, partition).ok_or(ErrorCode::InvalidRequest)?;
    if part.partition_epoch < partition.partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    let replica = |id: NodeId| partition.replicas.contains(&id);
    let twice = part.isr.iter().enumerate().any(|(at, (id, _))| part.isr[..at].iter().any(|(other, _)| other == id));
    let omits_leader = intent == IsrIntent::Set && !part.isr.iter().any(|(id, _)| *id == broker);
    if twice || omits_leader || !part.isr.iter().all(|(id, _)| replica(*id)) {
        return Err(ErrorCode::InvalidRequest);
    }
    if part.recovering && (part.isr.len() > 1 || !partition.recovering) {
        return Err(ErrorCode::InvalidRequest);
    }
    Ok(intent)
}
