//! Converts the transaction coordinator's error codes for clients that predate them.

use crate::error::ErrorCode;

/// PRODUCER_FENCED (KIP-588) is INVALID_PRODUCER_EPOCH for older clients.
pub(super) fn fenced_error(code: ErrorCode, supports_fenced: bool) -> ErrorCode {
    if code == ErrorCode::ProducerFenced && !supports_fenced { ErrorCode::InvalidProducerEpoch } else { code }
}

/// The error of a failed verification, for Produce and TxnOffsetCommit. Neither ever returns PRODUCER_FENCED.
pub(super) fn verification_error(code: ErrorCode, supports_abortable: bool) -> ErrorCode {
    match fenced_error(code, false) {
        ErrorCode::TransactionAbortable if !supports_abortable => ErrorCode::InvalidTxnState,
        // The coordinator does not know a partition of the request yet.
        ErrorCode::OperationNotAttempted | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        other => other,
    }
}
