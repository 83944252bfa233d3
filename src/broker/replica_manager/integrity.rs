//! [`Integrity`]: what is known about whether a replica's log is whole, and each event that changes that.
//!
//! The reactions are in [`damage`](super::damage), [`loss`](super::loss) and [`crash`](super::crash).

use kq_base::event::Opened;
use kq_base::monitoring::health::DamagedRange;
use kq_base::simulation::Flaw;
use kq_base::types::NodeId;
use kq_replica::Durability;
use kq_step::Findings;

/// Progress of reporting a damaged log to the controller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Damage {
    /// The log is intact, or the damage has been dealt with.
    #[default]
    None,
    /// The controller still considers this replica complete.
    Unreported,
    /// The controller has marked the replica as lost. Counts how often it has refused to accept it as a new replica
    /// because the partition has no leader.
    Reported(u32),
    /// The log is complete, but is copied again from this leader once the controller has marked it as lost.
    Leaving(NodeId),
    /// The log has been discarded for that, and the leader may not know yet.
    Emptied,
}

/// Why a log is known to be incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The records that are left are a prefix of the partition.
    Short,
    /// The log may also have records that the partition has since deleted, so all of it is copied again.
    Outdated { dir: usize },
}

/// What to do if the log is not found when it is opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum IfMissing {
    #[default]
    Create,
    /// The missing log may be the only copy of the records, until the partition gets another replica.
    FailWhileSole,
    /// Before a crash, the log may have moved to a directory that is now missing, without the controller knowing.
    Fail,
}

/// Whether a replica is known to have all committed records whenever it is in the ISR or ELR.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Completeness {
    #[default]
    Known,
    /// The log was recovered from a crash.
    Unknown,
    /// The crashed replica has also left the ISR, to which it returns only by catching up.
    KnownOnReturn,
}

/// A replica's place in its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Leader,
    InSync,
    OutOfSync,
}

/// Whether a replica's log is whole. Only the transitions below change it.
#[derive(Debug, Default)]
pub(crate) struct Integrity {
    if_missing: IfMissing,
    /// `if_missing` follows from metadata that may be outdated, so no log is created yet.
    is_provisional: bool,
    /// At startup, a missing directory may have held the log, whichever one the metadata named.
    is_suspect: bool,
    damage: Damage,
    loss: Option<Loss>,
    completeness: Completeness,
    /// After a crash the log ended below its last known high watermark. This did not count as damage, because the settings
    /// known at the time did not require acknowledged records to be on disk.
    may_have_lost_tail: bool,
    /// What the log lacked when it was opened in this generation.
    findings: Option<(u32, Findings)>,
    damaged_ranges: Vec<DamagedRange>,
}

/// The state.
impl Integrity {
    pub(super) fn new(if_missing: IfMissing) -> Integrity {
        Integrity { if_missing, ..Integrity::default() }
    }

    pub(super) fn provisional(if_missing: IfMissing, is_suspect: bool) -> Integrity {
        Integrity { is_provisional: true, is_suspect, ..Integrity::new(if_missing) }
    }

    pub(super) fn must_exist(&self) -> bool {
        self.is_provisional || self.if_missing != IfMissing::Create
    }

    pub(super) fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    /// Whether a missing log would be created if the metadata were current.
    pub(super) fn is_creation_postponed(&self) -> bool {
        self.is_provisional && self.if_missing == IfMissing::Create
    }

    /// Whether a missing directory may hold the partition's only log.
    pub(super) fn may_be_only_copy(&self) -> bool {
        self.if_missing == IfMissing::FailWhileSole
    }

    /// Whether the controller has yet to take the replica back after damage. Until then, it does not lead while another
    /// replica can.
    pub(crate) fn is_damaged(&self) -> bool {
        self.damage != Damage::None
    }

    /// Whether the controller still takes a damaged replica for complete.
    pub(crate) fn is_damage_unreported(&self) -> bool {
        self.damage == Damage::Unreported
    }

    /// Whether the controller should consider the replica lost because of its damage.
    pub(super) fn counts_as_lost(&self) -> bool {
        self.is_damage_unreported() || self.is_recopying()
    }

