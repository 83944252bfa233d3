//! Reassignment plans in the JSON format of `kafka-reassign-partitions`:
//! `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["any","any"]}]}`.

use super::json_files::{self, VERSION, check_version};
use super::placement::Assignments;
use crate::admin::log_dir_moves::ReplicaDirs;
use crate::connection::TopicPartition;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, json_error};
use kq_config::excerpt;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

const EXAMPLE: &str = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2]}]}"#;
/// The log directory of a replica for which the broker chooses one.
const ANY_DIR: &str = "any";

/// The contents of a plan file.
#[derive(Debug, Default)]
pub struct Plan {
    pub replicas: Assignments,
    /// The replicas for which the plan names a log directory.
    pub log_dirs: ReplicaDirs,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    version: Option<i32>,
    partitions: Vec<Part>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    log_dirs: Vec<String>,
}

/// Reads a plan file that names no log directories.
///
/// # Errors
/// If the file is unreadable or invalid.
pub(crate) fn read(path: &Path) -> Result<Assignments, Failure> {
    json_files::read(path, EXAMPLE, parse)
}

/// Reads a plan file.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn read_with_log_dirs(path: &Path) -> Result<Plan, Failure> {
    json_files::read(path, EXAMPLE, parse_with_log_dirs)
}

fn parse(text: &str) -> Result<Assignments, String> {
    let plan = parse_with_log_dirs(text)?;
    match plan.log_dirs.keys().next() {
        Some((_, (topic, index))) => {
            Err(format!("{}-{index}: log_dirs other than \"any\" are not supported", excerpt(topic)))
        }
        None => Ok(plan.replicas),
    }
}

fn parse_with_log_dirs(text: &str) -> Result<Plan, String> {
    let document: Document =
        serde_json::from_str(text).map_err(|error| format!("invalid plan: {}", json_error(&error)))?;
    check_version(document.version)?;
    let mut plan = Plan::default();
    for part in document.partitions {
        let partition = (part.topic, part.partition);
        let what = format!("{}-{}", excerpt(&partition.0), partition.1);
        if part.replicas.is_empty() {
            return Err(format!("{what} has no replicas"));
        }
        if part.replicas.iter().collect_set().len() < part.replicas.len() {
            return Err(format!("{what} lists a broker twice"));
        }
        if part.log_dirs.len() != part.replicas.len() && part.log_dirs.iter().any(|dir| dir != ANY_DIR) {
            return Err(format!("{what} needs one entry in log_dirs for each replica"));
        }
        let named = part.replicas.iter().zip(part.log_dirs).filter(|(_, dir)| dir != ANY_DIR);
        plan.log_dirs.extend(named.map(|(broker, dir)| ((*broker, partition.clone()), dir)));
        if plan.replicas.insert(partition, part.replicas).is_some() {
            return Err(format!("{what} is listed twice"));
        }
    }
    if plan.replicas.is_empty() { Err("the plan has no partitions".into()) } else { Ok(plan) }
}

/// Formats a plan as Kafka's tool prints it, with a log directory for each replica.
pub fn format(replicas: &Assignments, log_dirs: &ReplicaDirs) -> String {
    let part = |(partition, brokers): (&TopicPartition, &Vec<i32>)| {
        let dir = |broker: &i32| log_dirs.get(&(*broker, partition.clone())).map_or(ANY_DIR, String::as_str).to_owned();
        let log_dirs = brokers.iter().map(dir).collect();
        Part { topic: partition.0.clone(), partition: partition.1, replicas: brokers.clone(), log_dirs }
    };
    json!(Document { version: Some(VERSION), partitions: replicas.iter().map(part).collect() }).to_string()
}

/// Writes the current assignment to a new file, for use as a rollback plan.
///
/// # Errors
/// If the file cannot be written.
pub fn write(path: &Path, now: &Assignments) -> Result<(), Failure> {
    let part = |(partition, replicas): (&(String, i32), &Vec<i32>)| Part {
        topic: partition.0.clone(),
        partition: partition.1,
        replicas: replicas.clone(),
        log_dirs: Vec::new(),
    };
    let plan = Document { version: Some(VERSION), partitions: now.iter().map(part).collect() };
    let failed =
        |error: &dyn std::fmt::Display| Failure::new("FILE", format!("cannot write {}", path.display())).because(error);
    let text = serde_json::to_string(&plan).map_err(|error| failed(&error))?;
    let text = text + "\n";
    match File::create_new(path) {
        Ok(mut file) => file.write_all(text.as_bytes()).map_err(|error| failed(&error)),
        // An identical file means that an interrupted command is being repeated.
        Err(_) if std::fs::read_to_string(path).is_ok_and(|there| there == text) => Ok(()),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            Err(failed(&"the file already exists and may be the only copy of the original assignment")
                .hint("choose another file name, or omit --export to continue an interrupted reassignment"))
        }
        Err(error) => Err(failed(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_kafka_reassignment_json() {
        let text = r#"{"version":1,"partitions":[{"topic":"t","partition":1,"replicas":[2,3],"log_dirs":["any","any"]},{"topic":"t","partition":0,"replicas":[1]}]}"#;
        let wanted: Vec<((String, i32), Vec<i32>)> = parse(text).unwrap().into_iter().collect();
        assert_eq!(wanted, [(("t".into(), 0), vec![1]), (("t".into(), 1), vec![2, 3])]);
    }

    #[test]
    fn log_directories_are_read_and_formatted() {
        let text =
            r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[2,3],"log_dirs":["any","/d"]}]}"#;
        let plan = parse_with_log_dirs(text).unwrap();
        assert_eq!(plan.log_dirs, ReplicaDirs::from([((3, ("t".into(), 0)), "/d".into())]));
        assert_eq!(format(&plan.replicas, &plan.log_dirs), text);
        let error = parse_with_log_dirs(&text.replace(r#""any","#, "")).unwrap_err();
        assert_eq!(error, "t-0 needs one entry in log_dirs for each replica");
    }

    #[test]
    fn existing_export_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("before.json");
        let at = |replicas: Vec<i32>| Assignments::from([(("t".into(), 0), replicas)]);
        write(&path, &at(vec![1, 2])).unwrap();
        write(&path, &at(vec![1, 2])).unwrap();
        assert!(write(&path, &at(vec![2, 3])).is_err());
        assert_eq!(read(&path).unwrap(), at(vec![1, 2]));
    }

    #[test]
    fn invalid_plans_are_rejected() {
        for (text, why) in [
            ("{", "invalid plan: EOF while parsing an object at line 1 column 1"),
            (r#"{"version":2,"partitions":[]}"#, "unsupported version 2, expected 1"),
            (r#"{"partitions":[]}"#, "the plan has no partitions"),
            (r#"{"partitions":[{"topic":"t","partition":0,"replicas":[]}]}"#, "t-0 has no replicas"),
            (r#"{"partitions":[{"topic":"t","partition":0,"replicas":[1,1]}]}"#, "t-0 lists a broker twice"),
            (
                r#"{"partitions":[{"topic":"t","partition":0,"replicas":[1],"log_dirs":["/d"]}]}"#,
                "t-0: log_dirs other than \"any\" are not supported",
            ),
            (
                r#"{"partitions":[{"topic":"t","partition":0,"replicas":[1]},{"topic":"t","partition":0,"replicas":[2]}]}"#,
                "t-0 is listed twice",
            ),
        ] {
            assert_eq!(parse(text).unwrap_err(), why);
        }
    }
}
