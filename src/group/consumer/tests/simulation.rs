//! Seeded simulation of twenty clients of both protocols, with lost requests and responses, pauses, crashes,
//! coordinator restarts and topic changes. No two clients may ever consume the same partition, and once the faults
//! stop, every subscribed partition must be consumed by a subscriber.
//!
//! Clients follow the protocol: they stop consuming a revoked partition before acknowledging it, and stop consuming
//! altogether after a session timeout without a response.

use super::TopicTable;
use super::script_runner::{settings, subscription};
use crate::command::{Identity, Join, Leaver, Sync};
use crate::consumer::describe::GroupState;
use crate::consumer::member::{held_partitions, without_epochs};
use crate::consumer::{record, *};
use crate::rng::Rng;
use crate::{Alarm, Cx, GroupReply, NO_OVERRIDES, Refusal, Topics};
use kq_base::types::{Epoch, ErrorCode, Millis, TopicId, Uuid};
use kq_base::wire::consumer_protocol::ConsumerProtocolAssignment;
use kq_config::{GroupSettings, MigrationPolicy};
use std::collections::{BTreeMap, BTreeSet};

const CLIENTS: usize = 20;
const STEPS: usize = 250;
const SESSION_MS: i64 = 20_000;
/// Longer than two session timeouts: a client that lost a response may take one to learn of a revocation and another to
/// acknowledge it.
const REBALANCE_MS: i32 = 60_000;
/// Heartbeat interval once the faults have stopped.
const HEARTBEAT_INTERVAL_MS: i64 = 4_000;
const TOPICS: [&str; 4] = ["a1", "a2", "b1", "b2"];

#[derive(Clone, Copy, PartialEq, Debug)]
enum Kind {
    Consumer,
    Cooperative,
    Eager,
}

/// A classic client's next request.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Next {
    Join,
    Sync,
    Heartbeat,
}

#[derive(Clone, Debug)]
struct Client {
    kind: Kind,
    /// Reused only when the same client rejoins.
    id: String,
    instance_id: Option<String>,
    is_on: bool,
    epoch: Epoch,
    names: BTreeSet<String>,
    regex: String,
    /// Whether the subscription must be sent again.
    subscription_changed: bool,
    reads: Partitions,
    /// The latest assignment. The client revokes first and reports its owned partitions in the next request.
    may_read: Partitions,
    response_lost: bool,
    last_answer: Millis,
    next: Next,
}

struct Simulation {
    seed: u64,
    rng: Rng,
    now: Millis,
    settings: GroupSettings,
    topics: TopicTable,
    next_topic: u8,
    next_id: usize,
    group: ConsumerGroup,
    log: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    alarms: BTreeSet<(Millis, Alarm)>,
    clients: Vec<Client>,
    faults_disabled: bool,
}

impl Simulation {
    fn new(seed: u64) -> Simulation {
        let mut settings = settings();
        settings.consumer.session_timeout_ms = SESSION_MS as i32;
        settings.consumer.migration_policy = MigrationPolicy::Upgrade;
        let mut world = Simulation {
            seed,
            rng: Rng(seed.wrapping_mul(0xd134_2543_de82_ef95) ^ 0x848),
            now: 1_000_000,
            settings,
            topics: TopicTable::default(),
            next_topic: 0,
            next_id: 0,
            group: ConsumerGroup::new("g"),
            log: Vec::new(),
            alarms: BTreeSet::new(),
            clients: Vec::new(),
            faults_disabled: false,
        };
        world.settings.consumer.assignment_interval_ms = if world.rng.one_in(2) { 1_000 } else { 0 };
        for name in TOPICS {
            world.make_topic(name);
        }
        for at in 0..CLIENTS {
            let kind = match world.rng.below(4) {
                0 => Kind::Cooperative,
                1 => Kind::Eager,
                _ => Kind::Consumer,
            };
            let client = Client {
                kind,
                id: String::new(),
                instance_id: world.rng.one_in(3).then(|| format!("i{at}")),
                is_on: false,
                epoch: 0,
                names: BTreeSet::new(),
                regex: String::new(),
                subscription_changed: true,
                reads: Partitions::new(),
                may_read: Partitions::new(),
                response_lost: false,
                last_answer: 0,
                next: Next::Join,
            };
            world.clients.push(client);
        }
        world
    }

