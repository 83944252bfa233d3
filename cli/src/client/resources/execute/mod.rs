//! Validates and runs a plan. There is no rollback: after a failure, the next plan holds what is left.

mod replicas;
mod requests;

use super::change::{Change, Phase, Step};
use super::declared::Declared;
use super::passwords::Passwords;
use super::plan::{self, Options, Plan};
use super::{Kind, Target};
use crate::admin::caller::is_allowed_on_cluster;
use crate::admin::share::wait_settings::{check_wait_settings, ordering_warnings};
use crate::connection::Outcomes;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::wait::{self, Wait};
use kq_security::acl::Operation;
use requests::Sender;
use std::time::Duration;

/// How long the brokers get to show all changes.
const CONVERGENCE_WAIT: Duration = Duration::from_secs(3);
/// The number of topics with a shorter retention that are checked against the waits of share groups, one by one.
const WAIT_CHECKS_MAX: usize = 20;

/// Has the brokers validate the changes that they can, and returns their objections.
///
/// # Errors
/// The cluster does not respond.
pub fn validate(reporter: &dyn Reporter, target: &mut Target, plan: &Plan) -> Result<Vec<Failure>, Failure> {
    let mut failures = Vec::new();
    let needs_alter = |it: &Change| matches!(it.kind, Kind::Acl | Kind::User) || it.phase == Phase::Replicas;
    target.kafka.reset_deadline();
    if plan.changes.iter().any(needs_alter)
        && is_allowed_on_cluster(&mut target.kafka, Operation::Alter)? == Some(false)
    {
        let what = "changes to ACLs, users and replicas need Alter on the cluster";
        failures.push(Failure::from_error_code(ErrorCode::ClusterAuthorizationFailed, what, None));
    }
    let progress = reporter.progress("validating changes", plan.changes.len() as u64);
    let mut done = 0;
    for change in plan.changes.iter().filter(|change| change.phase == Phase::Partitions).take(WAIT_CHECKS_MAX) {
        ordering_warnings(&mut target.kafka, &change.name).iter().for_each(|warning| reporter.warn(warning));
    }
    for batch in requests::batches(&plan.changes) {
        let outcomes = within_quota(batch, |changes| requests::validate(&mut target.kafka, changes))?;
        failures.extend(outcomes.into_iter().filter_map(Result::err));
        done += batch.len();
        progress(done as u64);
    }
    drop(progress);
    let of_phase = |phase| plan.changes.iter().filter(move |change| change.phase == phase);
    for change in of_phase(Phase::LossySettings).take(WAIT_CHECKS_MAX).chain(of_phase(Phase::Groups)) {
        if let Step::AlterConfig(entity, _) = &change.step {
            let values: Vec<_> =
                change.fields.iter().filter_map(|it| Some((&*it.name, it.after.as_deref()?))).collect();
            target.kafka.reset_deadline();
            check_wait_settings(&mut target.kafka, reporter, entity, &values);
        }
    }
    Ok(failures)
}

/// A plan with all that its execution needs.
pub struct Run<'a> {
    pub declared: &'a Declared,
    pub options: &'a Options,
    pub plan: &'a Plan,
    pub passwords: &'a Passwords,
    /// The limit on copying for a new replication factor, in bytes per second for each broker.
    pub throttle: Option<u64>,
}

impl Run<'_> {
    /// Appends the outcome of each attempted change to `outcomes`, in the plan's order.
    ///
    /// # Errors
    /// The failure of the first change that has one, or the cluster differs from the files afterwards.
    pub fn execute(
        &self,
        reporter: &dyn Reporter,
        target: &mut Target,
        outcomes: &mut Outcomes,
    ) -> Result<(), Failure> {
        let changes = &self.plan.changes;
        let start = |phase| changes.partition_point(|change| change.phase < phase);
        let [replicas, min_isr, own] = [Phase::Replicas, Phase::MinIsr, Phase::OwnPassword].map(start);
        let mut sender = Sender { target, passwords: self.passwords, schemas: self.plan.schemas.clone() };
        send_all(reporter, &mut sender, &changes[..replicas], outcomes)?;
        let resized = replicas::resize(reporter, &mut sender.target.kafka, self.plan, self.throttle);
        outcomes.resize(min_isr, resized.clone());
        resized?;
        send_all(reporter, &mut sender, &changes[min_isr..own], outcomes)?;
        if own > 0 {
            self.await_convergence(sender.target)?;
        }
        send_all(reporter, &mut sender, &changes[own..], outcomes)
    }

    /// Plans again, because another client may have changed the same resources, or created a topic first.
    fn await_convergence(&self, target: &mut Target) -> Result<(), Failure> {
        let options = Options { reset_passwords: Vec::new(), prune: None, ..self.options.clone() };
        let wait = Wait::every(CONVERGENCE_WAIT / 10).within(CONVERGENCE_WAIT);
        loop {
            let is_last = wait.is_expired();
            let rest = plan::plan(target, self.declared, &options).map_err(|failure| Failure {
                message: format!("cannot read the cluster after the changes: {failure}"),
                ..failure
            })?;
            let Some(change) = rest.changes.iter().find(|change| change.phase != Phase::OwnPassword) else {
                return Ok(());
            };
            if is_last {
                let message = format!("{} {} still differs from the files", change.kind.noun(), change.name);
                return Err(
                    Failure::new("STILL_DIFFERS", message).hint("another client may be changing it; see `kq diff`")
                );
            }
            wait.pause();
        }
    }
}

fn send_all(
    reporter: &dyn Reporter,
    sender: &mut Sender<'_>,
    changes: &[Change],
    outcomes: &mut Outcomes,
) -> Result<(), Failure> {
    let progress = reporter.progress("applying changes", changes.len() as u64);
    let first = outcomes.len();
    for batch in requests::batches(changes) {
        let results = within_quota(batch, |changes| sender.send(changes))
            .unwrap_or_else(|failure| vec![Err(failure); batch.len()]);
        outcomes.extend(results.iter().cloned());
        results.into_iter().collect::<Result<(), Failure>>()?;
        progress((outcomes.len() - first) as u64);
    }
    Ok(())
}

/// Sends a batch, and again the changes that exceeded `controller_mutation_rate`. The connection waits as long as the
/// broker asks (KIP-599).
fn within_quota(
    batch: &[Change],
    mut send: impl FnMut(&[&Change]) -> Result<Outcomes, Failure>,
) -> Result<Outcomes, Failure> {
    const FRUITLESS_ROUNDS_MAX: u32 = 50;
    let mut outcomes = vec![Ok(()); batch.len()];
    let mut pending = Vec::from_iter(0..batch.len());
    let mut fruitless_rounds = 0;
    while !pending.is_empty() && fruitless_rounds < FRUITLESS_ROUNDS_MAX {
        let changes: Vec<&Change> = pending.iter().map(|index| &batch[*index]).collect();
        for (&index, outcome) in pending.iter().zip(send(&changes)?) {
            outcomes[index] = outcome.map_err(|failure| batch[index].locate(failure));
        }
        pending.retain(|index| outcomes[*index].as_ref().is_err_and(|it| it.is(ErrorCode::ThrottlingQuotaExceeded)));
        fruitless_rounds = if pending.len() == changes.len() { fruitless_rounds + 1 } else { 0 };
        wait::pause(Duration::from_millis(20) * fruitless_rounds);
    }
    Ok(outcomes)
}
