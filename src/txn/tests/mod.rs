//! Tests of the transaction coordinator, and the fixture that they share.

mod end;
mod init;
mod limits;
mod overflow;
mod partitions;
mod record;
mod timers;

use super::entry::Producer;
use super::record::NO_PRODUCER_ID;
use super::{
    AddPartitions, Command, Cx, Description, Markers, Outcome, Protocol, Record, Reply, Shard, State, Token,
    TopicPartition,
};
use crate::record::Metadata;
use kq_base::types::{ErrorCode, Millis, Partition, ProducerId};
use kq_config::{BrokerSettings, TransactionSettings};
use std::collections::BTreeMap;
use std::ops::Range;

const ID: &str = "payments";
/// The first producer id that the fixture hands out.
const PID: ProducerId = 100;
const TIMEOUT_MS: i32 = 60_000;
const START: Millis = 1_000_000;
const PROTOCOLS: [Protocol; 2] = [Protocol::V1, Protocol::V2];

/// A shard with its context, its log, and the replies and markers that it has released.
struct Fixture {
    shard: Shard,
    settings: TransactionSettings,
    now: Millis,
    level: i16,
    record_bytes_max: usize,
    producer_ids: Range<ProducerId>,
    log: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    replies: BTreeMap<Token, Reply>,
    markers: Vec<Markers>,
    last_token: Token,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture {
            shard: Shard::default(),
            settings: BrokerSettings::default().transactions,
            now: START,
            level: 2,
            record_bytes_max: 1 << 20,
            producer_ids: PID..PID + 1_000,
            log: Vec::new(),
            replies: BTreeMap::new(),
            markers: Vec::new(),
            last_token: 0,
        }
    }

    /// A fixture in which [`ID`] is initialized with [`PID`] and this epoch.
    fn at_epoch(epoch: i16) -> Fixture {
        let mut fixture = Fixture::new();
        fixture.producer_ids.start += 1;
        fixture.log.push(stored(ID, Metadata { epoch, ..empty() }).encode());
        fixture.fail_over();
        fixture
    }

    /// Like [`Fixture::at_epoch`], with a transaction over partitions 0 and 1.
    fn ongoing(epoch: i16, protocol: Protocol) -> Fixture {
        let mut fixture = Fixture::at_epoch(epoch);
        assert_eq!(fixture.submit(add((PID, epoch), &[0, 1], protocol)), added(2));
        fixture
    }

    fn run(&mut self, operation: impl FnOnce(&mut Shard, &mut Cx<'_>) -> Outcome) {
        let mut cx = Cx {
            now: self.now,
            written_at: self.now,
            settings: &self.settings,
            level: self.level,
            record_bytes_max: self.record_bytes_max,
            producer_ids: &mut self.producer_ids,
        };
        let outcome = operation(&mut self.shard, &mut cx);
        for (key, value) in outcome.records.iter().map(|record| self.shard.encode(record)) {
            assert!(key.len() + value.as_ref().map_or(0, Vec::len) <= self.record_bytes_max);
            self.log.push((key, value));
        }
        for (token, reply) in outcome.replies {
            assert_eq!(self.replies.insert(token, reply), None, "request {token} was answered twice");
        }
        self.markers.extend(outcome.markers);
    }

    fn send(&mut self, id: &str, command: Command) -> Token {
        self.last_token += 1;
        let token = self.last_token;
        self.run(|shard, cx| shard.submit(cx, token, id, command));
        token
    }

    /// Submits a command that must be answered at once.
    fn submit_as(&mut self, id: &str, command: Command) -> Reply {
        let token = self.send(id, command);
        self.replies.get(&token).cloned().expect("a reply")
    }

    fn submit(&mut self, command: Command) -> Reply {
        self.submit_as(ID, command)
    }

    /// Checks the reply to a command that must write no record and no marker.
    #[track_caller]
    fn check_unchanged(&mut self, command: Command, expected: Reply) {
        let before = (self.log.len(), self.markers.len(), self.describe());
        assert_eq!(self.submit(command), expected);
        assert_eq!((self.log.len(), self.markers.len(), self.describe()), before);
    }

    #[track_caller]
    fn check_refused(&mut self, command: Command, code: ErrorCode) {
        self.check_unchanged(command, Reply::Refused(code));
    }

    fn describe(&mut self) -> Description {
        match self.submit(Command::Describe) {
            Reply::Described(description) => *description,
            other => panic!("{other:?}"),
        }
    }

    /// Reports the markers of the one decided transaction as written, and returns them.
    fn write_markers(&mut self) -> Markers {
        assert_eq!(self.markers.len(), 1);
        let markers = self.markers.remove(0);
        self.run(|shard, cx| shard.markers_written(cx, &markers));
        markers
    }

    fn advance(&mut self, ms: Millis) {
        self.now += ms;
        if self.shard.deadline().is_some_and(|at| at <= self.now) {
            self.run(Shard::wake);
        }
    }

    /// Replaces the shard with one that is loaded from the log.
    fn fail_over(&mut self) {
        self.shard = Shard::default();
        self.markers.clear();
        for (key, value) in &self.log {
            self.shard.replay_encoded(key, value.as_deref()).unwrap();
        }
        assert_eq!(self.shard.deadline(), None, "no timer runs during a load");
        self.run(Shard::loaded);
    }

    fn records(&self) -> Vec<Record> {
        self.log.iter().map(|(key, value)| Record::decode(key, value.as_deref()).unwrap().unwrap()).collect()
    }

    fn logged_states(&self) -> Vec<State> {
        self.records().into_iter().filter_map(|record| Some(record.metadata?.state)).collect()
    }
}

