//! Gets tickets from a KDC: the AS and TGS exchanges (RFC 4120, sections 3.1 and 3.3). Every call blocks.

use super::context::Credential;
use super::key::{ENCRYPTION_HINT, ENCRYPTION_TYPES, Key, SHA1_ENCRYPTION_TYPES, nonce};
use super::keytab::Keytab;
use super::krb5_conf::Krb5Conf;
use super::messages::{VERSION, decode, encode, flags, integer, millis, number, some, split_value, time};
use super::principal::Principal;
use super::{clock_skew, lock, wall_clock};
use crate::client::Race;
use crate::clock::wall_us;
use kq_config::excerpt;
use kq_config::listener::split_host_port;
use picky_asn1::wrapper::{Asn1SequenceOf, OctetStringAsn1, Optional};
use picky_krb::constants::key_usages::{
    AS_REP_ENC, AS_REQ_TIMESTAMP, TGS_REP_ENC_SESSION_KEY, TGS_REQ_PA_DATA_AP_REQ_AUTHENTICATOR,
    TGS_REQ_PA_DATA_AP_REQ_AUTHENTICATOR_CKSUM,
};
use picky_krb::constants::types::{AS_REQ_MSG_TYPE, NT_SRV_INST, TGS_REQ_MSG_TYPE};
use picky_krb::data_types::{EtypeInfo2, PaData, PaEncTsEnc};
use picky_krb::messages::{AsReq, EncKdcRepPart, KdcRep, KdcReq, KdcReqBody, KrbError, KrbErrorInner, TgsReq};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Mutex;
use std::time::Duration;

const PORT: u16 = 88;
/// The time for connecting to one KDC, and for its response.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of realms on the way to a service.
const REALMS_MAX: usize = 8;
/// The option that allows a referral to another realm (RFC 6806).
const CANONICALIZE: usize = 15;

/// Types of pre-authentication data.
const PA_TGS_REQ: u32 = 1;
const PA_ENC_TIMESTAMP: u32 = 2;
const PA_ETYPE_INFO2: u32 = 19;

/// Error codes (RFC 4120, section 7.5.9).
const CLIENT_UNKNOWN: u32 = 6;
const SERVICE_UNKNOWN: u32 = 7;
const BAD_OPTION: u32 = 13;
const ENCRYPTION_TYPE_UNSUPPORTED: u32 = 14;
const CLIENT_REVOKED: u32 = 18;
const KEY_EXPIRED: u32 = 23;
const PREAUTH_FAILED: u32 = 24;
const PREAUTH_REQUIRED: u32 = 25;
const UNAVAILABLE: u32 = 29;
const BAD_INTEGRITY: u32 = 31;
const TICKET_EXPIRED: u32 = 32;
const SKEW: u32 = 37;
const MODIFIED: u32 = 41;

/// Maximum length of [`FAILED_KDCS`].
const FAILED_KDCS_MAX: usize = 64;

/// The KDCs that have failed, the latest failure last. They are asked after the others, so that one that does not
/// respond costs a single timeout.
static FAILED_KDCS: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

/// A KDC's reply or refusal.
type Response = Result<KdcRep, Box<KrbErrorInner>>;

