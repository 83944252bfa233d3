//! Produce v0 to v2, whose messages are converted to batches and then checked like any others. A worker thread converts
//! them, unless they are small and uncompressed. The request blocks later Produce requests on its connection meanwhile.

use super::validate::{Checks, INLINE_BYTES_MAX, owned, request_bytes, validate_and_append};
use super::{
    PartitionProduceResponse, ProduceRequest, ProduceResponse, Sender, TopicProduceResponse, finish_without_ack,
    rejected,
};
use crate::broker::{Broker, Delayed, OrderingClass, cx};
use kq_base::record::inspect::ValidationError;
use kq_base::record::job::{RecordJob, RecordJobResult};
use kq_base::record::legacy::{self, ProducedMessages};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_step::Effect;

/// The first version that carries only batches.
pub(super) const BATCHES_FROM: i16 = 3;

/// A request whose messages are being converted.
struct Conversion {
    sender: Sender,
    request: ProduceRequest<'static>,
    checks: Checks,
    /// The topic and partition index in the request of each message set, which the request no longer holds.
    positions: Vec<(usize, usize)>,
}

/// Converts the messages for every local replica, because a follower may become the leader while the request waits.
#[cold]
#[inline(never)]
pub(super) fn convert_and_append(
    broker: &mut Broker,
    sender: Sender,
    mut request: ProduceRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = sender.to;
    if request.acks != 0 && broker.connections.is_orphaned(to.conn) {
        return broker.connections.release(to.conn, to.slot, out);
    }

    let bytes = request_bytes(&request);
    let checks = Checks::default();
    let mut positions = Vec::new();
    let mut sets = Vec::new();
    for (t, topic) in request.topic_data.iter_mut().enumerate() {
        let Ok(id) = checks.topic_of(broker, to.version, t, topic) else { continue };
        for (p, data) in topic.partition_data.iter_mut().enumerate() {
            let replicas = broker.replicas.table();
            if let Some(hosted) = replicas.find(id, data.index).and_then(|log| replicas.hosted(log))
                && let Some(records) = data.records.take_if(|records| legacy::starts_with_message(records.bytes()))
            {
                let max_bytes = hosted.settings.max_message_bytes as usize;
                positions.push((t, p));
                sets.push(ProducedMessages { bytes: records.bytes().to_vec(), max_bytes });
            }
        }
    }

    let conversion = Conversion { sender, request: owned(request), checks, positions };
    if sets.iter().all(|set| bytes <= INLINE_BYTES_MAX && !legacy::is_compressed(&set.bytes)) {
        conversion.append(broker, legacy::convert_produced(&sets), out);
    } else if broker.connections.is_overloaded() {
        conversion.time_out(broker, out);
    } else {
        broker.connections.acquire(OrderingClass::Produce, to.conn, to.slot, bytes);
        let cx = cx!(broker, out);
        cx.process(RecordJob::ConvertProduced(sets), Box::new(conversion));
    }
}

impl Conversion {
    fn append(self, broker: &mut Broker, results: Vec<Result<Vec<u8>, ValidationError>>, out: &mut Vec<Effect<'_>>) {
        let Conversion { sender, mut request, mut checks, positions } = self;
        for ((t, p), result) in positions.into_iter().zip(results) {
            match result {
                Ok(batch) => request.topic_data[t].partition_data[p].records = Some(Records::Bytes(batch.into())),
                Err(error) => {
                    checks.validated.insert((t, p), Err(error));
                }
            }
        }
        validate_and_append(broker, sender, request, checks, out);
    }

    /// Refuses the whole request with a retriable error.
    fn time_out(self, broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
        let refused = |index| PartitionProduceResponse { index, ..rejected(ErrorCode::RequestTimedOut.into()) };
        let mut response = ProduceResponse::default();
        for topic in self.request.topic_data {
            let partition_responses = topic.partition_data.iter().map(|data| refused(data.index)).collect();
            response.responses.push(TopicProduceResponse {
                name: topic.name,
                topic_id: topic.topic_id,
                partition_responses,
            });
        }

        let to = self.sender.to;
        if self.request.acks == 0 {
            finish_without_ack(to, &response, out);
        } else {
            to.reply(&response, out);
        }
        broker.connections.release(to.conn, to.slot, out);
    }
}

impl Delayed<RecordJobResult> for Conversion {
    fn complete(self: Box<Self>, broker: &mut Broker, result: RecordJobResult, out: &mut Vec<Effect<'_>>) {
        let RecordJobResult::Produced(results) = result else { unreachable!("{result:?} answers another job") };
        self.append(broker, results, out);
    }
}
