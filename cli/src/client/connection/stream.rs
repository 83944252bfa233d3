//! A connection to a broker together with its SASL session, which a benchmark takes over from a `Link`.

use super::security::SaslSession;
use kq_connect::client;
use rustls::ClientConnection;
use std::io::{self, IoSlice, Read, Write};
use std::net::TcpStream;

/// Reads and writes follow the rules of [`client::Stream`].
pub struct Stream {
    pub(super) transport: client::Stream,
    /// Set if the connection uses SASL.
    pub sasl: Option<SaslSession>,
}

impl Stream {
    /// Wraps a connected socket. With `tls`, the handshake has yet to be performed.
    pub fn new(socket: TcpStream, tls: Option<ClientConnection>) -> Stream {
        Stream { transport: client::Stream::new(socket, tls), sasl: None }
    }

    /// The socket, for options and polling.
    pub fn socket(&self) -> &TcpStream {
        self.transport.socket()
    }
}

impl Read for Stream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.transport.read(bytes)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.transport.write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.transport.write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.transport.flush()
    }
}
