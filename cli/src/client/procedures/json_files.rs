//! The JSON files that users write for Kafka's admin tools: the one reader, and the lists of topics, partitions and
//! offsets. Reassignment plans are in [`super::reassignment_file`].

use super::plan_file::read_plan;
use crate::connection::TopicPartition;
use kq_cli_base::failure::{Failure, json_error};
use kq_config::excerpt;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::path::Path;

/// The only version of each format, and the default.
pub(super) const VERSION: i32 = 1;

#[derive(Deserialize)]
struct Topics {
    version: Option<i32>,
    topics: Vec<Topic>,
}

#[derive(Deserialize)]
struct Topic {
    topic: String,
}

#[derive(Deserialize)]
struct Partitions<T> {
    version: Option<i32>,
    partitions: Vec<T>,
}

#[derive(Deserialize)]
struct Partition {
    topic: String,
    partition: i32,
}

#[derive(Deserialize)]
struct Offset {
    topic: String,
    partition: i32,
    offset: i64,
}

/// Reads a file of limited size and passes its text to `parse`. A failure names the file and shows `example`.
pub(super) fn read<T>(path: &Path, example: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> Result<T, Failure> {
    let name = path.display();
    let text = read_plan(path).map_err(|error| Failure::new("FILE", format!("cannot read {name}")).because(error))?;
    parse(&text)
        .map_err(|why| Failure::new("FILE", format!("{name}: {why}")).hint(format!("expected format: {example}")))
}

pub(super) fn check_version(version: Option<i32>) -> Result<(), String> {
    match version {
        None | Some(VERSION) => Ok(()),
        Some(other) => Err(format!("unsupported version {other}, expected {VERSION}")),
    }
}

fn from_json<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| format!("invalid JSON: {}", json_error(&error)))
}

fn without_duplicates<T>(
    entries: impl Iterator<Item = (TopicPartition, T)>,
) -> Result<BTreeMap<TopicPartition, T>, String> {
    let mut map = BTreeMap::new();
    for (partition, value) in entries {
        if map.contains_key(&partition) {
            return Err(format!("{}-{} is listed twice", excerpt(&partition.0), partition.1));
        }
        map.insert(partition, value);
    }
    Ok(map)
}

/// Reads the names of the topics to move, and sorts them.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn topics(path: &Path) -> Result<Vec<String>, Failure> {
    read(path, r#"{"version":1,"topics":[{"topic":"t"}]}"#, |text| {
        let file: Topics = from_json(text)?;
        check_version(file.version)?;
        let mut names: Vec<String> = file.topics.into_iter().map(|entry| entry.topic).collect();
        names.sort();
        if let Some(pair) = names.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!("{} is listed twice", excerpt(&pair[0])));
        }
        Ok(names)
    })
}

/// Reads the partitions for a leader election. Other fields are ignored, so a reassignment plan works too.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn partitions(path: &Path) -> Result<Vec<TopicPartition>, Failure> {
    read(path, r#"{"partitions":[{"topic":"t","partition":0}]}"#, |text| {
        let file: Partitions<Partition> = from_json(text)?;
        let entries = file.partitions.into_iter().map(|entry| ((entry.topic, entry.partition), ()));
        Ok(without_duplicates(entries)?.into_keys().collect())
    })
}

/// Reads the offsets below which to delete records.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn offsets(path: &Path) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    read(path, r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":100}]}"#, |text| {
        let file: Partitions<Offset> = from_json(text)?;
        check_version(file.version)?;
        without_duplicates(file.partitions.into_iter().map(|entry| ((entry.topic, entry.partition), entry.offset)))
    })
}
