//! States that only a bug can cause.
//!
//! A state that the same call has just established is asserted. One that depends on the order of jobs and effects is
//! reported instead, if dropping one operation costs users less than stopping the broker.

use super::StorageOutput;
use kq_base::event::Level;
use kq_base::types::LogId;
use kq_log::Disk;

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
