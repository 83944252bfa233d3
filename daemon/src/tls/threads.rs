//! The `kqd-tls-N` threads, which run the relays, and the `kqd-stores` thread, which watches the store files.

use super::contexts::{Contexts, Target};
use super::failures::{count_failed_handshake, log_failure};
use super::relay::{Buffers, End, Relay, Socket};
use super::session::Session;
use crate::runtime::mailbox::Mailbox;
use kq::event::Level;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::fd::OwnedFd;
use rustix::net::sockopt::set_socket_send_buffer_size;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, ServerConnection};
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

/// Maximum number of events per `epoll_wait` call.
const EVENTS_MAX: usize = 256;
/// Handshake steps per pass. One can take a millisecond, during which established connections wait.
const HANDSHAKE_STEPS_MAX: usize = 2;
/// The requested buffer size of a socket pair, so that a typical fetch response fits. `net.core.wmem_max` caps it.
const PAIR_BUFFER_BYTES: usize = 1024 * 1024;
/// Time limit for a handshake, and for sending the last requests of a closed connection.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping node waits for its last requests to be sent.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval between checks for changed store files.
const WATCH_INTERVAL: Duration = Duration::from_secs(3);
/// A relay's epoll tokens are twice its id plus the index of the socket.
const SOCKETS: [Socket; 2] = [Socket::Tcp, Socket::Local];
const MAILBOX: u64 = u64::MAX;

/// Starts TLS on connections. Outgoing ones go to the TLS threads, which start on first use. Clones share the threads.
#[derive(Clone, Default)]
pub struct Relays {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    contexts: Contexts,
    /// There is one thread even if this is 0.
    threads_max: AtomicUsize,
    /// The threads' mailboxes, least recently used first.
    threads: Mutex<VecDeque<Mailbox<Relay>>>,
    /// Every relay holds a reference.
    open: Arc<()>,
}

impl fmt::Debug for Relays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relays").finish_non_exhaustive()
    }
}

impl Relays {
    pub fn new(contexts: Contexts) -> Relays {
        Relays { shared: Arc::new(Shared { contexts, ..Shared::default() }) }
    }

    /// Sets the number of threads up to which new connections start another one. Running threads stay in use.
    pub(crate) fn set_thread_limit(&self, threads_max: usize) {
        self.shared.threads_max.store(threads_max, Ordering::Relaxed);
    }

    /// Starts a session on a non-blocking socket that a listener has accepted from `host`.
    pub fn accept(&self, socket: Arc<OwnedFd>, host: String, listener: usize) -> io::Result<Session> {
        let config = self.shared.contexts.server(listener).ok_or_else(not_configured)?;
        Ok(Session::new(ServerConnection::new(config).map_err(io::Error::other)?, socket, host))
    }

    /// Takes over a non-blocking socket that is connected to `host`, and returns the event loop's end, which may be
    /// written at once. A failed handshake is logged and closes the returned socket.
    pub fn connect(&self, tcp: OwnedFd, host: &str, target: Target) -> io::Result<OwnedFd> {
        let config = self.shared.contexts.client(target).ok_or_else(not_configured)?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        let tls = ClientConnection::new(config, name).map_err(io::Error::other)?;
        self.start(host, tls, tcp)
    }

    /// Reads the store files again, which may block. Returns one line for each store that was rejected.
    pub fn reload_stores(&self) -> Vec<String> {
        self.shared.contexts.reload()
    }

    /// Starts the thread that reloads changed store files, if there are any files.
    pub fn watch_stores(&self) -> io::Result<()> {
        if self.shared.contexts.has_files() {
            let shared = Arc::downgrade(&self.shared);
            thread::Builder::new().name("kqd-stores".into()).spawn(move || {
                loop {
                    thread::sleep(WATCH_INTERVAL);
                    let Some(shared) = shared.upgrade() else { return };
                    shared.contexts.reload();
                }
            })?;
        }
        Ok(())
    }

    /// Waits briefly until the relays have sent their last bytes. The event loop must have closed its ends.
    pub fn drain(&self) {
        let started = Instant::now();
        while Arc::strong_count(&self.shared.open) > 1 && started.elapsed() < DRAIN_TIMEOUT {
            thread::sleep(Duration::from_millis(2));
        }
    }

