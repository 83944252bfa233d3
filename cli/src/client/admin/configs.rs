//! Describes and alters the configs of topics, brokers, loggers, groups and client metrics, through the brokers' or the
//! controllers' listeners (KIP-919).

use super::propagation::await_propagation;
use super::security_changes::batch_with_controller;
use crate::connection::{Kafka, Outcomes, To, check};
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::api::describe_configs::{
    DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq::api::list_config_resources::{ListConfigResources, ListConfigResourcesRequest};
use kq::client::Broker;
use kq_base::collections::SharedSort;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::units::find_setting;
use kq_config::setting::list;
use kq_config::{Kind, Use, group_config, table, topic};
use std::collections::BTreeMap;
use std::fmt;

/// Maximum resources in one DescribeConfigs request.
pub(crate) const RESOURCES_PER_REQUEST_MAX: usize = 500;
/// DescribeCluster's endpoint type for controllers.
const CONTROLLER_ENDPOINTS: i8 = 2;

/// The listeners that the bootstrap addresses belong to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bootstrap {
    Brokers,
    Controllers,
}

/// A resource type. The discriminant is its wire value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ResourceKind {
    Topic = 2,
    Broker = 4,
    BrokerLogger = 8,
    ClientMetrics = 16,
    Group = 32,
}

impl ResourceKind {
    /// The singular name that Kafka's tools print.
    pub fn noun(self) -> &'static str {
        match self {
            ResourceKind::Topic => "topic",
            ResourceKind::Broker => "broker",
            ResourceKind::BrokerLogger => "broker-logger",
            ResourceKind::ClientMetrics => "client-metric",
            ResourceKind::Group => "group",
        }
    }
}

/// A config resource.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Entity {
    /// A topic by name.
    Topic(String),
    /// A broker by id.
    Broker(NodeId),
    /// The dynamic defaults of all brokers.
    Cluster,
    /// A group by id (KIP-848).
    Group(String),
    /// The log levels of a node.
    BrokerLogger(NodeId),
    /// A client metrics subscription by name (KIP-714).
    ClientMetrics(String),
}

impl Entity {
    /// Returns the entity that Kafka's tools call `name`. A broker without an id stands for the cluster.
    pub fn new(kind: ResourceKind, name: &str) -> Entity {
        match kind {
            ResourceKind::Topic => Entity::Topic(name.to_owned()),
            ResourceKind::Broker => name.parse().map_or(Entity::Cluster, Entity::Broker),
            ResourceKind::BrokerLogger => Entity::BrokerLogger(name.parse().unwrap_or(-1)),
            ResourceKind::ClientMetrics => Entity::ClientMetrics(name.to_owned()),
            ResourceKind::Group => Entity::Group(name.to_owned()),
        }
    }

    fn resource(&self) -> (ResourceKind, String) {
        match self {
            Entity::Topic(name) => (ResourceKind::Topic, name.clone()),
            Entity::Broker(id) => (ResourceKind::Broker, id.to_string()),
            Entity::Cluster => (ResourceKind::Broker, String::new()),
            Entity::Group(name) => (ResourceKind::Group, name.clone()),
            Entity::BrokerLogger(id) => (ResourceKind::BrokerLogger, id.to_string()),
            Entity::ClientMetrics(name) => (ResourceKind::ClientMetrics, name.clone()),
        }
    }

    /// The config source of a value that is set on this entity itself.
    pub fn source(&self) -> Source {
        Source(match self {
            Entity::Topic(_) => 1,
            Entity::Broker(_) => 2,
            Entity::Cluster => 3,
            Entity::BrokerLogger(_) => 6,
            Entity::ClientMetrics(_) => 7,
            Entity::Group(_) => 8,
        })
    }

    /// The node that the entity belongs to, if it belongs to a single one. Only that node knows its settings.
    fn node(&self) -> Option<NodeId> {
        match self {
            Entity::Broker(id) | Entity::BrokerLogger(id) => Some(*id),
            _ => None,
        }
    }

    /// The node that can describe this entity.
    pub fn described_by(&self, bootstrap: Bootstrap) -> To {
        let any = if bootstrap == Bootstrap::Brokers { To::Any } else { To::Controller };
        self.node().map_or(any, To::Broker)
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = self.resource();
        if *self == Entity::Cluster { f.write_str("cluster") } else { write!(f, "{} {name}", kind.noun()) }
    }
}

