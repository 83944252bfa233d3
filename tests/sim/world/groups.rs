//! Group simulation: twenty members in groups of each protocol, while topics gain partitions and topics and groups are
//! deleted. At the end, all groups must be stable with one owner per partition, the coordinator's state must survive a
//! restart, and it must hold nothing beyond that state.
//!
//! Slow runs last long enough for offsets to expire and for patterns to be refreshed, and add a topic once the groups
//! are stable. In some runs all members of one protocol leave at the end, and the node crashes before the others have
//! rebalanced.

use super::restarts::StopKind;
use super::{AnyClient, SETTINGS, SETTLE_MS_MAX, World};
use crate::admin::Admin;
use crate::auditor::Auditor;
use crate::client::Topic;
use crate::member::{CLASSIC_SESSION_TIMEOUT_MS_MIN, CONSUMER_SESSION_TIMEOUT_MS, Member, Pattern, Protocol, Style};
use crate::oracle::groups::TopicPartition;
use crate::oracle::offsets::RETENTION_MS;
use crate::oracle::{Cleanup, Durability};
use crate::rng::Rng;
use crate::storage::Shape;
use kq::group::CoordinatorStats;
use kq::log::memory::MemoryDisk;
use kq::types::Millis;
use std::collections::{BTreeMap, BTreeSet};

/// Number of members in a run.
const MEMBERS: usize = 20;
/// Time limit for a group to stabilize after the faults end. It covers the sessions of dead members and the rebalances
/// they delay.
const STABLE_WITHIN_MS: Millis = 6_000;
/// Time for all requests in flight to be answered.
const DRAIN_MS: Millis = 20;
/// Time after which dead members are removed. It exceeds all session and rebalance timeouts.
const MEMBER_EXPIRY_MS: Millis = 460;
/// Slowdown factor of slow runs.
const SLOW: Millis = 100;
/// Time limit for detecting a new topic that matches a pattern: the refresh interval plus a heartbeat.
const NOTICED_WITHIN_MS: Millis = 20_000;
/// `offsets.retention.check.interval.ms`
const EXPIRY_INTERVAL_MS: Millis = 7_000;
/// Name and protocol of each group, and whether it also has members of the other protocol.
const GROUPS: [(&str, Protocol, bool); 5] = [
    ("eager", Protocol::Classic(Style::Eager), false),
    ("cooperative", Protocol::Classic(Style::Cooperative), false),
    ("alone", Protocol::None, false),
    ("consumer", Protocol::Consumer, false),
    ("mixed", Protocol::Consumer, true),
];

fn settings(rng: &mut Rng, pace: Millis) -> String {
    let mut text = SETTINGS.to_owned();
    if pace > 1 {
        text = text.replace("log.retention.check.interval.ms=50\n", "log.retention.check.interval.ms=5000\n");
    }
    let mut set = |name: &str, value: i64| text.push_str(&format!("{name}={value}\n"));
    set("offsets.retention.minutes", RETENTION_MS / 60_000);
    set("offsets.retention.check.interval.ms", EXPIRY_INTERVAL_MS);
    set("group.consumer.regex.refresh.interval.ms", 10_000);
    set("offsets.topic.num.partitions", 1 + rng.below(3));
    set("group.min.session.timeout.ms", 10);
    set("group.initial.rebalance.delay.ms", rng.below(40) * pace);
    if rng.one_in(8) {
        set("group.max.size", 3 + rng.below(5));
    }
    set("group.consumer.min.session.timeout.ms", CONSUMER_SESSION_TIMEOUT_MS * pace);
    set("group.consumer.session.timeout.ms", CONSUMER_SESSION_TIMEOUT_MS * pace);
    set("group.consumer.min.heartbeat.interval.ms", 20 * pace);
    set("group.consumer.heartbeat.interval.ms", 20 * pace);
    set("group.consumer.min.assignment.interval.ms", 0);
    set("group.consumer.assignment.interval.ms", if rng.one_in(2) { 0 } else { rng.below(60) * pace });
    text
}

