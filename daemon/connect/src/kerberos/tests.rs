//! Tests of the acceptor and the file formats, with tickets that no KDC would issue. The client tests use a real KDC.

use super::context::{Context, Credential, frame, gss_checksum};
use super::key::Key;
use super::keytab::Keytab;
use super::krb5_conf::Krb5Conf;
use super::messages::{VERSION, decode, encode, flags, integer, some, time};
use super::principal::Principal;
use super::{Acceptor, ticket_cache};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_base::types::Millis;
use kq_config::security::{KerberosFile, Secret};
use kq_config::{BrokerSettings, parse_properties};
use kq_security::sasl::{GssAcceptor, GssContext};
use picky_asn1::wrapper::{OctetStringAsn1, Optional};
use picky_krb::constants::gss_api::AP_REQ_TOKEN_ID;
use picky_krb::constants::key_usages::{ACCEPTOR_SEAL, AP_REQ_AUTHENTICATOR, TICKET_REP};
use picky_krb::data_types::{EncTicketPart, EncTicketPartInner, Ticket, TicketInner, TransitedEncoding};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tempfile::NamedTempFile;

pub(crate) const NOW: Millis = 1_800_000_000_000;
const HOUR: Millis = 3_600_000;
const BROKER: &str = "kafka/h1";

pub(crate) fn inline(bytes: &[u8]) -> KerberosFile {
    KerberosFile::Inline(Secret::new(STANDARD.encode(bytes)))
}

fn principal(name: &str) -> Principal {
    Principal::parse(name, "HOME")
}

fn key(version: u32) -> Key {
    Key::new(18, &[version as u8; 32]).unwrap()
}

/// The bytes after their length, which takes `width` bytes.
fn counted(width: usize, bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[4 - width..], bytes].concat()
}

fn encode_principal(width: usize, principal: &Principal) -> Vec<u8> {
    let mut bytes = (principal.components.len() as u32).to_be_bytes()[4 - width..].to_vec();
    for text in std::iter::once(&principal.realm).chain(&principal.components) {
        bytes.extend(counted(width, text.as_bytes()));
    }
    bytes
}

/// A keytab that starts with the hole of a removed entry.
pub(crate) fn keytab(entries: &[(&str, u32)]) -> Vec<u8> {
    let mut bytes = vec![5, 2, 0xff, 0xff, 0xff, 0xfe, 0, 0];
    for &(name, version) in entries {
        let entry = [
            encode_principal(2, &principal(name)),
            vec![0, 0, 0, 1, 0, 0, 0, 0, version as u8, 0, 18],
            counted(2, &[version as u8; 32]),
            version.to_be_bytes().to_vec(),
        ];
        bytes.extend(counted(4, &entry.concat()));
    }
    bytes
}

/// Two listeners with one keytab.
pub(crate) fn acceptor() -> (Acceptor, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, keytab(&[("http/h1", 5), (BROKER, 2), (BROKER, 300)])).unwrap();
    let text = format!(
        "listeners=A://:1,B://:2\nlistener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT\n\
         inter.broker.listener.name=A\njava.security.krb5.conf=/dev/null\n\
         sasl.jaas.sections=KafkaServer {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
         keyTab=\"{}\" principal=\"{BROKER}@HOME\"; }};",
        file.path().display()
    );
    let (settings, _) = BrokerSettings::load(&parse_properties(&text).unwrap()).unwrap();
    (Acceptor::load(&settings).unwrap(), file)
}

/// A ticket that is valid for an hour.
fn issue(client: &str, server: &str, version: u32, starts_at: Millis, ticket_flags: &[usize]) -> Credential {
    let client = principal(client);
    let server = principal(server);
    let ends_at = starts_at + HOUR;
    let (cname, crealm) = client.to_fields().unwrap();
    let (mut sname, realm) = server.to_fields().unwrap();
    // Java gives a service another name type than the keytab has.
    sname.name_type = integer(0).into();
    let transited = TransitedEncoding { tr_type: integer(1).into(), contents: OctetStringAsn1(Vec::new()).into() };
    let part = EncTicketPart::from(EncTicketPartInner {
        flags: flags(ticket_flags).into(),
        key: key(99).to_field().into(),
        crealm: crealm.into(),
        cname: cname.into(),
        transited: transited.into(),
        auth_time: time(starts_at).into(),
        starttime: Optional(None),
        endtime: time(ends_at).into(),
        renew_till: Optional(None),
        caddr: Optional(None),
        authorization_data: Optional(None),
    });
    let mut encrypted = key(version).encrypt(TICKET_REP, &part).unwrap();
    encrypted.kvno = some(integer(version));
    let ticket = Ticket::from(TicketInner {
        tkt_vno: integer(VERSION).into(),
        realm: realm.into(),
        sname: sname.into(),
        enc_part: encrypted.into(),
    });
    Credential { client, server, key: key(99), starts_at, ends_at, ticket }
}

