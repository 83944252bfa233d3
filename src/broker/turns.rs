//! Requests of one connection take effect in the order in which they were sent. Most do by themselves, in the step that brings
//! them. One that cannot takes the turn of its [`Line`]: later ones of that line are kept, and come back one by one.

use super::KeptFrame;
use crate::event::Effect;
use crate::types::ConnId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// While so many connections that are gone have appends in line, nothing more is inspected: no limit on connections counts them.
const DESERTED_MAX: usize = 128;

/// Requests that must not overtake each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Line {
    /// Appends: one has the turn while its batches are inspected.
    Produce,
    /// What a client wants of the controller: one has the turn until it is answered, since it may have to be taken to the
    /// next controller.
    Controller,
}

#[derive(Debug, Default)]
struct Turn {
    /// The request whose turn it is.
    slot: u64,
    /// What that one keeps in memory, in bytes.
    bytes: usize,
    behind: VecDeque<KeptFrame>,
}

/// All lines in which a request has the turn.
#[derive(Debug, Default)]
pub struct Turns {
    lines: BTreeMap<(ConnId, Line), Turn>,
    bytes: usize,
    /// Connections that are gone, and have a line still.
    deserted: BTreeSet<ConnId>,
}

impl Turns {
    /// What all requests in lines keep in memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether any append is in line.
    pub fn has_appends(&self) -> bool {
        self.lines.keys().any(|(_, line)| *line == Line::Produce)
    }

    /// Whether it is this append's turn.
    pub fn is_next(&self, conn: ConnId, slot: u64) -> bool {
        self.lines.get(&(conn, Line::Produce)).is_some_and(|turn| turn.slot == slot)
    }

    /// Whether a connection has appends in line, and is gone.
    pub fn is_deserted(&self, conn: ConnId) -> bool {
        self.deserted.contains(&conn)
    }

    /// Whether clients have left so much work behind that no more is begun.
    pub fn is_overrun(&self) -> bool {
        self.deserted.len() >= DESERTED_MAX
    }

    /// Whether another request has the turn; then this one is kept, and comes back as [`Effect::Again`].
    pub fn waits(&mut self, line: Line, conn: ConnId, slot: u64, keep: impl FnOnce() -> KeptFrame) -> bool {
        let Some(turn) = self.lines.get_mut(&(conn, line)).filter(|turn| turn.slot != slot) else { return false };
        let frame = keep();
        self.bytes += frame.bytes.len();
        turn.behind.push_back(frame);
        true
    }

    /// A request that need not wait has the turn from here on, and keeps so many bytes meanwhile.
    pub fn take(&mut self, line: Line, conn: ConnId, slot: u64, bytes: usize) {
        let turn = self.lines.entry((conn, line)).or_default();
        self.bytes = self.bytes - turn.bytes + bytes;
        (turn.slot, turn.bytes) = (slot, bytes);
    }

    /// A request has taken effect, or never will: if it had the turn, the next one has it.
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

    /// Passes the turns of the requests that are answered in `out[from..]`.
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

    /// What a client that hung up wanted of the controller is not done later. Its appends stay in line, for those with `acks=0`.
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
