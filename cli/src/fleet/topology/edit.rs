//! Edits a topology file, keeping its comments and layout: adds, moves or removes nodes, or adds `[security]`.

use super::read::{plain_name, without_brackets};
use super::security::MIGRATION_SECTION;
use super::{Node, Role, Topology};
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use kq_client::connection::host_port;
use kq_config::listener::split_host_port;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use toml_edit::{Array, DocumentMut, Item, RawString, Table, TableLike, Value, value};

/// A node to add. Fields that are `None` keep the topology's defaults.
#[derive(Clone, Debug, Default)]
pub(crate) struct NewNode {
    pub id: i32,
    pub host: String,
    pub address: Option<String>,
    pub rack: Option<String>,
    pub roles: Option<Vec<Role>>,
}

/// A change to the list of nodes, or to a setting that depends on it. Making it a second time has no effect.
#[derive(Clone, Debug)]
pub(crate) enum Edit {
    Add(Vec<NewNode>),
    /// Removes the nodes on these hosts.
    Remove(Vec<String>),
    /// Moves the node on host `old` to host `new`. Its `address` defaults to the new host's name.
    Replace {
        old: String,
        new: String,
        address: Option<String>,
    },
    /// Changes a number under `[server]`, which has that setting.
    Set(&'static str, usize),
    /// Makes these edits in turn. The file must be valid after each.
    All(Vec<Edit>),
}

impl Edit {
    /// The topology that the file of `before` would hold after the change.
    ///
    /// # Errors
    /// The result is not a valid topology.
    pub(crate) fn preview(&self, before: &Topology) -> Result<Topology, Failure> {
        let after = Topology::read(&before.path, &self.edited(&before.path, before.text.expose())?)?;
        Ok(Topology { text: before.text.clone(), ..after })
    }

    /// Changes the file atomically. It is read again, so edits that were made since [`Edit::preview`] are kept.
    ///
    /// # Errors
    /// As for [`Edit::preview`], or the file cannot be read or written.
    pub(crate) fn save(&self, path: &Path) -> Result<Topology, Failure> {
        let before = read(path)?;
        let after = self.edited(path, &before)?;
        let topology = Topology::read(path, &after)?;
        if after != before {
            replace(path, &after).map_err(|error| unwritable(path, &error))?;
        }
        Ok(topology)
    }

    fn edited(&self, path: &Path, text: &str) -> Result<String, Failure> {
        // Reports mistakes in the file with their lines, before the edit shifts them.
        let current = Topology::read(path, text)?;
        let mut document: DocumentMut =
            text.parse().map_err(|error| Failure::usage(format!("cannot edit {}", path.display())).because(error))?;
        match self {
            Edit::All(edits) => return edits.iter().try_fold(text.to_owned(), |text, edit| edit.edited(path, &text)),
            Edit::Set(name, number) => {
                if let Some(old) = document.get_mut("server").and_then(|server| server.get_mut(name)?.as_value_mut()) {
                    set_value(old, *number as i64);
                }
            }
            Edit::Add(nodes) => {
                for node in nodes.iter().filter(|node| current.node(&node.host).is_none()) {
                    add(&mut document, node);
                }
            }
            Edit::Remove(hosts) => hosts.iter().for_each(|host| remove(&mut document, host)),
            Edit::Replace { old, new, address } => {
                if current.node(new).is_none() {
                    change_host(&mut document, current.member(old)?, new, address.as_deref());
                }
            }
        }
        let edited = document.to_string();
        Ok(if text.contains("\r\n") { edited.replace("\r\n", "\n").replace('\n', "\r\n") } else { edited })
    }
}

/// Adds the first stage of `[security]` to the file, unless it has that section.
///
/// # Errors
/// As for [`Edit::save`].
pub fn begin_migration(path: &Path) -> Result<Topology, Failure> {
    let before = read(path)?;
    let current = Topology::read(path, &before)?;
    if current.security.is_some() {
        return Ok(current);
    }
    let line_end = if before.contains("\r\n") { "\r\n" } else { "\n" };
    let after = format!("{before}{}", MIGRATION_SECTION.replace('\n', line_end));
    let topology = Topology::read(path, &after).map_err(|failure| {
        let section = MIGRATION_SECTION.lines().skip_while(|line| *line != "[security]").collect::<Vec<_>>().join(", ");
        failure.hint(format!("remove the conflict, or add these lines with free ports and try again: {section}"))
    })?;
    replace(path, &after).map_err(|error| unwritable(path, &error))?;
    Ok(topology)
}

/// Checks that [`Edit::save`] will be able to replace the file.
///
/// # Errors
/// The file or its directory is read-only.
pub(crate) fn check_writable(path: &Path) -> Result<(), Failure> {
    let probe = || {
        fs::File::options().write(true).open(path)?;
        tempfile::tempfile_in(fs::canonicalize(path)?.with_file_name("")).map(drop)
    };
    probe().map_err(|error| unwritable(path, &error))
}

/// Creates or replaces a topology file. One with secrets gets mode 0600.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn write_file(path: &Path, text: &str, has_secrets: bool) -> Result<(), Failure> {
    let write = || {
        let file = fs::File::options().append(true).create(true).open(path)?;
        if has_secrets {
            file.set_permissions(fs::Permissions::from_mode(0o600))?;
        }
        replace(path, text)
    };
    write().map_err(|error| unwritable(path, &error))
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(TOPOLOGY_ERROR, format!("cannot write {}", path.display()))
        .because(error)
        .hint("make the file and its directory writable")
}

