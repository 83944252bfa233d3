//! Retries, failures and epoch exhaustion, which a short run against a healthy broker does not reach.

use super::*;
use kq::api::Api;
use kq::api::end_txn::EndTxnResponse;
use kq::api::produce::{PartitionProduceResponse, ProduceResponse, TopicProduceResponse};
use kq_base::record::check_produced;
use kq_base::wire::header::{RequestHeader, encode_response};
use kq_base::wire::{Message, Reader, Writer};

/// One producer whose transactions write two records to partition 0 and one to partition 1, for one second.
fn started(now: Instant) -> TransactionLoad {
    let producer = TransactionalProducer::new("a".into(), (7, 32_766));
    let mut load = TransactionLoad::new("t", "kq", &[2, 1], 10, vec![producer]);
    load.start(now, Duration::from_secs(1));
    load
}

/// Describes the request that the producer sends at `now`.
fn next_request(load: &mut TransactionLoad, now: Instant) -> String {
    let connection = load.ready(now).expect("a request is due");
    let mut out = Outbox::default();
    let mut frame = Vec::<u8>::new();
    load.put(now, connection, &mut out);
    assert!(out.write(&mut frame).unwrap());
    let mut reader = Reader::new(&frame[4..]);
    let header = RequestHeader::decode(&mut reader, true).unwrap();
    let body = &frame[4 + reader.position()..];
    let version = header.api_version;
    if header.api_key == EndTxn::KEY {
        let request = EndTxnRequest::read(body, version).unwrap();
        assert!(request.committed);
        return format!("EndTxn v{version} {}/{}", request.producer_id, request.producer_epoch);
    }
    let request = ProduceRequest::read(body, version).unwrap();
    assert_eq!((request.transactional_id.as_deref(), request.acks), (Some("a"), -1));
    let mut batches: Vec<String> = Vec::new();
    for data in &request.topic_data[0].partition_data {
        let batch = check_produced(data.records.as_ref().unwrap().bytes()).unwrap();
        assert!(batch.is_transactional() && batch.base_sequence == 0);
        batches.push(format!("t-{} {}/{} x{}", data.index, batch.producer_id, batch.producer_epoch, batch.count));
    }
    format!("Produce v{version} {}", batches.join(", "))
}

fn answer_produce(load: &mut TransactionLoad, now: Instant, codes: &[(i32, ErrorCode)]) -> Result<(), Failure> {
    let partitions = codes.iter().map(|&(index, code)| PartitionProduceResponse {
        index,
        error_code: code.code(),
        ..Default::default()
    });
    let topic = TopicProduceResponse { partition_responses: partitions.collect(), ..Default::default() };
    let response = ProduceResponse { responses: vec![topic], ..Default::default() };
    let mut writer = Writer::new();
    encode_response(&mut writer, Produce::KEY, load.producers[0].correlation_id, true);
    response.write(&mut writer, PRODUCE_VERSION);
    load.answered(now, 0, writer.as_bytes())
}

fn answer_end_txn(load: &mut TransactionLoad, now: Instant, code: ErrorCode) -> Result<(), Failure> {
    let response = EndTxnResponse { throttle_time_ms: 0, error_code: code.code(), producer_id: 8, producer_epoch: 0 };
    let mut writer = Writer::new();
    encode_response(&mut writer, EndTxn::KEY, load.producers[0].correlation_id, true);
    response.write(&mut writer, END_TXN_VERSION);
    load.answered(now, 0, writer.as_bytes())
}

#[test]
fn refused_requests_are_retried_and_each_commit_counts_once() {
    let mut now = Instant::now();
    let load = &mut started(now);
    assert_eq!(next_request(load, now), "Produce v12 t-0 7/32766 x2, t-1 7/32766 x1");
    answer_produce(load, now, &[(0, ErrorCode::None), (1, ErrorCode::ConcurrentTransactions)]).unwrap();
    assert_eq!((load.ready(now), load.due()), (None, Some(now + RETRY_BACKOFF)));
    now += RETRY_BACKOFF;
    assert_eq!(next_request(load, now), "Produce v12 t-1 7/32766 x1");
    answer_produce(load, now, &[(1, ErrorCode::None)]).unwrap();
    assert_eq!(next_request(load, now), "EndTxn v5 7/32766");
    answer_end_txn(load, now, ErrorCode::ConcurrentTransactions).unwrap();
    now += RETRY_BACKOFF;
    assert_eq!(next_request(load, now), "EndTxn v5 7/32766");
    answer_end_txn(load, now, ErrorCode::None).unwrap();

    // The transaction that is open when the time is up is still committed.
    assert_eq!(next_request(load, now), "Produce v12 t-0 8/0 x2, t-1 8/0 x1");
    now += Duration::from_secs(1);
    answer_produce(load, now, &[(0, ErrorCode::None), (1, ErrorCode::None)]).unwrap();
    assert_eq!((next_request(load, now).as_str(), load.is_done()), ("EndTxn v5 8/0", false));
    answer_end_txn(load, now, ErrorCode::None).unwrap();
    assert_eq!((load.ready(now), load.is_done(), load.latencies.count()), (None, true, 2));
}

#[test]
fn an_error_that_is_not_retriable_fails_the_run() {
    let now = Instant::now();
    let load = &mut started(now);
    let refused = answer_produce(load, now, &[(0, ErrorCode::None), (1, ErrorCode::InvalidTxnState)]);
    assert_eq!(refused.unwrap_err().code, "INVALID_TXN_STATE");

    let load = &mut started(now);
    answer_produce(load, now, &[(0, ErrorCode::None), (1, ErrorCode::None)]).unwrap();
    assert_eq!(answer_end_txn(load, now, ErrorCode::ProducerFenced).unwrap_err().code, "PRODUCER_FENCED");
    assert_eq!(load.latencies.count(), 0);
}

#[test]
fn retries_end_at_the_transaction_timeout() {
    let now = Instant::now();
    let load = &mut started(now);
    answer_produce(load, now, &[(0, ErrorCode::ConcurrentTransactions)]).unwrap();
    load.tick(now + Duration::from_secs(60));
    assert!(!load.is_done());
    load.tick(now + Duration::from_secs(61));
    assert!(load.is_done());
    assert_eq!(load.failure.take().unwrap().causes, ["the last error was CONCURRENT_TRANSACTIONS"]);
}
