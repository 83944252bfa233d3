//! AddOffsetsToTxn (25), v0–v4. Adds a group's partition of `__consumer_offsets` to a transaction (KIP-98).
//!
//! Producers that use the protocol of KIP-890 do not send it: TxnOffsetCommit adds the partition.

use super::Api;
use crate::message;
use crate::wire::Str;

pub enum AddOffsetsToTxn {}

impl Api for AddOffsetsToTxn {
    const KEY: i16 = 25;
    const NAME: &'static str = "AddOffsetsToTxn";
    const SERVED: (i16, i16) = (0, 4);
    type Request<'a> = AddOffsetsToTxnRequest<'a>;
    type Response<'a> = AddOffsetsToTxnResponse;
}

message! {
    AddOffsetsToTxnRequest<'a>: key 25, versions 0..=4, flexible 3;
    struct AddOffsetsToTxnRequest<'a> {
        transactional_id: Str<'a> [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        group_id: Str<'a> [0..],
    }
}

message! {
    AddOffsetsToTxnResponse: key 25, versions 0..=4, flexible 3;
    struct AddOffsetsToTxnResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
    }
}
