//! Tests of connections to servers on the loopback interface.

mod addresses;

use super::blocking::exchange;
use super::{AsyncStream, Connector, connect};
use crate::tasks::runtime;
use crate::tls::tests::trusting_node;
use kq_config::security::{ClientSecurity, EndpointOptions};
use rustls::{ServerConnection, StreamOwned};
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener};
use std::os::unix::net::UnixStream;
use std::time::Duration;

const HOST: &str = "127.0.0.1";
const TIMEOUT: Duration = Duration::from_secs(30);
/// The largest exceeds the socket buffers.
const LENGTHS: [usize; 4] = [1, 0, 9 << 20, 5];

fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((HOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

fn frame(length: usize) -> Vec<u8> {
    (length as u32).to_be_bytes().into_iter().chain((0..length).map(|n| (n % 251) as u8)).collect()
}

fn echo(mut stream: impl Read + Write) {
    for length in LENGTHS {
        let mut frame = vec![0; 4 + length];
        stream.read_exact(&mut frame).unwrap();
        stream.write_all(&frame).unwrap();
        stream.flush().unwrap();
    }
}

/// Starts a server that returns the frames of [`LENGTHS`] and then closes the connection.
fn echo_server(has_tls: bool) -> (u16, ClientSecurity) {
    let (listener, address) = listen();
    let (settings, config) = trusting_node(HOST);
    std::thread::spawn(move || {
        let socket = listener.accept().unwrap().0;
        if has_tls { echo(StreamOwned::new(ServerConnection::new(config).unwrap(), socket)) } else { echo(socket) }
    });
    (address.port(), if has_tls { settings.security.inter_broker } else { ClientSecurity::default() })
}

#[test]
fn a_thread_exchanges_frames() {
    for (port, security) in [false, true].map(echo_server) {
        let connector = Connector::new(&security, &EndpointOptions::default()).unwrap();
        let mut stream = connector.authenticate(connect((HOST, port), TIMEOUT, None).unwrap(), HOST, TIMEOUT).unwrap();
        for request in LENGTHS.map(frame) {
            assert!(exchange(&mut stream, &request).unwrap() == request[4..]);
        }
    }
}

#[test]
fn a_task_exchanges_frames_until_the_connection_closes() {
    for (port, security) in [false, true].map(echo_server) {
        runtime().unwrap().block_on(async {
            let mut stream = AsyncStream::open(HOST.into(), port, security, EndpointOptions::default()).await.unwrap();
            for request in LENGTHS.map(frame) {
                assert!(stream.exchange(&request).await.unwrap() == request[4..]);
            }
            assert!(stream.exchange(&frame(1)).await.is_err());
        });
    }
}

#[test]
fn cancelling_a_task_ends_its_handshake() {
    let (listener, address) = listen();
    let security = trusting_node(HOST).0.security.inter_broker;
    let opening = AsyncStream::open(HOST.into(), address.port(), security, EndpointOptions::default());
    let task = runtime().unwrap().spawn(opening);
    let mut socket = listener.accept().unwrap().0;
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.read_exact(&mut [0]).unwrap();
    task.abort();
    socket.read_to_end(&mut Vec::new()).unwrap();
}

#[test]
fn a_handshake_with_a_silent_server_times_out() {
    let (_listener, address) = listen();
    let security = trusting_node(HOST).0.security.inter_broker;
    let connector = Connector::new(&security, &EndpointOptions::default()).unwrap();
    let socket = connect((HOST, address.port()), TIMEOUT, None).unwrap();
    let result = connector.authenticate(socket, HOST, Duration::from_millis(20));
    assert_eq!(result.err().as_deref(), Some("the TLS handshake failed: no response arrived in time"));
}

#[test]
fn a_truncated_or_foreign_response_is_an_error() {
    for (response, expected) in [("\0\0", "was closed"), ("\0\0\0\x02a", "was closed"), ("HTTP", "frame length")] {
        let (mut ours, mut theirs) = UnixStream::pair().unwrap();
        theirs.write_all(response.as_bytes()).unwrap();
        theirs.shutdown(Shutdown::Write).unwrap();
        let why = exchange(&mut ours, &frame(1)).unwrap_err();
        assert!(why.contains(expected), "{why}");
    }
}
