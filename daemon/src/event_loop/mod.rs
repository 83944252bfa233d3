//! The event loop: wait, read, step the core, execute effects, write. One thread owns the sockets, the core and the
//! clock.

mod acceptor;
mod admission;
mod config_reload;
mod memory_pool;
mod offload;
mod peers;
mod requests;
mod scrapes;

use crate::admin::connections::HttpConnections;
use crate::executor::EffectExecutor;
use crate::net::admission::PendingConnections;
use crate::net::buffer_pool::BufferPool;
use crate::net::connection::index_of;
use crate::net::inbound::Inbound;
use crate::net::outbound::WriteEnd;
use crate::runtime::clock::Clock;
use crate::runtime::completion::Completion;
use crate::runtime::timers::Timer;
use kq::event::{Effect, Input};
use kq::node::Node;
use kq::types::{ConnId, Millis};
use requests::Staged;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use scrapes::Scrapes;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Maximum number of events per `epoll_wait` call.
const EVENTS_MAX: usize = 512;

/// Signals within this interval count as one, because a shutdown may signal both kqd and a parent that forwards it.
pub const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);

/// The two highest bits of an epoll token give the kind of event source. The rest identify the source.
const KIND: u64 = 3 << 62;
const KIND_HTTP: u64 = 1 << 62;
const KIND_LISTENER: u64 = 2 << 62;
const KIND_OTHER: u64 = 3 << 62;
const MAILBOX: u64 = KIND_OTHER;
const SIGNAL: u64 = KIND_OTHER | 1;
/// A connection to another node, with its id in the lower bits.
const PEER: u64 = KIND_OTHER | 1 << 61;

/// A listener's socket.
pub struct ListenSocket {
    /// The listener's index in the settings; `None` for HTTP.
    pub listener: Option<usize>,
    pub socket: OwnedFd,
    /// Length of the accept queue.
    pub backlog: i32,
}

/// State of the event loop.
pub struct EventLoop {
    node: Node,
    clock: Clock,
    epoll: OwnedFd,
    sockets: Vec<ListenSocket>,
    /// Whether each [`ListenerKind`] is accepting connections.
    accepting: [bool; 3],
    signals: std::os::unix::net::UnixStream,
    signals_seen: usize,
    /// When the first stop signal arrived.
    signalled: Option<Instant>,
    congestion: Option<String>,
    executor: EffectExecutor,
    pages: HttpConnections,
    scrapes: Scrapes,
    inbounds: Vec<Option<Inbound>>,
    /// The connections that have not logged in, by listener.
    pending: BTreeMap<usize, PendingConnections>,
    buffers: BufferPool,
    /// Whether a [`Timer::StalledRequests`] is pending.
    stall_check_pending: bool,
    events: Vec<Event>,
    readable: Vec<ConnId>,
    resumed: Vec<ConnId>,
    disconnected: Vec<ConnId>,
    stage: Vec<Staged>,
    staged_bytes: usize,
    completions: Vec<Completion>,
}

/// How the loop ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoopExit {
    /// Clean shutdown: all pending requests were answered.
    Stopped,
    /// A second signal forced an immediate exit.
    Killed,
}

impl EventLoop {
    /// Creates the event loop.
    ///
    /// # Errors
    /// Fails if the epoll instance cannot be set up.
    pub fn new(
        node: Node,
        executor: EffectExecutor,
        sockets: Vec<ListenSocket>,
        signals: std::os::unix::net::UnixStream,
    ) -> Result<EventLoop, String> {
        let failed = |e: Errno| format!("cannot set up the event loop: {e}");
        let epoll = epoll::create(CreateFlags::CLOEXEC).map_err(failed)?;
        epoll::add(&epoll, executor.mailbox.fd(), EventData::new_u64(MAILBOX), EventFlags::IN).map_err(failed)?;
        epoll::add(&epoll, &signals, EventData::new_u64(SIGNAL), EventFlags::IN).map_err(failed)?;
        let buffers = BufferPool::new(executor.settings.queued_max_request_bytes);
        Ok(EventLoop {
            node,
            clock: Clock::start(),
            epoll,
            sockets,
            accepting: [false; 3],
            signals,
            signals_seen: 0,
            signalled: None,
            congestion: std::env::var("KQD_TCP_CONGESTION").ok(),
            executor,
            pages: HttpConnections::default(),
            scrapes: Scrapes::new(),
            inbounds: Vec::new(),
            pending: BTreeMap::new(),
            buffers,
            stall_check_pending: false,
            events: Vec::with_capacity(EVENTS_MAX),
            readable: Vec::new(),
            resumed: Vec::new(),
            disconnected: Vec::new(),
            stage: Vec::new(),
            staged_bytes: 0,
            completions: Vec::new(),
        })
    }

