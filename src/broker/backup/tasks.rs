//! Runs async functions inside the broker's step, so that a sequence of jobs, decisions and pauses reads in order.
//!
//! A task owns no part of the broker. It asks for work through its [`Io`], and is polled again when that has a result.
//! Tasks are polled in the order of their creation, so the node stays deterministic.

use super::Parts;
use crate::broker::{Callback, Cx, Pool, respond};
use crate::error::ErrorCode;
use crate::meta::record::Record;
use crate::meta::{Controller, Refusal, Reply};
use crate::remote::Store;
use crate::types::Millis;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

type Call = Box<dyn FnOnce(&mut Cx<'_, '_>, &mut Parts<'_>) + Send>;

#[derive(Default)]
struct Queues {
    calls: VecDeque<Call>,
    woken: BTreeSet<u64>,
    timers: BTreeMap<Millis, Vec<Resolver<()>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Default)]
pub(super) struct Tasks {
    running: BTreeMap<u64, Pin<Box<dyn Future<Output = ()> + Send>>>,
    last_id: u64,
    queues: Arc<Mutex<Queues>>,
}

impl Tasks {
    pub fn count(&self) -> usize {
        self.running.len()
    }

    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&mut self, task: impl FnOnce(Io) -> F) {
        self.last_id += 1;
        self.running.insert(self.last_id, Box::pin(task(Io { task: self.last_id, queues: self.queues.clone() })));
        lock(&self.queues).woken.insert(self.last_id);
    }

    pub fn deadline(&self, now: Millis) -> Option<Millis> {
        if self.running.is_empty() {
            return None;
        }
        let queues = lock(&self.queues);
        if queues.woken.is_empty() { queues.timers.keys().next().copied() } else { Some(now) }
    }

    /// Runs the tasks until all of them wait.
    pub fn run(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) {
        while let Some(due) =
            self.take(|queues| Some(queues.timers.first_entry().filter(|first| *first.key() <= cx.now)?.remove()))
        {
            due.into_iter().for_each(|timer| timer.resolve(()));
        }
        while let Some(id) = self.take(|queues| queues.woken.pop_first()) {
            let Some(task) = self.running.get_mut(&id) else { continue };
            if task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
                self.running.remove(&id);
            }
            while let Some(call) = self.take(|queues| queues.calls.pop_front()) {
                call(cx, parts);
            }
        }
    }

    /// Releases the lock before the caller uses the result.
    fn take<T>(&self, take: impl FnOnce(&mut Queues) -> Option<T>) -> Option<T> {
        take(&mut lock(&self.queues))
    }
}

impl Drop for Tasks {
    /// Timers refer back to the queues.
    fn drop(&mut self) {
        lock(&self.queues).timers.clear();
    }
}

impl fmt::Debug for Tasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tasks({} running)", self.running.len())
    }
}

/// Delivers one result to a task.
pub(super) struct Resolver<T> {
    io: Io,
    result: Arc<Mutex<Option<T>>>,
}

impl<T: Send + 'static> Resolver<T> {
    fn resolve(self, result: T) {
        *lock(&self.result) = Some(result);
        lock(&self.io.queues).woken.insert(self.io.task);
    }

    pub fn callback(self) -> Callback<T> {
        respond(move |_, result, _| self.resolve(result))
    }
}

/// Ends a task's pause early.
#[derive(Default)]
pub(super) struct Wakeup {
    is_set: bool,
    sleeper: Option<Resolver<()>>,
}

impl Wakeup {
    pub fn wake(&mut self) {
        self.is_set = true;
        self.sleeper.take().into_iter().for_each(|sleeper| sleeper.resolve(()));
    }
}

impl fmt::Debug for Wakeup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Wakeup({})", self.is_set)
    }
}

/// A task's access to the broker.
#[derive(Clone)]
pub(crate) struct Io {
    task: u64,
    queues: Arc<Mutex<Queues>>,
}

impl Io {
    /// Starts an operation, and waits for its result.
    pub(super) fn call<T: Send + 'static>(
        &self,
        start: impl FnOnce(&mut Cx<'_, '_>, &mut Parts<'_>, Resolver<T>) + Send + 'static,
    ) -> Pending<T> {
        let result = Arc::new(Mutex::new(None));
        let resolver = Resolver { io: self.clone(), result: result.clone() };
        let call: Call = Box::new(move |cx, parts| start(cx, parts, resolver));
        lock(&self.queues).calls.push_back(call);
        Pending(result)
    }

