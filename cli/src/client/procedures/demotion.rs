//! Demotes or promotes a broker, and waits for the new leaders.

use super::handover::{Pending, await_handovers};
use super::topics::elect;
use crate::admin::demotion::{DemotionKind, alter_demotion, list_demotions};
use crate::connection::{Kafka, TopicPartition};
use kq::client::Partition;
use kq_cli_base::failure::{Failure, Kind, TIMED_OUT};
use std::collections::{BTreeMap, BTreeSet};

pub use kq_meta::healing::ManualDemotion;

/// The state of leadership after a demotion or a promotion.
pub struct Leadership {
    /// Partitions that the broker leads and will not hand over.
    pub kept: Vec<TopicPartition>,
    /// Handovers from or to the broker.
    pub pending: Pending,
    /// Partitions that a promoted broker should lead, but whose ISR it has not rejoined yet.
    pub behind: Vec<TopicPartition>,
}

/// Demotes or promotes a broker, and waits for the new leaders.
///
/// # Errors
/// The cluster has no demotion, the controller refuses, or the change does not appear in time.
pub fn set_demoted(kafka: &mut Kafka, id: i32, wanted: ManualDemotion) -> Result<Leadership, Failure> {
    let mark = match wanted {
        ManualDemotion::None => None,
        ManualDemotion::KeepsIsrs => Some(DemotionKind::Manual),
        ManualDemotion::LeavesIsrs => Some(DemotionKind::LeaveIsrs),
    };
    let is_demoted = mark.is_some();

    // Promoting a broker that is not demoted starts no election.
    let former = list_demotions(kafka)?.get(&id).copied();
    let moves_leaders = is_demoted || former.is_some();
    alter_demotion(kafka, id, wanted)?;
    let mut retry = kafka.retry();
    while list_demotions(kafka)?.get(&id).copied() != mark {
        if !retry.pause(format_args!("the metadata does not show the change to broker {id} yet")) {
            let state = if is_demoted { "does not appear as demoted yet" } else { "still appears as demoted" };
            let failure = Failure::new(TIMED_OUT, format!("broker {id} {state}"));
            return Err(Failure { kind: Kind::TimedOut, ..failure }.hint("see `kq cluster health`"));
        }
    }

    let has_left_isrs = !is_demoted && former == Some(DemotionKind::LeaveIsrs);
    let behind = if has_left_isrs { elect_after_rejoining(kafka, id)? } else { Vec::new() };

    let expected = expected_handovers(kafka, id)?;
    let expected = if moves_leaders { expected } else { Pending::new() };
    let pending = await_handovers(kafka, expected, |kafka, pending| {
        let expected = expected_handovers(kafka, id)?;
        pending.retain(|partition| expected.contains(partition));
        Ok(())
    })?;

    let led = partitions_where(kafka, |partition| partition.leader == Some(id));
    let kept = led.difference(&pending).cloned().collect();
    Ok(Leadership { kept, pending, behind })
}

/// Gives a promoted broker its partitions once it is back in their ISRs, which is too late for the controller's own
/// election. Returns those that it has not rejoined in time.
fn elect_after_rejoining(kafka: &mut Kafka, id: i32) -> Result<Vec<TopicPartition>, Failure> {
    let is_due = |partition: &Partition| partition.replicas.first() == Some(&id) && partition.leader != Some(id);
    kafka.refresh_all()?;
    let due = partitions_where(kafka, is_due);
    let behind = await_handovers(kafka, due, |kafka, behind| {
        kafka.refresh_all()?;
        *behind = partitions_where(kafka, |partition| is_due(partition) && !partition.isr.contains(&id));
        Ok(())
    })?;

    let rejoined: Vec<TopicPartition> = partitions_where(kafka, is_due).difference(&behind).cloned().collect();
    if !rejoined.is_empty() {
        elect::elect(kafka, elect::Kind::Preferred, &rejoined)?;
    }
    Ok(behind.into_iter().collect())
}

/// Refreshes all metadata, and returns the partitions whose leadership should move from or to a broker.
fn expected_handovers(kafka: &mut Kafka, id: i32) -> Result<Pending, Failure> {
    let marks = list_demotions(kafka)?;
    kafka.refresh_all()?;
    Ok(partitions_where(kafka, |partition| expects_handover(partition, id, &marks)))
}

fn partitions_where(kafka: &Kafka, is_selected: impl Fn(&Partition) -> bool) -> BTreeSet<TopicPartition> {
    let mut selected = BTreeSet::new();
    for topic in kafka.cluster.topics.values() {
        let partitions = topic.partitions.iter().filter(|partition| is_selected(partition));
        selected.extend(partitions.map(|partition| (topic.name.clone(), partition.index)));
    }
    selected
}

/// Whether leadership moves from or to broker `id` after its mark has changed. This repeats the controller's ranking,
/// except for faults such as a damaged replica, which the metadata does not show.
fn expects_handover(partition: &Partition, id: i32, marks: &BTreeMap<i32, DemotionKind>) -> bool {
    let Some(leader) = partition.leader else { return false };
    let rank = |broker: i32| match marks.get(&broker) {
        None => 0,
        Some(DemotionKind::Automatic) => 1,
        Some(DemotionKind::Manual | DemotionKind::LeaveIsrs) => 2,
    };
    let can_lead = |broker: i32| partition.isr.contains(&broker) && !partition.offline.contains(&broker);

    if leader == id {
        return partition.replicas.iter().any(|other| can_lead(*other) && rank(*other) < rank(id));
    }
    let returns = !marks.contains_key(&id) && partition.replicas.first() == Some(&id);
    can_lead(id) && (returns || rank(id) < rank(leader))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::ErrorCode;

    #[test]
    fn a_handover_needs_a_better_or_preferred_replica_in_sync() {
        let expects = |id: i32, leader: i32, isr: &[i32], marks: &[(i32, DemotionKind)]| {
            let partition = Partition {
                index: 0,
                leader: Some(leader),
                leader_epoch: 0,
                replicas: vec![1, 2],
                isr: isr.to_vec(),
                offline: Vec::new(),
                error: ErrorCode::None,
            };
            expects_handover(&partition, id, &marks.iter().copied().collect())
        };
        let demoted = (1, DemotionKind::Manual);
        assert!(expects(1, 1, &[1, 2], &[demoted]));
        assert!(expects(1, 1, &[1, 2], &[demoted, (2, DemotionKind::Automatic)]));
        assert!(!expects(1, 1, &[1, 2], &[demoted, (2, DemotionKind::Manual)]));
        assert!(!expects(1, 1, &[1], &[demoted]));
        assert!(!expects(1, 2, &[1, 2], &[demoted]));

        assert!(expects(1, 2, &[1, 2], &[]));
        assert!(expects(2, 1, &[1, 2], &[demoted]));
        assert!(!expects(1, 2, &[2], &[]));
        assert!(!expects(2, 1, &[1, 2], &[]));
    }
}