impl World {
    /// Creates the group simulation for a seed.
    pub(super) fn of_groups(seed: u64) -> World {
        let mut rng = Rng::new(seed);
        let shape = Shape::new(seed, &mut rng);
        let disks: Vec<MemoryDisk> = (0..=rng.below(2)).map(|_| MemoryDisk::new()).collect();
        let topics: Vec<Topic> = (0..=rng.below(2)).map(|index| topic(index as usize, 1 + rng.below(4))).collect();
        let pace = if rng.one_in(8) { SLOW } else { 1 };
        let groups = pick_groups(&mut rng);
        let names: Vec<String> = groups.iter().map(|(name, ..)| (*name).to_owned()).collect();
        // Classic members of one group must have a protocol in common.
        let style = if rng.one_in(2) { Style::Eager } else { Style::Cooperative };
        let mut clients = vec![(AnyClient::Admin(Admin::of_groups(names.clone())), None)];
        let all = |topics: &[Topic]| topics.iter().map(|topic| topic.name.clone()).collect::<Vec<_>>();
        for id in 0..MEMBERS {
            // The first member is the commit-only one. The others join random groups.
            let (name, protocol, mixed) = match id {
                0 => GROUPS[2],
                _ => loop {
                    let group = groups[rng.below(groups.len() as i64) as usize];
                    if group.1 != Protocol::None {
                        break group;
                    }
                },
            };
            let protocol = match rng.below(4) {
                0 | 1 if mixed => Protocol::Classic(style),
                _ => protocol,
            };
            let mut member = Member::new(id, name, protocol, rng.bits());
            if protocol != Protocol::None && rng.one_in(4) {
                // Sometimes two processes share an instance id.
                let of = if rng.one_in(4) { id / 2 * 2 } else { id };
                member = member.with_instance(format!("{name}-i{of}"));
            }
            let some = if rng.one_in(4) { vec![topics[0].name.clone()] } else { all(&topics) };
            member = match protocol {
                Protocol::Consumer if pace > 1 && rng.one_in(3) => {
                    member.matches(Pattern::any(&mut rng), all(&topics).into_iter())
                }
                _ => member.reads(some),
            };
            member = member.slow(pace);
            clients.push((AnyClient::Member(Box::new(if mixed { member.mixed() } else { member })), None));
        }
        let speaks = groups.iter().map(|(name, protocol, _)| ((*name).to_owned(), *protocol)).collect();
        clients.push((AnyClient::Auditor(Auditor::of(speaks)), None));
        let settings = settings(&mut rng, pace);
        let uptime_ms_max = 500 * pace;
        let mut world = World { uptime_ms_max, pace, ..World::of(rng, shape, disks, topics, clients, settings) };
        for name in names {
            world.oracle.group(&name);
        }
        world
    }

    /// Checks that all groups stabilize and stay unchanged across a restart.
    pub(super) fn finish_groups(&mut self) {
        self.busy = false;
        if !self.start() {
            return self.oracle.violated("the node does not start on healthy disks".to_owned());
        }
        self.settle();
        self.await_stable();
        if self.pace > 1 && self.oracle.violation.is_none() {
            self.add_topic();
        }
        if self.oracle.violation.is_some() {
            return;
        }
        if !self.advance(self.now + MEMBER_EXPIRY_MS * self.pace) {
            return;
        }
        if self.pace > 1 && !self.idle_without_commits() {
            return;
        }
        self.silent = true;
        let mut before = None;
        if self.advance(self.now + DRAIN_MS) {
            // Offsets that expire during an audit make it inconsistent, so repeat it until nothing changes.
            let mut kept = None;
            while self.oracle.violation.is_none() && kept != Some(self.node.status().coordinator_stats()) {
                kept = Some(self.node.status().coordinator_stats());
                before = self.audit();
            }
        }
        let parked = self.node.status().parked();
        if parked > 0 && self.oracle.violation.is_none() {
            self.oracle.violated(format!("{parked} requests are still waiting, but no client waits for them"));
        }
        if self.oracle.violation.is_none() {
            self.check_kept();
        }
        let ending = [StopKind::Clean, StopKind::Kill, StopKind::PowerCut][self.rng.below(3) as usize];
        let kept = self.node.status().coordinator_stats();
        self.end(ending);
        // Offsets that expired during shutdown are absent after the restart.
        let is_same = self.node.status().coordinator_stats() == kept;
        if !self.start() {
            return self.oracle.violated("the node does not restart".to_owned());
        }
        let started_at = self.now;
        let after = self.audit();
        // The members are silent, so those of a loaded shard expire if the audit waits long for another shard.
        let is_in_time = self.now - started_at < Millis::from(CLASSIC_SESSION_TIMEOUT_MS_MIN) * self.pace;
        if is_same && is_in_time && before != after && self.oracle.violation.is_none() {
            let (before, after) = (before.unwrap_or_default(), after.unwrap_or_default());
            let differs = before.iter().find(|(question, answer)| after.get(*question) != Some(answer));
            let differs = differs.map(|(question, answer)| (question, answer, after.get(question)));
            return self.oracle.violated(format!("the coordinator's state changed across a restart: {differs:?}"));
        }
        (self.silent, self.commits_paused) = (false, false);
        for client in 0..self.clients.len() {
            self.connect(client);
        }
        self.await_stable();
        if self.oracle.violation.is_none() && self.rng.one_in(2) {
            self.downgrade_mixed_group();
        }
        if self.pace > 1 && self.oracle.violation.is_none() {
            self.check_expiry();
        }
    }

