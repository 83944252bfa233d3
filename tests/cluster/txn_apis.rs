//! The transaction APIs: validation, error codes by version, filters, and the order of requests on a connection.

use crate::broker::{Broker, eventually};
use crate::client::{Client, fetch, frame, produce};
use crate::roles::start_all;
use crate::setup::{ports, scratch};
use kq::api::add_offsets_to_txn::{AddOffsetsToTxn, AddOffsetsToTxnRequest};
use kq::api::add_partitions_to_txn::{AddPartitionsToTxn, AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use kq::api::describe_transactions::{DescribeTransactions, DescribeTransactionsRequest};
use kq::api::end_txn::{EndTxn, EndTxnRequest};
use kq::api::fetch::{Fetch, FetchRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::list_transactions::{ListTransactions, ListTransactionsRequest};
use kq::api::offset_fetch::{OffsetFetch, OffsetFetchRequest, OffsetFetchRequestTopic};
use kq::api::produce::{Produce, ProduceRequest};
use kq::api::txn_offset_commit::{
    TxnOffsetCommit, TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kq::api::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkers, WriteTxnMarkersRequest};
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use std::io::Write;

/// Values of FindCoordinator's `key_type`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

const SMALL_TOPICS: [&str; 2] = ["transaction.state.log.num.partitions=1", "offsets.topic.num.partitions=1"];

/// A producer id and epoch.
type Producer = (i64, i16);

/// Waits until a key has a coordinator, and returns its node id.
fn find_coordinator(client: &mut Client, key_type: i8, key: &str) -> i32 {
    let request = FindCoordinatorRequest { key_type, coordinator_keys: vec![key.into()], ..Default::default() };
    let mut node = -1;
    eventually("there is a coordinator", || {
        node = client.call::<FindCoordinator, _>(4, &request, |response| response.coordinators[0].node_id);
        node >= 0
    });
    node
}

fn try_init(client: &mut Client, version: i16, id: &str, current: Producer) -> (ErrorCode, Producer) {
    let request = InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        producer_id: current.0,
        producer_epoch: current.1,
        ..Default::default()
    };
    client.call::<InitProducerId, _>(version, &request, |response| {
        (ErrorCode::from_code(response.error_code), (response.producer_id, response.producer_epoch))
    })
}

fn init(client: &mut Client, id: &str) -> Producer {
    find_coordinator(client, TRANSACTION, id);
    let mut result = (ErrorCode::None, (-1, -1));
    eventually("the producer is initialized", || {
        result = try_init(client, 5, id, (-1, -1));
        result.0 == ErrorCode::None
    });
    result.1
}

fn add(client: &mut Client, version: i16, id: &str, producer: Producer, topics: &[(&str, &[i32])]) -> Vec<ErrorCode> {
    let topics = topics
        .iter()
        .map(|&(name, indexes)| AddPartitionsToTxnTopic { name: name.into(), partitions: indexes.to_vec() });
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.into(),
        v3_and_below_producer_id: producer.0,
        v3_and_below_producer_epoch: producer.1,
        v3_and_below_topics: topics.collect(),
        ..Default::default()
    };
    client.call::<AddPartitionsToTxn, _>(version, &request, |response| {
        let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
        results.map(|result| ErrorCode::from_code(result.partition_error_code)).collect()
    })
}

fn add_offsets(client: &mut Client, version: i16, id: &str, (producer_id, producer_epoch): Producer) -> ErrorCode {
    let request =
        AddOffsetsToTxnRequest { transactional_id: id.into(), producer_id, producer_epoch, group_id: "g".into() };
    client.call::<AddOffsetsToTxn, _>(version, &request, |response| ErrorCode::from_code(response.error_code))
}

fn commit_request(id: &str, (producer_id, producer_epoch): Producer) -> EndTxnRequest<'_> {
    EndTxnRequest { transactional_id: id.into(), producer_id, producer_epoch, committed: true }
}

