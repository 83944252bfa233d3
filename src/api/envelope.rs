//! Envelope (58), v0. Carries a client's request from a broker to the controller, with the client's principal and
//! address, so that it is authorized as the client (KIP-590).
//!
//! Unlike in Kafka, the principal may be null. That marks a request that the broker makes itself, for an internal topic
//! or an automatically created one, and distinguishes it from a client's request that is forwarded without an Envelope.

use super::create_topics::CreateTopics;
use super::update_features::UpdateFeatures;
use super::{Api, Context, ServedBy, find};
use crate::broker::security::{Forwarded, Origin, UNKNOWN_HOST};
use crate::broker::{Broker, Caller, ReplyTo};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Bytes, Chunk, Cx, Field, Reader, Str, Writer};
use kq_security::principal::Principal;
use kq_step::Effect;
use std::net::IpAddr;

pub enum Envelope {}

impl Api for Envelope {
    const KEY: i16 = 58;
    const NAME: &'static str = "Envelope";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = EnvelopeRequest<'a>;
    type Response<'a> = EnvelopeResponse<'a>;
}

message! {
    EnvelopeRequest<'a>: key 58, versions 0..=0, flexible 0;
    struct EnvelopeRequest<'a> {
        request_data: Bytes<'a> [0..],
        request_principal: Option<Bytes<'a>> [0.., null 0.., default Some(Bytes::Borrowed(&[]))],
        client_host_address: Bytes<'a> [0..],
    }
}

message! {
    EnvelopeResponse<'a>: key 58, versions 0..=0, flexible 0;
    struct EnvelopeResponse<'a> {
        response_data: Option<Bytes<'a>> [0.., null 0..],
        error_code: i16 [0..],
    }
}

/// A node's response to another node's request for the controller, inside an Envelope or without one.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ControlResponse<'a> {
    Answer(&'a [u8]),
    /// The frame has only a correlation id.
    NotController,
}

impl<'a> ControlResponse<'a> {
    pub(super) fn parse(frame: &'a [u8]) -> Self {
        if frame.len() == size_of::<i32>() { ControlResponse::NotController } else { ControlResponse::Answer(frame) }
    }
}

/// The encoding of Kafka's `DefaultPrincipalData`, which follows its version number.
const PRINCIPAL_DATA: Cx = Cx { version: 0, flexible: true };

/// Dispatches the inner request in the Envelope's slot. [`wrap_replies`] wraps its response.
pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: EnvelopeRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let ReplyTo { conn, slot, .. } = cx.to;
    match origin_of(&request) {
        Ok(origin) => {
            broker.security.insert_forwarded(conn, slot, Forwarded { origin, envelope: Some(cx.to) });
            out.push(Effect::Redispatch {
                conn,
                slot,
                peer: cx.peer.clone(),
                bytes: request.request_data.into_owned(),
            });
        }
        Err(code) => cx.to.reply(&refusal(code), out),
    }
}

/// Validates an Envelope and returns the origin of its request.
fn origin_of(request: &EnvelopeRequest<'_>) -> Result<Origin, ErrorCode> {
    let (key, version, _) = RequestHeader::peek(&request.request_data).map_err(|_| ErrorCode::InvalidRequest)?;
    let row = find(key).filter(|row| row.at == ServedBy::Controller).ok_or(ErrorCode::InvalidRequest)?;
    if !row.serves(version) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let principal = match &request.request_principal {
        None if matches!(key, CreateTopics::KEY | UpdateFeatures::KEY) => return Ok(Origin::Node),
        encoded => encoded.as_deref().and_then(decode_principal).ok_or(ErrorCode::PrincipalDeserializationFailure)?,
    };
    let address: &[u8] = &request.client_host_address;
    let host = match (<[u8; 4]>::try_from(address), <[u8; 16]>::try_from(address)) {
        (Ok(octets), _) => IpAddr::from(octets).to_string(),
        (_, Ok(octets)) => IpAddr::from(octets).to_string(),
        _ if address.is_empty() => UNKNOWN_HOST.to_owned(),
        _ => return Err(ErrorCode::InvalidRequest),
    };
    Ok(Origin::Client(Caller { principal, host }))
}

fn decode_principal(bytes: &[u8]) -> Option<Principal> {
    let mut reader = Reader::new(bytes);
    reader.i16().ok().filter(|version| *version == PRINCIPAL_DATA.version)?;
    let kind = Str::decode(&mut reader, PRINCIPAL_DATA).ok()?;
    let name = Str::decode(&mut reader, PRINCIPAL_DATA).ok()?;
    Principal::parse(&kind, &name)
}

