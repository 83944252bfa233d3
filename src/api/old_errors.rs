//! The error codes that an old version of a request gets in place of a code that its clients mishandle.

use super::Api;
use super::add_offsets_to_txn::AddOffsetsToTxn;
use super::add_partitions_to_txn::AddPartitionsToTxn;
use super::delete_topics::DeleteTopics;
use super::end_txn::EndTxn;
use super::fetch::Fetch;
use super::init_producer_id::InitProducerId;
use super::join_group::JoinGroup;
use super::list_offsets::ListOffsets;
use super::produce::Produce;
use super::txn_offset_commit::TxnOffsetCommit;
use kq_base::types::ErrorCode;

/// The code to send in a response of the API `A`.
pub(super) fn error_for<A: Api>(version: i16, code: ErrorCode) -> ErrorCode {
    let (known_from, substitute) = match (A::KEY, code) {
        // The client must refresh its metadata and retry, which it does not do for an unknown code.
        (Produce::KEY, ErrorCode::KafkaStorageError) => (4, ErrorCode::NotLeaderOrFollower),
        (Fetch::KEY, ErrorCode::KafkaStorageError) => (6, ErrorCode::NotLeaderOrFollower),
        (Produce::KEY, ErrorCode::InvalidRecord | ErrorCode::UnsupportedCompressionType) => {
            (3, ErrorCode::CorruptMessage)
        }
        (ListOffsets::KEY, ErrorCode::OffsetNotAvailable) => (5, ErrorCode::LeaderNotAvailable),
        (DeleteTopics::KEY, ErrorCode::TopicDeletionDisabled) => (3, ErrorCode::InvalidRequest),
        // Java consumers before 2.8 treat this error as fatal, but rejoin after the substitute.
        (JoinGroup::KEY, ErrorCode::RebalanceInProgress) => (8, ErrorCode::CoordinatorLoadInProgress),
        // KIP-588
        (InitProducerId::KEY, ErrorCode::ProducerFenced) => (4, ErrorCode::InvalidProducerEpoch),
        (AddPartitionsToTxn::KEY | AddOffsetsToTxn::KEY | EndTxn::KEY, ErrorCode::ProducerFenced) => {
            (2, ErrorCode::InvalidProducerEpoch)
        }
        // KAFKA-7296
        (TxnOffsetCommit::KEY, ErrorCode::CoordinatorLoadInProgress) => (2, ErrorCode::CoordinatorNotAvailable),
        // KIP-890
        (Produce::KEY, ErrorCode::TransactionAbortable) => (11, ErrorCode::InvalidTxnState),
        (TxnOffsetCommit::KEY, ErrorCode::TransactionAbortable) => (4, ErrorCode::InvalidTxnState),
        _ => return code,
    };
    if version < known_from { substitute } else { code }
}

/// As [`error_for`], for a field of a response.
#[inline]
pub(super) fn adapt_error<A: Api>(version: i16, error_code: &mut i16) {
    if *error_code != 0 {
        *error_code = error_for::<A>(version, ErrorCode::from_code(*error_code)).code();
    }
}

/// The error of a failed verification, for Produce and TxnOffsetCommit. Neither ever returns PRODUCER_FENCED.
pub(super) fn verification_error<A: Api>(version: i16, code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        // The coordinator does not know a partition of the request yet.
        ErrorCode::OperationNotAttempted | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::TransactionAbortable => error_for::<A>(version, code),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storage_error_sends_a_consumer_before_version_6_to_another_leader() {
        assert_eq!(error_for::<Fetch>(5, ErrorCode::KafkaStorageError), ErrorCode::NotLeaderOrFollower);
        assert_eq!(error_for::<Fetch>(6, ErrorCode::KafkaStorageError), ErrorCode::KafkaStorageError);
        assert_eq!(error_for::<Fetch>(5, ErrorCode::OffsetOutOfRange), ErrorCode::OffsetOutOfRange);
    }
}
