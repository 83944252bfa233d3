//! Requests to transaction coordinators: listing, describing and fencing transactional ids (KIP-664).

pub mod abort;
pub mod producers;

use super::console::transient::is_transient;
use super::offsets::TopicPartition;
use super::{Kafka, To};
use crate::failure::Failure;
use kq::api::describe_transactions::{DescribeTransactions, DescribeTransactionsRequest};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::list_transactions::{ListTransactions, ListTransactionsRequest};
use kq::error::ErrorCode;
use kq::txn::STATE_TOPIC;
use kq::types::NodeId;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

/// The FindCoordinator key type for transactional ids.
const KEY_TYPE_TRANSACTION: i8 = 1;
/// Last stable InitProducerId version. The next one is for two-phase commit (KIP-939).
const INIT_PRODUCER_ID_VERSION_MAX: i16 = 5;
/// First ListTransactions version with a filter by duration (KIP-994).
const DURATION_FILTER_FROM: i16 = 1;
/// First ListTransactions version with a filter by regular expression (KIP-1152).
const PATTERN_FILTER_FROM: i16 = 2;
/// The errors of a producer that can no longer commit its transaction.
pub const NOT_COMMITTABLE: [ErrorCode; 5] = [
    ErrorCode::InvalidProducerEpoch,
    ErrorCode::InvalidProducerIdMapping,
    ErrorCode::InvalidTxnState,
    ErrorCode::ProducerFenced,
    ErrorCode::TransactionAbortable,
];

/// Selects transactional ids. The default selects all.
#[derive(Debug, Default)]
pub struct Filter {
    /// State names in Kafka's spelling.
    pub states: Vec<String>,
    pub producer_ids: Vec<i64>,
    /// The minimum time since the latest transaction began.
    pub older_than: Option<Duration>,
    /// A regular expression for the whole id.
    pub pattern: Option<String>,
}

/// A transactional id as its coordinator lists it.
#[derive(Debug)]
pub struct Listing {
    pub id: String,
    pub coordinator: NodeId,
    pub producer_id: i64,
    pub state: String,
}

/// A transactional id and its latest transaction.
#[derive(Debug)]
pub struct Description {
    pub id: String,
    pub coordinator: NodeId,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub state: String,
    pub timeout_ms: i32,
    /// When the latest transaction began, in milliseconds since the Unix epoch.
    pub start_time: Option<i64>,
    /// The partitions that have no marker yet.
    pub partitions: BTreeSet<TopicPartition>,
}

/// Converts the error code of a transactional request to a failure with a hint.
pub fn explain(code: ErrorCode, what: impl Display, words: Option<&str>) -> Failure {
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
pub fn check(code: i16, what: impl Display) -> Result<(), Failure> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(explain(code, what, None)),
    }
}

/// Whether a later attempt may succeed.
pub fn is_retriable(failure: &Failure) -> bool {
    let codes = [ErrorCode::ConcurrentTransactions, ErrorCode::KafkaStorageError, ErrorCode::NetworkException];
    is_transient(failure) || codes.iter().any(|code| failure.code == code.name())
}

