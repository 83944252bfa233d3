//! Takes the batches that wait for a stalled directory out of the driver's memory budget.
//!
//! Each one keeps its whole request alive, so retries fill the budget that the other directories need. The batches have
//! their offsets, and are written if the disk returns. They are copied into memory with a limit of its own.

use super::batch::{BatchBytes, PendingAppend};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The lowest limit. Replicated batches are not part of the budget for requests.
const LIMIT_BYTES_MIN: usize = 256 << 20;

#[derive(Default)]
pub(super) struct DetachedMemory {
    used: Arc<AtomicUsize>,
    bytes_max: usize,
}

/// A batch that counts against [`DetachedMemory`] until it is dropped.
pub(super) struct DetachedBatch {
    pub bytes: Box<[u8]>,
    used: Arc<AtomicUsize>,
}

impl DetachedMemory {
    /// Derives the limit from `queued.max.request.bytes`.
    pub fn configure(&mut self, budget_bytes: i64) {
        self.bytes_max = usize::try_from(budget_bytes).unwrap_or(0).saturating_mul(2).max(LIMIT_BYTES_MIN);
    }

    /// Copies the batches that fit. Returns the decrease of their [`PendingAppend::unshared_bytes`].
    pub fn take(&self, batches: &mut [PendingAppend<'static>]) -> usize {
        let mut unshared_bytes = 0;
        for append in batches.iter_mut().filter(|append| !matches!(append.batch, BatchBytes::Detached(_))) {
            let bytes = append.as_batch().bytes;
            if self.used.load(Relaxed) + bytes.len() > self.bytes_max {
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
