//! The settings that go with a replication factor: `min.insync.replicas`, the guard rail, and the brokers' values for
//! internal topics.

use crate::admin::configs::{
    Bootstrap, Change, Documented, Entity, RESOURCES_PER_REQUEST_MAX, Setting, ValidateOnly, alter_configs,
    alter_many_configs, describe_configs,
};
use crate::admin::guard_rails::values;
use crate::admin::topics::min_isr::{MIN_ISR, registered_brokers, spare_replica_warning};
use crate::connection::Kafka;
use crate::procedures::rebalance::resize::{Factors, Resize};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::guard_rails::{Configs, TopicLimits};
use kq_placement::redundancy::{REPLICAS_RECOMMENDED, internal_topics, raised_internal_factor};
use kq_share::SHARE_STATE_TOPIC;
use kq_txn::STATE_TOPIC;

/// The minimum ISR with which the schema registry creates a topic of three or more replicas.
const REGISTRY_MIN_ISR: usize = 2;

/// Returns a topic's effective `min.insync.replicas`.
pub fn min_isr(kafka: &mut Kafka, topic: &str) -> Result<usize, Failure> {
    kafka.reset_deadline();
    let settings = describe_configs(kafka, &[Entity::Topic(topic.to_owned())], Documented::No)?.remove(0)?;
    Ok(number(&values(&settings), MIN_ISR).unwrap_or(1))
}

/// A warning if the topic's `min.insync.replicas` leaves it no spare replica. The topic's metadata must be cached.
pub fn min_isr_warning(kafka: &mut Kafka, name: &str) -> Option<String> {
    let min_isr = min_isr(kafka, name).ok()?;
    let factor = kafka.topic(name).ok()?.partitions.iter().map(|partition| partition.replicas.len()).min()?;
    spare_replica_warning(name, factor, min_isr, || registered_brokers(kafka))
}

/// Sets `minimum` on each topic that has fewer than three replicas and takes its `min.insync.replicas` from the brokers'
/// files. A higher default then stops none of its producers. Returns the number of those topics.
///
/// # Errors
/// A topic cannot be described or changed.
pub fn pin_min_isr(kafka: &mut Kafka, minimum: usize) -> Result<usize, Failure> {
    use kq_config::Source::{Default, StaticBroker};
    kafka.refresh_all()?;
    let is_small =
        |topic: &&kq::client::Topic| topic.partitions.iter().any(|it| it.replicas.len() < REPLICAS_RECOMMENDED);
    let small = kafka.cluster.topics.values().filter(is_small);
    let small: Vec<Entity> = small.map(|topic| Entity::Topic(topic.name.clone())).collect();
    let change = [(Change::Set, MIN_ISR.to_owned(), Some(minimum.to_string()))];
    let follows_files =
        |setting: &Setting| setting.name == MIN_ISR && [StaticBroker as i8, Default as i8].contains(&setting.source.0);

    let mut pinned = 0;
    for topics in small.chunks(RESOURCES_PER_REQUEST_MAX) {
        kafka.reset_deadline();
        let mut batch = Vec::new();
        for (topic, settings) in topics.iter().zip(describe_configs(kafka, topics, Documented::No)?) {
            match settings {
                Ok(settings) if settings.iter().any(follows_files) => batch.push((topic, change.as_slice())),
                Err(failure) if !failure.is(ErrorCode::UnknownTopicOrPartition) => return Err(failure),
                _ => {}
            }
        }
        alter_many_configs(kafka, Bootstrap::Brokers, &batch, ValidateOnly::No)?.into_iter().try_for_each(|it| it)?;
        pinned += batch.len();
    }
    Ok(pinned)
}

/// The settings of the live brokers that the caller may describe.
pub struct BrokerDefaults(Vec<Configs>);

impl BrokerDefaults {
    /// Asks the brokers in the cached metadata.
    pub fn fetch(kafka: &mut Kafka) -> Result<BrokerDefaults, Failure> {
        kafka.reset_deadline();
        let brokers: Vec<Entity> = kafka.cluster.brokers.keys().copied().map(Entity::Broker).collect();
        let described = describe_configs(kafka, &brokers, Documented::No)?;
        Ok(BrokerDefaults(described.into_iter().flatten().map(|settings| values(&settings)).collect()))
    }

