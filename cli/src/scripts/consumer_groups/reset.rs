//! `--reset-offsets`. The checks run in the order of Kafka's tool, because the first error determines the output.

use super::arguments::{Arguments, single};
use super::describe::descriptions;
use super::errors::{Abort, Exception, print_cause};
use super::hash_order::{hash_order, hash_order_with_capacity};
use super::list::selected_ids;
use super::stdout::Width::{AtLeast, Fixed};
use super::stdout::{length, print_csv, print_error, print_paragraph, table};
use super::timestamp;
use super::topics::{self, Selection};
use crate::output::printable;
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::types::ErrorCode;
use kq_cli_base::time::now_ms;
use kq_client::admin::groups::offsets::fetch_committed;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::procedures::groups::reset_plan::{Plan, Plans, Reset, read_csv_groups, resolve};
use kq_client::procedures::groups::reset_target::Target;
use kq_client::procedures::plan_file::read_plan;
use kq_client::records::commits::{Committed, Offsets, commit_offsets};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Kafka's CSV writer quotes every longer field.
const UNQUOTED_CHARS_MAX: usize = 24;

/// One group's new offsets, in the order in which they are printed.
type NewOffsets = Vec<(TopicPartition, i64)>;

pub(crate) fn run(kafka: &mut Kafka, arguments: &Arguments) -> Result<(), Abort> {
    // A malformed number is reported even if no group can be reset.
    arguments.target_offset()?;
    arguments.shift()?;
    let ids = selected_ids(kafka, arguments)?;
    let mut results: Vec<(String, NewOffsets)> = Vec::new();
    let mut file = None;
    for (id, description) in descriptions(kafka, &ids).map_err(Exception::abort_wrapped)? {
        let offsets = match description {
            Ok(group) if !group.is_inactive() => {
                let state = group.state;
                print_error(&format!(
                    "Assignments can only be reset if the group '{id}' is inactive, but the current state is {state}."
                ));
                NewOffsets::new()
            }
            Err(exception) if exception.code != ErrorCode::GroupIdNotFound => return Err(exception.abort_wrapped()),
            _ => reset_group(kafka, arguments, &id, &mut file)?,
        };
        results.push((id, offsets));
    }
    let positions: BTreeMap<String, usize> = hash_order(ids).into_iter().zip(0..).collect_map();
    results.shared_sort_by_key(|(id, _)| positions.get(id).copied());
    if arguments.export {
        print_csv(&format!("{}\n", to_csv(&results, arguments.groups.len() != 1)));
    } else {
        print_paragraph(&to_table(&results));
    }
    Ok(())
}

/// `file` holds the rows of `--from-file` once the first group has needed them.
fn reset_group(
    kafka: &mut Kafka,
    arguments: &Arguments,
    group: &str,
    file: &mut Option<Plans>,
) -> Result<NewOffsets, Abort> {
    kafka.reset_deadline();
    let partitions = selected_partitions(kafka, arguments, group)?;
    check_partitions(kafka, &partitions)?;
    let (partitions, plan) = match arguments.from_file.first() {
        Some(path) => {
            if file.is_none() {
                // Rows without a group column apply only if the command names a single group.
                *file = Some(read_file(path, (arguments.groups.len() == 1).then_some(group))?);
            }
            let rows = file.as_mut().and_then(|plans| plans.remove(group)).transpose();
            let rows = rows.map_err(|reason| Abort::Failed(format!("{path}: {reason}")))?;
            let plan = plan_from_file(kafka, group, path, rows.unwrap_or_default())?;
            (plan.keys().cloned().collect(), plan)
        }
        None => {
            let plan = plan_scenario(kafka, arguments, group, &partitions)?;
            (partitions, plan)
        }
    };
    let offsets: NewOffsets = hash_order(partitions)
        .into_iter()
        .filter_map(|partition| plan.get(&partition).map(|offset| (partition, *offset)))
        .collect();
    if arguments.execute && !offsets.is_empty() {
        commit(kafka, group, &offsets)?;
    }
    Ok(offsets)
}

fn selected_partitions(kafka: &mut Kafka, arguments: &Arguments, group: &str) -> Result<Vec<TopicPartition>, Abort> {
    if arguments.all_topics {
        return Ok(hash_order(committed(kafka, group)?.into_keys()));
    }
    if arguments.topics.is_empty() && arguments.from_file.is_empty() {
        return Err(Abort::Usage("--reset-offsets needs --topic, --all-topics or --from-file".into()));
    }
    let Selection { mut partitions, whole_topics } = Selection::parse(&arguments.topics)?;
    topics::refresh(kafka, &whole_topics).map_err(Exception::abort_plain)?;
    for topic in hash_order_with_capacity(whole_topics, 1) {
        partitions.extend(topics::partitions_of(kafka, &topic).map_err(Exception::abort_plain)?);
    }
    let mut seen = BTreeSet::new();
    partitions.retain(|partition| seen.insert(partition.clone()));
    Ok(partitions)
}

