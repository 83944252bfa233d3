//! Replicas that cannot be written, on a full disk mostly, resign from the in-sync set where enough others stay in it: another
//! one leads, and nobody waits `replica.lag.time.max.ms` for them. They come back as any follower does, by catching up.
//!
//! A resignation is an AlterPartition with the set as it is, less the sender. To leave is safe at any time, so nothing here waits
//! for its outcome: after one that is lost or refused, the next write that fails asks again.

use super::hosting::enough;
use super::{Broker, State};
use crate::error::ErrorCode;
use crate::event::{Effect, Level};
use crate::meta::{Command, IsrChange, NO_LEADER, Reply};
use crate::types::{LogId, Millis};
use std::collections::BTreeMap;

/// A leader that has written nothing since it resigned does so again only after this, in milliseconds: where all disks are full,
/// leadership would go round and round, and its records take the room that the deletion of a topic needs.
const LEADS_ON_MS: Millis = 60_000;
/// A leader waits so long for its followers to have all that it has, in milliseconds: `acks=1` was told of it.
const HANDS_OVER_MS: Millis = 1_000;
/// A leader leaves so many in sync at least: a single one may be dead already, unnoticed, and then nobody could lead.
const HEIRS_MIN: usize = 2;

/// Who is to resign, and who has.
#[derive(Debug, Default)]
pub(super) struct Resignations {
    /// Since when.
    due: BTreeMap<LogId, Millis>,
    under_way: bool,
    /// When a leader resigned.
    resigned_at: BTreeMap<LogId, Millis>,
}

impl Resignations {
    /// A log could not be opened, or appended to.
    pub(super) fn failed(&mut self, now: Millis, log: LogId) {
        self.due.entry(log).or_insert(now);
    }

    /// A log was appended to, or is gone.
    pub(super) fn forget(&mut self, log: LogId) {
        self.due.remove(&log);
        self.resigned_at.remove(&log);
    }
}

impl Broker {
    /// What is due after every step.
    pub(super) fn send_resignations(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.resignations.due.is_empty() || self.resignations.under_way || !self.is_ready() {
            return;
        }
        let is_ripe =
            |(log, since): &(LogId, Millis)| now.saturating_sub(*since) >= HANDS_OVER_MS || self.has_handed_over(*log);
        let due: Vec<_> = self.resignations.due.iter().map(|(log, since)| (*log, *since)).filter(is_ripe).collect();
        for (log, _) in &due {
            self.resignations.due.remove(log);
        }
        let (logs, parts): (Vec<LogId>, Vec<_>) =
            due.into_iter().filter_map(|(log, _)| Some((log, self.resignation(log)?))).unzip();
        if logs.is_empty() {
            return;
        }
        self.resignations.under_way = true;
        let then = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            broker.resignations.under_way = false;
            let Some(Reply::Altered(results)) = reply else { return };
            for (log, result) in logs.into_iter().zip(results) {
                let Some(name) = broker.hosted(log).map(|hosted| hosted.name.dir_name()) else { continue };
                match result {
                    Ok(_) => {}
                    Err(ErrorCode::NewLeaderElected) => drop(broker.resignations.resigned_at.insert(log, broker.now)),
                    Err(_) => continue,
                }
                let message =
                    format!("{name} cannot be written here: the other replicas go on until this one catches up");
                out.push(Effect::Note { level: Level::Warn, message });
            }
        };
        let command = Command::AlterPartition { broker: self.node, epoch: self.broker_epoch(), parts };
        self.ask_controller(now, command, Box::new(then), out);
    }

    /// Whether nothing is left here that followers are yet to fetch.
    fn has_handed_over(&self, log: LogId) -> bool {
        self.hosted(log).is_none_or(|hosted| match &hosted.state {
            State::Online(leader) => leader.high_watermark() >= leader.appended(),
            State::Opening => false,
            State::Following(_) | State::Offline(_) => true,
        })
    }

    /// The in-sync set without this node, where a partition is better off so.
    fn resignation(&self, log: LogId) -> Option<IsrChange> {
        let hosted = self.hosted(log)?;
        let known = self.image.partition(hosted.name.topic_id, hosted.name.partition)?;
        let is_recent = |at: &Millis| self.now.saturating_sub(*at) < LEADS_ON_MS;
        let leads_on = known.leader == self.node && self.resignations.resigned_at.get(&log).is_some_and(is_recent);
        let stay = enough(&hosted.settings, Some(known)).max(if known.leader == self.node { HEIRS_MIN } else { 1 });
        let is_spare = known.isr.contains(&self.node) && known.isr.len() > stay;
        (is_spare && !leads_on && known.leader != NO_LEADER).then(|| IsrChange {
            topic: hosted.name.topic_id,
            partition: hosted.name.partition,
            leader_epoch: known.leader_epoch,
            partition_epoch: known.partition_epoch,
            isr: known.isr.iter().filter(|id| **id != self.node).map(|id| (*id, -1)).collect(),
            recovering: false,
        })
    }
}
