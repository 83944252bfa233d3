//! Steps that copy replicas onto new brokers or off leaving ones.

use crate::agent::AgentRequest;
use crate::agent::rebalance::{Moved, RaiseInternalTopics, Rebalance, call_with_progress};
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;
use kq_cli_base::units::format_size;
use kq_client::procedures::rebalance::Goal;
use std::time::{Duration, Instant};

/// Interval between progress lines.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Rebalances the cluster. Runs on any host that stays in it.
pub(crate) struct MoveReplicas {
    pub goal: Goal,
    pub within: Duration,
}

impl MoveReplicas {
    fn call(&self, host: &mut HostContext<'_>, dry_run: bool) -> Result<Moved, Failure> {
        let access = host.cluster.access(host.node);
        follow(host, &Rebalance { access, goal: self.goal.clone(), dry_run, within: self.within })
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

/// Raises the replication factor of the internal topics that were created in a smaller cluster. Runs on any host.
pub(crate) struct ReplicateInternalTopics {
    /// Replication limit in bytes per second for each broker.
    pub throttle: Option<u64>,
    pub within: Duration,
}

impl Step for ReplicateInternalTopics {
    fn title(&self) -> String {
        "Replicate the internal topics".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn dry_run(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok("if they have too few replicas".to_owned())
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let access = host.cluster.access(host.node);
        let request =
            RaiseInternalTopics { access, throttle: self.throttle, resumed: host.resumed, within: self.within };
        let details = follow(host, &request)?;
        Ok(if details.is_empty() { "unchanged".to_owned() } else { details.join("; ") })
    }
}

/// Sends a request that moves replicas, and reports its progress.
fn follow<R: AgentRequest>(host: &mut HostContext<'_>, request: &R) -> Result<R::Response, Failure> {
    let (agent, observer) = host.agent_and_observer();
    let mut reported = Instant::now();
    call_with_progress(agent, request, |progress| {
        if reported.elapsed() >= REPORT_INTERVAL {
            reported = Instant::now();
            let partitions = format!("{} of {} partitions", progress.partitions_done, progress.partitions);
            let bytes = format!("{} of {}", format_size(progress.bytes_done), format_size(progress.bytes));
            observer.report(&format!("moved {partitions}, {bytes}"));
        }
        !observer.is_interrupted()
    })
}

fn describe(moved: Moved) -> String {
    let size = format!("{} replicas, {}", moved.replicas, format_size(moved.bytes));
    [vec![size], moved.warnings].concat().join("; warning: ")
}
