//! The settings of a mirror, and those with which it authenticates to its source.

use super::key::declared;
use super::listener::split_host_port;
use super::provider::Environment;
use super::security::{ClientSecurity, Credentials, EndpointOptions, KeyStore, TlsSettings, TrustStore};
use super::{BrokerSettings, ConfigError, Entry, excerpt, java_regex};
use kq_base::types::Millis;
use regex::Regex;
use std::collections::BTreeMap;
use std::path::Path;

/// A setting of the node, so that no request can change it.
const ALLOWED_URLS: &str = declared!(Broker, "mirror.oauthbearer.allowed.urls");

const BOOTSTRAP: &str = "bootstrap.servers";
const TOPICS_INCLUDE: &str = "topics.include";
const TOPICS_EXCLUDE: &str = "topics.exclude";
const GROUPS_INCLUDE: &str = "groups.include";
const GROUPS_EXCLUDE: &str = "groups.exclude";
const ACLS: &str = "acls.enable";
const QUOTAS: &str = "quotas.enable";
const USERS: &str = "users.enable";
const FOLLOW_LOG_START: &str = "follow.log.start";
pub(crate) const ROUTINE_TRIMS: &str = "routine.trim.topics";
const RATE: &str = "max.bytes.per.second";
const INTERVAL: &str = "sync.interval.ms";
const FACTOR: &str = "replication.factor";
pub(super) const NAMES: [&str; 13] = [
    BOOTSTRAP,
    TOPICS_INCLUDE,
    TOPICS_EXCLUDE,
    GROUPS_INCLUDE,
    GROUPS_EXCLUDE,
    ACLS,
    QUOTAS,
    USERS,
    FOLLOW_LOG_START,
    ROUTINE_TRIMS,
    RATE,
    INTERVAL,
    FACTOR,
];

/// The settings that decide what is copied. The mirrors of both directions must agree in them.
pub const SELECTION: [&str; 8] =
    [TOPICS_INCLUDE, TOPICS_EXCLUDE, GROUPS_INCLUDE, GROUPS_EXCLUDE, ACLS, QUOTAS, USERS, ROUTINE_TRIMS];

/// Selects names by regular expressions, which must match a whole name.
#[derive(Clone, Debug)]
pub struct NameFilter {
    include: Option<Regex>,
    exclude: Option<Regex>,
}

impl NameFilter {
    pub fn matches(&self, name: &str) -> bool {
        let matches = |regex: &Option<Regex>| regex.as_ref().is_some_and(|regex| regex.is_match(name));
        matches(&self.include) && !matches(&self.exclude)
    }

    pub fn is_empty(&self) -> bool {
        self.include.is_none()
    }
}

#[derive(Clone, Debug)]
pub struct MirrorSettings {
    pub bootstrap: Vec<(String, u16)>,
    pub topics: NameFilter,
    pub groups: NameFilter,
    pub copies_acls: bool,
    pub copies_quotas: bool,
    pub copies_users: bool,
    pub follows_log_start: bool,
    /// The topics whose readers delete what they have processed.
    pub routine_trims: NameFilter,
    /// For the whole cluster. 0 is unlimited.
    pub bytes_per_second: i64,
    pub sync_interval_ms: Millis,
    pub replication_factor: Option<i16>,
}

