//! An event loop that is the limit slows its clients down, and causes no automatic action.
//!
//! strace delays the reads and writes of each broker's main thread, as if the loop had a much slower core.

use crate::broker::{Broker, CORES_VARIABLE, INLINE, command};
use crate::client::{batch, produce};
use crate::setup::{combined_settings, ports, scratch};
use crate::slow_disk::{controller, leader_of, leaders};
use kq::api::produce::Produce;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const CALLS: &str = "recvfrom,recvmsg,sendto,sendmsg,readv,writev,pwritev";
const PRODUCERS: usize = 100;
const IN_FLIGHT: usize = 5;
/// Longer than any timeout that [`SETTINGS`] leaves.
const LOAD: Duration = Duration::from_secs(8);
const SETTINGS: [&str; 3] =
    ["replica.lag.time.max.ms=4000", "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500"];

fn start(dir: &Path, settings: &[String]) -> Broker {
    std::fs::create_dir_all(dir).unwrap();
    let settings: Vec<&str> = settings.iter().map(String::as_str).chain(SETTINGS).collect();
    let kqd = command(dir, &settings);
    let mut strace = Command::new("strace");
    strace.args(["-D", "-qq", "--signal=none", "-o", "/dev/null"]);
    strace.arg(format!("--trace={CALLS}")).arg(format!("--inject={CALLS}:delay_enter=1ms"));
    strace.arg(kqd.get_program()).args(kqd.get_args()).stdin(Stdio::null());
    // No thread takes the connections off this loop.
    strace.env(CORES_VARIABLE, INLINE.to_string());
    Broker::run(strace, dir)
}

/// Keeps requests in flight until `end`. Returns how many were acknowledged.
fn produce_until(leader: &Broker, end: Instant) -> i64 {
    let mut client = leader.client();
    let batch = batch(&["value"]);
    let request = produce("t", 0, -1, &batch);
    let mut acknowledged = 0;
    while Instant::now() < end {
        let sent: Vec<i32> = (0..IN_FLIGHT).map(|_| client.send::<Produce>(7, &request).unwrap()).collect();
        for id in sent {
            let error =
                client.read_response::<Produce, _>(7, id, |it| it.responses[0].partition_responses[0].error_code);
            assert_eq!(error, 0);
            acknowledged += 1;
        }
    }
    acknowledged
}

#[test]
fn a_saturated_loop_causes_no_election_isr_change_or_demotion() {
    let root = scratch("saturated-loop");
    let at = ports::<3>();
    let nodes = std::thread::scope(|scope| {
        let starting = [1, 2, 3].map(|id| {
            let dir = root.join(format!("node{id}"));
            scope.spawn(move || start(&dir, &combined_settings(at, id)))
        });
        starting.map(|node| node.join().unwrap())
    });
    let mut admin = nodes[0].client();
    assert_eq!(admin.create("t", 1, &[]), 0);
    let mut client = leader_of(&nodes, "t");
    let before = (controller(&mut admin), leaders(&mut client));
    let leader = &nodes[before.1[0].0 as usize - 1];
    let busy_seconds = || leader.metric("kqd_event_loop_busy_seconds_total").unwrap();

    let busy_before = busy_seconds();
    let end = Instant::now() + LOAD;
    let counts: Vec<i64> = std::thread::scope(|scope| {
        let producers: Vec<_> = (0..PRODUCERS).map(|_| scope.spawn(|| produce_until(leader, end))).collect();
        producers.into_iter().map(|producer| producer.join().unwrap()).collect()
    });
    let busy = busy_seconds() - busy_before;
    assert!(busy > LOAD.as_secs_f64() / 2.0, "the loop was not the limit: it was busy for {busy} s");

    assert_eq!(client.offset("t", 0, -1), 1 + counts.iter().sum::<i64>());
    assert_eq!((controller(&mut admin), leaders(&mut client)), before);
    for node in &nodes {
        assert_eq!(node.metric("kqd_isr_shrinks_total"), Some(0.0));
        assert!(!node.server_log().contains("demot"), "{}", node.server_log());
    }
}
