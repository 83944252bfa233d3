//! `Session`: TLS on a connection. It decrypts into the read buffer and encrypts from the send queue.
//!
//! A session keeps no decrypted bytes, so epoll's readiness of the socket covers all input.

use super::{Contexts, Target, explain, subject};
use crate::logging::LogLimit;
use kq_base::event::Level;
use rustix::fd::OwnedFd;
use rustix::io::{Errno, retry_on_intr};
use rustix::net::{SendAncillaryBuffer, SendFlags, Shutdown, sendmsg, shutdown};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, Connection, ServerConnection};
use std::cell::RefCell;
use std::io::{self, BufRead, IoSlice, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The most plaintext that one TLS record holds.
const RECORD_BYTES_MAX: usize = 16 * 1024;
/// The most bytes that are read at once, or encrypted before they are sent. rustls allocates each record, and freeing
/// more than 128 KiB at once makes the allocator return the pages to the kernel.
const CHUNK_BYTES: usize = 96 * 1024;

/// Anyone who reaches the port can cause a failure.
static FAILURES: LogLimit = LogLimit::new();
static FAILED_HANDSHAKES: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// Holds encrypted input, or a piece of a segment file.
    static CHUNK: RefCell<Vec<u8>> = RefCell::new(vec![0; CHUNK_BYTES]);
}

#[derive(Debug)]
pub struct Session {
    tls: Connection,
    socket: Socket,
    /// The client's address on an accepted connection, whose session logs its own failure.
    client: Option<String>,
    failure: Option<String>,
    /// Bytes that were encrypted since the last complete flush.
    unflushed: usize,
    /// No more is sent: the session has failed or is closed.
    is_ended: bool,
}

/// The result of [`Session::read`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Received {
    /// The socket may have more than the given number of bytes that were read.
    More(usize),
    Drained,
    /// The other end has closed its side, or the connection has failed.
    Closed,
}

#[derive(Debug)]
struct Socket(Arc<OwnedFd>);

/// A source that has no data.
struct NoData;

/// Number of handshakes in this process that ended with an error.
pub fn failed_handshakes() -> u64 {
    FAILED_HANDSHAKES.load(Ordering::Relaxed)
}

impl Session {
    /// Starts a session on a non-blocking socket that a listener has accepted from `host`.
    pub fn accept(contexts: &Contexts, listener: usize, socket: Arc<OwnedFd>, host: String) -> io::Result<Session> {
        let config = contexts.server(listener).ok_or_else(not_configured)?;
        Ok(Session::new(ServerConnection::new(config).map_err(io::Error::other)?.into(), socket, Some(host)))
    }

    /// Starts a session on a non-blocking socket that is connected to `host`. It may be written at once: the bytes are
    /// held until the server is verified.
    pub fn connect(contexts: &Contexts, target: Target, socket: Arc<OwnedFd>, host: &str) -> io::Result<Session> {
        let config = contexts.client(target).ok_or_else(not_configured)?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        Ok(Session::new(ClientConnection::new(config, name).map_err(io::Error::other)?.into(), socket, None))
    }

    fn new(mut tls: Connection, socket: Arc<OwnedFd>, client: Option<String>) -> Session {
        // `encrypt` limits the buffer.
        tls.set_buffer_limit(None);
        Session { tls, socket: Socket(socket), client, failure: None, unflushed: 0, is_ended: false }
    }

    /// Why the session has failed, if the reason lies in TLS.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    #[inline]
    pub fn is_handshaking(&self) -> bool {
        self.tls.is_handshaking()
    }

