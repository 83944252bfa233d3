//! The `cluster` row of `RemoteTopics`: the state of this cluster's backup.

use super::backup::{DEFAULT_PREFIX, retention_configs};
use super::image::{Image, Overrides};
use super::record::Record;
use super::tables::Table;
use crate::config::BrokerSettings;
use crate::types::{NodeId, TopicId, Uuid};

pub(crate) const CLUSTER_ROW: &str = "cluster";
pub(crate) const BACKUP_ID: &str = "backup.id";
/// Counts the controller's leadership checks. It numbers the restore points and the versions of the metadata.
pub(crate) const WRITES: &str = "writes";
/// The controller that takes ReportBackup requests, and its `writes`. Release 0.3.0 raises only the latter.
pub(crate) const REPORTS_TO: &str = "reports.to";
/// The metadata has been uploaded, so a store without it is the wrong one.
pub(crate) const STORED: &str = "stored";
/// The `writes` of a recovered quorum's survivor, until the metadata has been compared with the bucket's.
pub(crate) const RECOVERED: &str = "recovered";
/// Followed by the command of an unfinished restore.
pub(crate) const RESTORE_PREFIX: &str = "restore:";
/// The backup and the restore point with which unfinished restores continue.
pub(crate) const RESTORE_POINT: &str = "restore.point";
/// The backup from which this cluster has copied topics, as a drill does.
pub(crate) const COPIED_FROM: &str = "copied.from";
/// All brokers have the same retention defaults.
pub(crate) const DEFAULTS_AGREE: &str = "defaults.agree";
/// Retention deletes no objects until the grace period has passed. A restored topic's row has this field too.
pub(crate) const HELD: &str = "held";
/// The part of its grace period that a row has waited, in any row that has one.
pub(crate) const WAITED: &str = "waited.ms";

/// The record that sets or removes a field.
pub(crate) fn set(field: &str, value: Option<String>) -> Record {
    Table::RemoteTopics.record(CLUSTER_ROW, field, value)
}

/// Changes `kept` to retention defaults that delete no record that it or `other` would keep.
pub(crate) fn keep_longer(kept: &mut Overrides, other: &Overrides) {
    let limit = |value: &str| value.parse::<u64>().unwrap_or(u64::MAX);
    for (name, value) in kept {
        let Some(other) = other.get(name) else { continue };
        if name == "cleanup.policy" {
            *value = value.split(',').filter(|policy| other.contains(policy)).collect::<Vec<_>>().join(",");
        } else if limit(other) > limit(value) {
            value.clone_from(other);
        }
    }
}

impl Image {
    pub(crate) fn backup_field(&self, name: &str) -> Option<&str> {
        self.tables().row(Table::RemoteTopics, CLUSTER_ROW)?.get(name).map(String::as_str)
    }

    /// Names this cluster's backup in the bucket. Unlike the cluster id, it cannot be chosen, so a cluster that is
    /// deployed again never overwrites the backup of its predecessor.
    pub(crate) fn backup_id(&self) -> Option<Uuid> {
        Uuid::from_text(self.backup_field(BACKUP_ID)?)
    }

    /// `None` in a backup that release 0.3.0 wrote.
    pub(crate) fn backup_writes(&self) -> Option<i64> {
        self.backup_field(WRITES)?.parse().ok()
    }

    /// Identifies this cluster as the owner of manifests. A rebuilt cluster may have the id of its predecessor.
    pub(crate) fn manifest_owner(&self, cluster_id: &str) -> String {
        self.backup_id().map_or_else(|| cluster_id.to_owned(), |id| format!("{cluster_id}/{}", id.to_text()))
    }

    pub(crate) fn takes_backup_reports(&self, controller: NodeId) -> bool {
        let expected = format!("{controller} {}", self.backup_writes().unwrap_or(0));
        self.backup_field(REPORTS_TO) == Some(&expected)
    }

    /// The bucket may have newer settings than this metadata, so nothing may be deleted yet.
    pub(crate) fn awaits_backup_merge(&self) -> bool {
        self.backup_field(RECOVERED).is_some()
    }

    /// Whether a topic is in the grace period after its restore, or after a recovery.
    pub(crate) fn keeps_objects(&self, topic: TopicId) -> bool {
        let restored = self.tables().row(Table::RestoredTopics, &topic.to_text());
        self.backup_field(HELD).is_some() || restored.is_some_and(|row| row.contains_key(HELD))
    }

    /// The commands that continue the unfinished restores.
    pub(crate) fn unfinished_restores(&self) -> impl Iterator<Item = &str> {
        let fields = self.tables().row(Table::RemoteTopics, CLUSTER_ROW).into_iter().flatten();
        fields.filter_map(|(name, _)| name.strip_prefix(RESTORE_PREFIX))
    }

    /// The longest retention defaults among the brokers. Until they have reported, there is no limit.
    pub(crate) fn retention_defaults(&self, own: &BrokerSettings) -> Overrides {
        let is_only_broker = own.cluster.roles.broker && self.brokers().count() <= 1;
        let mut defaults = retention_configs(&own.topic);
        for (name, value) in defaults.iter_mut().filter(|_| !is_only_broker) {
            let unlimited = if name == "cleanup.policy" { "delete" } else { "-1" };
            *value = self.backup_field(&format!("{DEFAULT_PREFIX}{name}")).unwrap_or(unlimited).to_owned();
        }
        defaults
    }
}
