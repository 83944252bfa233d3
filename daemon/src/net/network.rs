//! `Network`: all [processors](super::processor), and which of them owns a connection.
//!
//! A connection begins on the event loop's own processor. It spends its TLS handshake on a thread for handshakes, and
//! logs in on the loop. It moves to a `kqd-net` thread for good when it carries bulk data or, on a machine with cores to
//! spare, when the loop is busy.

use crate::logging::LogLimit;
use crate::metrics::Metrics;
use crate::net::admission::Admission;
use crate::net::budget::MemoryBudget;
use crate::net::processor::thread::{ProcessorThread, Report};
use crate::net::processor::{Action, Command, Connection, Event, Place, Processor};
use crate::runtime::mailbox::Sender;
use kq_base::event::Level;
use kq_base::types::{ConnId, Millis};
use kq_config::BrokerSettings;
use rustix::event::epoll::EventFlags;
use rustix::fd::OwnedFd;
use std::collections::HashMap;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// The cores from which threads take work off a busy loop. With fewer, a hand-over costs more than it saves.
pub(crate) const THREAD_CORES_MIN: usize = 3;
/// How long a shutdown waits for a thread to send its last responses. It may be stuck on a failed disk.
const SHUTDOWN_WAIT: Duration = Duration::from_secs(5);

static THREAD_FAILURES: LogLimit = LogLimit::new();

/// The work of a thread. A handshake step can take a millisecond, so established connections do not queue behind
/// them, and other nodes do not queue behind clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Established,
    ClientHandshakes,
    PeerHandshakes,
}

struct Thread {
    kind: Kind,
    handle: ProcessorThread,
    connections: usize,
}

pub(crate) struct Network {
    pub budget: Arc<MemoryBudget>,
    inline: Processor,
    /// They start on demand.
    threads: Vec<Thread>,
    /// The index in `threads` for each connection that is not on the event loop.
    owners: HashMap<ConnId, usize>,
    /// The events that the loop has not taken yet, in order for each connection.
    events: Vec<Event>,
    settings: Arc<BrokerSettings>,
    mailbox: Sender<Report>,
    cores: usize,
    /// The processors of threads that have exited.
    stopped: Vec<Processor>,
}

/// The number of cores. `KQD_CORES` lets tests and benchmarks choose the behaviour of a larger or smaller machine.
pub(crate) fn cores() -> usize {
    let chosen = std::env::var("KQD_CORES").ok().and_then(|cores| cores.parse::<usize>().ok());
    chosen.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from)).max(1)
}

/// The limit on the threads of one kind. The default leaves half of a large machine to the loop and the disks' threads.
fn threads_max(settings: &BrokerSettings, cores: usize) -> usize {
    let configured = usize::try_from(settings.num_network_threads).unwrap_or(1);
    let wanted = if settings.explicit.num_network_threads { configured } else { configured.max(cores / 2) };
    wanted.clamp(1, cores)
}

impl Network {
    /// `epoll` and `mailbox` are the event loop's.
    pub(crate) fn new(
        cores: usize,
        epoll: Arc<OwnedFd>,
        settings: Arc<BrokerSettings>,
        mailbox: Sender<Report>,
    ) -> Self {
        let budget = MemoryBudget::new(settings.queued_max_request_bytes);
        Network {
            inline: Processor::new(Place::Inline { cores }, epoll, Arc::clone(&settings), Arc::clone(&budget)),
            budget,
            threads: Vec::new(),
            owners: HashMap::new(),
            events: Vec::new(),
            settings,
            mailbox,
            cores,
            stopped: Vec::new(),
        }
    }

    /// Applies new settings. A change of `num.network.threads` moves no connection.
    pub(crate) fn configure(&mut self, settings: &Arc<BrokerSettings>) {
        self.settings = Arc::clone(settings);
        self.inline.execute(Command::Configure(Arc::clone(settings)));
        self.threads.iter_mut().for_each(|thread| thread.handle.push(Command::Configure(Arc::clone(settings))));
    }

    /// Takes a new connection, or one from [`Event::Handshaken`] or [`Network::take_inline`].
    pub(crate) fn add(&mut self, link: Box<Connection>) {
        self.forget_owner(link.id);
        match link.admission {
            Admission::Handshake if link.is_client() => self.move_to_thread(link, Kind::ClientHandshakes),
            Admission::Handshake => self.move_to_thread(link, Kind::PeerHandshakes),
            _ => self.inline.execute(Command::Adopt(link)),
        }
    }

    /// Gives up a connection that is on the event loop.
    pub(crate) fn take_inline(&mut self, id: ConnId) -> Option<Box<Connection>> {
        self.inline.release(id)
    }

    /// See [`Processor::has_given_up`].
    pub(crate) fn has_given_up(&self, id: ConnId) -> bool {
        self.inline.has_given_up(id)
    }

    pub(crate) fn is_inline(&self, id: ConnId) -> bool {
        !self.owners.contains_key(&id)
    }

