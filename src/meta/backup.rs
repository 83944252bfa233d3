//! The metadata that backup and restore keep in tables, and the part of an image that is backed up.

use super::MetadataRecord;
use super::backup_state::{BackupField, set};
use super::codec::fields::{Text, row};
use super::commit_set::default_rule_record;
use super::image::{Image, Overrides, ResourceType, TopicImage};
use super::kind::Kind;
use super::rows::TableRow;
use super::security::SecurityChange;
use kq_base::collections::CollectMap;
use kq_base::record::transactions::Cut;
use kq_base::types::{Millis, Offset, Partition, TopicId};
use kq_config::remote::check_disabling;
use kq_config::setting::parse_bool;
use kq_config::{BrokerSettings, ConfigError, TopicSettings, declared};
use std::collections::BTreeMap;
use std::ops::Range;

/// The coordinators' topics. Their state is backed up as offsets, or does not outlive the cluster.
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// Checks a topic's new configs against its old ones, which a new topic does not have.
pub fn check_tiering(topic: &str, before: &Overrides, after: &Overrides) -> Result<(), ConfigError> {
    let is_tiered =
        after.get(declared!(Topic, "remote.storage.enable")).is_some_and(|value| parse_bool(value) == Some(true));
    if is_tiered && INTERNAL_TOPICS.contains(&topic) {
        return Err(ConfigError::new(format!("Remote log storage is not supported for the internal topic {topic}.")));
    }
    check_disabling(before, after)
}

/// The settings that decide which records a topic keeps, and where.
pub fn retention_configs(settings: &TopicSettings) -> Overrides {
    let policies = [(settings.compact, "compact"), (settings.delete, "delete")];
    let policies: Vec<&str> = policies.into_iter().filter_map(|(is_set, name)| is_set.then_some(name)).collect();
    Overrides::from([
        (declared!(Topic, "cleanup.policy").to_owned(), policies.join(",")),
        (declared!(Topic, "retention.bytes").to_owned(), settings.retention_bytes.to_string()),
        (declared!(Topic, "retention.ms").to_owned(), settings.retention_ms.to_string()),
    ])
}

row! {
    /// Everything needed to create a topic again. The metadata log has only deleted topics, and a backup has all.
    struct TopicBackup, enum TopicBackupField {
        /// The row's key. [`TopicBackup::find`] and [`TopicBackup::all`] fill it in.
        id: TopicId,
        name: String => Name("name"),
        partitions: i32 => Partitions("partitions"),
        replication_factor: i16 => ReplicationFactor("replication.factor"),
        is_tiered: bool => Tiered("tiered"),
        configs: Overrides => Config("config:"),
        /// The [`retention_configs`] that the topic took from its brokers. Another cluster's defaults could delete
        /// records.
        defaults: Overrides => RetentionDefault("default:"),
        deleted_at: Option<Millis> => DeletedAt("deleted.at"),
        /// The topic belonged to another cluster, and a restored copy has taken its place.
        is_replaced: bool => Replaced("replaced"),
        /// Its objects are being deleted, so it cannot be restored.
        is_purging: bool => Purging("purging"),
        /// It was lost with the quorum, or restored with gaps, so its objects stay.
        is_lost: bool => Lost("lost"),
        /// The part of the grace period after its deletion that has passed.
        waited_ms: Option<Millis> => Waited("waited.ms"),
    }
}

impl TopicBackup {
    /// `None` for an internal topic.
    pub fn of(image: &Image, broker: &BrokerSettings, topic: &TopicImage) -> Option<TopicBackup> {
        if INTERNAL_TOPICS.contains(&topic.name.as_str()) {
            return None;
        }
        let mut configs = image.overrides(ResourceType::Topic, &topic.name).clone();
        let settings = TopicSettings::in_force(broker, &configs);
        // These name brokers, which another cluster does not have.
        configs.retain(|name, _| !name.ends_with(".replication.throttled.replicas"));
        let mut defaults = image.retention_defaults(broker);
        defaults.retain(|name, _| !configs.contains_key(name));
        Some(TopicBackup {
            id: topic.id,
            name: topic.name.clone(),
            partitions: topic.partitions.len() as i32,
            replication_factor: topic.partitions.first().map_or(1, |first| first.replication_factor() as i16),
            is_tiered: settings.remote.is_tiered,
            configs,
            defaults,
            ..TopicBackup::default()
        })
    }

