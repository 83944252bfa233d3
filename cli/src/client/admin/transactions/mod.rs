//! Lists and describes transactional ids (KIP-664).

pub mod abort;
pub mod hanging;

use crate::connection::{Kafka, To, TopicPartition};
use crate::records::transactions::{call_transaction_coordinator, check, explain, with_retries};
use kq::api::describe_transactions::{DescribeTransactions, DescribeTransactionsRequest};
use kq::api::list_transactions::{ListTransactions, ListTransactionsRequest};
use kq_base::collections::SharedSort;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_txn::STATE_TOPIC;
use std::collections::BTreeSet;
use std::time::Duration;

/// First ListTransactions version with a filter by duration (KIP-994).
const DURATION_FILTER_FROM: i16 = 1;
/// First ListTransactions version with a filter by regular expression (KIP-1152).
const PATTERN_FILTER_FROM: i16 = 2;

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

/// Lists the transactional ids of all coordinators, sorted.
///
/// # Errors
/// If a coordinator is unavailable or does not support the filter.
pub fn list_transactions(kafka: &mut Kafka, filter: &Filter) -> Result<Vec<Listing>, Failure> {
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
    kafka.refresh(&[STATE_TOPIC])?;
    let has_state_log = kafka.topic(STATE_TOPIC).is_ok();
    with_retries(kafka, |kafka| {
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
        listed.shared_sort_by(|a, b| a.id.cmp(&b.id));
        Ok(listed)
    })
}

/// Describes a transactional id.
///
/// # Errors
/// `TRANSACTIONAL_ID_NOT_FOUND`, or if the coordinator is unavailable.
pub fn describe_transaction(kafka: &mut Kafka, id: &str) -> Result<Description, Failure> {
    let what = format!("transactional id {id}");
    // Looking up a coordinator would create the state log, and on kqd also enable `transaction.version`.
    kafka.refresh(&[STATE_TOPIC])?;
    if kafka.topic(STATE_TOPIC).is_err_and(|failure| failure.is(ErrorCode::UnknownTopicOrPartition)) {
        return Err(explain(ErrorCode::TransactionalIdNotFound, what, None));
    }
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
    call_transaction_coordinator(kafka, id, |kafka, coordinator| {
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
