//! `kafka-get-offsets.sh`: prints `topic:partition:offset` for each selected partition.

use super::admin::{self, print};
use super::java_library::split;
use super::options::{self, ClusterOptions};
use super::topic_filter::TopicFilter;
use crate::output::Ui;
use clap::Parser;
use kq_cli_base::failure::{Failure, explain};
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::TopicPartition;
use kq_client::records::offsets::{EARLIEST, LATEST, MAX_TIMESTAMP, list_offsets};
use kq_config::excerpt;
use std::ffi::OsString;
use std::ops::Range;

/// The names of the special timestamps. The last three concern tiered storage (KIP-405, KIP-1005 and KIP-1023).
const NAMED_TIMES: [(&str, i64); 6] = [
    ("latest", LATEST),
    ("earliest", EARLIEST),
    ("max-timestamp", MAX_TIMESTAMP),
    ("earliest-local", -4),
    ("latest-tiered", -5),
    ("earliest-pending-upload", -6),
];
/// The offset of a partition that has no record for the timestamp.
const NO_OFFSET: i64 = -1;
const ALL_PARTITIONS: Range<i32> = 0..i32::MAX;

/// Prints the offsets of partitions as topic:partition:offset
#[derive(Parser, Debug)]
#[command(name = "kafka-get-offsets.sh")]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// A topic name or a regular expression [default: all topics]
    #[arg(long, allow_hyphen_values = true)]
    topic: Option<String>,
    /// Partition numbers, comma-separated [default: all partitions]
    #[arg(long, value_name = "N,...", allow_hyphen_values = true)]
    partitions: Option<String>,
    /// Topic patterns with partitions, such as a:1,b:0-3,c:5-,d:-3,e. A range excludes its end
    #[arg(long, value_name = "LIST", allow_hyphen_values = true, conflicts_with_all = ["topic", "partitions"])]
    topic_partitions: Option<String>,
    /// Milliseconds since the epoch, or latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4),
    /// latest-tiered (-5) or earliest-pending-upload (-6)
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    time: String,
    /// Leave out internal topics
    #[arg(long)]
    exclude_internal_topics: bool,
    /// Has no effect, as in Kafka 2
    #[arg(long = "offsets", hide = true)]
    _offsets: Option<u32>,
    /// Has no effect, as in Kafka 2
    #[arg(long = "max-wait-ms", hide = true)]
    _max_wait_ms: Option<u32>,
    #[arg(hide = true)]
    stray: Vec<String>,
}

/// Selects a range of partitions in each matching topic.
struct Selector {
    topics: TopicFilter,
    partitions: Range<i32>,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => admin::run(&options.stray, |ui| run(ui, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let timestamp = parse_time(&options.time)?;
    let selectors = selectors(options)?;
    let mut kafka = options.cluster.client()?;
    admin::connect(ui, &mut kafka, Bootstrap::Brokers)?;
    kafka.refresh_all()?;
    let mut selected: Vec<TopicPartition> = Vec::new();
    for topic in kafka.cluster.topics.values().filter(|topic| !(topic.internal && options.exclude_internal_topics)) {
        let matching: Vec<&Selector> =
            selectors.iter().filter(|selector| selector.topics.matches(&topic.name)).collect();
        let indexes = topic.partitions.iter().map(|partition| partition.index);
        let indexes = indexes.filter(|index| matching.iter().any(|selector| selector.partitions.contains(index)));
        selected.extend(indexes.map(|index| (topic.name.clone(), index)));
    }
    if selected.is_empty() {
        return Err(Failure::new("NO_MATCH", "Could not match any topic-partitions with the specified filters")
            .hint("kafka-topics.sh --describe shows the existing partitions"));
    }
    let mut results: Vec<_> = list_offsets(&mut kafka, &selected, timestamp)?.into_iter().collect();
    // Kafka sorts by this text, so partition 10 comes before partition 2.
    results.sort_by_cached_key(|((topic, index), _)| format!("{topic}-{index}"));
    for ((topic, index), result) in results {
        match result {
            Ok((NO_OFFSET, _)) => {}
            Ok((offset, _)) => print(ui, &format!("{topic}:{index}:{offset}"))?,
            Err(code) => ui.note(format!(
                "Skip getting offsets for topic-partition {topic}-{index} due to error: {}",
                explain(code)
            )),
        }
    }
    Ok(())
}

fn parse_time(text: &str) -> Result<i64, Failure> {
    let named = NAMED_TIMES.iter().find(|(name, _)| *name == text).map(|(_, timestamp)| *timestamp);
    named.or_else(|| text.parse().ok()).ok_or_else(|| {
        let names = NAMED_TIMES.map(|(name, _)| name).join(", ");
        Failure::usage(format!("--time {}: not a timestamp", excerpt(text)))
            .hint(format!("use milliseconds since the epoch, or one of {names}"))
    })
}

fn selectors(options: &Options) -> Result<Vec<Selector>, Failure> {
    if let Some(list) = &options.topic_partitions {
        return split(list, ',').into_iter().map(parse_selector).collect();
    }
    let topics = TopicFilter::new(options.topic.as_deref())?;
    let list = options.partitions.as_deref().unwrap_or_default().trim_end_matches(',');
    if list.is_empty() {
        return Ok(vec![Selector { topics, partitions: ALL_PARTITIONS }]);
    }
    let mut selectors = Vec::new();
    for number in list.split(',') {
        let index: i32 = number.parse().map_err(|_| {
            Failure::usage(format!("--partitions {}: expected partition numbers, such as 0,2", excerpt(list)))
        })?;
        selectors.push(Selector { topics: topics.clone(), partitions: index..index.saturating_add(1) });
    }
    Ok(selectors)
}

/// Parses `PATTERN:RANGE`. Either part may be left out.
fn parse_selector(text: &str) -> Result<Selector, Failure> {
    let (pattern, range) = text.split_once(':').unwrap_or((text, ""));
    let partitions = parse_range(range).ok_or_else(|| {
        Failure::usage(format!("--topic-partitions: '{}' has an invalid partition range", excerpt(text)))
            .hint("write TOPIC, TOPIC:1, TOPIC:0-3, TOPIC:5- or TOPIC:-3")
    })?;
    Ok(Selector { topics: TopicFilter::new((!pattern.is_empty()).then_some(pattern))?, partitions })
}

fn parse_range(text: &str) -> Option<Range<i32>> {
    if text.is_empty() {
        return Some(ALL_PARTITIONS);
    }
    let bound = |digits: &str, default: i32| -> Option<i32> {
        if digits.is_empty() {
            return Some(default);
        }
        digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))
    };
    match text.split_once('-') {
        Some((start, end)) => Some(bound(start, ALL_PARTITIONS.start)?..bound(end, ALL_PARTITIONS.end)?),
        None => bound(text, 0).map(|index| index..index.saturating_add(1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_excludes_its_end() {
        let valid = [("", ALL_PARTITIONS), ("-", ALL_PARTITIONS), ("2", 2..3), ("1-3", 1..3), ("-3", 0..3)];
        for (text, expected) in valid {
            assert_eq!(parse_range(text), Some(expected), "{text}");
        }
        for invalid in ["x", "+1", "1--2", "1:2", "99999999999"] {
            assert_eq!(parse_range(invalid), None, "{invalid}");
        }
    }
}
