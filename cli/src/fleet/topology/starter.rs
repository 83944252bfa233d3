//! Writes the text of a new topology file.

use super::security::NEW_CLUSTER_SECTION;
use super::{Bind, DEPLOY_DIR, LOG_DIR, ZOOKEEPER_CONNECT, voter_count};
use kq_config::security::Secret;
use kq_placement::voters::choose_voters;
use serde_json::json;
use std::fmt::Write;

/// Maximum default replication factor.
const REPLICAS_MAX: usize = 3;
pub(crate) const DEFAULT_FACTOR: &str = kq_config::declared!(Broker, "default.replication.factor");
pub(crate) const MIN_ISR: &str = kq_config::declared!(Broker, "min.insync.replicas");

/// The values of [`DEFAULT_FACTOR`] and [`MIN_ISR`] for a new cluster of this many brokers.
pub(crate) fn replication_defaults(brokers: usize) -> (usize, usize) {
    let factor = brokers.min(REPLICAS_MAX);
    (factor, factor.max(2) - 1)
}

/// The contents of a new topology file.
#[derive(Clone, Debug)]
pub struct Starter {
    pub name: String,
    /// Whether a first deployment as root creates a user for kqd.
    pub avoids_root: bool,
    pub bind: Bind,
    /// Whether the file has `[security]`.
    pub is_secured: bool,
    pub deploy_dir: String,
    pub data_dirs: Vec<String>,
    pub log_dir: String,
    /// `port` in `[global]`, unless it is the default.
    pub port: Option<u16>,
    /// `controller_port` in `[global]`, unless it is the default.
    pub controller_port: Option<u16>,
    /// The names and values under `[server]`.
    pub server: Vec<(String, String)>,
    pub nodes: Vec<StarterNode>,
}

/// A node of a new topology file.
#[derive(Clone, Debug)]
pub struct StarterNode {
    pub id: i32,
    pub host: String,
    pub rack: Option<String>,
    /// The client listeners. Empty for the default one.
    pub listeners: Vec<String>,
}

impl Starter {
    /// A cluster with default settings and one node per host, numbered from 1.
    pub fn new(name: &str, hosts: &[String]) -> Starter {
        let (factor, min_isr) = replication_defaults(hosts.len());
        let node =
            |(id, host): (i32, &String)| StarterNode { id, host: host.clone(), rack: None, listeners: Vec::new() };
        Starter {
            name: name.to_owned(),
            avoids_root: false,
            bind: Bind::All,
            is_secured: false,
            deploy_dir: DEPLOY_DIR.to_owned(),
            data_dirs: vec!["/var/lib/kq".to_owned()],
            log_dir: LOG_DIR.to_owned(),
            port: None,
            controller_port: None,
            server: vec![(DEFAULT_FACTOR.to_owned(), factor.to_string()), (MIN_ISR.to_owned(), min_isr.to_string())],
            nodes: (1..).zip(hosts).map(node).collect(),
        }
    }

    /// Stores the metadata in this ZooKeeper ensemble.
    pub fn set_zookeeper(&mut self, connect: &str) {
        self.server.retain(|(name, _)| name != ZOOKEEPER_CONNECT);
        self.server.insert(0, (ZOOKEEPER_CONNECT.to_owned(), connect.to_owned()));
        self.controller_port = None;
    }

    /// Lets only the nodes read and change the cluster's znodes, unless the settings already decide that.
    pub fn protect_znodes(&mut self, password: &Secret) {
        const SET_ACL: &str = kq_config::declared!(Broker, "zookeeper.set.acl");
        if self.has_zookeeper() && self.server.iter().all(|(name, _)| name != SET_ACL) {
            let login = format!("kq:{}", password.expose());
            self.server.push((SET_ACL.to_owned(), "true".to_owned()));
            self.server.push((kq_config::declared!(Broker, "zookeeper.digest.login").to_owned(), login));
        }
    }

    fn has_zookeeper(&self) -> bool {
        self.server.iter().any(|(name, value)| name == ZOOKEEPER_CONNECT && !value.is_empty())
    }

