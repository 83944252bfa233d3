//! Changes replication factors by throttled reassignments, and finishes those of an interrupted run.

use crate::client::moves::ReplicationFactorPolicy;
use crate::client::placement::{Assignments, Storage};
use crate::client::reassignment::{self, format_partitions};
use crate::client::topic_admin::reassign::{Throttle, origins, start};
use crate::client::{Kafka, throttle};
use crate::failure::{Failure, unless_denied};
use crate::report::Reporter;
use crate::resources::change::Step;
use crate::resources::plan::Plan;
use std::collections::{BTreeMap, BTreeSet};

pub fn resize(reporter: &dyn Reporter, kafka: &mut Kafka, plan: &Plan, rate: Option<u64>) -> Result<(), Failure> {
    let factors = plan.changes.iter().filter_map(|change| match change.step {
        Step::SetReplicationFactor(factor) => Some((change.name.as_str(), factor)),
        _ => None,
    });
    let factors: BTreeMap<&str, usize> = factors.collect();
    let mut topics: BTreeSet<&str> = factors.keys().copied().chain(plan.resizing.iter().map(String::as_str)).collect();
    if !topics.is_empty() {
        reassign(reporter, kafka, &factors, &topics, rate)?;
    }
    topics.extend(plan.throttled.iter().map(String::as_str));
    if !topics.is_empty() {
        unless_denied(throttle::remove_unused(kafka, &Vec::from_iter(topics.into_iter().map(str::to_owned)), &[]))?;
    }
    Ok(())
}

fn reassign(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    factors: &BTreeMap<&str, usize>,
    topics: &BTreeSet<&str>,
    rate: Option<u64>,
) -> Result<(), Failure> {
    kafka.reset_deadline();
    let moves = kafka.moves()?;
    kafka.refresh_all()?;
    let mut all = reassignment::assignments(kafka, kafka.cluster.topics.keys());
    let before = origins(&all, &moves);
    let mut after: Assignments = moves.iter().map(|(partition, moving)| (partition.clone(), moving.target())).collect();
    all.extend(after.clone());
    after.retain(|(topic, _), _| topics.contains(topic.as_str()));
    let storage = Storage::fetch(kafka, &moves);
    let is_in_sync = |partition: &_, id| kafka.partition(partition).is_some_and(|it| it.isr.contains(&id));
    let changed = storage.resize(&all, factors, &reassignment::live_brokers(kafka), is_in_sync).map_err(|stuck| {
        Failure::new(
            "INVALID_REPLICATION_FACTOR",
            format!("no broker can take a replica of {}", format_partitions(&stuck)),
        )
        .hint("see `kq broker list` for brokers that are offline or cordoned")
    })?;
    // Without a leader, nothing shows which replicas have all records.
    let offline = changed.keys().filter(|partition| kafka.partition(partition).is_none_or(|it| it.leader.is_none()));
    if let offline @ [_, ..] = &Vec::from_iter(offline.cloned())[..] {
        let message = format!("cannot change the replicas of offline partitions: {}", format_partitions(offline));
        return Err(Failure::new("LEADER_NOT_AVAILABLE", message).hint("see `kq cluster health`"));
    }
    storage.warnings(&all, &changed).iter().for_each(|warning| reporter.warn(warning));
    after.extend(changed.clone());
    let requests = changed.into_iter().map(|(partition, replicas)| (partition, Some(replicas))).collect();
    let limit = rate.map(|rate| Throttle { rate, before: &before, after: &after });
    kafka.reset_deadline();
    start(reporter, kafka, &requests, ReplicationFactorPolicy::MayChange, limit)?
        .into_values()
        .collect::<Result<(), _>>()?;
    reporter.note("waiting for the new replication factors; `kq topic move --status` shows the reassignments");
    match reassignment::wait(reporter, kafka, &after, None)?.into_iter().find(|(_, outcome)| *outcome != "moved") {
        Some(((topic, index), _)) => {
            Err(Failure::new("CALLED_OFF", format!("the reassignment of {topic}-{index} was cancelled")))
        }
        None => Ok(()),
    }
}
