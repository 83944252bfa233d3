//! A broker closes the connection of a request above its `socket.request.max.bytes`, and gives no reason. So after a lost
//! connection, the sender looks that limit up, and repeats no request that exceeds it.

use super::Sender;
use crate::connection::{Kafka, To};
use crate::records::producer::queue::PartitionQueue;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::time::Duration;

const REQUEST_BYTES_MAX: &str = kq_config::declared!(Broker, "socket.request.max.bytes");
/// Kafka's default, which is assumed if the login may not read the setting.
const REQUEST_BYTES_DEFAULT: usize = 100 << 20;
/// No working broker has a lower limit, so smaller batches need no lookup.
const REQUEST_BYTES_MIN: usize = 16 << 10;
/// The fields of a request apart from its batches, without the names in it.
const REQUEST_OVERHEAD_BYTES: usize = 64;
/// The resource type of a broker in DescribeConfigs.
const BROKER_RESOURCE: i8 = 4;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// A broker's `socket.request.max.bytes`.
#[derive(Clone, Copy)]
pub(super) struct RequestLimit {
    broker: i32,
    bytes: usize,
    /// The login may not read the setting, so `bytes` is its default.
    is_assumed: bool,
}

impl Sender {
    /// Call after the connection to `broker` was lost, with its batches still to be retried.
    pub(super) fn look_up_request_limit(&mut self, kafka: &mut Kafka, broker: i32) {
        if self.may_exceed_a_limit()
            && let Some(limit) = kafka.with_timeout(LOOKUP_TIMEOUT, |kafka| request_limit(kafka, broker))
        {
            self.request_limit = Some(limit);
        }
    }

    /// Adds the limit to the causes of a lost connection, if the login may not read it.
    pub(super) fn suspect_request_limit(&self, broker: i32, failure: Failure) -> Failure {
        let is_unknown = self.request_limit.is_some_and(|limit| limit.broker == broker && limit.is_assumed);
        if is_unknown && self.may_exceed_a_limit() {
            failure.because(format!(
                "the request may exceed the broker's {REQUEST_BYTES_MAX}, which this login may not read"
            ))
        } else {
            failure
        }
    }

    fn may_exceed_a_limit(&self) -> bool {
        self.to_retry.iter().map(|(_, batch)| batch.bytes.len()).sum::<usize>() >= REQUEST_BYTES_MIN
    }

    /// The size up to which batches share a request. Half of the limit leaves room for the partitions' own fields.
    pub(super) fn shared_request_bytes(&self) -> usize {
        self.config.request_bytes_max.min(self.request_limit.map_or(usize::MAX, |limit| limit.bytes / 2))
    }

    /// Whether the next batch of a queue is too large to be sent.
    pub(super) fn is_blocked(&self, queue: &PartitionQueue) -> bool {
        let overhead = REQUEST_OVERHEAD_BYTES + self.topic.len();
        queue
            .ready
            .front()
            .zip(self.request_limit)
            .is_some_and(|(batch, limit)| batch.bytes.len() + overhead > limit.bytes)
    }

    /// Splits or fails the batches that block their queues. A failure leads to a new producer ID, under which the broker
    /// would not recognize a retry. So call this only when all other batches that were sent have their result.
    pub(super) fn unblock_queues(&mut self, reporter: &dyn Reporter) {
        let Some(RequestLimit { broker, bytes, .. }) = self.request_limit else { return };
        let blocked: Vec<usize> = (0..self.queues.len()).filter(|at| self.is_blocked(&self.queues[*at])).collect();
        let has_several = |at: &usize| self.queues[*at].ready[0].records() > 1;
        if let Some(at) = blocked.iter().copied().find(has_several) {
            let ready = &mut self.queues[at].ready;
            let batch = ready.pop_front().expect("a blocked queue has a batch");
            batch.halves(self.config.compression).into_iter().rev().for_each(|half| ready.push_front(half));
            return;
        }
        for at in blocked {
            let size = self.queues[at].ready.pop_front().map_or(0, |batch| batch.bytes.len());
            let message = format!(
                "a record of {size} bytes exceeds the {REQUEST_BYTES_MAX} of broker {broker}, which is {bytes}"
            );
            let hint = "raise that setting on the brokers, and restart them";
            self.sequence_gap |= self.producer.is_some();
            self.fail_records(reporter, 1, Failure::new("MESSAGE_TOO_LARGE", message).hint(hint));
        }
    }
}

/// `None` if the broker does not answer, which explains the lost connection too.
fn request_limit(kafka: &mut Kafka, broker: i32) -> Option<RequestLimit> {
    let resource = DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: broker.to_string().into(),
        configuration_keys: Some(vec![REQUEST_BYTES_MAX.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let answer = kafka.call::<DescribeConfigs>(To::Broker(broker), &request).ok()?;
    let result = answer.read().ok()?.results.pop()?;
    if result.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        return Some(RequestLimit { broker, bytes: REQUEST_BYTES_DEFAULT, is_assumed: true });
    }
    let setting = result.configs.iter().find(|config| config.name == REQUEST_BYTES_MAX)?;
    Some(RequestLimit { broker, bytes: setting.value.as_ref()?.parse().ok()?, is_assumed: false })
}
