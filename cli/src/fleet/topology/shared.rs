//! The form of a topology file that operators share through the hosts. It has a fixed order and no comments, which may
//! hold secrets too. Each secret is replaced by a keyed fingerprint, which shows a change but not the value.

use super::read::{plain_name, text};
use crate::release::keys::hex;
use aws_lc_rs::hmac;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use kq_config::table::is_sensitive;
use std::collections::{BTreeMap, BTreeSet};
use toml::{Table, Value};
use toml_edit::{DocumentMut, Item, TableLike};

const PLACEHOLDER_START: &str = "[hidden ";

/// A topology in its shared form.
pub(crate) struct Shared {
    table: Table,
    /// The secrets that the file had, by their placeholders.
    pub secrets: BTreeMap<String, Value>,
    /// The placeholders of all secrets.
    pub placeholders: BTreeSet<String>,
}

pub(crate) fn is_placeholder(value: &str) -> bool {
    value.trim_start().starts_with(PLACEHOLDER_START)
}

pub(crate) fn placeholder(key: &str, secret: &str) -> String {
    let fingerprint = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), secret.trim().as_bytes());
    format!("{PLACEHOLDER_START}{}]", hex(&fingerprint.as_ref()[..8]))
}

impl Shared {
    /// Converts a file, or parses a shared form. `key` is that of the fingerprints.
    ///
    /// # Errors
    /// The text is not TOML.
    pub(crate) fn new(file: &str, key: &str) -> Result<Shared, Failure> {
        let mut table: Table = file.parse().map_err(|_| not_toml())?;
        // Each operator has their own path to the secrets directory.
        if let Some(Value::Table(security)) = table.get_mut("security") {
            security.remove("dir");
        }
        let mut secrets = BTreeMap::new();
        let mut placeholders = BTreeSet::new();
        for_each_setting(&mut table, |name, value| {
            let plain = text(value).unwrap_or_default();
            if is_placeholder(&plain) {
                placeholders.insert(plain);
            } else if is_secret(name, &plain) {
                let hidden = placeholder(key, &plain);
                placeholders.insert(hidden.clone());
                secrets.insert(hidden.clone(), std::mem::replace(value, hidden.into()));
            }
        });
        Ok(Shared { table, secrets, placeholders })
    }

    pub(crate) fn to_text(&self) -> String {
        self.table.to_string()
    }

    /// The ID and ssh destination of each node.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = (i64, &str)> {
        let nodes = self.table.get("nodes").and_then(Value::as_array).into_iter().flatten();
        nodes.filter_map(|node| Some((node.get("id")?.as_integer()?, node.get("host")?.as_str()?)))
    }

    /// The ID and hostname of each node.
    pub(crate) fn members(&self) -> BTreeSet<(i64, String)> {
        self.hosts().map(|(id, host)| (id, plain_name(host))).collect_set()
    }

    /// A string in one of the file's tables.
    pub(crate) fn get(&self, table: &str, key: &str) -> Option<&str> {
        self.value(table, key)?.as_str()
    }

    pub(crate) fn value(&self, table: &str, key: &str) -> Option<&Value> {
        self.table.get(table)?.get(key)
    }

    /// Changes the text of `file` to this topology, with the `secrets` that fit. Comments and unchanged lines stay.
    ///
    /// # Errors
    /// The text is not TOML.
    pub(crate) fn merge_into(&self, file: &str, secrets: &BTreeMap<String, Value>) -> Result<String, Failure> {
        let old: Table = file.parse().map_err(|_| not_toml())?;
        let mut new = self.table.clone();
        for_each_setting(&mut new, |_, value| {
            if let Some(secret) = value.as_str().and_then(|hidden| secrets.get(hidden)) {
                value.clone_from(secret);
            }
        });
        let dir = old.get("security").and_then(|security| security.get("dir"));
        if let (Some(dir), Some(Value::Table(security))) = (dir, new.get_mut("security")) {
            security.insert("dir".to_owned(), dir.clone());
        }
        let mut document: DocumentMut = file.parse().map_err(|_| not_toml())?;
        merge(document.as_table_mut(), &old, &new, true);
        let merged = document.to_string();
        // The layout cannot always be kept, as when the nodes have changed places.
        let merged = if merged.parse::<Table>().is_ok_and(|table| table == new) { merged } else { new.to_string() };
        Ok(if file.contains("\r\n") { merged.replace("\r\n", "\n").replace('\n', "\r\n") } else { merged })
    }
}

/// The parser's error is dropped, because it may quote a secret.
fn not_toml() -> Failure {
    Failure::new(TOPOLOGY_ERROR, "the topology is not valid TOML")
}

/// Whether `value` is a URL that may hold a password or a token.
pub(crate) fn is_url_with_key(value: &str) -> bool {
    value.contains("://") && value.contains(['@', '?'])
}

pub fn is_secret(name: &str, value: &str) -> bool {
    let is_reference =
        value.strip_prefix("${").and_then(|rest| rest.split_once('}')).is_some_and(|rest| rest.1.is_empty());
    // A key's ID is hidden with the key, because kqd refuses one without the other.
    let is_credential = is_sensitive(name) || name.ends_with(".access.key.id");
    !value.is_empty() && !is_reference && (is_credential || is_url_with_key(value))
}

