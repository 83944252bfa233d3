//! The state of one partition: its metadata, its replicas and the leader that is at work.

use crate::log::Log;
use crate::replicas::{Id, REPLICAS_MAX, Replicas};

#[derive(Clone, Copy, Debug, Default)]
pub struct State {
    pub metadata: Metadata,
    /// The records in each replica's log, synced or not.
    pub logs: [Log; REPLICAS_MAX],
    /// The logs that a crash would leave.
    pub disks: [Log; REPLICAS_MAX],
    /// The replicas that have crashed, and have neither led nor caught up since.
    pub crashed: Replicas,
    /// The crashed replicas that have not reported to the current controller. The others can only delay an election.
    pub unreported: Replicas,
    /// The replicas whose broker has `min.insync.replicas=1` in its own file.
    pub own_min_isr: Replicas,
    /// The latest leader that has started its work. The controller may have replaced it since.
    pub leader: Option<Leader>,
    /// The number of epochs that have records.
    pub epochs: u8,
    pub lost_disks: u8,
    /// The records that any leader has committed. Only the checks read this.
    pub committed: Log,
}

/// What the controller has committed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Metadata {
    pub replicas: Replicas,
    pub leader: Option<Id>,
    pub members: Members,
    pub elr: Replicas,
    pub min_isr: u8,
}

/// The part of the metadata that a leader changes with AlterPartition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Members {
    pub isr: Replicas,
    /// Empty if the partition has no commit set.
    pub commit_set: Replicas,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Leader {
    pub id: Id,
    /// The members and the minimum, as the leader has last read them.
    pub members: Members,
    pub min_isr: u8,
    pub has_elr: bool,
    pub proposal: Option<Members>,
    /// The partition epoch has moved on, so the controller rejects the proposal or has accepted it already.
    pub is_stale: bool,
    /// The leader epoch has moved on.
    pub is_deposed: bool,
    /// The followers that know this, and have stopped fetching.
    pub departed: Replicas,
    pub high_watermark: u8,
    pub epoch_start: u8,
    /// The positions in each follower's latest fetch.
    pub positions: [Position; REPLICAS_MAX],
    /// The followers that have not fetched since a crash.
    pub restarted: Replicas,
    /// The followers whose latest fetch came from a disk that is lost. Their broker epoch keeps them out of the ISR.
    pub outdated: Replicas,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub appended: u8,
    pub synced: u8,
}

/// Equal for two states that differ only in the numbering of their replicas.
pub type Key = ([u32; REPLICAS_MAX], u32);

impl State {
    pub fn min_isr_for(&self, id: Id) -> usize {
        let setting = if self.own_min_isr.contains(id) { 1 } else { usize::from(self.metadata.min_isr) };
        setting.min(self.metadata.replicas.len())
    }

    pub fn position(&self, id: Id) -> Position {
        Position { appended: self.logs[id].end(), synced: self.logs[id].common_prefix(self.disks[id]).end() }
    }

    pub fn key(&self) -> Key {
        let leader = self.leader.unwrap_or_default();
        let proposal = leader.proposal.unwrap_or_default();
        let sets = [
            self.metadata.replicas,
            self.metadata.leader.map_or(Replicas::NONE, Replicas::only),
            self.metadata.members.isr,
            self.metadata.members.commit_set,
            self.metadata.elr,
            self.crashed,
            self.unreported,
            self.own_min_isr,
            self.leader.map_or(Replicas::NONE, |leader| Replicas::only(leader.id)),
            leader.members.isr,
            leader.members.commit_set,
            proposal.isr,
            proposal.commit_set,
            leader.departed,
            leader.restarted,
            leader.outdated,
        ];
        let memberships = sets.iter().fold(0, |bits, set| bits << 1 | set.spread());
        let mut replicas = [0; REPLICAS_MAX];
        for (id, bits) in replicas.iter_mut().enumerate() {
            let position = leader.positions[id];
            let logs = self.logs[id].bits() << 4 | self.disks[id].bits();
            *bits =
                pack(logs, &[position.appended, position.synced]) << 16 | u32::from((memberships >> (16 * id)) as u16);
        }
        replicas.sort_unstable();

        let numbers = [
            self.metadata.min_isr,
            self.epochs,
            self.lost_disks,
            u8::from(leader.has_elr),
            leader.min_isr,
            leader.high_watermark,
            leader.epoch_start,
            u8::from(leader.is_stale),
            u8::from(leader.is_deposed),
        ];
        (replicas, pack(self.committed.bits(), &numbers))
    }
}

/// Appends two bits for each number.
fn pack(bits: u32, numbers: &[u8]) -> u32 {
    numbers.iter().fold(bits, |bits, number| {
        assert!(*number < 4, "{number} does not fit the key");
        bits << 2 | u32::from(*number)
    })
}
