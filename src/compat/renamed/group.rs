//! Released names of group coordinator items that have been renamed.

use crate::group::classic::ClassicGroup;
use crate::group::command::Committed;
use crate::group::offsets::Stored;
use crate::group::{CoordinatorStats, Cx, GroupOverrides, NO_OVERRIDES, Outcome, Shard};
use crate::types::Millis;

#[deprecated(note = "renamed to `GroupOverrides`")]
pub type OwnSettings = GroupOverrides;
#[deprecated(note = "renamed to `NO_OVERRIDES`")]
pub const NO_OWN: &GroupOverrides = NO_OVERRIDES;
#[deprecated(note = "renamed to `CoordinatorStats`")]
pub type Kept = CoordinatorStats;
#[deprecated(note = "renamed to `tombstone`")]
pub use crate::group::offsets::tombstone as gone;

impl ClassicGroup {
    #[deprecated(note = "renamed to `with_state_timestamp`")]
    pub fn began(self, now: Millis) -> ClassicGroup {
        self.with_state_timestamp(now)
    }

    #[deprecated(note = "renamed to `extend_sessions`")]
    pub fn give_time(&mut self, cx: &Cx<'_>, out: &mut Outcome) {
        self.extend_sessions(cx, out)
    }

    #[deprecated(note = "renamed to `ensure_leader`")]
    pub fn lead(&mut self) {
        self.ensure_leader()
    }
}

impl Stored {
    #[deprecated(note = "renamed to `to_committed`")]
    pub fn told(&self) -> Committed {
        self.to_committed()
    }
}

impl Shard {
    #[deprecated(note = "renamed to `extend_sessions_after_pause`")]
    pub fn slept(&mut self, cx: &Cx<'_>) -> Outcome {
        self.extend_sessions_after_pause(cx)
    }

    #[deprecated(note = "renamed to `stats`")]
    pub fn kept(&self) -> CoordinatorStats {
        self.stats()
    }
}
