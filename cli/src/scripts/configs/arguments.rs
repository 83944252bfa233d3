//! The command line of `kafka-configs.sh`: the entity, and the changes to its configs.

use crate::client::Kafka;
use crate::client::config_resources::{Bootstrap, ConfigChanges, ResourceKind};
use crate::output::failure::Failure;
use crate::scripts::options::ClusterOptions;
use clap::{ArgGroup, Parser};
use kq::config::excerpt;
use kq::types::NodeId;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Describes and alters the configs of topics, brokers, broker loggers, groups and client metrics
#[derive(Parser, Debug)]
#[command(name = "kafka-configs.sh")]
#[command(group(ArgGroup::new("action").required(true).args(["describe", "alter"])))]
pub struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// The controllers to connect to instead of brokers, comma-separated
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["bootstrap_server", "zookeeper"])]
    bootstrap_controller: Option<String>,
    /// Print the dynamic configs of the entity, or of every entity of the type
    #[arg(long)]
    describe: bool,
    /// Change the entity's configs
    #[arg(long)]
    pub alter: bool,
    /// With --describe, also print static configs and defaults
    #[arg(long)]
    pub all: bool,
    /// Configs to set. Put a value with commas in brackets: a=1,b=[x,y]
    #[arg(long, value_name = "NAME=VALUE,...", conflicts_with_all = ["describe", "add_config_file"])]
    add_config: Option<String>,
    /// A properties file with configs to set
    #[arg(long, value_name = "FILE")]
    add_config_file: Option<PathBuf>,
    /// Configs to reset to their defaults
    #[arg(long, value_name = "NAME,...", conflicts_with = "describe")]
    delete_config: Vec<String>,
    /// topics, brokers, broker-loggers, groups or client-metrics
    #[arg(long, value_name = "TYPE")]
    entity_type: Vec<String>,
    /// A topic name, broker id, group id or client metrics subscription
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    entity_name: Vec<String>,
    /// With --entity-type brokers, the defaults of all brokers
    #[arg(long, action = clap::ArgAction::Count)]
    entity_default: u8,
    /// Short for --entity-type topics --entity-name NAME
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    topic: Option<String>,
    /// Short for --entity-type brokers --entity-name ID
    #[arg(long, value_name = "ID")]
    broker: Option<String>,
    /// Short for --entity-type brokers --entity-default
    #[arg(long)]
    broker_defaults: bool,
    /// Short for --entity-type broker-loggers --entity-name ID
    #[arg(long, value_name = "ID")]
    broker_logger: Option<String>,
    /// Short for --entity-type groups --entity-name ID
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    group: Option<String>,
    /// Short for --entity-type client-metrics --entity-name NAME
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    client_metrics: Option<String>,
    // The shorthands of the unsupported entity types are parsed, so that the error can give the reason.
    #[arg(long, hide = true)]
    user: Option<String>,
    #[arg(long, hide = true)]
    user_defaults: bool,
    #[arg(long, hide = true)]
    client: Option<String>,
    #[arg(long, hide = true)]
    client_defaults: bool,
    #[arg(long, hide = true)]
    ip: Option<String>,
    #[arg(long, hide = true)]
    ip_defaults: bool,
    #[arg(hide = true)]
    pub stray: Vec<String>,
}

impl Options {
    /// Returns the entity's type, and its name if there is one. The default entity has the empty name.
    ///
    /// # Errors
    /// The options select no entity type, several, or an unsupported one, or the name does not fit the action.
    pub fn entity(&self) -> Result<(ResourceKind, Option<&str>), Failure> {
        let (mut types, mut names) = self.shorthands();
        let has_long_form = !self.entity_type.is_empty() || !self.entity_name.is_empty() || self.entity_default > 0;
        if has_long_form && !types.is_empty() {
            return Err(Failure::usage(
                "--entity-type, --entity-name and --entity-default cannot be combined with a shorthand such as --topic",
            ));
        }
        types.extend(self.entity_type.iter().map(String::as_str));
        names.extend(self.entity_name.iter().map(String::as_str));
        names.extend((0..self.entity_default).map(|_| ""));
        let kinds = types.into_iter().map(resource_kind).collect::<Result<Vec<_>, _>>()?;
        let [kind] = kinds[..] else {
            return Err(Failure::usage("exactly one entity type must be specified")
                .hint("use --entity-type, or a shorthand such as --topic NAME"));
        };
        let noun = kind.noun();
        let name = names.first().copied();
        if self.alter && names.len() > 1 {
            return Err(Failure::usage(format!("--alter changes one {noun} at a time")));
        }
        if kind != ResourceKind::Broker && self.entity_default > 0 {
            return Err(Failure::usage(format!("--entity-default cannot be used with {noun}s")));
        }
        let is_unnamed = name.is_none() || (name == Some("") && kind != ResourceKind::Broker);
        if is_unnamed && (self.alter || kind == ResourceKind::BrokerLogger) {
            return Err(Failure::usage(format!("the {noun} must be specified with --entity-name")));
        }
        if let (ResourceKind::Broker | ResourceKind::BrokerLogger, Some(id)) = (kind, name)
            && !id.is_empty()
            && id.parse::<NodeId>().is_err()
        {
            return Err(Failure::usage(format!("'{}' is not a broker id", excerpt(id))));
        }
        Ok((kind, name))
    }

