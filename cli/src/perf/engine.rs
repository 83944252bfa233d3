//! A single-threaded event loop that sends a [`Load`]'s requests over many connections and passes the responses back.
//!
//! It keeps client overhead low: one write per connection and iteration, no allocation per request, and no handoff
//! between threads.

use super::outbox::Outbox;
use kq::client::{Login, LoginStep, frame_length};
use kq_cli_base::failure::Failure;
use kq_client::connection::Stream;
use rustix::event::{PollFd, PollFlags, Timespec, epoll, poll};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Interval between progress reports and timeout checks.
const TICK: Duration = Duration::from_millis(50);
/// Initial size of a connection's read buffer.
const READ_BYTES: usize = 64 << 10;
/// Maximum number of bytes that a read buffer reserves ahead of the data received.
const GROW_BYTES_MAX: usize = 8 << 20;
/// Correlation ids from this one on belong to SASL logins.
const LOGIN_CORRELATION_ID_MIN: i32 = i32::MAX - 7;

/// A workload that generates requests and handles responses. Connections are identified by index.
pub trait Load {
    /// Returns a connection that should send a request now.
    fn ready(&mut self, now: Instant) -> Option<usize>;
    /// Writes the connection's next request to `out`.
    fn put(&mut self, now: Instant, connection: usize, out: &mut Outbox);
    /// The time at which [`Load::ready`] will return a connection even if no response arrives.
    fn due(&self) -> Option<Instant>;
    /// Handles a complete response frame, without its length prefix. An error closes the connection.
    fn answered(&mut self, now: Instant, connection: usize, frame: &[u8]) -> Result<(), Failure>;
    /// Called when all queued bytes have been written. Returns whether [`Load::ready`] may have more to send as a
    /// result.
    fn written(&mut self, _now: Instant, _connection: usize) -> bool {
        false
    }
    /// Called when a connection closes. Its in-flight requests are lost.
    fn lost(&mut self, connection: usize, why: Failure);
    /// Called periodically to report progress. Returns a connection whose request has timed out.
    fn tick(&mut self, now: Instant) -> Option<usize>;
    /// Whether all requests have been sent and completed.
    fn is_done(&self) -> bool;
}

struct Peer {
    stream: Stream,
    address: String,
    out: Outbox,
    /// A re-authentication in progress (KIP-368).
    login: Option<Login>,
    /// Requests that wait for the end of `login`.
    held: Outbox,
    input: Input,
    /// The socket's send buffer is full.
    full: bool,
    /// The socket is registered with epoll for writability.
    watched: bool,
    open: bool,
}

/// A set of connections and the epoll instance that polls them.
pub struct Engine {
    epoll: OwnedFd,
    peers: Vec<Peer>,
}

/// Disables the default timer slack of 50 µs, which would be included in the measured latencies.
pub fn disable_timer_slack() {
    let _ = std::fs::write("/proc/self/timerslack_ns", "1");
}

fn poll_error(error: impl std::fmt::Display) -> Failure {
    Failure::new("EPOLL", "cannot poll the connections").because(error)
}

