//! A blocking connection to one broker, with the TLS handshake, the SASL login and re-authentication.
//!
//! A broker that throttles a client stops reading its connection for the time that the response names (KIP-219).
//! Requests wait in the socket meanwhile, and that time does not count against any timeout.

use super::security::{SECURITY_PROTOCOL_MISMATCH, handshake_failure, unauthenticated};
use super::{DISCONNECTED, Settings, Stream, UNREACHABLE, host_port, probe};
use kq::api::Api;
use kq::api::transfer_quorum_leader::TransferQuorumLeader;
use kq::client::{ClientError, Connection, Login, Response, frame_length};
use kq_base::wire::STRING_BYTES_MAX;
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind, PROTOCOL_ERROR};
use kq_cli_base::signal::is_stopping;
use kq_cli_base::stall;
use kq_connect::client::{ConnectError, Race, allow_full_window, is_timeout, log_in, negotiate};
use rustls::ClientConnection;
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::time::{Duration, Instant};

/// The send buffer is flushed automatically at this size.
const OUT_BYTES_MAX: usize = 1 << 20;
/// The start of a TLS alert, with which a TLS listener answers a plaintext request.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];
/// A socket timeout cannot be zero.
const SOCKET_TIMEOUT_MIN: Duration = Duration::from_millis(1);
/// A blocked read or write looks for a signal at this interval.
const SIGNAL_INTERVAL: Duration = Duration::from_millis(100);
/// A command that is asked to stop still waits out a throttle this short, so that its last requests are answered.
const STOPPING_THROTTLE_MAX: Duration = Duration::from_secs(2);
/// Maximum size of one write. TLS accepts any amount at once, which would hide the progress of a large request.
const WRITE_BYTES_MAX: usize = 256 << 10;
/// A single request of this size fits into any broker's socket buffer.
const SMALL_REQUEST_BYTES: usize = 16 << 10;

/// A connection with negotiated API versions. Requests may be pipelined, and responses arrive in order.
pub struct Link {
    address: String,
    /// The host and port, until a request after ApiVersions has been answered.
    unconfirmed: Option<(String, u16)>,
    reader: BufReader<Stream>,
    out: Vec<u8>,
    /// Responses that were read ahead, to clear the connection for a re-authentication or to explain a blocked write.
    read_ahead: VecDeque<Vec<u8>>,
    connection: Connection,
    request_timeout: Duration,
    /// The broker reads no request before this time.
    throttled_until: Instant,
    /// How long the requests ask the broker to wait for records.
    allowed_wait: Duration,
    /// How long [`Link::open`] waited for the first addresses of the hostname.
    pub(super) lookup_time: Duration,
    is_established: bool,
    may_fill_window: bool,
}

impl Link {
    /// Connects, performs the TLS handshake, negotiates versions and logs in, all before `deadline`. The first
    /// lookup of a name extends the deadline, because a slow name server says nothing about the broker.
    ///
    /// # Errors
    /// Includes the address and the reason for the failure.
    pub fn open(host: &str, port: u16, settings: &Settings, deadline: Instant) -> Result<Link, Failure> {
        if settings.client_id().len() > STRING_BYTES_MAX {
            return Err(overlong(format!("client.id exceeds the limit of {STRING_BYTES_MAX} bytes")));
        }
        let address = host_port(host, port);
        // A broker allows little time for the login, so an OAuth token or a ticket is fetched before connecting.
        let sasl = settings.security.sasl_session(settings.client_id(), host);
        let login = sasl.as_ref().map(|session| {
            let _wait = stall::blocked(format!("no token or ticket for the login to {address} yet"));
            session.start()
        });
        let login = login.transpose()?;
        let resolving = stall::blocked(format!("no address for {host} yet (hint: check the name servers)"));
        let mut race = Race::start(host, port);
        let lookup_time = race.await_lookup();
        drop(resolving);

        let connecting = stall::blocked(format!("no connection to {address} yet (hint: {})", no_route_hint(port)));

        let deadline = deadline + lookup_time;
        let socket =
            race.wait(settings.connect_timeout, Some(deadline)).map_err(|error| connect_failure(host, port, error))?;
        drop(race);
        drop(connecting);
        let _ = socket.set_write_timeout(Some(SIGNAL_INTERVAL));
        let mut stream = Stream::new(socket, settings.security.tls_session(host)?);
        stream.sasl = sasl;
        let software = ("kq", env!("CARGO_PKG_VERSION"));
        let mut link = Link {
            unconfirmed: Some((host.to_owned(), port)),
            reader: BufReader::with_capacity(64 << 10, stream),
            out: Vec::new(),
            read_ahead: VecDeque::new(),
            connection: Connection::new(settings.client_id(), software),
            request_timeout: settings.request_timeout,
            throttled_until: Instant::now(),
            allowed_wait: Duration::ZERO,
            lookup_time,
            is_established: false,
            may_fill_window: false,
            address,
        };
        if let Err(failure) = link.shake_hands(deadline) {
            let is_closed = failure.code == DISCONNECTED;
            let mismatch = if is_closed { probe::missing_tls(host, port, settings, deadline) } else { None };
            return Err(mismatch.unwrap_or(failure));
        }
        link.negotiate(deadline)?;
        if let Some(login) = login {
            link.log_in(login, deadline)?;
        }
        link.is_established = true;
        Ok(link)
    }