/// Gets a ticket-granting ticket with the keys of `client`, which the keytab must have.
pub(crate) fn log_in(conf: &Krb5Conf, keytab: &Keytab, client: &Principal) -> Result<Credential, String> {
    let keys = keytab.keys(client);
    let newest = keys[0].0;
    let mut types: Vec<u32> =
        keys.iter().filter(|(version, _)| *version == newest).map(|(_, key)| key.encryption_type()).collect();
    // The session key may need a type that the keytab lacks.
    types.extend(ENCRYPTION_TYPES.into_iter().filter(|other| !types.contains(other)).collect::<Vec<_>>());
    let service = Principal::ticket_granting(&client.realm, &client.realm);
    let mut body = request_body(&service, &[], &types)?;
    body.cname = some(client.to_fields()?.0);
    let send =
        |data: Option<PaData>| exchange(conf, &client.realm, &AsReq::from(request(AS_REQ_MSG_TYPE, data, &body)));
    let response = match send(None)? {
        Err(error) if error.error_code.0 == PREAUTH_REQUIRED => {
            let wanted = wanted_encryption_type(&error);
            let (_, key) = keys.iter().find(|(_, key)| Some(key.encryption_type()) == wanted).unwrap_or(&keys[0]);
            let now_us = wall_us();
            let pausec = some(integer((now_us % 1_000_000) as u32));
            let timestamp = PaEncTsEnc { patimestamp: time(now_us / 1000).into(), pausec };
            send(Some(preauthentication(PA_ENC_TIMESTAMP, &key.encrypt(AS_REQ_TIMESTAMP, &timestamp)?)))?
        }
        response => response,
    };
    let stale = || {
        format!(
            "{} is stale: its key for {client}, version {newest}, is not the KDC's (hint: export the keytab again)",
            keytab.description
        )
    };
    let reply = response.map_err(|error| match error.error_code.0 {
        PREAUTH_FAILED | BAD_INTEGRITY => stale(),
        _ => explain(&error, client, &service),
    })?;
    let plain = keys.iter().find_map(|(_, key)| key.decrypt_bytes(AS_REP_ENC, &reply.enc_part.cipher));
    let credential = read_reply(reply, &plain.ok_or_else(stale)?, &body)?;
    let ahead_ms = wall_clock() - credential.starts_at;
    // A ticket's time is rounded down to a second.
    if ahead_ms.abs() > conf.clock_skew_ms() + 1000 { Err(clock_skew(ahead_ms, "the KDC")) } else { Ok(credential) }
}

/// Gets a ticket for a service, through other realms if necessary. `None` if the KDC does not know the service.
pub(crate) fn service_ticket(
    conf: &Krb5Conf,
    granting: &Credential,
    service: &Principal,
) -> Result<Option<Credential>, String> {
    let mut held = granting.clone();
    let mut service = service.clone();
    for _ in 0..REALMS_MAX {
        let realm = held.server.granted_realm().ok_or("the KDC sent a ticket for another service")?.to_owned();
        let is_last = realm == service.realm;
        let next = conf.next_realm(&granting.client.realm, &realm, &service.realm);
        let wanted = if is_last { service.clone() } else { Principal::ticket_granting(next, &realm) };
        let mut body = request_body(&wanted, &[CANONICALIZE], &ENCRYPTION_TYPES)?;
        let mut response = exchange(conf, &realm, &ticket_request(&held, &body)?)?;
        if response.as_ref().is_err_and(|error| refuses_extension(error.error_code.0)) {
            body = request_body(&wanted, &[], &SHA1_ENCRYPTION_TYPES)?;
            response = exchange(conf, &realm, &ticket_request(&held, &body)?)?;
        }

        let reply = match response {
            Ok(reply) => reply,
            Err(error) if is_last && error.error_code.0 == SERVICE_UNKNOWN => return Ok(None),
            Err(error) => return Err(explain(&error, &held.client, &wanted)),
        };
        let plain = held.key.decrypt_bytes(TGS_REP_ENC_SESSION_KEY, &reply.enc_part.cipher);
        held = read_reply(reply, &plain.ok_or("cannot decrypt the KDC's reply")?, &body)?;
        if is_last {
            let Some(referral) = held.server.granted_realm() else { return Ok(Some(held)) };
            service.realm = referral.to_owned();
        }
    }
    Err(format!("{service} is more than {REALMS_MAX} realms away (hint: check [domain_realm] in krb5.conf)"))
}

/// Whether a KDC may answer so to a request with anything newer than RFC 4120. Apache Directory refuses the option for
/// referrals. It also verifies the checksum over its own encoding of the request, which lacks the SHA-2 types.
fn refuses_extension(error_code: u32) -> bool {
    matches!(error_code, BAD_OPTION | MODIFIED)
}

fn ticket_request(granting: &Credential, body: &KdcReqBody) -> Result<TgsReq, String> {
    let checksum = granting.key.checksum(TGS_REQ_PA_DATA_AP_REQ_AUTHENTICATOR_CKSUM, &encode(body))?;
    let authenticator = granting.authenticator(checksum, wall_us())?;
    let proof = granting.request(TGS_REQ_PA_DATA_AP_REQ_AUTHENTICATOR, &[], authenticator)?;
    Ok(TgsReq::from(request(TGS_REQ_MSG_TYPE, Some(preauthentication(PA_TGS_REQ, &proof)), body)))
}

