//! Waiting fetches have a pool, and a backstop covers the memory that no pool explains.

use crate::broker::eventually;
use crate::client::fetch;
use crate::limited::Limited;
use kq::api::fetch::{Fetch, FetchRequest};

/// Longer than a test waits for anything.
const FOREVER_MS: i32 = 200_000;
const PRESSURE: &str = r#"kqd_health_warnings{kind="memory_pressure"}"#;

fn wide_fetch(partitions: i32) -> FetchRequest<'static> {
    let mut request = fetch("t", 0, 0, 1 << 20, FOREVER_MS);
    let first = request.topics[0].partitions[0].clone();
    request.topics[0].partitions.resize(partitions as usize, first);
    (0..).zip(&mut request.topics[0].partitions).for_each(|(index, wanted)| wanted.partition = index);
    request
}

#[test]
fn fetches_beyond_their_pool_are_answered_and_a_small_one_still_waits() {
    const PARTITIONS: i32 = 400;
    let limited = Limited::new("fetches");
    let broker = limited.start(64);
    assert_eq!(broker.client().create("t", PARTITIONS, &[]), 0);
    eventually("all partitions are served", || {
        (0..PARTITIONS).all(|partition| broker.client().fetch("t", partition, 0, 1, 0).error == 0)
    });

    // Three quarters of 4 MiB hold 30 of these.
    let mut consumers: Vec<_> = (0..30).map(|_| broker.client()).collect();
    for consumer in &mut consumers {
        consumer.send::<Fetch>(11, &wide_fetch(PARTITIONS)).unwrap();
    }
    eventually("the fetches wait", || broker.metric("kqd_requests_parked") == Some(30.0));
    let answered = broker.client().call::<Fetch, _>(11, &wide_fetch(PARTITIONS), |it| it.responses[0].partitions.len());
    assert_eq!(answered, PARTITIONS as usize);

    let mut small = broker.client();
    small.send::<Fetch>(11, &wide_fetch(1)).unwrap();
    eventually("the small fetch waits", || broker.metric("kqd_requests_parked") == Some(31.0));
    drop(consumers);
    eventually("the pool is free again", || {
        broker.metric(r#"kqd_memory_pool_bytes{pool="fetches"}"#).is_some_and(|bytes| bytes < 10_000.0)
    });
}

#[test]
fn unexplained_memory_slows_clients_until_it_is_freed() {
    const LIMIT_MIB: usize = 400;
    let limited = Limited::new("pressure");
    let broker = limited.start(LIMIT_MIB);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let mut consumer = broker.client();
    let id = consumer.send::<Fetch>(11, &wide_fetch(1)).unwrap();
    eventually("the fetch waits", || broker.metric("kqd_requests_parked") == Some(1.0));

    // The backstop begins 40 MiB below the limit.
    let ballast = limited.occupy(LIMIT_MIB - 30 - broker.status("RssAnon") as usize / 1024);
    eventually("health reports the pressure", || broker.metric(PRESSURE).is_some());
    broker.wait_for_log("kqd's pools do not explain 3");
    assert_eq!(consumer.read_response::<Fetch, _>(11, id, |it| it.responses[0].partitions[0].error_code), 0);

    let began = std::time::Instant::now();
    assert_eq!(["a", "b"].map(|value| client.produce_values("t", &[value])), [(0, 0), (0, 1)]);
    assert!(began.elapsed().as_millis() >= 45, "the second write is delayed");
    assert_eq!(broker.client().delete("t"), 0);

    drop(ballast);
    eventually("the broker recovers", || broker.metric(PRESSURE).is_none());
    broker.wait_for_log("no longer delayed");
}
