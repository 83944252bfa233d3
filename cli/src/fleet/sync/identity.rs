//! What identifies a broker in its configuration file: its ID and its log directories. A copy must not change them
//! without a message, and never so that the broker loses its data.

use super::protect::{is_data_dir, stored_node_id};
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use kq_config::{Entry, excerpt, parse_toml};
use kqd::{METADATA_LOG_DIR, has_metadata_log};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

const LOG_DIR: &str = kq_config::declared!(Broker, "log.dir");

/// The settings as they are written. Missing ones are `None` or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    node_id: Option<String>,
    log_dirs: Vec<String>,
    metadata_dir: Option<String>,
}

/// The difference between a host's identity and a new one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdentityChange {
    /// Such as `node.id from 1 to 0`.
    pub description: String,
    /// A log directory in use that holds the data of another ID than the new one.
    pub foreign_dir: Option<String>,
    /// A log directory with data that is no longer listed.
    pub dropped_dir: Option<String>,
}

impl Identity {
    /// `None` unless the file is a broker's configuration.
    pub(crate) fn read(path: &Path) -> Option<Identity> {
        let entries = match path.extension()?.to_str()? {
            "properties" => kq_connect::input::read_properties(path).ok()?,
            "toml" => parse_toml(&kq_connect::input::read_config(path).ok()?).ok()?,
            _ => return None,
        };
        let has_other_setting =
            entries.iter().any(|entry| entry.key != LOG_DIR && kq_config::table::find(&entry.key).is_some());
        let is_brokers = |entry: &Entry| match entry.key.as_str() {
            // Other programs have a `log.dir` too.
            LOG_DIR => has_other_setting || is_data_dir(Path::new(entry.value.trim())),
            key => [
                kq_config::declared!(Broker, "node.id"),
                kq_config::declared!(Broker, "broker.id"),
                kq_config::declared!(Broker, "log.dirs"),
            ]
            .contains(&key),
        };
        entries.iter().any(is_brokers).then(|| Identity::of(&entries))
    }

    pub(crate) fn of(entries: &[Entry]) -> Identity {
        let value = |name: &str| Some(entries.iter().rfind(|entry| entry.key == name)?.value.trim());
        let dirs = value(kq_config::declared!(Broker, "log.dirs"))
            .or(value(LOG_DIR))
            .unwrap_or_default()
            .split(',')
            .map(str::trim);
        Identity {
            node_id: value(kq_config::declared!(Broker, "node.id"))
                .or(value(kq_config::declared!(Broker, "broker.id")))
                .map(str::to_owned),
            log_dirs: dirs.filter(|dir| !dir.is_empty()).map(str::to_owned).collect(),
            metadata_dir: value(METADATA_LOG_DIR).filter(|dir| !dir.is_empty()).map(str::to_owned),
        }
    }

    /// Compares the identity in the file at `path` with this one, which is to replace it.
    pub(crate) fn replacing(&self, path: &Path) -> Option<IdentityChange> {
        let old = Identity::read(path).filter(|old| old != self)?;
        let shown = |value: Option<&str>| {
            value.filter(|value| !value.is_empty()).map_or("none".into(), |value| excerpt(value).to_string())
        };
        let mut changes = Vec::new();
        if old.node_id != self.node_id {
            changes.push(format!(
                "node.id (broker.id) from {} to {}",
                shown(old.node_id.as_deref()),
                shown(self.node_id.as_deref())
            ));
        }
        if old.log_dirs != self.log_dirs {
            let [from, to] = [&old, self].map(|identity| shown(Some(&identity.log_dirs.join(","))));
            changes.push(format!("log.dirs from {from} to {to}"));
        }
        if old.metadata_dir != self.metadata_dir {
            let [from, to] = [&old, self].map(|identity| shown(identity.metadata_dir.as_deref()));
            changes.push(format!("{METADATA_LOG_DIR} from {from} to {to}"));
        }
        let is_foreign =
            |dir: &&str| stored_node_id(Path::new(dir)).is_some_and(|id| Some(&id) != self.node_id.as_ref());
        let is_dropped =
            |dir: &&str| is_data_dir(Path::new(dir)) && self.dirs().all(|own| Path::new(own) != Path::new(dir));
        Some(IdentityChange {
            description: changes.join(" and "),
            foreign_dir: self.dirs().find(is_foreign).filter(|_| old.node_id != self.node_id).map(str::to_owned),
            dropped_dir: old.dirs().find(is_dropped).map(str::to_owned),
        })
    }

    fn dirs(&self) -> impl Iterator<Item = &str> {
        let default = kq_config::table::find(LOG_DIR).and_then(|setting| setting.default);
        let listed = self.log_dirs.iter().map(String::as_str).chain(default.filter(|_| self.log_dirs.is_empty()));
        let has_metadata = listed.clone().any(|dir| has_metadata_log(Path::new(dir)));
        listed.chain(self.metadata_dir.as_deref().filter(|_| !has_metadata))
    }
}

/// Request: [`Identity::replacing`] on the host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CompareIdentity(pub PathBuf, pub Identity);

impl AgentRequest for CompareIdentity {
    const NAME: &'static str = "compare-identity";
    type Response = Option<IdentityChange>;

    fn handle(self, _: &mut Link) -> Result<Option<IdentityChange>, Failure> {
        Ok(self.1.replacing(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_change_is_a_conflict_only_if_it_does_not_fit_the_data() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("server.properties");
        let data = home.path().display().to_string();
        let compare = |old: &str, new: &str| {
            fs::write(&file, old.replace("DATA", &data)).unwrap();
            let new = Identity::of(&kq_config::parse_properties(&new.replace("DATA", &data)).unwrap());
            new.replacing(&file).map(|change| (change.foreign_dir.is_some(), change.dropped_dir.is_some()))
        };
        let own = "broker.id=1\nlog.dirs=DATA";
        assert_eq!(compare(own, "broker.id=0\nlog.dirs=/none"), Some((false, false)), "there is no data yet");
        fs::write(home.path().join("meta.properties"), "node.id=1").unwrap();
        assert_eq!(compare(own, "node.id = 1\nlog.dir=DATA\nnum.partitions=3"), None);
        assert_eq!(compare(own, "broker.id=0\nlog.dirs=DATA"), Some((true, false)));
        assert_eq!(compare(own, "log.dirs=DATA"), Some((true, false)));
        assert_eq!(compare(own, "broker.id=1\nlog.dirs=/none"), Some((false, true)));
        assert_eq!(compare("log.dir=DATA", "log.dir=/none"), Some((false, true)));
        assert_eq!(compare("log.dir=/var/log/app", "log.dir=/none"), None, "it is another program's file");
        assert_eq!(compare(own, "broker.id=1\nlog.dirs=DATA/,/none"), Some((false, false)), "a disk is added");
        assert_eq!(compare("broker.id=0\nlog.dirs=DATA", own), Some((false, false)), "a mistake is corrected");
    }
}
