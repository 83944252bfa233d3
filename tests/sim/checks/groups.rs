//! Checks that classic and consumer groups end stable, with one owner per partition and with their offsets.
//!
//! On a single broker with no other groups, the coordinator's state must also survive a restart, and it must hold nothing
//! beyond that state. Slow runs last long enough for offsets to expire and for patterns to be refreshed.

use super::oracle::Cleanup;
use super::oracle::groups::TopicPartition;
use super::oracle::offsets::RETENTION_MS;
use crate::scenario::Scenario;
use crate::workloads::auditor::Auditor;
use crate::workloads::client::Purpose;
use crate::workloads::member::{CLASSIC_SESSION_TIMEOUT_MS_MIN, EXPIRY_INTERVAL_MS, Member, Protocol};
use crate::workloads::topic;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use kq_base::types::Millis;
use kq_group::CoordinatorStats;
use std::collections::{BTreeMap, BTreeSet};

/// Time for all requests in flight to be answered.
const DRAIN_MS: Millis = 20;
/// Time after which dead members are removed. It exceeds all session and rebalance timeouts.
const MEMBER_EXPIRY_MS: Millis = 460;

/// The usual run, and then the checks of the coordinator's state.
pub fn run_with_audit(scenario: Scenario) -> Result<(), String> {
    let mut cluster = Cluster::with_workloads(scenario.clone());
    let is_slow = scenario.pace > 1;
    cluster.run_with_faults();
    cluster.finish();
    if is_slow {
        cluster.add_matching_topic();
    }
    cluster.await_stable_groups();
    cluster.advance(cluster.now + MEMBER_EXPIRY_MS * scenario.pace);
    if is_slow {
        cluster.idle_without_commits();
    }
    cluster.result()?;
    cluster.check_restart();
    cluster.is_silenced = |_| false;
    cluster.commits_paused = false;
    cluster.resume_clients(false);
    cluster.await_stable_groups();
    cluster.downgrade_mixed_group();
    if is_slow {
        cluster.check_expiry();
    }
    cluster.result()
}

fn is_member(client: &AnyClient) -> bool {
    matches!(client, AnyClient::Member(_))
}

impl Cluster {
    fn members(&mut self) -> impl Iterator<Item = &mut Member> {
        self.clients.iter_mut().filter_map(|conn| match &mut conn.client {
            AnyClient::Member(member) => Some(&mut **member),
            _ => None,
        })
    }

    fn auditors(&mut self) -> impl Iterator<Item = (usize, &mut Auditor)> {
        self.clients.iter_mut().enumerate().filter_map(|(index, conn)| match &mut conn.client {
            AnyClient::Auditor(auditor) => Some((index, auditor)),
            _ => None,
        })
    }

    fn coordinator_stats(&self) -> Option<CoordinatorStats> {
        Some(self.hosts[0].process.as_ref()?.node.status().coordinator_stats())
    }

    fn check_restart(&mut self) {
        self.is_silenced = is_member;
        self.advance(self.now + DRAIN_MS);
        // Offsets that expire during an audit make it inconsistent, so repeat it until nothing changes.
        let mut kept = None;
        let mut before = BTreeMap::new();
        while self.oracle.violation.is_none() && kept != self.coordinator_stats() {
            kept = self.coordinator_stats();
            before = self.audit_groups();
        }
        let kept = kept.unwrap_or_default();
        let mut reported = CoordinatorStats::default();
        for (_, Auditor { counted, .. }) in self.auditors() {
            let members = reported.members + counted.members;
            let offsets = reported.offsets + counted.offsets;
            reported = CoordinatorStats { groups: counted.groups, members, offsets, alarms: 0 };
        }
        // Allow for each member's current and superseded timers, and for each group's own.
        if (CoordinatorStats { alarms: 0, ..kept }) != reported || kept.alarms > 4 * kept.members + 2 * kept.groups {
            self.oracle.violated(format!("the coordinator reports {reported:?}, but holds {kept:?}"));
        }
        match *self.rng.pick(&[StopKind::Clean, StopKind::Kill, StopKind::PowerCut]) {
            StopKind::Clean => self.request_shutdown(0),
            ending => self.end(0, ending, 1),
        }
        self.expect("the node does not stop", |cluster| {
            cluster.hosts[0].process.as_ref().is_none_or(|it| !it.stopping)
        });
        self.start(0);
        let started_at = self.now;
        let after = self.audit_groups();
        // The members are silent, so they expire if the audit takes long. In slow runs, offsets expire as well.
        let is_in_time =
            self.now - started_at < Millis::from(CLASSIC_SESSION_TIMEOUT_MS_MIN) && self.scenario.pace == 1;
        if let Some((question, answer)) = before.iter().find(|(question, answer)| after.get(*question) != Some(answer))
            && is_in_time
        {
            let now = after.get(question);
            self.oracle.violated(format!("the coordinator's state changed across a restart: {answer}, now {now:?}"));
        }
    }

