//! Transactions in console-producer, console-consumer, `kq txn` and `kq dump-log`.

use crate::broker::{Broker, brokers, start_kqd};
use crate::group::{TIMEOUT, command, run, run_with_stdin};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::client::{Connection, Handshake, frame_length};
use kq_base::record::{Builder, Codec};
use kq_base::wire::Records;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Output, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// A separate kqd, because the first transaction changes the feature levels, which other tests print.
fn kqd() -> &'static Broker {
    static KQD: OnceLock<Broker> = OnceLock::new();
    let settings = ["transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0"];
    KQD.get_or_init(|| start_kqd("txn", &settings))
}

/// That kqd, and Apache Kafka if it is available.
fn all_brokers() -> Vec<&'static Broker> {
    std::iter::once(kqd()).chain(brokers().into_iter().filter(|broker| broker.name == "kafka")).collect()
}

fn spawn(broker: &Broker, line: &str, input: &str) -> Child {
    let mut command = command(broker, line);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // kq may fail before it has read its input.
    let _ = child.stdin.as_mut().unwrap().write_all(input.as_bytes());
    child
}

/// Ends the input of a command, and checks its exit code and that its stderr contains `text`.
#[track_caller]
fn finish(child: Child, code: i32, text: &str) -> Output {
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    assert!(stderr.contains(text), "expected {text:?} in {stderr}");
    output
}

#[track_caller]
fn fails(broker: &Broker, line: &str, code: i32, text: &str) -> Output {
    finish(spawn(broker, line, ""), code, text)
}

/// Starts a producer whose transactional id is the topic's name, and waits until it has written the record `open`.
fn begin(broker: &Broker, topic: &str, flags: &str) -> Child {
    let line = format!(r"console-producer -t {topic} --transactional-id {topic} --ack-format %o\n {flags}");
    let mut child = spawn(broker, &line, "open\n");
    let mut ack = String::new();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut ack).unwrap();
    assert!(!ack.is_empty(), "{}: {:?}", broker.name, child.wait_with_output());
    child
}

fn create(broker: &Broker, topic: &str, partitions: u32) {
    run(broker, &format!("topic create {topic} -p {partitions} --wait"));
}

/// The values of a topic, sorted and separated by spaces.
fn read(broker: &Broker, topic: &str, isolation: &str) -> String {
    let text = run(broker, &format!("console-consumer -t {topic} --from-beginning -e --isolation-level {isolation}"));
    let mut values: Vec<&str> = text.lines().collect();
    values.sort_unstable();
    values.join(" ")
}

fn rows(broker: &Broker, line: &str) -> Value {
    serde_json::from_str::<Value>(&run(broker, &format!("{line} -o json"))).unwrap()["data"].take()
}

fn state(broker: &Broker, id: &str) -> Value {
    rows(broker, &format!("txn describe {id}"))[0]["state"].take()
}

#[test]
fn the_producer_writes_all_of_its_input_or_none() {
    for broker in all_brokers() {
        create(broker, "txn-atomic", 2);
        let produce = |flags: &str, input: &str| {
            spawn(broker, &format!("console-producer -t txn-atomic -f %p:%v {flags}"), input)
        };
        let id = "--transactional-id txn-atomic";
        finish(produce(id, ""), 0, "0 produced");
        finish(produce(id, "0:a\n1:b\n"), 0, "transaction txn-atomic committed");
        assert_eq!(read(broker, "txn-atomic", "read_committed"), "a b", "{}", broker.name);

        let sync = "-X transactional.id=txn-atomic --sync";
        finish(produce(sync, "0:x\n1:y\nbad line\n0:z\n"), 1, "record 3 of the input");
        assert_eq!(state(broker, "txn-atomic"), "CompleteAbort", "{}", broker.name);
        finish(produce(sync, "0:w\n7:no such partition\n0:z\n"), 1, "no records were committed");
        finish(produce(id, "1:c\n"), 0, "1 produced");
        assert_eq!(read(broker, "txn-atomic", "read_committed"), "a b c", "{}", broker.name);
        assert_eq!(read(broker, "txn-atomic", "read_uncommitted"), "a b c w x y", "{}", broker.name);
    }
}

#[test]
fn an_oversized_batch_is_split_and_an_oversized_record_aborts() {
    let broker = kqd();
    run(broker, "topic create txn-split -p 1 --wait --config max.message.bytes=200");
    let line = "console-producer -t txn-split --transactional-id txn-split";
    finish(spawn(broker, line, &"ten bytes.\n".repeat(40)), 0, "40 produced");
    finish(spawn(broker, line, &format!("small\n{}\n", "x".repeat(500))), 1, "no records were committed");
    assert_eq!(read(broker, "txn-split", "read_committed"), ["ten bytes."; 40].join(" "));
}

