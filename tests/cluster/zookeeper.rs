//! Three brokers with a real ZooKeeper (Debian's package). They form a cluster, and no acknowledged record is lost when
//! controllers are killed or paused, or ZooKeeper is restarted.

use crate::broker::{Broker, command, read_server_log, run_to_exit};
use crate::client::{batch, fetch, frame, produce};
use crate::setup::ports;
use crate::zookeeper_server::Server;
use kq::api::Api;
use kq::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use kq::api::describe_quorum::{DescribeQuorum, DescribeQuorumRequest, PartitionData, TopicData};
use kq::api::fetch::Fetch;
use kq::api::metadata::{Metadata, MetadataRequest};
use kq::api::produce::Produce;
use kq_base::record::batch::batches;
use kq_base::record::records;
use kq_base::wire::header::decode_response;
use kq_base::wire::{Message, Reader, Records};
use rustix::process::{Signal, kill_process};
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use zookeeper_client::{Acls, Client, CreateMode};

/// The ZooKeeper session timeout, after which an unresponsive controller is replaced.
const SESSION_MS: u64 = 1_500;
/// The cluster must recover from any fault within this time.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(40);
const TOPIC: &str = "kept";

/// Starts a standalone ZooKeeper server.
pub fn start_zookeeper(dir: &Path) -> Server {
    let mut server = launch(dir, Vec::new());
    server.wait();
    server
}

fn start_ensemble(dir: &Path) -> [Server; 3] {
    let members = [1, 2, 3].map(|id| {
        let [peers, elections] = ports();
        format!("server.{id}=127.0.0.1:{peers}:{elections}")
    });
    let mut servers = [1, 2, 3].map(|id| {
        let mut settings = members.to_vec();
        settings.push(format!("myid={id}"));
        launch(&dir.join(format!("server-{id}")), settings)
    });
    servers.iter_mut().for_each(Server::wait);
    servers
}

fn launch(dir: &Path, mut settings: Vec<String>) -> Server {
    settings.push("clientPortAddress=127.0.0.1".to_owned());
    Server::launch(Command::new("bash"), &dir.join("zookeeper"), "127.0.0.1", ports::<1>()[0], &settings)
}

/// The setting that connects a broker to `server`.
pub fn connect_to(server: &Server) -> String {
    format!("zookeeper.connect={}/kq/test", server.address)
}

/// Three brokers, with IDs from 1.
struct Cluster {
    connect: String,
    session_ms: u64,
    dir: PathBuf,
    brokers: Vec<Option<Broker>>,
    /// The broker that is paused by SIGSTOP. No requests are sent to it.
    paused: Option<usize>,
    /// Records that were acknowledged.
    acked: BTreeSet<String>,
    sent: u32,
}

impl Cluster {
    fn new(dir: &Path, connect: String) -> Cluster {
        Cluster::with_session(dir, connect, SESSION_MS)
    }

    fn with_session(dir: &Path, connect: String, session_ms: u64) -> Cluster {
        let mut cluster = Cluster {
            connect,
            session_ms,
            dir: dir.to_owned(),
            brokers: vec![None, None, None],
            paused: None,
            acked: BTreeSet::new(),
            sent: 0,
        };
        (1..=3).for_each(|id| cluster.start(id));
        cluster
    }

    fn start(&mut self, id: usize) {
        let dir = self.dir.join(format!("node-{id}"));
        let id_line = format!("node.id={id}");
        let session = format!("zookeeper.session.timeout.ms={}", self.session_ms);
        let timeout = "zookeeper.connection.timeout.ms=20000";
        let replicas = "min.insync.replicas=2";
        // Makes a starting broker load a snapshot and the records after it.
        let snapshots = "metadata.log.max.record.bytes.between.snapshots=1000";
        let settings =
            [&id_line, &self.connect, &session, timeout, replicas, snapshots, "broker.session.timeout.ms=4000"];
        let broker = Broker::run(command(&dir, &settings), &dir);
        self.brokers[id - 1] = Some(broker);
    }

    fn kill(&mut self, id: usize) {
        self.brokers[id - 1].take().unwrap().kill();
    }

    fn broker(&self, id: usize) -> &Broker {
        self.brokers[id - 1].as_ref().unwrap()
    }

