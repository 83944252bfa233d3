//! Queues the work on the remote store, and starts it within the limits.

use crate::broker::context::{Cx, Event};
use crate::broker::purgatory::{Callback, Completion};
use kq_base::types::LogId;
use kq_remote::Store;
use kq_step::{Effect, Pool, RemoteJob, RemoteResult, Snapshot};
use std::any::Any;
use std::collections::VecDeque;

/// The jobs that wait and the number that run, by pool.
#[derive(Debug, Default)]
pub(super) struct JobQueue {
    pools: [(VecDeque<RemoteJob>, usize); 4],
}

impl Cx<'_, '_> {
    /// Runs `work` on the remote store, which the node must have. `operation` continues with its result.
    pub(crate) fn run_remote<T: Send + 'static, F: Future<Output = T> + 'static>(
        &mut self,
        pool: Pool,
        name: &'static str,
        work: impl FnOnce(Store) -> F + Send + 'static,
        operation: Callback<T>,
    ) {
        self.run_remote_on(pool, name, None, move |store, _| work(store), operation);
    }

    /// Like [`Cx::run_remote`], with a snapshot of a log as of the job's start.
    pub(super) fn run_remote_on<T: Send + 'static, F: Future<Output = T> + 'static>(
        &mut self,
        pool: Pool,
        name: &'static str,
        log: Option<(LogId, u32)>,
        work: impl FnOnce(Store, Snapshot) -> F + Send + 'static,
        operation: Callback<T>,
    ) {
        let finish = |result| -> Box<dyn Any + Send> { Box::new(Completion::new(operation, result)) };
        let job = RemoteJob::new(
            name,
            pool,
            log,
            Box::new(move |store, snapshot| Box::pin(async move { finish(work(store, snapshot).await) })),
        );
        self.emit(Event::RemoteJob(Box::new(job)));
    }
}

impl JobQueue {
    pub(crate) fn push(&mut self, job: RemoteJob) {
        self.pools[job.pool as usize].0.push_back(job);
    }

    /// Starts the jobs that each pool's limit allows.
    pub(crate) fn start(&mut self, limits: [usize; 4], out: &mut Vec<Effect<'_>>) {
        for ((waiting, running), limit) in self.pools.iter_mut().zip(limits) {
            while let Some(job) = waiting.pop_front_if(|_| *running < limit) {
                *running += 1;
                out.push(Effect::Remote(Box::new(job)));
            }
        }
    }

    pub(crate) fn finish(&mut self, result: RemoteResult) -> Completion {
        self.pools[result.pool as usize].1 -= 1;
        *result.completion.downcast().expect("every job ends with a completion")
    }
}
