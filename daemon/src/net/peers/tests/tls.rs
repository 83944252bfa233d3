//! Tests of connections to a node with a TLS listener.

use super::{Harness, frame, listener, reply};
use crate::net::tls_tests::trusting_node;
use kq_base::event::{DisconnectReason, Level};
use kq_step::Channel;
use rustls::{ServerConnection, StreamOwned};
use std::io::{ErrorKind, Read};
use std::net::TcpStream;
use std::thread::{self, JoinHandle};

type Server = StreamOwned<ServerConnection, TcpStream>;

/// Sends the frame `[1]` to a node whose certificate names `host`, and runs that node's side on a thread.
fn start<T: Send + 'static>(host: &str, serve: fn(&mut Server) -> T) -> (Harness, JoinHandle<T>) {
    let mut world = Harness::new();
    let listener = listener();
    let (settings, contexts, config) = trusting_node(host);
    world.settings = settings;
    world.tls = contexts;
    world.set_address(Channel::Fetch, &listener);
    world.send(Channel::Fetch, &[1]);
    let accept = move || StreamOwned::new(ServerConnection::new(config).unwrap(), listener.accept().unwrap().0);
    (world, thread::spawn(move || serve(&mut accept())))
}

/// Returns `count` frames to their sender, after the ApiVersions request.
fn echo(server: &mut Server, count: usize) {
    for _ in 0..=count {
        let bytes = frame(server);
        reply(server, &bytes);
    }
}

#[test]
fn only_the_handshake_and_bulk_data_leave_the_event_loop() {
    let (mut world, server) = start("127.0.0.1", |server| echo(server, 5));
    world.until("the first reply", |world| world.replies.len() == 1);
    world.send(Channel::Fetch, &vec![2; 48 * 1024]);
    world.until("the second reply", |world| world.replies.len() == 2);
    assert!(world.is_inline());

    // Each large frame exceeds the socket buffers, and the server does not read while it replies.
    let large: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(32 * 1024);
    world.send(Channel::Fetch, &large);
    world.pass();
    assert!(!world.is_inline());
    world.send(Channel::Fetch, &[3]);
    world.send(Channel::Fetch, &large[1..]);
    world.until("the close after the replies", |world| !world.lost.is_empty());
    server.join().unwrap();
    assert!(world.replies[2..].iter().map(|(_, _, bytes)| &bytes[..]).eq([&large[..], &[3], &large[1..]]));
}

#[test]
fn a_timeout_closes_a_connection_that_is_on_a_thread() {
    let (mut world, server) = start("127.0.0.1", |server| {
        echo(server, 1);
        server.read_to_end(&mut Vec::new()).unwrap()
    });
    world.until("the first reply", |world| world.replies.len() == 1);
    world.send(Channel::Fetch, &vec![2; 100_000]);
    world.pass();
    assert!(!world.is_inline());
    world.now += world.settings.cluster.replica.socket_timeout_ms;
    world.pass();
    assert_eq!(world.reasons, [DisconnectReason::Broken]);
    assert!(server.join().unwrap() <= 100_004);
    assert_eq!(world.peers.open_count(), 0);
}

#[test]
fn a_node_with_the_wrong_certificate_gets_no_data_and_the_log_has_the_reason() {
    let (mut world, server) = start("wrong-host", |server| server.read(&mut [0]).unwrap_err().kind());
    world.until("the disconnect", |world| !world.lost.is_empty());
    assert_eq!(
        (server.join().unwrap(), &world.reasons[..]),
        (ErrorKind::InvalidData, &[DisconnectReason::Unreached][..])
    );
    let messages = world.peers.take_log_messages();
    let [(Level::Warn, message)] = &messages[..] else { panic!("{messages:?}") };
    assert!(message.starts_with("cannot authenticate to node 2") && message.contains("wrong-host"), "{message}");
}

#[test]
fn a_close_during_the_handshake_is_named_in_the_log() {
    let (mut world, server) = start("127.0.0.1", |server| server.sock.read(&mut [0]).unwrap());
    world.until("the disconnect", |world| !world.lost.is_empty());
    assert_eq!((server.join().unwrap(), &world.reasons[..]), (1, &[DisconnectReason::Unreached][..]));
    let messages = world.peers.take_log_messages();
    assert!(messages[0].1.contains("closed during the TLS handshake"), "{messages:?}");
}
