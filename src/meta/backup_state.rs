//! The state of this cluster's backup, and the grace periods that protect its objects.

use super::MetadataRecord;
use super::backup::{RestoredTopicField, RestoredTopicRow, TopicBackup, TopicBackupField, retention_configs};
use super::codec::fields::{Text, row};
use super::image::{Image, Overrides};
use super::rows::TableRow;
use kq_base::types::{Millis, NodeId, TopicId, Uuid};
use kq_config::{BrokerSettings, declared};
use std::collections::BTreeSet;

row! {
    struct BackupState, enum BackupField {
        id: Option<Uuid> => Id("backup.id"),
        /// Counts the controller's leadership checks. It numbers the restore points and the versions of the metadata.
        writes: Option<i64> => Writes("writes"),
        /// The controller that takes ReportBackup requests, and `writes` as it has set it. The entry holds only while
        /// that number is current.
        reports_to: Option<(NodeId, i64)> => ReportsTo("reports.to"),
        /// The metadata has been uploaded, so a store without it is the wrong one.
        is_stored: bool => Stored("stored"),
        /// The `writes` of a recovered quorum's survivor, until the metadata has been compared with the bucket's.
        recovered: Option<i64> => Recovered("recovered"),
        /// The commands of unfinished restores.
        restores: BTreeSet<String> => Restore("restore:"),
        /// The backup and the restore point with which unfinished restores continue.
        restore_point: Option<(Uuid, i64)> => RestorePoint("restore.point"),
        /// The backup from which this cluster has copied topics, as a drill does.
        copied_from: Option<Uuid> => CopiedFrom("copied.from"),
        /// The longest retention defaults among the brokers.
        defaults: Overrides => RetentionDefault("default:"),
        /// All brokers have the same retention defaults.
        defaults_agree: bool => DefaultsAgree("defaults.agree"),
                /// A running cluster changes its heartbeat within this time.
        heartbeat_ms: Option<Millis> => Heartbeat("heartbeat.ms"),
/// Retention deletes no objects until the grace period has passed.
        is_held: bool => Held("held"),
        /// The part of the grace period that has passed.
        waited_ms: Option<Millis> => Waited("waited.ms"),
    }
}

/// The key of the only [`BackupState`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterKey;

impl Text for ClusterKey {
    const EXPECTED: &'static str = "cluster";

    fn to_stored(&self) -> String {
        Self::EXPECTED.to_owned()
    }

    fn from_stored(text: &str) -> Option<ClusterKey> {
        (text == Self::EXPECTED).then_some(ClusterKey)
    }
}

/// A time during which objects are kept, by the event that began it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GracePeriod {
    Recovery,
    Deletion(TopicId),
    Restore(TopicId),
}

impl GracePeriod {
    /// The record that stores how much of the period has passed.
    pub fn waited(self, ms: Millis) -> MetadataRecord {
        match self {
            GracePeriod::Recovery => set(BackupField::Waited(Some(ms))),
            GracePeriod::Deletion(id) => TopicBackup::record(id, TopicBackupField::Waited(Some(ms))),
            GracePeriod::Restore(id) => RestoredTopicRow::record(id, RestoredTopicField::Waited(Some(ms))),
        }
    }

    /// The record that ends the period, so that objects may be deleted.
    pub fn end(self) -> MetadataRecord {
        match self {
            GracePeriod::Recovery => set(BackupField::Held(false)),
            GracePeriod::Deletion(id) => TopicBackup::record(id, TopicBackupField::Purging(true)),
            GracePeriod::Restore(id) => RestoredTopicRow::record(id, RestoredTopicField::Held(false)),
        }
    }
}

/// The record that sets or removes a field.
pub fn set(field: BackupField) -> MetadataRecord {
    BackupState::record(ClusterKey, field)
}

/// Changes `kept` to retention defaults that delete no record that it or `other` would keep.
pub fn keep_longer(kept: &mut Overrides, other: &Overrides) {
    let limit = |value: &str| value.parse::<u64>().unwrap_or(u64::MAX);
    for (name, value) in kept {
        let Some(other) = other.get(name) else { continue };
        if name == declared!(Topic, "cleanup.policy") {
            *value = value.split(',').filter(|policy| other.contains(policy)).collect::<Vec<_>>().join(",");
        } else if limit(other) > limit(value) {
            value.clone_from(other);
        }
    }
}

impl Image {
    pub fn backup_state(&self) -> &BackupState {
        self.tables().backup_state.get_or_default(&ClusterKey)
    }

    /// The running grace periods and those of topics that are being purged, with the time that is recorded as passed.
    pub fn grace_periods(&self) -> impl Iterator<Item = (GracePeriod, Millis)> {
        let state = self.backup_state();
        let tables = self.tables();
        let deleted = tables.remote_topics.in_stored_order().filter(|(_, row)| !row.is_lost);
        let restored = tables.restored_topics.in_stored_order().filter(|(_, row)| row.is_held);
        deleted
            .map(|(id, row)| (GracePeriod::Deletion(*id), row.waited_ms))
            .chain(state.is_held.then_some((GracePeriod::Recovery, state.waited_ms)))
            .chain(restored.map(|(id, row)| (GracePeriod::Restore(*id), row.waited_ms)))
            .map(|(period, waited_ms)| (period, waited_ms.unwrap_or(0)))
    }

    /// Names this cluster's backup in the bucket. Unlike the cluster id, it cannot be chosen, so a cluster that is
    /// deployed again never overwrites the backup of its predecessor.
    pub fn backup_id(&self) -> Option<Uuid> {
        self.backup_state().id
    }

    /// `None` in a backup that release 0.3.0 wrote.
    pub fn backup_writes(&self) -> Option<i64> {
        self.backup_state().writes
    }

    /// Identifies this cluster as the owner of manifests. A rebuilt cluster may have the id of its predecessor.
    pub fn manifest_owner(&self, cluster_id: &str) -> String {
        self.backup_id().map_or_else(|| cluster_id.to_owned(), |id| format!("{cluster_id}/{}", id.to_text()))
    }

    pub fn takes_backup_reports(&self, controller: NodeId) -> bool {
        self.backup_state().reports_to == Some((controller, self.backup_writes().unwrap_or(0)))
    }

    /// The bucket may have newer settings than this metadata, so nothing may be deleted yet.
    pub fn awaits_backup_merge(&self) -> bool {
        self.backup_state().recovered.is_some()
    }

    /// Whether a topic is in the grace period after its restore, or after a recovery.
    pub fn keeps_objects(&self, topic: TopicId) -> bool {
        self.backup_state().is_held || self.tables().restored_topics.get_or_default(&topic).is_held
    }

    /// The commands that continue the unfinished restores.
    pub fn unfinished_restores(&self) -> impl Iterator<Item = &str> {
        self.backup_state().restores.iter().map(String::as_str)
    }

    /// The longest retention defaults among the brokers. Until they have reported, there is no limit.
    pub fn retention_defaults(&self, own: &BrokerSettings) -> Overrides {
        let is_only_broker = own.cluster.roles.broker && self.brokers().count() <= 1;
        let mut defaults = retention_configs(&own.topic);
        for (name, value) in defaults.iter_mut().filter(|_| !is_only_broker) {
            let unlimited = if name == declared!(Topic, "cleanup.policy") { "delete" } else { "-1" };
            *value = self.backup_state().defaults.get(name).map_or(unlimited, String::as_str).to_owned();
        }
        defaults
    }
}
