//! Logins on a SASL listener: the order of requests, failures, session expiry and re-authentication.

use super::{AUTHORIZER, call, connect_as, count_logged, new_topic, start};
use crate::trio::world::World;
use kq::api::alter_user_scram_credentials::{
    AlterUserScramCredentials, AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::create_topics::{CreateTopics, CreateTopicsResponse};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq::api::sasl_authenticate::{SaslAuthenticate, SaslAuthenticateRequest, SaslAuthenticateResponse};
use kq::api::sasl_handshake::{SaslHandshake, SaslHandshakeRequest, SaslHandshakeResponse};
use kq::client::{Login, LoginError, LoginStep};
use kq_base::event::Peer;
use kq_base::types::{ConnId, Millis};
use kq_base::wire::{Chunk, Message};
use kq_config::security::Mechanism::{self, OAuthBearer, Plain, ScramSha256, ScramSha512};
use kq_security::sasl::{Client, TokenValidator, ValidToken};
use kq_step::{Effect, Input};

/// Makes the client listener SASL_PLAINTEXT. Every password ends in `-secret`.
pub(super) const SASL: &str = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
    inter.broker.listener.name=PLAINTEXT\n\
    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER\n\
    sasl.mechanism.inter.broker.protocol=PLAIN\n\
    listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=\"admin\" password=\"admin-secret\" user_admin=\"admin-secret\" user_alice=\"alice-secret\";\n\
    listener.name.plaintext.scram-sha-256.sasl.jaas.config=\
    org.apache.kafka.common.security.scram.ScramLoginModule required;\n\
    listener.name.plaintext.oauthbearer.sasl.jaas.config=\
    org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n\
    sasl.oauthbearer.jwks.endpoint.url=file:/jwks.json\n\
    sasl.oauthbearer.expected.issuer=issuer\n\
    sasl.oauthbearer.expected.audience=kq\n";
pub(super) const SCRAM_USER: &str = "sasl.scram.initial.users=SCRAM-SHA-256=[name=bob,password=bob-secret]\n";
const REAUTHENTICATION: &str = "connections.max.reauth.ms=5000\n";

/// Accepts tokens of the form `<user>.<remaining milliseconds>`. The daemon's validator is outside this crate.
#[derive(Debug)]
pub struct Validator;

impl TokenValidator for Validator {
    fn validate(&self, _: usize, token: &str, wall_clock: Millis) -> Result<ValidToken, String> {
        let (subject, remaining_ms) = token.split_once('.').ok_or_else(|| "bad signature".to_owned())?;
        let remaining_ms: Millis = remaining_ms.parse().expect("a number");
        Ok(ValidToken { subject: subject.to_owned(), expires_at: wall_clock + remaining_ms })
    }
}

fn start_sasl(properties: &str) -> World {
    start(&[1], &format!("{SASL}{properties}"))
}

/// Logs in, and returns the session's lifetime.
pub(super) fn login(
    world: &mut World,
    conn: ConnId,
    mechanism: Mechanism,
    user: &str,
    secret: &str,
) -> Result<Option<Millis>, LoginError> {
    run_login(world, conn, Login::new(mechanism, user, secret, &[], [7; 24], "c"))
}

pub(super) fn run_login(world: &mut World, conn: ConnId, mut login: Login) -> Result<Option<Millis>, LoginError> {
    let mut frame = login.first_frame();
    loop {
        world.send_frame(conn, frame[4..].to_vec());
        match login.on_response(&world.next_frame(conn).expect("a response"))? {
            LoginStep::Send(next) => frame = next,
            LoginStep::Done { session_lifetime_ms } => return Ok(session_lifetime_ms),
        }
    }
}

fn connect_as_alice(world: &mut World) -> ConnId {
    let conn = world.connect(1);
    login(world, conn, Plain, "alice", "alice-secret").expect("a login");
    conn
}

/// Whether a Metadata request is answered. If not, the node has closed the connection.
pub(super) fn is_served(world: &mut World, conn: ConnId) -> bool {
    world.send(conn, 1, &MetadataRequest::default());
    world.next_frame(conn).is_some()
}

fn handshake(mechanism: &str) -> SaslHandshakeRequest<'_> {
    SaslHandshakeRequest { mechanism: mechanism.into() }
}

