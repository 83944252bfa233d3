//! Separates the results of an offset lookup into offsets and failures.

use crate::connection::TopicPartition;
use crate::records::offsets::OffsetAndTimestamp;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// Returns the successful lookups and appends the errors to `failures`.
pub fn split(
    found: BTreeMap<TopicPartition, Result<OffsetAndTimestamp, ErrorCode>>,
    failures: &mut Vec<Failure>,
) -> BTreeMap<TopicPartition, OffsetAndTimestamp> {
    let mut good = BTreeMap::new();
    for ((topic, partition), result) in found {
        match result {
            Ok(found) => drop(good.insert((topic, partition), found)),
            Err(code) => {
                failures.push(Failure::from_error_code(code, format!("topic {topic}, partition {partition}"), None))
            }
        }
    }
    good
}
