//! AddOffsetsToTxn (25), v0–v4. Adds a group's partition of `__consumer_offsets` to a transaction (KIP-98).
//!
//! Producers that use the protocol of KIP-890 do not send it: TxnOffsetCommit adds the partition.

use super::dispatch::release_ordering;
use super::old_errors::error_for;
use super::{Api, Context};
use crate::broker::{Broker, Delayed, GroupCoordinator, OrderingClass, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, ProducerId};
use kq_base::wire::Str;
use kq_group::{OFFSETS_TOPIC, partition_of};
use kq_step::Effect;
use kq_txn::{AddPartitions, Protocol};

pub enum AddOffsetsToTxn {}

impl Api for AddOffsetsToTxn {
    const KEY: i16 = 25;
    const NAME: &'static str = "AddOffsetsToTxn";
    const SERVED: (i16, i16) = (0, 4);
    type Request<'a> = AddOffsetsToTxnRequest<'a>;
    type Response<'a> = AddOffsetsToTxnResponse;
}

message! {
    AddOffsetsToTxnRequest<'a>: key 25, versions 0..=4, flexible 3;
    struct AddOffsetsToTxnRequest<'a> {
        transactional_id: Str<'a> [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        group_id: Str<'a> [0..],
    }
}

message! {
    AddOffsetsToTxnResponse: key 25, versions 0..=4, flexible 3;
    struct AddOffsetsToTxnResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: AddOffsetsToTxnRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if request.transactional_id.is_empty() {
        return send_response(to, ErrorCode::InvalidRequest, out);
    }
    let bytes = request.transactional_id.len() + request.group_id.len();
    broker.connections.acquire(OrderingClass::Produce, to.conn, to.slot, bytes);
    let delayed = DelayedAddOffsets {
        to,
        transactional_id: request.transactional_id.into_owned(),
        group_id: request.group_id.into_owned(),
        producer_id: request.producer_id,
        epoch: request.producer_epoch,
    };
    // A producer sends this request before it looks for the group's coordinator, so the topic may not exist yet.
    GroupCoordinator::ensure_topic(cx!(broker, out), Box::new(delayed));
}

/// A request that waits for the offsets topic. It blocks later transactional requests on its connection.
struct DelayedAddOffsets {
    to: ReplyTo,
    transactional_id: String,
    group_id: String,
    producer_id: ProducerId,
    epoch: i16,
}

impl Delayed<()> for DelayedAddOffsets {
    fn complete(self: Box<Self>, broker: &mut Broker, (): (), out: &mut Vec<Effect<'_>>) {
        let DelayedAddOffsets { to, transactional_id, group_id, producer_id, epoch } = *self;
        if !release_ordering(broker, to, out) {
            return;
        }
        let count =
            broker.state.image.topic(OFFSETS_TOPIC).and_then(|topic| i32::try_from(topic.partitions.len()).ok());
        let Some(count) = count else { return send_response(to, ErrorCode::CoordinatorNotAvailable, out) };
        let partitions = vec![(OFFSETS_TOPIC.to_owned(), partition_of(&group_id, count))];
        let request = AddPartitions { producer_id, epoch, partitions, verify_only: false, protocol: Protocol::V1 };
        let send = respond(move |_, codes: Vec<ErrorCode>, out| {
            send_response(to, codes.first().copied().unwrap_or(ErrorCode::UnknownServerError), out);
        });
        broker.txns.add_partitions(cx!(broker, out), &mut broker.replicas, &transactional_id, request, send);
    }
}

fn send_response(to: ReplyTo, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
    let error_code = error_for::<AddOffsetsToTxn>(to.version, code).code();
    to.reply(&AddOffsetsToTxnResponse { error_code, ..Default::default() }, out);
}
