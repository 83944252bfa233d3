//! Selects topics by regex, and orders results like the selection.

use crate::connection::Kafka;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::pattern::{Regex, compile};
use std::collections::BTreeMap;

/// Compiles a regex that must match the entire name.
pub fn full_match_regex(pattern: &str) -> Result<Regex, Failure> {
    compile(&format!("^(?:{pattern})$"))
        .map_err(|error| Failure::usage(format!("-r {pattern}: invalid regular expression")).because(error))
}

/// Returns the existing topics that match `pattern`. Internal topics never match, so `-r '.*'` does not affect them.
pub fn matching(kafka: &mut Kafka, pattern: &str) -> Result<Vec<String>, Failure> {
    let regex = full_match_regex(pattern)?;
    kafka.refresh_all()?;
    let topics = kafka.cluster.topics.values().filter(|topic| !topic.internal && regex.is_match(&topic.name));
    Ok(topics.map(|topic| topic.name.clone()).collect())
}

/// Sorts rows into the order of their topics in `names`.
pub(crate) fn sort_as_named<T>(rows: &mut [T], names: &[String], topic: impl Fn(&T) -> &String) {
    // In reverse, so that the first position of a repeated name counts.
    let positions: BTreeMap<&String, usize> = names.iter().enumerate().rev().map(|(at, name)| (name, at)).collect_map();
    rows.sort_by_cached_key(|row| positions.get(topic(row)).copied());
}

/// Asks about the existing topic whose name is close to that of a missing one, if there is one.
///
/// # Errors
/// No broker answers.
pub fn suggest_topic(kafka: &mut Kafka, missing: &str) -> Result<Option<String>, Failure> {
    kafka.refresh_all()?;
    let missing = missing.to_lowercase();
    let distances =
        kafka.cluster.topics.keys().map(|name| (strsim::osa_distance(&missing, &name.to_lowercase()), name));
    let nearest = distances.min().filter(|(edits, _)| *edits <= 1 + missing.len() / 5);
    Ok(nearest.map(|(_, name)| format!("did you mean {name}?")))
}

/// The doubt about a new topic whose name is one edit from an existing one. Names that differ only in digits are a series.
pub fn likely_typo<'a>(new: &str, existing: impl Iterator<Item = &'a String>) -> Option<Loss> {
    let without_digits = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "");
    let is_near = |name: &&String| {
        *name != new
            && strsim::osa_distance(&new.to_lowercase(), &name.to_lowercase()) <= 1
            && without_digits(name) != without_digits(new)
    };
    let details = existing.filter(is_near).map(|name| format!("did you mean {name}?")).collect();
    Loss::of(LossKind::Doubt, format!("topic {new} does not exist, and would be created"), details)
}
