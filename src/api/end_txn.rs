//! EndTxn (26), v0–v5. Commits or aborts a transaction (KIP-98).
//!
//! v5 bumps the producer's epoch and returns it (KIP-890). The response is sent once the decision is committed to the
//! state log, before the markers are written.

use super::Api;
use crate::message;
use crate::wire::Str;

pub enum EndTxn {}

impl Api for EndTxn {
    const KEY: i16 = 26;
    const NAME: &'static str = "EndTxn";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = EndTxnRequest<'a>;
    type Response<'a> = EndTxnResponse;
}

message! {
    EndTxnRequest<'a>: key 26, versions 0..=5, flexible 3;
    struct EndTxnRequest<'a> {
        transactional_id: Str<'a> [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        committed: bool [0..],
    }
}

message! {
    EndTxnResponse: key 26, versions 0..=5, flexible 3;
    struct EndTxnResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        producer_id: i64 [5.., default -1],
        producer_epoch: i16 [5.., default -1],
    }
}
