//! Evens out replicas, leaders and bytes over all brokers, for `kq cluster rebalance`, `scale-out` and `scale-in`.
//!
//! All state is in the cluster, so [`plan`] followed by [`execute`] continues any earlier attempt.
//! [`resize`] changes replication factors in the same way.

mod execution;
pub mod resize;
mod snapshot;

pub use snapshot::broker_down;
pub(crate) use snapshot::replica_sizes;

use super::handover::Pending;
use super::placement::Assignments;
use super::reassignment::format_partitions;
use super::throttle;
use crate::admin::demotion::list_demotions;
use crate::connection::{Kafka, TopicPartition};
use execution::Scope;
use kq_base::collections::CollectMap;
use kq_base::types::TopicId;
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use snapshot::Snapshot;
use std::collections::BTreeMap;

/// Default replication throttle, in bytes per second for each broker: about 40% of a gigabit link.
pub const THROTTLE_DEFAULT: u64 = 50_000_000;

/// Number of times that [`execute`] plans again because new partitions were placed on a drained broker.
const REPLANS_MAX: usize = 3;

/// The parameters of a rebalance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Goal {
    /// Brokers that must end without replicas. They may be down or unknown.
    pub drain: Vec<i32>,
    /// Replication limit in bytes per second for each broker. `None` and 0 mean no limit.
    pub throttle: Option<u64>,
}

/// The progress of [`execute`], including reassignments that were already in progress.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Progress {
    pub partitions_done: usize,
    pub partitions: usize,
    pub bytes_done: u64,
    pub bytes: u64,
}

/// The load of one broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BrokerLoad {
    pub replicas: usize,
    pub leaders: usize,
    pub bytes: u64,
}

/// The effect of a plan on one broker.
#[derive(Clone, Debug, Default)]
pub struct BrokerChange {
    pub id: i32,
    pub rack: Option<String>,
    /// The current load. Reassignments in progress count as their targets.
    pub before: BrokerLoad,
    pub after: BrokerLoad,
}

/// A partition that the plan reassigns, or that is already being reassigned.
#[derive(Clone, Debug)]
pub struct PartitionChange {
    /// The replicas that have the data.
    pub origin: Vec<i32>,
    pub target: Vec<i32>,
    /// Size of one replica.
    pub size_bytes: u64,
    /// The assignment that the plan is based on: `origin`, or the target of the reassignment in progress.
    basis: Vec<i32>,
    /// Distinguishes the topic from a later one with the same name.
    topic_id: TopicId,
}

impl PartitionChange {
    /// Returns the brokers that must copy the partition.
    fn adding(&self) -> impl Iterator<Item = i32> {
        self.target.iter().copied().filter(|id| !self.origin.contains(id))
    }

    /// Whether a reassignment was in progress when the plan was made.
    fn was_moving(&self) -> bool {
        self.origin != self.basis
    }

    /// Returns the number of bytes to copy.
    fn bytes(&self) -> u64 {
        self.size_bytes.saturating_mul(self.adding().count() as u64)
    }
}

/// The changes that balance a cluster.
#[derive(Clone, Debug, Default)]
pub struct RebalancePlan {
    /// All brokers, including drained ones that have replicas, sorted by id.
    pub brokers: Vec<BrokerChange>,
    pub partitions: BTreeMap<TopicPartition, PartitionChange>,
    /// The replicas of every partition, without those that a reassignment is still adding.
    pub current: Assignments,
    /// Number of partitions that get another leader.
    pub leader_changes: usize,
    /// Brokers with the throttle rate of a user, or a lower one of a move. It applies instead of [`Goal::throttle`].
    pub user_throttled: Vec<i32>,
    /// Whether the throttle of an earlier command is still set.
    pub leftover_throttle: bool,
    /// About the brokers that get replicas although they are nearly full.
    pub warnings: Vec<String>,
}

impl RebalancePlan {
    /// Whether [`execute`] has nothing to do: no reassignment to start or wait for, no leader to elect and no throttle
    /// to remove.
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty() && self.leader_changes == 0 && !self.leftover_throttle
    }

    /// Returns the number of replicas to copy to another broker, including those being copied already.
    pub fn replica_moves(&self) -> usize {
        self.partitions.values().map(|change| change.adding().count()).sum()
    }

    /// Returns the total size of the replicas to copy.
    pub fn bytes(&self) -> u64 {
        self.partitions.values().map(PartitionChange::bytes).fold(0, u64::saturating_add)
    }
}

