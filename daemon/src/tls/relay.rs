//! A TLS connection to another node: the handshake, and the transfer between its TCP socket and the socket pair.
//!
//! Each direction reads into the thread's shared buffers and writes at once. Only data that the destination did not
//! take is kept, and the source is not read until that data is gone. An idle connection thus holds little but its keys.

use super::explain;
use rustix::event::epoll::EventFlags;
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustls::ClientConnection;
use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

/// Maximum number of bytes in one read, and so about the most that a direction holds under back pressure.
const READ_BYTES_MAX: usize = 256 * 1024;
/// Bytes that are encrypted before they are sent. rustls allocates each record, and freeing more than 128 KiB at once
/// makes the allocator return the pages to the kernel.
const ENCRYPT_BYTES_MAX: usize = 96 * 1024;

/// The buffers that the connections of a thread share.
pub(super) struct Buffers {
    input: Vec<u8>,
    decrypted: Vec<u8>,
}

/// One of a relay's two sockets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Socket {
    Tcp,
    /// The relay's end of the socket pair.
    Local,
}

/// Why a relay ended.
pub(super) enum End {
    Closed,
    /// Another node closed the connection during the handshake, as it does when it stops.
    Interrupted,
    /// A failure that is worth logging.
    Failed(String),
}

pub(super) struct Relay {
    /// The other side's hostname or address, for log messages.
    host: String,
    tls: ClientConnection,
    tcp: TcpStream,
    local: UnixStream,
    /// Decrypted bytes that did not fit into the socket pair.
    undelivered: Vec<u8>,
    /// Whether the other side may send more.
    receiving: bool,
    /// Whether the event loop may send more.
    sending: bool,
    /// Whether the event loop has closed its end.
    abandoned: bool,
    /// The reference count is the number of open relays.
    _open: Arc<()>,
}

/// A source that has no data.
pub(super) struct NoData;

impl Read for NoData {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }
}

impl Default for Buffers {
    fn default() -> Buffers {
        Buffers { input: vec![0; READ_BYTES_MAX], decrypted: Vec::new() }
    }
}

impl Relay {
    pub fn new(host: &str, mut tls: ClientConnection, tcp: OwnedFd, local: OwnedFd, open: Arc<()>) -> Relay {
        // Back pressure is applied before reading, so a read is always encrypted completely.
        tls.set_buffer_limit(None);
        Relay {
            host: host.to_owned(),
            tls,
            tcp: tcp.into(),
            local: local.into(),
            undelivered: Vec::new(),
            receiving: true,
            sending: true,
            abandoned: false,
            _open: open,
        }
    }

