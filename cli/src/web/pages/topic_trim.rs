//! Deletes the oldest records of a topic, as `kq topic trim` does. The preview's form carries the new start offsets, so
//! records that arrive after the preview are kept.

use super::messages::Messages;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Override;
use kq_cli_base::time::now_ms;
use kq_client::admin::topics::trim::{Row, bound, delete_records, dry_run_rows, plan};
use kq_client::connection::Kafka;
use kq_client::procedures::groups::reset_plan::{Plan, read_csv_rows, to_csv};
use kq_client::records::consumer::range::Point;
use kq_client::records::offsets::{LATEST, select_partitions};
use minijinja::{Value, context};

/// A script can skip the preview, by sending the confirmation with the position.
pub(crate) fn trim(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    kafka.refresh(&[name])?;
    let topic = kafka.topic(name)?;
    if topic.internal {
        return Err(Failure::usage(format!("{name} is an internal topic, so its records cannot be deleted here")));
    }
    let topic_id = format!("{:?}", topic.id);

    if let Some(csv) = request.get("plan") {
        let targets = read_csv_rows(csv, name, Some(name)).map_err(Failure::usage)?;
        if request.get("topic-id") != Some(topic_id.as_str()) || targets.keys().any(|key| key.0 != name) {
            return Err(Failure::usage(format!("the preview is for another or an earlier topic {name}"))
                .hint("nothing was deleted; preview again on the topic's page"));
        }
        return apply(request, kafka, &targets, Vec::new());
    }

    let partition = request.number::<i32>("partition")?;
    let partitions = select_partitions(kafka, name, partition.as_slice())?;
    let messages = Messages::default();
    let mut failures = Vec::new();
    let on_unknown = Override { advice: "run `kq topic trim` with --allow-unchecked", is_given: false };
    let mut targets = plan(kafka, &messages, &partitions, parse_bound(request)?, on_unknown, &mut failures)?;
    if request.get("confirm").is_some() {
        return apply(request, kafka, &targets, failures);
    }

    let rows = dry_run_rows(kafka, name, &targets, &mut failures)?;
    for row in rows.iter().filter(|row| row.start.is_none()) {
        targets.remove(&(name.to_owned(), row.partition));
    }
    if targets.is_empty() {
        Failure::of_many(failures.clone(), partitions.len())?;
    }
    messages.warn_all(failures.into_iter().map(|failure| format!("{}, so it is left out", failure.message)));
    Ok(preview(name, &topic_id, &rows, &targets, &messages))
}

fn preview(name: &str, topic_id: &str, rows: &[Row], targets: &Plan, messages: &Messages) -> Reply {
    let total: i64 = rows.iter().filter_map(|row| row.records).sum();
    let row = |row: &Row| context! { partition => row.partition, start => row.start, records => row.records };
    let rows: Vec<Value> = rows.iter().map(row).collect();
    let page = context! {
        name,
        topic_id,
        rows,
        total,
        partitions => targets.len(),
        warnings => messages.sentences(),
        plan => to_csv(targets),
    };
    Reply::page("topic_trim.html", page)
}

fn apply(request: &Request, kafka: &mut Kafka, targets: &Plan, mut failures: Vec<Failure>) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    let selected = targets.len() + failures.len();
    kafka.reset_deadline();
    let rows = delete_records(kafka, name, targets, &mut failures)?;
    let report = report(&rows);
    Failure::of_many(failures, selected).map_err(|failure| failure.because(&report))?;
    Ok(Reply::redirect("topic", &[("name", name)], &report))
}

/// What the brokers have confirmed.
fn report(rows: &[Row]) -> String {
    let describe = |row: &Row| {
        let start = row.start?;
        let records = row.records.map_or_else(|| "its".to_owned(), |records| records.to_string());
        Some(format!("Partition {}: deleted {records} record(s) before offset {start}.", row.partition))
    };
    let sentences: Vec<String> = rows.iter().filter_map(describe).collect();
    if sentences.is_empty() { "No deletion was confirmed.".to_owned() } else { sentences.join(" ") }
}

/// The time or the offset of the first record to keep. Negative input is never passed on, because -1 means the log end.
fn parse_bound(request: &Request) -> Result<(Option<i64>, Option<i64>), Failure> {
    match (request.require("before")?, request.get("at")) {
        ("end", None) => Ok((Some(LATEST), None)),
        ("end", Some(_)) => Err(Failure::usage("deleting all records takes no offset or time")),
        ("time", Some(text)) => {
            let point = Point::parse_as_time(text.trim(), now_ms()).map_err(Failure::usage)?;
            Ok(bound(point).expect("a time is no count"))
        }
        ("time", None) => Err(Failure::usage("enter the time of the first record to keep")),
        ("offset", _) => match (request.number::<i64>("at")?, request.get("partition")) {
            (Some(offset), Some(_)) if offset >= 0 => Ok((None, Some(offset))),
            _ => Err(Failure::usage("enter the partition and the offset of the first record to keep")),
        },
        _ => Err(Failure::usage("before: expected offset, time or end")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_failure_reports_the_trimmed_partitions() {
        let rows = [
            Row { partition: 0, start: None, result: "NETWORK_EXCEPTION", records: None },
            Row { partition: 1, start: Some(7), result: "trimmed", records: Some(5) },
        ];
        assert_eq!(report(&rows), "Partition 1: deleted 5 record(s) before offset 7.");
    }

    #[test]
    fn only_an_explicit_choice_deletes_everything() {
        let bound = |before: &str, at: &str, partition: &str| {
            parse_bound(&Request::with_params(&[("before", before), ("at", at), ("partition", partition)])).ok()
        };
        assert_eq!(bound("end", "", ""), Some((Some(LATEST), None)));
        assert_eq!(bound("offset", "5", "0"), Some((None, Some(5))));
        for (before, at, partition) in [("end", "5", ""), ("offset", "-1", "0"), ("offset", "5", ""), ("time", "", "")]
        {
            assert_eq!(bound(before, at, partition), None, "{before} {at}");
        }
    }
}
