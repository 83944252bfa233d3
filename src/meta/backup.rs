//! The metadata that backup and restore keep in tables, and the part of an image that is backed up.
//!
//! | Table | Key | Fields |
//! |---|---|---|
//! | `RemoteTopics` | `cluster` | See [`backup_state`](super::backup_state) |
//! | `RemoteTopics` | Topic id | A [`TopicBackup`]. The metadata log has only deleted topics, and a backup has all |
//! | `RestoredTopics` | Topic id | A [`RestoredTopic`]. The row lasts as long as its topic |

use super::backup_state::{self, COPIED_FROM, HELD};
use super::image::{Image, Overrides, ResourceType, TopicImage};
use super::record::Record;
use super::security::SecurityChange;
use super::tables::{Row, Table};
use crate::config::remote::{TopicRemoteSettings, check_disabling};
use crate::config::{BrokerSettings, ConfigError, TopicSettings};
use crate::record::transactions::Cut;
use crate::types::{Millis, Offset, Partition, TopicId, Uuid};
use std::ops::Range;
use std::str::FromStr;

pub(super) const PURGING: &str = "purging";
pub(super) const COPYING: &str = "copying";
const CUT_PREFIX: &str = "cut:";
const CONFIG_PREFIX: &str = "config:";
pub(crate) const DEFAULT_PREFIX: &str = "default:";

/// The coordinators' topics. Their state is backed up as offsets, or does not outlive the cluster.
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

fn field<T: FromStr>(row: &Row, name: &str) -> Option<T> {
    row.get(name)?.parse().ok()
}

/// Checks a topic's new configs against its old ones, which a new topic does not have.
pub(crate) fn check_tiering(topic: &str, before: &Overrides, after: &Overrides) -> Result<(), ConfigError> {
    let is_tiered = after.get("remote.storage.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    if is_tiered && INTERNAL_TOPICS.contains(&topic) {
        return Err(ConfigError::new(format!("Remote log storage is not supported for the internal topic {topic}.")));
    }
    check_disabling(before, after)
}

/// The settings that decide which records a topic keeps, and where.
pub(crate) fn retention_configs(settings: &TopicSettings) -> Overrides {
    let policies = [(settings.compact, "compact"), (settings.delete, "delete")];
    let policies: Vec<&str> = policies.into_iter().filter_map(|(is_set, name)| is_set.then_some(name)).collect();
    Overrides::from([
        ("cleanup.policy".to_owned(), policies.join(",")),
        ("retention.bytes".to_owned(), settings.retention_bytes.to_string()),
        ("retention.ms".to_owned(), settings.retention_ms.to_string()),
    ])
}

/// Everything needed to create a topic again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicBackup {
    pub id: TopicId,
    pub name: String,
    pub partitions: i32,
    pub replication_factor: i16,
    pub is_tiered: bool,
    pub configs: Overrides,
    /// The [`retention_configs`] that the topic took from its brokers. Another cluster's defaults could delete records.
    pub defaults: Overrides,
    pub deleted_at: Option<Millis>,
    /// The topic belonged to another cluster, and a restored copy has taken its place.
    pub is_replaced: bool,
    /// Its objects are being deleted, so it cannot be restored.
    pub is_purging: bool,
    /// It was lost with the quorum, or restored with gaps, so its objects stay.
    pub is_lost: bool,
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
            is_tiered: TopicRemoteSettings::in_force(broker, &configs, &settings).is_tiered,
            configs,
            defaults,
            ..TopicBackup::default()
        })
    }

    pub fn find(image: &Image, id: TopicId) -> Option<TopicBackup> {
        let key = id.to_text();
        TopicBackup::from_row(&key, image.tables().row(Table::RemoteTopics, &key)?)
    }

    pub fn all(image: &Image) -> impl Iterator<Item = TopicBackup> {
        image.tables().rows(Table::RemoteTopics).filter_map(|(key, row)| TopicBackup::from_row(key, row))
    }

    fn from_row(key: &str, row: &Row) -> Option<TopicBackup> {
        let with_prefix = |prefix: &str| -> Overrides {
            let fields = row.iter().filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, value)));
            fields.map(|(name, value)| (name.to_owned(), value.clone())).collect()
        };
        Some(TopicBackup {
            id: Uuid::from_text(key)?,
            name: field(row, "name")?,
            partitions: field(row, "partitions")?,
            replication_factor: field(row, "replication.factor")?,
            is_tiered: row.contains_key("tiered"),
            configs: with_prefix(CONFIG_PREFIX),
            defaults: with_prefix(DEFAULT_PREFIX),
            deleted_at: field(row, "deleted.at"),
            is_replaced: row.contains_key("replaced"),
            is_purging: row.contains_key(PURGING),
            is_lost: row.contains_key("lost"),
        })
    }

    pub(super) fn row(&self) -> Row {
        let mut row = Row::from([
            ("name".to_owned(), self.name.clone()),
            ("partitions".to_owned(), self.partitions.to_string()),
            ("replication.factor".to_owned(), self.replication_factor.to_string()),
        ]);
        row.extend(self.deleted_at.map(|at| ("deleted.at".to_owned(), at.to_string())));
        let flags = [
            ("tiered", self.is_tiered),
            ("replaced", self.is_replaced),
            (PURGING, self.is_purging),
            ("lost", self.is_lost),
        ];
        row.extend(flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| (name.to_owned(), String::new())));
        for (prefix, configs) in [(CONFIG_PREFIX, &self.configs), (DEFAULT_PREFIX, &self.defaults)] {
            row.extend(configs.iter().map(|(name, value)| (format!("{prefix}{name}"), value.clone())));
        }
        row
    }
}

/// The origin of a restored topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RestoredTopic {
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
}

