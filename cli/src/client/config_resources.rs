//! Config resources as Kafka's admin client presents them: every resource type, all synonyms, entries in the broker's
//! order, and optionally through the controllers' listeners (KIP-919). `kq`'s own commands use [`super::configs`].

use super::configs::{Change, Source};
use super::{Kafka, To};
use crate::failure::Failure;
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::api::describe_configs::{
    DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq::api::list_config_resources::{ListConfigResources, ListConfigResourcesRequest};
use kq::client::Broker;
use kq::error::ErrorCode;
use kq::types::NodeId;
use std::collections::BTreeMap;
use std::fmt;

/// Maximum resources in one DescribeConfigs request.
const RESOURCES_PER_REQUEST_MAX: usize = 500;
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

/// A resource that has configs. The broker with the empty name holds the defaults of all brokers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Resource<'a> {
    pub kind: ResourceKind,
    pub name: &'a str,
}

impl Resource<'_> {
    /// The config source of a value that is set on this resource itself.
    pub fn source(&self) -> Source {
        Source(match self.kind {
            ResourceKind::Topic => 1,
            ResourceKind::Broker if self.name.is_empty() => 3,
            ResourceKind::Broker => 2,
            ResourceKind::BrokerLogger => 6,
            ResourceKind::ClientMetrics => 7,
            ResourceKind::Group => 8,
        })
    }

    /// The node that can describe this resource.
    pub fn described_by(&self, bootstrap: Bootstrap) -> To {
        match (self.node(), bootstrap) {
            (Some(id), _) => To::Broker(id),
            (None, Bootstrap::Brokers) => To::Any,
            (None, Bootstrap::Controllers) => To::Controller,
        }
    }

    /// The node that the resource belongs to, if it belongs to a single one.
    fn node(&self) -> Option<NodeId> {
        self.name.parse().ok().filter(|_| matches!(self.kind, ResourceKind::Broker | ResourceKind::BrokerLogger))
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.noun(), if self.name.is_empty() { "defaults" } else { self.name })
    }
}

/// A value and its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigValue {
    pub name: String,
    /// `None` if the config is sensitive or unset.
    pub value: Option<String>,
    pub source: Source,
}

/// One config of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    pub effective: ConfigValue,
    pub is_sensitive: bool,
    /// All values that could apply, in order of precedence.
    pub synonyms: Vec<ConfigValue>,
}

/// Changes to the configs of one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigChanges {
    pub set: BTreeMap<String, String>,
    pub delete: Vec<String>,
}

impl ConfigChanges {
    /// Whether the entries show these changes. Brokers normalize case and spaces, and hide sensitive values.
    fn are_shown_in(&self, entries: &[ConfigEntry], source: Source) -> bool {
        let own = |name: &str| {
            entries.iter().map(|entry| &entry.effective).find(|config| config.name == name && config.source == source)
        };
        let normalized = |value: &str| value.replace(' ', "").to_lowercase();
        let is_set = |name: &str, value: &str| {
            own(name).is_some_and(|config| {
                config.value.as_deref().is_none_or(|shown| normalized(shown) == normalized(value))
            })
        };
        self.delete.iter().all(|name| own(name).is_none()) && self.set.iter().all(|(name, value)| is_set(name, value))
    }
}

impl Kafka {
    /// Refreshes the nodes and the controller. With [`Bootstrap::Controllers`], the controllers take the place of the
    /// brokers in the cached metadata.
    ///
    /// # Errors
    /// Those of [`Kafka::call`], or the listener is of the other type.
    pub fn refresh_nodes(&mut self, bootstrap: Bootstrap) -> Result<(), Failure> {
        if bootstrap == Bootstrap::Brokers {
            return self.refresh::<&str>(&[]);
        }
        let request = DescribeClusterRequest { endpoint_type: CONTROLLER_ENDPOINTS, ..Default::default() };
        let answer = self.call::<DescribeCluster>(To::Any, &request)?;
        let response = answer.read()?;
        check(response.error_code, "cannot list the controllers", response.error_message.as_deref())?;
        self.cluster.controller = Some(response.controller_id).filter(|id| *id >= 0);
        self.cluster.brokers.clear();
        for node in &response.brokers {
            let (id, port) = (node.broker_id, u16::try_from(node.port).unwrap_or(0));
            self.cluster.brokers.insert(id, Broker { id, host: node.host.to_string(), port, rack: None });
        }
        Ok(())
    }

