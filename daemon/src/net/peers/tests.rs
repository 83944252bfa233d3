//! Tests of inter-node connections on real sockets: ordering, partial writes, disconnects, backoff and limits.

use super::connection::QUEUE_BYTES_MAX;
use super::*;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

const CHANNELS: [PeerChannel; 2] = [PeerChannel::Control, PeerChannel::Quorum];

/// A minimal event loop around [`Peers`], with time controlled by the test.
struct Harness {
    peers: Peers,
    epoll: OwnedFd,
    settings: BrokerSettings,
    buffers: BufferPool,
    now: Millis,
    replies: Vec<(NodeId, PeerChannel, Vec<u8>)>,
    lost: Vec<(NodeId, PeerChannel)>,
}

impl Harness {
    fn new() -> Harness {
        Harness {
            peers: Peers::default(),
            epoll: epoll::create(CreateFlags::CLOEXEC).unwrap(),
            settings: BrokerSettings::default(),
            buffers: BufferPool::default(),
            now: 1_000_000,
            replies: Vec::new(),
            lost: Vec::new(),
        }
    }

    fn set_address(&mut self, channel: PeerChannel, listener: &TcpListener) {
        let port = listener.local_addr().unwrap().port();
        self.peers.set_address(self.now, 2, channel, Some(("127.0.0.1".into(), port)));
    }

    fn send(&mut self, channel: PeerChannel, frame: &[u8]) {
        self.peers.send(self.now, 2, channel, frame.to_vec());
    }

    /// The next deadline of any connection.
    fn next(&self) -> Option<Millis> {
        let resolve = |_, _, _, _| {};
        let Harness { epoll, settings, .. } = self;
        self.peers.deadline(&PeerContext { epoll, token: 0, settings, congestion: None, resolve: &resolve })
    }

    /// Runs one pass of the loop, waiting briefly for epoll events.
    fn pass(&mut self) {
        let Harness { peers, epoll, settings, buffers, now, replies, lost } = self;
        let resolve = |_, _, host: String, _| panic!("unexpected hostname lookup for {host}");
        let around = PeerContext { epoll, token: 7 << 60, settings, congestion: None, resolve: &resolve };
        peers.poll(*now, &around);
        let mut events: Vec<Event> = Vec::with_capacity(16);
        let timeout = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };
        epoll::wait(&*epoll, rustix::buffer::spare_capacity(&mut events), Some(&timeout)).unwrap();
        for event in &events {
            peers.event(event.data.u64() & !(7 << 60), event.flags);
        }
        while let Some(mut received) = peers.receive(buffers) {
            let error = loop {
                match peers.next_reply(&mut received, settings) {
                    Ok(Some(bytes)) => {
                        replies.push((received.node, received.channel, received.inbound.bytes(bytes).to_vec()));
                    }
                    Ok(None) => break None,
                    Err(why) => break Some(why),
                }
            };
            received.inbound.consume(buffers);
            peers.finish_receive(*now, received, error);
        }
        peers.poll(*now, &around);
        lost.extend(peers.take_disconnects().into_iter().map(|(node, channel, _)| (node, channel)));
    }

    fn until(&mut self, what: &str, done: impl Fn(&Harness) -> bool) {
        for _ in 0..1000 {
            if done(self) {
                return;
            }
            self.pass();
        }
        panic!("timed out waiting for {what}: {:?}", self.peers);
    }
}

fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

fn frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut bytes).unwrap();
    bytes
}

fn reply(stream: &mut TcpStream, bytes: &[u8]) {
    stream.write_all(&(bytes.len() as u32).to_be_bytes()).unwrap();
    stream.write_all(bytes).unwrap();
}

#[test]
fn requests_leave_in_order_and_replies_come_back() {
    let (mut world, server) = (Harness::new(), listener());
    world.set_address(PeerChannel::Control, &server);
    for i in 0..3 {
        world.send(PeerChannel::Control, &[i, i]);
    }
    let echo = std::thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        for _ in 0..4 {
            let bytes = frame(&mut stream);
            reply(&mut stream, &bytes);
        }
        stream
    });
    world.until("three replies", |world| world.replies.len() == 3);
    world.send(PeerChannel::Control, &[3]);
    world.until("the fourth reply", |world| world.replies.len() == 4);
    let got: Vec<u8> = world
        .replies
        .iter()
        .map(|(node, channel, bytes)| {
            assert_eq!((*node, *channel), (2, PeerChannel::Control));
            bytes[0]
        })
        .collect();
    assert_eq!(got, [0, 1, 2, 3]);
    drop(echo.join().unwrap());
    world.until("the disconnect", |world| world.lost == [(2, PeerChannel::Control)]);
    assert_eq!(world.peers.open_count(), 0);
}

