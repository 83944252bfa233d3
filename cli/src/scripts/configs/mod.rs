//! `kafka-configs.sh`: describes and alters the configs of topics, brokers, loggers, groups and client metrics, and
//! the quotas and credentials of clients.

mod arguments;
mod clients;

use super::admin::{self, print};
use super::java_library::{DEFAULT_CAPACITY, sort_as_hash_map};
use super::options;
use crate::output::Ui;
use arguments::{Options, Target};
use kq_base::collections::{CollectSet, SharedSort};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{
    Bootstrap, ConfigChanges, Documented, Entity, ResourceKind, Setting, ValidateOnly, alter_configs_through,
    describe_configs_at, ineffective_settings, list_resources,
};
use kq_client::admin::groups::list_groups;
use kq_client::connection::Kafka;
use kq_meta::check_topic_name;
use std::collections::BTreeSet;
use std::ffi::OsString;

pub(crate) fn main(words: &[OsString]) -> u8 {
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
            (Some(changes), name) => session.alter(kind, name.unwrap_or_default(), &changes),
            (None, Some(name)) if options.all => session.describe(kind, name, Shown::All),
            (None, Some(name)) => session.describe_if_exists(kind, name),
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
    fn alter(&mut self, kind: ResourceKind, name: &str, changes: &ConfigChanges) -> Result<(), Failure> {
        let entity = Entity::new(kind, name);
        let noun = kind.noun();
        alter_configs_through(&mut self.kafka, self.bootstrap, &entity, &changes.alterations(), ValidateOnly::No)?;
        for warning in ineffective_settings(&mut self.kafka, &entity, changes.set.keys().map(String::as_str)) {
            self.ui.warn(warning);
        }
        let line = match name {
            "" => format!("Completed updating default config for {noun}s in the cluster."),
            _ => format!("Completed updating config for {noun} {name}."),
        };
        print(self.ui, &line)
    }

    fn describe_each(&mut self, kind: ResourceKind, shown: Shown) -> Result<(), Failure> {
        for name in &self.names(kind)? {
            self.kafka.reset_deadline();
            self.describe(kind, name, shown)?;
        }
        Ok(())
    }

    /// A missing resource is not a failure, as in Kafka.
    fn describe_if_exists(&mut self, kind: ResourceKind, name: &str) -> Result<(), Failure> {
        if kind == ResourceKind::Topic {
            check_topic_name(name).map_err(|error| Failure::usage(error.message))?;
        }
        if self.names(kind)?.iter().any(|existing| existing == name) {
            return self.describe(kind, name, Shown::Dynamic);
        }
        print(self.ui, &format!("The {} '{name}' doesn't exist and doesn't have dynamic config.", kind.noun()))
    }

    fn describe(&mut self, kind: ResourceKind, name: &str, shown: Shown) -> Result<(), Failure> {
        let entity = Entity::new(kind, name);
        let noun = kind.noun();
        let heading = match (name, shown) {
            ("", _) => format!("Default configs for {noun}s in the cluster are:"),
            (_, Shown::All) => format!("All configs for {noun} {name} are:"),
            (_, Shown::Dynamic) => format!("Dynamic configs for {noun} {name} are:"),
        };
        print(self.ui, &heading)?;
        let to = entity.described_by(self.bootstrap);
        let source = entity.source();
        let mut settings = describe_configs_at(&mut self.kafka, to, &[entity], Documented::No)?.remove(0)?;
        settings.retain(|setting| shown == Shown::All || setting.source == source);
        settings.shared_sort_by(|a, b| a.name.cmp(&b.name));
        settings.iter().try_for_each(|setting| print(self.ui, &setting_line(setting)))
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
            ResourceKind::ClientMetrics => list_resources(kafka, kind),
            // A group can have configs before it exists.
            ResourceKind::Group => {
                let mut names: BTreeSet<String> = list_resources(kafka, kind)?.into_iter().collect_set();
                names.extend(list_groups(kafka, &[], &[])?.into_iter().map(|listing| listing.group));
                Ok(names.into_iter().collect())
            }
        }
    }
}

fn setting_line(setting: &Setting) -> String {
    let synonyms = setting.synonyms.iter();
    let synonyms =
        synonyms.map(|one| format!("{}:{}", one.source.name(), name_and_value(&one.name, one.value.as_deref())));
    let synonyms = synonyms.collect::<Vec<_>>().join(", ");
    let effective = name_and_value(&setting.name, setting.value.as_deref());
    format!("  {effective} sensitive={} synonyms={{{synonyms}}}", setting.sensitive)
}

/// Formats a config as `name=value`. A hidden or unset value is `null`.
pub(super) fn name_and_value(name: &str, value: Option<&str>) -> String {
    format!("{name}={}", value.unwrap_or("null"))
}
