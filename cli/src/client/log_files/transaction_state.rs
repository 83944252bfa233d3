//! Decodes `__transaction_state` records to the JSON that Kafka's `--transaction-log-decoder` prints.

use kq_base::wire::Message;
use kq_txn::record::{TransactionLogKey, TransactionLogValue};
use serde_json::{Value, json};

/// Formats the key and payload of the record at `offset`, or the reason why it cannot be decoded.
pub fn to_text(offset: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
    let text = match split_prefix(key.unwrap_or_default()) {
        Ok((kind, key)) if kind == TransactionLogKey::KEY => decode(key, value),
        Ok((kind, _)) => Ok(format!("key: Unknown record type {kind} at offset {offset}, skipping.")),
        Err(error) => Err(error),
    };
    text.unwrap_or_else(|error| format!("key: Error at offset {offset}, skipping. {error}"))
}

/// Splits off the type of a key or the version of a value.
pub(super) fn split_prefix(bytes: &[u8]) -> Result<(i16, &[u8]), String> {
    let (prefix, body) = bytes.split_first_chunk::<2>().ok_or("the key or value is missing or truncated")?;
    Ok((i16::from_be_bytes(*prefix), body))
}

fn decode(key: &[u8], value: Option<&[u8]>) -> Result<String, String> {
    let id = TransactionLogKey::read(key, 0).map_err(|error| error.to_string())?.transactional_id;
    let key = json!({ "type": "0", "data": { "transactionalId": id } });
    let Some(value) = value else { return Ok(format!("key: {key} payload: <DELETE>")) };
    let (version, body) = split_prefix(value)?;
    let (oldest, latest) = TransactionLogValue::VERSIONS;
    if !(oldest..=latest).contains(&version) {
        return Err(format!("unknown value version {version}"));
    }
    let value = TransactionLogValue::read(body, version).map_err(|error| error.to_string())?;
    let payload = json!({ "version": version.to_string(), "data": value_json(&value) });
    Ok(format!("key: {key} payload: {payload}"))
}

/// The fields in the order of the schema. Tagged fields are left out if they have their default value.
fn value_json(value: &TransactionLogValue<'_>) -> Value {
    let mut data = json!({ "producerId": value.producer_id });
    if value.previous_producer_id != -1 {
        data["previousProducerId"] = json!(value.previous_producer_id);
    }
    if value.next_producer_id != -1 {
        data["nextProducerId"] = json!(value.next_producer_id);
    }
    data["producerEpoch"] = json!(value.producer_epoch);
    if value.next_producer_epoch != -1 {
        data["nextProducerEpoch"] = json!(value.next_producer_epoch);
    }
    data["transactionTimeoutMs"] = json!(value.transaction_timeout_ms);
    data["transactionStatus"] = json!(value.transaction_status);
    data["transactionPartitions"] = match &value.transaction_partitions {
        Some(topics) => {
            topics.iter().map(|one| json!({ "topic": one.topic, "partitionIds": one.partition_ids })).collect()
        }
        None => Value::Null,
    };
    data["transactionLastUpdateTimestampMs"] = json!(value.transaction_last_update_timestamp_ms);
    data["transactionStartTimestampMs"] = json!(value.transaction_start_timestamp_ms);
    if value.client_transaction_version != 0 {
        data["clientTransactionVersion"] = json!(value.client_transaction_version);
    }
    data
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstones_and_undecodable_records() {
        let key: &[u8] = &[0, 0, 0, 2, b't', b'x'];
        let tombstone = r#"key: {"type":"0","data":{"transactionalId":"tx"}} payload: <DELETE>"#;
        assert_eq!(to_text(3, Some(key), None), tombstone);
        assert_eq!(to_text(3, Some(&[0, 9]), None), "key: Unknown record type 9 at offset 3, skipping.");
        let values: [&[u8]; 3] = [&[], &[0, 1, 0], &[0, 9]];
        for value in values {
            assert!(to_text(3, Some(key), Some(value)).starts_with("key: Error at offset 3, skipping. "), "{value:?}");
        }
        assert!(to_text(3, None, None).starts_with("key: Error at offset 3, skipping. "));
    }
}
