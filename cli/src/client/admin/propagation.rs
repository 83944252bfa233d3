//! Waits until brokers have applied a committed metadata change, so that the next command sees it on any of them.

use crate::connection::{Kafka, To, TopicPartition, request_topics};
use crate::records::offsets::{EARLIEST, PartitionResults, call_leaders, offsets_at};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Maximum wait for all brokers together.
const PROPAGATION_WAIT_MAX: Duration = Duration::from_secs(2);
/// Maximum wait for leaders to create the logs of new partitions.
const LOG_CREATION_WAIT_MAX: Duration = Duration::from_secs(10);

/// Polls each node until `is_applied` returns true or fails. The change is committed, so neither an unreachable
/// node nor a timeout is an error.
pub(super) fn await_propagation(
    kafka: &mut Kafka,
    nodes: &[NodeId],
    is_applied: impl Fn(&mut Kafka, NodeId) -> Result<bool, Failure>,
) {
    kafka.with_timeout(PROPAGATION_WAIT_MAX, |kafka| {
        for &node in nodes {
            let mut retry = kafka.retry();
            while matches!(is_applied(kafka, node), Ok(false))
                && retry.pause(format_args!("broker {node} has not applied the change yet"))
            {}
        }
    });
}

/// Waits until the leaders serve all partitions of these cached topics. A broker lists a new partition in its
/// metadata before it has created the log. The partitions exist, so no failure of this check is an error.
pub fn await_logs<S: AsRef<str>>(kafka: &mut Kafka, topics: &[S]) {
    let mut partitions: Vec<TopicPartition> = Vec::new();
    for topic in topics.iter().filter_map(|name| kafka.topic(name.as_ref()).ok()) {
        partitions.extend(topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index)));
    }

    let _ = kafka.with_timeout(LOG_CREATION_WAIT_MAX, |kafka| {
        call_leaders(kafka, &partitions, |kafka, leader, asked| {
            let results: PartitionResults<()> = match offsets_at(kafka, leader, asked, EARLIEST) {
                Ok(offsets) => offsets.into_iter().map(|(partition, offset)| (partition, offset.map(drop))).collect(),
                // Skip this leader: the client may be unable to reach its advertised address at all.
                Err(_) => asked.iter().map(|partition| (partition.clone(), Ok(()))).collect(),
            };
            Ok(results)
        })
    });
}

/// Waits briefly until each topic's partition count `is_expected` on every broker. A missing topic has 0.
pub fn await_partition_counts(kafka: &mut Kafka, topics: &[String], is_expected: impl Fn(usize) -> bool) {
    let request = MetadataRequest {
        topics: Some(request_topics(topics)),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    let brokers: Vec<NodeId> = kafka.cluster.brokers.keys().copied().collect();
    await_propagation(kafka, &brokers, |kafka, broker| {
        let answer = kafka.call::<Metadata>(To::Broker(broker), &request)?;
        let response = answer.read()?;
        Ok(response.topics.iter().all(|topic| is_expected(topic.partitions.len())))
    });
}
