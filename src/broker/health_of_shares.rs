//! The warnings about share groups. They quote no setting, because reading them needs no right to a group or a topic.

use super::health::HealthView;
use kq_base::monitoring::health::Problem;
use kq_base::types::{Millis, Partition, TopicId};
use kq_config::{excerpt, shell_quoted};
use kq_share::SharePartitionKey;

/// Maximum number of warnings of each kind, whose number clients choose.
const SHARE_WARNINGS_MAX: usize = 20;
/// How long the deletion of unprocessed records is reported.
const DELETION_REPORTED_MS: Millis = 3_600_000;

impl HealthView<'_> {
    pub(super) fn share_problems(&self) -> Vec<Problem> {
        [self.share_warnings(), self.share_pauses(), self.share_deletions()].concat()
    }

    fn share_deletions(&self) -> Vec<Problem> {
        let since = self.state.now.saturating_sub(DELETION_REPORTED_MS);
        let recent =
            self.share_partitions.drops().entries().filter(|(.., it)| it.last_deleted_at.is_some_and(|at| at >= since));
        let problems = recent.filter_map(|(group, topic, _)| {
            let topic = &self.state.image.topic_by_id(topic)?.name;
            let name = excerpt(group);
            let cause = format!(
                "share group {}: records of {topic} were deleted before it processed them",
                name.escape_debug()
            );
            let hint =
                format!("`kq group describe {}` counts them; add workers, or raise the retention", shell_quoted(&name));
            Some(Problem { is_warning: true, ..self.problem("share_records_deleted", cause, &hint) })
        });
        problems.take(SHARE_WARNINGS_MAX).collect()
    }

    /// The conflicts between share groups' waits and the topics that they read from this broker.
    fn share_warnings(&self) -> Vec<Problem> {
        let state = self.state;
        let mut problems = Vec::new();
        for group in state.image.groups_with_waits() {
            let mut from = SharePartitionKey { group: group.into(), topic_id: TopicId::ZERO, partition: 0 };
            while let Some(topic_id) = self.next_shared_topic(&from) {
                from.topic_id = topic_id;
                from.partition = Partition::MAX;
                let Some(topic) = state.image.topic_by_id(topic_id) else { continue };
                let settings = state.share_group_settings(group);
                if !settings.wait_warnings(&topic.name, &state.topic_settings(&topic.name)).is_empty() {
                    let name = excerpt(group);
                    let cause = format!(
                        "share group {}: the retention or the timestamps of {} do not suit its waiting records",
                        name.escape_debug(),
                        topic.name
                    );
                    let hint = format!("`kq group describe {}` names the setting", shell_quoted(&name));
                    problems.push(Problem { is_warning: true, ..self.problem("share_wait_conflict", cause, &hint) });
                    if problems.len() == SHARE_WARNINGS_MAX {
                        return problems;
                    }
                }
            }
        }
        problems
    }

    /// The share-partitions that have paused first deliveries at the limit of waiting records.
    fn share_pauses(&self) -> Vec<Problem> {
        let image = &self.state.image;
        let mut problems = Vec::new();
        for group in image.groups_with_waits() {
            let first = SharePartitionKey { group: group.into(), topic_id: TopicId::ZERO, partition: 0 };
            let loaded = self.share_partitions.progress_from(Some(&first));
            for (key, ..) in loaded.take_while(|(key, ..)| key.group == first.group) {
                if !self.share_partitions.is_paused(key) {
                    continue;
                }
                let Some(topic) = image.topic_by_id(key.topic_id) else { continue };
                let cause = format!(
                    "share group {}: {}-{} is at the limit of waiting records and delivers no new ones",
                    excerpt(group).escape_debug(),
                    topic.name,
                    key.partition
                );
                let hint = "`kq group describe GROUP --waiting -o wide` shows why they wait";
                problems.push(Problem { is_warning: true, ..self.problem("share_partition_paused", cause, hint) });
                if problems.len() == SHARE_WARNINGS_MAX {
                    return problems;
                }
            }
        }
        problems
    }

    /// The topic of the same group's first share-partition at or after `from`.
    fn next_shared_topic(&self, from: &SharePartitionKey) -> Option<TopicId> {
        let (key, ..) = self.share_partitions.progress_from(Some(from)).next()?;
        (key.group == from.group).then_some(key.topic_id)
    }
}
