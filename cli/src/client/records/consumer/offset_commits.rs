//! Formats the offset commits in `__consumer_offsets` as Kafka's `OffsetsMessageFormatter` does.

use kq_group::GroupRecord;
use kq_group::record::{OffsetCommitKey, OffsetCommitValue};
use serde_json::{Value, json};

/// The output of the formatter, which changed when the class moved to another package.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommitFormat {
    /// Kafka 4: JSON objects, with no separator between them.
    Json,
    /// Kafka 2 and 3: lines like `[group,topic,0]::OffsetAndMetadata(offset=5, …)`.
    Lines,
}

/// Appends a record to `out` if it is an offset commit or the tombstone of one.
///
/// # Errors
/// Fails if the record is malformed.
pub(crate) fn write(
    format: CommitFormat,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    // A key starts with a two-byte type, and a value with a two-byte version.
    let Some(key @ &[0, kind @ (0 | 1), ..]) = key else { return Ok(()) };
    let version = value.and_then(|value| value.first_chunk::<2>()).map_or(0, |bytes| i16::from_be_bytes(*bytes));
    let Some(GroupRecord::Offset(key, value)) = GroupRecord::decode(key, value).map_err(|error| error.to_string())?
    else {
        return Ok(());
    };
    let text = match format {
        CommitFormat::Json => {
            let data = json!({ "group": key.group, "topic": key.topic, "partition": key.partition });
            let value = value.map(|value| json!({ "version": version, "data": value_json(&value, version) }));
            json!({ "key": { "type": kind, "data": data }, "value": value }).to_string()
        }
        CommitFormat::Lines => line(&key, value.as_ref()),
    };
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

fn value_json(value: &OffsetCommitValue<'_>, version: i16) -> Value {
    let mut data = json!({ "offset": value.offset });
    if version >= 3 {
        data["leaderEpoch"] = json!(value.leader_epoch);
    }
    data["metadata"] = json!(value.metadata);
    data["commitTimestamp"] = json!(value.commit_timestamp);
    if version == 1 {
        data["expireTimestamp"] = json!(value.expire_timestamp);
    }
    if !value.topic_id.is_zero() {
        data["topicId"] = json!(value.topic_id.to_text());
    }
    data
}

fn line(key: &OffsetCommitKey<'_>, value: Option<&OffsetCommitValue<'_>>) -> String {
    let partition = format!("[{},{},{}]", key.group, key.topic, key.partition);
    let Some(value) = value else { return format!("{partition}::NULL\n") };
    let epoch = match value.leader_epoch {
        -1 => "Optional.empty".to_string(),
        epoch => format!("Optional[{epoch}]"),
    };
    let expiry = match value.expire_timestamp {
        -1 => "None".to_string(),
        time => format!("Some({time})"),
    };
    format!(
        "{partition}::OffsetAndMetadata(offset={}, leaderEpoch={epoch}, metadata={}, commitTimestamp={}, \
         expireTimestamp={expiry})\n",
        value.offset, value.metadata, value.commit_timestamp
    )
}
