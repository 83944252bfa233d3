//! A TCP connection with optional TLS, for blocking and non-blocking sockets.

use super::is_timeout;
use crate::tls::explain;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use std::io::{self, IoSlice, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

/// Size of the buffer for encrypted input. Without it, rustls would make a system call for every 4 KB.
const INPUT_BYTES: usize = 128 << 10;

/// A connection to a broker.
///
/// A read makes at most one system call, so the socket's timeout bounds it. If that call completes no TLS record with
/// data, the read fails with `Interrupted`. After a read that does not fill its buffer, no data is left in this stream
/// and the caller may poll the socket. Written bytes may stay buffered until a flush succeeds.
pub struct Stream {
    socket: TcpStream,
    tls: Option<Box<Tls>>,
}

struct Tls {
    session: ClientConnection,
    input: Vec<u8>,
    /// The part of `input` that has not been passed to `session`.
    unread: Range<usize>,
}

/// Starts the TLS session of a connection to `host`.
///
/// # Errors
/// Fails if `host` is neither a DNS name nor an IP address.
pub fn tls_session(config: &Arc<ClientConfig>, host: &str) -> Result<ClientConnection, String> {
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
        .map_err(|_| "the hostname is not valid for TLS")?;
    ClientConnection::new(Arc::clone(config), name).map_err(|error| explain(&error))
}

impl Stream {
    /// Wraps a connected socket. With `tls`, the handshake has yet to be performed.
    pub fn new(socket: TcpStream, tls: Option<ClientConnection>) -> Stream {
        let tls = tls.map(|mut session| {
            // A write first sends all earlier records, which bounds the buffer.
            session.set_buffer_limit(None);
            Box::new(Tls { session, input: vec![0; INPUT_BYTES], unread: 0..0 })
        });
        Stream { socket, tls }
    }

    /// The socket, for options and polling.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    pub fn tls(&self) -> Option<&ClientConnection> {
        self.tls.as_ref().map(|tls| &tls.session)
    }

    /// Performs the TLS handshake, if any, on a blocking socket, whose read timeout it changes. The last message may
    /// stay buffered until the next write.
    ///
    /// # Errors
    /// The kind is `TimedOut` at the deadline. An error of the TLS protocol wraps a [`rustls::Error`].
    pub fn finish_handshake(&mut self, deadline: Instant) -> io::Result<()> {
        while self.tls().is_some_and(|session| session.is_handshaking()) {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.socket.set_read_timeout(Some(left))?;
            match self.advance_handshake() {
                Err(error) if is_timeout(&error) || error.kind() == io::ErrorKind::Interrupted => {}
                advanced => advanced?,
            }
        }
        Ok(())
    }

    /// Sends pending handshake messages and processes more of the broker's.
    fn advance_handshake(&mut self) -> io::Result<()> {
        let Some(tls) = &mut self.tls else { return Ok(()) };
        tls.send(&mut self.socket)?;
        if tls.unread.is_empty() && tls.receive(&mut self.socket)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        tls.decrypt(&mut self.socket)
    }
}

impl Tls {
    fn send(&mut self, socket: &mut TcpStream) -> io::Result<()> {
        while self.session.wants_write() {
            match self.session.write_tls(socket) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    fn receive(&mut self, socket: &mut TcpStream) -> io::Result<usize> {
        let received = socket.read(&mut self.input)?;
        self.unread = 0..received;
        Ok(received)
    }

    /// Passes some of the unread input to the session.
    fn decrypt(&mut self, socket: &mut TcpStream) -> io::Result<()> {
        let mut input = &self.input[self.unread.clone()];
        match self.session.read_tls(&mut input)? {
            // The session takes no input after the broker's close_notify.
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            taken => self.unread.start += taken,
        }
        if let Err(error) = self.session.process_new_packets() {
            // The alert lets the broker log the reason.
            let _ = self.session.write_tls(socket);
            return Err(io::Error::new(io::ErrorKind::InvalidData, error));
        }
        Ok(())
    }

    fn read(&mut self, socket: &mut TcpStream, bytes: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        let mut has_received = false;
        loop {
            let result = self.session.reader().read(&mut bytes[filled..]);
            match result {
                // The buffer is full, or the broker has sent close_notify.
                Ok(0) => return Ok(filled),
                Ok(more) => filled += more,
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                Err(_) if !self.unread.is_empty() => self.decrypt(socket)?,
                Err(_) if filled > 0 => return Ok(filled),
                Err(_) if has_received => return Err(io::ErrorKind::Interrupted.into()),
                Err(_) => {
                    // Frames have a length, so a truncated one is noticed without close_notify.
                    if self.receive(socket)? == 0 {
                        return Ok(0);
                    }
                    has_received = true;
                }
            }
        }
    }
}

impl Read for Stream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(tls) => tls.read(&mut self.socket, bytes),
            None => self.socket.read(bytes),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.tls.is_some() { self.write_vectored(&[IoSlice::new(bytes)]) } else { self.socket.write(bytes) }
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.write_vectored(slices) };
        tls.send(&mut self.socket)?;
        tls.session.writer().write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.tls {
            Some(tls) => tls.send(&mut self.socket),
            None => Ok(()),
        }
    }
}
