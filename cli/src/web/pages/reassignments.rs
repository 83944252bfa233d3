//! The partition reassignments in progress.

use super::{DETAILS_TIMEOUT, matches_search};
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_client::admin::topics::describe;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::procedures::topics::reassign::{Ongoing, ongoing};
use minijinja::context;
use std::collections::BTreeMap;

/// The bytes of a partition's replicas, by broker.
type ReplicaSizes = BTreeMap<NodeId, i64>;

/// Compares the sizes of logs, so it is an estimate.
#[derive(Debug, PartialEq)]
struct Progress {
    /// The size of the leader's log.
    bytes: i64,
    /// What all replicas that are behind still have to copy.
    remaining: i64,
    /// The progress of the slowest of them.
    percent: i64,
}

impl Progress {
    fn new(sizes: &ReplicaSizes, leader: NodeId, behind: &[NodeId]) -> Option<Progress> {
        let bytes = *sizes.get(&leader)?;
        let missing = behind.iter().map(|id| bytes.saturating_sub(sizes.get(id).copied().unwrap_or(0)).max(0));
        let most = missing.clone().max().unwrap_or(0);
        let percent = if most == 0 { 100 } else { (100.0 * (bytes - most) as f64 / bytes as f64) as i64 };
        Some(Progress { bytes, remaining: missing.fold(0, i64::saturating_add), percent })
    }
}

fn key(moving: &Ongoing) -> TopicPartition {
    (moving.topic.clone(), moving.partition)
}

fn replica_sizes(kafka: &mut Kafka, moves: &[Ongoing]) -> Result<BTreeMap<TopicPartition, ReplicaSizes>, Failure> {
    let mut sizes: BTreeMap<TopicPartition, ReplicaSizes> = BTreeMap::new();
    if moves.is_empty() {
        return Ok(sizes);
    }
    let keys: Vec<TopicPartition> = moves.iter().map(key).collect();
    for size in kafka.with_timeout(DETAILS_TIMEOUT, |kafka| describe::sizes(kafka, &keys))? {
        // A replica that is moving between directories is listed twice.
        let largest = sizes.entry(size.key).or_default().entry(size.broker).or_default();
        *largest = size.bytes.max(*largest);
    }
    Ok(sizes)
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut moves = ongoing(kafka, &[])?;
    moves.retain(|moving| matches_search(request, &moving.topic));
    let (sizes, warning) = match replica_sizes(kafka, &moves) {
        Ok(sizes) => (sizes, None),
        Err(failure) => (BTreeMap::new(), Some(failure.message)),
    };
    let progress = |moving: &Ongoing| {
        let key = key(moving);
        Progress::new(sizes.get(&key)?, kafka.partition(&key)?.leader?, &moving.behind)
    };
    let count = moves.len();
    let remaining = moves.iter().try_fold(0_i64, |sum, moving| Some(sum.saturating_add(progress(moving)?.remaining)));
    let (rows, pager) = table(request, moves, |moving| {
        let found = progress(moving);
        context! {
            topic => moving.topic,
            partition => moving.partition,
            origin => moving.replicas.iter().filter(|id| !moving.adding.contains(id)).collect::<Vec<_>>(),
            target => moving.target,
            behind => moving.behind,
            bytes => found.as_ref().map(|found| found.bytes),
            remaining => found.as_ref().map(|found| found.remaining),
            percent => found.as_ref().map(|found| found.percent),
        }
    })?;
    Ok(Reply::page("reassignments.html", context! { rows, pager, count, remaining, warning }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_replica_determines_the_progress() {
        let sizes = ReplicaSizes::from([(1, 1_000), (2, 250), (3, 1_200)]);
        let progress = |remaining, percent| Some(Progress { bytes: 1_000, remaining, percent });
        assert_eq!(Progress::new(&sizes, 1, &[2, 3]), progress(750, 25));
        assert_eq!(Progress::new(&sizes, 1, &[2, 4]), progress(1_750, 0));
        assert_eq!(Progress::new(&sizes, 1, &[]), progress(0, 100));
        assert_eq!(Progress::new(&sizes, 4, &[2]), None);
    }
}