    /// Runs until the node has stopped. `on_ready` is called once, when the node accepts clients.
    ///
    /// # Errors
    /// Returns the fatal error that ended the loop.
    pub fn run(&mut self, on_ready: impl FnOnce(&mut EffectExecutor)) -> Result<LoopExit, String> {
        let mut on_ready = Some(on_ready);
        self.executor.now = self.clock.now();
        let mut effects = Vec::new();
        self.node.start(&mut effects);
        self.executor.perform(&mut self.node, effects);
        let mut pass_started = Instant::now();
        loop {
            if on_ready.is_some() && self.node.is_ready() {
                self.executor.ready = true;
                // Listen first: a client may connect as soon as readiness is announced.
                self.update_accept_interest();
                if self.executor.fatal.is_none()
                    && let Some(on_ready) = on_ready.take()
                {
                    on_ready(&mut self.executor);
                }
            }
            crate::logging::set_level(self.node.log_level());
            self.flush_connections();
            if let Some(end) = self.end()? {
                return Ok(end);
            }
            self.update_accept_interest();
            self.scrapes.passes.record(pass_started.elapsed().as_micros() as u64);
            self.wait()?;
            pass_started = Instant::now();
            self.executor.new_pass(self.clock.now());
            self.node.set_wall_clock(self.clock.wall());
            self.executor.storage.set_record_clock(self.clock.retention_time());
            self.handle_events()?;
            self.fire_timers();
            self.receive();
            self.run_stage();
            self.receive_replies();
            self.advance_scrape();
            if self.node.deadline().is_some_and(|at| at <= self.executor.now) {
                self.step(Input::Tick);
            }
        }
    }

    /// Whether the logs may be marked as cleanly shut down. A node that restarted after a crash and never became ready
    /// (for example, without a quorum) must not write a marker that hides the crash.
    pub fn can_mark_clean_shutdown(&self) -> bool {
        self.executor.storage.may_close_cleanly(self.node.logs_loaded())
    }

    /// Returns the executor, so that the caller can close the logs.
    pub fn into_executor(self) -> EffectExecutor {
        self.executor
    }

    fn end(&mut self) -> Result<Option<LoopExit>, String> {
        if let Some(why) = self.executor.fatal.take() {
            return Err(why);
        }
        if self.signals_seen > 1 {
            return Ok(Some(LoopExit::Killed));
        }
        // A broker that is still opening its logs has no requests to finish.
        let stopped = self.executor.stopped || (self.signals_seen > 0 && !self.executor.ready);
        Ok((stopped && !self.executor.network.is_writing()).then_some(LoopExit::Stopped))
    }

