//! Tests of inter-node connections on real sockets: ordering, partial writes, disconnects, backoff, limits and logins.

mod tls;

use super::*;
use crate::net::processor::Event;
use crate::net::processor::thread::Report;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::poller::Poller;
use kq_config::security::{Credentials, Mechanism, Secret, TlsSettings};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

const CONNECTING: u64 = 7 << 60;
const MAILBOX: u64 = 1 << 63;
const CHANNELS: [Channel; 2] = [Channel::Control, Channel::Quorum];

/// A minimal event loop around [`Peers`] on one core, with time controlled by the test.
struct Harness {
    peers: Peers,
    poller: Poller,
    epoll: Arc<OwnedFd>,
    network: Network,
    mailbox: Mailbox<Report>,
    settings: BrokerSettings,
    tls: Contexts,
    cluster_id: Option<&'static str>,
    now: Millis,
    replies: Vec<(NodeId, Channel, Vec<u8>)>,
    lost: Vec<(NodeId, Channel)>,
    reasons: Vec<DisconnectReason>,
}

impl Harness {
    fn new() -> Harness {
        let poller = Poller::new().unwrap();
        let mailbox = Mailbox::new().unwrap();
        mailbox.register(&poller.epoll(), MAILBOX).unwrap();
        Harness {
            peers: Peers::default(),
            network: Network::new(1, poller.epoll(), Arc::default(), mailbox.sender(|report: Report| report)),
            epoll: poller.epoll(),
            poller,
            mailbox,
            settings: BrokerSettings::default(),
            tls: Contexts::default(),
            cluster_id: None,
            now: 1_000_000,
            replies: Vec::new(),
            lost: Vec::new(),
            reasons: Vec::new(),
        }
    }

    fn set_address(&mut self, channel: Channel, listener: &TcpListener) {
        let port = listener.local_addr().unwrap().port();
        self.peers.set_address(self.now, 2, channel, Some(("127.0.0.1".into(), port)));
    }

    fn send(&mut self, channel: Channel, frame: &[u8]) {
        self.peers.send(self.now, 2, channel, frame.to_vec());
    }

    /// The next deadline of any connection.
    fn next(&self) -> Option<Millis> {
        let Harness { epoll, settings, tls, .. } = self;
        self.peers.deadline(&PeerContext { cluster_id: &|| None, epoll, token: 0, settings, tls, congestion: None })
    }

    fn poll(&mut self) {
        let Harness { peers, epoll, settings, tls, now, network, cluster_id, .. } = self;
        let context =
            PeerContext { cluster_id: &|| *cluster_id, epoll, token: CONNECTING, settings, tls, congestion: None };
        peers.poll(*now, network, &context);
        network.flush();
    }

    /// Runs one pass of the loop, waiting briefly for epoll events.
    fn pass(&mut self) {
        self.poll();
        let Harness { peers, poller, network, mailbox, now, replies, .. } = self;
        for (token, flags) in poller.wait(Some(if mailbox.may_sleep() { 5 } else { 0 })).unwrap() {
            match token {
                MAILBOX => {}
                _ if token & CONNECTING == CONNECTING => peers.on_ready(token & !CONNECTING),
                _ => network.on_ready(ConnId(token), flags),
            }
        }
        let mut mail = Vec::new();
        let mut events = Vec::new();
        mailbox.take(&mut mail);
        for report in mail {
            let Ok(event) = report else { panic!("a network thread has failed") };
            network.on_event(event);
        }
        network.receive(&mut events);
        for event in events {
            match event {
                Event::Frames(frames) => {
                    for bytes in frames.frames.iter().map(|frame| frames.bytes(frame)) {
                        let from = peers.on_response(*now, frames.conn, bytes, frames.is_last);
                        replies.extend(from.map(|(node, channel)| (node, channel, bytes.to_vec())));
                    }
                }
                Event::Handshaken(link) => peers.on_handshaken(link, network),
                Event::Closed(conn, reason) => peers.on_closed(*now, conn, reason),
                Event::Progress(id) => _ = peers.on_progress(*now, id),
                Event::LargeLogin(_)
                | Event::Sent(_)
                | Event::HalfClosed { .. }
                | Event::FetchesOverdue(_)
                | Event::Cold { .. } => {
                    panic!("an event of an accepted connection")
                }
            }
        }
        self.poll();
        for (node, channel, reason) in self.peers.take_disconnects() {
            self.lost.push((node, channel));
            self.reasons.push(reason);
        }
    }

    /// Whether the only connection is on the event loop.
    fn is_inline(&self) -> bool {
        self.network.is_inline(conn_id(self.peers.connections[0].id))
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

fn frame(stream: &mut impl Read) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut bytes).unwrap();
    bytes
}

