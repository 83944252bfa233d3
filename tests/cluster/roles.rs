//! Clusters with a metadata quorum: dedicated controllers with brokers as observers, voter changes, and nodes that join
//! a cluster bootstrapped by a single node.

use crate::broker::{Broker, command, eventually, read_server_log};
use crate::client::Client;
use crate::setup::{combined_settings, ports, scratch, voters_at};
use kq::api::add_raft_voter::{AddRaftVoter, AddRaftVoterRequest, Listener};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::describe_quorum::{DescribeQuorum, DescribeQuorumRequest, PartitionData, ReplicaState, TopicData};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq::api::remove_raft_voter::{RemoveRaftVoter, RemoveRaftVoterRequest};
use kq_base::types::Uuid;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::process::Child;
use std::time::Duration;

/// A quorum member's node ID and directory ID.
type Member = (i32, Uuid);

/// Starts a node and waits until it is ready.
pub fn start(dir: &Path, id: i32, settings: &[&str]) -> Broker {
    let dir = dir.join(format!("node{id}"));
    let id = format!("node.id={id}");
    std::fs::create_dir_all(&dir).unwrap();
    let quick = ["broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=200"];
    Broker::start(&dir, &[&[id.as_str()], quick.as_slice(), settings].concat())
}

/// Starts some of three nodes concurrently, because none becomes ready without a majority.
pub fn start_together<const N: usize>(dir: &Path, at: [u16; 3], ids: [i32; N]) -> [Broker; N] {
    std::thread::scope(|scope| {
        let nodes = ids.map(|id| {
            let settings = combined_settings(at, id);
            scope.spawn(move || start(dir, id, &settings.iter().map(String::as_str).collect::<Vec<_>>()))
        });
        nodes.map(|node| node.join().unwrap())
    })
}

pub fn start_all(dir: &Path, at: [u16; 3]) -> [Broker; 3] {
    start_together(dir, at, [1, 2, 3])
}

/// Returns the leader, voters and observers, or `None` if the quorum cannot be described yet.
pub fn quorum(broker: &Broker) -> Option<(i32, Vec<Member>, Vec<Member>)> {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let answer = broker.client().try_call::<DescribeQuorum, _>(2, &DescribeQuorumRequest { topics }, |response| {
        let quorum = response.topics.first()?.partitions.first()?;
        let member = |state: &ReplicaState| (state.replica_id, state.replica_directory_id);
        let sorted = |states: &[ReplicaState]| {
            let mut all: Vec<Member> = states.iter().map(member).collect();
            all.sort_unstable();
            all
        };
        Some((quorum.leader_id, sorted(&quorum.current_voters), sorted(&quorum.observers)))
    });
    answer.ok()?
}

fn ids(members: &[Member]) -> Vec<i32> {
    members.iter().map(|(id, _)| *id).collect()
}

/// The directory ID in a node's `meta.properties`.
fn directory_id(dir: &Path, id: i32) -> Uuid {
    let text = std::fs::read_to_string(dir.join(format!("node{id}/data/meta.properties"))).unwrap();
    let id = text.lines().find_map(|line| line.strip_prefix("directory.id=")).unwrap();
    Uuid::from_text(id).unwrap()
}

pub fn topics(client: &mut Client) -> Vec<String> {
    let request = MetadataRequest { topics: None, ..Default::default() };
    client.call::<Metadata, _>(12, &request, |response| {
        response.topics.iter().filter_map(|topic| Some(topic.name.as_ref()?.to_string())).collect()
    })
}

