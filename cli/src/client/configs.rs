//! Describes and alters the configs of topics, brokers and groups.

use super::{Kafka, To};
use crate::failure::Failure;
use crate::output::Ui;
use crate::time::now_ms;
use kq::api::describe_configs::{
    DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsSynonym,
};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq::client::Retry;
use kq::config::{Use, group_config, table, topic};
use kq::error::ErrorCode;
use kq::types::NodeId;

/// Maximum wait for a change to become visible.
const PROPAGATION_WAIT_MS_MAX: i64 = 1_000;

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
}

impl Entity {
    fn resource(&self) -> (i8, String) {
        match self {
            Entity::Topic(name) => (2, name.clone()),
            Entity::Broker(id) => (4, id.to_string()),
            Entity::Cluster => (4, String::new()),
            Entity::Group(name) => (32, name.clone()),
        }
    }

    /// The config source of a value that is set on this entity itself.
    fn source(&self) -> Source {
        Source(match self {
            Entity::Topic(_) => 1,
            Entity::Broker(_) => 2,
            Entity::Cluster => 3,
            Entity::Group(_) => 8,
        })
    }

    /// Returns the request's destination. Only a broker itself knows its own settings.
    fn to(&self, change: Direction) -> To {
        match (self, change) {
            (Entity::Broker(id), _) => To::Broker(*id),
            (_, Direction::Read) => To::Any,
            (_, Direction::Write) => To::Controller,
        }
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Read,
    Write,
}

impl std::fmt::Display for Entity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Entity::Topic(name) => write!(f, "topic {name}"),
            Entity::Broker(id) => write!(f, "broker {id}"),
            Entity::Cluster => f.write_str("cluster"),
            Entity::Group(name) => write!(f, "group {name}"),
        }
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

