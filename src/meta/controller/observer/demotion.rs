//! Starts and ends a broker's demotion, which is manual (by an operator) or automatic (because of a fault).

use super::slowness::LongWaits;
use super::{FaultHistory, Observer, Overview, is_lasting};
use crate::controller::ControllerContext;
use crate::{Image, MetadataRecord};

use kq_base::event::Level;
use kq_base::monitoring::health::Problem;
use kq_base::monitoring::log_message::LogMessage;

use crate::healing::{Demotion, DemotionField, ManualDemotion};
use crate::rows::TableRow;
use kq_base::types::NodeId;

/// Exponential back-off against flapping: each repeated demotion doubles the fault-free time that ends an automatic
/// demotion, up to this many times.
const DOUBLINGS_MAX: u32 = 5;

/// The start or end of an automatic demotion: its metadata record and its log message.
pub(in crate::controller) struct DemotionChange {
    pub record: MetadataRecord,
    pub level: Level,
    pub message: String,
}

/// The records that demote a broker manually, or end both its manual and its automatic demotion.
pub(in crate::controller) fn manual_demotion_records(
    image: &Image,
    id: NodeId,
    wanted: ManualDemotion,
) -> Vec<MetadataRecord> {
    let stored = image.tables().demotions.get_or_default(&id);
    let is_demoted = wanted != ManualDemotion::None;
    let leaves_isrs = wanted == ManualDemotion::LeavesIsrs;

    // Written even without a change, because the nodes may disagree: one that has loaded a snapshot stored by an early
    // release lacks demotions that the others have.
    let mut fields = vec![DemotionField::Manual(is_demoted)];
    if leaves_isrs != stored.leaves_isrs {
        fields.push(DemotionField::LeavesIsrs(leaves_isrs));
    }
    if !is_demoted {
        fields.push(DemotionField::Cause(None));
        if stored.is_slow {
            fields.push(DemotionField::Slow(false));
        }
    }
    fields.into_iter().map(|field| Demotion::record(id, field)).collect()
}

/// The records that clear the flags whose demotion has ended: a slow mark of release 0.8.0, and the `leaves_isrs` that
/// a controller of that release leaves behind when it promotes a broker.
pub(in crate::controller) fn stale_flag_records(image: &Image, id: NodeId) -> Vec<MetadataRecord> {
    let stored = image.tables().demotions.get_or_default(&id);
    let mut records = Vec::new();
    if stored.is_slow && stored.cause.is_none() {
        records.push(Demotion::record(id, DemotionField::Slow(false)));
    }
    if stored.leaves_isrs && !stored.is_manual {
        records.push(Demotion::record(id, DemotionField::LeavesIsrs(false)));
    }
    records
}

impl Observer {
    /// The health problems: one for each demoted broker (only a warning unless its fault may persist), a warning for
    /// each other slow broker, and the broken links that need an operator's decision.
    pub(crate) fn problems(&self, cx: &ControllerContext) -> Vec<Problem> {
        let Overview { links } = self.overview(cx);
        let reports: Vec<_> = self.sound_reports(cx).collect();
        let waits = LongWaits::new(self, cx, &reports);
        let demoted_brokers = cx.image().tables().demotions.iter().filter(|(id, _)| cx.image().broker(**id).is_some());
        let problems = demoted_brokers.map(|(&node, demotion_state)| {
            let history = self.histories.get(&node);
            let is_faulty = history.is_some_and(|history| history.is_unreachable);
            let is_faulty = is_faulty || self.slow_probes(cx, node).is_some() || links.needs_demotion(cx, node);
            let (cause, when) = match &demotion_state.cause {
                Some(cause) => (format!("demoted because {cause}"), "once its disk and network work"),
                None if demotion_state.leaves_isrs => (
                    "demoted by an operator, and only in the ISRs that need it".to_owned(),
                    "once its disk and network work",
                ),
                None => ("demoted by an operator".to_owned(), "after the maintenance"),
            };
            let hint = format!("{when}, run `kq broker promote {node}`");
            Problem {
                node,
                kind: "broker_demoted",
                is_warning: demotion_state.cause.is_none() || !is_faulty,
                cause,
                hint,
            }
        });
        // A demoted broker may be in ISRs, so writes may still wait for it. A lasting fault explains the waits.
        let has_fault = |id: NodeId| {
            let is_auto_demoted = cx.image().tables().demotions.get_or_default(&id).cause.is_some();
            is_auto_demoted && self.histories.get(&id).is_none_or(|history| history.good_since.is_none())
        };
        let others = cx.image().brokers().filter(|it| it.is_active() && !has_fault(it.id));
        let slow = others.filter_map(|broker| self.slowness_warning(cx, &waits, broker.id));
        let is_undecided = is_lasting(cx, self.unexplained_since) && links.culprit().is_none();
        let broken = links.problem(cx).filter(|_| is_undecided).into_iter().chain(links.problem_after_demotion(cx));
        broken.chain(problems).chain(slow).collect()
    }

    /// Demotes a broker that has a fault, and ends the demotion after a fault-free period.
    pub(super) fn review_demotion(
        &self,
        cx: &ControllerContext,
        id: NodeId,
        history: &mut FaultHistory,
        fault: Option<String>,
    ) -> Option<DemotionChange> {
        let stored = cx.image().tables().demotions.get_or_default(&id);
        let is_auto_demoted = stored.cause.is_some();
        let period_ms = |doublings: u32| (2 * cx.tuning().memory_ms) << doublings;
        let is_suspected = fault.is_some() || history.suspected_since.is_some();
        // A slow mark of release 0.8.0 stays while the disk is slow, so that an upgrade does not slow the cluster down.
        let is_still_slow = stored.is_slow && self.slow_probes(cx, id).is_some();
        let is_good = !is_suspected && !is_still_slow && cx.is_active_broker(id);
        history.good_since = is_good.then_some(history.good_since.unwrap_or(cx.now()));
        if let Some(cause) = fault {
            // A demotion is of no use without a healthy broker to take over.
            if !is_auto_demoted && self.peer_reports(cx, id).any(|(peer, _)| !self.is_suspected_unreachable(peer)) {
                history.demotions = history.demotions.saturating_add(1);
                let message = LogMessage::new("broker demoted").field("broker", id).field("reason", &cause);
                let record = Demotion::record(id, DemotionField::Cause(Some(cause)));
                return Some(DemotionChange { record, level: Level::Warn, message: message.finish() });
            }
            return None;
        }
        let good_ms = cx.now().saturating_sub(history.good_since?);
        if good_ms < period_ms(history.demotions.saturating_sub(1).min(DOUBLINGS_MAX)) {
            return None;
        }
        history.is_unreachable = false;
        if is_auto_demoted {
            let message = LogMessage::new("automatic demotion ended").field("broker", id);
            let message = message.field("reason", format!("no fault for {good_ms} ms")).finish();
            return Some(DemotionChange {
                record: Demotion::record(id, DemotionField::Cause(None)),
                level: Level::Info,
                message,
            });
        }
        if good_ms >= period_ms(DOUBLINGS_MAX + 1) {
            history.demotions = 0;
        }
        None
    }
}
