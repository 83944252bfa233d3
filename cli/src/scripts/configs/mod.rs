//! `kafka-configs.sh`: describes and alters the configs of topics, brokers, loggers, groups and client metrics, and
//! the quotas and credentials of clients.

mod arguments;
mod clients;

use super::admin::{self, name_and_value, print};
use super::java_library::{DEFAULT_CAPACITY, sort_as_hash_map};
use super::options;
use crate::client::Kafka;
use crate::client::config_resources::{Bootstrap, ConfigChanges, ConfigEntry, Resource, ResourceKind};
use crate::client::configs::Entity;
use crate::failure::Failure;
use crate::output::Ui;
use arguments::{Options, Target};
use kq::meta::check_topic_name;
use std::collections::BTreeSet;
use std::ffi::OsString;

pub fn main(words: &[OsString]) -> u8 {
    let options: Options = match options::parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    admin::run(&options.stray, |ui| {
        let target = options.target(words)?;
        let changes = if options.alter { Some(options.changes()?) } else { None };
        let (mut kafka, bootstrap) = options.controllers.client(&options.cluster)?;
        admin::connect(ui, &mut kafka, bootstrap)?;
        let mut session = Session { ui, kafka, bootstrap };
        let (kind, name) = match (target, &changes) {
            (Target::Clients(components), Some(changes)) => return session.alter_clients(&components, changes),
            (Target::Clients(components), None) => return session.describe_clients(&components),
            (Target::Resource(kind, name), _) => (kind, name),
        };
        match (changes, name) {
            (Some(changes), name) => session.alter(Resource { kind, name: name.unwrap_or_default() }, &changes),
            (None, Some(name)) if options.all => session.describe(Resource { kind, name }, Shown::All),
            (None, Some(name)) => session.describe_if_exists(Resource { kind, name }),
            (None, None) => session.describe_each(kind, if options.all { Shown::All } else { Shown::Dynamic }),
        }
    })
}

/// The configs that `--describe` prints.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shown {
    All,
    /// Those that are set on the resource itself.
    Dynamic,
}

struct Session<'a> {
    ui: &'a mut Ui,
    kafka: Kafka,
    bootstrap: Bootstrap,
}

impl Session<'_> {
    fn alter(&mut self, resource: Resource<'_>, changes: &ConfigChanges) -> Result<(), Failure> {
        self.kafka.alter_resource(self.bootstrap, resource, changes)?;
        // The warning depends only on the type of the entity.
        let entity = match resource.kind {
            ResourceKind::Topic => Some(Entity::Topic(resource.name.to_owned())),
            ResourceKind::Group => Some(Entity::Group(resource.name.to_owned())),
            ResourceKind::Broker => Some(Entity::Cluster),
            ResourceKind::BrokerLogger | ResourceKind::ClientMetrics => None,
        };
        if let Some(entity) = entity {
            self.kafka.warn_ineffective(self.ui, &entity, changes.set.keys().map(String::as_str));
        }
        let line = match resource.name {
            "" => format!("Completed updating default config for {}s in the cluster.", resource.kind.noun()),
            _ => format!("Completed updating config for {resource}."),
        };
        print(self.ui, &line)
    }

    fn describe_each(&mut self, kind: ResourceKind, shown: Shown) -> Result<(), Failure> {
        for name in &self.names(kind)? {
            self.kafka.reset_deadline();
            self.describe(Resource { kind, name }, shown)?;
        }
        Ok(())
    }

    /// A missing resource is not a failure, as in Kafka.
    fn describe_if_exists(&mut self, resource: Resource<'_>) -> Result<(), Failure> {
        let Resource { kind, name } = resource;
        if kind == ResourceKind::Topic {
            check_topic_name(name).map_err(|error| Failure::usage(error.message))?;
        }
        if self.names(kind)?.iter().any(|existing| existing == name) {
            return self.describe(resource, Shown::Dynamic);
        }
        print(self.ui, &format!("The {} '{name}' doesn't exist and doesn't have dynamic config.", kind.noun()))
    }

    fn describe(&mut self, resource: Resource<'_>, shown: Shown) -> Result<(), Failure> {
        let heading = match (resource.name, shown) {
            ("", _) => format!("Default configs for {}s in the cluster are:", resource.kind.noun()),
            (_, Shown::All) => format!("All configs for {resource} are:"),
            (_, Shown::Dynamic) => format!("Dynamic configs for {resource} are:"),
        };
        print(self.ui, &heading)?;
        let mut entries = self.kafka.describe_resources(resource.described_by(self.bootstrap), &[resource])?.concat();
        entries.retain(|entry| shown == Shown::All || entry.effective.source == resource.source());
        entries.sort_by(|a, b| a.effective.name.cmp(&b.effective.name));
        entries.iter().try_for_each(|entry| print(self.ui, &entry_line(entry)))
    }

    /// Returns the names of all resources of one type, in the order in which they are described.
    fn names(&mut self, kind: ResourceKind) -> Result<Vec<String>, Failure> {
        let kafka = &mut self.kafka;
        match kind {
            ResourceKind::Broker | ResourceKind::BrokerLogger => {
                Ok(kafka.cluster.brokers.keys().map(ToString::to_string).chain([String::new()]).collect())
            }
            _ if self.bootstrap == Bootstrap::Controllers => {
                Err(Failure::usage(format!("a controller cannot list {}s", kind.noun()))
                    .hint("use --bootstrap-server, or name the entity and add --all"))
            }
            ResourceKind::Topic => {
                kafka.refresh_all()?;
                let mut names: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
                sort_as_hash_map(&mut names, DEFAULT_CAPACITY, String::as_str);
                Ok(names)
            }
            ResourceKind::ClientMetrics => kafka.list_resources(kind),
            // A group can have configs before it exists.
            ResourceKind::Group => {
                let mut names: BTreeSet<String> = kafka.list_resources(kind)?.into_iter().collect();
                names.extend(kafka.list_groups(&[], &[])?.into_iter().map(|listing| listing.group));
                Ok(names.into_iter().collect())
            }
        }
    }
}

fn entry_line(entry: &ConfigEntry) -> String {
    let synonyms =
        entry.synonyms.iter().map(|synonym| format!("{}:{}", synonym.source.name(), name_and_value(synonym)));
    let synonyms = synonyms.collect::<Vec<_>>().join(", ");
    format!("  {} sensitive={} synonyms={{{synonyms}}}", name_and_value(&entry.effective), entry.is_sensitive)
}
