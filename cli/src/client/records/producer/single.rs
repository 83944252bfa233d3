//! Writes a single record and returns its partition and offset.

use super::message::Message;
use super::partitioner;
use crate::connection::{Kafka, PRODUCE_VERSION_MAX};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{now_ms, now_us};
use std::borrow::Cow;

/// Writes the record with acks=all. The request is not retried, because a retry could write the record twice.
///
/// # Errors
/// The topic or partition does not exist, or its leader is unreachable or rejects the record.
pub fn produce_one(kafka: &mut Kafka, topic: &str, message: &Message<'_>) -> Result<(i32, i64), Failure> {
    kafka.refresh(&[topic])?;
    let partitions = &kafka.topic(topic)?.partitions;
    let index = match (message.partition, &message.key) {
        (Some(index), _) => index,
        (None, Some(key)) => i32::try_from(partitioner::of_key(key, partitions.len())).unwrap_or(0),
        (None, None) => {
            let online: Vec<i32> = partitions.iter().filter(|p| p.leader.is_some()).map(|p| p.index).collect();
            online.get(usize::try_from(now_us()).unwrap_or(0) % online.len().max(1)).copied().unwrap_or(0)
        }
    };
    let mut builder = Builder::new(Codec::None, None);
    let timestamp = message.timestamp.unwrap_or_else(now_ms);
    builder.push(timestamp, message.key.as_deref(), message.value.as_deref(), &message.header_refs());
    Ok((index, produce_batch(kafka, topic, index, &builder.finish())?))
}

/// Like [`produce_one`], for an encoded batch. Returns its base offset. The topic must be in the cached metadata.
///
/// # Errors
/// See [`produce_one`].
pub(crate) fn produce_batch(kafka: &Kafka, topic: &str, index: i32, batch: &[u8]) -> Result<i64, Failure> {
    let what = format!("topic {topic}, partition {index}");
    let leader = kafka.cluster.leader(topic, index).map_err(|code| Failure::from_error_code(code, &what, None))?.id;
    let partition_data = vec![PartitionProduceData { index, records: Some(Records::Bytes(Cow::Borrowed(batch))) }];
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: kafka.timeout_ms(),
        topic_data: vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }],
    };
    let answer = kafka
        .open(leader)?
        .call_up_to::<Produce>(&request, PRODUCE_VERSION_MAX, kafka.deadline())
        .map_err(|failure| failure.hint("the record may have been written; check the topic before sending it again"))?;
    let response = answer.read()?;
    let Some(result) = response.responses.iter().find_map(|topic| topic.partition_responses.first()) else {
        return Err(Failure::new("BAD_ANSWER", format!("{what}: missing from the broker's response")));
    };
    let reason = result.record_errors.first().and_then(|error| error.batch_index_error_message.as_deref());
    match ErrorCode::from_code(result.error_code) {
        ErrorCode::None => Ok(result.base_offset),
        code => Err(Failure::from_error_code(code, &what, reason.or(result.error_message.as_deref()))),
    }
}