    /// Returns the broker's `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the TLS session, if there is one.
    pub fn tls(&self) -> Option<&ClientConnection> {
        self.reader.get_ref().transport.tls()
    }

    /// Returns the host and port if the broker has answered only ApiVersions, which needs no login.
    pub(super) fn unconfirmed_endpoint(&self) -> Option<(String, u16)> {
        self.unconfirmed.clone()
    }

    /// Returns this end's address. The broker sees the same one, unless a router translates it.
    pub(crate) fn local_ip(&self) -> Option<std::net::IpAddr> {
        self.reader.get_ref().socket().local_addr().ok().map(|address| address.ip())
    }

    /// Returns the protocol state: the broker's API versions and the requests in flight.
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Returns the remaining time for which a quota keeps the broker from reading requests.
    pub(crate) fn throttle_time(&self) -> Duration {
        self.throttled_until.saturating_duration_since(Instant::now())
    }

    /// Declares that the following requests ask the broker to wait for records, which needs no explanation.
    pub fn allow_wait(&mut self, wait_ms: i32) {
        self.allowed_wait = Duration::from_millis(u64::try_from(wait_ms).unwrap_or(0));
    }

    /// Detects kqd by TransferQuorumLeader, an API that only kqd supports.
    pub fn is_kqd(&self) -> bool {
        self.connection.version_of::<TransferQuorumLeader>().is_ok()
    }

    /// Appends a request to the send buffer. [`Link::flush`] or [`Link::receive`] sends it.
    ///
    /// # Errors
    /// If the broker does not support the API, a string is too long, or the write or a re-authentication fails.
    pub fn send<A: Api>(&mut self, request: &A::Request<'_>) -> Result<(), Failure> {
        self.send_up_to::<A>(request, i16::MAX)
    }

    /// Like [`Link::send`], but uses at most version `version_max`.
    ///
    /// # Errors
    /// See [`Link::send`].
    pub fn send_up_to<A: Api>(&mut self, request: &A::Request<'_>, version_max: i16) -> Result<(), Failure> {
        self.renew_session()?;
        let frame = self.connection.request_up_to::<A>(request, version_max);
        let frame = frame.map_err(|error| match error {
            ClientError::Wire { .. } => overlong(error.to_string()),
            _ => self.protocol_failure(&error),
        })?;
        tracing::trace!("{} <- {} ({} bytes)", self.address, A::NAME, frame.len());
        if self.out.is_empty() && frame.len() >= OUT_BYTES_MAX {
            return self.write(&frame);
        }
        self.out.extend_from_slice(&frame);
        if self.out.len() >= OUT_BYTES_MAX { self.flush() } else { Ok(()) }
    }

    /// Like [`Link::send_up_to`], for a request that gets no response (Produce with acks=0).
    ///
    /// # Errors
    /// See [`Link::send`].
    pub(crate) fn send_without_response<A: Api>(
        &mut self,
        request: &A::Request<'_>,
        version_max: i16,
    ) -> Result<(), Failure> {
        self.send_up_to::<A>(request, version_max)?;
        self.connection.forget_last();
        Ok(())
    }

    /// Sends the buffered requests.
    ///
    /// # Errors
    /// If the write fails.
    pub fn flush(&mut self) -> Result<(), Failure> {
        if !self.out.is_empty() {
            let out = std::mem::take(&mut self.out);
            self.write(&out)?;
            self.out = out;
            self.out.clear();
        }
        Ok(())
    }