/// The effective value of one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    pub name: String,
    /// `None` if the setting is sensitive or unset.
    pub value: Option<String>,
    pub source: Source,
    /// Whether it can only be changed in the broker's configuration file.
    pub read_only: bool,
    /// Whether the broker hides the value.
    pub sensitive: bool,
    /// The default value, if the broker reports it.
    pub default: Option<String>,
    /// The value that applies without this entity's override, if the broker reports it.
    pub inherited: Option<String>,
    /// The documentation, if the broker reports it.
    pub about: Option<String>,
    /// All values that could apply, in order of precedence.
    pub synonyms: Vec<Synonym>,
}

/// A value that could apply to a setting, and its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synonym {
    pub name: String,
    /// `None` if the setting is sensitive or unset.
    pub value: Option<String>,
    pub source: Source,
}

impl Synonym {
    /// The value in the unit of the setting `name`, such as that of log.retention.hours in ms. `None` if it is no whole number there.
    fn in_unit_of(&self, name: &str) -> Option<String> {
        let value = self.value.as_ref()?;
        let Ok(number @ 0..) = value.trim().parse::<i64>() else { return Some(value.clone()) };
        let ms = number.checked_mul(unit_ms(&self.name))?;
        if ms % unit_ms(name) == 0 { Some((ms / unit_ms(name)).to_string()) } else { None }
    }
}

/// 1 for a setting in milliseconds, and for one that is no duration.
fn unit_ms(name: &str) -> i64 {
    match name.rsplit('.').next() {
        Some("hours") => 3_600_000,
        Some("minutes") => 60_000,
        _ => 1,
    }
}

impl Setting {
    fn new(entity: &Entity, config: &DescribeConfigsResourceResult<'_>) -> Setting {
        let synonyms = config.synonyms.iter().map(|synonym| Synonym {
            name: synonym.name.to_string(),
            value: synonym.value.as_deref().map(str::to_owned),
            source: Source(synonym.source),
        });
        let synonyms: Vec<Synonym> = synonyms.collect();
        let default = synonyms.iter().find(|synonym| synonym.source == Source::DEFAULT);
        let inherited = synonyms.iter().find(|synonym| synonym.source != entity.source());
        Setting {
            name: config.name.to_string(),
            value: config.value.as_deref().map(str::to_owned),
            source: Source(config.config_source),
            read_only: config.read_only,
            sensitive: config.is_sensitive,
            default: default.and_then(|synonym| synonym.in_unit_of(&config.name)),
            inherited: inherited.and_then(|synonym| synonym.in_unit_of(&config.name)),
            about: config.documentation.as_deref().filter(|text| !text.is_empty()).map(str::to_owned),
            synonyms,
        }
    }
}

/// Kafka's `ConfigSource`: the origin of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source(pub i8);

impl Source {
    /// The built-in default.
    pub const DEFAULT: Source = Source(5);

    /// Returns the name that Kafka's tools print.
    pub fn name(self) -> &'static str {
        match self.0 {
            1 => "DYNAMIC_TOPIC_CONFIG",
            2 => "DYNAMIC_BROKER_CONFIG",
            3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            4 => "STATIC_BROKER_CONFIG",
            5 => "DEFAULT_CONFIG",
            6 => "DYNAMIC_BROKER_LOGGER_CONFIG",
            7 => "DYNAMIC_CLIENT_METRICS_CONFIG",
            8 => "DYNAMIC_GROUP_CONFIG",
            _ => "UNKNOWN",
        }
    }
}

/// An IncrementalAlterConfigs operation (KIP-339).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Set the value.
    Set = 0,
    /// Reset to the default.
    Unset = 1,
    /// Add to a list.
    Append = 2,
    /// Remove from a list.
    Subtract = 3,
}

/// An operation, the name of a setting, and a value.
pub type Alteration = (Change, String, Option<String>);

/// Changes to the configs of one entity, as Kafka's tools take them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigChanges {
    pub set: BTreeMap<String, String>,
    pub delete: Vec<String>,
}

