//! The authorization stage. `table!` requires [`Authorize`] of every API, so a new key cannot skip it.
//!
//! A partly denied request loses the denied items before its handler runs, and an amendment adds their errors to the
//! response. Handlers therefore need not know about ACLs.

mod actions;
mod changes;
mod cluster;
mod configs;
mod delegation_tokens;
mod denied;
mod group_describe;
mod groups;
mod owners;
mod records;
mod set_aside;
mod share;
mod streams;
mod topics;
mod transactions;

use super::api_versions::ApiVersions;
use super::sasl_authenticate::SaslAuthenticate;
use super::sasl_handshake::SaslHandshake;
use super::{Api, Context, Frame};
use crate::broker::security::{Amendment, Forwarded, Origin, PendingAmendment, Quoted, UNKNOWN_HOST};
use crate::broker::{Access, Broker, Caller};
use kq_base::event::CloseKind;
use kq_base::types::ErrorCode;
use kq_base::wire::header::{decode_response, encode_response};
use kq_base::wire::{Message, Reader, Writer};
use kq_security::acl::Operation;
use kq_security::principal::Principal;
use kq_step::Effect;

/// The rights that an API requires.
pub(super) trait Authorize: Api {
    /// Called between decoding and the handler, if an authorizer is configured.
    fn authorize<'a>(access: &Access<'_>, version: i16, request: &mut Self::Request<'a>)
    -> Verdict<Self::Response<'a>>;
}

/// The outcome of authorizing a request.
pub(super) enum Verdict<R> {
    /// Run the handler.
    Allow,
    /// Send this response instead.
    Refuse(R),
    /// Run the handler on what is left of the request, and change its response. If the request has no response
    /// (acks=0), the connection is closed after the handler has run.
    Amend(Amendment),
    /// Close the connection, because a Produce request with acks=0 has no response for this error.
    FailProduce(ErrorCode),
}

/// Makes an amendment that decodes the handler's response, passes it to `change`, and encodes it again.
pub(super) fn amend<A: Api>(
    change: impl for<'r> FnOnce(&Access<'_>, &mut A::Response<'r>) + Send + 'static,
) -> Amendment {
    Amendment::new(move |access, version, frame| {
        let flexible = version >= <A::Response<'static> as Message<'static>>::FLEXIBLE_FROM;
        let mut reader = Reader::new(frame);
        let correlation_id = decode_response(&mut reader, A::KEY, flexible)?;
        let mut response = A::Response::read(&frame[reader.position()..], version)?;
        change(access, &mut response);
        let mut writer = Writer::with_capacity(frame.len());
        encode_response(&mut writer, A::KEY, correlation_id, flexible);
        response.write(&mut writer, version);
        Ok(writer.into_chunks())
    })
}

