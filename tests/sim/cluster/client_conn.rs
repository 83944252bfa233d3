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
    pub fn new(someone: AnyClient, room: usize) -> ClientConn {
        ClientConn {
            client: someone,
            location: room,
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
            AnyClient::Admin(_)
            | AnyClient::QuorumAdmin(_)
            | AnyClient::Reassigner(_)
            | AnyClient::Observer(_)
            | AnyClient::ConfigAdmin(_) => Target::Anyone,
        }
    }
}

impl Cluster {
    /// Connects to a random broker.
    pub(super) fn bootstrap(&mut self, seat: usize) {
        if self.clients[seat].conn.is_some() {
            return;
        }
        let stage = match self.clients[seat].target() {
            Target::Broker(host) => return self.connect_client(seat, host, Stage::Connected),
            Target::Anyone => Stage::Connected,
            _ => Stage::LookingUp,
        };
        let host = self.rng.below(self.brokers as i64) as usize;
        self.connect_client(seat, host, stage);
    }

    /// Connects to a node.
    pub(super) fn connect_client(&mut self, seat: usize, host: usize, stage: Stage) {
        let conn = self.connect(Initiator::Client(seat), host, DATA_PORT, self.now);
        let known = &mut self.clients[seat];
        (known.stage, known.conn, known.asked, known.answered) = (stage, Some(conn), 0, 0);
        let at = self.now + self.rng.below(5);
        self.at(at, Event::Wake { seat, conn });
    }

    /// Connects a client to its new target, without a lookup if one was made before.
    fn reroute(&mut self, seat: usize, conn: u64) {
        let known = self.clients[seat].routes.get(&self.clients[seat].target()).copied();
        match known {
            Some(host) if self.conns.get(&conn).is_some_and(|conn| conn.far == host) => {
                self.at(self.now + 1, Event::Wake { seat, conn });
            }
            Some(host) => {
                self.leave(seat);
                self.connect_client(seat, host, Stage::Connected);
            }
            None => {
                self.leave(seat);
                self.bootstrap(seat);
            }
        }
    }

    /// Closes the client's connection.
    pub(super) fn leave(&mut self, seat: usize) {
        let Some(conn) = self.clients[seat].conn.take() else { return };
        self.clients[seat].client.client().disconnected();
        match self.clients[seat].client {
            // Commits have no sequence numbers, so the broker cannot detect a delayed one.
            AnyClient::Committer(_) => self.hang_up_at_once(conn),
            _ => self.hang_up(conn),
        }
    }

    /// Handles the loss of a client's connection.
    pub(super) fn cut_off(&mut self, seat: usize, conn: u64) {
        if self.clients[seat].conn != Some(conn) {
            return;
        }
        self.clients[seat].conn = None;
        self.clients[seat].client.client().disconnected();
        let at = self.now + 1 + self.rng.below(20);
        self.at(at, Event::Bootstrap { seat });
    }

    pub(super) fn request_timed_out(&mut self, seat: usize, conn: u64, asked: u64) {
        if self.clients[seat].conn == Some(conn) && self.clients[seat].answered < asked {
            self.leave(seat);
            self.at(self.now + 1, Event::Bootstrap { seat });
        }
    }

    pub(super) fn wake(&mut self, seat: usize, conn: u64) {
        if self.clients[seat].conn != Some(conn) {
            return;
        }
        match self.clients[seat].stage {
            Stage::Connected => self.call(seat, conn, |client, cx| client.act(cx)),
            Stage::LookingUp if self.clients[seat].asked > self.clients[seat].answered => {}
            Stage::LookingUp => {
                let needs = self.clients[seat].target();
                self.call(seat, conn, |_, cx| ask(&needs, cx));
            }
        }
    }

