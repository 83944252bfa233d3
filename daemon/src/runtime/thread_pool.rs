//! A thread pool for blocking work. Threads start on demand and exit after an idle period.
//!
//! Storage work has threads of its own. Other work borrows them from the tokio runtime's blocking pool, where the limit
//! of each kind keeps one that hangs from taking the threads of the others.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, thread};

const LINGER: Duration = Duration::from_secs(5);

type Job = Box<dyn FnOnce() + Send>;

/// A job queue with a bounded number of threads. Clones share the same pool.
#[derive(Clone)]
pub(crate) struct ThreadPool {
    shared: Arc<Shared>,
}

struct Shared {
    /// The name of the threads, or `None` if they are borrowed.
    name: Option<String>,
    threads_max: AtomicUsize,
    state: Mutex<State>,
    work: Condvar,
    idle: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    threads: usize,
    waiting: usize,
    running: usize,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ThreadPool {
    /// Creates a pool with no threads yet. `name` is the thread name shown by `top -H`.
    pub(crate) fn new(name: &str, threads_max: usize) -> ThreadPool {
        ThreadPool::with_name(Some(name.to_owned()), threads_max)
    }

    /// Creates a pool that borrows the tokio runtime's blocking threads. The first job starts the runtime.
    pub(crate) fn on_runtime(threads_max: usize) -> ThreadPool {
        ThreadPool::with_name(None, threads_max)
    }

    fn with_name(name: Option<String>, threads_max: usize) -> ThreadPool {
        let shared = Shared {
            name,
            threads_max: AtomicUsize::new(threads_max.max(1)),
            state: Mutex::default(),
            work: Condvar::new(),
            idle: Condvar::new(),
        };
        ThreadPool { shared: Arc::new(shared) }
    }

    /// Changes the thread limit. Existing threads exit only when they become idle.
    pub(crate) fn set_thread_limit(&self, threads_max: usize) {
        self.shared.threads_max.store(threads_max.max(1), Ordering::Relaxed);
    }

    /// Runs `job` on a pool thread, or on the calling thread if the pool has none and cannot spawn one.
    pub(crate) fn run(&self, job: impl FnOnce() + Send + 'static) {
        let mut state = self.shared.lock();
        state.jobs.push_back(Box::new(job));
        if state.waiting >= state.jobs.len() || state.threads >= self.shared.threads_max.load(Ordering::Relaxed) {
            drop(state);
            self.shared.work.notify_one();
            return;
        }
        state.threads += 1;
        drop(state);
        let shared = Arc::clone(&self.shared);
        let started = match &self.shared.name {
            Some(name) => thread::Builder::new().name(name.clone()).spawn(move || work(&shared)).map(drop),
            None => spawn_blocking(move || work(&shared)),
        };
        if started.is_err() {
            let mut state = self.shared.lock();
            state.threads -= 1;
            if state.threads == 0 {
                while let Some(job) = state.jobs.pop_front() {
                    drop(state);
                    job();
                    state = self.shared.lock();
                }
            }
        }
    }

    /// Waits until nothing is queued or running.
    pub(crate) fn drain(&self) {
        let mut state = self.shared.lock();
        while !state.jobs.is_empty() || state.running > 0 {
            state = self.shared.idle.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

/// Runs `job` on the tokio runtime's blocking pool. The process does not wait for it when it exits.
///
/// # Errors
/// The runtime or a thread cannot be started. The job then never runs.
pub(crate) fn spawn_blocking(job: impl FnOnce() + Send + 'static) -> io::Result<()> {
    fn take<T>(slot: &Mutex<Option<T>>) -> Option<T> {
        slot.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    let slot = Arc::new(Mutex::new(Some(job)));
    let queued = Arc::clone(&slot);
    let run = move || {
        if let Some(job) = take(&queued) {
            job();
        }
    };
    let spawn = || kq_connect::tasks::runtime().map(|runtime| drop(runtime.spawn_blocking(run)));
    // If the system refuses a thread, tokio panics and leaves the task in its queue.
    catch_unwind(AssertUnwindSafe(spawn)).unwrap_or_else(|_| match take(&slot) {
        Some(_) => Err(io::Error::other("the limit on threads or memory is reached")),
        None => Ok(()),
    })
}

fn work(shared: &Shared) {
    let mut state = shared.lock();
    loop {
        if let Some(job) = state.jobs.pop_front() {
            state.running += 1;
            drop(state);
            // Catch panics so that the thread and job counts stay correct.
            let _ = catch_unwind(AssertUnwindSafe(job));
            state = shared.lock();
            state.running -= 1;
            if state.running == 0 && state.jobs.is_empty() {
                shared.idle.notify_all();
            }
            continue;
        }
        // The runtime keeps its idle threads itself.
        if shared.name.is_none() {
            state.threads -= 1;
            return;
        }
        state.waiting += 1;
        let (back, waited) = shared.work.wait_timeout(state, LINGER).unwrap_or_else(PoisonError::into_inner);
        state = back;
        state.waiting -= 1;
        if waited.timed_out() && state.jobs.is_empty() {
            state.threads -= 1;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ThreadPool;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[test]
    fn every_job_runs_even_after_one_panicked() {
        let helpers = ThreadPool::new("test", 3);
        let count = Arc::new(AtomicUsize::new(0));
        for i in 0..50 {
            let count = Arc::clone(&count);
            helpers.run(move || {
                assert!(i != 7, "a job that fails (expected in this test)");
                count.fetch_add(1, Ordering::SeqCst);
            });
        }
        helpers.drain();
        assert_eq!(count.load(Ordering::SeqCst), 49);
    }

    #[test]
    fn one_borrowed_thread_keeps_the_order_and_delays_no_other_pool() {
        let pool = ThreadPool::on_runtime(1);
        let other = ThreadPool::on_runtime(1);
        for _ in 0..3 {
            let (opener, gate) = std::sync::mpsc::channel::<()>();
            let (sender, results) = std::sync::mpsc::channel::<u32>();
            pool.run(move || gate.recv().expect("a job that fails (expected in this test)"));
            for i in 0..20 {
                let sender = sender.clone();
                pool.run(move || sender.send(i).unwrap());
            }
            assert!(results.try_recv().is_err());
            other.run(move || drop(opener));
            pool.drain();
            assert!(results.try_iter().eq(0..20));
        }
    }
}
