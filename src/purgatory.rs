//! The request purgatory: requests delayed until offsets are reached, logs are opened, a query completes, records are
//! committed, or a deadline passes. Each entry is a callback that finishes its request.

use crate::broker::Broker;
use crate::error::ErrorCode;
use crate::event::{Effect, QueryResult};
use crate::meta;
use crate::types::{LogId, Millis};
use std::collections::{BTreeMap, BTreeSet};

/// Upper bound on any request's wait, in milliseconds, because its client may be gone.
pub const WAIT_MS_MAX: Millis = 300_000;
/// Number of delayed requests at which further group requests are rejected.
pub const PARKED_REQUESTS_MAX: usize = 1_000_000;

/// A request waits at least this long for the broker's own disk, in milliseconds.
const LOCAL_WAIT_MS_MIN: Millis = 5_000;

/// How long a request with `timeout_ms` waits. Kafka writes to its own log before the timeout starts to run, so even a
/// timeout of zero succeeds where no other replica is needed (`is_local`).
pub(crate) fn wait_ms(timeout_ms: i32, is_local: bool) -> Millis {
    i64::from(timeout_ms).clamp(if is_local { LOCAL_WAIT_MS_MIN } else { 0 }, WAIT_MS_MAX)
}

/// Identifies a delayed request.
pub type Token = u64;

/// A callback that continues a delayed request.
pub type Callback<T> = Box<dyn for<'e> FnOnce(&mut Broker, T, &mut Vec<Effect<'e>>) + Send>;

/// The status of one partition of a delayed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionStatus {
    /// Pending. In a callback, this means that the request timed out.
    Open,
    /// Completed successfully.
    Done,
    Failed(ErrorCode),
}

/// Why a delayed fetch is woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeReason {
    /// One of its logs has grown.
    Grown,
    /// The wait is over: respond with the available data.
    Late,
}

/// The condition that a delayed request waits for.
pub enum Waiting {
    /// All parts complete, or the deadline passes.
    All {
        parts: Vec<PartitionStatus>,
        /// Number of pending parts.
        open: usize,
        /// The completion callback.
        then: Callback<Vec<PartitionStatus>>,
    },
    /// Any of these logs grows, or the deadline passes.
    Any {
        logs: Vec<LogId>,
        /// The wakeup callback.
        then: Callback<WakeReason>,
    },
    /// The result of a storage query.
    Answer(Callback<QueryResult>),
    /// A group's reply, or a coordinator error.
    Group(Callback<crate::broker::GroupResult>),
    /// The controller's reply; `None` on timeout or if the metadata log is offline.
    Meta(Callback<Option<meta::Reply>>),
}

/// All delayed requests.
#[derive(Default)]
pub struct Purgatory {
    next: Token,
    waiting: BTreeMap<Token, (Waiting, Option<Millis>)>,
    deadlines: BTreeSet<(Millis, Token)>,
}

impl Purgatory {
    /// Number of delayed requests.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a delayed request.
    pub fn put(&mut self, waiting: Waiting, deadline: Option<Millis>) -> Token {
        self.next += 1;
        self.waiting.insert(self.next, (waiting, deadline));
        if let Some(deadline) = deadline {
            self.deadlines.insert((deadline, self.next));
        }
        self.next
    }

    /// Whether a request is still waiting.
    pub fn holds(&self, token: Token) -> bool {
        self.waiting.contains_key(&token)
    }

    /// Removes a request.
    pub fn take(&mut self, token: Token) -> Option<Waiting> {
        let (waiting, deadline) = self.waiting.remove(&token)?;
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, token));
        }
        Some(waiting)
    }

    /// Completes one part of a [`Waiting::All`]. Removes and returns the request if that was the last.
    pub fn settle(
        &mut self,
        token: Token,
        index: usize,
        part: PartitionStatus,
    ) -> Option<(Vec<PartitionStatus>, Callback<Vec<PartitionStatus>>)> {
        let (Waiting::All { parts, open, .. }, _) = self.waiting.get_mut(&token)? else { return None };
        if parts[index] != PartitionStatus::Open {
            return None;
        }
        parts[index] = part;
        *open -= 1;
        if *open > 0 {
            return None;
        }
        match self.take(token) {
            Some(Waiting::All { parts, then, .. }) => Some((parts, then)),
            _ => None,
        }
    }

    /// The next deadline.
    pub fn deadline(&self) -> Option<Millis> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Removes and returns a request whose deadline has passed.
    pub fn take_due(&mut self, now: Millis) -> Option<(Token, Waiting)> {
        let &(deadline, token) = self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        self.take(token).map(|waiting| (token, waiting))
    }

    /// All delayed requests, oldest first.
    pub fn all(&self) -> Vec<Token> {
        self.waiting.keys().copied().collect()
    }

    /// Delayed fetches, oldest first.
    pub fn fetches(&self) -> Vec<Token> {
        let any = self.waiting.iter().filter(|(_, (waiting, _))| matches!(waiting, Waiting::Any { .. }));
        any.map(|(token, _)| *token).collect()
    }
}

impl std::fmt::Debug for Purgatory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Parked({} waiting)", self.waiting.len())
    }
}
