//! Delegation tokens: who may ask for them, logins, and expiry. `tests/clients/test_tokens.py` compares the rights and
//! the error codes with Kafka's.

use super::sasl::{SASL, SCRAM_USER, is_served, login, run_login};
use super::{AUTHORIZER, call, connect_as, count_logged, new_topic, start};
use crate::trio::world::World;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq::api::create_delegation_token::{
    CreateDelegationToken, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use kq::api::create_topics::CreateTopics;
use kq::api::describe_delegation_token::{DescribeDelegationToken, DescribeDelegationTokenRequest};
use kq::api::expire_delegation_token::{ExpireDelegationToken, ExpireDelegationTokenRequest};
use kq::api::renew_delegation_token::{RenewDelegationToken, RenewDelegationTokenRequest};
use kq::client::{Login, LoginError};
use kq_base::types::{ConnId, Millis};
use kq_config::security::Mechanism::{Plain, ScramSha256};
use kq_security::sasl::scram::token_extensions;

const TOKENS: &str = "delegation.token.secret.key=hunter2\n\
                      delegation.token.expiry.time.ms=10000\n\
                      delegation.token.expiry.check.interval.ms=60000\n";

fn create(world: &mut World, conn: ConnId) -> CreateDelegationTokenResponse<'static> {
    call::<CreateDelegationToken>(world, conn, 3, &CreateDelegationTokenRequest::default())
}

fn count_listed(world: &mut World, conn: ConnId) -> usize {
    call::<DescribeDelegationToken>(world, conn, 3, &DescribeDelegationTokenRequest { owners: None }).tokens.len()
}

/// The answers of the four APIs to empty requests.
fn error_codes(world: &mut World, conn: ConnId) -> [i16; 4] {
    [
        create(world, conn).error_code,
        call::<RenewDelegationToken>(world, conn, 1, &Default::default()).error_code,
        call::<ExpireDelegationToken>(world, conn, 2, &Default::default()).error_code,
        call::<DescribeDelegationToken>(world, conn, 1, &Default::default()).error_code,
    ]
}

fn token_login(world: &mut World, conn: ConnId, id: &str, password: &str) -> Result<Option<Millis>, LoginError> {
    run_login(world, conn, Login::new(ScramSha256, id, password, &token_extensions(), [7; 24], "c"))
}

/// Starts a node with SASL, and returns it with a connection of alice's and her token.
fn start_with_token() -> (World, ConnId, CreateDelegationTokenResponse<'static>) {
    let mut world = start(&[1], &format!("{SASL}{SCRAM_USER}{AUTHORIZER}{TOKENS}"));
    let alice = world.connect(1);
    login(&mut world, alice, Plain, "alice", "alice-secret").expect("a login");
    let token = create(&mut world, alice);
    assert_eq!(token.error_code, 0);
    (world, alice, token)
}

#[test]
fn every_broker_requires_a_login_and_then_a_secret_key() {
    let enabled = [0, 62, 62, 0];
    for (properties, expected) in [("", [61; 4]), (TOKENS, enabled), ("delegation.token.master.key=k\n", enabled)] {
        let world = &mut start(&[1, 2, 3], properties);
        for id in [1, 2, 3] {
            let anonymous = world.connect(id);
            let alice = connect_as(world, id, "alice");
            assert_eq!((error_codes(world, anonymous), error_codes(world, alice)), ([64; 4], expected), "{properties}");
        }
    }
}

#[test]
fn an_owner_must_be_a_user() {
    let world = &mut start(&[1], &format!("{AUTHORIZER}{TOKENS}"));
    let admin = connect_as(world, 1, "admin");
    for kind in [Some("Group"), Some(""), None] {
        let owner_principal_type = kind.map(Into::into);
        let owner_principal_name = Some("node".into());
        let request = CreateDelegationTokenRequest { owner_principal_type, owner_principal_name, ..Default::default() };
        assert_eq!(call::<CreateDelegationToken>(world, admin, 3, &request).error_code, 67);
    }
}

#[test]
fn a_token_logs_in_as_its_owner_and_is_not_a_user() {
    let (mut world, _, token) = start_with_token();
    let world = &mut world;
    let id = &*token.token_id;
    let password = STANDARD.encode(&token.hmac);
    let conn = world.connect(1);
    token_login(world, conn, id, &password).expect("a login");
    assert_eq!(error_codes(world, conn), [64; 4]);
    assert_eq!(call::<CreateTopics>(world, conn, 7, &new_topic("t")).topics[0].error_code, 29);
    assert_ne!(count_logged(world, "audit: denied principal=\"User:alice\""), 0);
    assert_eq!(count_logged(world, &format!("token={id} owner=\"User:alice\" expires_in_ms=10000")), 1);

    let [first, second, third] = [1; 3].map(|node| world.connect(node));
    let refusal = token_login(world, first, id, "wrong");
    assert!(matches!(refusal, Err(LoginError::Refused(_))));
    assert_eq!(token_login(world, second, "bob", "bob-secret"), refusal);
    assert_eq!(login(world, third, ScramSha256, id, &password), refusal);
    assert_eq!(count_logged(world, &password) + count_logged(world, "hunter2"), 0);
}

#[test]
fn expiry_ends_sessions_and_logins_before_the_token_is_deleted() {
    let (mut world, alice, token) = start_with_token();
    let world = &mut world;
    let id = &*token.token_id;
    let password = STANDARD.encode(&token.hmac);
    let [stale, renewed] = [1; 2].map(|node| world.connect(node));
    for conn in [stale, renewed] {
        assert_eq!(token_login(world, conn, id, &password), Ok(Some(token.expiry_timestamp_ms - world.now)));
    }
    world.run(6_000, |_| false);
    let renewal = RenewDelegationTokenRequest { hmac: token.hmac.clone(), renew_period_ms: -1 };
    let expires_at = call::<RenewDelegationToken>(world, alice, 2, &renewal).expiry_timestamp_ms;
    assert_eq!(token_login(world, renewed, id, &password), Ok(Some(expires_at - world.now)));
    world.run(6_000, |_| false);
    assert!(!is_served(world, stale) && is_served(world, renewed));

    world.run(6_000, |_| false);
    assert!(!is_served(world, renewed));
    let conn = world.connect(1);
    assert!(token_login(world, conn, id, &password).is_err());
    assert_eq!((count_logged(world, "unknown or expired delegation token"), count_listed(world, alice)), (1, 1));
    world.run(60_000, |_| false);
    assert_eq!((count_logged(world, "expired delegation tokens deleted"), count_listed(world, alice)), (1, 0));
}

#[test]
fn expiring_a_token_closes_its_connections() {
    let (mut world, alice, token) = start_with_token();
    let conn = world.connect(1);
    token_login(&mut world, conn, &token.token_id, &STANDARD.encode(&*token.hmac)).expect("a login");
    assert!(is_served(&mut world, conn));
    let request = ExpireDelegationTokenRequest { hmac: token.hmac.clone(), expiry_time_period_ms: -1 };
    assert_eq!(call::<ExpireDelegationToken>(&mut world, alice, 2, &request).error_code, 0);
    world.run(2_000, |_| false);
    assert!(!world.is_open(conn) && is_served(&mut world, alice));
}
