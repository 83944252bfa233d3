//! Finds hanging transactions (KIP-664).
//!
//! A transaction hangs if it is open in a partition, but no coordinator will write its marker there.

use super::{Filter, describe_transaction, list_transactions};
use crate::connection::{Kafka, TopicPartition};
use crate::records::producers::{Producer, Scope, describe_producers};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Returns the hanging transactions whose last record is at least `older_than` old.
///
/// # Errors
/// Those of [`describe_producers`], or if a coordinator is unavailable.
pub fn find_hanging(kafka: &mut Kafka, scope: &Scope<'_>, older_than: Duration) -> Result<Vec<Producer>, Failure> {
    let mut open = describe_producers(kafka, scope)?;
    open.retain(|producer| producer.start_offset.is_some() && u128::from(producer.idle_ms()) >= older_than.as_millis());
    let tracked = tracked_partitions(kafka, open.iter().map(|producer| producer.id).collect_set())?;
    let suspects: BTreeSet<(TopicPartition, i64, Option<i64>)> = open
        .into_iter()
        .filter(|producer| !tracked.contains_key(&(producer.id, producer.partition.clone())))
        .map(|producer| (producer.partition, producer.id, producer.start_offset))
        .collect_set();
    if suspects.is_empty() {
        return Ok(Vec::new());
    }
    // A transaction that ended normally in the meantime is also unknown to its coordinator, but no longer open.
    let mut hanging = describe_producers(kafka, scope)?;
    hanging.retain(|producer| suspects.contains(&(producer.partition.clone(), producer.id, producer.start_offset)));
    Ok(hanging)
}

/// Returns the producer IDs and partitions for which a coordinator will write a marker, with the transactional id.
pub(super) fn tracked_partitions(
    kafka: &mut Kafka,
    producer_ids: BTreeSet<i64>,
) -> Result<BTreeMap<(i64, TopicPartition), String>, Failure> {
    let mut tracked = BTreeMap::new();
    if producer_ids.is_empty() {
        return Ok(tracked);
    }
    let filter = Filter { producer_ids: producer_ids.into_iter().collect(), ..Filter::default() };
    for listing in list_transactions(kafka, &filter)? {
        let description = match describe_transaction(kafka, &listing.id) {
            Err(failure) if failure.is(ErrorCode::TransactionalIdNotFound) => continue,
            result => result?,
        };
        for partition in description.partitions {
            tracked.insert((description.producer_id, partition), listing.id.clone());
        }
    }
    Ok(tracked)
}
