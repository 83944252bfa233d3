//! Fetches eligible leader replicas (KIP-966) from brokers that report them.

use crate::connection::{Kafka, To, TopicPartition};
use kq::api::describe_topic_partitions::{
    Cursor, DescribeTopicPartitions, DescribeTopicPartitionsRequest, TopicRequest,
};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// Maximum partitions per response.
const PAGE: i32 = 2000;
/// Number of topics in one request. The request for each page names them all again.
const REQUEST_TOPICS_MAX: usize = 500;

/// Replicas outside the ISR that may become the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Eligible {
    /// Replicas that have had every acknowledged record.
    pub elr: Vec<i32>,
    /// The last known leader, if no eligible replica is left.
    pub last_known: Vec<i32>,
    /// Without a leader, the brokers whose return can end that without a loss. Only kqd reports them.
    pub awaited: Vec<i32>,
}

/// Returns the eligible leader replicas of every partition of `topics`. Empty if the broker does not report them.
///
/// # Errors
/// See [`Kafka::call`].
pub fn fetch_eligible(kafka: &mut Kafka, topics: &[String]) -> Result<BTreeMap<TopicPartition, Eligible>, Failure> {
    let mut found = BTreeMap::new();
    let supported = kafka.link(To::Any)?.connection().version_of::<DescribeTopicPartitions>().is_ok();
    for topics in topics.chunks(REQUEST_TOPICS_MAX).filter(|_| supported) {
        let mut from: Option<(String, i32)> = None;
        loop {
            let topics = topics.iter().map(|name| TopicRequest { name: name.as_str().into() }).collect();
            let cursor =
                from.take().map(|(topic, partition_index)| Cursor { topic_name: topic.into(), partition_index });
            let request = DescribeTopicPartitionsRequest { topics, response_partition_limit: PAGE, cursor };
            let answer = kafka.call::<DescribeTopicPartitions>(To::Any, &request)?;
            let response = answer.read()?;
            let awaited =
                response.kq_awaited.iter().map(|it| ((it.topic_id, it.partition_index), it.broker_ids.clone()));
            let mut awaited: BTreeMap<_, _> = awaited.collect_map();
            for topic in &response.topics {
                let name = topic.name.as_deref().unwrap_or_default();
                for partition in &topic.partitions {
                    let eligible = Eligible {
                        elr: partition.eligible_leader_replicas.clone().unwrap_or_default(),
                        last_known: partition.last_known_elr.clone().unwrap_or_default(),
                        awaited: awaited.remove(&(topic.topic_id, partition.partition_index)).unwrap_or_default(),
                    };
                    found.insert((name.to_string(), partition.partition_index), eligible);
                }
            }
            match &response.next_cursor {
                Some(next) => from = Some((next.topic_name.to_string(), next.partition_index)),
                None => break,
            }
        }
    }
    Ok(found)
}
