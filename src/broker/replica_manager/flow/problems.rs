//! Health problems for stalled commits, and for a log directory that is behind with its syncs.

use super::Flow;
use crate::broker::context::NodeState;
use crate::broker::replica_manager::{HostedReplica, Replicas};
use kq_base::monitoring::health::Problem;

impl Flow {
    /// Names the first partition whose commits have stalled, or else the first that waits for several disks.
    pub(crate) fn waiting_writes_problem(&self, state: &NodeState, replicas: &Replicas) -> Option<Problem> {
        let watched = || self.watch.logs.iter().filter_map(|log| replicas.hosted(*log));
        let stalled = watched().find_map(|hosted| stalled_writes(state, hosted));
        stalled.or_else(|| watched().find_map(|hosted| delayed_writes(state, hosted)))
    }

    /// The early warning of a backlog that approaches a limit.
    pub(crate) fn backlog_warning(&self, state: &NodeState, dir: usize, path: &str) -> Option<Problem> {
        let backlog = self.backlog(dir)?;
        let tuning = &state.tuning;
        let node = state.node;
        if backlog.age_ms(state.now) < tuning.lasting_ms && backlog.bytes() < tuning.backlog_bytes_max / 2 {
            return None;
        }
        let cause = format!("log directory {path} is behind with its syncs");
        let mut hint = "see what else uses the disk".to_owned();
        if !state.image.is_slow_broker(node) {
            hint += &format!("; meanwhile, run `kq broker demote {node} --leave-isrs`");
        }
        Some(Problem { node, kind: "disk_lagging", is_warning: true, cause, hint })
    }
}

fn stalled_writes(state: &NodeState, hosted: &HostedReplica) -> Option<Problem> {
    let watched = hosted.flow.watched.as_ref()?;
    let (_, since) = watched.timed_commit?;
    if state.now - since < state.tuning.wait_span_ms() {
        return None;
    }
    let (cause, hint) = match delayed_writes(state, hosted) {
        Some(delayed) => (delayed.cause, delayed.hint),
        None => {
            let slowest = watched.slowest_member(state.node, hosted.leader().ok()?)?;
            (
                format!("writes to {} keep waiting for broker {slowest}", hosted.name.dir_name()),
                format!(
                    "check that broker's disk and network; meanwhile, run `kq broker demote {slowest} --leave-isrs`"
                ),
            )
        }
    };
    Some(Problem { node: state.node, kind: "writes_stalled", is_warning: false, cause, hint })
}

/// The warning that several ISR members have received overdue records, but have not synced them.
fn delayed_writes(state: &NodeState, hosted: &HostedReplica) -> Option<Problem> {
    let (offset, _) = hosted.flow.watched.as_ref()?.timed_commit?;
    let leader = hosted.leader().ok()?;
    if !hosted.has_overdue_commits() {
        return None;
    }
    let members = leader.positions(state.node).filter(|it| it.is_awaited);
    let mut syncing: Vec<_> =
        members.filter(|it| it.synced < offset && offset <= it.appended).map(|it| it.node).collect();
    syncing.sort_unstable();
    let [others @ .., last] = syncing.as_slice() else { return None };
    if others.is_empty() {
        return None;
    }

    let others: Vec<String> = others.iter().map(ToString::to_string).collect();
    let name = hosted.name.dir_name();
    let cause = format!("writes to {name} wait for the disks of brokers {} and {last}", others.join(", "));
    let hint = "commits go on without one disk at most; see what else uses these disks".to_owned();
    Some(Problem { node: state.node, kind: "disk_lagging", is_warning: true, cause, hint })
}
