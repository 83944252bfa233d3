//! A processor's spare read buffers. The thread that last uses a buffer returns it.

use crate::runtime::memory;
use kq_base::limits::Pool;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Initial size of a read buffer.
pub(crate) const BUFFER_BYTES: usize = 64 * 1024;
/// The largest spare buffer.
pub(crate) const SPARE_BYTES_MAX: usize = 16 << 20;

/// Clones share the same buffers.
#[derive(Clone, Debug, Default)]
pub(crate) struct BufferPool(Arc<Mutex<Spare>>);

#[derive(Debug, Default)]
struct Spare {
    /// The most recently used last.
    buffers: VecDeque<Vec<u8>>,
    bytes: usize,
}

impl BufferPool {
    /// Returns an empty buffer for at least `bytes`, and at most half as many more.
    pub(crate) fn get(&self, bytes: usize) -> Vec<u8> {
        let mut spare = self.lock();
        let fit = spare.buffers.iter().rposition(|buffer| (bytes..=bytes + bytes / 2).contains(&buffer.capacity()));
        match fit.and_then(|at| spare.buffers.remove(at)) {
            Some(buffer) => {
                spare.bytes -= buffer.capacity();
                buffer
            }
            // Rounding lets requests of similar sizes share buffers.
            None => Vec::with_capacity(bytes.next_multiple_of((bytes.next_power_of_two() / 16).max(1))),
        }
    }

    /// Keeps a buffer for reuse, in place of the oldest ones if the pool is full.
    pub(crate) fn put(&self, mut buffer: Vec<u8>) {
        if !(BUFFER_BYTES..=SPARE_BYTES_MAX).contains(&buffer.capacity()) {
            return;
        }
        buffer.clear();
        let mut spare = self.lock();
        spare.bytes += buffer.capacity();
        spare.buffers.push_back(buffer);
        while spare.bytes > memory::limit().of(Pool::SpareBuffers)
            && let Some(oldest) = spare.buffers.pop_front()
        {
            spare.bytes -= oldest.capacity();
        }
    }

    /// Frees the spare buffers.
    pub(crate) fn clear(&self) {
        *self.lock() = Spare::default();
    }

    fn lock(&self) -> MutexGuard<'_, Spare> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_reused_for_a_similar_size_and_the_pool_is_bounded() {
        let pool = BufferPool::default();
        let large = pool.get(1_000_000);
        let address = large.as_ptr();
        pool.put(large);
        assert_eq!(pool.get(BUFFER_BYTES).capacity(), BUFFER_BYTES);
        let reused = pool.get(900_000);
        assert_eq!(reused.as_ptr(), address);
        (0..100).for_each(|_| pool.put(Vec::with_capacity(1 << 20)));
        assert_eq!(pool.lock().bytes >> 20, memory::limit().of(Pool::SpareBuffers) >> 20);
    }
}
