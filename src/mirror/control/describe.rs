//! A mirror's entry in a DescribeMirrors response.

use super::Control;
use super::reports::indexes;
use crate::api::alter_mirror::MirrorSetting;
use crate::api::describe_mirrors::{DescribedMirror, DescribedMirrorPartition, DescribedMirrorTopic};
use crate::broker::NodeState;
use crate::mirror::size_limit;
use crate::mirror::task::Plan;
use kq_base::types::Partition;
use kq_base::wire::Str;
use kq_meta::NO_LEADER;
use kq_meta::mirror::{MirroredTopic, State};

/// The number of a topic's skipped ranges that a warning names.
const GAPS_MAX: usize = 20;

impl Control {
    pub(crate) fn describe(&self, state: &NodeState, plan: &Plan) -> DescribedMirror<'static> {
        let now = state.now;
        let mirror = &plan.mirror;
        let setting = |(name, value): (&String, &String)| MirrorSetting { name: text(name), value: Some(text(value)) };
        let coordinators = self.reports.fresh_brokers(now).filter(|broker| broker.group_sync_age_ms >= 0);
        let is_promoted = |name: &str| plan.topics.get(name).is_some_and(|topic| topic.is_promoted);
        let warnings = self.promoter.grown.iter().filter(|(name, _)| !mirror.wants_merge && is_promoted(name));
        DescribedMirror {
            name: text(&plan.name),
            state: if mirror.is_merged { "reversed" } else { mirror.state.name() }.into(),
            settings: mirror.settings.iter().map(setting).collect(),
            source_cluster_id: mirror.source_cluster.as_deref().map(text),
            topic_sync_age_ms: self.topics.synced_at.map_or(-1, |at| now - at),
            group_sync_age_ms: coordinators
                .map(|broker| broker.group_sync_age_ms + now - broker.at)
                .max()
                .unwrap_or(-1),
            groups: self.reports.fresh_brokers(now).map(|broker| broker.groups).sum(),
            acls: state.image.mirrored_acls(&plan.name).len() as i32,
            bytes_per_second: self.reports.fresh_brokers(now).map(|broker| broker.bytes_per_second).sum(),
            promotion_step: mirror
                .promotion
                .map(|_| self.promoter.step().unwrap_or_else(|| "starting".to_owned()).into()),
            promotion_refusal: mirror.refusal.as_deref().map(text),
            problems: self.problems(now, plan).into_iter().map(Into::into).collect(),
            warnings: warnings
                .map(|(_, warning)| warning)
                .chain(&self.topics.warnings)
                .map(|warning| text(warning))
                .chain(self.size_warnings(state, plan).map(Into::into))
                .chain(stored_warnings(plan).map(Into::into))
                .chain(self.standby_topic_warnings(plan).into_iter().map(Into::into))
                .collect(),
            topics: plan.topics.iter().map(|(name, topic)| self.describe_topic(state, plan, name, topic)).collect(),
        }
    }

    /// A topic drops out as soon as it has its own limit, so that a promotion need not wait for the next report.
    fn size_warnings(&self, state: &NodeState, plan: &Plan) -> impl Iterator<Item = String> {
        let copied =
            plan.topics.iter().filter(|(_, topic)| topic.state != State::Stopped && !topic.has_own_size_limit());
        copied.filter_map(|(name, topic)| {
            Some(size_limit::warning(name, self.reports.needed_limit(state.now, topic.id)?))
        })
    }

    fn describe_topic(
        &self,
        state: &NodeState,
        plan: &Plan,
        name: &str,
        topic: &MirroredTopic,
    ) -> DescribedMirrorTopic<'static> {
        let shown = match topic.state {
            State::Sealing => State::Stopping.name(),
            State::Mirroring | State::Paused if topic.first_failure().is_some() => "failed",
            State::Mirroring if plan.mirror.state != State::Mirroring => State::Paused.name(),
            state => state.name(),
        };

        let mut partitions: Vec<_> =
            indexes(&state.image, topic).map(|index| self.describe_partition(state, topic, index)).collect();
        if let Some(problem) = self.stopped_topic_problem(plan, name, topic) {
            for partition in &mut partitions {
                partition.delay = Some(text(&problem));
            }
        }

        DescribedMirrorTopic {
            name: text(name),
            state: shown.into(),
            failure: topic.failure.as_deref().map(text),
            skipped_settings: topic.unfollowed_settings().into_iter().map(text).collect(),
            partitions,
        }
    }

    fn describe_partition(
        &self,
        state: &NodeState,
        topic: &MirroredTopic,
        index: Partition,
    ) -> DescribedMirrorPartition<'static> {
        let leader_id = state.image.partition(topic.id, index).map_or(NO_LEADER, |partition| partition.leader);
        let failure = topic.failures.get(&index).map(|why| text(why));
        let mut described =
            DescribedMirrorPartition { partition_index: index, leader_id, failure, ..Default::default() };
        if let Some(entry) = self.reports.last(topic.id, index) {
            let report = &entry.report;
            described.copied_offset = report.high_watermark;
            described.source_start_offset = report.source_start_offset;
            described.source_end_offset = report.source_end_offset;
            described.lag_ms = report.lag_ms;
            described.contact_age_ms =
                if report.contact_age_ms < 0 { -1 } else { report.contact_age_ms + state.now - entry.at };
            described.delay = report.delay.clone().filter(|_| topic.state != State::Stopped);
        }
        if topic.state >= State::Sealing || topic.state == State::Fenced {
            described.copied_offset = topic.ends.get(&index).copied().unwrap_or(-1);
            described.source_end_offset = topic.source_ends.get(&index).copied().unwrap_or(-1);
        }
        if leader_id == NO_LEADER && topic.state != State::Stopped {
            described.delay = Some("the partition has no leader in this cluster".into());
        } else if topic.state.clamps_groups() && !self.reports.has_clamped_groups(&state.image, topic) {
            described.delay = Some("waiting for this cluster's group coordinators".into());
        }
        described
    }
}

fn stored_warnings(plan: &Plan) -> impl Iterator<Item = String> {
    let mirror = &plan.mirror;
    let goal = if mirror.is_switch_goal { "this cluster" } else { "the other cluster" };
    let switch = mirror
        .switch_command
        .iter()
        .map(move |command| format!("the move of the writes to {goal} is unfinished (hint: `{command}` continues it)"));
    let replacing = plan.topics.iter().filter(|(_, topic)| topic.is_replacing).map(|(name, topic)| {
        let what = match topic.state >= State::Stopping {
            true => "was failed over while it was being copied afresh, so it may lack records",
            false => "is being copied afresh, and a failover now would leave it incomplete",
        };
        format!("{name} {what} (hint: `kq set-aside list` and the backup have its old log)")
    });
    let gaps = plan.topics.iter().filter(|(_, topic)| !topic.gaps.is_empty()).map(|(name, topic)| {
        let mut ranges =
            topic.gaps.iter().map(|(index, gap)| format!("{} to {} of partition {index}", gap.start, gap.end - 1));
        let listed = ranges.by_ref().take(GAPS_MAX).collect::<Vec<_>>().join(", ");
        let more = if ranges.next().is_some() { ", and others in the controller's log" } else { "" };
        format!("{name}: the source had processed and deleted offsets before they were copied: {listed}{more}")
    });
    switch.chain(replacing).chain(gaps)
}

fn text(text: &str) -> Str<'static> {
    text.to_owned().into()
}
