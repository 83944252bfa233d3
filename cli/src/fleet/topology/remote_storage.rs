//! The `[remote_storage]` section of a topology: the bucket for tiered storage and backups.

use super::{Node, Topology};
use kq_config::{ConfigError, Entry, StoreSettings};
use serde::Deserialize;
use toml::Spanned;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RemoteStorageTable {
    url: Spanned<String>,
    endpoint: Option<Spanned<String>>,
    region: Option<Spanned<String>>,
    access_key_id: Option<Spanned<String>>,
    secret_access_key: Option<Spanned<String>>,
}

impl RemoteStorageTable {
    /// The broker settings that the section stands for. `shared` are those of `[server]`, and `line_of` maps a position
    /// in the file to its line. The error has a line.
    pub(super) fn into_entries(
        self,
        shared: &[Entry],
        line_of: impl Fn(usize) -> usize,
    ) -> Result<Vec<Entry>, ConfigError> {
        let url = self.url.get_ref().trim();
        if url.is_empty() || url.starts_with("file:") {
            return Err(ConfigError::new("url must name a bucket, which all hosts share")
                .at(line_of(self.url.span().start))
                .hint("use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX"));
        }
        let fields = [
            ("url", Some(self.url)),
            ("endpoint", self.endpoint),
            ("region", self.region),
            ("access_key_id", self.access_key_id),
            ("secret_access_key", self.secret_access_key),
        ];
        let mut entries = Vec::new();
        for (name, value) in fields {
            let Some(value) = value else { continue };
            let key = setting_name(name);
            let line = line_of(value.span().start);
            if let Some(other) = shared.iter().find(|entry| entry.key == key) {
                let message = format!("{name} conflicts with {key} on line {}", other.line);
                return Err(ConfigError::new(message).at(line).hint("remove one of them"));
            }
            entries.push(Entry { line, key, value: value.into_inner() });
        }
        Ok(entries)
    }
}

/// The broker setting for a key of the section.
pub(super) fn setting_name(key: &str) -> String {
    format!("remote.log.storage.{}", key.replace('_', "."))
}

impl Topology {
    /// The node's remote store, whether the section or plain settings name it.
    pub fn remote_store(&self, node: &Node) -> Option<StoreSettings> {
        self.settings(node).load().ok()?.remote.map(|remote| remote.store)
    }
}
