//! Takes the processors' events and passes the requests to the core.
//!
//! The requests that have arrived together are stepped together, so their appends become one write per log. If that takes long,
//! the rest waits in a backlog, which only the connections of other nodes pass. Requests that only read wait for
//! [their turn](super::readers).

use super::EventLoop;
use super::slow_steps::{StepTimer, TURN_MS};
use crate::logging::{self, LogLimit};
use crate::net::admission::Admission;
use crate::net::peers::is_peer;
use crate::net::processor::{Action, Check, CloseReason, Event, Frame, Frames};
use crate::runtime::memory;
use kq::api::produce::Produce;
use kq::api::{Api, is_read_api};
use kq_base::event::{Level, Peer};
use kq_base::limits::Pool;
use kq_base::types::ConnId;
use kq_step::{Channel, ConnectionFact, Input};
use kq_storage::Pass;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

/// On a small machine, a connection moves to a thread if its last Produce request decompressed this much, including
/// the charge for the decoders. A full batch of the default `batch.size` is above it.
const DECOMPRESSED_BYTES_MIN: usize = 12 * 1024;

/// A client that closes its sending side after waiting this long for a response has probably timed out. One that still
/// wants its responses does so right after its last request.
const TIMED_OUT_MS_MIN: u64 = 500;

static BAD_LENGTHS: LogLimit = LogLimit::new();
static EXCEEDED_LIMITS: LogLimit = LogLimit::new();

/// Requests that wait for the next step of the core.
pub(super) struct Staged {
    frames: Frames,
    peer: Arc<Peer>,
    is_from_node: bool,
    /// The connection is a client's, and has logged in.
    may_be_reader: bool,
}

impl Staged {
    pub(crate) fn has_write(&self) -> bool {
        self.frames.frames.iter().any(|frame| !self.is_read(frame))
    }

    fn is_read(&self, frame: &Frame) -> bool {
        let key = self.frames.bytes(frame).first_chunk().map(|key| i16::from_be_bytes(*key));
        self.may_be_reader && key.is_some_and(is_read_api)
    }
}

/// Whose requests run together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    /// Those that have arrived, up to each connection's first read.
    Shared,
    /// Those of one connection, from its first read up to its second.
    OfReader,
}

impl EventLoop {
    /// Handles the events of the network threads, and reads the ready connections of the loop's own processor for one turn.
    pub(super) fn receive(&mut self) {
        let mut events = std::mem::take(&mut self.network_events);
        let has_backlog = !self.backlog.is_empty();
        let started = Instant::now();
        loop {
            let has_more = self.executor.network.receive(&mut events);
            events.drain(..).for_each(|event| self.handle_network_event(event));
            self.run_stage();
            self.finish_writes_of_closed();
            if !has_more || !self.backlog.is_empty() || started.elapsed().as_millis() >= TURN_MS as u128 {
                break;
            }
            // These clients can prepare their next requests while the others are read.
            self.executor.network.flush();
        }
        self.network_events = events;
        if has_backlog {
            let connections = &self.executor.connections;
            let is_open =
                |staged: &Staged| connections.peek(staged.frames.conn).is_some_and(|client| !client.is_closing);
            self.stage.extend(self.backlog.drain(..).filter(is_open));
            self.run_stage();
        }
    }

    /// Takes the closed connections, except those whose last requests still wait.
    pub(super) fn take_disconnected(&mut self) -> Vec<ConnId> {
        let waiting: BTreeSet<ConnId> = self.backlog.iter().map(|staged| staged.frames.conn).collect();
        self.disconnected.extract_if(.., |id| !waiting.contains(id) && !self.readers.contains(*id)).collect()
    }

    /// Reviews the half-closed connections whose requests have all been run. One that waits for the controller is closed,
    /// because its client may have given up, and a deletion must not happen long after that.
    pub(super) fn review_half_closed(&mut self) {
        if self.half_closed.is_empty() {
            return;
        }
        let waiting: BTreeSet<ConnId> = self.backlog.iter().map(|staged| staged.frames.conn).collect();
        let finished: Vec<ConnId> = self.half_closed.extract_if(.., |id| !waiting.contains(id)).collect();
        for id in finished {
            if self.node.status().waits_for_controller(id) {
                self.handle_close(id, CloseReason::Ended);
            }
        }
    }