    /// Runs `work` on the broker's components.
    pub(super) fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Cx<'_, '_>, &mut Parts<'_>) -> T + Send + 'static,
    ) -> Pending<T> {
        self.call(move |cx, parts, resolver| resolver.resolve(work(cx, parts)))
    }

    pub(super) fn sleep(&self, ms: Millis) -> Pending<()> {
        self.call(move |cx, _, resolver| {
            let queues = resolver.io.queues.clone();
            lock(&queues).timers.entry(cx.now.saturating_add(ms)).or_default().push(resolver);
        })
    }

    /// Sleeps until a [`Wakeup`] is set, for at most `ms`. Returns whether it was.
    pub(super) async fn sleep_until(&self, ms: Millis, wakeup: fn(&mut super::Progress) -> &mut Wakeup) -> bool {
        self.call(move |cx, parts, resolver: Resolver<()>| {
            let wakeup = wakeup(parts.progress);
            if wakeup.is_set {
                return resolver.resolve(());
            }
            let timer = Resolver { io: resolver.io.clone(), result: resolver.result.clone() };
            lock(&resolver.io.queues).timers.entry(cx.now.saturating_add(ms)).or_default().push(timer);
            wakeup.sleeper = Some(resolver);
        })
        .await;
        self.with(move |_, parts| std::mem::take(wakeup(parts.progress)).is_set).await
    }

    /// Has the local controller commit `records`, if there are any.
    pub(crate) async fn commit(&self, records: Vec<Record>) -> Result<(), Refusal> {
        if records.is_empty() { Ok(()) } else { self.decide(|_| Ok((records, Reply::Done))).await.map(drop) }
    }

    /// Runs a job on the remote store, off the event loop.
    pub(super) fn job<T: Send + 'static, F: Future<Output = T> + 'static>(
        &self,
        pool: Pool,
        name: &'static str,
        job: impl FnOnce(Store) -> F + Send + 'static,
    ) -> Pending<T> {
        self.call(move |cx, _, resolver| cx.run_remote(pool, name, job, resolver.callback()))
    }

    /// Has the local controller decide, and waits until the records are committed.
    pub(super) async fn decide(
        &self,
        decide: impl FnOnce(&mut Controller) -> Result<(Vec<Record>, Reply), Refusal> + Send + 'static,
    ) -> Result<Reply, Refusal> {
        let reply: Pending<Option<Reply>> =
            self.call(move |cx, parts, resolver| parts.metadata.submit_decision(cx, decide, resolver.callback()));
        match reply.await {
            Some(Reply::Refused(refusal)) => Err(refusal),
            Some(reply) => Ok(reply),
            None => Err(Refusal::new(ErrorCode::NotController, "The controller is not available.")),
        }
    }
}

/// The result of a call on an [`Io`].
#[must_use]
pub(super) struct Pending<T>(Arc<Mutex<Option<T>>>);

impl<T> Future for Pending<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<T> {
        lock(&self.0).take().map_or(Poll::Pending, Poll::Ready)
    }
}

/// Runs up to `limit` of the futures at a time, and returns their results in order.
pub(super) async fn join_all<F: Future>(futures: Vec<F>, limit: usize) -> Vec<F::Output> {
    let mut waiting = futures.into_iter().enumerate();
    let mut running: Vec<(usize, Pin<Box<F>>)> = Vec::new();
    let mut results = BTreeMap::new();
    poll_fn(|context| {
        loop {
            let free = limit - running.len();
            running.extend(waiting.by_ref().take(free).map(|(index, future)| (index, Box::pin(future))));
            let before = running.len();
            running.retain_mut(|(index, future)| match future.as_mut().poll(context) {
                Poll::Ready(result) => {
                    results.insert(*index, result);
                    false
                }
                Poll::Pending => true,
            });
            match running.len() {
                _ if before == 0 => return Poll::Ready(()),
                left if left == before => return Poll::Pending,
                _ => {}
            }
        }
    })
    .await;
    results.into_values().collect()
}
