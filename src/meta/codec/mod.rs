//! The stored form of metadata records.
//!
//! Security and table records have the fields of a `ConfigRecord`, with a negative resource type. They have their own
//! record types, so that an older kqd stops instead of ignoring them. Advisory tables are stored as plain configs.

pub(super) mod fields;
mod security;

#[cfg(test)]
pub(crate) mod tests;

use super::record::{
    BadRecord, BrokerEndpoint, BrokerFeature, BrokerRegistrationChangeRecord, ClearElrRecord, ConfigRecord,
    FeatureLevelRecord, PartitionChangeRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
    RemoveTopicRecord, SECURITY_RECORD, TABLE_RECORD, TopicRecord, UnregisterBrokerRecord,
};
use super::tables::{CODES, TableRecord};
use super::{MetadataRecord, SecurityChange};
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::record::{batch, records};
use kq_base::types::Millis;
use kq_base::wire::{Message, Reader, Writer};
use kq_config::excerpt;

/// Maximum decoded size of a metadata batch.
const BATCH_BYTES_MAX: usize = 256 << 20;
/// The frame version that precedes every record type.
const FRAME_VERSION: u32 = 1;
/// The highest version of any record type.
const RECORD_VERSION_MAX: u32 = 4;
/// Resource types above this one belong to configs and to the security metadata.
const TABLE_CODE_MAX: i8 = -32;

/// Encodes records as one batch. The log assigns its base offset and leader epoch.
pub fn encode_records(now: Millis, records: &[MetadataRecord]) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    for record in records {
        builder.push(now, None, Some(&record.encode()), &[]);
    }
    builder.finish()
}

/// Decodes all records from concatenated metadata batches.
///
/// # Errors
/// [`BadRecord`] if a batch is corrupt or this version does not support a record.
pub fn decode_records(content: &[u8]) -> Result<Vec<MetadataRecord>, BadRecord> {
    let mut all = Vec::new();
    for batch in batch::batches(content) {
        let (_, bytes) = batch?;
        let decoded = records::decode(bytes, BATCH_BYTES_MAX)?;
        for record in decoded.iter() {
            let record = record?;
            all.push(MetadataRecord::decode(record.value.unwrap_or_default())?);
        }
    }
    Ok(all)
}

/// Whether a security or table record of this resource type may have a secret as its value. Tools must not show it.
pub fn has_secret_value(resource_type: i8) -> bool {
    !CODES.contains(&(resource_type, false)) && !security::WITHOUT_SECRETS.contains(&resource_type)
}

/// The record of an advisory table that a config holds. An unreadable one stays a config, which an image ignores.
pub(crate) fn advisory_record(config: &ConfigRecord<'_>) -> Option<TableRecord> {
    let is_advisory = config.resource_type > 0 && CODES.iter().any(|(code, _)| *code == config.resource_type);
    if is_advisory { TableRecord::decode(config).ok() } else { None }
}

/// The stored form of a change to a table's field.
pub(super) fn stored_field(code: i8, key: String, (name, value): (String, Option<String>)) -> ConfigRecord<'static> {
    ConfigRecord { resource_type: code, resource_name: key.into(), name: name.into(), value: value.map(Into::into) }
}

pub(super) fn bad_field(table: &str, record: &ConfigRecord<'_>, expected: &str) -> BadRecord {
    let value = record.value.as_deref().filter(|_| !has_secret_value(record.resource_type)).unwrap_or("[hidden]");
    BadRecord::new(format!(
        "field '{}' of row '{}' in table {table} is '{}', expected {expected} (it may have been written by a newer \
         kqd)",
        excerpt(&record.name),
        excerpt(&record.resource_name),
        excerpt(value)
    ))
}

pub(super) fn unknown_record(family: &str, record: &ConfigRecord<'_>) -> BadRecord {
    BadRecord::new(format!(
        "unknown {family} record (it may have been written by a newer kqd): type {}, resource '{}', name '{}'",
        record.resource_type,
        excerpt(&record.resource_name),
        excerpt(&record.name)
    ))
}

impl MetadataRecord {
    /// Encodes the frame version, type, version and body.
    fn encode(&self) -> Vec<u8> {
        fn put<'m, M: Message<'m>>(message: &M, version: i16) -> Vec<u8> {
            put_as(M::KEY, message, version)
        }
        fn put_as<'m, M: Message<'m>>(key: i16, message: &M, version: i16) -> Vec<u8> {
            let mut w = Writer::new();
            w.uvarint(FRAME_VERSION);
            w.uvarint(key as u32);
            w.uvarint(version as u32);
            message.write(&mut w, version);
            w.into_bytes()
        }
        fn put_config(record: &ConfigRecord<'static>) -> Vec<u8> {
            match record.resource_type {
                0.. => put(record, 0),
                ..=TABLE_CODE_MAX => put_as(TABLE_RECORD, record, 0),
                _ => put_as(SECURITY_RECORD, record, 0),
            }
        }
        match self {
            MetadataRecord::Topic(r) => put(r, 0),
            MetadataRecord::Partition(r) if r.eligible_leader_replicas.is_some() || r.last_known_elr.is_some() => {
                put(r, 2)
            }
            MetadataRecord::Partition(r) => put(r, 1),
            MetadataRecord::Config(r) => put_config(r),
            MetadataRecord::Security(change) => put_config(&change.encode()),
            MetadataRecord::Table(r) => put_config(&r.encode()),
            MetadataRecord::PartitionChange(r)
                if r.eligible_leader_replicas.is_some() || r.last_known_elr.is_some() =>
            {
                put(r, 2)
            }
            MetadataRecord::PartitionChange(r) if r.directories.is_some() => put(r, 1),
            MetadataRecord::PartitionChange(r) => put(r, 0),
            MetadataRecord::RemoveTopic(r) => put(r, 0),
            MetadataRecord::FeatureLevel(r) => put(r, 0),
            MetadataRecord::ProducerIds(r) => put(r, 0),
            MetadataRecord::RegisterBroker(r) => put(r, 3),
            MetadataRecord::UnregisterBroker(r) => put(r, 0),
            MetadataRecord::BrokerChange(r) if !r.log_dirs.is_empty() => put(r, 2),
            MetadataRecord::BrokerChange(r) => put(r, 1),
            MetadataRecord::ClearElr(r) => put(r, 0),
        }
    }

