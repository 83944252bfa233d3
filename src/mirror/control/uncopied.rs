//! Reports the topics that a running mirror does not copy, although they have not failed.

use super::Control;
use crate::mirror::task::Plan;
use kq_meta::mirror::{MirroredTopic, State, is_recreated};

/// These topics may be in use in both clusters, so the hint must not suggest a deletion.
pub(super) const EXCLUDE_HINT: &str = "hint: if that is intended, exclude it with `kq mirror update --exclude-topics`";

impl Control {
    /// Why a topic that has stopped on its own may lack records of a selected topic at the source.
    ///
    /// This is not among the mirror's problems, for which a switch would wait. A switch compares such logs itself.
    pub(super) fn stopped_topic_problem(&self, plan: &Plan, name: &str, topic: &MirroredTopic) -> Option<String> {
        if !is_stopped_alone(plan, topic) {
            return None;
        }

        let source_id = *self.topics.selected.get(name)?;
        let reason = if is_recreated(topic.source_id, source_id) {
            "the source has a new topic of this name, which is not copied"
        } else if !topic.is_promoted {
            "the topic was failed over, so the source's topic is not copied"
        } else if self.promoter.grown.contains_key(name) {
            "the topic was promoted, so the source's later records are not copied"
        } else {
            return None;
        };
        Some(format!("{reason} ({EXCLUDE_HINT})"))
    }

    pub(crate) fn stopped_topic_problem_count(&self, plan: &Plan) -> usize {
        plan.topics.iter().filter_map(|(name, topic)| self.stopped_topic_problem(plan, name, topic)).count()
    }

    /// The selected topics that this cluster has deleted after their promotion.
    pub(super) fn deleted_topic_problems(&self, plan: &Plan) -> Vec<String> {
        let deleted = plan.deleted_after_promotion.keys().filter(|name| self.is_selected_but_left_out(plan, name));
        deleted
            .map(|name| format!("topic {name}: it was promoted and then deleted, so it is not copied ({EXCLUDE_HINT})"))
            .collect()
    }

    /// The standby's own topics, while the primary copies the standby.
    pub(super) fn standby_topic_warnings(&self, plan: &Plan) -> Vec<String> {
        let own = plan.left_out.iter().filter(|name| !plan.deleted_after_promotion.contains_key(*name));
        own.filter(|name| self.is_selected_but_left_out(plan, name))
            .map(|name| format!("topic {name} is the standby's own, and is not copied"))
            .collect()
    }

    fn is_selected_but_left_out(&self, plan: &Plan, name: &str) -> bool {
        plan.mirror.is_running() && self.topics.selected.get(name).is_some_and(|id| plan.leaves_out(name, *id))
    }
}

fn is_stopped_alone(plan: &Plan, topic: &MirroredTopic) -> bool {
    plan.mirror.is_running() && topic.state == State::Stopped
}
