//! The one tokio runtime for network work off the record path. It starts on first use, so a process without such work
//! has no thread for it.

use std::io;
use std::sync::{Mutex, OnceLock, PoisonError};
use tokio::runtime::{Builder, Runtime};

/// The tasks mostly wait, and hand work that blocks or computes to the runtime's blocking pool.
const WORKERS_MAX: usize = 4;
/// Each remote job may occupy a blocking thread. They start on demand, and exit when idle.
const BLOCKING_THREADS_MAX: usize = 512;
/// Parsers recurse for each level of a schema. Only the pages that are used take memory.
const STACK_BYTES: usize = 16 << 20;

static RUNTIME: OnceLock<Runtime> = OnceLock::new();

/// The runtime, which is started by the first call.
pub fn runtime() -> io::Result<&'static Runtime> {
    static STARTING: Mutex<()> = Mutex::new(());
    let _starting = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(runtime) = RUNTIME.get() {
        return Ok(runtime);
    }
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let workers = (cores / 2).clamp(1, WORKERS_MAX);
    let runtime = Builder::new_multi_thread()
        .worker_threads(workers)
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .thread_name("kqd-services")
        .thread_stack_size(STACK_BYTES)
        .enable_all()
        .build()?;
    Ok(RUNTIME.get_or_init(|| runtime))
}

/// Runs work that blocks or computes on the blocking pool. It runs to its end even if the calling task is cancelled.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    // The runtime never shuts down, so the only error is a panic.
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

/// Runs a task, and blocks until it ends. Unlike `block_on`, this does not panic on a thread of another runtime.
pub(crate) fn wait_for<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> io::Result<T> {
    let (sender, receiver) = std::sync::mpsc::channel();
    runtime()?.spawn(async move {
        let output = task.await;
        let _ = sender.send(output);
    });
    receiver.recv().map_err(|_| io::Error::other("the task has panicked"))
}