    fn decode(bytes: &[u8]) -> Result<MetadataRecord, BadRecord> {
        let mut r = Reader::new(bytes);
        let bad = |e: kq_base::wire::WireError| BadRecord::new(e.to_string());
        let frame = r.uvarint().map_err(bad)?;
        let key = r.uvarint().map_err(bad)?;
        let version = r.uvarint().map_err(bad)?;
        if frame != FRAME_VERSION || version > RECORD_VERSION_MAX {
            return Err(BadRecord::new(format!(
                "unsupported frame version {frame} or record version {version} (it may \
                 have been written by a newer kqd)"
            )));
        }
        let body = &bytes[r.position()..];
        let version = version as i16;
        Ok(match key {
            0 => MetadataRecord::RegisterBroker(owned(RegisterBrokerRecord::read(body, version).map_err(bad)?)),
            1 => MetadataRecord::UnregisterBroker(UnregisterBrokerRecord::read(body, version).map_err(bad)?),
            2 => {
                let TopicRecord { name, topic_id } = TopicRecord::read(body, version).map_err(bad)?;
                MetadataRecord::Topic(TopicRecord { name: name.into_owned().into(), topic_id })
            }
            3 => MetadataRecord::Partition(PartitionRecord::read(body, version).map_err(bad)?),
            4 => {
                let r = ConfigRecord::read(body, version).map_err(bad)?;
                if let Some(record) = advisory_record(&r) {
                    return Ok(MetadataRecord::Table(record));
                }
                MetadataRecord::Config(ConfigRecord {
                    resource_type: r.resource_type,
                    resource_name: r.resource_name.into_owned().into(),
                    name: r.name.into_owned().into(),
                    value: r.value.map(|value| value.into_owned().into()),
                })
            }
            5 => MetadataRecord::PartitionChange(PartitionChangeRecord::read(body, version).map_err(bad)?),
            9 => MetadataRecord::RemoveTopic(RemoveTopicRecord::read(body, version).map_err(bad)?),
            12 => {
                let FeatureLevelRecord { name, feature_level } =
                    FeatureLevelRecord::read(body, version).map_err(bad)?;
                MetadataRecord::FeatureLevel(FeatureLevelRecord { name: name.into_owned().into(), feature_level })
            }
            15 => MetadataRecord::ProducerIds(ProducerIdsRecord::read(body, version).map_err(bad)?),
            17 => MetadataRecord::BrokerChange(BrokerRegistrationChangeRecord::read(body, version).map_err(bad)?),
            28 => {
                let ClearElrRecord { topic_name } = ClearElrRecord::read(body, version).map_err(bad)?;
                MetadataRecord::ClearElr(ClearElrRecord { topic_name: topic_name.into_owned().into() })
            }
            other if other == SECURITY_RECORD as u32 => {
                let r = ConfigRecord::read(body, version).map_err(bad)?;
                MetadataRecord::Security(SecurityChange::decode(&r).ok_or_else(|| unknown_record("security", &r))?)
            }
            other if other == TABLE_RECORD as u32 => {
                MetadataRecord::Table(TableRecord::decode(&ConfigRecord::read(body, version).map_err(bad)?)?)
            }
            other => {
                return Err(BadRecord::new(format!(
                    "unknown record type {other} (it may have been written by a newer kqd)"
                )));
            }
        })
    }
}

fn owned(r: RegisterBrokerRecord<'_>) -> RegisterBrokerRecord<'static> {
    let endpoint = |e: BrokerEndpoint<'_>| BrokerEndpoint {
        name: e.name.into_owned().into(),
        host: e.host.into_owned().into(),
        port: e.port,
        security_protocol: e.security_protocol,
    };
    let feature = |f: BrokerFeature<'_>| BrokerFeature {
        name: f.name.into_owned().into(),
        min_supported_version: f.min_supported_version,
        max_supported_version: f.max_supported_version,
    };
    RegisterBrokerRecord {
        broker_id: r.broker_id,
        is_migrating_zk_broker: r.is_migrating_zk_broker,
        incarnation_id: r.incarnation_id,
        broker_epoch: r.broker_epoch,
        end_points: r.end_points.into_iter().map(endpoint).collect(),
        features: r.features.into_iter().map(feature).collect(),
        rack: r.rack.map(|rack| rack.into_owned().into()),
        fenced: r.fenced,
        in_controlled_shutdown: r.in_controlled_shutdown,
        log_dirs: r.log_dirs,
        cordoned_log_dirs: r.cordoned_log_dirs,
    }
}