    /// Creates one more topic. Pattern subscribers must pick it up without any other trigger.
    fn add_topic(&mut self) {
        let name = format!("topic-{}", self.topics.len());
        for (client, _) in &mut self.clients {
            if let AnyClient::Member(member) = client {
                member.expect(&name);
            }
        }
        self.topics.push(topic(self.topics.len(), 1 + self.rng.below(4)));
        self.settle();
        self.await_stable();
    }

    /// Removes the consumer protocol members from the mixed group and crashes the node, possibly before the downgraded
    /// group has reassigned their partitions.
    fn downgrade_mixed_group(&mut self) {
        let mut any_retired = false;
        for (client, _) in &mut self.clients {
            if let AnyClient::Member(member) = client {
                any_retired |= member.retire();
            }
        }
        let soon = self.now + (20 + self.rng.below(80)) * self.pace;
        if !any_retired || !self.advance(soon) {
            return;
        }
        let ending = if self.rng.one_in(2) { StopKind::Kill } else { StopKind::PowerCut };
        self.end(ending);
        if !self.start() {
            return self.oracle.violated("the node does not restart after the group downgrade".to_owned());
        }
        self.await_stable();
    }

    /// Keeps members alive without commits for longer than the retention time. Only their subscriptions keep the
    /// offsets.
    fn idle_without_commits(&mut self) -> bool {
        self.commits_paused = true;
        for (client, _) in &self.clients {
            let AnyClient::Member(member) = client else { continue };
            if member.protocol != Protocol::None && member.settled().is_some() {
                self.oracle.group(&member.group).in_use.extend(member.subscription.iter().cloned());
            }
        }
        self.advance(self.now + RETENTION_MS + 3 * EXPIRY_INTERVAL_MS)
    }

    /// Pauses all members until all groups and offsets have expired.
    fn check_expiry(&mut self) {
        self.silent = true;
        let forgotten = 2 * MEMBER_EXPIRY_MS * self.pace + RETENTION_MS + 6 * EXPIRY_INTERVAL_MS;
        if self.advance(self.now + forgotten) {
            let kept = self.node.status().coordinator_stats();
            if kept != CoordinatorStats::default() {
                self.oracle.violated(format!("all members are gone, but the coordinator still holds {kept:?}"));
            }
        }
    }

    /// Checks that the coordinator holds exactly the state that it reports.
    fn check_kept(&mut self) {
        let kept = self.node.status().coordinator_stats();
        let Some((AnyClient::Auditor(auditor), _)) = self.clients.last() else { return };
        let counted = auditor.counted();
        let reported =
            CoordinatorStats { groups: counted.groups, members: counted.members, offsets: counted.offsets, alarms: 0 };
        // Allow for each member's current and superseded timers, and for each group's own.
        let alarms_max = 4 * kept.members + 2 * kept.groups;
        if (CoordinatorStats { alarms: 0, ..kept }) != reported || kept.alarms > alarms_max {
            self.oracle.violated(format!("the coordinator reports {reported:?}, but holds {kept:?}"));
        }
    }