impl ConfigChanges {
    pub fn alterations(&self) -> Vec<Alteration> {
        let deleted = self.delete.iter().map(|name| (Change::Unset, name.clone(), Some(String::new())));
        deleted.chain(self.set.iter().map(|(name, value)| (Change::Set, name.clone(), Some(value.clone())))).collect()
    }
}

/// Refreshes the nodes and the controller. With [`Bootstrap::Controllers`], the controllers take the place of the
/// brokers in the cached metadata.
///
/// # Errors
/// Those of [`Kafka::call`], or the listener is of the other type.
pub fn refresh_nodes(kafka: &mut Kafka, bootstrap: Bootstrap) -> Result<(), Failure> {
    if bootstrap == Bootstrap::Brokers {
        return kafka.refresh::<&str>(&[]);
    }
    let request = DescribeClusterRequest { endpoint_type: CONTROLLER_ENDPOINTS, ..Default::default() };
    let answer = kafka.call::<DescribeCluster>(To::Any, &request)?;
    let response = answer.read()?;
    check(response.error_code, "cannot list the controllers", response.error_message.as_deref())?;
    kafka.cluster.id = Some(response.cluster_id.to_string());
    kafka.cluster.controller = Some(response.controller_id).filter(|id| *id >= 0);
    kafka.cluster.brokers.clear();
    for node in &response.brokers {
        let id = node.broker_id;
        let port = u16::try_from(node.port).unwrap_or(0);
        kafka.cluster.brokers.insert(id, Broker { id, host: node.host.to_string(), port, rack: None });
    }
    Ok(())
}

/// Returns the names of the resources of one type that have configs (KIP-1142).
///
/// # Errors
/// Those of [`Kafka::call`], or the broker's error.
pub fn list_resources(kafka: &mut Kafka, kind: ResourceKind) -> Result<Vec<String>, Failure> {
    let has_filter = kafka.supports::<ListConfigResources>(To::Any, 1)?;
    let request = ListConfigResourcesRequest { resource_types: if has_filter { vec![kind as i8] } else { Vec::new() } };
    let answer = kafka.call::<ListConfigResources>(To::Any, &request)?;
    let response = answer.read()?;
    check(response.error_code, "cannot list config resources", None)?;
    // Version 0 has no filter and lists client metrics.
    let resources = response.config_resources.iter().filter(|resource| resource.resource_type == kind as i8);
    Ok(resources.map(|resource| resource.resource_name.to_string()).collect())
}

/// Returns each entity's settings sorted by name, or that entity's error.
///
/// # Errors
/// If no broker is reachable.
pub fn describe_configs(
    kafka: &mut Kafka,
    entities: &[Entity],
    documented: Documented,
) -> Result<Vec<Result<Vec<Setting>, Failure>>, Failure> {
    if entities.iter().any(|entity| entity.node().is_some()) && kafka.cluster.brokers.is_empty() {
        kafka.refresh::<&str>(&[])?;
    }
    let mut all: Vec<Result<Vec<Setting>, Failure>> = Vec::new();
    for batch in entities.chunk_by(|a, b| a.node() == b.node()) {
        all.extend(describe_configs_at(kafka, batch[0].described_by(Bootstrap::Brokers), batch, documented)?);
    }
    for settings in all.iter_mut().flatten() {
        settings.shared_sort_by(|a, b| a.name.cmp(&b.name));
    }
    Ok(all)
}

/// Like [`describe_configs`], but asks one node and keeps its order of the settings.
///
/// # Errors
/// Those of [`Kafka::call`].
pub fn describe_configs_at(
    kafka: &mut Kafka,
    to: To,
    entities: &[Entity],
    documented: Documented,
) -> Result<Vec<Result<Vec<Setting>, Failure>>, Failure> {
    describe_named_configs(kafka, to, entities, None, documented)
}