fn token(text: &str) -> SaslAuthenticateRequest<'_> {
    SaslAuthenticateRequest { auth_bytes: text.as_bytes().into() }
}

#[test]
fn every_mechanism_gives_the_connection_its_principal() {
    let mut world = start_sasl(&format!("{SCRAM_USER}{AUTHORIZER}"));
    for (mechanism, user, secret, lifetime_ms) in [
        (Plain, "alice", "alice-secret", None),
        (ScramSha256, "bob", "bob-secret", None),
        (OAuthBearer, "carol", "carol.9000", Some(9_000)),
    ] {
        // The principal of a client certificate does not count on a SASL listener.
        let conn = connect_as(&mut world, 1, "admin");
        assert!(!world.node(1).status().is_authenticated(conn));
        assert_eq!(login(&mut world, conn, mechanism, user, secret), Ok(lifetime_ms));
        assert!(world.node(1).status().is_authenticated(conn));
        assert_eq!(call::<CreateTopics>(&mut world, conn, 7, &new_topic("t")).topics[0].error_code, 29);
        assert_ne!(count_logged(&world, &format!("audit: denied principal=\"User:{user}\"")), 0);
    }
    let conn = world.connect(1);
    assert_eq!(login(&mut world, conn, Plain, "admin", "admin-secret"), Ok(None));
    assert_eq!(call::<CreateTopics>(&mut world, conn, 7, &new_topic("t")).topics[0].error_code, 0);
}

#[test]
fn before_the_login_only_one_api_versions_and_the_handshake_are_served() {
    let mut world = start_sasl("sasl.server.max.receive.size=1000\n");
    let conn = connect_as(&mut world, 1, "admin");
    assert!(!is_served(&mut world, conn));
    assert_eq!(count_logged(&world, "expected SaslHandshake, received Metadata"), 1);

    let conn = world.connect(1);
    world.send(conn, 99, &ApiVersionsRequest::default());
    assert_eq!(world.next_frame(conn).expect("a response")[4..6], [0, 35]);
    assert_eq!(call::<ApiVersions>(&mut world, conn, 0, &ApiVersionsRequest::default()).error_code, 0);
    world.send(conn, 0, &ApiVersionsRequest::default());
    assert_eq!(world.next_frame(conn), None);

    let conn = world.connect(1);
    world.send(conn, 1, &token("\0alice\0alice-secret"));
    assert_eq!(world.next_frame(conn), None);

    let conn = world.connect(1);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 1, &handshake("PLAIN")).error_code, 0);
    assert!(!is_served(&mut world, conn));

    let conn = world.connect(1);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 1, &handshake("PLAIN")).error_code, 0);
    assert_eq!(call::<ApiVersions>(&mut world, conn, 0, &ApiVersionsRequest::default()).error_code, 34);
    assert_eq!(world.next_frame(conn), None);

    let conn = world.connect(1);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 1, &handshake("PLAIN")).error_code, 0);
    world.send(conn, 1, &token(&"x".repeat(1000)));
    assert_eq!(world.next_frame(conn), None);
    assert_eq!(count_logged(&world, "sasl.server.max.receive.size = 1000"), 1);
}

#[test]
fn an_unknown_mechanism_gets_the_enabled_ones() {
    let mut world = start_sasl("");
    let conn = world.connect(1);
    let enabled = ["PLAIN", "SCRAM-SHA-256", "OAUTHBEARER"].map(String::from).to_vec();
    assert_eq!(login(&mut world, conn, ScramSha512, "bob", "x"), Err(LoginError::UnsupportedMechanism(enabled)));
    assert_eq!(world.next_frame(conn), None);
    let conn = world.connect(1);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 1, &handshake("GSSAPI")).error_code, 33);
    assert_eq!(count_logged(&world, "mechanism=\"GSSAPI\" reason=\"the mechanism is not in"), 1);
}

