//! Checks that `min.insync.replicas` leaves a topic a spare replica.

use crate::admin::brokers;
use crate::connection::Kafka;
use kq_placement::redundancy::{cannot_spare_replica, spare_replica_hint};

pub const MIN_ISR: &str = kq_config::declared!(Topic, "min.insync.replicas");

/// The number of brokers, including those that are down if the user may list them.
pub fn registered_brokers(kafka: &mut Kafka) -> usize {
    brokers::rows(kafka).map_or(kafka.cluster.brokers.len(), |rows| rows.len())
}

/// Returns the warning for a topic that cannot spare one replica.
pub fn spare_replica_warning(
    topic: &str,
    factor: usize,
    min_isr: usize,
    brokers: impl FnOnce() -> usize,
) -> Option<String> {
    cannot_spare_replica(factor, min_isr).then(|| {
        format!(
            "topic {topic} cannot spare one replica: with {factor} replicas and {MIN_ISR}={min_isr}, writes with \
             acks=all fail while one broker is down, and rolling restarts are blocked; {}",
            spare_replica_hint(topic, factor, min_isr, brokers())
        )
    })
}
