//! Verification of transactional batches with their coordinator (KIP-890). The request blocks later Produce requests on
//! its connection meanwhile, so that batches keep their order.

use super::validate::{Checks, owned, request_bytes, validate_and_append};
use super::{ProduceRequest, Sender};
use crate::api::old_errors::verification_error;
use crate::broker::replica_manager::transactions;
use crate::broker::{Broker, Delayed, OrderingClass, TxnProducer, Verification, VerificationGuard, cx};
use kq_base::record::BatchHeader;
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_step::Effect;
use kq_txn::{AddPartitions, Protocol};

/// The first version whose transactions use the second protocol.
const PROTOCOL_V2_FROM: i16 = 12;

pub(super) fn protocol(version: i16) -> Protocol {
    if version >= PROTOCOL_V2_FROM { Protocol::V2 } else { Protocol::V1 }
}

/// The header of a transactional batch.
pub(super) fn transactional_header(records: Option<&Records<'_>>) -> Option<BatchHeader> {
    let header = BatchHeader::peek(records?.bytes()).ok()?;
    (header.is_transactional() && header.has_producer() && !header.is_control()).then_some(header)
}

/// The error for a request whose transactional batches belong to more than one producer.
pub(super) fn mixed_producers(request: &ProduceRequest<'_>) -> Option<ErrorCode> {
    request.transactional_id.as_ref()?;
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let headers = partitions.filter_map(|data| transactional_header(data.records.as_ref()));
    let mut producers = headers.map(|header| (header.producer_id, header.producer_epoch));
    let first = producers.next()?;
    producers.any(|other| other != first).then_some(ErrorCode::InvalidProducerIdMapping)
}

/// Asks the coordinator about the batches that open a transaction in their partition. Returns the request if there are
/// none.
pub(super) fn verify<'a>(
    broker: &mut Broker,
    sender: Sender,
    request: ProduceRequest<'a>,
    mut checks: Checks,
    out: &mut Vec<Effect<'a>>,
) -> Option<(ProduceRequest<'a>, Checks)> {
    let to = sender.to;
    let protocol = protocol(sender.to.version);
    let Some(transactional_id) = request.transactional_id.as_ref().filter(|_| mixed_producers(&request).is_none())
    else {
        return Some((request, checks));
    };
    let mut guards = Vec::new();
    let mut partitions = Vec::new();
    let mut writer = None;
    for (t, topic) in request.topic_data.iter().enumerate() {
        let Ok(id) = checks.topic_of(broker, to.version, t, topic) else { continue };
        for (p, data) in
            topic.partition_data.iter().enumerate().filter(|(p, _)| !checks.verified.contains_key(&(t, *p)))
        {
            let header = transactional_header(data.records.as_ref());
            let (Some(header), Ok(log)) = (header, broker.cache().log_of(id, data.index)) else { continue };
            let producer = TxnProducer { id: header.producer_id, epoch: header.producer_epoch, protocol };
            if transactions::is_new_batch(broker.replicas.table(), log, &header)
                && let Some(guard) = transactions::begin_verification(
                    cx!(broker, out),
                    broker.replicas.table(),
                    log,
                    producer,
                    transactional_id,
                )
                && let Some(hosted) = broker.replicas.table().hosted(log)
            {
                guards.push(((t, p), guard));
                partitions.push((hosted.name.topic.clone(), data.index));
                writer = Some(producer);
            }
        }
    }
    let Some(TxnProducer { id: producer_id, epoch, .. }) = writer else { return Some((request, checks)) };
    if broker.connections.is_overloaded() {
        checks.verified.extend(guards.into_iter().map(|(position, _)| (position, Err(ErrorCode::NotEnoughReplicas))));
        return Some((request, checks));
    }
    let verification = Verification {
        transactional_id: transactional_id.to_string(),
        request: AddPartitions { producer_id, epoch, partitions, verify_only: protocol == Protocol::V1, protocol },
    };
    broker.connections.acquire(OrderingClass::Produce, to.conn, to.slot, request_bytes(&request));
    let delayed = Box::new(DelayedVerification { sender, request: owned(request), checks, guards });
    broker.background.schedule();
    broker.txn_peers.verify(cx!(broker, out), &mut broker.txns, &mut broker.replicas, verification, delayed);
    None
}

/// A request that waits for the transaction coordinator.
struct DelayedVerification {
    sender: Sender,
    request: ProduceRequest<'static>,
    checks: Checks,
    /// By topic and partition index in the request.
    guards: Vec<((usize, usize), VerificationGuard)>,
}

impl Delayed<Vec<ErrorCode>> for DelayedVerification {
    fn complete(self: Box<Self>, broker: &mut Broker, codes: Vec<ErrorCode>, out: &mut Vec<Effect<'_>>) {
        let DelayedVerification { sender, request, mut checks, guards } = *self;
        let version = sender.to.version;
        let error = |code| match verification_error::<super::Produce>(version, code) {
            ErrorCode::ConcurrentTransactions if protocol(version) == Protocol::V2 => code,
            // Producers do not expect coordinator errors here. This one makes every client retry.
            ErrorCode::ConcurrentTransactions
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::NetworkException => ErrorCode::NotEnoughReplicas,
            other => other,
        };
        for ((position, guard), code) in guards.into_iter().zip(codes) {
            checks.verified.insert(position, if code.is_none() { Ok(guard) } else { Err(error(code)) });
        }
        validate_and_append(broker, sender, request, checks, out);
    }
}
