//! Gives readers their turns, at the end of each pass.
//!
//! A connection whose oldest request [only reads](kq::api::is_read_api) waits here with all its later requests. Its turn runs
//! that request and the writes that follow it. Such turns alternate with those of the core's delayed reads.

use super::EventLoop;
use super::requests::{Staged, Turn};
use crate::net::read_budget::end_of_turns;
use kq_base::types::ConnId;
use kq_step::Input;
use std::collections::{HashMap, VecDeque};
use std::time::Instant;

#[derive(Default)]
pub(super) struct ReaderQueue {
    order: VecDeque<ConnId>,
    /// Oldest first.
    requests: HashMap<ConnId, Vec<Staged>>,
}

impl ReaderQueue {
    pub(crate) fn contains(&self, conn: ConnId) -> bool {
        !self.order.is_empty() && self.requests.contains_key(&conn)
    }

    pub(crate) fn push(&mut self, conn: ConnId, staged: Staged) {
        let requests = self.requests.entry(conn).or_default();
        if requests.is_empty() {
            self.order.push_back(conn);
        }
        requests.push(staged);
    }

    /// Takes the requests of a connection, if one of them is not a read.
    fn take_with_write(&mut self, conn: ConnId) -> Option<Vec<Staged>> {
        if !self.requests.get(&conn)?.iter().any(Staged::has_write) {
            return None;
        }
        self.order.retain(|other| *other != conn);
        self.requests.remove(&conn)
    }

    fn pop(&mut self) -> Option<(ConnId, Vec<Staged>)> {
        let conn = self.order.pop_front()?;
        Some((conn, self.requests.remove(&conn).expect("a connection in the queue has requests")))
    }
}

impl EventLoop {
    pub(super) fn has_due_readers(&self) -> bool {
        !self.readers.order.is_empty() || self.node.status().has_due_readers()
    }

    /// Runs the writes of closed connections without waiting for their turns, because their clients may write on new ones.
    /// A half-closed connection counts as closed, because the two cannot be told apart.
    pub(super) fn finish_writes_of_closed(&mut self) {
        let closed: Vec<ConnId> = self.disconnected.iter().chain(&self.half_closed).copied().collect();
        for conn in closed {
            while let Some(requests) = self.readers.take_with_write(conn) {
                self.run_turn(conn, requests);
            }
        }
        self.review_half_closed();
    }

    fn run_turn(&mut self, conn: ConnId, mut requests: Vec<Staged>) {
        if self.executor.connections.peek(conn).is_some_and(|client| !client.is_closing) {
            self.run_requests(&mut requests, Turn::OfReader);
        }
    }

    pub(super) fn serve_readers(&mut self, pass_started: Instant) {
        if !self.has_due_readers() {
            return;
        }
        // What the others have caused leaves first.
        self.poll_peers();
        self.executor.network.flush();

        let end = end_of_turns(pass_started);
        self.executor.shared_ranges.begin();
        loop {
            if self.node.status().has_due_readers() {
                self.step(Input::ReaderTurn);
            }
            if let Some((conn, requests)) = self.readers.pop() {
                self.run_turn(conn, requests);
            }
            if !self.has_due_readers() || Instant::now() >= end {
                break;
            }
        }
        self.executor.shared_ranges.end();
    }
}
