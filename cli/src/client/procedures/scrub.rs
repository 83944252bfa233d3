//! Runs a scrub on several brokers, and follows it until their repairs have ended.

use crate::connection::{Kafka, To};
use kq::api::scrub_logs::{LostRange, RangeState, ScrubLogs, ScrubLogsRequest};
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::{ErrorCode, NodeId, Uuid};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A range that is or was damaged.
#[derive(Clone, Debug)]
pub struct Finding {
    pub broker: NodeId,
    pub topic: String,
    pub partition: i32,
    pub offsets: Range<i64>,
    pub state: RangeState,
}

#[derive(Debug, Default)]
pub struct BrokerScrub {
    /// `None` until the pass has started.
    incarnation: Option<Uuid>,
    is_running: bool,
    pub checked_bytes: u64,
    pub total_bytes: u64,
    pub findings: Vec<Finding>,
    /// Why the results are incomplete. The broker is not asked again.
    pub failure: Option<Failure>,
}

#[derive(Debug)]
pub struct Scrub {
    topic: String,
    pub brokers: BTreeMap<NodeId, BrokerScrub>,
}

impl Scrub {
    /// Selects the brokers that have replicas to check, including those that are down.
    ///
    /// # Errors
    /// The topic or the broker is unknown, or no broker is reachable.
    pub fn plan(kafka: &mut Kafka, topic: Option<&str>, broker: Option<NodeId>) -> Result<Scrub, Failure> {
        match topic {
            Some(topic) => kafka.require_topics(&[topic])?,
            None => kafka.refresh_all()?,
        }
        let topics = kafka.cluster.topics.iter().filter(|(name, _)| topic.is_none_or(|topic| topic == name.as_str()));
        let partitions = topics.flat_map(|(_, topic)| &topic.partitions);
        let mut ids: BTreeSet<NodeId> = partitions.flat_map(|partition| &partition.replicas).copied().collect_set();
        ids.extend(kafka.cluster.brokers.keys().filter(|_| topic.is_none()));
        if let Some(id) = broker {
            if !ids.contains(&id) {
                let message = format!("broker {id} does not exist, or has no replica to check");
                return Err(Failure::usage(message).hint("see `kq broker list` and `kq topic describe`"));
            }
            ids = BTreeSet::from([id]);
        }
        let brokers = ids.into_iter().map(|id| (id, BrokerScrub::default())).collect_map();
        Ok(Scrub { topic: topic.unwrap_or_default().to_owned(), brokers })
    }

    /// Starts the pass or reads its progress, and accepts the loss of `lost`.
    pub fn poll(&mut self, kafka: &mut Kafka, lost: &[Finding]) {
        for (id, broker) in self.brokers.iter_mut().filter(|(_, broker)| broker.failure.is_none()) {
            kafka.reset_deadline();
            broker.failure = broker.poll(kafka, *id, &self.topic, lost).err();
        }
    }

    pub fn is_busy(&self) -> bool {
        let mut reachable = self.brokers.values().filter(|broker| broker.failure.is_none());
        reachable.any(|broker| broker.is_running || broker.findings.iter().any(|f| f.state == RangeState::Repairing))
    }

    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.brokers.values().flat_map(|broker| &broker.findings)
    }
}

impl BrokerScrub {
    fn poll(&mut self, kafka: &mut Kafka, id: NodeId, topic: &str, lost: &[Finding]) -> Result<(), Failure> {
        if !kafka.cluster.brokers.contains_key(&id) {
            return Err(Failure::new("BROKER_NOT_AVAILABLE", format!("broker {id} is down, so it is not checked")));
        }
        if kafka.link(To::Broker(id))?.connection().version_of::<ScrubLogs>().is_err() {
            let message = format!("broker {id} cannot scrub its logs: it is Apache Kafka or an older kqd");
            return Err(Failure::new("UNSUPPORTED_VERSION", message));
        }
        let give_up = lost.iter().filter(|lost| lost.broker == id).map(|lost| LostRange {
            topic: lost.topic.as_str().into(),
            partition_index: lost.partition,
            start_offset: lost.offsets.start,
            end_offset: lost.offsets.end,
        });
        let request =
            ScrubLogsRequest { topic: topic.into(), start: self.incarnation.is_none(), give_up: give_up.collect() };
        let answer = kafka.call::<ScrubLogs>(To::Broker(id), &request)?;
        let response = answer.read()?;
        let code = ErrorCode::from_code(response.error_code);
        if ![ErrorCode::None, ErrorCode::KafkaStorageError].contains(&code) {
            return Err(Failure::from_error_code(code, format!("broker {id}"), None));
        }
        if *self.incarnation.get_or_insert(response.incarnation_id) != response.incarnation_id {
            return Err(Failure::new("BROKER_NOT_AVAILABLE", format!("broker {id} has restarted during the scrub")));
        }
        self.is_running = response.is_running;
        self.checked_bytes = response.checked_bytes.unsigned_abs();
        self.total_bytes = response.total_bytes.unsigned_abs();
        let findings = response.ranges.iter().map(|range| Finding {
            broker: id,
            topic: range.topic.to_string(),
            partition: range.partition_index,
            offsets: range.start_offset..range.end_offset,
            state: RangeState::from_code(range.state),
        });
        self.findings = findings.collect();
        if code != ErrorCode::None && !self.findings.iter().any(|finding| finding.state == RangeState::Repairing) {
            let failure = Failure::new("KAFKA_STORAGE_ERROR", format!("broker {id} could not read some of its logs"));
            return Err(failure.hint("`kq logs --level error` shows which, and why"));
        }
        Ok(())
    }
}
