//! Decodes cluster metadata records to JSON, using the field names, types and versions in their schema declarations.

use crate::records::console::base64;
use kq_base::record::{batch, records};
use kq_base::types::Uuid;
use kq_base::wire::{Field, FieldInfo, Message, Reader, StructInfo, WireError};
use kq_meta::has_secret_value;
use kq_meta::quorum::{JournalRecord, Voter, node_of};
use kq_meta::record::{
    BrokerRegistrationChangeRecord, ClearElrRecord, ConfigRecord, PartitionChangeRecord, PartitionRecord,
    ProducerIdsRecord, RegisterBrokerRecord, RemoveTopicRecord, SECURITY_RECORD, TABLE_RECORD, TopicRecord,
    UnregisterBrokerRecord,
};
use serde_json::{Map, Value, json};

/// Maximum decompressed size of a batch of metadata records.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// The name, type ID and fields of a record type.
struct RecordSchema(&'static str, i16, &'static StructInfo);

fn schema_of<M: Message<'static> + Field<'static>>() -> Option<RecordSchema> {
    Some(RecordSchema(M::NAME, M::KEY, M::INNER?))
}

/// Converts a record to JSON. Raft log records have a key and contain nested records. Records of unknown
/// types are shown as base64. Damaged records are not, because they may contain SCRAM keys.
pub fn to_json(key: Option<&[u8]>, value: &[u8]) -> Value {
    let shown = match key {
        Some(&[key]) => of_raft_log(key, value),
        _ => parse(value).map_err(|error| error.to_string()),
    };
    shown.unwrap_or_else(|error| json!({ "error": error }))
}

fn of_raft_log(key: u8, value: &[u8]) -> Result<Value, String> {
    Ok(match JournalRecord::read(key, value).map_err(|error| error.to_string())? {
        JournalRecord::Entry { index, term, data } => {
            json!({ "type": "ENTRY", "index": index, "term": term, "records": nested_records(data)? })
        }
        JournalRecord::Change { index, term, data } => {
            json!({ "type": "VOTERS", "index": index, "term": term, "data": base64_of(data) })
        }
        JournalRecord::Snapshot { index, term, voters, data, .. } => {
            let voter = |voter: &Voter| json!({ "id": voter.node(), "directoryId": voter.directory.to_text() });
            let voters: Vec<Value> = voters.iter().map(voter).collect();
            json!({ "type": "SNAPSHOT", "index": index, "term": term, "voters": voters, "records": nested_records(data)? })
        }
        JournalRecord::Promises { term, vote, commit, .. } => {
            json!({ "type": "PROMISES", "term": term, "vote": node_of(vote), "commit": commit })
        }
        JournalRecord::Elsewhere => json!({ "type": "ELSEWHERE" }),
    })
}

/// Converts all records in `batches` to JSON.
fn nested_records(batches: &[u8]) -> Result<Vec<Value>, String> {
    let mut all = Vec::new();
    for batch in batch::batches(batches) {
        let (_, bytes) = batch.map_err(|error| error.to_string())?;
        let decoded = records::decode(bytes, BATCH_BYTES_MAX).map_err(|error| error.to_string())?;
        for record in &decoded {
            let value = record.map_err(|error| error.to_string())?.value.unwrap_or_default();
            all.push(to_json(None, value));
        }
    }
    Ok(all)
}

fn base64_of(bytes: &[u8]) -> Value {
    let mut text = Vec::new();
    base64::encode(bytes, &mut text);
    json!({ "base64": String::from_utf8_lossy(&text) })
}

fn parse(value: &[u8]) -> Result<Value, WireError> {
    let mut r = Reader::new(value);
    let _frame = r.uvarint()?;
    let kind = r.uvarint()?;
    let version = r.uvarint()?;
    if kind == SECURITY_RECORD as u32 {
        return own_record("SECURITY_RECORD", r.take(r.remaining())?, version as i16);
    }
    if kind == TABLE_RECORD as u32 {
        return own_record("TABLE_RECORD", r.take(r.remaining())?, version as i16);
    }
    let all = [
        schema_of::<TopicRecord<'static>>(),
        schema_of::<PartitionRecord>(),
        schema_of::<ConfigRecord<'static>>(),
        schema_of::<PartitionChangeRecord>(),
        schema_of::<RemoveTopicRecord>(),
        schema_of::<ProducerIdsRecord>(),
        schema_of::<RegisterBrokerRecord<'static>>(),
        schema_of::<UnregisterBrokerRecord>(),
        schema_of::<BrokerRegistrationChangeRecord>(),
        schema_of::<ClearElrRecord<'static>>(),
    ];
    let version = version as i16;
    let found = all.into_iter().flatten().find(|known| i32::from(known.1) == kind as i32);
    let Some(RecordSchema(name, _, info)) = found else {
        let data = base64_of(r.take(r.remaining())?);
        return Ok(json!({ "type": kind, "version": version, "data": data }));
    };
    Ok(json!({ "type": capitals(name), "version": version, "data": fields(&mut r, info, version)? }))
}