    fn handle_network_event(&mut self, event: Event) {
        let executor = &mut self.executor;
        match event {
            Event::Frames(frames) if is_peer(frames.conn) => self.step_responses(&frames),
            Event::Frames(frames) => self.stage(frames),
            Event::LargeLogin(id) => self.admit_large_login(id),
            Event::Progress(id) => {
                if let Some((node, Channel::Fetch)) = executor.peers.on_progress(executor.now, id) {
                    self.step(Input::FetchProgress { node });
                }
            }
            Event::Sent(conn) => self.step(Input::ResponsesSent { conn }),
            Event::Handshaken(link) if is_peer(link.id) => executor.peers.on_handshaken(link, &mut executor.network),
            Event::Handshaken(link) => self.finish_handshake(link),
            Event::Cold { conn, file, position, length } => executor.warm(conn, file, position, length),
            Event::HalfClosed { conn, waited_ms } => self.handle_half_close(conn, waited_ms),
            Event::FetchesOverdue(conn) => self.step(Input::FetchesOverdue { conn }),
            Event::Closed(id, reason) if is_peer(id) => executor.peers.on_closed(executor.now, id, reason),
            Event::Closed(id, reason) => self.handle_close(id, reason),
        }
    }

    fn stage(&mut self, frames: Frames) {
        let Some(client) = self.executor.connections.get(frames.conn).filter(|client| !client.is_closing) else {
            return;
        };
        if frames.first_slot == 0 {
            client.identify(frames.bytes(&frames.frames[0]));
        }
        let settings = &self.executor.settings;
        let listener = client.peer.listener;
        // A follower may have earlier requests in the backlog, from before it was known as one.
        let is_follower = client.is_follower && self.backlog.iter().all(|other| other.frames.conn != frames.conn);
        let is_from_node = is_follower || settings.is_for_nodes(listener);
        let may_be_reader = client.admission == Admission::Admitted
            && !client.is_follower
            && !settings.is_controller_listener(listener);
        let staged = Staged { frames, peer: Arc::clone(&client.peer), is_from_node, may_be_reader };
        if !is_from_node && !self.backlog.is_empty() {
            return self.backlog.push(staged);
        }
        self.staged_requests += staged.frames.frames.len();
        self.stage.push(staged);
        if self.staged_requests >= usize::try_from(self.executor.settings.queued_max_requests).unwrap_or(1) {
            self.run_stage();
        }
    }

    /// The connection stays open for its responses, unless that could do harm.
    fn handle_half_close(&mut self, id: ConnId, waited_ms: u64) {
        let status = self.node.status();
        // The client retries on a new connection, so late copies of its queued writes could reorder its records.
        let has_abandoned_writes = waited_ms >= TIMED_OUT_MS_MIN && status.first_delayed_append(id).is_some();
        // Brokers may share a listener with clients, and the controller must learn at once that one is gone.
        let is_broker = status.is_broker_connection(id);
        if has_abandoned_writes || is_broker {
            self.handle_close(id, CloseReason::Ended);
        } else {
            self.half_closed.push(id);
        }
    }

    /// The connection is removed at the end of the pass, after the requests that it has already sent.
    fn handle_close(&mut self, id: ConnId, reason: CloseReason) {
        if let CloseReason::Invalid(why) | CloseReason::Tls(why) | CloseReason::Limit(why) = &reason {
            self.set_fact(id, ConnectionFact::Refused(why));
        }
        let Some(client) = self.executor.connections.get(id) else { return };
        match reason {
            CloseReason::Ended => {}
            CloseReason::Tls(_) => self.executor.failed_logins.record_failure(self.executor.now, client.ip),
            CloseReason::Invalid(why) => {
                BAD_LENGTHS.log(Level::Warn, &client.close_message(&why));
                self.executor.metrics.protocol_errors += 1;
            }
            CloseReason::Limit(why) => EXCEEDED_LIMITS.log(Level::Warn, &client.close_message(&why)),
            CloseReason::Broken(why) => logging::emit(Level::Debug, &client.close_message(&why)),
            CloseReason::Idle => {
                tracing::debug!(
                    "closed a connection that was idle for {} ms",
                    self.executor.settings.connections_max_idle_ms
                );
            }
        }
        self.disconnected.push(id);
    }

    fn run_stage(&mut self) {
        if self.stage.is_empty() {
            return;
        }
        let mut stage = std::mem::take(&mut self.stage);
        self.staged_requests = 0;
        self.run_requests(&mut stage, Turn::Shared);
        self.stage = stage;
    }