    /// Returns the names of the resources of one type that have configs (KIP-1142).
    ///
    /// # Errors
    /// Those of [`Kafka::call`], or the broker's error.
    pub fn list_resources(&mut self, kind: ResourceKind) -> Result<Vec<String>, Failure> {
        let request = ListConfigResourcesRequest { resource_types: vec![kind as i8] };
        let answer = self.call::<ListConfigResources>(To::Any, &request)?;
        let response = answer.read()?;
        check(response.error_code, "cannot list config resources", None)?;
        // Version 0 ignores the filter and lists client metrics.
        let resources = response.config_resources.iter().filter(|resource| resource.resource_type == kind as i8);
        Ok(resources.map(|resource| resource.resource_name.to_string()).collect())
    }

    /// Returns the configs of each resource.
    ///
    /// # Errors
    /// Those of [`Kafka::call`], or the first resource's error.
    pub fn describe_resources(&mut self, to: To, resources: &[Resource<'_>]) -> Result<Vec<Vec<ConfigEntry>>, Failure> {
        let mut described: Vec<Vec<ConfigEntry>> = Vec::new();
        for batch in resources.chunks(RESOURCES_PER_REQUEST_MAX) {
            let requested = batch.iter().map(|resource| DescribeConfigsResource {
                resource_type: resource.kind as i8,
                resource_name: resource.name.into(),
                configuration_keys: None,
            });
            let request = DescribeConfigsRequest {
                resources: requested.collect(),
                include_synonyms: true,
                include_documentation: false,
            };
            let answer = self.call::<DescribeConfigs>(to, &request)?;
            let response = answer.read()?;
            for resource in batch {
                let result = response
                    .results
                    .iter()
                    .find(|result| result.resource_type == resource.kind as i8 && result.resource_name == resource.name)
                    .ok_or_else(|| Failure::new("BAD_ANSWER", format!("{resource}: missing from the response")))?;
                check(result.error_code, resource, result.error_message.as_deref())?;
                described.push(result.configs.iter().map(config_entry).collect());
            }
        }
        Ok(described)
    }

    /// Changes a resource's configs, and waits briefly until the nodes show the change.
    ///
    /// # Errors
    /// Those of [`Kafka::call`], or the change is rejected.
    pub fn alter_resource(
        &mut self,
        bootstrap: Bootstrap,
        resource: Resource<'_>,
        changes: &ConfigChanges,
    ) -> Result<(), Failure> {
        let deleted = changes.delete.iter().map(|name| (name, Change::Unset, ""));
        let set = changes.set.iter().map(|(name, value)| (name, Change::Set, value.as_str()));
        let configs = deleted.chain(set).map(|(name, change, value)| AlterableConfig {
            name: name.as_str().into(),
            config_operation: change as i8,
            value: Some(value.into()),
        });
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: resource.kind as i8,
                resource_name: resource.name.into(),
                configs: configs.collect(),
            }],
            validate_only: false,
        };
        // A broker validates a change to its own configs and forwards it. A standby controller does not forward.
        let is_logger = resource.kind == ResourceKind::BrokerLogger;
        let node = resource.node().filter(|_| is_logger || bootstrap == Bootstrap::Brokers);
        let mut retry = self.retry();
        loop {
            self.refresh_nodes(bootstrap)?;
            let answer = self.call::<IncrementalAlterConfigs>(node.map_or(To::Controller, To::Broker), &request)?;
            let response = answer.read()?;
            let Some(result) = response.responses.first() else {
                return Err(Failure::new("BAD_ANSWER", format!("{resource}: missing from the response")));
            };
            if result.error_code != ErrorCode::NotController.code() || !self.pause(&mut retry) {
                check(result.error_code, resource, result.error_message.as_deref())?;
                break;
            }
        }
        // Log levels are not metadata: the node has already applied them.
        if !is_logger {
            let nodes = self.cluster.brokers.keys().copied();
            let nodes: Vec<NodeId> = nodes.filter(|id| resource.node().is_none_or(|owner| owner == *id)).collect();
            self.await_propagation(&nodes, |kafka, id| {
                let described = kafka.describe_resources(To::Broker(id), &[resource])?;
                Ok(described.iter().all(|entries| changes.are_shown_in(entries, resource.source())))
            });
        }
        Ok(())
    }
}

pub(super) fn check(code: i16, subject: impl fmt::Display, message: Option<&str>) -> Result<(), Failure> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(Failure::from_error_code(code, subject, message)),
    }
}

fn config_entry(config: &DescribeConfigsResourceResult<'_>) -> ConfigEntry {
    let synonyms = config.synonyms.iter().map(|synonym| ConfigValue {
        name: synonym.name.to_string(),
        value: synonym.value.as_deref().map(str::to_owned),
        source: Source(synonym.source),
    });
    let effective = ConfigValue {
        name: config.name.to_string(),
        value: config.value.as_deref().map(str::to_owned),
        source: Source(config.config_source),
    };
    ConfigEntry { effective, is_sensitive: config.is_sensitive, synonyms: synonyms.collect() }
}
