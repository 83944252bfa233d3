//! The mechanisms against the examples of their RFCs, against each other, and with malformed input.

use super::scram::{self, ClientExchange, ScramCredential, ServerExchange};
use super::{Client, CredentialForms, Decoys, Entropy, Failure, Server, Step, Users, ValidToken, gs2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_config::security::Mechanism::{self, OAuthBearer, Plain, ScramSha256, ScramSha512};

// RFC 7677, section 3.
const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";
const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const CLIENT_FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
const SERVER_FIRST: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
const PROOF: &str = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";
// RFC 7628, section 4.1.
const TOKEN: &str = "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==";

static NO_FORMS: CredentialForms = CredentialForms::new();

/// One user, with a password for PLAIN and SCRAM and with [`TOKEN`].
struct OneUser {
    name: &'static str,
    password: &'static str,
    credential: Option<ScramCredential>,
}

impl OneUser {
    fn new(mechanism: Mechanism, name: &'static str, password: &'static str) -> OneUser {
        let credential = mechanism.is_scram().then(|| {
            let salt = STANDARD.decode(SALT).unwrap();
            let salted = scram::salted_password(mechanism, password, &salt, 4096);
            ScramCredential::from_salted_password(mechanism, salt, 4096, &salted)
        });
        OneUser { name, password, credential }
    }
}

impl Users for OneUser {
    fn plain_password(&self, user: &str) -> Option<&str> {
        (user == self.name).then_some(self.password)
    }

    fn scram_credential(&self, user: &str, _: Mechanism) -> Option<ScramCredential> {
        self.credential.clone().filter(|_| user == self.name)
    }

    fn decoys(&self) -> Decoys<'_> {
        Decoys { key: Entropy::new(b"decoys").decoy_key(), forms: &NO_FORMS }
    }

    fn validate_token(&self, token: &str) -> Result<ValidToken, String> {
        let valid = ValidToken { subject: self.name.to_owned(), expires_at: 5_000 };
        if token == TOKEN { Ok(valid) } else { Err("bad signature".to_owned()) }
    }
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap()
}

/// Runs a client against a server. Returns the number of tokens that the client has sent, and the outcome.
fn exchange(mechanism: Mechanism, users: &OneUser, name: &str, secret: &str) -> (usize, Result<String, Failure>) {
    let mut entropy = Entropy::new(b"secret");
    let mut server = Server::new(mechanism, &mut entropy);
    let extensions = [("traceId".to_owned(), "a=b c".to_owned())];
    let (mut client, mut token) = Client::start(mechanism, name, secret, &extensions, [1; 24]).unwrap();
    let mut count = 0;
    loop {
        count += 1;
        match server.step(&token, users) {
            Ok(Step::Challenge(next, challenge)) => {
                server = next;
                (client, token) = client.step(&challenge).unwrap().unwrap();
            }
            Ok(Step::Done { user, token, .. }) => {
                assert!(client.step(&token).unwrap().is_none());
                return (count, Ok(user));
            }
            Err(failure) => return (count, Err(failure)),
        }
    }
}

/// The server's response to a first token: the user, the challenge, or the reason for the failure.
fn first_step(mechanism: Mechanism, users: &OneUser, token: &[u8]) -> Result<String, String> {
    let mut entropy = Entropy::new(b"secret");
    match Server::new(mechanism, &mut entropy).step(token, users) {
        Ok(Step::Done { user, .. }) => Ok(user),
        Ok(Step::Challenge(_, challenge)) => Ok(text(challenge)),
        Err(failure) => Err(failure.reason),
    }
}

/// Sends `message` after the first message of RFC 7677's example, to a server that has `later` as its users by then.
fn final_step(mechanism: Mechanism, users: &OneUser, later: &OneUser, message: &str) -> Result<String, String> {
    let (server, first) = ServerExchange::start(mechanism, CLIENT_FIRST, SERVER_NONCE, users).unwrap();
    assert_eq!(text(first), SERVER_FIRST);
    server.finish(mechanism, message, later).map(|(_, last)| text(last)).map_err(|failure| failure.reason)
}

fn client_final(nonce_prefix: &str, proof: &str) -> String {
    format!("c=biws,r={nonce_prefix}{CLIENT_NONCE}{SERVER_NONCE},p={proof}")
}

/// The SHA-512 values are the same exchange computed with Python's `hashlib`.
#[test]
fn scram_matches_rfc_7677_on_both_sides() {
    let sha512 = (
        ScramSha512,
        "gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==",
        "v=ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw==",
    );
    for (mechanism, proof, server_final) in [(ScramSha256, PROOF, SERVER_FINAL), sha512] {
        let (client, first) = ClientExchange::start(mechanism, "user", "pencil", &[], CLIENT_NONCE);
        let (signature, last) = client.prove(SERVER_FIRST.as_bytes()).unwrap();
        assert_eq!((text(first), text(last)), (CLIENT_FIRST.to_owned(), client_final("", proof)));
        assert!(scram::has_signature(server_final.as_bytes(), &signature));
        for wrong in ["", "v=", "v=AAAA", "e=invalid-proof"] {
            assert!(!scram::has_signature(wrong.as_bytes(), &signature), "{wrong}");
        }
        let users = OneUser::new(mechanism, "user", "pencil");
        assert_eq!(final_step(mechanism, &users, &users, &client_final("", proof)).unwrap(), server_final);
    }
}

