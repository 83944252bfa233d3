//! How many replicas a topic needs to survive the loss of a broker. Health checks and the CLI share these rules.

use kq_config::{BrokerSettings, declared};

/// The fewest replicas with which a write reaches two brokers even while one is down.
pub const REPLICAS_RECOMMENDED: usize = 3;

/// Precedes the fix in a reason of the pre-restart probe that will not pass by itself. The CLI looks for it, also in the
/// reasons of earlier releases.
pub const WAITING_DOES_NOT_HELP: &str = ", so waiting does not help: ";

/// Each internal topic, with the broker setting for its replication factor.
pub fn internal_topics(registry_topic: &str) -> [(&str, &'static str); 4] {
    [
        ("__consumer_offsets", declared!(Broker, "offsets.topic.replication.factor")),
        ("__transaction_state", declared!(Broker, "transaction.state.log.replication.factor")),
        ("__share_group_state", declared!(Broker, "share.coordinator.state.topic.replication.factor")),
        (registry_topic, declared!(Broker, "offsets.topic.replication.factor")),
    ]
}

/// The [`internal_topics`], each with the replication factor that these settings give it.
pub fn configured_factors(settings: &BrokerSettings) -> [(&str, usize); 4] {
    let [offsets, transactions, shares, registry] = internal_topics(&settings.registry_topic).map(|(name, _)| name);
    let offsets_factor = settings.groups.offsets_topic_replication_factor as usize;
    [
        (offsets, offsets_factor),
        (transactions, settings.transactions.state_log_replication_factor as usize),
        (shares, settings.share.state_topic_replication_factor as usize),
        (registry, offsets_factor),
    ]
}

/// The replication factor that an internal topic should have, if that is above its `factor`. `configured` is the value
/// of its setting, and `brokers` counts the registered brokers.
pub fn raised_internal_factor(factor: usize, configured: usize, brokers: usize) -> Option<usize> {
    let wanted = configured.min(brokers);
    (brokers >= REPLICAS_RECOMMENDED && factor < wanted).then_some(wanted)
}

/// Whether a replicated topic refuses acks=all as soon as one replica is down. A single replica counts as a choice.
pub fn cannot_spare_replica(factor: usize, min_isr: usize) -> bool {
    factor > 1 && min_isr >= factor
}

/// The advice for a topic that [cannot spare a replica](cannot_spare_replica). More replicas are preferred, because a
/// lower minimum weakens acks=all.
pub fn spare_replica_hint(topic: &str, factor: usize, min_isr: usize, brokers: usize) -> String {
    if brokers > min_isr {
        format!("run `kq topic alter {topic} --replication-factor {}`", min_isr + 1)
    } else {
        format!("run `kq topic alter {topic} --set min.insync.replicas={}`", factor.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_follow_their_setting_from_three_brokers_on() {
        for (factor, configured, brokers, raised) in
            [(1, 3, 2, None), (1, 3, 3, Some(3)), (3, 3, 9, None), (1, 1, 3, None), (3, 5, 4, Some(4)), (4, 3, 4, None)]
        {
            assert_eq!(raised_internal_factor(factor, configured, brokers), raised, "{factor} {configured} {brokers}");
        }
    }
}
