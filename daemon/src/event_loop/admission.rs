//! Takes a new connection through the connection rate quota, the TLS handshake and the SASL login, within
//! `connection.authentication.timeout.ms`. It counts against the connection limits from the start.

use super::EventLoop;
use crate::logging::LogLimit;
use crate::net::admission::Admission;
use crate::net::buffer_pool::BUFFER_BYTES;
use crate::net::connection::index_of;
use crate::net::transport::Transport;
use crate::runtime::timers::Timer;
use crate::tls::Session;
use kq::config::security::ListenerSecurity;
use kq::event::Level;
use kq::types::{ConnId, Millis};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

/// Minimum time until a delayed connection is checked against the quota again.
const RETRY_MS_MIN: Millis = 50;

static UNMAPPED_SUBJECTS: LogLimit = LogLimit::new();

impl EventLoop {
    /// Starts the admission of an accepted connection. Without security and quotas, it is admitted at once.
    pub(super) fn begin_admission(&mut self, id: ConnId) {
        self.check_connection_rate(id);
        let Some((listener, ip)) = self.origin(id).filter(|_| self.admission(id) != Admission::Admitted) else {
            return;
        };
        let timeout_ms = self.executor.settings.security.authentication_timeout_ms;
        self.executor.timers.add(self.executor.now.saturating_add(timeout_ms), Timer::Admission(id));
        let evicted = self.pending.entry(listener).or_default().insert(ip, id);
        self.evict(evicted);
    }

    /// Lets a connection proceed if the connection rate quotas allow it (KIP-612), and delays it otherwise.
    pub(super) fn check_connection_rate(&mut self, id: ConnId) {
        let Some((listener, ip)) = self.origin(id) else { return };
        let now = self.executor.now;
        if let Some(delay_ms) = self.node.connection_delay_ms(now, listener, ip) {
            self.executor.timers.add(now + delay_ms.max(RETRY_MS_MIN), Timer::ConnectionRate(id));
            return self.set_admission(id, Admission::Delayed);
        }
        if self.listener_security(listener).is_none_or(|security| security.tls.is_none()) {
            return self.begin_login(id, listener);
        }
        if let Err(error) = self.begin_handshake(id, listener, ip) {
            self.set_admission(id, Admission::Delayed);
            self.disconnected.push(id);
            return self.pause_accepting(&format!("cannot start TLS for a connection: {error}"));
        }
        self.set_admission(id, Admission::Handshake);
    }

    /// Continues with a connection if its TLS handshake has just succeeded.
    pub(super) fn finish_handshake(&mut self, id: ConnId) {
        let Some(link) = self.executor.connections.get(id) else { return };
        let subject = match &link.out.transport {
            Transport::Tls(session) if link.admission == Admission::Handshake && !session.is_handshaking() => {
                session.client_subject()
            }
            _ => return,
        };
        let Some((listener, ip)) = self.origin(id) else { return };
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
            Ok(Some(name)) => self.node.set_certificate_principal(id, &name),
            Ok(None) => {}
            Err(why) => {
                UNMAPPED_SUBJECTS.log(Level::Warn, &format!("closed a connection from {ip}: {why}"));
                return self.disconnected.push(id);
            }
        }
        self.begin_login(id, listener);
    }

    /// Returns `sasl.server.max.receive.size` while the connection is logging in, and admits it once it has.
    pub(super) fn login_bytes_max(&mut self, id: ConnId) -> Option<i32> {
        if self.admission(id) != Admission::Login {
            return None;
        }
        if self.node.is_authenticated(id) {
            self.set_admission(id, Admission::Admitted);
            return None;
        }
        let (listener, ip) = self.origin(id)?;
        if self.inbounds[index_of(id)].as_ref().is_some_and(|inbound| inbound.unread() >= BUFFER_BYTES) {
            let evicted = self.pending.entry(listener).or_default().mark_large(ip, id);
            self.evict(evicted);
        }
        let sasl = self.listener_security(listener)?.sasl.as_ref()?;
        Some(i32::try_from(sasl.max_receive_bytes).unwrap_or(i32::MAX))
    }

    /// Closes a connection that has not been admitted in time.
    pub(super) fn expire_admission(&mut self, id: ConnId) {
        let Some((_, ip)) = self.origin(id) else { return };
        let phase = match self.admission(id) {
            Admission::Admitted => return,
            Admission::Login if self.node.is_authenticated(id) => return self.set_admission(id, Admission::Admitted),
            Admission::Login => "its SASL login",
            Admission::Handshake => "its TLS handshake",
            Admission::Delayed => "its wait for the connection rate quota",
        };
        tracing::debug!("closed a connection from {ip}: {phase} exceeded connection.authentication.timeout.ms");
        self.executor.metrics.connections_refused += 1;
        self.disconnected.push(id);
    }

    /// Removes a connection from those that are not admitted yet.
    pub(super) fn end_admission(&mut self, id: ConnId) {
        if let Some((listener, ip)) = self.origin(id)
            && let Some(pending) = self.pending.get_mut(&listener)
        {
            pending.remove(ip, id);
        }
    }

    fn begin_handshake(&mut self, id: ConnId, listener: usize, ip: IpAddr) -> io::Result<()> {
        let executor = &mut self.executor;
        let Some(link) = executor.connections.get(id) else { return Ok(()) };
        let session = Session::accept(&executor.tls, listener, Arc::clone(&link.out.socket), ip.to_string())?;
        link.out.transport = Transport::Tls(Box::new(session));
        Ok(())
    }

    fn begin_login(&mut self, id: ConnId, listener: usize) {
        let has_sasl = self.listener_security(listener).is_some_and(|security| security.sasl.is_some());
        self.set_admission(id, if has_sasl { Admission::Login } else { Admission::Admitted });
    }

    fn evict(&mut self, id: Option<ConnId>) {
        if let Some(id) = id {
            tracing::debug!("closed a connection: too many on its listener have not logged in");
            self.executor.metrics.connections_refused += 1;
            self.disconnected.push(id);
        }
    }

    fn set_admission(&mut self, id: ConnId, admission: Admission) {
        let Some(link) = self.executor.connections.get(id) else { return };
        link.admission = admission;
        self.executor.connections.mark_dirty(id);
        if admission == Admission::Admitted {
            self.end_admission(id);
        }
    }

    /// A closed connection counts as admitted, because nothing is left to do for it.
    fn admission(&self, id: ConnId) -> Admission {
        let link = self.executor.connections.at(index_of(id)).filter(|link| link.id == id);
        link.map_or(Admission::Admitted, |link| link.admission)
    }

    /// The listener and the client's address, if the connection is open.
    fn origin(&self, id: ConnId) -> Option<(usize, IpAddr)> {
        let link = self.executor.connections.at(index_of(id)).filter(|link| link.id == id)?;
        Some((self.inbounds.get(index_of(id))?.as_ref()?.peer.listener, link.ip))
    }

    fn listener_security(&self, listener: usize) -> Option<&ListenerSecurity> {
        self.executor.settings.security.listeners.get(listener)
    }
}
