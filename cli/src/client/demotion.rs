//! Demotes and promotes brokers, and lists their marks.

use super::handover::Pending;
use super::offsets::TopicPartition;
use super::restore::check;
use super::{Kafka, To, unknown_broker};
use crate::failure::{Failure, Kind};
use kq::api::alter_demotion::{AlterDemotion, AlterDemotionRequest};
use kq::api::describe_demotions::{DescribeDemotions, DescribeDemotionsRequest};
use kq::client::Partition;
use kq::error::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// Who has demoted a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    Manual,
    Automatic,
}

impl Mark {
    pub fn name(self) -> &'static str {
        match self {
            Mark::Manual => "manual",
            Mark::Automatic => "automatic",
        }
    }
}

/// The state of leadership after a demotion or a promotion.
pub(crate) struct Leadership {
    /// Partitions that the broker leads and will not hand over.
    pub kept: Vec<TopicPartition>,
    /// Handovers from or to the broker.
    pub pending: Pending,
}

impl Kafka {
    /// The demoted brokers. Empty for Apache Kafka, an older kqd, and a client that may not describe the cluster.
    ///
    /// # Errors
    /// No broker responds.
    pub fn demotions(&mut self) -> Result<BTreeMap<i32, Mark>, Failure> {
        if self.link(To::Any)?.connection().version_of::<DescribeDemotions>().is_err() {
            return Ok(BTreeMap::new());
        }
        let answer = self.call::<DescribeDemotions>(To::Any, &DescribeDemotionsRequest {})?;
        let response = answer.read()?;
        let mark = |is_manual: bool| if is_manual { Mark::Manual } else { Mark::Automatic };
        Ok(response.brokers.iter().map(|broker| (broker.broker_id, mark(broker.is_manual))).collect())
    }

    /// Demotes or promotes a broker, and waits for the new leaders.
    ///
    /// # Errors
    /// The cluster has no demotion, the controller refuses, or the change does not appear in time.
    pub(crate) fn set_demoted(&mut self, id: i32, is_demoted: bool) -> Result<Leadership, Failure> {
        // Promoting a broker that is not demoted starts no election.
        let moves_leaders = is_demoted || self.demotions()?.contains_key(&id);
        self.alter_demotion(id, is_demoted)?;
        let mut retry = self.retry();
        while self.demotions()?.get(&id).copied() != is_demoted.then_some(Mark::Manual) {
            if !retry.pause(format_args!("the metadata does not show the change to broker {id} yet")) {
                let state = if is_demoted { "does not appear as demoted yet" } else { "still appears as demoted" };
                let failure = Failure::new("TIMED_OUT", format!("broker {id} {state}"));
                return Err(Failure { kind: Kind::TimedOut, ..failure }.hint("see `kq cluster health`"));
            }
        }

        let expected = self.expected_handovers(id)?;
        let expected = if moves_leaders { expected } else { Pending::new() };
        let pending = self.await_handovers(expected, |kafka, pending| {
            let expected = kafka.expected_handovers(id)?;
            pending.retain(|partition| expected.contains(partition));
            Ok(())
        })?;

        let led = self.partitions_where(|partition| partition.leader == Some(id));
        let kept = led.difference(&pending).cloned().collect();
        Ok(Leadership { kept, pending })
    }

    /// Refreshes all metadata, and returns the partitions whose leadership should move from or to a broker.
    fn expected_handovers(&mut self, id: i32) -> Result<Pending, Failure> {
        let marks = self.demotions()?;
        self.refresh_all()?;
        Ok(self.partitions_where(|partition| expects_handover(partition, id, &marks)))
    }

    fn partitions_where(&self, is_selected: impl Fn(&Partition) -> bool) -> BTreeSet<TopicPartition> {
        let mut selected = BTreeSet::new();
        for topic in self.cluster.topics.values() {
            let partitions = topic.partitions.iter().filter(|partition| is_selected(partition));
            selected.extend(partitions.map(|partition| (topic.name.clone(), partition.index)));
        }
        selected
    }

    fn alter_demotion(&mut self, broker_id: i32, is_demoted: bool) -> Result<(), Failure> {
        if self.link(To::Any)?.connection().version_of::<AlterDemotion>().is_err() {
            return Err(Failure::new(ErrorCode::UnsupportedVersion.name(), "this cluster cannot demote brokers")
                .hint("all nodes must run kqd 0.4.0 or later"));
        }
        let mut retry = self.retry();
        loop {
            let answer = self.call::<AlterDemotion>(To::Any, &AlterDemotionRequest { broker_id, is_demoted })?;
            let response = answer.read()?;
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::NotController if retry.after_error(ErrorCode::NotController, "demotion") => {}
                ErrorCode::BrokerIdNotRegistered => return Err(unknown_broker(broker_id)),
                code => return check(code.code(), &format!("broker {broker_id}"), response.error_message.as_deref()),
            }
        }
    }
}

/// Whether leadership moves from or to broker `id` after its mark has changed. This repeats the controller's ranking,
/// except for faults such as a damaged replica, which the metadata does not show.
fn expects_handover(partition: &Partition, id: i32, marks: &BTreeMap<i32, Mark>) -> bool {
    let Some(leader) = partition.leader else { return false };
    let rank = |broker: i32| match marks.get(&broker) {
        None => 0,
        Some(Mark::Automatic) => 1,
        Some(Mark::Manual) => 2,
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

    #[test]
    fn a_handover_needs_a_better_or_preferred_replica_in_sync() {
        let expects = |id: i32, leader: i32, isr: &[i32], marks: &[(i32, Mark)]| {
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
        let demoted = (1, Mark::Manual);
        assert!(expects(1, 1, &[1, 2], &[demoted]));
        assert!(expects(1, 1, &[1, 2], &[demoted, (2, Mark::Automatic)]));
        assert!(!expects(1, 1, &[1, 2], &[demoted, (2, Mark::Manual)]));
        assert!(!expects(1, 1, &[1], &[demoted]));
        assert!(!expects(1, 2, &[1, 2], &[demoted]));

        assert!(expects(1, 2, &[1, 2], &[]));
        assert!(expects(2, 1, &[1, 2], &[demoted]));
        assert!(!expects(1, 2, &[2], &[]));
        assert!(!expects(2, 1, &[1, 2], &[]));
    }
}
