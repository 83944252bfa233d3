//! Serves an axum router on bound sockets, with TLS and with limits on connections, header size and time.

pub(crate) mod calls;
mod login;
mod page;

pub(crate) use login::Authenticator;
pub(crate) use page::{HttpResponse, Page};

use crate::logging::LogLimit;
use crate::net::fd_reserve::is_reserved_for_logs;
use crate::tls::{self, Contexts};
use axum::Router;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use kq_base::event::Level;
use rustix::fd::OwnedFd;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_rustls::TlsAcceptor;

/// The size limit of a request line with its headers, which may hold an OAuth token.
const HEAD_BYTES_MAX: usize = 32 * 1024;
/// The connections of one port that may use the file descriptors reserved for logs.
const CONNECTIONS_GUARANTEED: usize = 32;
/// The delay after a failed accept, which usually means that no file descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

static FAILED_HANDSHAKES: LogLimit = LogLimit::new();

/// The limits of one port.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// At this number, a new connection closes the one that has been idle longest.
    pub connections_max: usize,
    /// The time for the next request's head to arrive, counted from the last response, and for the next response.
    pub time_max: Duration,
    /// Whether a connection may serve more than one request.
    pub keep_alive: bool,
}

/// The other end of a connection. Each request has it as an extension.
#[derive(Clone)]
pub(crate) struct Client {
    pub ip: IpAddr,
    pub is_on_this_host: bool,
    pub uses_tls: bool,
    /// The subject of its certificate.
    pub subject: Option<Arc<str>>,
}

/// A port that is being served. Dropping it closes the port and its connections.
pub(crate) struct Server {
    shared: Arc<Shared>,
    acceptors: Vec<JoinHandle<()>>,
}

struct Shared {
    router: TowerToHyperService<Router>,
    limits: Limits,
    /// The stores, and the listener whose certificate the port uses if that has one.
    tls: Option<(Arc<Contexts>, usize)>,
    connections: Mutex<Connections>,
}

#[derive(Default)]
struct Connections {
    open: BTreeMap<u64, Arc<Activity>>,
    last_number: u64,
}

struct Activity {
    /// Whether a request is being handled, and since when that is so.
    state: Mutex<(bool, Instant)>,
    closed: Notify,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Server {
    /// Starts serving sockets that are listening and non-blocking.
    pub(crate) fn start(
        sockets: Vec<OwnedFd>,
        router: Router,
        limits: Limits,
        tls: Option<(Arc<Contexts>, usize)>,
    ) -> io::Result<Server> {
        let runtime = kq_connect::tasks::runtime()?;
        let _context = runtime.enter();
        let shared = Shared { router: TowerToHyperService::new(router), limits, tls, connections: Mutex::default() };
        let mut server = Server { shared: Arc::new(shared), acceptors: Vec::new() };
        for socket in sockets {
            let listener = TcpListener::from_std(socket.into())?;
            server.acceptors.push(runtime.spawn(accept(listener, Arc::clone(&server.shared))));
        }
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.acceptors.iter().for_each(JoinHandle::abort);
        lock(&self.shared.connections).open.values().for_each(|activity| activity.closed.notify_one());
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        let Ok((tcp, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let Some((number, activity)) = shared.admit(&tcp) else { continue };
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            tokio::select! {
                _ = shared.serve(tcp, &activity) => {}
                () = activity.expire(shared.limits.time_max) => {}
                () = activity.closed.notified() => {}
            }
            lock(&shared.connections).open.remove(&number);
        });
    }
}

impl Shared {
    fn admit(&self, tcp: &TcpStream) -> Option<(u64, Arc<Activity>)> {
        let mut connections = lock(&self.connections);
        // The client can reconnect, whereas a log that cannot open a file goes offline.
        if connections.open.len() >= CONNECTIONS_GUARANTEED && is_reserved_for_logs(tcp) {
            return None;
        }
        if connections.open.len() >= self.limits.connections_max {
            let (&idlest, _) = connections.open.iter().min_by_key(|(_, activity)| *lock(&activity.state))?;
            connections.open.remove(&idlest)?.closed.notify_one();
        }
        connections.last_number += 1;
        let number = connections.last_number;
        let activity = Arc::new(Activity { state: Mutex::new((false, Instant::now())), closed: Notify::new() });
        connections.open.insert(number, Arc::clone(&activity));
        Some((number, activity))
    }

