//! Chooses a leader among replicas that may lack acknowledged records (rules 12, 14 and 15).
//!
//! The others truncate their logs to match it, so the choice waits until it is known which replica has the most data.
//! Brokers report their log ends in a heartbeat as soon as a partition has no leader. Members of the ISR and ELR do so
//! only after a crash.

use super::Elections;
use crate::commit_set::{FinalEnd, FinalEnds};
use crate::controller::ControllerContext;
use crate::controller::command::LogEnds;
use crate::directory::is_online;
use kq_base::collections::SmallMap;
use kq_base::types::{Epoch, Millis, NodeId, Offset, Partition, TopicId, Uuid};
use std::sync::Arc;

/// What the controller knows about the logs of the brokers.
#[derive(Clone, Debug)]
pub(in crate::controller) struct BrokerLogs {
    /// The log ends from each broker's last heartbeat.
    ends: Arc<SmallMap<NodeId, LogEnds>>,
    final_ends: Arc<SmallMap<NodeId, FinalEnds>>,
    inactive: Vec<InactiveBroker>,
    /// For how long each broker has been unfenced under this controller.
    serving_ms: Vec<(NodeId, Millis)>,
    session_timeout_ms: Millis,
}

/// A registered broker that cannot lead now.
#[derive(Clone, Debug)]
struct InactiveBroker {
    id: NodeId,
    log_dirs: Vec<Uuid>,
    is_starting: bool,
}

/// The state of a replica whose broker cannot lead now, and whose log directory is not known to be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::controller) enum Absence {
    /// The broker runs and is about to be unfenced.
    Starting,
    Down,
}

impl BrokerLogs {
    pub(crate) fn absence(&self, id: NodeId, directory: Uuid) -> Option<Absence> {
        let broker = self.inactive.iter().find(|broker| broker.id == id && is_online(directory, &broker.log_dirs))?;
        Some(if broker.is_starting { Absence::Starting } else { Absence::Down })
    }

    pub(crate) fn end(&self, id: NodeId, partition: (TopicId, Partition)) -> Option<(Epoch, Offset)> {
        self.ends.get(&id)?.get(&partition).copied()
    }

    /// The end that a replica has reported while there was no leader in this epoch.
    pub(crate) fn final_end(&self, id: NodeId, partition: (TopicId, Partition), epoch: Epoch) -> Option<FinalEnd> {
        let reported = self.final_ends.get(&id)?.get(&partition)?;
        if reported.leader_epoch == epoch { Some(*reported) } else { None }
    }

    /// Whether this controller has had a heartbeat from the broker.
    pub(crate) fn has_reported(&self, id: NodeId) -> bool {
        self.ends.contains_key(&id)
    }

    /// Whether a broker that is back from a crash has waited long enough for another replica. One that is starting may
    /// be recovering large logs, and gets more time.
    pub(crate) fn has_waited(&self, id: NodeId, other: Option<Absence>) -> bool {
        let wait_ms = match other {
            Some(Absence::Starting) => self.session_timeout_ms.saturating_mul(3),
            Some(Absence::Down) | None => self.session_timeout_ms / 2,
        };
        self.serving_ms.iter().any(|(serving, ms)| *serving == id && *ms >= wait_ms)
    }

    /// The first of `candidates` with the highest leader epoch and then the longest log. Returns `None` if there is no
    /// candidate or the choice must wait: a log end is unknown, or all are empty and `awaits_data` is set because another
    /// replica may have records.
    pub(crate) fn most_complete(
        &self,
        partition: (TopicId, Partition),
        candidates: &[NodeId],
        awaits_data: bool,
    ) -> Option<NodeId> {
        if let ([only], false) = (candidates, awaits_data) {
            return Some(*only);
        }
        let end = |id: &NodeId| Some((*id, self.end(*id, partition)?));
        let ends: Vec<(NodeId, (Epoch, Offset))> = candidates.iter().map(end).collect::<Option<_>>()?;
        // A replica may know a late leader epoch without having any record.
        let (id, (_, end)) = ends.into_iter().rev().max_by_key(|(_, (epoch, end))| (*end > 0, *epoch, *end))?;
        (end > 0 || !awaits_data).then_some(id)
    }
}

impl Elections {
    pub(crate) fn logs(&self, cx: &ControllerContext) -> BrokerLogs {
        let inactive = cx.image().brokers().filter(|broker| !broker.is_active()).map(|broker| InactiveBroker {
            id: broker.id,
            log_dirs: broker.log_dirs.clone(),
            is_starting: !broker.shutting_down && cx.sessions().has_recent_heartbeat(cx, broker.id),
        });
        let serving_ms = cx.sessions().serving_ms(cx.now());
        let session_timeout_ms = cx.settings().cluster.broker_session_timeout_ms;
        let ends = self.log_ends.clone();
        let final_ends = self.final_ends.clone();
        BrokerLogs { ends, final_ends, inactive: inactive.collect(), serving_ms, session_timeout_ms }
    }
}
