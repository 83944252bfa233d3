//! `SyncGuard`: makes a failed sync final for every thread that uses a log directory (rule 20).
//!
//! Linux reports a write error to one sync, and then treats the lost pages as clean. Besides the flusher, rolls, moves
//! and checkpoints of the write-ahead log sync the same files, and the next of them would succeed.

use super::disk::{DiskError, DiskErrorKind, DiskResult};
use super::names::LOG;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

#[derive(Default)]
pub struct SyncGuard {
    failure: OnceLock<DiskError>,
    /// A lock for each path with a sync in progress. Of two concurrent syncs, only one may get the error.
    running: Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
}

impl SyncGuard {
    /// Runs the sync of the file or directory at `path`.
    ///
    /// # Errors
    /// This sync or an earlier one has failed.
    pub fn run(&self, path: &str, sync: impl FnOnce() -> DiskResult<()>) -> DiskResult<()> {
        let running = || self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let lock = Arc::clone(running().entry(path.to_owned()).or_default());
        let turn = lock.lock().unwrap_or_else(PoisonError::into_inner);
        let result = self.check().and_then(|()| sync());
        // A file other than a segment is written again once there is space.
        if let Some(error) = result.as_ref().err().filter(|it| it.kind == DiskErrorKind::Io || path.ends_with(LOG)) {
            self.failure.get_or_init(|| error.clone().unsynced());
        }
        drop(turn);
        drop(lock);
        running().retain(|_, lock| Arc::strong_count(lock) > 1);
        result
    }

    /// # Errors
    /// A sync has failed.
    pub fn check(&self) -> DiskResult<()> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }
}
