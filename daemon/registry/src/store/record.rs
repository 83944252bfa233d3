//! The keys and values of `_schemas`, in the format of Confluent's registry.

use crate::error::excerpt;
use crate::schema::{Guid, Schema, read_int};
use serde_json::{Map, Value, json};

/// The subject of a NOOP key whose value keeps the highest ID after its schema is deleted. Other registries skip it.
const HIGHEST_ID_SUBJECT: &str = "__kq_highest_id";

/// The fields of a config or mode, without the subject.
pub(crate) type Settings = Map<String, Value>;

/// A record to append. A missing value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub key: Vec<u8>,
    pub value: Option<Vec<u8>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setting {
    Config,
    Mode,
}

/// The meaning of a key, which has several spellings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    /// Without a subject, it is global.
    Setting(Setting, Option<String>),
    DeleteSubject(String),
    ClearSubject(Option<String>),
    HighestId,
}

/// A decoded record.
pub(crate) struct Change {
    pub key: Key,
    /// The offset at which Redpanda expected the record.
    pub seq: Option<i64>,
    pub value: Option<Content>,
}

pub(crate) enum Content {
    Version(Box<VersionValue>),
    Fields(Settings),
}

pub(crate) struct VersionValue {
    pub id: i32,
    pub schema: Schema,
    pub guid: Guid,
    pub is_deleted: bool,
    /// The fields that kq does not use.
    pub other_fields: Settings,
}

impl Record {
    /// The record that marks all IDs up to `id` as used.
    pub(crate) fn highest_id(id: i32) -> Record {
        Key::HighestId.record(json!({ "id": id }))
    }
}

impl Key {
    /// The spelling that kq and Confluent's registry write.
    pub(super) fn bytes(&self) -> Vec<u8> {
        let (keytype, subject) = match self {
            Key::Schema { subject, version } => {
                let key = json!({ "keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1 });
                return key.to_string().into_bytes();
            }
            Key::Setting(Setting::Config, subject) => ("CONFIG", subject.as_deref()),
            Key::Setting(Setting::Mode, subject) => ("MODE", subject.as_deref()),
            Key::DeleteSubject(subject) => ("DELETE_SUBJECT", Some(subject.as_str())),
            Key::ClearSubject(subject) => ("CLEAR_SUBJECT", subject.as_deref()),
            Key::HighestId => ("NOOP", Some(HIGHEST_ID_SUBJECT)),
        };
        let key = match subject {
            Some(subject) => json!({ "keytype": keytype, "subject": subject, "magic": 0 }),
            None => json!({ "keytype": keytype, "magic": 0 }),
        };
        key.to_string().into_bytes()
    }

    pub(crate) fn record(&self, value: Value) -> Record {
        Record { key: self.bytes(), value: Some(value.to_string().into_bytes()) }
    }
}

/// Decodes a record, or returns `None` for a type of key that does not affect the state.
pub(crate) fn parse(key: &[u8], value: Option<&[u8]>) -> Result<Option<Change>, String> {
    let describe = |why: &str| format!("{why}, with key {}", excerpt(String::from_utf8_lossy(key)));
    let fields: Value = serde_json::from_slice(key).map_err(|_| describe("skipped a record whose key is not JSON"))?;
    let subject = fields["subject"].as_str().map(str::to_owned);
    let incomplete = || describe("skipped a record whose key is incomplete");
    let key = match fields["keytype"].as_str().ok_or_else(incomplete)? {
        "SCHEMA" => {
            let (subject, version) = subject.zip(read_int(&fields["version"])).ok_or_else(incomplete)?;
            Key::Schema { subject, version }
        }
        "CONFIG" => Key::Setting(Setting::Config, subject),
        "MODE" => Key::Setting(Setting::Mode, subject),
        "DELETE_SUBJECT" => Key::DeleteSubject(subject.ok_or_else(incomplete)?),
        "CLEAR_SUBJECT" => Key::ClearSubject(subject),
        "NOOP" if subject.as_deref() == Some(HIGHEST_ID_SUBJECT) => Key::HighestId,
        _ => return Ok(None),
    };
    // Karapace writes an empty value as a tombstone.
    let value = value.filter(|value| !value.is_empty()).map(serde_json::from_slice::<Option<Settings>>).transpose();
    let value = value.map_err(|_| describe("skipped a record whose value is not a JSON object"))?.flatten();
    let value = value.map(|mut fields| {
        fields.shift_remove("subject");
        if matches!(key, Key::Schema { .. }) { parse_version(fields) } else { Content::Fields(fields) }
    });
    Ok(Some(Change { key, seq: fields["seq"].as_i64(), value }))
}

/// A value that is not a version is returned as fields, so that its ID still counts as used.
fn parse_version(mut fields: Settings) -> Content {
    let Some(id) = fields.get("id").and_then(read_int) else { return Content::Fields(fields) };
    let Ok(schema) = Schema::take_from(&mut fields) else { return Content::Fields(fields) };
    let guid = fields.get("guid").and_then(Value::as_str).and_then(Guid::parse).unwrap_or_else(|| schema.guid());
    let is_deleted = fields.get("deleted").is_some_and(|deleted| *deleted == true);
    let other_fields = fields.into_iter().filter(|(name, _)| !["id", "version", "deleted"].contains(&name.as_str()));
    Content::Version(Box::new(VersionValue { id, schema, guid, is_deleted, other_fields: other_fields.collect() }))
}
