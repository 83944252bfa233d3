//! Changes replication factors, for `kq topic alter`, `kq apply` and `kq cluster scale-out`.
//!
//! All state is in the cluster, so planning and executing the same factors again continues an earlier attempt.

use super::execution::{self, Scope};
use super::{Goal, PartitionChange, Progress, RebalancePlan};
use crate::admin::moves::list_moves;
use crate::connection::{Kafka, TopicPartition};
use crate::procedures::placement::Storage;
use crate::procedures::reassignment::{assignments, format_partitions, live_brokers};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::{BTreeMap, BTreeSet};

/// The wanted replication factor of each topic.
pub type Factors<'a> = BTreeMap<&'a str, usize>;

/// The reassignments that give topics their new replication factors.
pub struct Resize {
    /// Only its partitions and warnings are set.
    pub plan: RebalancePlan,
    topics: Vec<String>,
    /// A broker that lacks the space, and the percentage of its disks that would be used.
    overfilled: Option<(i32, i128)>,
}

impl Resize {
    /// Plans without changing anything. Reassignments in progress count as their targets.
    ///
    /// # Errors
    /// Too few brokers can take a replica, a partition that must change is offline, or a request fails.
    pub fn new(kafka: &mut Kafka, factors: &Factors<'_>) -> Result<Resize, Failure> {
        kafka.reset_deadline();
        let moves = list_moves(kafka)?;
        kafka.refresh_all()?;
        let current = assignments(kafka, kafka.cluster.topics.keys());
        let mut all = current.clone();
        for (partition, moving) in &moves {
            let mut target = moving.target();
            if factors.contains_key(partition.0.as_str()) {
                // A copy to a broker that is down cannot end, so another broker is chosen.
                target.retain(|id| kafka.cluster.brokers.contains_key(id) || !moving.adding.contains(id));
            }
            all.insert(partition.clone(), target);
        }

        let storage = Storage::fetch(kafka, &moves);
        let brokers = live_brokers(kafka);
        let is_in_sync =
            |partition: &TopicPartition, id: i32| kafka.partition(partition).is_some_and(|it| it.isr.contains(&id));
        let changed = storage.resize(&all, factors, &brokers, is_in_sync).map_err(|stuck| {
            let message = format!("no broker can take another replica of {}", format_partitions(&stuck));
            Failure::new(ErrorCode::InvalidReplicationFactor.name(), message)
                .because(format!("brokers online: {}; cordoned: {}", brokers.len(), storage.cordoned.len()))
                .hint("each replica needs its own broker: start or add one, or lift a cordon (see `kq broker list`)")
        })?;

        let mut plan = RebalancePlan { warnings: storage.warnings(&all, &changed), ..RebalancePlan::default() };
        for (partition, replicas) in &current {
            let moving = moves.get(partition).filter(|_| factors.contains_key(partition.0.as_str()));
            if moving.is_none() && !changed.contains_key(partition) {
                continue;
            }
            let change = PartitionChange {
                origin: moving.map_or_else(|| replicas.clone(), |moving| moving.origin()),
                target: changed.get(partition).unwrap_or(&all[partition]).clone(),
                size_bytes: storage.sizes.get(partition).copied().unwrap_or(0),
                basis: moving.map_or_else(|| replicas.clone(), |moving| moving.target()),
                topic_id: kafka.topic(&partition.0)?.id,
            };
            plan.partitions.insert(partition.clone(), change);
        }

        // Without a leader, nothing shows which replicas have all records.
        let mut offline: Vec<TopicPartition> = plan.partitions.keys().cloned().collect();
        offline.retain(|partition| kafka.partition(partition).is_none_or(|it| it.leader.is_none()));
        if !offline.is_empty() {
            let message = format!("cannot change the replicas of offline partitions: {}", format_partitions(&offline));
            return Err(Failure::new(ErrorCode::LeaderNotAvailable.name(), message).hint("see `kq cluster health`"));
        }

        let topics = factors.keys().copied().map(str::to_owned).collect();
        Ok(Resize { plan, topics, overfilled: storage.overfilled(&all, &changed) })
    }

    /// Returns the number of complete replicas by which the topics shrink.
    pub fn removals(&self) -> usize {
        self.plan.partitions.values().map(|change| change.origin.len().saturating_sub(change.target.len())).sum()
    }

    /// Fails if the new replicas would fill a disk, which would stop the writes to all of its partitions.
    pub fn require_space(&self) -> Result<(), Failure> {
        let Some((id, percent)) = self.overfilled else { return Ok(()) };
        let message = format!("the new replicas would fill the disks of broker {id} to {percent}%");
        Err(Failure::new("NO_SPACE", message).hint("shorten the retention, or add space or a broker"))
    }

    /// Submits the reassignments in batches, waits for them, and removes the throttle of `rate` bytes per second.
    ///
    /// # Errors
    /// See [`super::execute`], which also explains `report`.
    pub fn execute(
        &self,
        reporter: &dyn Reporter,
        kafka: &mut Kafka,
        rate: Option<u64>,
        report: &mut dyn FnMut(&Progress) -> bool,
    ) -> Result<(), Failure> {
        self.require_remaining_replicas(kafka)?;

        let goal = Goal { drain: Vec::new(), throttle: rate };
        let scope = Scope::Topics { names: &self.topics, reporter };
        execution::run(kafka, &self.plan, &goal, scope, report).map(drop)
    }

    /// A dead broker stays in the ISR until its session expires, so the controller would leave it the only copy.
    fn require_remaining_replicas(&self, kafka: &mut Kafka) -> Result<(), Failure> {
        let shrinking = self.plan.partitions.values().filter(|change| change.target.len() < change.origin.len());
        let mut remaining: BTreeSet<i32> = shrinking.flat_map(|change| &change.target).copied().collect_set();
        remaining.retain(|id| kafka.cluster.brokers.contains_key(id));
        for id in remaining {
            kafka.reset_deadline();
            if let Err(cause) = kafka.open(id) {
                let message =
                    format!("no replica was removed, because broker {id} would keep one and does not respond");
                return Err(Failure::new(ErrorCode::BrokerNotAvailable.name(), message)
                    .because(cause)
                    .hint("run the command again when the broker is back, or `kq cluster health` shows it as down"));
            }
        }
        Ok(())
    }
}
