//! Converts the messages of formats 0 and 1 in a fetch response to batches, before anything else reads them.
//!
//! A conversion decompresses, so the daemon performs it on a thread.

use super::response::{decode, fetch_version, records_of};
use crate::api::fetch::FetchResponse;
use kq_base::record::BatchHeader;
use kq_base::record::legacy::{convert_fetched, has_messages};
use kq_base::wire::header::encode_response;
use kq_base::wire::{Bytes, Message, Reader, Records, Writer};

/// Whether a response answers a fetch, and has messages of format 0 or 1. `request` is the frame that was sent.
pub fn needs_conversion(request: &[u8], response: &[u8]) -> bool {
    let Some(version) = fetch_version(request) else { return false };
    decode::<FetchResponse<'_>>(response, version).is_ok_and(|fetched| {
        let mut partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.any(|partition| has_messages(records_of(partition)))
    })
}

/// Returns the response as a source with only format 2 would have sent it, or `None` if it is no valid fetch response.
pub fn convert_frame(request: &[u8], response: &[u8]) -> Option<Vec<u8>> {
    let version = fetch_version(request)?;
    let correlation_id = Reader::new(response).i32().ok()?;
    let mut fetched = decode::<FetchResponse<'_>>(response, version).ok()?;
    convert_records(&mut fetched);

    let mut writer = Writer::with_capacity(response.len());
    encode_response(&mut writer, FetchResponse::KEY, correlation_id, version >= FetchResponse::FLEXIBLE_FROM);
    fetched.write(&mut writer, version);
    Some(writer.into_bytes())
}

/// A partition that begins with an unreadable message is left unchanged, so that its reader reports the damage.
pub fn convert_records(fetched: &mut FetchResponse<'_>) {
    let partitions = fetched.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
    for records in partitions.filter_map(|partition| partition.records.as_mut()) {
        let Ok(Bytes::Owned(converted)) = convert_fetched(records.bytes()) else { continue };
        *records = Records::Bytes(Bytes::Owned(converted));
    }
}

/// Whether a source's batch was a message of format 0 or 1. These have no leader epoch and no producer.
pub fn is_converted(header: &BatchHeader) -> bool {
    header.leader_epoch < 0 && !header.has_producer()
}