#[test]
fn brokers_work_with_dedicated_controllers() {
    let dir = scratch("roles-apart");
    let at: [u16; 3] = ports();
    let voters = voters_at(at);
    let mut controllers: BTreeMap<i32, Broker> = BTreeMap::new();
    for (id, port) in (1..).zip(at) {
        let listeners = format!("listeners=CONTROLLER://127.0.0.1:{port}");
        controllers.insert(id, start(&dir, id, &["process.roles=controller", &voters, &listeners]));
    }
    let settings = ["process.roles=broker", &voters, "default.replication.factor=2", "min.insync.replicas=1"];
    let brokers = [4, 5].map(|id| start(&dir, id, &settings));
    let mut client = brokers[0].client();
    assert_eq!(client.create("one", 2, &[]), 0);
    let mut leader = 0;
    eventually("both brokers are observers", || {
        let Some((id, voters, observers)) = quorum(&brokers[0]) else { return false };
        leader = id;
        voters == [1, 2, 3].map(|id| (id, directory_id(&dir, id)))
            && observers == [4, 5].map(|id| (id, directory_id(&dir, id)))
    });
    // The active controller dies. The brokers keep running and find its successor.
    controllers.remove(&leader).unwrap().kill();
    eventually("another controller creates topics", || matches!(brokers[1].client().create("two", 2, &[]), 0 | 36));
    eventually("both brokers know the new topic", || {
        brokers.iter().all(|broker| topics(&mut broker.client()) == ["one", "two"])
    });
    eventually("records are accepted", || {
        brokers.iter().any(|broker| broker.client().produce_values("two", &["a", "b"]).0 == 0)
    });
    // A restarted broker catches up on the metadata.
    let [first, second] = brokers;
    assert_eq!(first.stop(), Some(0));
    let first = start(&dir, 4, &settings);
    assert_eq!(topics(&mut first.client()), ["one", "two"]);
    assert_eq!((first.stop(), second.stop()), (Some(0), Some(0)));
    for (_, controller) in controllers {
        assert_eq!(controller.stop(), Some(0));
    }
}

#[test]
fn nodes_join_a_cluster_that_one_node_bootstrapped() {
    let dir = scratch("roles-found");
    let at: [u16; 3] = ports();
    let servers = format!("controller.quorum.bootstrap.servers=127.0.0.1:{}", at[0]);
    let node = |id: i32| {
        let port = at[id as usize - 1];
        let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}");
        start(&dir, id, &[&servers, &listeners])
    };
    let first = node(1);
    let mut client = first.client();
    assert_eq!(client.create("early", 1, &[]), 0);
    let others = [node(2), node(3)];
    assert_eq!(topics(&mut others[1].client()), ["early"]);
    let add = |client: &mut Client, id: i32| {
        let listener = Listener { name: "CONTROLLER".into(), host: "127.0.0.1".into(), port: at[id as usize - 1] };
        let request = AddRaftVoterRequest {
            cluster_id: None,
            timeout_ms: 10_000,
            voter_id: id,
            voter_directory_id: directory_id(&dir, id),
            listeners: vec![listener],
            ack_when_committed: true,
        };
        client.call::<AddRaftVoter, _>(1, &request, |response| response.error_code)
    };
    for (id, voters) in [(2, vec![1, 2]), (3, vec![1, 2, 3])] {
        eventually("the node becomes a voter", || add(&mut client, id) == 0);
        let (_, now, _) = quorum(&first).unwrap();
        assert_eq!(ids(&now), voters);
        assert_eq!(add(&mut client, id), 126, "DUPLICATE_VOTER");
    }
    // The node that bootstrapped the cluster leaves the quorum.
    let request = RemoveRaftVoterRequest { cluster_id: None, voter_id: 1, voter_directory_id: directory_id(&dir, 1) };
    let mut client = others[0].client();
    let removed = client.call::<RemoveRaftVoter, _>(0, &request, |response| response.error_code);
    assert!(matches!(removed, 0 | 7), "expected success or REQUEST_TIMED_OUT, got {removed}");
    eventually("the remaining voters elect a leader", || {
        quorum(&others[0]).is_some_and(|(leader, voters, _)| leader > 1 && ids(&voters) == [2, 3])
    });
    first.kill();
    eventually("topics can be created without node 1", || matches!(others[1].client().create("late", 1, &[]), 0 | 36));
    for node in others {
        assert_eq!(node.stop(), Some(0));
    }
}

