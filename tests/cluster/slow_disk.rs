//! A slow log directory: its syncs and file operations take 200 ms each, or its writes block for two seconds.
//!
//! strace delays the system calls that refer to the directory `stalled`. It looks a descriptor's path up at each call,
//! so the delays begin when a running node's log directory gets that name.

use crate::broker::{Broker, CORES_VARIABLE, THREADED, command, eventually};
use crate::client::{Client, batch, batch_at, produce};
use crate::setup::{combined_settings, ports, scratch};
use kq::api::describe_quorum::{DescribeQuorum, DescribeQuorumRequest, PartitionData, TopicData};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq::api::produce::Produce;
use kq_base::types::ErrorCode;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The system calls that strace delays.
pub struct Delay {
    pub calls: &'static str,
    pub duration: &'static str,
    /// The broker's cores, if the test depends on them.
    pub cores: Option<u32>,
}

const SLOW_FILE_OPERATIONS: Delay = Delay {
    calls: "openat,mkdirat,?renameat,renameat2,unlinkat,fsync,fdatasync,syncfs,sync_file_range,ftruncate,fallocate",
    duration: "200ms",
    cores: None,
};
const BLOCKED_WRITES: Delay = Delay { calls: "pwrite64,pwritev,pwritev2", duration: "2s", cores: Some(THREADED) };
/// The descriptors of the directory through which the delayed calls go.
const DELAYED_PATHS: [&str; 5] = [
    "__cluster_metadata-0",
    "__cluster_metadata-0/00000000000000000000.log",
    "slow-0",
    "slow-0/00000000000000000000.log",
    "slow-0/00000000000000000001.log",
];
const TOPIC_RESOURCE: i8 = 2;
/// On a busy machine, a request may outlast a blocked write without waiting for it.
const ATTEMPTS: usize = 5;

/// Starts a broker with the log directories `data` and `more`.
pub fn start(dir: &Path, delay: &Delay, settings: &[&str]) -> Broker {
    std::fs::create_dir_all(dir).unwrap();
    let log_dirs = format!("log.dirs={},{}", dir.join("data").display(), dir.join("more").display());
    let kqd = command(dir, &[&[log_dirs.as_str()], settings].concat());
    // With -D, kqd is this process's child, and strace exits when kqd does. -y prints the paths of descriptors.
    let mut strace = Command::new("strace");
    strace.args(["-D", "-f", "-qq", "-y", "-s0", "--seccomp-bpf", "--signal=none", "-o"]).arg(dir.join("trace"));
    strace.arg(format!("--trace={}", delay.calls));
    strace.arg(format!("--inject={}:delay_enter={}", delay.calls, delay.duration));
    strace.arg("-P").arg(dir.join("stalled"));
    for path in DELAYED_PATHS {
        strace.arg("-P").arg(dir.join("stalled").join(path));
    }
    strace.arg(kqd.get_program()).args(kqd.get_args()).stdin(Stdio::null());
    if let Some(cores) = delay.cores {
        strace.env(CORES_VARIABLE, cores.to_string());
    }
    Broker::run(strace, dir)
}

/// Starts three nodes, and returns them with their directories.
fn start_cluster(name: &str, delay: &Delay) -> ([Broker; 3], [PathBuf; 3]) {
    let root = scratch(name).canonicalize().unwrap();
    let at = ports::<3>();
    let dirs = [1, 2, 3].map(|id| root.join(format!("node{id}")));
    let nodes = std::thread::scope(|scope| {
        let starting = [1, 2, 3].map(|id: i32| {
            let dir = &dirs[id as usize - 1];
            let settings = combined_settings(at, id);
            scope.spawn(move || start(dir, delay, &settings.iter().map(String::as_str).collect::<Vec<_>>()))
        });
        starting.map(|node| node.join().unwrap())
    });
    (nodes, dirs)
}

/// Creates the topics `fast`, in `more`, and `slow`, beside the metadata log in `data`. Returns a client of each
/// leader.
pub fn create_topics(nodes: &[Broker], dirs: &[PathBuf], slow_configs: &[(&str, &str)]) -> (Client, Client) {
    let mut admin = nodes[0].client();
    assert_eq!(admin.create("fast", 1, &[]), 0);
    let fast = leader_of(nodes, "fast");
    assert_eq!(admin.create("slow", 1, slow_configs), 0);
    let slow = leader_of(nodes, "slow");
    for dir in dirs {
        assert!(["data/__cluster_metadata-0", "data/slow-0", "more/fast-0"].iter().all(|log| dir.join(log).exists()));
    }
    (fast, slow)
}