#[test]
fn ctrl_c_aborts_and_an_open_transaction_ends_a_committed_read() {
    for broker in all_brokers() {
        create(broker, "txn-open", 1);
        run_with_stdin(broker, "console-producer -t txn-open -q", "before\n");
        let producer = begin(broker, "txn-open", "");
        run_with_stdin(broker, "console-producer -t txn-open -q", "later\n");
        assert_eq!(read(broker, "txn-open", "read_committed"), "before", "{}", broker.name);
        kill_process(Pid::from_child(&producer), Signal::INT).unwrap();
        finish(producer, 130, "transaction txn-open aborted");
        assert_eq!(read(broker, "txn-open", "read_committed"), "before later", "{}", broker.name);
    }
}

#[test]
fn a_group_commits_past_markers_and_aborted_records() {
    let broker = kqd();
    create(broker, "txn-lag", 1);
    let produce = "console-producer -t txn-lag --transactional-id txn-lag --sync -f %p:%v";
    let consume = "console-consumer -t txn-lag -g txn-lag --from-beginning -X isolation.level=read_committed";
    let position = || {
        let described = rows(broker, "group describe txn-lag");
        json!([described[0]["current_offset"], described[0]["lag"]])
    };
    finish(spawn(broker, produce, "0:a\n"), 0, "committed");
    assert_eq!(run(broker, &format!("{consume} -n 1")), "a\n");
    assert_eq!(position(), json!([2, 0]));
    finish(spawn(broker, produce, "0:b\nbad line\n"), 1, "aborted");
    assert_eq!(run(broker, &format!("{consume} -e")), "");
    assert_eq!(position(), json!([4, 0]));
}

#[test]
fn a_transaction_that_times_out_is_not_committed() {
    let broker = kqd();
    create(broker, "txn-slow", 1);
    let producer = begin(broker, "txn-slow", "--transaction-timeout 2s");
    let deadline = Instant::now() + TIMEOUT;
    while state(broker, "txn-slow") != "CompleteAbort" {
        assert!(Instant::now() < deadline, "the coordinator did not abort the transaction");
        std::thread::sleep(Duration::from_millis(200));
    }
    finish(producer, 1, "--transaction-timeout");
    assert_eq!(read(broker, "txn-slow", "read_committed"), "");
}

#[test]
fn invalid_transaction_settings_are_refused() {
    let broker = kqd();
    create(broker, "txn-usage", 1);
    for (flags, code, text) in [
        ("--transactional-id txn-usage --acks 1", 2, "requires --acks all"),
        ("--transactional-id txn-usage -X enable.idempotence=false", 2, "requires --acks all"),
        ("--transactional-id=", 2, "1 to 32767 bytes"),
        ("--transaction-timeout 1s", 2, "requires --transactional-id"),
        ("--transactional-id txn-usage --transaction-timeout 0", 2, "must be 1 to"),
        ("--transactional-id txn-usage -X transaction.timeout.ms=86400000", 1, "transaction.max.timeout.ms"),
    ] {
        fails(broker, &format!("console-producer -t txn-usage {flags}"), code, text);
    }
    fails(broker, "txn list --state open", 2, "expected one of Empty, Ongoing");
    fails(broker, "txn abort --topic txn-usage -y", 2, "--start-offset");
    fails(broker, "txn find-hanging --topic txn-usage -p 1", 1, "txn-usage-1: no such topic or partition");
    fails(broker, "txn find-hanging --broker 99", 1, "broker 99 is not part of the cluster");
}

#[test]
fn list_describe_and_abort_by_id() {
    for broker in all_brokers() {
        create(broker, "txn-admin", 1);
        let producer = begin(broker, "txn-admin", "--transaction-timeout 2m");
        let described = rows(broker, "txn describe txn-admin")[0].take();
        let shown = json!([described["state"], described["timeout_ms"], described["partitions"]]);
        assert_eq!(shown, json!(["Ongoing", 120_000, ["txn-admin-0"]]), "{}", broker.name);
        let producer_id = &described["producer_id"];
        let listed = json!([{
            "transactional_id": "txn-admin", "coordinator": described["coordinator"],
            "producer_id": producer_id, "state": "Ongoing"
        }]);
        assert_eq!(rows(broker, "txn list --pattern txn-ad.* --state ongoing"), listed);
        assert_eq!(rows(broker, &format!("txn list --producer-id {producer_id}")), listed);
        assert_eq!(rows(broker, "txn list --pattern txn-ad.* --state complete-commit"), json!([]));
        assert_eq!(rows(broker, "txn list --pattern txn-ad.* --older-than 1h"), json!([]));
        let known = rows(broker, "txn describe --topic txn-admin");
        assert_eq!(json!([known[0]["producer_id"], known[0]["start_offset"]]), json!([producer_id, 0]));
        fails(broker, "txn describe txn-admin txn-nobody", 1, "TRANSACTIONAL_ID_NOT_FOUND");

        // The coordinator lists the partition, so the transaction does not hang.
        assert_eq!(rows(broker, "txn find-hanging --topic txn-admin --older-than 0"), json!([]));
        let marker = "txn abort --topic txn-admin -p 0 --start-offset 0";
        fails(broker, &format!("{marker} -y"), 1, "is not hanging");
        assert_eq!(rows(broker, &format!("{marker} --force --dry-run"))[0]["result"], "planned");
        assert_eq!(rows(broker, "txn abort txn-admin --dry-run")[0]["result"], "planned");
        fails(broker, "txn abort txn-admin", 2, "add -y");
        assert_eq!(state(broker, "txn-admin"), "Ongoing", "{}", broker.name);

        assert_eq!(rows(broker, "txn abort txn-admin -y")[0]["result"], "aborted");
        finish(producer, 1, "PRODUCER_FENCED");
        fails(broker, "txn abort txn-admin -y", 1, "no ongoing transaction");
        run_with_stdin(broker, "console-producer -t txn-admin -q", "later\n");
        assert_eq!(read(broker, "txn-admin", "read_committed"), "later", "{}", broker.name);
    }
}

