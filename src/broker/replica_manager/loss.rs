//! Replicas that are known to be incomplete: a log that ends before its synced records, or one from an
//! [outdated copy](super::outdated_dirs) of its log directory.
//!
//! Such a replica serves no clients, and the controller counts it as lost. That ends when another replica leads, from which it
//! copies, or when the operator accepts the loss with an unclean election or `--accept-lost-logs`.

use super::integrity::Loss;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, NodeState};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::health::Problem;
use crate::log::Truncation;
use crate::meta::{NO_LEADER, PartitionImage, directory};
use crate::removal::{Cause, Removal};
use crate::replica::Follower;
use crate::step::Effect;
use crate::types::LogId;

impl Loss {
    fn describe(self) -> &'static str {
        match self {
            Loss::Short => "has lost records that were on disk",
            Loss::Outdated { .. } => "is in an outdated copy of its log directory",
        }
    }
}

impl ReplicaManager {
    /// Keeps a replica from serving, unless the operator has accepted the loss.
    pub(super) fn hold_incomplete(&mut self, cx: &mut Cx<'_, '_>, log: LogId, loss: Loss) {
        if loss == Loss::Short {
            cx.out.push(Effect::KeepLoss { log });
        }
        let hosted = self.replicas.expect_mut(log);
        if !hosted.integrity.loss_found(loss) {
            return;
        }
        let name = hosted.name.dir_name();
        if is_sole(cx.state, hosted) && self.dirs.accepts_lost_logs() && !cx.status.is_ready() {
            return self.accept_loss(cx, log);
        }

        let message = format!(
            "{name} {}, and is not served until it is copied again or the loss is accepted (hint: kq cluster health)",
            loss.describe()
        );
        cx.log(Level::Error, message);
        let hosted = self.replicas.expect_mut(log);
        match std::mem::replace(&mut hosted.state, State::Opening) {
            State::Leading(leader) => {
                let epoch = leader.epoch;
                hosted.state = State::Following(Box::new(Follower::step_down(*leader, epoch, cx.node)));
                self.update_role_index(cx, log);
                self.fail_waiters(cx, log, ErrorCode::NotLeaderOrFollower);
            }
            state => hosted.state = state,
        }
    }

    /// Applies `--accept-lost-logs` to a sole replica. Among several, only an election can compare the logs.
    pub(super) fn accept_loss_at_startup(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        if self.dirs.accepts_lost_logs() && is_sole(cx.state, self.replicas.expect(log)) {
            self.accept_loss(cx, log);
        }
    }

    /// Only an operator's unclean election makes a lost replica the leader.
    pub(super) fn accept_loss_if_elected(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        if self.reported_loss(cx, log).is_some_and(|known| known.leader == cx.node) {
            self.accept_loss(cx, log);
        }
    }

    /// Begins to copy from the leader, once that has shown with an answer that it is not incomplete too.
    pub(super) fn repair_loss(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let Some(known) = self.reported_loss(cx, log) else { return };
        let hosted = self.replicas.expect_mut(log);
        let State::Following(follower) = &hosted.state else { return };
        if hosted.leader_start().is_none() || known.isr.contains(&cx.node) {
            return;
        }
        if hosted.integrity.loss() == Some(Loss::Short) || follower.start() == follower.end() {
            return self.end_loss(cx, log);
        }
        let truncation = Truncation::All(follower.log_start());
        hosted.integrity.emptied();
        self.truncate_follower_log(cx, log, truncation, Removal::setting_aside(Cause::Outdated));
    }

    pub(crate) fn loss_problem(&self, state: &NodeState) -> Option<Problem> {
        let mut found =
            self.replicas.all_hosted().filter_map(|(_, hosted)| Some((hosted, describe_loss(state, hosted)?)));
        let (hosted, description) = found.next()?;
        let name = &hosted.name;
        let mut cause = format!("{} {description}, and waits for a complete replica", name.dir_name());
        if let others @ 1.. = found.count() {
            cause += &format!("; so do {others} more partition(s)");
        }

        let mut hint = "start any broker that is down".to_owned();
        if hosted.integrity.loss().is_some() {
            hint += ", or stop this one and replace the directory with the right one";
        }
        hint += &format!(
            "; to continue with the longest log that remains, run `kq topic elect-leaders {} -p {} --type unclean`",
            name.topic, name.partition
        );
        if is_sole(state, hosted) {
            hint += ", or start kqd once with --accept-lost-logs";
        }
        Some(Problem { node: state.node, kind: "log_incomplete", is_warning: false, cause, hint })
    }

    /// The partition of an incomplete replica, once the controller counts that as lost.
    fn reported_loss<'s>(&self, cx: &Cx<'s, '_>, log: LogId) -> Option<&'s PartitionImage> {
        let hosted = self
            .replicas
            .hosted(log)
            .filter(|hosted| hosted.integrity.loss().is_some() && self.outdated_dirs.is_checked())?;
        partition_of(cx.state, hosted).filter(|known| known.directory(cx.node) == directory::LOST)
    }

    fn accept_loss(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect(log);
        if let Some(loss) = hosted.integrity.loss() {
            let message = format!("{} {}; the operator has accepted the loss", hosted.name.dir_name(), loss.describe());
            cx.log(Level::Warn, message);
            self.end_loss(cx, log);
        }
    }

    fn end_loss(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        if let Some(Loss::Outdated { .. }) = self.replicas.expect_mut(log).integrity.loss_ended() {
            self.outdated_dirs.schedule_save(cx.now);
        }
        cx.out.push(Effect::ForgetLoss { log });
    }
}

pub(super) fn partition_of<'s>(state: &'s NodeState, hosted: &HostedReplica) -> Option<&'s PartitionImage> {
    state.image.partition(hosted.name.topic_id, hosted.name.partition)
}

pub(super) fn is_sole(state: &NodeState, hosted: &HostedReplica) -> bool {
    partition_of(state, hosted).is_some_and(|known| known.replicas == [state.node])
}

/// The controller takes a lost replica back only under a leader, even if its files have been put back.
fn describe_loss(state: &NodeState, hosted: &HostedReplica) -> Option<&'static str> {
    let known = partition_of(state, hosted)?;
    let is_distrusted = known.leader == NO_LEADER && known.directory(state.node) == directory::LOST;
    match hosted.integrity.loss() {
        Some(loss) => Some(loss.describe()),
        None if is_distrusted => Some("has been reported as lost"),
        None => None,
    }
}