/// Every node has a new address in its configuration. The old addresses in the metadata must not keep the nodes apart.
#[test]
fn a_cluster_restarts_after_all_addresses_change() {
    let dir = scratch("moved");
    let nodes = start_all(&dir, ports());
    assert_eq!(nodes[0].client().create("before", 1, &[]), 0);
    std::thread::scope(|scope| {
        for node in nodes {
            scope.spawn(|| node.stop());
        }
    });
    let nodes = start_all(&dir, ports());
    eventually("topics can be created", || matches!(nodes[1].client().create("after", 1, &[]), 0 | 36));
    eventually("all nodes know both topics", || {
        nodes.iter().all(|node| topics(&mut node.client()) == ["after", "before"])
    });
}

/// The leader reaches the late voter first. At the leader's old address, another program is silent and then closes connections.
#[test]
fn a_late_voter_finds_a_leader_that_has_moved() {
    let dir = scratch("moved-late");
    let old: [u16; 3] = ports();
    let nodes = start_all(&dir, old);
    assert_eq!(nodes[0].client().create("before", 1, &[]), 0);
    eventually("all nodes know the topic", || nodes.iter().all(|node| topics(&mut node.client()) == ["before"]));
    nodes.into_iter().for_each(Broker::kill);

    let [first, second] = ports();
    let new = [first, second, old[2]];
    let _early = start_together(&dir, new, [1, 2]);
    let strangers = [old[0], old[1]].map(|port| TcpListener::bind(("127.0.0.1", port)).unwrap());
    strangers.iter().for_each(|listener| listener.set_nonblocking(true).unwrap());
    let [late] = std::thread::scope(|scope| {
        let starting = scope.spawn(|| start_together(&dir, new, [3]));
        std::thread::sleep(Duration::from_secs(2));
        while !starting.is_finished() {
            strangers.iter().for_each(|listener| drop(listener.accept()));
            std::thread::sleep(Duration::from_millis(20));
        }
        starting.join().unwrap()
    });
    assert_eq!(topics(&mut late.client()), ["before"]);
}

/// With bootstrap servers, the configuration does not say which node is at which address.
#[test]
fn a_dynamic_quorum_restarts_after_all_addresses_change() {
    let dir = scratch("moved-dynamic");
    let node = |id: i32, at: [u16; 3], servers: &[u16]| {
        let servers: Vec<String> = servers.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let servers = format!("controller.quorum.bootstrap.servers={}", servers.join(","));
        let role = match at.get(id as usize - 1) {
            Some(port) => format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}"),
            None => "process.roles=broker".to_owned(),
        };
        start(&dir, id, &[&servers, &role, "controller.quorum.auto.join.enable=true"])
    };
    let old: [u16; 3] = ports();
    let nodes = [1, 2, 3, 4].map(|id| node(id, old, &old[..1]));
    eventually("there are three voters", || quorum(&nodes[0]).is_some_and(|(_, voters, _)| voters.len() == 3));
    assert_eq!(nodes[0].client().create("before", 1, &[]), 0);
    eventually("all nodes know the topic", || nodes.iter().all(|node| topics(&mut node.client()) == ["before"]));
    nodes.into_iter().for_each(Broker::kill);
    // Nodes 3 and 4 return after the others have elected a leader, and node 3 at its old address.
    let [first, second] = ports();
    let new = [first, second, old[2]];
    let node = &node;
    let early = std::thread::scope(|scope| {
        [1, 2].map(|id| scope.spawn(move || node(id, new, &new))).map(|started| started.join().unwrap())
    });
    let late = [3, 4].map(|id| node(id, new, &new));
    eventually("topics can be created", || matches!(late[1].client().create("after", 1, &[]), 0 | 36));
    eventually("all nodes know both topics", || {
        early.iter().chain(&late).all(|node| topics(&mut node.client()) == ["after", "before"])
    });
}