/// Commits offset 7 for partition 0 of topic `t`.
fn offset_request<'a>(
    id: &'a str,
    group: &'a str,
    (producer_id, producer_epoch): Producer,
) -> TxnOffsetCommitRequest<'a> {
    let partitions = vec![TxnOffsetCommitRequestPartition { committed_offset: 7, ..Default::default() }];
    TxnOffsetCommitRequest {
        transactional_id: id.into(),
        group_id: group.into(),
        producer_id,
        producer_epoch,
        topics: vec![TxnOffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }],
        ..Default::default()
    }
}

fn commit_offset(client: &mut Client, version: i16, request: &TxnOffsetCommitRequest<'_>) -> ErrorCode {
    let code =
        client.call::<TxnOffsetCommit, _>(version, request, |response| response.topics[0].partitions[0].error_code);
    ErrorCode::from_code(code)
}

/// The committed offset for partition 0 of topic `t`, or `None` while the coordinator reports an error.
fn committed_offset(client: &mut Client, group: &str) -> Option<i64> {
    let topics = Some(vec![OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0] }]);
    let request = OffsetFetchRequest { group_id: group.into(), topics, ..Default::default() };
    client.call::<OffsetFetch, _>(7, &request, |response| {
        (response.error_code == 0).then(|| response.topics[0].partitions[0].committed_offset)
    })
}

/// Writes one record to topic `t` in a transaction of the ID `a`.
fn write_transaction(client: &mut Client, producer: Producer, sequence: i32, committed: bool) {
    eventually("the partition is added", || add(client, 3, "a", producer, &[("t", &[0])]) == [ErrorCode::None]);
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(producer.0, producer.1, sequence);
    builder.set_transactional();
    builder.push(0, None, Some(&b"value"[..]), &[]);
    let batch = builder.finish();
    let request = ProduceRequest { transactional_id: Some("a".into()), ..produce("t", 0, -1, &batch) };
    assert_eq!(client.call::<Produce, _>(7, &request, |done| done.responses[0].partition_responses[0].error_code), 0);

    let request = EndTxnRequest { committed, ..commit_request("a", producer) };
    assert_eq!(client.call::<EndTxn, _>(3, &request, |end| end.error_code), 0);
}

/// The last stable offset of topic `t`, and the first offsets of the aborted transactions that a fetch lists.
fn fetch_aborted(client: &mut Client, offset: i64) -> Result<(i64, Vec<i64>), ErrorCode> {
    let request = FetchRequest { isolation_level: 1, ..fetch("t", 0, offset, 1 << 20, 0) };
    client.call::<Fetch, _>(6, &request, |response| {
        let partition = &response.responses[0].partitions[0];
        if partition.error_code != 0 {
            return Err(ErrorCode::from_code(partition.error_code));
        }
        let aborted = partition.aborted_transactions.iter().flatten().map(|txn| txn.first_offset);
        Ok((partition.last_stable_offset, aborted.collect()))
    })
}

#[test]
fn old_aborts_come_from_the_index_which_fails_a_fetch_until_it_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &SMALL_TOPICS);
    let client = &mut broker.client();
    assert_eq!(client.create("t", 1, &[("retention.ms", "-1")]), 0);
    let producer = init(client, "a");
    for (sequence, committed) in [(0, false), (1, true), (2, false)] {
        write_transaction(client, producer, sequence, committed);
    }
    let both = Ok((6, vec![0, 4]));
    eventually("the markers are written", || fetch_aborted(client, 0) == both);
    assert_eq!(broker.stop(), Some(0));

    let broker = Broker::start(dir.path(), &SMALL_TOPICS);
    let client = &mut broker.client();
    eventually("the partition is served", || fetch_aborted(client, 0) == both);
    assert_eq!(fetch_aborted(client, 2), Ok((6, vec![4])));

    let files = std::fs::read_dir(dir.path().join("data/t-0")).unwrap().map(|entry| entry.unwrap().path());
    for index in files.filter(|path| path.extension().is_some_and(|extension| extension == "txnindex")) {
        std::fs::write(index, b"").unwrap();
    }
    assert_eq!(fetch_aborted(client, 6), Ok((6, vec![])), "the end of the log needs no index");
    let first = fetch_aborted(client, 0);
    assert!(first.is_err() || first == both, "{first:?}");
    eventually("the index is rebuilt", || fetch_aborted(client, 0) == both);
    broker.wait_for_log("is missing or damaged");
}