fn read(path: &Path) -> Result<String, Failure> {
    kq_connect::input::read_config(path)
        .map_err(|error| Failure::usage(format!("cannot read {}", path.display())).because(error))
}

/// Replaces the file that `path` names or links to, keeping its permissions.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    let directory = path.with_file_name("");
    let mut file = tempfile::NamedTempFile::new_in(&directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().set_permissions(fs::metadata(&path)?.permissions())?;
    file.as_file().sync_all()?;
    file.persist(&path)?;
    fs::File::open(directory)?.sync_all()
}

fn add(document: &mut DocumentMut, node: &NewNode) {
    let mut table = Table::new();
    table["id"] = value(i64::from(node.id));
    table["host"] = value(&node.host);
    for (key, text) in [("address", &node.address), ("rack", &node.rack)] {
        if let Some(text) = text {
            table[key] = value(text);
        }
    }
    if let Some(roles) = &node.roles {
        let name = |role: &Role| if *role == Role::Broker { "broker" } else { "controller" };
        table["roles"] = value(roles.iter().map(name).collect::<Array>());
    }
    match &mut document["nodes"] {
        Item::ArrayOfTables(nodes) => nodes.push(table),
        other => other.as_array_mut().expect("a valid topology lists its nodes").push(table.into_inline_table()),
    }
}

fn remove(document: &mut DocumentMut, host: &str) {
    let is_on_host = |node: &dyn TableLike| node.get("host").and_then(Item::as_str) == Some(host);
    let Some(nodes) = document["nodes"].as_array_of_tables_mut() else {
        let nodes = document["nodes"].as_array_mut().expect("a valid topology lists its nodes");
        return nodes.retain(|node| !node.as_inline_table().is_some_and(|node| is_on_host(node)));
    };
    let Some(index) = nodes.iter().position(|node| is_on_host(node)) else { return };
    let above = nodes.get(index).map(|node| text_of(node.decor().prefix())).unwrap_or_default();
    // A comment directly above a node describes that node, except that the first one may describe the whole list.
    let kept = if index == 0 { above.as_str() } else { above.rfind("\n\n").map_or("", |end| &above[..=end]) };
    nodes.remove(index);
    if kept.trim().is_empty() {
        return;
    }
    match nodes.get_mut(index) {
        Some(next) => {
            let own = text_of(next.decor().prefix());
            next.decor_mut().set_prefix(format!("{kept}{}", if index == 0 { own.trim_start() } else { &own }));
        }
        None => {
            let trailing = format!("{kept}{}", text_of(Some(document.trailing())));
            document.set_trailing(trailing);
        }
    }
}

/// Also changes the fields that name the node's old address.
fn change_host(document: &mut DocumentMut, node: &Node, host: &str, address: Option<&str>) {
    let mut tables: Vec<&mut dyn TableLike> = match &mut document["nodes"] {
        Item::ArrayOfTables(nodes) => nodes.iter_mut().map(|table| table as &mut dyn TableLike).collect(),
        other => {
            let nodes = other.as_array_mut().expect("a valid topology lists its nodes");
            nodes.iter_mut().filter_map(Value::as_inline_table_mut).map(|table| table as &mut dyn TableLike).collect()
        }
    };
    tables.retain(|table| table.get("host").and_then(Item::as_str) == Some(node.host.as_str()));
    let table = tables.pop().expect("the node is in the file");
    let new_address = address.map_or_else(|| plain_name(host), str::to_owned);
    for (key, text) in [("host", host), ("address", new_address.as_str())] {
        match table.get_mut(key).and_then(Item::as_value_mut) {
            Some(old) => set_value(old, text),
            None if address.is_some() => {
                table.insert(key, value(text));
            }
            None => {}
        }
    }
    let move_endpoint = |endpoint: &mut Value| {
        let text = endpoint.as_str().unwrap_or_default().to_owned();
        let (scheme, rest) = text.split_at(text.find("://").map_or(0, |at| at + "://".len()));
        if let Some((_, port)) = split_host_port(rest).filter(|(host, _)| *host == node.address) {
            set_value(endpoint, format!("{scheme}{}", host_port(without_brackets(&new_address), port)));
        }
    };
    if let Some(advertised) = table.get_mut("advertised").and_then(Item::as_value_mut) {
        move_endpoint(advertised);
    }
    if let Some(listeners) = table.get_mut("listeners").and_then(Item::as_array_mut) {
        listeners.iter_mut().for_each(move_endpoint);
    }
    for setting in
        [kq_config::declared!(Broker, "http.listener"), kq_config::declared!(Broker, "schema.registry.listener")]
    {
        let server = table.get_mut("server").and_then(Item::as_table_like_mut);
        if let Some(listener) = server.and_then(|server| server.get_mut(setting)?.as_value_mut()) {
            move_endpoint(listener);
        }
    }
}

