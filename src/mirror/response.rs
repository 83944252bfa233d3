//! Decodes and checks a source's responses.

use crate::api::fetch::{FetchResponse, PartitionData};
use kq_base::record::batch;
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Bytes, Message, Reader, Records, WireError};
use kq_step::ResponseCheck;

/// Verifies the batches of a fetch response, so that the event loop need not. `request` is the frame that was sent.
pub fn check_response(request: &[u8], response: &[u8]) -> ResponseCheck {
    let Some(version) = fetch_version(request) else { return ResponseCheck::default() };
    let is_intact = decode::<FetchResponse<'_>>(response, version).is_ok_and(|fetched| {
        let mut partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.all(|partition| {
            let mut batches = batch::batches(records_of(partition));
            batches.all(|found| found.and_then(|(_, bytes)| batch::check(bytes)).is_ok())
        })
    });
    ResponseCheck { is_intact }
}

/// The version of a request frame with its length prefix, if it is a fetch.
pub(super) fn fetch_version(request: &[u8]) -> Option<i16> {
    let (key, version, _) = RequestHeader::peek(request.get(4..)?).ok()?;
    (key == FetchResponse::KEY).then_some(version)
}

/// Decodes a response frame without its length prefix.
pub(super) fn decode<'a, M: Message<'a>>(frame: &'a [u8], version: i16) -> Result<M, WireError> {
    let mut reader = Reader::new(frame);
    decode_response(&mut reader, M::KEY, version >= M::FLEXIBLE_FROM)?;
    M::read_prefix(&frame[reader.position()..], version)
}

/// The batches in a decoded fetch response, which borrows them from its frame.
pub(super) fn records_of<'a>(partition: &PartitionData<'a>) -> &'a [u8] {
    match partition.records {
        Some(Records::Bytes(Bytes::Borrowed(bytes))) => bytes,
        _ => &[],
    }
}
