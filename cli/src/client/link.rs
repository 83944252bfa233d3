//! A blocking connection to one broker.

use super::{DISCONNECTED, Settings, UNREACHABLE};
use crate::output::failure::Failure;
use kq::api::Api;
use kq::client::{Connection, Handshake, Response, frame_length};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

/// The send buffer is flushed automatically at this size.
const OUT_BYTES_MAX: usize = 1 << 20;

/// A connection with negotiated API versions. Requests may be pipelined, and responses arrive in order.
pub struct Link {
    address: String,
    reader: BufReader<TcpStream>,
    out: Vec<u8>,
    connection: Connection,
    request_timeout: Duration,
}

impl Link {
    /// Connects and negotiates versions before `deadline`.
    ///
    /// # Errors
    /// Includes the address and the reason for the failure.
    pub fn open(host: &str, port: u16, settings: &Settings, deadline: Instant) -> Result<Link, Failure> {
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let stream = connect(host, port, &address, settings.connect_timeout, deadline)?;
        let _ = stream.set_nodelay(true);
        let software = ("kq", env!("CARGO_PKG_VERSION"));
        let mut link = Link {
            reader: BufReader::with_capacity(64 << 10, stream),
            out: Vec::new(),
            connection: Connection::new(settings.client_id(), software),
            request_timeout: settings.request_timeout,
            address,
        };
        let mut hello = link.connection.negotiate();
        loop {
            link.write(&hello)?;
            let frame = link.frame(deadline, "ApiVersions")?;
            match link.connection.negotiated(frame).map_err(|error| link.protocol_failure(&error))? {
                Handshake::Ready => return Ok(link),
                Handshake::Again(older) => hello = older,
            }
        }
    }

    /// Returns the protocol state: the broker's API versions and the requests in flight.
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Appends a request to the send buffer. [`Link::flush`] or [`Link::receive`] sends it.
    ///
    /// # Errors
    /// If the broker does not support the API, or the write fails.
    pub fn send<A: Api>(&mut self, request: &A::Request<'_>) -> Result<(), Failure> {
        self.send_up_to::<A>(request, i16::MAX)
    }

    /// Like [`Link::send`], but uses at most version `version_max`.
    ///
    /// # Errors
    /// See [`Link::send`].
    pub fn send_up_to<A: Api>(&mut self, request: &A::Request<'_>, version_max: i16) -> Result<(), Failure> {
        let frame = self.connection.request_up_to::<A>(request, version_max);
        let frame = frame.map_err(|error| self.protocol_failure(&error))?;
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
    pub fn send_without_response<A: Api>(&mut self, request: &A::Request<'_>, version_max: i16) -> Result<(), Failure> {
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

    /// Returns the raw socket and its `host:port`, for callers that do their own I/O after version negotiation
    /// (benchmarks). No request may be in flight.
    pub fn into_stream(self) -> (TcpStream, String) {
        (self.reader.into_inner(), self.address)
    }

    /// Receives the response to the oldest request in flight, which must be an `A`. Waits until `deadline`, but no
    /// longer than `request.timeout.ms`.
    ///
    /// # Errors
    /// On a timeout, a lost connection or a malformed response.
    pub fn receive<A: Api>(&mut self, deadline: Instant) -> Result<Response<A>, Failure> {
        self.flush()?;
        let frame = self.frame(deadline, A::NAME)?;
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
    /// If the buffered requests cannot be sent.
    pub fn poll_response(&mut self, timeout: Duration) -> Result<bool, Failure> {
        self.flush()?;
        if !self.reader.buffer().is_empty() {
            return Ok(true);
        }
        let wait = Timespec { tv_sec: timeout.as_secs() as i64, tv_nsec: i64::from(timeout.subsec_nanos()) };
        let mut fds = [PollFd::new(self.reader.get_ref(), PollFlags::IN)];
        Ok(poll(&mut fds, Some(&wait)).is_ok_and(|ready| ready > 0))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let stream = self.reader.get_ref();
        let _ = stream.set_write_timeout(Some(self.request_timeout));
        (&mut &*stream).write_all(bytes).map_err(|error| self.io_failure("send to", error))
    }

    fn frame(&mut self, deadline: Instant, what: &str) -> Result<Vec<u8>, Failure> {
        let mut length = [0; 4];
        self.fill(&mut length, deadline, what)?;
        let length = frame_length(length).map_err(|error| self.protocol_failure(&error))?;
        let mut frame = Vec::new();
        // Grow the buffer as bytes arrive, so that a bogus length cannot force a large allocation.
        while frame.len() < length {
            let (have, take) = (frame.len(), (length - frame.len()).min(8 << 20));
            frame.resize(have + take, 0);
            self.fill(&mut frame[have..], deadline, what)?;
        }
        Ok(frame)
    }

    fn fill(&mut self, mut bytes: &mut [u8], deadline: Instant, what: &str) -> Result<(), Failure> {
        let end = deadline.min(Instant::now() + self.request_timeout);
        while !bytes.is_empty() {
            let left = end.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
            if self.reader.buffer().is_empty() {
                let _ = self.reader.get_ref().set_read_timeout(Some(left));
            }
            match self.reader.read(bytes) {
                Ok(0) => return Err(self.closed_failure(what)),
                Ok(n) => bytes = &mut bytes[n..],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                    if Instant::now() >= end {
                        return Err(Failure::timed_out(format!("{} did not respond to {what} in time", self.address)));
                    }
                }
                Err(error) => return Err(self.io_failure("read from", error)),
            }
        }
        Ok(())
    }

    fn closed_failure(&self, what: &str) -> Failure {
        let failure =
            Failure::new(DISCONNECTED, format!("{} closed the connection without responding to {what}", self.address));
        match what {
            "ApiVersions" => failure
                .hint("the port may require TLS or SASL, or may not be a Kafka listener; run `kq doctor` to diagnose"),
            _ => failure.hint("check the broker's log"),
        }
    }

    fn io_failure(&self, what: &str, error: io::Error) -> Failure {
        if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) {
            return Failure::timed_out(format!("cannot {what} {} in time", self.address));
        }
        Failure::new(DISCONNECTED, format!("cannot {what} {}", self.address)).because(error)
    }

    fn protocol_failure(&self, error: &kq::client::ClientError) -> Failure {
        Failure::new("PROTOCOL", format!("{}: {error}", self.address))
    }
}

fn connect(host: &str, port: u16, address: &str, timeout: Duration, deadline: Instant) -> Result<TcpStream, Failure> {
    let failed = |cause: &dyn std::fmt::Display| {
        Failure::new(UNREACHABLE, format!("cannot connect to {address}")).because(cause)
    };
    let found: Vec<SocketAddr> = match (host, port).to_socket_addrs() {
        Ok(found) => found.collect(),
        Err(error) => return Err(failed(&format!("cannot resolve the hostname: {error}"))),
    };
    let mut last = failed(&"the hostname has no address");
    for socket in found {
        let left = timeout.min(deadline.saturating_duration_since(Instant::now()));
        if left.is_zero() {
            return Err(Failure::timed_out(format!("timed out before connecting to {address}")));
        }
        match TcpStream::connect_timeout(&socket, left) {
            Ok(stream) => return Ok(stream),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                last = Failure::timed_out(format!("{address} did not accept a connection within {left:.1?}"));
                last.hint = Some("a firewall may be dropping packets; run `kq doctor` to diagnose".into());
            }
            Err(error) => last = failed(&error),
        }
    }
    Err(last)
}
