//! Demotes and promotes brokers, as the observer or an operator asks, and moves leaderships and ISR memberships to match.

use super::context::ControllerContext;
use crate::controller::command::Refusal;
use crate::controller::elect::current_ranks;
use crate::controller::observer::{manual_demotion_records, stale_flag_records};
use crate::controller::voter_support::VoterSupport;
use crate::healing::{LEAVE_ISRS_FEATURE, ManualDemotion};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::{ErrorCode, NodeId};

/// Demotes a broker for an operator, or ends both its manual and its automatic demotion. The records join the next batch.
pub fn set_demoted(cx: &mut ControllerContext, id: NodeId, wanted: ManualDemotion) -> Result<(), Refusal> {
    if cx.image().broker(id).is_none() {
        let message = format!("Broker ID {id} is not currently registered");
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
    }
    match wanted {
        ManualDemotion::None => cx.observer.forget(id),
        ManualDemotion::KeepsIsrs => {}
        ManualDemotion::LeavesIsrs => check_leave_isrs_support(cx)?,
    }

    cx.apply(manual_demotion_records(cx.image(), id, wanted));
    let (event, reason) = match wanted {
        ManualDemotion::None => ("broker promoted", "requested by an operator"),
        ManualDemotion::KeepsIsrs => ("broker demoted", "requested by an operator"),
        ManualDemotion::LeavesIsrs => ("broker demoted", "requested by an operator, with --leave-isrs"),
    };
    cx.log(Level::Info, LogMessage::new(event).field("broker", id).field("reason", reason).finish());
    apply_leader_ranks(cx);
    Ok(())
}

/// A leader of release 0.8.0 would take the broker back into its ISRs, and a controller of that release could not end
/// the demotion.
fn check_leave_isrs_support(cx: &ControllerContext) -> Result<(), Refusal> {
    let broker =
        cx.image().brokers().find(|broker| !broker.features.iter().any(|(name, ..)| name == LEAVE_ISRS_FEATURE));
    let voter = match cx.voter_support().leave_isrs {
        VoterSupport::Complete => None,
        VoterSupport::Unknown(id) | VoterSupport::Lacking(id) => Some(id),
    };
    let Some(node) = broker.map(|broker| broker.id).or(voter) else { return Ok(()) };
    let message = format!(
        "--leave-isrs needs release 0.9.0 or later on every node, which node {node} has not shown. Upgrade, start or \
         remove that node first, or stop the slow broker instead."
    );
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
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
        cx.apply(stale_flag_records(cx.image(), id));
    }
    apply_leader_ranks(cx);
}

/// Takes a slow broker out of the ISRs of the partitions that it has just handed over, whose writes would wait for it.
/// The removal uses the last ranks, because a new controller puts off its first review.
pub(super) fn remove_former_leaders(cx: &mut ControllerContext) {
    let ranks = cx.elections.ranks();
    if ranks.blocks_writes(cx) {
        cx.apply(cx.elections.changes_for_ranks(cx, &cx.observer, &ranks));
    }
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
