//! Keeps a working leader until it offers its partition, because it alone may have records written with `acks=1`.

use super::{ElectionResult, PartitionChangeBuilder};
use crate::handover::{Offer, OfferKind};
use kq_base::simulation::Flaw;
use kq_base::types::{NodeId, Partition, TopicId, Uuid};

impl PartitionChangeBuilder<'_> {
    pub(crate) fn partition(&self) -> (TopicId, Partition) {
        (self.topic, self.index)
    }

    /// Whether the leader has to offer the partition before it is replaced.
    pub(crate) fn has_working_leader(&self, may_lead: &dyn Fn(NodeId, Uuid) -> bool) -> bool {
        let leader = self.current.leader;
        !Flaw::HandoverSkipped.is_planted()
            && self.isr.contains(&leader)
            && may_lead(leader, self.directory(leader))
            && self.rank(leader).takes_writes()
            && !self.has_crashed(leader)
    }

    /// The replica that this change would elect, if that has to wait for an offer.
    pub(super) fn awaited_successor(&self, may_lead: &dyn Fn(NodeId, Uuid) -> bool) -> Option<NodeId> {
        if !self.has_working_leader(may_lead) {
            return None;
        }
        let mut planned = self.clone();
        planned.complete_reassignment();
        let ElectionResult::InSync(id) = planned.elect(may_lead) else { return None };

        let allows = |offer: &Offer| offer.kind != OfferKind::Ready || offer.successors.contains(&id);
        (id != self.current.leader && !self.offer.as_ref().is_some_and(allows)).then_some(id)
    }

    /// Whether a leader that cannot wait has named this replica as a successor. It then comes before the others.
    pub(super) fn is_complete_successor(&self, id: NodeId) -> bool {
        self.offer.as_ref().is_some_and(|offer| {
            offer.successors.contains(&id)
                && match offer.kind {
                    OfferKind::Ready => false,
                    // Among equals, a leader that keeps its replica would stay.
                    OfferKind::Overdue if self.replicas.contains(&self.current.leader) => {
                        self.rank(id) < self.rank(self.current.leader)
                    }
                    OfferKind::Overdue | OfferKind::Stop | OfferKind::OverdueStop => self.rank(id).takes_writes(),
                }
        })
    }

    /// Whether a stop or a demotion elects a replica that may lack acknowledged records.
    pub(super) fn abandons_tail(&self, elected: NodeId) -> bool {
        let leader = self.current.leader;
        match &self.offer {
            Some(offer) if offer.kind == OfferKind::OverdueStop => true,
            // The successor may be stopping too, and pass the partition on before it knows of it.
            Some(offer) if offer.kind == OfferKind::Stop => {
                self.current.isr.iter().chain([&elected]).any(|id| *id != leader && !offer.successors.contains(id))
            }
            Some(offer) => !offer.successors.contains(&elected),
            None => {
                !Flaw::HandoverSkipped.is_planted() && self.leaving != Some(leader) && !self.rank(leader).takes_writes()
            }
        }
    }
}
