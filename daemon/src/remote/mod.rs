//! The object store of tiered storage and backups, and the threads that run the core's jobs against it.

mod cache;
mod check;
mod client;
mod cloud;
mod credentials;
mod directory;
#[cfg(test)]
mod tests;
mod transport;

pub(crate) use transport::WithSentRequests;

use crate::runtime::mailbox::Sender;
use crate::runtime::thread_pool::{ThreadPool, spawn_blocking};
use check::CheckError;
use client::Client;
use cloud::CloudStore;
use directory::DirectoryStore;
use kq_config::{BrokerSettings, StoreKind, StoreSettings};
use kq_remote::Store;
use kq_step::{RemoteJob, RemoteResult};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::mpsc;
use std::time::Duration;
use tokio::runtime::Runtime;

/// How long a store that does not respond delays the start.
const START_WAIT: Duration = Duration::from_secs(5);
const CHECK_WAIT: Duration = Duration::from_secs(20);
/// The most jobs at once, whatever the core's limits: half of the runtime's blocking threads. A job waits for hostname
/// lookups and cache writes, which need such threads too.
const JOBS_MAX: usize = 256;

/// A job's result, or the reason why the broker must exit.
type JobOutcome = Result<Box<RemoteResult>, String>;

/// Checks that this machine can write, read, list and delete objects in the configured store, and that the store
/// enforces conditional writes. It blocks for at most 20 s.
///
/// # Errors
/// Returns a one-line message without credentials.
pub fn check_store(settings: &BrokerSettings) -> Result<(), String> {
    let remote = settings.remote.as_ref().ok_or("no store is configured (hint: set remote.log.storage.url)")?;
    Backend::open(&remote.store)?.check(CHECK_WAIT).map_err(|error| error.describe(&remote.store.url()))
}

/// Checks the store's options and credential files, without a request.
pub(crate) fn check_settings(settings: &BrokerSettings) -> Result<(), String> {
    settings.remote.as_ref().map_or(Ok(()), |remote| Backend::open(&remote.store).map(drop))
}

/// Runs each remote job on the runtime's blocking pool, because a job reads local files and computes checksums.
pub(crate) struct RemoteWorkers {
    backend: Backend,
    threads: ThreadPool,
    mailbox: Sender<JobOutcome>,
}

impl RemoteWorkers {
    /// Opens and checks the store, if there is one. An outage does not prevent the start.
    ///
    /// # Errors
    /// The store's settings are wrong, or it cannot fence a deposed leader.
    pub(crate) fn start(
        settings: &BrokerSettings,
        mailbox: Sender<JobOutcome>,
    ) -> Result<Option<RemoteWorkers>, String> {
        let Some(remote) = &settings.remote else { return Ok(None) };
        let backend = Backend::open(&remote.store)?;
        let url = remote.store.url();
        match backend.check(START_WAIT) {
            Ok(()) => tracing::info!("the remote store is {url}"),
            Err(error @ CheckError::CannotFence(_)) => return Err(error.describe(&url)),
            Err(error) => tracing::warn!("{}; uploads begin once the check passes", error.describe(&url)),
        }
        Ok(Some(RemoteWorkers { backend, threads: ThreadPool::on_runtime(JOBS_MAX), mailbox }))
    }

    pub(crate) fn run(&self, job: RemoteJob) {
        let backend = self.backend.clone();
        let mailbox = self.mailbox.clone();
        self.threads.run(move || {
            let name = job.name();
            let result = catch_unwind(AssertUnwindSafe(|| backend.runtime.block_on(job.run(backend.store()))));
            mailbox.post(result.map(Box::new).map_err(|_| format!("the remote job \"{name}\" panicked")));
        });
    }
}

/// A store that can be sent to other threads.
#[derive(Clone)]
struct Backend {
    runtime: &'static Runtime,
    store: AnyStore,
}

#[derive(Clone)]
enum AnyStore {
    Cloud(CloudStore),
    Directory(DirectoryStore),
}

impl Backend {
    fn open(settings: &StoreSettings) -> Result<Backend, String> {
        let runtime =
            kq_connect::tasks::runtime().map_err(|e| format!("cannot start the threads for the remote store: {e}"))?;
        let store = match settings.kind {
            StoreKind::Directory => AnyStore::Directory(DirectoryStore::new(settings)),
            _ => AnyStore::Cloud(CloudStore::new(Client::new(settings)?, settings)),
        };
        Ok(Backend { runtime, store })
    }

    fn store(&self) -> Store {
        match &self.store {
            AnyStore::Cloud(store) => Rc::new(store.clone()),
            AnyStore::Directory(store) => Rc::new(store.clone()),
        }
    }

    /// Checks the store on another thread, which may continue after `wait`: a hung file system cannot be interrupted.
    fn check(&self, wait: Duration) -> Result<(), CheckError> {
        let backend = self.clone();
        let (sender, receiver) = mpsc::channel();
        let check = move || {
            let _ = sender.send(match &backend.store {
                AnyStore::Cloud(store) => backend.runtime.block_on(store.check_once()),
                AnyStore::Directory(store) => backend.runtime.block_on(check::run(store)),
            });
        };
        spawn_blocking(check).map_err(|e| CheckError::Unavailable(format!("cannot start a thread: {e}")))?;
        let timed_out = |_| Err(CheckError::Unavailable(format!("no response within {} s", wait.as_secs())));
        receiver.recv_timeout(wait).unwrap_or_else(timed_out)
    }
}
