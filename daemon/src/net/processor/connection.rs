//! A connection inside its processor: when it may be read and written, and when it ends.

use super::{Action, CloseReason, Context, Event, Place, STALLED_MS, Timer};
use crate::net::admission::Admission;
use crate::net::budget::{Account, MemoryBudget, Waiter};
use crate::net::inbound::{Inbound, READ_BYTES_MAX, ReadEnd};
use crate::net::network::THREAD_CORES_MIN;
use crate::net::outbound::{Outbound, WriteEnd};
use crate::net::peers::QUEUE_BYTES_MAX;
use crate::net::socket_buffers::{Explicit, SocketBuffers};
use crate::net::transport::Transport;
use crate::net::unsent::limit_kernel_queue;
use crate::runtime::clock::since_boot_us;
use crate::runtime::memory;
use crate::tls::Session;
use kq::api::Api;
use kq::api::produce::Produce;
use kq::api::share_fetch::ShareFetch;
use kq_base::limits::Pool;
use kq_base::types::{ConnId, Millis};
use kq_config::BrokerSettings;
use kq_step::Channel;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fd::{AsFd, OwnedFd};
use std::sync::Arc;

/// A client that has sent this much without a response may have sent records.
const UNREAD_BYTES_MAX: usize = 4096;

/// How long a fetch of a half-closed connection may still wait for records. It is ten times the default
/// `fetch.max.wait.ms`, and short because the client may be gone.
const HALF_CLOSED_FETCH_WAIT_MS: Millis = 5_000;
/// A half-closed connection ends if nothing is sent for this long. It is the clients' default `request.timeout.ms`.
const HALF_CLOSED_IDLE_MS_MAX: Millis = 30_000;

/// Bytes of an incomplete frame that count as activity.
const PROGRESS_BYTES: usize = 64 * 1024;
/// The interval at which the event loop learns that a response is still arriving.
const PROGRESS_REPORT_MS: Millis = 250;
/// The unwritten requests of a client at which reading pauses.
const CLIENT_HELD_BYTES_MAX: usize = 8 << 20;
/// The size from which copying a request takes longer than waking two threads.
const LARGE_REQUEST_BYTES: usize = 256 * 1024;
/// The same for decrypting. It is low because requests arrive several at a time.
const TLS_REQUEST_BYTES: usize = 12 * 1024;
/// The size from which encrypting or decrypting any message takes too long for the event loop.
const TLS_BULK_BYTES: usize = 96 * 1024;
/// The size from which any message is worth a thread, on a machine with cores to spare.
const BULK_BYTES: usize = 32 * 1024;

/// Which end of a connection this node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The connection was accepted on this listener, and brings requests.
    Server { listener: usize },
    /// This node has connected to another node, and receives responses. `logs_in` says that TLS or SASL comes first.
    Peer { channel: Channel, logs_in: bool },
}

#[derive(Debug)]
pub(crate) struct Connection {
    pub id: ConnId,
    pub admission: Admission,
    pub out: Outbound,
    /// No thread could be started for this connection.
    pub stays_inline: bool,
    pub(super) role: Role,
    pub(super) inbound: Inbound,
    /// `None` where the kernel's buffers do not count against the memory limit.
    socket_buffers: Option<SocketBuffers>,
    /// The connection is not for the metadata quorum or the controller, whose messages must not queue behind records.
    carries_records: bool,
    /// The events registered with epoll.
    interest: EventFlags,
    /// Time of the last activity, for the idle timeout.
    last_active: Millis,
    progress_bytes: usize,
    /// When the incomplete response began, or was last reported.
    partial_since: Option<Millis>,
    /// The connection is throttled and not read until this time (KIP-219).
    muted_until: Millis,
    /// The buffer may hold frames that could not be taken yet.
    pub(super) has_backlog: bool,
    /// A frame of the login is with the event loop. It may change the limit for the next one.
    pub(super) awaits_login_step: bool,
    pub(super) decompresses: bool,
    /// The next request is large and is waiting for memory.
    waiter: Option<Waiter>,
    is_pushed_back: bool,
    /// The next response bytes are being loaded into the page cache.
    is_cold: bool,
    /// The socket did not take everything, and epoll has not reported it as writable since.
    awaits_writable: bool,
    /// The last Produce request had `acks=0`, so the client will not send its requests again.
    pub(super) uses_acks_zero: bool,
    /// The socket has failed. The requests that had arrived are read within the usual limits, and get no response.
    is_draining: bool,
    /// `Some` once the client has closed its sending side, with the time of the next [`Timer::HalfClosed`]. A client that
    /// has closed the whole socket looks the same until a response is written, so the wait for responses is limited.
    half_closed_check_at: Option<Millis>,
    /// Report [`Event::Sent`] once the ready responses are sent.
    reports_sent: bool,
    /// End once the ready responses are sent.
    is_closing: bool,
    /// [`Event::Closed`] has been reported.
    pub(super) has_ended: bool,
    /// The connection is in its processor's list of those to read.
    pub(super) is_readable: bool,
    /// The list in which the connection waits for its next flush.
    dirty: Option<Class>,
    /// The class of the oldest request that is unanswered, or else of the last one.
    class: Class,
    serves_follower: bool,
}

