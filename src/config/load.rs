//! Builds the broker settings from the entries of a configuration file and reports all of their problems.

use super::broker::BrokerSettings;
use super::error::{ConfigError, excerpt, name_excerpt};
use super::key::declared;
use super::listener::{is_loopback, split_host_port};
use super::nearest::nearest;
use super::parse::Entry;
use super::provider::{PROVIDERS, is_provider_setting};
use super::remote::check_store;
use super::roles::Roles;
use super::setting::{Use, list};
use super::table::{self, KnownName};
use super::values::Values;
use super::{guard_rails, topic};
use std::collections::BTreeMap;

const ALLOW_EVERYONE_IF_NO_ACL_FOUND: &str = declared!(Broker, "allow.everyone.if.no.acl.found");
const BROKER_ID: &str = declared!(Broker, "broker.id");
const NODE_ID: &str = declared!(Broker, "node.id");
const PROCESS_ROLES: &str = declared!(Broker, "process.roles");
const SASL_JAAS_CONFIG: &str = declared!(Broker, "sasl.jaas.config");
const SSL_CLIENT_AUTH: &str = declared!(Broker, "ssl.client.auth");
const SUPER_USERS: &str = declared!(Broker, "super.users");

/// Upper limit for the derived `offsets.topic.replication.factor` of a cluster (Kafka's default).
const OFFSETS_REPLICAS_MAX: usize = 3;
/// The replication factor and minimum ISR settings of `__transaction_state` and `__share_group_state`.
pub(super) const STATE_LOGS: [[&str; 2]; 2] = [
    [declared!(Broker, "transaction.state.log.replication.factor"), declared!(Broker, "transaction.state.log.min.isr")],
    [
        declared!(Broker, "share.coordinator.state.topic.replication.factor"),
        declared!(Broker, "share.coordinator.state.topic.min.isr"),
    ],
];
/// The derived minimum ISR of a state log with more replicas than this (Kafka's default).
const STATE_LOG_MIN_ISR: i16 = 2;
/// Checking stops after this many problems, because such a file is probably not a broker configuration.
const PROBLEMS_MAX: usize = 500;
/// The forms of `listeners` and `advertised.listeners` before Kafka 3.0.
const LEGACY_ADDRESS: [&str; 4] = [
    declared!(Broker, "host.name"),
    declared!(Broker, "port"),
    declared!(Broker, "advertised.host.name"),
    declared!(Broker, "advertised.port"),
];
/// Settings for classes that restrict clients, each with the consequence of ignoring it.
const GUARDS: [(&str, &str); 2] = [
    (declared!(Broker, "create.topic.policy.class.name"), "kq cannot load Java classes, and would allow every topic"),
    (declared!(Broker, "alter.config.policy.class.name"), "kq cannot load Java classes, and would allow every change"),
];
/// Parts of the names of security and listener settings. Ignoring a misspelled one could expose the broker.
const CRITICAL: [&str; 11] = [
    "listener",
    declared!(Broker, "host.name"),
    "ssl.",
    "sasl.",
    "security.",
    "authorizer",
    "principal",
    SUPER_USERS,
    ".acl",
    "policy.class",
    "delegation.token",
];

/// The outcome of checking a configuration.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The settings, if there is no error.
    pub settings: Option<BrokerSettings>,
    /// Problems that prevent the broker from starting.
    pub errors: Vec<ConfigError>,
    /// Problems that the operator should review.
    pub warnings: Vec<ConfigError>,
    /// Log messages about ignored settings and derived values.
    pub notes: Vec<String>,
}

impl Report {
    /// Reports a security setting that nothing reads.
    fn add_unused(&mut self, entry: &Entry) {
        let name = excerpt(&entry.key);
        let scope = table::listener_setting(&entry.key).map_or("", |(scope, _)| scope);
        if scope.bytes().any(|byte| byte.is_ascii_uppercase()) {
            let warning = ConfigError::new(format!("{name} is ignored, as it is in Kafka"));
            self.warnings.push(warning.hint("write the listener and the mechanism in lower case"));
            return;
        }
        let why = match entry.key.as_str() {
            SASL_JAAS_CONFIG => "a broker needs the prefix listener.name.<listener>.<mechanism>.",
            SSL_CLIENT_AUTH => "it applies to SSL listeners, and SASL_SSL needs the prefix listener.name.<listener>.",
            SUPER_USERS | ALLOW_EVERYONE_IF_NO_ACL_FOUND => "authorizer.class.name is not set",
            _ => "no listener or connection of this node needs it",
        };
        self.notes.push(format!("line {}: {name} is accepted and not used: {why}", entry.line));
    }
}

