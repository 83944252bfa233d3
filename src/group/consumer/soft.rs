//! Soft state of a consumer group: member deadlines and the topic metadata versions already processed. After a restart,
//! every member gets a full session timeout.

use crate::Alarm;
use kq_base::types::{Epoch, Millis};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The topic metadata versions that the group last processed. Unset after a restart.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SeenVersions {
    /// The version against which the metadata hash was last checked.
    pub metadata: Option<u64>,
    /// The version and time at which regular expressions were last resolved.
    pub patterns: Option<(u64, Millis)>,
}

/// A change to a member's deadlines. Durations are in ms from now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Timer {
    /// Sets the session timeout.
    Session(i64),
    /// Sets the deadline for the member to revoke its partitions and leave the given epoch.
    Rebalance(Epoch, i64),
    /// Cancels the revocation deadline.
    NoRebalance,
    /// Sets the JoinGroup deadline of a classic protocol member, unless one is already set.
    Join(i64),
    /// Cancels the JoinGroup deadline.
    NoJoin,
    /// Sets the SyncGroup deadline of a classic protocol member.
    Sync(i64),
    /// Cancels the SyncGroup deadline.
    NoSync,
    /// Drops all deadlines of a removed member.
    Removed,
}

#[derive(Clone, Debug, Default)]
struct MemberDeadlines {
    session: Option<Millis>,
    rebalance: Option<(Millis, Epoch)>,
    join: Option<Millis>,
    sync: Option<Millis>,
    /// Time of the earliest alarm set for this member.
    alarm: Option<Millis>,
}

impl MemberDeadlines {
    fn earliest(&self) -> Option<Millis> {
        [self.session, self.rebalance.map(|(at, _)| at), self.join, self.sync].into_iter().flatten().min()
    }
}

/// Deadlines by member id.
#[derive(Clone, Debug, Default)]
pub(super) struct Deadlines(BTreeMap<String, MemberDeadlines>);

/// The result of checking a member's deadlines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Overdue {
    /// No deadline has passed.
    No,
    /// The session, JoinGroup or SyncGroup deadline has passed.
    Yes,
    /// The deadline to leave this epoch has passed.
    InEpoch(Epoch),
}

impl Deadlines {
    /// Applies deadline changes and returns the alarms to set.
    pub(crate) fn apply(&mut self, now: Millis, timers: &[(String, Timer)]) -> Vec<(Millis, Alarm)> {
        let mut alarms = Vec::new();
        for (id, timer) in timers {
            if *timer == Timer::Removed {
                self.0.remove(id);
                continue;
            }
            let due = self.0.entry(id.clone()).or_default();
            match *timer {
                Timer::Session(ms) => due.session = Some(now.saturating_add(ms)),
                Timer::Rebalance(epoch, ms) => due.rebalance = Some((now.saturating_add(ms), epoch)),
                Timer::NoRebalance => due.rebalance = None,
                Timer::Join(ms) => due.join = due.join.or(Some(now.saturating_add(ms))),
                Timer::NoJoin => due.join = None,
                Timer::Sync(ms) => due.sync = Some(now.saturating_add(ms)),
                Timer::NoSync => due.sync = None,
                Timer::Removed => {}
            }
            alarms.extend(due.set_alarm(id));
        }
        alarms
    }

    /// Checks a member's deadlines when its alarm fires. Also returns the next alarm to set, if any.
    pub(crate) fn check(&mut self, now: Millis, id: &str) -> (Overdue, Option<(Millis, Alarm)>) {
        let Some(due) = self.0.get_mut(id) else { return (Overdue::No, None) };
        if due.alarm.is_some_and(|at| at <= now) {
            due.alarm = None;
        }
        if [due.session, due.join, due.sync].into_iter().flatten().any(|at| at <= now) {
            return (Overdue::Yes, None);
        }
        if let Some((_, epoch)) = due.rebalance.filter(|(at, _)| *at <= now) {
            due.rebalance = None;
            return (Overdue::InEpoch(epoch), due.set_alarm(id));
        }
        (Overdue::No, due.set_alarm(id))
    }
}

impl MemberDeadlines {
    fn set_alarm(&mut self, id: &str) -> Option<(Millis, Alarm)> {
        let at = self.earliest().filter(|at| self.alarm.is_none_or(|set| *at < set))?;
        self.alarm = Some(at);
        Some((at, Alarm::Member(Arc::from(id))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_only_writes_a_deadline() {
        let mut deadlines = Deadlines::default();
        let beat = [("m".to_owned(), Timer::Session(100))];
        let alarm = |at| (at, Alarm::Member(Arc::from("m")));
        assert_eq!(deadlines.apply(0, &beat), [alarm(100)]);
        assert_eq!(deadlines.apply(60, &beat), []);
        assert_eq!(deadlines.check(100, "m"), (Overdue::No, Some(alarm(160))));
        assert_eq!(deadlines.check(160, "m"), (Overdue::Yes, None));
    }

    #[test]
    fn the_earliest_deadline_fires_and_a_join_deadline_is_not_extended() {
        let mut deadlines = Deadlines::default();
        let alarm = |at| (at, Alarm::Member(Arc::from("m")));
        let mut apply = |now, timer| deadlines.apply(now, &[("m".to_owned(), timer)]);
        assert_eq!(apply(0, Timer::Session(100)), [alarm(100)]);
        assert_eq!(apply(0, Timer::Rebalance(3, 50)), [alarm(50)]);
        assert_eq!(apply(10, Timer::Join(30)), [alarm(40)]);
        assert_eq!(apply(20, Timer::Join(30)), []);
        assert_eq!(apply(30, Timer::NoJoin), []);
        assert_eq!(deadlines.check(40, "m"), (Overdue::No, Some(alarm(50))));
        assert_eq!(deadlines.check(50, "m"), (Overdue::InEpoch(3), Some(alarm(100))));
        assert_eq!(deadlines.apply(60, &[("m".to_owned(), Timer::Removed)]), []);
        assert_eq!(deadlines.check(100, "m"), (Overdue::No, None));
    }
}