    /// Returns the stream and its `host:port`, for callers that do their own I/O after version negotiation
    /// (benchmarks). No request may be in flight.
    pub fn into_stream(self) -> (Stream, String) {
        allow_full_window(self.reader.get_ref().socket());
        let _ = self.reader.get_ref().socket().set_write_timeout(Some(self.request_timeout));
        (self.reader.into_inner(), self.address)
    }

    /// Receives the response to the oldest request in flight, which must be an `A`. Waits until `deadline`, but no
    /// longer than `request.timeout.ms` without progress. The [throttle time](Link::throttle_time) is added to both.
    ///
    /// # Errors
    /// On a timeout, a lost connection or a malformed response, or if a signal ends the wait for a quota.
    pub fn receive<A: Api>(&mut self, deadline: Instant) -> Result<Response<A>, Failure> {
        let deadline = deadline + self.throttle_time();
        self.flush()?;
        let frame = match self.read_ahead.pop_front() {
            Some(frame) => frame,
            None => self.response(deadline, A::NAME)?,
        };
        self.unconfirmed = None;
        let answer = self.connection.answer::<A>(frame).map_err(|error| self.protocol_failure(&error))?;
        tracing::trace!("{} -> {answer:?}", self.address);
        Ok(answer)
    }

    /// Sends one request and waits for its response.
    ///
    /// # Errors
    /// See [`Link::send`] and [`Link::receive`].
    pub fn call<A: Api>(&mut self, request: &A::Request<'_>, deadline: Instant) -> Result<Response<A>, Failure> {
        self.send::<A>(request)?;
        self.receive::<A>(deadline)
    }

    /// Like [`Link::call`], but uses at most version `version_max`.
    ///
    /// # Errors
    /// See [`Link::call`].
    pub fn call_up_to<A: Api>(
        &mut self,
        request: &A::Request<'_>,
        version_max: i16,
        deadline: Instant,
    ) -> Result<Response<A>, Failure> {
        self.send_up_to::<A>(request, version_max)?;
        self.receive::<A>(deadline)
    }

    /// Waits up to the given time for response bytes, and returns whether any have arrived.
    ///
    /// # Errors
    /// If the buffered requests cannot be sent, or the connection is broken.
    pub(crate) fn poll_response(&mut self, timeout: Duration) -> Result<bool, Failure> {
        self.flush()?;
        Ok(!self.read_ahead.is_empty() || self.has_input(timeout)?)
    }

    fn has_input(&mut self, timeout: Duration) -> Result<bool, Failure> {
        // Polling the socket would miss data that TLS has buffered, and would count records that hold none.
        self.set_read_deadline(Instant::now() + timeout);
        match self.reader.fill_buf().map(drop) {
            Ok(()) => Ok(true),
            Err(error) if is_timeout(&error) || error.kind() == io::ErrorKind::Interrupted => Ok(false),
            Err(error) => Err(self.io_failure("read from", error)),
        }
    }

    fn shake_hands(&mut self, deadline: Instant) -> Result<(), Failure> {
        let end = deadline.min(Instant::now() + self.request_timeout);
        let _wait = stall::blocked(format!("{} has not finished the TLS handshake", self.address));
        match self.reader.get_mut().transport.finish_handshake(end) {
            Err(error) if is_timeout(&error) => {
                Err(Failure::timed_out(format!("{} did not finish the TLS handshake in time", self.address)))
            }
            finished => finished.map_err(|error| self.io_failure("finish the TLS handshake with", error)),
        }
    }

    fn negotiate(&mut self, deadline: Instant) -> Result<(), Failure> {
        let exchange = |link: &mut Link, request: &[u8]| -> Result<Vec<u8>, Failure> {
            // With TLS 1.3, a broker rejects the client's certificate after the handshake. Its alert explains more
            // than the failed write.
            let written = link.write(request);
            let frame = link.response(deadline, "ApiVersions")?;
            written.map(|()| frame)
        };
        negotiate(self, |link| &mut link.connection, exchange)?.map_err(|error| self.protocol_failure(&error))
    }

    fn log_in(&mut self, login: Login, deadline: Instant) -> Result<(), Failure> {
        let login = login.with_versions_of(&self.connection);
        let outcome =
            log_in(login, |request| self.write(request).and_then(|()| self.frame(deadline, "the SASL login")))?;
        let session = self.reader.get_mut().sasl.as_mut().expect("a login comes from the stream's SASL session");
        let lifetime_ms = outcome.map_err(|error| session.failure(&self.address, &error))?;
        session.succeeded(lifetime_ms);
        tracing::trace!("{}: logged in", self.address);
        Ok(())
    }