impl BrokerSettings {
    /// Builds the settings from a file's entries, along with messages to log. Unknown names are errors.
    ///
    /// # Errors
    /// Returns the first of [`Report::errors`].
    pub fn load(entries: &[Entry]) -> Result<(BrokerSettings, Vec<String>), ConfigError> {
        let mut report = BrokerSettings::check(entries, |_| false);
        report.notes.extend(report.warnings.iter().map(ConfigError::to_string));
        match report.settings {
            Some(settings) => Ok((settings, report.notes)),
            None => Err(report.errors.remove(0)),
        }
    }

    /// Checks all entries, whose config providers are already resolved. An unknown name is only a warning, as in Kafka,
    /// if its entry `may_be_unknown` and it does not resemble a security or listener setting.
    pub fn check(entries: &[Entry], may_be_unknown: impl Fn(&Entry) -> bool) -> Report {
        let mut report = Report::default();
        let mut last: BTreeMap<&str, &Entry> = BTreeMap::new();
        for entry in entries {
            if let Some(before) = last.insert(&entry.key, entry).filter(|_| report.notes.len() < PROBLEMS_MAX) {
                let name = name_excerpt(&entry.key);
                report.notes.push(format!("line {}: {name} overrides the value on line {}", entry.line, before.line));
            }
        }
        let providers = last.get(PROVIDERS).map_or("", |entry| &entry.value);
        let mut values = Values::default();
        for entry in entries.iter().filter(|entry| std::ptr::eq(*entry, last[entry.key.as_str()])) {
            if report.errors.len() + report.warnings.len() >= PROBLEMS_MAX {
                report
                    .errors
                    .push(ConfigError::new("too many problems; is this a broker configuration?").at(entry.line));
                return report;
            }
            let Some(known) = table::known(&entry.key) else {
                let (problem, is_critical) = unknown(&entry.key);
                let is_error = is_critical || !may_be_unknown(entry);
                (if is_error { &mut report.errors } else { &mut report.warnings }).push(problem.at(entry.line));
                continue;
            };
            match check_entry(entry, known, providers) {
                Ok(why) => {
                    let is_replaced = LEGACY_ADDRESS.contains(&entry.key.as_str())
                        && last.contains_key(declared!(Broker, "listeners"));
                    if let Some(why) = why.or(is_replaced.then_some("listeners is set")) {
                        let name = excerpt(&entry.key);
                        report.notes.push(format!("line {}: {name} is accepted and not used: {why}", entry.line));
                    }
                    values.insert(entry.key.clone(), entry.value.trim());
                }
                Err(error) => report.errors.push(error.at(entry.line)),
            }
        }
        // If one of these is invalid, the cross-setting checks would report spurious errors.
        let is_identity =
            |error: &ConfigError| matches!(error.name.as_deref(), Some(NODE_ID | BROKER_ID | PROCESS_ROLES));
        if report.errors.iter().any(is_identity) {
            return report;
        }
        report.warnings.extend(default_listeners(&mut values));
        let replicated = derive_offsets_replication_factor(&mut values);
        let state_logs = STATE_LOGS.map(|names| derive_state_log_replication(&mut values, names));
        let at_line = |error: ConfigError| match error.name.as_deref().and_then(|name| last.get(name)) {
            Some(entry) => error.at(entry.line),
            None => error,
        };
        report.errors.extend(unify_node_id(&mut values).err().map(at_line));
        match BrokerSettings::from_static(values) {
            Ok(settings) => {
                report.notes.extend(settings.cluster.notes());
                report.notes.extend(replicated);
                report.notes.extend(state_logs.into_iter().flatten());
                report.notes.extend(settings.controller_notes());
                for entry in settings.unused_security_keys().into_iter().filter_map(|key| last.get(key)) {
                    report.add_unused(entry);
                }
                match check_store(&settings) {
                    Ok(warnings) => report.warnings.extend(warnings),
                    Err(error) => report.errors.push(at_line(error)),
                }
                report.settings = report.errors.is_empty().then_some(settings);
            }
            Err(errors) => report.errors.extend(errors.into_iter().map(at_line)),
        }
        report
    }
}

/// Whether a broker setting has an effect, in which case its value must be resolvable.
pub fn is_used(name: &str) -> bool {
    matches!(table::known(name), Some(KnownName::Setting(setting)) if setting.usage == Use::Effective)
}

