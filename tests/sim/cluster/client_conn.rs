//! Client connections in a cluster. Each client has one connection at a time, to its partition's leader or its group's
//! coordinator. It looks that node up again after a wrong-node error or a timeout. The clients of the transaction
//! simulation reconnect whenever their next request needs another node.

use super::committer::Committer;
use super::config_admin::ConfigAdmin;
use super::host::DATA_PORT;
use super::net::{Direction, Initiator, Packet};
use super::observer::Observer;
use super::quorum_admin::QuorumAdmin;
use super::reassigner::Reassigner;
use super::shares::{self, ShareAdmin, ShareConsumer, ShareMember};
use super::streams::{self, StreamsMember};
use super::tiering::Restorer;
use super::transactions::{OffsetReader, TxnReader, TxnWriter};
use super::{Cluster, Event};
use crate::admin::Admin;
use crate::client::{Client, Cx, Topic, read};
use crate::consumer::Consumer;
use crate::oracle::PartitionId;
use crate::producer::Producer;
use kq::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use kq::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use kq::group::partition_of;
use kq::types::{Millis, NodeId};
use std::collections::BTreeMap;

const METADATA_VERSION: i16 = 12;
const COORDINATOR_VERSION: i16 = 4;
/// FindCoordinator's key type for transactional ids.
const TRANSACTION_KEY: i8 = 1;
/// Minimum request timeout, after which the client disconnects, in milliseconds. The maximum is twice this.
const REQUEST_TIMEOUT_MS: Millis = 250;

/// A client of any kind.
pub enum AnyClient {
    /// Writes to one partition.
    Producer(Producer),
    /// Reads one partition.
    Consumer(Consumer),
    /// Creates and deletes topics.
    Admin(Admin),
    /// Commits offsets.
    Committer(Committer),
    /// Reassigns partitions.
    Reassigner(Reassigner),
    /// Fetches metadata.
    Observer(Observer),
    /// Changes quorum voters.
    QuorumAdmin(QuorumAdmin),
    /// Changes topic configs.
    ConfigAdmin(ConfigAdmin),
    /// Writes transactions.
    TxnWriter(TxnWriter),
    /// Reads one partition with `read_committed`.
    TxnReader(TxnReader),
    /// Fetches a group's offset with `require_stable`.
    OffsetReader(OffsetReader),
    /// Configures a share group and polls its lag.
    ShareAdmin(ShareAdmin),
    /// Sends the heartbeats of a share group's member.
    ShareMember(ShareMember),
    /// Acquires and acknowledges the records of one partition.
    ShareConsumer(ShareConsumer),
    /// Runs the tasks of a streams group.
    StreamsMember(StreamsMember),
    /// Restores topics from a backup.
    Restorer(Restorer),
}

impl AnyClient {
    pub fn client(&mut self) -> &mut dyn Client {
        match self {
            AnyClient::Producer(client) => client,
            AnyClient::Consumer(client) => client,
            AnyClient::Admin(client) => client,
            AnyClient::Committer(client) => client,
            AnyClient::Reassigner(client) => client,
            AnyClient::Observer(client) => client,
            AnyClient::QuorumAdmin(client) => client,
            AnyClient::ConfigAdmin(client) => client,
            AnyClient::TxnWriter(client) => client,
            AnyClient::TxnReader(client) => client,
            AnyClient::OffsetReader(client) => client,
            AnyClient::ShareAdmin(client) => client,
            AnyClient::ShareMember(client) => client,
            AnyClient::ShareConsumer(client) => client,
            AnyClient::StreamsMember(client) => client,
            AnyClient::Restorer(client) => client,
        }
    }
}

/// The node that a client must connect to.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    Anyone,
    /// The broker with this host index.
    Broker(usize),
    LeaderOf(usize, i32),
    CoordinatorOf(String),
    TxnCoordinatorOf(String),
}

/// Progress of the node lookup.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Looking up the target through any broker.
    LookingUp,
    /// Connected to the target.
    Connected,
}

/// A client and its connection state.
pub struct ClientConn {
    pub client: AnyClient,
    /// Network location.
    pub location: usize,
    stage: Stage,
    conn: Option<u64>,
    asked: u64,
    answered: u64,
    /// Whether the last request went to a stale leader or coordinator.
    asked_deposed: bool,
    /// The host that the last lookup found for each target.
    routes: BTreeMap<Target, usize>,
}

