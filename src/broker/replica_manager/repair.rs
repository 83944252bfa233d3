//! The last resorts for a replica whose damaged ranges cannot be mended in place.
//!
//! To copy its whole log again, a follower reports itself as lost, and discards the log only once it is out of the ISR.
//! The replica stays lost until the leader has seen its new position, because the old one would put it back into the ISR.

use super::metadata_delta::effective_min_isr;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, Event};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::health::DamagedRange;
use crate::planted::Flaw;
use crate::record::BatchHeader;
use crate::record::producer::SequenceCheck;
use crate::removal::{Cause, Removal};
use crate::replica::{Epochs, ReplicaView};
use crate::step::Effect;
use crate::types::{LogId, NodeId, Offset};

impl HostedReplica {
    /// Whether some producers must wait until the damage is repaired or given up.
    pub(crate) fn holds_producers(&self) -> bool {
        self.leader().is_ok() && self.integrity.findings().is_some_and(|findings| findings.state_gap_end.is_some())
    }

    /// Whether a batch may be the retry or the successor of a damaged one, which the producer state lacks.
    #[cold]
    pub(super) fn must_await_repair(&self, batch: &BatchHeader) -> bool {
        let (Some(findings), Ok(leader)) = (self.integrity.findings(), self.leader()) else { return false };
        if !findings.lacks_batches || !batch.has_producer() || Flaw::DamagedBatchRetried.is_planted() {
            return false;
        }
        match leader.producers().check(batch) {
            Ok(SequenceCheck::New) => {
                let last_offset = leader.producers().get(batch.producer_id).map_or(-1, |known| known.last_offset());
                batch.producer_id < self.producers_complete_from
                    && findings.state_gap_end.is_some_and(|end| last_offset < end)
            }
            Ok(SequenceCheck::Duplicate { .. } | SequenceCheck::Past { .. }) => false,
            Err(code) => code == ErrorCode::OutOfOrderSequenceNumber,
        }
    }

    /// The replica in either role, if its log is open.
    pub(crate) fn open_replica(&self) -> Option<(ReplicaView<'_>, &Epochs)> {
        match &self.state {
            State::Leading(leader) => Some((ReplicaView::Leader(leader), leader.epochs())),
            State::Following(follower) => Some((ReplicaView::Follower(follower), follower.epochs())),
            State::Opening | State::Offline(_) => None,
        }
    }
}

impl ReplicaManager {
    pub(crate) fn set_damaged_ranges(&mut self, cx: &mut Cx<'_, '_>, log: LogId, ranges: Vec<DamagedRange>) {
        // Storage's report may follow the removal of the replica.
        let Some(hosted) = self.replicas.hosted_mut(log) else { return };
        hosted.integrity.damaged_ranges_changed(ranges);
        if let Ok(leader) = hosted.leader() {
            // More may be readable, so a coordinator continues its load.
            cx.emit(Event::LeaderAdvanced { log, appended: leader.appended(), committed: true });
        }
    }

    /// Reopens a log, so that its producer state includes the repaired batches.
    pub(crate) fn reload_producers(&mut self, cx: &mut Cx<'_, '_>, log: LogId, generation: u32) {
        if self
            .replicas
            .hosted(log)
            .is_some_and(|hosted| hosted.generation == generation && hosted.open_replica().is_some())
        {
            let generation = self.prepare_reopen(log);
            self.request_open(cx, log, generation);
            self.update_role_index(cx, log);
            self.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower);
        }
    }

    /// The leader, if this is a follower that `min.insync.replicas` does not need.
    pub(crate) fn recopy_source(&self, cx: &Cx<'_, '_>, log: LogId) -> Option<NodeId> {
        if !self.dirs.have_ids() {
            return None;
        }
        let hosted = self.replicas.hosted(log)?;
        let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        let others = known.isr.iter().filter(|id| **id != cx.node).count();
        let is_eligible = known.isr.contains(&cx.node) || known.elr.contains(&cx.node);
        let is_needed = is_eligible && others < effective_min_isr(&hosted.settings, Some(known));
        let follows = matches!(hosted.state, State::Following(_)) && known.leader >= 0 && known.leader != cx.node;
        if follows && !is_needed { Some(known.leader) } else { None }
    }

    /// Copies the whole log again from `leader`, which has verified its own, unless the partition has changed.
    pub(crate) fn begin_recopy(&mut self, cx: &mut Cx<'_, '_>, log: LogId, leader: NodeId) {
        if self.recopy_source(cx, log) == Some(leader) && self.replicas.expect_mut(log).integrity.recopy_chosen(leader)
        {
            self.update_damage_state(cx, log);
        }
    }

    /// Truncates a leader's log at damage that no follower has or can pass, as a change of leader would. Records of
    /// earlier epochs are kept, because they may be committed even above the high watermark.
    pub(crate) fn discard_uncommitted(&mut self, cx: &mut Cx<'_, '_>, log: LogId, to: Offset) {
        // Another leader has truncated the damage, or is going to.
        let Ok(leader) = self.replicas.leader_at(log, -1) else { return };
        if !(leader.high_watermark()..leader.appended()).contains(&to) || leader.epochs().of(to) != leader.epoch {
            return;
        }
        let name = self.replicas.expect(log).name.dir_name();
        let last = leader.end() - 1;
        let message = format!("{name}: damage blocks replication; discarding the uncommitted offsets {to} to {last}");
        cx.log(Level::Error, message);
        let generation = self.prepare_reopen(log);
        cx.out.push(Effect::Truncate { log, generation, to, removal: Removal::setting_aside(Cause::Damage) });
        self.update_role_index(cx, log);
        self.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower);
    }
}
