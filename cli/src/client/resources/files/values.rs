//! The values that both formats have: numbers, names, settings and quotas.

use super::node::{Node, Value};
use crate::procedures::throttle::{FOLLOWER_REPLICAS, LEADER_REPLICAS};
use crate::resources::declared::{Config, Declared, Location, Topic, declare};
use kq_cli_base::failure::Failure;
use kq_cli_base::units::{find_setting, setting_value};
use kq_config::{Kind, Rule, Setting, excerpt};
use kq_meta::{TOPIC_PARTITIONS_MAX, check_topic_name};
use kq_security::quota_config::QuotaKind;

/// The longest name of a user, group, subject or setting.
const NAME_BYTES_MAX: usize = 4096;

pub(crate) fn boolean(text: &str) -> Result<bool, &'static str> {
    text.to_ascii_lowercase().parse().map_err(|_| "expected true or false")
}

pub(crate) fn name(text: &str) -> Result<String, String> {
    let is_valid = (1..=NAME_BYTES_MAX).contains(&text.len());
    is_valid.then(|| text.to_owned()).ok_or_else(|| format!("expected a name of 1 to {NAME_BYTES_MAX} bytes"))
}

/// A parser for the numbers from 1 to `max`.
pub(crate) fn count(max: i32) -> impl Fn(&str) -> Result<i32, String> {
    move |text| {
        let number = integer(text).and_then(|number| i32::try_from(number).ok());
        number.filter(|number| (1..=max).contains(number)).ok_or_else(|| format!("expected a number from 1 to {max}"))
    }
}

/// Also reads `6.048e+08`, which Helm writes, and `3.0`, without the rounding of a float. `1.000` may mean a thousand.
fn integer(text: &str) -> Option<i64> {
    let text = text.trim().replace('_', "");
    let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else {
        return text.strip_suffix(".0").unwrap_or(&text).parse().ok();
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = fraction.trim_end_matches('0');
    let shift = exponent.parse::<u32>().ok()?.checked_sub(u32::try_from(fraction.len()).ok()?)?;
    format!("{whole}{fraction}").parse::<i64>().ok()?.checked_mul(10_i64.checked_pow(shift)?)
}

/// Reads the fields of a topic. The formats name the replication factor differently.
pub(crate) fn topic(node: &Node, factor_field: &str, warnings: &mut Vec<String>) -> Result<Topic, Failure> {
    let mut config = node.get("config").map(config).transpose()?;
    for name in [LEADER_REPLICAS, FOLLOWER_REPLICAS] {
        if let Some((_, at)) = config.as_mut().and_then(|config| config.remove(name)) {
            warnings.push(format!("{at}: {name} is ignored, because reassignments set it"));
        }
    }
    Ok(Topic {
        partitions: node.field("partitions", count(TOPIC_PARTITIONS_MAX))?,
        replication_factor: node.field(factor_field, count(i16::MAX.into()))?.map(|factor| factor as i16),
        config,
        is_paused: false,
    })
}

pub(crate) fn declare_topic(declared: &mut Declared, name: &str, topic: Topic, at: &Location) -> Result<(), Failure> {
    check_topic_name(name).map_err(|refusal| at.mistake(excerpt(&refusal.message)))?;
    declare(&mut declared.topics, &format!("topic {name}"), name.to_owned(), topic, at)
}

/// Reads settings. Their names and ranges depend on the broker, so only the types of known ones are checked here.
pub(crate) fn config(node: &Node) -> Result<Config, Failure> {
    let mut config = Config::new();
    flatten("", node, &mut config)?;
    Ok(config)
}

/// In TOML, a dotted name without quotes is a table.
fn flatten(prefix: &str, table: &Node, config: &mut Config) -> Result<(), Failure> {
    for (key, node) in table.entries()? {
        let name = name(&format!("{prefix}{key}")).map_err(|why| node.at.mistake(why))?;
        if matches!(&node.value, Value::Table(entries) if !entries.is_empty()) {
            flatten(&format!("{name}."), node, config)?;
            continue;
        }
        let text = node.items().iter().map(Node::text).collect::<Result<Vec<_>, _>>()?.join(",");
        let value = typed(&name, text.trim()).map_err(|why| node.at.mistake(why))?;
        declare(config, &name, name.clone(), value, &node.at)?;
    }
    Ok(())
}

fn typed(name: &str, text: &str) -> Result<String, String> {
    kq_config::check_length(text).map_err(|error| error.message)?;
    let Some(setting) = find_setting(name) else { return Ok(text.to_owned()) };
    let value = match integer(text).filter(|_| matches!(setting.kind, Kind::Short | Kind::Int | Kind::Long)) {
        Some(number) => number.to_string(),
        None => setting_value(name, text).map_err(|failure| failure.message)?,
    };
    Setting { rule: Rule::Any, ..*setting }.check(&value).map_err(|error| error.message)?;
    Ok(value)
}

pub(crate) fn limit(kind: QuotaKind, node: &Node) -> Result<(String, f64), Failure> {
    let value = setting_value(kind.name(), node.text()?.trim()).map_err(|failure| node.at.mistake(failure))?;
    node.parse(|_| {
        let limit = value.parse().map_err(|_| "expected a number".to_owned())?;
        kind.check(limit).map(|()| (kind.name().to_owned(), limit))
    })
}
