//! Broker ids that were copied from another host, and the listeners of the internal APIs, with ZooKeeper.

use crate::broker::{Broker, command, eventually, read_server_log, run_to_exit};
use crate::probes::{CLUSTER_ACTION, CLUSTER_ID, NO_AUTHORIZER, SUPER_USER, check_internal_apis, describe};
use crate::setup::ports;
use crate::zookeeper::{connect_to, start_zookeeper};
use kq_base::types::Uuid;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

#[test]
fn a_copied_broker_id_is_reported_and_can_be_corrected_until_there_are_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let connect = connect_to(&zookeeper);
    let original = dir.path().join("original");
    let copy = dir.path().join("copy");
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
fn a_broker_without_its_disk_joins_only_a_cluster_that_is_running() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let connect = connect_to(&zookeeper);
    let files = [1, 2].map(|id| format!("cluster.id.file={}", dir.path().join(format!("{id}.id")).display()));
    let first_settings = ["broker.id=1", &connect, &files[0], "zookeeper.session.timeout.ms=4000"];
    let second_settings = ["broker.id=2", &connect, &files[1]];
    let first = Broker::start(&dir.path().join("first"), &first_settings);
    assert_eq!(Broker::start(&dir.path().join("second"), &second_settings).stop(), Some(0));
    // Its registration stays in ZooKeeper until the session expires.
    first.kill();

    let unmounted = dir.path().join("unmounted");
    let mut waiting = command(&unmounted, &second_settings).stderr(Stdio::piped()).spawn().unwrap();
    let mut warning = String::new();
    let mut stderr = BufReader::new(waiting.stderr.take().unwrap());
    stderr.read_line(&mut warning).unwrap();
    let is_formatted = unmounted.join("data/meta.properties").exists();
    waiting.kill().unwrap();
    waiting.wait().unwrap();
    assert!(warning.starts_with("kqd: waiting: ") && !is_formatted, "{warning}");

    let first = Broker::start(&dir.path().join("first"), &first_settings);
    let _replaced = Broker::start(&unmounted, &second_settings);
    eventually("both brokers are live", || describe(&first).1 == [1, 2]);
}

#[test]
fn with_zookeeper_a_client_listener_serves_internal_apis_only_to_super_users() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let connect = connect_to(&zookeeper);
    for (rights, on_client_listener) in [(NO_AUTHORIZER, false), (CLUSTER_ACTION, false), (SUPER_USER, true)] {
        let [client, internal] = ports();
        let listeners = [("CLIENT", client, on_client_listener), ("INTERNAL", internal, true)];
        check_internal_apis(dir.path(), &[&[connect.as_str()], rights].concat(), &listeners);
    }
    // A single listener is the inter-broker listener.
    let [only] = ports();
    check_internal_apis(dir.path(), &[&[connect.as_str()], CLUSTER_ACTION].concat(), &[("INTERNAL", only, true)]);
}
