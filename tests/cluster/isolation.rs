//! A leader that has lost the other nodes serves only its committed records until they return.

use crate::broker::eventually;
use crate::client::batch;
use crate::roles::start_all;
use crate::setup::{ports, scratch};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq_base::types::ErrorCode;
use rustix::process::{Signal, kill_process};

#[test]
fn an_isolated_leader_serves_only_committed_records_and_recovers() {
    let nodes = start_all(&scratch("isolated-leader"), ports::<3>());
    assert_eq!(nodes[0].client().create("t", 1, &[]), 0);
    let write = || nodes.iter().find(|node| node.client().produce_values("t", &["record"]).0 == 0);
    let mut leader = None;
    eventually("a leader takes a record", || {
        leader = write();
        leader.is_some()
    });
    let leader = leader.unwrap();
    let signal_others = |signal| {
        for node in nodes.iter().filter(|node| node.pid() != leader.pid()) {
            kill_process(node.pid(), signal).unwrap();
        }
    };

    signal_others(Signal::STOP);
    let mut client = leader.client();
    let refused = ErrorCode::NotLeaderOrFollower.code();
    eventually("acks=1 is refused", || client.produce("t", 0, 1, &batch(&["late"])).0 == refused);
    let committed = client.fetch("t", 0, 0, 1 << 20, 0);
    assert!(committed.error == 0 && !committed.bytes.is_empty());
    for offset in [committed.high_watermark, 1_000_000] {
        assert_eq!(client.fetch("t", 0, offset, 1 << 20, 0).error, refused);
    }
    assert_eq!(client.offset("t", 0, -2), 0);
    let request = MetadataRequest { topics: None, ..Default::default() };
    assert!(client.call::<Metadata, _>(12, &request, |response| response.topics[0].partitions[0].leader_id) > 0);
    eventually("a client that keeps asking is disconnected", || {
        client.try_call::<Metadata, _>(12, &request, |_| ()).is_err()
    });

    signal_others(Signal::CONT);
    eventually("writes resume", || write().is_some());
}
