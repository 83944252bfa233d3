//! What a producer needs before its first batch: the topic's metadata and a producer ID.

use crate::client::connection::{Kafka, To};
use crate::failure::Failure;
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::client::{ClientError, Verdict, verdict};
use kq::error::ErrorCode;
use std::time::{Duration, Instant};

/// How long to wait for a missing topic to be created.
const MISSING_TOPIC_WAIT: Duration = Duration::from_secs(3);

/// Waits until the topic exists and one of its partitions has a leader.
pub fn wait_for_topic(kafka: &mut Kafka, topic: &str) -> Result<(), Failure> {
    let started = Instant::now();
    let mut retry = kafka.retry();
    loop {
        kafka.refresh_creating(&[topic])?;
        let missing = kafka.cluster.topics.get(topic).map_or(ErrorCode::UnknownTopicOrPartition, |topic| topic.error);
        let may_wait = missing != ErrorCode::UnknownTopicOrPartition || started.elapsed() < MISSING_TOPIC_WAIT;
        // One leader is enough to start. Other partitions may get a leader before their records time out.
        let led = missing.is_none() && leaders(kafka, topic).any(|leader| leader.is_ok());
        if led {
            return Ok(());
        }
        if missing == ErrorCode::TopicAuthorizationFailed {
            return Err(Failure::from_error_code(missing, format!("topic {topic}"), None));
        }
        if !missing.is_none() && (verdict(missing) == Verdict::Fail || !may_wait) {
            return Err(Failure::from_error_code(missing, format!("topic {topic}"), None).hint(format!(
                "create it with `kq topic create {}`, or list the topics with `kq topic list`",
                crate::shell::quoted(topic)
            )));
        }
        let code = leaders(kafka, topic).find_map(Result::err).unwrap_or(missing);
        let failure = Failure::from_error_code(code, format!("topic {topic}"), None);
        if !retry.after(&failure) {
            return Err(failure);
        }
    }
}

/// Whether each partition has a leader.
pub fn leaders<'k>(kafka: &'k Kafka, topic: &'k str) -> impl Iterator<Item = Result<(), ErrorCode>> + 'k {
    let partitions = kafka.cluster.topics.get(topic).map(|topic| &topic.partitions[..]).unwrap_or_default();
    partitions.iter().map(move |partition| kafka.cluster.leader(topic, partition.index).map(|_| ()))
}

/// Gets the ID and epoch of an idempotent producer, or `None` if the broker does not support idempotence.
pub fn request_producer_id(kafka: &mut Kafka) -> Result<Option<(i64, i16)>, Failure> {
    let served = kafka.link(To::Any)?.connection().version_of::<InitProducerId>();
    if matches!(served, Err(ClientError::NotServed { .. })) {
        return Ok(None);
    }
    let mut retry = kafka.retry();
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    loop {
        let answer = kafka.call::<InitProducerId>(To::Any, &request)?;
        let response = answer.read()?;
        let code = ErrorCode::from_code(response.error_code);
        if code.is_none() {
            return Ok(Some((response.producer_id, response.producer_epoch)));
        }
        let failure = Failure::from_error_code(code, "cannot get a producer id", None);
        if verdict(code) == Verdict::Fail || !retry.after(&failure) {
            return Err(failure);
        }
    }
}
