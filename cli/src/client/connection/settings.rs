//! Resolves and validates client settings from flags, files, profiles and the environment.

pub(crate) use client::BOOTSTRAP_DEFAULT;

use super::profile::{Profile, Profiles};
use super::security::Security;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::{Failure, Kind};
use kq_config::security::ClientSecurity;
use kq_config::setting::list;
use kq_config::{ConfigError, Entry, client, excerpt, provider};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const BOOTSTRAP_SERVERS: &str = kq_config::declared!(Client, "bootstrap.servers");
const SECURITY_PROTOCOL: &str = kq_config::declared!(Client, "security.protocol");

/// Default timeout of a command.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// A file with more unknown keys than this is rejected.
const UNKNOWN_MAX: usize = 500;

/// The source of an address that the caller passed directly.
const FROM_FLAG: &str = "flag -b";

/// Returns the client settings that kq uses, sorted by name.
pub fn known_settings() -> impl Iterator<Item = &'static kq_config::Setting> {
    client::all().iter().filter(|setting| client::is_used(setting.name))
}

/// Rejects a setting name on the command line that Kafka's clients do not know.
///
/// # Errors
/// A usage error with a suggestion.
pub fn check_name(name: &str) -> Result<(), Failure> {
    if client::is_known(name) {
        return Ok(());
    }
    let near = client::suggestion(name).map(|near| format!("did you mean {near}? ")).unwrap_or_default();
    Err(Failure::usage(format!("-X {}: no such client setting", excerpt(name)))
        .hint(format!("{near}`-X list` shows all settings")))
}

/// Splits `K=V`.
///
/// # Errors
/// A usage failure that names the flag.
pub fn key_value<'a>(flag: &str, text: &'a str) -> Result<(&'a str, &'a str), Failure> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim(), value.trim())),
        _ => Err(Failure::usage(format!("{flag} {text}: expected NAME=VALUE"))),
    }
}

/// The client setting that names the registry.
pub const URL_SETTING: &str = kq_config::declared!(Client, "schema.registry.url");

/// The caller's choice of a cluster and of client settings.
#[derive(Clone, Debug, Default)]
pub struct SettingSources {
    /// Bootstrap servers, comma-separated.
    pub bootstrap_server: Option<String>,
    /// The name of a profile.
    pub cluster: Option<String>,
    /// Client settings as `NAME=VALUE`.
    pub settings: Vec<String>,
    /// A Kafka properties file with client settings.
    pub command_config: Option<PathBuf>,
}

/// A setting's effective value and its source.
#[derive(Clone, PartialEq, Eq)]
pub struct Origin {
    pub value: String,
    /// `flag -b`, `-X`, `env KQ_BOOTSTRAP_SERVER`, `profile NAME`, a file, or `default`.
    pub from: String,
}

/// Leaves out the value, which may be a secret.
impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Origin").field("from", &self.from).finish_non_exhaustive()
    }
}

