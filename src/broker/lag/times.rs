//! [`LagTimes`]: the answers of partition leaders, for the groups that this broker coordinates. They are requested only
//! during a scrape, with one request in flight to each broker.

use super::{LagResult, LagTime, POSITIONS_MAX, Position};
use crate::broker::continuation::LagTimesDue;
use crate::broker::purgatory::{Purgatory, Waiting};
use crate::collections::SmallMap;
use crate::types::{Millis, NodeId, Partition, TopicId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// If a leader does not respond in time, a scrape uses an earlier answer up to this age.
const AGE_MS_MAX: Millis = 300_000;
/// A channel is reset when its request has waited this long.
const RESPONSE_TIMEOUT_MS: Millis = 10_000;

type Key = (TopicId, Partition, Arc<str>);

fn key_of(position: &Position) -> Key {
    (position.topic, position.partition, Arc::clone(&position.group))
}

#[derive(Debug, Default)]
pub(crate) struct LagTimes {
    /// By leader, with the longest unanswered first. No map is empty.
    queued: SmallMap<NodeId, BTreeMap<(Millis, Key), Position>>,
    /// When each request was sent, and its positions.
    in_flight: SmallMap<NodeId, (Millis, Vec<Key>)>,
    /// Each answer, with the time of its arrival.
    received: BTreeMap<Key, (LagTime, Millis)>,
    is_scheduled: bool,
}

impl LagTimes {
    /// Drops old answers, and what an earlier scrape has left in the queue.
    pub fn begin_scrape(&mut self, now: Millis) {
        self.received.retain(|_, (_, at)| now.saturating_sub(*at) < AGE_MS_MAX);
        self.queued.clear();
    }

    pub fn request(&mut self, leader: NodeId, position: Position) {
        let key = key_of(&position);
        let answered_at = self.received.get(&key).map_or(Millis::MIN, |(_, at)| *at);
        self.queued.get_or_insert_default(leader).insert((answered_at, key), position);
    }

    pub fn get(&self, position: &Position) -> Option<LagTime> {
        self.received.get(&key_of(position)).map(|(lag_time, _)| *lag_time)
    }

    pub fn is_waiting(&self) -> bool {
        !self.queued.is_empty() || !self.in_flight.is_empty()
    }

    /// Makes a step follow that sends the queued requests. A scrape has no effects of its own.
    pub fn schedule(&mut self, now: Millis, purgatory: &mut Purgatory) {
        if !self.queued.is_empty() && !std::mem::replace(&mut self.is_scheduled, true) {
            purgatory.put(Waiting::Fetch { logs: Vec::new(), operation: Box::new(LagTimesDue) }, Some(now));
        }
    }

    /// Begins that step. Returns the other brokers whose response is overdue.
    pub fn on_due(&mut self, now: Millis, own_id: NodeId) -> Vec<NodeId> {
        self.is_scheduled = false;
        let overdue = self.in_flight.iter().filter(|(_, (at, _))| now.saturating_sub(*at) >= RESPONSE_TIMEOUT_MS);
        overdue.map(|(node, _)| *node).filter(|node| *node != own_id).collect()
    }

    /// Takes the next request for a broker that `is_chosen`.
    #[inline]
    pub fn next_request(&mut self, now: Millis, is_chosen: impl Fn(NodeId) -> bool) -> Option<(NodeId, Vec<Position>)> {
        if self.queued.is_empty() {
            return None;
        }
        let (&node, queued) =
            self.queued.iter_mut().find(|(node, _)| is_chosen(**node) && !self.in_flight.contains_key(node))?;
        let taken = std::iter::from_fn(|| queued.pop_first()).take(POSITIONS_MAX);
        let (keys, positions) = taken.map(|((_, key), position)| (key, position)).unzip();
        if queued.is_empty() {
            self.queued.remove(&node);
        }
        self.in_flight.insert(node, (now, keys));
        Some((node, positions))
    }

    pub fn on_response(&mut self, now: Millis, node: NodeId, results: Vec<LagResult>) {
        let keys = self.in_flight.remove(&node).map(|(_, keys)| keys).unwrap_or_default();
        self.received
            .extend(keys.into_iter().zip(results).filter_map(|(key, result)| Some((key, (result.ok()?, now)))));
    }

    /// Gives up on a broker until the next scrape.
    pub fn on_disconnect(&mut self, node: NodeId) {
        self.queued.remove(&node);
        self.in_flight.remove(&node);
    }
}
