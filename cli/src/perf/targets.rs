//! Assigns a benchmark's connections to the leaders of a topic.

use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::records::offsets::{LATEST, list_offsets};

/// The broker and partitions assigned to one connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionTarget {
    pub leader: NodeId,
    /// Index of this connection among the connections to the same leader.
    pub index: usize,
    /// Number of connections to the same leader.
    pub count: usize,
    /// The partitions that this broker leads.
    pub partitions: Vec<i32>,
}

/// Distributes connections evenly over the leaders of `partitions`. Every leader gets at least one.
fn assign_connections(partitions: &[(i32, NodeId)], connections: usize) -> Vec<ConnectionTarget> {
    let mut leaders: Vec<NodeId> = partitions.iter().map(|(_, leader)| *leader).collect();
    leaders.sort_unstable();
    leaders.dedup();
    let connections = connections.max(leaders.len());
    let target = |index: usize| {
        let turn = index % leaders.len().max(1);
        let leader = *leaders.get(turn)?;
        let led = partitions.iter().filter(|(_, by)| *by == leader).map(|(partition, _)| *partition);
        let of = (connections - turn).div_ceil(leaders.len());
        Some(ConnectionTarget { leader, index: index / leaders.len(), count: of, partitions: led.collect() })
    };
    (0..connections).filter_map(target).collect()
}

/// Assigns connections to the leaders of a topic, or of `only` one partition.
///
/// # Errors
/// Fails if a partition does not exist or has no leader.
pub fn for_topic(
    kafka: &Kafka,
    topic: &str,
    only: Option<i32>,
    connections: usize,
) -> Result<Vec<ConnectionTarget>, Failure> {
    let known = kafka.cluster.topics.get(topic).map_or(&[][..], |topic| &topic.partitions);
    let mut partitions = Vec::new();
    for partition in known.iter().filter(|known| only.is_none_or(|wanted| wanted == known.index)) {
        let what = || format!("topic {topic}, partition {}", partition.index);
        let leader = kafka.cluster.leader(topic, partition.index);
        partitions.push((partition.index, leader.map_err(|code| Failure::from_error_code(code, what(), None))?.id));
    }
    if partitions.is_empty() {
        let what = only.map_or(format!("topic {topic}"), |index| format!("topic {topic}, partition {index}"));
        return Err(Failure::from_error_code(ErrorCode::UnknownTopicOrPartition, what, None));
    }
    Ok(assign_connections(&partitions, connections))
}

/// Waits for newly elected leaders, which may not have applied the change yet. ListOffsets is retried until they have.
///
/// # Errors
/// Fails if a leader cannot be reached.
pub fn await_leaders(kafka: &mut Kafka, topic: &str) -> Result<(), Failure> {
    let known = kafka.cluster.topics.get(topic).map_or(&[][..], |topic| &topic.partitions);
    let keys: Vec<TopicPartition> = known.iter().map(|partition| (topic.to_string(), partition.index)).collect();
    list_offsets(kafka, &keys, LATEST).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_distributed_evenly() {
        let partitions = [(0, 1), (1, 2), (2, 1), (3, 2)];
        let dealt = assign_connections(&partitions, 3);
        let short: Vec<_> = dealt.iter().map(|target| (target.leader, target.index, target.count)).collect();
        assert_eq!(short, [(1, 0, 2), (2, 0, 1), (1, 1, 2)]);
        assert_eq!((dealt[0].partitions.as_slice(), dealt[1].partitions.as_slice()), (&[0, 2][..], &[1, 3][..]));
        assert_eq!(assign_connections(&partitions, 1).len(), 2);
        assert!(assign_connections(&[], 4).is_empty());
    }
}
