//! Profiles: named clusters with their client settings, in `profiles.toml` under `~/.config/kq` (or `KQ_CONFIG_HOME`).

use crate::output::failure::Failure;
use kq::config::excerpt;
use kq::config::text::LineIndex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Profile {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap_server: Option<String>,
    /// The cluster's topology file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topology: Option<PathBuf>,
    /// Client settings by their Kafka names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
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
        let text = match kqd::input::read_config(path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Profiles::default()),
            Err(error) => return Err(Failure::usage(format!("cannot read {}", path.display())).because(error)),
        };
        toml::from_str(&text).map_err(|error| {
            let line = LineIndex::new(&text).line_of(error.span().map_or(0, |span| span.start));
            Failure::usage(format!("{} is not a valid profiles file", path.display()))
                .because(format!("line {line}: {}", excerpt(error.message().trim())))
                .hint("fix it with `kq profile edit`")
        })
    }

    /// Saves the profiles atomically.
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
        let failed = |error: &dyn std::fmt::Display| {
            Failure::new("PROFILE", format!("cannot write {}", path.display())).because(error)
        };
        let text = toml::to_string(self).map_err(|error| failed(&error))?;
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir).map_err(|error| failed(&error))?;
        }
        let partial = path.with_extension("toml.partial");
        std::fs::write(&partial, text).map_err(|error| failed(&error))?;
        std::fs::rename(&partial, path).map_err(|error| failed(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_survive_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/profiles.toml");
        assert_eq!(Profiles::load_from(&path).unwrap(), Profiles::default());
        let mut profiles = Profiles { current: Some("a".into()), ..Default::default() };
        let settings = BTreeMap::from([("client.id".to_string(), "x".to_string())]);
        let topology = Some("/srv/cluster.toml".into());
        profiles.profiles.insert("a".into(), Profile { bootstrap_server: Some("h:1".into()), topology, settings });
        profiles.save_to(&path).unwrap();
        assert_eq!(Profiles::load_from(&path).unwrap(), profiles);
        std::fs::write(&path, "nonsense = 1").unwrap();
        assert!(Profiles::load_from(&path).is_err());
    }
}