fn reply(stream: &mut impl Write, bytes: &[u8]) {
    stream.write_all(&(bytes.len() as u32).to_be_bytes()).unwrap();
    stream.write_all(bytes).unwrap();
}

#[test]
fn requests_are_sent_in_order_and_responses_are_delivered() {
    let mut world = Harness::new();
    let server = listener();
    world.set_address(Channel::Control, &server);
    for i in 0..3 {
        world.send(Channel::Control, &[i, i]);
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
    world.send(Channel::Control, &[3]);
    world.until("the fourth reply", |world| world.replies.len() == 4);
    let got: Vec<u8> = world
        .replies
        .iter()
        .map(|(node, channel, bytes)| {
            assert_eq!((*node, *channel), (2, Channel::Control));
            bytes[0]
        })
        .collect();
    assert_eq!(got, [0, 1, 2, 3]);
    drop(echo.join().unwrap());
    world.until("the disconnect", |world| world.lost == [(2, Channel::Control)]);
    assert_eq!(world.peers.open_count(), 0);
}

#[test]
fn large_frames_go_both_ways_in_parts() {
    let mut world = Harness::new();
    let server = listener();
    world.set_address(Channel::Control, &server);
    let body: Vec<u8> = (0..5_000_000u32).map(|i| (i % 251) as u8).collect();
    world.send(Channel::Control, &body);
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
    world.set_address(Channel::Control, &server);
    drop(server);
    world.send(Channel::Control, &[1]);
    for (failures, pause) in [20, 40, 80, 160, 320, 640, 1000, 1000].into_iter().enumerate() {
        world.until("the disconnect", |world| world.lost.len() == failures + 1);
        world.send(Channel::Control, &[1]);
        world.pass();
        assert_eq!((world.lost.len(), world.next()), (failures + 1, Some(world.now + pause)));
        world.now += pause;
    }
    let messages = world.peers.take_log_messages();
    assert!(
        messages[0].1.contains("cannot reach node 2 at 127.0.0.1:") && messages[0].0 == Level::Info,
        "{messages:?}"
    );
    assert!(messages[1..].iter().all(|(level, _)| *level == Level::Debug), "{messages:?}");
    let server = TcpListener::bind(("127.0.0.1", port)).unwrap();
    world.until("a connection", |world| world.peers.open_count() == 1);
    drop(server);
}

#[test]
fn sending_without_an_address_reports_a_disconnect() {
    let mut world = Harness::new();
    world.send(Channel::Fetch, &[1]);
    world.pass();
    assert_eq!(world.lost, [(2, Channel::Fetch)]);
}

#[test]
fn a_request_timeout_closes_the_connection() {
    let mut world = Harness::new();
    let server = listener();
    CHANNELS.into_iter().for_each(|channel| world.set_address(channel, &server));
    CHANNELS.into_iter().for_each(|channel| world.send(channel, &[1]));
    world.until("two connections", |world| world.peers.open_count() == 2);
    world.now += world.settings.cluster.controller_socket_timeout_ms - 1;
    world.pass();
    assert_eq!(world.lost, []);
    world.now += 1;
    world.pass();
    // Quorum messages are one-way, so they do not time out.
    assert_eq!(world.lost, [(2, Channel::Control)]);
    assert_eq!(world.peers.open_count(), 1);
}

#[test]
fn a_response_that_keeps_arriving_does_not_time_out() {
    let mut world = Harness::new();
    let listener = listener();
    world.set_address(Channel::Fetch, &listener);
    world.send(Channel::Fetch, b"fetch");
    world.until("connected", |world| world.peers.open_count() == 1);
    let mut stream = listener.accept().unwrap().0;
    stream.write_all(&[0, 0, 1, 0]).unwrap();
    world.pass();
    world.now += world.settings.cluster.replica.socket_timeout_ms - 1;
    let deadline = world.next();
    while world.next() == deadline {
        stream.write_all(&[7]).unwrap();
        std::thread::sleep(std::time::Duration::from_millis(100));
        world.network.begin_pass();
        world.pass();
        assert!(world.replies.is_empty());
    }
    assert_eq!(world.next(), Some(world.now + world.settings.cluster.replica.socket_timeout_ms));
}

#[test]
fn a_hostname_is_resolved_in_the_background() {
    let mut world = Harness::new();
    let server = listener();
    let address = ("localhost".to_owned(), server.local_addr().unwrap().port());
    world.peers.set_address(world.now, 2, Channel::Control, Some(address));
    world.send(Channel::Control, b"request");
    while world.peers.open_count() == 0 {
        world.now += 1;
        world.pass();
        assert_eq!(world.lost, []);
    }
}

#[test]
fn an_unsolicited_or_oversized_response_closes_the_connection() {
    let mut world = Harness::new();
    let server = listener();
    world.set_address(Channel::Quorum, &server);
    world.send(Channel::Quorum, &[1]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    let (mut stream, _) = server.accept().unwrap();
    reply(&mut stream, &[1]);
    world.until("the disconnect", |world| world.lost == [(2, Channel::Quorum)]);
    let mut world = Harness::new();
    let server = listener();
    world.set_address(Channel::Control, &server);
    world.send(Channel::Control, &[1]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    let (mut stream, _) = server.accept().unwrap();
    stream.write_all(&i32::MAX.to_be_bytes()).unwrap();
    world.until("the disconnect", |world| world.lost == [(2, Channel::Control)]);
    assert!(
        world.peers.take_log_messages().iter().any(|(_, message)| message.contains("2147483647 bytes is not allowed"))
    );
}

#[test]
fn a_full_send_queue_closes_the_connection() {
    let mut world = Harness::new();
    let server = listener();
    world.set_address(Channel::Quorum, &server);
    world.send(Channel::Quorum, &vec![0; QUEUE_BYTES_MAX + 1]);
    world.pass();
    assert_eq!(world.lost, [], "a single oversized frame is allowed");
    world.send(Channel::Quorum, &vec![0; QUEUE_BYTES_MAX]);
    world.until("the disconnect", |world| world.lost == [(2, Channel::Quorum)]);
}

#[test]
fn an_address_change_replaces_the_connection() {
    let mut world = Harness::new();
    let first = listener();
    let second = listener();
    world.set_address(Channel::Control, &first);
    world.send(Channel::Control, &[1]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    world.set_address(Channel::Control, &first);
    world.pass();
    assert_eq!((world.peers.open_count(), world.lost.len()), (1, 0));
    world.set_address(Channel::Control, &second);
    world.pass();
    assert_eq!(world.lost, [(2, Channel::Control)]);
    world.send(Channel::Control, &[2]);
    world.until("a connection", |world| world.peers.open_count() == 1);
    assert_eq!(frame(&mut second.accept().unwrap().0), [2]);
    world.peers.set_address(world.now, 2, Channel::Control, None);
    world.pass();
    assert_eq!((world.peers.open_count(), world.lost.len()), (0, 1));
}

const SASL_HANDSHAKE: u8 = 17;
const SASL_AUTHENTICATE: u8 = 36;

/// The server's end of a connection on which the node logs in.
struct SaslServer(TcpStream);

impl SaslServer {
    /// Queues the frame `[1]`, and answers the SaslHandshake that precedes it.
    fn accept(world: &mut Harness, channel: Channel, mechanism: Mechanism) -> SaslServer {
        let credentials =
            Credentials::Password { mechanism, username: "node".into(), password: Secret::new("hunter2") };
        let security = &mut world.settings.security;
        let target = if channel == Channel::Fetch { &mut security.inter_broker } else { &mut security.controller };
        target.sasl = Some(credentials);
        let listener = listener();
        world.set_address(channel, &listener);
        world.send(channel, &[1]);
        world.pass();
        let mut server = SaslServer(listener.accept().unwrap().0);
        server.0.set_nodelay(true).unwrap();
        server.handshake(world);
        server
    }

    fn has_data(&self) -> bool {
        let flags = rustix::net::RecvFlags::PEEK | rustix::net::RecvFlags::DONTWAIT;
        rustix::net::recv(&self.0, &mut [0; 1], flags).is_ok()
    }

    fn next(&mut self, world: &mut Harness) -> Vec<u8> {
        world.until("a frame", |_| self.has_data());
        frame(&mut self.0)
    }

    fn handshake(&mut self, world: &mut Harness) {
        let request = self.next(world);
        assert_eq!(request[1], SASL_HANDSHAKE);
        reply(&mut self.0, &[&request[4..8], &[0; 6][..]].concat());
    }

    /// Answers a SaslAuthenticate request with an error code, a token and a session lifetime.
    fn answer(&mut self, request: &[u8], error: i16, token: &str, lifetime_ms: i64) {
        assert_eq!(request[1], SASL_AUTHENTICATE);
        let mut response = request[4..8].to_vec();
        response.extend(error.to_be_bytes());
        response.extend(b"\0\x06denied");
        response.extend((token.len() as u32).to_be_bytes());
        response.extend(token.as_bytes());
        response.extend(lifetime_ms.to_be_bytes());
        reply(&mut self.0, &response);
    }

    fn finish_plain(&mut self, world: &mut Harness, error: i16, lifetime_ms: i64) {
        let request = self.next(world);
        assert!(request.ends_with(b"\0node\0hunter2"));
        self.answer(&request, error, "", lifetime_ms);
    }
}

#[test]
fn the_login_precedes_the_first_frame_and_its_responses_stay_in_the_daemon() {
    for channel in [Channel::Quorum, Channel::Observe, Channel::Fetch] {
        let mut world = Harness::new();
        let mut server = SaslServer::accept(&mut world, channel, Mechanism::Plain);
        assert_eq!(world.peers.open_count(), 0);
        server.finish_plain(&mut world, 0, 0);
        assert_eq!(server.next(&mut world), [1]);
        assert_eq!((world.peers.open_count(), world.replies.len(), world.lost.len()), (1, 0, 0));
    }
}

#[test]
fn reauthentication_waits_for_requests_in_flight_and_loses_none() {
    let mut world = Harness::new();
    let mut server = SaslServer::accept(&mut world, Channel::Control, Mechanism::Plain);
    server.finish_plain(&mut world, 0, 1000);
    assert_eq!(server.next(&mut world), [1]);
    world.now += 850;
    world.send(Channel::Control, &[2]);
    world.pass();
    assert!(!server.has_data(), "the first request is still in flight");
    reply(&mut server.0, &[1]);
    server.handshake(&mut world);
    world.send(Channel::Control, &[3]);
    server.finish_plain(&mut world, 0, 1000);
    for expected in [2, 3] {
        assert_eq!(server.next(&mut world), [expected]);
        reply(&mut server.0, &[expected]);
    }
    world.until("three replies", |world| world.replies.len() == 3);
    world.now += 850;
    world.send(Channel::Control, &[4]);
    world.pass();
    assert!(!server.has_data(), "a broker allows one re-authentication a second");
    assert_eq!((world.next(), world.lost.len()), (Some(world.now + 250), 0));
}

#[test]
fn a_rejected_login_is_logged_once_and_does_not_mean_that_the_node_is_down() {
    let mut world = Harness::new();
    for attempt in 1..=2 {
        world.peers.set_address(world.now, 2, Channel::Quorum, None);
        SaslServer::accept(&mut world, Channel::Quorum, Mechanism::Plain).finish_plain(&mut world, 58, 0);
        world.until("the disconnect", |world| world.lost.len() == attempt);
    }
    assert_eq!(world.reasons, [DisconnectReason::Unreached; 2]);
    let messages = world.peers.take_log_messages();
    assert_eq!(messages.iter().map(|(level, _)| *level).collect::<Vec<_>>(), [Level::Warn, Level::Debug]);
    assert!(messages[0].1.contains("denied") && !messages[0].1.contains("hunter2"), "{messages:?}");
    world.send(Channel::Quorum, &[1]);
    world.pass();
    assert_eq!(world.next(), Some(world.now + 20));
}

#[test]
fn scram_derives_its_key_in_a_job_and_a_silent_server_times_out() {
    let mut world = Harness::new();
    let mut server = SaslServer::accept(&mut world, Channel::Quorum, Mechanism::ScramSha256);
    let request = server.next(&mut world);
    let nonce = String::from_utf8_lossy(&request).split_once(",r=").unwrap().1.to_owned();
    server.answer(&request, 0, &format!("r={nonce}server,s=c2FsdA==,i=4096"), 0);
    world.until("the job", |world| !world.peers.login_jobs.is_empty());
    assert!(!server.has_data());
    let result = world.peers.take_login_jobs().remove(0).run();
    world.peers.continue_login(world.now, result);
    assert!(String::from_utf8_lossy(&server.next(&mut world)).contains("server,p="));
    world.now += world.settings.security.authentication_timeout_ms;
    world.pass();
    assert_eq!(world.reasons, [DisconnectReason::Unreached]);
}

#[test]
fn a_connection_without_its_tls_stores_sends_nothing() {
    let mut world = Harness::new();
    let server = listener();
    world.settings.security.inter_broker.tls = Some(TlsSettings::default());
    world.set_address(Channel::Fetch, &server);
    world.send(Channel::Fetch, &[1]);
    world.until("the disconnect", |world| world.reasons == [DisconnectReason::Unreached]);
    assert_eq!(server.accept().unwrap().0.read(&mut [0; 1]).unwrap(), 0);
}

#[test]
fn a_broker_gets_no_request_before_it_has_confirmed_its_identity() {
    let mut world = Harness { cluster_id: Some("cluster"), ..Harness::new() };
    let server = listener();
    world.set_address(Channel::Markers, &server);
    let broker = std::thread::spawn(move || {
        [129, 0].map(|code| {
            let (mut stream, _) = server.accept().unwrap();
            assert_eq!(frame(&mut stream), identity::request("cluster", 2));
            reply(&mut stream, &[0, 0, 0, 0, 0, code]);
            stream.read(&mut [0; 4]).unwrap() > 0
        })
    });
    world.send(Channel::Markers, b"marker");
    world.until("the refusal", |world| !world.lost.is_empty());
    world.now += 1_000;
    world.send(Channel::Markers, b"marker");
    world.until("the second connection", |_| broker.is_finished());
    assert_eq!(broker.join().unwrap(), [false, true]);
}
