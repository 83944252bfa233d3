//! Aborts a transaction for an operator: through its coordinator, or with a marker in one partition (KIP-664).

use super::describe_transaction;
use super::hanging::tracked_partitions;
use crate::admin::visibility::sees_all_transactional_ids;
use crate::connection::{Kafka, To};
use crate::records::producers::{Producer, Scope, describe_producers};
use crate::records::transactions::init_transactional_id;
use kq::api::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkers, WriteTxnMarkersRequest};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_cli_base::safety::{Override, Safety};
use kq_txn::State;
use std::collections::BTreeSet;

const NO_OPEN_TRANSACTION: &str = "NO_OPEN_TRANSACTION";

/// An open transaction. Two lookups return equal values only if they found the same transaction.
#[derive(Debug, PartialEq, Eq)]
pub struct Target {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub method: Method,
}

/// How a transaction is aborted.
#[derive(Debug, PartialEq, Eq)]
pub enum Method {
    /// The coordinator fences the producer and aborts the transaction in all of its partitions.
    Fence { id: String, start_time: Option<i64>, timeout_ms: i32 },
    /// The leader of one partition writes an abort marker, without the coordinator's knowledge.
    Marker { topic: String, partition: i32, start_offset: i64, coordinator_epoch: i32 },
}

impl Target {
    /// Finds the ongoing transaction of a transactional id.
    ///
    /// # Errors
    /// If there is none, or the coordinator is unavailable.
    pub fn of_id(kafka: &mut Kafka, id: &str) -> Result<Target, Failure> {
        let found = describe_transaction(kafka, id)?;
        if found.state != State::Ongoing.name() {
            let message = format!("transactional id {id} has no ongoing transaction: its state is {}", found.state);
            return Err(Failure::new(NO_OPEN_TRANSACTION, message));
        }
        let method = Method::Fence { id: found.id, start_time: found.start_time, timeout_ms: found.timeout_ms };
        Ok(Target { producer_id: found.producer_id, producer_epoch: found.producer_epoch, method })
    }

    /// Finds the open transaction that starts at an offset. It must be hanging, unless `force` is set.
    ///
    /// # Errors
    /// If there is none, or the leader or a coordinator is unavailable.
    pub fn at_offset(
        kafka: &mut Kafka,
        topic: &str,
        partition: i32,
        start_offset: i64,
        force: bool,
    ) -> Result<Target, Failure> {
        let what = format!("offset {start_offset} of {topic}-{partition}");
        let producers =
            describe_producers(kafka, &Scope { topic: Some(topic), partition: Some(partition), leader: None })?;
        let Some(producer) = producers.into_iter().find(|producer| producer.start_offset == Some(start_offset)) else {
            return Err(Failure::new(NO_OPEN_TRANSACTION, format!("no open transaction starts at {what}"))
                .hint("`kq txn describe --topic TOPIC` shows the start offsets"));
        };
        if !force {
            let on_unknown = Override { advice: "add --force", is_given: false };
            let found = find_owner(kafka, &producer, &what);
            Safety::of(&format!("the transaction at {what} hangs"), found).enforce(&Silent, on_unknown)?;
        }
        let producer_epoch = i16::try_from(producer.epoch)
            .map_err(|_| Failure::new("BAD_ANSWER", format!("{what}: invalid producer epoch {}", producer.epoch)))?;
        // A partition that has seen no marker of this producer reports -1.
        let coordinator_epoch = producer.coordinator_epoch.max(0);
        let method = Method::Marker { topic: topic.to_owned(), partition, start_offset, coordinator_epoch };
        Ok(Target { producer_id: producer.id, producer_epoch, method })
    }

    /// Aborts the transaction. A marker is not retried, because a second one could end the producer's next transaction.
    ///
    /// # Errors
    /// If the coordinator or the leader is unavailable or refuses.
    pub fn abort(&self, kafka: &mut Kafka) -> Result<(), Failure> {
        match &self.method {
            Method::Fence { id, timeout_ms, .. } => init_transactional_id(kafka, id, *timeout_ms).map(drop),
            Method::Marker { topic, partition, coordinator_epoch, .. } => {
                self.write_marker(kafka, topic, *partition, *coordinator_epoch)
            }
        }
    }

    fn write_marker(
        &self,
        kafka: &mut Kafka,
        topic: &str,
        partition: i32,
        coordinator_epoch: i32,
    ) -> Result<(), Failure> {
        let failure = |code: ErrorCode| {
            Failure::from_error_code(code, format!("cannot write the abort marker to {topic}-{partition}"), None)
        };
        let marker = WritableTxnMarker {
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic { name: topic.into(), partition_indexes: vec![partition] }],
            coordinator_epoch,
            // Under the second protocol, the leader would refuse a marker with the producer's current epoch.
            transaction_version: 0,
        };
        let leader = kafka.cluster.leader(topic, partition).map_err(failure)?.id;
        let answer =
            kafka.call::<WriteTxnMarkers>(To::Broker(leader), &WriteTxnMarkersRequest { markers: vec![marker] })?;
        let response = answer.read()?;
        let result =
            response.markers.iter().flat_map(|marker| &marker.topics).find_map(|topic| topic.partitions.first());
        match result.map_or(ErrorCode::UnknownServerError, |result| ErrorCode::from_code(result.error_code)) {
            ErrorCode::None => Ok(()),
            code => Err(failure(code)),
        }
    }
}

/// The producer has begun another transaction since the operator looked at it.
pub fn transaction_changed() -> Failure {
    Failure::new("TRANSACTION_CHANGED", "the transaction has changed; nothing was aborted")
}

/// Finds the transactional id whose coordinator is going to end the producer's transaction.
fn find_owner(kafka: &mut Kafka, producer: &Producer, what: &str) -> Result<Option<Failure>, Failure> {
    let tracked = tracked_partitions(kafka, BTreeSet::from([producer.id]))?;
    let Some(id) = tracked.get(&(producer.id, producer.partition.clone())) else {
        return sees_all_transactional_ids(kafka).map(|()| None);
    };
    let message = format!("the transaction at {what} is not hanging: it belongs to transactional id {id}");
    let hint = "abort all of it with `kq txn abort ID`; with --force, its other partitions could still commit";
    Ok(Some(Failure::new("NOT_HANGING", message).hint(hint)))
}
