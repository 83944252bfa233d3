//! Takes a new connection through the connection rate quota, the TLS handshake and the SASL login, within
//! `connection.authentication.timeout.ms`. It counts against the connection limits from the start.

use super::failed_logins::TURN_MS;
use super::{EventLoop, Timer};
use crate::logging::LogLimit;
use crate::net::admission::Admission;
use crate::net::processor::{Action, Connection};
use crate::net::transport::Transport;
use crate::tls::Session;
use kq_base::event::Level;
use kq_base::types::{ConnId, Millis};
use kq_config::security::ListenerSecurity;
use kq_step::{ConnectionFact, Effect, Input};
use rustix::fd::OwnedFd;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// Minimum time until a delayed connection is checked against the quota again.
const RETRY_MS_MIN: Millis = 50;

static EVICTIONS: LogLimit = LogLimit::new();
static UNMAPPED_SUBJECTS: LogLimit = LogLimit::new();

impl EventLoop {
    /// Starts the admission of an accepted connection. Without security and quotas, it is admitted at once.
    pub(super) fn begin_admission(&mut self, id: ConnId) {
        if self.goes_last(id)
            && let Some((_, ip)) = self.origin(id)
        {
            self.executor.failed_logins.push(ip, id);
            if !self.executor.failed_logins.is_scheduled {
                self.admit_after_failed_login();
            }
        } else {
            self.check_connection_rate(id);
        }
        let Some((listener, ip)) = self.origin(id).filter(|_| self.admission(id) != Admission::Admitted) else {
            return;
        };
        let timeout_ms = self.executor.settings.security.authentication_timeout_ms;
        self.timers.add(self.executor.now.saturating_add(timeout_ms), Timer::Admission(id));
        let evicted = self.pending.entry(listener).or_default().insert(self.executor.now, ip, id);
        self.evict(evicted);
    }

    /// Whether a client's connection needs a login, and the last one from its address has failed.
    fn goes_last(&self, id: ConnId) -> bool {
        self.origin(id).is_some_and(|(listener, ip)| {
            self.executor.failed_logins.has_failed(self.executor.now, ip)
                && self.has_login(listener)
                && !self.executor.settings.is_for_nodes(listener)
        })
    }

    fn has_login(&self, listener: usize) -> bool {
        self.listener_security(listener).is_some_and(|security| security.tls.is_some() || security.sasl.is_some())
    }

    /// Gives the next turn to the connections that go last.
    pub(super) fn admit_after_failed_login(&mut self) {
        let EventLoop { executor, disconnected, .. } = self;
        let next = executor.failed_logins.take_next(executor.now, |id| {
            let has_given_up = executor.network.has_given_up(id);
            if has_given_up {
                disconnected.push(id);
            }
            !has_given_up && executor.connections.peek(id).is_some()
        });
        let logins = &mut executor.failed_logins;
        logins.is_scheduled = next.is_some() || !logins.is_empty();
        if logins.is_scheduled {
            self.timers.add(executor.now + TURN_MS, Timer::FailedLogins);
        }
        if let Some(id) = next {
            self.check_connection_rate(id);
        }
    }

    /// Checks a delayed connection again. One whose client has given up must not use the allowance.
    pub(super) fn retry_connection_rate(&mut self, id: ConnId) {
        self.executor.failed_logins.delayed.remove(&id);
        if self.executor.network.has_given_up(id) {
            self.disconnected.push(id);
        } else {
            self.check_connection_rate(id);
        }
    }

    /// Admits a connection without TLS or a login.
    pub(super) fn admit_trusted(&mut self, socket: OwnedFd) {
        let executor = &mut self.executor;
        let id = executor.connections.insert(Ipv4Addr::UNSPECIFIED.into(), 0);
        executor.network.add(Connection::accepted(id, socket, 0, &executor.settings, &executor.network.budget));
        self.set_fact(id, ConnectionFact::Trusted);
        self.set_admission(id, Admission::Admitted);
    }

    /// Lets a connection proceed if the connection rate quotas allow it (KIP-612), and delays it otherwise.
    fn check_connection_rate(&mut self, id: ConnId) {
        let Some((listener, ip)) = self.origin(id) else { return };
        let now = self.executor.now;
        let mut effects = Vec::new();
        self.node.step(now, Input::Accepted { conn: id, listener, ip }, &mut effects);
        let [Effect::Admit { delay_ms, .. }] = effects[..] else { unreachable!("the only effect is the answer") };
        if let Some(delay_ms) = delay_ms {
            self.timers.add(now + delay_ms.max(RETRY_MS_MIN), Timer::ConnectionRate(id));
            self.executor.failed_logins.delayed.insert(id);
            return;
        }
        if self.listener_security(listener).is_none_or(|security| security.tls.is_none()) {
            return self.begin_login(id, listener);
        }
        if let Err(error) = self.begin_handshake(id, listener, ip) {
            self.disconnected.push(id);
            self.pause_accepting(&format!("cannot start TLS for a connection: {error}"));
        }
    }

