//! File operations that the event loop decides on and a worker performs.

use super::disk::{Disk, DiskErrorKind, DiskResult};
use super::partition::Log;
use std::cell::LazyCell;
use std::sync::{Arc, Mutex, PoisonError, Weak};

type Work<T> = Box<dyn FnOnce() -> T + Send>;

/// Blocking work that runs once, on the first thread that needs its result.
pub(crate) struct Deferred<T>(Mutex<LazyCell<T, Work<T>>>);

impl<T: Clone> Deferred<T> {
    pub(super) fn shared(work: impl FnOnce() -> T + Send + 'static) -> Arc<Self> {
        let work: Work<T> = Box::new(work);
        Arc::new(Deferred(Mutex::new(LazyCell::new(work))))
    }

    /// Does the work, or waits for the thread that is doing it.
    pub(crate) fn run(&self) -> T {
        let cell = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        LazyCell::force(&cell).clone()
    }
}

/// Work that returns the files it wrote, unsynced.
pub(super) type DeferredWrite<D> = Deferred<DiskResult<Vec<<D as Disk>::File>>>;

/// A change to a log's directory. The caller runs a log's changes in order, then syncs their files and the directory.
pub(crate) struct DeferredIo<D: Disk> {
    pub dir: String,
    pub work: Arc<DeferredWrite<D>>,
}

impl<D: Disk> Log<D> {
    /// Wraps `work`, which is given the disk and the log's directory.
    pub(super) fn defer(
        &mut self,
        work: impl FnOnce(&D, &str) -> DiskResult<Vec<D::File>> + Send + 'static,
    ) -> DeferredIo<D> {
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let work = Deferred::shared(move || work(&disk, &dir));
        self.deferred.retain(|earlier| earlier.strong_count() > 0);
        self.deferred.push(Arc::downgrade(&work));
        DeferredIo { dir: self.dir.clone(), work }
    }

    /// Runs the changes that are still queued, so that none happens after the log is closed, moved or reopened.
    pub(super) fn run_deferred(&mut self) -> DiskResult<()> {
        self.checkpoints.finish_write();
        for work in std::mem::take(&mut self.deferred).iter().filter_map(Weak::upgrade) {
            match work.run() {
                Ok(files) => self.dirty.extend(files),
                Err(error) if error.kind == DiskErrorKind::Io => return Err(error),
                // The flusher reports it.
                Err(_) => {}
            }
            self.dir_dirty = true;
        }
        self.epochs.due |= self.epochs.take_failure();
        Ok(())
    }
}
