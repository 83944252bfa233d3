//! Authorization of the APIs of idempotent and transactional producers.

use super::denied::{Denied, owned, verdict};
use super::{Authorize, Verdict, amend};
use crate::api::add_offsets_to_txn::{AddOffsetsToTxn, AddOffsetsToTxnResponse};
use crate::api::add_partitions_to_txn::{
    AddPartitionsToTxn, AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
    AddPartitionsToTxnTopicResult, BATCHED_FROM,
};
use crate::api::describe_transactions::{DescribeTransactions, DescribeTransactionsResponse, TransactionState};
use crate::api::end_txn::{EndTxn, EndTxnResponse};
use crate::api::init_producer_id::{InitProducerId, InitProducerIdResponse};
use crate::api::list_transactions::ListTransactions;
use crate::api::metadata::is_internal;
use crate::api::txn_offset_commit::{
    TOPIC_IDS_FROM, TxnOffsetCommit, TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
};
use crate::broker::Access;
use kq_base::types::ErrorCode;
use kq_security::acl::Operation::{ClusterAction, Describe, IdempotentWrite, Read, Write};
use kq_security::acl::ResourceKind::{Group, Topic, TransactionalId};

const ID_DENIED: ErrorCode = ErrorCode::TransactionalIdAuthorizationFailed;

impl Authorize for InitProducerId {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let (is_allowed, code) = match &request.transactional_id {
            Some(id) => (access.allows(Write, TransactionalId, id), ID_DENIED),
            // WRITE on any topic is enough (KIP-679).
            None => (
                access.permits_cluster(IdempotentWrite) || access.allows_any(Write, Topic),
                ErrorCode::ClusterAuthorizationFailed,
            ),
        };
        if is_allowed {
            return Verdict::Allow;
        }
        Verdict::Refuse(InitProducerIdResponse { error_code: code.code(), producer_epoch: -1, ..Default::default() })
    }
}

impl Authorize for AddPartitionsToTxn {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        if version >= BATCHED_FROM {
            if access.allows_cluster(ClusterAction) {
                return Verdict::Allow;
            }
            let error_code = ErrorCode::ClusterAuthorizationFailed.code();
            return Verdict::Refuse(AddPartitionsToTxnResponse { error_code, ..Default::default() });
        }
        let topics = &request.v3_and_below_topics;
        let results_by_topic_v3_and_below =
            if !access.allows(Write, TransactionalId, &request.v3_and_below_transactional_id) {
                topics.iter().map(|topic| partition_errors(topic, |_| ID_DENIED)).collect()
            } else if topics
                .iter()
                .all(|topic| topic.partitions.is_empty() || access.permits(Write, Topic, &topic.name))
            {
                return Verdict::Allow;
            } else {
                topics.iter().map(|topic| not_added(access, topic)).collect()
            };
        Verdict::Refuse(AddPartitionsToTxnResponse { results_by_topic_v3_and_below, ..Default::default() })
    }
}

/// A topic's result in a request that has a denied topic. Partitions are added all or none.
fn not_added(access: &Access<'_>, topic: &AddPartitionsToTxnTopic<'_>) -> AddPartitionsToTxnTopicResult<'static> {
    if is_internal(&topic.name) || !access.allows(Write, Topic, &topic.name) {
        return partition_errors(topic, |_| ErrorCode::TopicAuthorizationFailed);
    }
    let image = access.image();
    let known = image.topic(&topic.name);
    partition_errors(topic, |index| match known.and_then(|known| image.partition(known.id, index)) {
        Some(_) => ErrorCode::OperationNotAttempted,
        None => ErrorCode::UnknownTopicOrPartition,
    })
}

fn partition_errors(
    topic: &AddPartitionsToTxnTopic<'_>,
    code: impl Fn(i32) -> ErrorCode,
) -> AddPartitionsToTxnTopicResult<'static> {
    let results = topic.partitions.iter().map(|index| AddPartitionsToTxnPartitionResult {
        partition_index: *index,
        partition_error_code: code(*index).code(),
    });
    AddPartitionsToTxnTopicResult { name: owned(&topic.name), results_by_partition: results.collect() }
}

