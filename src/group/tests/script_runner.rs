//! Runs a script of commands against group `g` on one shard and returns a transcript. Scripts refer to members by name,
//! and the runner tracks their ids.

use crate::command::*;
use crate::consumer::Heartbeat;
use crate::{
    Cx, GroupCommand, GroupOutcome, GroupRecord, GroupReply, NO_OVERRIDES, Shard, Token, Topics, replay_batches,
};
use kq_base::record::{Builder, Codec, Marker};
use kq_base::types::{ErrorCode, Millis, ProducerId, TopicId, Uuid};
use kq_config::{BrokerSettings, parse_properties};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// Topics `t` and `u`, four partitions each.
pub(crate) struct TwoTopics;

impl Topics for TwoTopics {
    fn id_of(&self, name: &str) -> Option<TopicId> {
        self.partitions_of(name).map(|_| Uuid([name.as_bytes()[0]; 16]))
    }
    fn name_of(&self, id: TopicId) -> Option<&str> {
        ["t", "u"].into_iter().find(|name| self.id_of(name) == Some(id))
    }
    fn partitions_of(&self, name: &str) -> Option<i32> {
        matches!(name, "t" | "u").then_some(4)
    }
    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(["t", "u"].into_iter())
    }
    fn version(&self) -> u64 {
        1
    }
}

/// The state of one script run.
pub(crate) struct ScriptRunner {
    settings: BrokerSettings,
    shard: Shard,
    now: Millis,
    token: Token,
    ids: BTreeMap<String, String>,
    /// The sender of each pending request.
    pending: BTreeMap<Token, String>,
    /// Record batches.
    log: Vec<Vec<u8>>,
    out: String,
}

/// A command's arguments, both `name=value` pairs and positional ones.
struct Words<'a>(Vec<&'a str>);

impl<'a> Words<'a> {
    fn of(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }
    fn number(&self, name: &str, default: i32) -> i32 {
        self.of(name).map_or(default, |text| text.parse().expect("a number"))
    }
}

impl ScriptRunner {
    /// Creates an empty shard with `properties` applied over the default settings.
    pub(crate) fn new(properties: &str) -> ScriptRunner {
        let entries = parse_properties(properties).expect("properties");
        let (settings, _) = BrokerSettings::load(&entries).expect("settings");
        ScriptRunner {
            settings,
            shard: Shard::default(),
            now: 0,
            token: 0,
            ids: BTreeMap::new(),
            pending: BTreeMap::new(),
            log: Vec::new(),
            out: String::new(),
        }
    }

    /// Runs a script and returns its transcript.
    pub(crate) fn run(mut self, script: &str) -> String {
        for line in script.split(';').map(str::trim) {
            writeln!(self.out, "> {line}").unwrap();
            let mut words = line.split_whitespace();
            let verb = words.next().unwrap_or_default();
            let words = Words(words.collect());
            match verb {
                "time" => {
                    self.now = words.0[0].parse().expect("milliseconds");
                    self.decide(|shard, cx| shard.run_alarms(cx));
                }
                "expire" => self.decide(|shard, cx| shard.remove_expired(cx)),
                "forget" => self.decide(|shard, cx| {
                    let id = cx.topics.id_of(words.0[0]).expect("a topic");
                    shard.remove_topic(words.0[0], id)
                }),
                "end" => {
                    let producer_id = words.number("txn", -1).into();
                    let commit = words.0.contains(&"commit");
                    self.shard.end_transaction(producer_id, commit);
                    self.log.push(marker(producer_id, commit));
                }
                "unstable" => writeln!(self.out, "{:?}", self.shard.unstable_partitions("g")).unwrap(),
                "restart" => self.restart(),
                "history" => {
                    for event in self.shard.history("g") {
                        let member = self.name_of(&event.member_id);
                        let client = &event.client;
                        let subject = format!("{member} ({}{}) {:?}", client.id, client.host, client.reason);
                        writeln!(self.out, "{} {:?}: {}: {subject}", event.at, event.kind, event.reason).unwrap();
                    }
                }
                "list" => {
                    for group in self.shard.list() {
                        writeln!(self.out, "{} {:?} {} {}", group.id, group.protocol_type, group.state, group.kind)
                            .unwrap();
                    }
                }
                _ => self.command(verb, &words),
            }
        }
        self.out
    }

