//! The warnings about outages to come: too few replicas, voters on too few racks, and certificates that expire.
//!
//! Only one node reports a topic, so that each is counted once.

use super::health::HealthView;
use kq_base::monitoring::health::{CertificateExpiry, Problem, RENEWAL_DAYS};
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{NodeId, TopicId};
use kq_config::declared;
use kq_meta::ResourceType;
use kq_meta::controller::static_min_isr;
use kq_meta::quorum::Voter;
use kq_meta::replication_index::PartitionCounts;
use kq_placement::redundancy::{
    cannot_spare_replica, configured_factors, internal_topics, raised_internal_factor, spare_replica_hint,
};
use kq_placement::voters::VitalRack;
use std::collections::BTreeSet;

const DAY_MS: u64 = 86_400_000;
/// Even with the longest names, DescribeHealth does not cut a command with this many topics.
const TOPICS_NAMED_MAX: usize = 3;
/// Maximum number of `no_spare_replica` warnings, whose number clients choose.
const SPARE_WARNINGS_MAX: usize = 10;

/// Partitions that need all of their replicas, and have the same settings.
struct WithoutSpare<'a> {
    factor: usize,
    min_isr: usize,
    counts: &'a PartitionCounts,
}

impl HealthView<'_> {
    pub(super) fn early_warnings(&self) -> Vec<Problem> {
        let mut warnings = self.internal_topic_warnings();
        warnings.extend(self.without_spare().iter().take(SPARE_WARNINGS_MAX).map(|found| self.spare_warning(found)));
        warnings.extend(self.few_replicas_warning());
        warnings.extend(self.vital_rack_warning());
        warnings.extend(self.evidence.certificates.iter().filter_map(|expiry| self.certificate_warning(expiry)));
        warnings
    }

    pub(super) fn collect_early_warning_metrics(&self, sink: &mut dyn Sink) {
        sink.sample(&metrics::INTERNAL_TOPICS_LACKING_REPLICAS, &[], self.internal_topic_warnings().len() as f64);

        let partitions: usize = self.without_spare().iter().map(|found| found.counts.total).sum();
        sink.sample(&metrics::NO_SPARE_REPLICA, &[], partitions as f64);

        for expiry in &self.evidence.certificates {
            let seconds = expiry.expires_at as f64 / 1000.0;
            sink.sample(&metrics::CERTIFICATE_EXPIRY, &[("subject", expiry.subject.as_str())], seconds);
        }
    }

    fn internal_topic_warnings(&self) -> Vec<Problem> {
        // The settings' defaults depend on the cluster's size when a broker starts, and a dedicated controller has none.
        let image = &self.state.image;
        let latest = image.brokers().filter(|broker| broker.is_active()).max_by_key(|broker| (broker.epoch, broker.id));
        if latest.is_none_or(|broker| broker.id != self.state.node) {
            return Vec::new();
        }

        let topics = configured_factors(&self.state.settings);
        let warnings = topics.into_iter().filter_map(|(name, configured)| {
            let factor = image.replication().lowest_factor(image.topic(name)?.id)?;
            let wanted = raised_internal_factor(factor, configured, image.brokers().count())?;
            let cause = format!("the internal topic {name} has replication factor {factor}, but should have {wanted}");
            let hint = format!("run `kq topic alter {name} --replication-factor {wanted}`");
            Some(Problem { is_warning: true, ..self.problem("internal_topic_replicas", cause, &hint) })
        });
        warnings.collect()
    }

    /// The topics with fewer replicas than a new one would get, as after a cluster has grown.
    fn few_replicas_warning(&self) -> Option<Problem> {
        if !self.status.is_controller {
            return None;
        }
        let image = &self.state.image;
        let default = usize::try_from(self.state.settings.default_replication_factor).unwrap_or(1);
        let wanted = default.min(image.brokers().count());
        let below = image.replication().iter().take_while(|(replication, _)| replication.factor < wanted);
        let mut ids: BTreeSet<TopicId> = below.flat_map(|(_, counts)| counts.by_topic.keys().copied()).collect();
        // These have a setting and a warning of their own.
        for (name, _) in internal_topics(&self.state.settings.registry_topic) {
            if let Some(topic) = image.topic(name) {
                ids.remove(&topic.id);
            }
        }

        let named = ids.iter().take(TOPICS_NAMED_MAX).filter_map(|id| image.topic_by_id(*id));
        let names: Vec<&str> = named.map(|topic| topic.name.as_str()).collect();
        let mut hint = format!("run `kq topic alter {} --replication-factor {wanted}`", names.join(" "));
        let subject = match ids.len() {
            0 => return None,
            1 => format!("topic {} has", names[0]),
            count if count == names.len() => format!("topics {} have", names.join(", ")),
            count => {
                hint.push_str("; `kq topic list` shows each topic's replication factor");
                format!("topics {} and {} more have", names.join(", "), count - names.len())
            }
        };
        let cause = format!("{subject} fewer replicas than the default of {wanted}");
        Some(Problem { is_warning: true, ..self.problem("few_replicas", cause, &hint) })
    }

    /// Only brokers register a rack, so this cannot see the racks of dedicated controllers.
    fn vital_rack_warning(&self) -> Option<Problem> {
        let quorum = self.metadata.quorum().filter(|_| self.status.is_controller)?;
        let image = &self.state.image;
        let ids: BTreeSet<NodeId> = quorum.voters().iter().map(Voter::node).collect();
        let voters: Vec<_> = ids.into_iter().map(|id| image.broker(id)?.rack.as_deref()).collect();
        let brokers: Vec<_> = image.brokers().map(|broker| broker.rack.as_deref()).collect();
        let cause = VitalRack::avoidable(&voters, &brokers)?.cause();
        let hint = "spread the controller role over the racks; `kq cluster check` names the hosts";
        Some(Problem { is_warning: true, ..self.problem("voters_in_one_rack", cause, hint) })
    }

    fn without_spare(&self) -> Vec<WithoutSpare<'_>> {
        if !self.status.is_controller {
            return Vec::new();
        }
        let inherited = self.inherited_min_isr();
        let all = self.state.image.replication().iter().map(|(replication, counts)| WithoutSpare {
            factor: replication.factor,
            min_isr: replication.min_isr.unwrap_or(inherited),
            counts,
        });
        all.filter(|found| cannot_spare_replica(found.factor, found.min_isr)).collect()
    }

    /// The highest default among the brokers, since any of them may lead. A dedicated controller's file does not count.
    fn inherited_min_isr(&self) -> usize {
        let image = &self.state.image;
        let is_dynamic =
            image.overrides(ResourceType::Broker, "").contains_key(declared!(Broker, "min.insync.replicas"));
        match image.brokers().filter_map(static_min_isr).max() {
            Some(in_files) if !is_dynamic => in_files,
            _ => usize::try_from(self.state.settings.topic.min_insync_replicas).unwrap_or(1),
        }
    }

    fn spare_warning(&self, found: &WithoutSpare<'_>) -> Problem {
        let WithoutSpare { factor, min_isr, counts } = *found;
        let image = &self.state.image;
        let named = counts.by_topic.keys().take(TOPICS_NAMED_MAX).filter_map(|id| image.topic_by_id(*id));
        let names: Vec<&str> = named.map(|topic| topic.name.as_str()).collect();

        let noun = if names.len() == 1 { "topic" } else { "topics" };
        let mut topics = names.join(", ");
        let mut hint = spare_replica_hint(&names.join(" "), factor, min_isr, image.brokers().count());
        if counts.by_topic.len() > names.len() {
            topics = format!("{topics} and {} more", counts.by_topic.len() - names.len());
            hint.push_str("; `kq topic list` shows each topic's replication factor");
        }
        let cause = format!(
            "{noun} {topics} cannot spare a replica: with {factor} replicas and min.insync.replicas={min_isr}, writes \
             with acks=all fail while one is down"
        );
        Problem { is_warning: true, ..self.problem("no_spare_replica", cause, &hint) }
    }

    /// An expired certificate is a warning too, because its listener may be unused.
    fn certificate_warning(&self, expiry: &CertificateExpiry) -> Option<Problem> {
        let left_ms = expiry.expires_at.saturating_sub(self.state.wall_time());
        let when = match left_ms.max(0).unsigned_abs().div_ceil(DAY_MS) {
            0 => "has expired".to_owned(),
            1 => "expires within a day".to_owned(),
            days @ 2..=RENEWAL_DAYS => format!("expires within {days} days"),
            _ => return None,
        };
        let (noun, hint) = if expiry.is_issuer {
            ("CA", "begin with `kq cluster rotate-ca trust`; if the CA is your own, renew it and replace the stores")
        } else {
            ("certificate", "run `kq cluster rotate-certs`; if the key store is your own, replace it")
        };
        let cause = format!("the {noun} {:?} {when}", expiry.subject);
        Some(Problem { is_warning: true, ..self.problem("certificate_expiring", cause, hint) })
    }
}