/// Writes a transactional batch that no coordinator knows. The broker must have partition verification disabled.
fn write_hanging_batch(broker: &Broker, topic: &str, producer_id: i64, timestamp: i64) {
    let mut stream = TcpStream::connect(&broker.address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut exchange = |frame: Vec<u8>| {
        stream.write_all(&frame).unwrap();
        let mut length = [0; 4];
        stream.read_exact(&mut length).unwrap();
        let mut response = vec![0; frame_length(length).unwrap()];
        stream.read_exact(&mut response).unwrap();
        response
    };
    let mut connection = Connection::new("cli-test", ("cli-test", "1"));
    let versions = exchange(connection.negotiate());
    assert_eq!(connection.negotiated(versions), Ok(Handshake::Ready));
    let mut builder = Builder::new(Codec::None, None);
    builder.push(timestamp, None, Some(b"hanging"), &[]);
    builder.set_producer(producer_id, 3, 0);
    builder.set_transactional();
    let partition_data =
        vec![PartitionProduceData { index: 0, records: Some(Records::Bytes(builder.finish().into())) }];
    let request = ProduceRequest {
        transactional_id: Some("unknown".into()),
        acks: -1,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }],
    };
    // From version 12, the leader would ask the coordinator regardless of the setting.
    let frame = exchange(connection.request_up_to::<Produce>(&request, 11).unwrap());
    let response = connection.answer::<Produce>(frame).unwrap();
    assert_eq!(response.read().unwrap().responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn a_hanging_transaction_is_found_and_aborted() {
    let settings = ["transaction.partition.verification.enable=false", "transaction.state.log.num.partitions=1"];
    let broker = &start_kqd("txn-hanging", &settings);
    create(broker, "orders", 1);
    fails(broker, "txn describe nobody", 1, "TRANSACTIONAL_ID_NOT_FOUND");
    assert_eq!(rows(broker, "txn list"), json!([]));
    // Commands that only read do not create the state log.
    fails(broker, "txn describe --topic __transaction_state", 1, "no such topic");

    run_with_stdin(broker, "console-producer -t orders --transactional-id orders -q", "before\n");
    write_hanging_batch(broker, "orders", 4711, jiff::Timestamp::now().as_millisecond() - 3_600_000);
    run_with_stdin(broker, "console-producer -t orders -q", "later\n");
    assert_eq!(read(broker, "orders", "read_committed"), "before");
    assert_eq!(rows(broker, "txn find-hanging --older-than 2h"), json!([]));
    let found = fails(broker, "txn find-hanging -o tsv", 10, "hanging transactions: 1");
    assert!(found.stdout.starts_with(b"orders\t0\t4711\t3\t2\t"), "{found:?}");

    fails(broker, "txn abort -t orders -p 0 --start-offset 1 -y", 1, "no open transaction starts at offset 1");
    assert_eq!(rows(broker, "txn abort -t orders -p 0 --start-offset 2 -y")[0]["producer_id"], 4711);
    assert_eq!(read(broker, "orders", "read_committed"), "before later");
    assert_eq!(rows(broker, "txn find-hanging"), json!([]));
}

#[test]
fn dump_log_decodes_the_state_log() {
    let broker = kqd();
    create(broker, "txn-dump", 1);
    run_with_stdin(broker, "console-producer -t txn-dump --transactional-id txn-dump -q", "a\n");
    let segment = format!("{}/__transaction_state-0/00000000000000000000.log", broker.data);
    let output = command(broker, "dump-log --transaction-log-decoder --files").arg(segment).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let key = r#" key: {"type":"0","data":{"transactionalId":"txn-dump"}} payload: "#;
    let payloads = text.lines().filter_map(|line| line.split_once(key));
    let mut states: Vec<Value> = payloads
        .map(|(_, payload)| serde_json::from_str::<Value>(payload).unwrap()["data"].take())
        .map(|data| json!([data["transactionStatus"], data["transactionPartitions"]]))
        .collect();
    states.dedup();
    let partitions = json!([{ "topic": "txn-dump", "partitionIds": [0] }]);
    assert_eq!(json!(states), json!([[0, null], [1, partitions], [2, partitions], [4, []]]), "{text}");
}