/// Connections of the later class are flushed only within a [budget](crate::net::read_budget).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Other,
    Reader,
}

impl Connection {
    /// A connection that a listener has accepted. It is not read until it is admitted.
    pub(crate) fn accepted(
        id: ConnId,
        socket: OwnedFd,
        listener: usize,
        settings: &BrokerSettings,
        budget: &Arc<MemoryBudget>,
    ) -> Box<Connection> {
        let budget = (!settings.is_for_nodes(listener)).then(|| Arc::clone(budget));
        let account = Account::new(budget, CLIENT_HELD_BYTES_MAX);
        let mut link = Connection::new(id, Outbound::new(socket), Role::Server { listener }, account);
        link.socket_buffers = SocketBuffers::new(&link.out.socket, Explicit::of(settings));
        link.carries_records = !settings.is_controller_listener(listener);
        link
    }

    /// An established connection to another node.
    pub(crate) fn to_peer(id: ConnId, out: Outbound, channel: Channel, logs_in: bool) -> Box<Connection> {
        let account = Account::new(None, memory::limit().of(Pool::FetchedBatches));
        let mut link = Connection::new(id, out, Role::Peer { channel, logs_in }, account);
        link.socket_buffers = SocketBuffers::new(&link.out.socket, Explicit::default());
        link.carries_records = matches!(channel, Channel::Fetch | Channel::DeadLetters | Channel::Repair);
        link.admission = if link.out.transport.is_handshaking() { Admission::Handshake } else { Admission::Admitted };
        link
    }

    fn new(id: ConnId, out: Outbound, role: Role, account: Arc<Account>) -> Box<Connection> {
        Box::new(Connection {
            id,
            admission: Admission::Delayed,
            out,
            stays_inline: false,
            role,
            inbound: Inbound::new(account),
            socket_buffers: None,
            carries_records: false,
            interest: EventFlags::empty(),
            last_active: 0,
            progress_bytes: 0,
            partial_since: None,
            muted_until: 0,
            has_backlog: false,
            awaits_login_step: false,
            decompresses: false,
            waiter: None,
            is_pushed_back: false,
            is_cold: false,
            awaits_writable: false,
            uses_acks_zero: false,
            is_draining: false,
            half_closed_check_at: None,
            reports_sent: false,
            is_closing: false,
            has_ended: false,
            is_readable: false,
            dirty: None,
            class: Class::Other,
            serves_follower: false,
        })
    }

    pub(crate) fn is_client(&self) -> bool {
        matches!(self.role, Role::Server { .. })
    }

    /// Whether the client has closed a connection that has not been read yet. One that has sent records may not expect a response.
    pub(super) fn has_given_up(&self) -> bool {
        let mut polled = [PollFd::new(&self.out.socket, PollFlags::RDHUP)];
        if poll(&mut polled, Some(&Timespec::default())) != Ok(1) {
            return false;
        }
        let mut unread = [0; UNREAD_BYTES_MAX];
        match rustix::net::recv(&self.out.socket, &mut unread, rustix::net::RecvFlags::PEEK) {
            Ok((length, _)) => length < UNREAD_BYTES_MAX && !has_produce_request(&unread[..length]),
            Err(_) => true,
        }
    }

    pub(super) fn is_between_nodes(&self) -> bool {
        !self.is_client() || !self.carries_records || self.serves_follower
    }

