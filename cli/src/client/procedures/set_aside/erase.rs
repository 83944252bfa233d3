//! Erases every copy of the records that a topic no longer has, on all brokers and in the remote store.

use super::erased::{self, Item};
use super::{check_broker, registered};
use crate::connection::{Kafka, To};
use kq::api::erase_records::{AT_CONTROLLER, BEGIN, CHECK, EraseRecords, EraseRecordsRequest, FINISH, POLL};
use kq_base::types::{ErrorCode, NodeId, TopicId};
use kq_cli_base::failure::Failure;
use kq_cli_base::stall;
use kq_cli_base::wait::Wait;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub struct Erasure<'a> {
    topic: &'a str,
    brokers: Vec<NodeId>,
}

impl<'a> Erasure<'a> {
    /// Fails unless every broker can take part, so that nothing is deleted for an erasure that cannot complete.
    pub fn plan(kafka: &mut Kafka, topic: &'a str, deletes: bool) -> Result<Erasure<'a>, Failure> {
        let brokers = registered(kafka)?;
        brokers.iter().try_for_each(|id| check_broker(kafka, *id))?;
        kafka.refresh(&[topic])?;
        let id = kafka.topic(topic).map_or(TopicId::ZERO, |known| known.id);
        let erasure = Erasure { topic, brokers };
        let deleted_id = if deletes { id } else { TopicId::ZERO };
        erasure.brokers.iter().try_for_each(|id| erasure.call(kafka, *id, CHECK, deleted_id).map(drop))?;
        Ok(erasure)
    }

    pub fn brokers(&self) -> usize {
        self.brokers.len()
    }

    /// Everything that the erasure would destroy. `deleted_id` is that of a topic that the caller would delete first.
    pub fn list(&self, kafka: &mut Kafka, deleted_id: Option<TopicId>) -> Vec<Item> {
        erased::list(kafka, &self.brokers, self.topic, deleted_id)
    }

    /// `deleted_id` is that of a topic that the caller has just deleted, or zero.
    pub fn complete(&self, kafka: &mut Kafka, deleted_id: TopicId, timeout: Duration) -> Result<(), Failure> {
        let wait = Wait::every(POLL_INTERVAL).within(timeout);
        self.brokers.iter().try_for_each(|id| self.call(kafka, *id, BEGIN, deleted_id).map(drop))?;
        loop {
            wait.pause();
            let mut pending = None;
            let steps = self.brokers.first().map(|id| (*id, AT_CONTROLLER)).into_iter();
            for (id, step) in steps.chain(self.brokers.iter().map(|id| (*id, POLL))) {
                pending = pending.or(self.call(kafka, id, step, deleted_id)?);
            }
            match pending {
                None => {
                    return self.brokers.iter().try_for_each(|id| self.call(kafka, *id, FINISH, deleted_id).map(drop));
                }
                Some(what) if wait.is_expired() => {
                    let failure = Failure::timed_out(format!("not erased yet: {what}"));
                    return Err(failure.hint("repeat the command; `kq cluster health` shows what holds it up"));
                }
                Some(what) => stall::retrying(wait.began(), format!("not erased yet: {what}")),
            }
        }
    }

    /// Returns what is pending.
    fn call(&self, kafka: &mut Kafka, id: NodeId, step: i8, deleted_id: TopicId) -> Result<Option<String>, Failure> {
        kafka.reset_deadline();
        let request = EraseRecordsRequest { step, topic: self.topic.into(), deleted_id };
        let answer = kafka.call::<EraseRecords>(To::Broker(id), &request)?;
        let response = answer.read()?;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => Ok(response.pending.as_ref().map(ToString::to_string)),
            code => {
                let subject = format!("topic {} on broker {id}", self.topic);
                Err(Failure::from_error_code(code, subject, response.error_message.as_deref()))
            }
        }
    }
}
