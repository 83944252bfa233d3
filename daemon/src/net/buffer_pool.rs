//! Pool of read buffers, and the memory budget shared by large requests while they are being received.
//!
//! A frame larger than [`BUFFER_BYTES`] reserves its full length before its buffer grows. If the budget is exhausted,
//! the connection is queued and not read. A frame that holds a reservation can always finish. The last reservation may
//! exceed the budget, so that no request is too large to be admitted.

use kq::types::ConnId;
use std::collections::VecDeque;

/// Initial size of a read buffer. It grows only for a larger frame.
pub const BUFFER_BYTES: usize = 64 * 1024;
/// Limits on the number of pooled buffers and on the size of each.
const SPARE_BUFFERS_MAX: usize = 16;
pub const SPARE_BYTES_MAX: usize = 1024 * 1024;

/// Unused read buffers and the memory budget for large frames.
#[derive(Debug)]
pub struct BufferPool {
    spare: Vec<Vec<u8>>,
    budget_bytes: usize,
    reserved_bytes: usize,
    /// Bytes held by requests that the core has deferred. They count against the budget.
    pub deferred_bytes: usize,
    waiting: VecDeque<ConnId>,
}

impl Default for BufferPool {
    /// A pool with an unlimited budget.
    fn default() -> BufferPool {
        BufferPool::new(-1)
    }
}

impl BufferPool {
    /// Creates a pool whose budget is `queued.max.request.bytes`, or unlimited if that is not positive.
    pub fn new(bytes_max: i64) -> BufferPool {
        let limit = usize::try_from(bytes_max).ok().filter(|bytes| *bytes > 0).unwrap_or(usize::MAX);
        BufferPool {
            spare: Vec::new(),
            budget_bytes: limit,
            reserved_bytes: 0,
            deferred_bytes: 0,
            waiting: VecDeque::new(),
        }
    }

    /// A pool that grants no reservation.
    pub fn exhausted() -> BufferPool {
        BufferPool { budget_bytes: 0, ..BufferPool::default() }
    }

    /// Takes a buffer from the pool, or allocates one.
    pub fn get(&mut self) -> Vec<u8> {
        self.spare.pop().unwrap_or_else(|| Vec::with_capacity(BUFFER_BYTES))
    }

    /// Returns an empty buffer to the pool.
    pub fn put(&mut self, buffer: Vec<u8>) {
        if self.spare.len() < SPARE_BUFFERS_MAX && (BUFFER_BYTES..=SPARE_BYTES_MAX).contains(&buffer.capacity()) {
            self.spare.push(buffer);
        }
    }

    /// Frees the buffers that an idle broker does not need.
    pub fn shrink(&mut self) {
        self.spare.truncate(1);
    }

    /// Whether a new frame may reserve memory. Queued connections have priority.
    pub fn can_reserve(&self) -> bool {
        self.reserved_bytes + self.deferred_bytes < self.budget_bytes && self.waiting.is_empty()
    }

    /// Reserves `bytes`, even if that exceeds the budget.
    pub fn reserve(&mut self, bytes: usize) {
        self.reserved_bytes += bytes;
    }

    /// Releases a reservation.
    pub fn release(&mut self, bytes: usize) {
        self.reserved_bytes -= bytes;
    }

    /// Queues a connection until memory is available.
    pub fn wait(&mut self, id: ConnId) {
        self.waiting.push_back(id);
    }

    pub fn has_waiters(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Dequeues the next waiting connection if memory is available.
    pub fn next_waiting(&mut self) -> Option<ConnId> {
        if self.reserved_bytes + self.deferred_bytes < self.budget_bytes { self.waiting.pop_front() } else { None }
    }
}