/// Returns the error for an unknown name, and whether the name resembles a security or listener setting.
fn unknown(name: &str) -> (ConfigError, bool) {
    let problem = ConfigError::new(format!("unknown setting {}", name_excerpt(name)));
    match nearest(name, table::all().map(|setting| setting.name)) {
        Some(near) => (problem.hint(format!("did you mean {near}?")), CRITICAL.iter().any(|part| near.contains(part))),
        None if topic::find(name).is_some() => {
            (problem.hint(format!("it is a topic config: kq config set --entity topic NAME {name}=...")), false)
        }
        None => (problem.hint("config/server.toml lists every setting"), false),
    }
}

/// The error for a listener's setting whose name is close to that of a security setting. Ignoring a misspelled
/// `ssl.client.auth`, for example, would admit clients without a certificate.
fn misspelled_listener_setting(key: &str) -> Option<ConfigError> {
    /// A listener's name and a mechanism precede the setting, and the name may contain dots.
    const SCOPE_PARTS_MAX: usize = 4;
    let rest = key.strip_prefix(table::LISTENER_PREFIX)?;
    let suffixes = rest.match_indices('.').take(SCOPE_PARTS_MAX).map(|(at, _)| &rest[at + 1..]);
    let mut unknown = suffixes.take_while(|suffix| table::find(suffix).is_none());
    let near = unknown.find_map(|suffix| nearest(suffix, table::security_settings().map(|setting| setting.name)))?;
    Some(ConfigError::new(format!("unknown setting {}", name_excerpt(key))).hint(format!("did you mean {near}?")))
}

/// Checks a value. Returns the reason if the setting has no effect.
fn check_entry(entry: &Entry, known: KnownName, providers: &str) -> Result<Option<&'static str>, ConfigError> {
    const STORE_KEYS: [&str; 2] = [
        declared!(Broker, "remote.log.storage.access.key.id"),
        declared!(Broker, "remote.log.storage.secret.access.key"),
    ];
    let shown = if table::is_sensitive(&entry.key) { "[hidden]" } else { entry.value.as_str() };
    let invalid = |why| ConfigError::invalid(&excerpt(&entry.key), shown, why);
    if let Some((_, why)) = GUARDS.iter().find(|(name, _)| *name == entry.key && !entry.value.trim().is_empty()) {
        return Err(invalid(*why).hint(format!(
            "remove the line, and use {} or the topic config {} instead",
            guard_rails::LIMITS.join(", "),
            guard_rails::PROTECTION
        )));
    }
    let is_reference =
        || entry.value.contains("${") && list(providers).any(|name| entry.value.contains(&format!("${{{name}:")));
    match known {
        _ if is_provider_setting(&entry.key) => Ok(None),
        KnownName::Prefix(why) => misspelled_listener_setting(&entry.key).map_or(Ok(Some(why)), Err),
        KnownName::Setting(setting) => match setting.usage {
            Use::Accepted(why) if is_reference() => Ok(Some(why)),
            Use::Accepted(why) => setting.check(&entry.value).map(|()| Some(why)),
            // Only kqd and the agent on its host read the store's keys, and both resolve references first.
            Use::Effective if is_reference() && !STORE_KEYS.contains(&setting.name) => {
                Err(invalid("config providers are not resolved here").hint("use a literal value"))
            }
            Use::Effective => setting.check(&entry.value).map(|()| None),
        },
    }
}

