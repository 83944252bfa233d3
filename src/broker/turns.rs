//! Ensures that the requests of a connection take effect in the order they were sent. Most take effect in the step that
//! receives them. One that cannot blocks its [`OrderingClass`]: later requests of that class are deferred and
//! dispatched again one by one.

use super::DeferredRequest;
use crate::event::Effect;
use crate::types::ConnId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// No new validation is offloaded while this many closed connections have queued appends. No connection limit covers
/// them.
const ORPHANED_CONNS_MAX: usize = 128;

/// A class of requests that must not be reordered within a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OrderingClass {
    /// Produce requests. One blocks the class while its batches are being validated.
    Produce,
    /// Controller requests. One blocks the class until it is answered, because it may have to be forwarded to a new
    /// controller.
    Controller,
}

#[derive(Debug, Default)]
struct RequestQueue {
    /// The active request.
    slot: u64,
    /// Bytes held by the active request.
    bytes: usize,
    deferred: VecDeque<DeferredRequest>,
}

/// The active and deferred requests of each connection and ordering class.
#[derive(Debug, Default)]
pub struct RequestSequencer {
    queues: BTreeMap<(ConnId, OrderingClass), RequestQueue>,
    bytes: usize,
    /// Closed connections that still have queued requests.
    orphaned: BTreeSet<ConnId>,
}

impl RequestSequencer {
    /// Bytes held by active and deferred requests.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether any Produce request is active or deferred.
    pub fn has_appends(&self) -> bool {
        self.queues.keys().any(|(_, line)| *line == OrderingClass::Produce)
    }

    /// Whether this is the connection's active Produce request.
    pub fn is_active(&self, conn: ConnId, slot: u64) -> bool {
        self.queues.get(&(conn, OrderingClass::Produce)).is_some_and(|turn| turn.slot == slot)
    }

    /// Whether a connection is closed but still has queued Produce requests.
    pub fn is_orphaned(&self, conn: ConnId) -> bool {
        self.orphaned.contains(&conn)
    }

    /// Whether closed connections have left so much work queued that no more is offloaded.
    pub fn is_overloaded(&self) -> bool {
        self.orphaned.len() >= ORPHANED_CONNS_MAX
    }

    /// Defers the request and returns true if another one is active. It is dispatched again by [`Effect::Again`].
    pub fn defer_if_blocked(
        &mut self,
        line: OrderingClass,
        conn: ConnId,
        slot: u64,
        keep: impl FnOnce() -> DeferredRequest,
    ) -> bool {
        let Some(turn) = self.queues.get_mut(&(conn, line)).filter(|turn| turn.slot != slot) else { return false };
        let frame = keep();
        self.bytes += frame.bytes.len();
        turn.deferred.push_back(frame);
        true
    }

    /// Makes a request the active one of its class, holding `bytes` of memory.
    pub fn acquire(&mut self, line: OrderingClass, conn: ConnId, slot: u64, bytes: usize) {
        let turn = self.queues.entry((conn, line)).or_default();
        self.bytes = self.bytes - turn.bytes + bytes;
        (turn.slot, turn.bytes) = (slot, bytes);
    }

    /// Releases a request that has taken effect or was dropped. If it was active, the next one is dispatched.
    pub fn release(&mut self, conn: ConnId, slot: u64, out: &mut Vec<Effect<'_>>) {
        let mut lines = self.queues.range_mut((conn, OrderingClass::Produce)..=(conn, OrderingClass::Controller));
        let Some((&key, turn)) = lines.find(|(_, turn)| turn.slot == slot) else { return };
        self.bytes -= turn.bytes;
        match turn.deferred.pop_front() {
            Some(next) => {
                (turn.slot, turn.bytes) = (next.slot, next.bytes.len());
                out.push(next.redispatch());
            }
            None => {
                self.queues.remove(&key);
                self.orphaned.remove(&conn);
            }
        }
    }

    /// Releases the requests that are answered in `out[from..]`.
    pub fn release_answered(&mut self, from: usize, out: &mut Vec<Effect<'_>>) {
        if self.queues.is_empty() {
            return;
        }
        for index in from..out.len() {
            if let Effect::Reply { conn, slot, .. } = out[index] {
                self.release(conn, slot, out);
            }
        }
    }

    /// Drops the controller requests of a closed connection. Its Produce requests stay queued, for those with `acks=0`.
    pub(super) fn disconnected(&mut self, conn: ConnId) {
        if self.queues.contains_key(&(conn, OrderingClass::Produce)) {
            self.orphaned.insert(conn);
        }
        if let Some(turn) = self.queues.remove(&(conn, OrderingClass::Controller)) {
            self.bytes -= turn.bytes + turn.deferred.iter().map(|frame| frame.bytes.len()).sum::<usize>();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Peer;

    #[test]
    fn orphaned_requests_are_counted_until_released() {
        let (mut turns, mut out) = (RequestSequencer::default(), Vec::new());
        let conns = (0..ORPHANED_CONNS_MAX as u64).map(ConnId);
        for conn in conns.clone() {
            assert!(!turns.is_overloaded());
            for (line, slot) in [(OrderingClass::Produce, 1), (OrderingClass::Controller, 3)] {
                turns.acquire(line, conn, slot - 1, 100);
                let peer = Peer { listener: 0, host: String::new() };
                assert!(turns.defer_if_blocked(line, conn, slot, || DeferredRequest {
                    conn,
                    slot,
                    peer,
                    bytes: vec![0; 10]
                }));
            }
            turns.disconnected(conn);
        }
        assert_eq!((turns.is_overloaded(), turns.bytes()), (true, 110 * ORPHANED_CONNS_MAX));
        conns.for_each(|conn| (0..4).for_each(|slot| turns.release(conn, slot, &mut out)));
        assert!(
            out.len() == ORPHANED_CONNS_MAX && out.iter().all(|effect| matches!(effect, Effect::Again { slot: 1, .. }))
        );
        assert_eq!((turns.is_overloaded(), turns.has_appends(), turns.bytes()), (false, false, 0));
    }
}
