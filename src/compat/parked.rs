//! The table of delayed requests as release 0.1.0 published it. The broker itself uses `broker::purgatory`.
//!
//! Every item inherits the module's deprecation.

use crate::broker::{Broker, GroupResult};
use crate::event::{Effect, QueryResult};
use crate::meta;
use crate::types::{LogId, Millis};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use crate::broker::{PARKED_REQUESTS_MAX, PartitionStatus as Part, Token, WAIT_MS_MAX, WakeReason as Woken};

/// Continues a delayed request with its result.
pub type Then<T> = Box<dyn for<'e> FnOnce(&mut Broker, T, &mut Vec<Effect<'e>>) + Send>;

/// The condition that a delayed request waits for.
pub enum Waiting {
    /// Waits for all parts. `open` counts those that are not complete.
    All { parts: Vec<Part>, open: usize, then: Then<Vec<Part>> },
    /// Waits for any of the logs to grow.
    Any { logs: Vec<LogId>, then: Then<Woken> },
    /// Waits for a storage query.
    Answer(Then<QueryResult>),
    /// Waits for the group coordinator.
    Group(Then<GroupResult>),
    /// Waits for the controller. The result is `None` if the metadata log is offline.
    Meta(Then<Option<meta::Reply>>),
}

/// Delayed requests, by token and by deadline.
#[derive(Default)]
pub struct Parked {
    next: Token,
    waiting: BTreeMap<Token, (Waiting, Option<Millis>)>,
    deadlines: BTreeSet<(Millis, Token)>,
}

impl Parked {
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a request.
    pub fn put(&mut self, waiting: Waiting, deadline: Option<Millis>) -> Token {
        self.next += 1;
        self.waiting.insert(self.next, (waiting, deadline));
        if let Some(deadline) = deadline {
            self.deadlines.insert((deadline, self.next));
        }
        self.next
    }

    /// Whether the request is still delayed.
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

    /// Completes one part of a [`Waiting::All`], and removes the request if no part remains open.
    pub fn settle(&mut self, token: Token, index: usize, part: Part) -> Option<(Vec<Part>, Then<Vec<Part>>)> {
        let (Waiting::All { parts, open, .. }, _) = self.waiting.get_mut(&token)? else { return None };
        if parts[index] != Part::Open {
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

    /// The earliest deadline.
    pub fn deadline(&self) -> Option<Millis> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Removes a request whose deadline has passed.
    pub fn take_due(&mut self, now: Millis) -> Option<(Token, Waiting)> {
        let &(deadline, token) = self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        self.take(token).map(|waiting| (token, waiting))
    }

    /// All requests, oldest first.
    pub fn all(&self) -> Vec<Token> {
        self.waiting.keys().copied().collect()
    }

    /// The requests of type [`Waiting::Any`], oldest first.
    pub fn fetches(&self) -> Vec<Token> {
        let any = self.waiting.iter().filter(|(_, (waiting, _))| matches!(waiting, Waiting::Any { .. }));
        any.map(|(token, _)| *token).collect()
    }
}

impl fmt::Debug for Parked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Parked({} waiting)", self.waiting.len())
    }
}
