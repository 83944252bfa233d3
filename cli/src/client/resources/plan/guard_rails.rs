//! Finds the changes of topics that the controller's guard rails would refuse, without asking it to validate them.

use super::Plan;
use crate::resources::change::{Change, Step};
use crate::resources::snapshot::Topic;
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::guard_rails::{Configs, RETENTION, TopicLimits, check_retention, is_protected};

const MIN_ISR: &str = kq_config::declared!(Topic, "min.insync.replicas");

/// Checks the changes from index `first` on, which belong to one topic. `broker` has a broker's settings.
pub(crate) fn check(broker: &Configs, actual: Option<&Topic>, plan: &mut Plan, first: usize) {
    for change in &plan.changes[first..] {
        if let Err(message) = check_change(broker, actual, change) {
            let what = format!("topic {}", change.name);
            plan.refusals.push(change.locate(Failure::from_error_code(
                ErrorCode::PolicyViolation,
                what,
                Some(&message),
            )));
        }
    }
}

fn check_change(broker: &Configs, actual: Option<&Topic>, change: &Change) -> Result<(), String> {
    let is_exempt = broker.get(kq_config::declared!(Broker, "schema.registry.topic")) == Some(&change.name);
    let limits = TopicLimits::read(|name| broker.get(name).map(String::as_str).filter(|_| !is_exempt));
    let number = |text: Option<&str>| text.and_then(|text| text.trim().parse::<usize>().ok());
    let default = |name: &str| number(broker.get(name).map(String::as_str)).unwrap_or(1);
    match (&change.step, actual) {
        (Step::CreateTopic { partitions, replication_factor, config }, _) => {
            limits.check_partitions(
                usize::try_from(*partitions).unwrap_or(default(kq_config::declared!(Broker, "num.partitions"))),
            )?;
            let factor = usize::try_from(*replication_factor)
                .unwrap_or(default(kq_config::declared!(Broker, "default.replication.factor")));
            limits.check_replication_factor(factor)?;
            let own = config.iter().find(|(name, _)| name == MIN_ISR).map(|(_, value)| value.as_str());
            limits.check_min_isr(number(own).unwrap_or(default(MIN_ISR)))
        }
        (Step::AddPartitions(total), _) => limits.check_partitions(*total as usize),
        (Step::SetReplicationFactor(factor), Some(actual)) if actual.factors.last() > Some(factor) => {
            limits.check_replication_factor(*factor)
        }
        (Step::AlterConfig(..), Some(Topic { settings, .. })) => {
            let [old, new] = [&[][..], &change.fields].map(|fields| number(settings.after(fields, MIN_ISR)));
            new.filter(|new| Some(*new) < old).map_or(Ok(()), |new| limits.check_min_isr(new))?;
            if !is_protected(&settings.overrides) {
                return Ok(());
            }
            let [before, after] = [&[][..], &change.fields].map(|fields| -> Configs {
                // Only these have no default among the brokers' settings.
                let value = |name| settings.after(fields, name).or(name.starts_with("remote.").then_some("false"));
                RETENTION.into_iter().filter_map(|name| Some((name.to_owned(), value(name)?.to_owned()))).collect_map()
            });
            check_retention(&change.name, &before, &after)
        }
        _ => Ok(()),
    }
}
