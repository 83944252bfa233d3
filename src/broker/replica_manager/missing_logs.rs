//! Decides whether a log that is not on disk may be created.
//!
//! Metadata from before this process's registration may be outdated: a partition that had three replicas may have one now,
//! or the reverse. So a decision that is taken from it is provisional. Existing logs open at once, and missing ones wait for
//! the registration.

use super::integrity::{IfMissing, Integrity};
use super::log_dirs::LogLocation;
use super::partition::partition_of;
use super::{ReplicaManager, State};
use crate::broker::context::Cx;
use kq_base::event::StorageError;
use kq_base::types::LogId;
use kq_meta::PartitionImage;

impl ReplicaManager {
    /// The integrity of a replica that is being added.
    pub(super) fn initial_integrity(
        &mut self,
        cx: &Cx<'_, '_>,
        known: &PartitionImage,
        location: LogLocation,
    ) -> Integrity {
        let recorded = known.directory(cx.node);
        // A crash can leave the recorded directory out of date, so at startup any missing directory may hold the log.
        let is_suspect = !cx.status.logs_loaded() && self.dirs.may_have_moved_away(cx, recorded);
        let may_be_missing = is_suspect || self.dirs.is_missing(recorded);
        let may_be_elsewhere = is_suspect || self.dirs.is_gone(recorded);

        let if_missing = match known.replication_factor() {
            1 if may_be_elsewhere => IfMissing::FailWhileSole,
            // The controller believes that the replica is intact in an online directory, and may elect it.
            2.. if may_be_missing && matches!(location, LogLocation::In(_)) => IfMissing::Fail,
            _ => IfMissing::Create,
        };
        // At startup with all directories in place, storage's checkpoints tell whether a missing log has had records.
        let is_in_doubt = may_be_elsewhere || cx.status.logs_loaded();
        if is_in_doubt && cx.settings.cluster.is_cluster() && !self.startup.is_registered() {
            Integrity::provisional(if_missing, is_suspect)
        } else {
            Integrity::new(if_missing)
        }
    }

    /// Decides again from current metadata, and retries the open that an earlier decision has refused. Call at the
    /// registration, and when the partition changes.
    pub(super) fn review_missing_log(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect_mut(log);
        let known = partition_of(cx.state, hosted).filter(|known| known.replicas.contains(&cx.node));
        let Some(known) = known.filter(|_| self.startup.is_registered()) else { return };

        let is_dir_gone = self.dirs.is_gone(known.directory(cx.node));
        let is_news = hosted.integrity.metadata_is_current(known.replication_factor() == 1, is_dir_gone);
        // An open in progress keeps the decision with which it began. Its end decides again.
        if is_news && hosted.dir.is_none() && matches!(hosted.state, State::Offline(_)) && self.retry_open(cx, log) {
            self.startup.open_requested();
        }
    }

    /// Handles an open that has not found its log. Returns whether the log is being opened again.
    pub(super) fn on_log_missing(&mut self, cx: &mut Cx<'_, '_>, log: LogId, fault: &StorageError) -> bool {
        let hosted = self.replicas.expect_mut(log);
        if hosted.integrity.must_exist() {
            // The registration must already tell the controller that the log is gone.
            if hosted.integrity.is_creation_postponed() && hosted.on_log_created(cx) {
                self.startup.unclean_log_found();
            }
            return false;
        }
        hosted.take_offline(fault.clone());
        self.retry_open(cx, log)
    }

    /// Opens an offline log where the metadata has it now. Returns `false` if that directory is offline.
    fn retry_open(&mut self, cx: &mut Cx<'_, '_>, log: LogId) -> bool {
        let known = partition_of(cx.state, self.replicas.expect(log));
        let dir = match known.map(|known| self.dirs.locate(known.directory(cx.node))) {
            Some(LogLocation::In(dir)) => Some(dir),
            Some(LogLocation::Anywhere) => None,
            Some(LogLocation::Offline) | None => return false,
        };
        self.replicas.reopen_offline_log(cx, log, dir);
        true
    }
}
