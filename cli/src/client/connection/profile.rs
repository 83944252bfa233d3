//! Profiles: named clusters with their client settings, in `profiles.toml` under `~/.config/kq` (or `KQ_CONFIG_HOME`).

use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_config::security::{Mechanism, Secret};
use kq_config::text::LineIndex;
use kq_config::{client, excerpt, jaas};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Replaces a secret in output.
const HIDDEN: &str = "[hidden]";

pub const JAAS_SETTING: &str = kq_config::declared!(Client, "sasl.jaas.config");
const USER_SETTING: &str = kq_config::declared!(Client, "sasl.username");
const PASSWORD_SETTING: &str = kq_config::declared!(Client, "sasl.password");

/// The contents of `profiles.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profiles {
    /// The name of the active profile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    #[serde(default)]
    pub profiles: BTreeMap<String, Profile>,
}

/// The connection settings of one cluster.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Profile {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap_server: Option<String>,
    /// The cluster's topology file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topology: Option<PathBuf>,
    /// Client settings by their Kafka names, including those for TLS and SASL. Paths in them are absolute.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
}

impl Profile {
    /// Adds a setting. The path of a store is made absolute, because the profile is used from any directory.
    pub fn set(&mut self, name: &str, value: &str) {
        let value = value.trim();
        // librdkafka's `ssl.ca.location=probe` names no file.
        let is_tls = name.trim_start_matches("schema.registry.").starts_with("ssl.");
        let is_path = is_tls && name.ends_with(".location") && value != "probe";
        let path = std::path::absolute(value).ok().filter(|_| is_path);
        self.settings.insert(name.to_owned(), path.map_or_else(|| value.to_owned(), |path| path.display().to_string()));
    }

    /// Whether the profile stores the password of this user for this mechanism.
    pub fn logs_in_as(&self, user: &str, mechanism: Mechanism) -> bool {
        let get = |name: &str| self.settings.get(name).map(String::as_str);
        let module = get(JAAS_SETTING).and_then(|text| jaas::parse_entry(text).ok());
        let jaas_user = module.as_ref().and_then(|module| module.options.get("username")).map(Secret::expose);
        let own_user = get(PASSWORD_SETTING).and(get(USER_SETTING)).or(jaas_user);
        let own_mechanism = get(kq_config::declared!(Client, "sasl.mechanisms"))
            .or(get(kq_config::declared!(Client, "sasl.mechanism")));
        own_user == Some(user) && own_mechanism.is_some_and(|name| name.eq_ignore_ascii_case(mechanism.name()))
    }

    /// Replaces the user and the password. Only a JAAS configuration preserves spaces around a password.
    pub fn set_scram_login(&mut self, user: &str, password: &Secret) {
        let text = password.expose();
        if self.settings.contains_key(JAAS_SETTING) || text.trim() != text {
            self.settings.remove(USER_SETTING);
            self.settings.remove(PASSWORD_SETTING);
            self.set(JAAS_SETTING, &scram_jaas_config(user, password));
        } else {
            self.set(USER_SETTING, user);
            self.set(PASSWORD_SETTING, text);
        }
    }

    /// The settings with their secrets hidden.
    pub fn shown_settings(&self) -> BTreeMap<&str, &str> {
        self.settings.iter().map(|(name, value)| (name.as_str(), shown_value(name, value))).collect_map()
    }
}

impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Profile")
            .field("bootstrap_server", &self.bootstrap_server)
            .field("topology", &self.topology)
            .field("settings", &self.shown_settings())
            .finish()
    }
}

/// The value of `sasl.jaas.config` for a SCRAM login.
pub(crate) fn scram_jaas_config(user: &str, password: &Secret) -> String {
    let escape = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
    format!(
        "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{}\" password=\"{}\";",
        escape(user),
        escape(password.expose())
    )
}