    /// Logs in again if the session is about to expire (KIP-368). Outstanding responses are kept for
    /// [`Link::receive`].
    fn renew_session(&mut self) -> Result<(), Failure> {
        let Some(session) = self.reader.get_ref().sasl.as_ref().filter(|session| session.is_due(Instant::now())) else {
            return Ok(());
        };
        let login = session.start()?;
        self.flush()?;
        while self.read_ahead.len() < self.connection.in_flight() {
            self.read_one_ahead()?;
        }
        self.log_in(login, self.request_deadline(Instant::now()))
    }

    fn read_one_ahead(&mut self) -> Result<(), Failure> {
        let frame = self.response(self.request_deadline(Instant::now()), "a request")?;
        self.read_ahead.push_back(frame);
        Ok(())
    }

    /// The end of a wait that began at `start`.
    fn request_deadline(&self, start: Instant) -> Instant {
        start.max(self.throttled_until) + self.request_timeout
    }

    fn write(&mut self, mut bytes: &[u8]) -> Result<(), Failure> {
        if bytes.len() > SMALL_REQUEST_BYTES || self.connection.in_flight() != 1 {
            self.expect_full_window();
        }
        let mut progressed_at = Instant::now();
        loop {
            let stream = self.reader.get_mut();
            let written = match bytes.len().min(WRITE_BYTES_MAX) {
                0 => stream.flush().map(|()| 0),
                length => stream.write(&bytes[..length]),
            };
            match written {
                Ok(0) if bytes.is_empty() => return Ok(()),
                Ok(0) => return Err(self.io_failure("send to", io::ErrorKind::WriteZero.into())),
                Ok(length) => {
                    bytes = &bytes[length..];
                    progressed_at = Instant::now();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if is_timeout(&error) => {
                    // The response that announces a throttle may not have been read yet.
                    while self.read_ahead.len() < self.connection.in_flight() && self.has_input(Duration::ZERO)? {
                        self.read_one_ahead()?;
                    }
                    self.check_signal()?;
                    stall::retrying(progressed_at, self.silence("read a request"));
                    if Instant::now() >= self.request_deadline(progressed_at) {
                        return Err(self.io_failure("send to", error));
                    }
                }
                Err(error) => return Err(self.io_failure("send to", error)),
            }
        }
    }

    /// Requests that are large, pipelined or without a response can fill the window of a broker that throttles.
    fn expect_full_window(&mut self) {
        // A login has no request in flight either.
        if self.is_established && !std::mem::replace(&mut self.may_fill_window, true) {
            allow_full_window(self.reader.get_ref().socket());
        }
    }

    /// Ends a long wait for a quota once the command is asked to stop. The connection is unusable afterwards.
    fn check_signal(&self) -> Result<(), Failure> {
        if !is_stopping() || self.throttle_time() <= STOPPING_THROTTLE_MAX {
            return Ok(());
        }
        let message = format!("interrupted while {} was throttling this client", self.address);
        let failure = Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, message) };
        Err(failure.hint("the requests that were already sent may still take effect"))
    }

    /// Reads the response to the oldest request that has none yet, and notes its throttle time.
    fn response(&mut self, deadline: Instant, what: &str) -> Result<Vec<u8>, Failure> {
        let frame = self.frame(deadline, what)?;
        let throttle_ms = self.connection.throttle_time_ms(self.read_ahead.len(), &frame);
        if throttle_ms > 0 {
            tracing::debug!("{} throttles this client for {throttle_ms} ms", self.address);
            let until = Instant::now() + Duration::from_millis(throttle_ms.into());
            self.throttled_until = self.throttled_until.max(until);
        }
        Ok(frame)
    }

    fn set_read_deadline(&self, deadline: Instant) {
        let left = deadline.saturating_duration_since(Instant::now()).max(SOCKET_TIMEOUT_MIN);
        let _ = self.reader.get_ref().socket().set_read_timeout(Some(left));
    }

    fn frame(&mut self, deadline: Instant, what: &str) -> Result<Vec<u8>, Failure> {
        let mut length = [0; 4];
        let wait = stall::blocked_after(self.allowed_wait, self.silence(&format!("responded to {what}")));
        self.fill(&mut length, deadline, what)?;
        drop(wait);
        if length.starts_with(&TLS_ALERT) && self.connection.versions().is_none() {
            return Err(unauthenticated(SECURITY_PROTOCOL_MISMATCH, format!("{} requires TLS", self.address))
                .hint("set security.protocol to SSL or SASL_SSL with --command-config, or name a profile with -C"));
        }
        let length = frame_length(length).map_err(|error| self.protocol_failure(&error))?;
        let mut frame = Vec::new();
        // Grow the buffer as bytes arrive, so that a bogus length cannot force a large allocation.
        while frame.len() < length {
            let have = frame.len();
            let take = (length - frame.len()).min(8 << 20);
            frame.resize(have + take, 0);
            self.fill(&mut frame[have..], deadline, what)?;
        }
        Ok(frame)
    }

    fn fill(&mut self, mut bytes: &mut [u8], deadline: Instant, what: &str) -> Result<(), Failure> {
        let mut progressed_at = Instant::now();
        while !bytes.is_empty() {
            let end = deadline.min(self.request_deadline(progressed_at));
            if self.reader.buffer().is_empty() {
                let is_throttled = !self.throttle_time().is_zero();
                self.set_read_deadline(if is_throttled { end.min(Instant::now() + SIGNAL_INTERVAL) } else { end });
            }
            match self.reader.read(bytes) {
                Ok(0) => return Err(self.closed_failure(what)),
                Ok(n) => {
                    bytes = &mut bytes[n..];
                    progressed_at = Instant::now();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if is_timeout(&error) => {
                    self.check_signal()?;
                    if Instant::now() >= end {
                        return Err(Failure::timed_out(format!("{} did not respond to {what} in time", self.address)));
                    }
                }
                Err(error) => return Err(self.io_failure("read from", error)),
            }
        }
        Ok(())
    }

    /// Explains that the broker has not done `what`.
    pub fn silence(&self, what: &str) -> String {
        match self.throttle_time().is_zero() {
            true => format!("{} has not {what} (hint: see `kq cluster health`)", self.address),
            false => format!("{} is throttling this client (hint: see `kq quota list`)", self.address),
        }
    }

    fn closed_failure(&self, what: &str) -> Failure {
        let failure =
            Failure::new(DISCONNECTED, format!("{} closed the connection without responding to {what}", self.address));
        match what {
            "ApiVersions" if self.tls().is_some() => {
                failure.hint("the listener may have rejected the client certificate; check the broker's log")
            }
            "ApiVersions" => {
                failure.hint("the port may require TLS, or may not be a Kafka listener; run `kq doctor` to diagnose")
            }
            _ => failure.hint("check the broker's log"),
        }
    }

    fn io_failure(&self, what: &str, error: io::Error) -> Failure {
        if is_timeout(&error) {
            return Failure::timed_out(format!("cannot {what} {} in time", self.address));
        }
        // Once the broker has answered, a TLS error only means that this connection is broken.
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        if let Some(tls) = tls.filter(|_| self.connection.versions().is_none()) {
            return handshake_failure(&self.address, tls);
        }
        Failure::new(DISCONNECTED, format!("cannot {what} {}", self.address)).because(error)
    }

    fn protocol_failure(&self, error: &ClientError) -> Failure {
        Failure::new(PROTOCOL_ERROR, format!("{}: {error}", self.address))
    }
}

