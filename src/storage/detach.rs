//! Takes the batches that wait for a stalled directory out of the driver's memory budget.
//!
//! Each one keeps its whole request alive, so retries fill the budget that the other directories need. The batches have
//! their offsets, and are written if the disk returns. They are copied into memory with a limit of its own.

use super::batch::{BatchBytes, PendingAppend};
use kq_base::limits::{MemoryLimit, Pool};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

#[derive(Default)]
pub(super) struct DetachedMemory {
    pub memory: MemoryLimit,
    used: Arc<AtomicUsize>,
    budget_bytes: usize,
}

/// A batch that counts against [`DetachedMemory`] until it is dropped.
pub(crate) struct DetachedBatch {
    pub bytes: Box<[u8]>,
    used: Arc<AtomicUsize>,
}

impl DetachedMemory {
    /// Takes `queued.max.request.bytes`.
    pub(crate) fn configure(&mut self, budget_bytes: i64) {
        self.budget_bytes = usize::try_from(budget_bytes).unwrap_or(0);
    }

    /// Replicated batches are not part of the budget for requests, so the limit is higher than that.
    fn bytes_max(&self) -> usize {
        self.budget_bytes.saturating_mul(2).max(self.memory.of(Pool::StalledBatches))
    }

    /// Copies the batches that fit. Returns the decrease of their [`PendingAppend::unshared_bytes`].
    pub(crate) fn take(&self, batches: &mut [PendingAppend<'static>]) -> usize {
        let mut unshared_bytes = 0;
        for append in batches.iter_mut().filter(|append| !matches!(append.batch, BatchBytes::Detached(_))) {
            let bytes = append.as_batch().bytes;
            if self.used.load(Relaxed) + bytes.len() > self.bytes_max() {
                break;
            }
            self.used.fetch_add(bytes.len(), Relaxed);
            let copy = DetachedBatch { bytes: bytes.into(), used: Arc::clone(&self.used) };
            unshared_bytes += append.unshared_bytes();
            append.batch = BatchBytes::Detached(copy);
        }
        unshared_bytes
    }
}

impl Drop for DetachedBatch {
    fn drop(&mut self) {
        self.used.fetch_sub(self.bytes.len(), Relaxed);
    }
}
