//! Without current metadata, only a follower's fetches show a leader that it has not been replaced. A leader that has
//! neither is suspended, because the records that it acknowledged would be truncated.

use super::stall::Suspension;
use super::{ReplicaManager, State};
use crate::broker::context::Cx;
use crate::broker::fetch::{Fetch, contact_timeout_ms};
use crate::event::Level;
use crate::types::{Millis, NodeId};

#[derive(Debug, Default)]
pub(super) struct Isolation {
    is_isolated: bool,
    has_cut_off_leaders: bool,
}

/// Whether this broker would learn that it was replaced as a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetadataContact {
    Current,
    /// The controller responds, but the image may lack its decisions.
    Stale,
    Lost,
}

impl ReplicaManager {
    /// Whether this broker has lost the controller and all brokers that it replicates with. It has at least one.
    pub(crate) fn is_isolated(&self) -> bool {
        self.isolation.is_isolated
    }

    /// Whether any replica is suspended for lack of contact.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_isolated() || self.isolation.has_cut_off_leaders
    }

    pub(crate) fn update_isolation(&mut self, cx: &mut Cx<'_, '_>, contact: MetadataContact, fetch: &Fetch) {
        let was_cut_off = self.is_cut_off();
        if contact == MetadataContact::Current && !was_cut_off {
            return;
        }
        let is_isolated = contact == MetadataContact::Lost && !fetch.has_contact() && self.has_peers();
        let since = cx.now.saturating_sub(contact_timeout_ms(cx.settings));
        let mut leaders = 0_usize;
        for log in self.replicas.logs() {
            let hosted = self.replicas.expect(log);
            // A follower does not repeat its position in an idle partition.
            let is_fetching = |(node, at): (NodeId, Millis)| {
                fetch.followers.is_fetching(node) && (at >= since || fetch.followers.is_pending(node, log))
            };
            let is_cut_off = match &hosted.state {
                State::Leading(leader) if contact != MetadataContact::Current => {
                    leader.isr().len() > 1 && !leader.in_sync_followers().any(is_fetching)
                }
                State::Following(_) => is_isolated,
                _ => false,
            };
            leaders += usize::from(is_cut_off && hosted.leader().is_ok());
            let suspension = Suspension { is_cut_off, ..hosted.suspension };
            self.set_suspension(cx, log, suspension);
        }
        self.isolation = Isolation { is_isolated, has_cut_off_leaders: leaders > 0 };
        if self.is_cut_off() && !was_cut_off {
            let message = format!(
                "this broker has neither current metadata nor contact with other replicas, and serves only the committed records of \
                 {leaders} of the partitions that it leads (hint: run kq cluster health against another broker)"
            );
            cx.log(Level::Warn, message);
        } else if was_cut_off && !self.is_cut_off() {
            cx.log(Level::Info, "this broker is in contact with the cluster again".to_owned());
        }
    }

    /// Whether this broker should exchange fetches with any other.
    fn has_peers(&self) -> bool {
        self.replicas.follows_any()
            || self.replicas.all_hosted().any(|(_, hosted)| hosted.leader().is_ok_and(|leader| leader.isr().len() > 1))
    }
}
