//! Reads the resources of a cluster. A listing that fails is an error, never an empty list.

use super::change::Field;
use super::declared::Limits;
use crate::admin::acls::explain::broker_settings;
use crate::admin::configs::{
    Documented, Entity, RESOURCES_PER_REQUEST_MAX, ResourceKind, Setting, describe_configs, describe_configs_at,
    list_resources,
};
use crate::admin::mirror::state::Mirror;
use crate::admin::mirror::{NO_MIRRORS, list_mirrors};
use crate::admin::moves::moves_if_supported;
use crate::admin::quotas::{self, Matching, list_quotas};
use crate::admin::users::list_credentials;
use crate::connection::{Kafka, To};
use crate::procedures::throttle::{FOLLOWER_REPLICAS, LEADER_REPLICAS};
use crate::records::offsets::{LATEST, list_offsets, select_partitions};
use kq::api::list_config_resources::ListConfigResources;
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, TopicId};
use kq_cli_base::failure::{Failure, unless_denied};
use kq_config::security::Mechanism;
use kq_security::quota_config::QuotaEntity;
use std::collections::{BTreeMap, BTreeSet};

/// The settings whose effective values a plan needs. Of the others, only overrides are kept.
const EFFECTIVE: [&str; 8] = [
    kq_config::declared!(Topic, "cleanup.policy"),
    kq_config::declared!(Topic, "delete.retention.ms"),
    kq_config::declared!(Topic, "min.compaction.lag.ms"),
    kq_config::declared!(Topic, "min.insync.replicas"),
    kq_config::declared!(Topic, "remote.backup.enable"),
    kq_config::declared!(Topic, "remote.storage.enable"),
    kq_config::declared!(Topic, "retention.bytes"),
    kq_config::declared!(Topic, "retention.ms"),
];

/// The settings of a topic or group.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub overrides: BTreeMap<String, String>,
    /// The values of [`EFFECTIVE`] that apply without an override, as far as the broker reports them.
    pub inherited: BTreeMap<&'static str, String>,
    pub is_throttled: bool,
}

impl Settings {
    fn new(entity: &Entity, described: Vec<Setting>) -> Settings {
        let mut settings = Settings::default();
        for Setting { name, value, source, inherited, .. } in described {
            let is_own = source == entity.source();
            if let Some(known) = EFFECTIVE.into_iter().find(|known| *known == name) {
                settings.inherited.extend(if is_own { inherited } else { value.clone() }.map(|value| (known, value)));
            }
            match value.filter(|_| is_own) {
                Some(_) if [LEADER_REPLICAS, FOLLOWER_REPLICAS].contains(&name.as_str()) => {
                    settings.is_throttled = true
                }
                value => settings.overrides.extend(value.map(|value| (name, value))),
            }
        }
        settings
    }

    /// The effective value once these overrides have changed.
    pub(crate) fn after<'a>(&'a self, changes: &'a [Field], name: &str) -> Option<&'a str> {
        match changes.iter().find(|field| field.name == name) {
            Some(field) => field.after.as_ref().or_else(|| self.inherited.get(name)).map(String::as_str),
            None => self.effective(name),
        }
    }

    pub(crate) fn effective(&self, name: &str) -> Option<&str> {
        self.overrides.get(name).or_else(|| self.inherited.get(name)).map(String::as_str)
    }
}

#[derive(Debug)]
pub(crate) struct Topic {
    pub id: TopicId,
    pub partitions: i32,
    /// The replica counts of the partitions, once their reassignments are complete.
    pub factors: BTreeSet<usize>,
    /// A reassignment in progress changes the number of replicas.
    pub is_resizing: bool,
    /// The smallest ISR of the partitions that have a replica out of sync. It is 0 for an offline partition.
    pub smallest_isr: Option<usize>,
    pub settings: Settings,
}

/// The iteration count of each credential of a user.
pub(crate) type Credentials = BTreeMap<Mechanism, i32>;

/// Whether brokers manage the topic themselves.
pub(crate) fn is_internal(kafka: &Kafka, name: &str) -> bool {
    kq::mirror::is_internal_topic(name) || kafka.topic(name).is_ok_and(|topic| topic.internal)
}