/// Decodes an ACL, quota or SCRAM credential, and hides the keys of the last.
fn own_record(name: &str, body: &[u8], version: i16) -> Result<Value, WireError> {
    let record = ConfigRecord::read(body, version)?;
    let value =
        record.value.as_deref().map(|value| if has_secret_value(record.resource_type) { "[hidden]" } else { value });
    let data = json!({
        "resourceType": record.resource_type,
        "resourceName": record.resource_name,
        "name": record.name,
        "value": value,
    });
    Ok(json!({ "type": name, "version": version, "data": data }))
}

/// Converts `TopicRecord` to `TOPIC_RECORD`.
fn capitals(name: &str) -> String {
    let mut text = String::new();
    for (index, c) in name.chars().enumerate() {
        if c.is_uppercase() && index > 0 {
            text.push('_');
        }
        text.extend(c.to_uppercase());
    }
    text
}

/// Converts `topic_id` to `topicId`.
fn camel(name: &str) -> String {
    let mut words = name.split('_');
    let mut text = words.next().unwrap_or_default().to_string();
    for word in words {
        let mut chars = word.chars();
        text.extend(chars.next().into_iter().flat_map(char::to_uppercase));
        text.push_str(chars.as_str());
    }
    text
}

/// Decodes a struct in a flexible version: the regular fields in order, then the tagged fields.
fn fields(r: &mut Reader<'_>, info: &StructInfo, version: i16) -> Result<Value, WireError> {
    let fields = (info.fields)();
    let has = |field: &FieldInfo| field.versions.0 <= version && version <= field.versions.1;
    let mut object = Map::new();
    for field in fields.iter().filter(|field| field.tag.is_none() && has(field)) {
        object.insert(camel(field.name), value_of(r, field.ty, field.inner, version)?);
    }
    for _ in 0..r.uvarint()? {
        let tag = r.uvarint()?;
        let length = r.uvarint()? as usize;
        let mut inside = Reader::new(r.take(length)?);
        if let Some(field) = fields.iter().find(|field| field.tag == Some(tag) && has(field)) {
            object.insert(camel(field.name), value_of(&mut inside, field.ty, field.inner, version)?);
        }
    }
    Ok(Value::Object(object))
}

