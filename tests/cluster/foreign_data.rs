//! Data that kqd did not write is never deleted.

use crate::broker::{Broker, command, eventually, run_to_exit};
use crate::client::batch;
use rustix::fs::{FlockOperation, fcntl_lock};
use std::fs;
use std::path::Path;

const SEGMENT: &str = "00000000000000000000.log";
/// As `kafka-storage.sh format` writes it.
const KAFKA_META: &str = "#\n#Mon Nov 23 01:00:00 UTC 2026\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n\
                          directory.id=GWWRBfA4S5qG1yQbCgT5sg\nnode.id=1\nversion=1\n";

fn write_partition(data: &Path, records: &[u8]) {
    fs::create_dir_all(data.join("orders-0")).unwrap();
    fs::write(data.join("orders-0/partition.metadata"), "version: 0\ntopic_id: h0_sN7QpTPafwlOeHRslVw").unwrap();
    fs::write(data.join("orders-0").join(SEGMENT), records).unwrap();
}

fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_data_directory_of_kafka_is_refused_untouched() {
    // KRaft with a separate metadata.log.dir, ZooKeeper mode, and a directory that has lost its meta.properties.
    for meta in [Some(KAFKA_META), Some("#\n#Mon Nov 23 01:00:00 UTC 2026\nversion=0\nbroker.id=1\n"), None] {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        write_partition(&data, &batch(&["kafka's"]));
        fs::write(data.join("cleaner-offset-checkpoint"), "").unwrap();
        meta.iter().for_each(|meta| fs::write(data.join("meta.properties"), meta).unwrap());
        let before = names(&data);
        let (code, why) = run_to_exit(command(dir.path(), &[]));
        assert!(code == Some(1) && why.contains("holds the data of Apache Kafka"), "{why}");
        assert_eq!(names(&data), before);
    }
}

#[test]
fn a_directory_that_kafka_only_formatted_is_used() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("data")).unwrap();
    fs::write(dir.path().join("data/meta.properties"), KAFKA_META).unwrap();
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    assert_eq!(broker.client().produce_values("t", &["a"]), (0, 0));
    broker.kill();
    assert_eq!(Broker::start(dir.path(), &[]).client().read_all("t", 0), [(0, "a".into())]);
}

#[test]
fn a_copied_partition_is_renamed_when_its_name_is_needed() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    let records = batch(&["copied"]);
    for _ in 0..2 {
        write_partition(&data, &records);
        assert_eq!(client.create("orders", 1, &[]), 0);
        assert_eq!(client.produce_values("orders", &["new"]), (0, 0));
        assert_eq!(client.delete("orders"), 0);
        eventually("the deleted topic's directory is gone", || !data.join("orders-0").exists());
    }
    let strays: Vec<_> = names(&data).into_iter().filter(|name| name.ends_with("-stray")).collect();
    assert_eq!(strays.len(), 2, "{strays:?}");
    for stray in strays {
        assert_eq!(fs::read(data.join(&stray).join(SEGMENT)).unwrap(), records);
        broker.wait_for_log(&format!("was renamed to {stray}"));
    }
}

#[test]
fn the_lock_is_of_the_kind_that_kafka_takes() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let lock = fs::File::options().write(true).open(dir.path().join("data/.lock")).unwrap();
    assert!(fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive).is_err());
    assert_eq!(broker.stop(), Some(0));
    fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive).unwrap();
    let (code, why) = run_to_exit(command(dir.path(), &[]));
    assert!(code == Some(1) && why.contains("is in use by another process"), "{why}");
}