/// Everything a client needs before the first connection.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Host and port of each bootstrap server, in the order given.
    pub seeds: Vec<(String, u16)>,
    /// The explicitly set values by Kafka name, with their sources. Defaults are not included.
    pub all: BTreeMap<String, Origin>,
    /// Timeout of the whole command.
    pub timeout: Duration,
    /// Timeout of one request.
    pub request_timeout: Duration,
    /// Timeout of one connection attempt.
    pub connect_timeout: Duration,
    /// TLS and SASL.
    pub security: Security,
    /// Warnings about settings that were given but have no effect.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Resolves the settings. From highest to lowest, the precedence is flags, `-X`, the file, the profile and the
    /// defaults. `KQ_BOOTSTRAP_SERVER` overrides the current profile's brokers, but not those of an explicitly named
    /// profile or file. A file that sets `security.protocol` replaces all of the profile's security settings. So does
    /// an address that is not the profile's, unless `-C` names the profile.
    ///
    /// # Errors
    /// A usage error that names the invalid setting.
    pub fn resolve(args: &SettingSources, timeout: Option<Duration>, profiles: &Profiles) -> Result<Self, Failure> {
        Self::resolve_with(args, &[], timeout, profiles)
    }

    /// Like [`Settings::resolve`], with the names and values that were passed to one of Kafka's scripts. They override
    /// the file. As in Kafka, an unknown name among them is not an error.
    ///
    /// # Errors
    /// A usage error that names the invalid setting.
    pub fn resolve_with(
        args: &SettingSources,
        properties: &[(&str, &str)],
        timeout: Option<Duration>,
        profiles: &Profiles,
    ) -> Result<Self, Failure> {
        let file = args.command_config.as_deref().map(read_client_config).transpose()?.unwrap_or_default();
        // In ascending order of precedence.
        let mut given: Vec<(String, Origin)> = Vec::new();
        // A cluster named for this command takes precedence over the environment.
        let mut is_named = false;
        let mut set = |name: &str, value: &str, from: &str| {
            given.push((name.to_string(), Origin { value: value.to_string(), from: from.to_string() }));
        };
        let profile = selected_profile(args, profiles)?;
        if let Some((name, profile)) = profile {
            let from = format!("profile {name}");
            let has_own_security = file.iter().any(|entry| entry.key == SECURITY_PROTOCOL);
            for (name, value) in &profile.settings {
                if !(has_own_security && (name.starts_with("ssl.") || name.starts_with("sasl."))) {
                    set(name, value, &from);
                }
            }
            if let Some(servers) = &profile.bootstrap_server {
                set(BOOTSTRAP_SERVERS, servers, &from);
                is_named = args.cluster.is_some();
            }
        }
        let mut warnings = Vec::new();
        // The error to report instead of falling back to the default address, if the user probably meant another one.
        let mut no_address =
            profiles.current.as_ref().filter(|name| !profiles.profiles.contains_key(*name)).map(|name| {
                let failure = Failure { kind: Kind::Usage, ..profiles.unknown(name) };
                failure.because("it is the current profile; choose another with `kq profile use`, or pass -b")
            });
        if let Some(path) = &args.command_config {
            for entry in file {
                let location = format!("{}: line {}", path.display(), entry.line);
                if let Some(warning) = client::warning(&entry.key).filter(|_| !client::is_known(&entry.key)) {
                    match client::suggestion(&entry.key) {
                        Some(BOOTSTRAP_SERVERS) => no_address = Some(Failure::usage(format!("{location}: {warning}"))),
                        Some(SECURITY_PROTOCOL) => return Err(Failure::usage(format!("{location}: {warning}"))),
                        _ => {}
                    }
                    warnings.push(format!("{location}: {warning}"));
                    if warnings.len() > UNKNOWN_MAX {
                        return Err(Failure::usage(format!(
                            "{location}: too many unknown settings; is this a client configuration?"
                        )));
                    }
                }
                set(&entry.key, &entry.value, &path.display().to_string());
                is_named |= entry.key == BOOTSTRAP_SERVERS;
            }
        }
        if let Some(servers) = env("KQ_BOOTSTRAP_SERVER").filter(|_| !is_named) {
            set(BOOTSTRAP_SERVERS, &servers, "env KQ_BOOTSTRAP_SERVER");
        }
        for &(name, value) in properties {
            warnings.extend(client::warning(name).filter(|_| !client::is_known(name)));
            set(name, value, "command line");
        }
        for text in &args.settings {
            let (name, value) = key_value("-X", text)?;
            check_name(name)?;
            warnings.extend(client::warning(name));
            set(name, value, "-X");
        }
        if let Some(servers) = &args.bootstrap_server {
            set(BOOTSTRAP_SERVERS, servers, FROM_FLAG);
        }
        if let Some(timeout) = timeout {
            set(
                kq_config::declared!(Client, "default.api.timeout.ms"),
                &timeout.as_millis().to_string(),
                "flag --timeout",
            );
        }
        let mut all: BTreeMap<String, Origin> = given.iter().cloned().collect_map();
        if let Some(failure) = no_address.filter(|_| !all.contains_key(BOOTSTRAP_SERVERS)) {
            return Err(failure);
        }
        for (name, origin) in &mut all {
            // kq's `codec:level` syntax, such as `zstd:9`, is validated where it is used.
            if name != kq_config::declared!(Client, "compression.type") || !origin.value.contains(':') {
                origin.value = client::check(name, &origin.value).map_err(|error| invalid(&origin.from, error))?;
            }
        }
        let servers = all.get(BOOTSTRAP_SERVERS).map_or(BOOTSTRAP_DEFAULT, |origin| &origin.value);
        let seeds = parse_seeds(servers)?;
        if let Some((name, profile)) = profile.filter(|_| args.cluster.is_none()) {
            let from = format!("profile {name}");
            let withheld = withheld_settings(profile, &seeds, &all, &from);
            let is_withheld = |name: &String, origin: &Origin| origin.from == from && withheld.contains(name);
            if withheld.iter().any(|name| name == SECURITY_PROTOCOL) {
                tracing::debug!("the login of profile {name} is not sent to this address; -C {name} would send it");
            }
            all.retain(|name, origin| !is_withheld(name, origin));
            given.retain(|(name, origin)| !is_withheld(name, origin));
        }
        let mut settings = Settings {
            seeds,
            all,
            timeout: TIMEOUT_DEFAULT,
            request_timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(5),
            security: client_security(&given)?,
            warnings,
        };
        settings.timeout = settings.millis(kq_config::declared!(Client, "default.api.timeout.ms"), settings.timeout)?;
        settings.request_timeout =
            settings.millis(kq_config::declared!(Client, "request.timeout.ms"), settings.request_timeout)?;
        settings.connect_timeout = settings
            .millis(kq_config::declared!(Client, "socket.connection.setup.timeout.ms"), settings.connect_timeout)?;
        Ok(settings)
    }

    /// Returns a setting by its Kafka name, if it was set explicitly.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.all.get(name).map(|origin| origin.value.as_str())
    }

    /// Sets a value unless the user has set one.
    pub fn set_default(&mut self, name: &str, value: &str) {
        self.all.entry(name.into()).or_insert_with(|| Origin { value: value.into(), from: "default".into() });
    }

    /// What to do if no bootstrap server is reachable.
    pub(crate) fn unreachable_hint(&self) -> String {
        let source = match self.all.get(BOOTSTRAP_SERVERS) {
            None => {
                let profiles = Profiles::load().unwrap_or_default().profiles;
                return match profiles.iter().find(|(_, profile)| profile.topology.is_some()) {
                    Some((name, _)) => {
                        format!("no cluster is selected: add `-C {name}`, or run `kq profile use {name}`")
                    }
                    None => "start a broker with `kq playground`, or specify one with -b HOST:PORT".into(),
                };
            }
            Some(origin) if origin.from == FROM_FLAG => String::new(),
            Some(origin) => format!(" (from {})", origin.from),
        };
        match self.start_command() {
            Some(start) => format!("start the brokers with `{start}`, which also tests the network between the hosts"),
            None => {
                format!("check the address{source} and that the broker is running; `kq doctor` tests the connection")
            }
        }
    }

    /// The command that starts the brokers, if their addresses come from the profile of a cluster that kq runs.
    pub fn start_command(&self) -> Option<String> {
        let name = self.all.get(BOOTSTRAP_SERVERS)?.from.strip_prefix("profile ")?;
        Profiles::load().ok()?.profiles.get(name)?.topology.as_ref()?;
        Some(format!("kq cluster start -C {name}"))
    }

    /// Returns `client.id`.
    pub fn client_id(&self) -> &str {
        self.get(kq_config::declared!(Client, "client.id")).unwrap_or("kq")
    }

    /// Returns a setting in milliseconds as a duration.
    ///
    /// # Errors
    /// A usage error if the value is not a number.
    pub fn millis(&self, name: &str, default: Duration) -> Result<Duration, Failure> {
        Ok(self.number(name)?.map_or(default, Duration::from_millis))
    }

    /// Returns a numeric setting.
    ///
    /// # Errors
    /// A usage error if the value is not a number.
    pub fn number(&self, name: &str) -> Result<Option<u64>, Failure> {
        let Some(origin) = self.all.get(name) else { return Ok(None) };
        let parsed = origin.value.parse();
        parsed.map(Some).map_err(|_| {
            Failure::usage(format!("{name}={} ({}): expected a whole number", excerpt(&origin.value), origin.from))
        })
    }
}

