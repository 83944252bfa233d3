//! Reads requests and passes them to the core.
//!
//! Each pass reads the ready sockets and stages the complete frames. The staged frames are passed to the core together,
//! and their appends are coalesced into one write per log. Then every connection with ready
//! responses is written to once. The stage is processed early when it reaches its size limit, and after a connection
//! with a large frame, so that large buffers are reused.

use super::EventLoop;
use crate::logging::LogLimit;
use crate::net::admission::Admission;
use crate::net::connection::index_of;
use crate::net::inbound::{NextFrame, READ_BYTES_MAX, ReadEnd};
use crate::net::peers::NODE_FRAME_BYTES_MAX;
use crate::net::transport::Transport;
use kq::api::api_versions::ApiVersions;
use kq::api::sasl_authenticate::SaslAuthenticate;
use kq::api::sasl_handshake::SaslHandshake;
use kq::api::{Api, Frame};
use kq::event::{Input, Level};
use kq::types::ConnId;
use rustix::fd::AsFd;
use std::ops::Range;
use std::time::Instant;

/// A frame of at least this size is processed as soon as its connection has been read.
const LARGE_FRAME_BYTES: usize = 64 * 1024;
/// Total size at which staged frames are processed.
const STAGED_BYTES_MAX: usize = 1024 * 1024;

static BAD_LENGTHS: LogLimit = LogLimit::new();

/// Outcome of staging a connection's frames.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// All frames that can be taken now were staged.
    Open,
    /// The stage filled up and was processed. More frames may remain.
    Full,
}

pub(super) struct Staged {
    conn: ConnId,
    slot: u64,
    bytes: Range<usize>,
}

impl EventLoop {
    /// Reads the ready connections and stages their frames.
    pub(super) fn receive(&mut self) {
        self.finish_offloaded();
        for id in std::mem::take(&mut self.resumed) {
            self.take_frames(id);
            self.executor.connections.mark_dirty(id);
        }
        let mut readable = std::mem::take(&mut self.readable);
        for id in readable.drain(..) {
            let now = self.executor.now;
            let Some(link) = self.executor.connections.get(id) else { continue };
            if !link.may_read(now) {
                self.executor.connections.mark_dirty(id);
                continue;
            }
            let is_admitted = link.admission == Admission::Admitted;
            if link.admission == Admission::Handshake {
                self.offload_handshake(id);
                continue;
            }
            if is_admitted && self.offload_read(id) {
                continue;
            }
            let Some(link) = self.executor.connections.get(id) else { continue };
            let Some(inbound) = self.inbounds.get_mut(index_of(id)).and_then(Option::as_mut) else { continue };
            let (n, end) = match &mut link.out.transport {
                // One read limits the time spent on decryption. The rest of a large frame goes to a network thread.
                Transport::Tls(session) => inbound.read_tls(session, &mut self.buffers, 1),
                _ => {
                    // Before the login, the length prefix is checked before the buffer may grow.
                    let bytes_max = if is_admitted { READ_BYTES_MAX } else { 1 };
                    inbound.read_until(link.out.socket.as_fd(), &mut self.buffers, bytes_max)
                }
            };
            self.finish_read(id, n, end);
        }
        self.readable = readable;
    }

    /// Counts the bytes of a read and stages the frames that it has completed.
    pub(super) fn finish_read(&mut self, id: ConnId, bytes: usize, end: ReadEnd) {
        let now = self.executor.now;
        let Some(link) = self.executor.connections.get(id) else { return };
        link.received(bytes, now);
        self.executor.metrics.bytes_in += bytes as u64;
        self.take_frames(id);
        match end {
            ReadEnd::Drained | ReadEnd::More => {}
            ReadEnd::MemoryThrottled => self.wait_for_memory(id),
            ReadEnd::Closed => {
                // Process the requests it has already sent before the connection is removed.
                self.run_stage();
                self.disconnected.push(id);
            }
        }
    }

    /// Stages complete frames from a connection's buffer, up to its in-flight limit. Processes the stage whenever it
    /// fills up.
    fn take_frames(&mut self, id: ConnId) {
        while self.stage_frames(id) == Stage::Full {}
    }

