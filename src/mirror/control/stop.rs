//! Stops and reverses topics step by step, as the brokers report each step done, and records the failures that they report.

use super::reports::{Reports, indexes};
use super::{decide, log};
use crate::mirror::Cx;
use crate::mirror::task::Plan;
use kq_base::event::Level;
use kq_base::types::Partition;
use kq_meta::Image;
use kq_meta::controller::mirror::sync::decide_mirror_rows;
use kq_meta::mirror::{MirroredTopic, State};

/// Maximum number of failures that one decision records.
const FAILURES_MAX: usize = 1_000;

pub(super) fn record_failures(cx: &mut Cx<'_, '_>, plan: &Plan, reports: &Reports) {
    let unrecorded = |image: &Image, topic: &MirroredTopic| -> Vec<(Partition, String)> {
        let open =
            indexes(image, topic).filter(|index| topic.state < State::Stopping && !topic.failures.contains_key(index));
        open.filter_map(|index| Some((index, reports.current(image, topic, index)?.failure.as_deref()?.to_owned())))
            .collect()
    };
    if plan.topics.values().all(|topic| unrecorded(cx.image(), topic).is_empty()) {
        return;
    }
    let mut failed = Vec::new();
    decide(cx, |controller| {
        decide_mirror_rows(controller, &plan.name, |_, topics| {
            for (name, topic) in topics {
                for (index, why) in unrecorded(controller.image(), topic).into_iter().take(FAILURES_MAX - failed.len())
                {
                    failed.push((name.clone(), index, why.clone()));
                    topic.failures.insert(index, why);
                }
            }
        })
    });
    for (topic, index, why) in failed {
        let text = "mirroring of a partition has failed";
        log(cx, Level::Error, text, plan, |line| {
            line.field("topic", topic).field("partition", index).field("reason", why)
        });
    }
}

/// Moves each stopping topic whose partitions and groups are ready to its next state.
pub(super) fn advance(cx: &mut Cx<'_, '_>, plan: &Plan, reports: &Reports) {
    if !plan.topics.values().any(|topic| is_step_done(cx.image(), reports, topic)) {
        return;
    }
    let mut stopped = Vec::new();
    decide(cx, |controller| {
        let image = controller.image();
        decide_mirror_rows(controller, &plan.name, |_, topics| {
            for (name, topic) in topics.iter_mut().filter(|(_, topic)| is_step_done(image, reports, topic)) {
                if topic.state == State::Sealing {
                    topic.state = State::Stopped;
                    stopped.push(name.clone());
                    continue;
                }
                if topic.state == State::Truncating {
                    topic.state = State::Mirroring;
                    topic.is_copied_afresh = false;
                    topic.ends.retain(|_, _| topic.is_replacing);
                    topic.source_ends.clear();
                    continue;
                }
                for index in indexes(image, topic) {
                    let report = reports.current(image, topic, index).expect("every leader has reported");
                    let promoted_at = topic.ends.insert(index, report.high_watermark).filter(|_| topic.is_promoted);
                    topic.source_ends.insert(index, promoted_at.unwrap_or(-1).max(report.source_end_offset));
                }
                topic.state = if topic.state == State::Fencing { State::Fenced } else { State::Sealing };
            }
        })
    });
    for topic in stopped {
        log(cx, Level::Info, "mirroring has stopped, and the topic accepts writes", plan, |line| {
            line.field("topic", topic)
        });
    }
}

/// Releases the old logs of the topics that are copied afresh, once all their partitions have caught up.
pub(super) fn finish_replacing(cx: &mut Cx<'_, '_>, plan: &Plan, reports: &Reports) {
    let is_replaced = |image: &Image, topic: &MirroredTopic| {
        let has_caught_up = |index| reports.has_caught_up(image, topic, index);
        topic.is_replacing && topic.state.is_copied() && indexes(image, topic).all(has_caught_up)
    };
    if !plan.topics.values().any(|topic| is_replaced(cx.image(), topic)) {
        return;
    }
    let wall_clock = cx.wall_clock();
    decide(cx, |controller| {
        decide_mirror_rows(controller, &plan.name, |_, topics| {
            let replaced = topics.iter_mut().filter(|(_, topic)| is_replaced(controller.image(), topic));
            replaced.for_each(|(_, topic)| topic.finish_replacing(wall_clock));
        })
    });
}

fn is_step_done(image: &Image, reports: &Reports, topic: &MirroredTopic) -> bool {
    let is_committed = |index| reports.current(image, topic, index).is_some_and(|report| report.is_committed);
    (matches!(topic.state, State::Fencing | State::Stopping)
        || (topic.state.clamps_groups() && reports.has_clamped_groups(image, topic)))
        && indexes(image, topic).all(is_committed)
}
