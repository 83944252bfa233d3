//! Finds when topics were last written or read, from the brokers' record of use or else from the records' timestamps.

use super::{Query, Usage, last_used};
use crate::connection::{Kafka, To, TopicPartition, check};
use crate::records::offsets::list_offsets;
use kq::api::describe_topic_usage::{DescribeTopicUsage, DescribeTopicUsageRequest, TOPICS_MAX, TopicUsage, UsageGap};
use kq::client::Topic;
use kq_base::collections::CollectSet;
use kq_base::types::{ErrorCode, NodeId, TopicId};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_age, now_ms};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const BROKER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the usage of each topic, without its dependents.
pub(super) fn find(kafka: &mut Kafka, names: &[String], query: &Query<'_>) -> Result<BTreeMap<String, Usage>, Failure> {
    let period_ms = i64::try_from(query.period.as_millis()).unwrap_or(i64::MAX);
    let topics: Vec<Topic> = names.iter().filter_map(|name| kafka.topic(name).ok()).cloned().collect();
    let mut all = query.look_up(kafka, |kafka| recorded(kafka, &topics, period_ms))?;

    let unknown = all.values().filter(|usage| usage.activity.is_none() && usage.why_unknown.is_some());
    let unknown: Vec<&str> = unknown.map(|usage| usage.topic.as_str()).collect();
    let start = now_ms().saturating_sub(period_ms).max(0);
    let written = query.look_up(kafka, |kafka| written_since(kafka, &unknown, start));
    for usage in all.values_mut().filter(|usage| written.contains(&usage.topic)) {
        usage.activity = Some(format!("it has a record from the last {}", format_age(period_ms)));
    }
    Ok(all)
}

fn recorded(kafka: &mut Kafka, topics: &[Topic], period_ms: i64) -> Result<BTreeMap<String, Usage>, Failure> {
    let ids: Vec<TopicId> = topics.iter().map(|topic| topic.id).collect();
    let mut answers = BTreeMap::<TopicId, BTreeMap<NodeId, TopicUsage>>::new();
    let mut unsupported = BTreeSet::new();
    let mut silent = None;
    for (broker, answer) in kafka.ask_each_broker(BROKER_TIMEOUT, |kafka, to| usage_at(kafka, to, &ids)) {
        match answer {
            Ok(Some(all)) => {
                all.into_iter().for_each(|it| _ = answers.entry(it.topic_id).or_default().insert(broker, it))
            }
            Ok(None) => _ = unsupported.insert(broker),
            Err(failure) if failure.is(ErrorCode::ClusterAuthorizationFailed) => return Err(failure),
            // It may have served a replica that has moved since.
            Err(_) => silent = Some(broker),
        }
    }

    let mut all = BTreeMap::new();
    for topic in topics {
        let answers = &*answers.entry(topic.id).or_default();
        let used_ms_ago = answers.values().map(|it| it.used_ms_ago).filter(|ms| *ms >= 0).min();
        let shortest = answers.values().min_by_key(|it| it.idle_ms);
        let mut replicas = topic.partitions.iter().flat_map(|partition| &partition.replicas).copied();
        let missing = replicas.find(|broker| !answers.contains_key(broker)).or(silent);
        let idle_ms = shortest.filter(|_| missing.is_none()).map_or(0, |it| it.idle_ms);
        let why_unknown = match missing {
            Some(broker) if unsupported.contains(&broker) => Some(format!("broker {broker} does not record reads")),
            Some(broker) => Some(format!("broker {broker} does not answer")),
            None => shortest.filter(|it| idle_ms < period_ms && it.gap != UsageGap::None as i8).map(explain),
        };
        let is_unknown_by_fault = match missing {
            Some(broker) => !unsupported.contains(&broker),
            None => answers.values().any(|it| it.idle_ms < period_ms && it.gap == UsageGap::BrokerFailed as i8),
        };
        // The brokers know a use only to within a second.
        let was_just_used = why_unknown.is_none() && idle_ms < period_ms;
        let activity = used_ms_ago.filter(|ms| *ms < period_ms || was_just_used).map(last_used);
        let usage = Usage {
            topic: topic.name.clone(),
            dependents: Vec::new(),
            activity,
            used_ms_ago,
            idle_ms,
            why_unknown,
            is_unknown_by_fault,
        };
        all.insert(topic.name.clone(), usage);
    }
    Ok(all)
}

/// Those of the topics that have a record from `time` on.
fn written_since(kafka: &mut Kafka, names: &[&str], time: i64) -> BTreeSet<String> {
    let topics = names.iter().filter_map(|name| kafka.topic(name).ok());
    let partitions = topics.flat_map(|topic| topic.partitions.iter().map(|it| (topic.name.clone(), it.index)));
    let led: Vec<TopicPartition> = partitions.filter(|key| kafka.cluster.leader(&key.0, key.1).is_ok()).collect();
    let found = kafka.with_timeout(BROKER_TIMEOUT, |kafka| list_offsets(kafka, &led, time)).unwrap_or_default();
    found
        .into_iter()
        .filter(|(_, found)| found.is_ok_and(|(offset, _)| offset >= 0))
        .map(|(key, _)| key.0)
        .collect_set()
}

fn explain(usage: &TopicUsage) -> String {
    let age = format_age(usage.idle_ms);
    match usage.gap {
        gap if gap == UsageGap::NotWatched as i8 => format!("its use has been recorded for only {age}"),
        gap if gap == UsageGap::BrokerFailed as i8 => {
            format!("a broker failed {age} ago, and may not have reported a use")
        }
        gap if gap == UsageGap::Restarted as i8 => {
            format!("after a restart, its last use is known only as {age} ago or earlier")
        }
        _ => "use is recorded once all nodes run 0.5.0 or later".to_owned(),
    }
}

/// `None` from a broker that records no use.
fn usage_at(kafka: &mut Kafka, to: To, ids: &[TopicId]) -> Result<Option<Vec<TopicUsage>>, Failure> {
    if kafka.link(to)?.connection().version_of::<DescribeTopicUsage>().is_err() {
        return Ok(None);
    }
    let mut all = Vec::new();
    for ids in ids.chunks(TOPICS_MAX) {
        let answer = kafka.call::<DescribeTopicUsage>(to, &DescribeTopicUsageRequest { topics: ids.to_vec() })?;
        let response = answer.read()?;
        check(response.error_code, "cannot describe the use of topics", None)?;
        all.extend(response.topics);
    }
    Ok(Some(all))
}