/// Like [`describe_configs_at`], for only one setting if it has a `name`. kqd lists some only on such a request.
///
/// # Errors
/// Those of [`Kafka::call`].
pub(crate) fn describe_named_configs(
    kafka: &mut Kafka,
    to: To,
    entities: &[Entity],
    name: Option<&'static str>,
    documented: Documented,
) -> Result<Vec<Result<Vec<Setting>, Failure>>, Failure> {
    let resource = |entity: &Entity| {
        let configuration_keys = name.map(|name| vec![name.into()]);
        let (kind, name) = entity.resource();
        DescribeConfigsResource { resource_type: kind as i8, resource_name: name.into(), configuration_keys }
    };
    let mut all = Vec::new();
    for batch in entities.chunks(RESOURCES_PER_REQUEST_MAX) {
        let request = DescribeConfigsRequest {
            resources: batch.iter().map(resource).collect(),
            include_synonyms: kafka.supports::<DescribeConfigs>(to, 1)?,
            include_documentation: documented == Documented::Yes && kafka.supports::<DescribeConfigs>(to, 3)?,
        };
        let answer = kafka.call::<DescribeConfigs>(to, &request)?;
        let response = answer.read()?;
        all.extend(batch.iter().map(|entity| -> Result<Vec<Setting>, Failure> {
            let (kind, name) = entity.resource();
            let result = response.results.iter().find(|r| r.resource_type == kind as i8 && r.resource_name == name);
            let result = result.ok_or_else(|| missing_from_response(entity))?;
            check(result.error_code, entity, result.error_message.as_deref())?;
            Ok(result.configs.iter().map(|config| Setting::new(entity, config)).collect())
        }));
    }
    Ok(all)
}

/// Returns a warning for each of these settings that the cluster accepts but ignores. This is only known for kqd.
pub fn ineffective_settings<'a>(
    kafka: &mut Kafka,
    entity: &Entity,
    names: impl IntoIterator<Item = &'a str>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for name in names {
        let usage = match entity {
            Entity::Topic(_) => topic::find(name).map(|setting| setting.usage),
            Entity::Group(_) => group_config::find(name).map(|setting| setting.usage),
            Entity::Broker(_) | Entity::Cluster => table::known(name).map(|known| match known {
                table::KnownName::Setting(setting) => setting.usage,
                table::KnownName::Prefix(why) => Use::Accepted(why),
            }),
            Entity::BrokerLogger(_) | Entity::ClientMetrics(_) => None,
        };
        if let Some(Use::Accepted(why)) = usage
            && kafka.is_kqd()
        {
            warnings.push(format!("{name} has no effect: {why}"));
        }
    }
    warnings
}

/// Rejects setting names that kqd does not know. Like Kafka, which allows them for plugins, kqd would store them
/// without effect.
///
/// # Errors
/// `INVALID_CONFIG`, with the closest known name.
pub fn check_names<'a>(
    kafka: &mut Kafka,
    entity: &Entity,
    names: impl IntoIterator<Item = &'a str>,
) -> Result<(), Failure> {
    match names.into_iter().find_map(|name| kq_config::change::check_broker_name(name).err()) {
        Some(error) if matches!(entity, Entity::Broker(_) | Entity::Cluster) && kafka.is_kqd() => {
            Err(Failure::from_error_code(ErrorCode::InvalidConfig, entity.to_string(), Some(&error.to_string())))
        }
        _ => Ok(()),
    }
}

/// Changes settings of one entity, and waits briefly until the brokers show the change.
///
/// # Errors
/// If no broker is reachable, or the broker rejects the change.
pub fn alter_configs(
    kafka: &mut Kafka,
    entity: &Entity,
    changes: &[Alteration],
    validate_only: ValidateOnly,
) -> Result<(), Failure> {
    alter_configs_through(kafka, Bootstrap::Brokers, entity, changes, validate_only)
}

/// Like [`alter_configs`], through either type of listener.
///
/// # Errors
/// See [`alter_configs`].
pub fn alter_configs_through(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    entity: &Entity,
    changes: &[Alteration],
    validate_only: ValidateOnly,
) -> Result<(), Failure> {
    alter_many_configs(kafka, bootstrap, &[(entity, changes)], validate_only)?.remove(0)
}