/// Derives `listeners` if the file does not set it. The broker binds to loopback unless other settings imply remote
/// access. In that case it binds as Kafka does and returns a warning.
fn default_listeners(values: &mut Values) -> Option<ConfigError> {
    if values.get(declared!(Broker, "listeners")).is_some() {
        return None;
    }
    let configured = |name: &str| values.get(name).filter(|value| !value.is_empty()).map(str::to_owned);
    let [host, port, advertised_host, advertised_port] = LEGACY_ADDRESS.map(configured);
    let names_remote_host = |name: &&str| {
        let servers = values.get(name).unwrap_or_default().split('/').next().unwrap_or_default();
        let mut servers = list(servers).map(|server| server.rsplit('@').next().unwrap_or(server));
        servers.any(|at| !at.is_empty() && !is_loopback(&split_host_port(at).map_or(at.to_owned(), |(host, _)| host)))
    };
    let advertised = [
        declared!(Broker, "advertised.listeners"),
        declared!(Broker, "advertised.host.name"),
        declared!(Broker, "advertised.port"),
    ]
    .into_iter();
    let remote = [
        declared!(Broker, "zookeeper.connect"),
        declared!(Broker, "controller.quorum.voters"),
        declared!(Broker, "controller.quorum.bootstrap.servers"),
    ]
    .into_iter();
    let sign = advertised.filter(|name| configured(name).is_some()).chain(remote.filter(names_remote_host)).next();
    if sign.is_none() && host.is_none() && port.is_none() {
        return None;
    }
    let url = |host: &str, port: &str| match host.contains(':') && !host.starts_with('[') {
        true => format!("PLAINTEXT://[{host}]:{port}"),
        false => format!("PLAINTEXT://{host}:{port}"),
    };
    let bind_host = host.as_deref().unwrap_or(if sign.is_some() { "" } else { "127.0.0.1" });
    let port = port.as_deref().unwrap_or("9092");
    if configured(declared!(Broker, "advertised.listeners")).is_none()
        && (advertised_host.is_some() || advertised_port.is_some())
    {
        let advertised =
            url(advertised_host.as_deref().unwrap_or(bind_host), advertised_port.as_deref().unwrap_or(port));
        values.insert(declared!(Broker, "advertised.listeners"), advertised);
    }
    values.insert(declared!(Broker, "listeners"), url(bind_host, port));
    (!is_loopback(bind_host)).then(|| {
        let (cause, scope) = match &host {
            Some(host) => (declared!(Broker, "host.name"), excerpt(host)),
            None => (sign.unwrap_or_default(), "all interfaces".to_owned()),
        };
        ConfigError::new(format!(
            "{cause} is set and listeners is not, so kqd listens on {scope}, port {port}; clients are not authenticated"
        ))
        .hint("set listeners to an address that only trusted machines can reach")
    })
}

/// Makes `node.id` and `broker.id` equal. As in Kafka, they are synonyms.
fn unify_node_id(values: &mut Values) -> Result<(), ConfigError> {
    let node = values.get(NODE_ID).map(str::to_owned);
    let broker = values.get(BROKER_ID).filter(|id| !id.starts_with('-')).map(str::to_owned);
    match (node, broker) {
        (Some(node), Some(broker)) if node != broker => {
            Err(ConfigError::invalid(BROKER_ID, &broker, format!("It must equal node.id, which is {node}"))
                .hint("remove broker.id"))
        }
        (Some(node), _) => {
            values.insert(BROKER_ID, node);
            Ok(())
        }
        (None, Some(broker)) => {
            values.insert(NODE_ID, broker);
            Ok(())
        }
        (None, None) => Ok(()),
    }
}

/// Derives `offsets.topic.replication.factor` for a cluster if the file does not set it. Returns a message to log.
fn derive_offsets_replication_factor(values: &mut Values) -> Option<String> {
    let name = declared!(Broker, "offsets.topic.replication.factor");
    let count = |name: &str| list(values.get(name).unwrap_or_default()).count();
    let voters = count(declared!(Broker, "controller.quorum.voters"));
    let servers = count(declared!(Broker, "controller.quorum.bootstrap.servers"));
    let (from, voters) = match voters {
        0 => (declared!(Broker, "controller.quorum.bootstrap.servers"), servers),
        voters => (declared!(Broker, "controller.quorum.voters"), voters),
    };
    let ensemble = values.get(declared!(Broker, "zookeeper.connect")).is_some_and(|connect| !connect.is_empty());
    let roles = Roles::read(values.get(PROCESS_ROLES).unwrap_or_default());
    if (voters < 2 && !ensemble && roles.controller) || values.get(name).is_some() || !roles.broker {
        return None;
    }
    if ensemble || !roles.controller {
        values.insert(name, OFFSETS_REPLICAS_MAX.to_string());
        let why = if ensemble { "zookeeper.connect is set" } else { "the number of brokers is not known in advance" };
        return Some(format!("{name} is {OFFSETS_REPLICAS_MAX}: {why}"));
    }
    let factor = voters.min(OFFSETS_REPLICAS_MAX);
    values.insert(name, factor.to_string());
    Some(format!("{name} is {factor}: {from} has {voters} nodes"))
}