/// Replaces a value, and keeps the comments around it.
fn set_value(old: &mut Value, new: impl Into<Value>) {
    let decor = old.decor().clone();
    *old = new.into();
    *old.decor_mut() = decor;
}

fn text_of(raw: Option<&RawString>) -> String {
    raw.and_then(RawString::as_str).unwrap_or_default().replace("\r\n", "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    const FILE: &str = "# Production.\n[cluster]\nname = \"prod\" # typed to destroy\n\n# The nodes.\n[[nodes]]\n\
        id = 1\nhost = \"a\"\n\n# Second room.\n\n# Has a slow disk.\n[[nodes]]\nid = 2\nhost = \"b\"\n\n\
        [server]\n# Three days.\n\"log.retention.hours\" = 72\n";

    fn add_c() -> Edit {
        Edit::Add(vec![NewNode { id: 3, host: "c".into(), roles: Some(vec![Role::Broker]), ..NewNode::default() }])
    }

    fn edited(edit: &Edit, text: &str) -> String {
        let once = edit.edited(Path::new("cluster.toml"), text).unwrap();
        assert_eq!(edit.edited(Path::new("cluster.toml"), &once).unwrap(), once);
        once
    }

    #[test]
    fn adding_and_removing_a_node_restores_the_file() {
        for text in [FILE.to_owned(), FILE.replace('\n', "\r\n")] {
            let added = edited(&add_c(), &text);
            let node = "host = \"b\"\n\n[[nodes]]\nid = 3\nhost = \"c\"\nroles = [\"broker\"]\n\n[server]";
            assert!(added.replace('\r', "").contains(node), "{added}");
            assert_eq!(edited(&Edit::Remove(vec!["c".into()]), &added), text);
        }
    }

    #[test]
    fn only_the_removed_nodes_own_comment_goes() {
        let without_b = edited(&Edit::Remove(vec!["b".into()]), FILE);
        assert!(without_b.contains("# Second room.") && !without_b.contains("slow disk"), "{without_b}");
        let without_a = edited(&Edit::Remove(vec!["a".into()]), FILE);
        assert_eq!(without_a.matches('#').count(), FILE.matches('#').count(), "{without_a}");
    }

    #[test]
    fn a_replaced_node_keeps_its_fields_and_comments_but_not_its_address() {
        let replace = |address: Option<&str>, text: &str| {
            edited(&Edit::Replace { old: "b".into(), new: "root@c".into(), address: address.map(str::to_owned) }, text)
        };
        let file = |fields: &str| FILE.replace("host = \"b\"\n", fields);
        assert_eq!(replace(None, FILE), file("host = \"root@c\"\n"));
        assert_eq!(replace(Some("10.0.0.3"), FILE), file("host = \"root@c\"\naddress = \"10.0.0.3\"\n"));
        let full = |host: &str, address: &str| {
            file(&format!(
                "host = \"{host}\" # leased\n# The fast network.\naddress = \"{address}\"\n\
                 advertised = \"{address}:19092\"\nlisteners = [\"PLAINTEXT://{address}:9092\"]\n\
                 server = {{ \"http.listener\" = \"{address}:9644\" }}\n"
            ))
        };
        assert_eq!(replace(None, &full("b", "10.0.0.2")), full("root@c", "c"));
        let inline = "nodes = [{ id = 1, host = \"a\" }, { id = 2, host = \"b\" }]\n[cluster]\nname = \"prod\"\n";
        assert_eq!(replace(None, inline), inline.replace("\"b\"", "\"root@c\""));
    }

    #[test]
    fn nodes_may_be_an_inline_array() {
        let text = "nodes = [{ id = 1, host = \"a\" }, { id = 2, host = \"b\" }]\n[cluster]\nname = \"prod\"\n";
        let text = edited(&Edit::Remove(vec!["b".into()]), &edited(&add_c(), text));
        let topology = Topology::read(Path::new("cluster.toml"), &text).unwrap();
        assert_eq!(topology.nodes.iter().map(|node| node.id).collect::<Vec<_>>(), [1, 3]);
    }

    #[test]
    fn saving_follows_a_link_and_keeps_the_mode() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("prod.toml");
        let link = dir.path().join("cluster.toml");
        fs::write(&file, FILE).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        check_writable(&link).unwrap();
        assert_eq!(add_c().save(&link).unwrap().nodes.len(), 3);
        assert!(link.is_symlink() && fs::read_to_string(&file).unwrap().contains("host = \"c\""));
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
    }
}
