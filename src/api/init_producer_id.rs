//! InitProducerId (22), v0–v5. Assigns a producer id and epoch (KIP-98). With a transactional id, it also fences
//! earlier producers and aborts their transaction.
//!
//! v3 lets a producer request an epoch bump (KIP-360). As in Apache Kafka, v6 is served only with
//! `unstable.api.versions.enable`, and its two-phase commit (KIP-939) is refused.

use super::old_errors::error_for;
use super::{Api, Context, refusal_of, required_fields, submit_txn};
use crate::broker::{Broker, Delayed, ReplyTo, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::{Command, PRODUCER_ID_BLOCK, Refusal, Reply};
use kq_step::Effect;

pub enum InitProducerId {}

impl Api for InitProducerId {
    const KEY: i16 = 22;
    const NAME: &'static str = "InitProducerId";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = InitProducerIdRequest<'a>;
    type Response<'a> = InitProducerIdResponse;

    required_fields! { InitProducerId(request):
        producer_id [3..] if request.producer_id != -1,
        producer_epoch [3..] if request.producer_epoch != -1,
        enable2_pc [6..] if request.enable2_pc,
        keep_prepared_txn [6..] if request.keep_prepared_txn,
    }
}

message! {
    InitProducerIdRequest<'a>: key 22, versions 0..=6, flexible 2;
    struct InitProducerIdRequest<'a> {
        transactional_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        transaction_timeout_ms: i32 [0..],
        producer_id: i64 [3.., default -1],
        producer_epoch: i16 [3.., default -1],
        enable2_pc: bool [6..],
        keep_prepared_txn: bool [6..],
    }
}

message! {
    InitProducerIdResponse: key 22, versions 0..=6, flexible 2;
    struct InitProducerIdResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        producer_id: i64 [0.., default -1],
        producer_epoch: i16 [0..],
        ongoing_txn_producer_id: i64 [6.., default -1],
        ongoing_txn_producer_epoch: i16 [6.., default -1],
    }
}

/// The version that is still in development.
const UNSTABLE_VERSION: i16 = 6;

/// The version in development that this broker serves of an API, if any.
pub(super) fn unstable_version(broker: &Broker, key: i16) -> Option<i16> {
    (key == InitProducerId::KEY && broker.state.settings.transactions.unstable_api_versions).then_some(UNSTABLE_VERSION)
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: InitProducerIdRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let current = match (request.producer_id, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return refuse(to, ErrorCode::InvalidRequest, out),
        current => Some(current),
    };
    if let Some(transactional_id) = &request.transactional_id {
        if request.enable2_pc {
            return refuse(to, ErrorCode::TransactionalIdAuthorizationFailed, out);
        }
        if request.keep_prepared_txn {
            return refuse(to, ErrorCode::UnsupportedVersion, out);
        }
        let command = kq_txn::Command::Init { timeout_ms: request.transaction_timeout_ms, current };
        let send = respond(move |_, reply, out| send_txn_response(to, reply, out));
        return submit_txn(broker, transactional_id, command, send, out);
    }
    if let Some(producer_id) = broker.cluster.producer_ids.next() {
        return to.reply(&InitProducerIdResponse { producer_id, producer_epoch: 0, ..Default::default() }, out);
    }
    let node = broker.state.node;
    let epoch = broker.status().broker_epoch;
    let deadline = cx.now.saturating_add(broker.state.settings.cluster.request_timeout_ms.max(1));
    broker.send_to_controller(
        deadline,
        Command::AllocateProducerIds { broker: node, epoch },
        Box::new(DelayedAllocation(to)),
        out,
    );
}

fn send_txn_response(to: ReplyTo, reply: kq_txn::Reply, out: &mut Vec<Effect<'_>>) {
    match reply {
        kq_txn::Reply::Producer { id: producer_id, epoch: producer_epoch } => {
            to.reply(&InitProducerIdResponse { producer_id, producer_epoch, ..Default::default() }, out);
        }
        other => refuse(to, error_for::<InitProducerId>(to.version, refusal_of(&other)), out),
    }
}

/// A request that waits for a new block of producer ids.
struct DelayedAllocation(ReplyTo);

impl Delayed<Option<Reply>> for DelayedAllocation {
    fn complete(self: Box<Self>, broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        let response = match reply {
            Some(Reply::ProducerIds(first)) => {
                // Concurrent requests each get a block, and only the last one is kept.
                broker.cluster.producer_ids = first + 1..first + PRODUCER_ID_BLOCK;
                InitProducerIdResponse { producer_id: first, producer_epoch: 0, ..Default::default() }
            }
            // The controller timed out or no longer knows this broker. The producer retries.
            _ if broker.state.settings.cluster.is_cluster() => InitProducerIdResponse {
                error_code: ErrorCode::CoordinatorLoadInProgress.code(),
                producer_epoch: -1,
                ..Default::default()
            },
            other => InitProducerIdResponse {
                error_code: Refusal::of(other).code.code(),
                producer_epoch: -1,
                ..Default::default()
            },
        };
        self.0.reply(&response, out);
    }
}

fn refuse(to: ReplyTo, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
    let response = InitProducerIdResponse { error_code: code.code(), producer_epoch: -1, ..Default::default() };
    to.reply(&response, out);
}