fn value_of(r: &mut Reader<'_>, ty: &str, inner: Option<&StructInfo>, version: i16) -> Result<Value, WireError> {
    let ty: String = ty.chars().filter(|c| !c.is_whitespace()).collect();
    let within = |outer: &str| ty.strip_prefix(outer).and_then(|ty| ty.strip_suffix('>')).map(str::to_string);
    if let Some(element) =
        within("Option<Vec<").map(|ty| ty.trim_end_matches('>').to_string()).or_else(|| within("Vec<"))
    {
        let Some(count) = r.uvarint()?.checked_sub(1) else { return Ok(Value::Null) };
        let mut items = Vec::with_capacity(r.reserve(count as usize, 32)?);
        for _ in 0..count {
            items.push(value_of(r, &element, inner, version)?);
        }
        return Ok(Value::Array(items));
    }
    let bytes = |r: &mut Reader<'_>| match r.uvarint()?.checked_sub(1) {
        Some(length) => r.take(length as usize).map(|bytes| Some(bytes.to_vec())),
        None => Ok(None),
    };
    let plain = within("Option<").unwrap_or(ty);
    Ok(match plain.as_str() {
        "i8" => json!(r.i8()?),
        "i16" => json!(r.i16()?),
        "u16" => json!(r.u16()?),
        "i32" => json!(r.i32()?),
        "u32" => json!(r.u32()?),
        "i64" => json!(r.i64()?),
        "f64" => json!(r.f64()?),
        "bool" => json!(r.i8()? != 0),
        "Uuid" => {
            let id = r.take(16)?.try_into().map(Uuid).unwrap_or_default();
            json!(id.to_text())
        }
        text if text.starts_with("Str") => {
            json!(bytes(r)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
        }
        raw if raw.starts_with("Bytes") => bytes(r)?.map_or(Value::Null, |bytes| base64_of(&bytes)),
        _ => match inner {
            Some(info) => fields(r, info, version)?,
            None => Value::Null,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::security::Mechanism;
    use kq_meta::quorum::{Quorum, QuorumConfig};
    use kq_meta::{MetadataRecord, SecurityChange};
    use kq_security::sasl::scram::ScramCredential;

    #[test]
    fn declared_records_by_name() {
        let id = Uuid::from_text("GWWRBfA4S5qG1yQbCgT5sg").unwrap();
        let text = |record: &MetadataRecord| {
            let batch = kq_meta::encode_records(0, std::slice::from_ref(record));
            let decoded = kq_base::record::decode(&batch, 1 << 20).unwrap();
            let found = decoded.iter().next().unwrap().unwrap();
            to_json(None, found.value.unwrap()).to_string()
        };
        assert_eq!(
            text(&MetadataRecord::topic("orders", id)),
            r#"{"type":"TOPIC_RECORD","version":0,"data":{"name":"orders","topicId":"GWWRBfA4S5qG1yQbCgT5sg"}}"#
        );
        let partition = text(&MetadataRecord::partition(id, 3, vec![1, 2]));
        assert!(partition.contains(r#""partitionId":3"#) && partition.contains(r#""replicas":[1,2]"#), "{partition}");
    }

    #[test]
    fn scram_keys_are_hidden() {
        let mechanism = Mechanism::ScramSha256;
        let credential = Some(ScramCredential::from_salted_password(mechanism, vec![1], 4096, &[2; 32]));
        let record =
            MetadataRecord::Security(SecurityChange::Credential { user: "alice".to_owned(), mechanism, credential });
        let data = json!({ "resourceType": -3, "resourceName": "alice", "name": "SCRAM-SHA-256", "value": "[hidden]" });
        let shown = nested_records(&kq_meta::encode_records(0, &[record])).unwrap();
        assert_eq!(shown, [json!({ "type": "SECURITY_RECORD", "version": 0, "data": data })]);
    }

    #[test]
    fn what_is_not_known_is_shown_as_bytes() {
        assert_eq!(to_json(None, &[1, 100, 0, 7]), json!({"type": 100, "version": 0, "data": {"base64": "Bw=="}}));
        assert!(to_json(None, &[1, 2]).get("error").is_some());
    }

    #[test]
    fn the_raft_log_of_a_quorum_shows_what_is_in_it() {
        let config = QuorumConfig {
            node: 4,
            founders: vec![4],
            alone: true,
            election_ms: 100,
            heartbeat_ms: 20,
            ..QuorumConfig::default()
        };
        let (mut quorum, _) = Quorum::open(config, 0, &[]).unwrap();
        quorum.campaign();
        let record = MetadataRecord::remove_topic(Uuid([0; 16]));
        quorum.propose(kq_meta::encode_records(0, std::slice::from_ref(&record))).unwrap();
        let write = quorum.ready(0).unwrap().journal.unwrap().batch;
        let decoded = kq_base::record::decode(&write, 1 << 20).unwrap();
        let shown: Vec<Value> = decoded
            .iter()
            .map(|record| record.map(|record| to_json(record.key, record.value.unwrap())).unwrap())
            .collect();
        let topic = json!({ "topicId": "AAAAAAAAAAAAAAAAAAAAAA" });
        let removed = json!({ "type": "REMOVE_TOPIC_RECORD", "version": 0, "data": topic });
        let voter = json!({ "id": 4, "directoryId": "AAAAAAAAAAAAAAAAAAAAAA" });
        let expected = [
            json!({ "type": "SNAPSHOT", "index": 0, "term": 0, "voters": [voter], "records": [] }),
            json!({ "type": "ENTRY", "index": 1, "term": 1, "records": [] }),
            json!({ "type": "ENTRY", "index": 2, "term": 1, "records": [removed] }),
            json!({ "type": "PROMISES", "term": 1, "vote": 4, "commit": 0 }),
        ];
        assert_eq!(shown, expected);
    }
}