    fn make_topic(&mut self, name: &str) {
        self.next_topic += 1;
        let partitions = 1 + self.rng.below(9);
        self.topics.put(name, Uuid([self.next_topic; 16]), partitions);
    }

    fn cx<'a>(now: Millis, settings: &'a GroupSettings, topics: &'a TopicTable) -> Cx<'a> {
        Cx { now, written_at: now, settings, own: NO_OVERRIDES, topics, fresh: Uuid::ZERO, record_bytes_max: 1 << 20 }
    }

    fn done<A>(&mut self, decision: Decision<A>) -> A {
        assert!(decision.reply.becomes.is_none(), "downgrades are disabled");
        for record in &decision.records {
            let (key, value) = record.encode("g");
            let decoded = record::decode(&key, value.as_deref())
                .expect("the record decodes")
                .expect("the record type is known")
                .1;
            self.group.replay(&decoded);
            self.log.push((key, value));
        }
        self.alarms.extend(decision.alarms);
        decision.reply.reply
    }

    fn advance(&mut self, ms: i64) {
        let end = self.now + ms;
        while let Some((at, alarm)) = self.alarms.first().cloned().filter(|(at, _)| *at <= end) {
            self.alarms.pop_first();
            self.now = self.now.max(at);
            self.expire_clients();
            let decision = self.group.alarm(&Self::cx(self.now, &self.settings, &self.topics), &alarm);
            self.done(decision);
        }
        self.now = end;
        self.expire_clients();
    }

    /// Resets every client that has had no response for a session timeout.
    fn expire_clients(&mut self) {
        for client in self.clients.iter_mut().filter(|client| client.is_on) {
            if self.now >= client.last_answer + SESSION_MS {
                client.reset();
            }
        }
    }

    fn restart(&mut self) {
        self.group = ConsumerGroup::new("g");
        for (key, value) in &self.log {
            let record =
                record::decode(key, value.as_deref()).expect("the record decodes").expect("the record type is known").1;
            self.group.replay(&record);
        }
        self.alarms = self.group.loaded(&Self::cx(self.now, &self.settings, &self.topics)).into_iter().collect();
    }

    fn assert_exclusive_ownership(&self) {
        let mut seen: BTreeMap<(TopicId, i32), usize> = BTreeMap::new();
        for (at, client) in self.clients.iter().enumerate() {
            for (topic, partitions) in &client.reads {
                for partition in partitions {
                    if let Some(other) = seen.insert((*topic, *partition), at) {
                        panic!(
                            "seed {}: {topic}-{partition} has two consumers\n{:#?}\n{client:#?}",
                            self.seed, self.clients[other]
                        );
                    }
                }
            }
        }
    }

    fn subscribe(&mut self, at: usize) {
        let use_regex = self.rng.one_in(3);
        let names = self.rng.below(1_usize << TOPICS.len());
        let client = &mut self.clients[at];
        client.names.clear();
        client.regex.clear();
        client.subscription_changed = true;
        if use_regex && client.kind == Kind::Consumer {
            client.regex = ["a.*", "b[0-9]", ".*"][names % 3].to_owned();
        } else {
            let wanted = TOPICS.iter().enumerate().filter(|(bit, _)| names & 1 << bit != 0);
            client.names = wanted.map(|(_, name)| (*name).to_owned()).collect();
        }
    }

    fn switch_on(&mut self, at: usize) {
        self.subscribe(at);
        self.next_id += 1;
        let client = &mut self.clients[at];
        client.id = format!("m{}", self.next_id);
        client.is_on = true;
        client.reset();
        client.last_answer = self.now;
    }

