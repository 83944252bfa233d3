//! The throttle stage: applies client quotas to requests, and reports the delay in their responses.
//!
//! A throttled response is sent at once, and the daemon then stops reading the connection for the delay (KIP-219).
//! For a forwarded request, the controller only reports the delay, and the forwarding broker mutes the client.

mod field;
mod mutations;

pub(crate) use field::read_throttle_time_ms;
pub(super) use mutations::{admit_deletion, admit_new_partitions, admit_new_topics};

use super::add_partitions_to_txn::AddPartitionsToTxn;
use super::create_partitions::CreatePartitions;
use super::create_topics::CreateTopics;
use super::delete_share_group_state::DeleteShareGroupState;
use super::delete_topics::DeleteTopics;
use super::fetch::{Fetch, FetchRequest};
use super::initialize_share_group_state::InitializeShareGroupState;
use super::offset_for_leader_epoch::{OffsetForLeaderEpoch, OffsetForLeaderEpochRequest};
use super::produce::Produce;
use super::read_share_group_state::ReadShareGroupState;
use super::read_share_group_state_summary::ReadShareGroupStateSummary;
use super::share_fetch::ShareFetch;
use super::write_share_group_state::WriteShareGroupState;
use super::write_txn_markers::WriteTxnMarkers;
use super::{Api, Context, Row, ServedBy};
use crate::broker::clients::Measure;
use crate::broker::security::Origin;
use crate::broker::security::quotas::{ClientRequest, ResponseThrottle, Usage};
use crate::broker::{Access, Broker};
use kq_base::wire::{Chunk, Message};
use kq_security::acl::Operation;
use kq_step::Effect;

/// The size of a request header without its client id and tagged fields.
const HEADER_BYTES: usize = 10;

/// Starts tracking a request that is about to be handled or forwarded, if a quota applies to it.
pub(super) fn before_handler(broker: &mut Broker, cx: &Context<'_>, row: &Row, body: &[u8]) {
    if broker.state.memory.is_under_pressure() {
        delay_for_memory(broker, cx, row, body);
    }
    if broker.state.image.quotas().is_empty() {
        return;
    }
    let to = cx.to;
    let caller = broker.security.caller(to.conn, to.slot, cx.peer);
    // Clients can imitate a node's request, so the exemption needs a node's rights too.
    let is_node = || {
        is_inter_node_request(broker, cx, row, body)
            && Access::new(&broker.state, &caller).permits_cluster(Operation::ClusterAction)
    };
    let is_exempt = match broker.security.forwarded(to.conn, to.slot) {
        Some(forwarded) => matches!(forwarded.origin, Origin::Node),
        None => awaits_login(broker, cx) || is_node(),
    };
    if is_exempt {
        return;
    }
    let usage = match row.key {
        Produce::KEY => Usage::Produce { bytes: HEADER_BYTES + cx.client_id.len() + body.len() },
        Fetch::KEY | ShareFetch::KEY => Usage::Fetch,
        // The versions that know THROTTLING_QUOTA_EXCEEDED (KIP-599).
        CreateTopics::KEY => Usage::Mutations { is_strict: to.version >= 6 },
        DeleteTopics::KEY => Usage::Mutations { is_strict: to.version >= 5 },
        CreatePartitions::KEY => Usage::Mutations { is_strict: to.version >= 3 },
        _ => Usage::TimeOnly,
    };
    let user = caller.principal.name();
    let client_id = cx.client_id;
    let request = ClientRequest { to, api_key: row.key, user, client_id, usage };
    broker.security.quotas.begin(&broker.state, request);
}

/// Delays the connection of a client that writes or reads records.
#[cold]
fn delay_for_memory(broker: &mut Broker, cx: &Context<'_>, row: &Row, body: &[u8]) {
    let moves_records = [Produce::KEY, Fetch::KEY, ShareFetch::KEY].contains(&row.key);
    if moves_records && !is_inter_node_request(broker, cx, row, body) {
        let memory = &mut broker.state.memory;
        let delay_ms = memory.pressure_delay_ms();
        memory.pauses.add(cx.to.conn, cx.to.slot, delay_ms);
    }
}

