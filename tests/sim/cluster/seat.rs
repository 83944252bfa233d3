//! Client connections in a cluster. Each client has one connection at a time, to its partition's leader or its group's
//! coordinator. It looks that node up again after a wrong-node error or a timeout.

use super::committer::Committer;
use super::elector::Elector;
use super::host::DATA_PORT;
use super::mover::Mover;
use super::net::{Near, Parcel, Way};
use super::observer::Observer;
use super::tuner::Tuner;
use super::{Cluster, Event};
use crate::admin::Admin;
use crate::client::{Client, Cx, Topic, read};
use crate::consumer::Consumer;
use crate::oracle::Place;
use crate::producer::Producer;
use kq::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use kq::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use kq::group::partition_of;
use kq::types::{Millis, NodeId};

const METADATA_VERSION: i16 = 12;
const COORDINATOR_VERSION: i16 = 4;
/// Minimum request timeout, after which the client disconnects, in milliseconds. The maximum is twice this.
const IMPATIENT_MS: Millis = 250;

/// A client of any kind.
pub enum Someone {
    /// Writes to one partition.
    Producer(Producer),
    /// Reads one partition.
    Consumer(Consumer),
    /// Creates and deletes topics.
    Admin(Admin),
    /// Commits offsets.
    Committer(Committer),
    /// Reassigns partitions.
    Mover(Mover),
    /// Fetches metadata.
    Observer(Observer),
    /// Changes quorum voters.
    Elector(Elector),
    /// Changes topic configs.
    Tuner(Tuner),
}

impl Someone {
    pub fn client(&mut self) -> &mut dyn Client {
        match self {
            Someone::Producer(client) => client,
            Someone::Consumer(client) => client,
            Someone::Admin(client) => client,
            Someone::Committer(client) => client,
            Someone::Mover(client) => client,
            Someone::Observer(client) => client,
            Someone::Elector(client) => client,
            Someone::Tuner(client) => client,
        }
    }
}

/// The node that a client must connect to.
enum Needs {
    Anyone,
    LeaderOf(usize, i32),
    CoordinatorOf(String),
}

/// Progress of the node lookup.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Looking up the target through any broker.
    Asking,
    /// Connected to the target.
    There,
}

/// A client and its connection state.
pub struct Seat {
    pub someone: Someone,
    /// Network location.
    pub room: usize,
    stage: Stage,
    conn: Option<u64>,
    asked: u64,
    answered: u64,
    /// Whether the last request went to a stale leader or coordinator.
    asked_deposed: bool,
}

impl Seat {
    /// Creates a disconnected client.
    pub fn new(someone: Someone, room: usize) -> Seat {
        Seat { someone, room, stage: Stage::Asking, conn: None, asked: 0, answered: 0, asked_deposed: false }
    }

    fn needs(&self) -> Needs {
        match &self.someone {
            Someone::Producer(producer) => Needs::LeaderOf(producer.of().0, producer.of().1),
            Someone::Consumer(consumer) => Needs::LeaderOf(consumer.of().0, consumer.of().1),
            Someone::Committer(committer) => Needs::CoordinatorOf(committer.group()),
            Someone::Admin(_) | Someone::Elector(_) | Someone::Mover(_) | Someone::Observer(_) | Someone::Tuner(_) => {
                Needs::Anyone
            }
        }
    }
}

impl Cluster {
    /// Connects to a random broker.
    pub(super) fn seek(&mut self, seat: usize) {
        if self.seats[seat].conn.is_some() {
            return;
        }
        let stage = match self.seats[seat].needs() {
            Needs::Anyone => Stage::There,
            _ => Stage::Asking,
        };
        let host = self.chance.below(self.brokers as i64) as usize;
        self.sit_down(seat, host, stage);
    }

    /// Connects to a node.
    pub(super) fn sit_down(&mut self, seat: usize, host: usize, stage: Stage) {
        let conn = self.connect(Near::Seat(seat), host, DATA_PORT, self.now);
        let known = &mut self.seats[seat];
        (known.stage, known.conn, known.asked, known.answered) = (stage, Some(conn), 0, 0);
        let at = self.now + self.chance.below(5);
        self.at(at, Event::Wake { seat, conn });
    }

