//! The recent rebalances and evictions of classic and consumer groups, which explain a group's lag.
//!
//! They are soft state: a coordinator that loads its log starts without any.

use crate::{Cause, GroupId};
use kq_base::types::Millis;
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;

/// A group keeps this many events of each kind, so that a series of rebalances does not hide an eviction.
pub(crate) const EVENTS_MAX: usize = 10;
/// The memory of a group's entry, in a map that is half full.
const ENTRY_BYTES: usize = 100;
/// Limits for the texts that clients choose.
const ID_BYTES_MAX: usize = 128;
const REASON_BYTES_MAX: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// A new generation or group epoch, with its number of members.
    Rebalance { generation: i32, members: usize },
    /// The coordinator has removed a member that did not ask to leave.
    Eviction,
    /// A member of a classic group has left during a rebalance, which already has another cause.
    Leave,
}

/// An event of a group. A text is empty if it is unknown or does not apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub at: Millis,
    pub kind: EventKind,
    pub reason: &'static str,
    /// The member that the reason is about.
    pub member_id: Box<str>,
    pub client: MemberClient,
}

impl Event {
    fn text_bytes(&self) -> usize {
        self.member_id.len() + self.client.id.len() + self.client.host.len() + self.client.reason.len()
    }
}

/// The client of a member, with texts of a limited length.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberClient {
    pub id: Box<str>,
    pub host: Box<str>,
    /// The reason in its JoinGroup or LeaveGroup request (KIP-800).
    pub reason: Box<str>,
}

impl MemberClient {
    pub(crate) fn new(id: &str, host: &str, reason: &str) -> MemberClient {
        MemberClient {
            id: truncated(id, ID_BYTES_MAX),
            host: truncated(host, ID_BYTES_MAX),
            reason: truncated(reason, REASON_BYTES_MAX),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Histories {
    /// The oldest event first.
    by_group: BTreeMap<GroupId, Vec<Event>>,
    total_bytes: usize,
    now: Millis,
}

impl Histories {
    /// Sets the time of the events that follow.
    pub(crate) fn set_time(&mut self, now: Millis) {
        self.now = now;
    }

    pub(crate) fn record(&mut self, group: &GroupId, kind: EventKind, cause: &Cause) {
        let member_id = truncated(cause.member.as_deref().unwrap_or_default(), ID_BYTES_MAX);
        let client = cause.client.as_deref().cloned().unwrap_or_default();
        let event = Event { at: self.now, kind, reason: cause.reason, member_id, client };

        let events = self.by_group.entry(Arc::clone(group)).or_default();
        self.total_bytes -= bytes_of(events);
        let is_same_kind = |other: &Event| discriminant(&other.kind) == discriminant(&kind);
        if events.iter().filter(|other| is_same_kind(other)).count() >= EVENTS_MAX
            && let Some(oldest) = events.iter().position(is_same_kind)
        {
            events.remove(oldest);
        }
        // Most groups have few events, and the account has no spare capacity.
        events.reserve_exact(1);
        events.push(event);
        self.total_bytes += bytes_of(events);
    }

    pub(crate) fn of(&self, group: &str) -> &[Event] {
        self.by_group.get(group).map(Vec::as_slice).unwrap_or_default()
    }

    pub(crate) fn remove(&mut self, group: &str) {
        self.total_bytes -= self.by_group.remove(group).map_or(0, |events| bytes_of(&events));
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.by_group.len() * ENTRY_BYTES + self.total_bytes
    }
}

fn bytes_of(events: &[Event]) -> usize {
    size_of_val(events) + events.iter().map(Event::text_bytes).sum::<usize>()
}

fn truncated(text: &str, bytes_max: usize) -> Box<str> {
    if text.len() <= bytes_max {
        return text.into();
    }
    format!("{}...", &text[..text.floor_char_boundary(bytes_max)]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_is_bounded_and_counted_and_keeps_its_evictions() {
        let group = GroupId::from("g");
        let long = "€".repeat(10_000);
        let cause = Cause::member("why", &long).with_client(&long, "/h", &long);
        let mut histories = Histories::default();
        histories.record(&group, EventKind::Eviction, &cause);
        for generation in 1..=100 {
            histories.record(&group, EventKind::Rebalance { generation, members: 1 }, &cause);
        }

        let events = histories.of("g");
        assert_eq!(events.len(), 1 + EVENTS_MAX);
        assert_eq!(events[0].kind, EventKind::Eviction);
        assert_eq!(events[1].kind, EventKind::Rebalance { generation: 91, members: 1 });
        assert_eq!(*events[0].client.reason, format!("{}...", "€".repeat(66)));
        assert!((5_000..8_000).contains(&histories.memory_bytes()), "{}", histories.memory_bytes());

        histories.remove("g");
        assert_eq!((histories.of("g").len(), histories.memory_bytes()), (0, 0));
    }
}