/// Returns the value of the highest-precedence synonym that matches the predicate.
fn synonym(
    config: &DescribeConfigsResourceResult<'_>,
    holds: &dyn Fn(&DescribeConfigsSynonym<'_>) -> bool,
) -> Option<String> {
    let found = config.synonyms.iter().find(|synonym| holds(synonym))?;
    found.value.as_ref().map(|value| value.to_string())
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

impl Kafka {
    /// Returns each entity's settings sorted by name, or that entity's error.
    ///
    /// # Errors
    /// If no broker is reachable.
    pub fn describe_configs(
        &mut self,
        entities: &[Entity],
        documented: Documented,
    ) -> Result<Vec<Result<Vec<Setting>, Failure>>, Failure> {
        if entities.iter().any(|entity| matches!(entity, Entity::Broker(_))) && self.cluster.brokers.is_empty() {
            self.refresh::<&str>(&[])?;
        }
        // Each broker must be described by itself. Other entities are batched.
        let mut all = Vec::new();
        let mut rest = entities;
        while let Some(first) = rest.first() {
            let same = rest.iter().take_while(|entity| entity.to(Direction::Read) == first.to(Direction::Read));
            let (now, later) = rest.split_at(same.take(500).count());
            all.extend(self.describe_at(first.to(Direction::Read), now, documented)?);
            rest = later;
        }
        Ok(all)
    }

    fn describe_at(
        &mut self,
        to: To,
        entities: &[Entity],
        documented: Documented,
    ) -> Result<Vec<Result<Vec<Setting>, Failure>>, Failure> {
        let resource = |entity: &Entity| {
            let (resource_type, name) = entity.resource();
            DescribeConfigsResource { resource_type, resource_name: name.into(), configuration_keys: None }
        };
        let request = DescribeConfigsRequest {
            resources: entities.iter().map(resource).collect(),
            include_synonyms: true,
            include_documentation: documented == Documented::Yes,
        };
        let answer = self.call::<DescribeConfigs>(to, &request)?;
        let response = answer.read()?;
        let one = |entity: &Entity| {
            let (resource_type, name) = entity.resource();
            let result = response.results.iter().find(|r| r.resource_type == resource_type && r.resource_name == name);
            let Some(result) = result else {
                return Err(Failure::new("BAD_ANSWER", format!("{entity}: missing from the broker's response")));
            };
            let code = ErrorCode::from_code(result.error_code);
            if !code.is_none() {
                return Err(Failure::from_error_code(code, entity, result.error_message.as_deref()));
            }
            let mut settings: Vec<Setting> = result
                .configs
                .iter()
                .map(|config| Setting {
                    name: config.name.to_string(),
                    value: config.value.as_ref().map(|value| value.to_string()),
                    source: Source(config.config_source),
                    read_only: config.read_only,
                    sensitive: config.is_sensitive,
                    default: synonym(config, &|one| Source(one.source) == Source::DEFAULT),
                    // Broker synonyms with another name may use another unit, such as log.retention.hours for
                    // log.retention.ms.
                    inherited: synonym(config, &|one| {
                        Source(one.source) != entity.source() && (resource_type != 4 || one.name == config.name)
                    }),
                    about: config.documentation.as_ref().filter(|text| !text.is_empty()).map(|text| text.to_string()),
                })
                .collect();
            settings.sort_by(|a, b| a.name.cmp(&b.name));
            Ok(settings)
        };
        Ok(entities.iter().map(one).collect())
    }

    /// Warns about each of these settings that the cluster accepts but ignores. This is only known for kqd.
    pub fn warn_ineffective<'a>(&mut self, ui: &Ui, entity: &Entity, names: impl IntoIterator<Item = &'a str>) {
        for name in names {
            let usage = match entity {
                Entity::Topic(_) => topic::find(name).map(|setting| setting.usage),
                Entity::Group(_) => group_config::find(name).map(|setting| setting.usage),
                Entity::Broker(_) | Entity::Cluster => table::known(name).map(|known| match known {
                    table::KnownName::Setting(setting) => setting.usage,
                    table::KnownName::Prefix(why) => Use::Accepted(why),
                }),
            };
            if let Some(Use::Accepted(why)) = usage
                && self.is_kqd()
            {
                ui.warn(format!("{name} has no effect: {why}"));
            }
        }
    }

    /// Rejects setting names that kqd does not know. Like Kafka, which allows them for plugins, kqd would store them
    /// without effect.
    ///
    /// # Errors
    /// `INVALID_CONFIG`, with the closest known name.
    pub fn check_names<'a>(
        &mut self,
        entity: &Entity,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), Failure> {
        match names.into_iter().find_map(|name| kq::config::change::check_broker_name(name).err()) {
            Some(error) if matches!(entity, Entity::Broker(_) | Entity::Cluster) && self.is_kqd() => {
                Err(Failure::from_error_code(ErrorCode::InvalidConfig, entity.to_string(), Some(&error.to_string())))
            }
            _ => Ok(()),
        }
    }

    fn is_kqd(&mut self) -> bool {
        self.link(To::Any).is_ok_and(|link| link.is_kqd())
    }

    /// Changes settings of one entity.
    ///
    /// # Errors
    /// If no broker is reachable, or the broker rejects the change.
    pub fn alter_configs(
        &mut self,
        entity: &Entity,
        changes: &[(Change, String, Option<String>)],
        validate_only: ValidateOnly,
    ) -> Result<(), Failure> {
        self.refresh::<&str>(&[])?;
        let (resource_type, name) = entity.resource();
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type,
                resource_name: name.into(),
                configs: changes
                    .iter()
                    .map(|(change, name, value)| AlterableConfig {
                        name: name.as_str().into(),
                        config_operation: *change as i8,
                        value: value.as_deref().map(Into::into),
                    })
                    .collect(),
            }],
            validate_only: validate_only == ValidateOnly::Yes,
        };
        let answer = self.call::<IncrementalAlterConfigs>(entity.to(Direction::Write), &request)?;
        let response = answer.read()?;
        for result in &response.responses {
            let code = ErrorCode::from_code(result.error_code);
            if !code.is_none() {
                return Err(Failure::from_error_code(code, entity, result.error_message.as_deref()));
            }
        }
        if validate_only == ValidateOnly::No { self.await_config_change(entity, changes) } else { Ok(()) }
    }

    /// Waits until DescribeConfigs shows the changes, which propagate asynchronously. The wait is bounded, because a
    /// broker may normalize a value so that it never matches.
    fn await_config_change(
        &mut self,
        entity: &Entity,
        changes: &[(Change, String, Option<String>)],
    ) -> Result<(), Failure> {
        let mut retry = Retry::until(now_ms().saturating_add(PROPAGATION_WAIT_MS_MAX));
        loop {
            let settings = self.describe_configs(std::slice::from_ref(entity), Documented::No)?.remove(0)?;
            let value = |name: &str| settings.iter().find(|s| s.name == name).and_then(|s| s.value.as_deref());
            let has = |list: Option<&str>, item: Option<&str>| {
                list.is_some_and(|list| list.split(',').any(|part| Some(part.trim()) == item))
            };
            let seen = changes.iter().all(|(change, name, wanted)| match change {
                Change::Set => value(name).is_none_or(|value| Some(value) == wanted.as_deref()),
                Change::Append => has(value(name), wanted.as_deref()),
                Change::Subtract => !has(value(name), wanted.as_deref()),
                Change::Unset => true,
            });
            if seen || !self.pause(&mut retry) {
                return Ok(());
            }
        }
    }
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
