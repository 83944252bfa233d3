//! Ends a shutdown that waits for a hung log directory. The next start recovers the logs, as after a crash.

use super::{EffectExecutor, EventLoop};
use crate::{disk, logging};
use std::sync::mpsc::Sender;
use std::time::Duration;

const ADVICE: &str = "the next start will check the logs (hint: check the disk and the kernel log)";
/// Closing syncs whole segments, so one call may take this many stall timeouts.
const CLOSE_TIMEOUTS: u32 = 2;

impl EventLoop {
    /// Fails if the node is stopping and a directory is stalled. A cluster's node first gets time to move its leaders.
    pub(super) fn check_stalled_stop(&self) -> Result<(), String> {
        let executor = &self.executor;
        let Some(signalled) = self.signalled else { return Ok(()) };
        let Some(dir) = executor.storage.stalled_dir() else { return Ok(()) };
        let is_moving_leaders = executor.settings.cluster.is_cluster() && executor.ready && !executor.stopped;
        if is_moving_leaders && signalled.elapsed() < executor.stall_timeout() {
            return Ok(());
        }
        Err(format!("cannot stop cleanly: log directory {} is stalled; {ADVICE}", dir.display()))
    }
}

impl EffectExecutor {
    /// Exits the process if closing the logs makes no progress, until the result is dropped.
    pub(super) fn watch_closing(&self) -> Sender<()> {
        let paths: Vec<String> = self.storage.dir_states().map(|(path, _)| path.display().to_string()).collect();
        let dirs = paths.join(" or ");
        disk::start_watchdog(self.storage.disks(), self.stall_timeout() * CLOSE_TIMEOUTS, move || {
            let why = format!("cannot stop cleanly: log directory {dirs} is stalled; {ADVICE}");
            tracing::error!("{why}");
            logging::flush();
            logging::print_failure(&why);
            std::process::exit(1);
        })
    }

    fn stall_timeout(&self) -> Duration {
        Duration::from_millis(self.storage.stall_timeout_ms().unsigned_abs())
    }
}
