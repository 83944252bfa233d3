//! The event loop: wait, take the requests, step the core, execute effects, and give [`readers`] their turns. One
//! thread owns the core and the clock.
//! [Processors](crate::net::processor) own the connections, and one of them runs on this thread.

mod acceptor;
mod admission;
mod calls;
mod completion;
mod config_reload;
mod executor;
mod failed_logins;
mod memory;
mod peers;
mod readers;
mod requests;
mod scrapes;
mod shared_ranges;
mod slow_steps;
mod stalled_stop;

pub(crate) use completion::Completion;
pub(crate) use executor::EffectExecutor;

use crate::net::admission::PendingConnections;
use crate::net::processor::{Action, Event};
use crate::runtime::clock::Clock;
use crate::runtime::poller::Poller;
use crate::runtime::timers::Timers;
use kq::engine::Engine;
use kq_base::types::{ConnId, Millis};
use kq_step::{ConnectionFact, Input};
use kq_storage::SharedBytes;
use requests::Staged;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::fd::OwnedFd;
use scrapes::Scrapes;
use slow_steps::StepTimer;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Signals within this interval count as one, because a shutdown may signal both kqd and a parent that forwards it.
pub(crate) const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);
/// Interval between reports of the TLS certificates, which another thread reloads.
const CERTIFICATES_INTERVAL_MS: Millis = 3_000;

/// The two highest bits of an epoll token give the kind of event source. The rest identify the source.
const KIND: u64 = 3 << 62;
const KIND_LISTENER: u64 = 2 << 62;
const KIND_OTHER: u64 = 3 << 62;
const MAILBOX: u64 = KIND_OTHER;
const SIGNAL: u64 = KIND_OTHER | 1;
/// An attempt to connect to another node, with its id in the lower bits.
const PEER: u64 = KIND_OTHER | 1 << 61;

/// A listener's socket.
pub(crate) struct ListenSocket {
    /// The listener's index in the settings.
    pub listener: usize,
    pub socket: OwnedFd,
    /// Length of the accept queue.
    pub backlog: i32,
}

/// The action to take when a timer fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Check a delayed connection against the connection rate quotas again.
    ConnectionRate(ConnId),
    /// Admit the next connection of an address whose last login failed.
    FailedLogins,
    /// Close the connection unless it has logged in.
    Admission(ConnId),
    /// Resume accepting after running out of file descriptors.
    Accept,
    /// Report the TLS certificates to the core.
    Certificates,
}

/// State of the event loop.
pub(crate) struct EventLoop {
    node: Engine,
    clock: Clock,
    timers: Timers<Timer>,
    poller: Poller,
    epoll: Arc<OwnedFd>,
    sockets: Vec<ListenSocket>,
    /// Whether each [`ListenerKind`] is accepting connections.
    accepting: [bool; 3],
    is_accept_paused: bool,
    signals: std::os::unix::net::UnixStream,
    signals_seen: usize,
    /// When the first stop signal arrived.
    signalled: Option<Instant>,
    congestion: Option<String>,
    executor: EffectExecutor,
    scrapes: Scrapes,
    measure_memory_at: Millis,
    /// The connections that have not logged in, by listener.
    pending: BTreeMap<usize, PendingConnections>,
    ready: Vec<(u64, EventFlags)>,
    network_events: Vec<Event>,
    disconnected: Vec<ConnId>,
    /// Half-closed connections whose writes may still be queued behind their reads.
    half_closed: Vec<ConnId>,
    stage: Vec<Staged>,
    staged_requests: usize,
    /// Requests of clients that did not fit into their turn, oldest first.
    backlog: Vec<Staged>,
    readers: readers::ReaderQueue,
    /// Requests that are kept to push back on their connections; see [`EventLoop::account_for_copies`].
    pinned: Vec<SharedBytes>,
    /// The same for requests whose copies wait in the core, each with its connection and the slot after it.
    delayed: Vec<(ConnId, u64, SharedBytes)>,
    completions: Vec<Completion>,
    spare_inputs: Vec<Input<'static>>,
}

/// How the loop ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoopExit {
    /// Clean shutdown: all pending requests were answered.
    Stopped,
    /// A second signal forced an immediate exit.
    Killed,
}

