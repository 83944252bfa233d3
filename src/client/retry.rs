//! Retry classification of error codes, and exponential backoff.

use crate::error::ErrorCode;
use crate::types::Millis;

/// Initial retry backoff. It doubles after each attempt.
const BACKOFF_MS_INITIAL: Millis = 20;
/// Maximum retry backoff.
const BACKOFF_MS_MAX: Millis = 1_000;

/// How a client should react to an error code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The request succeeded.
    Done,
    /// Retry on the same broker.
    Again,
    /// Refresh metadata, then retry on the current leader.
    Elsewhere,
    /// The error is not retriable.
    Fail,
}

/// Classifies an error code for retry.
pub fn verdict(code: ErrorCode) -> Verdict {
    match code {
        ErrorCode::None => Verdict::Done,
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::LeaderNotAvailable
        | ErrorCode::NotLeaderOrFollower
        | ErrorCode::ReplicaNotAvailable
        | ErrorCode::NotController
        | ErrorCode::FencedLeaderEpoch
        | ErrorCode::UnknownLeaderEpoch
        | ErrorCode::ListenerNotFound
        | ErrorCode::KafkaStorageError
        | ErrorCode::NetworkException
        | ErrorCode::InconsistentTopicId => Verdict::Elsewhere,
        code if code.is_retriable() => Verdict::Again,
        _ => Verdict::Fail,
    }
}

/// Exponential backoff with a deadline.
#[derive(Clone, Debug)]
pub struct Retry {
    deadline: Millis,
    pause_ms: Millis,
}

impl Retry {
    /// Allows retries until `deadline`.
    pub fn until(deadline: Millis) -> Self {
        Retry { deadline, pause_ms: BACKOFF_MS_INITIAL }
    }

    /// Returns the backoff before the next attempt, or `None` if it would reach the deadline.
    pub fn pause_ms(&mut self, now: Millis) -> Option<Millis> {
        let pause = self.pause_ms;
        self.pause_ms = (pause * 2).min(BACKOFF_MS_MAX);
        (now.saturating_add(pause) < self.deadline).then_some(pause)
    }
}
