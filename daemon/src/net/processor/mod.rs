//! A processor owns connections: it reads them, splits and checks their frames, and writes their responses.
//!
//! It exchanges [`Command`]s and [`Event`]s with the event loop, and shares only the memory budget and its counters.
//! The same code runs on the event loop's thread and on [threads of its own](thread). A pass of either is:
//!
//! 1. [`Processor::begin_pass`], and [`Processor::on_ready`] for each epoll event.
//! 2. [`Processor::receive`], until it returns false or the driver has no more time.
//! 3. [`Processor::execute`] for each command, and [`Processor::flush`].
//! 4. [`Processor::flush_readers`], once.

mod connection;
mod frames;
mod message;
pub(crate) mod thread;

pub(crate) use connection::{Connection, Role};
pub(crate) use message::{Action, Check, CloseReason, Command, Event, Frame, Frames};

use crate::metrics::Metrics;
use crate::net::admission::Admission;
use crate::net::budget::MemoryBudget;
use crate::net::buffer_pool::BufferPool;
use crate::net::loop_load::LoopLoad;
use crate::net::read_budget::end_of_turns;
use crate::runtime::clock::since_boot_us;
use crate::runtime::timers::Timers;
use kq_base::types::{ConnId, Millis};
use kq_config::BrokerSettings;
use rustix::event::epoll::{self, EventFlags};
use rustix::fd::OwnedFd;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// The bytes of new frames at which reading pauses, so that they are processed while they are in the CPU's cache.
const RECEIVED_BYTES_MAX: usize = 256 * 1024;
/// How often connections that wait for memory are checked. Polling spares the threads that free memory a wakeup.
const MEMORY_POLL_MS: Millis = 2;
/// A connection that holds memory without progress for this long is closed if other connections are waiting.
const STALLED_MS: Millis = 10_000;

/// Where a processor runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// On the event loop of a machine with this many cores. The core checks the batches itself.
    Inline {
        cores: usize,
    },
    Thread,
}

pub(crate) struct Processor {
    connections: HashMap<ConnId, Box<Connection>>,
    /// Those of other nodes come first. A client's may have to wait for a later pass.
    readable: VecDeque<ConnId>,
    cx: Context,
}

/// The parts of a processor that its connections use.
struct Context {
    place: Place,
    epoll: Arc<OwnedFd>,
    settings: Arc<BrokerSettings>,
    budget: Arc<MemoryBudget>,
    buffers: BufferPool,
    metrics: Arc<Mutex<Metrics>>,
    timers: Timers<Timer>,
    now: Millis,
    events: Vec<Event>,
    /// The bytes and the number of the frames in `events`.
    received: (usize, usize),
    /// Connections with a ready response or a changed state.
    dirty: Vec<ConnId>,
    /// The same for readers, oldest first.
    dirty_readers: VecDeque<ConnId>,
    pass_started: Instant,
    /// Connections whose next request is large and waits for the budget, oldest first.
    memory_waiters: VecDeque<ConnId>,
    /// Connections that wait until their earlier requests are written.
    pushed_back: Vec<ConnId>,
    /// Connections that should move from the event loop to a thread.
    leaving: Vec<ConnId>,
    load: LoopLoad,
    /// `Some` while a [`Timer::Memory`] is pending. It says whether anything was read since the last one.
    has_read: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Idle(ConnId),
    /// Resume reading a throttled connection.
    Unmute(ConnId),
    /// Limit the wait of a client that has closed its sending side.
    HalfClosed(ConnId),
    /// Close stalled connections, and free the spare buffers of an idle processor.
    Memory,
}

