//! The recent rebalances and evictions of classic and consumer groups, which kqd reports in a tagged field.

use super::describe::{CLASSIC, CONSUMER};
use super::{GroupDescription, check};
use crate::connection::coordinator::explain;
use crate::connection::{Kafka, To};
use kq::api::consumer_group_describe::{ConsumerGroupDescribe, ConsumerGroupDescribeRequest};
use kq::api::describe_groups::{DescribeGroups, DescribeGroupsRequest, GroupEvent};
use kq_base::collections::SharedSort;
use kq_base::types::NodeId;
use kq_base::wire::Str;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// A rebalance, an eviction, or a member that has left during a rebalance.
#[derive(Clone, Debug)]
pub struct Event {
    pub group: String,
    pub time_ms: i64,
    /// `rebalance`, `eviction` or `leave`.
    pub kind: String,
    /// The generation or group epoch after a rebalance.
    pub generation: Option<i32>,
    /// The number of members after a rebalance.
    pub members: Option<i32>,
    pub reason: String,
    /// The member that the reason is about.
    pub member_id: Option<String>,
    pub client_id: Option<String>,
    /// In Kafka's format, such as `/127.0.0.1`.
    pub host: Option<String>,
    /// The reason that the client has given for joining or leaving (KIP-800).
    pub client_reason: Option<String>,
}

#[derive(Debug, Default)]
pub struct History {
    /// By group, and then the oldest first.
    pub events: Vec<Event>,
    /// Why events may be missing.
    pub warnings: Vec<String>,
}

impl History {
    /// Asks the groups' coordinators. Apache Kafka and earlier releases of kqd report no events.
    pub fn of(kafka: &mut Kafka, groups: &[GroupDescription]) -> History {
        let mut history = History::default();
        let mut batches: BTreeMap<(NodeId, &str), Vec<Str<'_>>> = BTreeMap::new();
        for group in groups.iter().filter(|group| [CLASSIC, CONSUMER].contains(&group.kind)) {
            batches.entry((group.coordinator, group.kind)).or_default().push(group.group.as_str().into());
        }
        if batches.is_empty() || !kafka.is_kqd() {
            return history;
        }

        for ((coordinator, kind), names) in batches {
            let to = To::Broker(coordinator);
            let added = if kind == CLASSIC {
                history.add_classic(kafka, to, names)
            } else {
                history.add_consumer(kafka, to, names)
            };
            if let Err(failure) = added {
                history.warn(&failure);
            }
        }
        history.events.shared_sort_by(|a, b| a.group.cmp(&b.group));
        history
    }

    fn add_classic(&mut self, kafka: &mut Kafka, to: To, groups: Vec<Str<'_>>) -> Result<(), Failure> {
        let request = DescribeGroupsRequest { groups, kq_include_history: true, ..Default::default() };
        let answer = kafka.call::<DescribeGroups>(to, &request)?;
        let response = answer.read()?;
        for group in &response.groups {
            self.add(&group.group_id, group.error_code, &group.kq_history);
        }
        Ok(())
    }

    fn add_consumer(&mut self, kafka: &mut Kafka, to: To, group_ids: Vec<Str<'_>>) -> Result<(), Failure> {
        let request = ConsumerGroupDescribeRequest { group_ids, kq_include_history: true, ..Default::default() };
        let answer = kafka.call::<ConsumerGroupDescribe>(to, &request)?;
        let response = answer.read()?;
        for group in &response.groups {
            self.add(&group.group_id, group.error_code, &group.kq_history);
        }
        Ok(())
    }

    fn add(&mut self, group: &str, error_code: i16, events: &[GroupEvent<'_>]) {
        match check(error_code, None) {
            Ok(()) => self.events.extend(events.iter().map(|event| read_event(group, event))),
            Err(error) => self.warn(&explain(error.code, format!("group {group}"), None)),
        }
    }

    fn warn(&mut self, failure: &Failure) {
        self.warnings.push(format!("cannot list the recent rebalances: {}", failure.message));
    }
}

fn read_event(group: &str, event: &GroupEvent<'_>) -> Event {
    let is_rebalance = &*event.kind == "rebalance";
    Event {
        group: group.to_owned(),
        time_ms: event.time_ms,
        kind: event.kind.to_string(),
        generation: if is_rebalance { Some(event.generation) } else { None },
        members: if is_rebalance { Some(event.members) } else { None },
        reason: event.reason.to_string(),
        member_id: non_empty(&event.member_id),
        client_id: non_empty(&event.client_id),
        host: non_empty(&event.client_host),
        client_reason: non_empty(&event.client_reason),
    }
}

fn non_empty(text: &str) -> Option<String> {
    if text.is_empty() { None } else { Some(text.to_owned()) }
}
