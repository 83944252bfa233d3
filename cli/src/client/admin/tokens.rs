//! Creates, lists, renews and expires delegation tokens (KIP-48). Principals have the form `TYPE:NAME`.

use super::configs::Bootstrap;
use super::security_changes::{await_all_nodes, with_controller};
use crate::connection::{Kafka, To, check};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq::api::create_delegation_token::{CreatableRenewers, CreateDelegationToken, CreateDelegationTokenRequest};
use kq::api::describe_delegation_token::{
    DescribeDelegationToken, DescribeDelegationTokenOwner, DescribeDelegationTokenRequest,
};
use kq::api::expire_delegation_token::{ExpireDelegationToken, ExpireDelegationTokenRequest};
use kq::api::renew_delegation_token::{RenewDelegationToken, RenewDelegationTokenRequest};
use kq_base::collections::SharedSort;
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::Str;
use kq_cli_base::failure::Failure;
use kq_cli_base::shell::quoted;
use kq_cli_base::time::now_ms;
use kq_config::excerpt;

/// A token. It holds a secret, and therefore does not implement `Debug`.
pub struct Token {
    pub id: String,
    pub hmac: Vec<u8>,
    pub owner: String,
    pub requester: String,
    pub renewers: Vec<String>,
    pub issued_at: Millis,
    pub expires_at: Millis,
    pub renewable_until: Millis,
}

impl Token {
    /// The HMAC as a SCRAM password.
    pub fn password(&self) -> String {
        STANDARD.encode(&self.hmac)
    }
}

/// Creates a token, by default for the caller, and waits briefly until the brokers list it. A lifetime of -1 is the
/// cluster's maximum.
///
/// # Errors
/// Those of [`Kafka::call`], or the broker's error.
pub fn create_token(
    kafka: &mut Kafka,
    owner: Option<&str>,
    renewers: &[String],
    max_lifetime_ms: Millis,
) -> Result<Token, Failure> {
    let (owner_principal_type, owner_principal_name) = owner.map(split).unzip();
    let creatable = renewers.iter().map(|renewer| {
        let (principal_type, principal_name) = split(renewer);
        CreatableRenewers { principal_type, principal_name }
    });
    let request = CreateDelegationTokenRequest {
        owner_principal_type,
        owner_principal_name,
        renewers: creatable.collect(),
        max_lifetime_ms,
    };
    let token = with_controller(kafka, Bootstrap::Brokers, |kafka| {
        let answer = kafka.call::<CreateDelegationToken>(To::Controller, &request)?;
        let new = answer.read()?;
        check_token(new.error_code, "cannot create a token")?;
        let owner = format!("{}:{}", new.principal_type, new.principal_name);
        Ok(Token {
            id: new.token_id.to_string(),
            hmac: new.hmac.to_vec(),
            requester: requester(&new.token_requester_principal_type, &new.token_requester_principal_name, &owner),
            owner,
            renewers: renewers.to_vec(),
            issued_at: new.issue_timestamp_ms,
            expires_at: new.expiry_timestamp_ms,
            renewable_until: new.max_timestamp_ms,
        })
    })?;
    // Before v3 the request has no owner, and the token would give its holder the caller's rights.
    if owner.is_some_and(|owner| owner != token.owner) {
        expire_token(kafka, &token.hmac, -1)?;
        let message = "the broker cannot create a token for another user";
        return Err(Failure::new(ErrorCode::UnsupportedVersion.name(), message).hint("log in as the owner"));
    }
    await_token_expiry(kafka, &token.hmac, Some(token.expires_at));
    Ok(token)
}

/// Returns the tokens that the caller may see, oldest first. If there are `principals`, one of them must be a
/// token's owner, requester or renewer.
///
/// # Errors
/// As for [`create_token`].
pub fn list_tokens(kafka: &mut Kafka, to: To, principals: &[String]) -> Result<Vec<Token>, Failure> {
    let owners = principals.iter().map(|principal| {
        let (principal_type, principal_name) = split(principal);
        DescribeDelegationTokenOwner { principal_type, principal_name }
    });
    let request = DescribeDelegationTokenRequest { owners: (!principals.is_empty()).then(|| owners.collect()) };
    let answer = kafka.call::<DescribeDelegationToken>(to, &request)?;
    let response = answer.read()?;
    check_token(response.error_code, "cannot list tokens")?;
    let mut tokens = Vec::new();
    for one in &response.tokens {
        let owner = format!("{}:{}", one.principal_type, one.principal_name);
        tokens.push(Token {
            id: one.token_id.to_string(),
            hmac: one.hmac.to_vec(),
            requester: requester(&one.token_requester_principal_type, &one.token_requester_principal_name, &owner),
            owner,
            renewers: one.renewers.iter().map(|r| format!("{}:{}", r.principal_type, r.principal_name)).collect(),
            issued_at: one.issue_timestamp,
            expires_at: one.expiry_timestamp,
            renewable_until: one.max_timestamp,
        });
    }
    tokens.shared_sort_by(|a, b| (a.issued_at, &a.id).cmp(&(b.issued_at, &b.id)));
    Ok(tokens)
}

