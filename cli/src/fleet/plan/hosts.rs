//! The connected and locked hosts of a run.

use super::host_context::{HostContext, RunParams};
use super::interrupt::Interrupt;
use super::progress::{PlanReporter, RunProgress};
use super::{Plan, Record, RunOptions};
use crate::agent::lock::{Holder, LOCKED};
use crate::agent::service::KeepClusterId;
use crate::agent::uninstall::Uninstall;
use crate::host::{Agent, each, split_results};
use crate::known_cluster::KnownCluster;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::time::now_ms;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
    /// Connects to the hosts, and locks them if there is a `record`. If another run holds a lock, no host is opened, and that
    /// is the only failure.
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
        let (mut contexts, mut failures) = split_results(each(&nodes, concurrency, |node| {
            HostContext::open(&plan.cluster, node, begin, progress, interrupt).map_err(|failure| failure.on(&node.host))
        }));
        if let Some(record) = record {
            match lock_in_order(&mut contexts, &record.holder, concurrency) {
                Ok(failed) => failures.extend(failed),
                Err(locked) => return (Hosts { contexts: Vec::new(), concurrency }, vec![locked]),
            }
        }
        (Hosts { contexts: contexts.into_iter().map(Mutex::new).collect(), concurrency }, failures)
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

    /// Removes the agent from the hosts of these nodes, unless another cluster uses it. A failure is only a warning.
    pub(super) fn uninstall_agents(&self, reporter: &dyn Reporter, ids: &[i32]) {
        if ids.is_empty() {
            return;
        }
        let request = Uninstall { deploy_dirs: KnownCluster::deploy_dirs() };
        let results = self.each(|host| if ids.contains(&host.node.id) { host.agent.call(&request) } else { Ok(()) });
        for failure in results.into_iter().filter_map(Result::err) {
            reporter.warn(&failure.message_with_host());
        }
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

/// Takes the locks one at a time, in the order of the node IDs. Two runs thus meet at their first common host, where the
/// loser holds no lock that the winner needs. Removes the hosts that fail for another reason, and returns their failures.
///
/// # Errors
/// Another run holds a lock.
fn lock_in_order(
    contexts: &mut Vec<HostContext<'_>>,
    holder: &Holder,
    concurrency: usize,
) -> Result<Vec<Failure>, Failure> {
    // The agents start in parallel, so that each lock costs only one round trip.
    let hosts: Vec<_> = contexts.iter().map(|context| Arc::clone(context.agent.host())).collect();
    let mut agents: Vec<_> = each(&hosts, concurrency, Agent::start).into_iter().map(Some).collect();
    let mut order: Vec<usize> = (0..contexts.len()).collect();
    order.shared_sort_by_key(|at| contexts[*at].node.id);

    let mut failures = Vec::new();
    let mut failed_ids = Vec::new();
    for at in order {
        let context = &mut contexts[at];
        let agent = agents[at].take().expect("each host is visited once");
        match agent.and_then(|agent| context.take_lock(agent, holder)) {
            Ok(()) => {}
            Err(failure) if failure.code == LOCKED => return Err(failure),
            Err(failure) => {
                failures.push(failure.on(&context.node.host));
                failed_ids.push(context.node.id);
            }
        }
    }
    contexts.retain(|context| !failed_ids.contains(&context.node.id));
    Ok(failures)
}
