//! Accepts Kafka connections, subject to `max.connections`, `max.connections.per.ip`, readiness and shutdown.

use super::{EventLoop, KIND_LISTENER, ListenSocket, Timer};
use crate::logging::LogLimit;
use crate::net::fd_reserve::{is_reserved_for_logs, reserved_for_logs};
use crate::net::listener::begin_listening;
use crate::net::peers::configure_peer_socket;
use crate::net::processor::Connection;
use kq_base::event::Level;
use kq_base::types::ConnId;
use kq_config::BrokerSettings;
use kq_step::{ConnectionFact, Input};
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_congestion, set_tcp_nodelay};
use rustix::net::{SocketFlags, acceptfrom_with};
use rustix::process::{Resource, getrlimit};
use std::net::{IpAddr, SocketAddr};

/// Maximum number of connections accepted from one listener per pass.
const ACCEPTS_MAX: usize = 64;
/// Connections that may use the file descriptors reserved for logs, so that an administrator can still delete topics.
const CONNECTIONS_GUARANTEED: usize = 64;
/// Nodes and clients look alike on a listener for nodes, so it refuses neither. The log reserve divided by this number
/// is how many connections it keeps beyond the limits.
const EXCESS_DIVISOR: u64 = 4;
/// Delay before accepting again after running out of file descriptors.
const ACCEPT_PAUSE_MS: i64 = 100;

static EXCESS_CLOSES: LogLimit = LogLimit::new();
static ACCEPT_PAUSES: LogLimit = LogLimit::new();

impl EventLoop {
    /// Enables or disables the listeners according to `max.connections`, readiness and shutdown. Controller
    /// listeners accept from startup to exit, because the node cannot become ready without a quorum.
    pub(super) fn update_accept_interest(&mut self) {
        let open = !self.is_accept_paused;
        let serves = open && self.executor.ready && self.signals_seen == 0;
        let wanted = [open, serves, serves && self.executor.connections.is_below_limit(&self.executor.settings)];
        for visitor in [ListenerKind::Controller, ListenerKind::Broker, ListenerKind::Client] {
            let open = wanted[visitor as usize];
            if open != self.accepting[visitor as usize] {
                self.watch_listeners(open, visitor);
                self.accepting[visitor as usize] = open;
            }
        }
    }

    fn watch_listeners(&mut self, open: bool, visitor: ListenerKind) {
        let EventLoop { executor, sockets, epoll, .. } = self;
        for (i, socket) in sockets.iter().enumerate() {
            if ListenerKind::of(&executor.settings, socket) != visitor {
                continue;
            }
            let changed = match open {
                true => {
                    if let Err(why) = begin_listening(&socket.socket, socket.backlog) {
                        executor.fatal = Some(why);
                        return;
                    }
                    let data = EventData::new_u64(KIND_LISTENER | i as u64);
                    epoll::add(&**epoll, &socket.socket, data, EventFlags::IN)
                }
                false => epoll::delete(&**epoll, &socket.socket),
            };
            if let Err(e) = changed
                && !matches!(e, Errno::EXIST | Errno::NOENT)
            {
                tracing::error!("cannot update the epoll registration of a listener: {e}");
            }
        }
    }

    pub(super) fn accept(&mut self, index: usize) {
        for _ in 0..ACCEPTS_MAX {
            let Some(ListenSocket { listener, socket, .. }) = self.sockets.get(index) else { return };
            let listener = *listener;
            let limited = !self.executor.settings.is_for_nodes(listener);
            if limited && !self.executor.connections.is_below_limit(&self.executor.settings) {
                return;
            }
            let may_be_refused = limited && self.executor.connections.len() >= CONNECTIONS_GUARANTEED;
            let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
            match acceptfrom_with(socket, flags) {
                // Drop the client: it can reconnect, whereas a log that cannot open a file goes offline.
                Ok((client, _)) if may_be_refused && is_reserved_for_logs(&client) => {
                    return self.handle_fd_exhaustion();
                }
                Ok((client, address)) => {
                    let Some(address) = address.and_then(|any| SocketAddr::try_from(any).ok()) else { continue };
                    let closing = self.disconnected.len();
                    self.admit(client, address.ip().to_canonical(), address.port(), listener);
                    // A displaced connection keeps its descriptor until the end of the pass.
                    if !limited && self.disconnected.len() > closing {
                        return;
                    }
                }
                Err(Errno::AGAIN) => return,
                Err(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM) => return self.handle_fd_exhaustion(),
                // The client aborted the connection before it was accepted.
                Err(_) => {}
            }
        }
    }