    /// Runs one protocol step of one client.
    fn act(&mut self, at: usize) {
        let client = self.clients[at].clone();
        match client.kind {
            Kind::Consumer => self.act_consumer(at, client),
            _ => self.act_classic(at, client),
        }
    }

    fn lost(&mut self) -> bool {
        !self.faults_disabled && self.rng.one_in(12)
    }

    fn act_consumer(&mut self, at: usize, mut client: Client) {
        // Stop consuming revoked partitions before acknowledging the revocation.
        client.reads = client.may_read.clone();
        self.clients[at].reads = client.reads.clone();
        let joins = client.epoch == JOIN_EPOCH;
        let is_full = joins || client.response_lost || client.subscription_changed;
        let request = Heartbeat {
            member_id: client.id.clone(),
            member_epoch: client.epoch,
            instance_id: client.instance_id.clone(),
            rebalance_timeout_ms: if is_full { REBALANCE_MS } else { -1 },
            topic_names: is_full.then(|| client.names.clone()),
            topic_regex: is_full.then(|| client.regex.clone()),
            owned: Some(client.reads.clone()),
            client_id: "c".to_owned(),
            ..Heartbeat::default()
        };
        if self.lost() {
            return self.clients[at].response_lost = true;
        }
        let cx = Self::cx(self.now, &self.settings, &self.topics);
        check_heartbeat(&cx, 1, "g", &request).expect("the request is valid");
        let result = self.group.heartbeat(&cx, &request).map(|decision| self.done(decision));
        if self.lost() {
            return self.clients[at].response_lost = true;
        }
        let client = &mut self.clients[at];
        client.response_lost = false;
        match result {
            Ok(reply) => {
                client.last_answer = self.now;
                client.subscription_changed = false;
                client.epoch = reply.member_epoch;
                if let Some(assignment) = reply.assignment {
                    // Consume new partitions immediately, and revoked ones until the next heartbeat.
                    client.may_read = assignment.clone();
                    for (topic, partitions) in assignment {
                        client.reads.entry(topic).or_default().extend(partitions);
                    }
                }
            }
            Err(refusal) => self.refused(at, refusal),
        }
    }

