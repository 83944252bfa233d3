//! Controller election: acquiring `/controller`, holding it, and detecting its loss.

use super::text;
use super::{Claim, Ensemble, Found, Level, NodeId, Purpose, Standing, Term, term_of};
use crate::event::{Change, Life};

impl Ensemble {
    /// The current controller, if known.
    pub fn leader(&self) -> Option<NodeId> {
        match self.claim {
            Some(claim) if claim.sure => self.session.map(|_| self.config.node),
            // The claim is unverified: the controller is either this node or none.
            Some(_) => None,
            None => self.controller,
        }
    }

    /// The term in which this node is the active controller. Set once all earlier entries have been delivered.
    pub fn active(&self) -> Option<Term> {
        self.session?;
        let claim = self.claim.filter(|claim| claim.sure && self.standing != Standing::Leaving)?;
        claim.caught_up.filter(|end| self.handed >= *end).map(|_| term_of(claim.term))
    }

    /// Makes this node a candidate whenever there is no controller.
    pub fn stand(&mut self) {
        if self.standing == Standing::NotYet {
            self.standing = Standing::Yes;
            if self.session.is_some() {
                self.look_at_controller();
            }
        }
    }

    /// Resigns as controller and stops being a candidate, before this node stops.
    pub fn hand_over(&mut self) {
        self.standing = Standing::Leaving;
        if let Some(claim) = self.claim.filter(|claim| claim.sure) {
            self.stop_writing();
            let check = Change::Check { path: text::EPOCH.to_owned(), version: claim.version };
            let gone = Change::Remove { path: text::CONTROLLER.to_owned() };
            self.write(Purpose::Resign, vec![check, gone]);
        }
    }

    /// On the active controller, watches the znodes of these active brokers for deletion.
    pub fn watch_brokers(&mut self, ids: impl Iterator<Item = NodeId>) {
        if self.active().is_none() {
            return;
        }
        for id in ids.filter(|id| *id != self.config.node).collect::<Vec<_>>() {
            if self.watched.insert(id) {
                self.watch(Purpose::Broker(id), text::broker_path(id));
            }
        }
    }

    /// Takes the brokers whose znodes were found missing since the last call.
    pub fn take_gone(&mut self) -> Vec<NodeId> {
        std::mem::take(&mut self.gone)
    }

    /// Steps down because another node has become the controller.
    pub(super) fn fenced(&mut self) {
        self.note(Level::Warn, "resigned as controller: another node has incremented /controller_epoch");
        self.step_down();
        self.look_at_controller();
    }

    pub(super) fn step_down(&mut self) {
        self.claim = None;
        self.watched.clear();
        self.gone.clear();
        self.stop_writing();
        self.look_at_log();
    }

    pub(super) fn look_at_controller(&mut self) {
        if !self.is_asked(&[Purpose::Controller, Purpose::EpochToStand, Purpose::Stand, Purpose::EpochOfClaim]) {
            self.watch(Purpose::Controller, text::CONTROLLER.to_owned());
        }
    }

    pub(super) fn controller_seen(&mut self, found: Found) {
        let (data, owner) = match found {
            Found::Node { data, owner, .. } => (data, owner),
            _ => {
                self.controller = None;
                if self.claim.is_some() {
                    self.step_down();
                }
                if self.standing == Standing::Yes && self.loaded {
                    self.read(Purpose::EpochToStand, text::EPOCH.to_owned());
                }
                return;
            }
        };
        let holder = text::number(&data, "brokerid").and_then(|id| NodeId::try_from(id).ok());
        match self.claim {
            _ if Some(owner) != self.session => {
                if self.claim.is_some() {
                    self.step_down();
                }
                self.controller = holder;
            }
            Some(claim) if claim.sure => {}
            Some(_) => self.read(Purpose::EpochOfClaim, text::EPOCH.to_owned()),
            // This session owns `/controller` without a valid claim. Delete it so that a new election can happen.
            None => {
                self.controller = None;
                self.write(Purpose::Resign, vec![Change::Remove { path: text::CONTROLLER.to_owned() }]);
            }
        }
    }

    pub(super) fn stand_with(&mut self, epoch: &[u8], version: i32) {
        let Some(session) = self.session else { return };
        let before = std::str::from_utf8(epoch).ok().and_then(|text| text.trim().parse::<i32>().ok());
        let Some(term) = before.and_then(|before| before.checked_add(1)) else {
            self.note(
                Level::Error,
                &format!("cannot elect a controller: {} in ZooKeeper does not contain a valid number", text::EPOCH),
            );
            return self.look_again_later();
        };
        let version_after = version.wrapping_add(1);
        self.claim = Some(Claim { session, term, version: version_after, sure: false, caught_up: None });
        let data = text::controller(self.config.node, self.now);
        let take = Change::Make { path: text::CONTROLLER.to_owned(), data, life: Life::Session };
        let raise = Change::Set { path: text::EPOCH.to_owned(), data: term.to_string().into_bytes(), version };
        self.write(Purpose::Stand, vec![take, raise]);
    }

    /// Verifies the epoch version once `/controller` is known to belong to this session. It can differ only if an
    /// operator deleted `/controller`.
    pub(super) fn verify_claim(&mut self, version: i32) {
        match self.claim {
            Some(claim) if claim.version == version => self.elected(),
            _ => {
                self.claim = None;
                self.look_at_controller();
            }
        }
    }

    pub(super) fn elected(&mut self) {
        let Some(claim) = &mut self.claim else { return };
        (claim.sure, claim.caught_up) = (true, None);
        let term = claim.term;
        self.controller = Some(self.config.node);
        self.note(Level::Info, &format!("elected controller in ZooKeeper with epoch {term}"));
        self.look_at_controller();
        // Earlier controllers are fenced, so the log contains everything that they will ever append.
        self.look_at_log();
        if self.standing == Standing::Leaving {
            self.hand_over();
        }
    }
}