impl ClientConn {
    /// Creates a disconnected client.
    pub fn new(client: AnyClient, location: usize) -> ClientConn {
        ClientConn {
            client,
            location,
            stage: Stage::LookingUp,
            conn: None,
            asked: 0,
            answered: 0,
            asked_deposed: false,
            routes: BTreeMap::new(),
        }
    }

    fn target(&self) -> Target {
        match &self.client {
            AnyClient::Producer(producer) => Target::LeaderOf(producer.of().0, producer.of().1),
            AnyClient::Consumer(consumer) => Target::LeaderOf(consumer.of().0, consumer.of().1),
            AnyClient::Committer(committer) => Target::CoordinatorOf(committer.group()),
            AnyClient::TxnWriter(writer) => writer.target(),
            AnyClient::TxnReader(reader) => reader.target(),
            AnyClient::OffsetReader(reader) => Target::CoordinatorOf(reader.group.clone()),
            AnyClient::ShareAdmin(_) | AnyClient::ShareMember(_) => Target::CoordinatorOf(shares::GROUP.to_owned()),
            AnyClient::ShareConsumer(consumer) => Target::LeaderOf(shares::QUEUE, consumer.partition),
            AnyClient::StreamsMember(_) => Target::CoordinatorOf(streams::GROUP.to_owned()),
            AnyClient::Admin(_)
            | AnyClient::QuorumAdmin(_)
            | AnyClient::Reassigner(_)
            | AnyClient::Observer(_)
            | AnyClient::Restorer(_)
            | AnyClient::ConfigAdmin(_) => Target::Anyone,
        }
    }
}

impl Cluster {
    /// Connects to a random broker.
    pub(super) fn bootstrap(&mut self, client_index: usize) {
        if self.clients[client_index].conn.is_some() {
            return;
        }
        let stage = match self.clients[client_index].target() {
            Target::Broker(host) => return self.connect_client(client_index, host, Stage::Connected),
            Target::Anyone => Stage::Connected,
            _ => Stage::LookingUp,
        };
        let host = self.rng.below(self.brokers as i64) as usize;
        self.connect_client(client_index, host, stage);
    }

    /// Connects to a node.
    pub(super) fn connect_client(&mut self, client_index: usize, host: usize, stage: Stage) {
        let conn = self.connect(Initiator::Client(client_index), host, DATA_PORT, self.now);
        let known = &mut self.clients[client_index];
        (known.stage, known.conn, known.asked, known.answered) = (stage, Some(conn), 0, 0);
        let at = self.now + self.rng.below(5);
        self.at(at, Event::Wake { client_index, conn });
    }

    /// Connects a client to its new target, without a lookup if one was made before.
    fn reroute(&mut self, client_index: usize, conn: u64) {
        let known = self.clients[client_index].routes.get(&self.clients[client_index].target()).copied();
        match known {
            Some(host) if self.conns.get(&conn).is_some_and(|conn| conn.server == host) => {
                self.at(self.now + 1, Event::Wake { client_index, conn });
            }
            Some(host) => {
                self.leave(client_index);
                self.connect_client(client_index, host, Stage::Connected);
            }
            None => {
                self.leave(client_index);
                self.bootstrap(client_index);
            }
        }
    }

    /// Closes the client's connection.
    pub(super) fn leave(&mut self, client_index: usize) {
        let Some(conn) = self.clients[client_index].conn.take() else { return };
        self.clients[client_index].client.client().disconnected();
        match self.clients[client_index].client {
            // Commits and heartbeats have no sequence numbers, so the broker cannot detect a delayed one.
            AnyClient::Committer(_) | AnyClient::StreamsMember(_) => self.hang_up_at_once(conn),
            _ => self.hang_up(conn),
        }
    }

    /// Handles the loss of a client's connection.
    pub(super) fn cut_off(&mut self, client_index: usize, conn: u64) {
        if self.clients[client_index].conn != Some(conn) {
            return;
        }
        self.clients[client_index].conn = None;
        self.clients[client_index].client.client().disconnected();
        let at = self.now + 1 + self.rng.below(20);
        self.at(at, Event::Bootstrap { client_index });
    }

    pub(super) fn request_timed_out(&mut self, client_index: usize, conn: u64, asked: u64) {
        if self.clients[client_index].conn == Some(conn) && self.clients[client_index].answered < asked {
            self.leave(client_index);
            self.at(self.now + 1, Event::Bootstrap { client_index });
        }
    }