    fn wait(&mut self) -> Result<(), String> {
        let now = self.clock.now();
        let timeout = if self.resumed.is_empty() {
            let next = [
                self.node.deadline(),
                self.executor.storage.deadline(),
                self.executor.timers.next(),
                self.scrapes.deadline(),
                self.peer_deadline(),
            ];
            let next = next.into_iter().flatten().min();
            // Wait at least 1 ms, so that a deadline that the last tick did not advance cannot make the loop spin.
            next.map(|at| at.saturating_sub(now).max(i64::from(at <= now)))
        } else {
            Some(0)
        };
        let timeout = timeout.map(|ms| Timespec { tv_sec: ms / 1000, tv_nsec: (ms % 1000) * 1_000_000 });
        self.events.clear();
        match epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut self.events), timeout.as_ref()) {
            Ok(_) | Err(Errno::INTR) => Ok(()),
            Err(e) => Err(format!("the event loop failed: {e}")),
        }
    }

    fn handle_events(&mut self) -> Result<(), String> {
        let events = std::mem::take(&mut self.events);
        for event in &events {
            let (token, flags) = (event.data.u64(), event.flags);
            match token & KIND {
                KIND_HTTP => self.advance_http(token & !KIND),
                KIND_LISTENER => self.accept((token & !KIND) as usize),
                KIND_OTHER if token == MAILBOX => self.handle_completions(),
                KIND_OTHER if token & PEER == PEER => self.handle_peer_event(token, flags),
                KIND_OTHER => self.handle_signal(),
                _ => self.handle_connection_event(ConnId(token), flags),
            }
        }
        self.events = events;
        Ok(())
    }

    fn handle_connection_event(&mut self, id: ConnId, flags: EventFlags) {
        let Some(link) = self.executor.connections.get(id) else { return };
        if link.interest.contains(EventFlags::IN) {
            if flags.intersects(EventFlags::IN | EventFlags::HUP | EventFlags::ERR) {
                self.readable.push(id);
            }
        } else if flags.intersects(EventFlags::HUP | EventFlags::ERR) && !link.is_read_offloaded {
            // The client is gone, and no read is pending that would detect it.
            self.disconnected.push(id);
        }
        if flags.contains(EventFlags::OUT) {
            link.awaits_writable = false;
            self.executor.connections.mark_dirty(id);
        }
    }

    fn handle_completions(&mut self) {
        let mut mail = std::mem::take(&mut self.completions);
        self.executor.mailbox.take(&mut mail);
        let mut inputs = Vec::new();
        for done in mail.drain(..) {
            self.executor.handle_completion(done, &mut inputs);
        }
        self.completions = mail;
        self.step_all(inputs);
        self.finish_reloads();
        self.finish_scrape();
    }

    fn handle_signal(&mut self) {
        let mut bytes = [0; 16];
        let seen = rustix::io::read(&self.signals, &mut bytes[..]).unwrap_or(0);
        if seen == 0 {
            return;
        }
        if self.signalled.is_some_and(|at| at.elapsed() < SIGNAL_DEBOUNCE) {
            return;
        }
        self.signals_seen += 1;
        if self.signals_seen == 1 {
            self.signalled = Some(Instant::now());
            tracing::info!("stopping: received a signal; finishing requests in progress");
            self.step(Input::Stop);
        }
    }

    fn step(&mut self, input: Input<'static>) {
        self.step_all(vec![input]);
    }

    fn step_all(&mut self, inputs: Vec<Input<'static>>) {
        let mut effects: Vec<Effect<'static>> = Vec::new();
        for input in inputs {
            self.node.step(self.executor.now, input, &mut effects);
        }
        self.executor.perform(&mut self.node, effects);
    }

    fn fire_timers(&mut self) {
        while let Some(timer) = self.executor.timers.take(self.executor.now) {
            match timer {
                Timer::Idle(id) => self.check_idle(id),
                Timer::Unmute(id) => self.executor.connections.mark_dirty(id),
                Timer::ConnectionRate(id) => self.check_connection_rate(id),
                Timer::Admission(id) => self.expire_admission(id),
                Timer::Accept => self.executor.accept_paused = false,
                Timer::StalledRequests => self.close_stalled_connections(),
                Timer::Http(number) => self.pages.remove(number),
            }
        }
        if self.executor.storage.deadline().is_some_and(|at| at <= self.executor.now) {
            self.executor.storage.tick(self.executor.now);
            self.executor.perform(&mut self.node, Vec::new());
        }
    }

    fn check_idle(&mut self, id: ConnId) {
        let (now, idle_ms) = (self.executor.now, self.executor.settings.connections_max_idle_ms);
        let Some(link) = self.executor.connections.get(id) else { return };
        // A client that is waiting for the broker is not idle.
        let is_throttled = link.memory_throttled || link.muted_until > now;
        let is_offloaded = link.is_read_offloaded || link.out.is_lent();
        let busy = (is_throttled || is_offloaded || link.out.waiting() > 0 && !link.out.has_unsent()) && idle_ms >= 0;
        let due = if busy { now + idle_ms.max(1) } else { link.last_active.saturating_add(idle_ms.max(0)) };
        if idle_ms < 0 {
            self.executor.timers.add(now + 60_000, Timer::Idle(id));
        } else if due > now {
            self.executor.timers.add(due, Timer::Idle(id));
        } else {
            tracing::debug!("closed a connection that was idle for {idle_ms} ms");
            self.disconnected.push(id);
        }
    }

    /// Writes ready responses and removes closed connections, repeating until no more work results.
    fn flush_connections(&mut self) {
        loop {
            self.poll_peers();
            self.resume_memory_waiters();
            while let Some(id) = self.executor.connections.next_dirty() {
                self.flush(id);
            }
            if self.disconnected.is_empty() {
                break;
            }
            let mut inputs = Vec::new();
            for id in std::mem::take(&mut self.disconnected) {
                self.end_admission(id);
                if self.executor.connections.remove(id) {
                    if let Some(mut inbound) = self.inbounds[index_of(id)].take() {
                        inbound.release(&mut self.buffers);
                    }
                    inputs.push(Input::Disconnected { conn: id });
                }
            }
            self.step_all(inputs);
            let EffectExecutor { timers, connections: links, .. } = &mut self.executor;
            timers.purge_closed(links.len(), |id| links.is_open(id));
        }
        if self.executor.connections.is_empty() {
            self.buffers.shrink();
        }
    }

    /// Counts the bytes of a write and acts on its end. Returns whether the connection is still usable.
    fn finish_write(&mut self, id: ConnId, sent: u64, end: WriteEnd) -> bool {
        let executor = &mut self.executor;
        let Some(link) = executor.connections.get(id) else { return false };
        if sent > 0 {
            link.mark_active(executor.now);
            executor.metrics.bytes_out += sent;
        }
        match end {
            WriteEnd::Done | WriteEnd::Blocked => {}
            WriteEnd::Cold(file, position, length) => {
                link.cold = true;
                executor.metrics.cold_reads += 1;
                executor.warm(id, file, position, length);
            }
            WriteEnd::Broken(why) => {
                tracing::debug!("closed a connection: {why}");
                self.disconnected.push(id);
                return false;
            }
        }
        true
    }

    fn flush(&mut self, id: ConnId) {
        let executor = &mut self.executor;
        let now = executor.now;
        let Some(link) = executor.connections.get(id) else { return };
        let throttle_ms = link.out.advance();
        if throttle_ms > 0 {
            link.muted_until = link.muted_until.max(now + Millis::from(throttle_ms));
            executor.timers.add(link.muted_until, Timer::Unmute(id));
        }
        if link.may_write() && !link.awaits_writable && !self.offload_write(id) {
            let Some(link) = self.executor.connections.get(id) else { return };
            let (sent, end) = link.out.write();
            if !self.finish_write(id, sent, end) {
                return;
            }
        }
        let Some(link) = self.executor.connections.get(id) else { return };
        if link.closing && !link.out.has_unsent() {
            self.disconnected.push(id);
            return;
        }
        if link.backlog && link.accepts_requests(now) {
            self.resumed.push(id);
        }
        let wanted = link.desired_interest(now);
        if wanted != link.interest {
            link.interest = wanted;
            let data = EventData::new_u64(id.0);
            if epoll::modify(&self.epoll, &link.out.socket, data, wanted).is_err() {
                self.disconnected.push(id);
            }
        }
    }
}
