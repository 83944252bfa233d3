//! Decodes `__share_group_state` records to the JSON that Kafka's `--share-group-state-decoder` prints.

use super::transaction_state::split_prefix;
use kq_base::wire::Message;
use kq_share::state::record::{ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue, StateBatch};
use serde_json::{Value, json};

/// Formats the key and payload of the record at `offset`, or the reason why it cannot be decoded.
pub fn to_text(offset: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
    let text = match split_prefix(key.unwrap_or_default()) {
        Ok((kind, key)) if kind == ShareSnapshotKey::KEY || kind == ShareUpdateKey::KEY => decode(kind, key, value),
        Ok((kind, _)) => Ok(format!("key: Unknown record type {kind} at offset {offset}, skipping.")),
        Err(error) => Err(error),
    };
    text.unwrap_or_else(|error| format!("key: Error at offset {offset}, skipping. {error}"))
}

fn decode(kind: i16, key: &[u8], value: Option<&[u8]>) -> Result<String, String> {
    // The two key types have the same fields.
    let key = ShareSnapshotKey::read(key, 0).map_err(|error| error.to_string())?;
    let fields = json!({ "groupId": key.group_id, "topicId": key.topic_id.to_text(), "partition": key.partition });
    let key = json!({ "type": kind.to_string(), "data": fields });
    let Some(value) = value else { return Ok(format!("key: {key} payload: <DELETE>")) };
    let (version, body) = split_prefix(value)?;
    if version != 0 {
        return Err(format!("unknown value version {version}"));
    }
    let data = if kind == ShareSnapshotKey::KEY {
        ShareSnapshotValue::read(body, version).map(|value| snapshot_json(&value))
    } else {
        ShareUpdateValue::read(body, version).map(|value| update_json(&value))
    };
    let data = data.map_err(|error| error.to_string())?;
    let payload = json!({ "version": "0", "data": data });
    Ok(format!("key: {key} payload: {payload}"))
}

/// The fields in the order of the schema. The tagged field is left out if it has its default value.
fn snapshot_json(value: &ShareSnapshotValue) -> Value {
    let mut data = json!({
        "snapshotEpoch": value.snapshot_epoch,
        "stateEpoch": value.state_epoch,
        "leaderEpoch": value.leader_epoch,
        "startOffset": value.start_offset,
    });
    if value.delivery_complete_count != -1 {
        data["deliveryCompleteCount"] = json!(value.delivery_complete_count);
    }
    data["createTimestamp"] = json!(value.create_timestamp);
    data["writeTimestamp"] = json!(value.write_timestamp);
    data["stateBatches"] = value.state_batches.iter().map(batch_json).collect();
    data
}

fn update_json(value: &ShareUpdateValue) -> Value {
    let mut data = json!({
        "snapshotEpoch": value.snapshot_epoch,
        "leaderEpoch": value.leader_epoch,
        "startOffset": value.start_offset,
    });
    if value.delivery_complete_count != -1 {
        data["deliveryCompleteCount"] = json!(value.delivery_complete_count);
    }
    data["stateBatches"] = value.state_batches.iter().map(batch_json).collect();
    data
}

fn batch_json(batch: &StateBatch) -> Value {
    json!({
        "firstOffset": batch.first_offset,
        "lastOffset": batch.last_offset,
        "deliveryState": batch.delivery_state,
        "deliveryCount": batch.delivery_count,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::wire::Writer;

    #[test]
    fn updates_tombstones_and_undecodable_records() {
        let mut key: Vec<u8> = vec![0, 1, 0, 1, b'g'];
        key.extend([0; 20]);
        let batch = StateBatch { first_offset: 5, last_offset: 9, delivery_state: 2, delivery_count: 1 };
        let mut writer = Writer::new();
        ShareUpdateValue { start_offset: 4, state_batches: vec![batch], ..Default::default() }.write(&mut writer, 0);
        let mut value: Vec<u8> = vec![0, 0];
        value.extend_from_slice(writer.as_bytes());
        let text = |value: Option<&[u8]>| to_text(3, Some(key.as_slice()), value);
        let fields = r#"{"groupId":"g","topicId":"AAAAAAAAAAAAAAAAAAAAAA","partition":0}"#;
        assert_eq!(text(None), format!(r#"key: {{"type":"1","data":{fields}}} payload: <DELETE>"#));
        let batches = r#"[{"firstOffset":5,"lastOffset":9,"deliveryState":2,"deliveryCount":1}]"#;
        assert!(text(Some(value.as_slice())).contains(&format!(r#""startOffset":4,"stateBatches":{batches}"#)));
        assert!(text(Some(&value[..9])).starts_with("key: Error at offset 3, skipping. "));
    }
}
