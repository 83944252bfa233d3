//! Deletes the oldest records of a topic, as `kq topic trim` does.

use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_cli_base::safety::Override;
use kq_cli_base::time::now_ms;
use kq_client::admin::topics::trim::{bound, delete_records, target_offsets};
use kq_client::admin::topics::trim_age::check_ages;
use kq_client::connection::Kafka;
use kq_client::records::consumer::range::Point;
use kq_client::records::offsets::{LATEST, select_partitions};

pub(crate) fn trim(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let partition = request.number::<i32>("partition")?;
    let (time, offset) = parse_bound(request)?;
    request.confirm(name)?;
    kafka.refresh(&[name])?;
    if kafka.topic(name)?.internal {
        return Err(Failure::usage(format!("{name} is an internal topic, so its records cannot be deleted here")));
    }
    let partitions = select_partitions(kafka, name, partition.as_slice())?;
    let mut failures = Vec::new();
    let targets = target_offsets(kafka, &partitions, time, offset, &mut failures)?;
    let on_unknown = Override { advice: "run `kq topic trim` with --allow-unchecked", is_given: false };
    check_ages(kafka, time, &targets).enforce(&Silent, on_unknown)?;
    let rows = delete_records(kafka, name, &targets, &mut failures)?;
    Failure::of_many(failures, partitions.len())?;
    let notice = match rows.as_slice() {
        [row] => format!("Partition {} now starts at offset {}.", row.partition, row.start.unwrap_or_default()),
        _ => format!("Deleted the selected records of {} partitions.", rows.len()),
    };
    Ok(Reply::redirect("topic", &[("name", name)], &notice))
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
