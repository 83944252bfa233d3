//! Controller election: acquiring `/controller`, holding it, and detecting its loss.

use super::{Candidacy, Claim, Level, NodeId, Purpose, Term, ZkMetadataLog, ZkResponse, term_of, znodes};
use kq_base::event::{ZkCreateMode, ZkOp};
use kq_base::types::Millis;

/// The least time between two abstentions without any contact, as a multiple of their duration.
const ABSTENTION_INTERVAL: Millis = 10;

impl ZkMetadataLog {
    /// The current controller, if known.
    pub fn leader(&self) -> Option<NodeId> {
        match self.claim {
            Some(claim) if claim.verified => self.session.map(|_| self.config.node),
            // The claim is unverified: the controller is either this node or none.
            Some(_) => None,
            None => self.controller.filter(|_| self.discontinuity.is_none()),
        }
    }

    /// The term in which this node is the active controller. Set once all earlier entries have been delivered.
    pub fn active(&self) -> Option<Term> {
        self.session?;
        let claim = self.claim.filter(|claim| claim.verified && self.candidacy != Candidacy::Leaving)?;
        claim.caught_up.filter(|end| self.delivered >= *end).map(|_| term_of(claim.term))
    }

    /// Makes this node a candidate whenever there is no controller.
    pub fn become_candidate(&mut self) {
        if self.candidacy == Candidacy::NotYet {
            self.candidacy = Candidacy::Candidate;
            if self.session.is_some() {
                self.check_controller();
            }
        }
    }

    /// Resigns as controller and stops being a candidate, before this node stops.
    pub fn hand_over(&mut self) {
        self.candidacy = Candidacy::Leaving;
        self.abstains_until = None;
        if let Some(claim) = self.claim.filter(|claim| claim.verified) {
            self.stop_writing();
            let check = ZkOp::Check { path: znodes::EPOCH.to_owned(), version: claim.version };
            let delete = ZkOp::Remove { path: znodes::CONTROLLER.to_owned() };
            self.write(Purpose::Resign, vec![check, delete]);
        }
    }

    /// Resigns, and leaves the next election to the others for `wait_ms`. Returns false if this node has done so
    /// recently, and no broker has reached it since: the others are then down, or nobody can reach them either.
    pub fn abstain(&mut self, now: Millis, wait_ms: Millis, was_reached: bool) -> bool {
        let is_recent = self.abstained_at.is_some_and(|at| now - at < wait_ms * ABSTENTION_INTERVAL);
        if self.active().is_none() || (is_recent && !was_reached) {
            return false;
        }
        self.log(Level::Warn, "resigning as controller: no other broker reaches this node (hint: check its listener)");
        self.hand_over();
        self.abstained_at = Some(now);
        self.abstains_until = Some(now + wait_ms);
        true
    }

    /// On the active controller, watches the znodes of these active brokers for deletion.
    pub fn watch_brokers(&mut self, ids: impl Iterator<Item = NodeId>) {
        if self.active().is_none() {
            return;
        }
        for id in ids.filter(|id| *id != self.config.node).collect::<Vec<_>>() {
            if self.watched.insert(id) {
                self.watch(Purpose::Broker(id), znodes::broker_path(id));
            }
        }
    }

    /// Takes the brokers whose znodes were found missing since the last call.
    pub fn take_gone(&mut self) -> Vec<NodeId> {
        std::mem::take(&mut self.gone)
    }

    /// Steps down because another node has become the controller.
    pub(super) fn fenced(&mut self) {
        self.log(Level::Warn, "resigned as controller: another node has incremented /controller_epoch");
        self.step_down();
        self.check_controller();
    }

    pub(super) fn step_down(&mut self) {
        self.claim = None;
        self.watched.clear();
        self.gone.clear();
        self.stop_writing();
        self.restart_reading();
    }

    pub(super) fn check_controller(&mut self) {
        if !self.is_pending(&[Purpose::Controller, Purpose::EpochForElection, Purpose::Elect, Purpose::EpochOfClaim]) {
            self.watch(Purpose::Controller, znodes::CONTROLLER.to_owned());
        }
    }

    pub(super) fn on_controller_read(&mut self, found: ZkResponse) {
        let (data, owner) = match found {
            ZkResponse::Node { data, owner, .. } => (data, owner),
            _ => {
                self.controller = None;
                if self.claim.is_some() {
                    self.step_down();
                }
                if self.candidacy == Candidacy::Candidate && self.loaded && self.discontinuity.is_none() {
                    self.read(Purpose::EpochForElection, znodes::EPOCH.to_owned());
                }
                return;
            }
        };
        let controller_id = znodes::number(&data, "brokerid").and_then(|id| NodeId::try_from(id).ok());
        match self.claim {
            _ if Some(owner) != self.session => {
                if self.claim.is_some() {
                    self.step_down();
                }
                self.controller = controller_id;
            }
            Some(claim) if claim.verified => {}
            Some(_) => self.read(Purpose::EpochOfClaim, znodes::EPOCH.to_owned()),
            // This session owns `/controller` without a valid claim. Delete it so that a new election can happen.
            None => {
                self.controller = None;
                self.write(Purpose::Resign, vec![ZkOp::Remove { path: znodes::CONTROLLER.to_owned() }]);
            }
        }
    }

    pub(super) fn try_become_controller(&mut self, epoch: &[u8], version: i32) {
        let Some(session) = self.session else { return };
        let before = std::str::from_utf8(epoch).ok().and_then(|text| text.trim().parse::<i32>().ok());
        let Some(term) = before.and_then(|before| before.checked_add(1)) else {
            self.log(
                Level::Error,
                &format!("cannot elect a controller: {} in ZooKeeper does not contain a valid number", znodes::EPOCH),
            );
            return self.schedule_resync();
        };
        let version_after = version.wrapping_add(1);
        self.claim = Some(Claim { session, term, version: version_after, verified: false, caught_up: None });
        let data = znodes::controller(self.config.node, self.now);
        let take = ZkOp::Make { path: znodes::CONTROLLER.to_owned(), data, life: ZkCreateMode::Session };
        let raise = ZkOp::Set { path: znodes::EPOCH.to_owned(), data: term.to_string().into_bytes(), version };
        self.write(Purpose::Elect, vec![take, raise]);
    }

    /// Verifies the epoch version once `/controller` is known to belong to this session. It can differ only if an
    /// operator deleted `/controller`.
    pub(super) fn verify_claim(&mut self, version: i32) {
        match self.claim {
            Some(claim) if claim.version == version => self.elected(),
            _ => {
                self.claim = None;
                self.check_controller();
            }
        }
    }

    pub(super) fn elected(&mut self) {
        let Some(claim) = &mut self.claim else { return };
        claim.verified = true;
        claim.caught_up = None;
        let term = claim.term;
        self.controller = Some(self.config.node);
        self.log(Level::Info, &format!("elected controller in ZooKeeper with epoch {term}"));
        self.check_controller();
        // Earlier controllers are fenced, so the log contains everything that they will ever append.
        self.restart_reading();
        if self.candidacy == Candidacy::Leaving {
            self.hand_over();
        }
    }
}
