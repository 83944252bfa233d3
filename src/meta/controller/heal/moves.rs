//! Starts and cancels moves, and keeps their rows in step with the reassignments.

use super::maintenance::maintenance;
use super::racks::record_spread;
use super::survey::{fault_of, reported_dir};
use super::{Healer, report_lag_ms};
use crate::controller::ControllerContext;
use crate::controller::reassignment::reassign_for_healing;
use crate::healing::{HealingMoveField, HealingMoves};
use crate::healing_move::{Cause, HealingMove};
use crate::rows::TableRow;
use crate::{MetadataRecord, NO_LEADER, PartitionImage};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::{NodeId, Partition, TopicId};
use kq_config::HealingSettings;

impl Healer {
    /// Removes the rows of moves that have ended, and cancels moves that are needless or cannot finish. The pass that
    /// follows finds another target for the latter.
    pub(super) fn review_moves(&mut self, cx: &mut ControllerContext, settings: HealingSettings) {
        let now = cx.now();
        let lag_ms = report_lag_ms(cx, settings);
        self.ended.retain(|(at, _)| now.saturating_sub(*at) < lag_ms);
        let all: Vec<_> = cx.image().recorded_healing_moves().collect();
        for (topic, index, recorded) in all {
            let partition = cx.image().partition(topic, index);
            let Some(running) = partition.filter(|partition| recorded.is_running(partition)) else {
                if recorded.bytes > 0 && partition.is_some_and(|partition| partition.replicas.contains(&recorded.to)) {
                    self.ended.push((now, recorded));
                }
                cx.apply(vec![row(topic, index, None)]);
                continue;
            };
            if let Some(reason) = self.reason_to_cancel(cx, running, recorded, settings)
                && let Some(change) = swap_replica(cx, topic, index, recorded.to, recorded.from)
            {
                cx.apply(change.into_iter().chain([row(topic, index, None)]).collect());
                log_move(cx, &format!("self-healing cancelled a move because {reason}"), topic, index, recorded);
            }
        }
    }

    fn reason_to_cancel(
        &self,
        cx: &ControllerContext,
        partition: &PartitionImage,
        HealingMove { from, to, cause, .. }: HealingMove,
        settings: HealingSettings,
    ) -> Option<&'static str> {
        // Without a leader, the partial copy may be the best one that is left.
        if partition.leader == NO_LEADER || partition.leader == to {
            return None;
        }
        let is_known = cause != Cause::DirStalled || cx.report(from).is_some();
        if cause.is_fault() && is_known && partition.isr.contains(&from) && fault_of(cx, partition, from).is_none() {
            return Some("the old replica is in sync");
        }
        // A restart of the target should not discard its copy.
        let down_ms = fault_of(cx, partition, to).and_then(|fault| self.fault_age_ms(cx, fault));
        if down_ms.is_some_and(|ms| ms >= settings.delay_ms / 4) && maintenance(cx, to).is_none() {
            return Some("its target has failed");
        }
        reported_dir(cx, partition, to).is_some_and(|dir| dir.is_full).then_some("its target is full")
    }
}

/// Returns whether the move has started.
pub(super) fn start_move(cx: &mut ControllerContext, topic: TopicId, index: Partition, planned: HealingMove) -> bool {
    let Some(change) = swap_replica(cx, topic, index, planned.from, planned.to) else { return false };
    // The row comes first, so that the new replica is throttled from its first fetch.
    let spread = record_spread(cx, topic, index, planned);
    cx.apply(spread.into_iter().chain([row(topic, index, Some(planned.stored()))]).chain(change).collect());
    log_move(cx, "self-healing is moving a replica", topic, index, planned);
    true
}

/// The records that give `new` the place of `old` among the target replicas.
fn swap_replica(
    cx: &mut ControllerContext,
    topic: TopicId,
    index: Partition,
    old: NodeId,
    new: NodeId,
) -> Option<Vec<MetadataRecord>> {
    let name = cx.image().topic_by_id(topic)?.name.clone();
    let others = cx.image().partition(topic, index)?.replicas.iter().filter(|id| **id != new);
    let target = others.map(|id| if *id == old { new } else { *id }).collect();
    reassign_for_healing(cx, name, index, target)
}

fn log_move(cx: &mut ControllerContext, text: &str, topic: TopicId, index: Partition, logged: HealingMove) {
    let name = cx.image().topic_by_id(topic).map_or("", |topic| topic.name.as_str());
    let message = LogMessage::new(text).field("topic", name).field("partition", index);
    let message = message.field("from", logged.from).field("to", logged.to).field("cause", logged.cause.name());
    cx.log(Level::Info, message.finish());
}

fn row(topic: TopicId, index: Partition, value: Option<HealingMove>) -> MetadataRecord {
    HealingMoves::record(topic, HealingMoveField::Move((index, value)))
}
