//! Computes the new offsets of a group, and reads and writes them in Kafka's CSV format.

use super::reset_target::Target;
use crate::admin::groups::OffsetKind;
use crate::admin::groups::describe::find_group;
use crate::admin::groups::offsets::group_offsets;
use crate::admin::groups::select::{TopicSelection, existing, filter_selected, is_selected};
use crate::admin::topics::lookup::split;
use crate::connection::{Kafka, TopicPartition};
use crate::procedures::plan_file::read_plan;
use crate::records::commits::Offsets;
use crate::records::offsets::{EARLIEST, LATEST, list_offsets, refuse_time_as_offset};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum line length in an offsets file. A group id can take up to 32,767 bytes.
const CSV_LINE_BYTES_MAX: usize = 64 << 10;

/// New offsets by partition.
pub type Plan = BTreeMap<TopicPartition, i64>;

/// A group's new offsets, and the reasons why some differ from the target.
#[derive(Default)]
pub struct Reset {
    pub plan: Plan,
    /// One for each offset that was outside its log.
    pub warnings: Vec<String>,
    /// The partitions that have no record at or after the target time, and move to the end of the log.
    pub past_end: BTreeSet<TopicPartition>,
}

/// Selects the partitions to reset, and calls [`resolve`].
///
/// # Errors
/// If a partition does not exist, has no committed offset to shift, or its leader is unreachable.
pub fn plan(
    kafka: &mut Kafka,
    group: &str,
    current: &Offsets,
    target: &Target,
    selected: &[TopicSelection],
) -> Result<Reset, Failure> {
    let requested: Plan = match target {
        Target::File(path) => {
            let text = read_plan(path).map_err(|error| {
                Failure::usage(format!("--to file:{}: cannot read the file", path.display())).because(error)
            })?;
            let rows = read_csv(&text, group).map_err(|why| Failure::usage(format!("{}: {why}", path.display())))?;
            rows.into_iter().filter(|(partition, _)| is_selected(selected, partition)).collect_map()
        }
        Target::Group(other) => {
            let mut theirs = group_offsets(kafka, other, OffsetKind::Committed)?;
            if theirs.is_empty() && find_group(kafka, other)?.is_some_and(|described| described.is_share()) {
                theirs = group_offsets(kafka, other, OffsetKind::ShareStart)?;
            }
            let wanted = filter_selected(selected, theirs.keys().cloned());
            wanted
                .into_iter()
                .filter_map(|partition| Some((partition.clone(), theirs.get(&partition)?.offset)))
                .collect_map()
        }
        _ => {
            let partitions =
                if selected.is_empty() { current.keys().cloned().collect() } else { existing(kafka, selected)? };
            partitions.into_iter().map(|partition| (partition, 0)).collect_map()
        }
    };
    let mut topics: Vec<&str> = requested.keys().map(|partition| partition.0.as_str()).collect();
    topics.dedup();
    kafka.require_topics(&topics)?;
    if let Target::At(offset) = target {
        let partitions: Vec<TopicPartition> = requested.keys().cloned().collect();
        refuse_time_as_offset(kafka, &partitions, *offset)?;
    }
    resolve(kafka, group, current, target, requested)
}

/// Computes the new offset of each partition in `requested`, clamped to the range of its log. The offsets in
/// `requested` apply if the target is a file or a group. The topics' metadata must be cached.
///
/// # Errors
/// If a partition has no committed offset to shift, or its offsets cannot be listed.
pub fn resolve(
    kafka: &mut Kafka,
    group: &str,
    current: &Offsets,
    target: &Target,
    requested: Plan,
) -> Result<Reset, Failure> {
    let partitions: Vec<TopicPartition> = requested.keys().cloned().collect();
    let starts = log_offsets(kafka, &partitions, EARLIEST)?;
    let ends = log_offsets(kafka, &partitions, LATEST)?;
    let times = match target {
        Target::Time(time) => log_offsets(kafka, &partitions, *time)?,
        _ => BTreeMap::new(),
    };
    let mut reset = Reset::default();
    for (partition, requested_offset) in requested {
        let of = |offsets: &BTreeMap<TopicPartition, i64>| offsets.get(&partition).copied().unwrap_or(0);
        let start = of(&starts);
        let end = of(&ends);
        let committed = current.get(&partition).map(|committed| committed.offset);
        let offset = match target {
            Target::Earliest => start,
            Target::Latest => end,
            Target::Current => committed.unwrap_or(end),
            Target::At(offset) => *offset,
            Target::Shift(by) => {
                let from = committed.ok_or_else(|| {
                    Failure::new(
                        "NO_OFFSET",
                        format!("group {group} has no committed offset to shift for {}-{}", partition.0, partition.1),
                    )
                    .hint("select partitions that have one with --topic T:0,1; `kq group describe` lists them")
                })?;
                from.saturating_add(*by)
            }
            Target::Time(_) => times.get(&partition).copied().filter(|offset| *offset >= 0).unwrap_or_else(|| {
                reset.past_end.insert(partition.clone());
                end
            }),
            Target::Group(_) | Target::File(_) => requested_offset,
        };
        let inside = if *target == Target::Current { offset } else { offset.clamp(start, end.max(start)) };
        if inside != offset {
            reset.warnings.push(format!(
                "{}-{}: offset {offset} is outside the log's range of {start} to {end}; using {inside}",
                partition.0, partition.1
            ));
        }
        reset.plan.insert(partition, inside);
    }
    Ok(reset)
}