    /// Joins a processor. The queues and timers of the previous one no longer apply.
    pub(super) fn enter(&mut self, cx: &mut Context) {
        self.waiter = None;
        self.is_pushed_back = false;
        self.is_readable = false;
        self.dirty = None;
        self.interest = EventFlags::IN;
        self.has_backlog = self.inbound.unread() > 0;
        self.mark_active(cx.now);
        self.mark_dirty(cx);
        if let Err(e) = epoll::add(&cx.epoll, &self.out.socket, EventData::new_u64(self.id.0), self.interest) {
            self.end(CloseReason::Limit(format!("cannot register it with epoll: {e}")), cx);
        }
        if self.muted_until > cx.now {
            cx.timers.add(self.muted_until, Timer::Unmute(self.id));
        }
        if let Some(at) = self.half_closed_check_at {
            cx.timers.add(at, Timer::HalfClosed(self.id));
        }
        if self.is_client() {
            self.check_idle(cx);
        }
        cx.watch_memory(true);
    }

    pub(super) fn act(&mut self, action: Action, cx: &mut Context) {
        match action {
            Action::Reply { slot, parts, throttle_ms } => {
                if let Some(slot) = self.out.fill(slot, parts, throttle_ms) {
                    cx.metrics().answered(slot.api_key, since_boot_us().saturating_sub(slot.since_us));
                }
            }
            Action::Send(frames) => {
                for frame in frames {
                    let queued = self.out.unsent_bytes();
                    if queued > 0 && queued + frame.len() > QUEUE_BYTES_MAX {
                        return self.end(CloseReason::Limit(format!("the send queue is full ({queued} bytes)")), cx);
                    }
                    self.out.push(frame);
                }
            }
            Action::Admit(admission) => {
                self.admission = admission;
                self.awaits_login_step = false;
            }
            Action::Decompress(decompresses) => self.decompresses = decompresses,
            Action::ServeFollower => self.serves_follower = true,
            Action::Warmed => {
                self.is_cold = false;
                self.out.warmed();
            }
            Action::Unreadable => {
                self.out.discard_pending();
                self.end(CloseReason::Ended, cx);
            }
            Action::ReportSent => {
                limit_kernel_queue(&self.out.socket);
                self.reports_sent = true;
            }
            Action::Close => self.is_closing = true,
            Action::Remove => unreachable!("the processor removes connections"),
        }
        self.mark_dirty(cx);
    }

    /// Records an epoll event. Returns whether the socket should be read.
    pub(super) fn on_ready(&mut self, flags: EventFlags, cx: &mut Context) -> bool {
        if flags.contains(EventFlags::OUT) {
            self.awaits_writable = false;
            self.mark_dirty(cx);
        }
        let has_failed = flags.intersects(EventFlags::HUP | EventFlags::ERR);
        if self.interest.contains(EventFlags::IN) {
            return has_failed || flags.contains(EventFlags::IN);
        }
        if has_failed && self.should_drain() {
            self.begin_draining(cx);
        } else if has_failed {
            // The other end is gone, and no read is pending that would detect it.
            self.end(CloseReason::Ended, cx);
        }
        false
    }

    /// Reads the socket, and reports the frames that are complete.
    pub(super) fn read(&mut self, cx: &mut Context) {
        self.mark_dirty(cx);
        if !self.may_read(cx.now) || self.belongs_on_thread(cx) {
            return;
        }
        if self.inbound.account.is_pushed_back() {
            self.is_pushed_back = true;
            return cx.pushed_back.push(self.id);
        }
        let is_between_nodes = self.is_between_nodes();
        if let Some(buffers) = &mut self.socket_buffers {
            buffers.before_read(&self.out.socket, is_between_nodes);
        }
        // Before the login, the length prefix is checked before the buffer may grow.
        let bytes_max = if self.admission == Admission::Admitted { READ_BYTES_MAX } else { 1 };
        let (bytes, end) = match &mut self.out.transport {
            Transport::Plaintext => self.inbound.read(self.out.socket.as_fd(), &cx.buffers, bytes_max),
            // One read limits the time that the event loop spends on decryption.
            Transport::Tls(session) if cx.place != Place::Thread => self.inbound.read_tls(session, &cx.buffers, 1),
            Transport::Tls(session) => self.inbound.read_tls(session, &cx.buffers, bytes_max),
        };
        if let Some(buffers) = &mut self.socket_buffers {
            buffers.transferred(&self.out.socket, bytes);
        }
        cx.watch_memory(true);
        if self.is_client() {
            cx.metrics().bytes_in += bytes as u64;
        }
        // Only every `PROGRESS_BYTES` count as activity, so a trickle still times out.
        self.progress_bytes += bytes;
        if self.progress_bytes >= PROGRESS_BYTES {
            self.mark_active(cx.now);
        }
        self.take_frames(end == ReadEnd::Closed, cx);
        if !self.is_client() && bytes > 0 {
            self.report_progress(cx);
        }
        match end {
            ReadEnd::Drained | ReadEnd::More => {}
            ReadEnd::MemoryThrottled => {
                self.waiter = Some(cx.budget.wait());
                cx.memory_waiters.push_back(self.id);
                cx.metrics().requests_crowded += 1;
            }
            ReadEnd::Closed if self.owes_responses() => self.begin_half_close(cx),
            ReadEnd::Closed => self.end(CloseReason::Ended, cx),
        }
    }