#[test]
fn scram_checks_every_part_of_the_final_message() {
    let users = OneUser::new(ScramSha256, "user", "pencil");
    let check = |message: &str| final_step(ScramSha256, &users, &users, message);
    // The form of librdkafka before 2.6.1.
    let doubled = client_final(CLIENT_NONCE, "1Y75+q7XaCGJj/r6vyQWwoNxSzV5ksS8xhp5Lqyriec=");
    assert_eq!(check(&doubled).unwrap(), "v=3svB0h5EwFJ/+WVn2GpJ5uBzW8HEv9nm1rcYAhYlm0A=");
    let padded = STANDARD.encode([STANDARD.decode(PROOF).unwrap(), vec![0]].concat());
    for (message, reason) in [
        (client_final("x", PROOF), "nonce"),
        (client_final(&CLIENT_NONCE.repeat(2), PROOF), "nonce"),
        (format!("c=biws,r={CLIENT_NONCE},p={PROOF}"), "nonce"),
        (client_final("", PROOF).replace("biws", "eSws"), "channel binding"),
        (client_final("", ""), "wrong password"),
        (client_final("", &padded), "wrong password"),
        (client_final("", "!"), "invalid"),
        ("c=biws".to_owned(), "invalid"),
    ] {
        assert!(check(&message).unwrap_err().contains(reason), "{message}");
    }
    let deleted = OneUser::new(Plain, "user", "pencil");
    assert_eq!(final_step(ScramSha256, &users, &deleted, &client_final("", PROOF)).unwrap_err(), "unknown user");
}

#[test]
fn the_salt_of_a_token_does_not_show_whether_a_user_of_that_name_exists() {
    let users = OneUser::new(ScramSha256, "user", "pencil");
    let challenge = |message: String| first_step(ScramSha256, &users, message.as_bytes()).unwrap();
    for name in ["user", "unknown"] {
        assert_ne!(challenge(format!("n,,n={name},r=abc")), challenge(format!("n,,n={name},r=abc,tokenauth=TRUE")));
    }
}

#[test]
fn scram_checks_the_first_message() {
    let users = OneUser::new(ScramSha256, "user", "pencil");
    let check = |message: &str| first_step(ScramSha256, &users, message.as_bytes());
    for message in ["n,a=user,n=user,r=abc", "y,,n=user,r=abc", "n,,n=user,r=abc,tokenauth=false,x=y"] {
        assert!(check(message).unwrap().starts_with("r=abc"), "{message}");
    }
    let long = format!("n,,n=user,r={}", "a".repeat(20_000));
    for (message, reason) in [
        ("n,a=admin,n=user,r=abc", "authorization id"),
        ("p=tls-unique,,n=user,r=abc", "invalid"),
        ("n,,m=required,n=user,r=abc", "invalid"),
        ("n,,n=,r=abc", "invalid"),
        ("n,,n=a=é,r=abc", "invalid"),
        ("n,,n=user,r=", "invalid"),
        ("n,,n=user,r=é", "invalid"),
        ("", "invalid"),
        (long.as_str(), "invalid"),
    ] {
        assert!(check(message).unwrap_err().contains(reason), "{message}");
    }
}

#[test]
fn a_scram_client_refuses_a_weak_or_foreign_challenge() {
    for (challenge, reason) in [
        ("r=abcd,s=AAAA,i=4095", "4095 SCRAM iterations"),
        ("r=abcd,s=AAAA,i=2000000000", "2000000000 SCRAM iterations"),
        ("r=abc,s=AAAA,i=4096", "nonce"),
        ("r=xbcd,s=AAAA,i=4096", "nonce"),
        ("r=abcd,s=!,i=4096", "invalid"),
        ("", "invalid"),
    ] {
        let (client, _) = ClientExchange::start(ScramSha256, "user", "pencil", &[], "abc");
        assert!(client.prove(challenge.as_bytes()).unwrap_err().contains(reason), "{challenge}");
    }
}

#[test]
fn an_unknown_user_fails_like_a_wrong_password() {
    for (mechanism, tokens) in [(Plain, 1), (ScramSha256, 2)] {
        let users = OneUser::new(mechanism, "a,b=ü", "pä=ss,word");
        assert_eq!(exchange(mechanism, &users, "a,b=ü", "pä=ss,word"), (tokens, Ok("a,b=ü".to_owned())));
        let (known_at, known) = exchange(mechanism, &users, "a,b=ü", "wrong");
        let (unknown_at, unknown) = exchange(mechanism, &users, "absent", "pä=ss,word");
        let known = known.unwrap_err();
        let unknown = unknown.unwrap_err();
        assert_eq!((known_at, unknown_at, known.message), (tokens, tokens, unknown.message));
        assert_eq!((known.reason.as_str(), unknown.reason.as_str()), ("wrong password", "unknown user"));
    }
}

