//! AlterPartition: a leader proposes a new ISR. The controller accepts it if the partition has not changed since
//! (KIP-497), every member is eligible (KIP-841), and every member's broker epoch is current (KIP-903).
//!
//! Unlike in Kafka, any ISR member, including the leader, may propose the current ISR minus itself. A follower in the ISR or
//! ELR proposes only itself if the leader lacks committed records, and is then elected.

use super::Context;
use super::Controller;
use super::command::{IsrChange, PartitionState, Reply};
use super::elect::{ElectionMode, PartitionChangeBuilder};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::meta::MetadataRecord;
use crate::meta::image::PartitionImage;
use crate::meta::record::PartitionChangeRecord;
use crate::types::{NodeId, Partition, TopicId};
use std::collections::BTreeSet;

impl Controller {
    pub(super) fn decide_alter(
        &mut self,
        broker: NodeId,
        epoch: i64,
        parts: Vec<IsrChange>,
    ) -> (Vec<MetadataRecord>, Reply) {
        if let Err(refusal) = self.check_broker_epoch(broker, epoch) {
            return (Vec::new(), Reply::Refused(refusal));
        }
        let mut records = Vec::new();
        let mut results = Vec::new();
        let mut seen: BTreeSet<(TopicId, Partition)> = BTreeSet::new();
        for part in parts {
            // A second proposal for the same partition is based on an epoch that the first one made stale.
            let first = seen.insert((part.topic, part.partition));
            let result =
                if first { self.alter_one(broker, part, &mut records) } else { Err(ErrorCode::InvalidUpdateVersion) };
            results.push(result);
        }
        (records, Reply::Altered(results))
    }

    fn alter_one(
        &mut self,
        broker: NodeId,
        part: IsrChange,
        records: &mut Vec<MetadataRecord>,
    ) -> Result<PartitionState, ErrorCode> {
        let topic = self.state.topic_by_id(part.topic).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = self.state.partition(part.topic, part.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        check(broker, &part, partition)?;
        if reports_leader(broker, &part, partition) {
            if !self.may_serve(broker, partition.directory(broker)) {
                return Err(ErrorCode::IneligibleReplica);
            }
            let (index, former) = (part.partition, partition.leader);
            let message = format!(
                "broker {former} lacks committed records of {}-{index}, so broker {broker}, which has them, takes over (hint: check the disk of broker {former})",
                topic.name
            );
            // The other followers may have truncated those records already.
            records.push(MetadataRecord::PartitionChange(PartitionChangeRecord {
                partition_id: index,
                topic_id: part.topic,
                leader: broker,
                isr: Some(vec![broker]),
                eligible_leader_replicas: Some(Vec::new()),
                ..PartitionChangeRecord::default()
            }));
            self.log(Level::Error, message);
            return Err(ErrorCode::NewLeaderElected);
        }
        if self.elections.expels_successors(&self.observer, broker, &part, partition) {
            // A duplicate may be accepted later. That is safe, because the leader then waits for a larger ISR.
            return Err(ErrorCode::OperationNotAttempted);
        }
        let are_eligible = part.isr.iter().all(|(id, epoch)| self.may_be_in_sync(*id, *epoch, partition));
        if !are_eligible || self.elections.adds_stalled_replica(self, &part, partition) {
            // A duplicate of this proposal may still be in flight. Bump the partition epoch so that it is rejected too.
            let (partition_id, topic_id) = (part.partition, part.topic);
            let newer = PartitionChangeRecord { partition_id, topic_id, ..PartitionChangeRecord::default() };
            records.push(MetadataRecord::PartitionChange(newer));
            return Err(ErrorCode::IneligibleReplica);
        }
        let name = topic.name.clone();
        let rules = self.replication_policy(&name);
        let mut change = PartitionChangeBuilder::new(part.topic, part.partition, partition, &rules);
        change.isr = part.isr.iter().map(|(id, _)| *id).collect();
        change.recovering = part.recovering;
        if rules.settings.unclean_leader_election_enable {
            change.mode = ElectionMode::Unclean;
        }
        let built = change.build(&|id, directory| self.may_serve(id, directory));
        let (mut state, leader) = (partition.clone(), partition.leader);
        if let Some(change) = built {
            change.record.iter().for_each(|record| state.replay(record));
            records.extend(self.accept_change(&name, change));
        }
        if state.leader != leader {
            // The leader removed itself from the ISR, added a better leader, or completed a reassignment.
            return Err(ErrorCode::NewLeaderElected);
        }
        Ok(PartitionState {
            leader: state.leader,
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: state.isr,
            recovering: state.recovering,
        })
    }

    fn may_be_in_sync(&self, id: NodeId, epoch: i64, partition: &PartitionImage) -> bool {
        let known = self.state.broker(id);
        self.may_serve(id, partition.directory(id)) && known.is_none_or(|known| epoch == -1 || known.epoch == epoch)
    }
}

fn reports_leader(broker: NodeId, part: &IsrChange, partition: &PartitionImage) -> bool {
    let is_eligible = partition.isr.contains(&broker) || partition.elr.contains(&broker);
    is_eligible
        && partition.leader >= 0
        && partition.leader != broker
        && matches!(part.isr[..], [(id, _)] if id == broker)
}

/// Validates a proposal with the checks of Kafka's `ReplicationControlManager`, in the same order.
fn check(broker: NodeId, part: &IsrChange, partition: &PartitionImage) -> Result<(), ErrorCode> {
    if part.leader_epoch > partition.leader_epoch || part.partition_epoch > partition.partition_epoch {
        // The leader has newer metadata than this node, so another controller must be active.
        return Err(ErrorCode::NotController);
    }
    if part.leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    let others = partition.isr.iter().filter(|id| **id != broker);
    let resigns =
        partition.isr.len() > 1 && partition.isr.contains(&broker) && others.eq(part.isr.iter().map(|(id, _)| id));
    if broker != partition.leader && !resigns && !reports_leader(broker, part, partition) {
        return Err(ErrorCode::InvalidRequest);
    }
    if part.partition_epoch < partition.partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    let replica = |id: NodeId| partition.replicas.contains(&id);
    let twice = part.isr.iter().enumerate().any(|(at, (id, _))| part.isr[..at].iter().any(|(other, _)| other == id));
    let leads = part.isr.iter().any(|(id, _)| *id == broker);
    if twice || !(leads || resigns) || !part.isr.iter().all(|(id, _)| replica(*id)) {
        return Err(ErrorCode::InvalidRequest);
    }
    if part.recovering && (part.isr.len() > 1 || !partition.recovering) {
        return Err(ErrorCode::InvalidRequest);
    }
    Ok(())
}
