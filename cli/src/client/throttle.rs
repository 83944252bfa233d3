//! Reassignment throttles (KIP-73), set as `kafka-reassign-partitions` does: a rate on each participating broker, and
//! lists of throttled replicas on each topic.

use crate::client::Kafka;
use crate::client::configs::{Change, Entity, ValidateOnly};
use crate::client::placement::Assignments;
use crate::output::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const LEADER_RATE: &str = "leader.replication.throttled.rate";
pub(super) const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
pub(super) const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";
pub(super) const FOLLOWER_REPLICAS: &str = "follower.replication.throttled.replicas";

/// The brokers and topics that have a throttle set.
pub struct Throttle {
    brokers: BTreeSet<i32>,
    topics: BTreeSet<String>,
}

/// Returns each topic's leader-side and follower-side throttled replicas, as `partition:broker` pairs.
pub(super) fn replicas(before: &Assignments, after: &Assignments) -> BTreeMap<String, [Vec<String>; 2]> {
    let mut topics: BTreeMap<String, [Vec<String>; 2]> = BTreeMap::new();
    for (place, target) in after {
        let (topic, partition) = place;
        let holds = before.get(place).map_or(&[][..], Vec::as_slice);
        let [senders, copiers] = topics.entry(topic.clone()).or_default();
        senders.extend(holds.iter().map(|id| format!("{partition}:{id}")));
        copiers.extend(target.iter().filter(|id| !holds.contains(id)).map(|id| format!("{partition}:{id}")));
    }
    topics
}

impl Throttle {
    /// Throttles these reassignments to `rate` bytes per second on each source and destination broker.
    ///
    /// # Errors
    /// If a broker rejects the config change.
    pub fn set(kafka: &mut Kafka, rate: u64, before: &Assignments, after: &Assignments) -> Result<Throttle, Failure> {
        let ids = |places: &Assignments| places.values().flatten().copied().collect::<BTreeSet<i32>>();
        let touched: Assignments = before
            .iter()
            .filter(|(place, _)| after.contains_key(*place))
            .map(|(p, ids)| (p.clone(), ids.clone()))
            .collect();
        let up = |id: &&i32| kafka.cluster.brokers.contains_key(*id);
        let throttle = Throttle {
            brokers: ids(&touched).union(&ids(after)).filter(up).copied().collect(),
            topics: after.keys().map(|place| place.0.clone()).collect(),
        };
        match throttle.put(kafka, rate, before, after) {
            Ok(()) => Ok(throttle),
            Err(failure) => {
                let _ = throttle.remove(kafka);
                Err(failure)
            }
        }
    }

    /// Returns a throttle that covers all brokers and these topics, to clean up after an earlier command.
    ///
    /// # Errors
    /// If the metadata cannot be fetched.
    pub fn leftover(kafka: &mut Kafka, topics: impl Iterator<Item = String>) -> Result<Throttle, Failure> {
        kafka.refresh::<&str>(&[])?;
        Ok(Throttle { brokers: kafka.cluster.brokers.keys().copied().collect(), topics: topics.collect() })
    }

    fn put(&self, kafka: &mut Kafka, rate: u64, before: &Assignments, after: &Assignments) -> Result<(), Failure> {
        let set = |name: &str, value: String| (Change::Set, name.to_owned(), Some(value));
        for id in &self.brokers {
            let rates = [set(LEADER_RATE, rate.to_string()), set(FOLLOWER_RATE, rate.to_string())];
            kafka.alter_configs(&Entity::Broker(*id), &rates, ValidateOnly::No)?;
        }
        for (topic, [senders, copiers]) in replicas(before, after) {
            let lists = [set(LEADER_REPLICAS, senders.join(",")), set(FOLLOWER_REPLICAS, copiers.join(","))];
            kafka.alter_configs(&Entity::Topic(topic), &lists, ValidateOnly::No)?;
        }
        Ok(())
    }

    /// Removes the throttle, except from brokers and topics with a reassignment in progress.
    ///
    /// # Errors
    /// The first failed config change. The remaining changes are still attempted.
    pub fn remove(self, kafka: &mut Kafka) -> Result<(), Failure> {
        let moves = kafka.moves()?;
        let moves_still = |topic: &String| moves.keys().any(|place| place.0 == *topic);
        let takes_part = |id: &i32| moves.values().any(|moving| moving.replicas.contains(id));
        let topics = self.topics.into_iter().filter(|topic| !moves_still(topic));
        let topics = topics.map(|topic| (Entity::Topic(topic), [LEADER_REPLICAS, FOLLOWER_REPLICAS]));
        let brokers = self.brokers.into_iter().filter(|id| !takes_part(id));
        let brokers = brokers.map(|id| (Entity::Broker(id), [LEADER_RATE, FOLLOWER_RATE]));
        let mut outcome = Ok(());
        for (entity, names) in topics.chain(brokers) {
            let unset = names.map(|name| (Change::Unset, name.to_owned(), None));
            outcome = outcome.and(kafka.alter_configs(&entity, &unset, ValidateOnly::No).map(drop));
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn current_replicas_are_leader_throttled_and_new_ones_follower_throttled() {
        let places = |all: &[(i32, &[i32])]| -> Assignments {
            all.iter().map(|(partition, ids)| (("t".to_owned(), *partition), ids.to_vec())).collect()
        };
        let found = replicas(&places(&[(0, &[1, 2]), (1, &[2])]), &places(&[(0, &[2, 3]), (1, &[1, 3])]));
        assert_eq!(found["t"][0], ["0:1", "0:2", "1:2"]);
        assert_eq!(found["t"][1], ["0:3", "1:1", "1:3"]);
    }
}
