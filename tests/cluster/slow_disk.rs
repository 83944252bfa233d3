//! A log directory in which every sync, and every call that opens, renames or removes a file, takes 200 ms.
//!
//! strace delays the system calls that refer to the directory `stalled`. It looks a descriptor's path up at each call,
//! so the delays begin when a running node's log directory gets that name.

use crate::broker::{Broker, command, eventually};
use crate::client::{Client, batch, batch_at};
use crate::roles::{ports, scratch};
use kq::api::describe_quorum::{DescribeQuorum, DescribeQuorumRequest, PartitionData, TopicData};
use kq::error::ErrorCode;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const DELAYED_CALLS: &str =
    "openat,mkdirat,?renameat,renameat2,unlinkat,fsync,fdatasync,syncfs,sync_file_range,ftruncate,fallocate";
/// The descriptors of the directory through which the delayed calls go.
const DELAYED_PATHS: [&str; 5] = [
    "__cluster_metadata-0",
    "__cluster_metadata-0/00000000000000000000.log",
    "slow-0",
    "slow-0/00000000000000000000.log",
    "slow-0/00000000000000000001.log",
];
const TOPIC_RESOURCE: i8 = 2;

fn start(dir: &Path, id: usize, at: [u16; 3]) -> Broker {
    std::fs::create_dir_all(dir).unwrap();
    let voters: Vec<String> = (1..).zip(at).map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect();
    let kqd = command(
        dir,
        &[
            &format!("node.id={id}"),
            &format!("log.dirs={},{}", dir.join("data").display(), dir.join("more").display()),
            &format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{}", at[id - 1]),
            &format!("controller.quorum.voters={}", voters.join(",")),
            "controller.quorum.fetch.timeout.ms=1500",
            "default.replication.factor=3",
        ],
    );
    // With -D, kqd is this process's child, and strace exits when kqd does.
    let mut strace = Command::new("strace");
    strace.args(["-D", "-f", "-qq", "--seccomp-bpf", "--signal=none", "-o"]).arg(dir.join("trace"));
    strace.arg(format!("--trace={DELAYED_CALLS}")).arg(format!("--inject={DELAYED_CALLS}:delay_enter=200ms"));
    strace.arg("-P").arg(dir.join("stalled"));
    for path in DELAYED_PATHS {
        strace.arg("-P").arg(dir.join("stalled").join(path));
    }
    strace.arg(kqd.get_program()).args(kqd.get_args()).stdin(Stdio::null());
    Broker::run(strace, dir)
}

/// The controller and its epoch.
fn controller(client: &mut Client) -> (i32, i32) {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: "__cluster_metadata".into(), partitions }];
    client.call::<DescribeQuorum, _>(2, &DescribeQuorumRequest { topics }, |response| {
        let quorum = &response.topics[0].partitions[0];
        (quorum.leader_id, quorum.leader_epoch)
    })
}

/// Writes a topic's first record, and returns a client of its leader.
fn leader_of(nodes: &[Broker], topic: &str) -> Client {
    let mut leader = None;
    eventually("the topic has a leader", || {
        let mut clients = nodes.iter().map(Broker::client);
        leader = clients.find_map(|mut client| (client.produce_values(topic, &["first"]).0 == 0).then_some(client));
        leader.is_some()
    });
    leader.unwrap()
}

#[test]
fn a_stalled_directory_delays_no_other_client_and_causes_no_election() {
    let (root, at) = (scratch("slow-disk").canonicalize().unwrap(), ports::<3>());
    let dirs: [PathBuf; 3] = [1, 2, 3].map(|id| root.join(format!("node{id}")));
    let nodes = std::thread::scope(|scope| {
        let starting = [1, 2, 3].map(|id: usize| {
            let dir = &dirs[id - 1];
            scope.spawn(move || start(dir, id, at))
        });
        starting.map(|node| node.join().unwrap())
    });
    let mut admin = nodes[0].client();
    assert_eq!(admin.create("fast", 1, &[]), 0);
    let mut fast = leader_of(&nodes, "fast");
    assert_eq!(admin.create("slow", 1, &[("segment.ms", "60000")]), 0);
    let mut slow = leader_of(&nodes, "slow");
    let before = controller(&mut admin);
    for dir in &dirs {
        assert!(["data/__cluster_metadata-0", "data/slow-0", "more/fast-0"].iter().all(|log| dir.join(log).exists()));
        std::fs::rename(dir.join("data"), dir.join("stalled")).unwrap();
        std::os::unix::fs::symlink("stalled", dir.join("data")).unwrap();
    }

    let mut served = 0;
    std::thread::scope(|scope| {
        let rolling = scope.spawn(|| {
            // The later timestamp rolls the segment.
            let later = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64 + 120_000;
            assert_eq!(slow.produce("slow", 0, -1, &batch_at(later, &["second"])), (0, 1));
        });
        let admin = &mut admin;
        let stalled = scope.spawn(move || {
            // These metadata records wait for the syncs after the roll, which take longer than the election timeout.
            let mut retention_ms: i64 = 86_400_000;
            while !rolling.is_finished() {
                retention_ms += 1;
                let value = retention_ms.to_string();
                let change = [("retention.ms", Some(value.as_str()))];
                assert_eq!(admin.alter_configs(TOPIC_RESOURCE, "fast", &change).0, ErrorCode::None);
            }
            rolling.join().unwrap();
            assert_eq!(admin.delete("slow"), 0);
        });
        while !stalled.is_finished() {
            assert_eq!(fast.produce("fast", 0, 1, &batch(&["more"])).0, 0);
            served += 1;
            // Leaves the processor to the other tests.
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    });

    assert_eq!(controller(&mut admin), before);
    for (node, dir) in nodes.iter().zip(&dirs) {
        // A line starts with the ID of the thread. The event loop runs on the main thread.
        let (trace, event_loop) = (std::fs::read_to_string(dir.join("trace")).unwrap(), format!("{} ", node.pid()));
        assert_eq!(trace.lines().find(|line| line.starts_with(&event_loop)), None);
        let delayed = trace.matches("(DELAYED)").count();
        assert!(delayed >= 10 && served >= 2 * delayed, "{served} requests were served during {delayed} delayed calls");
    }
}