/// Derives the replication factor and minimum ISR of a state log if the file does not set them. Returns messages to
/// log. The topic gets as many replicas as `__consumer_offsets`, so its coordinator works wherever groups do.
fn derive_state_log_replication(values: &mut Values, [factor, min_isr]: [&str; 2]) -> Vec<String> {
    let offsets = declared!(Broker, "offsets.topic.replication.factor");
    let number = |values: &Values, name: &str| values.get(name).and_then(|text| text.parse::<i16>().ok()).unwrap_or(1);
    let mut notes = Vec::new();
    if !Roles::read(values.get(PROCESS_ROLES).unwrap_or_default()).broker {
        return notes;
    }
    let replicas = number(values, offsets);
    if values.get(factor).is_none() && replicas > 1 {
        values.insert(factor, replicas.to_string());
        notes.push(format!("{factor} is {replicas}: it follows {offsets}"));
    }
    // With two replicas, requiring both would stop all writes whenever one broker restarts.
    let replicas = number(values, factor);
    if values.get(min_isr).is_none() && replicas > STATE_LOG_MIN_ISR {
        values.insert(min_isr, STATE_LOG_MIN_ISR.to_string());
        notes.push(format!("{min_isr} is {STATE_LOG_MIN_ISR}: the topic has {replicas} replicas"));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_properties;

    fn check(text: &str) -> Report {
        BrokerSettings::check(&parse_properties(text).unwrap(), |_| true)
    }

    fn lines(problems: &[ConfigError]) -> Vec<usize> {
        problems.iter().filter_map(|problem| problem.line).collect()
    }

    #[test]
    fn unknown_keys_warn_and_the_last_value_counts() {
        let report =
            check("num.partitions=x\nconfluent.balancer.enable=false\ndelete.topic.enble=true\n=1\nnum.partitions=7");
        assert_eq!(report.settings.unwrap().num_partitions, 7);
        assert_eq!(lines(&report.warnings), [2, 3, 4]);
        assert_eq!(report.warnings[1].hint.as_deref(), Some("did you mean delete.topic.enable?"));
    }

    #[test]
    fn all_errors_are_reported_in_one_run() {
        let report = check(
            "listener=PLAINTEXT://:1\nauthoriser.class.name=A\nnum.partitions=0\ncreate.topic.policy.class.name=P\n\
             alter.config.policy.class.name=P\nlisteners=SSL://:9093\nhttp.listener=9644\nlog.dirs=a,a",
        );
        assert_eq!((report.settings, lines(&report.errors)), (None, vec![1, 2, 3, 4, 5, 6, 7, 8]));
    }

    #[test]
    fn the_transaction_state_log_is_replicated_like_the_offsets() {
        for (text, factor, min_isr) in [
            ("", 1, 1),
            ("zookeeper.connect=localhost:2181", 3, 2),
            ("zookeeper.connect=localhost:2181\noffsets.topic.replication.factor=1", 1, 1),
            ("zookeeper.connect=localhost:2181\ntransaction.state.log.replication.factor=1", 1, 1),
            ("zookeeper.connect=localhost:2181\ntransaction.state.log.min.isr=1", 3, 1),
            ("offsets.topic.replication.factor=2", 2, 1),
            ("transaction.state.log.replication.factor=5", 5, 2),
        ] {
            let settings = check(text).settings.unwrap().transactions;
            let derived = (settings.state_log_replication_factor, settings.state_log_min_isr);
            assert_eq!(derived, (factor, min_isr), "{text}");
        }
    }

    #[test]
    fn the_share_state_topic_is_replicated_like_the_offsets() {
        let share = check("offsets.topic.replication.factor=3").settings.unwrap().share;
        assert_eq!((share.state_topic_replication_factor, share.state_topic_min_isr), (3, 2));
    }

    #[test]
    fn the_default_listener_follows_the_file() {
        for (text, listener, advertised, warns) in [
            ("", "127.0.0.1:9092", "127.0.0.1:9092", false),
            ("zookeeper.connect=localhost:2181,127.0.0.1/kq", "127.0.0.1:9092", "127.0.0.1:9092", false),
            ("port=9093", "127.0.0.1:9093", "127.0.0.1:9093", false),
            ("zookeeper.connect=hadoop102:2181,hadoop103:2181", ":9092", ":9092", true),
            ("advertised.listeners=PLAINTEXT://127.0.0.2:9092,", ":9092", "127.0.0.2:9092", true),
            ("host.name=10.0.0.1\nport=1\nadvertised.port=2", "10.0.0.1:1", "10.0.0.1:2", true),
            ("advertised.host.name=kafka1", ":9092", "kafka1:9092", true),
            ("listeners=plaintext://::1:5\nport=6", "[::1]:5", "[::1]:5", false),
        ] {
            let report = check(text);
            let settings = report.settings.unwrap();
            let urls = [&settings.listeners, &settings.advertised_listeners].map(|listeners| listeners[0].url());
            assert_eq!(urls, [listener, advertised].map(|address| format!("PLAINTEXT://{address}")), "{text}");
            assert_eq!(report.warnings.len(), usize::from(warns), "{text}");
        }
    }
}