    /// Delivers a response to a client.
    pub(super) fn answered(&mut self, seat: usize, conn: u64, bytes: &[u8]) {
        if self.clients[seat].conn != Some(conn) {
            return;
        }
        for byte in bytes {
            self.summary.fingerprint = (self.summary.fingerprint ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
        self.clients[seat].answered += 1;
        if self.clients[seat].stage == Stage::Connected {
            return self.call(seat, conn, |client, cx| client.reply(cx, bytes));
        }
        let found = match self.clients[seat].target() {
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
        let here = self.conns.get(&conn).map(|conn| conn.far);
        let found = found.and_then(|node| usize::try_from(node - 1).ok()).filter(|host| *host < self.hosts.len());
        let target = self.clients[seat].target();
        self.clients[seat].routes.extend(found.map(|host| (target, host)));
        match found {
            Some(host) if Some(host) == here => {
                self.clients[seat].stage = Stage::Connected;
                self.at(self.now, Event::Wake { seat, conn });
            }
            Some(host) => {
                self.leave(seat);
                self.connect_client(seat, host, Stage::Connected);
            }
            None if self.rng.one_in(3) => {
                self.leave(seat);
                let at = self.now + 1 + self.rng.below(20);
                self.at(at, Event::Bootstrap { seat });
            }
            None => {
                let at = self.now + 5 + self.rng.below(20);
                self.at(at, Event::Wake { seat, conn });
            }
        }
    }

    /// Whether the node is a stale leader of the client's partition.
    fn is_stale_leader(&self, seat: usize, host: usize) -> bool {
        self.partition_id_of(seat).is_some_and(|place| self.invariants.is_stale_leader(host, place))
    }

    fn partition_id_of(&self, seat: usize) -> Option<PartitionId> {
        match self.clients[seat].target() {
            Target::LeaderOf(topic, partition) => self.topics[topic].id.map(|id| (id, partition)),
            Target::CoordinatorOf(group) => self.invariants.of_offsets(partition_of(&group, self.offsets_partitions())),
            _ => None,
        }
    }

    fn call(&mut self, seat: usize, conn: u64, act: impl FnOnce(&mut dyn Client, &mut Cx<'_>)) {
        if let AnyClient::ShareConsumer(consumer) = &mut self.clients[seat].client {
            consumer.conn = conn;
        }
        if matches!(self.clients[seat].client, AnyClient::ShareConsumer(_) | AnyClient::ShareAdmin(_)) {
            self.observe_share_leaders();
        }
        let changes_target = matches!(self.clients[seat].client, AnyClient::TxnWriter(_) | AnyClient::TxnReader(_));
        let target = changes_target.then(|| self.clients[seat].target());
        // A producer may have several requests in flight, so the current state counts too.
        let produces = matches!(self.clients[seat].client, AnyClient::Producer(_) | AnyClient::TxnWriter(_));
        let far = self.conns.get(&conn).map(|conn| conn.far).filter(|_| produces);
        let deposed = self.clients[seat].asked_deposed || far.is_some_and(|host| self.is_stale_leader(seat, host));
        let place = self.partition_id_of(seat);
        let began_late = far.zip(place).is_some_and(|(host, place)| self.invariants.began_late(host, place));
        let someone = &mut self.clients[seat].client;
        // Producers without acks=all stop too: the final checks do not wait for them, and their writes keep followers
        // busy.
        let rests = self.faults_ended
            && match someone {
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
        act(someone.client(), &mut cx);
        let (frames, wake_in, hang_up, elsewhere) = (cx.frames, cx.wake_in, cx.hang_up, cx.wrong_node);
        if let AnyClient::Observer(observer) = someone
            && let Some(Err(what)) = observer.take_view().map(|news| self.invariants.record_observation(&news))
        {
            self.oracle.violated(what);
        }
        if let AnyClient::Admin(admin) = someone
            && let Some(place) = admin.take_deleted()
            && let Some(conn) = self.conns.get(&conn)
        {
            self.invariants.deleted(conn.far, place);
        }
        if let AnyClient::TxnWriter(writer) = someone
            && let Some(bytes) = writer.take_late_frame()
            && let Some(host) = far
        {
            self.delay_request(host, bytes);
        }
        if hang_up.is_some() || elsewhere {
            self.leave(seat);
            let at = self.now + hang_up.unwrap_or(1);
            return self.at(at, Event::Bootstrap { seat });
        }
        if target.is_some_and(|target| target != self.clients[seat].target()) {
            return self.reroute(seat, conn);
        }
        if !frames.is_empty() {
            let host = self.conns.get(&conn).map(|conn| conn.far);
            self.clients[seat].asked_deposed = host.is_some_and(|host| self.is_stale_leader(seat, host));
        }
        for bytes in frames {
            self.clients[seat].asked += 1;
            let asked = self.clients[seat].asked;
            self.post(conn, Direction::ToServer, Packet::Frame(bytes));
            let at = self.now + REQUEST_TIMEOUT_MS + self.rng.below(REQUEST_TIMEOUT_MS);
            self.at(at, Event::RequestTimeout { seat, conn, asked });
        }
        if let Some(wake_in) = wake_in {
            self.at(self.now + wake_in.max(1), Event::Wake { seat, conn });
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
