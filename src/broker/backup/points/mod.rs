//! Restore points: group offsets and partition ends that belong together.
//!
//! Brokers report to the controller, whose response names the current [`Phase`]. It begins the next one when all have
//! completed it. No transaction commits between `Hold` and `Upload`, so each has all its markers or none. Offsets are
//! read before the ends, so whatever a consumer wrote before it committed an offset is in the point too.

pub(super) mod controller;
pub(super) mod history;
pub(super) mod participant;
pub(super) mod stored;

use kq_base::simulation::splitmix;
use kq_base::types::{Epoch, Millis, NodeId, Partition, TopicId};
use kq_meta::Overrides;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    #[default]
    Idle,
    /// Report often, so that the hold is short.
    Prepare,
    /// Delay new commits, and wait for the markers of earlier ones.
    Hold,
    Offsets,
    Ends,
    /// Resume commits, and upload the records and this broker's part.
    Upload,
    Uploaded,
}

/// What a broker sends to the controller.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    pub broker: NodeId,
    pub point: i64,
    pub completed: Phase,
    /// The sum of [`term_hash`] over the partitions that it leads.
    pub leaders: i64,
    pub has_failed: bool,
    /// Why it has failed, or what it waits for.
    pub problem: Option<String>,
    /// Its retention defaults.
    pub defaults: Overrides,
}

/// The controller's response.
#[derive(Clone, Debug, Default)]
pub(crate) struct Order {
    pub point: i64,
    pub phase: Phase,
    /// The last complete point, or 0.
    pub last_point: i64,
    /// The time since that point, or else since the controller took over.
    pub age_ms: Millis,
    /// Why the next point is not complete.
    pub problem: Option<String>,
}

impl Phase {
    pub(crate) fn from_code(code: i8) -> Phase {
        let all = [Phase::Prepare, Phase::Hold, Phase::Offsets, Phase::Ends, Phase::Upload, Phase::Uploaded];
        all.into_iter().find(|phase| *phase as i8 == code).unwrap_or_default()
    }

    fn next(self) -> Phase {
        Phase::from_code(self as i8 + 1)
    }
}

/// The brokers' sums add up to the controller's only if each partition has taken part once, with its current leader.
fn term_hash(topic: TopicId, partition: Partition, epoch: Epoch) -> i64 {
    let mut state = u128::from_be_bytes(topic.0) as u64 ^ ((partition as u64) << 32 | u64::from(epoch as u32));
    splitmix(&mut state) as i64
}