pub(crate) fn valid() -> Credential {
    issue("ann", BROKER, 2, NOW, &[])
}

pub(crate) fn token(credential: &Credential, now: Millis) -> Vec<u8> {
    Context::initiate(credential, now * 1000, Arc::default()).unwrap().1
}

#[test]
fn both_sides_authenticate_and_a_replay_fails_on_every_listener() {
    let (acceptor, _file) = acceptor();
    let has_failed = Arc::new(AtomicBool::new(false));
    let (mut client, first) = Context::initiate(&valid(), NOW * 1000 + 7, Arc::clone(&has_failed)).unwrap();
    let accepted = acceptor.accept(0, &first, NOW - 299_000).unwrap();
    assert_eq!(accepted.user, "ann");
    let server = accepted.context;
    let reply = accepted.reply.unwrap();
    client.verify_reply(&reply).unwrap();
    let offer = server.wrap(b"offer").unwrap();
    assert_eq!(client.unwrap(&offer).unwrap(), b"offer");
    assert!(server.unwrap(&offer).is_err(), "a reflected token");
    let mut choice = client.wrap(b"choice").unwrap();
    for at in 0..choice.len() {
        let mut altered = choice.clone();
        altered[at] ^= 1;
        assert!(server.unwrap(&altered).is_err() && server.unwrap(&choice[..at]).is_err(), "byte {at}");
    }
    // Windows rotates the checksum to the front.
    choice[7] = 12;
    choice[16..].rotate_right(12);
    assert_eq!(server.unwrap(&choice).unwrap(), b"choice");
    for listener in [0, 1] {
        assert!(acceptor.accept(listener, &first, NOW + 299_000).unwrap_err().contains("is a replay"));
    }
    drop(client);
    assert!(!has_failed.load(Ordering::Relaxed));

    let (mut other, _) = Context::initiate(&valid(), NOW * 1000 + 8, Arc::clone(&has_failed)).unwrap();
    assert!(other.verify_reply(&reply).is_err(), "the reply to another login");
    drop(other);
    assert!(has_failed.load(Ordering::Relaxed));
}

#[test]
fn without_a_reply_the_offer_has_the_subkey_and_sequence_number_of_the_client() {
    let (acceptor, _file) = acceptor();
    let mut authenticator = valid().authenticator(gss_checksum(0), NOW * 1000).unwrap();
    authenticator.subkey = some(key(7).to_field());
    authenticator.seq_number = some(integer(0x8000_0001));
    let first = frame(AP_REQ_TOKEN_ID, &valid().request(AP_REQ_AUTHENTICATOR, &[], authenticator).unwrap());
    let accepted = acceptor.accept(0, &first, NOW).unwrap();
    assert_eq!(accepted.reply, None);
    let mut expected: Vec<u8> = vec![5, 4, 1, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0x80, 0, 0, 1];
    let checksum = key(7).checksum(ACCEPTOR_SEAL, &expected).unwrap().checksum.0.0;
    expected[5] = 12;
    expected.extend(checksum);
    assert_eq!(accepted.context.wrap(b""), Ok(expected));
}

#[test]
fn a_refusal_names_its_cause() {
    let (acceptor, _file) = acceptor();
    let mut altered = valid();
    let mut rc4 = valid();
    altered.ticket.0.enc_part.cipher[20] ^= 1;
    rc4.ticket.0.enc_part.etype = integer(23).into();
    for (credential, sent_at, expected) in [
        (valid(), NOW + 301_000, "clock skew: the client's clock is 301 s ahead"),
        (valid(), NOW - 301_000, "clock skew: the client's clock is 301 s behind"),
        (issue("ann", BROKER, 2, NOW - 2 * HOUR, &[]), NOW, "has expired"),
        (issue("ann", BROKER, 2, NOW + HOUR, &[]), NOW, "not valid yet"),
        (issue("ann", BROKER, 2, NOW, &[7]), NOW, "not valid yet"),
        (issue("ann", "http/h1", 5, NOW, &[]), NOW, "wrong service name"),
        (issue("ann", "kafka/h2", 5, NOW, &[]), NOW, "wrong service name"),
        (issue("ann", BROKER, 301, NOW, &[]), NOW, "keytab is stale: the ticket has key version 301"),
        (issue("ann", BROKER, 1, NOW, &[]), NOW, "the ticket is stale"),
        (issue("ann@AWAY", BROKER, 2, NOW, &[]), NOW, "no rule maps ann@AWAY"),
        (Credential { client: principal("root"), ..valid() }, NOW, "does not belong to the ticket"),
        (Credential { key: key(1), ..valid() }, NOW, "does not belong to the ticket"),
        (altered, NOW, "it is altered"),
        (rc4, NOW, "rc4-hmac is not supported"),
    ] {
        let why = acceptor.accept(0, &token(&credential, sent_at), NOW).unwrap_err();
        assert!(why.contains(expected), "expected {expected}: {why}");
    }
}