    /// Whether the connection stays open for its responses after the client's last byte, as in Kafka.
    fn owes_responses(&self) -> bool {
        let has_tls_failed = self.out.transport.session().and_then(Session::failure).is_some();
        let has_failed = self.has_ended || self.is_draining || has_tls_failed;
        if has_failed || self.admission != Admission::Admitted || self.is_between_nodes() {
            return false;
        }
        // It would acquire records for a client that may be gone.
        if self.out.has_request(ShareFetch::KEY) {
            return false;
        }
        self.has_backlog || self.out.waiting() > 0 || self.out.has_unsent()
    }

    /// Stops reading. If the socket was reset instead, epoll reports a hangup next, which ends the connection.
    fn begin_half_close(&mut self, cx: &mut Context) {
        self.mark_active(cx.now);
        self.schedule_half_closed_check(cx);
        let waited_us = self.out.oldest_since_us().map_or(0, |since_us| since_boot_us().saturating_sub(since_us));
        cx.events.push(Event::HalfClosed { conn: self.id, waited_ms: waited_us / 1000 });
    }

    fn schedule_half_closed_check(&mut self, cx: &mut Context) {
        let at = cx.now + HALF_CLOSED_FETCH_WAIT_MS;
        self.half_closed_check_at = Some(at);
        cx.timers.add(at, Timer::HalfClosed(self.id));
    }

    /// Limits the wait of a half-closed connection. The check repeats, because a pipelined fetch may begin after it.
    pub(super) fn check_half_closed(&mut self, cx: &mut Context) {
        if self.has_ended {
            return;
        }
        if cx.now - self.last_active >= HALF_CLOSED_IDLE_MS_MAX {
            return self.end(CloseReason::Ended, cx);
        }
        cx.events.push(Event::FetchesOverdue(self.id));
        self.schedule_half_closed_check(cx);
    }

    fn report_progress(&mut self, cx: &mut Context) {
        if self.inbound.unread() == 0 {
            self.partial_since = None;
        } else if cx.now - *self.partial_since.get_or_insert(cx.now) >= PROGRESS_REPORT_MS && !self.has_ended {
            self.partial_since = Some(cx.now);
            cx.events.push(Event::Progress(self.id));
        }
    }

    pub(super) fn has_finished_handshake(&self) -> bool {
        self.admission == Admission::Handshake && !self.has_ended && !self.out.transport.is_handshaking()
    }

    /// Writes the ready responses, takes the frames that had to wait, and updates epoll.
    pub(super) fn flush(&mut self, cx: &mut Context) {
        self.dirty = None;
        if self.has_ended {
            return;
        }
        let throttle_ms = self.out.advance();
        if throttle_ms > 0 {
            self.muted_until = self.muted_until.max(cx.now + Millis::from(throttle_ms));
            cx.timers.add(self.muted_until, Timer::Unmute(self.id));
        }
        if self.belongs_on_thread(cx) {
            return cx.leaving.push(self.id);
        }
        if self.is_draining {
            self.out.discard_queued();
        } else if !self.is_cold && !self.awaits_writable {
            self.write(cx);
        }
        if self.reports_sent && !self.out.has_unsent() {
            self.reports_sent = false;
            cx.events.push(Event::Sent(self.id));
        }
        if self.is_closing && (self.is_draining || !self.out.has_unsent()) {
            self.end(CloseReason::Ended, cx);
        }
        // One call takes at most `queued.max.requests` frames, and the rest must not wait for a response.
        while self.has_backlog && self.accepts_frames(cx.now) {
            self.take_frames(false, cx);
        }
        if self.half_closed_check_at.is_some() && !self.owes_responses() {
            self.end(CloseReason::Ended, cx);
        }
        let mut wanted = self.desired_interest(cx.now);
        if self.is_draining && wanted.is_empty() {
            // A hangup cannot be masked, but an edge-triggered one is reported only once.
            wanted = EventFlags::ET;
        }
        if wanted != self.interest && !self.has_ended {
            self.interest = wanted;
            if let Err(e) = epoll::modify(&cx.epoll, &self.out.socket, EventData::new_u64(self.id.0), wanted) {
                self.end(CloseReason::Broken(format!("cannot update the epoll registration: {e}")), cx);
            }
        }
    }