    fn addresses(&self) -> Vec<(usize, SocketAddr)> {
        let all = self.brokers.iter().enumerate().filter(|(at, _)| self.is_running(at + 1));
        all.filter_map(|(at, broker)| Some((at + 1, broker.as_ref()?.address))).collect()
    }

    fn is_running(&self, id: usize) -> bool {
        self.paused != Some(id) && self.brokers[id - 1].is_some()
    }

    /// The controller that all running brokers agree on. Broker `but` is neither queried nor accepted as the
    /// controller.
    fn controller(&self, but: Option<usize>) -> Option<usize> {
        let topics = vec![TopicData {
            topic_name: "__cluster_metadata".into(),
            partitions: vec![PartitionData { partition_index: 0 }],
        }];
        let request = DescribeQuorumRequest { topics };
        let asked = self.addresses().into_iter().filter(|(id, _)| Some(*id) != but);
        let leaders: Vec<i32> = asked
            .filter_map(|(_, address)| {
                try_call::<DescribeQuorum, _>(address, 2, &request, |response| {
                    let words = response.error_message.as_deref().unwrap_or_default();
                    assert!(words.contains("The metadata is stored in ZooKeeper at 127.0.0.1:"), "{words}");
                    response.topics[0].partitions[0].leader_id
                })
            })
            .collect();
        let first = usize::try_from(*leaders.first()?).ok().filter(|id| *id > 0)?;
        (Some(first) != but && leaders.iter().all(|id| *id == leaders[0])).then_some(first)
    }

    fn wait_for_controller(&self, but: Option<usize>) -> usize {
        let mut found = None;
        eventually("a controller is elected", || {
            found = self.controller(but);
            found.is_some()
        });
        found.unwrap()
    }

    /// The number of live brokers according to broker `asked`.
    fn live_brokers(&self, asked: usize) -> usize {
        let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
        try_call::<Metadata, _>(self.broker(asked).address, 9, &request, |response| response.brokers.len()).unwrap_or(0)
    }

    fn create(&self, asked: usize, name: &str) {
        let topic =
            CreatableTopic { name: name.into(), num_partitions: 2, replication_factor: 3, ..Default::default() };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        eventually(&format!("topic {name} is created"), || {
            let code = try_call::<CreateTopics, _>(self.broker(asked).address, 4, &request, |response| {
                response.topics[0].error_code
            });
            // The topic may already exist if an earlier response was lost.
            matches!(code, Some(0 | 36))
        });
    }

    /// A partition's leader and ISR size, according to any running broker.
    fn leader(&self, partition: i32) -> Option<(usize, usize)> {
        let request = MetadataRequest { topics: None, ..Default::default() };
        self.addresses().into_iter().find_map(|(_, address)| {
            let (leader, isr) = try_call::<Metadata, _>(address, 9, &request, |response| {
                let topic = response.topics.iter().find(|topic| topic.name.as_deref() == Some(TOPIC))?;
                let found = topic.partitions.iter().find(|found| found.partition_index == partition)?;
                Some((found.leader_id, found.isr_nodes.len()))
            })??;
            Some((usize::try_from(leader).ok().filter(|id| self.is_running(*id))?, isr))
        })
    }

    /// Produces records until `more` additional ones are acknowledged.
    fn produce(&mut self, more: usize) {
        let wanted = self.acked.len() + more;
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while self.acked.len() < wanted {
            assert!(Instant::now() < deadline, "only {} of {wanted} records were acknowledged", self.acked.len());
            self.sent += 1;
            let value = format!("record {}", self.sent);
            let partition = i32::try_from(self.sent % 2).unwrap();
            let Some((leader, _)) = self.leader(partition) else {
                std::thread::sleep(Duration::from_millis(50));
                continue;
            };
            let bytes = batch(&[&value]);
            let request = produce(TOPIC, partition, -1, &bytes);
            let code = try_call::<Produce, _>(self.broker(leader).address, 7, &request, |response| {
                response.responses[0].partition_responses[0].error_code
            });
            match code {
                Some(0) => {
                    self.acked.insert(value);
                }
                _ => std::thread::sleep(Duration::from_millis(50)),
            }
        }
    }

