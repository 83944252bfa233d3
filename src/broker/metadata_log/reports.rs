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
    pub(crate) fn on_health_report(&mut self, cx: &mut Cx<'_, '_>, id: NodeId, epoch: i64, report: HealthReport) {
        if self.is_controller_active() && !report.dirs.is_empty() {
            self.controller.on_health_report(cx.now, id, epoch, report);
            cx.emit(Event::DriveQuorum);
        }
    }
}