/// A client setting's value, or a placeholder if it may be a secret.
pub fn shown_value<'a>(name: &str, value: &'a str) -> &'a str {
    if client::is_sensitive(name) && !value.is_empty() { HIDDEN } else { value }
}

/// Replaces a file atomically with one that has mode 0600 from the start. The directory must exist.
///
/// # Errors
/// The file cannot be written.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(Path::new(".")))?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

/// kq's configuration directory.
pub fn config_home() -> PathBuf {
    let dir = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    dir("KQ_CONFIG_HOME")
        .or_else(|| dir("XDG_CONFIG_HOME").map(|home| home.join("kq")))
        .or_else(|| dir("HOME").map(|home| home.join(".config/kq")))
        .unwrap_or_else(|| PathBuf::from(".kq"))
}

/// The path of `profiles.toml`.
pub fn path() -> PathBuf {
    config_home().join("profiles.toml")
}

impl Profiles {
    /// Loads the profiles. A missing file is treated as empty.
    ///
    /// # Errors
    /// The file cannot be read or parsed.
    pub fn load() -> Result<Self, Failure> {
        Self::load_from(&path())
    }

    fn load_from(path: &Path) -> Result<Self, Failure> {
        let text = match kq_connect::input::read_config(path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Profiles::default()),
            Err(error) => return Err(Failure::usage(format!("cannot read {}", path.display())).because(error)),
        };
        toml::from_str(&text).map_err(|error| {
            let line = LineIndex::new(&text).line_of(error.span().map_or(0, |span| span.start));
            // Serde quotes a value of the wrong type, which may be a password.
            let message = error.message().trim();
            let problem = match message.rsplit_once(", expected ").filter(|_| message.starts_with("invalid type")) {
                Some((_, expected)) => format!("invalid type, expected {expected}"),
                None => excerpt(message),
            };
            Failure::usage(format!("{} is not a valid profiles file", path.display()))
                .because(format!("line {line}: {problem}"))
                .hint("fix it with `kq profile edit`")
        })
    }

    /// Saves the profiles atomically, with mode 0600.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save(&self) -> Result<(), Failure> {
        self.save_to(&path())
    }

    /// The failure for an unknown profile name.
    pub fn unknown(&self, name: &str) -> Failure {
        let known = self.profiles.keys().cloned().collect::<Vec<_>>().join(", ");
        let failure = Failure::new("UNKNOWN_PROFILE", format!("no profile named {name}"));
        match known.as_str() {
            "" => failure.hint("create one with `kq profile create NAME -b HOST:PORT`"),
            known => failure.hint(format!("available profiles: {known}")),
        }
    }

    fn save_to(&self, path: &Path) -> Result<(), Failure> {
        let failed = |error: &dyn fmt::Display| {
            Failure::new("PROFILE", format!("cannot write {}", path.display())).because(error)
        };
        let text = toml::to_string(self).map_err(|error| failed(&error))?;
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir).map_err(|error| failed(&error))?;
        }
        write_private(path, text.as_bytes()).map_err(|error| failed(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_round_trip_through_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/profiles.toml");
        assert_eq!(Profiles::load_from(&path).unwrap(), Profiles::default());
        let mut profiles = Profiles { current: Some("a".into()), ..Default::default() };
        let settings = BTreeMap::from([("client.id".to_string(), "x".to_string())]);
        let topology = Some("/srv/cluster.toml".into());
        profiles.profiles.insert("a".into(), Profile { bootstrap_server: Some("h:1".into()), topology, settings });
        profiles.save_to(&path).unwrap();
        assert_eq!(Profiles::load_from(&path).unwrap(), profiles);
        std::fs::write(&path, "[profiles.a.settings]\n'sasl.password' = 271828").unwrap();
        assert!(!format!("{:?}", Profiles::load_from(&path).unwrap_err()).contains("271828"));
        std::fs::write(&path, "nonsense = 1").unwrap();
        assert!(Profiles::load_from(&path).is_err());
    }
}