    /// Every record that can be read.
    fn read(&self) -> BTreeSet<String> {
        let mut all = BTreeSet::new();
        for partition in 0..2 {
            let mut offset = 0;
            let deadline = Instant::now() + RECOVERY_TIMEOUT;
            loop {
                assert!(Instant::now() < deadline, "partition {partition} cannot be read beyond {offset}");
                let Some((leader, _)) = self.leader(partition) else { continue };
                let request = fetch(TOPIC, partition, offset, 8 << 20, 0);
                let found = try_call::<Fetch, _>(self.broker(leader).address, 6, &request, |response| {
                    let found = &response.responses[0].partitions[0];
                    let bytes = match &found.records {
                        Some(Records::Bytes(bytes)) => bytes.to_vec(),
                        _ => Vec::new(),
                    };
                    (found.error_code, found.high_watermark, bytes)
                });
                let Some((0, high_watermark, bytes)) = found else { continue };
                for found in batches(&bytes) {
                    let Ok((header, bytes)) = found else { break };
                    for record in &records::decode(bytes, 1 << 30).unwrap() {
                        all.insert(String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap());
                    }
                    offset = header.base_offset + i64::from(header.last_offset_delta) + 1;
                }
                if offset >= high_watermark {
                    break;
                }
            }
        }
        all
    }

    fn check(&self) {
        let read = self.read();
        let lost: Vec<&String> = self.acked.difference(&read).collect();
        assert!(lost.is_empty(), "{} of {} acknowledged records are lost: {lost:?}", lost.len(), self.acked.len());
    }
}

/// Sends one request on a new connection and reads the response. Returns `None` on an I/O error or timeout.
fn try_call<A: Api, T>(
    address: SocketAddr,
    version: i16,
    request: &A::Request<'_>,
    look: impl FnOnce(&A::Response<'_>) -> T,
) -> Option<T> {
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(3))).ok()?;
    stream.write_all(&frame::<A>(version, request, 7)).ok()?;
    let mut length = [0; 4];
    stream.read_exact(&mut length).ok()?;
    let mut bytes = vec![0; usize::try_from(i32::from_be_bytes(length)).ok()?];
    stream.read_exact(&mut bytes).ok()?;
    let mut reader = Reader::new(&bytes);
    let flexible = version >= <A::Response<'_> as Message<'_>>::FLEXIBLE_FROM;
    assert_eq!(decode_response(&mut reader, A::KEY, flexible), Ok(7));
    Some(look(&<A::Response<'_> as Message<'_>>::read(&bytes[reader.position()..], version).unwrap()))
}

fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn brokers_of_one_ensemble_are_a_cluster_that_outlives_its_controllers() {
    let dir = tempfile::tempdir().unwrap();
    let mut zookeeper = start_zookeeper(dir.path());
    let mut cluster = Cluster::new(dir.path(), connect_to(&zookeeper));
    eventually("three brokers are live", || (1..=3).all(|id| cluster.live_brokers(id) == 3));
    let first = cluster.wait_for_controller(None);
    // Any broker forwards requests to the controller.
    let other = first % 3 + 1;
    cluster.create(other, TOPIC);
    cluster.produce(20);

    // The controller dies.
    cluster.kill(first);
    cluster.produce(20);
    let second = cluster.wait_for_controller(Some(first));
    assert_ne!(second, first);
    cluster.start(first);
    eventually("three brokers are live after the restart", || cluster.live_brokers(second) == 3);
    cluster.create(first, "made-later");

    // ZooKeeper is down for longer than the session timeout.
    zookeeper.restart(Duration::from_millis(2 * SESSION_MS));
    cluster.produce(20);
    let third = cluster.wait_for_controller(None);
    cluster.create(third % 3 + 1, "made-after-zookeeper");

    // The controller is paused for longer than its session timeout, and is no longer the controller when it resumes.
    let pid = cluster.broker(third).pid();
    kill_process(pid, Signal::STOP).unwrap();
    cluster.paused = Some(third);
    cluster.wait_for_controller(Some(third));
    cluster.produce(20);
    kill_process(pid, Signal::CONT).unwrap();
    cluster.paused = None;
    let fourth = cluster.wait_for_controller(None);
    eventually("three brokers are live after the pause", || (1..=3).all(|id| cluster.live_brokers(id) == 3));
    cluster.create(third, "made-at-last");
    cluster.produce(20);
    eventually("all replicas are in sync", || (0..2).all(|at| cluster.leader(at).is_some_and(|(_, isr)| isr == 3)));
    cluster.check();

    // A clean shutdown hands over the controller role, and all records survive a restart of the whole cluster.
    let log_of = |cluster: &Cluster, id: usize| read_server_log(&cluster.dir.join(format!("node-{id}")));
    assert!(log_of(&cluster, fourth).contains("elected controller in ZooKeeper with epoch"));
    assert_eq!(cluster.brokers[fourth - 1].take().unwrap().stop(), Some(0));
    cluster.wait_for_controller(Some(fourth));
    for id in (1..=3).filter(|id| *id != fourth) {
        assert_eq!(cluster.brokers[id - 1].take().unwrap().stop(), Some(0));
    }
    (1..=3).for_each(|id| cluster.start(id));
    eventually("three brokers are live after the full restart", || (1..=3).all(|id| cluster.live_brokers(id) == 3));
    cluster.produce(10);
    cluster.check();
}

