//! Broker ids that were copied from another host, cluster ids that the operator chooses, and `--env`.

use crate::broker::{Broker, command, eventually, read_server_log, run_to_exit};
use crate::roles::ports;
use crate::zookeeper::{connect_to, start_zookeeper};
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::types::Uuid;
use std::fs;

const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// The cluster id and the ids of the live brokers.
fn describe(broker: &Broker) -> (Option<Uuid>, Vec<i32>) {
    let request = DescribeClusterRequest { endpoint_type: 1, ..Default::default() };
    broker.client().call::<DescribeCluster, _>(1, &request, |response| {
        let mut ids: Vec<i32> = response.brokers.iter().map(|broker| broker.broker_id).collect();
        ids.sort_unstable();
        (Uuid::from_text(&response.cluster_id), ids)
    })
}

#[test]
fn a_copied_broker_id_is_reported_and_can_be_corrected_until_there_are_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let connect = connect_to(&zookeeper);
    let (original, copy) = (dir.path().join("original"), dir.path().join("copy"));
    let cluster_id = Uuid::from_text(CLUSTER_ID).unwrap();
    kqd::format::write(&original.join("data"), cluster_id, 0).unwrap();
    let first = Broker::start(&original, &["broker.id=0", &connect]);
    fs::create_dir_all(copy.join("data")).unwrap();
    fs::copy(original.join("data/meta.properties"), copy.join("data/meta.properties")).unwrap();

    let (code, why) = run_to_exit(command(&copy, &["broker.id=0", &connect]));
    let expected = format!("duplicate broker.id 0: the running broker at {}", first.address);
    assert!(code == Some(1) && why.contains(&expected), "{why}");
    assert!(read_server_log(&copy).contains(&expected), "{}", read_server_log(&copy));

    assert_eq!(Broker::start(&copy, &["broker.id=9", &connect]).stop(), Some(0));
    let second = Broker::start(&copy, &["broker.id=1", &connect]);
    second.wait_for_log("the log directories of node 9 hold no partitions and now belong to node 1");
    eventually("both brokers are live", || describe(&first) == (Some(cluster_id), vec![0, 1]));
    let [one, other] = [&original, &copy].map(|dir| kqd::format::read(&dir.join("data")).unwrap().unwrap());
    assert_ne!(one.directory_id, other.directory_id);

    assert_eq!(first.client().create("t", 2, &[]), 0);
    eventually("the copy has a partition", || ["data/t-0", "data/t-1"].iter().any(|name| copy.join(name).exists()));
    assert_eq!(second.stop(), Some(0));
    let (code, why) = run_to_exit(command(&copy, &["broker.id=2", &connect]));
    assert!(code == Some(1) && why.contains("belongs to node 1, but node.id is 2"), "{why}");
}

#[test]
fn a_broker_of_a_quorum_can_change_its_id_while_it_has_no_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let [port] = ports();
    let voters = format!("controller.quorum.voters=1@127.0.0.1:{port}");
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}");
    let voter = Broker::start(&dir.path().join("voter"), &["node.id=1", &voters, &listeners]);
    let start = |id: &str| Broker::start(&dir.path().join("broker"), &[id, &voters, "process.roles=broker"]);
    assert_eq!(start("node.id=2").stop(), Some(0));
    let broker = start("node.id=3");
    eventually("the broker is live under its new id", || describe(&voter).1 == [1, 3]);
    assert_eq!(broker.stop(), Some(0));
    assert!(!read_server_log(&dir.path().join("broker")).contains(" ERROR "));
}

#[test]
fn variables_configure_the_broker_only_with_the_flag() {
    let dir = tempfile::tempdir().unwrap();
    let with_variables = |name: &str, flags: &[&str], cluster_id: &str| {
        let mut kqd = command(&dir.path().join(name), &[]);
        kqd.args(flags).env("CLUSTER_ID", cluster_id).env("KAFKA_NODE_ID", "7").env("KAFKA_HEAP_OPTS", "-Xmx1G");
        kqd
    };
    let broker = Broker::run(with_variables("env", &["--env"], CLUSTER_ID), &dir.path().join("env"));
    assert_eq!(describe(&broker), (Uuid::from_text(CLUSTER_ID), vec![7]));
    assert!(!broker.server_log().contains("heap"), "{}", broker.server_log());
    assert_eq!(broker.stop(), Some(0));
    let (code, why) = run_to_exit(with_variables("env", &["--env"], "AkU3OEVBNTcwNTJENDM2Qg"));
    assert!(code == Some(1) && why.contains(&format!("belong to cluster {CLUSTER_ID}")), "{why}");
    let broker = Broker::run(with_variables("plain", &[], CLUSTER_ID), &dir.path().join("plain"));
    let (id, brokers) = describe(&broker);
    assert!(id != Uuid::from_text(CLUSTER_ID) && brokers == [1], "{id:?} {brokers:?}");
}
