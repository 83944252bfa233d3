//! Delays a request before its append, during a handover or while its log directory has too many uncommitted bytes.
//! The request blocks later Produce requests on its connection meanwhile, so that batches keep their order.

use super::validate::{Checks, owned, request_bytes, validate_and_append};
use super::{ProduceRequest, Sender};
use crate::broker::{AppendWait, Broker, Delayed, OrderingClass, PartitionStatus, cx, wait_ms};
use kq_step::Effect;

/// What the request has to wait for, if anything.
#[cold]
pub(super) fn find_wait(
    broker: &mut Broker,
    sender: Sender,
    request: &ProduceRequest<'_>,
    checks: &mut Checks,
) -> Option<AppendWait> {
    let mut batches = Vec::new();
    // The client of such a request must learn of the new leader at once.
    let mut is_misdirected = false;
    for (t, topic) in request.topic_data.iter().enumerate() {
        let Ok(id) = checks.topic_of(broker, sender.to.version, t, topic) else { continue };
        for data in &topic.partition_data {
            let bytes = data.records.as_ref().map_or(0, |records| records.bytes().len() as u64);
            batches.extend(broker.replicas.table().find(id, data.index).map(|log| (log, bytes)));
            let partition = broker.state.image.partition(id, data.index);
            is_misdirected |= partition.is_some_and(|it| it.leader >= 0 && it.leader != broker.state.node);
        }
    }

    let parts = broker.replicas.parts_mut();
    match parts.handovers.find_wait(&broker.state, parts.table, &batches) {
        None if !is_misdirected && !broker.connections.is_overloaded() => {
            parts.flow.find_wait(&broker.state, parts.table, sender.to.conn, &batches, &mut checks.passed_gates)
        }
        wait => wait,
    }
}

#[cold]
pub(super) fn delay(
    broker: &mut Broker,
    wait: AppendWait,
    sender: Sender,
    request: ProduceRequest<'_>,
    checks: Checks,
    out: &mut Vec<Effect<'_>>,
) {
    let deadline = broker.state.now.saturating_add(wait_ms(request.timeout_ms, true));
    broker.connections.acquire(OrderingClass::Produce, sender.to.conn, sender.to.slot, request_bytes(&request));
    let delayed = Box::new(DelayedAppend { sender, request: owned(request), checks });
    broker.replicas.delay_append(cx!(broker, out), wait, deadline, delayed);
}

struct DelayedAppend {
    sender: Sender,
    request: ProduceRequest<'static>,
    checks: Checks,
}

/// A request whose wait times out continues too, because old producers do not retry.
impl Delayed<Vec<PartitionStatus>> for DelayedAppend {
    fn complete(self: Box<Self>, broker: &mut Broker, _: Vec<PartitionStatus>, out: &mut Vec<Effect<'_>>) {
        validate_and_append(broker, self.sender, self.request, self.checks, out);
    }
}