    pub(super) fn is_recopying(&self) -> bool {
        matches!(self.damage, Damage::Leaving(_) | Damage::Emptied)
    }

    /// The leader from which the log will be copied again, until the log is emptied for that.
    pub(super) fn recopy_leader(&self) -> Option<NodeId> {
        match self.damage {
            Damage::Leaving(leader) => Some(leader),
            Damage::None | Damage::Unreported | Damage::Reported(_) | Damage::Emptied => None,
        }
    }

    pub(super) fn is_emptied(&self) -> bool {
        self.damage == Damage::Emptied
    }

    /// A replica with a loss serves no clients.
    pub(super) fn loss(&self) -> Option<Loss> {
        self.loss
    }

    pub(super) fn is_outdated(&self) -> bool {
        matches!(self.loss, Some(Loss::Outdated { .. }))
    }

    /// Whether it has crashed, and has neither led nor caught up since.
    pub(super) fn is_unverified(&self) -> bool {
        self.completeness != Completeness::Known
    }

    pub(super) fn may_have_lost_tail(&self) -> bool {
        self.may_have_lost_tail
    }

    /// What the log lacked when it was opened.
    pub(super) fn findings(&self) -> Option<Findings> {
        self.findings.map(|(_, findings)| findings)
    }

    /// The offsets that storage cannot read, ascending.
    pub(crate) fn damaged_ranges(&self) -> &[DamagedRange] {
        &self.damaged_ranges
    }
}

/// The transitions that storage causes.
impl Integrity {
    /// Comes before [`Integrity::opened`].
    pub(super) fn inspected(&mut self, generation: u32, findings: Findings) {
        self.findings = Some((generation, findings));
    }

    /// Returns what the log lacks.
    pub(super) fn opened(&mut self, generation: u32, opened: &Opened, durability: Durability) -> Findings {
        if has_lost_flushed_records(opened, durability) {
            self.damage_found();
        } else if has_lost_flushed_records(opened, Durability::Disk) {
            self.may_have_lost_tail = true;
        }
        if opened.unclean {
            self.crashed();
        }
        self.findings.take_if(|(found_in, _)| *found_in != generation);
        self.findings().unwrap_or_default()
    }

    pub(super) fn crashed(&mut self) {
        self.completeness = Completeness::Unknown;
    }

    pub(super) fn damage_found(&mut self) {
        self.damage = Damage::Unreported;
    }

    /// Returns whether that is news. An outdated log stays so, because all of it is copied again.
    pub(super) fn loss_found(&mut self, loss: Loss) -> bool {
        if self.loss == Some(loss) || self.is_outdated() {
            return false;
        }
        self.loss = Some(loss);
        self.damage_found();
        true
    }

    pub(super) fn damaged_ranges_changed(&mut self, ranges: Vec<DamagedRange>) {
        self.damaged_ranges = ranges;
    }
}

/// The transitions that the metadata and the controller cause.
impl Integrity {
    /// Returns whether the decision about a missing log has changed, or has become final.
    pub(super) fn metadata_is_current(&mut self, is_sole: bool, is_dir_gone: bool) -> bool {
        let was_provisional = std::mem::take(&mut self.is_provisional);
        let former = self.if_missing;
        self.if_missing = match former {
            IfMissing::Fail => IfMissing::Fail,
            _ if !is_sole => IfMissing::Create,
            _ if !was_provisional => former,
            _ if self.is_suspect || is_dir_gone => IfMissing::FailWhileSole,
            _ => IfMissing::Create,
        };
        was_provisional || self.if_missing != former
    }

    pub(super) fn standing_changed(&mut self, standing: Standing) {
        self.completeness = match (self.completeness, standing) {
            (Completeness::Known, _) | (_, Standing::Leader) => Completeness::Known,
            (_, Standing::OutOfSync) => Completeness::KnownOnReturn,
            (Completeness::Unknown, Standing::InSync) => Completeness::Unknown,
            (Completeness::KnownOnReturn, Standing::InSync) => Completeness::Known,
        };
    }

    /// The metadata counts the replica as lost.
    pub(super) fn marked_lost(&mut self) {
        if matches!(self.damage, Damage::Unreported | Damage::Leaving(_)) {
            self.damage = Damage::Reported(0);
        }
    }

