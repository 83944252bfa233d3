//! Demotes and promotes brokers, as the observer or an operator asks, and moves leaderships and ISR memberships to match.

use super::context::ControllerContext;
use crate::controller::command::Refusal;
use crate::controller::elect::current_ranks;
use crate::controller::observer::{manual_demotion_records, slow_flag_record};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::{ErrorCode, NodeId};

/// Demotes a broker for an operator, or ends both its manual and its automatic demotion. The records join the next batch.
pub fn set_demoted(cx: &mut ControllerContext, id: NodeId, is_demoted: bool) -> Result<(), Refusal> {
    if cx.image().broker(id).is_none() {
        let message = format!("Broker ID {id} is not currently registered");
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
    }
    if !is_demoted {
        cx.observer.forget(id);
    }
    cx.apply(manual_demotion_records(cx.image(), id, is_demoted));
    let message = LogMessage::new(if is_demoted { "broker demoted" } else { "broker promoted" });
    cx.log(Level::Info, message.field("broker", id).field("reason", "requested by an operator").finish());
    apply_leader_ranks(cx);
    Ok(())
}

/// Has the observer check every broker for faults, and records the demotions that begin or end.
pub(super) fn review_brokers(cx: &mut ControllerContext) {
    let ids: Vec<NodeId> = cx.image().brokers().map(|broker| broker.id).collect();
    let overview = cx.observer.overview(cx);
    cx.observer.begin_review(cx.now, &cx.settings, &ids, &overview);
    for id in ids {
        let review = cx.observer.review(cx, &overview, id);
        cx.observer.conclude(&review);
        if let Some(change) = review.demotion_change {
            cx.log(change.level, change.message);
            cx.apply(vec![change.record]);
        }
        cx.apply(slow_flag_record(cx.image(), id, review.is_slow).into_iter().collect());
    }
    apply_leader_ranks(cx);
}

/// Updates the ranks, and changes the partitions accordingly.
fn apply_leader_ranks(cx: &mut ControllerContext) {
    let ranks = current_ranks(cx, &cx.observer);
    let previous = cx.elections.replace_ranks(cx.now, ranks);
    let ranks = cx.elections.ranks();
    // The change that makes a better replica available also elects it.
    if ranks != previous || ranks.blocks_writes(cx) {
        ranks.log_new_damage(cx, &previous);
        cx.apply(cx.elections.changes_for_ranks(cx, &cx.observer, &previous));
    }
}