#[test]
fn an_unknown_user_keeps_its_salt_and_nonces_never_repeat() {
    let users = OneUser::new(Plain, "user", "pencil");
    let challenge = |entropy: &mut Entropy, user: &str| {
        let message = format!("n,,n={user},r=abc");
        let server = Server::new(ScramSha256, entropy);
        let Ok(Step::Challenge(_, challenge)) = server.step(message.as_bytes(), &users) else {
            panic!("no challenge for {user}");
        };
        let challenge = text(challenge);
        let (nonce, rest) = challenge.split_once(',').unwrap();
        (nonce.to_owned(), rest.to_owned())
    };
    let mut entropy = Entropy::new(b"secret");
    let [first, second, other] = ["a", "a", "b"].map(|user| challenge(&mut entropy, user));
    assert!(first.0 != second.0 && first.1 == second.1 && first.1 != other.1 && first.1.ends_with(",i=4096"));
    let at_another_broker = challenge(&mut Entropy::new(b"another"), "a");
    assert!(at_another_broker.0 != first.0 && at_another_broker.1 == first.1);
    // 2^130 - 1 in base 36.
    assert_eq!(text(scram::salt(&[0xff; 32])), "1omfro7zwmumr3umxudzyj6scf");
}

#[test]
fn plain_matches_rfc_4616() {
    let users = OneUser::new(Plain, "tim", "tanstaaftanstaaf");
    let (_, message) = Client::start(Plain, "tim", "tanstaaftanstaaf", &[], [0; 24]).unwrap();
    assert_eq!(text(message), "\0tim\0tanstaaftanstaaf");
    let check = |message: &str| first_step(Plain, &users, message.as_bytes());
    assert_eq!(check("\0tim\0tanstaaftanstaaf").unwrap(), "tim");
    assert_eq!(check("tim\0tim\0tanstaaftanstaaf").unwrap(), "tim");
    for (message, reason) in [
        ("Ursel\0tim\0tanstaaftanstaaf", "authorization id"),
        ("tim\0tanstaaftanstaaf", "three fields"),
        ("\0tim\0tanstaaftanstaaf\0", "three fields"),
        ("\0nobody\0", "empty"),
        ("\0\0tanstaaftanstaaf", "empty"),
        ("\0tim\0tanstaaf", "wrong password"),
    ] {
        assert!(check(message).unwrap_err().contains(reason), "{message:?}");
    }
    assert!(first_step(Plain, &users, b"\0tim\0\xff").unwrap_err().contains("UTF-8"));
    assert!(Client::start(Plain, "tim", "a\0b", &[], [0; 24]).is_err());
}

#[test]
fn oauthbearer_matches_rfc_7628() {
    let users = OneUser::new(OAuthBearer, "user@example.com", "");
    let check = |message: &str| first_step(OAuthBearer, &users, message.replace('|', "\x01").as_bytes());
    let example = format!("n,a=user@example.com,|host=server.example.com|port=143|auth=Bearer {TOKEN}||");
    assert_eq!(check(&example).unwrap(), "user@example.com");
    assert!(check(&example.replace("a=user", "a=admin")).unwrap_err().contains("authorization id"));
    assert_eq!(check("n,,|auth=bearer other||").unwrap(), r#"{"status":"invalid_token"}"#);
    for message in ["", "|", "n,,||", "n,,|auth=Bearer a|", "n,,|auth=Basic a||", "n,,|auth=Bearer a|auth=Bearer b||"] {
        assert!(check(message).unwrap_err().contains("invalid"), "{message}");
    }
    assert_eq!(exchange(OAuthBearer, &users, "", TOKEN), (1, Ok("user@example.com".to_owned())));
    let (tokens, rejected) = exchange(OAuthBearer, &users, "", "other");
    assert_eq!((tokens, rejected.unwrap_err().reason), (2, "bad signature".to_owned()));
    assert!(Client::start(OAuthBearer, "", "a\x01b=c", &[], [0; 24]).is_err());
    assert!(Client::start(OAuthBearer, "", TOKEN, &[("auth".to_owned(), "x".to_owned())], [0; 24]).is_err());
}

#[test]
fn names_are_escaped_and_keys_are_not_printed() {
    assert_eq!(gs2::encode_name("=2C,"), "=3D2C=2C");
    assert_eq!(gs2::decode_name("=3D2C=2C").as_deref(), Some("=2C,"));
    let credential = ScramCredential::from_salted_password(ScramSha256, vec![1], 4096, &[2; 32]);
    assert_eq!(format!("{credential:?}"), "ScramCredential { iterations: 4096, .. }");
}
