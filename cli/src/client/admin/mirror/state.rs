//! The state of a mirror, as the controller describes it. `None` stands for an offset or an age that is not known yet.

use crate::state_enum;
use kq::api::describe_mirrors::{DescribedMirror, DescribedMirrorPartition, DescribedMirrorTopic};
use kq_base::collections::{CollectMap, CollectSet, SharedSort};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};

/// After this long without a response, the source may have any number of new records.
const SILENCE_MS_MAX: i64 = 10_000;

state_enum! {
    /// The state of a whole mirror.
    pub enum MirrorState {
        Mirroring = "mirroring",
        Paused = "paused",
        Stopped = "stopped",
        Fenced = "fenced",
        /// Stopped, and the source copies this cluster.
        Reversed = "reversed",
    }
}

state_enum! {
    /// The state of one topic of a mirror.
    pub enum TopicState {
        Mirroring = "mirroring",
        Paused = "paused",
        Failed = "failed",
        Promoting = "promoting",
        Stopping = "stopping",
        Stopped = "stopped",
        Fencing = "fencing",
        Fenced = "fenced",
        Truncating = "truncating",
    }
}

pub struct Mirror {
    pub name: String,
    pub state: MirrorState,
    /// The settings that were set, without the defaults.
    pub settings: BTreeMap<String, String>,
    pub source_cluster_id: Option<String>,
    pub topic_sync_age_ms: Option<i64>,
    pub group_sync_age_ms: Option<i64>,
    pub groups: i32,
    pub acls: i32,
    pub bytes_per_second: i64,
    /// What a promotion in progress waits for.
    pub promotion_step: Option<String>,
    pub promotion_refusal: Option<String>,
    pub problems: Vec<String>,
    pub warnings: Vec<String>,
    /// Sorted by name.
    pub topics: Vec<MirrorTopic>,
}

pub struct MirrorTopic {
    pub name: String,
    pub state: TopicState,
    pub failure: Option<String>,
    pub skipped_settings: Vec<String>,
    pub partitions: Vec<MirrorPartition>,
}

#[derive(Default)]
pub struct MirrorPartition {
    pub index: i32,
    pub leader: Option<i32>,
    /// Everything below this offset is copied and committed. For a stopped topic, the offset where copying ended.
    pub copied_offset: Option<i64>,
    pub source_start_offset: Option<i64>,
    pub source_end_offset: Option<i64>,
    pub lag_ms: Option<i64>,
    pub contact_age_ms: Option<i64>,
    pub failure: Option<String>,
    /// Why the partition makes no progress now. It is retried.
    pub delay: Option<String>,
    /// The source may have grown unnoticed, so the lag is only a lower bound.
    pub is_stale: bool,
}

/// A reason why something is not copied, or something else that the operator should know.
pub struct Finding {
    pub severity: Severity,
    pub topic: Option<String>,
    /// The partitions that have this reason, if it is not the whole topic's.
    pub partitions: Vec<i32>,
    pub reason: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// Copying has stopped until the topic is resumed.
    Failed,
    /// Something is not copied now. Copying continues once the cause is gone.
    Delayed,
    Warning,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::Failed => "failed",
            Severity::Delayed => "delayed",
            Severity::Warning => "warning",
        }
    }
}

impl Finding {
    /// The reason, after the topic and the partitions that it concerns.
    pub fn text(&self) -> String {
        let reason = &self.reason;
        match (&self.topic, self.partitions.as_slice()) {
            (None, _) => reason.clone(),
            (Some(topic), []) => format!("{topic}: {reason}"),
            (Some(topic), [only]) => format!("{topic}-{only}: {reason}"),
            (Some(topic), many) => format!("{topic}, {} partitions: {reason}", many.len()),
        }
    }
}

fn known(value: i64) -> Option<i64> {
    (value >= 0).then_some(value)
}

/// The largest lag. It is 0 only if all are known.
fn largest(lags: &[Option<i64>]) -> Option<i64> {
    lags.iter().flatten().copied().max().filter(|lag| *lag > 0 || !lags.contains(&None))
}

