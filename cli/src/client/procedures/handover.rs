//! Waits for planned changes of leader.
//!
//! kqd's controller accepts such a change at once, but the leader hands over only when its successor has caught up.
//! That usually takes milliseconds, but has no limit, so a handover that is still pending is no error.

use super::reassignment::format_partitions;
use super::topics::elect::Kind;
use crate::admin::moves::{Results, list_moves};
use crate::connection::{Kafka, Retry, TopicPartition};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Maximum wait for all handovers together.
pub(super) const HANDOVER_WAIT_MAX: Duration = Duration::from_secs(10);
/// The part of the command's timeout that is kept for the requests after the wait.
const RESERVED_TIME_MAX: Duration = Duration::from_secs(2);

/// Partitions whose planned change of leader has not happened yet.
pub type Pending = BTreeSet<TopicPartition>;

/// Returns the partitions for which the controller accepted a request.
pub(crate) fn accepted(results: &Results) -> Pending {
    results.iter().filter(|(_, result)| result.is_ok()).map(|(partition, _)| partition.clone()).collect_set()
}

/// Describes the pending handovers, if there are any.
pub fn describe_pending(pending: &Pending) -> Option<String> {
    if pending.is_empty() {
        return None;
    }
    let partitions: Vec<TopicPartition> = pending.iter().cloned().collect();
    let names = format_partitions(&partitions);
    Some(format!("leadership of {names} has not moved yet: it moves when the successor has caught up"))
}

pub fn warn_of_pending(reporter: &dyn Reporter, pending: &Pending) {
    if let Some(warning) = describe_pending(pending) {
        reporter.warn(&warning);
    }
}

/// Waits until the metadata shows the leaders of these accepted elections. Returns those that it does not show.
pub fn await_elections(kafka: &mut Kafka, kind: Kind, elections: Pending) -> Result<Pending, Failure> {
    await_handovers(kafka, elections, |kafka, pending| {
        let mut topics: Vec<String> = pending.iter().map(|partition| partition.0.clone()).collect();
        topics.dedup();
        kafka.refresh(&topics)?;
        pending.retain(|partition| kafka.partition(partition).is_some_and(|state| kind.is_needed(state)));
        Ok(())
    })
}

/// Waits until cancelled reassignments have ended, which takes a handover if an added replica leads. Returns those
/// that are still in progress.
pub fn await_cancellations(kafka: &mut Kafka, results: &Results) -> Result<Pending, Failure> {
    await_handovers(kafka, accepted(results), |kafka, pending| {
        let moves = list_moves(kafka)?;
        pending.retain(|partition| moves.contains_key(partition));
        Ok(())
    })
}

/// Polls `remove_finished` until no handover is pending or the time is up. Returns the remaining ones.
pub(super) fn await_handovers(
    kafka: &mut Kafka,
    mut pending: Pending,
    remove_finished: impl Fn(&mut Kafka, &mut Pending) -> Result<(), Failure>,
) -> Result<Pending, Failure> {
    let left = kafka.deadline().saturating_duration_since(Instant::now());
    let reserved = RESERVED_TIME_MAX.min(left / 2);
    let mut retry = Retry::within(HANDOVER_WAIT_MAX.min(left - reserved));

    while !pending.is_empty() {
        remove_finished(kafka, &mut pending)?;
        if !pending.is_empty() && !retry.pause("the new leaders have not taken over yet") {
            break;
        }
    }
    Ok(pending)
}