/// Returns the existing topics that are selected and not internal.
pub(crate) fn topics(
    kafka: &mut Kafka,
    is_selected: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, Topic>, Failure> {
    kafka.reset_deadline();
    let moves = unless_denied(moves_if_supported(kafka))?;
    kafka.refresh_all()?;
    let names = kafka.cluster.topics.keys().filter(|name| is_selected(name) && !is_internal(kafka, name));
    let names: Vec<String> = names.cloned().collect();
    let mut topics = BTreeMap::new();
    for (name, settings) in settings(kafka, ResourceKind::Topic, &names)? {
        let live = kafka.topic(&name)?;
        let id = live.id;
        let partitions = live.partitions.len() as i32;
        let isrs = live.partitions.iter().map(|it| (it.leader.map_or(0, |_| it.isr.len()), it.replicas.len()));
        let smallest_isr = isrs.filter(|(isr, replicas)| isr < replicas).map(|(isr, _)| isr).min();
        let mut topic = Topic { id, partitions, factors: BTreeSet::new(), is_resizing: false, smallest_isr, settings };
        for partition in &live.partitions {
            let moving = moves.get(&(name.clone(), partition.index));
            topic.factors.insert(moving.map_or(partition.replicas.len(), |moving| moving.target().len()));
            topic.is_resizing |= moving.is_some_and(|moving| moving.adding.len() != moving.removing.len());
        }
        topics.insert(name, topic);
    }
    Ok(topics)
}

/// The sum of each topic's end offsets, which grows while a producer writes.
pub(crate) fn written<'a>(
    kafka: &mut Kafka,
    names: impl Iterator<Item = &'a String>,
) -> Result<BTreeMap<String, i64>, Failure> {
    let partitions = names.map(|name| select_partitions(kafka, name, &[])).collect::<Result<Vec<_>, _>>()?.concat();
    let mut sums = BTreeMap::<String, i64>::new();
    kafka.reset_deadline();
    for ((topic, index), end) in list_offsets(kafka, &partitions, LATEST)? {
        let (end, _) =
            end.map_err(|code| Failure::from_error_code(code, format!("topic {topic}, partition {index}"), None))?;
        let sum = sums.entry(topic).or_default();
        *sum = sum.wrapping_add(end);
    }
    Ok(sums)
}

/// Returns the settings of topics or groups. A topic that has been deleted meanwhile is left out.
pub(crate) fn settings(
    kafka: &mut Kafka,
    kind: ResourceKind,
    names: &[String],
) -> Result<BTreeMap<String, Settings>, Failure> {
    settings_unless(kafka, kind, names, ErrorCode::UnknownTopicOrPartition)
}

/// Leaves out the resources that have the error `skipped`.
fn settings_unless(
    kafka: &mut Kafka,
    kind: ResourceKind,
    names: &[String],
    skipped: ErrorCode,
) -> Result<BTreeMap<String, Settings>, Failure> {
    let mut all = BTreeMap::new();
    for batch in names.chunks(RESOURCES_PER_REQUEST_MAX) {
        kafka.reset_deadline();
        let entities: Vec<Entity> = batch.iter().map(|name| Entity::new(kind, name)).collect();
        let described = describe_configs_at(kafka, To::Any, &entities, Documented::No)?;
        for ((name, entity), described) in batch.iter().zip(&entities).zip(described) {
            match described {
                Err(failure) if failure.is(skipped) => {}
                described => drop(all.insert(name.clone(), Settings::new(entity, described?))),
            }
        }
    }
    Ok(all)
}

