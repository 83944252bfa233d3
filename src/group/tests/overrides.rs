//! Per-group overrides of the heartbeat interval and session timeout.

use super::script_runner::TwoTopics;
use crate::consumer::{Heartbeat, JOIN_EPOCH, Partitions};
use crate::{Cx, GroupCommand, GroupOverrides, GroupReply, NO_OVERRIDES, Shard};
use kq_base::types::{Epoch, ErrorCode, Millis, Uuid};
use kq_config::{BrokerSettings, group_config};
use std::collections::{BTreeMap, BTreeSet};

/// A shard of KIP-848 groups with one member each.
struct Fixture {
    shard: Shard,
    broker: BrokerSettings,
    overrides: GroupOverrides,
    epochs: BTreeMap<String, Epoch>,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture {
            shard: Shard::default(),
            broker: BrokerSettings::default(),
            overrides: NO_OVERRIDES.clone(),
            epochs: BTreeMap::new(),
        }
    }

    fn tune(&mut self, group: &str, configs: &[(&str, &str)]) {
        let own: BTreeMap<_, _> = configs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        self.overrides.insert(group.to_owned(), group_config::effective(&self.broker.groups, &own));
    }

    fn at<T>(&mut self, now: Millis, action: impl FnOnce(&mut Shard, &Cx<'_>) -> T) -> T {
        let settings = &self.broker.groups;
        let own = &self.overrides;
        let cx = Cx {
            now,
            written_at: now,
            settings,
            own,
            topics: &TwoTopics,
            fresh: Uuid([7; 16]),
            record_bytes_max: 10_000,
        };
        action(&mut self.shard, &cx)
    }

    /// Sends a heartbeat for the group's only member, joining if needed. Returns the heartbeat interval in the
    /// response.
    fn heartbeat(&mut self, now: Millis, group: &str) -> Result<i32, ErrorCode> {
        let member_epoch = self.epochs.get(group).copied().unwrap_or(JOIN_EPOCH);
        let joins = member_epoch == JOIN_EPOCH;
        let heartbeat = Heartbeat {
            member_id: "m".to_owned(),
            member_epoch,
            rebalance_timeout_ms: if joins { 60_000 } else { -1 },
            topic_names: joins.then(|| BTreeSet::from(["t".to_owned()])),
            owned: joins.then(Partitions::new),
            ..Heartbeat::default()
        };
        let command = GroupCommand::Consume(Box::new(heartbeat), 1);
        let outcome = self.at(now, |shard, cx| shard.execute(cx, 1, group, command));
        match outcome.replies.into_iter().next() {
            Some((_, GroupReply::Consuming(reply))) => {
                self.epochs.insert(group.to_owned(), reply.member_epoch);
                Ok(reply.heartbeat_interval_ms)
            }
            Some((_, GroupReply::Refused(refusal))) => Err(refusal.code),
            other => panic!("unexpected reply to a heartbeat: {other:?}"),
        }
    }

    fn wake(&mut self, now: Millis) {
        self.at(now, Shard::run_alarms);
    }
}

#[test]
fn overrides_apply_at_the_next_heartbeat() {
    let mut fixture = Fixture::new();
    assert_eq!((fixture.heartbeat(0, "tuned"), fixture.heartbeat(0, "plain")), (Ok(5_000), Ok(5_000)));
    fixture.tune("tuned", &[("consumer.session.timeout.ms", "50000"), ("consumer.heartbeat.interval.ms", "6000")]);
    assert_eq!((fixture.heartbeat(1_000, "tuned"), fixture.heartbeat(1_000, "plain")), (Ok(6_000), Ok(5_000)));
    fixture.wake(46_000);
    assert_eq!(fixture.heartbeat(46_000, "plain"), Err(ErrorCode::UnknownMemberId), "45 s without a heartbeat");
    fixture.wake(50_999);
    assert_eq!(fixture.heartbeat(50_999, "tuned"), Ok(6_000));
    fixture.overrides.clear();
    assert_eq!(fixture.heartbeat(51_000, "tuned"), Ok(5_000), "the broker's interval applies again");
    fixture.wake(96_000);
    assert_eq!(
        fixture.heartbeat(96_000, "tuned"),
        Err(ErrorCode::UnknownMemberId),
        "the broker's 45 s timeout applies again"
    );
}

#[test]
fn session_timeout_override_applies_after_a_load() {
    let mut fixture = Fixture::new();
    fixture.tune("tuned", &[("consumer.session.timeout.ms", "50000")]);
    assert_eq!(fixture.heartbeat(0, "tuned"), Ok(5_000));
    fixture.at(10_000, |shard, cx| shard.activate(cx));
    fixture.wake(59_999);
    assert_eq!(fixture.heartbeat(59_999, "tuned"), Ok(5_000));
    fixture.wake(109_999);
    assert_eq!(fixture.heartbeat(109_999, "tuned"), Err(ErrorCode::UnknownMemberId));
}
