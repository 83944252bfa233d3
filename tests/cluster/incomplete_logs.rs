//! The only replica of a partition is known to be incomplete, and stays offline until the operator accepts the loss.

use crate::broker::{Broker, command, eventually};
use kq::api::elect_leaders::{ElectLeaders, ElectLeadersRequest};
use std::path::Path;
use std::process::Command;

const UNCLEAN: i8 = 1;

fn settings(dir: &Path) -> String {
    format!("log.dirs={0}/data,{0}/more", dir.display())
}

/// Leaves a copy with one of two records in place of the log directory that has no metadata. Returns the topic there.
fn put_outdated_copy_back(dir: &Path) -> &'static str {
    let broker = Broker::start(dir, &[&settings(dir)]);
    for topic in ["a", "b"] {
        assert_eq!(broker.client().create(topic, 1, &[]), 0);
        assert_eq!(broker.client().produce_values(topic, &["kept"]), (0, 0));
    }
    assert_eq!(broker.stop(), Some(0));
    let topic = if dir.join("more/a-0").exists() { "a" } else { "b" };
    assert!(Command::new("cp").args(["-a", "more", "copy"]).current_dir(dir).status().unwrap().success());

    let broker = Broker::start(dir, &[&settings(dir)]);
    assert_eq!(broker.client().produce_values(topic, &["lost"]), (0, 1));
    eventually("the metadata has two epochs of each directory", || metadata_text(dir).matches("served:").count() >= 4);
    assert_eq!(broker.stop(), Some(0));
    std::fs::remove_dir_all(dir.join("more")).unwrap();
    std::fs::rename(dir.join("copy"), dir.join("more")).unwrap();
    topic
}

fn metadata_text(dir: &Path) -> String {
    let log = std::fs::read(dir.join(format!("data/__cluster_metadata-0/{:020}.log", 0))).unwrap();
    String::from_utf8_lossy(&log).into_owned()
}

fn start_offline(dir: &Path, topic: &str) -> Broker {
    let broker = Broker::start(dir, &[&settings(dir)]);
    broker.wait_for_log("is not served until it is copied again or the loss is accepted");
    assert_ne!(broker.client().produce_values(topic, &["refused"]).0, 0);
    broker
}

fn start_accepting(dir: &Path) -> Broker {
    let mut accepting = command(dir, &[&settings(dir)]);
    accepting.arg("--accept-lost-logs");
    Broker::run(accepting, dir)
}

pub fn accept_by_election(broker: &Broker) {
    let request = ElectLeadersRequest { election_type: UNCLEAN, topic_partitions: None, ..Default::default() };
    eventually("the replica is elected", || {
        broker.client().call::<ElectLeaders, _>(2, &request, |_| ());
        broker.server_log().contains("the operator has accepted the loss")
    });
}

/// The partition goes on after the record that remains, and the next start needs no operator.
fn assert_loss_is_accepted(broker: Broker, dir: &Path, topic: &str) {
    eventually("the partition is served", || broker.client().produce_values(topic, &["new"]) == (0, 1));
    assert_eq!(broker.stop(), Some(0));

    let broker = Broker::start(dir, &[&settings(dir)]);
    assert_eq!(broker.client().read_all(topic, 0), [(0, "kept".to_owned()), (1, "new".to_owned())]);
    assert_eq!(broker.stop(), Some(0));
}

#[test]
fn the_flag_accepts_a_loss_and_keeps_the_records_that_remain() {
    let dir = tempfile::tempdir().unwrap();
    let topic = put_outdated_copy_back(dir.path());
    assert_eq!(start_offline(dir.path(), topic).stop(), Some(0));

    assert_loss_is_accepted(start_accepting(dir.path()), dir.path(), topic);
}

#[test]
fn an_unclean_election_accepts_a_loss_and_keeps_the_records_that_remain() {
    let dir = tempfile::tempdir().unwrap();
    let topic = put_outdated_copy_back(dir.path());
    start_offline(dir.path(), topic).kill();

    let broker = start_offline(dir.path(), topic);
    accept_by_election(&broker);
    assert_loss_is_accepted(broker, dir.path(), topic);
}

#[test]
fn a_former_disk_does_not_take_the_place_of_its_replacement() {
    let temp_dir = tempfile::tempdir().unwrap();
    let dir = temp_dir.path();
    let topic = put_outdated_copy_back(dir);
    assert_loss_is_accepted(start_accepting(dir), dir, topic);

    std::fs::rename(dir.join("more"), dir.join("former")).unwrap();
    let broker = start_accepting(dir);
    eventually("the partition is recreated", || broker.client().produce_values(topic, &["newest"]) == (0, 0));
    let id = std::fs::read_to_string(dir.join("more/meta.properties")).unwrap();
    let id = id.lines().find_map(|line| line.strip_prefix("directory.id=")).unwrap();
    eventually("the metadata has the new directory's epoch", || metadata_text(dir).contains(&format!("served:{id}")));
    assert_eq!(broker.stop(), Some(0));

    std::fs::remove_dir_all(dir.join("more")).unwrap();
    std::fs::rename(dir.join("former"), dir.join("more")).unwrap();
    start_offline(dir, topic);
}

fn shell(dir: &Path, script: &str) {
    assert!(Command::new("sh").args(["-ec", script]).current_dir(dir).status().unwrap().success());
}

/// Runs a broker on the directory `name` until its epoch is recorded, and adds a record.
fn serve_from(dir: &Path, name: &str, offset: i64) -> Broker {
    let broker = Broker::start(dir, &[&format!("log.dirs={}/{name}", dir.display())]);
    if offset == 0 {
        assert_eq!(broker.client().create("t", 1, &[]), 0);
    }
    assert_eq!(broker.client().produce_values("t", &["v"]), (0, offset));
    let log = dir.join(format!("{name}/__cluster_metadata-0/{:020}.log", 0));
    let epochs = || String::from_utf8_lossy(&std::fs::read(&log).unwrap()).matches("served:").count();
    eventually("the directory's epoch is recorded", || epochs() > offset as usize);
    broker
}

#[test]
fn a_directory_that_is_moved_without_its_dot_files_is_recovered_and_served() {
    let temp_dir = tempfile::tempdir().unwrap();
    let dir = temp_dir.path();
    assert_eq!(serve_from(dir, "data", 0).stop(), Some(0));
    shell(dir, "mkdir spare; mv data/* spare/");
    serve_from(dir, "spare", 1).kill();
    shell(dir, "mv spare/* data/");

    let broker = serve_from(dir, "data", 2);
    let log = broker.server_log();
    let last_start = log.lines().rfind(|line| line.contains("cleanly stopped")).unwrap();
    assert!(last_start.contains("not cleanly stopped"), "{last_start}");
    assert_eq!(broker.client().read_all("t", 0).len(), 3);
}

#[test]
fn a_release_that_writes_only_the_dot_file_leaves_no_outdated_directory() {
    let temp_dir = tempfile::tempdir().unwrap();
    let dir = temp_dir.path();
    assert_eq!(serve_from(dir, "data", 0).stop(), Some(0));
    shell(dir, "cp data/broker-epoch-checkpoint first");
    assert_eq!(serve_from(dir, "data", 1).stop(), Some(0));
    shell(dir, "cp first data/broker-epoch-checkpoint");

    assert_eq!(serve_from(dir, "data", 2).client().read_all("t", 0).len(), 3);
}