    fn start(&self, host: &str, tls: ClientConnection, tcp: OwnedFd) -> io::Result<OwnedFd> {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let (relay_end, loop_end) = socketpair(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        set_socket_send_buffer_size(&relay_end, PAIR_BUFFER_BYTES)?;
        set_socket_send_buffer_size(&loop_end, PAIR_BUFFER_BYTES)?;
        let mut threads = self.shared.threads.lock().unwrap_or_else(PoisonError::into_inner);
        let threads_max = self.shared.threads_max.load(Ordering::Relaxed);
        let reused = if threads.len() < threads_max { None } else { threads.pop_front() };
        let mailbox = match reused {
            Some(mailbox) => mailbox,
            None => Worker::spawn(threads.len())?,
        };
        mailbox.post(Relay::new(host, tls, tcp, relay_end, Arc::clone(&self.shared.open)));
        threads.push_back(mailbox);
        Ok(loop_end)
    }
}

fn not_configured() -> io::Error {
    io::Error::other("TLS is not configured for this connection")
}

/// The state of a TLS thread.
struct Worker {
    epoll: OwnedFd,
    mailbox: Mailbox<Relay>,
    /// By id. Ids are never reused.
    relays: BTreeMap<u64, Box<Relay>>,
    next_id: u64,
    /// Relays that are closed at the given time if they still need a timeout, earliest first.
    deadlines: VecDeque<(Instant, u64)>,
    buffers: Buffers,
}

impl Worker {
    fn spawn(number: usize) -> io::Result<Mailbox<Relay>> {
        let (epoll, mailbox) = (epoll::create(CreateFlags::CLOEXEC)?, Mailbox::<Relay>::new()?);
        epoll::add(&epoll, mailbox.fd(), EventData::new_u64(MAILBOX), EventFlags::IN)?;
        let mut worker = Worker {
            epoll,
            mailbox: mailbox.clone(),
            relays: BTreeMap::new(),
            next_id: 0,
            deadlines: VecDeque::new(),
            buffers: Buffers::default(),
        };
        thread::Builder::new().name(format!("kqd-tls-{number}")).spawn(move || worker.run())?;
        Ok(mailbox)
    }

    fn run(&mut self) {
        let mut events: Vec<Event> = Vec::with_capacity(EVENTS_MAX);
        loop {
            let timeout = (!self.deadlines.is_empty()).then_some(Timespec { tv_sec: 1, tv_nsec: 0 });
            events.clear();
            // With these arguments, only a signal can make the call fail.
            let _ = epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut events), timeout.as_ref());
            let mut handshake_steps = 0;
            for event in &events {
                match event.data.u64() {
                    MAILBOX => self.add_relays(),
                    token => self.step(token / 2, SOCKETS[(token % 2) as usize], event.flags, &mut handshake_steps),
                }
            }
            self.expire();
        }
    }

    fn add_relays(&mut self) {
        let mut added = Vec::new();
        self.mailbox.take(&mut added);
        for relay in added {
            let id = self.next_id;
            self.next_id += 1;
            let registered = SOCKETS.into_iter().try_for_each(|socket| {
                epoll::add(&self.epoll, relay.fd(socket), token(id, socket), relay.interest(socket))
            });
            if let Err(error) = registered {
                log_failure(Level::Warn, &relay.describe(&format!("cannot register it with epoll: {error}")));
                continue;
            }
            if relay.needs_timeout() {
                self.deadlines.push_back((Instant::now() + TIMEOUT, id));
            }
            self.relays.insert(id, Box::new(relay));
        }
    }

    fn step(&mut self, id: u64, socket: Socket, events: EventFlags, handshake_steps: &mut usize) {
        let Some(relay) = self.relays.get_mut(&id) else { return };
        if socket == Socket::Tcp && relay.is_handshaking() {
            *handshake_steps += 1;
            if *handshake_steps > HANDSHAKE_STEPS_MAX {
                // The socket is level-triggered, so the next pass gets the event again.
                return;
            }
        }
        let (had_timeout, before) = (relay.needs_timeout(), SOCKETS.map(|socket| relay.interest(socket)));
        let buffers = &mut self.buffers;
        // A panic must not end the other connections of this thread.
        let stepped = catch_unwind(AssertUnwindSafe(|| relay.step(socket, events, buffers)));
        let mut result = stepped.unwrap_or_else(|_| Err(End::Failed("internal error".into())));
        for (socket, before) in SOCKETS.into_iter().zip(before) {
            let wanted = relay.interest(socket);
            if result.is_ok() && wanted != before {
                let modified = epoll::modify(&self.epoll, relay.fd(socket), token(id, socket), wanted);
                result = modified.map_err(|error| End::Failed(format!("cannot register it with epoll: {error}")));
            }
        }
        match result {
            Ok(()) if relay.needs_timeout() && !had_timeout => self.deadlines.push_back((Instant::now() + TIMEOUT, id)),
            Ok(()) => {}
            Err(end) => self.close(id, end),
        }
    }

    fn expire(&mut self) {
        while let Some(&(_, id)) = self.deadlines.front().filter(|(at, _)| *at <= Instant::now()) {
            self.deadlines.pop_front();
            let Some(relay) = self.relays.get(&id).filter(|relay| relay.needs_timeout()) else { continue };
            let end = match relay.is_handshaking() {
                true => End::Failed("the handshake timed out (hint: check that the peer's listener uses TLS)".into()),
                false => End::Closed,
            };
            self.close(id, end);
        }
    }

    fn close(&mut self, id: u64, end: End) {
        let Some(relay) = self.relays.remove(&id) else { return };
        match end {
            End::Closed => {}
            End::Interrupted => {
                let why = "the peer disconnected during the handshake (hint: unless it is stopping, check that its \
                           listener uses TLS)";
                log_failure(Level::Info, &relay.describe(why));
            }
            End::Failed(why) => {
                if relay.is_handshaking() {
                    count_failed_handshake();
                }
                log_failure(Level::Warn, &relay.describe(&why));
            }
        }
    }
}

fn token(id: u64, socket: Socket) -> EventData {
    EventData::new_u64(id * 2 + u64::from(socket == Socket::Local))
}