impl Kafka {
    /// Calls `attempt` with the coordinator of a transactional id. After a retriable failure, looks the coordinator up
    /// again and retries until the command's deadline.
    ///
    /// # Errors
    /// The last failure.
    pub fn call_transaction_coordinator<T>(
        &mut self,
        id: &str,
        mut attempt: impl FnMut(&mut Kafka, NodeId) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let keys = [id.to_owned()];
        self.with_retries(|kafka| {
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
    pub fn init_transactional_id(&mut self, id: &str, timeout_ms: i32) -> Result<(i64, i16), Failure> {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: timeout_ms,
            ..Default::default()
        };
        self.call_transaction_coordinator(id, |kafka, coordinator| {
            let to = To::Broker(coordinator);
            let answer = kafka.call_up_to::<InitProducerId>(to, &request, INIT_PRODUCER_ID_VERSION_MAX)?;
            let response = answer.read()?;
            check(response.error_code, format!("cannot initialize transactional id {id}"))?;
            Ok((response.producer_id, response.producer_epoch))
        })
    }

    /// Lists the transactional ids of all coordinators, sorted.
    ///
    /// # Errors
    /// If a coordinator is unavailable or does not support the filter.
    pub fn list_transactions(&mut self, filter: &Filter) -> Result<Vec<Listing>, Failure> {
        let request = ListTransactionsRequest {
            state_filters: filter.states.iter().map(|state| state.as_str().into()).collect(),
            producer_id_filters: filter.producer_ids.clone(),
            duration_filter: filter.older_than.map_or(-1, |age| i64::try_from(age.as_millis()).unwrap_or(i64::MAX)),
            transactional_id_pattern: filter.pattern.as_deref().map(Into::into),
        };
        let filters = [
            (filter.older_than.is_some(), DURATION_FILTER_FROM, "duration"),
            (filter.pattern.is_some(), PATTERN_FILTER_FROM, "pattern"),
        ];
        self.refresh(&[STATE_TOPIC])?;
        let has_state_log = self.topic(STATE_TOPIC).is_ok();
        self.with_retries(|kafka| {
            // No broker lists the ids of a partition without a leader, so the result would be incomplete.
            if has_state_log {
                kafka.require_topics(&[STATE_TOPIC])?;
            }
            let brokers: Vec<NodeId> = kafka.cluster.brokers.keys().copied().collect();
            let mut listed: Vec<Listing> = Vec::new();
            for coordinator in brokers {
                for (is_used, from, name) in filters {
                    if is_used && !kafka.supports::<ListTransactions>(To::Broker(coordinator), from)? {
                        let message = format!("broker {coordinator} is too old to filter transactions by {name}");
                        return Err(Failure::new(ErrorCode::UnsupportedVersion.name(), message));
                    }
                }
                let answer = kafka.call::<ListTransactions>(To::Broker(coordinator), &request)?;
                let response = answer.read()?;
                check(response.error_code, format!("cannot list the transactions of broker {coordinator}"))?;
                listed.extend(response.transaction_states.iter().map(|found| Listing {
                    id: found.transactional_id.to_string(),
                    coordinator,
                    producer_id: found.producer_id,
                    state: found.transaction_state.to_string(),
                }));
            }
            listed.sort_by(|a, b| a.id.cmp(&b.id));
            Ok(listed)
        })
    }

    /// Describes a transactional id.
    ///
    /// # Errors
    /// `TRANSACTIONAL_ID_NOT_FOUND`, or if the coordinator is unavailable.
    pub fn describe_transaction(&mut self, id: &str) -> Result<Description, Failure> {
        let what = format!("transactional id {id}");
        // Looking up a coordinator would create the state log, and on kqd also enable `transaction.version`.
        self.refresh(&[STATE_TOPIC])?;
        if self.topic(STATE_TOPIC).is_err_and(|failure| failure.code == ErrorCode::UnknownTopicOrPartition.name()) {
            return Err(explain(ErrorCode::TransactionalIdNotFound, what, None));
        }
        let request = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
        self.call_transaction_coordinator(id, |kafka, coordinator| {
            let answer = kafka.call::<DescribeTransactions>(To::Broker(coordinator), &request)?;
            let response = answer.read()?;
            let Some(found) = response.transaction_states.first() else {
                return Err(Failure::new("BAD_ANSWER", format!("{what}: missing from the broker's response")));
            };
            check(found.error_code, &what)?;
            let mut partitions = BTreeSet::new();
            for topic in &found.topics {
                partitions.extend(topic.partitions.iter().map(|index| (topic.topic.to_string(), *index)));
            }
            Ok(Description {
                id: id.to_owned(),
                coordinator,
                producer_id: found.producer_id,
                producer_epoch: found.producer_epoch,
                state: found.transaction_state.to_string(),
                timeout_ms: found.transaction_timeout_ms,
                start_time: Some(found.transaction_start_time_ms).filter(|time| *time >= 0),
                partitions,
            })
        })
    }

    /// Repeats `attempt` after retriable failures, until the command's deadline.
    fn with_retries<T>(&mut self, mut attempt: impl FnMut(&mut Kafka) -> Result<T, Failure>) -> Result<T, Failure> {
        let mut retry = self.retry();
        loop {
            match attempt(self) {
                Err(failure) if is_retriable(&failure) && retry.after(&failure) => {
                    tracing::debug!("{}; retrying", failure.message);
                }
                result => return result,
            }
        }
    }
}