/// Authorizes and audits a request. Returns whether its handler is to run.
///
/// # Errors
/// The reason for closing the connection.
pub(super) fn check<A: Authorize>(
    broker: &mut Broker,
    cx: &Context<'_>,
    request_bytes: usize,
    request: &mut A::Request<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<bool, String> {
    let to = cx.to;
    let listener = cx.peer.listener;
    let caller = broker.security.caller(to.conn, to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller).for_request(A::NAME, listener);
    let verdict = match needs_authorization(broker, cx, A::KEY, &access, &caller)? {
        true => A::authorize(&access, to.version, request),
        false => Verdict::Allow,
    };
    if access.has_denied() {
        broker.clients.on_error(cx.now, to.conn, A::NAME, "AUTHORIZATION_FAILED");
    }
    let amendment = match verdict {
        Verdict::Allow => None,
        Verdict::Amend(amendment) => Some(amendment),
        Verdict::Refuse(response) => {
            to.reply(&response, out);
            return Ok(false);
        }
        Verdict::FailProduce(code) => {
            out.push(Effect::close(to.conn, CloseKind::FailedProduce, code));
            broker.connections.release(to.conn, to.slot, out);
            return Ok(false);
        }
    };
    if let Some(describe) = changes::describer(A::KEY) {
        let mut authorized = Writer::new();
        request.write(&mut authorized, to.version);
        if let Some(change) = describe(authorized.as_bytes(), to.version) {
            access.record_change(&change);
        }
    }
    if let Some(amendment) = amendment {
        let api = A::NAME;
        let version = to.version;
        let pending = PendingAmendment { amendment, caller, api, version, listener, request_bytes };
        broker.security.amendments.insert(to.conn, to.slot, pending)?;
    }
    Ok(true)
}

/// Clients treat an authorization error as final, so before the ACLs are loaded the connection is closed instead.
fn needs_authorization(
    broker: &Broker,
    cx: &Context<'_>,
    key: i16,
    access: &Access<'_>,
    caller: &Caller,
) -> Result<bool, String> {
    if !access.can_decide() && !matches!(key, ApiVersions::KEY | SaslHandshake::KEY | SaslAuthenticate::KEY) {
        return Err(not_loaded(caller));
    }
    let forwarded = broker.security.forwarded(cx.to.conn, cx.to.slot);
    Ok(broker.state.settings.security.authorizer.is_some()
        && forwarded.is_none_or(|request| matches!(request.origin, Origin::Client(_))))
}

/// Determines the sender of a controller request that is not inside an Envelope.
///
/// A broker without an authorizer forwards an anonymous client's request unchanged, on its own connection. That happens
/// during the rolling restart that turns the authorizer on, and must not give the client the broker's rights. So the
/// request counts as anonymous if its connection may be a broker's: it has CLUSTER_ACTION and has sent no ApiVersions.
///
/// # Errors
/// The reason for closing the connection.
pub(super) fn identify_sender(broker: &mut Broker, frame: Frame<'_>) -> Result<(), String> {
    let Frame { conn, slot, peer, .. } = frame;
    if broker.security.forwarded(conn, slot).is_some() {
        return Ok(());
    }
    let caller = broker.security.caller(conn, slot, peer);
    let access = Access::new(&broker.state, &caller);
    if !access.can_decide() {
        return Err(not_loaded(&caller));
    }
    let settings = &broker.state.settings;
    // Away from the inter-broker listener, only a connection that has sent a heartbeat is taken for a broker's.
    let is_open_to_nodes = settings.is_controller_listener(peer.listener)
        || (settings.is_shared_with_nodes(peer.listener)
            && (peer.listener == settings.cluster.inter_broker_listener
                || broker.connections.is_broker_connection(conn)));
    if is_open_to_nodes && !broker.security.is_client(conn) && access.permits_cluster(Operation::ClusterAction) {
        let origin = Origin::Client(Caller { principal: Principal::anonymous(), host: UNKNOWN_HOST.to_owned() });
        broker.security.insert_forwarded(conn, slot, Forwarded { origin, envelope: None });
    }
    Ok(())
}

/// Requires CLUSTER_ACTION for quorum traffic, which has no row in the table and no error response.
///
/// # Errors
/// The reason for closing the connection.
pub(super) fn check_quorum_traffic(broker: &Broker, frame: Frame<'_>, api: &'static str) -> Result<(), String> {
    if broker.state.settings.security.authorizer.is_none() {
        return Ok(());
    }
    let caller = broker.security.caller(frame.conn, frame.slot, frame.peer);
    let access = Access::new(&broker.state, &caller).for_request(api, frame.peer.listener);
    if !access.can_decide() {
        return Err(not_loaded(&caller));
    }
    if access.allows_cluster(Operation::ClusterAction) {
        return Ok(());
    }
    let principal = Quoted(caller.principal.as_str());
    let host = &caller.host;
    Err(format!("{principal} at {host} may not send {api} (hint: if it is a node, add it to super.users)"))
}

fn not_loaded(caller: &Caller) -> String {
    let principal = Quoted(caller.principal.as_str());
    let host = &caller.host;
    format!(
        "{principal} at {host} is not served until the ACLs are loaded (hint: if it is a node, add it to super.users)"
    )
}