    pub fn fd(&self, socket: Socket) -> BorrowedFd<'_> {
        match socket {
            Socket::Tcp => self.tcp.as_fd(),
            Socket::Local => self.local.as_fd(),
        }
    }

    pub fn is_handshaking(&self) -> bool {
        self.tls.is_handshaking()
    }

    /// Whether the thread must limit the current phase.
    pub fn needs_timeout(&self) -> bool {
        self.abandoned || self.is_handshaking()
    }

    /// The events that epoll should watch on a socket.
    pub fn interest(&self, socket: Socket) -> EventFlags {
        let (readable, writable) = match socket {
            Socket::Tcp => (self.reads_tcp(), self.tls.wants_write()),
            Socket::Local => (self.reads_local(), !self.undelivered.is_empty()),
        };
        let mut wanted = EventFlags::empty();
        wanted.set(EventFlags::IN, readable);
        wanted.set(EventFlags::OUT, writable);
        // epoll always reports a hangup. Edge triggering reports it once instead of on every pass.
        wanted.set(EventFlags::ET, !readable && !writable);
        wanted
    }

    /// Handles an epoll event. After an error, the relay must be dropped.
    pub fn step(&mut self, socket: Socket, events: EventFlags, buffers: &mut Buffers) -> Result<(), End> {
        let result = self.transfer(socket, events, buffers);
        if result.is_err() {
            // Closing a socket with unread data resets the connection, which can discard the last request or alert.
            let _ = rustix::io::read(&self.tcp, &mut buffers.input[..]);
        }
        result
    }

    /// The log message for a failure.
    pub fn describe(&self, why: &str) -> String {
        format!("closed a TLS connection to {}: {why}", self.host)
    }

    fn transfer(&mut self, socket: Socket, events: EventFlags, buffers: &mut Buffers) -> Result<(), End> {
        let hung_up = events.intersects(EventFlags::HUP | EventFlags::ERR);
        let readable = hung_up || events.contains(EventFlags::IN);
        match socket {
            Socket::Tcp if readable && self.reads_tcp() => self.receive(buffers)?,
            Socket::Tcp => {}
            Socket::Local if hung_up && self.is_handshaking() => return Err(End::Closed),
            Socket::Local => {
                self.abandoned |= hung_up;
                if !self.undelivered.is_empty() && (hung_up || events.contains(EventFlags::OUT)) {
                    let undelivered = std::mem::take(&mut self.undelivered);
                    self.deliver(&undelivered);
                }
                if readable && self.reads_local() {
                    self.send(buffers)?;
                }
            }
        }
        self.flush()?;
        if self.sending || self.tls.wants_write() { Ok(()) } else { Err(End::Closed) }
    }

    /// Reads from the TCP socket, decrypts, and writes to the socket pair.
    fn receive(&mut self, buffers: &mut Buffers) -> Result<(), End> {
        let length = match self.tcp.read(&mut buffers.input) {
            Ok(0) if self.is_handshaking() => return Err(self.disconnected()),
            Ok(length) => length,
            Err(error) if is_transient(&error) => return Ok(()),
            Err(_) => return Err(self.disconnected()),
        };
        // Many clients omit close_notify. Frames have lengths, so the event loop detects a truncated one.
        self.receiving = length > 0;
        buffers.decrypted.clear();
        let mut rest = &buffers.input[..length];
        while self.receiving && !rest.is_empty() {
            self.tls.read_tls(&mut rest).map_err(|error| End::Failed(error.to_string()))?;
            match self.tls.process_new_packets() {
                Ok(state) => self.receiving = !state.peer_has_closed(),
                Err(error) => {
                    // The alert gives the peer the reason.
                    let _ = self.flush();
                    return Err(End::Failed(explain(&error)));
                }
            }
            let mut reader = self.tls.reader();
            while let Ok(record @ [_, ..]) = reader.fill_buf() {
                buffers.decrypted.extend_from_slice(record);
                let consumed = record.len();
                reader.consume(consumed);
            }
        }
        // rustls shrinks its receive buffer only when it is about to read.
        let _ = self.tls.read_tls(&mut NoData);
        self.deliver(&buffers.decrypted);
        Ok(())
    }

    /// Writes to the socket pair and keeps the rest. Passes on the end of the input once all is delivered.
    fn deliver(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            match self.local.write(bytes) {
                Ok(written) => self.undelivered = bytes[written..].to_vec(),
                Err(error) if is_transient(&error) => self.undelivered = bytes.to_vec(),
                // The event loop has closed its end, but its last requests must still be sent.
                Err(_) => self.receiving = false,
            }
        }
        if !self.receiving && self.undelivered.is_empty() {
            let _ = self.local.shutdown(Shutdown::Write);
        }
    }

    /// Reads from the socket pair, encrypts, and writes to the TCP socket.
    fn send(&mut self, buffers: &mut Buffers) -> Result<(), End> {
        match self.local.read(&mut buffers.input) {
            Ok(length @ 1..) => {
                for piece in buffers.input[..length].chunks(ENCRYPT_BYTES_MAX) {
                    self.flush()?;
                    self.tls.writer().write_all(piece).map_err(|error| End::Failed(error.to_string()))?;
                }
            }
            Err(error) if is_transient(&error) => {}
            _ => {
                self.sending = false;
                self.tls.send_close_notify();
            }
        }
        Ok(())
    }

    /// Writes encrypted records until none is left or the TCP socket is full.
    fn flush(&mut self) -> Result<(), End> {
        while self.tls.wants_write() {
            match self.tls.write_tls(&mut self.tcp) {
                Ok(1..) => {}
                Err(error) if is_transient(&error) => break,
                _ => return Err(self.disconnected()),
            }
        }
        Ok(())
    }

    fn disconnected(&self) -> End {
        if self.is_handshaking() { End::Interrupted } else { End::Closed }
    }

    fn reads_tcp(&self) -> bool {
        self.receiving && self.undelivered.is_empty()
    }

    /// Requests wait in the socket pair until the server is verified.
    fn reads_local(&self) -> bool {
        self.sending && !self.is_handshaking() && !self.tls.wants_write()
    }
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}
