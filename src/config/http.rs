//! The settings of what kqd does over HTTP: the schema registry, the TLS and logins of its ports, and the export of
//! client metrics.

use super::broker::BrokerSettings;
use super::error::ConfigError;
use super::key::declared;
use super::listener::{SecurityProtocol, split_host_port};

const REGISTRY_LISTENER: &str = declared!(Broker, "schema.registry.listener");
const REGISTRY_SECURITY: &str = declared!(Broker, "schema.registry.security.listener");
const REGISTRY_TOPIC: &str = declared!(Broker, "schema.registry.topic");
const HTTP_SECURITY: &str = declared!(Broker, "http.security.listener");
const OTLP_ENDPOINT: &str = declared!(Broker, "telemetry.otlp.endpoint");
const OTLP_AUTHORIZATION: &str = declared!(Broker, "telemetry.otlp.authorization");
const TOPIC_BYTES_MAX: usize = 249;

/// The settings of a broker that serves the schema registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistrySettings {
    /// `schema.registry.listener`. An empty host means all interfaces.
    pub address: (String, u16),
    /// The index of the listener whose TLS and logins the registry uses.
    pub security_listener: Option<usize>,
    /// `schema.registry.topic`.
    pub topic: String,
}

impl BrokerSettings {
    /// Checks the collector's URL, and fills the fields that refer to the node's listeners.
    pub(super) fn read_http(&mut self) -> Result<(), ConfigError> {
        self.otlp_endpoint.as_deref().map_or(Ok(()), check_otlp_endpoint)?;
        self.http_security_listener = self.security_listener(HTTP_SECURITY, None)?;
        self.schema_registry = self.read_registry()?;
        Ok(())
    }

    fn trimmed(&self, name: &str) -> &str {
        self.value(name).unwrap_or_default().trim()
    }

    fn read_registry(&self) -> Result<Option<RegistrySettings>, ConfigError> {
        let text = self.trimmed(REGISTRY_LISTENER);
        if text.is_empty() || self.listeners.is_empty() {
            return Ok(None);
        }
        let address = split_host_port(text).ok_or_else(|| {
            ConfigError::invalid(REGISTRY_LISTENER, text, "Expected host:port").hint("write 127.0.0.1:8081 or :8081")
        })?;
        let topic = self.trimmed(REGISTRY_TOPIC);
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if matches!(topic, "" | "." | "..") || topic.len() > TOPIC_BYTES_MAX || !topic.chars().all(is_legal) {
            return Err(ConfigError::invalid(REGISTRY_TOPIC, topic, "Not a valid topic name"));
        }
        // A broker that protects its records does not leave their schemas open by default.
        let secured =
            (0..self.listeners.len()).filter(|at| self.listeners[*at].protocol != SecurityProtocol::Plaintext);
        let default = secured.min_by_key(|at| self.cluster.is_cluster() && *at == self.cluster.inter_broker_listener);
        let security_listener = self.security_listener(REGISTRY_SECURITY, default)?;
        Ok(Some(RegistrySettings { address, security_listener, topic: topic.to_owned() }))
    }

    fn security_listener(&self, setting: &str, default: Option<usize>) -> Result<Option<usize>, ConfigError> {
        let name = self.trimmed(setting);
        let all = || self.listeners.iter().chain(&self.cluster.controller_listeners);
        match all().position(|listener| listener.name.eq_ignore_ascii_case(name)) {
            Some(index) => Ok(Some(index)),
            None if name.is_empty() => Ok(default),
            None if name.eq_ignore_ascii_case("none") => Ok(None),
            None => {
                let names: Vec<&str> = all().map(|listener| listener.name.as_str()).collect();
                let error = ConfigError::invalid(setting, name, "This node has no such listener");
                Err(error.hint(format!("choose {} or none", names.join(", "))))
            }
        }
    }
}

/// The errors do not quote the URL, which may hold a password.
fn check_otlp_endpoint(url: &str) -> Result<(), ConfigError> {
    if url.contains('@') {
        return Err(ConfigError::new(format!("{OTLP_ENDPOINT} must not contain a user or password"))
            .hint(format!("set {OTLP_AUTHORIZATION}")));
    }
    match url.split_once("://") {
        Some(("http" | "https", rest)) if rest.starts_with(|c: char| c.is_alphanumeric() || c == '[') => Ok(()),
        _ => {
            Err(ConfigError::new(format!("{OTLP_ENDPOINT} is not an http or https URL")).hint("write http://HOST:4318"))
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{BrokerSettings, parse_properties};

    fn load(text: &str) -> Result<BrokerSettings, String> {
        let entries = parse_properties(text).unwrap();
        BrokerSettings::load(&entries).map(|(settings, _)| settings).map_err(|error| error.to_string())
    }

    const SECURED: &str = "listeners=PLAINTEXT://:1,SASL_PLAINTEXT://:2\nsasl.enabled.mechanisms=SCRAM-SHA-256\n\
                           schema.registry.listener=:8081\n";

    #[test]
    fn the_registry_is_secured_like_the_broker_unless_told_otherwise() {
        assert_eq!(load("").unwrap().schema_registry, None);
        let registry = |more: &str| load(&format!("{SECURED}{more}")).unwrap().schema_registry.unwrap();
        let default = registry("");
        assert_eq!(default.address, (String::new(), 8081));
        assert_eq!((default.security_listener, default.topic.as_str()), (Some(1), "_schemas"));
        assert_eq!(registry("schema.registry.security.listener=plaintext").security_listener, Some(0));
        assert_eq!(registry("schema.registry.security.listener=none").security_listener, None);
        assert_eq!(registry("schema.registry.topic=old").topic, "old");
    }

    #[test]
    fn the_http_port_is_secured_only_on_request() {
        assert_eq!(load(SECURED).unwrap().http_security_listener, None);
        let secured = load(&format!("{SECURED}http.security.listener=SASL_PLAINTEXT")).unwrap();
        assert_eq!(secured.http_security_listener, Some(1));
    }

    #[test]
    fn a_wrong_value_is_refused() {
        for (line, expected) in [
            ("schema.registry.listener=8081", "Expected host:port"),
            ("schema.registry.topic=a b", "Not a valid topic name"),
            ("schema.registry.security.listener=SSL", "choose PLAINTEXT, SASL_PLAINTEXT or none"),
            ("http.security.listener=SSL", "This node has no such listener"),
        ] {
            let error = load(&format!("{SECURED}{line}")).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn the_collector_is_an_http_url_without_credentials() {
        let settings = load("telemetry.otlp.endpoint=https://c/x\ntelemetry.otlp.authorization=Bearer t").unwrap();
        assert_eq!(settings.otlp_endpoint.as_deref(), Some("https://c/x"));
        assert_eq!(settings.otlp_authorization.unwrap().expose(), "Bearer t");
        for url in ["c:4318", "grpc://c:4317", "http://", "http://:4318", "http://user:hunter2@c"] {
            let error = load(&format!("telemetry.otlp.endpoint={url}")).unwrap_err();
            assert!(error.contains("telemetry.otlp.endpoint") && !error.contains("hunter2"), "{error}");
        }
    }
}