/// Changes several entities with one request, and so with one metadata commit. A node's own entity must be alone.
///
/// # Errors
/// If no broker is reachable.
pub(crate) fn alter_many_configs(
    kafka: &mut Kafka,
    bootstrap: Bootstrap,
    batch: &[(&Entity, &[Alteration])],
    validate_only: ValidateOnly,
) -> Result<Outcomes, Failure> {
    let Some((first, _)) = batch.first() else { return Ok(Vec::new()) };
    let resources = batch.iter().map(|(entity, changes)| {
        let (kind, name) = entity.resource();
        let configs = changes.iter().map(|(change, name, value)| AlterableConfig {
            name: name.as_str().into(),
            config_operation: *change as i8,
            value: value.as_deref().map(Into::into),
        });
        AlterConfigsResource { resource_type: kind as i8, resource_name: name.into(), configs: configs.collect() }
    });
    let validate_only = validate_only == ValidateOnly::Yes;
    let request = IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only };
    // A broker validates a change to its own configs and forwards it. A standby controller does not forward.
    let is_logger = matches!(first, Entity::BrokerLogger(_));
    let node = first.node().filter(|_| is_logger || bootstrap == Bootstrap::Brokers);
    let outcomes = batch_with_controller(kafka, bootstrap, |kafka| {
        let answer = kafka.call::<IncrementalAlterConfigs>(node.map_or(To::Controller, To::Broker), &request)?;
        let results = answer.read()?.responses;
        let outcomes = batch.iter().map(|(entity, _)| {
            let (kind, name) = entity.resource();
            let result = results.iter().find(|r| r.resource_type == kind as i8 && r.resource_name == name);
            let result = result.ok_or_else(|| missing_from_response(entity))?;
            check(result.error_code, entity, result.error_message.as_deref())
        });
        Ok(outcomes.collect())
    })?;
    // Log levels are not metadata: the node has already applied them. The last change stands for all.
    if let Some(last) = outcomes.iter().rposition(Result::is_ok).filter(|_| !validate_only && !is_logger) {
        let (entity, changes) = batch[last];
        let nodes = kafka.cluster.brokers.keys().copied();
        let nodes: Vec<NodeId> = nodes.filter(|id| entity.node().is_none_or(|owner| owner == *id)).collect();
        await_propagation(kafka, &nodes, |kafka, id| {
            let entities = std::slice::from_ref(entity);
            let settings = describe_configs_at(kafka, To::Broker(id), entities, Documented::No)?.remove(0)?;
            Ok(changes.iter().all(|change| is_shown(change, &settings, entity.source())))
        });
    }
    Ok(outcomes)
}

/// Whether the settings show a change at `source`. Brokers normalize the spelling, and hide sensitive values.
fn is_shown((change, name, wanted): &Alteration, settings: &[Setting], source: Source) -> bool {
    let setting = settings.iter().find(|setting| setting.name == *name);
    let is_own = setting.is_some_and(|setting| setting.source == source);
    // A setting without a definition may be a list, and other text is the same as a list of one item.
    let kind = find_setting(name).map_or(Kind::List, |setting| setting.kind);
    let shown = setting.and_then(|setting| setting.value.as_deref()).map(|value| kind.normalize(value));
    let wanted = kind.normalize(wanted.as_deref().unwrap_or_default());
    let is_listed = |item: &str| shown.as_deref().is_some_and(|shown| list(shown).any(|other| other == item));
    match change {
        Change::Set => is_own && shown.as_ref().is_none_or(|shown| *shown == wanted),
        Change::Unset => !is_own,
        Change::Append => list(&wanted).all(is_listed),
        Change::Subtract => !list(&wanted).any(is_listed),
    }
}

fn missing_from_response(entity: &Entity) -> Failure {
    Failure::new("BAD_ANSWER", format!("{entity}: missing from the broker's response"))
}

/// Whether to request the documentation of settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Documented {
    Yes,
    No,
}

/// Whether a change is only validated, not applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ValidateOnly {
    Yes,
    No,
}

impl From<bool> for ValidateOnly {
    fn from(dry_run: bool) -> Self {
        if dry_run { ValidateOnly::Yes } else { ValidateOnly::No }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_synonym_is_shown_in_the_unit_of_its_setting() {
        for (synonym, value, setting, expected) in [
            ("log.retention.hours", "168", "retention.ms", Some("604800000")),
            ("log.retention.hours", "-1", "log.retention.ms", Some("-1")),
            ("log.retention.hours", "2", "log.retention.minutes", Some("120")),
            ("log.retention.ms", "5", "log.retention.hours", None),
            ("log.cleanup.policy", "delete", "cleanup.policy", Some("delete")),
        ] {
            let found = Synonym { name: synonym.into(), value: Some(value.into()), source: Source::DEFAULT };
            assert_eq!(found.in_unit_of(setting).as_deref(), expected, "{synonym}={value} for {setting}");
        }
    }
}
