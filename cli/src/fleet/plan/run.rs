//! Executes a plan. Each step runs on its hosts in parallel, and the next starts when all have finished. The run stops
//! after the first step that fails on any host, or after the current step if it is interrupted.

use super::host_context::HostContext;
use super::interrupt::Interrupt;
use super::journal::{Entry, Outcome, StepResult};
use super::progress::{PlanReporter, RunProgress};
use super::record::{Intent, Record};
use super::{Hosts, Plan, Planned, TopologyChange};
use crate::agent::lock::LOCKED;
use crate::agent::spare::NOT_SPARE;
use crate::config_change::losses;
use crate::host::open_files::batch_max;
use crate::host::{each, split_results};
use crate::peers::check_before_start;
use crate::revision::{Edits, Publisher};
use crate::survey::{check_start, record_new_cluster};
use crate::topology::{HostArgs, Role};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::loss::Consent;
use kq_cli_base::report::Silent;
use kq_cli_base::safety::UNCHECKED;
use std::time::Instant;

/// Options for executing a plan.
pub struct RunOptions<'a> {
    /// Connection and concurrency flags.
    pub hosts: &'a HostArgs,
    /// Report what would happen without changing anything.
    pub dry_run: bool,
    /// The id of the run to resume.
    pub resumes: Option<&'a str>,
    /// The losses that the run may cause without asking.
    pub consent: Consent,
}

/// A run that has ended, successfully or not.
pub struct Finished {
    pub outcomes: Vec<Outcome>,
    /// The failure of the first step that failed, with its host, cause and hint, or the interruption.
    pub result: Result<(), Failure>,
}

/// Reports the plan and executes it.
///
/// # Errors
/// The run cannot begin. A plan that starts kqd is refused if that could form a new cluster where one existed.
pub fn run(reporter: &dyn PlanReporter, plan: &Plan, order: &RunOptions<'_>) -> Result<Finished, Failure> {
    if plan.steps.iter().any(|planned| planned.step.topology_change().is_some()) {
        plan.cluster.require_secrets()?;
    }
    let starting = plan.guarded_starts();
    let is_new = !starting.is_empty() && check_start(reporter, &plan.cluster, &starting, order.hosts, order.dry_run)?;
    let record = if order.dry_run { None } else { Some(open(plan, order)?) };
    let mut outcomes = Vec::new();
    let progress = reporter.begin_run(&plan.nodes);
    let interrupt = &Interrupt::default();
    let run = Run { reporter, plan, order, record: record.as_ref(), progress: &*progress, interrupt, is_new };
    let result = run.perform_until_interrupted(&mut outcomes);
    let result = match record {
        Some(record) => record.end(result),
        None => result,
    };
    Ok(Finished { outcomes, result })
}

fn open(plan: &Plan, order: &RunOptions<'_>) -> Result<Record, Failure> {
    let steps = plan.outline();
    let intent = Intent { cluster: &plan.cluster, title: &plan.title, steps, resume_args: &plan.resume_args };
    Record::open(intent, order.resumes)
}

struct Run<'a> {
    reporter: &'a dyn PlanReporter,
    plan: &'a Plan,
    order: &'a RunOptions<'a>,
    /// `None` in a dry run.
    record: Option<&'a Record>,
    progress: &'a dyn RunProgress,
    interrupt: &'a Interrupt,
    /// The plan forms the cluster.
    is_new: bool,
}