    fn act_classic(&mut self, at: usize, mut client: Client) {
        let is_response_lost = self.lost();
        let cx = Self::cx(self.now, &self.settings, &self.topics);
        match client.next {
            Next::Join => {
                client.reads = match client.kind {
                    Kind::Eager => Partitions::new(),
                    _ => client.may_read.clone(),
                };
                client.may_read = client.reads.clone();
                self.clients[at] = client.clone();
                if is_response_lost {
                    return;
                }
                let names = client.names.iter().cloned().collect::<Vec<_>>().join(",");
                let join = Join {
                    // A starting static client has no member id. The coordinator finds it by instance id.
                    member_id: match client.epoch {
                        0 if client.instance_id.is_some() => String::new(),
                        _ => client.id.clone(),
                    },
                    instance_id: client.instance_id.clone(),
                    session_timeout_ms: SESSION_MS as i32,
                    rebalance_timeout_ms: REBALANCE_MS,
                    protocol_type: "consumer".to_owned(),
                    protocols: vec![("p".to_owned(), subscription(&names, &client.reads, &self.topics))],
                    ..Join::default()
                };
                self.next_id += 1;
                let cx = Cx { fresh: Uuid((self.next_id as u128 + (1 << 100)).to_be_bytes()), ..cx };
                let result = self.group.join(&cx, &join).map(|decision| self.done(decision));
                if self.lost() {
                    return;
                }
                match result {
                    Err(refusal) => self.refused(at, refusal),
                    Ok(reply) => {
                        let client = &mut self.clients[at];
                        client.last_answer = self.now;
                        client.id = reply.member_id;
                        client.epoch = reply.generation;
                        client.next = Next::Sync;
                    }
                }
            }
            Next::Sync => {
                let member_id = client.id.clone();
                let instance_id = client.instance_id.clone();
                let who = Identity { member_id, instance_id, generation: client.epoch };
                let sync = Sync { who, ..Sync::default() };
                if is_response_lost {
                    return;
                }
                let result = self.group.classic_sync(&cx, &sync).map(|decision| self.done(decision));
                if self.lost() {
                    return;
                }
                match result {
                    Err(refusal) => self.refused(at, refusal),
                    Ok(GroupReply::Refused(_)) => self.clients[at].next = Next::Join,
                    Ok(GroupReply::Sync(reply)) => {
                        let (_, assigned) =
                            ConsumerProtocolAssignment::from_bytes(&reply.assignment).expect("the assignment decodes");
                        let assigned = convert::by_id(convert::assigned(&assigned), &self.topics);
                        let client = &mut self.clients[at];
                        client.last_answer = self.now;
                        client.may_read = assigned.clone();
                        client.next = Next::Heartbeat;
                        for (topic, partitions) in assigned {
                            client.reads.entry(topic).or_default().extend(partitions);
                        }
                    }
                    Ok(other) => panic!("unexpected reply to SyncGroup: {other:?}"),
                }
            }
            Next::Heartbeat => {
                self.clients[at].reads = client.may_read.clone();
                if client.subscription_changed {
                    self.clients[at].subscription_changed = false;
                    self.clients[at].next = Next::Join;
                    return;
                }
                if is_response_lost {
                    return;
                }
                let member_id = client.id.clone();
                let instance_id = client.instance_id.clone();
                let beat = Identity { member_id, instance_id, generation: client.epoch };
                let result = self.group.classic_heartbeat(&cx, &beat).map(|decision| self.done(decision));
                if self.lost() {
                    return;
                }
                match result {
                    Err(refusal) => self.refused(at, refusal),
                    Ok(error) => {
                        self.clients[at].last_answer = self.now;
                        if error == ErrorCode::RebalanceInProgress {
                            self.clients[at].next = Next::Join;
                        }
                    }
                }
            }
        }
    }

    fn refused(&mut self, at: usize, refusal: Refusal) {
        let client = &mut self.clients[at];
        match refusal.code {
            // Another member has its instance id, so it is fenced permanently.
            ErrorCode::FencedInstanceId => client.switch_off(),
            ErrorCode::UnreleasedInstanceId => {}
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch | ErrorCode::IllegalGeneration => {
                client.reset();
            }
            other => panic!("seed {}: {other:?} {:?}", self.seed, refusal.message),
        }
    }

    fn leave(&mut self, at: usize, permanently: bool) {
        let client = self.clients[at].clone();
        self.clients[at].switch_off();
        if self.lost() {
            return;
        }
        let cx = Self::cx(self.now, &self.settings, &self.topics);
        if client.kind == Kind::Consumer {
            let epoch = if permanently || client.instance_id.is_none() { LEAVE_EPOCH } else { STATIC_LEAVE_EPOCH };
            let request = Heartbeat {
                member_id: client.id,
                member_epoch: epoch,
                instance_id: client.instance_id,
                rebalance_timeout_ms: -1,
                ..Heartbeat::default()
            };
            if let Ok(decision) = self.group.heartbeat(&cx, &request) {
                self.done(decision);
            }
        } else if permanently || client.instance_id.is_none() {
            let leaver = Leaver { member_id: client.id, instance_id: client.instance_id, reason: String::new() };
            let decision = self.group.leave(&cx, &[leaver]);
            self.done(decision);
        }
    }