    /// Continues with a connection whose TLS handshake has succeeded, unless it has been closed meanwhile.
    pub(super) fn finish_handshake(&mut self, mut link: Box<Connection>) {
        let id = link.id;
        let (Some((listener, ip)), Some(session)) = (self.origin(id), link.out.transport.session()) else { return };
        let subject = session.client_subject();
        // On SASL_SSL, the principal comes from SASL.
        let security = self.listener_security(listener).filter(|security| security.sasl.is_none());
        let principal = match (subject, security) {
            (Err(why), _) => Err(why.to_owned()),
            (Ok(Some(subject)), Some(security)) => match security.principal_rules.apply(&subject) {
                Some(name) => Ok(Some(name)),
                None => Err(format!("no rule in ssl.principal.mapping.rules matches {subject}")),
            },
            _ => Ok(None),
        };
        match principal {
            Ok(Some(name)) => self.set_fact(id, ConnectionFact::CertificateUser(&name)),
            Ok(None) => {}
            Err(why) => {
                UNMAPPED_SUBJECTS.log(Level::Warn, &format!("closed a connection from {ip}: {why}"));
                self.set_fact(id, ConnectionFact::Refused(&why));
                return self.disconnected.push(id);
            }
        }
        link.admission = Admission::Delayed;
        self.executor.network.add(link);
        self.begin_login(id, listener);
    }

    /// Lets the next frame of a login pass, and admits the connection once it has logged in.
    pub(super) fn continue_login(&mut self, id: ConnId) {
        self.set_admission(
            id,
            if self.node.status().is_authenticated(id) { Admission::Admitted } else { Admission::Login },
        );
    }

    /// Counts a large request of a connection that has not logged in, which may close an older one.
    pub(super) fn admit_large_login(&mut self, id: ConnId) {
        if let Some((listener, ip)) = self.origin(id).filter(|_| self.admission(id) == Admission::Login) {
            let evicted = self.pending.entry(listener).or_default().mark_large(ip, id);
            self.evict(evicted);
        }
    }

    /// Closes a connection that has not been admitted in time.
    pub(super) fn expire_admission(&mut self, id: ConnId) {
        let Some((_, ip)) = self.origin(id) else { return };
        let phase = match self.admission(id) {
            Admission::Admitted => return,
            Admission::Login if self.node.status().is_authenticated(id) => {
                return self.set_admission(id, Admission::Admitted);
            }
            Admission::Login => "its SASL login",
            Admission::Handshake => "its TLS handshake",
            Admission::Delayed if self.goes_last(id) => "its wait after a failed login",
            Admission::Delayed => "its wait for the connection rate quota",
        };
        let reason = format!("{phase} exceeded connection.authentication.timeout.ms");
        tracing::debug!("closed a connection from {ip}: {reason}");
        self.set_fact(id, ConnectionFact::Refused(&reason));
        self.executor.metrics.connections_refused += 1;
        self.disconnected.push(id);
    }

    /// Removes a connection from those that are not admitted yet.
    pub(super) fn end_admission(&mut self, id: ConnId) {
        self.executor.failed_logins.delayed.remove(&id);
        if let Some((listener, ip)) = self.origin(id)
            && let Some(pending) = self.pending.get_mut(&listener)
        {
            pending.remove(ip, id);
        }
    }

    fn begin_handshake(&mut self, id: ConnId, listener: usize, ip: IpAddr) -> io::Result<()> {
        let executor = &mut self.executor;
        let Some(client) = executor.connections.get(id) else { return Ok(()) };
        let Some(mut link) = executor.network.take_inline(id) else { return Ok(()) };
        let session = Session::accept(&executor.tls, listener, Arc::clone(&link.out.socket), ip.to_string())?;
        link.out.transport = Transport::Tls(Box::new(session));
        client.admission = Admission::Handshake;
        link.admission = Admission::Handshake;
        executor.network.add(link);
        Ok(())
    }

    fn begin_login(&mut self, id: ConnId, listener: usize) {
        let has_sasl = self.listener_security(listener).is_some_and(|security| security.sasl.is_some());
        self.set_admission(id, if has_sasl { Admission::Login } else { Admission::Admitted });
    }

    fn evict(&mut self, id: Option<ConnId>) {
        if let Some(id) = id {
            EVICTIONS.log(Level::Warn, "closed a connection: too many on its listener have not logged in");
            self.set_fact(id, ConnectionFact::Refused("too many connections on its listener have not logged in"));
            self.executor.metrics.connections_refused += 1;
            self.disconnected.push(id);
        }
    }

    fn set_admission(&mut self, id: ConnId, admission: Admission) {
        let Some(client) = self.executor.connections.get(id) else { return };
        client.admission = admission;
        self.executor.network.act(id, Action::Admit(admission));
        if admission != Admission::Admitted {
            return;
        }

        self.end_admission(id);
        if let Some((_, ip)) = self.origin(id).filter(|(listener, _)| self.has_login(*listener)) {
            for waiting in self.executor.failed_logins.record_success(ip) {
                self.retry_connection_rate(waiting);
            }
        }
    }

    /// A closed connection counts as admitted, because nothing is left to do for it.
    fn admission(&self, id: ConnId) -> Admission {
        self.executor.connections.peek(id).map_or(Admission::Admitted, |client| client.admission)
    }

    /// The listener and the client's address, if the connection is open.
    fn origin(&self, id: ConnId) -> Option<(usize, IpAddr)> {
        self.executor.connections.peek(id).map(|client| (client.peer.listener, client.ip))
    }

    fn listener_security(&self, listener: usize) -> Option<&ListenerSecurity> {
        self.executor.settings.security.listeners.get(listener)
    }
}