    /// Returns the entity types and the names that the shorthands stand for.
    fn shorthands(&self) -> (Vec<&str>, Vec<&str>) {
        let shorthands = [
            ("topics", self.topic.as_deref()),
            ("brokers", self.broker.as_deref()),
            ("brokers", self.broker_defaults.then_some("")),
            ("broker-loggers", self.broker_logger.as_deref()),
            ("groups", self.group.as_deref()),
            ("client-metrics", self.client_metrics.as_deref()),
            ("users", self.user.as_deref()),
            ("users", self.user_defaults.then_some("")),
            ("clients", self.client.as_deref()),
            ("clients", self.client_defaults.then_some("")),
            ("ips", self.ip.as_deref()),
            ("ips", self.ip_defaults.then_some("")),
        ];
        shorthands.into_iter().filter_map(|(entity_type, name)| Some((entity_type, name?))).unzip()
    }

    /// Returns the changes of `--alter`.
    ///
    /// # Errors
    /// No change is given, or one is malformed.
    pub fn changes(&self) -> Result<ConfigChanges, Failure> {
        let set: BTreeMap<String, String> = match (&self.add_config, &self.add_config_file) {
            (Some(list), _) => parse_config_list(list)?,
            (None, Some(path)) => {
                let entries = kqd::input::read_properties(path).map_err(|error| {
                    Failure::usage(format!("--add-config-file {}: cannot read the file", path.display())).because(error)
                })?;
                entries.into_iter().map(|entry| (entry.key, entry.value)).collect()
            }
            (None, None) if self.delete_config.is_empty() => {
                return Err(Failure::usage("--alter needs --add-config, --add-config-file or --delete-config"));
            }
            (None, None) => BTreeMap::new(),
        };
        let is_valid = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "$._-".contains(c));
        if let Some(name) = set.keys().find(|name| !is_valid(name)) {
            return Err(Failure::usage(format!("the config name '{}' has an invalid character", excerpt(name))));
        }
        let deleted = self.delete_config.iter().flat_map(|list| list.split(',')).map(str::trim);
        Ok(ConfigChanges { set, delete: deleted.filter(|name| !name.is_empty()).map(str::to_owned).collect() })
    }

    /// Creates a client for the brokers or the controllers.
    ///
    /// # Errors
    /// See [`ClusterOptions::client`].
    pub fn client(&self) -> Result<(Kafka, Bootstrap), Failure> {
        let Some(controllers) = &self.bootstrap_controller else {
            return Ok((self.cluster.client()?, Bootstrap::Brokers));
        };
        let cluster = ClusterOptions { bootstrap_server: Some(controllers.clone()), ..self.cluster.clone() };
        Ok((cluster.client()?, Bootstrap::Controllers))
    }
}

fn resource_kind(entity_type: &str) -> Result<ResourceKind, Failure> {
    let reason = match entity_type {
        "topics" => return Ok(ResourceKind::Topic),
        "brokers" => return Ok(ResourceKind::Broker),
        "broker-loggers" => return Ok(ResourceKind::BrokerLogger),
        "groups" => return Ok(ResourceKind::Group),
        "client-metrics" => return Ok(ResourceKind::ClientMetrics),
        "users" => "is not supported: kq has no quotas and no SCRAM credentials",
        "clients" | "ips" => "is not supported: kq has no quotas",
        _ => "does not exist",
    };
    Err(Failure::usage(format!("the entity type '{}' {reason}", excerpt(entity_type)))
        .hint("use topics, brokers, broker-loggers, groups or client-metrics"))
}

/// Parses `a=1,b=[x,y]`. The last value of a name applies.
fn parse_config_list(list: &str) -> Result<BTreeMap<String, String>, Failure> {
    let mut configs = BTreeMap::new();
    for pair in split_outside_brackets(list.trim_end_matches(','), ',') {
        let [name, value] = split_outside_brackets(pair, '=')[..] else {
            return Err(Failure::usage(format!("--add-config: '{}' is not of the form name=value", excerpt(pair)))
                .hint("put a value that contains ',' or '=' in brackets: cleanup.policy=[compact,delete]"));
        };
        configs.insert(name.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned());
    }
    Ok(configs)
}

/// Splits at each ASCII `separator`, unless the next bracket after it is a closing one.
fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let mut items = Vec::new();
    let (mut end, mut is_inside) = (text.len(), false);
    for (index, c) in text.char_indices().rev() {
        if c == '[' || c == ']' {
            is_inside = c == ']';
        } else if c == separator && !is_inside {
            items.push(&text[index + 1..end]);
            end = index;
        }
    }
    items.push(&text[..end]);
    items.reverse();
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_protect_commas_and_equals_signs() {
        let configs = parse_config_list("a=0, b = [x,y=é] ,c=,a=1,").unwrap();
        let pairs: Vec<(&str, &str)> = configs.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(pairs, [("a", "1"), ("b", "x,y=é"), ("c", "")]);
        for invalid in ["", "a", "a=x,y", "a=b=c", "a=[x,y", "a=1,,b=2"] {
            assert!(parse_config_list(invalid).is_err(), "{invalid}");
        }
    }
}
