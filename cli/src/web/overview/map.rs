//! The partition map: one page of partitions, as small grids with a row per broker and a column per partition.

use super::monitor::Snapshot;
use crate::failure::Failure;
use crate::web::paging::{Pager, paginate_by};
use crate::web::request::Request;
use kq::client::{Partition, Topic};
use kq::types::NodeId;
use serde::Serialize;
use std::collections::BTreeSet;

/// Columns of one grid. It fits a phone's screen.
const BLOCK_PARTITIONS_MAX: usize = 16;
/// Grids on one page. This bounds the size of the page, however many partitions the cluster has.
const PAGE_BLOCKS: usize = 36;
/// In a larger cluster, a grid has rows only for the brokers that host its replicas.
const ALWAYS_SHOWN_BROKERS_MAX: usize = 6;

#[derive(Serialize)]
pub struct Block<'a> {
    topic: &'a str,
    partitions: Vec<i32>,
    /// Each broker, with the CSS class of its cell for each partition.
    rows: Vec<(NodeId, Vec<&'static str>)>,
}

/// Returns the selected page of the map, filtered by the parameters `q` and `problems`. Topics with problems come
/// first and internal topics last. The pager counts grids.
///
/// # Errors
/// If the page number is invalid.
pub fn page<'a>(request: &Request, snapshot: &'a Snapshot) -> Result<(Vec<Block<'a>>, Pager), Failure> {
    let search = request.get("q").unwrap_or_default().trim().to_lowercase();
    let only_problems = request.get("problems").is_some();
    let mut topics: Vec<&Topic> = snapshot.cluster.topics.values().collect();
    topics.retain(|topic| topic.name.to_lowercase().contains(&search));
    topics.sort_by_cached_key(|topic| (!topic.partitions.iter().any(has_problem), topic.internal));
    let mut chunks: Vec<(&Topic, Vec<&Partition>)> = Vec::new();
    for topic in topics {
        let shown: Vec<&Partition> =
            topic.partitions.iter().filter(|partition| !only_problems || has_problem(partition)).collect();
        chunks.extend(shown.chunks(BLOCK_PARTITIONS_MAX).map(|chunk| (topic, chunk.to_vec())));
    }
    let pager = paginate_by(request, &mut chunks, PAGE_BLOCKS)?;
    let brokers: Vec<NodeId> = snapshot.brokers.iter().map(|row| row.broker.id).collect();
    let blocks = chunks.into_iter().map(|(topic, partitions)| block(&topic.name, &partitions, &brokers)).collect();
    Ok((blocks, pager))
}

fn block<'a>(topic: &'a str, partitions: &[&Partition], brokers: &[NodeId]) -> Block<'a> {
    let mut ids: BTreeSet<NodeId> = partitions.iter().flat_map(|partition| &partition.replicas).copied().collect();
    if brokers.len() <= ALWAYS_SHOWN_BROKERS_MAX {
        ids.extend(brokers);
    }
    let rows =
        ids.into_iter().map(|id| (id, partitions.iter().map(|partition| cell(partition, id)).collect())).collect();
    Block { topic, partitions: partitions.iter().map(|partition| partition.index).collect(), rows }
}

fn has_problem(partition: &Partition) -> bool {
    partition.leader.is_none() || partition.is_under_replicated()
}

fn cell(partition: &Partition, broker: NodeId) -> &'static str {
    match partition.leader {
        _ if !partition.replicas.contains(&broker) => "absent",
        None => "leaderless",
        Some(leader) if leader == broker => "leader",
        Some(_) if partition.isr.contains(&broker) => "in-sync",
        Some(_) => "out-of-sync",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq::error::ErrorCode;

    #[test]
    fn a_grid_shows_each_replica_and_brokers_that_have_left() {
        let partition = |index: i32, leader: Option<NodeId>, replicas: &[NodeId], isr: &[NodeId]| Partition {
            index,
            leader,
            leader_epoch: 0,
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            offline: Vec::new(),
            error: ErrorCode::None,
        };
        let grid = block("t", &[&partition(0, Some(2), &[1, 2, 3], &[1, 2]), &partition(1, None, &[3], &[3])], &[1, 2]);
        let expected =
            [(1, vec!["in-sync", "absent"]), (2, vec!["leader", "absent"]), (3, vec!["out-of-sync", "leaderless"])];
        assert_eq!(grid.rows, expected);
    }
}
