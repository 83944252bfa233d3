//! States that only a bug can cause.
//!
//! A state that the same call has just established is asserted. One that depends on the order of jobs and effects is
//! reported instead, if dropping one operation costs users less than stopping the broker.

use super::{StorageManager, StorageOutput};
use crate::event::Level;
use crate::log::{Disk, Log};
use crate::types::LogId;

impl<D: Disk> StorageManager<D> {
    /// A log and its directory, after [`StorageManager::open_log`] has found it in the same call.
    #[track_caller]
    pub(super) fn expect_open(&mut self, log: LogId, generation: u32) -> (usize, &mut Log<D>) {
        self.open_log(log, generation).expect("the log was just found open")
    }
}

impl<D: Disk> StorageOutput<D> {
    /// Logs an error, after which the caller goes on. In unit tests and in the simulator, which needs the feature
    /// `flaws`, it panics.
    #[cold]
    #[track_caller]
    pub(super) fn report_bug(&mut self, log: LogId, state: &str) {
        let message = format!("internal error in the storage of log {}: {state} (hint: report this as a bug)", log.0);
        if cfg!(any(test, feature = "flaws")) {
            panic!("{message}");
        }
        self.log_events.push((Level::Error, message));
    }
}
