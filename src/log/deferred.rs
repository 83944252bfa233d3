//! File operations that the event loop decides on and a worker performs.

use super::disk::{Disk, DiskResult};
use super::segments::Segments;
use std::cell::LazyCell;
use std::sync::{Arc, Mutex, PoisonError, Weak};

type Work<T> = Box<dyn FnOnce() -> T + Send>;

/// Blocking work that runs once, on the first thread that needs its result.
pub struct Deferred<T>(Mutex<LazyCell<T, Work<T>>>);

impl<T: Clone> Deferred<T> {
    pub(super) fn shared(work: impl FnOnce() -> T + Send + 'static) -> Arc<Self> {
        let work: Work<T> = Box::new(work);
        Arc::new(Deferred(Mutex::new(LazyCell::new(work))))
    }

    /// Does the work, or waits for the thread that is doing it.
    pub fn run(&self) -> T {
        let cell = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        LazyCell::force(&cell).clone()
    }
}

/// Work that returns the files it wrote, unsynced.
pub(crate) type DeferredWrite<D> = Deferred<DiskResult<Vec<<D as Disk>::File>>>;

/// A change to a log's directory. The caller runs a log's changes in order, then syncs their files and the directory.
pub struct DeferredIo<D: Disk> {
    pub dir: String,
    pub work: Arc<DeferredWrite<D>>,
}

/// The changes to a log's directory that were handed to the flusher, oldest first. The log runs those that are left
/// before it is closed, moved or reopened.
pub struct DeferredQueue<D: Disk> {
    writes: Vec<Weak<DeferredWrite<D>>>,
}

impl<D: Disk> DeferredQueue<D> {
    pub(super) fn new() -> Self {
        DeferredQueue { writes: Vec::new() }
    }

    /// Wraps `work`, which is given the disk and the log's directory.
    pub(super) fn push(
        &mut self,
        segments: &Segments<D>,
        work: impl FnOnce(&D, &str) -> DiskResult<Vec<D::File>> + Send + 'static,
    ) -> DeferredIo<D> {
        let disk = segments.disk().clone();
        let dir = segments.dir().to_owned();
        let work = Deferred::shared(move || work(&disk, &dir));
        self.writes.retain(|earlier| earlier.strong_count() > 0);
        self.writes.push(Arc::downgrade(&work));
        DeferredIo { dir: segments.dir().to_owned(), work }
    }

    /// Empties the queue. A change that the flusher has completed can no longer be upgraded.
    pub(super) fn take(&mut self) -> Vec<Weak<DeferredWrite<D>>> {
        std::mem::take(&mut self.writes)
    }
}