/// The settings of a profile that are meant only for its own addresses, if the command goes to others. A password would leak
/// there, and the IDs in another cluster's records mean other schemas.
fn withheld_settings(
    profile: &Profile,
    seeds: &[(String, u16)],
    all: &BTreeMap<String, Origin>,
    from: &str,
) -> Vec<String> {
    let own = parse_seeds(profile.bootstrap_server.as_deref().unwrap_or(BOOTSTRAP_DEFAULT)).unwrap_or_default();
    let is_own =
        |(host, port): &(String, u16)| own.iter().any(|own| own.0.eq_ignore_ascii_case(host) && own.1 == *port);
    let has_other_brokers = !seeds.iter().all(is_own);

    let own_urls: Vec<&str> = profile.settings.get(URL_SETTING).map(|urls| list(urls).collect()).unwrap_or_default();
    let given_urls = all.get(URL_SETTING).filter(|origin| origin.from != from);
    let has_other_registry = match given_urls {
        Some(urls) => !list(&urls.value).all(|url| own_urls.contains(&url)),
        None => has_other_brokers,
    };

    let starts_with_any = |name: &str, prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let is_withheld = |name: &&String| {
        (has_other_brokers && starts_with_any(name, &[SECURITY_PROTOCOL, "ssl.", "sasl."]))
            || (has_other_registry && starts_with_any(name, &["schema.registry.", "basic.auth.", "bearer.auth."]))
    };
    profile.settings.keys().filter(is_withheld).cloned().collect()
}

