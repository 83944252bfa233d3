//! Passes the brokers' health reports, and what the voters support, to the local controller.

use super::MetadataLog;
use crate::broker::context::{Cx, Event};
use crate::flow::Tuning;
use crate::meta::controller::VoterSupport;
use crate::meta::healing::HealthReport;
use crate::types::NodeId;

impl MetadataLog {
    pub(crate) fn check_invariants(&self) {
        if self.active.is_some() {
            self.controller.check_healing_invariants();
        }
    }

    pub(crate) fn set_tuning(&mut self, tuning: Tuning) {
        self.controller.set_tuning(tuning);
    }

    pub(crate) fn set_commit_set_support(&mut self, node: NodeId, has_support: bool) {
        self.supports_commit_sets.insert(node, has_support);
    }

    /// A broker that is also a voter shows its support when it registers.
    pub(super) fn voter_support(&self, cx: &Cx<'_, '_>) -> VoterSupport {
        let voters = self.quorum().map_or(&[][..], |quorum| quorum.voters()).iter().map(|voter| voter.node());
        let others: Vec<NodeId> = voters.filter(|id| *id != cx.node).collect();
        let lacking = others.iter().find(|id| self.supports_commit_sets.get(id) == Some(&false));
        let unknown =
            others.iter().find(|id| !self.supports_commit_sets.contains_key(id) && cx.image.broker(**id).is_none());
        match (lacking, unknown) {
            (Some(id), _) => VoterSupport::Lacking(*id),
            (None, Some(id)) => VoterSupport::Unknown(*id),
            (None, None) => VoterSupport::Complete,
        }
    }

    /// A broker that does not watch its directories, as in older releases, has an empty report.
    pub(crate) fn on_health_report(&mut self, cx: &mut Cx<'_, '_>, id: NodeId, epoch: i64, mut report: HealthReport) {
        let used_topics = std::mem::take(&mut report.used_topics);
        // A standalone node keeps the rest of a full disk for the deletions that free it.
        let is_full = !cx.settings.cluster.is_cluster() && report.dirs.iter().any(|dir| dir.is_full);
        if self.is_controller_active() && !is_full {
            self.controller.set_voter_support(self.voter_support(cx));
            self.controller.record_report(cx.now, id, epoch, &mut report, &used_topics);
            cx.emit(Event::DriveQuorum);
        }
        if self.is_controller_active() && !report.dirs.is_empty() {
            self.controller.on_health_report(cx.now, id, epoch, report);
            cx.emit(Event::DriveQuorum);
        }
    }
}
