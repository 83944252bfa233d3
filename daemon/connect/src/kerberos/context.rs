//! A GSS-API security context (RFC 4121): the client's first token, the server's reply, and wrap tokens.

use super::key::{Key, nonce};
use super::messages::{VERSION, decode, encode, flags, integer, millis, number, some, split_value, time};
use super::principal::Principal;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use kq_base::types::Millis;
use kq_security::sasl::GssContext;
use picky_asn1::wrapper::{OctetStringAsn1, Optional};
use picky_asn1_der::Length;
use picky_asn1_der::application_tag::ApplicationTag;
use picky_krb::constants::gss_api::{AP_REP_TOKEN_ID, AP_REQ_TOKEN_ID};
use picky_krb::constants::key_usages::{ACCEPTOR_SEAL, AP_REP_ENC, AP_REQ_AUTHENTICATOR, INITIATOR_SEAL};
use picky_krb::constants::types::{AP_REP_MSG_TYPE, AP_REQ_MSG_TYPE};
use picky_krb::data_types::{Authenticator, AuthenticatorInner, Checksum, EncApRepPart, EncApRepPartInner, Ticket};
use picky_krb::gss_api::WrapToken;
use picky_krb::messages::{ApRep, ApRepInner, ApReq, ApReqInner};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The tag of the first token and its reply, and the mechanism's OID 1.2.840.113554.1.2.2 (RFC 2743, section 3.1).
const TOKEN_TAG: u8 = 0x60;
const MECHANISM: [u8; 11] = [0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 0x01, 0x02, 0x02];

/// The checksum type with which an authenticator carries the context's flags, and the position of their low byte.
const GSS_CHECKSUM: u32 = 0x8003;
const GSS_FLAGS_AT: usize = 20;
const GSS_MUTUAL: u8 = 2;
const GSS_INTEGRITY: u8 = 32;
/// An option of an AP-REQ.
const MUTUAL_REQUIRED: usize = 2;

/// The flags of a wrap token.
const SENT_BY_ACCEPTOR: u8 = 1;
const SEALED: u8 = 2;
const ACCEPTOR_SUBKEY: u8 = 4;

/// A ticket with its session key.
#[derive(Clone)]
pub(crate) struct Credential {
    pub client: Principal,
    pub server: Principal,
    pub key: Key,
    pub starts_at: Millis,
    pub ends_at: Millis,
    pub ticket: Ticket,
}

impl Credential {
    /// Whether this share of the ticket's lifetime has passed.
    pub(crate) fn is_due(&self, now: Millis, percent: u8) -> bool {
        now >= self.starts_at + (self.ends_at - self.starts_at) * Millis::from(percent) / 100
    }

    pub(crate) fn authenticator(&self, checksum: Checksum, now_us: i64) -> Result<AuthenticatorInner, String> {
        let (name, realm) = self.client.to_fields()?;
        Ok(AuthenticatorInner {
            authenticator_vno: integer(VERSION).into(),
            crealm: realm.into(),
            cname: name.into(),
            cksum: some(checksum),
            cusec: integer((now_us % 1_000_000) as u32).into(),
            ctime: time(now_us / 1000).into(),
            subkey: Optional(None),
            seq_number: Optional(None),
            authorization_data: Optional(None),
        })
    }

    /// The message that presents the ticket.
    pub(crate) fn request(
        &self,
        usage: i32,
        options: &[usize],
        authenticator: AuthenticatorInner,
    ) -> Result<ApReq, String> {
        Ok(ApplicationTag(ApReqInner {
            pvno: integer(VERSION).into(),
            msg_type: integer(AP_REQ_MSG_TYPE.into()).into(),
            ap_options: flags(options).into(),
            ticket: self.ticket.clone().into(),
            authenticator: self.key.encrypt(usage, &Authenticator::from(authenticator))?.into(),
        }))
    }
}