impl Mirror {
    pub(super) fn new(described: &DescribedMirror<'_>) -> Mirror {
        let settings = described.settings.iter();
        let mut topics: Vec<MirrorTopic> = described.topics.iter().map(MirrorTopic::new).collect();
        topics.shared_sort_by(|a, b| a.name.cmp(&b.name));
        let mut mirror = Mirror {
            name: described.name.to_string(),
            state: MirrorState::from(&*described.state),
            settings: settings.filter_map(|s| Some((s.name.to_string(), s.value.as_deref()?.to_owned()))).collect_map(),
            source_cluster_id: described.source_cluster_id.as_deref().map(str::to_owned),
            topic_sync_age_ms: known(described.topic_sync_age_ms),
            group_sync_age_ms: known(described.group_sync_age_ms),
            groups: described.groups,
            acls: described.acls,
            bytes_per_second: described.bytes_per_second,
            promotion_step: described.promotion_step.as_deref().map(str::to_owned),
            promotion_refusal: described.promotion_refusal.as_deref().map(str::to_owned),
            problems: described.problems.iter().map(|problem| problem.to_string()).collect(),
            warnings: described.warnings.iter().map(|warning| warning.to_string()).collect(),
            topics,
        };
        // A rate limit spaces out the fetches from a source that is well.
        let is_throttled = mirror
            .settings
            .get(kq_config::declared!(Mirror, "max.bytes.per.second"))
            .is_some_and(|rate| rate.trim() != "0")
            && mirror.topic_sync_age_ms.is_some_and(|age| age <= SILENCE_MS_MAX);
        mirror.topics.iter_mut().for_each(|topic| topic.mark_stale(is_throttled));
        mirror
    }

    /// Whether the mirror has ended, so that it takes no new topics.
    pub fn is_stopped(&self) -> bool {
        matches!(self.state, MirrorState::Stopped | MirrorState::Reversed)
    }