/// Reads the security settings. Some have two names, so `given` is in ascending order of precedence.
fn client_security(given: &[(String, Origin)]) -> Result<Security, Failure> {
    let last = |wanted: &str| given.iter().rposition(|(name, _)| name == wanted);
    // `sasl.username` wins over `sasl.jaas.config`, except when it comes from a source of lower precedence.
    let is_user_replaced = last(kq_config::declared!(Client, "sasl.username"))
        .zip(last(kq_config::declared!(Client, "sasl.jaas.config")))
        .is_some_and(|(user, jaas)| user < jaas && given[user].1.from != given[jaas].1.from);
    // An entry's line is its position in `given`, which leads from an error to the source.
    let entries: Vec<Entry> = (1..)
        .zip(given)
        .map(|(line, (name, origin))| Entry { line, key: name.clone(), value: origin.value.clone() })
        .filter(|entry| !(is_user_replaced && entry.key == kq_config::declared!(Client, "sasl.username")))
        .collect();
    let (config, options) =
        ClientSecurity::with_token_options(&entries, &kq_connect::input::Process).map_err(|error| {
            let cause = error.line.and_then(|line| line.checked_sub(1)).or_else(|| last(SECURITY_PROTOCOL));
            let source =
                cause.and_then(|at| given.get(at)).map_or("security settings", |(_, origin)| origin.from.as_str());
            invalid(source, ConfigError { line: None, ..error })
        })?;
    Ok(Security::new(config)?.with_token_options(options))
}

fn selected_profile<'p>(
    args: &SettingSources,
    profiles: &'p Profiles,
) -> Result<Option<(&'p str, &'p Profile)>, Failure> {
    let named = args.cluster.clone().or_else(|| env("KQ_CLUSTER"));
    let Some(name) = named.as_ref().or(profiles.current.as_ref()) else { return Ok(None) };
    match profiles.profiles.get_key_value(name) {
        Some((name, profile)) => Ok(Some((name, profile))),
        // The current profile no longer exists. That is an error only if no broker is given elsewhere.
        None if named.is_none() => Ok(None),
        // The missing profile comes only from the environment, and -b makes it unnecessary.
        None if args.cluster.is_none() && args.bootstrap_server.is_some() => Ok(None),
        // An unknown profile is a usage error, like any invalid flag.
        None => Err(Failure { kind: Kind::Usage, ..profiles.unknown(name) }),
    }
}

