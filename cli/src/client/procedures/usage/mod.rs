//! The one definition of a topic that is in use, for listings, deletions, pruning and the web console.
//!
//! A topic is in use if a client has written or read it within a period, or if something depends on it.

mod dependents;
mod last_use;

use crate::admin::applications::clients_of;
use crate::connection::Kafka;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_age;
use std::collections::BTreeMap;
use std::time::Duration;

/// The period in which a write or read keeps a topic from being pruned, and causes a warning before its deletion.
pub(crate) const RECENT: Duration = Duration::from_secs(3_600);
/// Brokers list a connection as a topic's writer or reader for this long after its last request for the topic.
const CLIENT_PERIOD: Duration = Duration::from_secs(300);
/// How long each lookup may delay a warning.
const WARNING_TIMEOUT: Duration = Duration::from_secs(3);

pub struct Query<'a> {
    /// How long a write or read counts.
    pub period: Duration,
    /// The limit for each lookup, besides the command's timeout.
    pub timeout: Duration,
    /// Whether a stopped consumer group is expected to return for its unread records. A share group always is.
    pub will_resume: &'a dyn Fn(&str) -> bool,
}

#[derive(Debug, Default)]
pub struct Usage {
    pub topic: String,
    /// A clause for each thing that needs the topic even while it is idle.
    pub dependents: Vec<String>,
    /// A clause about its writes and reads, if there were any in the period.
    pub activity: Option<String>,
    /// The time since its last known write or read.
    pub used_ms_ago: Option<i64>,
    /// The time for which it has certainly not been written or read.
    pub idle_ms: i64,
    /// Why a use may have been missed.
    pub why_unknown: Option<String>,
    /// A broker has failed or does not answer. The use of a new topic, or of one in Apache Kafka, is unknown too.
    pub is_unknown_by_fault: bool,
}

#[derive(Debug, Default)]
pub struct UsageReport {
    pub topics: BTreeMap<String, Usage>,
    /// Why dependents may be missing.
    pub failures: Vec<Failure>,
    /// The group of a running Connect cluster, which does not name its topics.
    pub connect_group: Option<String>,
    /// A classic group that hides its subscriptions, because it is rebalancing.
    pub rebalancing_group: Option<String>,
}

impl Query<'_> {
    /// Runs one lookup with its own deadline, so that a silent broker does not fail the following ones.
    fn look_up<T>(&self, kafka: &mut Kafka, lookup: impl FnOnce(&mut Kafka) -> T) -> T {
        kafka.reset_deadline();
        // A shortened deadline is not extended for the time that a quota takes.
        let is_shorter = self.timeout < kafka.settings().timeout;
        let answer = if is_shorter { kafka.with_timeout(self.timeout, lookup) } else { lookup(kafka) };
        kafka.reset_deadline();
        answer
    }
}

impl Usage {
    /// Why the topic is in use, or `None` if no use is known.
    pub fn reasons(&self) -> Option<String> {
        let mut clauses = self.dependents.clone();
        clauses.extend(self.activity.clone());
        if clauses.is_empty() {
            return None;
        }
        if self.activity.is_none() {
            clauses.extend(self.used_ms_ago.map(last_used));
        }
        Some(clauses.join("; "))
    }
}

fn last_used(ms_ago: i64) -> String {
    format!("it was last used {} ago", format_age(ms_ago))
}

/// Finds the uses of those named topics that are in the cached metadata. Restarts the command's timeout.
///
/// # Errors
/// The caller may not describe the cluster.
pub fn topic_usage(kafka: &mut Kafka, names: &[String], query: &Query<'_>) -> Result<UsageReport, Failure> {
    let mut report = UsageReport { topics: last_use::find(kafka, names, query)?, ..UsageReport::default() };
    if report.topics.is_empty() {
        return Ok(report);
    }

    if query.period >= CLIENT_PERIOD {
        let clients = query.look_up(kafka, |kafka| clients_of(kafka, names)).unwrap_or_default();
        for (topic, mention) in clients.mentions() {
            let Some(usage) = report.topics.get_mut(topic) else { continue };
            let mut clauses = vec![format!("it is still used by {mention}")];
            clauses.extend(usage.activity.take());
            usage.activity = Some(clauses.join("; "));
        }
    }

    dependents::find(kafka, query, &mut report);
    if let Some(failure) = report.failures.first() {
        for usage in report.topics.values_mut() {
            usage.why_unknown.get_or_insert_with(|| failure.message.clone());
        }
    }
    Ok(report)
}

/// Like [`topic_usage`], for a warning. Denied lookups are ignored: a deletion needs no such rights.
pub fn usage_before_deletion(kafka: &mut Kafka, names: &[String]) -> UsageReport {
    let query = Query { period: RECENT, timeout: WARNING_TIMEOUT, will_resume: &|_| false };
    let failed = |failure| UsageReport { failures: vec![failure], ..UsageReport::default() };
    let mut report = topic_usage(kafka, names, &query).unwrap_or_else(failed);
    report.failures.retain(|failure| !failure.is_authorization());
    report
}
