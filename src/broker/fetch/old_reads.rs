//! Puts replication to in-sync followers before consumers of old records.
//!
//! TCP shares a full link equally among its connections, so a dozen such consumers leave a follower almost nothing. While
//! replication is late, they take turns, and only a few have a response on its way. A turn ends once that has been
//! sent, so they still use whatever replication leaves, on a link of any speed.
//!
//! While replication is on time, their responses double from one to the next, as in TCP's slow start. So a full link shows
//! while the responses are still small.

use crate::broker::context::{Cx, NodeState};
use crate::broker::purgatory::{Callback, Token, Waiting, WakeReason};
use kq_base::types::{ConnId, Millis};
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(crate) struct OldReads {
    /// The consumers that have a turn, each with its end, oldest first.
    turns: VecDeque<(ConnId, Millis)>,
    waiting: VecDeque<(ConnId, Token)>,
    /// The size limit of each consumer's last response, and its time.
    limits: BTreeMap<ConnId, (u32, Millis)>,
}

impl OldReads {
    pub(crate) fn delay_until_turn(&mut self, cx: &mut Cx<'_, '_>, conn: ConnId, operation: Callback<WakeReason>) {
        let deadline = cx.now + 2 * cx.state.tuning.consumers_per_turn as Millis * cx.state.tuning.turn_ms;
        let token = cx.purgatory.put(Waiting::Fetch { operation }, Some(deadline));
        self.waiting.push_back((conn, token));
    }

    /// The limit for a consumer's next response. After a pause, it begins at `first_limit` again.
    pub(crate) fn grow_limit(&mut self, state: &NodeState, conn: ConnId, first_limit: u32) -> u32 {
        let limit = match self.limits.get(&conn) {
            Some((limit, at)) if state.now - at < state.tuning.lasting_ms => limit.saturating_mul(2).max(first_limit),
            _ => first_limit,
        };
        self.limits.insert(conn, (limit, state.now));
        limit
    }

    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        self.limits.remove(&conn);
    }

    pub(crate) fn has_turn(&self, conn: ConnId) -> bool {
        self.turns.iter().any(|(other, _)| *other == conn)
    }

    /// The consumer's last response has been sent.
    #[inline]
    pub(crate) fn end_turn(&mut self, conn: ConnId) {
        if !self.turns.is_empty() {
            self.turns.retain(|(other, _)| *other != conn);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.turns.front().map(|(_, end)| *end)
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>) {
        while self.turns.pop_front_if(|(_, end)| *end <= cx.now).is_some() {}

        let turns_max = (self.turns.len() + self.waiting.len()).div_ceil(cx.state.tuning.consumers_per_turn);
        while let Some((conn, token)) = self.waiting.pop_front_if(|_| self.turns.len() < turns_max) {
            self.turns.push_back((conn, cx.now + cx.state.tuning.turn_ms));
            cx.complete_fetch(token, WakeReason::Grown);
        }
    }
}