/// Plans a rebalance without changing anything. Reassignments in progress count as their targets.
///
/// # Errors
/// If a broker that is not being drained is down, a partition is offline, a replication factor exceeds the number of
/// remaining brokers, or a request fails.
pub fn plan(kafka: &mut Kafka, goal: &Goal) -> Result<RebalancePlan, Failure> {
    let snapshot = Snapshot::fetch(kafka, &goal.drain)?;
    let targets = snapshot.storage.balance(&snapshot.assignments, &snapshot.brokers).map_err(|stuck| {
        let message = format!("only cordoned brokers could take {}", format_partitions(&stuck));
        Failure::new("INVALID_REPLICATION_FACTOR", message).hint("add a broker, or unset cordoned.log.dirs on one")
    })?;
    let throttles = throttle::inspect(kafka, goal.throttle.filter(|rate| *rate > 0), &goal.drain)?;
    let demoted = list_demotions(kafka)?;
    let mut plan = RebalancePlan {
        brokers: Vec::new(),
        partitions: BTreeMap::new(),
        current: Assignments::new(),
        leader_changes: 0,
        user_throttled: throttles.kept,
        leftover_throttle: throttles.leftover,
        warnings: snapshot.storage.warnings(&snapshot.assignments, &targets),
    };
    let mut brokers: BTreeMap<i32, BrokerChange> =
        snapshot.brokers.iter().map(|broker| (broker.id, BrokerChange::default())).collect_map();
    for (partition, basis) in &snapshot.assignments {
        let target = targets.get(partition).unwrap_or(basis);
        let size_bytes = snapshot.storage.sizes.get(partition).copied().unwrap_or(0);
        let leader = snapshot.leaders.get(partition);
        let add = |load: &mut BrokerLoad, leads: bool| {
            load.replicas += 1;
            load.leaders += usize::from(leads);
            load.bytes = load.bytes.saturating_add(size_bytes);
        };
        // A leader that a reassignment is removing counts for the preferred replica, which will replace it.
        let counted_leader = leader.filter(|id| basis.contains(id)).or(basis.first());
        for id in basis {
            add(&mut brokers.entry(*id).or_default().before, counted_leader == Some(id));
        }
        for id in target {
            add(&mut brokers.entry(*id).or_default().after, target.first() == Some(id));
        }
        plan.leader_changes +=
            usize::from(leader != target.first() && target.first().is_none_or(|id| !demoted.contains_key(id)));
        let moving = snapshot.moves.get(partition);
        let origin = moving.map_or_else(|| basis.clone(), |moving| moving.origin());
        if target != basis || moving.is_some() {
            let change = PartitionChange {
                origin: origin.clone(),
                target: target.clone(),
                size_bytes,
                basis: basis.clone(),
                topic_id: kafka.topic(&partition.0)?.id,
            };
            plan.partitions.insert(partition.clone(), change);
        }
        plan.current.insert(partition.clone(), origin);
    }
    for (id, change) in brokers {
        let rack = kafka.cluster.brokers.get(&id).and_then(|broker| broker.rack.clone());
        plan.brokers.push(BrokerChange { id, rack, ..change });
    }
    Ok(plan)
}

/// Sets the throttle, submits the reassignments in batches, waits for them and for any others in progress, removes the
/// throttle, elects the preferred leaders and waits until the metadata shows them. On success the drained brokers have
/// no replicas, even of topics that were created meanwhile. Returns the elections whose handover is still pending.
///
/// `report` is called about twice a second. If it returns false, no further reassignments are submitted, and those in
/// progress continue with the throttle.
///
/// # Errors
/// `Kind::Interrupted` if `report` returns false. Also if the controller rejects a reassignment, another client changes
/// one, or a broker stays down.
pub fn execute(
    kafka: &mut Kafka,
    plan: &RebalancePlan,
    goal: &Goal,
    report: &mut dyn FnMut(&Progress) -> bool,
) -> Result<Pending, Failure> {
    let mut pending = execution::run(kafka, plan, goal, Scope::Cluster, report)?;
    let mut replans = 0;
    while let Some(id) = drained_broker_in_use(kafka, goal) {
        if replans == REPLANS_MAX {
            return Err(Failure::new("NOT_DRAINED", format!("new partitions are still being placed on broker {id}"))
                .hint("pause the creation of topics, then run the command again"));
        }
        replans += 1;
        let remainder = self::plan(kafka, goal)?;
        pending = execution::run(kafka, &remainder, goal, Scope::Cluster, report)?;
    }
    Ok(pending)
}

/// Returns a drained broker that has a replica according to the cached metadata.
fn drained_broker_in_use(kafka: &Kafka, goal: &Goal) -> Option<i32> {
    let partitions = kafka.cluster.topics.values().flat_map(|topic| &topic.partitions);
    partitions.flat_map(|partition| &partition.replicas).copied().find(|id| goal.drain.contains(id))
}