impl Processor {
    /// Connections are registered with `epoll` under their ids.
    pub(crate) fn new(
        place: Place,
        epoll: Arc<OwnedFd>,
        settings: Arc<BrokerSettings>,
        budget: Arc<MemoryBudget>,
    ) -> Self {
        let cx = Context {
            place,
            epoll,
            settings,
            budget,
            buffers: BufferPool::default(),
            metrics: Arc::default(),
            timers: Timers::default(),
            now: now_ms(),
            events: Vec::new(),
            received: (0, 0),
            dirty: Vec::new(),
            dirty_readers: VecDeque::new(),
            pass_started: Instant::now(),
            memory_waiters: VecDeque::new(),
            pushed_back: Vec::new(),
            leaving: Vec::new(),
            load: LoopLoad::default(),
            has_read: None,
        };
        Processor { connections: HashMap::new(), readable: VecDeque::new(), cx }
    }

    /// The processor's share of the daemon's counters.
    pub(crate) fn metrics(&self) -> Arc<Mutex<Metrics>> {
        Arc::clone(&self.cx.metrics)
    }

    /// How long the driver may wait for epoll.
    pub(crate) fn timeout_ms(&self) -> Option<Millis> {
        let cx = &self.cx;
        if !cx.dirty_readers.is_empty() || !self.readable.is_empty() {
            return Some(0);
        }
        let poll = (!cx.memory_waiters.is_empty() || !cx.pushed_back.is_empty()).then_some(MEMORY_POLL_MS);
        cx.timers.next().map(|at| (at - cx.now).max(0)).into_iter().chain(poll).min()
    }

    /// Updates the time and fires the timers.
    pub(crate) fn begin_pass(&mut self) {
        let Processor { connections, cx, .. } = self;
        cx.now = now_ms();
        cx.pass_started = Instant::now();
        if cx.place != Place::Thread {
            cx.load.update(cx.now);
        }
        while let Some(timer) = cx.timers.take(cx.now) {
            match timer {
                Timer::Idle(id) => connections.get_mut(&id).into_iter().for_each(|link| link.check_idle(cx)),
                Timer::Unmute(id) => connections.get_mut(&id).into_iter().for_each(|link| link.mark_dirty(cx)),
                Timer::HalfClosed(id) => {
                    connections.get_mut(&id).into_iter().for_each(|link| link.check_half_closed(cx))
                }
                Timer::Memory => {
                    let mut is_reserved = false;
                    for link in connections.values_mut().filter(|link| link.inbound.has_reservation()) {
                        is_reserved = true;
                        link.close_if_stalled(cx);
                    }
                    if cx.has_read.take() == Some(true) || is_reserved {
                        cx.watch_memory(false);
                    } else {
                        cx.buffers.clear();
                    }
                }
            }
        }
    }

    pub(crate) fn on_ready(&mut self, id: ConnId, flags: EventFlags) {
        let Some(link) = self.connections.get_mut(&id) else { return };
        if !link.on_ready(flags, &mut self.cx) || std::mem::replace(&mut link.is_readable, true) {
            return;
        }
        if link.is_between_nodes() { self.readable.push_front(id) } else { self.readable.push_back(id) }
    }

    /// Reads ready connections until enough frames have arrived. Returns whether connections are left.
    pub(crate) fn receive(&mut self) -> bool {
        let frames_max = self.cx.frames_max();
        while self.cx.received.0 < RECEIVED_BYTES_MAX
            && self.cx.received.1 < frames_max
            && let Some(id) = self.readable.pop_front()
        {
            let Some(link) = self.connections.get_mut(&id) else { continue };
            link.is_readable = false;
            link.read(&mut self.cx);
            if link.has_finished_handshake()
                && let Some(link) = self.release(id)
            {
                self.cx.events.push(Event::Handshaken(link));
            }
        }
        !self.readable.is_empty()
    }

    pub(crate) fn take_events(&mut self) -> impl Iterator<Item = Event> {
        self.cx.received = (0, 0);
        self.cx.events.drain(..)
    }

