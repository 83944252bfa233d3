//! Client metrics subscriptions (KIP-714): which clients push which metrics, and how often.

use super::describe::{Described, Source, Synonym, described};
use super::error::{ConfigError, excerpt};
use super::java_regex::{Regex, compile_whole};
use super::key::{declared, read};
use super::setting::{Kind, Rule, Setting, list};
use std::collections::BTreeMap;

/// The default push interval, and the longest one that a client is given.
pub const INTERVAL_MS_DEFAULT: i32 = 300_000;

pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "interval.ms",
        Kind::Int,
        Some("300000"),
        Rule::Between(100, 3_600_000),
        "Interval between metric pushes.",
    ),
    Setting::new("match", Kind::List, Some(""), Rule::Any, "Client filters, as NAME=PATTERN pairs."),
    Setting::new("metrics", Kind::List, Some(""), Rule::Any, "Prefixes of metric names, or *."),
];

pub const MATCH_NAMES: [&str; 6] = [
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// A client's values for [`MATCH_NAMES`], in that order.
pub type Selectors = [String; MATCH_NAMES.len()];

#[derive(Debug)]
pub struct Subscription {
    /// Prefixes of metric names.
    pub metrics: Vec<String>,
    pub interval_ms: i32,
    /// Each with its index in [`MATCH_NAMES`].
    patterns: Vec<(usize, Regex)>,
}

impl Subscription {
    /// Returns `None` if a pattern is invalid: earlier releases stored patterns without compiling them.
    pub fn read(own: &BTreeMap<String, String>) -> Option<Subscription> {
        let value = |name: &str| own.get(name).map_or("", String::as_str);
        Some(Subscription {
            metrics: list(value(declared!(ClientMetrics, "metrics")))
                .filter(|prefix| !prefix.is_empty())
                .map(str::to_owned)
                .collect(),
            interval_ms: read!(value, ClientMetrics, "interval.ms").unwrap_or(INTERVAL_MS_DEFAULT),
            patterns: compile_patterns(value(declared!(ClientMetrics, "match"))).ok()?,
        })
    }

    pub fn matches(&self, selectors: &Selectors) -> bool {
        self.patterns.iter().all(|(index, pattern)| pattern.is_match(&selectors[*index]))
    }
}

/// Looks up a subscription config's definition.
pub(crate) fn find(name: &str) -> Option<&'static Setting> {
    ROWS.iter().find(|row| row.name == name)
}

/// Checks one value of a subscription.
pub(super) fn check(name: &str, value: &str) -> Result<(), ConfigError> {
    let unknown = || ConfigError::new(format!("Unknown client metrics configuration: {}", excerpt(name)));
    find(name).ok_or_else(unknown)?.check(value)?;
    if name == "match" {
        compile_patterns(value)?;
    }
    Ok(())
}

/// As in Kafka, only the last pattern for each name counts.
fn compile_patterns(value: &str) -> Result<Vec<(usize, Regex)>, ConfigError> {
    let illegal = |pair: &str| ConfigError::new(format!("Illegal client matching pattern: {}", excerpt(pair)));
    let mut patterns = BTreeMap::new();
    for pair in list(value).filter(|pair| !pair.is_empty()) {
        let (name, pattern) = pair.split_once('=').unwrap_or_default();
        let Some(index) = MATCH_NAMES.iter().position(|known| *known == name.trim()) else {
            return Err(illegal(pair).hint(format!("write NAME=PATTERN with one of {}", MATCH_NAMES.join(", "))));
        };
        patterns.insert(index, (pair, pattern.trim()));
    }
    patterns
        .into_iter()
        .map(|(index, (pair, pattern))| Ok((index, compile_whole(pattern).map_err(|why| illegal(pair).hint(why))?)))
        .collect()
}

/// Describes every config of a subscription, given its overrides.
pub fn describe(own: &BTreeMap<String, String>) -> Vec<Described> {
    let one = |row: &'static Setting| {
        let set = own.get(row.name).cloned();
        let synonym = |value| Synonym { name: row.name, value: Some(value), source: Source::DynamicClientMetrics };
        let synonyms = set.clone().map(synonym).into_iter().collect();
        described(row, set.or(row.default.map(str::to_owned)), false, synonyms)
    };
    ROWS.iter().map(one).collect()
}