fn empty() -> Metadata {
    Metadata {
        producer_id: PID,
        epoch: 0,
        previous_producer_id: NO_PRODUCER_ID,
        next_producer_id: NO_PRODUCER_ID,
        timeout_ms: TIMEOUT_MS,
        state: State::Empty,
        partitions: BTreeMap::new(),
        update_time: START,
        start_time: -1,
        client_version: 0,
    }
}

fn stored(id: &str, metadata: Metadata) -> Record {
    Record { transactional_id: id.to_owned(), version: 1, metadata: Some(metadata) }
}

fn topic_partitions(indexes: &[Partition]) -> Vec<TopicPartition> {
    indexes.iter().map(|index| ("orders".to_owned(), *index)).collect()
}

fn init(current: Option<Producer>) -> Command {
    Command::Init { timeout_ms: TIMEOUT_MS, current }
}

fn request((producer_id, epoch): Producer, indexes: &[Partition], protocol: Protocol) -> AddPartitions {
    AddPartitions { producer_id, epoch, partitions: topic_partitions(indexes), verify_only: false, protocol }
}

fn add(producer: Producer, indexes: &[Partition], protocol: Protocol) -> Command {
    Command::Add(request(producer, indexes, protocol))
}

fn verify(producer: Producer, indexes: &[Partition]) -> Command {
    Command::Add(AddPartitions { verify_only: true, ..request(producer, indexes, Protocol::V1) })
}

fn commit((producer_id, epoch): Producer, protocol: Protocol) -> Command {
    Command::End { producer_id, epoch, commit: true, protocol }
}

fn abort((producer_id, epoch): Producer, protocol: Protocol) -> Command {
    Command::End { producer_id, epoch, commit: false, protocol }
}

fn producer(id: ProducerId, epoch: i16) -> Reply {
    Reply::Producer { id, epoch }
}

fn added(count: usize) -> Reply {
    Reply::Added(vec![ErrorCode::None; count])
}

/// The markers of the transaction that [`Fixture::ongoing`] begins.
fn markers(epoch: i16, commit: bool, protocol: Protocol) -> Markers {
    let partitions = topic_partitions(&[0, 1]);
    Markers { transactional_id: ID.to_owned(), producer_id: PID, epoch, commit, protocol, partitions }
}