/// A client may retry on another broker. The abandoned request must not run later and delete a new topic of the same
/// name.
#[test]
fn an_abandoned_request_is_not_forwarded_later() {
    let dir = scratch("gave-up");
    let at: [u16; 3] = ports();
    let nodes = start_all(&dir, at);
    assert_eq!(nodes[0].client().create("t", 1, &[]), 0);
    let (leader, ..) = quorum(&nodes[0]).unwrap();
    let mut nodes: BTreeMap<i32, Broker> = (1..).zip(nodes).collect();
    let left = nodes.remove(&(leader % 3 + 1)).unwrap();
    eventually("the node knows the topic", || topics(&mut left.client()) == ["t"]);
    let gone: Vec<i32> = nodes.into_iter().map(|(id, node)| (id, node.kill()).0).collect();
    let mut hasty = left.client();
    let before = left.metric("kqd_bytes_in_total");
    let request = DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms: 10_000, ..Default::default() };
    hasty.send::<DeleteTopics>(3, &request).unwrap();
    eventually("the request is received", || left.metric("kqd_bytes_in_total") > before);
    drop(hasty);
    let voters = voters_at(at);
    let back = gone.iter().map(|id| {
        let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{}", at[*id as usize - 1]);
        start(&dir, *id, &[&voters, &listeners])
    });
    let _back: Vec<Broker> = back.collect();
    eventually("the node forwards new requests", || matches!(left.client().create("u", 1, &[]), 0 | 36));
    eventually("the node knows the new topic", || topics(&mut left.client()).contains(&"u".to_owned()));
    assert_eq!(topics(&mut left.client()), ["t", "u"]);
}

/// A node that is not ready yet. It is killed when the test ends.
struct StartingNode(Child);

impl Drop for StartingNode {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// With a clean shutdown marker, the controller would not learn of the crash, and could elect the broker as leader
/// although it lost its unflushed data.
#[test]
fn rule_12_a_crashed_broker_that_stops_before_it_registers_writes_no_clean_shutdown_marker() {
    let dir = scratch("roles-unmarked");
    let at: [u16; 3] = ports();
    start_all(&dir, at).into_iter().for_each(Broker::kill);
    let home = dir.join("node1");
    let earlier = read_server_log(&home).len();
    let voters = voters_at(at);
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{}", at[0]);
    let mut alone = StartingNode(command(&home, &["node.id=1", &voters, &listeners]).spawn().unwrap());
    eventually("the node tries to reach the others", || {
        read_server_log(&home)[earlier..].contains("cannot reach node")
    });
    kill_process(Pid::from_child(&alone.0), Signal::TERM).unwrap();
    assert!(alone.0.wait().unwrap().success());
    assert!(!home.join("data/.kafka_cleanshutdown").exists());
}

#[test]
fn voters_added_while_a_cluster_is_down_do_not_form_a_second_cluster() {
    let dir = scratch("roles-twice");
    let at: [u16; 3] = ports();
    let listeners = |id: usize| format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{}", at[id - 1]);
    let alone = format!("controller.quorum.voters=1@127.0.0.1:{}", at[0]);
    let first = start(&dir, 1, &[&alone, &listeners(1)]);
    assert_eq!(first.client().create("old", 1, &[]), 0);
    assert_eq!(first.stop(), Some(0));
    // The new nodes reach no other node and prepare a new cluster. The old node returns a moment later.
    let voters = voters_at(at);
    let homes = [2, 3].map(|id| dir.join(format!("node{id}")));
    let mut new = [2, 3].map(|id| {
        std::fs::create_dir_all(&homes[id - 2]).unwrap();
        // They search for an existing cluster for four times this timeout.
        let slow = "controller.quorum.fetch.timeout.ms=2000".to_owned();
        let settings = [format!("node.id={id}"), voters.clone(), listeners(id), slow];
        StartingNode(command(&homes[id - 2], &settings.each_ref().map(String::as_str)).spawn().unwrap())
    });
    eventually("the new nodes are starting", || homes.iter().all(|home| read_server_log(home).contains("is starting")));
    let first = start(&dir, 1, &[&voters, &listeners(1)]);
    let cluster_id = |id: i32| kqd::format::read(&dir.join(format!("node{id}/data"))).unwrap().unwrap().cluster_id;
    eventually("the new nodes join the old cluster", || [2, 3].map(cluster_id) == [1, 1].map(cluster_id));
    assert_eq!(topics(&mut first.client()), ["old"]);
    assert!(new.iter_mut().all(|node| node.0.try_wait().unwrap().is_none()));
    assert_eq!(first.stop(), Some(0));
}