fn request_body(service: &Principal, options: &[usize], encryption_types: &[u32]) -> Result<KdcReqBody, String> {
    let (mut name, realm) = service.to_fields()?;
    // MIT's KDC gives referrals only for the name types of services.
    name.name_type = integer(NT_SRV_INST.into()).into();
    Ok(KdcReqBody {
        kdc_options: flags(options).into(),
        cname: Optional(None),
        realm: realm.into(),
        sname: some(name),
        from: Optional(None),
        // This asks for the longest lifetime that the KDC allows.
        till: time(0).into(),
        rtime: Optional(None),
        nonce: integer(nonce()?).into(),
        etype: Asn1SequenceOf(encryption_types.iter().copied().map(integer).collect::<Vec<_>>()).into(),
        addresses: Optional(None),
        enc_authorization_data: Optional(None),
        additional_tickets: Optional(None),
    })
}

fn request(message_type: u8, data: Option<PaData>, body: &KdcReqBody) -> KdcReq {
    KdcReq {
        pvno: integer(VERSION).into(),
        msg_type: integer(message_type.into()).into(),
        padata: Optional(data.map(|data| Asn1SequenceOf(vec![data]).into())),
        req_body: body.clone().into(),
    }
}

fn preauthentication(kind: u32, value: &impl Serialize) -> PaData {
    PaData { padata_type: integer(kind).into(), padata_data: OctetStringAsn1(encode(value)).into() }
}

fn wanted_encryption_type(error: &KrbErrorInner) -> Option<u32> {
    let methods: Asn1SequenceOf<PaData> = decode(&error.e_data.0.as_ref()?.0.0)?;
    let method = methods.iter().find(|method| number(&method.padata_type) == PA_ETYPE_INFO2)?;
    let entries: EtypeInfo2 = decode(&method.padata_data)?;
    entries.iter().map(|entry| number(&entry.etype)).find(|known| ENCRYPTION_TYPES.contains(known))
}

/// The replies of both exchanges differ only in their tags, which KDCs use interchangeably.
fn decode_untagged<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    decode(split_value(bytes)?.1)
}

fn read_reply(reply: KdcRep, plain: &[u8], request: &KdcReqBody) -> Result<Credential, String> {
    let part = decode_untagged::<EncKdcRepPart>(plain).filter(|part| number(&part.nonce) == number(&request.nonce));
    let part = part.ok_or("the KDC's reply does not belong to the request")?;
    Ok(Credential {
        client: Principal::from_fields(&reply.cname, &reply.crealm),
        server: Principal::from_fields(&part.sname, &part.srealm),
        key: Key::from_field(&part.key)?,
        starts_at: millis(part.start_time.0.as_ref().map_or(&part.auth_time.0, |time| &time.0)),
        ends_at: millis(&part.end_time),
        ticket: reply.ticket.0,
    })
}

fn explain(error: &KrbErrorInner, client: &Principal, service: &Principal) -> String {
    match error.error_code.0 {
        CLIENT_UNKNOWN => format!("the KDC does not know the principal {client} (hint: check the name and the realm)"),
        SERVICE_UNKNOWN => {
            format!("the KDC does not know {service} (hint: check [domain_realm] and [capaths] in krb5.conf)")
        }
        ENCRYPTION_TYPE_UNSUPPORTED => {
            format!("the KDC has no supported encryption type for {client} and {service} ({ENCRYPTION_HINT})")
        }
        CLIENT_REVOKED => format!("the principal {client} is locked or disabled (hint: enable it at the KDC)"),
        KEY_EXPIRED => format!("the password of {client} has expired (hint: change it, and export the keytab again)"),
        TICKET_EXPIRED => format!("the ticket of {client} has expired (hint: run kinit)"),
        SKEW => clock_skew(wall_clock() - millis(&error.stime), "the KDC"),
        code => {
            let text = error.e_text.0.as_ref().map(|text| format!(", {}", excerpt(&text.0.0.to_string())));
            let text = text.unwrap_or_default();
            format!("the KDC refused {client} a ticket for {service}: error {code}{text} (hint: see the KDC's log)")
        }
    }
}

