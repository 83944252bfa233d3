//! The command line of `kafka-configs.sh`: the entity, and the changes to its configs.

use super::clients::Component;
use crate::scripts::options::{ClusterOptions, ControllerOptions};
use clap::{ArgGroup, Parser};
use kq_base::collections::CollectMap;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{ConfigChanges, ResourceKind};
use kq_config::excerpt;
use kq_security::quota_config::{CLIENT_ID, IP, USER};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::ToSocketAddrs;
use std::path::PathBuf;

/// Describes and alters the configs of topics, brokers, broker loggers, groups, client metrics, users, clients and ips
#[derive(Parser, Debug)]
#[command(name = "kafka-configs.sh")]
#[command(group(ArgGroup::new("action").required(true).args(["describe", "alter"])))]
pub(crate) struct Options {
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub controllers: ControllerOptions,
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
    /// topics, brokers, broker-loggers, groups, client-metrics, users, clients or ips; also users with clients
    #[arg(long, value_name = "TYPE")]
    entity_type: Vec<String>,
    /// A topic name, broker id, group id, client metrics subscription, user name, client id or IP address
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    entity_name: Vec<String>,
    /// The defaults of all brokers, users, clients or ips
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
    /// Short for --entity-type users --entity-name NAME
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    user: Option<String>,
    /// Short for --entity-type users --entity-default
    #[arg(long)]
    user_defaults: bool,
    /// Short for --entity-type clients --entity-name ID
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    client: Option<String>,
    /// Short for --entity-type clients --entity-default
    #[arg(long)]
    client_defaults: bool,
    /// Short for --entity-type ips --entity-name ADDRESS
    #[arg(long, value_name = "ADDRESS", allow_hyphen_values = true)]
    ip: Option<String>,
    /// Short for --entity-type ips --entity-default
    #[arg(long)]
    ip_defaults: bool,
    #[arg(hide = true)]
    pub stray: Vec<String>,
}

/// The entity that the options select. The default entity has the empty name.
pub(crate) enum Target<'a> {
    /// A type, and its name if there is one.
    Resource(ResourceKind, Option<&'a str>),
    /// Users, clients, both together, or ips.
    Clients(Vec<Component<'a>>),
}

impl Options {
    /// Returns the entity. `words` is the command line, whose order pairs the names with the types.
    ///
    /// # Errors
    /// The entity types are missing, unknown or cannot be combined, or the names do not fit the action.
    pub(crate) fn target(&self, words: &[OsString]) -> Result<Target<'_>, Failure> {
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
        if is_default_first(words) {
            names.rotate_right(usize::from(self.entity_default));
        }
        match types[..] {
            ["users" | "clients" | "ips"] | ["users", "clients"] | ["clients", "users"] => self.clients(&types, &names),
            _ => self.resource(&types, &names),
        }
    }

    fn clients<'a>(&self, types: &[&str], names: &[&'a str]) -> Result<Target<'a>, Failure> {
        if names.len() > types.len() || (self.alter && names.len() < types.len()) {
            return Err(Failure::usage("each entity type takes one --entity-name or --entity-default"));
        }
        if let (["ips"], [name]) = (types, names)
            && !name.is_empty()
            && (*name, 0_u16).to_socket_addrs().is_err()
        {
            return Err(Failure::usage(format!("'{}' is not an IP address or a resolvable host", excerpt(name))));
        }
        let components = types.iter().enumerate().map(|(index, entity_type)| {
            let quota_type = match *entity_type {
                "users" => USER,
                "clients" => CLIENT_ID,
                _ => IP,
            };
            (quota_type, names.get(index).copied())
        });
        Ok(Target::Clients(components.collect()))
    }

    fn resource<'a>(&self, types: &[&str], names: &[&'a str]) -> Result<Target<'a>, Failure> {
        if types.len() > 1 {
            return Err(Failure::usage("only the entity types users and clients can be combined"));
        }
        let kinds = types.iter().copied().map(resource_kind).collect::<Result<Vec<_>, _>>()?;
        let [kind] = kinds[..] else {
            return Err(Failure::usage("an entity type must be specified")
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
        Ok(Target::Resource(kind, name))
    }

    /// Returns the entity types and the names that the shorthands stand for, in Kafka's order.
    fn shorthands(&self) -> (Vec<&str>, Vec<&str>) {
        let shorthands = [
            ("topics", self.topic.as_deref()),
            ("brokers", self.broker.as_deref()),
            ("brokers", self.broker_defaults.then_some("")),
            ("broker-loggers", self.broker_logger.as_deref()),
            ("groups", self.group.as_deref()),
            ("client-metrics", self.client_metrics.as_deref()),
            ("clients", self.client.as_deref()),
            ("users", self.user.as_deref()),
            ("ips", self.ip.as_deref()),
            ("clients", self.client_defaults.then_some("")),
            ("users", self.user_defaults.then_some("")),
            ("ips", self.ip_defaults.then_some("")),
        ];
        shorthands.into_iter().filter_map(|(entity_type, name)| Some((entity_type, name?))).unzip()
    }

    /// Returns the changes of `--alter`.
    ///
    /// # Errors
    /// No change is given, or one is malformed.
    pub(crate) fn changes(&self) -> Result<ConfigChanges, Failure> {
        let set: BTreeMap<String, String> = match (&self.add_config, &self.add_config_file) {
            (Some(list), _) => parse_config_list(list)?,
            (None, Some(path)) => {
                let entries = kq_connect::input::read_properties(path).map_err(|error| {
                    Failure::usage(format!("--add-config-file {}: cannot read the file", path.display())).because(error)
                })?;
                entries.into_iter().map(|entry| (entry.key, entry.value)).collect_map()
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
}

/// Whether `--entity-default` precedes every `--entity-name`.
fn is_default_first(words: &[OsString]) -> bool {
    let mut options = words.iter().filter_map(|word| Some(word.to_str()?.strip_prefix('-')?.trim_start_matches('-')));
    options.find(|name| *name == "entity-default" || name.starts_with("entity-name")) == Some("entity-default")
}

fn resource_kind(entity_type: &str) -> Result<ResourceKind, Failure> {
    match entity_type {
        "topics" => Ok(ResourceKind::Topic),
        "brokers" => Ok(ResourceKind::Broker),
        "broker-loggers" => Ok(ResourceKind::BrokerLogger),
        "groups" => Ok(ResourceKind::Group),
        "client-metrics" => Ok(ResourceKind::ClientMetrics),
        _ => Err(Failure::usage(format!("the entity type '{}' does not exist", excerpt(entity_type)))
            .hint("use topics, brokers, broker-loggers, groups, client-metrics, users, clients or ips")),
    }
}

/// Parses `a=1,b=[x,y]`. The last value of a name applies. An error quotes nothing, because a value may be a password.
fn parse_config_list(list: &str) -> Result<BTreeMap<String, String>, Failure> {
    let mut configs = BTreeMap::new();
    for (index, pair) in split_outside_brackets(list.trim_end_matches(','), ',').into_iter().enumerate() {
        let [name, value] = split_outside_brackets(pair, '=')[..] else {
            return Err(Failure::usage(format!("--add-config: item {} is not of the form name=value", index + 1))
                .hint("put a value that contains ',' or '=' in brackets: cleanup.policy=[compact,delete]"));
        };
        configs.insert(name.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned());
    }
    Ok(configs)
}

/// Splits at each ASCII `separator`, unless the next bracket after it is a closing one.
fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let mut items = Vec::new();
    let mut end = text.len();
    let mut is_inside = false;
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
