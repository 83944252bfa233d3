//! Work on the remote store, as values that a driver runs off the event loop.

use kq_base::types::LogId;
use kq_log::LocalLog;
use kq_remote::Store;
use std::any::Any;
use std::fmt;
use std::pin::Pin;

/// The jobs of each pool have their own limit, so that one kind of work cannot delay another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pool {
    /// Consumers' reads and lookups.
    Read,
    /// Uploads.
    Copy,
    /// Short work on manifests.
    Metadata,
    /// The health check.
    Probe,
}

/// A snapshot of the job's log, unless it has been closed.
pub type Snapshot = Option<Box<dyn LocalLog>>;

type Work = Box<dyn FnOnce(Store, Snapshot) -> Pin<Box<dyn Future<Output = Box<dyn Any + Send>>>> + Send>;

/// A piece of work on the remote store.
pub struct RemoteJob {
    name: &'static str,
    pub pool: Pool,
    /// The log and generation of which the job needs a snapshot.
    pub log: Option<(LogId, u32)>,
    snapshot: Snapshot,
    work: Work,
}

/// The result of a [`RemoteJob`].
#[derive(Debug)]
pub struct RemoteResult {
    pub pool: Pool,
    /// How the broker continues, which this layer cannot name.
    pub completion: Box<dyn Any + Send>,
}

impl RemoteJob {
    pub fn new(name: &'static str, pool: Pool, log: Option<(LogId, u32)>, work: Work) -> Self {
        RemoteJob { name, pool, log, snapshot: None, work }
    }

    pub fn set_snapshot(&mut self, snapshot: Snapshot) {
        self.snapshot = snapshot;
    }

    /// What the job does, for traces.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Does the work. The future also reads local files and computes checksums, so it needs a thread that may block.
    pub fn run(self, store: Store) -> Pin<Box<dyn Future<Output = RemoteResult>>> {
        let RemoteJob { pool, snapshot, work, .. } = self;
        Box::pin(async move { RemoteResult { pool, completion: work(store, snapshot).await } })
    }
}

impl fmt::Debug for RemoteJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteJob({})", self.name)
    }
}