    /// Waits until every group is stable.
    fn await_stable(&mut self) {
        let within = if self.pace > 1 { STABLE_WITHIN_MS * self.pace + NOTICED_WITHIN_MS } else { STABLE_WITHIN_MS };
        let limit = self.now + within;
        let mut unstable = self.unstable_reason();
        while let Some(why) = &unstable {
            if self.now >= limit {
                let why = why.clone();
                return self.oracle.violated(format!("groups are not stable after {within} ms: {why}"));
            }
            if !self.advance(self.now + 20 * self.pace) {
                return;
            }
            unstable = self.unstable_reason();
        }
    }

    /// Returns why a group is not stable, if any. Stable means that every subscribed partition has exactly one owner
    /// and all members of a classic group have the same generation.
    fn unstable_reason(&self) -> Option<String> {
        let mut owners: BTreeMap<(&str, &TopicPartition), &Member> = BTreeMap::new();
        let mut wanted: BTreeSet<(&str, &str)> = BTreeSet::new();
        let mut generations: BTreeMap<&str, i32> = BTreeMap::new();
        for (client, _) in &self.clients {
            let AnyClient::Member(member) = client else { continue };
            if member.protocol == Protocol::None || member.is_out_for_good() {
                continue;
            }
            let Some((epoch, owned)) = member.settled() else {
                return Some(format!("{} has not finished joining", member.label()));
            };
            wanted.extend(member.subscription.iter().map(|topic| (member.group.as_str(), topic.as_str())));
            if !member.is_mixed() && matches!(member.protocol, Protocol::Classic(_)) {
                let known = *generations.entry(&member.group).or_insert(epoch);
                if known != epoch {
                    return Some(format!(
                        "{} is in generation {epoch}, but another member is in {known}",
                        member.label()
                    ));
                }
            }
            for part in owned {
                if let Some(other) = owners.insert((&member.group, part), member) {
                    return Some(format!("{part:?} is owned by {} and by {}", other.label(), member.label()));
                }
            }
        }
        for (group, name) in wanted {
            let Some(topic) = self.topics.iter().find(|topic| topic.name == name) else { continue };
            for partition in 0..topic.partitions {
                let part = (name.to_owned(), partition);
                if !owners.contains_key(&(group, &part)) {
                    return Some(format!("{part:?} has no owner in {group}"));
                }
            }
        }
        None
    }

    /// Reads the coordinator's state of all groups.
    fn audit(&mut self) -> Option<BTreeMap<String, String>> {
        let limit = self.now + SETTLE_MS_MAX;
        let auditor = self.clients.len() - 1;
        if let (AnyClient::Auditor(auditor), _) = &mut self.clients[auditor] {
            auditor.begin();
        }
        self.connect(auditor);
        while self.now < limit && self.oracle.violation.is_none() {
            if let (AnyClient::Auditor(auditor), _) = &self.clients[auditor]
                && let Some(found) = auditor.found()
            {
                return Some(found.clone());
            }
            if !self.advance(self.now + 3) {
                break;
            }
        }
        self.oracle.violated("the auditor received no response".to_owned());
        None
    }
}

fn topic(index: usize, partitions: i64) -> Topic {
    Topic {
        configs: Vec::new(),
        name: format!("topic-{index}"),
        id: None,
        partitions: partitions as i32,
        replicas: 1,
        durability: Durability::Disk,
        cleanup: Cleanup::Delete,
    }
}

/// Picks the commit-only group and two to four others. Fewer groups means larger ones.
fn pick_groups(rng: &mut Rng) -> Vec<(&'static str, Protocol, bool)> {
    let mut groups = GROUPS.to_vec();
    for _ in 0..rng.below(3) {
        let index = rng.below(groups.len() as i64) as usize;
        if groups[index].1 != Protocol::None {
            groups.remove(index);
        }
    }
    groups
}
