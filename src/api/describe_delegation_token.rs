//! DescribeDelegationToken (41), v0–v3. Lists tokens with their HMACs (KIP-48).
//!
//! The handler checks the caller's rights itself, so that no other user's HMAC is ever computed or encoded.

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, Str};
use kq_config::security::TokenSettings;
use kq_meta::delegation_token::DelegationToken;
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum DescribeDelegationToken {}

impl Api for DescribeDelegationToken {
    const KEY: i16 = 41;
    const NAME: &'static str = "DescribeDelegationToken";
    const SERVED: (i16, i16) = (0, 3);
    type Request<'a> = DescribeDelegationTokenRequest<'a>;
    type Response<'a> = DescribeDelegationTokenResponse<'a>;
}

message! {
    DescribeDelegationTokenRequest<'a>: key 41, versions 0..=3, flexible 2;
    struct DescribeDelegationTokenRequest<'a> {
        owners: Option<Vec<DescribeDelegationTokenOwner<'a>>> [0.., null 0.., default Some(Vec::new())],
    }
    struct DescribeDelegationTokenOwner<'a> {
        principal_type: Str<'a> [0..],
        principal_name: Str<'a> [0..],
    }
}

message! {
    DescribeDelegationTokenResponse<'a>: key 41, versions 0..=3, flexible 2;
    struct DescribeDelegationTokenResponse<'a> {
        error_code: i16 [0..],
        tokens: Vec<DescribedDelegationToken<'a>> [0..],
        throttle_time_ms: i32 [0..],
    }
    struct DescribedDelegationToken<'a> {
        principal_type: Str<'a> [0..],
        principal_name: Str<'a> [0..],
        token_requester_principal_type: Str<'a> [3..],
        token_requester_principal_name: Str<'a> [3..],
        issue_timestamp: i64 [0..],
        expiry_timestamp: i64 [0..],
        max_timestamp: i64 [0..],
        token_id: Str<'a> [0..],
        hmac: Bytes<'a> [0..],
        renewers: Vec<DescribedDelegationTokenRenewer<'a>> [0..],
    }
    struct DescribedDelegationTokenRenewer<'a> {
        principal_type: Str<'a> [0..],
        principal_name: Str<'a> [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeDelegationTokenRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let Some(settings) = &broker.state.settings.tokens else {
        return cx.to.reply(&refusal(ErrorCode::DelegationTokenAuthDisabled), out);
    };
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller);
    let owners: Option<BTreeSet<(&str, &str)>> = request
        .owners
        .as_ref()
        .map(|owners| owners.iter().map(|owner| (&*owner.principal_type, &*owner.principal_name)).collect());
    // As in Kafka, an owner in the request also matches a requester or a renewer.
    let is_requested = |token: &DelegationToken| {
        owners.as_ref().is_none_or(|owners| token.principals().any(|one| owners.contains(&(one.kind(), one.name()))))
    };
    let is_visible = |token: &DelegationToken| {
        token.principals().any(|principal| *principal == caller.principal)
            || access.permits(Operation::DescribeTokens, ResourceKind::User, token.owner.as_str())
            || access.permits(Operation::Describe, ResourceKind::DelegationToken, &token.id)
    };
    let found: Vec<_> = DelegationToken::all(&broker.state.image).filter(is_requested).filter(is_visible).collect();
    let tokens = found.iter().filter_map(|token| describe(token, settings)).collect();
    cx.to.reply(&DescribeDelegationTokenResponse { tokens, ..Default::default() }, out);
}

pub(super) fn refusal(code: ErrorCode) -> DescribeDelegationTokenResponse<'static> {
    DescribeDelegationTokenResponse { error_code: code.code(), ..Default::default() }
}

/// `None` for a token of an earlier secret key.
fn describe<'a>(token: &'a DelegationToken, settings: &TokenSettings) -> Option<DescribedDelegationToken<'a>> {
    let renewers = token.renewers.iter().map(|renewer| DescribedDelegationTokenRenewer {
        principal_type: renewer.kind().into(),
        principal_name: renewer.name().into(),
    });
    Some(DescribedDelegationToken {
        principal_type: token.owner.kind().into(),
        principal_name: token.owner.name().into(),
        token_requester_principal_type: token.requester.kind().into(),
        token_requester_principal_name: token.requester.name().into(),
        issue_timestamp: token.issued_at,
        expiry_timestamp: token.expires_at,
        max_timestamp: token.renewable_until,
        token_id: token.id.as_str().into(),
        hmac: token.hmac(settings)?.into(),
        renewers: renewers.collect(),
    })
}