#[test]
fn a_failure_is_delayed_and_nothing_behind_it_is_served() {
    let mut world = start_sasl("");
    let conn = world.connect(1);
    let started = world.now;
    for password in ["wrong-secret", "alice-secret"] {
        world.send(conn, 1, &handshake("PLAIN"));
        world.send(conn, 1, &token(&format!("\0alice\0{password}")));
    }
    world.send(conn, 7, &new_topic("t"));
    let code = world.reply(conn, 17, false, |body| SaslHandshakeResponse::read(body, 1).expect("a body").error_code);
    assert_eq!((code, world.now), (0, started));
    let code = world.reply(conn, 36, false, |body| SaslAuthenticateResponse::read(body, 1).expect("a body").error_code);
    assert_eq!((code, world.now, world.next_frame(conn)), (58, started + 100, None));

    let conn = connect_as_alice(&mut world);
    let all_topics = MetadataRequest { topics: None, ..Default::default() };
    assert!(call::<Metadata>(&mut world, conn, 1, &all_topics).topics.is_empty());
    let line =
        r#"audit: failed_login user="alice" host=h listener=PLAINTEXT mechanism="PLAIN" reason="wrong password""#;
    assert_eq!((count_logged(&world, line), count_logged(&world, "-secret")), (1, 0));
}

#[test]
fn a_client_that_leaves_during_the_delay_is_forgotten() {
    let mut world = start_sasl("");
    let conn = world.connect(1);
    world.send(conn, 1, &handshake("GSSAPI"));
    world.disconnect(conn);
    world.run(1_000, |_| false);
    assert_eq!((count_logged(&world, "audit: failed_login"), count_logged(&world, "closes")), (1, 0));
}

#[test]
fn failed_logins_are_logged_safely_and_at_a_limited_rate() {
    let mut world = start_sasl("");
    for index in 0..250 {
        let conn = world.connect(1);
        world.send(conn, 1, &handshake("PLAIN"));
        world.send(conn, 1, &token(&format!("\0line\n{index}\0x")));
    }
    world.run(10_000, |_| false);
    assert_eq!(count_logged(&world, r#"audit: failed_login user="line\n"#), 200);
    assert_eq!(count_logged(&world, "audit: suppressed failed_logins=50 "), 1);
}

#[test]
fn a_bad_token_gets_a_challenge_before_the_error() {
    let mut world = start_sasl("");
    let conn = world.connect(1);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 1, &handshake("OAUTHBEARER")).error_code, 0);
    let challenge = call::<SaslAuthenticate>(&mut world, conn, 2, &token("n,,\x01auth=Bearer forged\x01\x01"));
    assert_eq!((challenge.error_code, &challenge.auth_bytes[..]), (0, &br#"{"status":"invalid_token"}"#[..]));
    assert_eq!(count_logged(&world, r#"reason="bad signature""#), 1);
    assert_eq!(call::<SaslAuthenticate>(&mut world, conn, 2, &token("\x01")).error_code, 58);
    assert_eq!((world.next_frame(conn), count_logged(&world, "forged")), (None, 0));

    let conn = world.connect(1);
    assert!(matches!(login(&mut world, conn, OAuthBearer, "", ".9000"), Err(LoginError::Refused(_))));
}

#[test]
fn after_handshake_v0_tokens_are_bare() {
    let mut world = start_sasl(SCRAM_USER);
    let conn = world.connect(1);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 0, &handshake("SCRAM-SHA-256")).error_code, 0);
    let mut next = Some(Client::start(ScramSha256, "bob", "bob-secret", &[], [7; 24]).expect("a first token"));
    while let Some((client, token)) = next {
        world.send_frame(conn, token);
        next = client.step(&world.next_frame(conn).expect("a token")).expect("a valid token");
    }
    assert!(is_served(&mut world, conn));

    // A failure only closes the connection.
    let conn = world.connect(1);
    let started = world.now;
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 0, &handshake("PLAIN")).error_code, 0);
    world.send_frame(conn, b"\0alice\0wrong".to_vec());
    assert_eq!((world.next_frame(conn), world.now), (None, started + 100));

    // PLAIN succeeds with an empty frame. The world does not deliver those, so this steps the node directly.
    let conn = world.connect(1);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 0, &handshake("PLAIN")).error_code, 0);
    let now = world.now;
    let peer = Peer { listener: 0, host: "h".to_owned() };
    let mut out = Vec::new();
    world.node(1).step(
        now,
        Input::Frame { conn, slot: 1, peer: &peer, bytes: b"\0alice\0alice-secret", summary: None },
        &mut out,
    );
    let [Effect::Reply { chunks, .. }] = &out[..] else { panic!("{out:?}") };
    assert!(matches!(&chunks[..], [Chunk::Bytes(bytes)] if bytes.is_empty()));
}

