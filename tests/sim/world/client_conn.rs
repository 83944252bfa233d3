//! Client connections in a cluster. Each client has one connection at a time, to its partition's leader or its group's
//! coordinator. It looks that node up again after a wrong-node error or a timeout. Transactional clients
//! reconnect whenever their next request needs another node.

use super::host::DATA_PORT;
use super::net::{Direction, Initiator, Packet};
use super::{CLIENT_LOCATIONS, Cluster, Event};
use crate::checks::oracle::PartitionId;
use crate::faults::DelicateState;
use crate::operators::admin::Admin;
use crate::operators::config_admin::ConfigAdmin;
use crate::operators::quorum_admin::QuorumAdmin;
use crate::operators::reassigner::Reassigner;
use crate::operators::restore::Restorer;
use crate::rng::Rng;
use crate::workloads::auditor::Auditor;
use crate::workloads::client::{Client, Cx, Topic, read};
use crate::workloads::committer::Committer;
use crate::workloads::consumer::Consumer;
use crate::workloads::deleter::Deleter;
use crate::workloads::leader_poller::LeaderPoller;
use crate::workloads::member::Member;
use crate::workloads::observer::Observer;
use crate::workloads::producer::Producer;
use crate::workloads::shares::{self, ShareAdmin, ShareConsumer, ShareMember};
use crate::workloads::streams::{self, StreamsMember};
use crate::workloads::transactions::{OffsetReader, TxnReader, TxnWriter};
use kq::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use kq::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use kq_base::types::{Millis, NodeId};
use kq_group::partition_of;
use std::collections::BTreeMap;

const METADATA_VERSION: i16 = 12;
const COORDINATOR_VERSION: i16 = 4;
/// FindCoordinator's key type for transactional ids.
const TRANSACTION_KEY: i8 = 1;
/// Minimum request timeout, after which the client disconnects, in milliseconds. The maximum is twice this.
const REQUEST_TIMEOUT_MS: Millis = 250;
/// Maximum delay of a late request, in milliseconds. It spans the end of a transaction and most of the next.
const LATE_MS_MAX: Millis = 150;
/// The factor by which producers slow down after the passing faults, which keeps the long checks cheap.
const CALM_PACE: Millis = 3;

macro_rules! clients {
    ($($name:ident($kind:ty),)*) => {
        pub enum AnyClient {
            $($name($kind),)*
            Member(Box<Member>),
        }

        impl AnyClient {
            pub fn client(&mut self) -> &mut dyn Client {
                match self {
                    $(AnyClient::$name(client) => client,)*
                    AnyClient::Member(client) => &mut **client,
                }
            }
        }
    };
}

clients! {
    Producer(Producer), Consumer(Consumer), Committer(Committer), Auditor(Auditor), Observer(Observer),
    Deleter(Deleter),
    TxnWriter(TxnWriter), TxnReader(TxnReader), OffsetReader(OffsetReader), LeaderPoller(LeaderPoller),
    ShareAdmin(ShareAdmin), ShareMember(ShareMember), ShareConsumer(ShareConsumer), StreamsMember(StreamsMember),
    Admin(Admin), Reassigner(Reassigner), QuorumAdmin(QuorumAdmin), ConfigAdmin(ConfigAdmin), Restorer(Restorer),
}

impl AnyClient {
    fn is_operator(&self) -> bool {
        use AnyClient::*;
        matches!(self, Admin(_) | Reassigner(_) | QuorumAdmin(_) | ConfigAdmin(_) | Restorer(_))
    }

    /// A forwarded request that the controller does not answer fails by a disconnect, and so does one with `acks=0`.
    pub fn may_be_disconnected(&self) -> bool {
        self.is_operator() || matches!(self, AnyClient::ShareAdmin(_) | AnyClient::Producer(Producer { acks: 0, .. }))
    }

