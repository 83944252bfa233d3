//! The purgatory: operations that wait for partitions, storage, a coordinator or the controller, until a deadline.

use super::Broker;
use super::txn::TxnResult;
use kq_base::event::QueryResult;
use kq_base::record::job::RecordJobResult;
use kq_base::types::{ErrorCode, Millis};
use kq_group::GroupReply;
use kq_share::StateResult;
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

/// Upper bound on any request's wait, in milliseconds, because its client may be gone.
pub(crate) const WAIT_MS_MAX: Millis = 300_000;
/// Number of delayed requests at which further coordinator requests are rejected.
pub(crate) const PARKED_REQUESTS_MAX: usize = 1_000_000;

/// A request waits at least this long for the broker's own disk, in milliseconds.
const LOCAL_WAIT_MS_MIN: Millis = 5_000;

/// Maximum length of the purgatory's queue. Further requests go to its maps.
const QUEUED_REQUESTS_MAX: usize = 1024;

/// How long a request with `timeout_ms` waits. Kafka writes to its own log before the timeout starts to run, so even a
/// timeout of zero succeeds where no other replica is needed (`is_local`).
pub(crate) fn wait_ms(timeout_ms: i32, is_local: bool) -> Millis {
    i64::from(timeout_ms).clamp(if is_local { LOCAL_WAIT_MS_MIN } else { 0 }, WAIT_MS_MAX)
}

/// Identifies a delayed request.
pub(crate) type Token = u64;

/// An operation that continues when its result `T` is available: `DelayedProduce`, `DelayedFetch` and so on.
pub(crate) trait Delayed<T>: Send {
    fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>);

    /// Whether `complete` uses only replicas and fetch sessions, so that no other component needs a poll afterwards.
    fn is_on_record_path(&self) -> bool {
        false
    }
}

pub(crate) type Callback<T> = Box<dyn Delayed<T>>;

/// An operation whose only remaining work is to send a response. It cannot change the broker.
pub(crate) fn respond<T>(send: impl FnOnce(&Broker, T, &mut Vec<Effect<'_>>) + Send + 'static) -> Callback<T> {
    struct Respond<F>(F);
    impl<T, F: FnOnce(&Broker, T, &mut Vec<Effect<'_>>) + Send> Delayed<T> for Respond<F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>) {
            (self.0)(broker, result, out);
        }
    }
    Box::new(Respond(send))
}

/// An operation that continues with its next step.
pub(crate) fn then<T>(next: impl FnOnce(&mut Broker, T, &mut Vec<Effect<'_>>) + Send + 'static) -> Callback<T> {
    struct Then<F>(F);
    impl<T, F: FnOnce(&mut Broker, T, &mut Vec<Effect<'_>>) + Send> Delayed<T> for Then<F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>) {
            (self.0)(broker, result, out);
        }
    }
    Box::new(Then(next))
}

/// An operation that converts its result, and passes it on to `operation`.
pub(crate) fn map<T, U: 'static>(operation: Callback<U>, convert: impl FnOnce(T) -> U + Send + 'static) -> Callback<T> {
    struct Map<U, F>(Callback<U>, F);
    impl<T, U, F: FnOnce(T) -> U + Send> Delayed<T> for Map<U, F> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>) {
            self.0.complete(broker, (self.1)(result), out);
        }
    }
    Box::new(Map(operation, convert))
}

/// Splits an operation into `count` parts, at least one. It continues with all their results, in order.
pub(crate) fn fan_out<T: Send + 'static>(
    count: usize,
    operation: Callback<Vec<T>>,
) -> impl Iterator<Item = Callback<T>> {
    struct Gather<T> {
        results: BTreeMap<usize, T>,
        count: usize,
        operation: Option<Callback<Vec<T>>>,
    }
    struct Part<T>(usize, Arc<Mutex<Gather<T>>>);
    impl<T: Send> Delayed<T> for Part<T> {
        fn complete(self: Box<Self>, broker: &mut Broker, result: T, out: &mut Vec<Effect<'_>>) {
            let mut gather = self.1.lock().unwrap_or_else(PoisonError::into_inner);
            gather.results.insert(self.0, result);
            if gather.results.len() == gather.count
                && let Some(operation) = gather.operation.take()
            {
                operation.complete(broker, std::mem::take(&mut gather.results).into_values().collect(), out);
            }
        }
    }
    let gather = Arc::new(Mutex::new(Gather { results: BTreeMap::new(), count, operation: Some(operation) }));
    (0..count).map(move |index| Box::new(Part(index, Arc::clone(&gather))) as Callback<T>)
}

