//! Runs a script of commands against a controller and prints the resulting records and replies.

use crate::commit_set::{COMMIT_SETS_FEATURE, FinalEnd, FinalEnds, commit_set_record};
use crate::controller::command::OngoingReassignment;
use crate::controller::commit_sets::on_commit_sets;
use crate::directory::LOST;
use crate::record::PartitionChangeRecord;
use crate::*;
use kq_base::event::DisconnectReason;
use kq_base::types::{ErrorCode, Millis, NodeId, Uuid};
use kq_config::{BrokerSettings, parse_properties};
use std::fmt::Write as _;
use std::sync::Arc;

/// A controller and the image of its committed records.
pub(crate) struct ScriptRunner {
    now: Millis,
    controller: Controller,
    image: Image,
    /// The committed metadata end offset.
    end: i64,
    processes: u8,
    out: String,
}

fn ids(text: &str) -> Vec<NodeId> {
    text.split(',').filter(|id| !id.is_empty()).map(|id| id.parse().expect("an id")).collect()
}

fn dirs(text: Option<&str>) -> Vec<Uuid> {
    ids(text.unwrap_or_default()).into_iter().map(|id| Uuid([id as u8; 16])).collect()
}

fn number<T: std::str::FromStr>(text: &str) -> T {
    text.parse().ok().expect("a number")
}

/// Parses broker settings from `key:value,key:value`.
fn file(text: &str) -> BrokerSettings {
    let entries = parse_properties(&text.replace(':', "=").replace(',', "\n")).expect("properties");
    BrokerSettings::load(&entries).expect("settings").0
}

/// Parses `EPOCH:OFFSET`.
fn log_end(text: &str) -> (i32, i64) {
    let (epoch, offset) = text.split_once(':').expect("epoch:offset");
    (number(epoch), number(offset))
}

fn index_of(text: &str) -> (String, i32) {
    let (topic, index) = text.rsplit_once('-').expect("topic-partition");
    (topic.to_owned(), index.parse().expect("an index"))
}

impl Default for ScriptRunner {
    fn default() -> ScriptRunner {
        let settings = Arc::new(BrokerSettings::default());
        let mut controller = Controller::new(0, settings, [3, 4]);
        controller.activate(0, Image::default(), 0);
        ScriptRunner { now: 0, controller, image: Image::default(), end: 0, processes: 0, out: String::new() }
    }
}

impl ScriptRunner {
    /// Runs the commands, separated by `;`, and returns the transcript.
    pub(crate) fn run_script(mut self, script: &str) -> String {
        for line in script.split(';').map(str::trim).filter(|line| !line.is_empty()) {
            writeln!(self.out, "> {line}").expect("memory");
            let words: Vec<&str> = line.split_whitespace().collect();
            self.line(words[0], &words[1..]);
        }
        self.out
    }

