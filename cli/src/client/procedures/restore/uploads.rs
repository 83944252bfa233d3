//! Plans the copy of a live topic only after its newest records have been uploaded.

use super::preflight::CHECK_TIMEOUT;
use super::{Options, Outcome, restore_topics};
use crate::admin::backup::{Topic, back_up_now};
use crate::connection::{Kafka, TopicPartition};
use crate::records::offsets::{EARLIEST, LATEST, list_offsets};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::ops::Range;

/// Plans a restore. If it copies a live topic of this cluster, uploads the records that the bucket lacks, and warns of
/// those that remain. They are no reason to refuse, because a copy is also the remedy for uploads that have stopped.
///
/// # Errors
/// As [`restore_topics`].
pub fn plan(
    kafka: &mut Kafka,
    topics: &[Topic],
    options: &Options,
    is_dry_run: bool,
    reporter: &dyn Reporter,
) -> Result<Vec<Outcome>, Failure> {
    let plan = restore_topics(kafka, topics, options, true, reporter)?;
    // The copy of a live topic needs a new name, and only a single topic can get one.
    let Some(outcome) = plan.first().filter(|outcome| outcome.is_new() && options.new_name.is_some()) else {
        return Ok(plan);
    };
    let name = outcome.topic.name.clone();

    kafka.reset_deadline();
    let wanted = kafka.with_timeout(CHECK_TIMEOUT, |kafka| live_offsets(kafka, &outcome.topic, options.until));
    let wanted = wanted.unwrap_or_else(|failure| {
        reporter.warn(&format!("cannot check that all records of topic {name} are uploaded: {failure}"));
        Vec::new()
    });
    let count = missing(&wanted, outcome);
    if count == 0 {
        return Ok(plan);
    }
    if is_dry_run {
        reporter.warn(&format!("{count} offset(s) of topic {name} are not uploaded yet; the restore tries that first"));
        return Ok(plan);
    }

    reporter.note(&format!("uploading the last {count} offset(s) of topic {name}"));
    kafka.reset_deadline();
    let cause = back_up_now(kafka).err().map(|failure| format!(": {failure}")).unwrap_or_default();
    let mut plan = restore_topics(kafka, topics, options, true, reporter)?;
    for outcome in &mut plan {
        let count = missing(&wanted, outcome);
        if count > 0 {
            outcome
                .warnings
                .push(format!("it will lack {count} offset(s) of topic {name} that are not uploaded{cause}"));
        }
    }
    Ok(plan)
}

/// The offsets that each partition has up to `until`. Empty if the topic does not exist in this cluster.
fn live_offsets(kafka: &mut Kafka, topic: &Topic, until: Option<i64>) -> Result<Vec<Range<i64>>, Failure> {
    kafka.refresh(&[topic.name.as_str()])?;
    let Some(live) = kafka.cluster.topics.get(&topic.name).filter(|live| live.id == topic.id) else {
        return Ok(Vec::new());
    };
    let partitions: Vec<TopicPartition> = live.partitions.iter().map(|one| (topic.name.clone(), one.index)).collect();

    let starts = offsets_at(kafka, &partitions, EARLIEST)?;
    let mut ends = offsets_at(kafka, &partitions, LATEST)?;
    if let Some(until) = until {
        for (end, first_later) in ends.iter_mut().zip(offsets_at(kafka, &partitions, until.saturating_add(1))?) {
            if first_later >= 0 {
                *end = first_later;
            }
        }
    }
    Ok(starts.into_iter().zip(ends).map(|(start, end)| start..end).collect())
}

fn offsets_at(kafka: &mut Kafka, partitions: &[TopicPartition], timestamp: i64) -> Result<Vec<i64>, Failure> {
    let mut offsets = Vec::new();
    for ((_, index), found) in list_offsets(kafka, partitions, timestamp)? {
        let (offset, _) = found.map_err(|code| Failure::from_error_code(code, format!("partition {index}"), None))?;
        offsets.push(offset);
    }
    Ok(offsets)
}

/// The number of `wanted` offsets that follow the planned ones.
fn missing(wanted: &[Range<i64>], outcome: &Outcome) -> i64 {
    let pairs = wanted.iter().zip(&outcome.partitions);
    pairs.map(|(wanted, planned)| (wanted.end - planned.end_offset.max(wanted.start)).max(0)).sum()
}