    /// Sends a client the ready responses that its socket takes, before it is closed.
    pub(super) fn write_last(&mut self, cx: &mut Context) {
        if self.is_client() && !self.is_cold && !self.is_draining {
            self.out.advance();
            let sent = self.out.write().0;
            cx.metrics().bytes_out += sent;
        }
    }

    pub(super) fn shut_down(&mut self) {
        if let Transport::Tls(session) = &mut self.out.transport {
            session.close();
        }
        // This fails only if the client is already gone.
        let _ = rustix::net::shutdown(&self.out.socket, rustix::net::Shutdown::Write);
    }

    /// Lets a waiting request have its memory.
    pub(super) fn grant_memory(&mut self, cx: &mut Context) {
        if self.waiter.take().is_some() {
            self.inbound.reserve();
            // Time spent waiting does not count as stalled.
            self.mark_active(cx.now);
            self.mark_dirty(cx);
            cx.watch_memory(true);
        }
    }

    /// Resumes a connection that was pushed back, if enough of its requests are written.
    pub(super) fn try_resume(&mut self, cx: &mut Context) -> bool {
        self.is_pushed_back = self.inbound.account.is_pushed_back();
        if !self.is_pushed_back {
            self.mark_active(cx.now);
            self.mark_dirty(cx);
        }
        !self.is_pushed_back
    }

    pub(super) fn check_idle(&mut self, cx: &mut Context) {
        let now = cx.now;
        let idle_ms = cx.settings.connections_max_idle_ms;
        // A client that is waiting for the broker is not idle.
        let is_throttled = self.waiter.is_some() || self.is_pushed_back || self.muted_until > now;
        let is_busy = is_throttled || self.out.waiting() > 0 && !self.out.has_unsent();
        let due = match idle_ms {
            ..0 => now + 60_000,
            _ if is_busy => now.saturating_add(idle_ms.max(1)),
            _ => self.last_active.saturating_add(idle_ms.max(1)),
        };
        if due > now { cx.timers.add(due, Timer::Idle(self.id)) } else { self.end(CloseReason::Idle, cx) }
    }

    /// Ends a connection that has stalled in the middle of a large request while others wait for memory.
    pub(super) fn close_if_stalled(&mut self, cx: &mut Context) {
        // A connection that is muted by a quota or by its in-flight requests is not stalled.
        let is_stalled = !self.desired_interest(cx.now).is_empty() && self.last_active + STALLED_MS <= cx.now;
        if is_stalled && cx.budget.has_waiters() {
            let reason = format!(
                "its large request stalled for {STALLED_MS} ms while other requests were waiting for memory \
                 (queued.max.request.bytes)"
            );
            self.end(CloseReason::Limit(reason), cx);
        }
    }

    pub(super) fn mark_dirty(&mut self, cx: &mut Context) {
        if let Some(key) = self.out.oldest_api_key() {
            let is_reader = !self.is_between_nodes() && kq::api::is_read_api(key);
            self.class = if is_reader { Class::Reader } else { Class::Other };
        }
        if self.dirty.is_some_and(|listed| listed <= self.class) {
            return;
        }
        self.dirty = Some(self.class);
        match self.class {
            Class::Other => cx.dirty.push(self.id),
            Class::Reader => cx.dirty_readers.push_back(self.id),
        }
    }

    /// Records activity: a frame was received or bytes were sent.
    pub(super) fn mark_active(&mut self, now: Millis) {
        self.last_active = now;
        self.progress_bytes = 0;
    }

    /// Whether more frames from this connection may be processed now.
    pub(super) fn accepts_frames(&self, now: Millis) -> bool {
        // Another node's responses are always read, or both ends could wait for each other.
        let is_full = self.is_client() && self.out.is_full();
        let is_stopped = self.is_closing || self.has_ended || self.awaits_login_step;
        self.admission >= Admission::Login && !is_stopped && !is_full && self.muted_until <= now
    }