impl Run<'_> {
    fn perform_until_interrupted(&self, outcomes: &mut Vec<Outcome>) -> Result<(), Failure> {
        let Run { record, progress, interrupt, .. } = *self;
        // A dry run changes nothing, so a signal can end it at any time.
        let Some(record) = record else { return self.perform(outcomes) };
        let exit = || {
            progress.step_finished();
            progress.exit(record.write_end(Err(interrupt.failure("interrupted before the current step finished"))));
        };
        interrupt.watch(|| progress.interrupted(), exit, || self.perform(outcomes))
    }

    fn perform(&self, outcomes: &mut Vec<Outcome>) -> Result<(), Failure> {
        let Run { reporter, plan, order, record, progress, interrupt, is_new } = *self;
        progress.plan(&plan.title, &plan.outline(), record.map(|record| record.journal.id.as_str()));
        let connecting = Instant::now();
        let (hosts, mut failures) = Hosts::open(plan, order, record, progress, interrupt);
        if failures.iter().any(|failure| failure.code == LOCKED) {
            // This is the only failure, and no fault of the host. It keeps its own hint.
            return Failure::of_hosts(reporter, failures, 1);
        }
        let (_, unfit) = split_results(hosts.each(|host| {
            let id = host.node.id;
            let mut own = plan.steps.iter().filter(|planned| planned.on.iter().any(|at| plan.nodes[*at].id == id));
            own.try_for_each(|planned| planned.step.check(host))
        }));
        if let Some(refusal) = unfit.iter().find(|failure| [NOT_SPARE, UNCHECKED].contains(&failure.code.as_str())) {
            return Err(Failure { host: None, ..refusal.clone() });
        }
        failures.extend(unfit);
        let out: Vec<_> = failures.iter().filter_map(|failure| failure.host.as_deref().map(str::to_owned)).collect();
        Failure::of_hosts(reporter, failures, plan.nodes.len()).map_err(|mut failure| {
            if order.resumes.is_none() {
                failure.hint.get_or_insert_with(|| {
                    format!("nothing was changed: fix these hosts, or exclude them with -x {}", out.join(","))
                });
            }
            failure
        })?;
        tracing::debug!("connected in {:?}", connecting.elapsed());
        let deploying = plan.deployed_nodes();
        let restarting = plan.restarted_nodes();
        let starting = plan.nodes_with(|step| step.starts_kqd());
        Edits::of(&plan.cluster).check_run(reporter, &hosts, &deploying, &restarting, &starting)?;
        reporter.accept(losses(&plan.cluster, &hosts, &deploying, &restarting, &starting)?, &order.consent)?;
        if plan.checks_peers {
            check_before_start(reporter, &plan.cluster, &hosts, order)?;
        }
        let mut publisher = Publisher::begin(&plan.cluster, &hosts, order)?;
        let performed = self.perform_steps(&hosts, &mut publisher, outcomes);
        match &performed {
            _ if order.dry_run => {}
            Ok(()) => hosts.keep_cluster_id(reporter)?,
            // An agent may still be busy with the request that was interrupted.
            Err(failure) if failure.kind == Kind::Interrupted => {}
            // The run may have formed the cluster, or have upgraded some hosts.
            Err(_) => drop(hosts.keep_cluster_id(&Silent)),
        }
        performed?;
        if is_new && !order.dry_run {
            record_new_cluster(reporter, &plan.cluster, order.hosts);
        }
        publisher.finish(reporter, &hosts, !starting.is_empty())?;
        if !order.dry_run {
            hosts.uninstall_agents(reporter, &plan.nodes_with(|step| step.removes_node()));
        }
        Ok(())
    }

    fn perform_steps(
        &self,
        hosts: &Hosts<'_>,
        publisher: &mut Publisher,
        outcomes: &mut Vec<Outcome>,
    ) -> Result<(), Failure> {
        let Run { reporter, plan, order, record, progress, interrupt, .. } = *self;
        for (number, planned) in (1..).zip(&plan.steps) {
            let title = planned.step.title();
            let stopped = |when: &str| {
                interrupt.failure(&format!("interrupted {when} step {number} of {}: {title}", plan.steps.len()))
            };
            if interrupt.is_requested() {
                return Err(stopped("before"));
            }
            progress.step(&title, planned.on.len());
            let together = planned.step.needs_all_hosts();
            let at_a_time = if together { batch_max().unwrap_or(planned.on.len()) } else { order.hosts.concurrency() };
            let mut on = planned.on.clone();
            if together && at_a_time < on.len() {
                // The first batch must form the quorum.
                on.shared_sort_by_key(|at| !plan.nodes[*at].is(Role::Controller));
            }
            // `None` stands for a host on which the interruption kept the step from starting or finishing.
            let done = each(&on, at_a_time, |at| {
                if interrupt.is_requested() && !together {
                    return None;
                }
                let mut site = hosts.get(*at);
                let (outcome, failure) = run_step(planned, &mut site, order.dry_run);
                if failure.as_ref().is_some_and(|failure| failure.kind == Kind::Interrupted) {
                    site.report(&outcome.detail);
                    return None;
                }
                progress.outcome(&outcome);
                let written = record.map_or(Ok(()), |record| record.journal.write(&Entry::Step(outcome.clone())));
                Some((outcome, failure.or(written.err()).map(|failure| failure.on(&site.node.host))))
            });
            progress.step_finished();
            let has_succeeded = done.iter().flatten().any(|(_, failure)| failure.is_none());
            match planned.step.topology_change().filter(|_| has_succeeded) {
                Some(TopologyChange::Deploys) => publisher.publish(reporter, hosts)?,
                Some(TopologyChange::Saves) => publisher.publish_saved(reporter, hosts)?,
                None => {}
            }
            let is_complete = done.iter().all(Option::is_some);
            let mut failures = Vec::new();
            for (outcome, failure) in done.into_iter().flatten() {
                outcomes.push(outcome);
                failures.extend(failure);
            }
            Failure::of_hosts(reporter, failures, planned.on.len())?;
            if !is_complete {
                return Err(stopped("during"));
            }
        }
        // The command may have more to do after the plan, and a calling script must not continue either.
        if interrupt.is_requested() { Err(interrupt.failure("interrupted after the last step")) } else { Ok(()) }
    }
}

/// Runs one step on one host.
fn run_step(planned: &Planned, site: &mut HostContext<'_>, dry_run: bool) -> (Outcome, Option<Failure>) {
    let began = Instant::now();
    let step = planned.step.as_ref();
    let result = site.run(step, dry_run);
    let failure = result.as_ref().err().map(|failure| {
        let mut failure = failure.clone().on(&site.node.host);
        failure.message = format!("{}: {} failed: {}", site.node.host, step.title(), failure.message);
        failure
    });
    let (result, detail) = result.unwrap_or_else(|failure| (StepResult::Failed, failure.message));
    let took_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
    (Outcome { step: step.title(), host: site.node.host.clone(), result, detail, took_ms }, failure)
}