    /// Explains a state that belongs to a reversal.
    pub fn reversal_note(&self) -> Option<&'static str> {
        match self.state {
            MirrorState::Fenced => Some(
                "the topics are read-only until `kq mirror failback` or `kq mirror switch` finishes; \
                 `kq mirror failover` lifts the fence",
            ),
            MirrorState::Reversed => {
                Some("the mirror has stopped, and was reversed; `kq mirror status` at its source shows that copy")
            }
            _ => None,
        }
    }

    /// The source's bootstrap servers.
    pub fn source(&self) -> &str {
        self.settings.get(kq_config::declared!(Mirror, "bootstrap.servers")).map_or("", String::as_str)
    }

    /// Returns the named topics, or all if `names` is empty.
    ///
    /// # Errors
    /// If a name is not a topic of the mirror.
    pub fn select(&self, names: &[String]) -> Result<Vec<&MirrorTopic>, Failure> {
        let has = |name: &String| self.topics.binary_search_by(|topic| topic.name.cmp(name)).is_ok();
        if let Some(missing) = names.iter().find(|name| !has(name)) {
            let message = format!("mirror {} has no topic {}", self.name, excerpt(missing));
            return Err(Failure::new(ErrorCode::UnknownTopicOrPartition.name(), message)
                .hint(format!("run `kq mirror status {}` to see its topics", self.name)));
        }
        let names: BTreeSet<&String> = names.iter().collect_set();
        Ok(self.topics.iter().filter(|topic| names.is_empty() || names.contains(&topic.name)).collect())
    }

    /// The offsets that remain to be copied.
    pub fn lag(&self) -> Option<i64> {
        let is_read =
            self.state == MirrorState::Mirroring && self.topic_sync_age_ms.is_some() && self.problems.is_empty();
        if self.topics.is_empty() && !is_read && !self.is_stopped() {
            return None;
        }
        self.topics.iter().map(MirrorTopic::lag).sum()
    }

    pub fn lag_ms(&self) -> Option<i64> {
        largest(&self.topics.iter().flat_map(MirrorTopic::following).map(|p| p.lag_ms).collect::<Vec<_>>())
    }

    /// The longest time for which a partition that is being copied has had no answer from the source.
    pub fn contact_age_ms(&self) -> Option<i64> {
        self.topics.iter().filter_map(MirrorTopic::contact_age_ms).max()
    }

    /// The findings about the mirror itself and about `topics`, the most severe first.
    pub fn findings(&self, topics: &[&MirrorTopic]) -> Vec<Finding> {
        let general = |severity, reason: String| Finding { severity, topic: None, partitions: Vec::new(), reason };
        let mut findings: Vec<Finding> =
            self.problems.iter().map(|problem| general(Severity::Delayed, problem.clone())).collect();
        findings.extend(self.idle_reason().map(|reason| general(Severity::Delayed, reason)));
        let refusal = self.promotion_refusal.iter().filter(|_| !self.is_stopped());
        let refusal = refusal.map(|why| format!("the last promotion was refused: {why}"));
        findings.extend(refusal.chain(self.warnings.iter().cloned()).map(|text| general(Severity::Warning, text)));
        findings.extend(topics.iter().flat_map(|topic| topic.findings()));
        for topic in
            topics.iter().filter(|topic| topic.state == TopicState::Paused && self.state != MirrorState::Paused)
        {
            let reason = format!("the topic is paused (hint: `kq mirror resume {} -t {}`)", self.name, topic.name);
            findings.push(Finding { topic: Some(topic.name.clone()), ..general(Severity::Delayed, reason) });
        }
        findings.shared_sort_by_key(|finding| finding.severity);
        findings
    }

    /// Why a mirror may copy nothing, although no request to its source has failed.
    fn idle_reason(&self) -> Option<String> {
        match self.state {
            MirrorState::Paused => Some(format!("the mirror is paused (hint: `kq mirror resume {}`)", self.name)),
            MirrorState::Mirroring if self.topic_sync_age_ms.is_none() && self.problems.is_empty() => {
                Some("the controller has not read the source's topics yet".to_owned())
            }
            _ => None,
        }
    }

    /// Why the named topics, or else all that are selected at the source, have a failed copy or none.
    pub fn uncopied(&self, names: &[String]) -> Vec<String> {
        let is_asked_for = |name: &str| names.is_empty() || names.iter().any(|asked| asked == name);
        // The controller reports a topic that it cannot create or follow as `topic NAME: reason`.
        let is_missing = |problem: &&String| {
            let name = problem.strip_prefix("topic ").and_then(|rest| rest.split_once(": "));
            name.is_some_and(|(name, _)| is_asked_for(name) && self.topics.iter().all(|topic| topic.name != name))
        };
        let mut reasons: Vec<String> = self.problems.iter().filter(is_missing).cloned().collect();
        for topic in self.topics.iter().filter(|topic| is_asked_for(&topic.name)) {
            // A stopped topic has a finding only if the source has records that it lacks.
            let lasts = |finding: &Finding| finding.severity == Severity::Failed || topic.is_stopped();
            reasons.extend(topic.findings().iter().filter(|finding| lasts(finding)).map(Finding::text));
        }
        reasons
    }

    /// The findings about all topics.
    pub fn all_findings(&self) -> Vec<Finding> {
        self.findings(&self.topics.iter().collect::<Vec<_>>())
    }

    /// The number of findings that keep something from being copied.
    pub fn problem_count(&self) -> usize {
        self.all_findings().iter().filter(|finding| finding.severity != Severity::Warning).count()
    }
}

impl MirrorTopic {
    fn new(described: &DescribedMirrorTopic<'_>) -> MirrorTopic {
        let mut topic = MirrorTopic {
            name: described.name.to_string(),
            state: TopicState::from(&*described.state),
            failure: described.failure.as_deref().map(str::to_owned),
            skipped_settings: described.skipped_settings.iter().map(|name| name.to_string()).collect(),
            partitions: described.partitions.iter().map(MirrorPartition::new).collect(),
        };
        if topic.is_stopped() {
            topic.partitions.iter_mut().for_each(|p| {
                p.lag_ms = None;
                p.contact_age_ms = None;
            });
        }
        topic
    }

