//! `cluster.toml`: the nodes of a cluster and their shared settings. It is the source of truth from which host
//! configurations are generated. A node's own settings override `[server]`, which overrides kqd's defaults.

mod access;
mod edit;
mod import;
mod profile;
mod ranges;
mod read;
#[cfg(test)]
mod reference;
mod remote_storage;
mod render;
mod security;
mod select;
pub mod shared;
mod starter;
#[cfg(test)]
mod tests;
mod voters;

pub(crate) use access::{BrokerAccess, Endpoint, NodeSettings};
pub use edit::begin_migration;
pub(crate) use edit::{Edit, NewNode, check_writable, write_file};
pub use import::import;
pub use ranges::{by_hosts, group_hosts, host_ranges};
pub(crate) use read::without_brackets;
pub(crate) use render::cluster_of;
pub use security::Security;
pub(crate) use security::SecurityStage;
pub use select::{HostArgs, Target, expand_hosts};
pub use starter::Starter;
pub(crate) use starter::{DEFAULT_FACTOR, MIN_ISR, replication_defaults};
pub(crate) use voters::{racks_of, voter_count};

use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use kq_client::connection::host_port;
use kq_config::Entry;
use kq_config::security::Secret;
use std::path::{Path, PathBuf};

/// The default name of the topology file.
pub const FILE: &str = "cluster.toml";
/// The default directory of the releases and the configuration on hosts.
pub(crate) const DEPLOY_DIR: &str = "/opt/kq";
/// The default directory of `server.log` on hosts.
pub const LOG_DIR: &str = "/var/log/kq";
/// The default client port.
const CLIENT_PORT: u16 = 9092;
/// The default port of the metadata quorum.
const CONTROLLER_PORT: u16 = 9093;
/// The setting that selects ZooKeeper as the metadata store.
pub(crate) const ZOOKEEPER_CONNECT: &str = kq_config::declared!(Broker, "zookeeper.connect");

/// A parsed topology file.
#[derive(Clone, Debug)]
pub struct Topology {
    /// The file it was read from.
    pub path: PathBuf,
    /// `cluster.name`: the name used by kq, which must be typed to confirm destroying the cluster.
    pub name: String,
    /// `cluster.version`: the release that the hosts should run. Defaults to the active release.
    pub version: Option<String>,
    /// The `[security]` section, with which kq manages TLS, SASL and the authorizer.
    pub security: Option<Security>,
    pub global: Global,
    /// The nodes, in file order.
    pub nodes: Vec<Node>,
    /// Problems that do not make the file invalid, each with its file and line.
    pub warnings: Vec<String>,
    /// `zookeeper.connect` in `[server]`.
    zookeeper: Option<String>,
    /// The settings under `[server]`.
    shared: Vec<Entry>,
    /// The content of the file. That of a previewed edit is the content before the edit.
    pub text: Secret,
    /// The settings that have a placeholder instead of their secret. The nodes lack them.
    hidden: Vec<Entry>,
}

/// Settings shared by all hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Global {
    /// The user that kqd runs as. Defaults to the login user.
    pub user: Option<String>,
    /// The user that a first deployment creates for kqd, if it would otherwise run as root.
    pub instead_of_root: Option<String>,
    /// Holds `releases/VERSION`, `current` and `config/server.properties`.
    pub deploy_dir: PathBuf,
    /// The default `log.dirs`.
    pub data_dirs: Vec<PathBuf>,
    /// The directory of `server.log`.
    pub log_dir: PathBuf,
    pub service: Service,
}

/// The service manager that keeps kqd running on a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Service {
    /// systemd if the host uses it and kq can become root, otherwise kq's supervisor.
    #[default]
    Auto,
    /// A systemd unit.
    Systemd,
    /// A detached process under kq's supervisor.
    #[serde(alias = "none")]
    Process,
}

/// The addresses on which a node listens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Bind {
    /// All interfaces of the host.
    #[default]
    All,
    /// Only [`Node::address`].
    Address,
}

/// A node's role, as in `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Stores partitions and serves clients.
    Broker,
    /// Votes in the metadata quorum.
    Controller,
}

/// One machine and its kqd.
#[derive(Clone, Debug)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// The ssh destination, or `local` for this machine.
    pub host: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The roles, in file order.
    pub roles: Vec<Role>,
    /// The hostname or IP address that other nodes connect to.
    pub address: String,
    pub bind: Bind,
    /// The client port, unless `[security]` has another: see [`Node::client_port`].
    pub port: u16,
    /// The `HOST:PORT` advertised to clients. Defaults to [`Node::address`] and the client port.
    pub advertised: String,
    /// The line number and value of the client `listeners`, which override [`Node::bind`].
    listeners: Option<(usize, String)>,
    /// The port of the metadata quorum, unless `[security]` has another: see [`Node::voter_port`].
    pub controller_port: u16,
    /// `log.dirs`.
    pub data_dirs: Vec<PathBuf>,
    /// The merged `[server]` and node settings, each with its line number.
    settings: Vec<Entry>,
    /// The cluster's `[security]` section.
    security: Option<Security>,
}

impl Node {
    /// The ports of each of the node's roles.
    pub fn ports(&self) -> impl Iterator<Item = (Role, u16)> {
        let roles = [(Role::Broker, self.port), (Role::Controller, self.controller_port)];
        let has_plaintext = self.security_stage() != SecurityStage::Secured;
        let secure = self.secure_listeners().into_iter().map(|(role, _, port)| (role, port));
        roles.into_iter().filter(move |(role, _)| has_plaintext && self.is(*role)).chain(secure)
    }