/// SASL wraps one message in each direction, so the sequence number never advances. The other side's is not checked,
/// because Go clients always send 0.
#[derive(Debug)]
pub(crate) struct Context {
    key: Key,
    /// The flags of this side's wrap token.
    flags: u8,
    sequence: u32,
    /// Set on a client until it has verified the server's reply.
    pending: Option<Pending>,
}

#[derive(Debug)]
struct Pending {
    session_key: Key,
    sent_at_us: i64,
    has_failed: Arc<AtomicBool>,
}

impl Context {
    /// The client's context and first token. `has_failed` is set if the context is dropped without a valid reply.
    pub(crate) fn initiate(
        credential: &Credential,
        now_us: i64,
        has_failed: Arc<AtomicBool>,
    ) -> Result<(Context, Vec<u8>), String> {
        let key = credential.key.subkey()?;
        let sequence = nonce()?;
        let mut authenticator = credential.authenticator(gss_checksum(GSS_MUTUAL | GSS_INTEGRITY), now_us)?;
        authenticator.subkey = some(key.to_field());
        authenticator.seq_number = some(integer(sequence));
        let request = credential.request(AP_REQ_AUTHENTICATOR, &[MUTUAL_REQUIRED], authenticator)?;
        let pending = Some(Pending { session_key: credential.key.clone(), sent_at_us: now_us, has_failed });
        Ok((Context { key, flags: 0, sequence, pending }, frame(AP_REQ_TOKEN_ID, &request)))
    }

    /// The server's context for a verified authenticator, and its reply if the client asks for one.
    pub(crate) fn accept(
        session_key: &Key,
        authenticator: &AuthenticatorInner,
    ) -> Result<(Context, Option<Vec<u8>>), String> {
        let checksum = authenticator.cksum.0.as_ref().filter(|checksum| number(&checksum.cksumtype) == GSS_CHECKSUM);
        let requested = checksum.and_then(|checksum| checksum.checksum.get(GSS_FLAGS_AT).copied());
        let requested = requested.ok_or("the authenticator is not one of GSSAPI")?;
        let key = match &authenticator.subkey.0 {
            Some(subkey) => Key::from_field(subkey)?,
            None => session_key.clone(),
        };
        if requested & GSS_MUTUAL == 0 {
            // Without a reply, the client expects its own subkey and sequence number.
            let sequence = authenticator.seq_number.0.as_ref().map_or(0, |sequence| number(&sequence.0));
            return Ok((Context { key, flags: SENT_BY_ACCEPTOR, sequence, pending: None }, None));
        }
        // With a new key, a recorded login fails even after a restart has emptied the replay cache.
        let key = key.subkey()?;
        let sequence = nonce()?;
        let part = EncApRepPart::from(EncApRepPartInner {
            ctime: authenticator.ctime.0.clone().into(),
            cusec: authenticator.cusec.0.clone().into(),
            subkey: some(key.to_field()),
            seq_number: some(integer(sequence)),
        });
        let reply = ApRep::from(ApRepInner {
            pvno: integer(VERSION).into(),
            msg_type: integer(AP_REP_MSG_TYPE.into()).into(),
            enc_part: session_key.encrypt(AP_REP_ENC, &part)?.into(),
        });
        let context = Context { key, flags: SENT_BY_ACCEPTOR | ACCEPTOR_SUBKEY, sequence, pending: None };
        Ok((context, Some(frame(AP_REP_TOKEN_ID, &reply))))
    }

    /// The checksum of a wrap token, which covers the message and the header without its two counts.
    fn checksum(&self, flags: u8, sequence: u64, message: &[u8]) -> Result<Vec<u8>, String> {
        let covered = [message, header(flags, 0, sequence).as_slice()].concat();
        Ok(self.key.checksum(usage(flags), &covered)?.checksum.0.0)
    }

