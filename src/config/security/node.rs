//! Reads a node's security settings, and decides which of them a request may change.
//!
//! They come from the configuration file only and need a restart, except for the connection creation rate. So a request
//! can never make a node read a file or a URL, or use another password.

use super::lookup::{Lookup, Source};
use super::{
    AuthorizerSettings, ClientSecurity, Credentials, ListenerSecurity, PrincipalRules, SecuritySettings,
    ZooKeeperSecurity, classes, endpoint, initial_users, sasl, tls, zookeeper,
};
use crate::broker::BrokerSettings;
use crate::change::Layer;
use crate::cluster::ClusterSettings;
use crate::error::{ConfigError, excerpt};
use crate::jaas;
use crate::key::{declared, read};
use crate::listener::{Listener, SecurityProtocol, parse_protocol_map};
use crate::setting::{Use, list};
use crate::table::{self, CONNECTION_RATE, LISTENER_PREFIX};
use crate::values::Values;
use kq_base::types::Millis;
use std::collections::BTreeSet;

const PROTOCOL_MAP: &str = declared!(Broker, "listener.security.protocol.map");
const CONTROLLER_NAMES: &str = declared!(Broker, "controller.listener.names");
const CONTROLLER_MECHANISM: &str = declared!(Broker, "sasl.mechanism.controller.protocol");
const INTER_BROKER_MECHANISM: &str = declared!(Broker, "sasl.mechanism.inter.broker.protocol");
/// Kafka's ACL authorizers for KRaft, for ZooKeeper, and for ZooKeeper before 2.4. They all have the same rules.
const AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];
/// Setting one of these to its present value is Kafka's way to reload a store, so scripts do it after each renewal.
const STORE_SETTINGS: [&str; 4] = [
    declared!(Broker, "ssl.keystore.location"),
    declared!(Broker, "ssl.keystore.type"),
    declared!(Broker, "ssl.truststore.location"),
    declared!(Broker, "ssl.truststore.type"),
];

impl SecuritySettings {
    /// Reads the settings from the values of the configuration file. `listeners` are the client listeners. The connection
    /// creation rates may be dynamic, so they come from `raw`, which returns the text of a setting.
    pub(crate) fn read<'v>(
        values: &Values,
        raw: impl Fn(&str) -> &'v str,
        listeners: &[Listener],
        cluster: &ClusterSettings,
    ) -> Result<SecuritySettings, ConfigError> {
        let broker_rate: i32 = read!(raw, Broker, CONNECTION_RATE)?;
        let source = Source::new(values);
        let mut settings = read_node(&source.lookup(), listeners, cluster)?;

        settings.max_connection_creation_rate = broker_rate;
        for (listener, security) in listeners.iter().chain(&cluster.controller_listeners).zip(&mut settings.listeners) {
            let key = format!("{LISTENER_PREFIX}{}.{CONNECTION_RATE}", listener.name.to_ascii_lowercase());
            security.max_connection_creation_rate = raw(&key).parse().ok();
        }
        Ok(settings)
    }
}

fn read_node(
    lookup: &Lookup<'_>,
    listeners: &[Listener],
    cluster: &ClusterSettings,
) -> Result<SecuritySettings, ConfigError> {
    let all: Vec<&Listener> = listeners.iter().chain(&cluster.controller_listeners).collect();
    let secured: Vec<ListenerSecurity> =
        all.iter().map(|listener| listener_security(lookup, listener)).collect::<Result<_, _>>()?;
    let mut token_options = Vec::new();
    let mut connect =
        |name: &str, protocol: SecurityProtocol, mechanism_setting: &str| -> Result<ClientSecurity, ConfigError> {
            let own = all.iter().position(|listener| listener.name == name).map(|index| &secured[index]);
            let lookup = lookup.for_listener(name);
            let security = connection(&lookup, protocol, mechanism_setting, own)?;
            if let Some(Credentials::OAuth(client)) = &security.sasl {
                token_options.push((client.clone(), endpoint::token_options(&lookup)?));
            }
            Ok(security)
        };
    let inter_broker = listeners.get(cluster.inter_broker_listener).map(|listener| {
        let security = connect(&listener.name, listener.protocol, INTER_BROKER_MECHANISM);
        // A standalone node connects to no other node, so it needs no credentials.
        if cluster.is_cluster() { security } else { Ok(security.unwrap_or_default()) }
    });
    let inter_broker = inter_broker.transpose()?;
    let controller = if cluster.is_cluster() && cluster.zookeeper.is_none() {
        let (name, protocol) = controller_listener(lookup, &all)?;
        connect(&name, protocol, CONTROLLER_MECHANISM)?
    } else {
        inter_broker.clone().unwrap_or_default()
    };
    let seconds = |name: &str| lookup.number::<i32>(name).map(|seconds| Millis::from(seconds) * 1000);
    let users = declared!(Broker, "sasl.scram.initial.users");
    Ok(SecuritySettings {
        listeners: secured,
        inter_broker: inter_broker.unwrap_or_else(|| controller.clone()),
        controller,
        token_options,
        authorizer: authorizer(lookup)?,
        initial_users: initial_users::parse(lookup.text(users)).map_err(|why| lookup.invalid(users, why))?,
        failed_authentication_delay_ms: lookup
            .number(declared!(Broker, "connection.failed.authentication.delay.ms"))?,
        authentication_timeout_ms: lookup.number(declared!(Broker, "connection.authentication.timeout.ms"))?,
        quota_window_count: lookup.number(declared!(Broker, "quota.window.num"))?,
        quota_window_ms: seconds(declared!(Broker, "quota.window.size.seconds"))?,
        controller_quota_window_count: lookup.number(declared!(Broker, "controller.quota.window.num"))?,
        controller_quota_window_ms: seconds(declared!(Broker, "controller.quota.window.size.seconds"))?,
        max_connection_creation_rate: lookup.number(CONNECTION_RATE)?,
        zookeeper: if cluster.zookeeper.is_some() { zookeeper::read(lookup)? } else { ZooKeeperSecurity::default() },
    })
}