/// Starts a single broker with both topics, whose directory `data` blocks writes.
fn start_blocked(name: &str, settings: &[&str]) -> (Broker, PathBuf) {
    let dir = scratch(name).canonicalize().unwrap();
    let broker = start(&dir, &BLOCKED_WRITES, settings);
    create_topics(std::slice::from_ref(&broker), std::slice::from_ref(&dir), &[]);
    rename_data(&dir, "stalled");
    (broker, dir)
}

/// Renames the log directory `data`, and leaves a link in its place. Calls are delayed while its name is `stalled`.
pub fn rename_data(dir: &Path, name: &str) {
    let link = dir.join("link");
    std::os::unix::fs::symlink(name, &link).unwrap();
    std::fs::rename(dir.join("data").canonicalize().unwrap(), dir.join(name)).unwrap();
    std::fs::rename(link, dir.join("data")).unwrap();
}

/// The delayed calls. strace prints a call's name and arguments before the delay, and `(DELAYED)` after it.
fn read_trace(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("trace")).unwrap()
}

/// The numbers of delayed writes that have begun, and that have returned.
pub fn delayed_writes(dir: &Path) -> (usize, usize) {
    let trace = read_trace(dir);
    (trace.matches("/stalled/").count(), trace.matches("(DELAYED)").count())
}

/// Waits for a blocked write and runs `action`. Returns true if no delayed write has returned meanwhile.
fn finishes_during_a_blocked_write(dir: &Path, action: impl FnOnce()) -> bool {
    let mut before = (0, 0);
    eventually("a write is blocked", || {
        before = delayed_writes(dir);
        before.0 > before.1
    });
    action();
    delayed_writes(dir).1 == before.1
}

fn assert_event_loop_was_not_delayed(node: &Broker, dir: &Path) {
    // A line starts with the ID of the thread. The event loop runs on the main thread.
    let trace = read_trace(dir);
    let event_loop = format!("{} ", node.pid());
    assert_eq!(trace.lines().find(|line| line.starts_with(&event_loop)), None);
}

/// The leader and leader epoch of each topic's first partition.
pub fn leaders(client: &mut Client) -> Vec<(i32, i32)> {
    let request = MetadataRequest { topics: None, ..Default::default() };
    client.call::<Metadata, _>(12, &request, |response| {
        response.topics.iter().map(|topic| (topic.partitions[0].leader_id, topic.partitions[0].leader_epoch)).collect()
    })
}

/// The controller and its epoch.
pub fn controller(client: &mut Client) -> (i32, i32) {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: "__cluster_metadata".into(), partitions }];
    client.call::<DescribeQuorum, _>(2, &DescribeQuorumRequest { topics }, |response| {
        let quorum = &response.topics[0].partitions[0];
        (quorum.leader_id, quorum.leader_epoch)
    })
}

/// Writes a topic's first record, and returns a client of its leader.
pub fn leader_of(nodes: &[Broker], topic: &str) -> Client {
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
    let (nodes, dirs) = start_cluster("slow-disk", &SLOW_FILE_OPERATIONS);
    let (mut fast, mut slow) = create_topics(&nodes, &dirs, &[("segment.ms", "60000")]);
    let mut admin = nodes[0].client();
    let before = controller(&mut admin);
    dirs.iter().for_each(|dir| rename_data(dir, "stalled"));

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
        assert_event_loop_was_not_delayed(node, dir);
        let delayed = read_trace(dir).matches("(DELAYED)").count();
        assert!(delayed >= 10 && served >= 2 * delayed, "{served} requests were served during {delayed} delayed calls");
    }
}

#[test]
fn clients_of_another_directory_are_served_during_a_blocked_write() {
    let (broker, dir) = start_blocked("blocked-write", &[]);
    let mut slow = broker.client();
    let mut producer = broker.client();
    let mut consumer = broker.client();
    let was_served = (1..).take(ATTEMPTS).any(|offset: i64| {
        let blocked = slow.send::<Produce>(7, &produce("slow", 0, 1, &batch(&["blocked"]))).unwrap();
        let was_served = finishes_during_a_blocked_write(&dir, || {
            assert_eq!(producer.produce_values("fast", &["served"]), (0, offset));
            assert_eq!(consumer.read_all("fast", 0).pop(), Some((offset, "served".to_owned())));
        });
        let result = slow.read_response::<Produce, _>(7, blocked, |response| {
            let partition = &response.responses[0].partition_responses[0];
            (partition.error_code, partition.base_offset)
        });
        assert_eq!(result, (0, offset));
        was_served
    });
    assert!(was_served, "the clients waited for each blocked write");
    assert_event_loop_was_not_delayed(&broker, &dir);
}