    pub(crate) fn execute(&mut self, command: Command) {
        let Processor { connections, cx, .. } = self;
        match command {
            Command::Adopt(mut link) => {
                link.enter(cx);
                connections.insert(link.id, link);
            }
            Command::For(id, Action::Remove) => {
                if let Some(mut link) = self.release(id) {
                    link.write_last(&mut self.cx);
                }
            }
            Command::For(id, action) => {
                if let Some(link) = connections.get_mut(&id) {
                    link.act(action, cx);
                }
            }
            Command::Configure(settings) => cx.settings = settings,
        }
    }

    /// Writes the ready responses, resumes the connections that may continue, and updates epoll. Readers are left out.
    pub(crate) fn flush(&mut self) {
        let Processor { connections, cx, .. } = self;
        while !cx.memory_waiters.is_empty()
            && !cx.budget.is_exhausted()
            && let Some(id) = cx.memory_waiters.pop_front()
        {
            if let Some(link) = connections.get_mut(&id) {
                link.grant_memory(cx);
            }
        }
        let mut pushed_back = std::mem::take(&mut cx.pushed_back);
        pushed_back.retain(|id| connections.get_mut(id).is_some_and(|link| !link.try_resume(cx)));
        cx.pushed_back = pushed_back;
        while let Some(id) = cx.dirty.pop() {
            if let Some(link) = connections.get_mut(&id) {
                link.flush(cx);
            }
        }
    }

    /// Does the same for as many readers as the pass has time for. Returns whether there were any.
    pub(crate) fn flush_readers(&mut self) -> bool {
        let Processor { connections, cx, .. } = self;
        if cx.dirty_readers.is_empty() {
            return false;
        }
        let end = end_of_turns(cx.pass_started);
        while let Some(id) = cx.dirty_readers.pop_front() {
            if let Some(link) = connections.get_mut(&id) {
                link.flush(cx);
            }
            if Instant::now() >= end {
                break;
            }
        }
        true
    }

    /// Whether the client has closed a connection that waits for its admission.
    pub(crate) fn has_given_up(&self, id: ConnId) -> bool {
        self.connections.get(&id).is_some_and(|link| link.has_given_up())
    }

    /// Gives up a connection, which another processor may then adopt.
    pub(crate) fn release(&mut self, id: ConnId) -> Option<Box<Connection>> {
        let link = self.connections.remove(&id)?;
        // This fails only for a connection that has ended, and so has left epoll before.
        let _ = epoll::delete(&self.cx.epoll, &link.out.socket);
        let connections = &self.connections;
        self.cx.timers.purge(connections.len(), |timer| match timer {
            Timer::Idle(id) | Timer::Unmute(id) | Timer::HalfClosed(id) => connections.contains_key(id),
            Timer::Memory => true,
        });
        Some(link)
    }

    /// Releases a connection that has become too busy for the event loop.
    pub(crate) fn next_leaving(&mut self) -> Option<Box<Connection>> {
        while let Some(id) = self.cx.leaving.pop() {
            if self.connections.get(&id).is_some_and(|link| !link.has_ended) {
                return self.release(id);
            }
        }
        None
    }

    /// Sends what the clients' sockets take, and shuts down their write sides. Data that was sent is still delivered.
    pub(crate) fn shut_down(&mut self) {
        for link in self.connections.values_mut().filter(|link| link.is_client()) {
            if link.admission >= Admission::Login {
                link.write_last(&mut self.cx);
            }
            link.shut_down();
        }
    }
}

impl Context {
    fn metrics(&self) -> MutexGuard<'_, Metrics> {
        self.metrics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn frames_max(&self) -> usize {
        usize::try_from(self.settings.queued_max_requests).unwrap_or(1).max(1)
    }

    /// Ensures that a [`Timer::Memory`] is pending.
    fn watch_memory(&mut self, has_read: bool) {
        if self.has_read.replace(has_read).is_none() {
            self.timers.add(self.now + STALLED_MS / 4, Timer::Memory);
        }
    }
}

fn now_ms() -> Millis {
    (since_boot_us() / 1000) as Millis
}