    /// Marks the partitions whose lag is unknown, and gives a silent source as the reason for a delay.
    fn mark_stale(&mut self, is_throttled: bool) {
        let is_stopped = self.is_stopped();
        // The other partitions of a topic continue when one has failed.
        let is_copied = matches!(self.state, TopicState::Mirroring | TopicState::Promoting | TopicState::Failed);
        for partition in &mut self.partitions {
            let has_failed = self.failure.is_some() || partition.failure.is_some();
            let is_silent = partition.contact_age_ms.is_some_and(|age| age > SILENCE_MS_MAX);
            if is_silent && is_copied && self.state != TopicState::Failed && !is_throttled && partition.delay.is_none()
            {
                partition.delay = Some(format!("no contact with the source for over {} s", SILENCE_MS_MAX / 1000));
            }
            let is_current = is_copied && partition.contact_age_ms.is_some() && !is_silent && partition.delay.is_none();
            partition.is_stale = has_failed || !(is_current || is_stopped);
            if partition.is_stale {
                partition.lag_ms = partition.lag_ms.filter(|ms| *ms > 0);
            }
        }
    }

    /// Whether the topic is read-only for a reversal, and still has all of its own records.
    pub fn is_fenced(&self) -> bool {
        matches!(self.state, TopicState::Fencing | TopicState::Fenced)
    }

    /// Whether the topic accepts writes.
    pub fn is_stopped(&self) -> bool {
        self.state == TopicState::Stopped
    }

    /// The partitions that still follow the source.
    fn following(&self) -> &[MirrorPartition] {
        if self.is_stopped() { &[] } else { &self.partitions }
    }

    /// The offsets that remain to be copied.
    pub fn lag(&self) -> Option<i64> {
        self.following().iter().map(MirrorPartition::lag).sum()
    }

    pub fn lag_ms(&self) -> Option<i64> {
        largest(&self.following().iter().map(|partition| partition.lag_ms).collect::<Vec<_>>())
    }

    pub fn contact_age_ms(&self) -> Option<i64> {
        self.following().iter().filter_map(|partition| partition.contact_age_ms).max()
    }

    /// The share of the source's offsets that is copied. It is rounded down, so 100 means all.
    pub fn percent(&self) -> Option<i64> {
        let size = |partition: &MirrorPartition| -> Option<i128> {
            Some((partition.source_end_offset? - partition.source_start_offset.unwrap_or(0)).into())
        };
        let lag = i128::from(self.lag()?);
        let total = self.following().iter().map(size).sum::<Option<i128>>()?;
        if lag == 0 { Some(100) } else { i64::try_from((total - lag).max(0) * 100 / total.max(1)).ok() }
    }

    fn findings(&self) -> Vec<Finding> {
        let mut grouped: BTreeMap<(Severity, &str), Vec<i32>> = BTreeMap::new();
        // A stopped topic's failures are past. It has a delay if the source's topic is still selected.
        for partition in &self.partitions {
            let failure = partition.failure.as_deref().filter(|_| !self.is_stopped());
            let failure = failure.map(|reason| (Severity::Failed, reason));
            if let Some(key) = failure.or(partition.delay.as_deref().map(|reason| (Severity::Delayed, reason))) {
                grouped.entry(key).or_default().push(partition.index);
            }
        }
        if let Some(reason) = self.failure.as_deref().filter(|_| !self.is_stopped()) {
            grouped.insert((Severity::Failed, reason), Vec::new());
        }
        let finding = |((severity, reason), partitions): ((Severity, &str), Vec<i32>)| Finding {
            severity,
            topic: Some(self.name.clone()),
            partitions,
            reason: reason.to_owned(),
        };
        grouped.into_iter().map(finding).collect()
    }
}

impl MirrorPartition {
    fn new(described: &DescribedMirrorPartition<'_>) -> MirrorPartition {
        MirrorPartition {
            index: described.partition_index,
            leader: Some(described.leader_id).filter(|id| *id >= 0),
            copied_offset: known(described.copied_offset),
            source_start_offset: known(described.source_start_offset),
            source_end_offset: known(described.source_end_offset),
            lag_ms: known(described.lag_ms),
            contact_age_ms: known(described.contact_age_ms),
            failure: described.failure.as_deref().map(str::to_owned),
            delay: described.delay.as_deref().map(str::to_owned),
            is_stale: false,
        }
    }

