//! The checks that a rolling restart runs before stopping this broker and after restarting it. Both use the local
//! metadata image.
//!
//! A partition with a single replica is unavailable whenever its broker restarts. It is reported but does not block the
//! restart, because waiting would not help.

use super::MetadataCache;
use kq_base::types::NodeId;
use kq_meta::quorum::Voter;
use kq_meta::{NO_LEADER, PartitionImage};
use kq_placement::redundancy::{WAITING_DOES_NOT_HELP, cannot_spare_replica, spare_replica_hint};

/// Maximum number of partitions listed by name. The rest are only counted.
pub(crate) const SAMPLE_NAMES_MAX: usize = 100;
/// Maximum number of topics that get a reason of their own.
const BLOCKING_TOPICS_MAX: usize = 5;

/// A count of partitions, and the names (`topic-0`) of the first [`SAMPLE_NAMES_MAX`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionSample {
    pub count: usize,
    pub names: Vec<String>,
}

impl PartitionSample {
    fn count_text(&self) -> String {
        if self.count == 1 { "1 partition".to_owned() } else { format!("{} partitions", self.count) }
    }

    fn add(&mut self, topic: &str, index: usize) {
        self.count += 1;
        if self.names.len() < SAMPLE_NAMES_MAX {
            self.names.push(format!("{topic}-{index}"));
        }
    }
}

/// The impact of stopping this broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeforeRestart {
    pub broker: NodeId,
    /// Number of partitions that it leads.
    pub leaders: usize,
    /// Partitions that would have no leader.
    pub unavailable: PartitionSample,
    /// Partitions whose ISR would fall below `min.insync.replicas`, so that acks=all would be rejected.
    pub under_min_isr: PartitionSample,
    /// Partitions that have no other replica.
    pub single_replica: PartitionSample,
    /// Reasons not to stop the broker yet; empty if it is safe.
    pub reasons: Vec<String>,
}

/// This broker's progress in catching up after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AfterRestart {
    pub broker: NodeId,
    /// Number of replicas on this broker, excluding those being added or removed by a reassignment.
    pub replicas: usize,
    /// Those of them that are not in the ISR or have no leader.
    pub out_of_sync: PartitionSample,
    /// Reasons not to restart the next broker yet; empty once this one has caught up.
    pub reasons: Vec<String>,
}