/// Fetches the metadata of the partitions, and checks that each exists and has a leader.
fn check_partitions(kafka: &mut Kafka, partitions: &[TopicPartition]) -> Result<(), Abort> {
    let names = hash_order(partitions.iter().map(|partition| partition.0.clone()));
    topics::refresh(kafka, &names).map_err(Exception::abort_wrapped)?;
    for name in &names {
        topics::partitions_of(kafka, name).map_err(Exception::abort_wrapped)?;
    }
    let mut missing = Vec::new();
    let mut offline = Vec::new();
    for partition in partitions {
        match kafka.cluster.leader(&partition.0, partition.1) {
            Ok(_) => {}
            Err(ErrorCode::UnknownTopicOrPartition) => missing.push(name_of(partition)),
            Err(_) => offline.push(name_of(partition)),
        }
    }
    for (names, problem) in [(missing, "do not exist"), (offline, "have no leader")] {
        if !names.is_empty() {
            return Err(Abort::Failed(format!("The partitions \"{}\" {problem}", names.join(","))));
        }
    }
    Ok(())
}

fn plan_scenario(
    kafka: &mut Kafka,
    arguments: &Arguments,
    group: &str,
    partitions: &[TopicPartition],
) -> Result<Plan, Abort> {
    let target = target(arguments)?;
    let is_relative = matches!(target, Target::Current | Target::Shift(_));
    let current = if is_relative { committed(kafka, group)? } else { Offsets::new() };
    if let Target::Shift(_) = target
        && let Some(partition) = partitions.iter().find(|partition| !current.contains_key(*partition))
    {
        let name = name_of(partition);
        return Err(Abort::Usage(format!("--shift-by: group {group} has no committed offset for {name}")));
    }
    let requested = partitions.iter().map(|partition| (partition.clone(), 0)).collect_map();
    let Reset { plan, past_end, .. } = resolve_and_warn(kafka, group, &current, &target, requested)?;
    let past_end = hash_order(partitions.to_vec()).into_iter().filter(|partition| past_end.contains(partition));
    for (topic, index) in hash_order(past_end) {
        print_paragraph(&[format!(
            "Warn: Partition {index} from topic {topic} is empty. Falling back to latest known offset."
        )]);
    }
    Ok(plan)
}

fn target(arguments: &Arguments) -> Result<Target, Abort> {
    let target = if arguments.to_earliest {
        Target::Earliest
    } else if arguments.to_latest {
        Target::Latest
    } else if arguments.to_current {
        Target::Current
    } else if let Some(offset) = arguments.target_offset()? {
        Target::At(offset)
    } else if let Some(shift) = arguments.shift()? {
        Target::Shift(shift)
    } else if let Some(text) = arguments.to_datetime.first() {
        Target::Time(timestamp::of_datetime(text)?)
    } else if let Some(text) = single("by-duration", &arguments.by_duration)? {
        Target::Time(timestamp::of_duration(text, now_ms())?)
    } else {
        let message = "--reset-offsets needs a --to-* option, --shift-by, --by-duration or --from-file";
        return Err(Abort::Usage(message.into()));
    };
    // Negative timestamps have special meanings in ListOffsets, and Kafka's brokers reject the others.
    if matches!(target, Target::Time(time_ms) if time_ms < 0) {
        eprintln!("ERROR the time is before 1970; use --to-earliest");
        return Err(Exception::from(ErrorCode::UnsupportedVersion).abort_wrapped());
    }
    Ok(target)
}

fn read_file(path: &str, default_group: Option<&str>) -> Result<Plans, Abort> {
    let text = read_plan(Path::new(path)).map_err(|error| {
        eprintln!("ERROR {}: {error}", printable(path));
        Abort::Failed(format!("java.io.IOException: Unable to read file {path}"))
    })?;
    read_csv_groups(&text, default_group).map_err(|reason| {
        // Of all malformed rows, Kafka's tool treats only a negative offset as a usage error.
        let mut offsets = text.lines().filter_map(|line| line.rsplit(',').next()?.trim().parse::<i64>().ok());
        let message = format!("{path}: {reason}");
        if offsets.any(i64::is_negative) { Abort::Usage(message) } else { Abort::Failed(message) }
    })
}