    /// The offsets that the source had at the last contact and that are not copied. Never 0 if that is stale.
    pub fn lag(&self) -> Option<i64> {
        let position = self.copied_offset?.max(self.source_start_offset.unwrap_or(0));
        Some((self.source_end_offset? - position).max(0)).filter(|lag| *lag > 0 || !self.is_stale)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(offsets: &[(i64, i64, i64)]) -> MirrorTopic {
        let partition = |&(start, copied, end): &(i64, i64, i64)| MirrorPartition {
            source_start_offset: known(start),
            copied_offset: known(copied),
            source_end_offset: known(end),
            ..MirrorPartition::default()
        };
        MirrorTopic {
            name: "t".into(),
            state: TopicState::Mirroring,
            failure: None,
            skipped_settings: Vec::new(),
            partitions: offsets.iter().map(partition).collect(),
        }
    }

    #[test]
    fn progress_counts_from_the_log_start_and_is_100_only_without_lag() {
        let progress = |offsets: &[(i64, i64, i64)]| (topic(offsets).lag(), topic(offsets).percent());
        assert_eq!(progress(&[(0, 0, 0)]), (Some(0), Some(100)));
        assert_eq!(progress(&[(1_000, 0, 1_100), (0, 100, 100)]), (Some(100), Some(50)));
        assert_eq!(progress(&[(0, 9_999, 10_000)]), (Some(1), Some(99)));
        assert_eq!(progress(&[(0, 5, 5), (-1, 3, -1)]), (None, None));
    }

    #[test]
    fn an_unknown_lag_is_never_0() {
        for (state, age, lag, findings) in [
            ("mirroring", 500, Some(0), 0),
            ("mirroring", 10_001, None, 1),
            ("mirroring", -1, None, 0),
            ("paused", 60_000, None, 0),
            ("fenced", 500, None, 0),
            ("failed", 500, None, 1),
        ] {
            let mut topic = topic(&[(0, 5, 5)]);
            topic.state = state.into();
            topic.failure = (state == "failed").then(|| "recreated".to_owned());
            topic.partitions[0].contact_age_ms = known(age);
            topic.partitions[0].lag_ms = Some(0);
            topic.mark_stale(false);
            assert_eq!((topic.lag(), topic.lag_ms(), topic.findings().len()), (lag, lag, findings), "{state} {age}");
        }
    }

    #[test]
    fn partitions_with_the_same_reason_are_one_finding() {
        let mut topic = topic(&[(0, 0, 0); 3]);
        for (index, partition) in (0..).zip(&mut topic.partitions) {
            partition.index = index;
            partition.delay = Some("unreachable".into());
        }
        topic.partitions[1].failure = Some("truncated".into());
        let texts: Vec<String> = topic.findings().iter().map(Finding::text).collect();
        assert_eq!(texts, ["t-1: truncated", "t, 2 partitions: unreachable"]);
        topic.state = "stopped".into();
        assert_eq!(topic.findings()[0].text(), "t, 3 partitions: unreachable");
        topic.partitions.iter_mut().for_each(|partition| partition.delay = None);
        assert!(topic.findings().is_empty());
    }

    #[test]
    fn a_pause_or_an_unread_source_is_a_problem() {
        for (state, topic_state, topic_sync_age_ms, problems) in [
            ("mirroring", "mirroring", 0, 0),
            ("mirroring", "mirroring", -1, 1),
            ("mirroring", "paused", 0, 1),
            ("paused", "paused", 0, 1),
            ("stopped", "stopped", -1, 0),
        ] {
            let topics = vec![DescribedMirrorTopic { state: topic_state.into(), ..Default::default() }];
            let described = DescribedMirror { state: state.into(), topic_sync_age_ms, topics, ..Default::default() };
            assert_eq!(Mirror::new(&described).problem_count(), problems, "{described:?}");
        }
    }
}