#[test]
fn the_leader_of_an_ensemble_of_three_dies_and_then_again_together_with_the_controller() {
    let dir = tempfile::tempdir().unwrap();
    let mut servers = start_ensemble(dir.path());
    let addresses = servers.each_ref().map(|server| server.address.clone());
    let mut cluster = Cluster::new(dir.path(), format!("zookeeper.connect={}/kq", addresses.join(",")));
    cluster.create(1, TOPIC);
    cluster.produce(10);
    for round in 0..2 {
        let controller = cluster.wait_for_controller(None);
        let mut leader = None;
        eventually("the ensemble has a leader", || {
            leader = servers.iter().position(|server| server.status().contains("Mode: leader"));
            leader.is_some()
        });
        let leader = &mut servers[leader.unwrap()];
        leader.kill();
        if round == 1 {
            cluster.kill(controller);
        }
        cluster.produce(10);
        cluster.create(controller % 3 + 1, &format!("made-in-round-{round}"));
        leader.restart(Duration::ZERO);
    }
    cluster.check();
}

/// ZooKeeper is down for longer than the client library waits. After its restart it keeps every session and ephemeral
/// node for a full session timeout, so no other broker could become the controller during that time.
#[test]
fn the_controller_keeps_its_session_after_an_outage() {
    // A restarted server must accept the session within this time, also on a busy machine.
    const LONG_MS: u64 = 12_000;
    let dir = tempfile::tempdir().unwrap();
    let mut zookeeper = launch(dir.path(), vec![format!("maxSessionTimeout={LONG_MS}")]);
    zookeeper.wait();
    let mut cluster = Cluster::with_session(dir.path(), connect_to(&zookeeper), LONG_MS);
    eventually("three brokers are live", || (1..=3).all(|id| cluster.live_brokers(id) == 3));
    let controller = cluster.wait_for_controller(None);
    cluster.create(controller, TOPIC);
    cluster.produce(5);
    zookeeper.restart(Duration::from_millis(LONG_MS * 7 / 5 + 1_500));
    cluster.create(controller % 3 + 1, "made-after-the-outage");
    let current = cluster.wait_for_controller(None);
    let log = read_server_log(&dir.path().join(format!("node-{controller}")));
    assert_eq!(current, controller, "{log}");
    assert!(!log.contains("in ZooKeeper with epoch 2"), "the controller epoch should not change: {log}");
    cluster.produce(5);
    cluster.check();
}

/// Forwards connections to `server`, but breaks one at the first request that names each of `paths`.
fn proxy_that_breaks_at(
    server: &Server,
    paths: &'static [&'static str],
) -> (SocketAddr, Arc<Mutex<Vec<&'static str>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let pending = Arc::new(Mutex::new(paths.to_vec()));
    let target = server.address.clone();
    let shared = Arc::clone(&pending);
    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let mut upstream = TcpStream::connect(&target).unwrap();
            let mut responses = upstream.try_clone().unwrap();
            let mut to_client = client.try_clone().unwrap();
            std::thread::spawn(move || std::io::copy(&mut responses, &mut to_client));

            let pending = Arc::clone(&shared);
            std::thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(length @ 1..) = client.read(&mut buffer) {
                    let text = String::from_utf8_lossy(&buffer[..length]);
                    let is_first = pending.lock().unwrap().extract_if(.., |path| text.contains(*path)).count() > 0;
                    if is_first || upstream.write_all(&buffer[..length]).is_err() {
                        break;
                    }
                }
                let _ = client.shutdown(Shutdown::Both);
                let _ = upstream.shutdown(Shutdown::Both);
            });
        }
    });
    (address, pending)
}