    /// The metadata does not count the replica as lost. After a report, the controller has taken it back as a new replica.
    pub(super) fn not_marked_lost(&mut self) {
        if matches!(self.damage, Damage::Reported(_)) {
            self.damage = Damage::None;
        }
    }

    /// The controller has refused to take the replica back. Returns how often it has, if the replica waits for that.
    pub(super) fn return_refused(&mut self) -> Option<u32> {
        let Damage::Reported(refusals) = &mut self.damage else { return None };
        *refusals = refusals.saturating_add(1);
        Some(*refusals)
    }

    /// The replica leads, so no other one can make up for its damage. Returns whether it had any.
    pub(super) fn elected(&mut self) -> bool {
        std::mem::take(&mut self.damage) != Damage::None
    }
}

/// The transitions of a replica that copies its log again.
impl Integrity {
    /// Returns whether the copy begins. A damaged replica is already on its way to one.
    pub(super) fn recopy_chosen(&mut self, leader: NodeId) -> bool {
        let begins = !self.is_damaged();
        if begins {
            self.damage = Damage::Leaving(leader);
        }
        begins
    }

    pub(super) fn emptied(&mut self) {
        self.damage = Damage::Emptied;
    }

    /// The leader has answered a fetch at the end of the emptied log, so it counts on the old one no more.
    pub(super) fn emptied_log_seen_by_leader(&mut self) {
        self.damage = Damage::Reported(0);
    }

    /// The missing records can be copied, or the operator has given them up. Returns the loss.
    pub(super) fn loss_ended(&mut self) -> Option<Loss> {
        self.loss.take()
    }
}

fn has_lost_flushed_records(opened: &Opened, durability: Durability) -> bool {
    // With disk durability, every committed record had been flushed here.
    let lacks_committed = opened.unclean && durability == Durability::Disk && opened.high_watermark > opened.end;
    (opened.damaged || lacks_committed) && !Flaw::DamageUnreported.is_planted()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_ends_only_after_the_controller_has_marked_the_replica() {
        let mut integrity = Integrity::default();
        integrity.damage_found();
        integrity.not_marked_lost();
        assert!(integrity.counts_as_lost());
        assert!(!integrity.recopy_chosen(1));

        integrity.marked_lost();
        assert_eq!(integrity.return_refused(), Some(1));
        integrity.not_marked_lost();
        assert!(!integrity.is_damaged());
    }

    #[test]
    fn an_outdated_log_does_not_become_a_short_one() {
        let mut integrity = Integrity::default();
        assert!(integrity.loss_found(Loss::Short));
        assert!(integrity.loss_found(Loss::Outdated { dir: 1 }));
        assert!(!integrity.loss_found(Loss::Short));
        assert_eq!(integrity.loss_ended(), Some(Loss::Outdated { dir: 1 }));
    }

    #[test]
    fn a_crashed_replica_is_verified_by_catching_up_and_not_by_staying_in_the_isr() {
        let mut integrity = Integrity::default();
        integrity.crashed();
        for (standing, is_unverified) in
            [(Standing::InSync, true), (Standing::OutOfSync, true), (Standing::InSync, false)]
        {
            integrity.standing_changed(standing);
            assert_eq!(integrity.is_unverified(), is_unverified, "{standing:?}");
        }
    }

    #[test]
    fn another_replica_does_not_excuse_a_log_that_may_have_moved() {
        for (if_missing, must_exist) in [(IfMissing::FailWhileSole, false), (IfMissing::Fail, true)] {
            let mut integrity = Integrity::new(if_missing);
            integrity.metadata_is_current(false, true);
            assert_eq!(integrity.must_exist(), must_exist, "{if_missing:?}");
        }
    }

    #[test]
    fn current_metadata_replaces_a_provisional_decision_in_both_directions() {
        for (provisional, is_sole) in [(IfMissing::Create, true), (IfMissing::FailWhileSole, false)] {
            let mut integrity = Integrity::provisional(provisional, false);
            assert!(integrity.must_exist());
            assert!(integrity.metadata_is_current(is_sole, true));
            assert_eq!(integrity.must_exist(), is_sole, "{provisional:?}");
        }
    }
}