    fn line(&mut self, verb: &str, words: &[&str]) {
        let has = |word: &str| words.contains(&word);
        let value = |name: &str| words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        let id = || words[0].parse::<NodeId>().expect("an id");
        match verb {
            "wait" => {
                self.now += words[0].parse::<Millis>().expect("milliseconds");
                self.controller.tick(self.now);
                self.commit();
            }
            "freeze" => {
                self.controller.submit(self.now, 1, Command::BumpLeaderEpochs(Vec::new()));
                self.controller.next_batch().expect("a batch");
                self.controller.begin_commit_wait(self.now);
                for _ in 0..number::<Millis>(words[0]) / 100 {
                    self.now += 100;
                    self.controller.tick(self.now);
                }
                self.controller.end_commit_wait(self.now);
                self.controller.commit_batch(self.end);
            }
            "new-controller" => {
                self.controller.deactivate();
                self.controller.activate(self.now, self.image.clone(), self.end);
            }
            "show" => self.show(words[0]),
            "commit-set" => {
                let (topic, index) = self.first_partition();
                self.controller.cx.apply(vec![commit_set_record(topic, index, &ids(words[0]))]);
                self.commit();
            }
            "register" => {
                self.processes += 1;
                let known = self.image.broker(id()).map_or(-1, |broker| broker.epoch);
                self.run(Command::RegisterBroker(Registration {
                    id: id(),
                    incarnation: Uuid([self.processes; 16]),
                    rack: value("rack").map(str::to_owned),
                    previous_epoch: if has("clean") { known } else { -1 },
                    log_dirs: dirs(value("dir")),
                    features: value("knows")
                        .map(|level| ("group.version".to_owned(), 0, number(level)))
                        .into_iter()
                        .chain(has("transactions").then(|| ("transaction.version".to_owned(), 0, 2)))
                        .chain(has("sets").then(|| (COMMIT_SETS_FEATURE.to_owned(), 1, 1)))
                        .chain(has("share").then(|| ("share.version".to_owned(), 0, 1)))
                        .chain(value("file").into_iter().flat_map(|text| static_config_features(&file(text))))
                        .collect(),
                    ..Registration::default()
                }));
            }
            "beat" => {
                let known = self.image.broker(id()).map_or(-1, |broker| broker.epoch);
                self.report_final_end(id(), known, value("end").map(log_end));
                self.run(Command::Heartbeat(Heartbeat {
                    id: id(),
                    epoch: value("epoch").map_or(known, |epoch| epoch.parse().expect("an epoch")),
                    caught_up: if has("behind") { 0 } else { self.end },
                    want_fence: has("fence"),
                    want_shutdown: has("stop"),
                    offline_dirs: dirs(value("failed")),
                    log_ends: value("end").map(|end| (self.first_partition(), log_end(end))).into_iter().collect(),
                }));
            }
            "place" => {
                let (topic, partition) = index_of(words[0]);
                let topic = self.image.topic(&topic).expect("the topic").id;
                let broker = value("on").map_or(0, |id| id.parse().expect("an id"));
                let epoch = self.image.broker(broker).map_or(-1, |broker| broker.epoch);
                let directory = value("dir").filter(|dir| *dir != "lost").map_or(LOST, |dir| dirs(Some(dir))[0]);
                let replicas = vec![DirectoryAssignment { topic, partition, directory }];
                self.run(Command::AssignDirectories { broker, epoch, replicas });
            }
            // Registers and unfences each broker in turn.
            "brokers" => {
                for word in words {
                    self.line("register", &[word]);
                    self.line("beat", &[word]);
                }
                self.out.truncate(self.out.rfind("> ").expect("this line"));
            }
            "create" => {
                let lists = words[1..].iter().filter(|word| !word.contains('='));
                let assignments = (0..).zip(lists.map(|list| ids(list))).collect();
                let configs = words[1..].iter().filter_map(|word| word.split_once('='));
                self.run(Command::CreateTopics {
                    topics: vec![NewTopic {
                        name: words[0].to_owned(),
                        partitions: -1,
                        replication_factor: -1,
                        assignments,
                        configs: configs.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))).collect(),
                    }],
                    dry_run: DryRun::No,
                });
            }
            "config" => {
                let (key, value) = words[1].split_once('=').expect("key=value");
                let values = vec![(key.to_owned(), Some(value.to_owned()))];
                let change = ConfigChange { resource: ResourceType::Topic, name: words[0].to_owned(), values };
                self.run(Command::SetConfigs(vec![change]));
                self.line("wait", &["0"]);
            }
            "feature" => {
                let change = if has("down") { LevelChange::Down } else { LevelChange::Up };
                let names = words.iter().filter_map(|word| word.split_once('='));
                let update =
                    |(name, level): (&str, &str)| FeatureUpdate { name: name.to_owned(), level: number(level), change };
                let dry_run = if has("dry") { DryRun::Yes } else { DryRun::No };
                self.run(Command::UpdateFeatures { updates: names.map(update).collect(), dry_run });
            }
            "partitions-per-dir" => {
                let settings = file(&format!("max.partitions.per.log.dir={}", words[0]));
                self.controller.set_settings(Arc::new(settings));
            }
            "file" => self.controller.set_settings(Arc::new(file(words[0]))),
            "gone" => self.run(Command::BrokerGone(id(), DisconnectReason::Broken)),
            "refuses" => self.run(Command::BrokerGone(id(), DisconnectReason::Refused)),
            "unregister" => self.run(Command::UnregisterBroker(id())),
            "propose" => self.propose(words[0], ids(words[1]), value("by"), value("epoch"), has("stale")),
            "elect" => {
                let election = if words[0] == "unclean" { Election::Unclean } else { Election::Preferred };
                let partitions = words.get(1).map(|word| vec![index_of(word)]);
                self.run(Command::ElectLeaders { election, partitions });
            }
            "move" => {
                let (topic, partition) = index_of(words[0]);
                let replicas = (words[1] != "back").then(|| ids(words[1]));
                let partitions = vec![Reassignment { topic, partition, replicas }];
                let factor_change = if has("same-factor") { FactorChange::Forbidden } else { FactorChange::Allowed };
                self.run(Command::Reassign { partitions, factor_change });
            }
            "offer" => {
                let topic = self.image.topic(words[0]).expect("the topic").id;
                super::offer_partitions(&mut self.controller, topic);
                self.commit();
            }
            "moving" => self.run(Command::ListReassignments(None)),
            other => panic!("unknown command {other}"),
        }
    }

    /// A broker's log end is final if the partition has no leader.
    fn report_final_end(&mut self, id: NodeId, epoch: i64, end: Option<(i32, i64)>) {
        let mut ends = FinalEnds::new();
        if let Some(end) = end {
            let (topic, index) = self.first_partition();
            let partition = self.image.partition(topic, index).expect("the partition");
            if partition.leader == NO_LEADER {
                ends.insert((topic, index), FinalEnd { leader_epoch: partition.leader_epoch, end, start: None });
            }
        }
        on_commit_sets(&mut self.controller.cx, id, epoch, Vec::new(), ends);
    }

    fn first_partition(&self) -> (Uuid, i32) {
        (self.image.topics().next().expect("a topic").id, 0)
    }

    /// Submits an ISR proposal with the current epochs, or with the previous partition epoch if `stale`.
    fn propose(&mut self, at: &str, isr: Vec<NodeId>, by: Option<&str>, epoch: Option<&str>, stale: bool) {
        let (topic, partition) = index_of(at);
        let topic = self.image.topic(&topic).expect("the topic");
        let known = &topic.partitions[partition as usize];
        let broker = by.map_or(known.leader, |by| by.parse().expect("an id"));
        let epoch_of = |id: NodeId| self.image.broker(id).map_or(-1, |broker| broker.epoch);
        let member = |id: NodeId| (id, epoch.map_or(epoch_of(id), |epoch| epoch.parse().expect("an epoch")));
        let part = IsrChange {
            topic: topic.id,
            partition,
            leader_epoch: known.leader_epoch,
            partition_epoch: known.partition_epoch - i32::from(stale),
            isr: isr.into_iter().map(member).collect(),
            recovering: false,
        };
        let command = Command::AlterPartition { broker, epoch: epoch_of(broker), parts: vec![part] };
        self.run(command);
    }

    fn run(&mut self, command: Command) {
        self.controller.submit(self.now, 1, command);
        self.commit();
    }

    fn commit(&mut self) {
        while let Some(records) = self.controller.next_batch() {
            self.end += i64::from(!records.is_empty());
            let (records, replies) = self.controller.commit_batch(self.end).expect("a batch is in flight");
            for record in &records {
                let text = self.record(record);
                writeln!(self.out, "{text}").expect("memory");
                self.image.apply(record);
            }
            for (level, message) in self.controller.take_log_messages() {
                writeln!(self.out, "{level:?}: {message}").expect("memory");
            }
            for (_, reply) in replies {
                self.reply(reply);
            }
        }
    }

    fn record(&self, record: &MetadataRecord) -> String {
        let topic = |id| self.image.topic_by_id(id).map_or("?", |topic| topic.name.as_str());
        match record {
            MetadataRecord::Topic(r) => format!("topic {}", r.name),
            MetadataRecord::Partition(r) => format!(
                "{}-{}: leader {}, replicas {:?}, isr {:?}",
                topic(r.topic_id),
                r.partition_id,
                r.leader,
                r.replicas,
                r.isr
            ),
            MetadataRecord::PartitionChange(r) => format!("{}-{}: {}", topic(r.topic_id), r.partition_id, changes(r)),
            MetadataRecord::Config(r) => {
                format!("config {} {}={}", r.resource_name, r.name, r.value.as_deref().unwrap_or("-"))
            }
            MetadataRecord::RegisterBroker(r) => format!("broker {} under epoch {}", r.broker_id, r.broker_epoch),
            MetadataRecord::UnregisterBroker(r) => format!("no broker {} any more", r.broker_id),
            MetadataRecord::BrokerChange(r) if r.in_controlled_shutdown > 0 => {
                format!("broker {} is to stop", r.broker_id)
            }
            MetadataRecord::BrokerChange(r) if !r.log_dirs.is_empty() => {
                let left: Vec<u8> = r.log_dirs.iter().map(|dir| dir.0[0]).collect();
                format!("broker {} has directories {left:?}", r.broker_id)
            }
            MetadataRecord::BrokerChange(r) if r.fenced > 0 => format!("broker {} is fenced", r.broker_id),
            MetadataRecord::BrokerChange(r) => format!("broker {} is unfenced", r.broker_id),
            MetadataRecord::FeatureLevel(r) => format!("{} is at level {}", r.name, r.feature_level),
            MetadataRecord::ClearElr(r) => format!("no elr of {}", r.topic_name),
            MetadataRecord::RemoveTopic(_)
            | MetadataRecord::ProducerIds(_)
            | MetadataRecord::Security(_)
            | MetadataRecord::Table(_) => format!("{record:?}"),
        }
    }

    fn reply(&mut self, reply: Reply) {
        let word = |result: &Result<(), Refusal>| match result {
            Ok(()) => "ok".to_owned(),
            Err(refusal) => format!("{}: {}", refusal.code.name(), refusal.message),
        };
        let text = match reply {
            Reply::Done | Reply::Registered { .. } => return,
            Reply::Topics(results) => match &results[0].1 {
                Ok(_) => return,
                Err(refusal) => format!("{}: {}", refusal.code.name(), refusal.message),
            },
            Reply::Heartbeat { fenced: false, should_shutdown: false, .. } => return,
            Reply::Heartbeat { caught_up, fenced, should_shutdown } => {
                let yes = [(caught_up, "caught up"), (fenced, "fenced"), (should_shutdown, "may stop")];
                yes.iter().filter(|(so, _)| *so).map(|(_, label)| *label).collect::<Vec<_>>().join(", ")
            }
            Reply::Altered(results) => match &results[0] {
                Ok(state) => format!("isr {:?} in {}/{}", state.isr, state.leader_epoch, state.partition_epoch),
                Err(code) => code.name().to_owned(),
            },
            Reply::Assigned(results) => match &results[0] {
                Ok(()) => return,
                Err(code) => code.name().to_owned(),
            },
            Reply::Features(all) => {
                all.iter().map(|(name, result)| format!("{name} {}", word(result))).collect::<Vec<_>>().join("\n")
            }
            Reply::Elected(all) | Reply::Reassigned(all) => {
                let one = |(topic, index, result): &PartitionResult| format!("{topic}-{index} {}", word(result));
                all.iter().map(one).collect::<Vec<_>>().join("\n")
            }
            Reply::Reassignments(all) => {
                let one = |o: &OngoingReassignment| {
                    format!(
                        "{}-{} {:?} adding {:?} removing {:?}",
                        o.topic, o.partition, o.replicas, o.adding, o.removing
                    )
                };
                all.iter().map(one).collect::<Vec<_>>().join("\n")
            }
            Reply::Refused(Refusal { code, message }) if code == ErrorCode::DuplicateBrokerRegistration => {
                let first = message.split('.').next().unwrap_or_default();
                format!("{}: {first}", code.name())
            }
            Reply::Refused(refusal) => format!("{}: {}", refusal.code.name(), refusal.message),
            other => format!("{other:?}"),
        };
        let text = if text.is_empty() { "nothing" } else { &text };
        writeln!(self.out, "= {text}").expect("memory");
    }

    fn show(&mut self, at: &str) {
        let (topic, index) = index_of(at);
        let p = &self.image.topic(&topic).expect("the topic").partitions[index as usize];
        let mut text = format!(
            "  {at} leader {} in {}/{}, replicas {:?}, isr {:?}",
            p.leader, p.leader_epoch, p.partition_epoch, p.replicas, p.isr
        );
        for (name, list) in [("elr", &p.elr), ("last known", &p.last_known_elr)] {
            if !list.is_empty() {
                write!(text, ", {name} {list:?}").expect("memory");
            }
        }
        if p.recovering {
            text.push_str(", recovering");
        }
        writeln!(self.out, "{text}").expect("memory");
    }
}

fn changes(r: &PartitionChangeRecord) -> String {
    let mut all = Vec::new();
    if r.leader != LEADER_UNCHANGED {
        all.push(format!("leader {}", r.leader));
    }
    let lists = [
        ("isr", &r.isr),
        ("replicas", &r.replicas),
        ("adding", &r.adding_replicas),
        ("removing", &r.removing_replicas),
        ("elr", &r.eligible_leader_replicas),
        ("last known", &r.last_known_elr),
    ];
    if let (Some(directories), None) = (&r.directories, &r.replicas) {
        let numbers: Vec<u8> = directories.iter().map(|dir| dir.0[0]).collect();
        all.push(format!("in {numbers:?}"));
    }
    all.extend(lists.iter().filter_map(|(name, list)| Some(format!("{name} {:?}", list.as_ref()?))));
    match r.leader_recovery_state {
        0 => all.push("recovered".to_owned()),
        1 => all.push("recovering".to_owned()),
        _ => {}
    }
    all.join(", ")
}