/// The failure for a string that no request can carry.
fn overlong(message: String) -> Failure {
    Failure::usage(message).hint("shorten it; this is a limit of Kafka's protocol")
}

/// The failure has no hint if the host has refused the connection.
fn connect_failure(host: &str, port: u16, error: ConnectError) -> Failure {
    let address = host_port(host, port);
    let failure = Failure::new(UNREACHABLE, format!("cannot connect to {address}"));
    match error {
        ConnectError::Deadline => Failure::timed_out(format!("timed out before connecting to {address}")),
        ConnectError::Failed { error, timeout, .. } if error.kind() == io::ErrorKind::TimedOut => {
            Failure::timed_out(format!("{address} did not accept a connection within {timeout:.1?}"))
                .hint(no_route_hint(port))
        }
        ConnectError::Failed { error, .. } if error.kind() == io::ErrorKind::ConnectionRefused => {
            failure.because(error)
        }
        ConnectError::Failed { error, .. } => failure.because(error).hint(no_route_hint(port)),
        unresolved => failure
            .because(unresolved)
            .hint(format!("add {host} to this machine's /etc/hosts or DNS, or correct the name")),
    }
}

fn no_route_hint(port: u16) -> String {
    format!("the host is down or has another address, or a firewall blocks port {port}")
}