    pub fn find(image: &Image, id: TopicId) -> Option<TopicBackup> {
        image.tables().remote_topics.get(&id).map(|row| TopicBackup { id, ..row.clone() })
    }

    pub fn all(image: &Image) -> impl Iterator<Item = TopicBackup> {
        image.tables().remote_topics.in_stored_order().map(|(id, row)| TopicBackup { id: *id, ..row.clone() })
    }

    /// The records that let the objects of this deleted topic be purged now.
    pub fn end_grace_period(&self) -> Vec<MetadataRecord> {
        let fields =
            [(self.is_lost, TopicBackupField::Lost(false)), (!self.is_purging, TopicBackupField::Purging(true))];
        fields.into_iter().filter(|(is_due, _)| *is_due).map(|(_, field)| TopicBackup::record(self.id, field)).collect()
    }

    /// The records that store this as a deleted topic, and begin its grace period again.
    pub(super) fn into_records(self, image: &Image) -> Vec<MetadataRecord> {
        let row = TopicBackup { waited_ms: None, ..self };
        image.tables().remote_topics.replace(row.id, &row)
    }
}

row! {
    /// The stored form of a [`RestoredTopic`], with its cuts and its grace period.
    struct RestoredTopicRow, enum RestoredTopicField {
        source: TopicId => Source("source"),
        is_copying: bool => Copying("copying"),
        until: Option<Millis> => Until("until"),
        restored_at: Millis => RestoredAt("restored.at"),
        offsets: BTreeMap<Partition, Range<Offset>> => Offsets(""),
        point: Option<i64> => Point("point"),
        cuts: BTreeMap<Partition, Cut> => Cut("cut:"),
        versions: BTreeMap<Partition, i64> => Version("version:"),
        /// Retention deletes no objects until the grace period has passed.
        is_held: bool => Held("held"),
        /// The part of the grace period that has passed.
        waited_ms: Option<Millis> => Waited("waited.ms"),
    }
}

impl Text for Cut {
    const EXPECTED: &'static str = "an offset and its open transactions";

    fn to_stored(&self) -> String {
        self.to_text()
    }

    fn from_stored(text: &str) -> Option<Cut> {
        Cut::parse(text)
    }
}

impl Image {
    /// The number of topics that were restored in place, which release 0.3.0 cannot serve.
    pub fn adopted_topics(&self) -> usize {
        self.tables().restored_topics.iter().filter(|(id, row)| row.source == **id).count()
    }
}

/// The origin of a restored topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoredTopic {
    /// The topic whose objects hold the records.
    pub source: TopicId,
    /// The topic is its own source.
    pub is_in_place: bool,
    /// The source is still needed, because the topic's own objects lack some of the restored records.
    pub is_copying: bool,
    pub until: Option<Millis>,
    pub restored_at: Millis,
    /// The restored offsets of each partition.
    pub offsets: Vec<Range<Offset>>,
    /// The restore point that has its group offsets. 0 if the backup has restore points, but none that fits.
    pub point: Option<i64>,
    /// The versions of a compacted topic's manifests when its copy was planned. A running source may replace the objects.
    pub versions: BTreeMap<Partition, i64>,
}

impl RestoredTopic {
    pub fn planned_version(image: &Image, id: TopicId, partition: Partition) -> Option<i64> {
        image.tables().restored_topics.get(&id)?.versions.get(&partition).copied()
    }

    pub fn find(image: &Image, id: TopicId) -> Option<RestoredTopic> {
        image.tables().restored_topics.get(&id).map(|row| RestoredTopic::from_row(id, row))
    }

    pub fn all(image: &Image) -> impl Iterator<Item = (TopicId, RestoredTopic)> {
        image.tables().restored_topics.in_stored_order().map(|(id, row)| (*id, RestoredTopic::from_row(*id, row)))
    }