/// Calls `visit` with the name and value of each broker setting.
fn for_each_setting(file: &mut Table, mut visit: impl FnMut(&str, &mut Value)) {
    for (section, value) in file {
        let tables = match section.as_str() {
            "server" | "remote_storage" => vec![value],
            "nodes" => value.as_array_mut().into_iter().flatten().filter_map(|node| node.get_mut("server")).collect(),
            _ => continue,
        };
        for (name, value) in tables.into_iter().filter_map(Value::as_table_mut).flatten() {
            match section.as_str() {
                "remote_storage" => visit(&super::remote_storage::setting_name(name), value),
                _ => visit(name, value),
            }
        }
    }
}

/// Edits `document`, which holds `old`, to hold `new`.
fn merge(document: &mut dyn TableLike, old: &Table, new: &Table, is_root: bool) {
    for key in old.keys().filter(|key| !new.contains_key(*key)) {
        document.remove(key);
    }
    for (key, value) in new.iter().filter(|(key, value)| old.get(*key) != Some(value)) {
        let mut written: toml_edit::Value = value.to_string().parse().expect("a printed value is TOML");
        match (document.get_mut(key), old.get(key), value) {
            (Some(item), Some(Value::Table(old)), Value::Table(new)) => {
                merge(item.as_table_like_mut().expect("it holds a table"), old, new, false);
            }
            (Some(Item::ArrayOfTables(nodes)), Some(Value::Array(old)), Value::Array(new)) => {
                let before = std::mem::take(nodes);
                let empty = Table::new();
                for node in new.iter().filter_map(Value::as_table) {
                    let mut pairs = old.iter().filter_map(Value::as_table).zip(&before);
                    let same = pairs.find(|(old, _)| old.get("id") == node.get("id"));
                    let mut table = same.map(|(_, table)| table.clone()).unwrap_or_default();
                    merge(&mut table, same.map_or(&empty, |(old, _)| old), node, false);
                    nodes.push(table);
                }
            }
            (Some(Item::Value(item)), ..) => {
                *written.decor_mut() = item.decor().clone();
                *item = written;
            }
            _ => {
                let mut item = Item::Value(written);
                if is_root {
                    item = item.into_table().map_or_else(|other| other, Item::Table);
                    item = item.into_array_of_tables().map_or_else(|other| other, Item::ArrayOfTables);
                }
                document.insert(key, item);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::Topology;
    use std::path::Path;

    const FILE: &str = r#"# The old key was hunter0.
[cluster]
name = "prod"

[server]
"num.partitions" = 3 # for orders
"delegation.token.secret.key" = "hunter1"

[remote_storage]
url = "s3://bucket/prod"
access_key_id = "hunter2"
secret_access_key = "hunter3"

# In the basement.
[[nodes]]
id = 1
host = "a"
server = { "ssl.key.password" = "hunter4" }

[[nodes]]
id = 2
host = "b"
"#;

    fn shared(file: &str) -> String {
        Shared::new(file, "key").unwrap().to_text()
    }

    #[test]
    fn the_shared_form_shows_a_changed_secret_but_none_of_them() {
        let text = shared(FILE);
        assert!(!text.contains("hunter") && text.contains("s3://bucket/prod"), "{text}");
        assert_eq!(shared(&text), text);
        assert_eq!(shared(&FILE.replace("id = 2\nhost = \"b\"", "host='b'\r\nid=2 # moved")), text);
        assert_ne!(shared(&FILE.replace("hunter3", "hunter5")), text);
        assert!(!shared(&FILE.replace("bucket/prod", "bucket/prod?sig=hunter6")).contains("hunter"));
        assert!(shared(&FILE.replace("hunter3", "${file:/etc/keys:s3}")).contains("/etc/keys"));
    }

    #[test]
    fn a_placeholder_never_reaches_a_host() {
        let topology = Topology::read(Path::new("cluster.toml"), &shared(FILE)).unwrap();
        assert!(topology.require_secrets().is_err());
        assert!(!topology.server_properties(&topology.nodes[0]).contains(PLACEHOLDER_START));
    }

    #[test]
    fn a_merge_keeps_comments_and_unchanged_secrets() {
        let own = Shared::new(FILE, "key").unwrap().secrets;
        let newer = FILE.replace("= 3", "= 6").replace("\"b\"", "\"c\"") + "\n[[nodes]]\nhost = \"d\"\nid = 3\n";
        assert_eq!(Shared::new(&newer, "key").unwrap().merge_into(FILE, &own).unwrap(), newer);
        for newer in [FILE.replace("hunter3", "hunter5"), FILE.replace("id = 1", "id = 7") + "[security]\n"] {
            for file in [FILE, ""] {
                let merged = Shared::new(&newer, "key").unwrap().merge_into(file, &own).unwrap();
                assert!(merged.contains("hunter1") && !merged.contains("hunter5"), "{merged}");
                assert_eq!(shared(&merged), shared(&newer));
            }
        }
    }
}