fn env(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()).filter(|value| !value.trim().is_empty())
}

fn invalid(location: &str, error: ConfigError) -> Failure {
    let hint = error.hint.clone();
    Failure { hint, ..Failure::usage(format!("{location}: {}", ConfigError { hint: None, ..error })) }
}

/// The entries of a client's properties file, with config providers resolved.
///
/// # Errors
/// A usage error if the file cannot be read or a reference cannot be resolved.
pub fn read_client_config(path: &Path) -> Result<Vec<Entry>, Failure> {
    let mut entries = kq_connect::input::read_properties(path).map_err(|error| {
        Failure::usage(format!("--command-config {}: cannot read the file", path.display())).because(error)
    })?;
    match provider::resolve(&mut entries, &kq_connect::input::Process, client::is_used).into_iter().next() {
        Some(error) => Err(invalid(&path.display().to_string(), error)),
        None => Ok(entries),
    }
}

/// Parses broker addresses: `host:port,[::1]:port,host`.
///
/// # Errors
/// A usage error that shows the invalid part.
pub fn parse_seeds(text: &str) -> Result<Vec<(String, u16)>, Failure> {
    client::parse_servers(text).map_err(|error| Failure { hint: error.hint, ..Failure::usage(error.message) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::security::Credentials;

    fn from_file(bytes: &[u8]) -> Result<Settings, Failure> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let args = SettingSources { command_config: Some(file.path().into()), ..Default::default() };
        Settings::resolve(&args, None, &Profiles::default())
    }

    #[test]
    fn files_are_read_as_java_reads_them() {
        for text in [
            &b"bootstrap.servers h:21500"[..],
            b"\xef\xbb\xbfbootstrap.servers=h:21500\r\n",
            b"# \xc4\xac\xc8\xcf\rsecurity.protocol = plaintext \rbootstrap.servers: PLAINTEXT://h\\:21500,\\\r  ",
        ] {
            let settings = from_file(text).unwrap();
            assert_eq!((settings.seeds, settings.warnings), (vec![("h".into(), 21500)], Vec::new()));
        }
        let settings = from_file(b"bootstrap.servers=h\nenable.idempotence=FALSE\nlinger.mss=1").unwrap();
        assert_eq!(settings.get("enable.idempotence"), Some("false"));
        assert!(
            settings.warnings[0]
                .ends_with("line 3: linger.mss is not a known client setting (did you mean linger.ms?)")
        );
    }

    #[test]
    fn the_default_address_is_never_a_silent_fallback() {
        for text in
            ["bootstrap.server=h:1", "metadata.broker.list=h:1", "bootstrap.servers=", "b\0o\0", "security.protocl=SSL"]
        {
            assert!(from_file(text.as_bytes()).is_err(), "{text}");
        }
        let profiles = Profiles { current: Some("gone".into()), ..Default::default() };
        assert!(Settings::resolve(&SettingSources::default(), None, &profiles).is_err());
    }

    #[test]
    fn the_playground_is_suggested_only_for_the_default_address() {
        let mut settings = from_file(b"bootstrap.servers=h").unwrap();
        assert!(settings.unreachable_hint().starts_with("check the address (from /"));
        settings.all.clear();
        assert!(settings.unreachable_hint().contains("kq playground"));
    }

    #[test]
    fn an_unknown_setting_suggests_a_known_one() {
        let args = SettingSources { settings: vec!["timeout.ms=3".into()], ..Default::default() };
        let failure = Settings::resolve(&args, None, &Profiles::default()).unwrap_err();
        assert!(failure.hint.unwrap().contains("-X list"));
    }

    #[test]
    fn a_file_replaces_the_credentials_of_the_profile() {
        let settings = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanisms", "SCRAM-SHA-512"),
            ("sasl.username", "admin"),
            ("sasl.password", "admin-secret"),
        ];
        let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let mut profiles = Profiles::default();
        profiles.profiles.insert("p".into(), Profile { settings, ..Default::default() });
        let jaas = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                    username=\"alice\" password=\"alice-secret\";\nsasl.mechanism=PLAIN";
        let own = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN";
        for (text, expected) in [("", Some("admin")), (jaas, Some("alice")), (own, None)] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let command_config = Some(file.path().into());
            let args = SettingSources { cluster: Some("p".into()), command_config, ..Default::default() };
            let result = Settings::resolve(&args, None, &profiles);
            assert!(!format!("{result:?} {profiles:?}").contains("-secret"), "{text}");
            let user = result.ok().and_then(|settings| match &settings.security.config().sasl {
                Some(Credentials::Password { username, .. }) => Some(username.clone()),
                _ => None,
            });
            assert_eq!(user.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn the_registry_of_a_profile_is_not_used_for_another_cluster() {
        let mut profiles = Profiles { current: Some("p".into()), ..Default::default() };
        let mut profile = Profile { bootstrap_server: Some("a:1,b:1".into()), ..Default::default() };
        profile.set(URL_SETTING, "http://a:2");
        profiles.profiles.insert("p".into(), profile);
        for (servers, cluster, is_used) in [("b:1", None, true), ("c:1", None, false), ("c:1", Some("p".into()), true)]
        {
            let args = SettingSources { bootstrap_server: Some(servers.into()), cluster, ..Default::default() };
            assert_eq!(
                Settings::resolve(&args, None, &profiles).unwrap().get(URL_SETTING).is_some(),
                is_used,
                "{args:?}"
            );
        }
    }

    #[test]
    fn the_login_of_a_profile_goes_only_to_its_own_addresses() {
        let mut profiles = Profiles { current: Some("p".into()), ..Default::default() };
        let mut profile = Profile { bootstrap_server: Some("a:1,b:1".into()), ..Default::default() };
        for (name, value) in [
            (SECURITY_PROTOCOL, "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", "admin"),
            ("sasl.password", "secret"),
            (URL_SETTING, "http://a:2"),
            ("basic.auth.user.info", "admin:secret"),
        ] {
            profile.set(name, value);
        }
        profiles.profiles.insert("p".into(), profile);
        for (setting, cluster, expected) in [
            ("bootstrap.servers=B:1", None, (true, true)),
            ("bootstrap.servers=b:2", None, (false, false)),
            ("bootstrap.servers=a:1,c:1", None, (false, false)),
            ("bootstrap.servers=c:1", Some("p".into()), (true, true)),
            ("schema.registry.url=http://a:2", None, (true, true)),
            ("schema.registry.url=http://c:2", None, (true, false)),
        ] {
            let args = SettingSources { settings: vec![setting.into()], cluster, ..Default::default() };
            let settings = Settings::resolve(&args, None, &profiles).unwrap();
            let sent = (settings.security.config().sasl.is_some(), settings.get("basic.auth.user.info").is_some());
            assert_eq!(sent, expected, "{setting}");
        }
    }

    #[test]
    fn flags_win_over_settings_over_profiles() {
        let mut profiles = Profiles { current: Some("p".into()), ..Default::default() };
        let profile = Profile { bootstrap_server: Some("p:1".into()), ..Default::default() };
        profiles.profiles.insert("p".into(), profile);
        let mut args = SettingSources::default();
        let seed = |args: &SettingSources| Settings::resolve(args, None, &profiles).unwrap().seeds[0].0.clone();
        if env("KQ_BOOTSTRAP_SERVER").is_none() {
            assert_eq!(seed(&args), "p");
        }
        args.settings.push("bootstrap.servers=x:1".into());
        assert_eq!(seed(&args), "x");
        args.bootstrap_server = Some("b:1".into());
        assert_eq!(seed(&args), "b");
    }
}
