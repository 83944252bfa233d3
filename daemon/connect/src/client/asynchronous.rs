//! A connection that a task of the runtime owns. It occupies a blocking thread only until its login has ended.

use super::connector::unconfigured;
use super::frame::{IncomingFrame, describe};
use super::{Connector, Stream, connect};
use crate::tasks::blocking;
use kq_config::security::{ClientSecurity, EndpointOptions};
use std::io::{self, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;
use tokio::io::Interest;
use tokio::sync::Semaphore;

/// The time allowed for connecting to one of a host's addresses.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// The time allowed for the TLS handshake, and for each step of the login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of connections that are being opened, so that unreachable hosts cannot fill the blocking pool.
const OPENING_MAX: usize = 128;

static OPENING: Semaphore = Semaphore::const_new(OPENING_MAX);

/// An authenticated connection. Its exchanges have no timeout: the owner drops it instead.
pub struct AsyncStream {
    stream: Stream,
    /// A second handle of the socket, whose readiness the runtime reports.
    readiness: tokio::net::TcpStream,
}

/// Ends the blocked read of a login whose task is cancelled.
struct ShutdownOnDrop(Option<TcpStream>);

impl Drop for ShutdownOnDrop {
    fn drop(&mut self) {
        if let Some(socket) = &self.0 {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }
}

impl AsyncStream {
    /// Loads the stores, gets a token or a ticket, connects, and logs in.
    ///
    /// # Errors
    /// Returns the reason why one of these failed.
    pub async fn open(
        host: String,
        port: u16,
        security: ClientSecurity,
        options: EndpointOptions,
    ) -> Result<AsyncStream, String> {
        // The blocking steps hold the permit, because they outlive a cancelled task.
        let permit = OPENING.acquire().await.expect("the semaphore is never closed");
        let connected = blocking(move || {
            let connector = Connector::new(&security, &options)?;
            let socket = connect((host.as_str(), port), CONNECT_TIMEOUT, None).map_err(|error| error.to_string())?;
            Ok::<_, String>((connector, socket, host, permit))
        });
        let (connector, socket, host, permit) = connected.await?;
        let mut guard = ShutdownOnDrop(Some(socket.try_clone().map_err(unconfigured)?));
        let authenticated = blocking(move || {
            let _permit = permit;
            connector.authenticate(socket, &host, LOGIN_TIMEOUT)
        });
        let stream = authenticated.await?;
        let handle = guard.0.take().expect("the guard holds the handle until the login ends");
        // Both handles share this flag.
        handle.set_nonblocking(true).map_err(unconfigured)?;
        Ok(AsyncStream { stream, readiness: tokio::net::TcpStream::from_std(handle).map_err(unconfigured)? })
    }

    /// Sends a frame, and returns the next one without its length prefix.
    ///
    /// # Errors
    /// Fails if the connection ends first.
    pub async fn exchange(&mut self, frame: &[u8]) -> Result<Vec<u8>, String> {
        self.exchange_reporting(frame, || ()).await
    }

    /// Like [`AsyncStream::exchange`]. `on_progress` is called whenever a part of the response has arrived.
    pub async fn exchange_reporting(&mut self, frame: &[u8], on_progress: impl FnMut()) -> Result<Vec<u8>, String> {
        // A TLS alert explains more than a failed write.
        let written = self.send(frame).await;
        let response = self.receive(on_progress).await;
        response.and_then(|response| written.map(|()| response)).map_err(|error| describe(&error))
    }

    async fn send(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let length = self.readiness.async_io(Interest::WRITABLE, || self.stream.write(bytes)).await?;
            if length == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            bytes = &bytes[length..];
        }
        self.readiness.async_io(Interest::WRITABLE, || self.stream.flush()).await
    }

    async fn receive(&mut self, mut on_progress: impl FnMut()) -> io::Result<Vec<u8>> {
        let mut incoming = IncomingFrame::default();
        loop {
            // The socket counts as readable until a read would block, so no input is left in the TLS buffers.
            let read = self.readiness.async_io(Interest::READABLE, || incoming.read_from(&mut self.stream)).await?;
            if let Some(response) = read {
                return Ok(response);
            }
            on_progress();
        }
    }
}
