//! Sends requests to transaction coordinators, and explains their errors.

use crate::connection::transient::is_transient;
use crate::connection::{Kafka, To};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::fmt::Display;

/// The FindCoordinator key type for transactional ids.
const KEY_TYPE_TRANSACTION: i8 = 1;
/// Last stable InitProducerId version. The next one is for two-phase commit (KIP-939).
const INIT_PRODUCER_ID_VERSION_MAX: i16 = 5;

/// The errors of a producer that can no longer commit its transaction.
pub(crate) const NOT_COMMITTABLE: [ErrorCode; 5] = [
    ErrorCode::InvalidProducerEpoch,
    ErrorCode::InvalidProducerIdMapping,
    ErrorCode::InvalidTxnState,
    ErrorCode::ProducerFenced,
    ErrorCode::TransactionAbortable,
];

/// Converts the error code of a transactional request to a failure with a hint.
pub(crate) fn explain(code: ErrorCode, what: impl Display, words: Option<&str>) -> Failure {
    let failure = Failure::from_error_code(code, what, words);
    match code {
        code if NOT_COMMITTABLE.contains(&code) => failure.hint(
            "the transaction timed out (see --transaction-timeout), was aborted, or another producer took its id",
        ),
        ErrorCode::InvalidTransactionTimeout => {
            failure.hint("the timeout must not exceed the broker's transaction.max.timeout.ms")
        }
        ErrorCode::TransactionalIdNotFound => failure.hint("run `kq txn list` to see the transactional ids"),
        ErrorCode::CoordinatorNotAvailable => failure.hint(
            "__transaction_state may lack brokers for its replication factor or minimum ISR; see `kq cluster health`",
        ),
        _ => failure,
    }
}

/// Checks an error code of a response.
///
/// # Errors
/// The result of [`explain`], unless the code is zero.
pub(crate) fn check(code: i16, what: impl Display) -> Result<(), Failure> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(explain(code, what, None)),
    }
}

/// Whether a later attempt may succeed.
pub(crate) fn is_retriable(failure: &Failure) -> bool {
    let codes = [ErrorCode::ConcurrentTransactions, ErrorCode::KafkaStorageError, ErrorCode::NetworkException];
    is_transient(failure) || failure.is_any(&codes)
}

/// Calls `attempt` with the coordinator of a transactional id. After a retriable failure, looks the coordinator up
/// again and retries until the command's deadline.
///
/// # Errors
/// The last failure.
pub(crate) fn call_transaction_coordinator<T>(
    kafka: &mut Kafka,
    id: &str,
    mut attempt: impl FnMut(&mut Kafka, NodeId) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let keys = [id.to_owned()];
    with_retries(kafka, |kafka| {
        let found = kafka.coordinators(KEY_TYPE_TRANSACTION, &keys)?.remove(id);
        let coordinator = found.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable.into())).map_err(|error| {
            explain(error.code, format!("cannot find the coordinator of {id}"), error.message.as_deref())
        })?;
        if !kafka.cluster.brokers.contains_key(&coordinator) {
            kafka.refresh::<&str>(&[])?;
        }
        attempt(kafka, coordinator)
    })
}

/// Fences the producer of a transactional id, aborts its open transaction, and returns a new producer ID and epoch.
///
/// # Errors
/// If the coordinator is unavailable or refuses.
pub fn init_transactional_id(kafka: &mut Kafka, id: &str, timeout_ms: i32) -> Result<(i64, i16), Failure> {
    let request = InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: timeout_ms,
        ..Default::default()
    };
    call_transaction_coordinator(kafka, id, |kafka, coordinator| {
        let to = To::Broker(coordinator);
        let answer = kafka.call_up_to::<InitProducerId>(to, &request, INIT_PRODUCER_ID_VERSION_MAX)?;
        let response = answer.read()?;
        check(response.error_code, format!("cannot initialize transactional id {id}"))?;
        Ok((response.producer_id, response.producer_epoch))
    })
}

/// Repeats `attempt` after retriable failures, until the command's deadline.
pub(crate) fn with_retries<T>(
    kafka: &mut Kafka,
    mut attempt: impl FnMut(&mut Kafka) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut retry = kafka.retry();
    loop {
        match attempt(kafka) {
            Err(failure) if is_retriable(&failure) && retry.after(&failure) => {
                tracing::debug!("{}; retrying", failure.message);
            }
            result => return result,
        }
    }
}
