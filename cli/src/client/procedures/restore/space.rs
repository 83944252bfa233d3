//! Checks that the brokers' disks can hold the records that a restore copies.

use super::Outcome;
use super::preflight::{CHECK_TIMEOUT, Findings};
use crate::admin::configs::{Documented, Entity, describe_configs};
use crate::admin::moves::Reassignments;
use crate::connection::Kafka;
use crate::procedures::placement::Storage;
use kq_cli_base::failure::Failure;
use kq_cli_base::units::format_size;
use kq_cli_base::wait::Wait;
use kq_config::bytes_for_restores;
use std::time::Duration;

/// Brokers measure their disks every few seconds, so the space that a deletion has freed appears within this time.
const MEASUREMENT_WAIT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The space that one partition needs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Demand {
    bytes: u64,
    replicas: usize,
}

pub(super) fn check(kafka: &mut Kafka, created: &[&Outcome], findings: &mut Findings) -> Result<(), Failure> {
    let copied = || created.iter().copied().filter(|outcome| !outcome.is_in_place);
    let all: Vec<Demand> = copied().flat_map(demands).collect();
    if total_bytes(&all) == 0 {
        return Ok(());
    }
    let local: Vec<Demand> = copied().filter(|outcome| !outcome.topic.is_tiered).flat_map(demands).collect();

    let undoes_deletion = copied().any(|outcome| outcome.topic.deleted_at.is_some());
    let wait = Wait::every(POLL_INTERVAL).within(MEASUREMENT_WAIT);
    let mut available = available_bytes(kafka)?;
    while undoes_deletion && !fits(&local, &available) && wait.next_attempt() {
        available = available_bytes(kafka)?;
    }

    if !fits(&local, &available) {
        let sizes: Vec<String> = available.iter().copied().map(format_size).collect();
        let message = format!(
            "the restored replicas need {}, and do not fit into the space that the brokers can spare ({})",
            format_size(total_bytes(&local)),
            sizes.join(", ")
        );
        let hint = "free or add disk space, or restore fewer topics, because a full disk refuses all producers";
        findings.refusals.push(Failure::refusal("RESTORE_SPACE", message).hint(hint));
    } else if !fits(&all, &available) {
        let warning = "the tiered topics do not fit on the disks, so their copy waits for their local retention";
        findings.warnings.push(warning.to_owned());
    }
    Ok(())
}

fn demands(outcome: &Outcome) -> Vec<Demand> {
    let replicas = outcome.replication_factor.max(1) as usize;
    outcome.partitions.iter().map(|partition| Demand { bytes: partition.size_bytes.max(0) as u64, replicas }).collect()
}

fn total_bytes(demands: &[Demand]) -> u64 {
    demands.iter().map(|demand| demand.bytes.saturating_mul(demand.replicas as u64)).fold(0, u64::saturating_add)
}

/// The bytes that a restore may write to each broker that takes new replicas.
fn available_bytes(kafka: &mut Kafka) -> Result<Vec<u64>, Failure> {
    kafka.reset_deadline();
    kafka.refresh::<&str>(&[])?;
    let storage = Storage::fetch(kafka, &Reassignments::new());
    let brokers: Vec<i32> = kafka.cluster.brokers.keys().copied().filter(|id| !storage.cordoned.contains(id)).collect();

    let mut available = Vec::new();
    for id in brokers {
        let Some(disk) = storage.disks.get(&id) else {
            return Err(Failure::new("RESTORE_SPACE", format!("broker {id} does not report the size of its disks")));
        };
        let usable_bytes = (disk.total - disk.used).max(0) as u64;
        let reserve = reserve_setting(kafka, id).unwrap_or(-1);
        available.push(bytes_for_restores(reserve, disk.total as u64, usable_bytes));
    }
    Ok(available)
}

fn reserve_setting(kafka: &mut Kafka, broker: i32) -> Option<i64> {
    kafka.reset_deadline();
    let describe = |kafka: &mut Kafka| describe_configs(kafka, &[Entity::Broker(broker)], Documented::No);
    let settings = kafka.with_timeout(CHECK_TIMEOUT, describe).ok()?.pop()?.ok()?;
    settings
        .into_iter()
        .find(|setting| setting.name == kq_config::declared!(Broker, "log.dir.reserve.bytes"))?
        .value?
        .parse()
        .ok()
}

/// Whether the replicas fit if the largest go to the emptiest brokers. The controller may place them less well.
fn fits(demands: &[Demand], available: &[u64]) -> bool {
    let mut demands = demands.to_vec();
    demands.sort_unstable();

    let mut available = available.to_vec();
    for demand in demands.iter().rev() {
        available.sort_unstable();
        for bytes in available.iter_mut().rev().take(demand.replicas) {
            let Some(left) = bytes.checked_sub(demand.bytes) else { return false };
            *bytes = left;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_replica_needs_space_on_a_broker_of_its_own() {
        let demand = |bytes, replicas| Demand { bytes, replicas };
        assert!(fits(&[demand(10, 2)], &[10, 0, 10]));
        assert!(!fits(&[demand(10, 3)], &[100, 9, 100]));
        assert!(!fits(&[demand(10, 1)], &[9, 9]));
        assert!(fits(&[demand(4, 1), demand(10, 1), demand(4, 1)], &[8, 10]));
        assert!(!fits(&[demand(6, 1), demand(6, 1)], &[11]));
    }
}
