//! [`LagTimes`]: the answers of partition leaders, for the groups that this broker coordinates. They are requested only
//! during a scrape, with one request in flight to each broker.

use super::{LagResult, LagTime, POSITIONS_MAX, Position};
use crate::broker::continuation::LagTimesDue;
use crate::broker::in_flight::{CorrelationIds, InFlightRequests};
use crate::broker::purgatory::{Purgatory, Waiting};
use kq_base::collections::SmallMap;
use kq_base::types::{Millis, NodeId, Partition, TopicId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// If a leader does not respond in time, a scrape uses an earlier answer up to this age.
const AGE_MS_MAX: Millis = 300_000;
/// A scrape stops waiting for missing answers if no leader has responded for this long.
const PROGRESS_TIMEOUT_MS: Millis = 1_000;
/// Once this many answers are stored, a position at the end of its log adds no further one.
const ANSWERS_MAX: usize = 100_000;
/// The time of a position's last answer, if it has none.
const NEVER: Millis = Millis::MIN;

/// A series needs all partitions of its topic, so they are adjacent in the queue.
type Key = (Arc<str>, TopicId, Partition);

fn key_of(position: &Position) -> Key {
    (Arc::clone(&position.group), position.topic, position.partition)
}

#[derive(Debug, Default)]
pub(crate) struct LagTimes {
    /// By leader, with the longest unanswered first. No map is empty.
    queued: SmallMap<NodeId, BTreeMap<(Millis, Key), Position>>,
    /// The positions of each request, including a request to this broker.
    in_flight: InFlightRequests<Vec<Key>>,
    /// Each answer, with the time of its arrival.
    received: BTreeMap<Key, (LagTime, Millis)>,
    /// The time of the last response, or of the start of the scrape.
    progressed_at: Millis,
    is_scheduled: bool,
}

impl LagTimes {
    /// Drops old answers, and what an earlier scrape has left in the queue.
    pub(crate) fn begin_scrape(&mut self, now: Millis) {
        self.received.retain(|_, (_, at)| now.saturating_sub(*at) < AGE_MS_MAX);
        self.queued.clear();
        self.progressed_at = now;
    }

    pub(crate) fn request(&mut self, leader: NodeId, position: Position) {
        let key = key_of(&position);
        let answered_at = self.received.get(&key).map_or(NEVER, |(_, at)| *at);
        self.queued.get_or_insert_default(leader).insert((answered_at, key), position);
    }

    /// Stores the answer for a position at the end of its log, which a later scrape can fall back on.
    pub(crate) fn record_no_lag(&mut self, now: Millis, position: &Position) {
        let key = key_of(position);
        if self.received.len() < ANSWERS_MAX || self.received.contains_key(&key) {
            self.received.insert(key, (LagTime::NONE, now));
        }
    }

    pub(crate) fn get(&self, position: &Position) -> Option<LagTime> {
        self.received.get(&key_of(position)).map(|(lag_time, _)| *lag_time)
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.queued.is_empty() || !self.in_flight.is_empty()
    }

    /// Whether the leaders are responding, and a position without an earlier answer is still pending.
    pub(crate) fn expects_first_answers(&self, now: Millis) -> bool {
        let mut next = self.queued.values().filter_map(|queue| queue.keys().next());
        let mut sent = self.in_flight.iter().flatten();
        now.saturating_sub(self.progressed_at) < PROGRESS_TIMEOUT_MS
            && (next.any(|(answered_at, _)| *answered_at == NEVER) || sent.any(|key| !self.received.contains_key(key)))
    }

    /// Makes a step follow that sends the queued requests. A scrape has no effects of its own.
    pub(crate) fn schedule(&mut self, now: Millis, purgatory: &mut Purgatory) {
        if !self.queued.is_empty() && !std::mem::replace(&mut self.is_scheduled, true) {
            purgatory.put(Waiting::Fetch { operation: Box::new(LagTimesDue) }, Some(now));
        }
    }

    /// Begins that step. Returns the other brokers whose response is overdue.
    pub(crate) fn on_due(&mut self, now: Millis, own_id: NodeId) -> Vec<NodeId> {
        self.is_scheduled = false;
        self.in_flight.nodes().filter(|node| *node != own_id && self.in_flight.is_overdue(now, *node)).collect()
    }

    /// Takes the next request for a broker that `is_chosen`: its destination, correlation id and positions.
    #[inline]
    pub(crate) fn next_request(
        &mut self,
        now: Millis,
        ids: &mut CorrelationIds,
        is_chosen: impl Fn(NodeId) -> bool,
    ) -> Option<(NodeId, i32, Vec<Position>)> {
        if self.queued.is_empty() {
            return None;
        }
        let (&node, queued) =
            self.queued.iter_mut().find(|(node, _)| is_chosen(**node) && self.in_flight.count(**node) == 0)?;
        let taken = std::iter::from_fn(|| queued.pop_first()).take(POSITIONS_MAX);
        let (keys, positions) = taken.map(|((_, key), position)| (key, position)).unzip();
        if queued.is_empty() {
            self.queued.remove(&node);
        }
        let correlation_id = self.in_flight.push(now, ids, node, keys);
        Some((node, correlation_id, positions))
    }

    /// The correlation id of the response that is expected from a broker.
    pub(crate) fn expected(&self, node: NodeId) -> Option<i32> {
        self.in_flight.expected(node)
    }

    pub(crate) fn on_response(&mut self, now: Millis, node: NodeId, results: Vec<LagResult>) {
        self.progressed_at = now;
        let keys = self.in_flight.pop(node).unwrap_or_default();
        self.received
            .extend(keys.into_iter().zip(results).filter_map(|(key, result)| Some((key, (result.ok()?, now)))));
    }

    /// Gives up on a broker until the next scrape.
    pub(crate) fn on_disconnect(&mut self, node: NodeId) {
        self.queued.remove(&node);
        self.in_flight.remove_all(node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(group: usize, partition: Partition) -> Position {
        let group = format!("{group:04}").into();
        Position { topic: TopicId::default(), partition, offset: 0, group, is_share_group: false }
    }

    #[test]
    fn answers_complete_one_group_after_another() {
        let mut times = LagTimes::default();
        for group in 0..3_000 {
            times.request(1, position(group, 0));
            times.request(1, position(group, 1));
        }
        let (node, _, positions) = times.next_request(0, &mut CorrelationIds::default(), |_| true).unwrap();
        times.on_response(900, node, vec![Ok(LagTime::NONE); positions.len()]);

        assert!(times.get(&position(0, 0)).is_some() && times.get(&position(0, 1)).is_some());
        assert!(times.expects_first_answers(PROGRESS_TIMEOUT_MS));
        assert!(!times.expects_first_answers(900 + PROGRESS_TIMEOUT_MS));
    }

    #[test]
    fn a_group_that_had_no_lag_has_an_earlier_answer() {
        let mut times = LagTimes::default();
        times.record_no_lag(0, &position(0, 0));
        times.begin_scrape(15_000);
        times.request(1, position(0, 0));

        assert_eq!(times.get(&position(0, 0)), Some(LagTime::NONE));
        assert!(!times.expects_first_answers(15_000));
    }
}