#[test]
fn large_frames_go_both_ways_in_parts() {
    let (mut world, server) = (Harness::new(), listener());
    world.set_address(PeerChannel::Control, &server);
    let body: Vec<u8> = (0..5_000_000u32).map(|i| (i % 251) as u8).collect();
    world.send(PeerChannel::Control, &body);
    let echo = std::thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        let bytes = frame(&mut stream);
        reply(&mut stream, &bytes);
        stream
    });
    world.until("the reply", |world| world.replies.len() == 1);
    assert!(world.replies[0].2 == body);
    drop(echo.join());
}

#[test]
fn an_unreachable_node_is_reported_and_retried_with_backoff() {
    let mut world = Harness::new();
    let server = listener();
    let port = server.local_addr().unwrap().port();
    world.set_address(PeerChannel::Control, &server);
    drop(server);
    world.send(PeerChannel::Control, &[1]);
    for (failures, pause) in [20, 40, 80, 160, 320, 640, 1000, 1000].into_iter().enumerate() {
        world.until("the disconnect", |world| world.lost.len() == failures + 1);
        world.send(PeerChannel::Control, &[1]);
        world.pass();
        assert_eq!((world.lost.len(), world.next()), (failures + 1, Some(world.now + pause)));
        world.now += pause;
    }
    let notes = world.peers.take_log_messages();
    assert!(notes[0].1.contains("cannot reach node 2 at 127.0.0.1:") && notes[0].0 == Level::Warn, "{notes:?}");
    let server = TcpListener::bind(("127.0.0.1", port)).unwrap();
    world.until("a connection", |world| world.peers.open_count() == 1);
    drop(server);
}

#[test]
fn sending_without_an_address_reports_a_disconnect() {
    let mut world = Harness::new();
    world.send(PeerChannel::Fetch, &[1]);
    world.pass();
    assert_eq!(world.lost, [(2, PeerChannel::Fetch)]);
}

#[test]
fn a_request_timeout_closes_the_connection() {
    let (mut world, server) = (Harness::new(), listener());
    CHANNELS.into_iter().for_each(|channel| world.set_address(channel, &server));
    CHANNELS.into_iter().for_each(|channel| world.send(channel, &[1]));
    world.until("two connections", |world| world.peers.open_count() == 2);
    world.now += world.settings.cluster.controller_socket_timeout_ms - 1;
    world.pass();
    assert_eq!(world.lost, []);
    world.now += 1;
    world.pass();
    // Quorum messages are one-way, so they do not time out.
    assert_eq!(world.lost, [(2, PeerChannel::Control)]);
    assert_eq!(world.peers.open_count(), 1);
}

#[test]
fn an_unsolicited_or_oversized_response_closes_the_connection() {
    let (mut world, server) = (Harness::new(), listener());
    world.set_address(PeerChannel::Quorum, &server);
    world.send(PeerChannel::Quorum, &[1]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    let (mut stream, _) = server.accept().unwrap();
    reply(&mut stream, &[1]);
    world.until("the disconnect", |world| world.lost == [(2, PeerChannel::Quorum)]);
    let (mut world, server) = (Harness::new(), listener());
    world.set_address(PeerChannel::Control, &server);
    world.send(PeerChannel::Control, &[1]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    let (mut stream, _) = server.accept().unwrap();
    stream.write_all(&i32::MAX.to_be_bytes()).unwrap();
    world.until("the disconnect", |world| world.lost == [(2, PeerChannel::Control)]);
    assert!(world.peers.take_log_messages().iter().any(|(_, note)| note.contains("2147483647 bytes is not allowed")));
}

#[test]
fn a_full_send_queue_closes_the_connection() {
    let (mut world, server) = (Harness::new(), listener());
    world.set_address(PeerChannel::Quorum, &server);
    world.send(PeerChannel::Quorum, &vec![0; QUEUE_BYTES_MAX + 1]);
    world.pass();
    assert_eq!(world.lost, [], "a single oversized frame is allowed");
    world.send(PeerChannel::Quorum, &vec![0; QUEUE_BYTES_MAX]);
    world.pass();
    assert_eq!(world.lost, [(2, PeerChannel::Quorum)]);
}

#[test]
fn an_address_change_replaces_the_connection() {
    let (mut world, first, second) = (Harness::new(), listener(), listener());
    world.set_address(PeerChannel::Control, &first);
    world.send(PeerChannel::Control, &[1]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    world.set_address(PeerChannel::Control, &first);
    world.pass();
    assert_eq!((world.peers.open_count(), world.lost.len()), (1, 0));
    world.set_address(PeerChannel::Control, &second);
    world.pass();
    assert_eq!(world.lost, [(2, PeerChannel::Control)]);
    world.send(PeerChannel::Control, &[2]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    assert_eq!(frame(&mut second.accept().unwrap().0), [2]);
    world.peers.set_address(world.now, 2, PeerChannel::Control, None);
    world.pass();
    assert_eq!((world.peers.open_count(), world.lost.len()), (0, 1));
}
