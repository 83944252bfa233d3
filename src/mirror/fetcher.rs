//! The fetches from one of the source's brokers, in a fetch session (KIP-227): idle partitions cost nothing per request.

use super::Cx;
use super::partition::Copy;
use super::task::Plan;
use crate::api::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};
use crate::broker::memory::StateKind;
use crate::broker::{Replicas, next_epoch};
use kq_base::types::{Epoch, LogId, Millis, NodeId, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The first version that names topics by id, which a recreated topic does not match.
pub(super) const VERSION_WITH_IDS: i16 = 13;
pub(super) const RESPONSE_BYTES_MAX: i64 = 8 << 20;
const PARTITION_BYTES_MAX: i32 = 4 << 20;
/// Fetches shrink to 1 KiB at most. The source always returns one batch.
const HALVINGS_MAX: u32 = 13;
const WAIT_MS: i32 = 500;
/// How long a fetch is put off for partitions whose earlier records are not committed, before it goes without them.
const HOLD_MS: Millis = 100;

/// A partition as the source's session has it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Position {
    topic: Arc<str>,
    topic_id: TopicId,
    index: Partition,
    offset: Offset,
    leader_epoch: Epoch,
    is_verified: bool,
}

#[derive(Debug, Default)]
pub(super) struct Fetcher {
    /// 0 without a session.
    session_id: i32,
    session_epoch: i32,
    positions: BTreeMap<LogId, Position>,
    /// The partitions whose position may differ from the session's.
    changed: BTreeSet<LogId>,
    /// The partitions that the last response has appended to.
    held: Vec<LogId>,
    held_until: Millis,
    /// When the source last answered, by the node's clock and by the wall clock.
    pub contact: Option<(Millis, Millis)>,
    pub is_waiting: bool,
    /// The source's quota has withheld the last response.
    pub is_throttled: bool,
    /// How often the size of a fetch is halved. Kafka 2.0 to 2.5 never sends a response that exceeds ten seconds of a
    /// quota (KAFKA-9677).
    halvings: u32,
    /// Counts full requests, which begin with a different partition each, so that none starves.
    turn: usize,
}

impl Fetcher {
    pub(crate) fn mark_changed(&mut self, log: LogId) {
        self.changed.insert(log);
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.positions.is_empty() && self.changed.is_empty()
    }

    /// The offset that the last request has asked of a partition, if it has.
    pub(crate) fn requested(&self, log: LogId) -> Option<(Offset, Epoch)> {
        self.positions.get(&log).map(|position| (position.offset, position.leader_epoch))
    }

    /// Drops the session. Returns the partitions that it had or was to get.
    pub(crate) fn reset(&mut self) -> BTreeSet<LogId> {
        let Fetcher { positions, mut changed, .. } = std::mem::take(self);
        changed.extend(positions.into_keys());
        changed
    }

    pub(crate) fn on_response(&mut self, cx: &Cx<'_, '_>, session_id: i32, appended: Vec<LogId>, is_throttled: bool) {
        self.session_epoch = if session_id == 0 { 0 } else { next_epoch(self.session_epoch) };
        self.session_id = session_id;
        self.is_waiting = false;
        self.is_throttled = is_throttled;
        if is_throttled {
            // It says nothing about the partitions, so it is no contact.
            self.halvings = (self.halvings + 2).min(HALVINGS_MAX);
        } else {
            self.contact = Some((cx.now, cx.wall_clock()));
            self.halvings = self.halvings.saturating_sub(u32::from(!appended.is_empty()));
        }
        self.held = appended;
        self.held_until = cx.now + HOLD_MS;
    }

    /// Whether the next fetch should wait for the local logs. Without those partitions it would be a long poll.
    pub(crate) fn is_held(&mut self, cx: &mut Cx<'_, '_>, copies: &BTreeMap<LogId, Copy>) -> bool {
        while self.held.pop_if(|log| !is_blocked(cx, *log, copies.get(log))).is_some() {}
        let is_held = !self.held.is_empty() && !cx.is_due(self.held_until);
        cx.inbox.watch_logs(is_held);
        is_held
    }

