//! Decides whether a producer's request may be appended now. It waits during a [handover](super::handover), and if it
//! would exceed a window or a pace of the [flow control](crate::flow).

use super::ReplicaManager;
use super::flow::Gate;
use super::space::is_internal;
use crate::broker::context::{Cx, NodeState};
use crate::broker::purgatory::{Callback, PartitionStatus, Waiting};
use crate::collections::SmallMap;
use crate::types::{ConnId, LogId, Millis};

/// What a request waits for before it is appended.
#[derive(Debug)]
pub(crate) enum AppendWait {
    Handover(LogId),
    Turn { gate: Gate, bytes: u64, logs: Vec<LogId> },
}

/// The gates that a request has passed or waited at. It waits at none of them again.
#[derive(Debug, Default)]
pub(crate) struct PassedGates(Vec<Gate>);

impl ReplicaManager {
    /// Whether any request may have to wait.
    #[inline]
    pub(crate) fn may_delay_appends(&self) -> bool {
        self.flow.is_congested() || self.handovers.is_active()
    }

    /// `batches` has the log and the size of each batch of the request.
    pub(crate) fn wait_for_handover(&self, state: &NodeState, batches: &[(LogId, u64)]) -> Option<AppendWait> {
        batches.iter().map(|(log, _)| *log).find(|log| self.is_paused(state, *log)).map(AppendWait::Handover)
    }

    pub(crate) fn wait_for_turn(
        &mut self,
        state: &NodeState,
        conn: ConnId,
        batches: &[(LogId, u64)],
        passed: &mut PassedGates,
    ) -> Option<AppendWait> {
        let mut by_gate: SmallMap<Gate, u64> = SmallMap::new();
        for &(log, bytes) in batches {
            if let Some(hosted) =
                self.replicas.hosted(log).filter(|hosted| hosted.leader().is_ok() && !hosted.is_suspended())
                && !is_internal(state, hosted)
            {
                hosted.gates().for_each(|gate| *by_gate.get_or_insert_default(gate) += bytes);
            }
        }
        for (gate, bytes) in by_gate {
            if passed.0.contains(&gate) {
                continue;
            }
            passed.0.push(gate);
            if self.flow.must_wait(state, gate, conn, bytes) {
                return Some(AppendWait::Turn { gate, bytes, logs: batches.iter().map(|(log, _)| *log).collect() });
            }
        }
        None
    }

    pub(crate) fn delay_append(
        &mut self,
        cx: &mut Cx<'_, '_>,
        wait: AppendWait,
        deadline: Millis,
        operation: Callback<Vec<PartitionStatus>>,
    ) {
        let parts = cx.purgatory.open_parts(1);
        let token = cx.purgatory.put(Waiting::Partitions { parts, open: 1, operation }, Some(deadline));
        match wait {
            AppendWait::Handover(log) => self.handovers.enqueue(log, token),
            AppendWait::Turn { gate, bytes, logs } => self.flow.enqueue(gate, token, bytes, logs),
        }
    }
}
