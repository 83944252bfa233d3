//! A reassignment that self-healing has started, as the metadata records it.

use super::codec::fields::Text;
use super::{Image, PartitionImage};
use kq_base::types::{NodeId, Partition, TopicId};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    BrokerDown,
    DirOffline,
    DirStalled,
    DiskUsage,
    /// It is stored as `DiskUsage`, which release 0.4.0 can read and lets finish.
    RackSpread,
}

impl Cause {
    const STORED: [Cause; 4] = [Cause::BrokerDown, Cause::DirOffline, Cause::DirStalled, Cause::DiskUsage];

    pub fn name(self) -> &'static str {
        match self {
            Cause::BrokerDown => "broker_down",
            Cause::DirOffline => "dir_offline",
            Cause::DirStalled => "dir_stalled",
            Cause::DiskUsage => "disk_usage",
            Cause::RackSpread => "rack_spread",
        }
    }

    /// Whether the old replica does not work.
    pub(crate) fn is_fault(self) -> bool {
        !matches!(self, Cause::DiskUsage | Cause::RackSpread)
    }
}

/// Replaces one replica of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealingMove {
    pub from: NodeId,
    pub to: NodeId,
    /// The estimated size of the replica when the move began.
    pub bytes: u64,
    pub cause: Cause,
}

impl HealingMove {
    /// The move as it is stored.
    pub fn stored(self) -> HealingMove {
        HealingMove { cause: if self.cause == Cause::RackSpread { Cause::DiskUsage } else { self.cause }, ..self }
    }

    /// False once the move has ended, or an operator has changed the reassignment.
    pub fn is_running(&self, partition: &PartitionImage) -> bool {
        partition.adding == [self.to] && partition.removing == [self.from]
    }
}

impl Text for HealingMove {
    const EXPECTED: &'static str = "two broker ids, a size and a cause";

    fn to_stored(&self) -> String {
        format!("{} {} {} {}", self.from, self.to, self.bytes, self.cause.name())
    }

    fn from_stored(text: &str) -> Option<HealingMove> {
        let words: Vec<&str> = text.split(' ').collect();
        let [from, to, bytes, cause] = words[..] else { return None };
        let cause = Cause::STORED.into_iter().find(|known| known.name() == cause)?;
        Some(HealingMove { from: from.parse().ok()?, to: to.parse().ok()?, bytes: bytes.parse().ok()?, cause })
    }
}

impl Image {
    /// The partition's running move.
    pub fn healing_move(&self, topic: TopicId, index: Partition) -> Option<HealingMove> {
        let row = self.tables().healing_moves.get(&topic)?;
        let mut recorded = *row.moves.get(&index)?;
        if recorded.cause == Cause::DiskUsage && row.racks.contains_key(&index) {
            recorded.cause = Cause::RackSpread;
        }
        recorded.is_running(self.partition(topic, index)?).then_some(recorded)
    }

    /// Includes the moves that have just ended.
    pub(crate) fn recorded_healing_moves(&self) -> impl Iterator<Item = (TopicId, Partition, HealingMove)> {
        let rows = self.tables().healing_moves.iter();
        rows.flat_map(|(topic, row)| row.moves.iter().map(move |(index, recorded)| (*topic, *index, *recorded)))
    }
}