impl EventLoop {
    /// Creates the event loop. `poller` is the one that the executor's network uses.
    ///
    /// # Errors
    /// Fails if the epoll instance cannot be set up.
    pub(crate) fn new(
        mut node: Engine,
        poller: Poller,
        executor: EffectExecutor,
        sockets: Vec<ListenSocket>,
        signals: std::os::unix::net::UnixStream,
    ) -> Result<EventLoop, String> {
        let failed = |e: std::io::Error| format!("cannot set up the event loop: {e}");
        node.give_reader_turns();
        let epoll = poller.epoll();
        executor.mailbox.register(&epoll, MAILBOX).map_err(failed)?;
        epoll::add(&epoll, &signals, EventData::new_u64(SIGNAL), EventFlags::IN).map_err(|e| failed(e.into()))?;
        Ok(EventLoop {
            node,
            clock: Clock::start(),
            timers: Timers::default(),
            poller,
            epoll,
            sockets,
            accepting: [false; 3],
            is_accept_paused: false,
            signals,
            signals_seen: 0,
            signalled: None,
            congestion: std::env::var("KQD_TCP_CONGESTION").ok(),
            executor,
            scrapes: Scrapes::new(),
            measure_memory_at: Millis::MIN,
            pending: BTreeMap::new(),
            ready: Vec::new(),
            network_events: Vec::new(),
            disconnected: Vec::new(),
            half_closed: Vec::new(),
            stage: Vec::new(),
            staged_requests: 0,
            backlog: Vec::new(),
            readers: readers::ReaderQueue::default(),
            pinned: Vec::new(),
            delayed: Vec::new(),
            completions: Vec::new(),
            spare_inputs: Vec::new(),
        })
    }

    /// Runs until the node has stopped. `on_ready` is called once, when the node accepts clients.
    ///
    /// # Errors
    /// Returns the fatal error that ended the loop.
    pub(crate) fn run(&mut self, on_ready: impl FnOnce(&mut EffectExecutor)) -> Result<LoopExit, String> {
        let mut on_ready = Some(on_ready);
        self.executor.now = self.clock.now();
        self.step(Input::Start);
        self.report_certificates();
        let mut pass_started = Instant::now();
        loop {
            if on_ready.is_some() && self.node.status().is_ready() {
                self.executor.ready = true;
                // This blocks once in a node's life.
                if let Some((file, id)) = self.executor.cluster_id_file.take().zip(self.node.status().cluster_id())
                    && let Err(why) = file.record(id)
                {
                    self.executor.fatal = Some(why);
                }
                // Listen first: a client may connect as soon as readiness is announced.
                self.update_accept_interest();
                if self.executor.fatal.is_none()
                    && let Some(on_ready) = on_ready.take()
                {
                    on_ready(&mut self.executor);
                }
            }
            crate::logging::set_level(self.node.status().log_level());
            self.flush();
            if let Some(end) = self.end()? {
                return Ok(end);
            }
            self.update_accept_interest();
            self.scrapes.passes.record(pass_started.elapsed().as_micros() as u64);
            self.wait()?;
            pass_started = Instant::now();
            self.executor.now = self.clock.now();
            self.executor.network.begin_pass();
            self.node.step(self.executor.now, Input::WallClock(self.clock.wall()), &mut Vec::new());
            self.executor.storage.set_record_clock(self.clock.retention_time());
            self.measure_memory();
            self.handle_ready_sources();
            self.handle_completions();
            self.fire_timers();
            self.receive();
            self.advance_scrape();
            if self.node.deadline().is_some_and(|at| at <= self.executor.now) {
                self.step(Input::Tick);
            }
            self.serve_readers(pass_started);
        }
    }

    /// Whether the logs may be marked as cleanly shut down. A node that restarted after a crash and never became ready
    /// (for example, without a quorum) must not write a marker that hides the crash.
    pub(crate) fn can_mark_clean_shutdown(&self) -> bool {
        let status = self.node.status();
        self.executor.storage.may_close_cleanly(status.logs_loaded()) && !status.awaits_log_comparison()
    }

    /// Returns the executor, so that the caller can close the logs.
    pub(crate) fn into_executor(mut self) -> EffectExecutor {
        self.executor.storage.set_broker_epoch(self.node.status().broker_epoch());
        self.executor.storage.set_lost_usage(self.node.status().has_unrecorded_usage());
        self.executor
    }

    fn end(&mut self) -> Result<Option<LoopExit>, String> {
        if let Some(why) = self.executor.fatal.take() {
            return Err(why);
        }
        if self.signals_seen > 1 {
            return Ok(Some(LoopExit::Killed));
        }
        self.check_stalled_stop()?;
        // A broker that is still opening its logs has no requests to finish.
        let stopped = self.executor.stopped || (self.signals_seen > 0 && !self.executor.ready);
        Ok(stopped.then_some(LoopExit::Stopped))
    }