    /// The subject of the client's certificate, if it sent one.
    ///
    /// # Errors
    /// The subject cannot be decoded.
    pub fn client_subject(&self) -> Result<Option<String>, &'static str> {
        let certificate = self.tls.peer_certificates().and_then(|chain| chain.first());
        certificate.map(|der| subject(der).ok_or("the subject of its certificate cannot be decoded")).transpose()
    }

    /// Reads the socket once and appends the plaintext. If that exceeds the capacity, which it does by less than two
    /// records, the buffer is left without spare capacity.
    pub fn read(&mut self, plaintext: &mut Vec<u8>) -> Received {
        // The read may complete a record that began in an earlier one.
        let spare = (plaintext.capacity() - plaintext.len()).saturating_sub(RECORD_BYTES_MAX);
        let wanted = spare.clamp(RECORD_BYTES_MAX, CHUNK_BYTES);
        CHUNK.with_borrow_mut(|chunk| {
            let length = match retry_on_intr(|| rustix::io::read(&self.socket.0, &mut chunk[..wanted])) {
                Err(Errno::AGAIN) => return Received::Drained,
                // Many clients omit close_notify. Frames have lengths, so a truncated one is detected.
                Ok(0) | Err(_) => return Received::Closed,
                Ok(length) => length,
            };
            let before = plaintext.len();
            let decrypted = catch_unwind(AssertUnwindSafe(|| self.decrypt(&chunk[..length], plaintext)));
            // This sends handshake messages, or the alert that gives the other end the reason for a failure.
            let _ = self.flush();
            match decrypted.unwrap_or_else(|_| Err("internal error".into())) {
                Ok(true) if length == wanted => Received::More(length),
                Ok(true) => Received::Drained,
                // As in plaintext, the end comes with a read of its own, once the last frames have been taken.
                Ok(false) if plaintext.len() > before && shutdown(&self.socket.0, Shutdown::Read).is_ok() => {
                    Received::More(length)
                }
                Ok(false) => Received::Closed,
                Err(why) => {
                    self.fail(why);
                    // Closing a socket with unread data resets the connection, which can discard the alert.
                    let _ = rustix::io::read(&self.socket.0, &mut chunk[..]);
                    Received::Closed
                }
            }
        })
    }

    /// Encrypts the first bytes of `slices` and returns their number. They are sent by a later call, or by
    /// [`Session::flush`].
    ///
    /// # Errors
    /// Earlier bytes must be sent first, and the socket is full (`EAGAIN`) or has failed.
    pub fn encrypt(&mut self, slices: &[IoSlice<'_>]) -> Result<usize, Errno> {
        let mut spare = self.make_room()?;
        let mut taken = Vec::with_capacity(slices.len());
        for slice in slices {
            let length = slice.len().min(spare);
            taken.push(IoSlice::new(&slice[..length]));
            spare -= length;
        }
        let length = self.tls.writer().write_vectored(&taken).map_err(|_| Errno::PIPE)?;
        self.unflushed += length;
        Ok(length)
    }

    /// Like [`Session::encrypt`], for up to `length` bytes that `fill` writes to a buffer. It returns their number.
    ///
    /// # Errors
    /// Those of `encrypt` and of `fill`.
    pub fn encrypt_from<E: From<Errno>>(
        &mut self,
        length: usize,
        fill: impl FnOnce(&mut [u8]) -> Result<usize, E>,
    ) -> Result<usize, E> {
        let length = length.min(self.make_room()?);
        CHUNK.with_borrow_mut(|chunk| {
            let filled = fill(&mut chunk[..length])?;
            Ok(self.encrypt(&[IoSlice::new(&chunk[..filled])])?)
        })
    }

    /// Sends the encrypted bytes.
    ///
    /// # Errors
    /// The socket is full (`EAGAIN`) or has failed.
    pub fn flush(&mut self) -> Result<(), Errno> {
        while self.tls.wants_write() {
            self.tls.write_tls(&mut self.socket).map_err(|e| Errno::from_io_error(&e).unwrap_or(Errno::IO))?;
        }
        self.unflushed = 0;
        Ok(())
    }

    #[inline]
    pub fn has_unsent(&self) -> bool {
        self.tls.wants_write()
    }

    /// Sends close_notify, if the socket takes it.
    pub fn close(&mut self) {
        if !std::mem::replace(&mut self.is_ended, true) && !self.is_handshaking() {
            self.tls.send_close_notify();
            let _ = self.flush();
        }
    }

    /// Returns false if the other end has sent close_notify.
    fn decrypt(&mut self, mut input: &[u8], plaintext: &mut Vec<u8>) -> Result<bool, String> {
        let mut is_open = true;
        while is_open && !input.is_empty() {
            self.tls.read_tls(&mut input).map_err(|error| error.to_string())?;
            is_open = !self.tls.process_new_packets().map_err(|error| explain(&error))?.peer_has_closed();
            let mut reader = self.tls.reader();
            while let Ok(record @ [_, ..]) = reader.fill_buf() {
                let length = record.len();
                plaintext.reserve_exact(length);
                plaintext.extend_from_slice(record);
                reader.consume(length);
            }
        }
        // rustls shrinks its receive buffer only when it is about to read.
        let _ = self.tls.read_tls(&mut NoData);
        Ok(is_open)
    }

    /// Returns how many bytes may be encrypted now, which is at least a record.
    fn make_room(&mut self) -> Result<usize, Errno> {
        if self.is_ended {
            return Err(Errno::PIPE);
        }
        if self.unflushed + RECORD_BYTES_MAX > CHUNK_BYTES {
            self.flush()?;
        }
        Ok(CHUNK_BYTES - self.unflushed)
    }

    fn fail(&mut self, why: String) {
        self.is_ended = true;
        FAILED_HANDSHAKES.fetch_add(u64::from(self.is_handshaking()), Ordering::Relaxed);
        if let Some(client) = &self.client {
            FAILURES.log(Level::Warn, &format!("closed a TLS connection from {client}: {why}"));
        }
        self.failure = Some(why);
    }
}

fn not_configured() -> io::Error {
    io::Error::other("TLS is not configured for this connection")
}

impl Drop for Session {
    fn drop(&mut self) {
        self.close();
    }
}

impl Read for NoData {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::WouldBlock.into())
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        Ok(retry_on_intr(|| sendmsg(&self.0, slices, &mut SendAncillaryBuffer::default(), SendFlags::NOSIGNAL))?)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
