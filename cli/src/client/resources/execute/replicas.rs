//! Changes replication factors by throttled reassignments, and finishes those of an interrupted run.

use crate::admin::moves::list_moves;
use crate::connection::Kafka;
use crate::procedures::rebalance::Progress;
use crate::procedures::rebalance::resize::{Factors, Resize};
use crate::procedures::throttle;
use crate::resources::change::Step;
use crate::resources::plan::Plan;
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::{Failure, unless_denied};
use kq_cli_base::report::Reporter;
use std::collections::BTreeSet;

pub(crate) fn resize(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    plan: &Plan,
    rate: Option<u64>,
) -> Result<(), Failure> {
    let factors = plan.changes.iter().filter_map(|change| match change.step {
        Step::SetReplicationFactor(factor) => Some((change.name.as_str(), factor)),
        _ => None,
    });
    let factors: Factors<'_> = factors.collect_map();
    let mut topics: BTreeSet<&str> =
        factors.keys().copied().chain(plan.resizing.iter().map(String::as_str)).collect_set();
    if !topics.is_empty() {
        reassign(reporter, kafka, factors, &plan.resizing, rate)?;
    }
    topics.extend(plan.throttled.iter().map(String::as_str));
    if !topics.is_empty() {
        unless_denied(throttle::remove_unused(kafka, &Vec::from_iter(topics.into_iter().map(str::to_owned)), &[]))?;
    }
    Ok(())
}

fn reassign<'a>(
    reporter: &dyn Reporter,
    kafka: &mut Kafka,
    mut factors: Factors<'a>,
    resizing: &'a [String],
    rate: Option<u64>,
) -> Result<(), Failure> {
    kafka.reset_deadline();
    for ((topic, _), moving) in list_moves(kafka)? {
        if let Some(name) = resizing.iter().find(|name| **name == topic) {
            factors.insert(name.as_str(), moving.target().len());
        }
    }
    if factors.is_empty() {
        return Ok(());
    }

    let resize = Resize::new(kafka, &factors)?;
    resize.plan.warnings.iter().for_each(|warning| reporter.warn(warning));
    reporter.note("waiting for the new replication factors; `kq topic move --status` shows the reassignments");
    let show = reporter.progress("moving partitions", resize.plan.partitions.len() as u64);
    let mut report = |progress: &Progress| {
        show(progress.partitions_done as u64);
        true
    };
    resize.execute(reporter, kafka, rate, &mut report)
}