/// An operation together with its result.
#[derive(Debug)]
pub(crate) struct Completion(Callback<()>);

impl Completion {
    pub(crate) fn new<T: Send + 'static>(operation: Callback<T>, result: T) -> Self {
        struct Ready<T>(Callback<T>, T);
        impl<T: Send> Delayed<()> for Ready<T> {
            fn complete(self: Box<Self>, broker: &mut Broker, (): (), out: &mut Vec<Effect<'_>>) {
                self.0.complete(broker, self.1, out);
            }

            fn is_on_record_path(&self) -> bool {
                self.0.is_on_record_path()
            }
        }
        Completion(Box::new(Ready(operation, result)))
    }

    pub(crate) fn is_on_record_path(&self) -> bool {
        self.0.is_on_record_path()
    }

    pub(crate) fn run(self, broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
        self.0.complete(broker, (), out);
    }
}

impl<T> fmt::Debug for dyn Delayed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Delayed")
    }
}

/// The status of one partition of a delayed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartitionStatus {
    /// Pending. In a callback, this means that the request timed out.
    Open,
    /// Completed successfully.
    Done,
    Failed(ErrorCode),
}

/// Why a delayed fetch is woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WakeReason {
    /// One of its logs has grown.
    Grown,
    /// The wait is over: respond with the available data.
    Late,
}

/// The condition that a delayed request waits for.
pub(crate) enum Waiting {
    /// Waits for all partitions. `open` counts those that are not complete.
    Partitions {
        parts: Vec<PartitionStatus>,
        open: usize,
        operation: Callback<Vec<PartitionStatus>>,
    },
    /// Waits until its owner wakes it.
    Fetch {
        operation: Callback<WakeReason>,
    },
    Storage(Callback<QueryResult>),
    Records(Callback<RecordJobResult>),
    Group(Callback<Result<GroupReply, ErrorCode>>),
    Txn(Callback<TxnResult>),
    ShareState(Callback<StateResult>),
    /// The result is `None` after a timeout, or if the metadata log is offline.
    Controller(Callback<Option<kq_meta::Reply>>),
}

/// All delayed requests.
#[derive(Default)]
pub(crate) struct Purgatory {
    next: Token,
    waiting: BTreeMap<Token, (Waiting, Option<Millis>)>,
    deadlines: BTreeSet<(Millis, Token)>,
    /// Produce requests mostly arrive and complete in the order of their deadlines, so a queue can replace both maps
    /// for them. It ascends by token and by deadline, and its first request is still waiting.
    queue: VecDeque<Queued>,
    /// Number of requests in the queue that are still waiting.
    queued: usize,
    /// Vectors of one status, which completed requests leave for later ones.
    spare_parts: Vec<Vec<PartitionStatus>>,
}

struct Queued {
    token: Token,
    deadline: Millis,
    /// `None` if the request was removed before an earlier one.
    waiting: Option<Waiting>,
}

impl Purgatory {
    /// Number of delayed requests.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.queued
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The statuses of a new request that waits for `count` partitions.
    pub(crate) fn open_parts(&mut self, count: usize) -> Vec<PartitionStatus> {
        match self.spare_parts.pop_if(|parts| parts.len() == count) {
            Some(parts) => parts,
            None => vec![PartitionStatus::Open; count],
        }
    }

    /// Keeps the statuses of a completed request with one partition, which saves a later request an allocation.
    pub(crate) fn recycle_parts(&mut self, mut parts: Vec<PartitionStatus>) {
        if parts.len() == 1 && self.spare_parts.len() < QUEUED_REQUESTS_MAX {
            parts[0] = PartitionStatus::Open;
            self.spare_parts.push(parts);
        }
    }

    /// Adds a delayed request.
    pub(crate) fn put(&mut self, waiting: Waiting, deadline: Option<Millis>) -> Token {
        self.next += 1;
        if let Some(deadline) = deadline
            && matches!(waiting, Waiting::Partitions { .. })
            && self.queue.len() < QUEUED_REQUESTS_MAX
            && self.queue.back().is_none_or(|last| last.deadline <= deadline)
        {
            self.queue.push_back(Queued { token: self.next, deadline, waiting: Some(waiting) });
            self.queued += 1;
            return self.next;
        }
        self.waiting.insert(self.next, (waiting, deadline));
        if let Some(deadline) = deadline {
            self.deadlines.insert((deadline, self.next));
        }
        self.next
    }

    fn queue_index(&self, token: Token) -> Option<usize> {
        if self.queue.front()?.token == token {
            return Some(0);
        }
        self.queue.binary_search_by_key(&token, |queued| queued.token).ok()
    }

