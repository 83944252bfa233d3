//! Connection limits, and the resource usage of many connections.

use crate::broker::{Broker, eventually};
use crate::client::{Client, batch, frame, produce};
use kq::api::produce::Produce;
use std::io::{ErrorKind, Read, Write};
use std::time::{Duration, Instant};

#[test]
fn over_max_connections_one_waits_until_another_leaves() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["max.connections=2"]);
    let mut first = broker.client();
    let mut second = broker.client();
    assert_eq!((first.create("a", 1, &[]), second.create("b", 1, &[])), (0, 0));
    let third = broker.connect();
    third.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
    let mut third = Client::new(third);
    third.send::<kq::api::api_versions::ApiVersions>(0, &Default::default()).unwrap();
    let waits = third.stream.read(&mut [0]).unwrap_err();
    assert_eq!(waits.kind(), ErrorKind::WouldBlock);
    drop(first);
    third.stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    assert_eq!(third.receive().unwrap()[..4], [0, 0, 0, 1]);
    assert_eq!(second.create("c", 1, &[]), 0);
}

#[test]
fn over_max_connections_per_ip_is_closed() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["max.connections.per.ip=2"]);
    let mut first = broker.client();
    let mut second = broker.client();
    assert_eq!((first.create("a", 1, &[]), second.create("b", 1, &[])), (0, 0));
    assert!(broker.client().is_closed());
    drop(second);
    eventually("a connection slot is free", || broker.metric("kqd_connections") == Some(1.0));
    assert_eq!(broker.client().create("c", 1, &[]), 0);
    assert!(broker.metric("kqd_connections_refused_total") >= Some(1.0));
    drop(broker);
    let overrides = ["max.connections.per.ip=0", "max.connections.per.ip.overrides=127.0.0.1:1"];
    let broker = Broker::start(dir.path(), &overrides);
    let mut only = broker.client();
    assert_eq!(only.create("d", 1, &[]), 0);
    assert!(broker.client().is_closed());
}

#[test]
fn a_reset_keeps_the_acks_zero_requests_that_have_arrived() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    for (topic, version) in [("fixed", 7), ("flexible", 9)] {
        assert_eq!(client.create(topic, 1, &[]), 0);
        assert_eq!(client.produce_values(topic, &["first"]).0, 0);
        let mut producer = broker.client();
        // Closing a socket with an unread response resets the connection.
        producer.send::<kq::api::api_versions::ApiVersions>(0, &Default::default()).unwrap();
        producer.stream.read_exact(&mut [0]).unwrap();
        let records = batch(&["v"]);
        let request = frame::<Produce>(version, &produce(topic, 0, 0, &records), 2);
        producer.stream.write_all(&request.repeat(200)).unwrap();
        drop(producer);
        eventually("every record is appended", || client.offset(topic, 0, -1) == 201);
        eventually("the connection is closed", || broker.metric("kqd_connections") == Some(1.0));
    }
}

#[test]
fn idle_connections_are_closed_and_busy_ones_are_not() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["connections.max.idle.ms=1000"]);
    let mut waiting = broker.client();
    assert_eq!(waiting.create("t", 1, &[]), 0);
    let mut idle = broker.client();
    let started = Instant::now();
    // A connection with a delayed fetch is not idle, even if the fetch outlasts the idle timeout.
    let waiting = std::thread::spawn(move || waiting.fetch("t", 0, 0, 1000, 3000).error);
    assert!(idle.is_closed());
    let lived = started.elapsed();
    assert!(lived > Duration::from_millis(900) && lived < Duration::from_secs(10), "{lived:?}");
    assert_eq!(waiting.join().unwrap(), 0);
}

#[test]
fn two_thousand_connections_cost_little_and_leave_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let files = broker.open_files();
    // The rest of the resident memory is the program's code, whose size depends on the build and on the page cache.
    let allocated = broker.status("RssAnon");
    assert!(allocated < 6 * 1024, "{allocated} KiB when idle");
    let count = (rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(4096) / 2).min(2000);
    for round in 0..6 {
        let mut clients: Vec<Client> = (0..count).map(|_| broker.client()).collect();
        for client in &mut clients {
            client.send::<kq::api::api_versions::ApiVersions>(0, &Default::default()).unwrap();
        }
        for client in &mut clients {
            client.receive().unwrap();
        }
        assert_eq!(broker.metric("kqd_connections"), Some(count as f64 + 1.0));
        let grown = broker.status("RssAnon").saturating_sub(allocated);
        // The allocator may keep an earlier round's memory for the threads that used it. A leak would go on growing.
        let bound = (2 * 1024 + count * 2) * if round == 0 { 1 } else { 3 };
        assert!(grown < bound, "round {round}: {grown} KiB for {count} idle connections");
        drop(clients);
        eventually("the connections are closed", || broker.metric("kqd_connections") == Some(1.0));
        eventually("their file descriptors are closed", || broker.open_files() <= files + 2);
    }
    assert_eq!(client.produce_values("t", &["still served"]).0, 0);
}

#[test]
fn clients_that_have_given_up_use_no_connection_rate() {
    let dir = tempfile::tempdir().unwrap();
    let settings = ["max.connection.creation.rate=1", "connection.authentication.timeout.ms=600000"];
    let broker = Broker::start(dir.path(), &settings);
    // At that rate, these would take five minutes.
    let abandoned: Vec<_> = (0..300).map(|_| broker.connect()).collect();
    eventually("they are accepted", || broker.metric("kqd_connections") == Some(300.0));
    drop(abandoned);
    eventually("they are closed", || broker.metric("kqd_connections") == Some(0.0));
}

#[test]
fn the_records_of_a_client_that_has_left_during_the_wait_are_stored() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(
        dir.path(),
        &["max.connection.creation.rate=1", "quota.window.num=2", "connection.authentication.timeout.ms=600000"],
    );
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let abandoned: Vec<_> = (0..20).map(|_| broker.connect()).collect();

    let mut leaving = broker.client();
    leaving.send::<kq::api::api_versions::ApiVersions>(0, &Default::default()).unwrap();
    leaving.send::<Produce>(3, &produce("t", 0, 0, &batch(&["kept"]))).unwrap();
    leaving.stream.shutdown(std::net::Shutdown::Write).unwrap();
    drop(abandoned);
    eventually("the record is stored", || client.offset("t", 0, -1) == 1);
}
