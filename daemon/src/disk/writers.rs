//! `Writers`: the threads that write to the logs of one directory. They start on demand and exit when idle.
//!
//! Waking a thread costs more than a small write, so one writer works through the queue alone for as long as it can.
//! An idle one stands by meanwhile and looks at the queue regularly, in case that write is blocked. Without a
//! standby, nothing is left behind a write: the next job gets a thread, and the earlier results are posted.

use super::handle::lock;
use crate::runtime::mailbox::Sender;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The longest that a job or a result waits behind another write, unless every thread is busy. Each look costs as much
/// as a small write.
const STANDBY_PERIOD: Duration = Duration::from_millis(5);
const LINGER: Duration = Duration::from_secs(5);
/// The amount of work that is worth another wake-up.
const PARALLEL_BYTES_MIN: usize = 256 << 10;

pub(super) trait Write: Send + 'static {
    type Result: Send + 'static;

    fn bytes(&self) -> usize;
    fn run(self) -> Self::Result;
}

pub(super) struct Writers<W: Write>(Arc<Shared<W>>);

struct Shared<W: Write> {
    name: String,
    threads_max: usize,
    mailbox: Sender<W::Result>,
    state: Mutex<State<W>>,
    work: Condvar,
    drained: Condvar,
}

struct State<W: Write> {
    jobs: VecDeque<W>,
    queued_bytes: usize,
    /// Results that wait for those of the next small writes, so that the event loop is woken once for all.
    results: Vec<W::Result>,
    threads: usize,
    waiting: usize,
    running: usize,
    /// Counts the jobs that were started.
    started: u64,
    /// A thread is on its way to the queue.
    is_waking: bool,
    has_standby: bool,
    is_draining: bool,
    has_panicked: bool,
}

impl<W: Write> Writers<W> {
    pub(crate) fn new(name: String, threads_max: usize, mailbox: Sender<W::Result>) -> Self {
        let state = Mutex::new(State {
            jobs: VecDeque::new(),
            queued_bytes: 0,
            results: Vec::new(),
            threads: 0,
            waiting: 0,
            running: 0,
            started: 0,
            is_waking: false,
            has_standby: false,
            is_draining: false,
            has_panicked: false,
        });
        let threads_max = threads_max.max(1);
        let work = Condvar::new();
        let drained = Condvar::new();
        Writers(Arc::new(Shared { name, threads_max, mailbox, state, work, drained }))
    }

    /// Takes all of `jobs`, and wakes at most one thread.
    pub(crate) fn run_all(&self, jobs: &mut Vec<W>) {
        if jobs.is_empty() {
            return;
        }
        let bytes: usize = jobs.iter().map(Write::bytes).sum();
        let mut state = lock(&self.0.state);
        state.queued_bytes += bytes;
        state.jobs.extend(jobs.drain(..));
        if state.running == 0 || !state.has_standby {
            self.0.wake(state);
        }
    }

    /// Waits until nothing is queued or running.
    ///
    /// # Errors
    /// If a write has panicked.
    pub(crate) fn finish(self) -> Result<(), String> {
        let mut state = lock(&self.0.state);
        state.is_draining = true;
        while !state.jobs.is_empty() || state.running > 0 {
            state = self.0.drained.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        if state.has_panicked { Err("a writer thread panicked".to_owned()) } else { Ok(()) }
    }
}

impl<W: Write> Shared<W> {
    /// Sends a thread to the queue, unless one is on its way or all are busy.
    fn wake(self: &Arc<Self>, mut state: MutexGuard<'_, State<W>>) {
        if state.is_waking || (state.waiting == 0 && state.threads == self.threads_max) {
            return;
        }
        state.is_waking = true;
        if state.waiting > 0 {
            drop(state);
            return self.work.notify_one();
        }
        state.threads += 1;
        drop(state);
        let shared = Arc::clone(self);
        if std::thread::Builder::new().name(self.name.clone()).spawn(move || shared.serve()).is_err() {
            self.spawn_failed();
        }
    }

    /// Without any thread, the caller has to do the writes.
    #[cold]
    fn spawn_failed(&self) {
        let mut state = lock(&self.state);
        state.threads -= 1;
        state.is_waking = false;
        if state.threads == 0 {
            let jobs = std::mem::take(&mut state.jobs);
            state.queued_bytes = 0;
            drop(state);
            jobs.into_iter().for_each(|job| self.mailbox.post(job.run()));
        }
    }