    /// Whether a request is still waiting.
    pub(crate) fn holds(&self, token: Token) -> bool {
        self.waiting.contains_key(&token) || self.queue_index(token).is_some_and(|at| self.queue[at].waiting.is_some())
    }

    /// Removes a request.
    pub(crate) fn take(&mut self, token: Token) -> Option<Waiting> {
        if let Some(at) = self.queue_index(token) {
            let waiting = self.queue[at].waiting.take()?;
            self.queued -= 1;
            while self.queue.front().is_some_and(|first| first.waiting.is_none()) {
                self.queue.pop_front();
            }
            return Some(waiting);
        }
        let (waiting, deadline) = self.waiting.remove(&token)?;
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, token));
        }
        Some(waiting)
    }

    /// Completes one part of a [`Waiting::Partitions`]. Removes and returns the request if that was the last.
    pub(crate) fn complete_part(
        &mut self,
        token: Token,
        index: usize,
        part: PartitionStatus,
    ) -> Option<(Callback<Vec<PartitionStatus>>, Vec<PartitionStatus>)> {
        let waiting = match self.queue_index(token) {
            Some(at) => self.queue[at].waiting.as_mut()?,
            None => &mut self.waiting.get_mut(&token)?.0,
        };
        let Waiting::Partitions { parts, open, .. } = waiting else { return None };
        if parts[index] != PartitionStatus::Open {
            return None;
        }
        parts[index] = part;
        *open -= 1;
        if *open > 0 {
            return None;
        }
        match self.take(token) {
            Some(Waiting::Partitions { parts, operation, .. }) => Some((operation, parts)),
            _ => None,
        }
    }

    /// The next deadline.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.next_due().map(|(deadline, _)| deadline)
    }

    fn next_due(&self) -> Option<(Millis, Token)> {
        let queued = self.queue.front().map(|first| (first.deadline, first.token));
        queued.into_iter().chain(self.deadlines.first().copied()).min()
    }

    /// Removes and returns a request whose deadline has passed.
    pub(crate) fn take_due(&mut self, now: Millis) -> Option<(Token, Waiting)> {
        let (deadline, token) = self.next_due()?;
        if deadline > now {
            return None;
        }
        self.take(token).map(|waiting| (token, waiting))
    }

    /// All delayed requests, oldest first.
    pub(crate) fn all(&self) -> Vec<Token> {
        let queued = self.queue.iter().filter(|queued| queued.waiting.is_some()).map(|queued| queued.token);
        let mut tokens: Vec<Token> = self.waiting.keys().copied().chain(queued).collect();
        tokens.sort_unstable();
        tokens
    }

    /// Delayed fetches, oldest first.
    pub(crate) fn fetches(&self) -> Vec<Token> {
        let any = self.waiting.iter().filter(|(_, (waiting, _))| matches!(waiting, Waiting::Fetch { .. }));
        any.map(|(token, _)| *token).collect()
    }
}

impl fmt::Debug for Purgatory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Purgatory({} waiting)", self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(purgatory: &mut Purgatory, deadline: Millis) -> Token {
        let operation = respond::<Vec<PartitionStatus>>(|_, _, _| {});
        purgatory.put(Waiting::Partitions { parts: vec![PartitionStatus::Open], open: 1, operation }, Some(deadline))
    }

    #[test]
    fn recycled_parts_are_open() {
        let mut purgatory = Purgatory::default();
        purgatory.recycle_parts(vec![PartitionStatus::Done]);
        assert_eq!(purgatory.open_parts(2), [PartitionStatus::Open; 2]);
        assert_eq!(purgatory.open_parts(1), [PartitionStatus::Open]);
        assert!(purgatory.spare_parts.is_empty());
    }

    #[test]
    fn requests_complete_in_any_order_and_expire_by_deadline() {
        let mut purgatory = Purgatory::default();
        let [a, b, c, d, e] = [10, 20, 5, 30, 10].map(|deadline| put(&mut purgatory, deadline));
        assert!(purgatory.complete_part(b, 0, PartitionStatus::Done).is_some());
        assert!(!purgatory.holds(b) && purgatory.holds(d) && purgatory.take(b).is_none());
        assert_eq!((purgatory.len(), purgatory.all()), (4, vec![a, c, d, e]));
        let due: Vec<Token> = std::iter::from_fn(|| purgatory.take_due(25)).map(|(token, _)| token).collect();
        assert_eq!((due, purgatory.deadline()), (vec![c, a, e], Some(30)));
        assert!(purgatory.take(d).is_some() && purgatory.is_empty());
    }
}
