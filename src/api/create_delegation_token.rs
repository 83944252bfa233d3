//! CreateDelegationToken (38), v0–v3. Issues a token (KIP-48), from v3 also for another user (KIP-373).

use super::delegation_tokens::{self, NO_TIMESTAMP, Outcome};
use super::{Api, Context, ServedBy, required_fields};
use crate::broker::{Broker, ReplyTo};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, Str};
use kq_meta::delegation_token::{NewToken, RENEWERS_MAX};
use kq_security::principal::Principal;
use kq_step::Effect;

pub enum CreateDelegationToken {}

impl Api for CreateDelegationToken {
    const KEY: i16 = 38;
    const NAME: &'static str = "CreateDelegationToken";
    const SERVED: (i16, i16) = (0, 3);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = CreateDelegationTokenRequest<'a>;
    type Response<'a> = CreateDelegationTokenResponse<'a>;

    required_fields! { CreateDelegationToken(request):
        owner_principal_type [3..] if request.owner_principal_type.as_ref().is_some_and(|kind| !kind.is_empty()),
        owner_principal_name [3..] if request.owner_principal_name.as_ref().is_some_and(|name| !name.is_empty()),
    }
}

message! {
    CreateDelegationTokenRequest<'a>: key 38, versions 0..=3, flexible 2;
    struct CreateDelegationTokenRequest<'a> {
        owner_principal_type: Option<Str<'a>> [3.., null 3.., default Some(Str::Borrowed(""))],
        owner_principal_name: Option<Str<'a>> [3.., null 3.., default Some(Str::Borrowed(""))],
        renewers: Vec<CreatableRenewers<'a>> [0..],
        max_lifetime_ms: i64 [0..],
    }
    struct CreatableRenewers<'a> {
        principal_type: Str<'a> [0..],
        principal_name: Str<'a> [0..],
    }
}

message! {
    CreateDelegationTokenResponse<'a>: key 38, versions 0..=3, flexible 2;
    struct CreateDelegationTokenResponse<'a> {
        error_code: i16 [0..],
        principal_type: Str<'a> [0..],
        principal_name: Str<'a> [0..],
        token_requester_principal_type: Str<'a> [3..],
        token_requester_principal_name: Str<'a> [3..],
        issue_timestamp_ms: i64 [0..],
        expiry_timestamp_ms: i64 [0..],
        max_timestamp_ms: i64 [0..],
        token_id: Str<'a> [0..],
        hmac: Bytes<'a> [0..],
        throttle_time_ms: i32 [0..],
    }
}

impl CreateDelegationTokenRequest<'_> {
    /// The type and the name of the owner, who is the requester by default.
    pub(super) fn owner<'s>(&'s self, requester: &'s Principal) -> (&'s str, &'s str) {
        match self.owner_principal_name.as_deref() {
            None | Some("") => (requester.kind(), requester.name()),
            Some(name) => (self.owner_principal_type.as_deref().unwrap_or_default(), name),
        }
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: CreateDelegationTokenRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let requester = broker.security.caller(to.conn, to.slot, cx.peer).principal;
    let (owner_kind, owner) = request.owner(&requester);
    // Kafka accepts an owner of any type, whose token then logs in as the user of that name.
    if owner_kind != "User" || request.renewers.iter().any(|renewer| renewer.principal_type != "User") {
        return to.reply(&refusal(&request, &requester, ErrorCode::InvalidPrincipalType), out);
    }
    // One more than the limit is enough for the refusal.
    let renewers = request.renewers.iter().take(RENEWERS_MAX + 1);
    let new = NewToken {
        id: broker.security.sessions.new_token_id(),
        owner: Principal::user(owner),
        renewers: renewers.map(|renewer| Principal::user(&renewer.principal_name)).collect(),
        lifetime_ms: request.max_lifetime_ms,
    };
    let principals = refusal(&request, &requester, ErrorCode::None);
    let send = move |outcome: Outcome, out: &mut Vec<Effect<'_>>| send_response(to, principals, outcome, out);
    delegation_tokens::submit(
        broker,
        &cx,
        CreateDelegationToken::NAME,
        |tokens, caller| tokens.create(caller, new),
        send,
        out,
    );
}

fn send_response(
    to: ReplyTo,
    principals: CreateDelegationTokenResponse<'static>,
    outcome: Outcome,
    out: &mut Vec<Effect<'_>>,
) {
    let response = match outcome {
        Ok((token, hmac)) => CreateDelegationTokenResponse {
            issue_timestamp_ms: token.issued_at,
            expiry_timestamp_ms: token.expires_at,
            max_timestamp_ms: token.renewable_until,
            token_id: token.id.into(),
            hmac: hmac.into(),
            ..principals
        },
        Err(code) => CreateDelegationTokenResponse { error_code: code.code(), ..principals },
    };
    to.reply(&response, out);
}

/// A response with the principals and no token.
pub(super) fn refusal(
    request: &CreateDelegationTokenRequest<'_>,
    requester: &Principal,
    code: ErrorCode,
) -> CreateDelegationTokenResponse<'static> {
    let (kind, name) = request.owner(requester);
    CreateDelegationTokenResponse {
        error_code: code.code(),
        principal_type: kind.to_owned().into(),
        principal_name: name.to_owned().into(),
        token_requester_principal_type: requester.kind().to_owned().into(),
        token_requester_principal_name: requester.name().to_owned().into(),
        issue_timestamp_ms: NO_TIMESTAMP,
        expiry_timestamp_ms: NO_TIMESTAMP,
        max_timestamp_ms: NO_TIMESTAMP,
        ..Default::default()
    }
}
