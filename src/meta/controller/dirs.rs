//! Broker log directories (KIP-858): replica-to-directory assignment and directory failures.
//!
//! A replica in an offline directory cannot lead and leaves the ISR, unless it is the last ISR member, because its
//! records may come back with the directory. A replica that reappears in a different directory than the lost one is
//! treated as new and empty.

use super::Context;
use super::Controller;
use super::command::{DirectoryAssignment, Reply};
use super::elect::{self, ElectionMode, PartitionChangeBuilder};
use super::replication_policy::ReplicationPolicy;
use crate::error::ErrorCode;
use crate::event::Level;
use crate::meta::directory::{UNASSIGNED, is_online};
use crate::meta::healing::DirReport;
use crate::meta::image::{BrokerImage, PartitionImage};
use crate::meta::{MetadataRecord, NO_LEADER};
use crate::types::{NodeId, Uuid};

impl Controller {
    /// Whether a broker's log directory is online, as far as the controller knows.
    pub(super) fn is_directory_online(&self, id: NodeId, directory: Uuid) -> bool {
        self.state.broker(id).is_none_or(|broker| is_online(directory, &broker.log_dirs))
    }

    /// Whether a replica may lead and be in sync.
    pub(super) fn may_serve(&self, id: NodeId, directory: Uuid) -> bool {
        self.is_active_broker(id) && self.is_directory_online(id, directory)
    }

    /// The directory of a new replica if the broker has only one, and `UNASSIGNED` otherwise.
    pub(super) fn only_directory(&self, id: NodeId) -> Uuid {
        match self.state.broker(id).map(|broker| broker.log_dirs.as_slice()) {
            Some([only]) => *only,
            _ => UNASSIGNED,
        }
    }

    /// Handles the offline directories reported by a broker. Ignores directories already known to be offline. Does
    /// nothing if no directory is left, because such a broker shuts down.
    pub(super) fn directories_failed(&mut self, id: NodeId, offline: &[Uuid]) -> Vec<MetadataRecord> {
        let Some(BrokerImage { epoch, log_dirs, .. }) = self.state.broker(id) else { return Vec::new() };
        let (failed, left): (Vec<Uuid>, Vec<Uuid>) = log_dirs.iter().partition(|dir| offline.contains(dir));
        if failed.is_empty() || left.is_empty() {
            return Vec::new();
        }
        let mut records = vec![MetadataRecord::log_dirs(id, *epoch, left)];
        let is_in_failed_dir =
            |p: &PartitionImage| (p.leader == id || p.isr.contains(&id)) && failed.contains(&p.directory(id));
        let leave = |change: &mut PartitionChangeBuilder<'_>, _: &ReplicationPolicy| leave_isr(change, id);
        records.extend(elect::change_without(self, &|_, _, p| is_in_failed_dir(p), leave, None, Some(id)));
        let count = failed.len();
        let moved = records.len() - 1;
        self.log(
            Level::Warn,
            format!("broker {id} reported log directory failures (directories: {count}, offline replicas: {moved})"),
        );
        records
    }

    /// Records the epochs that a broker has stored in its log directories.
    pub(crate) fn record_dir_epochs(&mut self, id: NodeId, epoch: i64, dirs: &[DirReport]) {
        if self.check_broker_epoch(id, epoch).is_ok() {
            self.apply(self.state.new_dir_epochs(id, dirs));
        }
    }

    pub(super) fn decide_assign(
        &mut self,
        id: NodeId,
        epoch: i64,
        replicas: Vec<DirectoryAssignment>,
    ) -> (Vec<MetadataRecord>, Reply) {
        if let Err(refusal) = self.check_broker_epoch(id, epoch) {
            return (Vec::new(), Reply::Refused(refusal));
        }
        let mut records = Vec::new();
        let results = replicas.into_iter().map(|assignment| {
            records.extend(self.assign_one(id, assignment)?);
            Ok(())
        });
        let results = results.collect();
        (records, Reply::Assigned(results))
    }

    fn assign_one(&mut self, id: NodeId, assignment: DirectoryAssignment) -> Result<Vec<MetadataRecord>, ErrorCode> {
        let topic = self.state.topic_by_id(assignment.topic).ok_or(ErrorCode::UnknownTopicId)?;
        let known =
            self.state.partition(assignment.topic, assignment.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !known.replicas.contains(&id) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let before = known.directory(id);
        let name = topic.name.clone();
        if before == assignment.directory {
            return Ok(Vec::new());
        }
        let is_recreated = !self.is_directory_online(id, before) && self.is_directory_online(id, assignment.directory);
        let may_have_more = |other: NodeId| {
            self.state.broker(other).is_some() && self.is_directory_online(other, known.directory(other))
        };
        if is_recreated
            && known.leader == NO_LEADER
            && known.replicas.iter().any(|other| *other != id && may_have_more(*other))
        {
            // The replica is empty. If it were elected before another replica leads, the others would truncate their
            // logs.
            return Err(ErrorCode::LeaderNotAvailable);
        }
        let is_in_commit_set = self.state.commit_set(assignment.topic, assignment.partition).contains(&id);
        let has_other_leader = known.leader != NO_LEADER && known.leader != id;
        if is_recreated && is_in_commit_set && has_other_leader && !self.has_outlived_start_of(known.leader, id) {
            // The leader may have failed together with this broker, whose disk is then needed for the comparison. It may
            // only be unmounted.
            return Err(ErrorCode::LeaderNotAvailable);
        }
        let rules = self.replication_policy(&name);
        let mut change =
            PartitionChangeBuilder::new(&self.state, (assignment.topic, assignment.partition), known, &rules);
        if rules.settings.unclean_leader_election_enable {
            change.mode = ElectionMode::Unclean;
        }
        change.new_directories = vec![(id, assignment.directory)];
        match (self.is_directory_online(id, before), self.is_directory_online(id, assignment.directory)) {
            // A damaged replica that an unclean election made the leader.
            (false, true) if known.leader == id => {}
            (false, true) => {
                change.lost = Some(id);
                change.isr.retain(|member| *member != id);
            }
            (_, false) => leave_isr(&mut change, id),
            (true, true) => {}
        }
        let built = change.build(&|id, directory| self.may_serve(id, directory));
        Ok(built.map(|change| self.accept_change(&name, change)).unwrap_or_default())
    }
}

/// Removes `id` from the ISR unless it is the last member.
fn leave_isr(change: &mut PartitionChangeBuilder<'_>, id: NodeId) {
    if change.isr != [id] {
        change.isr.retain(|member| *member != id);
    }
}
