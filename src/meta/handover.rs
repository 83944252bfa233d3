//! Planned changes of leader (rule 34). The controller records the successor, and elects it once the leader has offered
//! the partition in a heartbeat.

use super::codec::fields::row;
use super::rows::TableRow;
use super::{Image, MetadataRecord};
use kq_base::types::{Epoch, NodeId, Partition, TopicId};
use std::collections::BTreeMap;

row! {
    /// The pending handovers of one topic.
    struct Handovers, enum HandoverField {
        successors: BTreeMap<Partition, NodeId> => Successor("successor:"),
    }
}

/// A leader's promise to acknowledge no more records that are not committed. It holds until the partition epoch changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    pub topic: TopicId,
    pub partition: Partition,
    pub partition_epoch: Epoch,
    pub kind: OfferKind,
    /// The ISR members that have every acknowledged record, unless the kind says otherwise.
    pub successors: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfferKind {
    /// One of the successors may take over.
    Ready = 0,
    /// The leader has a fault and waits no longer, so any ISR member may take over.
    Overdue = 1,
    /// The leader is shutting down, and its promise holds in every partition epoch.
    Stop = 2,
    /// As `Stop`, but no follower has caught up, so the successors are those with the longest log.
    OverdueStop = 3,
}

impl OfferKind {
    pub fn from_code(code: i8) -> Option<OfferKind> {
        let all = [OfferKind::Ready, OfferKind::Overdue, OfferKind::Stop, OfferKind::OverdueStop];
        all.into_iter().find(|kind| *kind as i8 == code)
    }

    pub(crate) fn is_stop(self) -> bool {
        matches!(self, OfferKind::Stop | OfferKind::OverdueStop)
    }
}

impl Image {
    /// The successor in a partition's pending handover.
    pub fn successor(&self, topic: TopicId, partition: Partition) -> Option<NodeId> {
        self.tables().handovers.get(&topic)?.successors.get(&partition).copied()
    }
}

/// The record that begins a handover, or ends it for `None`.
pub(crate) fn successor_record(topic: TopicId, partition: Partition, successor: Option<NodeId>) -> MetadataRecord {
    Handovers::record(topic, HandoverField::Successor((partition, successor)))
}
