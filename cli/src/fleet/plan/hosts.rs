//! The connected and locked hosts of a run.

use super::host_context::{HostContext, RunParams};
use super::interrupt::Interrupt;
use super::progress::{PlanReporter, RunProgress};
use super::{Plan, Record, RunOptions};
use crate::agent::service::KeepClusterId;
use crate::host::{each, split_results};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::time::now_ms;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The hosts that could be opened, in the order of the plan.
pub(crate) struct Hosts<'a> {
    contexts: Vec<Mutex<HostContext<'a>>>,
    concurrency: usize,
}

/// Opens the hosts of a plan for a command that runs steps itself. `work` also gets the failure of each other host.
pub(crate) fn with_hosts<T>(
    reporter: &dyn PlanReporter,
    plan: &Plan,
    options: &RunOptions<'_>,
    record: Option<&Record>,
    work: impl FnOnce(&Hosts<'_>, Vec<Failure>) -> T,
) -> T {
    let progress = reporter.begin_run(&plan.nodes);
    let interrupt = Interrupt::default();
    let (hosts, failures) = Hosts::open(plan, options, record, &*progress, &interrupt);
    work(&hosts, failures)
}

impl<'a> Hosts<'a> {
    pub(super) fn open(
        plan: &'a Plan,
        options: &RunOptions<'_>,
        record: Option<&Record>,
        progress: &'a dyn RunProgress,
        interrupt: &'a Interrupt,
    ) -> (Hosts<'a>, Vec<Failure>) {
        let begin = RunParams {
            reach: options.hosts.connect_options(),
            at_ms: record.map_or_else(now_ms, |record| record.journal.began_ms),
            resumed: options.resumes.is_some(),
            earlier: record.map(|record| record.earlier.as_slice()).unwrap_or_default(),
        };
        let nodes: Vec<_> = plan.nodes.iter().collect();
        let concurrency = options.hosts.concurrency();
        let holder = record.map(|record| &record.holder);
        let (contexts, failures) = split_results(each(&nodes, concurrency, |node| {
            let opened = HostContext::open(&plan.cluster, node, begin, holder, progress, interrupt);
            opened.map(Mutex::new).map_err(|failure| failure.on(&node.host))
        }));
        (Hosts { contexts, concurrency }, failures)
    }

    pub(crate) fn get(&self, index: usize) -> MutexGuard<'_, HostContext<'a>> {
        self.contexts[index].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Borrows all hosts at once.
    pub(crate) fn all(&self) -> Vec<MutexGuard<'_, HostContext<'a>>> {
        (0..self.contexts.len()).map(|index| self.get(index)).collect()
    }

    /// Makes each host that has joined the cluster keep the cluster's ID.
    ///
    /// # Errors
    /// A host cannot write it.
    pub(crate) fn keep_cluster_id(&self, reporter: &dyn Reporter) -> Result<(), Failure> {
        let (_, failures) = split_results(self.each(|host| host.agent.call(&KeepClusterId(host.deployment.clone()))));
        Failure::of_hosts(reporter, failures, self.contexts.len())
    }

    /// Runs `work` on all hosts in parallel.
    pub(crate) fn each<T: Send>(
        &self,
        work: impl Fn(&mut HostContext<'a>) -> Result<T, Failure> + Sync,
    ) -> Vec<Result<T, Failure>> {
        each(&self.contexts, self.concurrency, |host| {
            let mut host = host.lock().unwrap_or_else(PoisonError::into_inner);
            work(&mut host).map_err(|failure| failure.on(&host.node.host))
        })
    }
}
