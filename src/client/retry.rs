//! Retry classification of error codes, and exponential backoff.

use kq_base::limits::Backoff;
use kq_base::types::{ErrorCode, Millis};

const RETRY_BACKOFF: Backoff = Backoff::new(20, 1_000);

/// How a client should react to an error code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The request succeeded.
    Done,
    /// Retry on the same broker.
    Resend,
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
        code if code.is_retriable() => Verdict::Resend,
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
        Retry { deadline, pause_ms: RETRY_BACKOFF.delay_ms(0) }
    }

    /// Returns the backoff before the next attempt, or `None` if it would reach the deadline.
    pub fn pause_ms(&mut self, now: Millis) -> Option<Millis> {
        let pause = self.pause_ms;
        self.pause_ms = RETRY_BACKOFF.next_ms(pause);
        (now.saturating_add(pause) < self.deadline).then_some(pause)
    }
}
