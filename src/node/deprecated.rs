//! Released names of the node's methods that have been renamed.

use super::Node;
use crate::group::CoordinatorStats;

impl Node {
    #[deprecated(note = "renamed to `mark_log_dirs_incomplete`")]
    pub fn lacks_log_dirs(&mut self) {
        self.mark_log_dirs_incomplete()
    }

    #[deprecated(note = "renamed to `logs_loaded`")]
    pub fn is_whole(&self) -> bool {
        self.logs_loaded()
    }

    #[deprecated(note = "renamed to `deferred_request_bytes`")]
    pub fn kept_bytes(&self) -> usize {
        self.deferred_request_bytes()
    }

    #[deprecated(note = "renamed to `coordinator_stats`")]
    pub fn groups_kept(&self) -> CoordinatorStats {
        self.coordinator_stats()
    }
}