    fn open(&self, token: &[u8]) -> Option<Vec<u8>> {
        let WrapToken { flags, ec, rrc, seq_num, checksum: mut body, .. } = WrapToken::decode(token).ok()?;
        if (flags ^ self.flags) & SENT_BY_ACCEPTOR == 0 {
            return None;
        }
        let rotation = usize::from(rrc).checked_rem(body.len())?;
        body.rotate_left(rotation);
        if flags & SEALED != 0 {
            let plain = self.key.decrypt_bytes(usage(flags), &body)?;
            let padded = plain.strip_suffix(&header(flags, ec, seq_num))?;
            return Some(padded[..padded.len().checked_sub(ec.into())?].to_vec());
        }
        let (message, checksum) = body.split_at(body.len().checked_sub(ec.into())?);
        verify_slices_are_equal(&self.checksum(flags, seq_num, message).ok()?, checksum).ok()?;
        Some(message.to_vec())
    }
}

impl GssContext for Context {
    fn verify_reply(&mut self, token: &[u8]) -> Result<(), String> {
        let verify = |pending: &Pending| {
            let reply: ApRep = unframe(AP_REP_TOKEN_ID, token)?;
            let part = pending.session_key.decrypt::<EncApRepPart>(AP_REP_ENC, &reply.0.enc_part)?.0;
            (millis(&part.ctime) * 1000 + i64::from(number(&part.cusec)) == pending.sent_at_us).then_some(part)
        };
        let part = self.pending.as_ref().and_then(verify);
        let part = part.ok_or("the server's Kerberos reply is invalid, so it does not have the service's key")?;
        if let Some(subkey) = &part.subkey.0 {
            self.key = Key::from_field(subkey)?;
            self.flags |= ACCEPTOR_SUBKEY;
        }
        self.pending = None;
        Ok(())
    }

    fn wrap(&self, message: &[u8]) -> Result<Vec<u8>, String> {
        let checksum = self.checksum(self.flags, self.sequence.into(), message)?;
        let header = header(self.flags, checksum.len() as u16, self.sequence.into());
        Ok([header.as_slice(), message, checksum.as_slice()].concat())
    }

    fn unwrap(&self, token: &[u8]) -> Result<Vec<u8>, String> {
        self.open(token).ok_or_else(|| "a GSSAPI wrap token is malformed or altered".to_owned())
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        if let Some(pending) = &self.pending {
            pending.has_failed.store(true, Ordering::Relaxed);
        }
    }
}

/// The length of the channel bindings, which are all zero, and the flags. Both numbers are little-endian.
pub(crate) fn gss_checksum(flags: u8) -> Checksum {
    let mut bytes = vec![0; GSS_FLAGS_AT + 4];
    bytes[0] = 16;
    bytes[GSS_FLAGS_AT] = flags;
    Checksum { cksumtype: integer(GSS_CHECKSUM).into(), checksum: OctetStringAsn1(bytes).into() }
}

pub(crate) fn frame(id: [u8; 2], message: &impl Serialize) -> Vec<u8> {
    let content = [MECHANISM.as_slice(), id.as_slice(), encode(message).as_slice()].concat();
    let mut token = vec![TOKEN_TAG];
    Length::serialize(content.len(), &mut token).expect("a vector takes every write");
    token.extend(content);
    token
}

pub(crate) fn unframe<T: DeserializeOwned>(id: [u8; 2], token: &[u8]) -> Option<T> {
    let (TOKEN_TAG, content, _) = split_value(token)? else { return None };
    decode(content.strip_prefix(&MECHANISM)?.strip_prefix(&id)?)
}

fn header(flags: u8, ec: u16, sequence: u64) -> [u8; 16] {
    WrapToken { flags, ec, ..WrapToken::with_seq_number(sequence) }.header()
}

fn usage(flags: u8) -> i32 {
    if flags & SENT_BY_ACCEPTOR == 0 { INITIATOR_SEAL } else { ACCEPTOR_SEAL }
}