    /// The port of the metadata quorum, or `None` if the metadata is stored in ZooKeeper.
    pub fn quorum_port(&self) -> Option<u16> {
        zookeeper_entry(&self.settings).is_none().then_some(self.voter_port())
    }

    /// The `HOST:PORT` of a listener on this port. An empty host stands for all interfaces.
    fn listen_address(&self, port: u16) -> String {
        match self.bind {
            Bind::All => format!(":{port}"),
            Bind::Address => host_port(&self.address, port),
        }
    }

    /// `metadata.log.dir`, as it is written.
    pub(crate) fn metadata_dir(&self) -> Option<&Path> {
        metadata_dir_of(&self.settings)
    }

    /// Whether the node has `role`.
    pub fn is(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }
}

/// The value of `metadata.log.dir` in a node's configuration.
pub(crate) fn metadata_dir_of(entries: &[Entry]) -> Option<&Path> {
    let dir = entries.iter().rfind(|entry| entry.key == kqd::METADATA_LOG_DIR)?.value.trim();
    (!dir.is_empty()).then(|| Path::new(dir))
}

impl Topology {
    /// Loads a topology file.
    ///
    /// # Errors
    /// A usage failure with the file, the line and the problem.
    pub fn load(path: &Path) -> Result<Topology, Failure> {
        let text = kq_connect::input::read_config(path).map_err(|error| {
            let hint = (error.kind() == std::io::ErrorKind::NotFound)
                .then(|| "give the topology's path with --topology, or create one with `kq cluster init`".to_owned());
            Failure { hint, ..Failure::usage(format!("cannot read {}", path.display())).because(error) }
        })?;
        read::read(path, &text)
    }

    /// Parses `text` as the contents of the file at `path`.
    ///
    /// # Errors
    /// As for [`Topology::load`].
    pub fn read(path: &Path, text: &str) -> Result<Topology, Failure> {
        read::read(path, text)
    }

    /// The value of `zookeeper.connect`, if the metadata is stored in ZooKeeper. Every node of such a cluster has only
    /// [`Role::Broker`], and the brokers elect one of themselves as the controller.
    pub fn zookeeper(&self) -> Option<&str> {
        self.zookeeper.as_deref()
    }

    /// The number that `[server]` gives for a setting.
    pub(crate) fn shared_number(&self, setting: &str) -> Option<usize> {
        self.shared.iter().find(|entry| entry.key == setting)?.value.trim().parse().ok()
    }

    /// The node on `host`.
    pub fn node(&self, host: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.host == host)
    }

    /// Like [`Topology::node`], but fails if there is none.
    ///
    /// # Errors
    /// The host is not part of the cluster.
    pub fn member(&self, host: &str) -> Result<&Node, Failure> {
        self.node(host).ok_or_else(|| {
            Failure::usage(format!("{host} is not a host of cluster {}", self.name))
                .hint(format!("its hosts are listed in {}", self.path.display()))
        })
    }

    /// Identifies the file on this machine.
    pub(crate) fn file_key(&self) -> String {
        std::fs::canonicalize(&self.path).as_ref().unwrap_or(&self.path).display().to_string()
    }

    /// Checks that the hosts' configurations can be generated.
    ///
    /// # Errors
    /// The file has a placeholder instead of a secret.
    pub fn require_secrets(&self) -> Result<(), Failure> {
        let Some(Entry { line, key, .. }) = self.hidden.first() else { return Ok(()) };
        let message = format!("{}:{line}: the value of {key} is missing", self.path.display());
        Err(Failure { code: TOPOLOGY_ERROR.into(), ..Failure::usage(message) }
            .hint("enter each hidden value, or copy them from the hosts with `kq cluster pull HOST --with-secrets`"))
    }

    /// Whether the file has a placeholder instead of this setting's secret.
    pub(crate) fn is_hidden(&self, setting: &str) -> bool {
        self.hidden.iter().any(|entry| entry.key == setting)
    }

    /// A warning if a node keeps its data where the system deletes old files.
    pub fn temporary_data_warning(&self) -> Option<String> {
        let data = self.nodes.iter().flat_map(|node| &node.data_dirs).map(|dir| (dir.as_path(), "data_dirs"));
        let metadata = self.nodes.iter().filter_map(Node::metadata_dir).map(|dir| (dir, kqd::METADATA_LOG_DIR));
        let (dir, setting) =
            data.chain(metadata).find(|(dir, _)| dir.starts_with("/tmp") || dir.starts_with("/var/tmp"))?;
        let dir = dir.display();
        Some(format!(
            "the data is in {dir}, where most systems delete old files (hint: set {setting} before the first start)"
        ))
    }

    /// The bootstrap servers: the advertised addresses of all brokers.
    pub fn bootstrap(&self) -> String {
        let brokers = self.nodes.iter().filter(|node| node.is(Role::Broker));
        brokers.map(Node::client_address).collect::<Vec<_>>().join(",")
    }
}

pub(crate) fn node_ids(nodes: &[&Node]) -> Vec<i32> {
    nodes.iter().map(|node| node.id).collect()
}

/// The hosts of the nodes, for a message.
pub fn host_list(nodes: &[&Node]) -> String {
    nodes.iter().map(|node| node.host.as_str()).collect::<Vec<_>>().join(", ")
}

/// The `zookeeper.connect` entry. As in kqd, an empty value counts as unset.
fn zookeeper_entry(settings: &[Entry]) -> Option<&Entry> {
    settings.iter().find(|entry| entry.key == ZOOKEEPER_CONNECT && !entry.value.trim().is_empty())
}
