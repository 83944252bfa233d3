//! Parses listeners (`NAME://host:port`) and their security protocols.

use super::error::ConfigError;
use super::key::declared;
use super::setting::list;
use std::net::{IpAddr, Ipv6Addr};

/// A listener's security protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityProtocol {
    /// No encryption or authentication.
    Plaintext,
    /// TLS.
    Ssl,
    /// SASL without encryption.
    SaslPlaintext,
    /// SASL over TLS.
    SaslSsl,
}

impl SecurityProtocol {
    /// The protocol's name in Kafka configs.
    pub fn name(self) -> &'static str {
        match self {
            SecurityProtocol::Plaintext => "PLAINTEXT",
            SecurityProtocol::Ssl => "SSL",
            SecurityProtocol::SaslPlaintext => "SASL_PLAINTEXT",
            SecurityProtocol::SaslSsl => "SASL_SSL",
        }
    }

    /// Whether connections are encrypted.
    pub fn has_tls(self) -> bool {
        matches!(self, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    /// Whether clients log in with SASL.
    pub(crate) fn has_sasl(self) -> bool {
        matches!(self, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }

    /// Looks up a protocol by its name, in any case.
    pub fn from_name(name: &str) -> Option<SecurityProtocol> {
        use SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};
        [Plaintext, Ssl, SaslPlaintext, SaslSsl].into_iter().find(|p| p.name().eq_ignore_ascii_case(name))
    }
}

/// A bound or advertised listener address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The listener's name, in upper case.
    pub name: String,
    /// The listener's security protocol.
    pub protocol: SecurityProtocol,
    /// The host, without brackets around IPv6. Empty means all interfaces or, if advertised, this machine's hostname.
    pub host: String,
    /// The port, or 0 to let the OS choose a free one.
    pub port: u16,
}

impl Listener {
    /// `NAME://host:port`, with brackets around IPv6.
    pub fn url(&self) -> String {
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        format!("{}://{host}:{}", self.name, self.port)
    }
}

/// Parses `listener.security.protocol.map`, a list of `NAME:PROTOCOL` pairs.
///
/// # Errors
/// Fails on a pair without a colon or an unknown protocol.
pub(crate) fn parse_protocol_map(setting: &str, text: &str) -> Result<Vec<(String, SecurityProtocol)>, ConfigError> {
    let mut map = Vec::new();
    for pair in list(text).filter(|pair| !pair.is_empty()) {
        let known = pair.split_once(':').and_then(|(name, protocol)| {
            Some((name.trim().to_ascii_uppercase(), SecurityProtocol::from_name(protocol.trim())?))
        });
        let Some(entry) = known else {
            return Err(ConfigError::invalid(setting, pair, "Expected NAME:PROTOCOL")
                .hint("the protocols are PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL"));
        };
        map.push(entry);
    }
    Ok(map)
}

/// Parses a list of listeners. `setting` is the name used in errors.
///
/// # Errors
/// Fails on an entry that is not `NAME://host:port`, a name without a protocol, or a duplicate name or bound address.
pub(crate) fn parse_listeners(
    setting: &str,
    text: &str,
    protocols: &[(String, SecurityProtocol)],
) -> Result<Vec<Listener>, ConfigError> {
    let mut listeners: Vec<Listener> = Vec::new();
    for item in list(text).filter(|item| !item.is_empty()) {
        let bad = |why: &str| {
            ConfigError::invalid(setting, item, why).hint("use a comma-separated list of PLAINTEXT://host:port")
        };
        let (name, address) = item.split_once("://").ok_or_else(|| bad("Expected NAME://host:port"))?;
        let name = name.trim().to_ascii_uppercase();
        let (host, port) = split_host_port(address).ok_or_else(|| bad("Expected NAME://host:port"))?;
        let mapped = protocols.iter().find(|(known, _)| *known == name).map(|(_, protocol)| *protocol);
        let protocol = match mapped {
            Some(protocol) => protocol,
            None => SecurityProtocol::from_name(&name).ok_or_else(|| {
                ConfigError::invalid(setting, item, format!("No security protocol defined for listener {name}"))
                    .hint(format!("add {name}:PLAINTEXT to listener.security.protocol.map"))
            })?,
        };
        if listeners.iter().any(|other| other.name == name) {
            return Err(bad("Each listener must have a different name"));
        }
        let taken = |other: &&Listener| other.port == port && port != 0 && other.host == host;
        if setting == declared!(Broker, "listeners")
            && let Some(other) = listeners.iter().find(taken)
        {
            return Err(bad(&format!("Listener {} already uses this host and port", other.name)));
        }
        listeners.push(Listener { name, protocol, host, port });
    }
    Ok(listeners)
}

/// Whether an address can only be reached from this machine.
pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

/// Splits `host:port`, `[ipv6]:port`, `ipv6:port` or `:port` into the host (without brackets) and the port.
pub fn split_host_port(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.trim().rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?,
        None if host.contains(':') && host.parse::<Ipv6Addr>().is_err() => return None,
        None => host,
    };
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':' | '%');
    let digits = !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit());
    (host.chars().all(plain) && digits).then_some(())?;
    Some((host.to_owned(), port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::{SecurityProtocol, parse_listeners, parse_protocol_map, split_host_port};

    #[test]
    fn all_listener_address_forms_are_parsed() {
        let got = parse_listeners(
            "listeners",
            "PLAINTEXT://:9092, inside://[::1]:9093,SSL://a.b:0",
            &[("INSIDE".into(), SecurityProtocol::Plaintext)],
        );
        let got = got.expect("all good");
        assert_eq!(
            got.iter().map(|l| l.url()).collect::<Vec<_>>(),
            ["PLAINTEXT://:9092", "INSIDE://[::1]:9093", "SSL://a.b:0"]
        );
        assert_eq!(got[1].host, "::1");
        assert_eq!(got[2].protocol, SecurityProtocol::Ssl);
    }

    #[test]
    fn invalid_listeners_are_rejected() {
        let why = |text| parse_listeners("listeners", text, &[]).expect_err("bad").to_string();
        assert!(why("localhost:9092").contains("Expected NAME://host:port"));
        assert!(why("PLAINTEXT://localhost").contains("Expected NAME://host:port"));
        assert!(why("PLAINTEXT://localhost:70000").contains("Expected NAME://host:port"));
        assert!(why("PLAINTEXT://a b:1").contains("Expected"));
        assert!(why("FOO://:1").contains("listener.security.protocol.map"));
        assert!(why("SSL://:1,SSL://:2").contains("different name"));
        assert!(why("SSL://:1,PLAINTEXT://:1").contains("already uses"));
        assert!(parse_listeners("advertised.listeners", "SSL://a:1,PLAINTEXT://a:1", &[]).is_ok());
        assert!(parse_protocol_map("m", "A:B").expect_err("bad").to_string().contains("SASL_SSL"));
    }

    #[test]
    fn hosts_and_ports() {
        assert_eq!(split_host_port("127.0.0.1:9644"), Some(("127.0.0.1".into(), 9644)));
        assert_eq!(split_host_port(":1"), Some((String::new(), 1)));
        assert_eq!(split_host_port("::1:9"), Some(("::1".into(), 9)));
        assert_eq!(split_host_port("::1"), None);
        assert_eq!(split_host_port("h:+9"), None);
        assert_eq!(split_host_port("[::1:9"), None);
    }
}