/// The error for a principal that may not commit this group's offsets in this transaction.
fn offsets_denial(access: &Access<'_>, transactional_id: &str, group_id: &str) -> Option<ErrorCode> {
    if !access.allows(Write, TransactionalId, transactional_id) {
        return Some(ID_DENIED);
    }
    (!access.allows(Read, Group, group_id)).then_some(ErrorCode::GroupAuthorizationFailed)
}

impl Authorize for AddOffsetsToTxn {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        match offsets_denial(access, &request.transactional_id, &request.group_id) {
            None => Verdict::Allow,
            Some(code) => Verdict::Refuse(AddOffsetsToTxnResponse { error_code: code.code(), ..Default::default() }),
        }
    }
}

impl Authorize for TxnOffsetCommit {
    fn authorize<'a>(
        access: &Access<'_>,
        version: i16,
        request: &mut Self::Request<'a>,
    ) -> Verdict<Self::Response<'a>> {
        let request_denial = offsets_denial(access, &request.transactional_id, &request.group_id);
        let denied = Denied::remove(&mut request.topics, |topic| {
            let topic_denial = || {
                // The handler reports an unknown id.
                let name: &str = match version {
                    TOPIC_IDS_FROM.. => &access.image().topic_by_id(topic.topic_id)?.name,
                    _ => &topic.name,
                };
                (!access.allows(Read, Topic, name)).then_some(ErrorCode::TopicAuthorizationFailed)
            };
            let error_code = request_denial.or_else(topic_denial)?.code();
            let partitions = topic
                .partitions
                .iter()
                .map(|offset| TxnOffsetCommitResponsePartition { partition_index: offset.partition_index, error_code });
            Some(TxnOffsetCommitResponseTopic {
                name: owned(&topic.name),
                topic_id: topic.topic_id,
                partitions: partitions.collect(),
            })
        });
        if request_denial.is_some() {
            return Verdict::Refuse(TxnOffsetCommitResponse { topics: denied.into_entries(), ..Default::default() });
        }
        verdict!(TxnOffsetCommit, denied, request.topics, TxnOffsetCommitResponse.topics)
    }
}

impl Authorize for EndTxn {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        if access.allows(Write, TransactionalId, &request.transactional_id) {
            return Verdict::Allow;
        }
        Verdict::Refuse(EndTxnResponse { error_code: ID_DENIED.code(), ..Default::default() })
    }
}

impl Authorize for DescribeTransactions {
    fn authorize<'a>(access: &Access<'_>, _: i16, request: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        let denied = Denied::remove_names(
            &mut request.transactional_ids,
            |id| access.allows(Describe, TransactionalId, id),
            |transactional_id| TransactionState {
                error_code: ID_DENIED.code(),
                transactional_id,
                ..Default::default()
            },
        );
        if request.transactional_ids.is_empty() {
            let transaction_states = denied.into_entries();
            return Verdict::Refuse(DescribeTransactionsResponse { transaction_states, ..Default::default() });
        }
        Verdict::Amend(amend::<DescribeTransactions>(move |access, response| {
            for state in &mut response.transaction_states {
                state.topics.retain(|topic| access.permits(Describe, Topic, &topic.topic));
            }
            denied.restore(&mut response.transaction_states);
        }))
    }
}

impl Authorize for ListTransactions {
    fn authorize<'a>(_: &Access<'_>, _: i16, _: &mut Self::Request<'a>) -> Verdict<Self::Response<'a>> {
        Verdict::Amend(amend::<ListTransactions>(|access, response| {
            response
                .transaction_states
                .retain(|state| access.permits(Describe, TransactionalId, &state.transactional_id));
        }))
    }
}