impl Engine {
    /// Takes connections that have completed their handshake, each with its address.
    ///
    /// # Errors
    /// Fails if no more file descriptors are available.
    pub fn new(streams: Vec<(Stream, String)>) -> Result<Engine, Failure> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).map_err(poll_error)?;
        let mut peers = Vec::with_capacity(streams.len());
        for (index, (stream, address)) in streams.into_iter().enumerate() {
            stream.socket().set_nonblocking(true).map_err(poll_error)?;
            let data = epoll::EventData::new_u64(index as u64);
            epoll::add(&epoll, stream.socket(), data, epoll::EventFlags::IN).map_err(poll_error)?;
            peers.push(Peer {
                stream,
                address,
                out: Outbox::default(),
                login: None,
                held: Outbox::default(),
                input: Input::default(),
                full: false,
                watched: false,
                open: true,
            });
        }
        Ok(Engine { epoll, peers })
    }

    /// Runs until the workload is done or `stop` is set.
    ///
    /// # Errors
    /// Fails if polling fails. Errors on individual connections are reported to the workload instead.
    pub fn run(&mut self, load: &mut impl Load, stop: &AtomicBool) -> Result<(), Failure> {
        let mut events: Vec<epoll::Event> = Vec::with_capacity(256);
        let mut touched: Vec<usize> = Vec::new();
        let mut next_tick = Instant::now();
        loop {
            let now = Instant::now();
            if now >= next_tick {
                next_tick = now + TICK;
                while let Some(late) = load.tick(now) {
                    self.close(load, late, &|address| {
                        Failure::timed_out(format!("request to {address} timed out"))
                            .hint("increase the timeout with -X request.timeout.ms=N")
                    });
                }
                self.renew_sessions(load, now);
            }
            while let Some(connection) = load.ready(now) {
                let peer = &mut self.peers[connection];
                load.put(now, connection, if peer.login.is_some() { &mut peer.held } else { &mut peer.out });
                if touched.last() != Some(&connection) {
                    touched.push(connection);
                }
            }
            let mut more = false;
            for connection in touched.drain(..) {
                more |= self.flush(load, connection);
            }
            if load.is_done() || stop.load(Ordering::Relaxed) {
                return Ok(());
            }
            let until = if more { now } else { next_tick };
            self.wait(&mut events, until, load.due())?;
            for event in events.drain(..) {
                let connection = event.data.u64() as usize;
                let flags = event.flags;
                if flags.contains(epoll::EventFlags::OUT) {
                    self.peers[connection].full = false;
                    self.flush(load, connection);
                }
                if flags.intersects(epoll::EventFlags::IN | epoll::EventFlags::HUP | epoll::EventFlags::ERR) {
                    let is_logging_in = self.peers[connection].login.is_some();
                    self.read(load, connection);
                    if is_logging_in {
                        touched.push(connection);
                    }
                }
            }
        }
    }

    /// Starts a login on each connection whose SASL session is about to expire. It follows the queued requests.
    fn renew_sessions(&mut self, load: &mut impl Load, now: Instant) {
        for connection in 0..self.peers.len() {
            let peer = &mut self.peers[connection];
            let may_start = peer.open && peer.login.is_none();
            let Some(session) = peer.stream.sasl.as_ref().filter(|session| may_start && session.is_due(now)) else {
                continue;
            };
            match session.start() {
                Ok(mut login) => {
                    peer.out.put(&login.first_frame());
                    peer.login = Some(login);
                    self.flush(load, connection);
                }
                Err(failure) => self.close(load, connection, &|_| failure.clone()),
            }
        }
    }

    /// Waits for socket events. Rate-limited workloads use `poll` for its nanosecond timeout, because epoll has only
    /// millisecond resolution.
    fn wait(&self, events: &mut Vec<epoll::Event>, until: Instant, due: Option<Instant>) -> Result<(), Failure> {
        let pause = due.map_or(until, |due| due.min(until)).saturating_duration_since(Instant::now());
        let mut timeout = Timespec { tv_sec: pause.as_secs() as i64, tv_nsec: pause.subsec_nanos().into() };
        if due.is_some() && !pause.is_zero() {
            let mut polled = [PollFd::new(&self.epoll, PollFlags::IN)];
            match poll(&mut polled, Some(&timeout)) {
                Ok(_) | Err(Errno::INTR) => timeout = Timespec { tv_sec: 0, tv_nsec: 0 },
                Err(error) => return Err(poll_error(error)),
            }
        }
        match epoll::wait(&self.epoll, rustix::buffer::spare_capacity(events), Some(&timeout)) {
            Ok(_) | Err(Errno::INTR) => Ok(()),
            Err(error) => Err(poll_error(error)),
        }
    }

    /// Writes as much as the socket accepts. Returns true if the workload has more to send as a result.
    fn flush(&mut self, load: &mut impl Load, connection: usize) -> bool {
        let peer = &mut self.peers[connection];
        if !peer.open || peer.full {
            return false;
        }
        let mut more = false;
        let interest = match peer.out.write(&mut peer.stream) {
            Ok(true) => {
                more = peer.login.is_none() && load.written(Instant::now(), connection);
                epoll::EventFlags::IN
            }
            Ok(false) => {
                peer.full = true;
                epoll::EventFlags::IN | epoll::EventFlags::OUT
            }
            Err(error) => {
                self.close(load, connection, &|address| {
                    Failure::new("DISCONNECTED", format!("cannot send to {address}")).because(&error)
                });
                return false;
            }
        };
        if peer.full != peer.watched {
            peer.watched = peer.full;
            let data = epoll::EventData::new_u64(connection as u64);
            let _ = epoll::modify(&self.epoll, peer.stream.socket(), data, interest);
        }
        more
    }

    fn read(&mut self, load: &mut impl Load, connection: usize) {
        let peer = &mut self.peers[connection];
        while peer.open {
            let room = peer.input.free_space();
            let room_bytes = room.len();
            let failure = match peer.stream.read(room) {
                Ok(0) => Failure::new("DISCONNECTED", format!("{} closed the connection", peer.address))
                    .hint("check the broker's log for the reason"),
                Ok(got) => {
                    peer.input.end += got;
                    match deliver(peer, load, connection) {
                        Ok(()) if got < room_bytes => return,
                        Ok(()) => continue,
                        Err(failure) => failure,
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => Failure::new("DISCONNECTED", format!("cannot read from {}", peer.address)).because(error),
            };
            return self.close(load, connection, &|_| failure.clone());
        }
    }

    fn close(&mut self, load: &mut impl Load, connection: usize, why: &dyn Fn(&str) -> Failure) {
        let peer = &mut self.peers[connection];
        if std::mem::take(&mut peer.open) {
            let _ = epoll::delete(&self.epoll, peer.stream.socket());
            let _ = peer.stream.socket().shutdown(std::net::Shutdown::Both);
            load.lost(connection, why(&peer.address));
        }
    }
}

fn deliver(peer: &mut Peer, load: &mut impl Load, connection: usize) -> Result<(), Failure> {
    let now = Instant::now();
    let is_for_login =
        |frame: &[u8]| frame.first_chunk::<4>().is_some_and(|id| i32::from_be_bytes(*id) >= LOGIN_CORRELATION_ID_MIN);
    while let Some(range) = peer.input.frame()? {
        let frame = &peer.input.bytes[range];
        let (Some(login), Some(session)) =
            (peer.login.as_mut().filter(|_| is_for_login(frame)), peer.stream.sasl.as_mut())
        else {
            load.answered(now, connection, frame)?;
            continue;
        };
        match login.on_response(frame).map_err(|error| session.failure(&peer.address, &error))? {
            LoginStep::Send(request) => peer.out.put(&request),
            LoginStep::Done { session_lifetime_ms } => {
                session.succeeded(session_lifetime_ms);
                peer.login = None;
                peer.out.append(&mut peer.held);
            }
        }
    }
    Ok(())
}

/// A buffer of received bytes that have not been delivered yet.
#[derive(Default)]
struct Input {
    bytes: Vec<u8>,
    start: usize,
    end: usize,
    /// Length of the incomplete frame, including its prefix.
    wanted: usize,
}

impl Input {
    /// Free space for the next read. It is never empty.
    fn free_space(&mut self) -> &mut [u8] {
        if self.start == self.end {
            self.start = 0;
            self.end = 0;
        }
        let have = self.end - self.start;
        let needed = self.wanted.max(READ_BYTES).min(have + GROW_BYTES_MAX).max(have + 1);
        if self.bytes.len() - self.start < needed {
            self.bytes.copy_within(self.start..self.end, 0);
            self.start = 0;
            self.end = have;
            if self.bytes.len() < needed {
                self.bytes.resize(needed, 0);
            }
        }
        &mut self.bytes[self.end..]
    }

    /// The range of the next complete frame, without its length prefix.
    fn frame(&mut self) -> Result<Option<Range<usize>>, Failure> {
        let Some(prefix) = self.bytes[self.start..self.end].first_chunk::<4>() else {
            self.wanted = 0;
            return Ok(None);
        };
        let length = frame_length(*prefix)?;
        if self.end - self.start < 4 + length {
            self.wanted = 4 + length;
            return Ok(None);
        }
        let from = self.start + 4;
        self.start = from + length;
        self.wanted = 0;
        Ok(Some(from..from + length))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn feed(input: &mut Input, bytes: &[u8]) -> Vec<Vec<u8>> {
        let mut found = Vec::new();
        let mut rest = bytes;
        while !rest.is_empty() {
            let room = input.free_space();
            let taken = room.len().min(rest.len());
            room[..taken].copy_from_slice(&rest[..taken]);
            input.end += taken;
            rest = &rest[taken..];
            while let Some(frame) = input.frame().unwrap() {
                found.push(input.bytes[frame].to_vec());
            }
        }
        found
    }

    #[test]
    fn frames_are_reassembled_from_any_split() {
        let frames: Vec<Vec<u8>> =
            [0usize, 1, 5, READ_BYTES - 4, READ_BYTES, 3 * READ_BYTES, 7].iter().map(|n| vec![*n as u8; *n]).collect();
        let mut wire = Vec::new();
        for frame in &frames {
            wire.extend_from_slice(&(frame.len() as u32).to_be_bytes());
            wire.extend_from_slice(frame);
        }
        for step in [1, 3, 1_000, READ_BYTES, wire.len()] {
            let mut input = Input::default();
            let found: Vec<Vec<u8>> = wire.chunks(step).flat_map(|chunk| feed(&mut input, chunk)).collect();
            assert!(found == frames, "in steps of {step}");
        }
    }

    #[test]
    fn a_claimed_length_reserves_little() {
        let mut input = Input::default();
        feed(&mut input, &(400u32 << 20).to_be_bytes());
        assert!(input.free_space().len() <= GROW_BYTES_MAX + READ_BYTES);
        let mut input = Input::default();
        let room = input.free_space();
        room[..4].copy_from_slice(&[0xff; 4]);
        input.end = 4;
        assert!(input.frame().is_err());
    }
}