fn log_offsets(kafka: &mut Kafka, partitions: &[TopicPartition], time_ms: i64) -> Result<Plan, Failure> {
    let mut failures = Vec::new();
    let found = split(list_offsets(kafka, partitions, time_ms)?, &mut failures);
    match failures.into_iter().next() {
        Some(failure) => Err(failure),
        None => Ok(found.into_iter().map(|(partition, (offset, _))| (partition, offset)).collect_map()),
    }
}

/// Parses Kafka's CSV format: `topic,partition,offset` or `group,topic,partition,offset`. Rows of other groups are
/// ignored. Also accepts a header row, and the semicolons or tabs that spreadsheets write.
fn read_csv(text: &str, group: &str) -> Result<Plan, String> {
    read_csv_rows(text, group, Some(group))
}

/// Returns the rows of `group` in an offsets file. Rows without a group column belong to `default_group`.
///
/// # Errors
/// A message that names the malformed line.
pub fn read_csv_rows(text: &str, group: &str, default_group: Option<&str>) -> Result<Plan, String> {
    read_csv_groups(text, default_group)?.remove(group).unwrap_or_else(|| Ok(Plan::new()))
}

/// The rows of each group in an offsets file, or a message if they contradict each other.
pub type Plans = BTreeMap<String, Result<Plan, String>>;

/// Like [`read_csv_rows`], for all groups.
///
/// # Errors
/// A message that names the malformed line.
pub fn read_csv_groups(text: &str, default_group: Option<&str>) -> Result<Plans, String> {
    let first = text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
    // Read from the right: only the group id, on the left, can contain a delimiter.
    let delimiter = first.bytes().rfind(|byte| b",;\t".contains(byte)).unwrap_or(b',');
    if let Some(at) = text.lines().position(|line| line.len() > CSV_LINE_BYTES_MAX) {
        return Err(format!("line {} is longer than {CSV_LINE_BYTES_MAX} bytes", at + 1));
    }
    let mut reader = csv::ReaderBuilder::new();
    reader.has_headers(false).flexible(true).delimiter(delimiter).trim(csv::Trim::All);
    let mut plans = Plans::new();
    for row in reader.from_reader(text.as_bytes()).records() {
        let row = row.map_err(|error| error.to_string())?;
        let cells: Vec<&str> = row.iter().map(|cell| cell.trim_matches('"')).collect();
        let wrong = |why: &str| {
            let line = row.position().map_or(0, csv::Position::line);
            format!("line {line}: `{}` {why}", excerpt(&cells.join(",")))
        };
        let (owner, topic, partition, offset) = match cells[..] {
            _ if cells.iter().all(|cell| cell.is_empty()) => continue,
            [topic, partition, offset] => (default_group, topic, partition, offset),
            [owner, topic, partition, offset] => (Some(owner), topic, partition, offset),
            _ => (None, "", "", ""),
        };
        match (partition.parse(), offset.parse()) {
            (Ok(partition @ 0..), Ok(offset @ 0..)) if !topic.is_empty() => {
                let Some(owner) = owner else { continue };
                let rows = plans.entry(owner.to_owned()).or_insert_with(|| Ok(Plan::new()));
                let earlier = rows.as_mut().ok().and_then(|plan| plan.insert((topic.into(), partition), offset));
                if earlier.is_some_and(|earlier| earlier != offset) {
                    *rows = Err(wrong("contradicts an earlier line"));
                }
            }
            _ if partition.eq_ignore_ascii_case("partition") && offset.eq_ignore_ascii_case("offset") => {}
            _ => return Err(wrong("is not in the form TOPIC,PARTITION,OFFSET")),
        }
    }
    Ok(plans)
}

/// Formats a plan as Kafka's CSV, without the group column.
pub fn to_csv(plan: &Plan) -> String {
    plan.iter().map(|((topic, partition), offset)| format!("{topic},{partition},{offset}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_round_trips_and_ignores_other_groups() {
        let plan = Plan::from([(("a".to_string(), 0), 7), (("b".to_string(), 1), 9)]);
        assert_eq!(to_csv(&plan), "a,0,7\nb,1,9\n");
        assert_eq!(read_csv(&to_csv(&plan), "g"), Ok(plan));
        let several = "g,a,0,7\nother,a,0,8\n\n\"g\",\"b\",1,9\r\n";
        assert_eq!(read_csv(several, "g").map(|plan| to_csv(&plan)), Ok("a,0,7\nb,1,9\n".into()));
        let spreadsheet = "Group;Topic;Partition;Offset\n\"g;1,2\";a;0;7\n;;;\n";
        assert_eq!(read_csv(spreadsheet, "g;1,2").map(|plan| to_csv(&plan)), Ok("a,0,7\n".into()));
        for wrong in ["a,0,1\na,0,2", "other,a,0,x", "a", "a,0", "a,0,x", "a,-1,5", "a,0,-5", ",0,5", "1,2,3,4,5"] {
            assert!(read_csv(wrong, "g").is_err(), "{wrong}");
        }
    }
}