    fn handle_fd_exhaustion(&mut self) {
        self.pause_accepting("no file descriptor is left for a new connection (hint: raise the nofile limit)");
    }

    /// Stops accepting connections for a moment and logs `why`.
    pub(super) fn pause_accepting(&mut self, why: &str) {
        if !std::mem::replace(&mut self.is_accept_paused, true) {
            self.timers.add(self.executor.now + ACCEPT_PAUSE_MS, Timer::Accept);
            ACCEPT_PAUSES.log(Level::Warn, why);
        }
    }

    fn admit(&mut self, client: OwnedFd, ip: IpAddr, port: u16, listener: usize) {
        let executor = &mut self.executor;
        let node = executor.settings.is_controller_listener(listener);
        let is_for_nodes = executor.settings.is_for_nodes(listener);
        let is_over_ip_limit = !executor.connections.admits(ip, &executor.settings);
        let holds_half = || {
            getrlimit(Resource::Nofile).current.is_some_and(|limit| executor.connections.count_from(ip) >= limit / 2)
        };
        let is_excess = is_for_nodes
            && executor.connections.len() >= CONNECTIONS_GUARANTEED
            && (is_over_ip_limit || holds_half() || is_reserved_for_logs(&client));
        if !is_for_nodes && is_over_ip_limit {
            executor.metrics.connections_refused += 1;
            let message = format!("refused a connection from {ip}: max.connections.per.ip reached");
            tracing::debug!("{message}");
            return self.step(Input::Refused { ip, reason: "max.connections.per.ip is reached" });
        }
        // Both are best effort: TCP_NODELAY lowers latency, and keepalive detects dead clients.
        let _ = (set_tcp_nodelay(&client, true), set_socket_keepalive(&client, true));
        if node {
            // Also best effort: it only shortens the time to detect a dead host.
            let _ = configure_peer_socket(&client);
        }
        if let Some(name) = &self.congestion {
            let _ = set_tcp_congestion(&client, name);
        }
        let id = executor.connections.insert(ip, listener);
        executor.network.add(Connection::accepted(id, client, listener, &executor.settings, &executor.network.budget));
        executor.metrics.connections_accepted += 1;
        self.set_fact(id, ConnectionFact::Port(port));
        self.begin_admission(id);
        if is_excess {
            self.limit_excess(id);
        }
    }

    fn limit_excess(&mut self, id: ConnId) {
        let reserve = reserved_for_logs();
        let connections = &mut self.executor.connections;
        let Some(displaced) = connections.mark_excess(id, (reserve / EXCESS_DIVISOR) as usize) else { return };
        if let Some(client) = connections.peek(displaced) {
            let reason = "max.connections.per.ip or the nofile limit is reached (hint: look for a connection leak)";
            EXCESS_CLOSES.log(Level::Warn, &client.close_message(reason));
        }
        self.executor.metrics.connections_refused += 1;
        self.disconnected.push(displaced);
    }
}

/// The kind of peer that a listener serves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ListenerKind {
    /// Controller listeners, which accept even when the node is not ready.
    Controller,
    /// A dedicated inter-broker listener. It accepts only while this broker is serving, but ignores `max.connections`.
    Broker,
    Client,
}

impl ListenerKind {
    fn of(settings: &BrokerSettings, socket: &ListenSocket) -> ListenerKind {
        match socket.listener {
            listener if !settings.is_for_nodes(listener) => ListenerKind::Client,
            listener if !settings.is_controller_listener(listener) => ListenerKind::Broker,
            _ => ListenerKind::Controller,
        }
    }
}
