//! Forwards the versions that Kafka 4 removed (KIP-896) as Kafka 4's oldest, which every kq controller serves.
//!
//! The fields that the newer version adds get their defaults, which mean what the old version implies. None of these
//! versions is flexible, so their headers have the same layout.

use crate::api::create_acls::CreateAcls;
use crate::api::create_delegation_token::CreateDelegationToken;
use crate::api::create_topics::CreateTopics;
use crate::api::delete_acls::DeleteAcls;
use crate::api::delete_topics::DeleteTopics;
use crate::api::expire_delegation_token::ExpireDelegationToken;
use crate::api::renew_delegation_token::RenewDelegationToken;
use crate::api::{Api, read_throttle_time_ms};
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Message, Reader, WireError, Writer};

/// Reads a body in the first version and writes it in the second.
type Convert = fn(&mut Reader<'_>, i16, &mut Writer, i16) -> Result<(), WireError>;

struct Conversion {
    key: i16,
    client_version: i16,
    controller_version: i16,
    request: Convert,
    response: Convert,
}

impl Conversion {
    /// `None` if the request is forwarded unchanged.
    fn of(request: &[u8]) -> Option<Conversion> {
        let (key, version, _) = RequestHeader::peek(request).ok()?;
        match (key, version) {
            (CreateTopics::KEY, 0 | 1) => Some(Conversion::new::<CreateTopics>(version, 2)),
            (DeleteTopics::KEY, 0) => Some(Conversion::new::<DeleteTopics>(version, 1)),
            (CreateAcls::KEY, 0) => Some(Conversion::new::<CreateAcls>(version, 1)),
            (DeleteAcls::KEY, 0) => Some(Conversion::new::<DeleteAcls>(version, 1)),
            (CreateDelegationToken::KEY, 0) => Some(Conversion::new::<CreateDelegationToken>(version, 1)),
            (RenewDelegationToken::KEY, 0) => Some(Conversion::new::<RenewDelegationToken>(version, 1)),
            (ExpireDelegationToken::KEY, 0) => Some(Conversion::new::<ExpireDelegationToken>(version, 1)),
            _ => None,
        }
    }

    fn new<A: Api>(client_version: i16, controller_version: i16) -> Conversion {
        Conversion {
            key: A::KEY,
            client_version,
            controller_version,
            request: convert_request::<A>,
            response: convert_response::<A>,
        }
    }
}

fn convert_request<A: Api>(reader: &mut Reader<'_>, from: i16, writer: &mut Writer, to: i16) -> Result<(), WireError> {
    A::Request::decode_body(reader, from)?.write(writer, to);
    writer.check()
}

fn convert_response<A: Api>(reader: &mut Reader<'_>, from: i16, writer: &mut Writer, to: i16) -> Result<(), WireError> {
    A::Response::decode_body(reader, from)?.write(writer, to);
    writer.check()
}

/// The frame that the controller gets for a client's request.
pub(super) fn upgrade_request(request: &[u8]) -> Result<Vec<u8>, WireError> {
    let Some(conversion) = Conversion::of(request) else { return Ok(request.to_vec()) };
    let mut reader = Reader::new(request);
    let mut writer = Writer::with_capacity(request.len());
    let header = RequestHeader::decode(&mut reader, false)?;
    RequestHeader { api_version: conversion.controller_version, ..header }.encode(&mut writer, false);
    (conversion.request)(&mut reader, conversion.client_version, &mut writer, conversion.controller_version)?;
    // A repeated DeleteTopics request has topic ids after its body.
    writer.put(&request[reader.position()..]);
    Ok(writer.into_bytes())
}

/// The frame that the client gets for the controller's response. A converted response may lose its throttle time, so
/// that is returned too, in milliseconds.
pub(super) fn downgrade_response(request: &[u8], response: &[u8]) -> Result<(Vec<u8>, u32), WireError> {
    let Some(conversion) = Conversion::of(request) else { return Ok((response.to_vec(), 0)) };
    let mut reader = Reader::new(response);
    let mut writer = Writer::with_capacity(response.len());
    let correlation_id = reader.i32()?;
    writer.i32(correlation_id);
    (conversion.response)(&mut reader, conversion.controller_version, &mut writer, conversion.client_version)?;
    let throttle_ms = read_throttle_time_ms(response, conversion.key, conversion.controller_version);
    Ok((writer.into_bytes(), throttle_ms.and_then(|ms| u32::try_from(ms).ok()).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::peer::frame;

    fn check<A: Api>(client_version: i16, controller_version: i16) {
        let request = <A::Request<'static> as Default>::default();
        let at = |version| [frame(7, version, &request), b"suffix".to_vec()].concat();
        assert_eq!(upgrade_request(&at(client_version)), Ok(at(controller_version)), "{}", A::NAME);
    }

    #[test]
    fn requests_are_forwarded_at_a_version_that_release_0_5_serves() {
        check::<CreateTopics>(0, 2);
        check::<CreateTopics>(1, 2);
        check::<CreateTopics>(7, 7);
        check::<DeleteTopics>(0, 1);
        check::<CreateAcls>(0, 1);
        check::<DeleteAcls>(0, 1);
        check::<CreateDelegationToken>(0, 1);
        check::<RenewDelegationToken>(0, 1);
        check::<ExpireDelegationToken>(0, 1);
    }
}
