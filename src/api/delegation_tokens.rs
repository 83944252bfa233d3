//! The steps shared by the delegation token APIs (KIP-48).

use super::create_delegation_token::{self, CreateDelegationToken, CreateDelegationTokenRequest};
use super::describe_delegation_token::{self, DescribeDelegationToken};
use super::expire_delegation_token::{self, ExpireDelegationToken};
use super::renew_delegation_token::{self, RenewDelegationToken};
use super::{Api, Context, Row, security_changes, throttle};
use crate::broker::security::Quoted;
use crate::broker::{Access, Broker, cx, respond};
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::{Message, WireError};
use kq_meta::delegation_token::{DelegationToken, TokenDecision, Tokens, hmac_of};
use kq_meta::{ControllerContext, Refusal, Reply};
use kq_security::principal::Principal;
use kq_step::Effect;
use std::ops::ControlFlow;

/// The timestamps of a response with an error.
pub(super) const NO_TIMESTAMP: Millis = -1;

/// A committed token with its HMAC.
pub(super) type Outcome = Result<(DelegationToken, Vec<u8>), ErrorCode>;

pub(super) fn is_token_api(key: i16) -> bool {
    (CreateDelegationToken::KEY..=DescribeDelegationToken::KEY).contains(&key)
}

/// Refuses a token request of an anonymous client, and of one that has logged in with a token and could otherwise
/// prolong its access for ever. This precedes forwarding, because only this node knows how the client has logged in.
pub(super) fn check_login(
    broker: &mut Broker,
    cx: &Context<'_>,
    row: &Row,
    body: &[u8],
    out: &mut Vec<Effect<'_>>,
) -> Result<ControlFlow<()>, WireError> {
    let to = cx.to;
    let caller = broker.security.caller(to.conn, to.slot, cx.peer).principal;
    let code = if caller.is_anonymous() || broker.security.sessions.uses_delegation_token(to.conn) {
        ErrorCode::DelegationTokenRequestNotAllowed
    } else {
        return Ok(ControlFlow::Continue(()));
    };
    throttle::before_handler(broker, cx, row, body);
    match row.key {
        CreateDelegationToken::KEY => {
            let request = CreateDelegationTokenRequest::read_prefix(body, to.version)?;
            to.reply(&create_delegation_token::refusal(&request, &caller, code), out);
        }
        RenewDelegationToken::KEY => to.reply(&renew_delegation_token::response(Err(code)), out),
        ExpireDelegationToken::KEY => to.reply(&expire_delegation_token::response(Err(code)), out),
        _ => to.reply(&describe_delegation_token::refusal(code), out),
    }
    Ok(ControlFlow::Break(()))
}

/// Decides a change for the caller on the controller's state, audits it, and runs `send` once it is committed. An error
/// waits as well, because the state that caused it may be uncommitted.
pub(super) fn submit(
    broker: &mut Broker,
    cx: &Context<'_>,
    api: &'static str,
    decide: impl FnOnce(&Tokens<'_>, &Principal) -> TokenDecision,
    send: impl FnOnce(Outcome, &mut Vec<Effect<'_>>) + Send + 'static,
    out: &mut Vec<Effect<'_>>,
) {
    let Some(settings) = broker.state.settings.tokens.clone() else {
        return send(Err(ErrorCode::DelegationTokenAuthDisabled), out);
    };
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let now = broker.state.wall_time();
    let tokens = Tokens { image: security_changes::latest_image(broker, out), settings: &settings, now };
    let (outcome, records) = match decide(&tokens, &caller.principal) {
        Ok((token, records)) => {
            // A request does not contain the token's id, so `authorize::changes` cannot describe it.
            if broker.security.is_enabled() {
                let id = &token.id;
                let owner = Quoted(token.owner.as_str());
                let change = format!("token={id} owner={owner} expires_in_ms={}", token.expires_at.saturating_sub(now));
                Access::new(&broker.state, &caller).for_request(api, cx.peer.listener).record_change(&change);
            }
            let hmac = hmac_of(&settings, &token.id);
            (Ok((token, hmac)), records)
        }
        Err(code) => (Err(code), Vec::new()),
    };
    let done = move |_: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| match reply {
        Some(Reply::Done) => send(outcome, out),
        other => send(Err(Refusal::of(other).code), out),
    };
    broker.metadata.submit_decision(
        cx!(broker, out),
        |_: &mut ControllerContext| Ok((records, Reply::Done)),
        respond(done),
    );
}

/// The error code and the expiry timestamp of a response.
pub(super) fn expiry_fields(outcome: Outcome) -> (i16, Millis) {
    match outcome {
        Ok((token, _)) => (ErrorCode::None.code(), token.expires_at),
        Err(code) => (code.code(), NO_TIMESTAMP),
    }
}