    /// Stops using the connection and reports [`Event::Closed`].
    pub(super) fn end(&mut self, reason: CloseReason, cx: &mut Context) {
        if std::mem::replace(&mut self.has_ended, true) {
            return;
        }
        // epoll would report a hangup on every pass.
        let _ = epoll::delete(&cx.epoll, &self.out.socket);
        self.interest = EventFlags::empty();
        self.waiter = None;
        let reason =
            match self.out.transport.session().and_then(Session::failure).map(|why| format!("TLS failed: {why}")) {
                Some(why) if self.is_client() => CloseReason::Tls(why),
                Some(why) => CloseReason::Invalid(why),
                None => reason,
            };
        cx.events.push(Event::Closed(self.id, reason));
    }

    /// Other clients retry on a new connection, where a late copy of a request could reorder their records.
    fn should_drain(&self) -> bool {
        self.uses_acks_zero && self.admission == Admission::Admitted
    }

    fn begin_draining(&mut self, cx: &mut Context) {
        if !std::mem::replace(&mut self.is_draining, true) {
            // Reads then end after the received bytes, even if the failure was on this side.
            let _ = rustix::net::shutdown(&self.out.socket, rustix::net::Shutdown::Both);
            self.mark_dirty(cx);
        }
    }

    fn write(&mut self, cx: &mut Context) {
        let is_between_nodes = self.is_between_nodes();
        if let Some(buffers) = &mut self.socket_buffers {
            buffers.before_write(&self.out.socket, is_between_nodes);
        }
        let (sent, end) = self.out.write();
        if let Some(buffers) = &mut self.socket_buffers {
            buffers.transferred(&self.out.socket, sent as usize);
        }
        if sent > 0 && self.is_client() {
            self.mark_active(cx.now);
            cx.metrics().bytes_out += sent;
        }
        match end {
            WriteEnd::Done => {}
            WriteEnd::Blocked => self.awaits_writable = true,
            WriteEnd::Cold(file, position, length) => {
                self.is_cold = true;
                cx.events.push(Event::Cold { conn: self.id, file, position, length });
            }
            WriteEnd::Broken(_) if self.should_drain() => self.begin_draining(cx),
            WriteEnd::Broken(why) => {
                self.out.discard_pending();
                if let (Role::Peer { .. }, Transport::Tls(session)) = (self.role, &mut self.out.transport) {
                    // This read may find the alert that explains the failure.
                    self.inbound.read_tls(session, &cx.buffers, 1);
                }
                self.end(CloseReason::Broken(why), cx);
            }
        }
    }

    /// Whether the socket may be read now, for frames or for the TLS handshake.
    fn may_read(&self, now: Millis) -> bool {
        let is_wanted = self.accepts_frames(now) || (self.admission == Admission::Handshake && !self.has_ended);
        let is_open = self.half_closed_check_at.is_none();
        is_wanted && is_open && !self.has_backlog && self.waiter.is_none() && !self.is_pushed_back
    }

    fn desired_interest(&self, now: Millis) -> EventFlags {
        let mut wanted = EventFlags::empty();
        wanted.set(EventFlags::IN, self.may_read(now));
        wanted.set(EventFlags::OUT, self.out.has_unsent() && !self.is_cold && !self.is_draining);
        wanted
    }

    /// Whether the connection is on the event loop and should leave it. A hand-over costs more than a small message, so
    /// only bulk data and a busy loop are worth it. On a small machine, it also competes with the loop for CPU time.
    fn belongs_on_thread(&self, cx: &Context) -> bool {
        let Place::Inline { cores } = cx.place else { return false };
        if self.admission != Admission::Admitted || self.stays_inline {
            return false;
        }
        let frame_bytes = self.inbound.recent_frame_bytes();
        let has_message_of = |bytes: usize| frame_bytes >= bytes || self.out.queued_bytes() >= bytes as u64;
        let wants_core = has_message_of(BULK_BYTES) || cx.load.is_busy();
        match self.out.transport {
            _ if self.carries_records && cores >= THREAD_CORES_MIN && wants_core => true,
            Transport::Plaintext => {
                cores > 1 && self.is_client() && (self.decompresses || frame_bytes >= LARGE_REQUEST_BYTES)
            }
            Transport::Tls(_) => {
                self.decompresses
                    || has_message_of(TLS_BULK_BYTES)
                    || (self.is_client() && frame_bytes >= TLS_REQUEST_BYTES)
            }
        }
    }
}

/// Walks over the frames at the start of a connection. Each begins with its length and its API key.
fn has_produce_request(mut bytes: &[u8]) -> bool {
    while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
        if rest.starts_with(&Produce::KEY.to_be_bytes()) {
            return true;
        }
        bytes = rest.get(u32::from_be_bytes(*length) as usize..).unwrap_or_default();
    }
    false
}