    /// The source and the restored offsets of one partition, while its topic is being copied.
    #[inline]
    pub fn copying(image: &Image, id: TopicId, partition: Partition) -> Option<(TopicId, Range<Offset>)> {
        // Every Produce request comes here.
        let row = image.tables().restored_topics.get(&id).filter(|row| row.is_copying)?;
        Some((row.source, row.offsets.get(&partition)?.clone()))
    }

    /// Whether a restored topic still needs the objects of `source`.
    pub fn is_copying_from(image: &Image, source: TopicId) -> bool {
        image.tables().restored_topics.iter().any(|(_, row)| row.is_copying && row.source == source)
    }

    fn from_row(id: TopicId, row: &RestoredTopicRow) -> RestoredTopic {
        RestoredTopic {
            source: row.source,
            is_in_place: row.source == id,
            is_copying: row.is_copying,
            until: row.until,
            point: row.point,
            versions: row.versions.clone(),
            restored_at: row.restored_at,
            offsets: (0..).map_while(|partition: Partition| row.offsets.get(&partition).cloned()).collect(),
        }
    }

    /// Where the copy of a partition begins to abort transactions.
    pub fn cut(image: &Image, id: TopicId, partition: Partition) -> Option<Cut> {
        image.tables().restored_topics.get(&id)?.cuts.get(&partition).cloned()
    }

    /// The row of a topic whose grace period begins.
    pub(super) fn row(&self, cuts: &[Cut]) -> RestoredTopicRow {
        let cuts = cuts.iter().zip(&self.offsets).enumerate().filter(|(_, (cut, offsets))| cut.end < offsets.end);
        RestoredTopicRow {
            source: self.source,
            is_copying: self.is_copying,
            until: self.until,
            restored_at: self.restored_at,
            offsets: (0..).zip(self.offsets.iter().cloned()).collect_map(),
            point: self.point,
            versions: self.versions.clone(),
            cuts: cuts.map(|(index, (cut, _))| (index as Partition, cut.clone())).collect_map(),
            is_held: true,
            waited_ms: None,
        }
    }
}

impl Image {
    /// The configs that a restore takes from a backup, apart from those of topics.
    pub fn portable_configs(&self) -> impl Iterator<Item = (ResourceType, &str, &Overrides)> {
        self.configs().filter(|(resource, name, _)| Kind::of_config(*resource, name).is_restored())
    }

    /// The changes that restore the image's ACLs, quotas and SCRAM credentials.
    pub fn security_changes(&self) -> Vec<SecurityChange> {
        let mut changes = self.security().changes();
        changes.retain(|change| Kind::of_security(change).is_restored());
        changes
    }

    /// The records of a metadata backup, as [`Kind::handling`] selects them. They name no broker, so any cluster can
    /// restore them.
    pub fn backup_records(&self, broker: &BrokerSettings) -> Vec<MetadataRecord> {
        let is_kept = |record: &MetadataRecord| Kind::of(record).is_backed_up_unchanged();
        let mut records = vec![MetadataRecord::producer_ids(-1, self.next_producer_id())];
        records.retain(is_kept);
        records.extend(self.converted_records(broker));
        records.extend(self.tables().snapshot(|table| Kind::Table(table).is_backed_up_unchanged()));
        records.extend(self.config_records().filter(is_kept));
        records.extend(self.security().changes().into_iter().map(MetadataRecord::Security).filter(is_kept));
        records
    }

    /// The records for the kinds that a backup has in another form.
    fn converted_records(&self, broker: &BrokerSettings) -> Vec<MetadataRecord> {
        let state = self.backup_state();
        let mut records = Vec::from_iter(state.copied_from.map(|id| set(BackupField::CopiedFrom(Some(id)))));
        records.extend(state.heartbeat_ms.map(|ms| set(BackupField::Heartbeat(Some(ms)))));
        records.extend(state.restores.iter().map(|command| set(BackupField::Restore((command.clone(), true)))));
        records.extend(self.commit_defaults().is_all_but_one.then(|| default_rule_record(self.default_commit_rule())));
        let live = self.topics().filter_map(|topic| TopicBackup::of(self, broker, topic));
        for topic in live.chain(TopicBackup::all(self).filter(|deleted| !deleted.is_purging)) {
            let row = TopicBackup { waited_ms: None, ..topic };
            records.extend(row.creation(&row.id));
        }
        records
    }
}