    /// Closes the client's connection.
    pub(super) fn leave(&mut self, seat: usize) {
        let Some(conn) = self.seats[seat].conn.take() else { return };
        self.seats[seat].someone.client().disconnected();
        match self.seats[seat].someone {
            // Commits have no sequence numbers, so the broker cannot detect a delayed one.
            Someone::Committer(_) => self.hang_up_at_once(conn),
            _ => self.hang_up(conn),
        }
    }

    /// Handles the loss of a client's connection.
    pub(super) fn cut_off(&mut self, seat: usize, conn: u64) {
        if self.seats[seat].conn != Some(conn) {
            return;
        }
        self.seats[seat].conn = None;
        self.seats[seat].someone.client().disconnected();
        let at = self.now + 1 + self.chance.below(20);
        self.at(at, Event::Seek { seat });
    }

    pub(super) fn impatient(&mut self, seat: usize, conn: u64, asked: u64) {
        if self.seats[seat].conn == Some(conn) && self.seats[seat].answered < asked {
            self.leave(seat);
            self.at(self.now + 1, Event::Seek { seat });
        }
    }

    pub(super) fn wake(&mut self, seat: usize, conn: u64) {
        if self.seats[seat].conn != Some(conn) {
            return;
        }
        match self.seats[seat].stage {
            Stage::There => self.call(seat, conn, |client, cx| client.act(cx)),
            Stage::Asking if self.seats[seat].asked > self.seats[seat].answered => {}
            Stage::Asking => {
                let needs = self.seats[seat].needs();
                self.call(seat, conn, |_, cx| ask(&needs, cx));
            }
        }
    }