    fn serve(self: &Arc<Self>) {
        let mut results = Vec::new();
        let mut state = lock(&self.state);
        state.is_waking = false;
        let mut seen = state.started;
        let mut is_expired = false;
        loop {
            if let Some(job) = state.jobs.pop_front() {
                let bytes = job.bytes();
                let is_exposed = !state.has_standby;
                let needs_help = !state.jobs.is_empty() && (is_exposed || state.queued_bytes >= PARALLEL_BYTES_MIN);
                if is_exposed || bytes >= PARALLEL_BYTES_MIN {
                    results.append(&mut state.results);
                }
                state.queued_bytes -= bytes;
                state.running += 1;
                state.started += 1;
                if needs_help {
                    self.wake(state);
                } else {
                    drop(state);
                }
                self.post(&mut results);
                let result = catch_unwind(AssertUnwindSafe(|| job.run())).ok();
                state = lock(&self.state);
                state.running -= 1;
                state.has_panicked |= result.is_none();
                state.results.extend(result);
                is_expired = false;
            } else if !state.results.is_empty() {
                results.append(&mut state.results);
                drop(state);
                self.post(&mut results);
                state = lock(&self.state);
            } else {
                if state.is_draining {
                    self.drained.notify_all();
                }
                let is_in_use = state.running > 0 || state.started != seen;
                let is_standby = is_in_use && state.threads > 1 && !state.has_standby;
                if is_expired && !is_standby {
                    state.threads -= 1;
                    return;
                }
                seen = state.started;
                state.has_standby |= is_standby;
                state.waiting += 1;
                let period = if is_standby { STANDBY_PERIOD } else { LINGER };
                let (back, waited) = self.work.wait_timeout(state, period).unwrap_or_else(PoisonError::into_inner);
                state = back;
                state.waiting -= 1;
                state.has_standby &= !is_standby;
                state.is_waking = false;
                is_expired = waited.timed_out() && !is_standby;
            }
        }
    }

    fn post(&self, results: &mut Vec<W::Result>) {
        if !results.is_empty() {
            self.mailbox.post_all(results.drain(..));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::mailbox::Mailbox;
    use crate::runtime::poller::Poller;
    use std::sync::mpsc::{Receiver, channel};

    /// A write with a number, which blocks until the sender of its gate is dropped.
    struct Gated(u32, Option<Receiver<()>>);

    impl Write for Gated {
        type Result = u32;

        fn bytes(&self) -> usize {
            100
        }

        fn run(self) -> u32 {
            let _ = self.1.map(|gate| gate.recv());
            self.0
        }
    }

    /// Waits for `count` results, and sorts them.
    fn receive(mailbox: &Mailbox<u32>, count: usize) -> Vec<u32> {
        let mut all = Vec::new();
        let mut more = Vec::new();
        let mut poller = Poller::new().unwrap();
        mailbox.register(&poller.epoll(), 0).unwrap();
        while all.len() < count {
            assert!(!mailbox.may_sleep() || poller.wait(Some(30_000)).unwrap().count() == 1, "got {all:?}");
            mailbox.take(&mut more);
            all.append(&mut more);
        }
        all.sort_unstable();
        all
    }

    #[test]
    fn no_job_or_result_waits_behind_a_blocked_write() {
        let mailbox = Mailbox::new().unwrap();
        let writers = Writers::new("test".to_owned(), 2, mailbox.sender(|number: u32| number));
        for _ in 0..50 {
            let (opener, gate) = channel();
            writers.run_all(&mut vec![Gated(0, None), Gated(1, Some(gate)), Gated(2, None)]);
            assert_eq!(receive(&mailbox, 2), [0, 2]);
            writers.run_all(&mut vec![Gated(3, None)]);
            assert_eq!(receive(&mailbox, 1), [3]);
            drop(opener);
            assert_eq!(receive(&mailbox, 1), [1]);
        }
    }

    #[test]
    fn finish_waits_for_every_write() {
        for threads in [1, 4] {
            let mailbox = Mailbox::new().unwrap();
            let writers = Writers::new("test".to_owned(), threads, mailbox.sender(|number: u32| number));
            (0..1000).for_each(|n| writers.run_all(&mut vec![Gated(n, None)]));
            let shared = Arc::clone(&writers.0);
            writers.finish().unwrap();
            assert_eq!(lock(&shared.state).started, 1000);
            assert!(receive(&mailbox, 1000).into_iter().eq(0..1000));
        }
    }
}