    /// A port with TLS also takes plain HTTP, for health checks and to give other clients a clear error.
    async fn serve(&self, tcp: TcpStream, activity: &Arc<Activity>) -> io::Result<()> {
        tcp.set_nodelay(true)?;
        let ip = tcp.peer_addr()?.ip().to_canonical();
        let client =
            Client { ip, is_on_this_host: is_same_host(ip, tcp.local_addr()?.ip()), uses_tls: false, subject: None };
        let Some(config) = self.tls.as_ref().and_then(|(contexts, listener)| contexts.server(*listener)) else {
            return self.exchange(tcp, client, activity).await;
        };
        let mut first = [0];
        tcp.peek(&mut first).await?;
        if first != [TLS_HANDSHAKE] {
            return self.exchange(tcp, client, activity).await;
        }
        let stream = TlsAcceptor::from(config).accept(tcp).await.inspect_err(|error| {
            if let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
                let message = format!("closed an HTTP connection from {ip}: {}", tls::explain(error));
                FAILED_HANDSHAKES.log(Level::Warn, &message);
            }
        })?;
        let subject = match stream.get_ref().1.peer_certificates().and_then(|chain| chain.first()) {
            Some(certificate) => Some(Arc::from(tls::subject(certificate).ok_or(io::ErrorKind::InvalidData)?)),
            None => None,
        };
        self.exchange(stream, Client { uses_tls: true, subject, ..client }, activity).await
    }

    async fn exchange<S>(&self, stream: S, client: Client, activity: &Arc<Activity>) -> io::Result<()>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let router = self.router.clone();
        let activity = Arc::clone(activity);
        let service = service_fn(move |mut request: hyper::Request<Incoming>| {
            request.extensions_mut().insert(client.clone());
            let response = router.call(request);
            let activity = Arc::clone(&activity);
            async move {
                activity.set(true);
                let response = response.await;
                activity.set(false);
                response
            }
        });
        let mut builder = http1::Builder::new();
        // A client that has closed its write side can still read the response.
        builder
            .half_close(true)
            .keep_alive(self.limits.keep_alive)
            .title_case_headers(true)
            .max_buf_size(HEAD_BYTES_MAX);
        builder.serve_connection(TokioIo::new(stream), service).await.map_err(io::Error::other)
    }
}

impl Activity {
    fn set(&self, is_busy: bool) {
        *lock(&self.state) = (is_busy, Instant::now());
    }

    /// Returns when the state has not changed for `limit`.
    async fn expire(&self, limit: Duration) {
        loop {
            let deadline = lock(&self.state).1 + limit;
            if deadline <= Instant::now() {
                return;
            }
            sleep_until(deadline).await;
        }
    }
}

/// Whether a connection comes from this host. The port may be open for metrics, and need no login.
fn is_same_host(peer: IpAddr, own: IpAddr) -> bool {
    peer.to_canonical().is_loopback() || peer.to_canonical() == own.to_canonical()
}

#[cfg(test)]
mod tests {
    use super::is_same_host;

    #[test]
    fn loopback_and_the_own_address_are_this_host() {
        for (peer, own, expected) in [
            ("127.0.0.1", "127.0.0.2", true),
            ("::1", "::1", true),
            ("::ffff:127.0.0.1", "::ffff:192.0.2.1", true),
            ("192.0.2.1", "192.0.2.1", true),
            ("192.0.2.2", "192.0.2.1", false),
            ("::ffff:192.0.2.2", "::ffff:192.0.2.1", false),
        ] {
            assert_eq!(is_same_host(peer.parse().unwrap(), own.parse().unwrap()), expected, "{peer} to {own}");
        }
    }
}
