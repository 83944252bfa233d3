//! A real ZooKeeper is restored from a backup, and then loses everything. The broker's copy brings the metadata back.

use crate::broker::{Broker, command, eventually, run_to_exit};
use crate::zookeeper::{connect_to, start_zookeeper};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

fn new_producer_id(broker: &Broker) -> i64 {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let mut id = -1;
    eventually("a producer gets an id", || {
        id = broker.client().call::<InitProducerId, _>(1, &request, |response| response.producer_id);
        id >= 0
    });
    id
}

/// Checks that the broker refuses to start for `reason`, recovers the metadata, and starts the broker.
fn recover(dir: &Path, settings: &[&str], reason: &str) -> Broker {
    let (code, why) = run_to_exit(command(dir, settings));
    assert!(code == Some(1) && why.contains(reason), "{why}");

    eventually("the broker's session has ended", || {
        let mut recovery = command(dir, settings);
        recovery.args(["--recover-quorum", "1"]);
        let (code, why) = run_to_exit(recovery);
        assert!(code == Some(0) || why.contains("still registered"), "{why}");
        code == Some(0)
    });
    Broker::start(dir, settings)
}

#[test]
fn metadata_that_zookeeper_has_lost_is_reported_and_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let mut zookeeper = start_zookeeper(dir.path());
    let connect = connect_to(&zookeeper);
    let timeout = "zookeeper.connection.timeout.ms=20000";
    let settings = ["node.id=1", "zookeeper.session.timeout.ms=1500", timeout, connect.as_str()];
    let broker = Broker::start(dir.path(), &settings);

    let data = dir.path().join("zookeeper/data");
    let backup = dir.path().join("backup");
    assert!(Command::new("cp").arg("-r").arg(&data).arg(&backup).status().unwrap().success());
    assert_eq!(broker.client().create("later", 1, &[]), 0);
    eventually("a record is written", || broker.client().produce_values("later", &["kept"]).0 == 0);
    let first_id = new_producer_id(&broker);

    zookeeper.kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&backup, &data).unwrap();
    zookeeper.restart(Duration::ZERO);
    eventually("health shows the loss", || broker.http_get("/healthz").1.contains("metadata_lost"));
    assert_eq!(broker.stop(), Some(0));

    let broker = recover(dir.path(), &settings, "restored from a backup");
    let second_id = new_producer_id(&broker);
    assert!(second_id > first_id);
    assert_eq!(broker.stop(), Some(0));

    // A new chroot is as empty as a new ensemble.
    let empty = format!("{connect}-empty");
    let broker = recover(dir.path(), &["node.id=1", timeout, empty.as_str()], "keep the log directories");
    assert!(new_producer_id(&broker) > second_id);
    eventually("the partition has a leader", || broker.client().produce_values("later", &["new"]).0 == 0);
    assert_eq!(broker.client().read_all("later", 0), [(0, "kept".to_owned()), (1, "new".to_owned())]);
}