    /// Passes a command to the connection's owner. A thread gets it with the next [`Network::flush`].
    pub(crate) fn act(&mut self, id: ConnId, action: Action) {
        let owner =
            if matches!(action, Action::Remove) { self.forget_owner(id) } else { self.owners.get(&id).copied() };
        match owner {
            Some(at) => self.threads[at].handle.push(Command::For(id, action)),
            None => self.inline.execute(Command::For(id, action)),
        }
    }

    /// Sends the threads their commands, and writes the responses of the connections on the event loop.
    pub(crate) fn flush(&mut self) {
        self.threads.iter_mut().for_each(|thread| thread.handle.flush());
        loop {
            self.inline.flush();
            // These must precede the events of a connection's next owner.
            self.events.extend(self.inline.take_events());
            let Some(link) = self.inline.next_leaving() else { break };
            self.move_to_thread(link, Kind::Established);
        }
        self.threads.iter_mut().for_each(|thread| thread.handle.flush());
    }

    /// Like [`Network::flush`], and also writes some responses of the readers on the event loop. Call it once in a pass.
    pub(crate) fn end_pass(&mut self) {
        self.flush();
        if self.inline.flush_readers() {
            self.flush();
        }
    }

    /// How long the event loop may wait.
    pub(crate) fn timeout_ms(&self) -> Option<Millis> {
        if self.events.is_empty() { self.inline.timeout_ms() } else { Some(0) }
    }

    pub(crate) fn begin_pass(&mut self) {
        self.inline.begin_pass();
    }

    /// Records an event of the loop's epoll.
    pub(crate) fn on_ready(&mut self, id: ConnId, flags: EventFlags) {
        self.inline.on_ready(id, flags);
    }

    /// Keeps a thread's event for [`Network::receive`].
    pub(crate) fn on_event(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Reads some ready connections of the event loop, and moves all events into `events`, which must be empty. Returns
    /// whether connections are left.
    pub(crate) fn receive(&mut self, events: &mut Vec<Event>) -> bool {
        let has_more = self.inline.receive();
        std::mem::swap(&mut self.events, events);
        events.extend(self.inline.take_events());
        has_more
    }

    /// Adds the processors' counters to `total`.
    pub(crate) fn add_metrics(&self, total: &mut Metrics) {
        let inline = self.inline.metrics();
        for metrics in self.threads.iter().map(|thread| &thread.handle.metrics).chain([&inline]) {
            total.add_network(&metrics.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }

    /// Sends the last responses and shuts down the write side of every client's connection.
    pub(crate) fn shut_down(&mut self) {
        let (done, processors) = std::sync::mpsc::channel();
        self.threads.iter_mut().for_each(|thread| thread.handle.shut_down(done.clone()));
        drop(done);
        self.inline.shut_down();
        self.stopped.extend(std::iter::from_fn(|| processors.recv_timeout(SHUTDOWN_WAIT).ok()));
    }

    fn forget_owner(&mut self, id: ConnId) -> Option<usize> {
        self.owners.remove(&id).inspect(|at| self.threads[*at].connections -= 1)
    }

    fn move_to_thread(&mut self, mut link: Box<Connection>, kind: Kind) {
        let Some(at) = self.choose_thread(kind) else {
            link.stays_inline = kind == Kind::Established;
            return self.inline.execute(Command::Adopt(link));
        };
        self.owners.insert(link.id, at);
        self.threads[at].connections += 1;
        self.threads[at].handle.push(Command::Adopt(link));
    }

    /// The thread of this kind with the fewest connections. A new one is started if all are in use.
    fn choose_thread(&mut self, kind: Kind) -> Option<usize> {
        let limit = match kind {
            Kind::PeerHandshakes => 1,
            _ => threads_max(&self.settings, self.cores),
        };
        let running = || self.threads.iter().enumerate().filter(|(_, thread)| thread.kind == kind).take(limit);
        let count = running().count();
        let least = running().map(|(at, thread)| (thread.connections, at)).min();
        if count < limit && least.is_none_or(|(connections, _)| connections > 0) {
            let name = match kind {
                Kind::Established => format!("kqd-net-{count}"),
                Kind::ClientHandshakes => "kqd-handshake".to_owned(),
                Kind::PeerHandshakes => "kqd-peer-tls".to_owned(),
            };
            let settings = Arc::clone(&self.settings);
            let budget = Arc::clone(&self.budget);
            match ProcessorThread::start(name, settings, budget, self.mailbox.clone()) {
                Ok(handle) => {
                    self.threads.push(Thread { kind, handle, connections: 0 });
                    return Some(self.threads.len() - 1);
                }
                Err(e) => THREAD_FAILURES.log(
                    Level::Warn,
                    &format!("cannot start a network thread: {e} (hint: raise the nofile and nproc limits)"),
                ),
            }
        }
        least.map(|(_, at)| at)
    }
}