#[test]
fn a_session_without_expiry_cannot_reauthenticate() {
    let mut world = start_sasl(SCRAM_USER);
    let conn = world.connect(1);
    assert_eq!(login(&mut world, conn, ScramSha256, "bob", "bob-secret"), Ok(None));
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 1, &handshake("SCRAM-SHA-256")).error_code, 34);
    assert_eq!(call::<SaslAuthenticate>(&mut world, conn, 1, &token("")).error_code, 34);
    assert!(is_served(&mut world, conn));
}

#[test]
fn a_session_outlives_a_change_of_password_but_not_its_user() {
    let mut world = start_sasl(SCRAM_USER);
    let alice = connect_as_alice(&mut world);
    let bob = world.connect(1);
    assert_eq!(login(&mut world, bob, ScramSha256, "bob", "bob-secret"), Ok(None));
    let upsertion = ScramCredentialUpsertion {
        name: "bob".into(),
        mechanism: 1,
        iterations: 4096,
        salt: [1; 16].as_slice().into(),
        salted_password: [2; 32].as_slice().into(),
    };
    let deletions = vec![ScramCredentialDeletion { name: "bob".into(), mechanism: 1 }];
    for (deletions, upsertions, stays) in [(Vec::new(), vec![upsertion], true), (deletions, Vec::new(), false)] {
        let request = AlterUserScramCredentialsRequest { deletions, upsertions };
        assert_eq!(call::<AlterUserScramCredentials>(&mut world, alice, 0, &request).results[0].error_code, 0);
        world.run(2_000, |_| false);
        assert_eq!(world.is_open(bob), stays);
    }
    assert!(is_served(&mut world, alice));
}

#[test]
fn an_unknown_user_gets_a_challenge_like_a_known_one() {
    let mut world = start_sasl(SCRAM_USER);
    let challenge = |world: &mut World, user: &str| {
        let conn = world.connect(1);
        assert_eq!(call::<SaslHandshake>(world, conn, 1, &handshake("SCRAM-SHA-256")).error_code, 0);
        let response = call::<SaslAuthenticate>(world, conn, 1, &token(&format!("n,,n={user},r=nonce")));
        assert_eq!(response.error_code, 0, "{user}");
        let text = String::from_utf8(response.auth_bytes.to_vec()).expect("text");
        text.split_once(",s=").expect("a salt and the iterations").1.to_owned()
    };
    let [known, unknown, other] = ["bob", "eve", "mallory"].map(|user| challenge(&mut world, user));
    assert!(unknown.len() == known.len() && unknown != other, "{known} {unknown} {other}");

    world.stop(1);
    world.start(1);
    world.run(10_000, |_| false);
    assert_eq!(challenge(&mut world, "eve"), unknown);
    let refusals = ["bob", "eve"].map(|user| {
        let conn = world.connect(1);
        login(&mut world, conn, ScramSha256, user, "wrong")
    });
    assert!(refusals[0].is_err() && refusals[0] == refusals[1], "{refusals:?}");
}