    /// Passes requests to the core and executes the effects. Those that have to wait move to their queues.
    pub(super) fn run_requests(&mut self, stage: &mut Vec<Staged>, turn: Turn) {
        let node = &mut self.node;
        let now = self.executor.now;
        let mut effects = self.executor.effect_buffer();
        let mut pass = Pass::default();
        let is_measured = node.status().measures_request_time();
        let mut timer = StepTimer::start();
        let mut in_turn = stage.len();
        for (index, staged) in stage.iter().enumerate() {
            let Staged { frames, peer, is_from_node, .. } = staged;
            if turn == Turn::Shared && timer.is_turn_over() && !is_from_node {
                in_turn = in_turn.min(index);
                continue;
            }

            let mut count = usize::from(turn == Turn::OfReader && index == 0);
            if !self.readers.contains(frames.conn) {
                count += frames.frames[count..].iter().take_while(|frame| !staged.is_read(frame)).count();
            }
            if count < frames.frames.len() {
                self.readers
                    .push(frames.conn, Staged { frames: frames.skip(count), peer: Arc::clone(peer), ..*staged });
            }

            pass.share(&frames.buffer);
            for (slot, frame) in (frames.first_slot..).zip(&frames.frames[..count]) {
                let conn = frames.conn;
                let peer = &**peer;
                let bytes = frames.bytes(frame);
                let started = is_measured.then(Instant::now);
                let summary = if let Check::Produce(summary) = frame.check { Some(summary) } else { None };
                node.step(now, Input::Frame { conn, slot, peer, bytes, summary }, &mut effects);
                timer.after_request(peer, bytes);
                if let Some(started) = started {
                    let fact = ConnectionFact::RequestMicros(frame.check_micros + started.elapsed().as_micros() as u64);
                    node.step(now, Input::Connection { conn, fact }, &mut effects);
                }
            }
        }
        self.executor.perform_in(pass, node, effects);
        timer.finish("requests");
        let is_pinning = self.account_for_copies();
        for (index, staged) in stage.drain(..).enumerate() {
            if index >= in_turn && !staged.is_from_node {
                self.backlog.push(staged);
                continue;
            }
            let frames = staged.frames;
            self.after_requests(frames.conn, turn);
            let is_produce = |frame| frames.bytes(frame).starts_with(&Produce::KEY.to_be_bytes());
            if is_pinning && frames.frames.iter().any(is_produce) {
                self.pinned.push(frames.buffer);
            } else if self.node.status().delays_appends()
                && self.node.status().first_delayed_append(frames.conn).is_some()
            {
                self.delayed.push((frames.conn, frames.first_slot + frames.frames.len() as u64, frames.buffer));
            }
        }
    }

    /// Counts the copies of requests and batches against the memory budget. They belong to no connection, so if too
    /// many wait for a disk, this returns true: Produce requests are then kept until the copies are written, which
    /// pushes back on all producers.
    pub(super) fn account_for_copies(&mut self) -> bool {
        let status = self.node.status();
        self.delayed.retain(|(conn, end, _)| status.first_delayed_append(*conn).is_some_and(|slot| slot < *end));

        let unwritten = self.executor.storage.unshared_bytes();
        let budget = &self.executor.network.budget;
        budget.set_deferred(status.deferred_request_bytes() + unwritten + budget.yield_to(status.excess_state_bytes()));
        let are_too_many = unwritten > memory::limit().of(Pool::CopiedBatches);
        if !are_too_many {
            self.pinned.clear();
        }
        are_too_many
    }

    /// Sends the connection's processor its new login state, class or decompression setting.
    fn after_requests(&mut self, id: ConnId, turn: Turn) {
        let Some(client) = self.executor.connections.get(id) else { return };
        if client.admission == Admission::Login {
            return self.continue_login(id);
        }
        if turn == Turn::OfReader && !client.is_follower && self.node.status().is_follower_connection(id) {
            client.is_follower = true;
            self.executor.network.act(id, Action::ServeFollower);
        }
        // The core reports only authorized requests to topics that are validated, so no other client causes this work.
        let decompresses = match self.node.status().decompressed_bytes(id) {
            0 => false,
            bytes => bytes >= DECOMPRESSED_BYTES_MIN || !self.executor.network.is_inline(id),
        };
        if std::mem::replace(&mut client.decompresses, decompresses) != decompresses {
            self.executor.network.act(id, Action::Decompress(decompresses));
        }
    }
}