impl MirrorSettings {
    pub fn read(values: &BTreeMap<String, String>) -> Result<MirrorSettings, ConfigError> {
        if let Some(name) = values.keys().find(|name| !NAMES.contains(&name.as_str())) {
            let error = ConfigError::new(format!("Unknown mirror setting: {}", excerpt(name)));
            return Err(error.hint(format!("the settings are {}", NAMES.join(", "))));
        }
        let text = |name: &str, default: &'static str| values.get(name).map_or(default, |value| value.trim());
        let invalid = |name: &str, why: &str| ConfigError::invalid(name, text(name, ""), why);
        let regex = |name, default| match text(name, default) {
            "" => Ok(None),
            pattern => java_regex::compile_whole(pattern).map(Some).map_err(|why| invalid(name, &why)),
        };
        let flag = |name, default| {
            text(name, default)
                .to_ascii_lowercase()
                .parse::<bool>()
                .map_err(|_| invalid(name, "Expected true or false"))
        };
        let number = |name, default, min: i64, max: i64| {
            let number = text(name, default).parse().ok().filter(|number| (min..=max).contains(number));
            number.ok_or_else(|| invalid(name, &format!("Expected a whole number from {min} to {max}")))
        };
        let address = |item: &str| {
            let address = split_host_port(item.trim().rsplit("://").next().unwrap_or_default());
            let address = address.filter(|(host, port)| !host.is_empty() && *port > 0);
            address.ok_or_else(|| invalid(BOOTSTRAP, "Expected HOST:PORT, separated by commas"))
        };
        let factor = values.contains_key(FACTOR).then(|| number(FACTOR, "", 1, i16::MAX.into())).transpose()?;
        Ok(MirrorSettings {
            bootstrap: text(BOOTSTRAP, "").split(',').map(address).collect::<Result<_, _>>()?,
            topics: NameFilter { include: regex(TOPICS_INCLUDE, ".*")?, exclude: regex(TOPICS_EXCLUDE, "")? },
            groups: NameFilter { include: regex(GROUPS_INCLUDE, "(?s).*")?, exclude: regex(GROUPS_EXCLUDE, "")? },
            copies_acls: flag(ACLS, "false")?,
            copies_quotas: flag(QUOTAS, "true")?,
            copies_users: flag(USERS, "false")?,
            follows_log_start: flag(FOLLOW_LOG_START, "true")?,
            routine_trims: NameFilter { include: regex(ROUTINE_TRIMS, ".*-repartition")?, exclude: None },
            bytes_per_second: number(RATE, "0", 0, i64::MAX)?,
            sync_interval_ms: number(INTERVAL, "2000", 100, 3_600_000)?,
            replication_factor: factor.map(|factor| factor as i16),
        })
    }
}

/// An environment without variables or files.
struct Nothing;

impl Environment for Nothing {
    fn variable(&self, _: &str) -> Option<String> {
        None
    }

    fn file(&self, _: &Path) -> Result<Vec<u8>, String> {
        Err("a mirror reads no files".to_owned())
    }
}

/// Reads the settings of a `client.properties`. They may name no file: whoever creates a mirror could otherwise make a
/// broker present its own key, or send a file's contents, to a server of their choice.
pub fn source_security(values: &BTreeMap<String, String>) -> Result<(ClientSecurity, EndpointOptions), ConfigError> {
    let names_file = |(name, value): &(&String, &String)| {
        let value = value.trim().to_ascii_lowercase();
        let is_url = name.ends_with(".url") && !value.starts_with("http://") && !value.starts_with("https://");
        let is_path = name.ends_with(".location") || name.ends_with(".file") || *name == super::jaas::FILE;
        !value.is_empty() && (is_url || is_path)
    };
    if let Some((name, _)) = values.iter().find(names_file) {
        return Err(file_error(name));
    }
    let entry = |(key, value): (&String, &String)| Entry { line: 0, key: key.clone(), value: value.clone() };
    let (client, options) =
        ClientSecurity::with_token_options(&values.iter().map(entry).collect::<Vec<_>>(), &Nothing)?;
    // A JAAS entry can name stores too.
    let has_file = |tls: &TlsSettings| {
        !matches!(tls.keystore, None | Some(KeyStore::Pem { .. }))
            || matches!(tls.truststore, Some(TrustStore::File { .. }))
    };
    if client.tls.iter().chain(&options.tls).any(has_file) {
        return Err(file_error(declared!(Client, "sasl.jaas.config")));
    }
    if matches!(&client.sasl, Some(Credentials::Kerberos(login)) if !login.is_inline()) {
        let error = ConfigError::new("The Kerberos login needs a file, and a mirror reads no files");
        return Err(error.hint("use kq mirror, which stores the keytab and krb5.conf with the mirror"));
    }
    Ok((client, options))
}

/// Refuses a token URL that the node's file does not list, because brokers would send requests to it. Stored mirrors are
/// not checked, so those that are older than the list keep running. The error omits the URL, which may hold a key.
pub fn check_token_url(client: &ClientSecurity, node: &BrokerSettings) -> Result<(), ConfigError> {
    let Some(Credentials::OAuth(login)) = &client.sasl else { return Ok(()) };
    if node.mirror_token_urls.iter().any(|url| url == "*" || *url == login.token_endpoint_url) {
        return Ok(());
    }
    Err(ConfigError::new(format!("sasl.oauthbearer.token.endpoint.url is not in {ALLOWED_URLS}"))
        .hint("add the URL to that setting on every node that can be the controller, and restart them"))
}

