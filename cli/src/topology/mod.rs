//! `cluster.toml`: which machines are the cluster, and what they have in common. The file is the truth; what hosts have
//! is made from it. Narrower scopes win: a node's own settings over `[server]`, over kqd's defaults.

mod read;
mod render;
mod select;
#[cfg(test)]
mod tests;

pub use render::cluster_of;
pub use select::{HostArgs, Target};

use crate::failure::Failure;
use kq::config::Entry;
use std::path::{Path, PathBuf};

/// The name of the file where one looks first.
pub const FILE: &str = "cluster.toml";
/// Where `server.log` is on hosts, unless the topology says otherwise.
pub const LOG_DIR: &str = "/var/log/kq";

/// A whole cluster.
#[derive(Clone, Debug)]
pub struct Topology {
    /// The file it was read from.
    pub path: PathBuf,
    /// `cluster.name`: what it is called here, and typed before it is destroyed.
    pub name: String,
    /// `cluster.version`: the release that its hosts should run; the active one when not given.
    pub version: Option<String>,
    /// Where things are on hosts, and who runs them.
    pub global: Global,
    /// The machines, in the file's order.
    pub nodes: Vec<Node>,
}

/// What is the same on all hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Global {
    /// Whose process kqd is; who logs in, when not given.
    pub user: Option<String>,
    /// Holds `releases/VERSION`, `current` and `config/server.properties`.
    pub deploy_dir: PathBuf,
    /// `log.dirs` of nodes that name none.
    pub data_dirs: Vec<PathBuf>,
    /// Where `server.log` is.
    pub log_dir: PathBuf,
    /// What keeps kqd running.
    pub service: Service,
}

/// What keeps kqd running on a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Service {
    /// systemd where it runs the machine, else a process of kq's own.
    #[default]
    Auto,
    /// A systemd unit.
    Systemd,
    /// A detached process that kq watches.
    #[serde(alias = "none")]
    Process,
}

/// What a node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Keeps records.
    Broker,
    /// Votes on metadata.
    Controller,
}

/// One machine and its kqd.
#[derive(Clone, Debug)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// What ssh calls it; `local` is this machine.
    pub host: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Its roles, in order.
    pub roles: Vec<Role>,
    /// Where other nodes reach it: a name or an address.
    pub address: String,
    /// The port of clients.
    pub port: u16,
    /// Where clients are told to come, with the port: [`Node::address`], unless the file says otherwise.
    pub advertised: String,
    /// `listeners` for clients as the file has them, with their line; all of the machine's addresses when not given.
    listeners: Option<(usize, String)>,
    /// The port of the metadata quorum.
    pub controller_port: u16,
    /// `log.dirs`.
    pub data_dirs: Vec<PathBuf>,
    /// Its settings from the file, narrower over wider, each with the line it is in.
    settings: Vec<Entry>,
}

impl Node {
    /// Ports that its roles listen on for others.
    pub fn ports(&self) -> impl Iterator<Item = (Role, u16)> {
        let roles = [(Role::Broker, self.port), (Role::Controller, self.controller_port)];
        roles.into_iter().filter(|(role, _)| self.is(*role))
    }

    /// Whether it has the role.
    pub fn is(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }
}

impl Topology {
    /// Reads the file that the flag names, or `KQ_TOPOLOGY`, `./cluster.toml`, or the profile's
    /// `~/.config/kq/clusters/NAME.toml`.
    ///
    /// # Errors
    /// A usage failure that names the file, the line and what is wrong there.
    pub fn load(flag: Option<&Path>, cluster: Option<&str>) -> Result<Topology, Failure> {
        let path = find(flag, cluster)?;
        let text = kqd::input::read_config(&path).map_err(|error| {
            Failure::usage(format!("{} cannot be read", path.display()))
                .because(error)
                .hint("`kq cluster init` writes one")
        })?;
        read::read(&path, &text)
    }

    /// The same from text, as if it stood in the file at `path`.
    ///
    /// # Errors
    /// As above.
    pub fn read(path: &Path, text: &str) -> Result<Topology, Failure> {
        read::read(path, text)
    }

    /// The node on this host.
    pub fn node(&self, host: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.host == host)
    }

    /// The same.
    ///
    /// # Errors
    /// When the host is not the cluster's.
    pub fn member(&self, host: &str) -> Result<&Node, Failure> {
        self.node(host).ok_or_else(|| {
            Failure::usage(format!("{host} is no host of cluster {}", self.name))
                .hint(format!("its hosts are in {}", self.path.display()))
        })
    }

    /// Where clients begin: all brokers.
    pub fn bootstrap(&self) -> String {
        let brokers = self.nodes.iter().filter(|node| node.is(Role::Broker));
        brokers.map(|node| node.advertised.as_str()).collect::<Vec<_>>().join(",")
    }
}

fn find(flag: Option<&Path>, cluster: Option<&str>) -> Result<PathBuf, Failure> {
    if let Some(path) = flag {
        return Ok(path.to_owned());
    }
    if let Some(cluster) = cluster {
        let mut profiles = crate::profile::Profiles::load()?.profiles;
        let known = profiles.remove(cluster).and_then(|profile| profile.topology);
        return Ok(
            known.unwrap_or_else(|| crate::profile::config_home().join("clusters").join(format!("{cluster}.toml")))
        );
    }
    if let Some(path) = std::env::var_os("KQ_TOPOLOGY").filter(|path| !path.is_empty()) {
        return Ok(path.into());
    }
    let here = PathBuf::from(FILE);
    match here.exists() {
        true => Ok(here),
        false => Err(Failure::usage(format!("there is no {FILE} here"))
            .hint("write one with `kq cluster init --hosts a,b,c`, or name one with --topology or KQ_TOPOLOGY")),
    }
}