#[test]
fn an_expired_session_can_only_reauthenticate() {
    let mut world = start_sasl(REAUTHENTICATION);
    for (secret, lifetime_ms) in [("carol.9000", 5_000), ("carol.2000", 2_000), ("carol.-10", 1)] {
        let conn = world.connect(1);
        assert_eq!(login(&mut world, conn, OAuthBearer, "", secret), Ok(Some(lifetime_ms)));
    }
    let expiring = connect_as_alice(&mut world);
    let renewed = connect_as_alice(&mut world);
    world.run(5_000, |_| false);
    assert!(is_served(&mut world, expiring));
    world.run(1, |_| false);
    assert!(!is_served(&mut world, expiring));
    assert_eq!(count_logged(&world, "the SASL session of User:alice has expired"), 1);

    assert_eq!(login(&mut world, renewed, Plain, "alice", "alice-secret"), Ok(Some(5_000)));
    // At most once a second.
    assert_eq!(call::<SaslHandshake>(&mut world, renewed, 1, &handshake("PLAIN")).error_code, 34);
    world.run(1_000, |_| false);
    assert_eq!(login(&mut world, renewed, Plain, "alice", "alice-secret"), Ok(Some(5_000)));
    world.run(5_000, |_| false);
    assert!(is_served(&mut world, renewed));
}

#[test]
fn a_reauthentication_keeps_the_mechanism_and_the_principal() {
    let mut world = start_sasl(REAUTHENTICATION);
    let conn = connect_as_alice(&mut world);
    let refused = "Authentication failed: a re-authentication cannot change the principal".to_owned();
    assert_eq!(login(&mut world, conn, Plain, "admin", "admin-secret"), Err(LoginError::Refused(refused)));
    assert_eq!(world.next_frame(conn), None);

    let conn = connect_as_alice(&mut world);
    let only_plain = LoginError::UnsupportedMechanism(vec!["PLAIN".to_owned()]);
    assert_eq!(login(&mut world, conn, OAuthBearer, "", "alice.9000"), Err(only_plain));
    assert_eq!(world.next_frame(conn), None);

    let conn = connect_as_alice(&mut world);
    assert_eq!(call::<SaslHandshake>(&mut world, conn, 1, &handshake("PLAIN")).error_code, 0);
    assert!(!is_served(&mut world, conn));
}

/// In a cluster, the second controller request of a connection waits for the first and is then dispatched again.
#[test]
fn a_deferred_request_completes_during_a_reauthentication() {
    let mut world = start(&[1, 2, 3], &format!("{SASL}{REAUTHENTICATION}"));
    let conn = connect_as_alice(&mut world);
    world.send(conn, 7, &new_topic("a"));
    world.send(conn, 7, &new_topic("b"));
    world.send(conn, 1, &handshake("PLAIN"));
    for _ in 0..2 {
        let read = |body: &[u8]| CreateTopicsResponse::read(body, 7).expect("a body").topics[0].error_code;
        assert_eq!(world.reply(conn, 19, true, read), 0);
    }
    let code = world.reply(conn, 17, false, |body| SaslHandshakeResponse::read(body, 1).expect("a body").error_code);
    assert_eq!(code, 0);
    assert_eq!(call::<SaslAuthenticate>(&mut world, conn, 1, &token("\0alice\0alice-secret")).error_code, 0);
    assert!(is_served(&mut world, conn));
}

#[test]
fn a_listener_without_sasl_refuses_a_login_and_keeps_serving() {
    let mut world = start(&[1], "");
    let conn = world.connect(1);
    assert_eq!(login(&mut world, conn, Plain, "alice", "alice-secret"), Err(LoginError::NotASaslListener));
    assert_eq!(call::<SaslAuthenticate>(&mut world, conn, 1, &token("")).error_code, 34);
    assert!(is_served(&mut world, conn));
}