    fn decide(&mut self, decide: impl FnOnce(&mut Shard, &Cx<'_>) -> GroupOutcome) {
        self.decide_as(None, decide);
    }

    /// With a `producer`, the records are part of its transaction.
    fn decide_as(&mut self, producer: Option<ProducerId>, decide: impl FnOnce(&mut Shard, &Cx<'_>) -> GroupOutcome) {
        let cx = Cx {
            now: self.now,
            written_at: self.now,
            settings: &self.settings.groups,
            own: NO_OVERRIDES,
            topics: &TwoTopics,
            fresh: Uuid([self.token as u8; 16]),
            record_bytes_max: 10_000,
        };
        let outcome = decide(&mut self.shard, &cx);
        for record in &outcome.records {
            let (key, value) = record.encode();
            let read = GroupRecord::decode(&key, value.as_deref())
                .expect("the record decodes")
                .expect("the record type is known");
            assert_eq!(&read, record, "the record must round-trip");
            let line = self.record(record);
            writeln!(self.out, "record {line}").unwrap();
        }
        if !outcome.records.is_empty() {
            self.log.push(batch(self.now, producer, &outcome.records));
        }
        for (token, reply) in outcome.replies {
            let client = self.pending.remove(&token).expect("each request gets exactly one reply");
            let line = self.reply(&client, reply);
            writeln!(self.out, "{client}: {line}").unwrap();
        }
    }

    /// Replaces the shard with one loaded from the log. Pending requests are dropped.
    fn restart(&mut self) {
        let waiting: Vec<Token> = self.shard.abandon();
        waiting.iter().for_each(|token| drop(self.pending.remove(token)));
        assert!(self.pending.is_empty(), "requests are still pending: {:?}", self.pending);
        self.shard = load(&self.log);
        self.decide(|shard, cx| shard.activate(cx));
        self.decide(|shard, cx| shard.remove_deleted_topics(cx));
    }

    fn command(&mut self, verb: &str, words: &Words<'_>) {
        let name = words.0.first().copied().unwrap_or_default().to_owned();
        let who = Identity {
            member_id: words.of("id").map_or_else(|| self.id_of(&name), |name| self.id_of(name)),
            instance_id: words.of("static").map(str::to_owned),
            generation: words.number("gen", -1),
        };
        let list = |text: Option<&str>| -> Vec<(String, Vec<u8>)> {
            let pairs = text.unwrap_or_default().split(',').filter_map(|pair| pair.split_once(':'));
            // BIG exceeds the maximum record size.
            let bytes = |value: &str| if value == "BIG" { vec![b'x'; 10_001] } else { value.as_bytes().to_vec() };
            pairs.map(|(name, value)| (name.to_owned(), bytes(value))).collect()
        };
        let reason = words.of("reason").unwrap_or_default().to_owned();
        let command = match verb {
            "join" => GroupCommand::Join(Join {
                member_id: who.member_id,
                instance_id: who.instance_id,
                client_id: name.clone(),
                client_host: "/h".to_owned(),
                session_timeout_ms: words.number("session", 10_000),
                rebalance_timeout_ms: words.number("rebalance", 60_000),
                protocol_type: words.of("type").unwrap_or("consumer").to_owned(),
                protocols: match words.of("knows") {
                    Some(known) => list(Some(known)),
                    None => vec![("range".to_owned(), subscription(words.of("reads").unwrap_or("t")))],
                },
                needs_member_id: words.number("v", 9) >= 4,
                may_skip_assignment: words.number("v", 9) >= 9,
                reason,
            }),
            "sync" => GroupCommand::Sync(Sync {
                who,
                protocol_type: words.of("type").map(str::to_owned),
                protocol: words.of("protocol").map(str::to_owned),
                assignments: list(words.of("gives"))
                    .into_iter()
                    .map(|(to, assignment)| (self.id_of(&to), assignment))
                    .collect(),
            }),
            "beat" => GroupCommand::Heartbeat(who),
            "leave" => {
                GroupCommand::Leave(vec![Leaver { member_id: who.member_id, instance_id: who.instance_id, reason }])
            }
            "commit" => {
                let at = |word: &&str| {
                    let (at, offset) = word.split_once('=')?;
                    let (topic, partition) = at.split_once('-')?;
                    let partition = partition.parse().ok()?;
                    let (offset, text) = offset.split_once('/').unwrap_or((offset, ""));
                    Some(CommitTopic {
                        name: topic.to_owned(),
                        id: TwoTopics.id_of(topic)?,
                        partitions: vec![(partition, offset.parse().ok()?, 7, text.to_owned())],
                    })
                };
                GroupCommand::Commit(Commit {
                    who,
                    retention_ms: words.number("keep", -1).into(),
                    version: words.number("v", 9) as i16,
                    topics: words.0.iter().filter_map(at).collect(),
                })
            }
            "consume" => {
                let member_epoch = words.number("epoch", 0);
                let joins = member_epoch == 0;
                self.ids.entry(name.clone()).or_insert_with(|| name.clone());
                let beat = Heartbeat {
                    member_id: name.clone(),
                    member_epoch,
                    rebalance_timeout_ms: if joins { 60_000 } else { -1 },
                    topic_names: joins.then(|| BTreeSet::from(["t".to_owned()])),
                    owned: joins.then(BTreeMap::new),
                    ..Heartbeat::default()
                };
                GroupCommand::Consume(Box::new(beat), 1)
            }
            "fetch" => GroupCommand::FetchOffsets(FetchOffsets { member_id: None, member_epoch: -1, topics: None }),
            "forget-offset" => GroupCommand::DeleteOffsets(vec![(name.clone(), vec![0])]),
            "describe" => GroupCommand::Describe,
            "delete" => GroupCommand::Delete,
            other => panic!("no such command: {other}"),
        };
        self.token += 1;
        let token = self.token;
        self.pending.insert(token, if name.is_empty() { "admin".to_owned() } else { name });
        let producer = words.of("txn").map(|id| id.parse::<ProducerId>().expect("a producer id"));
        self.decide_as(producer, |shard, cx| match (producer, command) {
            (Some(id), GroupCommand::Commit(commit)) => {
                shard.execute(cx, token, "g", GroupCommand::CommitTransactional(id, Commit { version: 0, ..commit }))
            }
            (_, command) => shard.execute(cx, token, "g", command),
        });
    }

    /// A member's id, or empty if it has none. `nobody` and `stranger` stand for an empty and an unknown id.
    fn id_of(&self, name: &str) -> String {
        match name {
            "nobody" => String::new(),
            "stranger" => "stranger".to_owned(),
            name => self.ids.get(name).cloned().unwrap_or_default(),
        }
    }

    fn name_of(&self, id: &str) -> String {
        let known = self.ids.iter().find(|(_, known)| *known == id);
        known.map_or_else(|| if id.is_empty() { "-".to_owned() } else { "?".to_owned() }, |(name, _)| name.clone())
    }

    fn reply(&mut self, client: &str, reply: GroupReply) -> String {
        match reply {
            GroupReply::Join(joined) => {
                if !joined.member_id.is_empty() {
                    self.ids.insert(client.to_owned(), joined.member_id.clone());
                }
                if !joined.code.is_none() {
                    return joined.code.name().to_owned();
                }
                let leader = self.name_of(&joined.leader);
                let members: Vec<String> = joined.members.iter().map(|m| self.name_of(&m.member_id)).collect();
                let skip = if joined.skip_assignment { " skip" } else { "" };
                let protocol = joined.protocol.unwrap_or_default();
                format!("joined {} by {protocol}, led by {leader} {members:?}{skip}", joined.generation)
            }
            GroupReply::Sync(synced) => format!("synced {:?}", String::from_utf8_lossy(&synced.assignment)),
            GroupReply::Leave(codes) | GroupReply::Committed(codes) | GroupReply::OffsetsDeleted(codes) => {
                codes.iter().map(|code| code.name()).collect::<Vec<_>>().join(" ")
            }
            GroupReply::Offsets(topics) => {
                let mut line = String::from("offsets");
                for (topic, partitions) in topics {
                    for (partition, at) in partitions {
                        let at = at.expect("fetching all offsets returns only committed ones");
                        write!(line, " {topic}-{partition}={}/{}@{}", at.offset, at.metadata, at.leader_epoch).unwrap();
                    }
                }
                line
            }
            GroupReply::Described(group) => {
                let members: Vec<String> = group
                    .members
                    .iter()
                    .map(|m| format!("{} {:?}", self.name_of(&m.member_id), String::from_utf8_lossy(&m.assignment)))
                    .collect();
                format!("{} {:?} {:?} {members:?}", group.state, group.protocol_type, group.protocol)
            }
            GroupReply::Consuming(reply) => {
                let parts = reply.assignment.iter().flat_map(BTreeMap::values).map(BTreeSet::len).sum::<usize>();
                format!("epoch {}, {parts} partitions", reply.member_epoch)
            }
            GroupReply::Done => ErrorCode::None.name().to_owned(),
            GroupReply::Refused(refusal) => refusal.code.name().to_owned(),
            other => format!("{other:?}"),
        }
    }

    fn record(&self, record: &GroupRecord<'_>) -> String {
        match record {
            GroupRecord::Offset(key, value) => {
                let value = value.as_ref().map_or("gone".to_owned(), |v| v.offset.to_string());
                format!("{}-{}={value}", key.topic, key.partition)
            }
            GroupRecord::Group(_, None) => "group is gone".to_owned(),
            GroupRecord::Group(_, Some(v)) => {
                let members: Vec<String> = v.members.iter().map(|m| self.name_of(&m.member_id)).collect();
                format!("group in {} {members:?}", v.generation)
            }
            GroupRecord::Consumer(..) => "of a consumer group".to_owned(),
            GroupRecord::Share(..) | GroupRecord::Streams(..) => panic!("scripts have no such group"),
        }
    }
}

/// Encodes a batch as the coordinator runtime does. With a `producer`, it is part of that producer's transaction.
pub(crate) fn batch(now: Millis, producer: Option<ProducerId>, records: &[GroupRecord<'_>]) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    if let Some(id) = producer {
        builder.set_producer(id, 0, 0);
        builder.set_transactional();
    }
    for (key, value) in records.iter().map(GroupRecord::encode) {
        builder.push(now, Some(&key), value.as_deref(), &[]);
    }
    builder.finish()
}

/// Encodes a transaction marker.
pub(crate) fn marker(producer_id: ProducerId, commit: bool) -> Vec<u8> {
    Marker { producer_id, producer_epoch: 0, coordinator_epoch: 0, commit }.encode(0)
}

/// Loads a shard with one batch in each chunk.
pub(crate) fn load(log: &[Vec<u8>]) -> Shard {
    let mut shard = Shard::default();
    for chunk in log {
        assert_eq!(replay_batches(&mut shard, chunk).expect("a whole batch").first, None);
    }
    shard
}

/// Serializes a version 0 consumer subscription.
fn subscription(topics: &str) -> Vec<u8> {
    let topics: Vec<&str> = topics.split(',').collect();
    let mut w = kq_base::wire::Writer::new();
    w.i16(0);
    w.i32(topics.len() as i32);
    for topic in topics {
        w.i16(topic.len() as i16);
        w.put(topic.as_bytes());
    }
    w.i32(-1);
    w.into_bytes()
}
