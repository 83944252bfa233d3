//! A blocking client connection to one broker, with version negotiation and a timeout for every response.

use crate::host::PORT;
use crate::net::address;
use kq::api::Api;
use kq::client::{Connection, Handshake, Response, frame_length};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Why no response arrived. The request may still have taken effect.
pub type ConnError = String;

pub struct ClientConn {
    /// The broker id.
    pub broker: i32,
    stream: TcpStream,
    connection: Connection,
}

impl ClientConn {
    /// Connects and negotiates API versions.
    pub fn open(broker: i32, timeout: Duration) -> Result<ClientConn, ConnError> {
        let to: SocketAddr = format!("{}:{PORT}", address(broker)).parse().expect("an address");
        let stream = TcpStream::connect_timeout(&to, timeout).map_err(|error| error.to_string())?;
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        stream.set_read_timeout(Some(timeout)).map_err(|error| error.to_string())?;
        stream.set_write_timeout(Some(timeout)).map_err(|error| error.to_string())?;
        let mut link = ClientConn { broker, stream, connection: Connection::new("oracle", ("kq", "0")) };
        let mut hello = link.connection.negotiate();
        loop {
            link.write(&hello)?;
            let frame = link.frame()?;
            match link.connection.negotiated(frame).map_err(|error| error.to_string())? {
                Handshake::Ready => return Ok(link),
                Handshake::Resend(older) => hello = older,
            }
        }
    }

    /// Sends a request, using at most `version_max`. Responses arrive in request order.
    pub fn send<A: Api>(&mut self, request: &A::Request<'_>, version_max: i16) -> Result<(), ConnError> {
        let frame = self.connection.request_up_to::<A>(request, version_max).map_err(|error| error.to_string())?;
        self.write(&frame)
    }

    /// Receives the response to the oldest pending request.
    pub fn receive<A: Api>(&mut self) -> Result<Response<A>, ConnError> {
        let frame = self.frame()?;
        self.connection.answer::<A>(frame).map_err(|error| error.to_string())
    }

    /// Sends a request and waits for its response.
    pub fn call<A: Api>(&mut self, request: &A::Request<'_>, version_max: i16) -> Result<Response<A>, ConnError> {
        self.send::<A>(request, version_max)?;
        self.receive::<A>()
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), ConnError> {
        self.stream.write_all(bytes).map_err(|error| error.to_string())
    }

    fn frame(&mut self) -> Result<Vec<u8>, ConnError> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).map_err(|error| error.to_string())?;
        let mut frame = vec![0; frame_length(length).map_err(|error| error.to_string())?];
        self.stream.read_exact(&mut frame).map_err(|error| error.to_string())?;
        Ok(frame)
    }
}

/// Connects to the first reachable broker. `turn` selects the first one to try, so that callers can rotate.
pub fn any(brokers: i32, turn: u32, timeout: Duration) -> Result<ClientConn, ConnError> {
    let mut last_error = String::new();
    for step in 0..brokers {
        let broker = (turn as i32).wrapping_add(step).rem_euclid(brokers) + 1;
        match ClientConn::open(broker, timeout) {
            Ok(link) => return Ok(link),
            Err(why) => last_error = why,
        }
    }
    Err(last_error)
}
