//! Step: move replicas onto new brokers or off leaving ones.

use crate::client::rebalance::Goal;
use crate::failure::Failure;
use crate::fleet::agent::rebalance::{Moved, Rebalance};
use crate::fleet::plan::{HostContext, Step};
use crate::units::format_size;
use std::time::{Duration, Instant};

/// Interval between progress lines.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Rebalances the cluster. Runs on any host that stays in it.
pub struct MoveReplicas {
    pub goal: Goal,
    pub within: Duration,
}

impl MoveReplicas {
    fn call(&self, host: &mut HostContext<'_>, dry_run: bool) -> Result<Moved, Failure> {
        let (access, goal) = (host.cluster.access(host.node), self.goal.clone());
        let (agent, observer) = host.agent_and_observer();
        let mut reported = Instant::now();
        Rebalance { access, goal, dry_run, within: self.within }.call(agent, |progress| {
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                let (done, all) = (format_size(progress.bytes_done), format_size(progress.bytes));
                let partitions = format!("{} of {} partitions", progress.partitions_done, progress.partitions);
                observer.report(&format!("moved {partitions}, {done} of {all}"));
            }
            !observer.is_interrupted()
        })
    }
}

impl Step for MoveReplicas {
    fn title(&self) -> String {
        let ids: Vec<String> = self.goal.drain.iter().map(i32::to_string).collect();
        match ids.as_slice() {
            [] => "Rebalance replicas and leaders".to_owned(),
            [id] => format!("Move all replicas off broker {id}"),
            ids => format!("Move all replicas off brokers {}", ids.join(", ")),
        }
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn dry_run(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        // New brokers do not run yet, so their share cannot be planned.
        if self.goal.drain.is_empty() { Ok(String::new()) } else { self.call(host, true).map(describe) }
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let mut moved = self.call(host, false)?;
        // Topics that were created during the drain may have replicas on the leaving brokers.
        if !self.goal.drain.is_empty() {
            let late = self.call(host, false)?;
            moved = Moved { replicas: moved.replicas + late.replicas, bytes: moved.bytes + late.bytes, ..moved };
        }
        Ok(describe(moved))
    }
}

fn describe(moved: Moved) -> String {
    let size = format!("{} replicas, {}", moved.replicas, format_size(moved.bytes));
    [vec![size], moved.warnings].concat().join("; warning: ")
}
