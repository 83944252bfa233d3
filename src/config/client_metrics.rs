//! Client metrics subscriptions (KIP-714). They are validated, stored and described; kqd does not collect the metrics.

use super::describe::{Described, Source, Synonym, described};
use super::error::{ConfigError, excerpt};
use super::setting::{Kind, Rule, Setting, list};
use std::collections::BTreeMap;

const UNUSED: &str = "client metrics are not collected";

const ROWS: &[Setting] = &[
    Setting::new(
        "interval.ms",
        Kind::Int,
        Some("300000"),
        Rule::Between(100, 3_600_000),
        "Interval between metric pushes.",
    )
    .ignored(UNUSED),
    Setting::new("match", Kind::List, Some(""), Rule::Any, "Client filters, as NAME=PATTERN pairs.").ignored(UNUSED),
    Setting::new("metrics", Kind::List, Some(""), Rule::Any, "Prefixes of metric names, or *.").ignored(UNUSED),
];

const MATCH_NAMES: [&str; 6] = [
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// Looks up a subscription config's definition.
pub(crate) fn find(name: &str) -> Option<&'static Setting> {
    ROWS.iter().find(|row| row.name == name)
}

/// Checks one value of a subscription.
pub(super) fn check(name: &str, value: &str) -> Result<(), ConfigError> {
    let unknown = || ConfigError::new(format!("Unknown client metrics configuration: {}", excerpt(name)));
    find(name).ok_or_else(unknown)?.check(value)?;
    let is_valid = |pair: &str| pair.split_once('=').is_some_and(|(name, _)| MATCH_NAMES.contains(&name.trim()));
    match list(value).find(|pair| name == "match" && !pair.is_empty() && !is_valid(pair)) {
        Some(pair) => Err(ConfigError::new(format!("Illegal client matching pattern: {}", excerpt(pair)))
            .hint(format!("write NAME=PATTERN with one of {}", MATCH_NAMES.join(", ")))),
        None => Ok(()),
    }
}

/// Describes every config of a subscription, given its overrides.
pub(crate) fn describe(own: &BTreeMap<String, String>) -> Vec<Described> {
    let one = |row: &'static Setting| {
        let set = own.get(row.name).cloned();
        let synonym = |value| Synonym { name: row.name, value: Some(value), source: Source::DynamicClientMetrics };
        let synonyms = set.clone().map(synonym).into_iter().collect();
        described(row, set.or(row.default.map(str::to_owned)), false, synonyms)
    };
    ROWS.iter().map(one).collect()
}
