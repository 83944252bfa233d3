//! Dynamic config changes: IncrementalAlterConfigs operations (KIP-339) and which broker settings may change (KIP-226).

use super::error::ConfigError;
use super::key::declared;
use super::nearest::nearest;
use super::setting::{Dynamic, Kind, Setting, list};
use super::{BrokerSettings, client_metrics, group_config, guard_rails, table, topic};
use std::collections::BTreeMap;

const LOG_CLEANER_DEDUPE_BUFFER_SIZE: &str = declared!(Broker, "log.cleaner.dedupe.buffer.size");
const LOG_CLEANER_THREADS: &str = declared!(Broker, "log.cleaner.threads");

/// An IncrementalAlterConfigs operation. The discriminants are the wire codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// Sets the value.
    Set = 0,
    /// Reverts the config to its default.
    Delete = 1,
    /// Adds items to a list.
    Append = 2,
    /// Removes items from a list.
    Subtract = 3,
}

impl Op {
    /// The operation with this wire code.
    pub fn from_code(code: i8) -> Option<Op> {
        [Op::Set, Op::Delete, Op::Append, Op::Subtract].into_iter().find(|op| *op as i8 == code)
    }
}

/// The two layers of dynamic broker configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layer {
    /// All brokers (the resource with the empty name).
    Cluster,
    /// One broker.
    Broker,
}

/// The type of config resource, which selects the table of definitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// A topic's config overrides.
    Topic,
    /// A broker's dynamic configs.
    Broker(Layer),
    /// A group's config overrides.
    Group,
    /// A client metrics subscription.
    ClientMetrics,
}

/// Applies one operation to a resource's overrides. `inherited` is the value that applies without an override. APPEND
/// and SUBTRACT start from it.
///
/// # Errors
/// Returns Kafka's message for an unknown name, an invalid value, or a list operation on another type.
pub fn apply_op(
    resource: Resource,
    values: &mut BTreeMap<String, String>,
    inherited: Option<&str>,
    name: &str,
    op: Op,
    value: Option<&str>,
) -> Result<(), ConfigError> {
    let setting = row(resource, name);
    if let (Op::Append | Op::Subtract, Some(setting)) = (op, &setting)
        && setting.kind != Kind::List
    {
        return Err(ConfigError::new(
            format!("Can't {op:?} to key {name} because its type is not LIST.")
                .replace("Append", "APPEND")
                .replace("Subtract", "SUBTRACT"),
        ));
    }
    if op == Op::Delete {
        values.remove(name);
        return Ok(());
    }
    let Some(value) = value else {
        return Err(ConfigError::new(format!("Null value not supported for : {name}")));
    };
    let before = values.get(name).map(String::as_str).or(inherited).unwrap_or_default();
    let after = match op {
        Op::Append => {
            join(list(before).chain(list(value).filter(|item| !list(before).any(|existing| existing == *item))))
        }
        Op::Subtract => join(list(before).filter(|item| !list(value).any(|out| out == *item))),
        Op::Set | Op::Delete => value.to_owned(),
    };
    check_change(resource, name, &after)?;
    values.insert(name.to_owned(), after);
    Ok(())
}

/// The longest value that fits in a metadata record.
const VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// Checks that a value fits in a metadata record.
///
/// # Errors
/// Returns Kafka's message if the value is too long.
pub fn check_length(value: &str) -> Result<(), ConfigError> {
    if value.len() <= VALUE_BYTES_MAX {
        return Ok(());
    }
    let text = "The configuration value cannot be added because it exceeds the maximum value size of";
    Err(ConfigError::new(format!("{text} {VALUE_BYTES_MAX} bytes.")))
}

/// Validates a new value for a resource's config.
///
/// # Errors
/// Returns Kafka's message for an unknown name, an invalid value, or a broker setting that is not dynamic.
pub fn check_change(resource: Resource, name: &str, value: &str) -> Result<(), ConfigError> {
    check_length(value)?;
    match resource {
        Resource::Topic => topic::find(name).ok_or_else(|| topic::unknown(name))?.check(value),
        Resource::Broker(layer) => check_dynamic(layer, name, value),
        Resource::ClientMetrics => client_metrics::check(name, value),
        Resource::Group => group_config::find(name).ok_or_else(|| group_config::unknown(name))?.check(value),
    }
}

/// Rejects an unknown broker setting name. The broker accepts such names, as Kafka does for plugins, but `kq` does not.
///
/// # Errors
/// The error suggests the closest known name.
pub fn check_broker_name(name: &str) -> Result<(), ConfigError> {
    if table::known(name).is_some() {
        return Ok(());
    }
    let error = ConfigError::new(format!("Unknown broker config name: {name}"));
    Err(match nearest(name, table::all().map(|setting| setting.name)) {
        Some(near) => error.hint(format!("did you mean {near}?")),
        None => error,
    })
}

