//! Says which brokers the partitions without a leader wait for, so that an operator starts one of them instead of forcing
//! an election. It also has the advice for a lost single replica, which brokers and commands share.

use super::image::PartitionImage;
use super::{Image, NO_LEADER, directory};
use kq_base::types::{NodeId, Partition, TopicId};
use std::collections::BTreeMap;

/// The description of the partitions that wait for the same brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionWait {
    pub cause: String,
    pub hint: String,
}

impl Image {
    /// The only replica of a partition stays its leader after a clean stop.
    fn lacks_leader(&self, partition: &PartitionImage) -> bool {
        partition.leader == NO_LEADER || self.broker(partition.leader).is_some_and(|broker| broker.fenced)
    }

    /// The brokers whose return, with their disks, can give a partition a leader without a loss. Empty if it has a leader.
    pub fn awaited_brokers(&self, topic: TopicId, index: Partition) -> Vec<NodeId> {
        let Some(partition) = self.partition(topic, index).filter(|known| self.lacks_leader(known)) else {
            return Vec::new();
        };
        let commit_set = self.commit_set(topic, index);
        let is_eligible = |id: &NodeId| partition.isr.contains(id) || partition.elr.contains(id);
        let is_member =
            |id: &NodeId| is_eligible(id) || commit_set.contains(id) || partition.last_known_elr.contains(id);
        let is_present = |id: &NodeId| {
            let broker = self.broker(*id).filter(|broker| broker.is_active());
            broker.is_some_and(|broker| directory::is_online(partition.directory(*id), &broker.log_dirs))
        };
        let may_return = |id: &NodeId| self.broker(*id).is_some() && partition.directory(*id) != directory::LOST;
        // Without a commit set, any replica can complete the number of logs that a comparison needs.
        let takes_any = commit_set.is_empty() && partition.replicas.iter().any(|id| is_eligible(id) && is_present(id));

        let mut awaited = partition.replicas.clone();
        awaited.retain(|id| !is_present(id) && may_return(id) && (takes_any || is_member(id)));
        awaited.sort_unstable();
        awaited
    }

    /// The broker of a partition's only replica, if that broker runs without the replica's log directory.
    fn broker_of_lost_replica(&self, partition: &PartitionImage) -> Option<NodeId> {
        let &[id] = &partition.replicas[..] else { return None };
        let broker = self.broker(id).filter(|broker| broker.is_active())?;
        let is_online = directory::is_online(partition.directory(id), &broker.log_dirs);
        if partition.leader == NO_LEADER && !is_online { Some(id) } else { None }
    }

    /// Describes the partitions whose only replica is lost. They wait for an operator, and not for an election.
    pub(crate) fn lost_replicas(&self) -> Vec<ElectionWait> {
        let mut lost = Vec::new();
        for topic in self.topics() {
            for (index, partition) in (0..).zip(&topic.partitions) {
                if let Some(broker) = self.broker_of_lost_replica(partition) {
                    lost.push((topic.name.as_str(), index, broker));
                }
            }
        }
        describe_lost_replicas(&lost)
    }

    /// Describes the partitions without a leader, except those of [`Image::lost_replicas`].
    pub(crate) fn election_waits(&self) -> Vec<ElectionWait> {
        let mut leaderless = Vec::new();
        for topic in self.topics() {
            let indexes = (0..).zip(&topic.partitions).filter(|(_, partition)| {
                self.lacks_leader(partition) && self.broker_of_lost_replica(partition).is_none()
            });
            leaderless.extend(indexes.map(|(index, _)| (topic, index, self.awaited_brokers(topic.id, index))));
        }
        describe_waits(leaderless.iter().map(|(topic, index, brokers)| (topic.name.as_str(), *index, &brokers[..])))
    }
}

/// Takes partitions without a leader, each with the brokers that it waits for.
pub fn describe_waits<'a>(partitions: impl Iterator<Item = (&'a str, Partition, &'a [NodeId])>) -> Vec<ElectionWait> {
    let mut by_brokers: BTreeMap<&[NodeId], Vec<(&str, Partition)>> = BTreeMap::new();
    for (topic, index, brokers) in partitions {
        by_brokers.entry(brokers).or_default().push((topic, index));
    }
    by_brokers.into_iter().map(|(brokers, partitions)| describe(brokers, &partitions)).collect()
}

/// Takes partitions whose only replica is lost, each with the broker that runs without it.
pub fn describe_lost_replicas(partitions: &[(&str, Partition, NodeId)]) -> Vec<ElectionWait> {
    let mut by_broker: BTreeMap<NodeId, Vec<(&str, Partition)>> = BTreeMap::new();
    for &(topic, index, broker) in partitions {
        by_broker.entry(broker).or_default().push((topic, index));
    }
    by_broker.into_iter().map(|(broker, partitions)| describe_lost(broker, &partitions)).collect()
}

/// The two ways out for a partition whose only replica is lost. An unclean election is none, because it needs a log.
pub fn lost_replica_hint(broker: NodeId) -> String {
    format!(
        "restart broker {broker} with the disk that has the records, or give them up with `kq cluster start -N \
         id={broker} --accept-lost-logs`; without cluster.toml, start kqd once with that flag"
    )
}

fn describe_lost(broker: NodeId, partitions: &[(&str, Partition)]) -> ElectionWait {
    let (topic, index) = example(partitions);
    let mut cause = format!("{topic}-{index} has no leader, because broker {broker} has lost its only replica");
    cause += &mention_others(partitions);
    ElectionWait { cause, hint: lost_replica_hint(broker) }
}

fn describe(brokers: &[NodeId], partitions: &[(&str, Partition)]) -> ElectionWait {
    let (topic, index) = example(partitions);
    let mut cause = format!("{topic}-{index} has no leader, and ");
    let hint = if brokers.is_empty() {
        cause += "none of its replicas is known to have all acknowledged records";
        format!("if that lasts, `kq topic elect-leaders {topic} --type unclean` accepts the loss of any others")
    } else {
        let brokers = brokers.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" or ");
        cause += &format!("waits for a complete replica on broker {brokers}");
        format!(
            "run broker {brokers} on its former disks; only if they are gone for good, run `kq topic elect-leaders {topic} \
             --type unclean`, which can lose acknowledged records"
        )
    };
    cause += &mention_others(partitions);
    ElectionWait { cause, hint }
}

/// The partition that a message names. An operator knows the names of the users' topics best.
fn example<'a>(partitions: &[(&'a str, Partition)]) -> (&'a str, Partition) {
    *partitions.iter().find(|(topic, _)| !topic.starts_with('_')).unwrap_or(&partitions[0])
}

fn mention_others(partitions: &[(&str, Partition)]) -> String {
    match partitions.len() - 1 {
        0 => String::new(),
        others => format!("; the same holds for {others} more partition(s)"),
    }
}
