//! Recognizes the failures that Kafka's console tools wait out: a broker, topic, leader or coordinator is missing.

use crate::client::{UNREACHABLE, is_no_response};
use crate::output::failure::Failure;
use kq::error::ErrorCode;

const CODES: [ErrorCode; 7] = [
    ErrorCode::BrokerNotAvailable,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::UnknownTopicOrPartition,
];

/// Whether a later attempt may succeed.
pub fn is_transient(failure: &Failure) -> bool {
    failure.code == UNREACHABLE || is_no_response(failure) || CODES.iter().any(|code| failure.code == code.name())
}