    /// Whether the requests of a closed connection are lost. They have no sequence numbers, so a broker could not detect
    /// a delayed one.
    fn loses_late_requests(&self) -> bool {
        use AnyClient::*;
        match self {
            Admin(admin) => admin.deletes_groups,
            Producer(producer) => producer.acks == 0,
            _ => matches!(self, Committer(_) | Deleter(_) | StreamsMember(_) | Member(_)),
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
    rng: Rng,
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
    fn target(&self) -> Target {
        match &self.client {
            AnyClient::Producer(producer) => Target::LeaderOf(producer.of().0, producer.of().1),
            AnyClient::Consumer(consumer) => Target::LeaderOf(consumer.of().0, consumer.of().1),
            AnyClient::Deleter(deleter) => Target::LeaderOf(deleter.topic, 0),
            AnyClient::Committer(committer) => Target::CoordinatorOf(committer.group()),
            AnyClient::Member(member) => Target::CoordinatorOf(member.group.clone()),
            AnyClient::Auditor(auditor) => Target::CoordinatorOf(auditor.group.clone()),
            AnyClient::TxnWriter(writer) => writer.target(),
            AnyClient::TxnReader(reader) => reader.target(),
            AnyClient::OffsetReader(reader) => Target::CoordinatorOf(reader.group.clone()),
            AnyClient::ShareAdmin(_) | AnyClient::ShareMember(_) => Target::CoordinatorOf(shares::GROUP.to_owned()),
            AnyClient::ShareConsumer(consumer) => Target::LeaderOf(consumer.topic, consumer.partition),
            AnyClient::StreamsMember(_) => Target::CoordinatorOf(streams::GROUP.to_owned()),
            AnyClient::LeaderPoller(poller) => Target::Broker(poller.host),
            _ => Target::Anyone,
        }
    }
}

impl Cluster {
    pub fn add_client(&mut self, mut client: AnyClient) {
        let mut rng = self.scenario.stream(client.client().name());
        let location = self.hosts.len() + rng.below(CLIENT_LOCATIONS);
        let at = self.now + rng.below(60);
        self.at(at, Event::Bootstrap { client_index: self.clients.len() });
        let stage = Stage::LookingUp;
        let routes = BTreeMap::new();
        let conn = ClientConn {
            client,
            location,
            rng,
            stage,
            conn: None,
            asked: 0,
            answered: 0,
            asked_deposed: false,
            routes,
        };
        self.clients.push(conn);
    }

    /// Drops a client's connection with all that is in flight on it, and opens another.
    pub fn reconnect(&mut self, client_index: usize) {
        if let Some(conn) = self.clients[client_index].conn.take() {
            self.clients[client_index].client.client().disconnected();
            self.hang_up_at_once(conn);
        }
        self.at(self.now, Event::Bootstrap { client_index });
    }

    /// Wakes the clients after a time in which they had no work, or were silenced.
    pub fn resume_clients(&mut self, is_busy: bool) {
        self.busy = is_busy;
        (0..self.clients.len()).for_each(|client_index| self.reconnect(client_index));
    }

    /// Connects to a random broker.
    pub fn bootstrap(&mut self, client_index: usize) {
        if self.clients[client_index].conn.is_some() {
            return;
        }
        let stage = match self.clients[client_index].target() {
            Target::Broker(host) => return self.connect_client(client_index, host, Stage::Connected),
            Target::Anyone => Stage::Connected,
            _ => Stage::LookingUp,
        };
        let mut host = self.rng.below(self.brokers as i64) as usize;
        // Where waits are checked, a client does not back off from all brokers because one has refused it. Kafka's do not either.
        if self.oracle.is_fault_free && self.hosts[host].process.is_none() {
            host = (host + 1) % self.brokers;
        }
        self.connect_client(client_index, host, stage);
    }

    /// Connects to a node.
    pub fn connect_client(&mut self, client_index: usize, host: usize, stage: Stage) {
        let conn = self.connect(Initiator::Client(client_index), host, DATA_PORT, self.now);
        let known = &mut self.clients[client_index];
        known.stage = stage;
        known.conn = Some(conn);
        known.asked = 0;
        known.answered = 0;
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
    pub fn leave(&mut self, client_index: usize) {
        let Some(conn) = self.clients[client_index].conn.take() else { return };
        self.clients[client_index].client.client().disconnected();
        match self.clients[client_index].client.loses_late_requests() {
            true => self.hang_up_at_once(conn),
            false => self.hang_up(conn),
        }
    }

    /// Handles the loss of a client's connection.
    pub fn cut_off(&mut self, client_index: usize, conn: u64) {
        if self.clients[client_index].conn != Some(conn) {
            return;
        }
        self.clients[client_index].conn = None;
        self.clients[client_index].client.client().disconnected();
        if self.clients[client_index].client.loses_late_requests() {
            self.hang_up_at_once(conn);
        }
        let at = self.now + 1 + self.rng.below(20 * self.scenario.pace);
        self.at(at, Event::Bootstrap { client_index });
    }

    pub fn request_timed_out(&mut self, client_index: usize, conn: u64, asked: u64) {
        if self.clients[client_index].conn == Some(conn) && self.clients[client_index].answered < asked {
            self.leave(client_index);
            self.at(self.now + 1, Event::Bootstrap { client_index });
        }
    }

    pub fn wake(&mut self, client_index: usize, conn: u64) {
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
    pub fn answered(&mut self, client_index: usize, conn: u64, bytes: &[u8]) {
        if self.clients[client_index].conn != Some(conn) {
            return;
        }
        self.fingerprint =
            (self.fingerprint ^ u64::from(kq_base::record::crc::crc32c(bytes))).wrapping_mul(0x100_0000_01b3);
        self.clients[client_index].answered += 1;
        if self.clients[client_index].stage == Stage::Connected {
            let acks_before = self.oracle.acks;
            self.call(client_index, conn, |client, cx| client.reply(cx, bytes));
            if self.oracle.acks > acks_before
                && let Some(server) = self.conns.get(&conn).map(|conn| conn.server)
            {
                self.enter_state(server, DelicateState::Acknowledgement);
            }
            return;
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
                let at = self.now + 5 + self.rng.below(20 * self.scenario.pace);
                self.at(at, Event::Wake { client_index, conn });
            }
        }
    }

    /// Whether the node is a stale leader of the client's partition.
    fn is_stale_leader(&self, client_index: usize, host: usize) -> bool {
        let Some(id) = self.partition_id_of(client_index) else { return false };
        let epochs =
            self.processes().filter_map(|(h, process)| Some((process.node.status().leadership(id.0, id.1)?.0, h)));
        epochs.max().is_some_and(|(_, latest)| latest != host) || self.invariants.is_stale_leader(host, id)
    }

    fn partition_id_of(&self, client_index: usize) -> Option<PartitionId> {
        match self.clients[client_index].target() {
            Target::LeaderOf(topic, partition) => self.topics[topic].id.map(|id| (id, partition)),
            Target::CoordinatorOf(group) => self
                .invariants
                .of_offsets(partition_of(&group, self.scenario.settings["offsets.topic.num.partitions"] as i32)),
            _ => None,
        }
    }

    fn call(&mut self, client_index: usize, conn: u64, act: impl FnOnce(&mut dyn Client, &mut Cx<'_>)) {
        if (self.is_silenced)(&self.clients[client_index].client) {
            return;
        }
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

        let ClientConn { client, rng, .. } = &mut self.clients[client_index];
        // Producers without acks=all stop too: the final checks do not wait for them.
        let rests = client.is_operator() || matches!(client, AnyClient::Producer(producer) if producer.acks != -1);
        let is_calm = self.faults.have_ended;
        let mut cx = Cx {
            now: self.now,
            rng,
            oracle: &mut self.oracle,
            topics: &mut self.topics,
            busy: self.busy && !(rests && is_calm),
            is_calm,
            commits_paused: self.commits_paused,
            pace: self.scenario.pace,
            load_pace: self.scenario.load_pace * if is_calm { CALM_PACE } else { 1 },
            frames: Vec::new(),
            wake_in: None,
            hang_up: None,
            wrong_node: false,
            stale_leader: deposed,
        };
        act(client.client(), &mut cx);
        let frames = cx.frames;
        let wake_in = cx.wake_in;
        let hang_up = cx.hang_up;
        let elsewhere = cx.wrong_node;
        if let AnyClient::Observer(observer) = client
            && let Some(Err(what)) = observer.take_view().map(|view| self.invariants.record_observation(view))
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
            let at = self.now + self.rng.below(LATE_MS_MAX);
            self.at(at, Event::LateRequest { host, bytes });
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
        // JoinGroup waits for the other members.
        let factor = if matches!(self.clients[client_index].client, AnyClient::Member(_)) { 2 } else { 1 };
        let timeout_ms = REQUEST_TIMEOUT_MS * factor * self.scenario.pace;
        for bytes in frames {
            self.clients[client_index].asked += 1;
            let asked = self.clients[client_index].asked;
            self.post(conn, Direction::ToServer, Packet::Frame(bytes));
            let at = self.now + timeout_ms + self.rng.below(timeout_ms);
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
