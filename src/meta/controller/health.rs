//! Routes health reports and operators' requests to the observer, the elections and self-healing.

use super::command::Refusal;
use super::elect::current_ranks;
use super::heal::{Healer, HealingStatus};
use super::observer::{manual_demotion_records, slow_flag_record};
use super::{Context, Controller};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::health::Problem;
use crate::log_message::LogMessage;
use crate::meta::MetadataRecord;
use crate::meta::healing::HealthReport;
use crate::types::{Millis, NodeId};

impl Controller {
    /// Takes a broker's report, and acts on it.
    pub(crate) fn on_health_report(&mut self, now: Millis, id: NodeId, epoch: i64, report: HealthReport) {
        if !self.active || self.check_broker_epoch(id, epoch).is_err() {
            return;
        }
        self.now = now;
        if self.observer.receive(now, id, epoch, report, &self.tuning) {
            self.review_brokers();
        }
    }

    /// Demotes a broker for an operator, or removes its marks of both kinds. The records join the next batch.
    pub(crate) fn set_demoted(&mut self, id: NodeId, is_demoted: bool) -> Result<(), Refusal> {
        if self.state.broker(id).is_none() {
            let message = format!("Broker ID {id} is not currently registered");
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
        }
        if !is_demoted {
            self.observer.forget(id);
        }
        self.apply(manual_demotion_records(&self.state, id, is_demoted));
        let message = LogMessage::new(if is_demoted { "broker demoted" } else { "broker promoted" });
        self.log(Level::Info, message.field("broker", id).field("reason", "requested by an operator").finish());
        self.apply_leader_ranks();
        Ok(())
    }

    pub(crate) fn decide_healing_pause(&mut self, is_paused: bool) -> Vec<MetadataRecord> {
        self.with_healer(|healer, cx| healer.decide_pause(cx, is_paused))
    }

    pub(crate) fn decide_maintenance(
        &mut self,
        id: NodeId,
        duration_ms: Millis,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        self.with_healer(|healer, cx| healer.decide_maintenance(cx, id, duration_ms))
    }

    pub(crate) fn healing_status(&self) -> HealingStatus {
        self.healer.status(self)
    }

    /// The demoted brokers, the brokers that elections wait for, and the replicas that self-healing moves or waits to move.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let mut problems = self.observer.problems(self);
        if self.active {
            // These are warnings, because the controller itself works. The partitions count as unavailable.
            problems.extend(self.state.election_waits().into_iter().map(|wait| Problem {
                node: self.node,
                kind: "election_waits",
                is_warning: true,
                cause: wait.cause,
                hint: wait.hint,
            }));
            problems.extend(self.healer.problems(self));
        }
        problems
    }

    pub(crate) fn check_healing_invariants(&self) {
        self.healer.check_invariants(self);
    }

    /// Lends the controller to the healer. No method of [`Context`] reaches the healer, which is absent meanwhile.
    pub(super) fn with_healer<T>(&mut self, run: impl FnOnce(&mut Healer, &mut dyn Context) -> T) -> T {
        let mut healer = std::mem::take(&mut self.healer);
        let result = run(&mut healer, self);
        self.healer = healer;
        result
    }

    fn review_brokers(&mut self) {
        let ids: Vec<NodeId> = self.state.brokers().map(|broker| broker.id).collect();
        let overview = self.observer.overview(self);
        self.observer.begin_review(self.now, &self.settings, &ids, &overview);
        for id in ids {
            let review = self.observer.review(self, &overview, id);
            self.observer.conclude(&review);
            if let Some(change) = review.demotion_change {
                self.log(change.level, change.message);
                self.apply(vec![change.record]);
            }
            self.apply(slow_flag_record(&self.state, id, review.is_slow).into_iter().collect());
        }
        self.apply_leader_ranks();
    }

    /// Updates the ranks, and changes the partitions accordingly.
    fn apply_leader_ranks(&mut self) {
        let ranks = current_ranks(self, &self.observer);
        let previous = self.elections.replace_ranks(self.now, ranks);
        let ranks = self.elections.ranks();
        // The change that makes a better replica available also elects it.
        if ranks != previous || ranks.blocks_writes(self) {
            ranks.log_new_damage(self, &previous);
            self.apply(self.elections.changes_for_ranks(self, &self.observer, &previous));
        }
    }
}