    pub(super) fn wake(&mut self, client_index: usize, conn: u64) {
        if self.clients[client_index].conn != Some(conn) {
            return;
        }
        match self.clients[client_index].stage {
            Stage::Connected => self.call(client_index, conn, |client, cx| client.act(cx)),
            Stage::LookingUp if self.clients[client_index].asked > self.clients[client_index].answered => {}
            Stage::LookingUp => {
                let needs = self.clients[client_index].target();
                self.call(client_index, conn, |_, cx| ask(&needs, cx));
            }
        }
    }

    /// Delivers a response to a client.
    pub(super) fn answered(&mut self, client_index: usize, conn: u64, bytes: &[u8]) {
        if self.clients[client_index].conn != Some(conn) {
            return;
        }
        for byte in bytes {
            self.summary.fingerprint = (self.summary.fingerprint ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
        self.clients[client_index].answered += 1;
        if self.clients[client_index].stage == Stage::Connected {
            return self.call(client_index, conn, |client, cx| client.reply(cx, bytes));
        }
        let found = match self.clients[client_index].target() {
            Target::LeaderOf(topic, partition) => {
                let response: MetadataResponse<'_> = read(bytes, METADATA_VERSION);
                if let Err(what) = self.invariants.check_metadata(&response) {
                    self.oracle.violated(what);
                }
                leader(&response, &self.topics[topic], partition)
            }
            Target::CoordinatorOf(_) | Target::TxnCoordinatorOf(_) => {
                let response: FindCoordinatorResponse<'_> = read(bytes, COORDINATOR_VERSION);
                response.coordinators.first().filter(|found| found.error_code == 0).map(|found| found.node_id)
            }
            Target::Anyone | Target::Broker(_) => None,
        };
        let here = self.conns.get(&conn).map(|conn| conn.server);
        let found = found.and_then(|node| usize::try_from(node - 1).ok()).filter(|host| *host < self.hosts.len());
        let target = self.clients[client_index].target();
        self.clients[client_index].routes.extend(found.map(|host| (target, host)));
        match found {
            Some(host) if Some(host) == here => {
                self.clients[client_index].stage = Stage::Connected;
                self.at(self.now, Event::Wake { client_index, conn });
            }
            Some(host) => {
                self.leave(client_index);
                self.connect_client(client_index, host, Stage::Connected);
            }
            None if self.rng.one_in(3) => {
                self.leave(client_index);
                let at = self.now + 1 + self.rng.below(20);
                self.at(at, Event::Bootstrap { client_index });
            }
            None => {
                let at = self.now + 5 + self.rng.below(20);
                self.at(at, Event::Wake { client_index, conn });
            }
        }
    }

    /// Whether the node is a stale leader of the client's partition.
    fn is_stale_leader(&self, client_index: usize, host: usize) -> bool {
        self.partition_id_of(client_index)
            .is_some_and(|partition_id| self.invariants.is_stale_leader(host, partition_id))
    }

    fn partition_id_of(&self, client_index: usize) -> Option<PartitionId> {
        match self.clients[client_index].target() {
            Target::LeaderOf(topic, partition) => self.topics[topic].id.map(|id| (id, partition)),
            Target::CoordinatorOf(group) => self.invariants.of_offsets(partition_of(&group, self.offsets_partitions())),
            _ => None,
        }
    }

    fn call(&mut self, client_index: usize, conn: u64, act: impl FnOnce(&mut dyn Client, &mut Cx<'_>)) {
        if let AnyClient::ShareConsumer(consumer) = &mut self.clients[client_index].client {
            consumer.conn = conn;
        }
        if matches!(self.clients[client_index].client, AnyClient::ShareConsumer(_) | AnyClient::ShareAdmin(_)) {
            self.observe_share_leaders();
        }
        let changes_target =
            matches!(self.clients[client_index].client, AnyClient::TxnWriter(_) | AnyClient::TxnReader(_));
        let target = changes_target.then(|| self.clients[client_index].target());
        // A producer may have several requests in flight, so the current state counts too.
        let produces = matches!(self.clients[client_index].client, AnyClient::Producer(_) | AnyClient::TxnWriter(_));
        let server = self.conns.get(&conn).map(|conn| conn.server).filter(|_| produces);
        let deposed = self.clients[client_index].asked_deposed
            || server.is_some_and(|host| self.is_stale_leader(client_index, host));
        let partition_id = self.partition_id_of(client_index);
        let began_late =
            server.zip(partition_id).is_some_and(|(host, partition_id)| self.invariants.began_late(host, partition_id));
        let client = &mut self.clients[client_index].client;
        // Producers without acks=all stop too: the final checks do not wait for them, and their writes keep followers
        // busy.
        let rests = self.faults_ended
            && match client {
                AnyClient::Admin(_)
                | AnyClient::QuorumAdmin(_)
                | AnyClient::Reassigner(_)
                | AnyClient::ConfigAdmin(_) => true,
                AnyClient::Producer(producer) => !producer.wants_all(),
                _ => false,
            };
        let mut cx = Cx {
            now: self.now,
            rng: &mut self.rng,
            oracle: &mut self.oracle,
            topics: &mut self.topics,
            busy: self.busy && !rests,
            commits_paused: false,
            pace: 1,
            frames: Vec::new(),
            wake_in: None,
            hang_up: None,
            wrong_node: false,
            stale_leader: deposed,
            began_late,
        };
        act(client.client(), &mut cx);
        let (frames, wake_in, hang_up, elsewhere) = (cx.frames, cx.wake_in, cx.hang_up, cx.wrong_node);
        if let AnyClient::Observer(observer) = client
            && let Some(Err(what)) = observer.take_view().map(|view| self.invariants.record_observation(&view))
        {
            self.oracle.violated(what);
        }
        if let AnyClient::Admin(admin) = client
            && let Some(partition_id) = admin.take_deleted()
            && let Some(conn) = self.conns.get(&conn)
        {
            self.invariants.deleted(conn.server, partition_id);
        }
        if let AnyClient::TxnWriter(writer) = client
            && let Some(bytes) = writer.take_late_frame()
            && let Some(host) = server
        {
            self.delay_request(host, bytes);
        }
        if hang_up.is_some() || elsewhere {
            self.leave(client_index);
            let at = self.now + hang_up.unwrap_or(1);
            return self.at(at, Event::Bootstrap { client_index });
        }
        if target.is_some_and(|target| target != self.clients[client_index].target()) {
            return self.reroute(client_index, conn);
        }
        if !frames.is_empty() {
            let host = self.conns.get(&conn).map(|conn| conn.server);
            self.clients[client_index].asked_deposed =
                host.is_some_and(|host| self.is_stale_leader(client_index, host));
        }
        for bytes in frames {
            self.clients[client_index].asked += 1;
            let asked = self.clients[client_index].asked;
            self.post(conn, Direction::ToServer, Packet::Frame(bytes));
            let at = self.now + REQUEST_TIMEOUT_MS + self.rng.below(REQUEST_TIMEOUT_MS);
            self.at(at, Event::RequestTimeout { client_index, conn, asked });
        }
        if let Some(wake_in) = wake_in {
            self.at(self.now + wake_in.max(1), Event::Wake { client_index, conn });
        }
    }
}

fn ask(needs: &Target, cx: &mut Cx<'_>) {
    match needs {
        Target::LeaderOf(topic, _) => {
            let name = cx.topics[*topic].name.clone();
            let topic = MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
            cx.send(METADATA_VERSION, &MetadataRequest { topics: Some(vec![topic]), ..Default::default() });
        }
        Target::CoordinatorOf(group) => {
            let coordinator_keys = vec![group.clone().into()];
            cx.send(COORDINATOR_VERSION, &FindCoordinatorRequest { coordinator_keys, ..Default::default() });
        }
        Target::TxnCoordinatorOf(transactional_id) => {
            let coordinator_keys = vec![transactional_id.clone().into()];
            let request = FindCoordinatorRequest { key_type: TRANSACTION_KEY, coordinator_keys, ..Default::default() };
            cx.send(COORDINATOR_VERSION, &request);
        }
        Target::Anyone | Target::Broker(_) => {}
    }
}

/// The partition's leader according to a Metadata response, if the topic id matches.
fn leader(response: &MetadataResponse<'_>, topic: &Topic, partition: i32) -> Option<NodeId> {
    let found = response.topics.first().filter(|found| found.error_code == 0 && Some(found.topic_id) == topic.id)?;
    let found = found.partitions.iter().find(|found| found.partition_index == partition)?;
    let leader = Some(found.leader_id).filter(|leader| *leader >= 0)?;
    response.brokers.iter().any(|broker| broker.node_id == leader).then_some(leader)
}