impl MetadataCache<'_> {
    /// Checks whether this broker can be stopped safely, according to its metadata.
    pub(crate) fn before_restart(&self) -> BeforeRestart {
        let mut found = BeforeRestart { broker: self.state.node, ..BeforeRestart::default() };
        let local_node = self.state.node;
        let mut blocking = Vec::new();
        for topic in self.state.image.topics() {
            let hosted = topic.partitions.iter().enumerate().filter(|(_, p)| p.replicas.contains(&local_node));
            let mut min_isr = None;
            let mut without_spare = None;
            for (index, partition) in hosted {
                found.leaders += usize::from(partition.leader == local_node);
                if partition.replicas.len() == 1 {
                    found.single_replica.add(&topic.name, index);
                    continue;
                }
                if !partition.isr.contains(&local_node) {
                    continue;
                }
                let min_isr =
                    *min_isr.get_or_insert_with(|| self.state.topic_settings(&topic.name).min_insync_replicas);
                let configured = usize::try_from(min_isr).unwrap_or(1);
                let min_isr = partition.effective_min_isr(configured);
                let rest = partition.isr.iter().filter(|id| **id != local_node && self.is_up(**id)).count();
                if rest == 0 {
                    found.unavailable.add(&topic.name, index);
                } else if rest < min_isr {
                    found.under_min_isr.add(&topic.name, index);
                }
                // Replicas that are being added count, because waiting for them helps.
                let factor = partition.replicas.len() - partition.removing.len();
                if rest < min_isr && cannot_spare_replica(factor, configured) {
                    without_spare = Some((factor, configured));
                }
            }
            if let Some((factor, min_isr)) = without_spare.filter(|_| blocking.len() < BLOCKING_TOPICS_MAX) {
                let name = &topic.name;
                let fix = spare_replica_hint(name, factor, min_isr, self.state.image.brokers().count());
                blocking.push(format!(
                    "topic {name} cannot spare one of its {factor} replicas with \
                     min.insync.replicas={min_isr}{WAITING_DOES_NOT_HELP}{fix}"
                ));
            }
        }
        let reasons = &mut found.reasons;
        reasons.extend(self.no_controller_reason());
        if found.unavailable.count > 0 {
            reasons.push(format!("{} would have no leader", found.unavailable.count_text()));
        }
        if found.under_min_isr.count > 0 {
            let count = found.under_min_isr.count_text();
            reasons.push(format!("{count} would have fewer in-sync replicas than min.insync.replicas"));
        }
        reasons.extend(blocking);
        reasons.extend(self.quorum_loss_reason());
        found
    }

    /// Checks whether all of this broker's replicas have caught up.
    pub(crate) fn after_restart(&self, is_ready: bool) -> AfterRestart {
        self.catch_up_progress(is_ready, |_| true)
    }

    /// Like [`Self::after_restart`], but leaves out the partitions that have no leader to catch up with.
    pub(crate) fn after_restart_ignoring_offline(&self, is_ready: bool) -> AfterRestart {
        self.catch_up_progress(is_ready, |partition| partition.leader != NO_LEADER)
    }

    fn catch_up_progress(&self, is_ready: bool, counts: fn(&PartitionImage) -> bool) -> AfterRestart {
        let mut found = AfterRestart { broker: self.state.node, ..AfterRestart::default() };
        for topic in self.state.image.topics() {
            for (index, partition) in topic.partitions.iter().enumerate() {
                let lists = [&partition.adding, &partition.removing];
                if !partition.replicas.contains(&self.state.node)
                    || lists.iter().any(|list| list.contains(&self.state.node))
                    || !counts(partition)
                {
                    continue;
                }
                found.replicas += 1;
                if !partition.isr.contains(&self.state.node) || partition.leader == NO_LEADER {
                    found.out_of_sync.add(&topic.name, index);
                }
            }
        }
        if !is_ready {
            found.reasons.push("the broker is starting".to_owned());
        }
        found.reasons.extend(self.no_controller_reason());
        found.reasons.extend(self.voter_rejoin_reason());
        if self.state.image.broker(self.state.node).is_some_and(|known| known.fenced) {
            found.reasons.push("the controller has fenced this broker".to_owned());
        }
        if found.out_of_sync.count > 0 {
            let behind = found.out_of_sync.count;
            let all = found.replicas;
            found.reasons.push(format!("{behind} of {all} partitions are not in sync on this broker"));
        }
        found
    }

    fn is_up(&self, id: NodeId) -> bool {
        self.state.image.broker(id).is_some_and(|broker| broker.is_active())
    }

    /// Without a controller, the state of the other brokers is unknown.
    fn no_controller_reason(&self) -> Option<String> {
        let has_no_controller = self.metadata.controller(self.state.node).is_none();
        has_no_controller.then(|| "no controller is reachable, so the state of the other brokers is unknown".to_owned())
    }

    /// A node with a replaced disk has fully rejoined the voters only once its old voter entry is removed and its new
    /// one is added.
    fn voter_rejoin_reason(&self) -> Option<String> {
        let quorum = self.metadata.quorum()?;
        let votes = |id: NodeId| quorum.voters().iter().filter(|voter| voter.node() == id).count();
        let twice = quorum.voters().iter().map(Voter::node).find(|id| votes(*id) > 1);
        if (votes(self.state.node) > 0 || quorum.has_vacancy(self.state.node)) && !quorum.votes() {
            return Some("this node has not yet rejoined the metadata quorum as a voter".to_owned());
        }
        twice.map(|id| format!("node {id} is rejoining the metadata quorum as a voter"))
    }

    /// A voter counts as available if it is an active broker. Controller-only voters are assumed to be available.
    fn quorum_loss_reason(&self) -> Option<String> {
        let voters: Vec<NodeId> = self.metadata.quorum_status()?.voters.into_iter().map(|voter| voter.node).collect();
        if voters.len() < 2 || !voters.contains(&self.state.node) {
            return None;
        }
        let is_available = |id: NodeId| self.state.image.broker(id).is_none() || self.is_up(id);
        let rest = voters.iter().filter(|id| **id != self.state.node && is_available(**id)).count();
        let all = voters.len();
        // A quorum of two cannot lose either voter, so it is enough that the other one is available.
        (rest <= all / 2 && rest + 1 < all)
            .then(|| format!("the metadata quorum would have {rest} of {all} voters, which is not a majority"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::{Broker, Endpoint};
    use kq_base::types::Uuid;
    use kq_config::BrokerSettings;
    use kq_meta::record::PartitionChangeRecord;
    use kq_meta::{LEADER_UNCHANGED, MetadataRecord, Registration, ResourceType};
    use std::sync::Arc;

    const TOPIC: Uuid = Uuid([9; 16]);

    /// Broker 1 of three live brokers, with one partition per assignment.
    fn broker(assignments: &[&[NodeId]]) -> Broker {
        let endpoints = vec![Endpoint { host: "h1".into(), port: 9092 }];
        let mut broker = Broker::new(Arc::new(BrokerSettings::default()), Uuid([7; 16]), endpoints, [1, 2]);
        for id in 1..=3 {
            let registration = Registration { id, ..Registration::default() };
            broker.state.image.apply(&MetadataRecord::register(&registration, i64::from(id)));
            broker.state.image.apply(&MetadataRecord::unfence(id, i64::from(id)));
        }
        broker.state.image.apply(&MetadataRecord::topic("t", TOPIC));
        for (index, replicas) in (0..).zip(assignments) {
            broker.state.image.apply(&MetadataRecord::partition(TOPIC, index, replicas.to_vec()));
        }
        broker
    }

    fn isr(broker: &mut Broker, index: i32, isr: &[NodeId]) {
        let change = PartitionChangeRecord {
            partition_id: index,
            topic_id: TOPIC,
            leader: LEADER_UNCHANGED,
            isr: Some(isr.to_vec()),
            leader_recovery_state: -1,
            ..PartitionChangeRecord::default()
        };
        broker.state.image.apply(&MetadataRecord::PartitionChange(change));
    }

    /// The reported partitions: unavailable, under min.insync.replicas, single replica.
    fn before(broker: &Broker) -> [Vec<String>; 3] {
        let found = broker.cache().before_restart();
        [found.unavailable.names, found.under_min_isr.names, found.single_replica.names]
    }

    #[test]
    fn a_restart_is_safe_if_other_replicas_are_in_sync() {
        let mut broker = broker(&[&[1, 2, 3], &[2, 3, 1], &[2, 3], &[1]]);
        assert_eq!(before(&broker), [vec![], vec![], vec!["t-3".to_owned()]]);
        assert_eq!(broker.cache().before_restart().leaders, 2);
        // Stopping a replica outside the ISR has no impact.
        isr(&mut broker, 1, &[2]);
        assert_eq!(before(&broker), [vec![], vec![], vec!["t-3".to_owned()]]);
        isr(&mut broker, 0, &[1]);
        assert_eq!(before(&broker)[0], ["t-0"]);
        assert!(broker.cache().before_restart().reasons.contains(&"1 partition would have no leader".to_owned()));
    }

    #[test]
    fn a_fenced_isr_member_does_not_count_as_available() {
        let mut broker = broker(&[&[1, 2]]);
        assert_eq!(before(&broker)[0], [""; 0]);
        broker.state.image.apply(&MetadataRecord::fence(2, 2));
        assert_eq!(before(&broker)[0], ["t-0"]);
    }

    #[test]
    fn partitions_that_would_fall_below_min_isr_are_reported() {
        let mut broker = broker(&[&[1, 2, 3]]);
        let two = MetadataRecord::config(ResourceType::Topic, "t", "min.insync.replicas".into(), Some("2".into()));
        broker.state.image.apply(&two);
        assert_eq!(before(&broker)[1], [""; 0]);
        isr(&mut broker, 0, &[1, 3]);
        assert_eq!(before(&broker), [vec![], vec!["t-0".to_owned()], vec![]]);
        isr(&mut broker, 0, &[2, 3]);
        assert_eq!(before(&broker)[1], [""; 0]);
    }

    #[test]
    fn a_topic_without_a_spare_replica_is_named_once_with_its_fix() {
        for (replicas, expected) in [(&[1, 2][..], 1), (&[1, 2, 3][..], 0)] {
            let mut broker = broker(&[replicas, replicas]);
            let two = MetadataRecord::config(ResourceType::Topic, "t", "min.insync.replicas".into(), Some("2".into()));
            broker.state.image.apply(&two);
            isr(&mut broker, 0, &[1, 2]);

            let reasons = broker.cache().before_restart().reasons;
            let fixes = reasons.iter().filter(|reason| reason.contains("kq topic alter t --replication-factor 3"));
            assert_eq!(fixes.count(), expected, "{reasons:?}");
        }
    }

    #[test]
    fn a_broker_has_caught_up_when_it_is_in_sync_everywhere() {
        let mut broker = broker(&[&[1, 2, 3], &[2, 3, 1], &[2, 3]]);
        let after = broker.cache().after_restart(false);
        assert_eq!((after.replicas, after.out_of_sync.count), (2, 0));
        isr(&mut broker, 1, &[2, 3]);
        let after = broker.cache().after_restart(false);
        assert_eq!(after.out_of_sync.names, ["t-1"]);
        assert!(
            after.reasons.contains(&"1 of 2 partitions are not in sync on this broker".to_owned()),
            "{:?}",
            after.reasons
        );
    }

    #[test]
    fn all_partitions_are_counted_and_a_sample_is_named() {
        let assignments: Vec<&[NodeId]> = vec![&[1]; SAMPLE_NAMES_MAX + 5];
        let found = broker(&assignments).cache().before_restart().single_replica;
        assert_eq!((found.count, found.names.len()), (SAMPLE_NAMES_MAX + 5, SAMPLE_NAMES_MAX));
    }
}