#[test]
fn producers_without_acks_are_pushed_back_by_a_blocked_directory() {
    const BUDGET_BYTES: usize = 8 << 20;
    /// Per producer. It exceeds a connection's limit of unwritten requests plus its socket buffers.
    const FLOOD_BYTES: usize = 16_000_000;
    /// One size per producer. Several of the small requests share a read buffer.
    const VALUE_BYTES: [usize; 6] = [16_000, 16_000, 16_000, 320_000, 320_000, 320_000];
    fn values(producer: usize) -> impl Iterator<Item = String> {
        let size = VALUE_BYTES[producer];
        (0..FLOOD_BYTES / size).map(move |number| format!("{producer} {number} {}", "x".repeat(size)))
    }

    let budget = format!("queued.max.request.bytes={BUDGET_BYTES}");
    let (broker, dir) = start_blocked("blocked-flood", &[&budget, "socket.receive.buffer.bytes=262144"]);
    let mut client = broker.client();
    let memory_before = broker.status("VmRSS");
    // These threads are not scoped: after a failed assertion they end only when the broker is killed.
    let flood = |producer: usize| {
        let mut client = broker.client();
        std::thread::spawn(move || {
            for value in values(producer) {
                client.send::<Produce>(7, &produce("slow", 0, 0, &batch(&[&value]))).unwrap();
            }
        })
    };
    let producers: Vec<_> = (0..VALUE_BYTES.len()).map(flood).collect();

    eventually("the first blocked write returns", || delayed_writes(&dir).1 > 0);
    let read_bytes = broker.metric("kqd_bytes_in_total").unwrap() as usize;
    // A write releases at most the whole budget.
    let (_, returned) = delayed_writes(&dir);
    assert!(read_bytes <= (returned + 1) * BUDGET_BYTES, "{read_bytes} bytes were read during {returned} writes");
    assert!(producers.iter().all(|producer| !producer.is_finished()), "a producer was not pushed back");
    let large = "x".repeat(900_000);
    let was_served = (1..).take(ATTEMPTS).any(|offset: i64| {
        finishes_during_a_blocked_write(&dir, || assert_eq!(client.produce_values("fast", &[&large]), (0, offset)))
    });
    assert!(was_served, "the large request waited for each blocked write");
    let grown = broker.status("VmHWM").saturating_sub(memory_before) as usize * 1024;
    assert!(grown < 4 * BUDGET_BYTES, "memory grew by {grown} bytes");

    rename_data(&dir, "recovered");
    let mut expected: Vec<_> = (0..VALUE_BYTES.len()).map(values).collect();
    let records: usize = VALUE_BYTES.iter().map(|size| FLOOD_BYTES / size).sum();
    eventually("all records are appended", || client.offset("slow", 0, -1) == 1 + records as i64);
    producers.into_iter().for_each(|producer| producer.join().unwrap());
    for (offset, value) in client.read_all("slow", 0).into_iter().skip(1) {
        let producer: usize = value[..1].parse().unwrap();
        assert!(expected[producer].next() == Some(value), "producer {producer} is out of order at offset {offset}");
    }
    assert!(expected.iter_mut().all(|rest| rest.next().is_none()), "records are missing");
    assert_event_loop_was_not_delayed(&broker, &dir);
}

/// A blocked write outlasts the quorum's fetch timeout.
#[test]
fn blocked_writes_cause_no_election_and_no_leader_change() {
    let (nodes, dirs) = start_cluster("blocked-cluster", &BLOCKED_WRITES);
    let (_, mut slow) = create_topics(&nodes, &dirs, &[]);
    let elected = controller(&mut nodes[0].client());
    let active = elected.0 as usize - 1;
    let mut admin = nodes[active].client();
    let before = leaders(&mut admin);
    assert_eq!(before.len(), 2);
    let mut write_to_both_logs = |offset: i64| {
        let value = (86_400_000 + offset).to_string();
        std::thread::scope(|scope| {
            scope.spawn(|| assert_eq!(slow.produce_values("slow", &["more"]), (0, offset)));
            let change = [("retention.ms", Some(value.as_str()))];
            assert_eq!(admin.alter_configs(TOPIC_RESOURCE, "fast", &change).0, ErrorCode::None);
        });
    };

    // While only the controller's directory blocks, the other two nodes are able to replace it.
    rename_data(&dirs[active], "stalled");
    write_to_both_logs(1);
    for other in [1, 2] {
        rename_data(&dirs[(active + other) % 3], "stalled");
    }
    write_to_both_logs(2);
    for dir in &dirs {
        eventually("writes to both logs have blocked", || {
            let trace = read_trace(dir);
            trace.contains("/stalled/__cluster_metadata-0/") && trace.contains("/stalled/slow-0/")
        });
        rename_data(dir, "recovered");
    }
    // This also commits any leader change that the controller has decided on.
    write_to_both_logs(3);

    assert_eq!(controller(&mut admin), elected);
    assert_eq!(leaders(&mut admin), before);
    for (node, dir) in nodes.iter().zip(&dirs) {
        assert_event_loop_was_not_delayed(node, dir);
    }
}
