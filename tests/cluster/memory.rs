//! The state of a broker under a real memory limit.

use crate::broker::{Broker, eventually, run_to_exit};
use crate::client::{Client, produce};
use crate::limited::{Limited, MIB};
use crate::member::{Committer, coordinator};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::produce::Produce;
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;

const BROKER_RESOURCE: i8 = 4;

fn init_producer(client: &mut Client) -> (ErrorCode, i64) {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    client.call::<InitProducerId, _>(4, &request, |it| (ErrorCode::from_code(it.error_code), it.producer_id))
}

fn batch_of(producer: i64, sequence: i32) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(producer, 0, sequence);
    builder.push(0, None, Some(b"v"), &[]);
    builder.finish()
}

fn send(client: &mut Client, producer: i64, sequence: i32) -> ErrorCode {
    ErrorCode::from_code(client.produce("t", 0, 1, &batch_of(producer, sequence)).0)
}

/// Compares what a broker has taken with the formula in docs/deployment.md.
#[track_caller]
fn check_formula(broker: &Broker, bytes_by_formula: usize, expected: usize) {
    assert!((expected * 19 / 20..expected * 5 / 4).contains(&bytes_by_formula), "{bytes_by_formula} for {expected}");
    let measured = broker.status("RssAnon") as usize * 1024;
    assert!(measured < bytes_by_formula * 5 / 4 + 20 * MIB, "{measured} bytes for {bytes_by_formula}");
}

#[test]
fn groups_are_refused_by_the_formula_and_a_lower_limit_loses_none() {
    const PARTITIONS: usize = 100;
    let metadata = "m".repeat(500);
    let texts = [metadata.as_str(); PARTITIONS];
    let commit = |client: &mut Client, group: usize| {
        client.commit(Committer(&format!("job-{group}"), "", -1), 8, "t", &texts)[0]
    };
    let limited = Limited::new("groups");
    let broker = limited.start(150);
    let mut client = coordinator(&broker);
    assert_eq!(client.create("t", PARTITIONS as i32, &[]), 0);

    let count = (0..5_000).find(|group| commit(&mut client, *group) != ErrorCode::None).unwrap();
    check_formula(&broker, count * (1_200 + 750 + PARTITIONS * (160 + metadata.len())), 150 * MIB / 3);
    assert_eq!(
        [count, 0].map(|group| commit(&mut client, group)),
        [ErrorCode::CoordinatorLoadInProgress, ErrorCode::None]
    );
    assert_eq!(init_producer(&mut client).0, ErrorCode::None);
    assert_eq!(broker.metric(r#"kqd_health_warnings{kind="memory_full"}"#), Some(1.0));
    broker.kill();

    let broker = limited.start(50);
    eventually("health reports the partitions that do not fit", || {
        broker.metric(r#"kqd_health_problems{kind="coordinator_unloaded"}"#).is_some()
    });
    broker.wait_for_log("offsets from __consumer_offsets-");
    assert_eq!(broker.client().produce_values("t", &["served"]).0, 0);
    assert_eq!(broker.stop(), Some(0));

    let broker = limited.start(150);
    let mut client = coordinator(&broker);
    eventually("the groups are counted", || broker.metric(r#"kqd_health_warnings{kind="memory_full"}"#).is_some());
    assert!((0..count).step_by(10).all(|group| commit(&mut client, group) == ErrorCode::None));
}

#[test]
fn producers_are_refused_in_order_and_a_start_that_cannot_fit_ends() {
    let limited = Limited::new("producers");
    let broker = limited.start(90);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[("retention.ms", "-1")]), 0);
    let [early, idle] = [(); 2].map(|()| init_producer(&mut client).1);
    assert_eq!(send(&mut client, early, 0), ErrorCode::None);

    // A broker takes IDs that it has not issued.
    let first_id = 1_000_000;
    let mut id = first_id;
    while send(&mut client, id, 0) == ErrorCode::None {
        for _ in 0..500 {
            id += 1;
            client.send::<Produce>(9, &produce("t", 0, 1, &batch_of(id, 0))).unwrap();
        }
        (0..500).for_each(|_| drop(client.receive().unwrap()));
        id += 1;
    }
    check_formula(&broker, (id - first_id) as usize * 310, 90 * MIB / 3);
    let (code, new) = init_producer(&mut client);
    assert_eq!(code, ErrorCode::None);
    assert_eq!([new, idle].map(|id| send(&mut client, id, 0)), [ErrorCode::NotEnoughReplicas, ErrorCode::None]);
    assert_eq!(send(&mut client, early, 1), ErrorCode::None);
    broker.kill();

    let (code, errors) = run_to_exit(limited.command(20));
    assert!(code == Some(2) && errors.contains("raise the limit to at least 60 MiB"), "{code:?}: {errors}");

    let broker = limited.start(90);
    let mut client = broker.client();
    let is_full = || broker.metric(r#"kqd_health_warnings{kind="memory_full"}"#) == Some(1.0);
    eventually("the producers are counted", is_full);
    let late = init_producer(&mut client).1;
    assert_eq!(send(&mut client, late, 0), ErrorCode::NotEnoughReplicas);
    let end = client.offset("t", 0, -1);
    assert_eq!((send(&mut client, early, 1), client.offset("t", 0, -1)), (ErrorCode::None, end), "a retry");

    assert_eq!(
        client.alter_configs(BROKER_RESOURCE, "", &[("producer.id.expiration.ms", Some("1"))]).0,
        ErrorCode::None
    );
    eventually("the producers have expired", || !is_full());
    let codes = [1, 0, 1].map(|sequence| send(&mut client, late, sequence));
    assert_eq!(codes, [ErrorCode::NotEnoughReplicas, ErrorCode::None, ErrorCode::None]);
}

#[test]
fn the_pools_follow_the_setting() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["memory.limit.bytes=134217728"]);
    broker.wait_for_log("the memory limit is 128 MiB (memory.limit.bytes)");
    assert_eq!(broker.metric("kqd_memory_limit_bytes"), Some((128 * MIB) as f64));
    assert_eq!(broker.metric(r#"kqd_memory_pool_limit_bytes{pool="requests"}"#), Some((16 * MIB) as f64));
}

#[test]
fn a_tmpfs_is_full_at_a_quarter_of_the_limit() {
    let mut limited = Limited::new("tmpfs");
    limited.dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let broker = limited.start(128);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);

    let value = "x".repeat(MIB / 4);
    let batches = (0..512).take_while(|_| client.produce_values("t", &[&value]).0 == 0).count();
    assert!((16..48).contains(&(batches / 4)), "{batches} batches were accepted");
    broker.wait_for_log("is full: ");
    eventually("the files are counted", || {
        broker.metric(r#"kqd_memory_pool_bytes{pool="tmpfs"}"#).is_some_and(|bytes| bytes > (16 * MIB) as f64)
    });
    eventually("health names the limit", || broker.http_get("/healthz").1.contains("a quarter of the memory limit"));
}