/// Refuses to use the stored credentials in `source` for a bootstrap server that they were not given for.
pub fn check_kept_credentials(
    source: &BTreeMap<String, String>,
    old: &BTreeMap<String, String>,
    new: &MirrorSettings,
) -> Result<(), ConfigError> {
    let known = MirrorSettings::read(old).map(|old| old.bootstrap).unwrap_or_default();
    let is_anonymous = source_security(source)
        .is_ok_and(|(client, _)| client.sasl.is_none() && client.tls.iter().all(|tls| tls.keystore.is_none()));
    if is_anonymous || new.bootstrap.iter().all(|address| known.contains(address)) {
        return Ok(());
    }
    Err(ConfigError::new("The mirror's stored credentials are not sent to a new bootstrap server")
        .hint("give them again with --from-config FILE"))
}

fn file_error(setting: &str) -> ConfigError {
    ConfigError::new(format!("{} names a file, and a mirror reads no files", excerpt(setting)))
        .hint("give certificates and keys as PEM text; kq mirror converts them")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn a_filter_matches_whole_names_and_an_empty_one_matches_none() {
        let set =
            [(BOOTSTRAP, "SSL://a:1, [::1]:2"), (TOPICS_INCLUDE, "o.*"), (TOPICS_EXCLUDE, "old"), (GROUPS_INCLUDE, "")];
        let settings = MirrorSettings::read(&values(&set)).unwrap();
        assert_eq!(settings.bootstrap, [("a".to_owned(), 1), ("::1".to_owned(), 2)]);
        assert_eq!(["older", "old", "foo"].map(|name| settings.topics.matches(name)), [true, false, false]);
        assert!(settings.groups.is_empty() && !settings.groups.matches(""));
    }

    #[test]
    fn an_invalid_setting_is_named() {
        for (name, value) in [(BOOTSTRAP, "a"), (TOPICS_INCLUDE, "("), (RATE, "-1"), (ACLS, "yes"), ("topics", "a")] {
            let error = MirrorSettings::read(&values(&[(BOOTSTRAP, "a:1"), (name, value)])).unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
        }
    }

    #[test]
    fn a_kerberos_login_cannot_use_the_keytab_or_the_tickets_of_the_broker() {
        let protocol = ("security.protocol", "SASL_PLAINTEXT");
        assert!(source_security(&values(&[protocol])).is_err());
        for (options, is_allowed) in [
            ("keyTabData=a krb5ConfData=b", true),
            ("keyTabData=a", false),
            ("keyTabData=a krb5ConfData=b useTicketCache=true", false),
            ("useKeyTab=true krb5ConfData=b", false),
        ] {
            let jaas = format!("com.sun.security.auth.module.Krb5LoginModule required {options};");
            let security = source_security(&values(&[protocol, ("sasl.jaas.config", jaas.as_str())]));
            assert_eq!(security.is_ok(), is_allowed, "{options}");
        }
    }

    #[test]
    fn source_settings_cannot_name_a_file_of_the_broker() {
        let token = ("sasl.oauthbearer.token.endpoint.url", " FILE:/etc/passwd");
        for setting in [("ssl.keystore.location", "broker.p12"), ("ssl.key.location", "key.pem"), token] {
            let error = source_security(&values(&[("security.protocol", "SSL"), setting])).unwrap_err();
            assert!(error.to_string().contains("reads no files"), "{error}");
        }
        let jaas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                    clientId=a clientSecret=b ssl.keystore.location=\"broker.p12\" ssl.keystore.password=c;";
        let error = source_security(&values(&[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "OAUTHBEARER"),
            (token.0, "https://localhost/token"),
            ("sasl.jaas.config", jaas),
        ]));
        assert!(error.unwrap_err().to_string().contains("reads no files"));
    }

    #[test]
    fn a_token_url_must_equal_an_allowed_one() {
        let jaas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                    clientId=a clientSecret=b;";
        let login = values(&[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.oauthbearer.token.endpoint.url", "https://idp.example/token"),
            ("sasl.jaas.config", jaas),
        ]);
        let (client, _) = source_security(&login).unwrap();
        for (list, is_allowed) in [
            ("", false),
            ("https://idp.example", false),
            ("https://a.example, https://idp.example/token", true),
            ("*", true),
        ] {
            let entries = crate::parse_properties(&format!("{ALLOWED_URLS}={list}")).unwrap();
            let (node, _) = BrokerSettings::load(&entries).unwrap();
            assert_eq!(check_token_url(&client, &node).is_ok(), is_allowed, "{list}");
        }
    }
}