    /// A warning if imported settings give topics only one replica, although there are several nodes.
    pub fn single_replica_warning(&self) -> Option<String> {
        const INTERNAL_FACTORS: [&str; 3] = [
            kq_config::declared!(Broker, "offsets.topic.replication.factor"),
            kq_config::declared!(Broker, "transaction.state.log.replication.factor"),
            kq_config::declared!(Broker, "share.coordinator.state.topic.replication.factor"),
        ];
        let factor = |name: &str| self.server.iter().find(|(key, _)| key == name)?.1.parse::<usize>().ok();
        let mut names = Vec::new();
        if factor(DEFAULT_FACTOR).unwrap_or(1) == 1 {
            names.push(DEFAULT_FACTOR);
        }
        // Without a setting, the internal topics get as many replicas as the cluster allows.
        names.extend(INTERNAL_FACTORS.into_iter().filter(|name| factor(name) == Some(1)));

        let replicas = self.nodes.len().min(REPLICAS_MAX);
        (replicas > 1 && !names.is_empty()).then(|| {
            format!(
                "with these settings, topics get one replica and go offline with one host (hint: under [server], set \
                 \"{}\" to {replicas} before the first start)",
                names.join("\", \"")
            )
        })
    }

    /// The indexes of the nodes that have the controller role. With ZooKeeper, there is no such role.
    fn voters(&self) -> Option<Vec<usize>> {
        let racks: Vec<Option<&str>> = self.nodes.iter().map(|node| node.rack.as_deref()).collect();
        (!self.has_zookeeper()).then(|| choose_voters(&[], &racks, voter_count(racks.len())))
    }

    /// The text of the file.
    pub fn to_toml(&self) -> String {
        let mut text = format!(
            "# Topology for `kq cluster`. Check it with `kq cluster validate` and roll it out with \
             `kq cluster apply`.\n\n\
             [cluster]\nname = {}\n\n\
             [global]\n# user = \"kq\"                     # the account kqd runs as; defaults to the login user\n\
             deploy_dir = {}\ndata_dirs = {}\nlog_dir = {}\n\
             service = \"auto\"                  # systemd if the host runs it and you are root or have sudo, else process\n\
             # metrics_port = 9644             # serve metrics and probes to other hosts\n\
             # schema_registry_port = 8081     # serve the schema registry on every broker\n",
            string(&self.name),
            string(&self.deploy_dir),
            array(&self.data_dirs),
            string(&self.log_dir)
        );
        if self.avoids_root {
            text.push_str(
                "instead_of_root = \"kq\"            # the system user that kqd gets where the login user is root\n",
            );
        }
        if self.bind == Bind::Address {
            text.push_str(
                "bind = \"address\"                  # listen only on each node's address, and not on all interfaces\n",
            );
        }
        for (key, port) in [("port", self.port), ("controller_port", self.controller_port)] {
            if let Some(port) = port {
                let _ = writeln!(text, "{key} = {port}");
            }
        }
        text.push_str("\n# Kafka settings for every kqd. A node's own `server = { … }` overrides them.\n[server]\n");
        for (name, value) in &self.server {
            let _ = writeln!(text, "{} = {}", string(name), scalar(value));
        }
        if self.is_secured {
            text.push_str(NEW_CLUSTER_SECTION);
        }
        let voters = self.voters();
        for (index, node) in self.nodes.iter().enumerate() {
            let _ = write!(text, "\n[[nodes]]\nid = {}\nhost = {}\n", node.id, string(&node.host));
            if let Some(rack) = &node.rack {
                let _ = writeln!(text, "rack = {}", string(rack));
            }
            if voters.as_ref().is_some_and(|voters| !voters.contains(&index)) {
                text.push_str("roles = [\"broker\"]\n");
            }
            if !node.listeners.is_empty() {
                let _ = writeln!(text, "listeners = {}", array(&node.listeners));
            }
        }
        text
    }
}

/// A TOML string on one line. JSON's escapes are valid in TOML, which also needs DEL escaped.
fn string(text: &str) -> String {
    json!(text).to_string().replace('\u{7f}', "\\u007f")
}

fn array(items: &[String]) -> String {
    format!("[{}]", items.iter().map(|item| string(item)).collect::<Vec<_>>().join(", "))
}

/// A setting's value, unquoted if it reads back as the same text.
fn scalar(value: &str) -> String {
    let is_integer = value.parse::<i64>().is_ok_and(|number| number.to_string() == value);
    if is_integer || matches!(value, "true" | "false") { value.to_owned() } else { string(value) }
}
