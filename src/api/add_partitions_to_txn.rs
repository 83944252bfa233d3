//! AddPartitionsToTxn (24), v0–v5. Adds partitions to a transaction (KIP-98).
//!
//! Producers send up to v3. From v4 partition leaders send it for a batch of transactions, and may ask only to verify
//! that the partitions have been added (KIP-890).

use super::Api;
use crate::message;
use crate::wire::Str;

pub enum AddPartitionsToTxn {}

impl Api for AddPartitionsToTxn {
    const KEY: i16 = 24;
    const NAME: &'static str = "AddPartitionsToTxn";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = AddPartitionsToTxnRequest<'a>;
    type Response<'a> = AddPartitionsToTxnResponse<'a>;
}

message! {
    AddPartitionsToTxnRequest<'a>: key 24, versions 0..=5, flexible 3;
    struct AddPartitionsToTxnRequest<'a> {
        transactions: Vec<AddPartitionsToTxnTransaction<'a>> [4..],
        v3_and_below_transactional_id: Str<'a> [0..=3],
        v3_and_below_producer_id: i64 [0..=3],
        v3_and_below_producer_epoch: i16 [0..=3],
        v3_and_below_topics: Vec<AddPartitionsToTxnTopic<'a>> [0..=3],
    }
    struct AddPartitionsToTxnTransaction<'a> {
        transactional_id: Str<'a> [4..],
        producer_id: i64 [4..],
        producer_epoch: i16 [4..],
        verify_only: bool [4..],
        topics: Vec<AddPartitionsToTxnTopic<'a>> [4..],
    }
    struct AddPartitionsToTxnTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    AddPartitionsToTxnResponse<'a>: key 24, versions 0..=5, flexible 3;
    struct AddPartitionsToTxnResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [4..],
        results_by_transaction: Vec<AddPartitionsToTxnResult<'a>> [4..],
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult<'a>> [0..=3],
    }
    struct AddPartitionsToTxnResult<'a> {
        transactional_id: Str<'a> [4..],
        topic_results: Vec<AddPartitionsToTxnTopicResult<'a>> [4..],
    }
    struct AddPartitionsToTxnTopicResult<'a> {
        name: Str<'a> [0..],
        results_by_partition: Vec<AddPartitionsToTxnPartitionResult> [0..],
    }
    struct AddPartitionsToTxnPartitionResult {
        partition_index: i32 [0..],
        partition_error_code: i16 [0..],
    }
}