impl RestoredTopic {
    pub fn find(image: &Image, id: TopicId) -> Option<RestoredTopic> {
        RestoredTopic::from_row(id, image.tables().row(Table::RestoredTopics, &id.to_text())?)
    }

    pub fn all(image: &Image) -> impl Iterator<Item = (TopicId, RestoredTopic)> {
        image.tables().rows(Table::RestoredTopics).filter_map(|(key, row)| {
            let id = Uuid::from_text(key)?;
            Some((id, RestoredTopic::from_row(id, row)?))
        })
    }

    /// The source and the restored offsets of one partition, while its topic is being copied.
    #[inline]
    pub fn copying(image: &Image, id: TopicId, partition: Partition) -> Option<(TopicId, Range<Offset>)> {
        // Every Produce request comes here.
        image.tables().rows(Table::RestoredTopics).next()?;
        let row = image.tables().row(Table::RestoredTopics, &id.to_text()).filter(|row| row.contains_key(COPYING))?;
        source_of(row).zip(offsets_of(row, partition))
    }

    /// Whether a restored topic still needs the objects of `source`.
    pub fn is_copying_from(image: &Image, source: TopicId) -> bool {
        let mut rows = image.tables().rows(Table::RestoredTopics);
        rows.any(|(_, row)| row.contains_key(COPYING) && source_of(row) == Some(source))
    }

    fn from_row(id: TopicId, row: &Row) -> Option<RestoredTopic> {
        let source = source_of(row)?;
        Some(RestoredTopic {
            source,
            is_in_place: source == id,
            is_copying: row.contains_key(COPYING),
            until: field(row, "until"),
            point: field(row, "point"),
            restored_at: field(row, "restored.at")?,
            offsets: (0..).map_while(|partition| offsets_of(row, partition)).collect(),
        })
    }

    /// Where the copy of a partition begins to abort transactions.
    pub fn cut(image: &Image, id: TopicId, partition: Partition) -> Option<Cut> {
        Cut::parse(image.tables().row(Table::RestoredTopics, &id.to_text())?.get(&format!("{CUT_PREFIX}{partition}"))?)
    }

    pub(super) fn row(&self, cuts: &[Cut]) -> Row {
        let mut row = Row::from([
            (HELD.to_owned(), String::new()),
            ("source".to_owned(), self.source.to_text()),
            ("restored.at".to_owned(), self.restored_at.to_string()),
        ]);
        row.extend(self.until.map(|until| ("until".to_owned(), until.to_string())));
        row.extend(self.is_copying.then(|| (COPYING.to_owned(), String::new())));
        row.extend(self.point.map(|point| ("point".to_owned(), point.to_string())));
        let cuts = cuts.iter().zip(&self.offsets).enumerate().filter(|(_, (cut, offsets))| cut.end < offsets.end);
        row.extend(cuts.map(|(index, (cut, _))| (format!("{CUT_PREFIX}{index}"), cut.to_text())));
        let offsets = self.offsets.iter().enumerate();
        row.extend(offsets.map(|(index, range)| (index.to_string(), format!("{} {}", range.start, range.end))));
        row
    }
}

fn source_of(row: &Row) -> Option<TopicId> {
    Uuid::from_text(row.get("source")?)
}

fn offsets_of(row: &Row, partition: Partition) -> Option<Range<Offset>> {
    let (start, end) = row.get(&partition.to_string())?.split_once(' ')?;
    Some(start.parse().ok()?..end.parse().ok()?)
}

impl Image {
    /// The configs of groups and client metrics, and the brokers' cluster-wide defaults. Those of single brokers, which
    /// include all passwords, are left out.
    pub(crate) fn portable_configs(&self) -> impl Iterator<Item = (ResourceType, &str, &Overrides)> {
        self.configs().filter(|(resource, name, _)| match resource {
            ResourceType::Topic => false,
            ResourceType::Broker => name.is_empty(),
            ResourceType::Group | ResourceType::ClientMetrics => true,
        })
    }

    /// The changes that create the image's ACLs, quotas and SCRAM credentials.
    pub(crate) fn security_changes(&self) -> Vec<SecurityChange> {
        let mut changes = self.security().changes();
        changes.retain(|change| !matches!(change, SecurityChange::InitialUserApplied { .. }));
        changes
    }

    /// The records of a metadata backup. They name no broker, so any cluster can restore them.
    pub(crate) fn backup_records(&self, broker: &BrokerSettings) -> Vec<Record> {
        let mut records = vec![Record::producer_ids(-1, self.next_producer_id())];
        records.extend(self.backup_field(COPIED_FROM).map(|id| backup_state::set(COPIED_FROM, Some(id.to_owned()))));
        let unfinished = self.unfinished_restores().map(|command| format!("{}{command}", backup_state::RESTORE_PREFIX));
        records.extend(unfinished.map(|field| backup_state::set(&field, Some(String::new()))));
        let mut add_row = |table: Table, key: &str, row: &Row| {
            records.extend(row.iter().map(|(name, value)| table.record(key, name, Some(value.clone()))));
        };
        let live = self.topics().filter_map(|topic| TopicBackup::of(self, broker, topic));
        for topic in live.chain(TopicBackup::all(self).filter(|deleted| !deleted.is_purging)) {
            add_row(Table::RemoteTopics, &topic.id.to_text(), &topic.row());
        }
        for (key, row) in self.tables().rows(Table::RestoredTopics) {
            add_row(Table::RestoredTopics, key, row);
        }
        for (resource, name, overrides) in self.portable_configs() {
            let set =
                |(key, value): (&String, &String)| Record::config(resource, name, key.clone(), Some(value.clone()));
            records.extend(overrides.iter().map(set));
        }
        records.extend(self.security_changes().iter().map(SecurityChange::record));
        records
    }
}
