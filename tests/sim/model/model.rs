//! The size of a model, the rule that it leaves out, and the steps that it can take.

use crate::log::{EPOCHS_MAX, RECORDS_MAX};
use crate::replicas::{Id, Replicas};
use crate::state::{Members, Metadata, State};
use crate::{controller, leader, replica};

/// Crashes, fencing, elections and changes of the ISR are unlimited in every model.
#[derive(Clone, Copy, Debug)]
pub struct Model {
    pub replicas: usize,
    /// The longest log.
    pub records: u8,
    /// The number of leaders that append.
    pub epochs: u8,
    /// The number of disks that may be replaced with empty ones.
    pub lost_disks: u8,
    /// Another controller may take over, which has no reports yet.
    pub changes_controller: bool,
    /// A reassignment is adding one more replica, and may remove any one.
    pub reassigns: bool,
    /// The values among which an operator changes `min.insync.replicas`. The first applies at the start.
    pub min_isr: &'static [u8],
    /// One broker has `min.insync.replicas=1` in its own file.
    pub has_own_min_isr: bool,
    pub flaw: Option<Flaw>,
    /// The longest schedule. `None` visits every state.
    pub steps_max: Option<u32>,
}

/// A simpler version of one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A comparison counts only the members of the commit set that are still in the ISR or the ELR.
    ComparesOnlyEligible,
    /// A comparison counts any replica.
    ComparesAnyReplica,
    /// A former member whose log is the longest is elected before it has synced that.
    ElectsUnsyncedFormerMember,
    /// A new controller takes a replica that has not reported for one that has not crashed.
    ElectsBeforeReport,
    /// Joining the ISR and changing the commit set need only the high watermark to be synced, not the epoch's start.
    IgnoresEpochStart,
    /// The commit set ends as soon as the settings of the leader do not allow one.
    SettingsEndCommitSet,
    /// The high watermark does not wait for a member of the commit set that has left the ISR.
    IgnoresFormerMember,
    /// The commit set may be cleared while the ISR is below the minimum.
    ClearsBelowMinIsr,
    /// One member may stay unsynced while a change of the commit set is in flight.
    ExemptsDuringChange,
    /// A follower fetches before its truncation is on disk.
    TruncatesWithoutSync,
    /// A replica no longer counts as crashed once it has the high watermark, even if it lacks the epoch's start.
    CatchesUpToHighWatermark,
    /// A replica stays in the commit set when it returns with an empty disk.
    KeepsLostDisk,
    /// A reassignment takes the removed replica out of the commit set, instead of waiting for the leader to do that.
    RemovesMember,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    // A replica.
    Sync(Id),
    Truncate(Id),
    /// The first fetch after a crash. Every other position reaches the leader at once.
    Fetch(Id),
    Copy(Id),
    Crash(Id),
    LoseDisk(Id),
    // The leader.
    StartLeading(Id),
    Append,
    Commit,
    Propose(Members),
    ReadMetadata,
    // The controller.
    AcceptProposal,
    Fence(Id),
    Depose,
    Elect(Id),
    ElectByComparison {
        winner: Id,
        live: Replicas,
    },
    ChangeController,
    Heartbeat(Id),
    RemoveReplica(Id),
    SetMinIsr(u8),
}

/// Receives each possible step, and the state after it.
pub type Next<'a> = dyn FnMut(Step, State) + 'a;

impl Model {
    pub fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    /// An empty partition with a commit set. The leader may clear the set at once.
    pub fn start(&self) -> State {
        assert!(usize::from(self.records) <= RECORDS_MAX && self.epochs <= EPOCHS_MAX);
        let isr = Replicas::first(self.replicas);
        let metadata = Metadata {
            replicas: Replicas::first(self.replicas + usize::from(self.reassigns)),
            leader: Some(0),
            members: Members { isr, commit_set: isr },
            elr: Replicas::NONE,
            min_isr: self.min_isr[0],
        };
        let own_min_isr = if self.has_own_min_isr { Replicas::only(1) } else { Replicas::NONE };
        leader::start_leading(State { metadata, own_min_isr, ..State::default() }, 0)
    }

    pub fn steps(&self, state: &State, next: &mut Next<'_>) {
        let next = &mut |step, mut after: State| {
            replica::report_positions(self, &mut after);
            next(step, after);
        };
        replica::steps(self, state, next);
        leader::steps(self, state, next);
        controller::steps(self, state, next);
    }
}