#[test]
fn old_versions_get_old_error_codes() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &SMALL_TOPICS);
    let client = &mut broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let fenced = init(client, "a");
    init(client, "a");
    let current = init(client, "a");
    for (version, code) in [(1, ErrorCode::InvalidProducerEpoch), (2, ErrorCode::ProducerFenced)] {
        assert_eq!(try_init(client, version + 2, "a", fenced).0, code);
        assert_eq!(add(client, version, "a", fenced, &[("t", &[0])]), [code]);
        assert_eq!(add_offsets(client, version, "a", fenced), code);
        assert_eq!(client.call::<EndTxn, _>(version, &commit_request("a", fenced), |end| end.error_code), code.code());
    }
    eventually("the group coordinator is loaded", || committed_offset(client, "g").is_some());
    assert_eq!(commit_offset(client, 5, &offset_request("a", "g", fenced)), ErrorCode::InvalidProducerEpoch);
    // The offsets partition has not been added, so the verification fails.
    assert_eq!(commit_offset(client, 3, &offset_request("a", "g", current)), ErrorCode::InvalidTxnState);
    assert_eq!(commit_offset(client, 4, &offset_request("a", "g", current)), ErrorCode::TransactionAbortable);
}

#[test]
fn invalid_requests_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &SMALL_TOPICS);
    let client = &mut broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let producer = init(client, "a");
    for (id, current) in [("", (-1, -1)), ("a", (producer.0, -1)), ("a", (-1, producer.1))] {
        assert_eq!(try_init(client, 5, id, current).0, ErrorCode::InvalidRequest, "{id} {current:?}");
    }
    assert_eq!(
        add(client, 3, "a", producer, &[("t", &[0, 0, 1]), ("__consumer_offsets", &[0])]),
        [ErrorCode::OperationNotAttempted, ErrorCode::UnknownTopicOrPartition, ErrorCode::TopicAuthorizationFailed]
    );
    assert_eq!(commit_offset(client, 5, &offset_request("a", "", producer)), ErrorCode::InvalidGroupId);

    let marker = |producer_id: i64, name: &'static str| WritableTxnMarker {
        producer_id,
        topics: vec![WritableTxnMarkerTopic { name: name.into(), partition_indexes: vec![0, 0] }],
        ..Default::default()
    };
    let markers = vec![marker(-1, "t"), marker(1, "__transaction_state"), marker(2, "missing"), marker(3, "t")];
    let codes: Vec<_> = client.call::<WriteTxnMarkers, _>(1, &WriteTxnMarkersRequest { markers }, |response| {
        response.markers.iter().map(|result| ErrorCode::from_code(result.topics[0].partitions[0].error_code)).collect()
    });
    let refused = [ErrorCode::InvalidRequest, ErrorCode::InvalidTopicException, ErrorCode::UnknownTopicOrPartition];
    assert_eq!((&codes[..3], codes[3]), (&refused[..], ErrorCode::None));
    assert_eq!(client.offset("t", 0, -1), 1, "a repeated partition gets one marker");
}

