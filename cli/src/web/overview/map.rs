//! The partition map: one page of partitions, as small grids with a row per broker and a column per partition.

use super::monitor::Snapshot;
use crate::web::paging::{Pager, paginate_by};
use crate::web::request::Request;
use kq::client::{Partition, Topic};
use kq_base::collections::CollectSet;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use serde::Serialize;
use std::collections::BTreeSet;

/// Columns of one grid. It fits a phone's screen.
const BLOCK_PARTITIONS_MAX: usize = 16;
/// Grids on one page. This bounds the size of the page, however many partitions the cluster has.
const PAGE_BLOCKS: usize = 36;
/// In a larger cluster, a grid has rows only for the brokers that host its replicas.
const ALWAYS_SHOWN_BROKERS_MAX: usize = 6;

#[derive(Serialize)]
pub(crate) struct Block<'a> {
    topic: &'a str,
    partitions: Vec<i32>,
    /// Each broker, with the CSS class of its cell for each partition.
    rows: Vec<(NodeId, Vec<&'static str>)>,
}

/// A partition's condition, worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Leaderless,
    /// The broker of a replica does not respond, so the metadata may be out of date.
    Unknown,
    UnderReplicated,
    Healthy,
}

/// Returns the selected page of the map, filtered by the parameters `q` and `problems`. The pager counts grids.
///
/// # Errors
/// If the page number is invalid.
pub(crate) fn page<'a>(request: &Request, snapshot: &'a Snapshot) -> Result<(Vec<Block<'a>>, Pager), Failure> {
    let search = request.get("q").unwrap_or_default().trim().to_lowercase();
    let topics = snapshot.cluster.topics.values().filter(|topic| topic.name.to_lowercase().contains(&search));
    let mut chunks = split(topics, request.get("problems").is_some(), &snapshot.unresponsive);
    let pager = paginate_by(request, &mut chunks, PAGE_BLOCKS)?;
    let brokers: Vec<NodeId> = snapshot.brokers.iter().map(|row| row.broker.id).collect();
    let blocks = chunks
        .into_iter()
        .map(|(topic, partitions)| block(&topic.name, &partitions, &brokers, &snapshot.unresponsive))
        .collect();
    Ok((blocks, pager))
}

/// Divides the topics into grids. Those with the worst partitions come first, and otherwise internal topics last.
fn split<'a>(
    topics: impl Iterator<Item = &'a Topic>,
    only_problems: bool,
    unresponsive: &[NodeId],
) -> Vec<(&'a Topic, Vec<&'a Partition>)> {
    let mut chunks: Vec<(&Topic, Vec<&Partition>)> = Vec::new();
    for topic in topics {
        let mut shown: Vec<&Partition> = topic.partitions.iter().collect();
        shown.retain(|partition| !only_problems || condition(partition, unresponsive) != Condition::Healthy);
        chunks.extend(shown.chunks(BLOCK_PARTITIONS_MAX).map(|chunk| (topic, chunk.to_vec())));
    }
    chunks.sort_by_cached_key(|(topic, partitions)| {
        (partitions.iter().map(|partition| condition(partition, unresponsive)).min(), topic.internal)
    });
    chunks
}

fn block<'a>(topic: &'a str, partitions: &[&Partition], brokers: &[NodeId], unresponsive: &[NodeId]) -> Block<'a> {
    let mut ids: BTreeSet<NodeId> = partitions.iter().flat_map(|partition| &partition.replicas).copied().collect_set();
    if brokers.len() <= ALWAYS_SHOWN_BROKERS_MAX {
        ids.extend(brokers);
    }
    let rows = ids
        .into_iter()
        .map(|id| {
            (id, partitions.iter().map(|partition| replica_state(partition, id, !unresponsive.contains(&id))).collect())
        })
        .collect();
    Block { topic, partitions: partitions.iter().map(|partition| partition.index).collect(), rows }
}

fn condition(partition: &Partition, unresponsive: &[NodeId]) -> Condition {
    match partition.leader {
        None => Condition::Leaderless,
        Some(_) if partition.replicas.iter().any(|id| unresponsive.contains(id)) => Condition::Unknown,
        Some(_) if partition.is_under_replicated() => Condition::UnderReplicated,
        Some(_) => Condition::Healthy,
    }
}

/// The state of a broker's replica, which is also the CSS class of its cell. The metadata lists a dead broker
/// as a leader until a controller fences it, so it counts only for a broker that `responds`.
pub(crate) fn replica_state(partition: &Partition, broker: NodeId, responds: bool) -> &'static str {
    match partition.leader {
        _ if !partition.replicas.contains(&broker) => "absent",
        None => "leaderless",
        Some(_) if !responds => "unknown",
        Some(leader) if leader == broker => "leader",
        Some(_) if partition.isr.contains(&broker) => "in-sync",
        Some(_) => "out-of-sync",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::{ErrorCode, Uuid};

    fn partition(index: i32, leader: Option<NodeId>, replicas: &[NodeId], isr: &[NodeId]) -> Partition {
        let replicas = replicas.to_vec();
        let isr = isr.to_vec();
        Partition { index, leader, leader_epoch: 0, replicas, isr, offline: Vec::new(), error: ErrorCode::None }
    }

    #[test]
    fn the_worst_grids_come_first_wherever_they_are_in_their_topic() {
        let topic = |name: &str, internal: bool, last: Partition| {
            let mut partitions: Vec<Partition> = (0..16).map(|index| partition(index, Some(1), &[1], &[1])).collect();
            partitions.push(last);
            Topic { name: name.into(), id: Uuid::ZERO, internal, error: ErrorCode::None, partitions }
        };
        let topics = [
            topic("a", true, partition(16, Some(1), &[1, 2], &[1])),
            topic("b", false, partition(16, None, &[2], &[2])),
        ];
        let grids = |only_problems: bool| -> Vec<String> {
            let chunks = split(topics.iter(), only_problems, &[]);
            chunks.iter().map(|(topic, partitions)| format!("{}-{}", topic.name, partitions[0].index)).collect()
        };
        assert_eq!(grids(false), ["b-16", "a-16", "b-0", "a-0"]);
        assert_eq!(grids(true), ["b-16", "a-16"]);
    }

    #[test]
    fn a_grid_shows_each_replica_and_brokers_that_have_left() {
        let grid =
            block("t", &[&partition(0, Some(2), &[1, 2, 3], &[1, 2]), &partition(1, None, &[3], &[3])], &[1, 2], &[]);
        let expected =
            [(1, vec!["in-sync", "absent"]), (2, vec!["leader", "absent"]), (3, vec!["out-of-sync", "leaderless"])];
        assert_eq!(grid.rows, expected);
    }
}
