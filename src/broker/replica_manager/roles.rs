//! [`Roles`]: an index of the replicated logs that this node leads, and of those that it follows.

use crate::collections::SmallMap;
use crate::types::{LogId, Millis, NodeId};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The leader of a partition that has other replicas.
    Leads,
    Follows(NodeId),
    /// The replica is the only one, is not open, or has no leader.
    None,
}

#[derive(Debug, Default)]
pub(super) struct Roles {
    led: BTreeSet<LogId>,
    /// Followed logs, by leader.
    followed: SmallMap<NodeId, BTreeSet<LogId>>,
    /// When followers in backoff fetch again. The fetcher polls after every step, so these only have to cause a step.
    backoffs: BTreeSet<(Millis, LogId)>,
}

impl Roles {
    pub fn set(&mut self, log: LogId, role: Role) {
        self.followed.retain(|leader, logs| {
            if role != Role::Follows(*leader) {
                logs.remove(&log);
            }
            !logs.is_empty()
        });
        if let Role::Follows(leader) = role {
            self.followed.get_or_insert_default(leader).insert(log);
        }
        if role == Role::Leads {
            self.led.insert(log);
        } else {
            self.led.remove(&log);
        }
    }

    pub fn led(&self) -> &BTreeSet<LogId> {
        &self.led
    }

    pub fn followed_from(&self, leader: NodeId) -> Option<&BTreeSet<LogId>> {
        self.followed.get(&leader)
    }

    pub fn follows_any(&self) -> bool {
        !self.followed.is_empty()
    }

    pub fn back_off(&mut self, log: LogId, until: Millis) {
        self.backoffs.insert((until, log));
    }

    pub fn deadline(&self) -> Option<Millis> {
        self.backoffs.first().map(|(at, _)| *at)
    }

    pub fn end_backoffs(&mut self, now: Millis) {
        while self.deadline().is_some_and(|at| at <= now) {
            self.backoffs.pop_first();
        }
    }
}
