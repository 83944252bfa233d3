//! Passes the brokers' health reports to the local controller.

use super::MetadataLog;
use crate::broker::context::{Cx, Event};
use crate::meta::healing::HealthReport;
use crate::types::NodeId;

impl MetadataLog {
    pub(crate) fn check_invariants(&self) {
        if self.active.is_some() {
            self.controller.check_healing_invariants();
        }
    }

    /// A broker that does not watch its directories, as in older releases, has an empty report.
    pub(crate) fn on_health_report(&mut self, cx: &mut Cx<'_, '_>, id: NodeId, epoch: i64, mut report: HealthReport) {
        let used_topics = std::mem::take(&mut report.used_topics);
        // A standalone node keeps the rest of a full disk for the deletions that free it.
        let is_full = !cx.settings.cluster.is_cluster() && report.dirs.iter().any(|dir| dir.is_full);
        if self.is_controller_active() && !is_full {
            self.controller.record_shortened_starts(id, epoch, &report.shortened_starts);
            self.controller.on_offers(id, epoch, std::mem::take(&mut report.offers));
            self.controller.record_usage(cx.now, &used_topics);
            self.controller.record_dir_epochs(id, epoch, &report.dirs);
            cx.emit(Event::DriveQuorum);
        }
        if self.is_controller_active() && !report.dirs.is_empty() {
            self.controller.on_health_report(cx.now, id, epoch, report);
            cx.emit(Event::DriveQuorum);
        }
    }
}
