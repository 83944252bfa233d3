//! The reserve of a log directory, and the throttle of moves between directories.

use crate::broker::{Broker, eventually};
use crate::client::Client;
use crate::dirs::move_replica;
use kq_base::types::ErrorCode;
use std::time::{Duration, Instant};

fn set(client: &mut Client, name: &str, value: &str) {
    assert_eq!(client.alter_configs(4, "1", &[(name, Some(value))]).0, ErrorCode::None);
}

#[test]
fn a_directory_at_its_reserve_refuses_producers_and_can_be_trimmed() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["log.dir.stall.timeout.ms=3000"]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce_values("t", &["a"]), (0, 0));
    eventually("the reserve file exists", || dir.path().join("data/.kq_reserve").exists());
    set(&mut client, "log.dir.reserve.bytes", &i64::MAX.to_string());
    eventually("producers get KAFKA_STORAGE_ERROR", || client.produce_values("t", &["b"]).0 == 56);
    let end = client.read_all("t", 0).len() as i64;
    assert_eq!(client.delete_records("t", end), (0, end));
    let segment = dir.path().join("data/t-0/00000000000000000000.log");
    eventually("the only segment is removed", || !segment.exists());
    set(&mut client, "log.dir.reserve.bytes", "0");
    eventually("writes resume", || client.produce_values("t", &["c"]) == (0, end));
    assert!(!broker.server_log().contains("reopening the log"));
}

#[test]
fn a_move_keeps_to_its_throttle() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["data", "more"].map(|name| dir.path().canonicalize().unwrap().join(name));
    let log_dirs = format!("log.dirs={},{}", dirs[0].display(), dirs[1].display());
    let broker = Broker::start(dir.path(), &[&log_dirs]);
    let mut client = broker.client();
    set(&mut client, "replica.alter.log.dirs.io.max.bytes.per.second", "500000");
    assert_eq!(client.create("t", 1, &[]), 0);
    let value = "x".repeat(100_000);
    (0..10).for_each(|offset| assert_eq!(client.produce_values("t", &[&value]), (0, offset)));
    let from = usize::from(dirs[1].join("t-0").exists());
    let start = Instant::now();
    assert_eq!(move_replica(&mut client, &dirs[1 - from], 0), 0);
    eventually("the replica has moved", || !dirs[from].join("t-0").exists());
    assert!(start.elapsed() > Duration::from_millis(1500), "{:?}", start.elapsed());
    assert_eq!(client.read_all("t", 0).iter().filter(|(_, read)| *read == value).count(), 10);
}
