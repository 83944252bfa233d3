//! Authorization of the APIs that write, read, delete and inspect the records of partitions.

use super::denied::{Denied, message, owned, verdict};
use super::{Authorize, Verdict, amend};
use crate::api::delete_records::{
    DeleteRecords, DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use crate::api::describe_producers::{DescribeProducers, DescribeProducersResponse, PartitionResponse, TopicResponse};
use crate::api::fetch::{Fetch, FetchResponse, FetchTopic, FetchableTopicResponse, PartitionData};
use crate::api::list_offsets::{
    ListOffsets, ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use crate::api::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpoch, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};
use crate::api::produce::{
    PartitionProduceResponse, Produce, ProduceRequest, ProduceResponse, TopicProduceData, TopicProduceResponse,
};
use crate::broker::Access;
use kq_base::record::BatchHeader;
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_security::acl::Operation::{ClusterAction, Delete, Describe, Read, Write};
use kq_security::acl::ResourceKind::{Topic, TransactionalId};

const TOPIC_DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;

impl Authorize for Produce {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        if has_transactional_batch(request)
            && !request.transactional_id.as_deref().is_some_and(|id| access.allows(Write, TransactionalId, id))
        {
            let code = ErrorCode::TransactionalIdAuthorizationFailed;
            if request.acks == 0 {
                return Verdict::FailProduce(code);
            }
            let responses = request.topic_data.iter().map(|topic| produce_error(topic, code)).collect();
            return Verdict::Refuse(ProduceResponse { responses, ..Default::default() });
        }
        // The handler rejects an unknown topic id, even if the topic appears while the request waits.
        let is_denied = |topic: &TopicProduceData<'_>| match version {
            ..=12 => !access.allows(Write, Topic, &topic.name),
            _ => access
                .image()
                .topic_by_id(topic.topic_id)
                .is_some_and(|known| !access.allows(Write, Topic, &known.name)),
        };
        let denied = Denied::remove(&mut request.topic_data, |topic| {
            is_denied(topic).then(|| produce_error(topic, TOPIC_DENIED))
        });
        // With acks=0, an amendment closes the connection after the allowed batches are appended, as in Kafka.
        if request.acks == 0 && !denied.is_empty() && request.topic_data.is_empty() {
            return Verdict::FailProduce(TOPIC_DENIED);
        }
        verdict!(Produce, denied, request.topic_data, ProduceResponse.responses)
    }
}

/// The batch's flag decides, because a client can omit the transactional id (CVE-2018-17196). The handler rejects a
/// partition with more than one batch.
fn has_transactional_batch(request: &ProduceRequest<'_>) -> bool {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let mut headers = partitions.filter_map(|data| BatchHeader::peek(data.records.as_ref()?.bytes()).ok());
    headers.any(|header| header.is_transactional())
}

fn produce_error(topic: &TopicProduceData<'_>, code: ErrorCode) -> TopicProduceResponse<'static> {
    let partitions = topic.partition_data.iter().map(|data| PartitionProduceResponse {
        index: data.index,
        error_code: code.code(),
        base_offset: -1,
        ..Default::default()
    });
    TopicProduceResponse {
        name: owned(&topic.name),
        topic_id: topic.topic_id,
        partition_responses: partitions.collect(),
    }
}

/// The handler checks READ for a consumer, because a session has partitions that the request does not name.
impl Authorize for Fetch {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        // A replica's fetch offset counts as an acknowledgment (CVE-2018-1288).
        let replica_id = if version <= 14 { request.replica_id } else { request.replica_state.replica_id };
        if replica_id < 0 || access.allows_cluster(ClusterAction) {
            return Verdict::Allow;
        }
        if request.session_epoch > 0 {
            // The follower then sends a full request, which gets an error for each partition.
            let error_code = ErrorCode::FetchSessionIdNotFound.code();
            return Verdict::Refuse(FetchResponse { error_code, ..Default::default() });
        }
        let responses = request.topics.iter().map(fetch_error).collect();
        Verdict::Refuse(FetchResponse { responses, ..Default::default() })
    }
}

fn fetch_error(topic: &FetchTopic<'_>) -> FetchableTopicResponse<'static> {
    let partitions = topic.partitions.iter().map(|wanted| PartitionData {
        partition_index: wanted.partition,
        error_code: TOPIC_DENIED.code(),
        high_watermark: -1,
        records: Some(Records::Bytes(Vec::new().into())),
        ..Default::default()
    });
    FetchableTopicResponse { topic: owned(&topic.topic), topic_id: topic.topic_id, partitions: partitions.collect() }
}

impl Authorize for ListOffsets {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.topics, |topic| {
            let partitions = topic.partitions.iter().map(|wanted| ListOffsetsPartitionResponse {
                partition_index: wanted.partition_index,
                error_code: TOPIC_DENIED.code(),
                ..Default::default()
            });
            (!access.allows(Describe, Topic, &topic.name))
                .then(|| ListOffsetsTopicResponse { name: owned(&topic.name), partitions: partitions.collect() })
        });
        verdict!(ListOffsets, denied, request.topics, ListOffsetsResponse.topics)
    }
}

impl Authorize for DeleteRecords {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.topics, |topic| {
            let partitions = topic.partitions.iter().map(|wanted| DeleteRecordsPartitionResult {
                partition_index: wanted.partition_index,
                low_watermark: -1,
                error_code: TOPIC_DENIED.code(),
            });
            (!access.allows(Delete, Topic, &topic.name))
                .then(|| DeleteRecordsTopicResult { name: owned(&topic.name), partitions: partitions.collect() })
        });
        verdict!(DeleteRecords, denied, request.topics, DeleteRecordsResponse.topics)
    }
}

impl Authorize for OffsetForLeaderEpoch {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.permits_cluster(ClusterAction) {
            return Verdict::Allow;
        }
        let denied = Denied::remove(&mut request.topics, |topic| {
            let partitions = topic.partitions.iter().map(|wanted| EpochEndOffset {
                partition: wanted.partition,
                error_code: TOPIC_DENIED.code(),
                ..Default::default()
            });
            (!access.allows(Describe, Topic, &topic.topic))
                .then(|| OffsetForLeaderTopicResult { topic: owned(&topic.topic), partitions: partitions.collect() })
        });
        verdict!(OffsetForLeaderEpoch, denied, request.topics, OffsetForLeaderEpochResponse.topics)
    }
}

impl Authorize for DescribeProducers {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove(&mut request.topics, |topic| {
            let partitions = topic.partition_indexes.iter().map(|index| PartitionResponse {
                partition_index: *index,
                error_code: TOPIC_DENIED.code(),
                error_message: message(TOPIC_DENIED),
                active_producers: Vec::new(),
            });
            (!access.allows(Read, Topic, &topic.name))
                .then(|| TopicResponse { name: owned(&topic.name), partitions: partitions.collect() })
        });
        verdict!(DescribeProducers, denied, request.topics, DescribeProducersResponse.topics)
    }
}
