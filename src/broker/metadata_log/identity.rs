//! The id of a new cluster.
//!
//! The initial voters need an id before they can talk to each other, so they start with a placeholder that they derive
//! from `controller.quorum.voters`. The first controller records a random id, which replaces the placeholder on every
//! node. If the operator has named an id, the controller records that one.

use super::MetadataLog;
use crate::broker::context::Cx;
use kq_base::event::Level;
use kq_base::types::Uuid;
use kq_step::Effect;

/// What a node's log directories say about its cluster.
#[derive(Debug, Default)]
pub(super) struct ClusterIdentity {
    /// The cluster id is the placeholder.
    is_placeholder: bool,
    /// The node has been part of a cluster.
    has_joined: bool,
}

impl MetadataLog {
    pub(crate) fn mark_cluster_id_as_placeholder(&mut self) {
        self.identity.is_placeholder = true;
    }

    pub(crate) fn set_initial_features(&mut self, features: kq_meta::InitialFeatures) {
        self.controller.bootstrap_mut().set_features(features);
    }

    pub(crate) fn mark_joined(&mut self) {
        self.identity.has_joined = true;
    }

    /// Whether the node's cluster id is a placeholder that is yet to be replaced.
    pub(crate) fn awaits_cluster_id(&self) -> bool {
        self.identity.is_placeholder && self.quorum().is_none_or(|quorum| quorum.awaits_cluster_id())
    }

    /// Passes the cluster id to a newly opened quorum.
    pub(super) fn introduce_cluster(&mut self, cx: &mut Cx<'_, '_>) {
        self.set_quorum_cluster_id(cx, cluster_id(cx));
        if self.identity.has_joined && self.quorum_mut().is_some_and(|quorum| quorum.join_only()) {
            let message = "this node has been part of a cluster but has no metadata, so it waits for that cluster and does \
                 not form a new one (hint: if a majority of the quorum has lost its metadata, run kq cluster recover)";
            cx.log(Level::Warn, message.to_owned());
        }
    }

    /// Has the controller record the cluster id, unless the quorum was formed before 0.3.0.
    pub(super) fn record_cluster_id(&mut self, cx: &Cx<'_, '_>) {
        if cx.image.cluster_id().is_none() && self.quorum().and_then(|quorum| quorum.formation()).is_some_and(|n| n > 0)
        {
            self.controller.record_cluster_id((!self.identity.is_placeholder).then(|| cluster_id(cx)));
        }
    }

    /// Compares the recorded cluster id with this node's. Returns it if it replaces the placeholder.
    pub(crate) fn check_cluster_id(&mut self, cx: &mut Cx<'_, '_>) -> Option<Uuid> {
        let recorded = cx.image.cluster_id()?;
        let own = cluster_id(cx);
        if std::mem::take(&mut self.identity.is_placeholder) {
            self.set_quorum_cluster_id(cx, recorded);
            return Some(recorded);
        }
        if recorded != own {
            let reason = format!(
                "the log directories belong to cluster {own}, but the metadata log to cluster {recorded} (hint: \
                 restore cluster.id in meta.properties)"
            );
            cx.out.push(Effect::Fatal { reason });
        }
        None
    }

    fn set_quorum_cluster_id(&mut self, cx: &Cx<'_, '_>, id: Uuid) {
        let is_placeholder = self.identity.is_placeholder;
        if let Some(quorum) = self.quorum_mut() {
            quorum.set_cluster_id(id, cx.state.file_settings.cluster.new_cluster_id(), is_placeholder);
        }
    }
}

fn cluster_id(cx: &Cx<'_, '_>) -> Uuid {
    Uuid::from_text(&cx.state.cluster_id).expect("the cluster id was written from a UUID")
}
