//! Ensures that the requests of a connection take effect in the order they were sent. Most take effect in the step that
//! receives them. One that cannot blocks its [`OrderingClass`]: later requests of that class are deferred and
//! dispatched again one by one.

use super::KeptFrame;
use crate::event::Effect;
use crate::types::ConnId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// No new validation is offloaded while this many closed connections have queued appends. No connection limit covers
/// them.
const DESERTED_MAX: usize = 128;

/// A class of requests that must not be reordered within a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Line {
    /// Produce requests. One blocks the class while its batches are being validated.
    Produce,
    /// Controller requests. One blocks the class until it is answered, because it may have to be forwarded to a new
    /// controller.
    Controller,
}

#[derive(Debug, Default)]
struct Turn {
    /// The active request.
    slot: u64,
    /// Bytes held by the active request.
    bytes: usize,
    behind: VecDeque<KeptFrame>,
}

/// The active and deferred requests of each connection and ordering class.
#[derive(Debug, Default)]
pub struct Turns {
    lines: BTreeMap<(ConnId, Line), Turn>,
    bytes: usize,
    /// Closed connections that still have queued requests.
    deserted: BTreeSet<ConnId>,
}

impl Turns {
    /// Bytes held by active and deferred requests.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether any Produce request is active or deferred.
    pub fn has_appends(&self) -> bool {
        self.lines.keys().any(|(_, line)| *line == Line::Produce)
    }

    /// Whether this is the connection's active Produce request.
    pub fn is_next(&self, conn: ConnId, slot: u64) -> bool {
        self.lines.get(&(conn, Line::Produce)).is_some_and(|turn| turn.slot == slot)
    }

    /// Whether a connection is closed but still has queued Produce requests.
    pub fn is_deserted(&self, conn: ConnId) -> bool {
        self.deserted.contains(&conn)
    }

    /// Whether closed connections have left so much work queued that no more is offloaded.
    pub fn is_overrun(&self) -> bool {
        self.deserted.len() >= DESERTED_MAX
    }

    /// Defers the request and returns true if another one is active. It is dispatched again by [`Effect::Again`].
    pub fn waits(&mut self, line: Line, conn: ConnId, slot: u64, keep: impl FnOnce() -> KeptFrame) -> bool {
        let Some(turn) = self.lines.get_mut(&(conn, line)).filter(|turn| turn.slot != slot) else { return false };
        let frame = keep();
        self.bytes += frame.bytes.len();
        turn.behind.push_back(frame);
        true
    }

    /// Makes a request the active one of its class, holding `bytes` of memory.
    pub fn take(&mut self, line: Line, conn: ConnId, slot: u64, bytes: usize) {
        let turn = self.lines.entry((conn, line)).or_default();
        self.bytes = self.bytes - turn.bytes + bytes;
        (turn.slot, turn.bytes) = (slot, bytes);
    }

    /// Releases a request that has taken effect or was dropped. If it was active, the next one is dispatched.
    pub fn pass(&mut self, conn: ConnId, slot: u64, out: &mut Vec<Effect<'_>>) {
        let mut lines = self.lines.range_mut((conn, Line::Produce)..=(conn, Line::Controller));
        let Some((&key, turn)) = lines.find(|(_, turn)| turn.slot == slot) else { return };
        self.bytes -= turn.bytes;
        match turn.behind.pop_front() {
            Some(next) => {
                (turn.slot, turn.bytes) = (next.slot, next.bytes.len());
                out.push(next.again());
            }
            None => {
                self.lines.remove(&key);
                self.deserted.remove(&conn);
            }
        }
    }

    /// Releases the requests that are answered in `out[from..]`.
    pub fn pass_answered(&mut self, from: usize, out: &mut Vec<Effect<'_>>) {
        if self.lines.is_empty() {
            return;
        }
        for index in from..out.len() {
            if let Effect::Reply { conn, slot, .. } = out[index] {
                self.pass(conn, slot, out);
            }
        }
    }

    /// Drops the controller requests of a closed connection. Its Produce requests stay queued, for those with `acks=0`.
    pub(super) fn disconnected(&mut self, conn: ConnId) {
        if self.lines.contains_key(&(conn, Line::Produce)) {
            self.deserted.insert(conn);
        }
        if let Some(turn) = self.lines.remove(&(conn, Line::Controller)) {
            self.bytes -= turn.bytes + turn.behind.iter().map(|frame| frame.bytes.len()).sum::<usize>();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Peer;

    #[test]
    fn what_clients_leave_behind_is_counted_until_it_is_done() {
        let (mut turns, mut out) = (Turns::default(), Vec::new());
        let conns = (0..DESERTED_MAX as u64).map(ConnId);
        for conn in conns.clone() {
            assert!(!turns.is_overrun());
            for (line, slot) in [(Line::Produce, 1), (Line::Controller, 3)] {
                turns.take(line, conn, slot - 1, 100);
                let peer = Peer { listener: 0, host: String::new() };
                assert!(turns.waits(line, conn, slot, || KeptFrame { conn, slot, peer, bytes: vec![0; 10] }));
            }
            turns.disconnected(conn);
        }
        assert_eq!((turns.is_overrun(), turns.bytes()), (true, 110 * DESERTED_MAX));
        conns.for_each(|conn| (0..4).for_each(|slot| turns.pass(conn, slot, &mut out)));
        assert!(out.len() == DESERTED_MAX && out.iter().all(|effect| matches!(effect, Effect::Again { slot: 1, .. })));
        assert_eq!((turns.is_overrun(), turns.has_appends(), turns.bytes()), (false, false, 0));
    }
}