    fn stage_frames(&mut self, id: ConnId) -> Stage {
        let login_bytes_max = self.login_bytes_max(id);
        let queued_max = match login_bytes_max {
            // Any frame may complete the login and so change the limit for the next one.
            Some(_) => 1,
            None => usize::try_from(self.executor.settings.queued_max_requests).unwrap_or(1).max(1),
        };
        let (now, now_us) = (self.executor.now, self.executor.now_us);
        let Some(inbound) = self.inbounds.get_mut(index_of(id)).and_then(Option::as_mut) else { return Stage::Open };
        let Some(link) = self.executor.connections.get(id) else { return Stage::Open };
        let (mut large, mut took) = (false, false);
        // The limit is meant for clients. It must not block messages between nodes.
        let settings = &self.executor.settings;
        let request_bytes_max = match settings.is_for_nodes(inbound.peer.listener) {
            true => settings.socket_request_max_bytes.max(NODE_FRAME_BYTES_MAX),
            false => settings.socket_request_max_bytes,
        };
        let (setting, max) = match login_bytes_max.filter(|max| *max < request_bytes_max) {
            Some(max) => ("sasl.server.max.receive.size", max),
            None => ("socket.request.max.bytes", request_bytes_max),
        };
        link.backlog = false;
        loop {
            if !link.accepts_requests(now) {
                link.backlog = inbound.unread() >= 4;
                break;
            }
            match inbound.next(max) {
                NextFrame::Partial => break,
                NextFrame::Frame(slot, bytes) => {
                    if slot == 0 {
                        link.identify(inbound.bytes(bytes.clone()));
                    }
                    let key = api_key(inbound.bytes(bytes.clone()), login_bytes_max.is_some());
                    link.out.reserve_slot(slot, key, now_us);
                    link.mark_active(now);
                    self.staged_bytes += bytes.len();
                    large |= bytes.len() >= LARGE_FRAME_BYTES;
                    took = true;
                    self.stage.push(Staged { conn: id, slot, bytes });
                    if self.stage.len() >= queued_max {
                        break;
                    }
                }
                NextFrame::BadLength(length) => {
                    let hint = hint_for(inbound.rest());
                    let reason = format!("a request of {length} bytes is not allowed ({setting} = {max}){hint}");
                    let message = link.close_message(&reason);
                    link.closing = true;
                    inbound.release(&mut self.buffers);
                    self.executor.metrics.protocol_errors += 1;
                    BAD_LENGTHS.log(Level::Warn, &message);
                    self.executor.connections.mark_dirty(id);
                    break;
                }
            }
        }
        self.executor.connections.mark_dirty(id);
        let full = self.stage.len() >= queued_max;
        if large || self.staged_bytes >= STAGED_BYTES_MAX || full {
            self.run_stage();
        } else if !took {
            // No complete frame arrived. If the buffer is empty, return it to the pool.
            self.consume(id);
        }
        if full { Stage::Full } else { Stage::Open }
    }

    /// Passes the staged frames to the core and executes the effects.
    pub(super) fn run_stage(&mut self) {
        if self.stage.is_empty() {
            return;
        }
        let EventLoop { node, inbounds, executor, stage, .. } = self;
        let mut effects = Vec::with_capacity(stage.len() * 2);
        let is_measured = node.measures_request_time();
        for staged in stage.iter() {
            let Some(inbound) = inbounds.get(index_of(staged.conn)).and_then(Option::as_ref) else { continue };
            let bytes = inbound.bytes(staged.bytes.clone());
            let (conn, slot, peer) = (staged.conn, staged.slot, &inbound.peer);
            let check = inbound.check_of(slot);
            let started = is_measured.then(Instant::now);
            match check.summary {
                Some(summary) => {
                    node.step_summarized(executor.now, Frame { conn, slot, peer, bytes }, summary, &mut effects)
                }
                None => node.step(executor.now, Input::Frame { conn, slot, peer, bytes }, &mut effects),
            }
            if let Some(started) = started {
                node.record_request_time(conn, check.micros + started.elapsed().as_micros() as u64);
            }
        }
        executor.perform(node, effects);
        self.buffers.deferred_bytes = self.node.deferred_request_bytes();
        let mut stage = std::mem::take(&mut self.stage);
        let mut last = None;
        for staged in stage.drain(..) {
            if last != Some(staged.conn) {
                self.consume(staged.conn);
            }
            last = Some(staged.conn);
        }
        self.stage = stage;
        self.staged_bytes = 0;
    }

    fn consume(&mut self, id: ConnId) {
        if let Some(inbound) = self.inbounds.get_mut(index_of(id)).and_then(Option::as_mut) {
            inbound.consume(&mut self.buffers);
        }
    }
}

/// The API key under which a frame is counted. Before the login, a frame may be a bare SASL token, whose first bytes
/// must not appear in metrics.
fn api_key(frame: &[u8], is_logging_in: bool) -> i16 {
    let key = frame.first_chunk::<2>().map_or(-1, |key| i16::from_be_bytes(*key));
    if is_logging_in && key != ApiVersions::KEY && key != SaslHandshake::KEY { SaslAuthenticate::KEY } else { key }
}

/// A hint for the log message if the bytes look like another protocol.
fn hint_for(bytes: &[u8]) -> &'static str {
    match bytes {
        [b'G', b'E', b'T', b' ', ..] | [b'P', b'O', b'S', b'T', ..] | [b'H', b'E', b'A', b'D', ..] => {
            " (hint: this looks like HTTP, which is served on http.listener)"
        }
        [0x16, 0x03, ..] => " (hint: this looks like TLS; the listener is plaintext)",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_token_is_counted_as_sasl_authenticate() {
        assert_eq!(api_key(b"\0Alice\0secret", true), 36);
        assert_eq!([api_key(&[0, 17, 0, 1], true), api_key(&[0, 18, 0, 3], true)], [17, 18]);
        assert_eq!([api_key(&[0, 65, 0, 0], false), api_key(&[], false)], [65, -1]);
    }
}
