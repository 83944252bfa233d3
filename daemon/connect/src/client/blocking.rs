//! A node's blocking connection to a broker or a controller, with one request in flight.

use super::frame::{IncomingFrame, describe};
use super::{is_timeout, negotiate};
use kq::api::Api;
use kq::client::{ClientError, Connection, Response};
use std::fmt;
use std::io::{Read, Write};

trait Transport: Read + Write + Send {}

impl<T: Read + Write + Send> Transport for T {}

/// A connection with negotiated API versions. The socket's timeouts limit its calls.
pub struct Client {
    stream: Box<dyn Transport>,
    connection: Connection,
}

#[derive(Debug)]
pub enum CallError {
    /// The connection has failed or timed out.
    Io(String),
    Protocol(ClientError),
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::Io(why) => f.write_str(why),
            CallError::Protocol(error) => write!(f, "{error}"),
        }
    }
}

impl Client {
    /// Negotiates versions on a stream that is authenticated, or need not be.
    ///
    /// # Errors
    /// Fails if the other node does not answer ApiVersions.
    pub fn open(stream: impl Read + Write + Send + 'static, client_id: &str) -> Result<Client, CallError> {
        let connection = Connection::new(client_id, ("kqd", env!("CARGO_PKG_VERSION")));
        let mut client = Client { stream: Box::new(stream), connection };
        negotiate(&mut client, |client| &mut client.connection, |client, frame| exchange(&mut client.stream, frame))
            .map_err(CallError::Io)?
            .map_err(CallError::Protocol)?;
        Ok(client)
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// The connection must be closed after any error.
    pub fn call<A: Api>(&mut self, request: &A::Request<'_>) -> Result<Response<A>, CallError> {
        let frame = self.connection.request::<A>(request).map_err(CallError::Protocol)?;
        let response = exchange(&mut self.stream, &frame).map_err(CallError::Io)?;
        self.connection.answer::<A>(response).map_err(CallError::Protocol)
    }
}

/// Sends a frame and reads the next one.
pub(super) fn exchange(stream: &mut (impl Read + Write), frame: &[u8]) -> Result<Vec<u8>, String> {
    // With TLS 1.3, a broker rejects a certificate after the handshake. Its alert explains more than the failed write.
    let written = match stream.write_all(frame).and_then(|()| stream.flush()) {
        Err(error) if is_timeout(&error) => return Err(describe(&error)),
        written => written,
    };
    let mut incoming = IncomingFrame::default();
    loop {
        if let Some(response) = incoming.read_from(stream).map_err(|error| describe(&error))? {
            return written.map(|()| response).map_err(|error| describe(&error));
        }
    }
}
