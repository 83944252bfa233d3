//! Recognizes the failures that Kafka's console tools wait out: a broker, topic, leader or coordinator is missing,
//! or an open transaction holds the offsets of the group.

use super::{UNREACHABLE, is_no_response};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;

const CODES: [ErrorCode; 8] = [
    ErrorCode::BrokerNotAvailable,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::UnstableOffsetCommit,
];

/// Whether a later attempt may succeed.
pub fn is_transient(failure: &Failure) -> bool {
    failure.code == UNREACHABLE || is_no_response(failure) || failure.is_any(&CODES)
}
