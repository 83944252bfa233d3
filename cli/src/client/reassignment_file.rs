//! Reassignment plans in the JSON format of `kafka-reassign-partitions`:
//! `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["any","any"]}]}`.

use crate::client::placement::Assignments;
use crate::failure::{Failure, json_error};
use kq::config::excerpt;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Plan {
    #[serde(default = "one")]
    version: i32,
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

fn one() -> i32 {
    1
}

/// Reads a plan file.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn read(path: &Path) -> Result<Assignments, Failure> {
    let name = path.display();
    let text = crate::client::read_plan(path)
        .map_err(|error| Failure::new("FILE", format!("cannot read {name}")).because(error))?;
    parse(&text).map_err(|why| {
        Failure::new("FILE", format!("{name}: {why}"))
            .hint(r#"expected format: {"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2]}]}"#)
    })
}

fn parse(text: &str) -> Result<Assignments, String> {
    let plan: Plan = serde_json::from_str(text).map_err(|error| format!("invalid plan: {}", json_error(&error)))?;
    if plan.version != 1 {
        return Err(format!("unsupported version {}, expected 1", plan.version));
    }
    let mut wanted = Assignments::new();
    for part in plan.partitions {
        let place = (part.topic, part.partition);
        let what = format!("{}-{}", excerpt(&place.0), place.1);
        if part.replicas.is_empty() {
            return Err(format!("{what} has no replicas"));
        }
        if part.replicas.iter().collect::<BTreeSet<_>>().len() < part.replicas.len() {
            return Err(format!("{what} lists a broker twice"));
        }
        if part.log_dirs.iter().any(|dir| dir != "any") {
            return Err(format!("{what}: log_dirs other than \"any\" are not supported"));
        }
        if wanted.insert(place, part.replicas).is_some() {
            return Err(format!("{what} is listed twice"));
        }
    }
    if wanted.is_empty() { Err("the plan has no partitions".into()) } else { Ok(wanted) }
}

/// Writes the current assignment to a new file, for use as a rollback plan.
///
/// # Errors
/// If the file cannot be written.
pub fn write(path: &Path, now: &Assignments) -> Result<(), Failure> {
    let part = |(place, replicas): (&(String, i32), &Vec<i32>)| Part {
        topic: place.0.clone(),
        partition: place.1,
        replicas: replicas.clone(),
        log_dirs: Vec::new(),
    };
    let plan = Plan { version: 1, partitions: now.iter().map(part).collect() };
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
