//! The steps that changes to settings, ACLs, quotas and SCRAM credentials share.

use super::configs::{Bootstrap, refresh_nodes};
use super::propagation::await_propagation;
use crate::connection::{Kafka, Outcomes, To};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;

/// Finds the controller and runs `send`, again if the controller has changed.
pub(super) fn with_controller<T>(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    send: impl Fn(&mut Kafka) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut retry = kafka.retry();
    loop {
        refresh_nodes(kafka, bootstrap)?;
        match send(kafka) {
            Err(failure) if failure.is(ErrorCode::NotController) && retry.after(&failure) => {}
            result => return result,
        }
    }
}

/// Like [`with_controller`], for a batch that can be repeated as a whole.
pub(super) fn batch_with_controller(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    send: impl Fn(&mut Kafka) -> Result<Outcomes, Failure>,
) -> Result<Outcomes, Failure> {
    with_controller(kafka, bootstrap, |kafka| {
        let outcomes = send(kafka)?;
        let mut failures = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
        failures.find(|failure| failure.is(ErrorCode::NotController)).cloned().map_or(Ok(outcomes), Err)
    })
}

/// Waits briefly until a committed change `is_applied` on every node.
pub(super) fn await_all_nodes(kafka: &mut Kafka, is_applied: impl Fn(&mut Kafka, To) -> Result<bool, Failure>) {
    let nodes: Vec<NodeId> = kafka.cluster.brokers.keys().copied().collect();
    await_propagation(kafka, &nodes, |kafka, id| is_applied(kafka, To::Broker(id)));
}

/// The failure for a response that lacks the result of an item.
pub(super) fn missing_result(subject: &str) -> Failure {
    Failure::new("BAD_ANSWER", format!("{subject}: a result is missing from the response"))
}