/// A warning for the deletion of a user. As in Kafka, a token outlives its owner's credentials, and only its owner and
/// renewers can expire it.
pub fn tokens_warning(kafka: &mut Kafka, user: &str) -> Option<String> {
    let principal = format!("User:{user}");
    // A cluster without a secret key for tokens refuses the request.
    let tokens = list_tokens(kafka, To::Any, std::slice::from_ref(&principal)).unwrap_or_default();
    let count = tokens.iter().filter(|token| token.owner == principal && token.expires_at > now_ms()).count();
    if count == 0 {
        return None;
    }
    Some(format!(
        "{count} delegation token(s) can still log in as {user} (hint: remove the ACLs that `kq acl list {}` shows)",
        quoted(user)
    ))
}

/// Looks a token up by its id. A principal that may change a token may also describe it.
///
/// # Errors
/// As for [`create_token`], or the caller sees no such token.
pub fn find_token(kafka: &mut Kafka, id: &str) -> Result<Token, Failure> {
    let found = list_tokens(kafka, To::Any, &[])?.into_iter().find(|token| token.id == id);
    found.ok_or_else(|| {
        Failure::from_error_code(ErrorCode::DelegationTokenNotFound, format!("token {}", excerpt(id)), None)
    })
}

/// Renews a token and returns its new expiry. A period of -1 is the cluster's maximum.
///
/// # Errors
/// As for [`create_token`].
pub fn renew_token(kafka: &mut Kafka, hmac: &[u8], period_ms: Millis) -> Result<Millis, Failure> {
    let request = RenewDelegationTokenRequest { hmac: hmac.into(), renew_period_ms: period_ms };
    let expires_at = with_controller(kafka, Bootstrap::Brokers, |kafka| {
        let response = kafka.call::<RenewDelegationToken>(To::Controller, &request)?.read()?;
        check_token(response.error_code, "cannot renew the token").map(|()| response.expiry_timestamp_ms)
    })?;
    await_token_expiry(kafka, hmac, Some(expires_at));
    Ok(expires_at)
}

/// Lets a token expire after a period, and returns its new expiry. A period of -1 deletes it.
///
/// # Errors
/// As for [`create_token`].
pub fn expire_token(kafka: &mut Kafka, hmac: &[u8], period_ms: Millis) -> Result<Millis, Failure> {
    let request = ExpireDelegationTokenRequest { hmac: hmac.into(), expiry_time_period_ms: period_ms };
    let expires_at = with_controller(kafka, Bootstrap::Brokers, |kafka| {
        let response = kafka.call::<ExpireDelegationToken>(To::Controller, &request)?.read()?;
        check_token(response.error_code, "cannot expire the token").map(|()| response.expiry_timestamp_ms)
    })?;
    await_token_expiry(kafka, hmac, (period_ms >= 0).then_some(expires_at));
    Ok(expires_at)
}

/// Waits briefly until every broker lists the token with this expiry, or not at all for `None`.
fn await_token_expiry(kafka: &mut Kafka, hmac: &[u8], expires_at: Option<Millis>) {
    await_all_nodes(kafka, |kafka, node| {
        let listed = list_tokens(kafka, node, &[])?.into_iter().find(|token| token.hmac == hmac);
        Ok(listed.map(|token| token.expires_at) == expires_at)
    });
}

fn split(principal: &str) -> (Str<'_>, Str<'_>) {
    let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
    (kind.into(), name.into())
}

/// A response before v3 names no requester, because that is always the owner.
fn requester(kind: &str, name: &str, owner: &str) -> String {
    if name.is_empty() { owner.to_owned() } else { format!("{kind}:{name}") }
}

/// These responses have no error message, so the meaning of the general codes is added here.
fn check_token(code: i16, subject: &str) -> Result<(), Failure> {
    check(code, subject, None).map_err(|failure| match ErrorCode::from_code(code) {
        ErrorCode::PolicyViolation => failure
            .because("the owner or the cluster has too many tokens, or the token's principals are too many or too long")
            .hint("delete unused tokens with `kq token expire`, or name fewer renewers"),
        ErrorCode::UnsupportedVersion => failure.hint("upgrade or unregister the brokers of older releases"),
        _ => failure,
    })
}
