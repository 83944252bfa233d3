//! Finds the topics that no client has written or read for some time, and those for which that is unknown.

use super::offsets::TopicPartition;
use super::restore::check;
use super::{Kafka, To};
use crate::failure::Failure;
use crate::time::{format_age, now_ms};
use kq::api::describe_topic_usage::{DescribeTopicUsage, DescribeTopicUsageRequest, TOPICS_MAX, TopicUsage, UsageGap};
use kq::client::Topic;
use kq::error::ErrorCode;
use kq::types::{NodeId, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const BROKER_TIMEOUT: Duration = Duration::from_secs(10);

/// A topic without a known use in the time that was asked for.
pub struct Unused {
    pub topic: String,
    /// The time since its last known use.
    pub used_ms_ago: Option<i64>,
    /// The time for which it has certainly not been used.
    pub idle_ms: i64,
    /// Why it may have been used all the same.
    pub why_unknown: Option<String>,
}

impl Kafka {
    /// # Errors
    /// The caller may not describe the cluster.
    pub fn unused_topics(&mut self, topics: &[Topic], period: Duration) -> Result<Vec<Unused>, Failure> {
        let period_ms = i64::try_from(period.as_millis()).unwrap_or(i64::MAX);
        let ids: Vec<TopicId> = topics.iter().map(|topic| topic.id).collect();
        let (mut answers, mut unsupported) =
            (BTreeMap::<TopicId, BTreeMap<NodeId, TopicUsage>>::new(), BTreeSet::new());
        let mut silent = None;
        for (broker, answer) in self.ask_each_broker(BROKER_TIMEOUT, |kafka, to| usage_at(kafka, to, &ids)) {
            match answer {
                Ok(Some(all)) => {
                    all.into_iter().for_each(|it| _ = answers.entry(it.topic_id).or_default().insert(broker, it))
                }
                Ok(None) => _ = unsupported.insert(broker),
                Err(failure) if failure.code == ErrorCode::ClusterAuthorizationFailed.name() => return Err(failure),
                // It may have served a replica that has moved since.
                Err(_) => silent = Some(broker),
            }
        }

        let mut unused = Vec::new();
        for topic in topics {
            let answers = answers.remove(&topic.id).unwrap_or_default();
            let used_ms_ago = answers.values().map(|it| it.used_ms_ago).filter(|ms| *ms >= 0).min();
            let shortest = answers.values().min_by_key(|it| it.idle_ms);
            let mut replicas = topic.partitions.iter().flat_map(|partition| &partition.replicas).copied();
            let missing = replicas.find(|broker| !answers.contains_key(broker)).or(silent);
            let idle_ms = shortest.filter(|_| missing.is_none()).map_or(0, |it| it.idle_ms);
            let why_unknown = match missing {
                Some(broker) if unsupported.contains(&broker) => Some(format!("broker {broker} does not record reads")),
                Some(broker) => Some(format!("broker {broker} does not answer")),
                None => shortest.filter(|_| idle_ms < period_ms).map(explain),
            };
            // The brokers know a use only to within a second.
            let was_just_used =
                missing.is_none() && idle_ms < period_ms && shortest.is_some_and(|it| it.gap == UsageGap::None as i8);
            if used_ms_ago.is_none_or(|ms| ms >= period_ms) && !was_just_used {
                unused.push(Unused { topic: topic.name.clone(), used_ms_ago, idle_ms, why_unknown });
            }
        }
        let written = self.written_since(&unused, now_ms().saturating_sub(period_ms).max(0));
        unused.retain(|row| !written.contains(&row.topic));
        Ok(unused)
    }

    /// Those of the unknown topics that have a record from `time` on.
    fn written_since(&mut self, unused: &[Unused], time: i64) -> BTreeSet<String> {
        let unknown =
            unused.iter().filter(|row| row.why_unknown.is_some()).filter_map(|row| self.topic(&row.topic).ok());
        let partitions = unknown.flat_map(|topic| topic.partitions.iter().map(|it| (topic.name.clone(), it.index)));
        let led: Vec<TopicPartition> = partitions.filter(|key| self.cluster.leader(&key.0, key.1).is_ok()).collect();
        let found = self.with_timeout(BROKER_TIMEOUT, |kafka| kafka.list_offsets(&led, time)).unwrap_or_default();
        found
            .into_iter()
            .filter(|(_, found)| found.is_ok_and(|(offset, _)| offset >= 0))
            .map(|(key, _)| key.0)
            .collect()
    }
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