#[test]
fn transactions_are_listed_and_described() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &SMALL_TOPICS);
    let client = &mut broker.client();
    assert_eq!(client.create("t", 2, &[]), 0);
    let open = init(client, "app-é");
    let idle = init(client, "idle");
    assert_eq!(add(client, 3, "app-é", open, &[("t", &[0, 1])]), [ErrorCode::None; 2]);

    let mut list = |request: ListTransactionsRequest<'static>| {
        client.call::<ListTransactions, _>(2, &request, |response| {
            let mut ids: Vec<&str> = response.transaction_states.iter().map(|txn| &*txn.transactional_id).collect();
            ids.sort_unstable();
            format!("{} {} {:?}", response.error_code, ids.join(","), response.unknown_state_filters)
        })
    };
    let all = ListTransactionsRequest::default;
    assert_eq!(list(all()), "0 app-é,idle []");
    assert_eq!(list(ListTransactionsRequest { state_filters: vec!["Ongoing".into()], ..all() }), "0 app-é []");
    assert_eq!(list(ListTransactionsRequest { state_filters: vec!["Open".into()], ..all() }), r#"0  ["Open"]"#);
    assert_eq!(list(ListTransactionsRequest { producer_id_filters: vec![idle.0], ..all() }), "0 idle []");
    // As in Kafka, an id that has never begun a transaction passes the duration filter.
    assert_eq!(list(ListTransactionsRequest { duration_filter: 3_600_000, ..all() }), "0 idle []");
    for (pattern, listed) in [("app-.", "0 app-é []"), ("app", "0  []"), ("(", "128  []")] {
        assert_eq!(list(ListTransactionsRequest { transactional_id_pattern: Some(pattern.into()), ..all() }), listed);
    }

    let request = DescribeTransactionsRequest { transactional_ids: vec!["app-é".into(), "unknown".into(), "".into()] };
    client.call::<DescribeTransactions, _>(0, &request, |response| {
        let codes: Vec<_> =
            response.transaction_states.iter().map(|txn| ErrorCode::from_code(txn.error_code)).collect();
        assert_eq!(codes, [ErrorCode::None, ErrorCode::TransactionalIdNotFound, ErrorCode::InvalidRequest]);
        let txn = &response.transaction_states[0];
        assert_eq!((&*txn.transaction_state, (txn.producer_id, txn.producer_epoch)), ("Ongoing", open));
        assert_eq!((&*txn.topics[0].topic, &txn.topics[0].partitions[..]), ("t", &[0, 1][..]));
    });
}

#[test]
fn a_commit_does_not_overtake_offsets_that_wait_for_their_verification() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &SMALL_TOPICS);
    let client = &mut broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let producer = init(client, "a");
    find_coordinator(client, GROUP, "g");
    eventually("the group coordinator is loaded", || committed_offset(client, "g").is_some());
    let offsets = frame::<TxnOffsetCommit>(5, &offset_request("a", "g", producer), 1);
    client.stream.write_all(&[offsets, frame::<EndTxn>(5, &commit_request("a", producer), 2)].concat()).unwrap();
    assert_eq!(
        client.read_response::<TxnOffsetCommit, _>(5, 1, |response| response.topics[0].partitions[0].error_code),
        0
    );
    assert_eq!(
        client.read_response::<EndTxn, _>(5, 2, |end| (end.error_code, end.producer_epoch)),
        (0, producer.1 + 1)
    );
    eventually("the offset is committed", || committed_offset(client, "g") == Some(7));
}

#[test]
fn verifications_and_markers_reach_other_brokers() {
    let dir = scratch("txn-apis");
    let brokers = start_all(&dir, ports());
    let client = &mut brokers[0].client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let txn_node = find_coordinator(client, TRANSACTION, "a");
    let mut groups = (0..50).map(|n| format!("g{n}")).map(|group| (find_coordinator(client, GROUP, &group), group));
    let (group_node, group) = groups.find(|(node, _)| *node != txn_node).unwrap();
    let [mut txn_client, mut group_client] = [txn_node, group_node].map(|node| brokers[node as usize - 1].client());
    let producer = init(&mut txn_client, "a");
    let request = offset_request("a", &group, producer);
    eventually("the offset is accepted", || commit_offset(&mut group_client, 5, &request) == ErrorCode::None);
    assert_eq!(committed_offset(&mut group_client, &group), Some(-1));
    assert_eq!(txn_client.call::<EndTxn, _>(5, &commit_request("a", producer), |end| end.error_code), 0);
    eventually("the offset is committed", || committed_offset(&mut group_client, &group) == Some(7));
}
