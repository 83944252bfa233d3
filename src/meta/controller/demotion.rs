//! Sets and removes the mark of a demoted broker, for an operator or because of a fault.

use super::Controller;
use super::command::Refusal;
use super::reports::FaultHistory;
use crate::error::ErrorCode;
use crate::event::Level;
use crate::health::Problem;
use crate::log_message::LogMessage;

use crate::meta::feature::SLOW_REPLICAS_FEATURE;
use crate::meta::healing::{Demotion, DemotionField};
use crate::meta::rows::TableRow;
use crate::types::{Millis, NodeId};

/// The time without a fault after which a first automatic mark ends, in stall timeouts.
const GOOD_PERIOD_TIMEOUTS: Millis = 8;
/// Each further demotion doubles that period, up to this many times.
const DOUBLINGS_MAX: u32 = 5;

impl Controller {
    /// Demotes a broker for an operator, or removes its marks of both kinds. The records join the next batch.
    pub(crate) fn set_demoted(&mut self, id: NodeId, is_demoted: bool) -> Result<(), Refusal> {
        if self.state.broker(id).is_none() {
            let message = format!("Broker ID {id} is not currently registered");
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
        }
        // Written even without a change: a snapshot of an older release drops marks that other nodes still have.
        let mut records = vec![Demotion::record(id, DemotionField::Manual(is_demoted))];
        if !is_demoted {
            records.push(Demotion::record(id, DemotionField::Cause(None)));
            self.observed.histories.remove(&id);
            records.extend(self.state.is_slow_broker(id).then(|| Demotion::record(id, DemotionField::Slow(false))));
        }
        self.apply(records);
        let message = LogMessage::new(if is_demoted { "broker demoted" } else { "broker promoted" });
        self.log(Level::Info, message.field("broker", id).field("reason", "requested by an operator").finish());
        self.apply_leader_ranks();
        Ok(())
    }

    /// One problem for each demoted broker. It is a warning unless the fault may still be there.
    pub(crate) fn demotion_problems(&self) -> Vec<Problem> {
        let marks = self.state.tables().demotions.iter().filter(|(id, _)| self.state.broker(**id).is_some());
        let problems = marks.map(|(&node, mark)| {
            let history = self.observed.histories.get(&node);
            let is_faulty = history.is_some_and(|history| history.is_unreachable || history.slow_since.is_some());
            let (cause, when) = match &mark.cause {
                Some(cause) => (format!("demoted because {cause}"), "once its disk and network work"),
                None => ("demoted by an operator".to_owned(), "after the maintenance"),
            };
            let hint = format!("{when}, run `kq broker promote {node}`");
            Problem { node, kind: "broker_demoted", is_warning: mark.cause.is_none() || !is_faulty, cause, hint }
        });
        problems.collect()
    }

    /// Adds to an automatic mark that the broker is a slow follower. That ends with the mark.
    pub(super) fn update_slow_mark(&mut self, id: NodeId, is_slow: bool) {
        let Some(mark) = self.state.tables().demotions.get(&id) else { return };

        let wanted =
            mark.cause.is_some() && (mark.is_slow || is_slow) && self.state.all_brokers_support(SLOW_REPLICAS_FEATURE);
        if wanted != mark.is_slow {
            self.apply(vec![Demotion::record(id, DemotionField::Slow(wanted))]);
        }
    }

    /// Marks a broker that has a fault, and removes the mark after a period without one.
    pub(super) fn update_automatic_mark(
        &mut self,
        id: NodeId,
        history: &mut FaultHistory,
        fault: Option<String>,
        stall_timeout_ms: Millis,
    ) {
        let is_marked = self.state.tables().demotions.get_or_default(&id).cause.is_some();
        let period_ms = |doublings: u32| stall_timeout_ms.saturating_mul(GOOD_PERIOD_TIMEOUTS << doublings);
        let is_in_doubt = fault.is_some() || history.suspected_since.is_some() || history.slow_since.is_some();
        let is_good = !is_in_doubt && self.is_active_broker(id);
        history.good_since = is_good.then_some(history.good_since.unwrap_or(self.now));
        if let Some(cause) = fault {
            // A mark is of no use without a healthy broker to take over.
            if !is_marked && self.peer_reports(id).any(|(peer, _)| !self.is_suspected_unreachable(peer)) {
                history.demotions = history.demotions.saturating_add(1);
                let message = LogMessage::new("broker demoted").field("broker", id).field("reason", &cause);
                self.log(Level::Warn, message.finish());
                self.apply(vec![Demotion::record(id, DemotionField::Cause(Some(cause)))]);
            }
            return;
        }
        let Some(good_ms) = history.good_since.map(|since| self.now.saturating_sub(since)) else { return };
        if good_ms < period_ms(history.demotions.saturating_sub(1).min(DOUBLINGS_MAX)) {
            return;
        }
        history.is_unreachable = false;
        if is_marked {
            let message = LogMessage::new("automatic demotion ended").field("broker", id);
            self.log(Level::Info, message.field("reason", format!("no fault for {good_ms} ms")).finish());
            self.apply(vec![Demotion::record(id, DemotionField::Cause(None))]);
        } else if good_ms >= period_ms(DOUBLINGS_MAX + 1) {
            history.demotions = 0;
        }
    }
}
