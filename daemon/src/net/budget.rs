//! The memory budget for requests (`queued.max.request.bytes`), which all threads share.
//!
//! A frame that does not fit its read buffer reserves its full length before the buffer grows. If the budget is
//! exhausted, the connection waits and is not read. A frame that holds a reservation can always finish. The last
//! reservation may exceed the budget, so that no request is too large to be admitted.
//!
//! A complete request counts until its last user, usually a writer thread, drops it. That is how a slow log directory
//! pushes back on the connections that write to it, and on no others.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

#[derive(Debug)]
pub(crate) struct MemoryBudget {
    limit: usize,
    used: AtomicUsize,
    /// Bytes held by copies: requests that the core has deferred, and rewritten batches that wait for a writer.
    deferred: AtomicUsize,
    waiters: AtomicUsize,
}

/// Bytes of the budget, until this value is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: Arc<MemoryBudget>,
    bytes: usize,
}

/// A connection's claim to the next free memory, until this value is dropped.
#[derive(Debug)]
pub(crate) struct Waiter(Arc<MemoryBudget>);

/// The memory of one connection's complete requests.
#[derive(Debug)]
pub(crate) struct Account {
    /// `None` for a connection between nodes, which the budget must not block.
    pub budget: Option<Arc<MemoryBudget>>,
    held: AtomicUsize,
    held_max: usize,
}

impl MemoryBudget {
    /// Creates a budget of `bytes_max`, which is unlimited if that is not positive.
    pub(crate) fn new(bytes_max: i64) -> Arc<MemoryBudget> {
        let limit = usize::try_from(bytes_max).ok().filter(|bytes| *bytes > 0).unwrap_or(usize::MAX);
        let zero = AtomicUsize::default;
        Arc::new(MemoryBudget { limit, used: zero(), deferred: zero(), waiters: zero() })
    }

    pub(crate) fn set_deferred(&self, bytes: usize) {
        // A store would take the cache line from the other threads on every pass.
        if self.deferred.load(Relaxed) != bytes {
            self.deferred.store(bytes, Relaxed);
        }
    }

    /// How much of the budget goes to state that exceeds its own bound. Requests keep a quarter.
    pub(crate) fn yield_to(&self, excess_state_bytes: usize) -> usize {
        excess_state_bytes.min(self.limit / 4 * 3)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.total() >= self.limit
    }

    pub(crate) fn has_waiters(&self) -> bool {
        self.waiters.load(Relaxed) > 0
    }

    /// Reserves `bytes`, even if that exceeds the budget.
    pub(crate) fn reserve(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.used.fetch_add(bytes, Relaxed);
        Reservation { budget: Arc::clone(self), bytes }
    }

    pub(crate) fn wait(self: &Arc<Self>) -> Waiter {
        self.waiters.fetch_add(1, Relaxed);
        Waiter(Arc::clone(self))
    }

    pub(crate) fn total(&self) -> usize {
        self.used.load(Relaxed) + self.deferred.load(Relaxed)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(self.bytes, Relaxed);
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, Relaxed);
    }
}

impl Account {
    pub(crate) fn new(budget: Option<Arc<MemoryBudget>>, held_max: usize) -> Arc<Account> {
        Arc::new(Account { budget, held: AtomicUsize::new(0), held_max })
    }

    pub(crate) fn charge(&self, bytes: usize) {
        self.held.fetch_add(bytes, Relaxed);
        if let Some(budget) = &self.budget {
            budget.used.fetch_add(bytes, Relaxed);
        }
    }

    pub(crate) fn refund(&self, bytes: usize) {
        self.held.fetch_sub(bytes, Relaxed);
        if let Some(budget) = &self.budget {
            budget.used.fetch_sub(bytes, Relaxed);
        }
    }

    /// Whether the connection must not be read until earlier requests are written. Half of the budget is kept for the
    /// connections that hold nothing.
    pub(crate) fn is_pushed_back(&self) -> bool {
        let held = self.held.load(Relaxed);
        let is_scarce = |budget: &Arc<MemoryBudget>| budget.total() >= budget.limit / 2;
        held >= self.held_max || (held > 0 && self.budget.as_ref().is_some_and(is_scarce))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connections_that_hold_memory_are_pushed_back() {
        let budget = MemoryBudget::new(1000);
        let [slow, slower, other] = [(); 3].map(|()| Account::new(Some(Arc::clone(&budget)), 300));
        slow.charge(200);
        assert!(!slow.is_pushed_back());
        slower.charge(300);
        assert!(slow.is_pushed_back() && slower.is_pushed_back());
        assert!(!other.is_pushed_back() && !budget.is_exhausted());
        slow.refund(200);
        assert!(!slow.is_pushed_back() && slower.is_pushed_back());
    }
}