fn plan_from_file(kafka: &mut Kafka, group: &str, path: &str, plan: Plan) -> Result<Plan, Abort> {
    if plan.is_empty() {
        print_error(&format!("No reset plan for group {group} found."));
        return Ok(plan);
    }
    let partitions: Vec<TopicPartition> = plan.keys().cloned().collect();
    if let Err(abort) = check_partitions(kafka, &partitions) {
        let is_unknown = |topic: &str| {
            kafka.cluster.topics.get(topic).is_some_and(|topic| topic.error == ErrorCode::UnknownTopicOrPartition)
        };
        let Some((topic, index)) = partitions.iter().find(|partition| is_unknown(&partition.0)) else {
            return Err(abort);
        };
        let message = format!(
            "Failed to fetch metadata for partition {topic}-{index} because metadata for topic `{topic}` could not be \
             found"
        );
        return Err(Exception::from(ErrorCode::UnknownTopicOrPartition).with_message(message).abort_wrapped());
    }
    Ok(resolve_and_warn(kafka, group, &Offsets::new(), &Target::File(path.into()), plan)?.plan)
}

fn resolve_and_warn(
    kafka: &mut Kafka,
    group: &str,
    current: &Offsets,
    target: &Target,
    requested: Plan,
) -> Result<Reset, Abort> {
    let reset = resolve(kafka, group, current, target, requested)
        .map_err(|failure| Exception::of(&failure, "listOffsets(api=LIST_OFFSETS)").abort_wrapped())?;
    reset.warnings.iter().for_each(|warning| eprintln!("WARN {}", printable(warning)));
    Ok(reset)
}

fn committed(kafka: &mut Kafka, group: &str) -> Result<Offsets, Abort> {
    let found = fetch_committed(kafka, &[group.to_string()]);
    let offsets = found.and_then(|mut found| found.remove(group).unwrap_or_else(|| Ok(Offsets::new())));
    offsets.map_err(|failure| Exception::of(&failure, "offsetFetch(api=FIND_COORDINATOR)").abort_wrapped())
}

fn commit(kafka: &mut Kafka, group: &str, offsets: &[(TopicPartition, i64)]) -> Result<(), Abort> {
    let request: Offsets =
        offsets.iter().map(|(partition, offset)| (partition.clone(), Committed::at(*offset))).collect_map();
    let results = commit_offsets(kafka, group, &request)
        .map_err(|failure| Exception::of(&failure, "offsetCommit(api=FIND_COORDINATOR)").abort_plain())?;
    let mut failed = Vec::new();
    for (partition, _) in offsets {
        match results.get(partition) {
            Some(Ok(())) => continue,
            Some(Err(failure)) => print_cause(failure),
            None => {}
        }
        failed.push(name_of(partition));
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(Abort::Failed(format!("Failed altering group offsets for the following partitions: [{}]", failed.join(", "))))
}

fn name_of((topic, index): &TopicPartition) -> String {
    format!("{topic}-{index}")
}

fn rows(results: &[(String, NewOffsets)]) -> Vec<[String; 4]> {
    let mut rows = Vec::new();
    for (group, offsets) in results {
        for ((topic, index), offset) in offsets {
            rows.push([group.clone(), topic.clone(), index.to_string(), offset.to_string()]);
        }
    }
    rows
}

fn to_table(results: &[(String, NewOffsets)]) -> Vec<String> {
    if results.is_empty() {
        return Vec::new();
    }
    // Groups without rows count too.
    let width = results.iter().map(|(group, _)| length(group)).fold(15, usize::max);
    let columns = [
        ("GROUP", Fixed(width), true),
        ("TOPIC", AtLeast(15), true),
        ("PARTITION", Fixed(10), true),
        ("NEW-OFFSET", Fixed(0), true),
    ];
    table(columns, &rows(results))
}

fn to_csv(results: &[(String, NewOffsets)], has_group_column: bool) -> String {
    let line = |[group, topic, index, offset]: [String; 4]| {
        let group = if has_group_column { csv_field(&group) + "," } else { String::new() };
        format!("{group}{},{index},{offset}\n", csv_field(&topic))
    };
    rows(results).into_iter().map(line).collect::<Vec<_>>().concat()
}

/// Quotes a field when Kafka's CSV writer does, which is more often than the format requires.
fn csv_field(text: &str) -> String {
    if length(text) > UNQUOTED_CHARS_MAX || text.contains(|c: char| c <= ',' || c == '\\') {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_string()
    }
}