/// Asks the KDCs of a realm in turn.
fn exchange(conf: &Krb5Conf, realm: &str, request: &impl Serialize) -> Result<Response, String> {
    let request = encode(request);
    let mut kdcs = conf.kdcs(realm).to_vec();
    let mut why = "krb5.conf lists none".to_owned();
    if kdcs.is_empty() && conf.looks_up_kdcs() {
        match super::dns::kdcs(realm) {
            Ok(found) => kdcs = found,
            Err(error) => why = format!("{why}, and {error}"),
        }
    }
    kdcs.sort_by_cached_key(|kdc| lock(&FAILED_KDCS).iter().rposition(|failed| failed == kdc));
    for kdc in &kdcs {
        match ask(kdc, &request) {
            Ok(response) => return Ok(response),
            Err(error) if error.kind() == ErrorKind::WouldBlock => why = format!("{} does not respond", excerpt(kdc)),
            Err(error) => why = format!("{}: {error}", excerpt(kdc)),
        }
        let mut failed = lock(&FAILED_KDCS);
        failed.push_back(kdc.clone());
        if failed.len() > FAILED_KDCS_MAX {
            failed.pop_front();
        }
    }
    Err(format!(
        "cannot reach a KDC of the realm {}: {why} (hint: check the KDC, and the realm's kdc lines in krb5.conf)",
        excerpt(realm)
    ))
}

fn ask(kdc: &str, request: &[u8]) -> io::Result<Response> {
    let kdc = kdc.trim_start_matches("tcp/").trim_start_matches("udp/");
    let has_port = kdc.contains(':') && !kdc.ends_with(']');
    let kdc = if has_port { kdc.to_owned() } else { format!("{kdc}:{PORT}") };
    let (host, port) = split_host_port(&kdc).ok_or_else(|| io::Error::other("expected host or host:port"))?;
    let response = ask_addresses(Race::start(&host, port), request)?;
    match decode::<KrbError>(&response) {
        Some(error) if error.0.error_code.0 == UNAVAILABLE => Err(io::Error::other("the service is unavailable")),
        Some(error) => Ok(Err(Box::new(error.0))),
        None => Ok(Ok(decode_untagged(&response).ok_or_else(not_kerberos)?)),
    }
}

/// Asks the addresses of one name until one responds. In Active Directory, each is a different KDC.
fn ask_addresses(mut race: Race, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut failed_exchange = None;
    let error = loop {
        match race.wait(TIMEOUT, None).map(|stream| over_tcp::<4>(stream, request)) {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => failed_exchange = Some(error),
            Err(error) => break failed_exchange.unwrap_or_else(|| error.into_io()),
        }
    };

    // Older KDCs listen only on UDP by default.
    race.refused().find_map(|address| over_udp(address, request).ok()).ok_or(error)
}

/// Each message follows its length, which takes `WIDTH` bytes.
pub(crate) fn over_tcp<const WIDTH: usize>(mut stream: TcpStream, request: &[u8]) -> io::Result<Vec<u8>> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    stream.write_all(&[&(request.len() as u32).to_be_bytes()[4 - WIDTH..], request].concat())?;
    let mut length = [0; 4];
    stream.read_exact(&mut length[4 - WIDTH..])?;
    let length = u32::from_be_bytes(length) as usize;
    if length > RESPONSE_BYTES_MAX {
        return Err(not_kerberos());
    }
    let mut response = vec![0; length];
    stream.read_exact(&mut response)?;
    Ok(response)
}

pub(crate) fn over_udp(address: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
    socket.connect(address)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.send(request)?;
    let mut response = vec![0; usize::from(u16::MAX)];
    let length = socket.recv(&mut response)?;
    response.truncate(length);
    Ok(response)
}

fn not_kerberos() -> io::Error {
    io::Error::other("the response is not a Kerberos message")
}
