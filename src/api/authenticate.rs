//! The first dispatch stage on a SASL listener. It conducts the login, and lets requests through only while the
//! connection has a session. A request that is dispatched again has passed this stage before, and skips it.

use super::api_versions::{ApiVersions, ApiVersionsResponse};
use super::sasl_authenticate::{SaslAuthenticate, SaslAuthenticateResponse};
use super::sasl_handshake::{SaslHandshake, SaslHandshakeResponse};
use super::{Api, Frame, find};
use crate::broker::security::sessions::{Attempt, ExpectedFrame, Sessions};
use crate::broker::{Broker, ReplyTo};
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Chunk, Message, Reader, Str, WireError};
use kq_config::security::Mechanism;
use kq_security::sasl::Failure;
use kq_step::Effect;
use std::ops::ControlFlow;

/// The first byte of an initial GSSAPI token (RFC 2743). No API key begins with it.
const GSSAPI_TOKEN_TAG: u8 = 0x60;

/// Breaks if the frame was part of a login or was dropped. An error is the reason for closing the connection.
pub(super) fn authenticate(
    broker: &mut Broker,
    now: Millis,
    frame: Frame<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<ControlFlow<()>, String> {
    let state = &broker.state;
    let sessions = &mut broker.security.sessions;
    let listener = state.settings.security.listeners.get(frame.peer.listener);
    let Some(sasl) = listener.and_then(|listener| listener.sasl.as_ref()) else { return Ok(ControlFlow::Continue(())) };
    let attempt = Attempt { state, sasl, conn: frame.conn, peer: frame.peer };
    let checked = check_frame(sessions, attempt, now, frame, out);
    if let Some((user, reason)) = state.audit.borrow_mut().failed_login.take() {
        let principal = if user.is_empty() { user } else { format!("User:{user}") };
        broker.clients.refuse(now, frame.conn, &principal, &reason);
    }
    checked.map_err(|reason| {
        // Frames that were pipelined behind this one still arrive.
        sessions.close(frame.conn);
        format!("on listener {}: {reason}", attempt.listener_name())
    })
}

fn check_frame(
    sessions: &mut Sessions,
    attempt: Attempt<'_>,
    now: Millis,
    frame: Frame<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<ControlFlow<()>, String> {
    // A bare token has no header, so these values count only in the states that expect a request.
    let (key, version, _) = RequestHeader::peek(frame.bytes).unwrap_or((-1, -1, -1));
    let name = || find(key).map_or("an unknown request", |row| row.name);
    let is_handshake = key == SaslHandshake::KEY;
    let bytes_max = attempt.sasl.max_receive_bytes;
    match sessions.expected_frame(now, frame.conn) {
        // The handlers answer a SaslHandshake or SaslAuthenticate that arrives here with ILLEGAL_SASL_STATE.
        ExpectedFrame::Request { may_reauthenticate } if !may_reauthenticate || !is_handshake => {
            return Ok(ControlFlow::Continue(()));
        }
        ExpectedFrame::Expired { may_reauthenticate } if !may_reauthenticate || !is_handshake => {
            return Err(format!("the SASL session of {} has expired", sessions.principal(frame.conn)));
        }
        ExpectedFrame::Nothing => {}
        _ if frame.bytes.len() > bytes_max => {
            return Err(format!(
                "a frame of {} bytes is not allowed during SASL authentication (sasl.server.max.receive.size = \
                 {bytes_max})",
                frame.bytes.len()
            ));
        }
        ExpectedFrame::Request { .. } | ExpectedFrame::Expired { .. } => handshake(sessions, attempt, frame, out)?,
        ExpectedFrame::Handshake { .. } if is_handshake => handshake(sessions, attempt, frame, out)?,
        ExpectedFrame::Handshake { allows_api_versions: true } if key == ApiVersions::KEY => {
            // After UNSUPPORTED_VERSION the client asks again (KIP-511).
            if is_served::<ApiVersions>(version) {
                sessions.on_api_versions(frame.conn);
            }
            return Ok(ControlFlow::Continue(()));
        }
        // The Java client 0.9 precedes SaslHandshake, and knows no other mechanism.
        ExpectedFrame::Handshake { allows_api_versions: true }
            if frame.bytes.first() == Some(&GSSAPI_TOKEN_TAG)
                && sessions.mechanisms(attempt).contains(&Mechanism::Gssapi) =>
        {
            sessions.on_handshake(attempt, Mechanism::Gssapi, true);
            bare_token(sessions, attempt, frame, out);
        }
        ExpectedFrame::Handshake { .. } => {
            return Err(format!(
                "expected SaslHandshake, received {} (hint: this listener uses SASL; check the client's \
                 security.protocol)",
                name()
            ));
        }
        ExpectedFrame::Token { is_bare: true } => bare_token(sessions, attempt, frame, out),
        ExpectedFrame::Token { .. } if key == SaslAuthenticate::KEY => token(sessions, attempt, frame, out)?,
        ExpectedFrame::Token { .. } if key == ApiVersions::KEY => {
            let (to, _) = decode::<ApiVersions>(frame)?;
            let error_code = ErrorCode::IllegalSaslState.code();
            let mut delayed = Vec::new();
            to.reply(&ApiVersionsResponse { error_code, ..Default::default() }, &mut delayed);
            sessions.close_after_delay(attempt, delayed);
        }
        ExpectedFrame::Token { .. } => return Err(format!("expected SaslAuthenticate, received {}", name())),
    }
    Ok(ControlFlow::Break(()))
}

fn handshake(
    sessions: &mut Sessions,
    attempt: Attempt<'_>,
    frame: Frame<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<(), String> {
    let (to, request) = decode::<SaslHandshake>(frame)?;
    if to.version == 0 && sessions.is_authenticated(frame.conn) {
        return Err("a re-authentication needs SaslHandshake v1 (KIP-368)".into());
    }
    let offered = sessions.mechanisms(attempt);
    let mechanisms = offered.iter().map(|mechanism| Str::Borrowed(mechanism.name())).collect();
    let mut response = SaslHandshakeResponse { error_code: ErrorCode::None.code(), mechanisms };
    if let Some(mechanism) = Mechanism::from_name(&request.mechanism).filter(|mechanism| offered.contains(mechanism)) {
        sessions.on_handshake(attempt, mechanism, to.version == 0);
        to.reply(&response, out);
        return Ok(());
    }
    let reason = if sessions.is_authenticated(frame.conn) {
        "a re-authentication cannot change the mechanism"
    } else {
        "the mechanism is not in sasl.enabled.mechanisms"
    };
    attempt.record_failure(&request.mechanism, &Failure::disclosed(None, reason));
    response.error_code = ErrorCode::UnsupportedSaslMechanism.code();
    let mut delayed = Vec::new();
    to.reply(&response, &mut delayed);
    sessions.close_after_delay(attempt, delayed);
    Ok(())
}

/// A token in SaslAuthenticate, after SaslHandshake v1.
fn token(
    sessions: &mut Sessions,
    attempt: Attempt<'_>,
    frame: Frame<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<(), String> {
    let (to, request) = decode::<SaslAuthenticate>(frame)?;
    match sessions.on_token(attempt, &request.auth_bytes) {
        Ok((token, session_lifetime_ms)) => {
            let response =
                SaslAuthenticateResponse { auth_bytes: token.into(), session_lifetime_ms, ..Default::default() };
            to.reply(&response, out);
        }
        Err(message) => {
            let response = SaslAuthenticateResponse {
                error_code: ErrorCode::SaslAuthenticationFailed.code(),
                error_message: Some(message.into()),
                ..Default::default()
            };
            let mut delayed = Vec::new();
            to.reply(&response, &mut delayed);
            sessions.close_after_delay(attempt, delayed);
        }
    }
    Ok(())
}

/// A token that is a frame of its own, after SaslHandshake v0. A failure has no response.
fn bare_token(sessions: &mut Sessions, attempt: Attempt<'_>, frame: Frame<'_>, out: &mut Vec<Effect<'_>>) {
    match sessions.on_token(attempt, frame.bytes) {
        Ok((token, _)) => {
            // An empty token is still one chunk, so the client receives a frame of length 0. GSSAPI alone ends with
            // the client's token, which has no response.
            let is_silent = sessions.login_mechanism(frame.conn) == Some(Mechanism::Gssapi);
            let chunks = if is_silent { Vec::new() } else { vec![Chunk::Bytes(token)] };
            out.push(Effect::Reply { conn: frame.conn, slot: frame.slot, chunks, throttle_ms: 0 });
        }
        Err(_) => sessions.close_after_delay(attempt, Vec::new()),
    }
}

fn is_served<A: Api>(version: i16) -> bool {
    (A::SERVED.0..=A::SERVED.1).contains(&version)
}

fn decode<'a, A: Api>(frame: Frame<'a>) -> Result<(ReplyTo, A::Request<'a>), String> {
    let invalid = |error: WireError| format!("bad {} request: {error}", A::NAME);
    let (_, version, correlation_id) = RequestHeader::peek(frame.bytes).map_err(invalid)?;
    if !is_served::<A>(version) {
        return Err(format!("{} version {version} is not supported", A::NAME));
    }
    let mut reader = Reader::new(frame.bytes);
    RequestHeader::decode(&mut reader, version >= <A::Request<'a> as Message<'a>>::FLEXIBLE_FROM).map_err(invalid)?;
    let request = A::Request::<'a>::read_prefix(&frame.bytes[reader.position()..], version).map_err(invalid)?;
    Ok((ReplyTo { conn: frame.conn, slot: frame.slot, version, correlation_id }, request))
}