/// Throttles the replies in `out[earlier..]`.
pub(crate) fn on_replies(broker: &mut Broker, earlier: usize, out: &mut [Effect<'_>]) {
    let now = broker.state.now;
    broker.state.memory.pauses.apply(&mut out[earlier..]);
    let quotas = &mut broker.security.quotas;
    quotas.expire(now);
    if !quotas.has_requests() {
        return;
    }
    for effect in &mut out[earlier..] {
        if let Effect::Reply { conn, slot, chunks, throttle_ms } = effect
            && let Some(throttle) = quotas.finish(now, *conn, *slot, chunks.iter().map(Chunk::len).sum())
        {
            if throttle.delay_ms > 0
                && let Some(row) = super::find(throttle.api_key)
            {
                broker.counters.count_throttled(row.name, throttle.delay_ms);
                broker.clients.count(now, *conn, Measure::ThrottledMs, throttle.delay_ms.unsigned_abs());
            }
            // The controller's delay is already set if the client's version has no field for it.
            *throttle_ms = report(throttle, chunks).unsigned_abs().max(*throttle_ms);
        }
    }
}

/// Writes the delay into a response, unless the controller has reported a longer one. Returns the longer of the two.
fn report(throttle: ResponseThrottle, chunks: &mut [Chunk]) -> i32 {
    let delay_ms = i32::try_from(throttle.delay_ms).unwrap_or(i32::MAX);
    if delay_ms == 0 && !super::find(throttle.api_key).is_some_and(|row| row.at == ServedBy::Controller) {
        return 0;
    }
    // File ranges come after the field, so it is in the first chunk.
    let Some(Chunk::Bytes(frame)) = chunks.first_mut() else { return delay_ms };
    let Some(field) = field::throttle_time_ms(frame, throttle.api_key, throttle.version) else { return delay_ms };
    let delay_ms = delay_ms.max(i32::from_be_bytes(*field));
    *field = delay_ms.to_be_bytes();
    delay_ms
}

/// Before a SASL login, the user is unknown and only ApiVersions is served.
fn awaits_login(broker: &Broker, cx: &Context<'_>) -> bool {
    let listener = broker.state.settings.security.listeners.get(cx.peer.listener);
    listener.is_some_and(|listener| listener.sasl.is_some()) && !broker.security.sessions.is_authenticated(cx.to.conn)
}

/// Whether the request is one that nodes send each other, on a listener that they use.
fn is_inter_node_request(broker: &Broker, cx: &Context<'_>, row: &Row, body: &[u8]) -> bool {
    let settings = &broker.state.settings;
    let listener = cx.peer.listener;
    let to = cx.to;
    if settings.is_controller_listener(listener) {
        return !broker.connections.is_controller_client(to.conn);
    }
    if !settings.accepts_brokers(listener) || !settings.cluster.is_cluster() {
        return false;
    }
    match row.key {
        // Each version has only one of the two fields, and the other is -1.
        Fetch::KEY => FetchRequest::read_prefix(body, to.version)
            .is_ok_and(|request| request.replica_id.max(request.replica_state.replica_id) >= 0),
        OffsetForLeaderEpoch::KEY => {
            OffsetForLeaderEpochRequest::read_prefix(body, to.version).is_ok_and(|request| request.replica_id >= 0)
        }
        AddPartitionsToTxn::KEY => to.version >= 4,
        WriteTxnMarkers::KEY => true,
        InitializeShareGroupState::KEY
        | ReadShareGroupState::KEY
        | WriteShareGroupState::KEY
        | DeleteShareGroupState::KEY
        | ReadShareGroupStateSummary::KEY => true,
        // Dead letters.
        Produce::KEY if cx.client_id == super::peer::CLIENT_ID => true,
        // In ZooKeeper mode, brokers send their requests for the controller to this listener.
        _ => row.at == ServedBy::Internal || broker.connections.is_broker_connection(to.conn),
    }
}