    /// Builds the next request, unless there is nothing to fetch.
    pub(crate) fn request(
        &mut self,
        cx: &Cx<'_, '_>,
        (node, plan): (NodeId, &Plan),
        copies: &BTreeMap<LogId, Copy>,
        max_bytes: i64,
    ) -> Option<FetchRequest<'static>> {
        let replicas = cx.replicas.table();
        let mut added = Vec::new();
        let mut removed = Vec::new();
        let lacks_memory = cx.base.state.memory.refuses_growth(StateKind::Producers);
        if lacks_memory || cx.base.state.dir_health.values().any(|health| health.is_full) {
            // An idle partition would otherwise stay in the session, and receive one more response.
            let must_wait = |log: &&LogId| lacks_memory || replicas.is_at_reserve(cx.base.state, **log);
            self.changed.extend(self.positions.keys().filter(must_wait));
        }
        for log in std::mem::take(&mut self.changed) {
            let copy = copies.get(&log).filter(|copy| copy.source_leader.is_some_and(|(leader, _)| leader == node));
            let is_blocked = is_blocked(cx, log, copy);
            if is_blocked {
                self.changed.insert(log);
            }
            let wanted = copy.filter(|_| !is_blocked).and_then(|copy| position(replicas, plan, log, copy));
            match (wanted, self.positions.get(&log)) {
                (Some(wanted), known) if known != Some(&wanted) => {
                    // The source leaves a partition out of its response unless it has news or is new in the session.
                    if known.is_some() && !wanted.is_verified {
                        self.session_epoch = 0;
                    }
                    added.push(log);
                    self.positions.insert(log, wanted);
                }
                (Some(wanted), _) if !wanted.is_verified => self.session_epoch = 0,
                (None, Some(_)) => removed.extend(self.positions.remove(&log)),
                _ => {}
            }
        }
        if self.positions.is_empty() {
            self.session_epoch = 0;
            return None;
        }
        // A replica that has moved away and back has another log. To forget the old one would drop the new one too.
        let gone: BTreeSet<(&str, Partition)> = removed.iter().map(|old| (&*old.topic, old.index)).collect();
        if !gone.is_empty() && self.positions.values().any(|own| gone.contains(&(&*own.topic, own.index))) {
            self.session_epoch = 0;
        }
        if self.session_epoch == 0 {
            added = self.positions.keys().copied().collect();
            removed = Vec::new();
            self.turn = self.turn.wrapping_add(1);
            added.rotate_left(self.turn % self.positions.len());
        }
        self.is_waiting = true;
        let forgotten = |position: Position| ForgottenTopic {
            topic: position.topic.to_string().into(),
            topic_id: position.topic_id,
            partitions: vec![position.index],
        };
        // A partition that is new or blocked should not wait out a long poll.
        let is_urgent = self.session_epoch == 0 && self.contact.is_none() || !self.changed.is_empty();
        Some(FetchRequest {
            max_wait_ms: if is_urgent { HOLD_MS as i32 } else { WAIT_MS },
            min_bytes: 1,
            max_bytes: max_bytes.min(RESPONSE_BYTES_MAX >> self.halvings) as i32,
            session_id: self.session_id,
            session_epoch: self.session_epoch,
            topics: self.topics(&added),
            forgotten_topics_data: removed.into_iter().map(forgotten).collect(),
            ..FetchRequest::default()
        })
    }

    fn topics(&self, logs: &[LogId]) -> Vec<FetchTopic<'static>> {
        let mut topics: Vec<FetchTopic<'static>> = Vec::new();
        for position in logs.iter().map(|log| &self.positions[log]) {
            let partition = FetchPartition {
                partition: position.index,
                current_leader_epoch: position.leader_epoch,
                fetch_offset: position.offset,
                partition_max_bytes: PARTITION_BYTES_MAX,
                ..FetchPartition::default()
            };
            match topics.last_mut() {
                Some(last) if *last.topic == *position.topic => last.partitions.push(partition),
                _ => {
                    let topic = position.topic.to_string().into();
                    topics.push(FetchTopic { topic, topic_id: position.topic_id, partitions: vec![partition] });
                }
            }
        }
        topics
    }

    /// When to look again at partitions that wait for their local log.
    pub(crate) fn recheck_at(&self, now: Millis) -> Option<Millis> {
        (!self.is_waiting && !self.changed.is_empty()).then_some(now + HOLD_MS)
    }
}

fn is_blocked(cx: &Cx<'_, '_>, log: LogId, copy: Option<&Copy>) -> bool {
    let leader = cx.replicas.table().leader_at(log, -1).ok();
    copy.zip(leader).is_some_and(|(copy, leader)| {
        leader.high_watermark() < copy.window
            || leader.is_under_min_isr()
            || cx.replicas.table().is_at_reserve(cx.base.state, log)
            || cx.base.state.memory.refuses_growth(StateKind::Producers)
    })
}

fn position(replicas: &Replicas, plan: &Plan, log: LogId, copy: &Copy) -> Option<Position> {
    Some(Position {
        topic: Arc::clone(&copy.topic),
        topic_id: plan.topics.get(&*copy.topic)?.source_id,
        index: copy.index,
        offset: copy.fetch_offset(replicas.leader_at(log, -1).ok()?)?,
        leader_epoch: copy.source_leader?.1,
        is_verified: copy.is_verified,
    })
}