fn listener_security(lookup: &Lookup<'_>, listener: &Listener) -> Result<ListenerSecurity, ConfigError> {
    let lookup = lookup.for_listener(&listener.name);
    classes::check(&lookup, classes::PRINCIPAL_BUILDER)?;
    let rules = declared!(Broker, "ssl.principal.mapping.rules");
    Ok(ListenerSecurity {
        tls: listener.protocol.has_tls().then(|| tls::server(&lookup, listener)).transpose()?,
        principal_rules: match listener.protocol {
            SecurityProtocol::Ssl => {
                PrincipalRules::parse(lookup.text(rules)).map_err(|why| lookup.invalid(rules, why))?
            }
            _ => PrincipalRules::default(),
        },
        sasl: listener.protocol.has_sasl().then(|| sasl::server(&lookup, &listener.name)).transpose()?,
        max_connection_creation_rate: None,
    })
}

/// The settings for connecting to a listener of other nodes. `own` is this node's listener of that name, if it has one.
fn connection(
    lookup: &Lookup<'_>,
    protocol: SecurityProtocol,
    mechanism_setting: &str,
    own: Option<&ListenerSecurity>,
) -> Result<ClientSecurity, ConfigError> {
    Ok(ClientSecurity {
        tls: protocol.has_tls().then(|| tls::client(lookup)).transpose()?,
        sasl: protocol.has_sasl().then(|| node_credentials(lookup, mechanism_setting, own)).transpose()?,
    })
}

fn node_credentials(
    lookup: &Lookup<'_>,
    setting: &str,
    own: Option<&ListenerSecurity>,
) -> Result<Credentials, ConfigError> {
    let mechanism = sasl::mechanism(lookup, setting, lookup.text(setting))?;
    if setting == CONTROLLER_MECHANISM && mechanism.is_scram() {
        let why = "SCRAM users are in the metadata log, which is unavailable until the controllers have logged in";
        return Err(lookup.invalid(setting, why).hint("use PLAIN, or an SSL listener with ssl.client.auth=required"));
    }
    if own.and_then(|own| own.sasl.as_ref()).is_some_and(|own| !own.mechanisms.contains(&mechanism)) {
        let error = lookup.invalid(setting, "The listener does not enable this mechanism");
        return Err(error.hint(format!("add it to {}", lookup.key(declared!(Broker, "sasl.enabled.mechanisms")))));
    }
    sasl::credentials(lookup, mechanism)
}

/// The protocol of a listener name in upper case, which need not be a listener of this node.
fn protocol_of(lookup: &Lookup<'_>, name: &str) -> Result<Option<SecurityProtocol>, ConfigError> {
    let map = parse_protocol_map(PROTOCOL_MAP, lookup.text(PROTOCOL_MAP))?;
    let mapped = map.into_iter().find(|(known, _)| known == name).map(|(_, protocol)| protocol);
    Ok(mapped.or_else(|| SecurityProtocol::from_name(name)))
}

/// The name and protocol of the listener on which nodes connect to controllers, which is the first one named.
fn controller_listener(lookup: &Lookup<'_>, all: &[&Listener]) -> Result<(String, SecurityProtocol), ConfigError> {
    let names = list(lookup.text(CONTROLLER_NAMES)).filter(|name| !name.is_empty());
    let names: Vec<String> = names.map(str::to_ascii_uppercase).collect();
    let is_secured = all.iter().any(|listener| listener.protocol != SecurityProtocol::Plaintext);
    for name in &names {
        // As in Kafka, the default of PLAINTEXT applies only to a node without any security.
        if is_secured && protocol_of(lookup, name)?.is_none() {
            let name = excerpt(name);
            let error = lookup.invalid(CONTROLLER_NAMES, format!("No security protocol defined for listener {name}"));
            return Err(error.hint(format!("add {name}:PROTOCOL to {PROTOCOL_MAP}")));
        }
    }
    let first = match names.into_iter().next() {
        Some(first) => first,
        None if is_secured => return Err(lookup.invalid(CONTROLLER_NAMES, "Value must not be empty")),
        None => String::new(),
    };
    let protocol = protocol_of(lookup, &first)?.unwrap_or(SecurityProtocol::Plaintext);
    Ok((first, protocol))
}