    /// Delivers a response to a client.
    pub(super) fn answered(&mut self, seat: usize, conn: u64, bytes: &[u8]) {
        if self.seats[seat].conn != Some(conn) {
            return;
        }
        for byte in bytes {
            self.summary.fingerprint = (self.summary.fingerprint ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
        self.seats[seat].answered += 1;
        if self.seats[seat].stage == Stage::There {
            return self.call(seat, conn, |client, cx| client.reply(cx, bytes));
        }
        let found = match self.seats[seat].needs() {
            Needs::LeaderOf(topic, partition) => {
                let response: MetadataResponse<'_> = read(bytes, METADATA_VERSION);
                if let Err(what) = self.witness.heard(&response) {
                    self.oracle.violated(what);
                }
                leader(&response, &self.topics[topic], partition)
            }
            Needs::CoordinatorOf(_) => {
                let response: FindCoordinatorResponse<'_> = read(bytes, COORDINATOR_VERSION);
                response.coordinators.first().filter(|found| found.error_code == 0).map(|found| found.node_id)
            }
            Needs::Anyone => None,
        };
        let here = self.conns.get(&conn).map(|conn| conn.far);
        match found.and_then(|node| usize::try_from(node - 1).ok()).filter(|host| *host < self.hosts.len()) {
            Some(host) if Some(host) == here => {
                self.seats[seat].stage = Stage::There;
                self.at(self.now, Event::Wake { seat, conn });
            }
            Some(host) => {
                self.leave(seat);
                self.sit_down(seat, host, Stage::There);
            }
            None if self.chance.one_in(3) => {
                self.leave(seat);
                let at = self.now + 1 + self.chance.below(20);
                self.at(at, Event::Seek { seat });
            }
            None => {
                let at = self.now + 5 + self.chance.below(20);
                self.at(at, Event::Wake { seat, conn });
            }
        }
    }

    /// Whether the node is a stale leader of the client's partition.
    fn is_deposed(&self, seat: usize, host: usize) -> bool {
        self.place_of(seat).is_some_and(|place| self.witness.is_deposed(host, place))
    }

    fn place_of(&self, seat: usize) -> Option<Place> {
        let seated = &self.seats[seat];
        let of = |(topic, partition): (usize, i32)| self.topics[topic].id.map(|id| (id, partition));
        match &seated.someone {
            Someone::Consumer(consumer) => of(consumer.of()),
            Someone::Producer(producer) => of(producer.of()),
            Someone::Committer(committer) => {
                self.witness.of_offsets(partition_of(&committer.group(), self.offsets_partitions()))
            }
            _ => None,
        }
    }

    fn call(&mut self, seat: usize, conn: u64, act: impl FnOnce(&mut dyn Client, &mut Cx<'_>)) {
        // A producer has several requests in flight, so the current state counts too.
        let asks_many = matches!(self.seats[seat].someone, Someone::Producer(_));
        let far = self.conns.get(&conn).map(|conn| conn.far).filter(|_| asks_many);
        let deposed = self.seats[seat].asked_deposed || far.is_some_and(|host| self.is_deposed(seat, host));
        let place = self.place_of(seat);
        let began_late = far.zip(place).is_some_and(|(host, place)| self.witness.began_late(host, place));
        let someone = &mut self.seats[seat].someone;
        // Producers without acks=all stop too: the final checks do not wait for them, and their writes keep followers
        // busy.
        let rests = self.calm
            && match someone {
                Someone::Admin(_) | Someone::Elector(_) | Someone::Mover(_) | Someone::Tuner(_) => true,
                Someone::Producer(producer) => !producer.wants_all(),
                _ => false,
            };
        let mut cx = Cx {
            now: self.now,
            chance: &mut self.chance,
            oracle: &mut self.oracle,
            topics: &mut self.topics,
            busy: self.busy && !rests,
            rests: false,
            pace: 1,
            frames: Vec::new(),
            wake_in: None,
            hang_up: None,
            elsewhere: false,
            deposed,
            began_late,
        };
        act(someone.client(), &mut cx);
        let (frames, wake_in, hang_up, elsewhere) = (cx.frames, cx.wake_in, cx.hang_up, cx.elsewhere);
        if let Someone::Observer(observer) = someone
            && let Some(Err(what)) = observer.take_news().map(|news| self.witness.noted(&news))
        {
            self.oracle.violated(what);
        }
        if let Someone::Admin(admin) = someone
            && let Some(place) = admin.take_deleted()
            && let Some(conn) = self.conns.get(&conn)
        {
            self.witness.deleted(conn.far, place);
        }
        if hang_up.is_some() || elsewhere {
            self.leave(seat);
            let at = self.now + hang_up.unwrap_or(1);
            return self.at(at, Event::Seek { seat });
        }
        if !frames.is_empty() {
            let host = self.conns.get(&conn).map(|conn| conn.far);
            self.seats[seat].asked_deposed = host.is_some_and(|host| self.is_deposed(seat, host));
        }
        for bytes in frames {
            self.seats[seat].asked += 1;
            let asked = self.seats[seat].asked;
            self.post(conn, Way::There, Parcel::Frame(bytes));
            let at = self.now + IMPATIENT_MS + self.chance.below(IMPATIENT_MS);
            self.at(at, Event::Impatient { seat, conn, asked });
        }
        if let Some(wake_in) = wake_in {
            self.at(self.now + wake_in.max(1), Event::Wake { seat, conn });
        }
    }
}

fn ask(needs: &Needs, cx: &mut Cx<'_>) {
    match needs {
        Needs::LeaderOf(topic, _) => {
            let name = cx.topics[*topic].name.clone();
            let topic = MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
            cx.send(METADATA_VERSION, &MetadataRequest { topics: Some(vec![topic]), ..Default::default() });
        }
        Needs::CoordinatorOf(group) => {
            let coordinator_keys = vec![group.clone().into()];
            cx.send(COORDINATOR_VERSION, &FindCoordinatorRequest { coordinator_keys, ..Default::default() });
        }
        Needs::Anyone => {}
    }
}

/// The partition's leader according to a Metadata response, if the topic id matches.
fn leader(response: &MetadataResponse<'_>, topic: &Topic, partition: i32) -> Option<NodeId> {
    let found = response.topics.first().filter(|found| found.error_code == 0 && Some(found.topic_id) == topic.id)?;
    let found = found.partitions.iter().find(|found| found.partition_index == partition)?;
    let leader = Some(found.leader_id).filter(|leader| *leader >= 0)?;
    response.brokers.iter().any(|broker| broker.node_id == leader).then_some(leader)
}
