//! The single transaction of a console producer (KIP-98).
//!
//! Brokers choose the protocol by request version, and serve the first one at every `transaction.version`. So all
//! requests stay below the versions of the second (KIP-890). Its epoch bump per transaction would add nothing here,
//! because each run gets a new epoch and uses it for one transaction.

use crate::connection::{Kafka, To};
use crate::records::transactions::{
    NOT_COMMITTABLE, call_transaction_coordinator, check, init_transactional_id, is_retriable,
};
use kq::api::add_partitions_to_txn::{AddPartitionsToTxn, AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use kq::api::end_txn::{EndTxn, EndTxnRequest};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::BTreeSet;
use std::time::Duration;

/// Last Produce version of the first protocol.
pub(crate) const PRODUCE_VERSION_MAX: i16 = 11;
/// Last AddPartitionsToTxn version for clients. Later versions are for brokers.
const ADD_PARTITIONS_VERSION_MAX: i16 = 3;
/// Last EndTxn version of the first protocol.
const END_TXN_VERSION_MAX: i16 = 4;
/// How long to wait for the markers once the outcome is decided.
const MARKER_WAIT: Duration = Duration::from_secs(5);

/// The settings of a transactional producer.
#[derive(Clone, Debug)]
pub struct TransactionConfig {
    /// `transactional.id`
    pub id: String,
    /// `transaction.timeout.ms`
    pub timeout_ms: i32,
}

/// A transaction that writes to one topic.
pub struct Transaction {
    id: String,
    producer_id: i64,
    producer_epoch: i16,
    /// The partitions that the coordinator was asked to add.
    partitions: BTreeSet<i32>,
}

impl Transaction {
    /// Gets a producer ID and epoch. This fences any earlier producer with the same id and aborts its transaction.
    ///
    /// # Errors
    /// Fails if the coordinator is unavailable or rejects the settings.
    pub fn begin(kafka: &mut Kafka, config: &TransactionConfig) -> Result<Transaction, Failure> {
        let (producer_id, producer_epoch) = init_transactional_id(kafka, &config.id, config.timeout_ms)?;
        Ok(Transaction { id: config.id.clone(), producer_id, producer_epoch, partitions: BTreeSet::new() })
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    /// The producer ID and epoch.
    pub fn producer(&self) -> (i64, i16) {
        (self.producer_id, self.producer_epoch)
    }

    /// Adds the partitions that are not in the transaction yet.
    ///
    /// # Errors
    /// Fails if the coordinator is unavailable or refuses. The transaction must then be aborted.
    pub fn add_partitions(
        &mut self,
        kafka: &mut Kafka,
        topic: &str,
        partitions: impl Iterator<Item = i32>,
    ) -> Result<(), Failure> {
        let partitions: Vec<i32> = partitions.filter(|index| self.partitions.insert(*index)).collect();
        if partitions.is_empty() {
            return Ok(());
        }
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.as_str().into(),
            v3_and_below_producer_id: self.producer_id,
            v3_and_below_producer_epoch: self.producer_epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: topic.into(), partitions }],
            ..Default::default()
        };
        kafka.reset_deadline();
        call_transaction_coordinator(kafka, &self.id, |kafka, coordinator| {
            let to = To::Broker(coordinator);
            let answer = kafka.call_up_to::<AddPartitionsToTxn>(to, &request, ADD_PARTITIONS_VERSION_MAX)?;
            let topics = answer.read()?.results_by_topic_v3_and_below;
            let mut results: Vec<_> = topics.iter().flat_map(|result| &result.results_by_partition).collect();
            // OPERATION_NOT_ATTEMPTED only means that another partition has failed, so report that one.
            results.sort_by_key(|result| {
                ErrorCode::from_code(result.partition_error_code) == ErrorCode::OperationNotAttempted
            });
            for result in results {
                let what = format!("cannot add {topic}-{} to transaction {}", result.partition_index, self.id);
                check(result.partition_error_code, what)?;
            }
            Ok(())
        })
    }

    /// Commits, and waits briefly until the records are visible to `read_committed` consumers.
    ///
    /// # Errors
    /// The coordinator's refusal, or `COMMIT_UNKNOWN` if a request may have taken effect without a confirmation.
    pub fn commit(&self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        if self.partitions.is_empty() {
            return Ok(());
        }
        let mut is_outcome_unknown = false;
        kafka.reset_deadline();
        let committed = call_transaction_coordinator(kafka, &self.id, |kafka, coordinator| {
            // On a new connection the request is sent only once, so every lost response is seen here.
            kafka.drop_link(To::Broker(coordinator));
            kafka.link(To::Broker(coordinator))?;
            let result = self.end(kafka, coordinator, true);
            is_outcome_unknown |= result.as_ref().is_err_and(|failure| !failure.is_any(&NOT_COMMITTABLE));
            result
        });
        match committed {
            Ok(()) => {
                self.wait_for_markers(kafka, reporter, true);
                Ok(())
            }
            Err(failure) if is_outcome_unknown => {
                let message = format!("transaction {} may or may not have been committed", self.id);
                Err(Failure::new("COMMIT_UNKNOWN", message).because(failure).hint(
                    "check its state with `kq txn describe`, or read the topic with read_committed, before you send \
                     the input again",
                ))
            }
            Err(failure) => {
                reporter.note(&format!("transaction {} failed: no records were committed", self.id));
                Err(failure)
            }
        }
    }

    /// Aborts and reports the result. A failure is only a warning, because nothing can commit the transaction.
    pub fn abort(&self, kafka: &mut Kafka, reporter: &dyn Reporter) {
        if !self.partitions.is_empty() {
            kafka.reset_deadline();
            match call_transaction_coordinator(kafka, &self.id, |kafka, node| self.end(kafka, node, false)) {
                Ok(()) => self.wait_for_markers(kafka, reporter, false),
                Err(failure) if is_retriable(&failure) => {
                    reporter.warn(&format!("{failure}; the coordinator will abort it at its timeout"));
                }
                // The coordinator has already aborted the transaction, or never opened it.
                Err(failure) => tracing::debug!("{}", failure.message),
            }
        }
        reporter.note(&format!("transaction {} aborted: no records were committed", self.id));
    }

    /// Repeats EndTxn, which gets CONCURRENT_TRANSACTIONS until all markers are written.
    fn wait_for_markers(&self, kafka: &mut Kafka, reporter: &dyn Reporter, committed: bool) {
        kafka.reset_deadline();
        let result = kafka.with_timeout(MARKER_WAIT, |kafka| {
            call_transaction_coordinator(kafka, &self.id, |kafka, node| self.end(kafka, node, committed))
        });
        if result.as_ref().is_err_and(is_retriable) {
            reporter.warn(&format!(
                "read_committed consumers wait until the markers of transaction {} are written",
                self.id
            ));
        }
    }

    fn end(&self, kafka: &mut Kafka, coordinator: NodeId, committed: bool) -> Result<(), Failure> {
        let request = EndTxnRequest {
            transactional_id: self.id.as_str().into(),
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            committed,
        };
        let answer = kafka.call_up_to::<EndTxn>(To::Broker(coordinator), &request, END_TXN_VERSION_MAX)?;
        let code = answer.read()?.error_code;
        let verb = if committed { "commit" } else { "abort" };
        check(code, format!("cannot {verb} transaction {}", self.id))
    }
}
