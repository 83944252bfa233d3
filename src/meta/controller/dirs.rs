//! Broker log directories (KIP-858): replica-to-directory assignment and directory failures.
//!
//! A replica in an offline directory cannot lead and leaves the ISR, unless it is the last ISR member, because its
//! records may come back with the directory. A replica that reappears in a different directory than the lost one is
//! treated as new and empty.

use super::ControllerContext;
use super::command::{DirectoryAssignment, Reply};
use super::elect::{self, ElectionMode, PartitionChangeBuilder};
use super::replication_policy::ReplicationPolicy;
use crate::directory::UNASSIGNED;
use crate::healing::DirReport;
use crate::image::{BrokerImage, Image, PartitionImage};
use crate::{MetadataRecord, NO_LEADER};
use kq_base::event::Level;
use kq_base::types::{ErrorCode, NodeId, Uuid};

/// The directory of a new replica if the broker has only one, and `UNASSIGNED` otherwise.
pub(super) fn only_directory(image: &Image, id: NodeId) -> Uuid {
    match image.broker(id).map(|broker| broker.log_dirs.as_slice()) {
        Some([only]) => *only,
        _ => UNASSIGNED,
    }
}

/// Handles the offline directories reported by a broker. Ignores directories already known to be offline. Does
/// nothing if no directory is left, because such a broker shuts down.
pub(super) fn directories_failed(cx: &mut ControllerContext, id: NodeId, offline: &[Uuid]) -> Vec<MetadataRecord> {
    let Some(BrokerImage { epoch, log_dirs, .. }) = cx.image().broker(id) else { return Vec::new() };
    let (failed, left): (Vec<Uuid>, Vec<Uuid>) = log_dirs.iter().partition(|dir| offline.contains(dir));
    if failed.is_empty() || left.is_empty() {
        return Vec::new();
    }
    let mut records = vec![MetadataRecord::log_dirs(id, *epoch, left)];
    let is_in_failed_dir =
        |p: &PartitionImage| (p.leader == id || p.isr.contains(&id)) && failed.contains(&p.directory(id));
    let leave = |change: &mut PartitionChangeBuilder<'_>, _: &ReplicationPolicy| leave_isr(change, id);
    records.extend(elect::change_without(cx, &|_, _, p| is_in_failed_dir(p), leave, None, Some(id)));
    let count = failed.len();
    let moved = records.len() - 1;
    cx.log(
        Level::Warn,
        format!("broker {id} reported log directory failures (directories: {count}, offline replicas: {moved})"),
    );
    records
}

/// Records the epochs that a broker has stored in its log directories.
pub(super) fn record_dir_epochs(cx: &mut ControllerContext, id: NodeId, epoch: i64, dirs: &[DirReport]) {
    if cx.check_broker_epoch(id, epoch).is_ok() {
        cx.apply(cx.image().new_dir_epochs(id, dirs));
    }
}

pub(super) fn decide_assign(
    cx: &mut ControllerContext,
    id: NodeId,
    epoch: i64,
    replicas: Vec<DirectoryAssignment>,
) -> (Vec<MetadataRecord>, Reply) {
    if let Err(refusal) = cx.check_broker_epoch(id, epoch) {
        return (Vec::new(), Reply::Refused(refusal));
    }
    let mut records = Vec::new();
    let results = replicas.into_iter().map(|assignment| {
        records.extend(assign_one(cx, id, assignment)?);
        Ok(())
    });
    let results = results.collect();
    (records, Reply::Assigned(results))
}

fn assign_one(
    cx: &mut ControllerContext,
    id: NodeId,
    assignment: DirectoryAssignment,
) -> Result<Vec<MetadataRecord>, ErrorCode> {
    let topic = cx.image().topic_by_id(assignment.topic).ok_or(ErrorCode::UnknownTopicId)?;
    let known =
        cx.image().partition(assignment.topic, assignment.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if !known.replicas.contains(&id) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    let before = known.directory(id);
    let name = topic.name.clone();
    if before == assignment.directory {
        return Ok(Vec::new());
    }
    let is_recreated = !cx.is_directory_online(id, before) && cx.is_directory_online(id, assignment.directory);
    let may_have_more =
        |other: NodeId| cx.image().broker(other).is_some() && cx.is_directory_online(other, known.directory(other));
    if is_recreated
        && known.leader == NO_LEADER
        && known.replicas.iter().any(|other| *other != id && may_have_more(*other))
    {
        // The replica is empty. If it were elected before another replica leads, the others would truncate their
        // logs.
        return Err(ErrorCode::LeaderNotAvailable);
    }
    let is_in_commit_set = cx.image().commit_set(assignment.topic, assignment.partition).contains(&id);
    let has_other_leader = known.leader != NO_LEADER && known.leader != id;
    if is_recreated && is_in_commit_set && has_other_leader && !cx.sessions().has_outlived_start_of(known.leader, id) {
        // The leader may have failed together with this broker, whose disk is then needed for the comparison. It may
        // only be unmounted.
        return Err(ErrorCode::LeaderNotAvailable);
    }
    let policy = ReplicationPolicy::of(cx, &name);
    let mut change = PartitionChangeBuilder::new(cx.image(), (assignment.topic, assignment.partition), known, &policy);
    if policy.settings.unclean_leader_election_enable {
        change.mode = ElectionMode::Unclean;
    }
    change.new_directories = vec![(id, assignment.directory)];
    match (cx.is_directory_online(id, before), cx.is_directory_online(id, assignment.directory)) {
        // A damaged replica that an unclean election made the leader.
        (false, true) if known.leader == id => {}
        (false, true) => {
            change.lost = Some(id);
            change.isr.retain(|member| *member != id);
        }
        (_, false) => leave_isr(&mut change, id),
        (true, true) => {}
    }
    let built = change.build(&|id, directory| cx.may_serve(id, directory));
    Ok(built.map(|change| cx.accept_change(&name, change)).unwrap_or_default())
}

/// Removes `id` from the ISR unless it is the last member.
fn leave_isr(change: &mut PartitionChangeBuilder<'_>, id: NodeId) {
    if change.isr != [id] {
        change.isr.retain(|member| *member != id);
    }
}
