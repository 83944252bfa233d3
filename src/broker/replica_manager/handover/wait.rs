//! [`Wait`]: how long a leader that has to go waits for its successors.

use super::Timing;
use crate::broker::context::NodeState;
use crate::types::{Millis, Offset};

/// A wait lasts for at most this many deadlines, which is a minute by default. In a stop, that leaves half of the time that
/// `kq cluster stop` and the Helm chart allow for closing the logs.
const DEADLINES_MAX: Millis = 20;

/// A deadline that moves whenever the successors gain.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    pub deadline: Millis,
    limit: Millis,
    /// The acknowledged records that they lacked at the last look, in the partitions that are paused.
    pub lag: Offset,
}

impl Wait {
    pub fn begin(state: &NodeState) -> Wait {
        let deadline_ms = Timing::of(state).deadline_ms;
        Wait { deadline: state.now + deadline_ms, limit: state.now + DEADLINES_MAX * deadline_ms, lag: 0 }
    }

    pub fn note_lag(&mut self, state: &NodeState, lag: Offset) {
        if lag < self.lag {
            self.deadline = (state.now + Timing::of(state).deadline_ms).min(self.limit);
        }
        self.lag = lag;
    }
}
