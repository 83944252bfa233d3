//! Tests of the TLS session of an accepted connection.

use crate::disk::RealDisk;
use crate::net::budget::{Account, MemoryBudget};
use crate::net::buffer_pool::{BUFFER_BYTES, BufferPool};
use crate::net::inbound::{Inbound, NextFrame, READ_BYTES_MAX, ReadEnd};
use crate::net::outbound::{FilePart, Outbound, Part, WriteEnd};
use crate::net::transport::Transport;
use crate::tls::{Contexts, Session, client_config};
use kq_config::BrokerSettings;
use kq_config::security::{ClientAuth, KeyStore, ListenerSecurity, Secret, TlsSettings, TrustStore};
use kq_log::{Disk, DiskFile};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustls::{ClientConnection, ServerConfig, StreamOwned};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

/// The broker's side of an accepted connection.
struct Server {
    inbound: Inbound,
    out: Outbound,
    buffers: BufferPool,
}

/// A node that has a certificate for `host` and trusts its issuer: its settings, its contexts, and the configuration of
/// its listener.
pub(crate) fn trusting_node(host: &str) -> (BrokerSettings, Contexts, Arc<ServerConfig>) {
    let ca_key = KeyPair::generate().unwrap();
    let key = KeyPair::generate().unwrap();
    let mut ca = CertificateParams::default();
    let mut own = CertificateParams::new(vec![host.to_owned()]).unwrap();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "ca");
    own.distinguished_name.push(DnType::CommonName, "node");
    let truststore = Some(TrustStore::Pem(ca.self_signed(&ca_key).unwrap().pem()));
    let chain = own.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap().pem();
    let keystore = Some(KeyStore::Pem { key: Secret::new(key.serialize_pem()), chain, key_password: None });
    let tls = Some(TlsSettings { keystore, truststore, client_auth: ClientAuth::Required, ..TlsSettings::default() });
    let mut settings = BrokerSettings::default();
    settings.cluster.roles.controller = false;
    settings.security.listeners = vec![ListenerSecurity { tls: tls.clone(), ..ListenerSecurity::default() }];
    settings.security.inter_broker.tls = tls;
    let contexts = Contexts::load(&settings).unwrap();
    let server = contexts.server(0).unwrap();
    (settings, contexts, server)
}

/// Returns a blocking client that expects a certificate for `host`, and the accepted connection.
fn connected(host: &'static str) -> (StreamOwned<ClientConnection, TcpStream>, Server) {
    let (settings, contexts, _) = trusting_node("a");
    let config = client_config(settings.security.inter_broker.tls.as_ref().unwrap()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let tls = ClientConnection::new(config, host.try_into().unwrap()).unwrap();
    let client = StreamOwned::new(tls, TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    let incoming = listener.accept().unwrap().0;
    incoming.set_nonblocking(true).unwrap();
    let mut out = Outbound::new(incoming.into());
    let session = Session::accept(&contexts, 0, Arc::clone(&out.socket), "client".into()).unwrap();
    out.transport = Transport::Tls(Box::new(session));
    let inbound = Inbound::new(Account::new(Some(MemoryBudget::new(1)), usize::MAX));
    (client, Server { inbound, out, buffers: BufferPool::default() })
}

fn frame(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes(), body].concat()
}

impl Server {
    fn wait_until(&self, flags: PollFlags) {
        let timeout = Timespec { tv_sec: 60, tv_nsec: 0 };
        assert_eq!(poll(&mut [PollFd::new(&self.out.socket, flags)], Some(&timeout)), Ok(1));
    }

    fn session(&self) -> &Session {
        self.out.transport.session().unwrap()
    }

    fn read(&mut self) -> ReadEnd {
        self.wait_until(PollFlags::IN);
        let Transport::Tls(session) = &mut self.out.transport else { panic!("no session") };
        let (bytes, end) = self.inbound.read_tls(session, &self.buffers, READ_BYTES_MAX);
        assert!(bytes == 0 || end != ReadEnd::Closed, "the processor would drop requests that have to wait");
        end
    }

    /// The next request, or `None` if the connection ends before it.
    fn request(&mut self) -> Option<Vec<u8>> {
        let mut end = ReadEnd::More;
        loop {
            if let NextFrame::Frame(_, range) = self.inbound.next(i32::MAX) {
                let request = self.inbound.bytes(range).to_vec();
                self.inbound.hand_over(&self.buffers);
                return Some(request);
            }
            if end == ReadEnd::Closed {
                return None;
            }
            end = self.read();
        }
    }
}

#[test]
fn a_session_carries_files_and_sends_everything_before_it_closes() {
    let (mut client, mut server) = connected("a");
    let writer = std::thread::spawn(move || client.write_all(&frame(b"request")).map(|()| client).unwrap());
    assert_eq!(server.request().unwrap(), b"request");
    let mut client = writer.join().unwrap();
    assert_eq!(server.session().client_subject(), Ok(Some("CN=node".into())));

    // The response is larger than the socket buffers, and the client starts reading only when they are full.
    let dir = tempfile::tempdir().unwrap();
    let bytes = (0..=250).collect::<Vec<u8>>().repeat(32 * 1024);
    let file = RealDisk::open_root(dir.path()).unwrap().create("segment").unwrap();
    file.write_at(&[&bytes], 0).unwrap();
    let file = Part::File(FilePart { file, position: 1, left: bytes.len() as u64 - 1, warm_to: u64::MAX - 1 });
    server.out.reserve_slot(0, 1, 0, 0);
    server.out.fill(0, vec![Part::Bytes(bytes.clone()), file, Part::Bytes(b"end".to_vec())], 0);
    server.out.advance();
    while matches!(server.out.write(), (1.., WriteEnd::Blocked)) {}
    assert!(server.out.has_unsent());
    let reader = std::thread::spawn(move || {
        let mut received = Vec::new();
        client.read_to_end(&mut received).unwrap();
        received
    });
    while server.out.has_unsent() {
        server.wait_until(PollFlags::OUT);
        assert!(matches!(server.out.write().1, WriteEnd::Blocked | WriteEnd::Done));
    }
    assert_eq!(server.out.unsent_bytes(), 0);
    drop(server);
    assert!(reader.join().unwrap() == frame(&[&bytes[..], &bytes[1..], b"end"].concat()));
}

#[test]
fn a_large_request_waits_for_memory_and_all_requests_arrive_before_the_close() {
    let (mut client, mut server) = connected("a");
    let requests = [3_000_000, 0, 16_380, 70_000, 1].map(|length| (0..length).map(|n| n as u8).collect::<Vec<u8>>());
    let bytes: Vec<u8> = requests.iter().flat_map(|request| frame(request)).collect();
    let writer = std::thread::spawn(move || {
        client.write_all(&bytes).unwrap();
        client.conn.send_close_notify();
        client.flush().unwrap();
    });
    let whole_budget = server.inbound.account.budget.as_ref().unwrap().reserve(1);
    while server.read() != ReadEnd::MemoryThrottled {}
    assert!(server.inbound.unread() < 3 * BUFFER_BYTES);
    drop(whole_budget);
    assert!(std::iter::from_fn(|| server.request()).eq(requests));
    writer.join().unwrap();
}

#[test]
fn a_failed_handshake_delivers_nothing_and_closes_both_ends() {
    let (mut client, mut server) = connected("wrong-host");
    let writer = std::thread::spawn(move || client.write_all(&frame(b"password")));
    assert_eq!(server.request(), None);
    assert!(server.session().is_handshaking() && server.session().failure().is_some());
    assert!(writer.join().unwrap().is_err());
}