    /// Creates one more topic. Pattern subscribers must pick it up without any other trigger.
    fn add_matching_topic(&mut self) {
        let name = format!("topic-{}", self.topics.len());
        self.members().for_each(|member| member.expect(&name));
        self.add_topic(topic(&self.scenario, &name, Purpose::Changing, 3, Cleanup::Delete));
        self.expect("a topic is not created", |cluster| cluster.topics.iter().all(|topic| topic.id.is_some()));
    }

    /// Removes the consumer protocol members from the mixed group and crashes the node, possibly before the downgraded
    /// group has reassigned their partitions.
    fn downgrade_mixed_group(&mut self) {
        if self.members().map(Member::retire).filter(|retires| *retires).count() > 0 {
            let soon = self.now + (20 + self.rng.below(80)) * self.scenario.pace;
            self.advance(soon);
            let ending = *self.rng.pick(&[StopKind::Kill, StopKind::PowerCut]);
            self.end(0, ending, 1);
            self.await_stable_groups();
        }
    }

    /// Keeps members alive without commits for longer than the retention time. Only their subscriptions keep the
    /// offsets.
    fn idle_without_commits(&mut self) {
        self.commits_paused = true;
        let settled = self.members().filter(|member| member.protocol != Protocol::None && member.settled().is_some());
        for (group, topics) in settled.map(|it| (it.group.clone(), it.subscription.clone())).collect::<Vec<_>>() {
            self.oracle.group(&group).in_use.extend(topics);
        }
        self.advance(self.now + RETENTION_MS + 3 * EXPIRY_INTERVAL_MS);
    }

    /// Pauses all members until all groups and offsets have expired.
    fn check_expiry(&mut self) {
        self.is_silenced = is_member;
        self.advance(self.now + 2 * MEMBER_EXPIRY_MS * self.scenario.pace + RETENTION_MS + 6 * EXPIRY_INTERVAL_MS);
        if let Some(kept) = self.coordinator_stats().filter(|kept| *kept != CoordinatorStats::default()) {
            self.oracle.violated(format!("all members are gone, but the coordinator still holds {kept:?}"));
        }
    }

    pub fn await_stable_groups(&mut self) {
        self.await_none(|cluster| {
            cluster.unstable_reason().map(|why| format!("a group does not become stable: {why}"))
        });
    }

    /// Returns why a group is not stable, if any. Stable means that every subscribed partition has exactly one owner
    /// and all members of a classic group have the same generation.
    fn unstable_reason(&self) -> Option<String> {
        let mut owners: BTreeMap<(&str, &TopicPartition), &Member> = BTreeMap::new();
        let mut wanted: BTreeSet<(&str, &str)> = BTreeSet::new();
        let mut generations: BTreeMap<&str, i32> = BTreeMap::new();
        for conn in &self.clients {
            let AnyClient::Member(member) = &conn.client else { continue };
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

    /// Reads the coordinators' state of all groups, and checks their offsets.
    pub fn audit_groups(&mut self) -> BTreeMap<String, String> {
        for index in self.auditors().map(|(index, _)| index).collect::<Vec<usize>>() {
            self.reconnect(index);
        }
        self.auditors().for_each(|(_, auditor)| auditor.begin());
        self.await_idle();
        self.auditors().flat_map(|(_, auditor)| auditor.found.clone()).collect()
    }
}
