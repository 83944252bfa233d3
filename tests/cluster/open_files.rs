//! A broker with several times as many partitions as file descriptors.

use crate::broker::{Broker, eventually};
use crate::client::{Client, batch, produce};
use kq::api::produce::{PartitionProduceData, Produce};
use kq_base::wire::Records;

const FD_LIMIT: &str = "-n 128";
/// Per topic.
const PARTITIONS: i32 = 200;
const TOPICS: [(&str, &str); 2] = [("disk", "1"), ("page-cache", "1000000")];

/// Some values are large enough to be fetched with `sendfile`.
fn value(topic: &str, partition: i32, offset: i64) -> String {
    format!("{topic} {partition} {offset} ").repeat(if partition % 50 == 0 { 10_000 } else { 1 })
}

/// Appends one record to every partition with one request.
fn write_to_each(client: &mut Client, topic: &str, offset: i64) {
    let data = |index: i32| {
        let bytes = batch(&[&value(topic, index, offset)]);
        PartitionProduceData { index, records: Some(Records::Bytes(bytes.into())) }
    };
    let mut request = produce(topic, 0, -1, &[]);
    request.timeout_ms = 60_000;
    request.topic_data[0].partition_data = (0..PARTITIONS).map(data).collect();
    let results: Vec<(i16, i64)> = client.call::<Produce, _>(7, &request, |response| {
        response.responses[0].partition_responses.iter().map(|one| (one.error_code, one.base_offset)).collect()
    });
    assert_eq!(results, [(0, offset); PARTITIONS as usize], "{topic}");
}

fn wait_for_leaders(client: &mut Client, topic: &str) {
    for partition in 0..PARTITIONS {
        eventually("the partition has a leader", || client.fetch(topic, partition, 0, 1, 0).error == 0);
    }
}

#[test]
fn more_partitions_than_descriptors_are_written_and_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start_limited(dir.path(), &[], FD_LIMIT);
    let mut client = broker.client();
    for (topic, flush_messages) in TOPICS {
        assert_eq!(client.create(topic, PARTITIONS, &[("flush.messages", flush_messages)]), 0);
        wait_for_leaders(&mut client, topic);
        write_to_each(&mut client, topic, 0);
    }
    broker.kill();

    let broker = Broker::start_limited(dir.path(), &[], FD_LIMIT);
    let mut client = broker.client();
    for (topic, _) in TOPICS {
        wait_for_leaders(&mut client, topic);
        write_to_each(&mut client, topic, 1);
        for partition in 0..PARTITIONS {
            let expected = [0, 1].map(|offset| (offset, value(topic, partition, offset)));
            assert!(client.read_all(topic, partition) == expected, "{topic}-{partition}");
        }
    }
    // The full cache leaves room for connections.
    let mut others: Vec<Client> = (0..20).map(|_| broker.client()).collect();
    assert!(others.iter_mut().all(|other| other.offset("disk", 0, -1) == 2));
    assert_eq!(client.delete("page-cache"), 0);
    write_to_each(&mut client, "disk", 2);
    let log = broker.server_log();
    assert!(!log.contains("is offline") && !log.contains("os error 24"), "{log}");
    assert_eq!(broker.stop(), Some(0));
}

#[test]
fn a_leak_on_the_inter_broker_listener_leaves_descriptors_for_clients_and_logs() {
    let dir = tempfile::tempdir().unwrap();
    let address = std::net::TcpListener::bind("127.0.49.1:0").unwrap().local_addr().unwrap();
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,INNER://{address}");
    let protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INNER:PLAINTEXT";
    let broker =
        Broker::start_limited(dir.path(), &[&listeners, protocols, "inter.broker.listener.name=INNER"], "-n 256");
    let leak = |_| {
        let mut client = Client::new(std::net::TcpStream::connect(address).unwrap());
        client.call::<kq::api::api_versions::ApiVersions, _>(0, &Default::default(), |_| ());
        client
    };
    let _leaked: Vec<Client> = (0..300).map(leak).collect();
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce_values("t", &["v"]), (0, 0));
}