fn authorizer(lookup: &Lookup<'_>) -> Result<Option<AuthorizerSettings>, ConfigError> {
    let name = declared!(Broker, "authorizer.class.name");
    let users = declared!(Broker, "super.users");
    let Some(class) = lookup.optional(name) else { return Ok(None) };
    if !AUTHORIZERS.contains(&class) {
        let error = lookup.invalid(name, "kq cannot load Java classes, and would allow every request");
        return Err(error.hint(format!("{} is built in", AUTHORIZERS[0])));
    }
    let principals = lookup.text(users).split(';').map(str::trim).filter(|principal| !principal.is_empty());
    let super_users: BTreeSet<String> = principals.map(str::to_owned).collect();
    if let Some(principal) = super_users.iter().find(|principal| !principal.contains(':')) {
        let error = ConfigError::invalid(users, principal, "Expected a principal in the form Type:name");
        return Err(error.hint("write User:alice;User:bob"));
    }
    Ok(Some(AuthorizerSettings {
        super_users,
        allow_if_no_acl: lookup.boolean(declared!(Broker, "allow.everyone.if.no.acl.found"))?,
    }))
}

impl BrokerSettings {
    /// The keys of security settings that differ from their default and that no listener or connection needs.
    pub(crate) fn unused_security_keys(&self) -> Vec<&str> {
        let source = Source::new(&self.static_values);
        if read_node(&source.lookup(), &self.listeners, &self.cluster).is_err() {
            return Vec::new();
        }
        // Reading the settings marks them as used.
        super::TokenSettings::read(&source.lookup());
        let read_by_other_modules =
            [declared!(Broker, "security.inter.broker.protocol"), jaas::FILE, jaas::SECTIONS, jaas::KRB5_CONF];
        let unused = self.static_values.iter().filter(|&(key, value)| {
            let plain = || table::security_setting(key).filter(|setting| setting.default != Some(value));
            let setting = table::listener_setting(key).map(|(_, setting)| setting).or_else(plain);
            setting.is_some_and(|setting| setting.usage == Use::Effective && setting.name != CONNECTION_RATE)
                && !source.is_used(key)
                && !read_by_other_modules.contains(&key)
        });
        unused.map(|(key, _)| key).collect()
    }

    /// The listener and the plain name, if `key` is a security setting of a listener with TLS or SASL. Like Kafka, kq
    /// stores one broker's dynamic values for other listeners without using them.
    fn secured_listener_setting<'k>(&self, key: &'k str) -> Option<(&'k str, &'static str)> {
        let (scope, setting) = table::listener_setting(key)?;
        let listener = scope.split('.').next()?;
        let source = Source::new(&self.static_values);
        let protocol = protocol_of(&source.lookup(), &listener.to_ascii_uppercase()).ok()??;
        let is_security = setting.usage == Use::Effective && setting.name != CONNECTION_RATE;
        (is_security && protocol != SecurityProtocol::Plaintext).then_some((listener, setting.name))
    }

    /// Refuses a dynamic value for a security setting of a listener, except for one broker's store location or type.
    pub(crate) fn check_security_change(&self, layer: Layer, key: &str) -> Result<(), ConfigError> {
        let is_refused = match layer {
            Layer::Cluster => {
                table::listener_setting(key)
                    .is_some_and(|(_, setting)| setting.name.starts_with("ssl.") || setting.name.starts_with("sasl."))
                    || self.secured_listener_setting(key).is_some()
            }
            _ => self.secured_listener_setting(key).is_some_and(|(_, name)| !STORE_SETTINGS.contains(&name)),
        };
        if is_refused {
            let error = ConfigError::new(format!("Cannot update these configs dynamically: [{}]", excerpt(key)));
            return Err(error.hint("set it in the broker's configuration file and restart"));
        }
        Ok(())
    }

    /// Checks that a dynamic store location or type for this node has the value of its configuration file.
    ///
    /// # Errors
    /// Fails on any other value, since a request must not choose the file that a node reads.
    pub fn check_store_change(&self, key: &str, value: &str) -> Result<(), ConfigError> {
        let setting = self.secured_listener_setting(key).filter(|(_, name)| STORE_SETTINGS.contains(name));
        let Some((listener, name)) = setting else { return Ok(()) };
        let source = Source::new(&self.static_values);
        if source.lookup().for_listener(listener).text(name) == value.trim() {
            return Ok(());
        }
        let why = "It can be set dynamically only to the value in the broker's configuration file";
        Err(ConfigError::invalid(&excerpt(key), value, why).hint("replace the store file, which kqd then reloads"))
    }
}