fn encode_principal(principal: &Principal) -> Vec<u8> {
    let mut writer = Writer::new();
    writer.i16(PRINCIPAL_DATA.version);
    Str::Borrowed(principal.kind()).encode(&mut writer, PRINCIPAL_DATA);
    Str::Borrowed(principal.name()).encode(&mut writer, PRINCIPAL_DATA);
    // Not authenticated by a delegation token, and no tagged fields.
    writer.i8(0);
    writer.uvarint(0);
    writer.into_bytes()
}

/// The Envelope for a request frame. `client` is `None` for this broker's own request.
pub(super) fn request<'a>(frame: &'a [u8], client: Option<&Caller>) -> EnvelopeRequest<'a> {
    let address = match client.and_then(|client| client.host.parse::<IpAddr>().ok()) {
        Some(IpAddr::V4(address)) => address.octets().to_vec(),
        Some(IpAddr::V6(address)) => address.octets().to_vec(),
        None => Vec::new(),
    };
    EnvelopeRequest {
        request_data: Bytes::Borrowed(frame),
        request_principal: client.map(|client| Bytes::Owned(encode_principal(&client.principal))),
        client_host_address: Bytes::Owned(address),
    }
}

fn refusal(code: ErrorCode) -> EnvelopeResponse<'static> {
    EnvelopeResponse { response_data: None, error_code: code.code() }
}

/// Completes the forwarded requests that are answered in `effects`.
pub(super) fn wrap_replies(broker: &mut Broker, effects: &mut [Effect<'_>]) {
    for effect in effects {
        let Effect::Reply { conn, slot, chunks, throttle_ms } = effect else { continue };
        let Some(forwarded) = broker.security.take_forwarded(*conn, *slot) else { continue };
        // The connection also carries the broker's heartbeats, so a client's quota must not mute it.
        *throttle_ms = 0;
        if let Some(to) = forwarded.envelope {
            let wrapped = to.encode(&response(chunks));
            *chunks = wrapped;
        }
    }
}

/// Dispatch answers with nothing if the request is invalid.
fn response(inner: &[Chunk]) -> EnvelopeResponse<'_> {
    let [Chunk::Bytes(frame)] = inner else { return refusal(ErrorCode::InvalidRequest) };
    match ControlResponse::parse(frame) {
        ControlResponse::Answer(frame) => {
            EnvelopeResponse { response_data: Some(Bytes::Borrowed(frame)), error_code: 0 }
        }
        ControlResponse::NotController => refusal(ErrorCode::NotController),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(key: i16, version: i16) -> Vec<u8> {
        [key.to_be_bytes(), version.to_be_bytes(), [0; 2], [0; 2]].concat()
    }

    #[test]
    fn the_client_survives_the_envelope() {
        let frame = header(20, 5);
        for host in ["10.0.0.7", "fe80::1", UNKNOWN_HOST] {
            let client = Caller { principal: Principal::user("CN=a:b"), host: host.to_owned() };
            let Ok(Origin::Client(opened)) = origin_of(&request(&frame, Some(&client))) else {
                panic!("the client at {host} is lost")
            };
            assert_eq!((opened.principal.as_str(), opened.host.as_str()), ("User:CN=a:b", host));
        }
        assert_eq!(encode_principal(&Principal::user("a")), b"\0\0\x05User\x02a\0\0");
    }

    #[test]
    fn a_null_principal_marks_the_nodes_own_request() {
        assert!(matches!(origin_of(&request(&header(19, 7), None)), Ok(Origin::Node)));
    }

    #[test]
    fn a_bare_correlation_id_is_not_from_the_controller() {
        assert_eq!(ControlResponse::parse(&[0; 4]), ControlResponse::NotController);
        assert_eq!(ControlResponse::parse(&[0; 5]), ControlResponse::Answer(&[0; 5]));
    }

    #[test]
    fn only_controller_requests_are_accepted_and_only_two_without_a_client() {
        let client = Caller { principal: Principal::user("a"), host: "10.0.0.7".to_owned() };
        let error = |key, version, client: Option<&Caller>| origin_of(&request(&header(key, version), client)).err();
        for (key, version) in [(0, 9), (58, 0), (62, 0), (999, 0)] {
            assert_eq!(error(key, version, Some(&client)), Some(ErrorCode::InvalidRequest), "{key}");
        }
        assert_eq!(error(19, 99, Some(&client)), Some(ErrorCode::UnsupportedVersion));
        assert_eq!(error(20, 5, None), Some(ErrorCode::PrincipalDeserializationFailure));
        assert_eq!((error(19, 7, None), error(57, 2, None)), (None, None));
    }
}
