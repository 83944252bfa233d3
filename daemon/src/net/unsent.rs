//! Counts the memory of all connections' unsent responses.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The total from which no more records are copied into responses.
const TOTAL_BYTES_MAX: usize = 64 << 20;
/// Fewer bytes of a connection are not counted, so that small responses touch no shared memory.
const COUNTED_BYTES_MIN: usize = 16 * 1024;

static TOTAL_BYTES: AtomicUsize = AtomicUsize::new(0);

/// One connection's part of the total.
#[derive(Debug, Default)]
pub struct UnsentBytes(usize);

impl UnsentBytes {
    pub fn are_too_many() -> bool {
        TOTAL_BYTES.load(Relaxed) >= TOTAL_BYTES_MAX
    }

    pub fn set(&mut self, bytes: usize) {
        let bytes = if bytes < COUNTED_BYTES_MIN { 0 } else { bytes };
        if bytes != self.0 {
            TOTAL_BYTES.fetch_add(bytes.wrapping_sub(std::mem::replace(&mut self.0, bytes)), Relaxed);
        }
    }
}

impl Drop for UnsentBytes {
    fn drop(&mut self) {
        self.set(0);
    }
}
