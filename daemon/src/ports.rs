//! Binds and starts the HTTP ports: `http.listener` and the schema registry.

use crate::admin;
use crate::http::calls::LoopHandle;
use crate::http::{Authenticator, Server};
use crate::net::listener::{SocketSizes, bind_all};
use crate::registry::{self, TopicSettings};
use crate::tls::Contexts;
use kq::broker::Endpoint;
use kq_config::BrokerSettings;
use kq_config::security::Mechanism;
use kq_security::sasl::TokenValidator;
use rustix::fd::OwnedFd;
use std::io;
use std::sync::Arc;

/// A listening port.
struct Port {
    sockets: Vec<OwnedFd>,
    /// `host:port`, with the port that was chosen for 0.
    address: String,
}

/// The HTTP ports that are turned on.
pub(crate) struct Ports {
    admin: Option<Port>,
    registry: Option<Port>,
}

impl Ports {
    /// # Errors
    /// Returns a one-line message if a port cannot be used.
    pub(crate) fn bind(settings: &BrokerSettings, backlog: i32, warnings: &mut Vec<String>) -> Result<Ports, String> {
        let bind = |(host, port): &(String, u16)| -> Result<Port, String> {
            let bound = bind_all(host, *port, SocketSizes { backlog: Some(backlog), receive: None, send: None })?;
            let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
            Ok(Port { sockets: bound.sockets, address: format!("{host}:{}", bound.port) })
        };
        let registry = settings.schema_registry.as_ref().map(|registry| bind(&registry.address)).transpose();
        let registry = registry.map_err(|why| format!("schema.registry.listener: {why}"))?;
        let admin = match settings.http_listener.as_ref().map(bind).transpose() {
            Ok(port) => port,
            // Kafka configuration files do not set this port, so several brokers on one machine all get the default.
            Err(why) if !settings.explicit.http_listener => {
                warnings.push(format!(
                    "health checks and metrics are disabled: {why} (hint: set http.listener to a free port)"
                ));
                None
            }
            Err(why) => return Err(format!("http.listener: {why}")),
        };
        for (name, listener) in [
            ("schema.registry", settings.schema_registry.as_ref().and_then(|registry| registry.security_listener)),
            ("http", settings.http_security_listener.filter(|_| admin.is_some())),
        ] {
            let sasl = listener.and_then(|index| settings.security.listeners.get(index)?.sasl.as_ref());
            if sasl.is_some_and(|sasl| !has_http_login(&sasl.mechanisms, sasl.plain_users.len())) {
                warnings.push(format!(
                    "no user can log in to {name}.listener: HTTP needs PLAIN users, SCRAM or OAUTHBEARER \
                     (hint: set {name}.security.listener to a listener that has one of them)"
                ));
            }
        }
        Ok(Ports { admin, registry })
    }

    /// The address for health checks and metrics.
    pub(crate) fn admin_address(&self) -> Option<String> {
        self.admin.as_ref().map(|port| port.address.clone())
    }

    /// The URL of the schema registry. A wildcard address is replaced by the advertised host.
    pub(crate) fn registry_url(&self, settings: &BrokerSettings, endpoints: &[Endpoint]) -> Option<String> {
        let listener = settings.schema_registry.as_ref()?.security_listener;
        let has_tls = listener.is_some_and(|index| settings.security.listeners[index].tls.is_some());
        let (host, port) = self.registry.as_ref()?.address.rsplit_once(':')?;
        let advertised = &listener.and_then(|index| endpoints.get(index)).or(endpoints.first())?.host;
        let host = match host {
            "" | "0.0.0.0" | "[::]" if advertised.contains(':') => format!("[{advertised}]"),
            "" | "0.0.0.0" | "[::]" => advertised.clone(),
            host => host.to_owned(),
        };
        Some(format!("http{}://{host}:{port}", if has_tls { "s" } else { "" }))
    }

    /// Serves the ports until the result is dropped. Requests wait for the event loop to start.
    pub(crate) fn serve(
        self,
        settings: &Arc<BrokerSettings>,
        endpoints: &[Endpoint],
        (tls, validator): (&Arc<Contexts>, Option<&Arc<dyn TokenValidator>>),
        event_loop: &LoopHandle,
    ) -> io::Result<Vec<Server>> {
        let logins = |port: &'static str, listener: Option<usize>| {
            Authenticator::new(port, settings, listener, validator.cloned(), event_loop.clone())
        };
        let tls = |listener: Option<usize>| listener.map(|index| (Arc::clone(tls), index));
        let mut servers = Vec::new();
        if let Some(port) = self.admin {
            let listener = settings.http_security_listener;
            let router = admin::http::router(event_loop.clone(), listener.map(|index| logins("http", Some(index))));
            servers.push(Server::start(port.sockets, router, admin::http::LIMITS, tls(listener))?);
        }
        if let (Some(port), Some(registry)) = (self.registry, &settings.schema_registry) {
            let own = endpoints.get(settings.cluster.inter_broker_listener).ok_or(io::ErrorKind::AddrNotAvailable)?;
            let own_address = (own.host.clone(), own.port);
            let listener = registry.security_listener;
            let topic = TopicSettings { name: registry.topic.clone(), broker: Arc::clone(settings), own_address };
            let router = registry::start(topic, logins("schema.registry", listener), event_loop.clone())?;
            servers.push(Server::start(port.sockets, router, registry::LIMITS, tls(listener))?);
        }
        Ok(servers)
    }
}

/// Whether a SASL listener has a login that works over HTTP. SCRAM users can be added while the broker runs.
fn has_http_login(mechanisms: &[Mechanism], plain_users: usize) -> bool {
    plain_users > 0 || mechanisms.iter().any(|it| it.is_scram() || *it == Mechanism::OAuthBearer)
}

#[cfg(test)]
mod tests {
    use super::{Mechanism, has_http_login};

    #[test]
    fn kerberos_alone_gives_no_http_login() {
        assert!(!has_http_login(&[Mechanism::Gssapi], 0));
        assert!(has_http_login(&[Mechanism::Gssapi, Mechanism::Plain], 1));
        assert!(has_http_login(&[Mechanism::Gssapi, Mechanism::ScramSha256], 0));
    }
}