    /// Returns the existing internal topics that have too few replicas, with the factor that they should have. With
    /// `resumed`, it adds those that have this factor, because an interrupted run may have left their throttle.
    pub fn internal_factors(&self, kafka: &Kafka, resumed: bool) -> Factors<'_> {
        let mut factors = Factors::new();
        for (name, setting) in internal_topics(self.registry_topic()) {
            let Ok(topic) = kafka.topic(name) else { continue };
            let counts = topic.partitions.iter().map(|partition| partition.replicas.len());
            let fewest = if resumed { 1 } else { counts.clone().min().unwrap_or(1) };
            let wanted = raised_internal_factor(fewest, self.highest(setting), kafka.cluster.brokers.len());
            // No partition loses a replica that an operator has added.
            if let Some(factor) = wanted.filter(|_| counts.max() <= wanted) {
                factors.insert(name, factor);
            }
        }
        factors
    }

    /// Checks the new factor of one topic of a plan. Returns a warning if the topic could not spare a replica.
    ///
    /// # Errors
    /// The guard rail forbids the factor, or writes would fail.
    pub fn check(
        &self,
        kafka: &mut Kafka,
        resize: &Resize,
        topic: &str,
        factor: usize,
    ) -> Result<Option<String>, Failure> {
        let changes = resize.plan.partitions.iter().filter(|(partition, _)| partition.0 == topic);
        let counts: Vec<usize> = changes.map(|(_, change)| change.origin.len()).collect();
        let is_internal = internal_topics(self.registry_topic()).iter().any(|(name, _)| *name == topic);
        if !is_internal && counts.iter().any(|count| *count > factor) {
            TopicLimits::read(|name| self.value(name)).check_replication_factor(factor).map_err(|message| {
                Failure::from_error_code(ErrorCode::PolicyViolation, format!("topic {topic}"), Some(message.as_str()))
            })?;
        }

        // kqd caps the minimum at the replicas that are not being added. Apache Kafka counts the new ones at once.
        let min_isr = min_isr(kafka, topic)?;
        if let Some(fewest) = counts.into_iter().map(|count| count.min(factor)).min()
            && fewest < min_isr
            && !kafka.is_kqd()
        {
            let message = format!("topic {topic} has {MIN_ISR}={min_isr}, so writes with acks=all could fail");
            return Err(Failure::new(ErrorCode::NotEnoughReplicas.name(), message)
                .hint(format!("first run `kq topic alter {topic} --set {MIN_ISR}={fewest}`")));
        }
        Ok(spare_replica_warning(topic, factor, min_isr, || registered_brokers(kafka)))
    }

    /// Raises the `min.insync.replicas` that internal topics got at their creation to the value that they would get
    /// now. Needs the metadata from after the change of the factors. Returns a note for each topic.
    pub fn raise_min_isr(&self, kafka: &mut Kafka, factors: &Factors<'_>) -> Result<Vec<String>, Failure> {
        let mut notes = Vec::new();
        for (&name, &factor) in factors {
            let wanted = match name {
                STATE_TOPIC => self.highest(kq_config::declared!(Broker, "transaction.state.log.min.isr")),
                SHARE_STATE_TOPIC => {
                    self.highest(kq_config::declared!(Broker, "share.coordinator.state.topic.min.isr"))
                }
                _ if name == self.registry_topic() => REGISTRY_MIN_ISR,
                // The offsets topic follows the brokers' `min.insync.replicas`.
                _ => continue,
            };
            let is_met = kafka.topic(name)?.partitions.iter().all(|partition| partition.isr.len() >= wanted);
            if wanted < factor && is_met && min_isr(kafka, name)? < wanted {
                let change = (Change::Set, MIN_ISR.to_owned(), Some(wanted.to_string()));
                alter_configs(kafka, &Entity::Topic(name.to_owned()), &[change], ValidateOnly::No)?;
                notes.push(format!("{name} now has {MIN_ISR}={wanted}"));
            }
        }
        Ok(notes)
    }

    /// A warning if a topic keeps a `min.insync.replicas` below the brokers' default, although `factor` replicas could meet
    /// that and spare one. A scale-out pins such a value, but so does an operator, so it is not raised unasked.
    ///
    /// # Errors
    /// The topic cannot be described.
    pub fn low_minimum_warning(
        &self,
        kafka: &mut Kafka,
        topic: &str,
        factor: usize,
    ) -> Result<Option<String>, Failure> {
        let default = self.highest(MIN_ISR);
        let own = min_isr(kafka, topic)?;
        if own >= default || factor <= default {
            return Ok(None);
        }
        Ok(Some(format!(
            "topic {topic} keeps {MIN_ISR}={own}, so an acknowledged record may be on fewer replicas than the default of \
             {default} (hint: run `kq topic alter {topic} --unset {MIN_ISR}`)"
        )))
    }

    /// A broker that has run since the cluster was smaller may still have the value for that size.
    fn highest(&self, name: &str) -> usize {
        self.0.iter().filter_map(|configs| number(configs, name)).max().unwrap_or(1)
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.0.first()?.get(name).map(String::as_str)
    }

    fn registry_topic(&self) -> &str {
        self.value(kq_config::declared!(Broker, "schema.registry.topic")).unwrap_or_default()
    }
}

fn number(configs: &Configs, name: &str) -> Option<usize> {
    configs.get(name)?.trim().parse().ok()
}