    fn wait(&mut self) -> Result<(), String> {
        let now = self.clock.now();
        let next = [
            self.node.deadline(),
            self.executor.storage.deadline(),
            self.timers.next(),
            self.scrapes.deadline(),
            self.peer_deadline(),
        ];
        // Wait at least 1 ms, so that a deadline that the last tick did not advance cannot make the loop spin.
        let timeouts = next.into_iter().flatten().map(|at| at.saturating_sub(now).max(1));
        let timeout = timeouts.chain(self.executor.network.timeout_ms()).min();
        let is_idle = self.backlog.is_empty() && !self.has_due_readers();
        let timeout = if is_idle && self.executor.mailbox.may_sleep() { timeout } else { Some(0) };
        self.ready.extend(self.poller.wait(timeout).map_err(|e| format!("the event loop failed: {e}"))?);
        Ok(())
    }

    fn handle_ready_sources(&mut self) {
        let mut ready = std::mem::take(&mut self.ready);
        for (token, flags) in ready.drain(..) {
            match token & KIND {
                KIND_LISTENER => self.accept((token & !KIND) as usize),
                KIND_OTHER if token == MAILBOX => {}
                KIND_OTHER if token & PEER == PEER => self.executor.peers.on_ready(token & !PEER),
                KIND_OTHER => self.handle_signal(),
                _ => self.executor.network.on_ready(ConnId(token), flags),
            }
        }
        self.ready = ready;
    }

    fn handle_completions(&mut self) {
        self.executor.mailbox.take(&mut self.completions);
        if self.completions.is_empty() {
            return;
        }
        let mut inputs = std::mem::take(&mut self.spare_inputs);
        for done in self.completions.drain(..) {
            self.executor.handle_completion(done, &mut inputs);
        }
        self.step_all(inputs.drain(..));
        inputs.shrink_to(executor::SPARE_ITEMS_MAX);
        self.spare_inputs = inputs;
        self.executor.step_sources(&mut self.node);
        self.finish_reloads();
        self.finish_scrape();
        self.run_calls();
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

    fn set_fact(&mut self, conn: ConnId, fact: ConnectionFact<'_>) {
        self.node.step(self.executor.now, Input::Connection { conn, fact }, &mut Vec::new());
    }

    fn step(&mut self, input: Input<'_>) {
        self.step_all([input]);
    }

    fn step_all<'a>(&mut self, inputs: impl IntoIterator<Item = Input<'a>>) {
        let mut effects = self.executor.effect_buffer();
        let timer = StepTimer::start();
        let mut inputs = inputs.into_iter().peekable();
        let is_tick = matches!(inputs.peek(), Some(Input::Tick));
        self.node.step_all(self.executor.now, &mut inputs, &mut effects);
        timer.finish(if is_tick { "timers" } else { "completions" });
        self.executor.perform(&mut self.node, effects);
    }

    fn fire_timers(&mut self) {
        while let Some(timer) = self.timers.take(self.executor.now) {
            match timer {
                Timer::ConnectionRate(id) => self.retry_connection_rate(id),
                Timer::FailedLogins => self.admit_after_failed_login(),
                Timer::Admission(id) => self.expire_admission(id),
                Timer::Accept => self.is_accept_paused = false,
                Timer::Certificates => self.report_certificates(),
            }
        }
        if self.executor.storage.deadline().is_some_and(|at| at <= self.executor.now) {
            self.executor.storage.tick(self.executor.now);
            let effects = self.executor.effect_buffer();
            self.executor.perform(&mut self.node, effects);
        }
    }

    /// A node without a key store gets none while it runs, so it needs no timer.
    fn report_certificates(&mut self) {
        let certificates = self.executor.tls.expiries();
        if !certificates.is_empty() {
            self.step(Input::Certificates(certificates));
            self.timers.add(self.executor.now + CERTIFICATES_INTERVAL_MS, Timer::Certificates);
        }
    }

    /// Removes closed connections, and sends the requests and responses of this pass.
    fn flush(&mut self) {
        if !self.disconnected.is_empty() {
            let mut inputs = Vec::new();
            for id in self.take_disconnected() {
                self.end_admission(id);
                if self.executor.connections.remove(id) {
                    self.executor.network.act(id, Action::Remove);
                    inputs.push(Input::Disconnected { conn: id });
                }
            }
            self.step_all(inputs);
            let connections = &self.executor.connections;
            self.timers.purge(connections.len(), |timer| match timer {
                Timer::Accept | Timer::Certificates | Timer::FailedLogins => true,
                Timer::ConnectionRate(id) | Timer::Admission(id) => connections.peek(*id).is_some(),
            });
        }
        self.poll_peers();
        self.account_for_copies();
        self.executor.network.end_pass();
    }
}