    fn step(&mut self) {
        let at = self.rng.below(CLIENTS);
        let is_on = self.clients[at].is_on;
        match self.rng.below(40) {
            0 if is_on => self.leave(at, true),
            1 if is_on => self.leave(at, false),
            // A crash.
            2 if is_on => self.clients[at].switch_off(),
            // A pause of the whole process.
            3 => {
                let ms = self.rng.below(SESSION_MS as usize) as i64;
                self.advance(ms);
            }
            4 if is_on => self.subscribe(at),
            5 => self.restart(),
            6 if self.rng.one_in(3) => {
                let name = TOPICS[self.rng.below(TOPICS.len())];
                match (self.topics.id_of(name), self.topics.partitions_of(name)) {
                    (Some(id), Some(partitions)) if partitions < 16 => self.topics.put(name, id, partitions + 1),
                    (Some(_), _) => self.topics.remove(name),
                    _ => self.make_topic(name),
                }
            }
            7..=14 if !is_on => self.switch_on(at),
            _ if is_on => self.act(at),
            _ => {}
        }
        self.assert_exclusive_ownership();
        let ms = self.rng.below(400) as i64;
        self.advance(ms);
    }

    fn run(&mut self) {
        for _ in 0..STEPS {
            self.step();
            self.assert_exclusive_ownership();
        }
        self.converge();
        let group = self.group.clone();
        self.restart();
        assert!(self.group.state == group.state, "seed {}: state differs after replaying the log", self.seed);
    }

    /// Runs all live clients without faults, then checks that the group has converged.
    fn converge(&mut self) {
        self.faults_disabled = true;
        for _ in 0..60 {
            for at in 0..CLIENTS {
                if self.clients[at].is_on {
                    self.act(at);
                }
                self.assert_exclusive_ownership();
            }
            self.advance(HEARTBEAT_INTERVAL_MS);
        }
        let on: Vec<&Client> = self.clients.iter().filter(|client| client.is_on).collect();
        assert_eq!(self.group.size(), on.len(), "seed {}: members", self.seed);
        if on.is_empty() {
            return assert_eq!(self.group.group_state(), GroupState::Empty);
        }
        assert_eq!(self.group.group_state(), GroupState::Stable, "seed {}: {:#?}", self.seed, self.group.state);
        let mut read = BTreeSet::new();
        for client in &on {
            let held = &self.group.state.members[&client.id].assigned;
            let existing = without_epochs(held).into_iter().filter(|(id, _)| self.topics.name_of(*id).is_some());
            assert_eq!(client.reads, existing.collect(), "seed {}: {client:#?}", self.seed);
            for (topic, _) in held_partitions(held) {
                let name = self.topics.name_of(topic).unwrap_or("gone");
                assert!(client.wants(name), "seed {}: {name} is assigned but not subscribed", self.seed);
            }
            read.extend(held_partitions(held));
        }
        for name in TOPICS {
            let wanted = on.iter().any(|client| client.wants(name));
            if let (true, Some(id), Some(partitions)) =
                (wanted, self.topics.id_of(name), self.topics.partitions_of(name))
            {
                for partition in 0..partitions {
                    assert!(read.contains(&(id, partition)), "seed {}: {name}-{partition} has no consumer", self.seed);
                }
            }
        }
    }
}

impl Client {
    fn reset(&mut self) {
        self.epoch = 0;
        self.subscription_changed = self.kind == Kind::Consumer;
        self.response_lost = false;
        self.reads.clear();
        self.may_read.clear();
        self.next = Next::Join;
    }

    fn switch_off(&mut self) {
        self.reset();
        self.is_on = false;
    }

    fn wants(&self, name: &str) -> bool {
        self.names.contains(name)
            || match self.regex.as_str() {
                "a.*" => name.starts_with('a'),
                "b[0-9]" => name.starts_with('b'),
                other => other == ".*",
            }
    }
}

/// Number of seeds per run. The cluster simulator runs more, with a whole node around the group.
const SEEDS: u64 = 400;

#[test]
fn no_partition_has_two_owners_or_stays_unassigned() {
    for seed in 0..SEEDS {
        Simulation::new(seed).run();
    }
}
