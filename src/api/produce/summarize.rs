//! Checks the batches of a Produce frame without the broker's state, so that any thread can do it.

use super::{Produce, ProduceRequest};
use crate::api::{Api, find};
use kq_base::record::ValidationSummary;
use kq_base::record::batch::without_partial_tail;
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Message, Reader};

/// Checks and summarizes all batches of a frame, for [`kq_step::Input::Frame`]. Decompressed bytes are subtracted from
/// `budget`. Returns `None` if the frame is not a Produce request, or if the core has to validate a batch itself.
pub fn summarize(frame: &[u8], budget: &mut usize) -> Option<ValidationSummary> {
    let (key, version, _) = RequestHeader::peek(frame).ok()?;
    let row = find(key).filter(|row| row.key == Produce::KEY && row.serves(version))?;
    let mut reader = Reader::new(frame);
    RequestHeader::decode(&mut reader, version >= row.flexible_from).ok()?;
    let request = ProduceRequest::read_prefix(&frame[reader.position()..], version).ok()?;
    let mut summary = ValidationSummary::EMPTY;
    for data in request.topic_data.iter().flat_map(|topic| &topic.partition_data) {
        summary = summary.with_batch(without_partial_tail(data.records.as_ref()?.bytes()), budget)?;
    }
    Some(summary)
}
