//! The client's part of a promotion or a failover: it waits for the controller, and finds copied ACLs that deny writes
//! and records that were left at the source.

use super::differences::line;
use super::verify::log_ranges;
use crate::admin::acls::list_acls;
use crate::admin::mirror::state::{Mirror, MirrorState, MirrorTopic, TopicState};
use crate::admin::mirror::{POLL_INTERVAL, Selection, find_mirror, flag};
use crate::connection::{Kafka, To, TopicPartition, UNREACHABLE, is_no_response};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::wait::Wait;
use kq_security::acl::{Acl, AclFilter, Operation, Permission, ResourceKind};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

pub const PROMOTION_REFUSED: &str = "PROMOTION_REFUSED";

/// Waits until `topics`, or the whole mirror, accept writes. Without a `timeout`, the wait ends only when the
/// controller has refused, or has not answered for the client's own timeout.
///
/// # Errors
/// If the promotion is refused or the time runs out.
pub fn await_stopped(
    kafka: &mut Kafka,
    reporter: &dyn Reporter,
    name: &str,
    topics: &[String],
    timeout: Option<Duration>,
) -> Result<Mirror, Failure> {
    let follow_up = format!("the controller continues; follow it with `kq mirror status {name}`");
    let wait = Wait::every(POLL_INTERVAL).within(timeout);
    let mut shown = None;
    let mut answered = wait.began();
    loop {
        kafka.reset_deadline();
        match find_mirror(kafka, name) {
            Ok(mirror) => {
                answered = Instant::now();
                let selected = mirror.select(topics)?;
                let is_mirror_done = !topics.is_empty() || mirror.is_stopped();
                if is_mirror_done && selected.iter().all(|topic| topic.is_stopped()) {
                    return Ok(mirror);
                }
                let is_active =
                    selected.iter().any(|topic| matches!(topic.state, TopicState::Promoting | TopicState::Stopping));
                if !is_active && mirror.promotion_step.is_none() {
                    return Err(refusal(&mirror));
                }
                // A step's numbers change with every report.
                let step = mirror.promotion_step.as_ref().map(|step| step.replace(|c: char| c.is_ascii_digit(), ""));
                if step != shown {
                    mirror.promotion_step.iter().for_each(|step| reporter.note(step));
                    shown = step;
                }
            }
            // A new controller takes over.
            Err(failure) if is_no_response(&failure) || failure.code == UNREACHABLE => {
                if answered.elapsed() >= kafka.settings().timeout {
                    return Err(failure.hint(follow_up));
                }
            }
            Err(failure) => return Err(failure),
        }
        if !wait.next_attempt() {
            return Err(Failure::timed_out(format!("mirror {name} has not stopped yet")).hint(follow_up));
        }
    }
}

fn refusal(mirror: &Mirror) -> Failure {
    let name = &mirror.name;
    let why = mirror.promotion_refusal.as_deref().unwrap_or("another command has ended the promotion");
    Failure::new(PROMOTION_REFUSED, format!("mirror {name} was not promoted: {why}"))
        .hint("the topics are still mirrored and read-only, and you can repeat the command")
}

/// The ACLs of this cluster that deny writes to one of `topics`, if the mirror copies ACLs or has done so. A DENY that
/// stops the producers at the source would stop them here too.
pub fn write_denials(kafka: &mut Kafka, mirror: &Mirror, topics: &[&MirrorTopic]) -> Vec<Acl> {
    if !flag(&mirror.settings, kq_config::declared!(Mirror, "acls.enable"), false) && mirror.acls == 0 {
        return Vec::new();
    }
    let filter =
        AclFilter { kind: Some(ResourceKind::Topic), permission: Some(Permission::Deny), ..AclFilter::default() };
    let mut denials = list_acls(kafka, To::Any, &filter).unwrap_or_default();
    denials.retain(|acl| {
        matches!(acl.operation, Operation::Write | Operation::All) && topics.iter().any(|topic| acl.covers(&topic.name))
    });
    denials
}

/// Names the offsets that the source has beyond the stopped ones of `topics`. Without a `source`, or if it cannot be
/// read, the ends are those that the controller has last recorded.
pub fn left_at_source(
    source: Option<&mut Kafka>,
    reporter: &dyn Reporter,
    mirror: &Mirror,
    topics: &[&MirrorTopic],
) -> Option<String> {
    // The source of a reversed mirror grows because it copies this cluster.
    let selection = Selection::of_topics(&mirror.settings).ok().filter(|_| mirror.state != MirrorState::Reversed)?;
    let mut names = Vec::new();
    let mut copied: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    let mut ends: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    for topic in topics.iter().filter(|topic| topic.is_stopped() && selection.contains(&topic.name)) {
        names.push(topic.name.clone());
        for partition in &topic.partitions {
            let key = (topic.name.clone(), partition.index);
            copied.insert(key.clone(), partition.copied_offset.unwrap_or(0));
            ends.insert(key, partition.source_end_offset.unwrap_or(0));
        }
    }
    if let Some(source) = source.filter(|_| !names.is_empty()) {
        match end_offsets(source, &names) {
            Ok(current) => ends.extend(current),
            Err(failure) => reporter.warn(&format!("cannot check whether the source has grown: {failure}")),
        }
    }

    let left = ends.iter().filter_map(|(key, end)| {
        let (topic, index) = key;
        let first = copied.get(key).copied().unwrap_or(0);
        (first < *end).then(|| format!("{topic}-{index} (offsets {first} to {})", end - 1))
    });
    line("the source has records beyond the end of these stopped copies", &left.collect::<Vec<_>>())
}

fn end_offsets(source: &mut Kafka, names: &[String]) -> Result<Vec<(TopicPartition, i64)>, Failure> {
    source.reset_deadline();
    source.refresh(names)?;
    let mut partitions = Vec::new();
    for topic in names.iter().filter_map(|name| source.cluster.topics.get(name)) {
        if topic.error == ErrorCode::TopicAuthorizationFailed {
            return Err(Failure::from_error_code(topic.error, format!("topic {}", topic.name), None));
        }
        partitions.extend(topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index)));
    }
    let ranges = log_ranges(source, &partitions)?.into_iter();
    Ok(ranges.filter_map(|(key, range)| Some((key, range.ok()?.end))).collect())
}
