//! Finds `throttle_time_ms` in an encoded response, so that handlers need not set it and clients need not decode it.

use crate::api::api_versions::{ApiVersion, ApiVersions};
use crate::api::delegation_tokens::is_token_api;
use crate::api::offset_delete::OffsetDelete;
use crate::api::produce::{Produce, TopicProduceResponse};
use crate::api::{Api, Visitor, find, visit};
use kq_base::wire::header::decode_response;
use kq_base::wire::{Cx, Field, Reader, StructInfo, WireError};

struct ResponseSchema;

impl Visitor for ResponseSchema {
    type Output = Option<&'static StructInfo>;

    fn visit<A: Api>(self) -> Self::Output {
        <A::Response<'static> as Field<'static>>::INNER
    }
}

/// The field's bytes in a response frame. `None` if this version has no such field, or if the frame has no body.
pub(super) fn throttle_time_ms(frame: &mut [u8], key: i16, version: i16) -> Option<&mut [u8; 4]> {
    let position = locate(frame, key, version)?;
    frame.get_mut(position..)?.first_chunk_mut()
}

/// The field's value in a response frame, if it has the field.
pub(crate) fn read_throttle_time_ms(frame: &[u8], key: i16, version: i16) -> Option<i32> {
    Reader::new(frame.get(locate(frame, key, version)?..)?).i32().ok()
}

fn locate(frame: &[u8], key: i16, version: i16) -> Option<usize> {
    let fields = (visit(key, ResponseSchema)??.fields)();
    let (first, last) = fields.iter().find(|field| field.name == "throttle_time_ms")?.versions;
    if !(first..=last).contains(&version) {
        return None;
    }
    let cx = Cx { version, flexible: version >= find(key)?.flexible_from };
    position(frame, key, cx).ok()
}

/// The field comes first in most responses.
fn position(frame: &[u8], key: i16, cx: Cx) -> Result<usize, WireError> {
    let mut reader = Reader::new(frame);
    decode_response(&mut reader, key, cx.flexible)?;
    match key {
        Produce::KEY => {
            Vec::<TopicProduceResponse<'_>>::decode(&mut reader, cx)?;
        }
        ApiVersions::KEY => {
            reader.i16()?;
            Vec::<ApiVersion>::decode(&mut reader, cx)?;
        }
        OffsetDelete::KEY => {
            reader.i16()?;
        }
        // Only the count of tagged fields follows, and these responses define none.
        _ if is_token_api(key) => {
            let trailer_bytes = size_of::<i32>() + usize::from(cx.flexible);
            return Ok(frame.len().saturating_sub(trailer_bytes).max(reader.position()));
        }
        _ => {}
    }
    Ok(reader.position())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::TABLE;
    use crate::api::api_versions::ApiVersionsResponse;
    use crate::api::describe_delegation_token::DescribeDelegationTokenResponse;
    use crate::api::offset_delete::OffsetDeleteResponse;
    use crate::api::produce::ProduceResponse;
    use kq_base::wire::header::encode_response;
    use kq_base::wire::{Message, Writer};

    #[test]
    fn no_other_response_has_a_field_before_it() {
        for row in TABLE {
            let fields = (visit(row.key, ResponseSchema).flatten().unwrap().fields)();
            let Some(at) = fields.iter().position(|field| field.name == "throttle_time_ms") else {
                assert_eq!(throttle_time_ms(&mut [0; 64], row.key, row.served.1), None, "{}", row.name);
                continue;
            };
            let names: Vec<&str> = fields.iter().map(|field| field.name).collect();
            let expected: &[&str] = match row.key {
                Produce::KEY => &["responses"],
                ApiVersions::KEY => &["error_code", "api_keys"],
                OffsetDelete::KEY => &["error_code"],
                key if is_token_api(key) => &names[..names.len() - 1],
                _ => &[],
            };
            assert_eq!(&names[..at], expected, "{}", row.name);
            assert_eq!((fields[at].ty, fields[at].tag), ("i32", None), "{}", row.name);
        }
    }

    /// Checks every version of a response whose throttle time is 77.
    fn check<'a, M: Message<'a>>(response: &M, first_version: i16) {
        for version in M::VERSIONS.0..=M::VERSIONS.1 {
            let mut writer = Writer::new();
            encode_response(&mut writer, M::KEY, 1, version >= M::FLEXIBLE_FROM);
            response.write(&mut writer, version);
            let mut frame = writer.into_bytes();
            let found = throttle_time_ms(&mut frame, M::KEY, version).map(|field| i32::from_be_bytes(*field));
            assert_eq!(found, (version >= first_version).then_some(77), "{} v{version}", M::NAME);
            assert_eq!(read_throttle_time_ms(&frame, M::KEY, version), found);
            assert_eq!(throttle_time_ms(&mut frame[..4], M::KEY, version), None);
        }
    }

    #[test]
    fn the_field_is_found_in_every_version() {
        let partition_responses = vec![Default::default(); 2];
        let responses = vec![TopicProduceResponse { name: "t".into(), partition_responses, ..Default::default() }];
        check(&ProduceResponse { responses, throttle_time_ms: 77, ..Default::default() }, 1);
        let api_keys = vec![ApiVersion::default(); 3];
        check(&ApiVersionsResponse { api_keys, throttle_time_ms: 77, ..Default::default() }, 1);
        let tokens = vec![Default::default(); 2];
        check(&DescribeDelegationTokenResponse { tokens, throttle_time_ms: 77, ..Default::default() }, 0);
        check(&OffsetDeleteResponse { throttle_time_ms: 77, ..Default::default() }, 0);
        check(&crate::api::heartbeat::HeartbeatResponse { throttle_time_ms: 77, ..Default::default() }, 1);
    }
}