/// Returns the selected groups that have settings, or `None` before Kafka 4.1, which cannot list them.
pub(crate) fn groups(
    kafka: &mut Kafka,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Option<BTreeMap<String, Settings>>, Failure> {
    groups_unless(kafka, is_selected, ErrorCode::None)
}

/// The groups with settings that the caller may read. Nothing is pruned on this basis.
pub(crate) fn visible_groups(kafka: &mut Kafka) -> Result<BTreeMap<String, Settings>, Failure> {
    Ok(unless_denied(groups_unless(kafka, |_| true, ErrorCode::GroupAuthorizationFailed))?.unwrap_or_default())
}

fn groups_unless(
    kafka: &mut Kafka,
    is_selected: impl Fn(&str) -> bool,
    skipped: ErrorCode,
) -> Result<Option<BTreeMap<String, Settings>>, Failure> {
    kafka.reset_deadline();
    if !kafka.link(To::Any)?.connection().version_of::<ListConfigResources>().is_ok_and(|version| version >= 1) {
        return Ok(None);
    }
    let mut names = list_resources(kafka, ResourceKind::Group)?;
    names.retain(|name| is_selected(name));
    let mut groups = settings_unless(kafka, ResourceKind::Group, &names, skipped)?;
    groups.retain(|_, settings| !settings.overrides.is_empty());
    Ok(Some(groups))
}

pub(crate) fn users(kafka: &mut Kafka) -> Result<BTreeMap<String, Credentials>, Failure> {
    kafka.reset_deadline();
    let mut users: BTreeMap<String, Credentials> = BTreeMap::new();
    for credential in list_credentials(kafka, To::Any, None)? {
        users.entry(credential.user).or_default().insert(credential.mechanism, credential.iterations);
    }
    Ok(users)
}

/// Returns the limits of each entity, with the entity as the broker spells it.
pub(crate) fn quotas(kafka: &mut Kafka) -> Result<BTreeMap<QuotaEntity, (quotas::Entity, Limits)>, Failure> {
    kafka.reset_deadline();
    let mut all = BTreeMap::new();
    for (entity, limits) in list_quotas(kafka, To::Any, &[], Matching::Contains)? {
        let names =
            entity.0.iter().map(|(kind, name)| (kind.as_str(), Some(name.as_str()).filter(|it| !it.is_empty())));
        let key = QuotaEntity::from_components(names).map_err(|why| {
            Failure::new("UNSUPPORTED_QUOTA", format!("cannot manage the quota of {entity}")).because(why)
        })?;
        all.insert(key, (entity, limits.into_iter().collect_map()));
    }
    Ok(all)
}

pub(crate) fn client_entity(entity: &QuotaEntity) -> quotas::Entity {
    let names = entity.components().into_iter();
    quotas::Entity(names.map(|(kind, name)| (kind.to_owned(), name.unwrap_or_default().to_owned())).collect())
}

pub(crate) fn mirrors(kafka: &mut Kafka) -> Result<Vec<Mirror>, Failure> {
    kafka.reset_deadline();
    list_mirrors(kafka).or_else(|failure| if failure.code == NO_MIRRORS { Ok(Vec::new()) } else { Err(failure) })
}

/// A static setting of the broker with the lowest id.
pub(crate) fn broker_setting(kafka: &mut Kafka, name: &str) -> Result<Option<String>, Failure> {
    Ok(broker_settings(kafka)?.into_iter().find(|setting| setting.name == name).and_then(|setting| setting.value))
}

/// The shortest default retention of all brokers, if all of them report it. Kafka names no synonym in hours.
pub(crate) fn default_retention_ms(kafka: &mut Kafka) -> Option<i64> {
    kafka.reset_deadline();
    let brokers: Vec<Entity> = kafka.cluster.brokers.keys().map(|id| Entity::Broker(*id)).collect();
    let of_broker = |settings: Vec<Setting>| {
        let units = [
            (kq_config::declared!(Broker, "log.retention.ms"), 1),
            (kq_config::declared!(Broker, "log.retention.minutes"), 60_000),
            (kq_config::declared!(Broker, "log.retention.hours"), 3_600_000),
        ];
        units.into_iter().find_map(|(name, unit_ms)| {
            let value: i64 = settings.iter().find(|setting| setting.name == name)?.value.as_ref()?.parse().ok()?;
            Some(value.saturating_mul(unit_ms).max(-1))
        })
    };
    let described = describe_configs(kafka, &brokers, Documented::No).ok()?;
    let all: Vec<i64> = described.into_iter().map(|settings| of_broker(settings.ok()?)).collect::<Option<_>>()?;
    // As an unsigned number, -1 is the longest.
    all.into_iter().min_by_key(|ms| ms.cast_unsigned())
}
