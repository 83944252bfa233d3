//! The metrics of the quorum and the ZooKeeper session, and the log message for a new controller.

use super::MetadataLog;
use crate::broker::context::Cx;
use kq_base::event::Level;
use kq_base::monitoring::health::Problem;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::NodeId;
use kq_meta::MetaLog;
use std::collections::BTreeMap;

impl MetadataLog {
    /// Logs a change of the known controller.
    pub(super) fn log_controller_change(&mut self, cx: &mut Cx<'_, '_>) {
        let controller = self.controller(cx.node);
        if controller == self.logged_controller || !cx.settings.cluster.is_cluster() {
            return;
        }
        let previous = std::mem::replace(&mut self.logged_controller, controller);
        let mut message = match controller {
            Some(id) => LogMessage::new("controller elected").field("controller", id),
            None => LogMessage::new("no controller is known"),
        };
        // With ZooKeeper, only the controller knows the epoch.
        if let Some(status) = self.quorum_status().filter(|status| status.term > 0) {
            message = message.field("epoch", status.term);
        }
        if let Some(id) = previous {
            message = message.field("previous", id);
        }
        cx.log(Level::Info, message.finish());
    }

    /// The problems of demotion and healing, if the local controller is active. Otherwise a loss of metadata in
    /// ZooKeeper, which keeps this node from having a controller.
    pub(crate) fn controller_problems(&self) -> Vec<Problem> {
        if !self.is_controller_active() {
            return self.zookeeper_problem().into_iter().collect();
        }
        self.controller.problems()
    }

    pub(crate) fn collect_metrics(&self, node: NodeId, sink: &mut dyn Sink) {
        let status = self.quorum_status();
        sink.sample(&metrics::CONTROLLER_ELECTIONS, &[], self.activations as f64);
        sink.sample(&metrics::METADATA_OFFSET, &[], self.applied as f64);
        sink.sample(&metrics::QUORUM_LEADER, &[], f64::from(self.controller(node).unwrap_or(-1)));
        sink.sample(&metrics::QUORUM_EPOCH, &[], status.as_ref().map_or(0, |status| status.term) as f64);
        if let Some(MetaLog::Ensemble(zookeeper)) = &self.log {
            sink.sample(&metrics::ZOOKEEPER_CONNECTED, &[], f64::from(u8::from(zookeeper.is_connected())));
            sink.sample(&metrics::ZOOKEEPER_EXPIRATIONS, &[], zookeeper.expirations() as f64);
        } else if let Some(status) = status.filter(|status| status.leader == Some(node)) {
            let last = status.voters.iter().filter_map(|voter| voter.end).fold(status.committed, u64::max);
            // A voter whose disk was replaced is listed twice until its old entry is removed.
            let mut lags = BTreeMap::new();
            for voter in &status.voters {
                let lag = last - voter.end.unwrap_or(0);
                lags.entry(voter.node).and_modify(|least: &mut u64| *least = lag.min(*least)).or_insert(lag);
            }
            for (voter, lag) in lags {
                sink.sample(&metrics::QUORUM_LAG, &[("voter", voter.to_string().as_str())], lag as f64);
            }
        }
    }
}