#[test]
fn a_start_outlasts_broken_connections() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let (proxy, pending) = proxy_that_breaks_at(&zookeeper, &["/kq/test", "/brokers/topics", "/cluster/id"]);
    let connect = format!("zookeeper.connect={proxy}/kq/test");
    let broker = Broker::run(command(dir.path(), &["node.id=1", &connect]), dir.path());
    assert!(pending.lock().unwrap().is_empty(), "{pending:?}");
    assert_eq!(broker.stop(), Some(0));
}

#[test]
fn directories_and_ensembles_that_do_not_belong_together_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let one = dir.path().join("one");
    let two = dir.path().join("two");
    let connect = connect_to(&zookeeper);
    assert_eq!(Broker::run(command(&one, &["node.id=1", &connect]), &one).stop(), Some(0));
    // The directory cannot be used without ZooKeeper.
    let (code, why) = run_to_exit(command(&one, &["node.id=1"]));
    assert!(code == Some(1) && why.contains("(hint: set zookeeper.connect)"), "{why}");
    // It cannot be used with a different chroot either.
    let elsewhere = format!("zookeeper.connect={}/other", zookeeper.address);
    let (code, why) = run_to_exit(command(&one, &["node.id=1", &elsewhere]));
    assert!(code == Some(1) && why.contains("this ZooKeeper path holds no cluster"), "{why}");
    // A node with its own metadata log cannot switch to ZooKeeper.
    assert_eq!(Broker::run(command(&two, &["node.id=2"]), &two).stop(), Some(0));
    let (code, why) = run_to_exit(command(&two, &["node.id=2", &connect]));
    assert!(code == Some(1) && why.contains("belong to another cluster"), "{why}");
    let nobody = ["node.id=3", "zookeeper.connect=127.0.0.1:1", "zookeeper.connection.timeout.ms=300"];
    let (code, why) = run_to_exit(command(&dir.path().join("three"), &nobody));
    assert!(code == Some(1) && why.contains("did not respond within 300 ms"), "{why}");
    assert_eq!(Broker::run(command(&one, &["node.id=1", &connect]), &one).stop(), Some(0));
}

#[test]
fn only_a_node_with_the_digest_login_can_read_the_protected_znodes() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let connect = connect_to(&zookeeper);
    let node = |id: &str, login: &str| {
        let login = format!("zookeeper.digest.login={login}");
        command(&dir.path().join(id), &[&format!("node.id={id}"), &connect, "zookeeper.set.acl=true", &login])
    };
    let first = Broker::run(node("1", "kq:secret"), &dir.path().join("1"));
    let without_login = command(&dir.path().join("2"), &["node.id=2", &connect]);
    for stranger in [without_login, node("2", "kq:guess")] {
        let (code, why) = run_to_exit(stranger);
        assert!(code == Some(1) && !why.contains("guess"), "{why}");
    }
    assert_eq!(Broker::run(node("2", "kq:secret"), &dir.path().join("2")).stop(), Some(0));
    assert!(!first.server_log().contains("kq:secret"));
}

#[test]
fn a_change_that_an_old_tool_writes_to_zookeeper_is_reported_once() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = start_zookeeper(dir.path());
    let broker = Broker::start(dir.path(), &["node.id=1", &connect_to(&zookeeper)]);
    let paths = [
        "/config/topics/orders",
        "/brokers/topics/orders",
        "/brokers/topics/billing",
        "/admin/delete_topics/orders",
        "/admin/reassign_partitions",
    ];
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
        let client = Client::connect(&zookeeper.address).await.unwrap();
        let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
        for path in paths {
            client.mkdir(&format!("/kq/test{path}"), &options).await.unwrap();
            broker.wait_for_log(&format!(" znode={path}\n"));
        }
    });
    assert_eq!(broker.server_log().matches("WARN  ignoring a change that a Kafka tool").count(), paths.len());
    assert_eq!(broker.metric("kqd_log_messages_suppressed_total"), Some(0.0));
}
