//! WriteTxnMarkers (27), v1–v2. Writes commit or abort markers to the partitions that this broker leads.
//!
//! Coordinators send it, and so do operators who abort a hanging transaction (KIP-664). v2 adds the transaction
//! version, which decides how strictly the producer's epoch is checked (KIP-1228).

use super::Api;
use crate::message;
use crate::wire::Str;

pub enum WriteTxnMarkers {}

impl Api for WriteTxnMarkers {
    const KEY: i16 = 27;
    const NAME: &'static str = "WriteTxnMarkers";
    const SERVED: (i16, i16) = (1, 2);
    type Request<'a> = WriteTxnMarkersRequest<'a>;
    type Response<'a> = WriteTxnMarkersResponse<'a>;
}

message! {
    WriteTxnMarkersRequest<'a>: key 27, versions 1..=2, flexible 1;
    struct WriteTxnMarkersRequest<'a> {
        markers: Vec<WritableTxnMarker<'a>> [0..],
    }
    struct WritableTxnMarker<'a> {
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        transaction_result: bool [0..],
        topics: Vec<WritableTxnMarkerTopic<'a>> [0..],
        coordinator_epoch: i32 [0..],
        transaction_version: i8 [2..],
    }
    struct WritableTxnMarkerTopic<'a> {
        name: Str<'a> [0..],
        partition_indexes: Vec<i32> [0..],
    }
}

message! {
    WriteTxnMarkersResponse<'a>: key 27, versions 1..=2, flexible 1;
    struct WriteTxnMarkersResponse<'a> {
        markers: Vec<WritableTxnMarkerResult<'a>> [0..],
    }
    struct WritableTxnMarkerResult<'a> {
        producer_id: i64 [0..],
        topics: Vec<WritableTxnMarkerTopicResult<'a>> [0..],
    }
    struct WritableTxnMarkerTopicResult<'a> {
        name: Str<'a> [0..],
        partitions: Vec<WritableTxnMarkerPartitionResult> [0..],
    }
    struct WritableTxnMarkerPartitionResult {
        partition_index: i32 [0..],
        error_code: i16 [0..],
    }
}