/// Validates one dynamic broker config.
pub(super) fn check_dynamic(layer: Layer, name: &str, value: &str) -> Result<(), ConfigError> {
    let Some(setting) = table::find(name) else {
        return table::listener_setting(name).map_or(Ok(()), |(_, setting)| setting.check(value));
    };
    match (setting.dynamic, layer) {
        (Dynamic::ReadOnly, _) => Err(ConfigError::new(format!("Cannot update these configs dynamically: [{name}]"))
            .hint("set it in the broker's configuration file and restart")),
        (Dynamic::PerBroker, Layer::Cluster) => Err(ConfigError::new(format!(
            "Cannot update these configs at default cluster level, broker id must be specified: [{name}]"
        ))),
        // The controller uses it for leader eligibility and the leader for acknowledgements, so both must agree.
        (_, Layer::Broker) if name == declared!(Broker, "min.insync.replicas") => {
            Err(ConfigError::new("Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
                .hint("set it for the whole cluster, or for a topic"))
        }
        (_, Layer::Broker) if name == declared!(Broker, "log.flush.interval.messages") => Err(ConfigError::new(
            "Broker-level log.flush.interval.messages cannot be altered because leader eligibility depends on it.",
        )
        .hint("set it for the whole cluster, or flush.messages for a topic")),
        (_, Layer::Broker)
            if guard_rails::LIMITS.contains(&name) || name == declared!(Broker, "log.flush.replicas") =>
        {
            Err(ConfigError::new(format!("{name} cannot be set for one broker.")).hint("set it for the whole cluster"))
        }
        _ if name == LOG_CLEANER_THREADS && value.trim().parse::<i32>() == Ok(0) => {
            Err(ConfigError::new("Log cleaner threads should be at least 1"))
        }
        _ => setting.check(value),
    }
}

/// Checks the settings that result from setting `name`: each cleaner thread must have more than 1 MiB for its keys.
/// Files and stored configs are exempt, because released versions accepted any size.
pub fn check_cleaner_buffer(name: &str, settings: &BrokerSettings) -> Result<(), ConfigError> {
    let bytes = settings.log_cleaner_dedupe_buffer_size;
    let threads = settings.log_cleaner_threads.max(1);
    if !matches!(name, LOG_CLEANER_DEDUPE_BUFFER_SIZE | LOG_CLEANER_THREADS) || bytes / i64::from(threads) > 1 << 20 {
        return Ok(());
    }
    Err(ConfigError::new("log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.").hint(format!(
        "it would be {bytes} with log.cleaner.threads={threads}; give each thread more than 1048576 bytes"
    )))
}

fn row(resource: Resource, name: &str) -> Option<&'static Setting> {
    match resource {
        Resource::Topic => topic::find(name),
        Resource::Broker(_) => table::find(name),
        Resource::Group => group_config::find(name),
        Resource::ClientMetrics => client_metrics::find(name),
    }
}

fn join<'a>(items: impl Iterator<Item = &'a str>) -> String {
    items.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::{Layer, Op, Resource, apply_op, check_broker_name};
    use std::collections::BTreeMap;

    fn topic(values: &mut BTreeMap<String, String>, name: &str, op: Op, value: &str) -> Result<(), String> {
        apply_op(Resource::Topic, values, Some("delete"), name, op, Some(value)).map_err(|error| error.message)
    }

    #[test]
    fn list_operations_start_from_the_inherited_value() {
        let mut values = BTreeMap::new();
        topic(&mut values, "cleanup.policy", Op::Append, "compact").expect("a list");
        assert_eq!(values["cleanup.policy"], "delete,compact");
        topic(&mut values, "cleanup.policy", Op::Append, "compact").expect("again");
        assert_eq!(values["cleanup.policy"], "delete,compact");
        topic(&mut values, "cleanup.policy", Op::Subtract, "delete").expect("a list");
        assert_eq!(values["cleanup.policy"], "compact");
        topic(&mut values, "cleanup.policy", Op::Delete, "").expect("back to the default");
        assert!(values.is_empty());
    }

    #[test]
    fn refusals() {
        let mut values = BTreeMap::new();
        let message = topic(&mut values, "retention.ms", Op::Append, "1").expect_err("no list");
        assert_eq!(message, "Can't APPEND to key retention.ms because its type is not LIST.");
        assert_eq!(topic(&mut values, "no.such", Op::Set, "1").expect_err("x"), "Unknown topic config name: no.such");
        assert!(topic(&mut values, "retention.ms", Op::Set, "-2").expect_err("x").contains("at least -1"));
        let mut broker = |layer, name| {
            let done = apply_op(Resource::Broker(layer), &mut values, None, name, Op::Set, Some("1"));
            done.map_err(|error| error.message)
        };
        assert!(broker(Layer::Broker, "node.id").expect_err("x").contains("Cannot update these configs dynamically"));
        assert!(broker(Layer::Cluster, "cordoned.log.dirs").expect_err("x").contains("broker id must be specified"));
        assert!(broker(Layer::Cluster, "num.io.thread").is_ok());
        assert!(check_broker_name("num.io.thread").unwrap_err().to_string().contains("did you mean num.io.threads?"));
        broker(Layer::Cluster, "num.io.threads").expect("dynamic for all");
        broker(Layer::Broker, "log.retention.ms").expect("dynamic for one");
        assert!(super::check_dynamic(Layer::Cluster, "log.cleaner.threads", "0").is_err());
        assert_eq!(Op::from_code(3), Some(Op::Subtract));
        assert_eq!(Op::from_code(9), None);
    }
}
