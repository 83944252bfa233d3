//! WriteTxnMarkers (27), v0–v2. Writes commit or abort markers to the partitions that this broker leads.
//!
//! Coordinators send it, and so do operators who abort a hanging transaction (KIP-664). v2 adds the transaction
//! version, which decides how strictly the producer's epoch is checked (KIP-1228).

use super::txn_partitions::PartitionResults;
use super::{Api, Context, REQUEST_PARTITIONS_MAX};
use crate::broker::{Broker, MarkerWrite, cx, fan_out, map, respond, write_markers};
use kq_base::message;
use kq_base::record::Marker;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_share::SHARE_STATE_TOPIC;
use kq_step::Effect;
use kq_txn::{Protocol, STATE_TOPIC};

pub enum WriteTxnMarkers {}

impl Api for WriteTxnMarkers {
    const KEY: i16 = 27;
    const NAME: &'static str = "WriteTxnMarkers";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = WriteTxnMarkersRequest<'a>;
    type Response<'a> = WriteTxnMarkersResponse<'a>;
}

message! {
    WriteTxnMarkersRequest<'a>: key 27, versions 0..=2, flexible 1;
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
    WriteTxnMarkersResponse<'a>: key 27, versions 0..=2, flexible 1;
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

/// The value of a marker's `transaction_version` field.
pub fn transaction_version(protocol: Protocol) -> i8 {
    match protocol {
        Protocol::V1 => 1,
        Protocol::V2 => 2,
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: WriteTxnMarkersRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    if request.markers.is_empty() {
        return to.reply(&WriteTxnMarkersResponse::default(), out);
    }
    let mut budget = REQUEST_PARTITIONS_MAX;
    let send = respond(move |_, markers, out| to.reply(&WriteTxnMarkersResponse { markers }, out));
    for (part, entry) in fan_out(request.markers.len(), send).zip(request.markers) {
        let WritableTxnMarker { producer_id, producer_epoch, transaction_result: commit, coordinator_epoch, .. } =
            entry;
        let is_v2 = entry.transaction_version >= transaction_version(Protocol::V2);
        let refusal = |topic: &str| match topic {
            _ if producer_id < 0 || producer_epoch < 0 => Some(ErrorCode::InvalidRequest),
            // The state logs have no transactions, and only their coordinators may append to them.
            STATE_TOPIC | SHARE_STATE_TOPIC => Some(ErrorCode::InvalidTopicException),
            _ => None,
        };
        let topics = entry.topics.into_iter().map(|topic| (topic.name, topic.partition_indexes));
        let (results, partitions) = PartitionResults::check(&broker.state.image, topics, refusal, &mut budget);
        let operation = map(part, move |codes: Vec<ErrorCode>| WritableTxnMarkerResult {
            producer_id,
            topics: results.complete(
                codes.into_iter(),
                |name, partitions| WritableTxnMarkerTopicResult { name, partitions },
                |partition_index, error_code| WritableTxnMarkerPartitionResult { partition_index, error_code },
            ),
        });
        let write = MarkerWrite {
            marker: Marker { producer_id, producer_epoch, coordinator_epoch, commit },
            protocol: if is_v2 { Protocol::V2 } else { Protocol::V1 },
            partitions,
        };
        write_markers(cx!(broker, out), &mut broker.replicas, &mut broker.groups, &write, operation);
    }
}
