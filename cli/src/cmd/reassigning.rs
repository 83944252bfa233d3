//! Shows the progress of a plan of reassignments, and stops it on Ctrl-C or `--timeout`.

use crate::output::Ui;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::signal::stop_flag;
use kq_client::procedures::rebalance::{Progress, RebalancePlan};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Calls `execute` with the callback for its progress. `what` names the plan, and `hint` says how to finish it later.
pub(crate) fn follow<T>(
    ui: &Ui,
    plan: &RebalancePlan,
    timeout: Option<Duration>,
    what: &str,
    hint: &str,
    execute: impl FnOnce(&mut dyn FnMut(&Progress) -> bool) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let stop = stop_flag()?;
    let started = Instant::now();
    let is_late = || timeout.is_some_and(|timeout| started.elapsed() >= timeout);
    let by_bytes = plan.bytes() > 0;
    let bar = if by_bytes {
        ui.transfer("moving replicas", plan.bytes())
    } else {
        ui.progress("reassigning partitions", plan.partitions.len() as u64)
    };
    let mut report = |progress: &Progress| {
        bar.at(if by_bytes { progress.bytes_done } else { progress.partitions_done as u64 });
        !stop.load(Ordering::Relaxed) && !is_late()
    };

    execute(&mut report).map_err(|failure| match failure.kind {
        Kind::Interrupted if stop.load(Ordering::Relaxed) => failure.and_hint(hint),
        Kind::Interrupted => {
            let timeout = Failure::timed_out(format!("{what} did not finish within --timeout"));
            // The hint of the interruption says whether the copy is making progress.
            Failure { hint: failure.hint, ..timeout }.and_hint(hint)
        }
        _ => failure,
    })
}