#[test]
fn no_change_makes_a_used_token_acceptable() {
    let (acceptor, _file) = acceptor();
    let first = token(&valid(), NOW);
    acceptor.accept(0, &first, NOW).unwrap();
    for at in 0..first.len() {
        let mut altered = first.clone();
        altered[at] ^= 0x88;
        assert!(acceptor.accept(0, &altered, NOW).is_err() && acceptor.accept(0, &first[..at], NOW).is_err(), "{at}");
    }
    assert!((0..100).all(|length| key(2).decrypt_bytes(TICKET_REP, &vec![0; length]).is_none()));
    assert_eq!(decode::<Ticket>(&[0x61, 0x88, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]), None);
}

#[test]
fn a_new_keytab_replaces_the_keys_and_a_damaged_one_does_not() {
    let (acceptor, file) = acceptor();
    let accepts = |version| acceptor.accept(0, &token(&issue("ann", BROKER, version, NOW, &[]), NOW), NOW).is_ok();
    let new = keytab(&[(BROKER, 301)]);
    std::fs::write(&file, &new[..new.len() - 1]).unwrap();
    assert!(acceptor.reload()[0].contains("is damaged"));
    assert_eq!([2, 300, 301].map(accepts), [true, true, false]);
    std::fs::write(&file, new).unwrap();
    assert!(acceptor.reload().is_empty());
    assert_eq!([2, 300, 301].map(accepts), [false, false, true]);
}

#[test]
fn an_extract_of_a_keytab_has_one_principal() {
    let conf = Krb5Conf::default();
    let whole = Keytab::load(&inline(&keytab(&[(BROKER, 1), ("ann", 2)])), &conf).unwrap();
    let extract = Keytab::load(&inline(&whole.extract(&principal("ann"))), &conf).unwrap();
    assert_eq!(extract.principal(None, &conf), Ok(principal("ann")));
    assert!(extract.principal(Some(BROKER), &conf).unwrap_err().contains("has no key for kafka/h1@HOME"));
}

#[test]
fn a_ticket_for_an_alias_with_the_brokers_key_is_accepted() {
    let (acceptor, _file) = acceptor();
    assert_eq!(acceptor.accept(0, &token(&issue("ann", "kafka/balancer", 2, NOW, &[]), NOW), NOW).unwrap().user, "ann");
}

/// A ticket cache, and its ticket-granting ticket.
pub(crate) fn cache() -> (Vec<u8>, Credential) {
    let name = |principal: &Principal| [vec![0, 0, 0, 1], encode_principal(4, principal)].concat();
    let granting = issue("ann", "krbtgt/HOME", 1, NOW, &[]);
    let mut bytes = [vec![5, 4, 0, 0], name(&granting.client)].concat();
    for credential in [&granting, &valid()] {
        let times = [NOW, 0, NOW + HOUR, 0].map(|at| ((at / 1000) as u32).to_be_bytes()).concat();
        bytes.extend([name(&credential.client), name(&credential.server), vec![0, 18], counted(4, &[99; 32])].concat());
        bytes.extend([times, vec![0; 13], counted(4, &encode(&credential.ticket)), vec![0; 4]].concat());
    }
    (bytes, granting)
}

#[test]
fn a_ticket_cache_gives_the_valid_ticket_granting_ticket_of_its_owner() {
    let (bytes, granting) = cache();
    let load = |file: KerberosFile, name: &str, now: Millis| {
        ticket_cache::load(&file, Some(name), &Krb5Conf::default(), now).map(|found| (found.ticket, found.key))
    };
    assert_eq!(load(inline(&bytes), "ann", NOW), Ok((granting.ticket, granting.key)));
    for (file, name, now, expected) in [
        (inline(&bytes), "bob", NOW, "belongs to ann@HOME"),
        (inline(&bytes), "ann", NOW + HOUR, "expired"),
        (inline(&bytes[..10]), "ann", NOW, "damaged"),
        (KerberosFile::Path("MEMORY:1".to_owned()), "ann", NOW, "its type is not supported"),
    ] {
        let why = load(file, name, now).unwrap_err();
        assert!(why.contains(expected) && why.contains("kinit"), "{why}");
    }
}
