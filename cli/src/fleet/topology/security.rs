//! The `[security]` section of a topology, and the listeners and settings that it gives each node.
//!
//! Clients use SASL_SSL with SCRAM. Nodes use mutual TLS on listeners of their own, as a super user. Everything else
//! is denied until an ACL allows it. No generated setting contains a secret.

use super::{Node, Role, Topology};
use crate::secrets::{ADMIN, AUTHORITY_FILE, KEY_STORE_FILE, NODE_COMMON_NAME, Secrets};
use kq_base::collections::CollectSet;
use kq_client::connection::host_port;
use kq_config::listener::split_host_port;
use kq_config::{ConfigError, Entry};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// The section of a new cluster.
pub(super) const NEW_CLUSTER_SECTION: &str = "\n# TLS, SCRAM logins and ACLs. `kq cluster init --help` lists the keys.\n\
    [security]\nmetrics_login = true              # metrics need a login from other hosts\n";
/// The section that begins the migration of a running plaintext cluster.
pub(crate) const MIGRATION_SECTION: &str = "\n# Run `kq cluster apply` for each stage: add-listeners, move-nodes, and secured \
    once all clients use the new port.\n# Keep these ports afterwards.\n[security]\nstage = \"add-listeners\"\n\
    port = 9095\ncontroller_port = 9096\n";

const CLIENT_LISTENER: &str = "SASL_SSL";
const BROKER_LISTENER: &str = "BROKER_TLS";
const CONTROLLER_LISTENER: &str = "CONTROLLER_TLS";
const INTER_BROKER_PORT: u16 = 9094;
const CERTIFICATE_DAYS: u32 = 730;
/// The minimum is well above the time before its expiry at which a certificate is due for renewal.
const CERTIFICATE_DAYS_RANGE: RangeInclusive<u32> = 60..=3650;
/// Starts the comment that records the stage in a generated `server.properties`.
const STAGE_COMMENT: &str = "# Security stage: ";
const INTER_BROKER_NAME: &str = kq_config::declared!(Broker, "inter.broker.listener.name");
const HTTP_LISTENER: &str = kq_config::declared!(Broker, "http.listener");
const HTTP_SECURITY: &str = kq_config::declared!(Broker, "http.security.listener");
const PROTOCOL_MAP: &str = kq_config::declared!(Broker, "listener.security.protocol.map");
/// Prefixes of the settings that the section determines.
const RESERVED: [&str; 9] = [
    kq_config::declared!(Broker, "authorizer.class.name"),
    kq_config::declared!(Broker, "controller.listener.names"),
    kq_config::declared!(Broker, "security.inter.broker.protocol"),
    kq_config::declared!(Broker, "ssl.allow.san.changes"),
    kq_config::declared!(Broker, "ssl.client.auth"),
    "ssl.key.",
    "ssl.keystore.",
    kq_config::declared!(Broker, "ssl.principal.mapping.rules"),
    "ssl.truststore.",
];

/// How far a cluster is secured. Nodes at adjacent stages work together, so a rolling restart can advance by one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SecurityStage {
    /// There is no `[security]` section.
    #[serde(skip_deserializing)]
    Plaintext,
    /// The secure listeners and the authorizer are added. Plaintext connections may still do everything.
    AddListeners,
    /// Nodes connect to each other with TLS.
    MoveNodes,
    /// The plaintext listeners are closed.
    #[default]
    Secured,
}

impl SecurityStage {
    const ALL: [SecurityStage; 4] = [Self::Plaintext, Self::AddListeners, Self::MoveNodes, Self::Secured];

    pub(crate) fn name(self) -> &'static str {
        ["plaintext", "add-listeners", "move-nodes", "secured"][self as usize]
    }

    /// The stage of a generated `server.properties`.
    pub(crate) fn of(properties: &str) -> SecurityStage {
        let name = properties.lines().find_map(|line| line.strip_prefix(STAGE_COMMENT));
        Self::ALL.into_iter().find(|stage| Some(stage.name()) == name).unwrap_or(Self::Plaintext)
    }

    /// The first stage that a change to `wanted` would skip.
    pub(crate) fn skipped_by(self, wanted: SecurityStage) -> Option<SecurityStage> {
        let from = self as usize;
        let to = wanted as usize;
        (from.abs_diff(to) > 1).then(|| Self::ALL[if to > from { from + 1 } else { from - 1 }])
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SecurityTable {
    #[serde(default)]
    stage: SecurityStage,
    dir: Option<PathBuf>,
    port: Option<u16>,
    controller_port: Option<u16>,
    inter_broker_port: Option<u16>,
    certificate_days: Option<u32>,
    #[serde(default)]
    metrics_login: bool,
}

/// The `[security]` section.
#[derive(Clone, Debug)]
pub struct Security {
    pub secrets: Secrets,
    /// The validity of a new host certificate.
    pub certificate_days: u32,
    pub(super) stage: SecurityStage,
    /// The port of the secure client listener, if it is not the node's own.
    port: Option<u16>,
    /// The port of the secure controller listener, if it is not the node's own.
    controller_port: Option<u16>,
    inter_broker_port: u16,
    /// Whether an HTTP port that is open to other hosts has the TLS and the logins of the client listener.
    metrics_login: bool,
    line: usize,
}

impl SecurityTable {
    /// `line` is the section's line in the topology file at `path`.
    pub(super) fn into_security(self, path: &Path, cluster: &str, line: usize) -> Security {
        Security {
            secrets: Secrets(path.with_file_name(self.dir.unwrap_or_else(|| format!("{cluster}-secrets").into()))),
            certificate_days: self.certificate_days.unwrap_or(CERTIFICATE_DAYS),
            stage: self.stage,
            port: self.port,
            controller_port: self.controller_port,
            inter_broker_port: self.inter_broker_port.unwrap_or(INTER_BROKER_PORT),
            metrics_login: self.metrics_login,
            line,
        }
    }
}

impl Security {
    /// Whether the file is at a stage that still has plaintext listeners.
    pub fn is_migrating(&self) -> bool {
        self.stage != SecurityStage::Secured
    }

    /// Checks that the section fits a node. The error has a line.
    pub(super) fn check(&self, node: &Node) -> Result<(), ConfigError> {
        let refuse = |line: usize, what: String, hint: &str| Err(ConfigError::new(what).at(line).hint(hint));
        if !CERTIFICATE_DAYS_RANGE.contains(&self.certificate_days) {
            let (least, most) = CERTIFICATE_DAYS_RANGE.into_inner();
            return refuse(self.line, format!("certificate_days must be {least} to {most}"), "correct the value");
        }
        let is_secured = self.stage == SecurityStage::Secured;
        let is_reserved =
            |key: &str| RESERVED.iter().any(|start| key.starts_with(start)) || (is_secured && key == INTER_BROKER_NAME);
        if let Some(entry) = node.settings.iter().find(|entry| is_reserved(&entry.key)) {
            let what = format!("{} is set by [security] on line {}", entry.key, self.line);
            let hint = "remove this setting; TLS settings for clients take the prefix listener.name.sasl_ssl.";
            return refuse(entry.line, what, hint);
        }
        if let Some((line, _)) = node.listeners.as_ref().filter(|_| is_secured) {
            let what = format!("the listeners of a secured cluster are set by [security] on line {}", self.line);
            return refuse(*line, what, "remove `listeners`");
        }
        let mut ports = BTreeSet::from([0]);
        if let Some((_, port)) = node.ports().find(|(_, port)| !ports.insert(*port)) {
            let what = format!("port {port} is not free for a secure listener of node {}", node.id);
            return refuse(self.line, what, "set port, controller_port and inter_broker_port under [security]");
        }
        Ok(())
    }
}

impl Node {
    pub(crate) fn security_stage(&self) -> SecurityStage {
        self.security.as_ref().map_or(SecurityStage::Plaintext, |security| security.stage)
    }

    /// The security section, once kq itself uses the secure listeners.
    fn security_in_use(&self) -> Option<&Security> {
        self.security.as_ref().filter(|security| security.stage >= SecurityStage::MoveNodes)
    }

    /// The port of the client listener that kq uses.
    pub fn client_port(&self) -> u16 {
        self.security_in_use().and_then(|security| security.port).unwrap_or(self.port)
    }

    /// The advertised `HOST:PORT` of that listener.
    pub(crate) fn client_address(&self) -> String {
        self.advertised_at(self.security_in_use().and_then(|security| security.port))
    }

    /// The port at which other nodes connect to this controller.
    pub(crate) fn voter_port(&self) -> u16 {
        self.security_in_use().and_then(|security| security.controller_port).unwrap_or(self.controller_port)
    }

    /// The hostnames and IP addresses that the node's certificate must be valid for.
    pub fn certificate_names(&self) -> BTreeSet<String> {
        let advertised = split_host_port(&self.advertised).map(|(host, _)| host);
        advertised.into_iter().chain([self.address.trim_matches(['[', ']']).to_owned()]).collect_set()
    }

    /// The role, name and port of each secure listener.
    pub(super) fn secure_listeners(&self) -> Vec<(Role, &'static str, u16)> {
        let Some(security) = &self.security else { return Vec::new() };
        let listeners = [
            (Role::Broker, CLIENT_LISTENER, security.port.unwrap_or(self.port)),
            (Role::Broker, BROKER_LISTENER, security.inter_broker_port),
            (Role::Controller, CONTROLLER_LISTENER, security.controller_port.unwrap_or(self.controller_port)),
        ];
        listeners.into_iter().filter(|(role, ..)| self.is(*role)).collect()
    }

    /// The line of `server.properties` that [`SecurityStage::of`] reads. Empty without a security section.
    pub(super) fn stage_comment(&self) -> String {
        self.security.as_ref().map(|security| format!("{STAGE_COMMENT}{}\n", security.stage.name())).unwrap_or_default()
    }

    fn advertised_at(&self, port: Option<u16>) -> String {
        match self.advertised.rsplit_once(':').zip(port) {
            Some(((host, _), port)) => format!("{host}:{port}"),
            None => self.advertised.clone(),
        }
    }
}

impl Topology {
    /// The admin's `client.properties`, if [`Topology::bootstrap`] needs a login and this machine has the file.
    pub fn admin_file(&self) -> Option<PathBuf> {
        let security = self.security.as_ref().filter(|security| security.stage >= SecurityStage::MoveNodes)?;
        Some(security.secrets.admin_file()).filter(|file| file.exists())
    }

    /// Turns a node's plaintext configuration into that of the cluster's stage.
    pub(super) fn secure(&self, node: &Node, entries: &mut Vec<Entry>) {
        let Some(security) = &self.security else { return };
        let is_migrating = security.stage < SecurityStage::Secured;
        let has_moved = security.stage >= SecurityStage::MoveNodes;
        let given =
            |key: &str| entries.iter().find(|entry| entry.key == key).map(|entry| entry.value.trim().to_owned());
        let plaintext = |key: &str| given(key).filter(|_| is_migrating);
        let store = |name: &str| self.global.deploy_dir.join("config").join(name).display().to_string();

        let listener = |(_, name, port): (Role, &str, u16)| format!("{name}://{}", node.listen_address(port));
        let mut listeners: Vec<String> = node.secure_listeners().into_iter().map(listener).collect();
        let has_metrics_login =
            security.metrics_login && given(HTTP_LISTENER).is_some() && given(HTTP_SECURITY).is_none();
        // A dedicated controller has no client listener whose logins the HTTP port could use, so it gets one on loopback.
        let has_login_listener = has_metrics_login && !node.is(Role::Broker);
        if has_login_listener {
            listeners.push(format!("{CLIENT_LISTENER}://127.0.0.1:{}", security.port.unwrap_or(node.port)));
        }
        let mut protocols = vec![format!("{CLIENT_LISTENER}:SASL_SSL,{BROKER_LISTENER}:SSL,{CONTROLLER_LISTENER}:SSL")];
        protocols.extend(is_migrating.then(|| "CONTROLLER:PLAINTEXT".to_owned()));
        protocols.extend(plaintext(PROTOCOL_MAP));
        let mut super_users = vec![format!("User:CN={NODE_COMMON_NAME};User:{ADMIN}")];
        super_users.extend(is_migrating.then(|| "User:ANONYMOUS".to_owned()));
        super_users.extend(given(kq_config::declared!(Broker, "super.users")));
        let mut settings = vec![
            (
                kq_config::declared!(Broker, "listeners"),
                plaintext(kq_config::declared!(Broker, "listeners"))
                    .into_iter()
                    .chain(listeners)
                    .collect::<Vec<_>>()
                    .join(","),
            ),
            (PROTOCOL_MAP, protocols.join(",")),
            (kq_config::declared!(Broker, "ssl.keystore.location"), store(KEY_STORE_FILE)),
            (kq_config::declared!(Broker, "ssl.truststore.location"), store(AUTHORITY_FILE)),
            // This applies only to SSL listeners, which are those between nodes.
            (kq_config::declared!(Broker, "ssl.client.auth"), "required".to_owned()),
            // A renewed certificate omits the addresses that the node no longer has.
            (kq_config::declared!(Broker, "ssl.allow.san.changes"), "true".to_owned()),
            (
                kq_config::declared!(Broker, "authorizer.class.name"),
                "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
            ),
            (kq_config::declared!(Broker, "super.users"), super_users.join(";")),
        ];
        if node.is(Role::Broker) {
            let advertised = kq_config::declared!(Broker, "advertised.listeners");
            let mut addresses: Vec<String> = plaintext(advertised).into_iter().collect();
            addresses.push(format!("{CLIENT_LISTENER}://{}", node.advertised_at(security.port)));
            addresses.push(format!("{BROKER_LISTENER}://{}", host_port(&node.address, security.inter_broker_port)));
            settings.push((advertised, addresses.join(",")));
        }
        if node.is(Role::Broker) || has_login_listener {
            let mechanisms = kq_config::declared!(Broker, "sasl.enabled.mechanisms");
            settings.push((mechanisms, given(mechanisms).unwrap_or_else(|| "SCRAM-SHA-512,SCRAM-SHA-256".to_owned())));
        }
        if node.is(Role::Broker) && has_moved {
            settings.push((INTER_BROKER_NAME, BROKER_LISTENER.to_owned()));
        }
        if has_metrics_login {
            settings.push((HTTP_SECURITY, CLIENT_LISTENER.to_owned()));
        }
        if self.zookeeper().is_none() {
            // Nodes connect with the protocol of the first name.
            let mut names = match (is_migrating, has_moved) {
                (true, false) => format!("CONTROLLER,{CONTROLLER_LISTENER}"),
                (true, true) => format!("{CONTROLLER_LISTENER},CONTROLLER"),
                (false, _) => CONTROLLER_LISTENER.to_owned(),
            };
            if has_login_listener {
                names = format!("{names},{CLIENT_LISTENER}");
            }
            settings.push((kq_config::declared!(Broker, "controller.listener.names"), names));
        }
        for (key, value) in settings {
            match entries.iter().position(|entry| entry.key == key) {
                Some(index) => entries[index].value = value,
                None => entries.push(Entry { line: security.line, key: key.to_owned(), value }),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_config::{BrokerSettings, Listener, SecurityProtocol};

    const RAFT: &str = "nodes = [{ id = 1, host = \"a\", advertised = \"out:443\" }, { id = 2, host = \"b\", roles = \
        [\"broker\"] }, { id = 3, host = \"c\", roles = [\"controller\"] }]\n[cluster]\nname = \"prod\"\n[server]\n";
    const ZOOKEEPER: &str = "nodes = [{ id = 1, host = \"a\" }, { id = 2, host = \"b\" }]\n[cluster]\nname = \"prod\"\n\
        [server]\n\"zookeeper.connect\" = \"z:2181\"\n";

    fn read(text: &str) -> Result<Topology, String> {
        Topology::read(Path::new("/ops/cluster.toml"), text).map_err(|failure| failure.message)
    }

    fn load(topology: &Topology) -> Vec<BrokerSettings> {
        topology.nodes.iter().map(|node| BrokerSettings::load(&topology.entries(node)).unwrap().0).collect()
    }

    #[test]
    fn a_new_cluster_has_no_plaintext_listener_and_no_anonymous_rights() {
        let topology = read(&format!("{RAFT}\"super.users\" = \"User:ops\"{NEW_CLUSTER_SECTION}")).unwrap();
        assert_eq!(topology.security.as_ref().unwrap().secrets.0, Path::new("/ops/prod-secrets"));
        assert_eq!(topology.bootstrap(), "out:443,b:9092");
        assert_eq!(topology.nodes[0].certificate_names(), BTreeSet::from(["a", "out"].map(String::from)));
        expect_test::expect![[r#"
            # Node 1 of cluster prod, made by kq from cluster.toml: change it there, then `kq cluster apply`.
            # Security stage: secured
            node.id=1
            process.roles=broker,controller
            controller.quorum.voters=1@a:9093,3@c:9093
            controller.listener.names=CONTROLLER_TLS
            listeners=SASL_SSL://:9092,BROKER_TLS://:9094,CONTROLLER_TLS://:9093
            log.dirs=/var/lib/kq
            server.log.dir=/var/log/kq
            advertised.listeners=SASL_SSL://out:443,BROKER_TLS://a:9094
            super.users=User:CN=kq-node;User:admin;User:ops
            listener.security.protocol.map=SASL_SSL:SASL_SSL,BROKER_TLS:SSL,CONTROLLER_TLS:SSL
            ssl.keystore.location=/opt/kq/config/node.pem
            ssl.truststore.location=/opt/kq/config/ca.pem
            ssl.client.auth=required
            ssl.allow.san.changes=true
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
            sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
            inter.broker.listener.name=BROKER_TLS
        "#]]
        .assert_eq(&topology.server_properties(&topology.nodes[0]));
    }

    #[test]
    fn nodes_at_adjacent_stages_can_connect_to_each_other() {
        for plain in [RAFT, ZOOKEEPER] {
            let stages = SecurityStage::ALL.map(|stage| {
                let section = MIGRATION_SECTION.replace("\"add-listeners\"", &format!("\"{}\"", stage.name()));
                let section = if stage == SecurityStage::Plaintext { "" } else { section.as_str() };
                let topology = read(&format!("{plain}{section}")).unwrap();
                assert_eq!(SecurityStage::of(&topology.server_properties(&topology.nodes[0])), stage);
                load(&topology)
            });
            for pair in stages.windows(2) {
                let mixed: Vec<&BrokerSettings> = pair.iter().flatten().collect();
                mixed.iter().for_each(|from| mixed.iter().for_each(|to| check_connection(from, to)));
            }
            assert!(stages[2].iter().all(|node| node.security.controller.protocol() == SecurityProtocol::Ssl));
        }
    }

    fn check_connection(from: &BrokerSettings, to: &BrokerSettings) {
        if let Some(own) = from.listeners.get(from.cluster.inter_broker_listener).filter(|_| to.cluster.roles.broker) {
            assert!(to.listeners.iter().any(|other| other.name == own.name && other.protocol == own.protocol));
        }
        if let Some(voter) = from.cluster.voters.iter().find(|voter| voter.id == to.node_id) {
            let accepts = |l: &Listener| l.port == voter.port && l.protocol == from.security.controller.protocol();
            assert!(to.cluster.controller_listeners.iter().any(accepts));
        }
    }

    #[test]
    fn metrics_need_a_login_on_every_node_of_a_new_cluster_only() {
        let logins = |section: &str| -> Vec<bool> {
            let topology = read(&format!("{RAFT}[global]\nmetrics_port = 9644\n{section}")).unwrap();
            let has_login = |node: &BrokerSettings| {
                node.http_security_listener.is_some_and(|index| node.security.listeners[index].sasl.is_some())
            };
            load(&topology).iter().map(has_login).collect()
        };
        assert_eq!(logins(NEW_CLUSTER_SECTION), [true; 3]);
        assert_eq!(logins("[security]"), [false; 3]);
    }

    #[test]
    fn a_change_may_not_skip_a_stage() {
        use SecurityStage::{AddListeners, MoveNodes, Plaintext, Secured};
        assert_eq!(Plaintext.skipped_by(Secured), Some(AddListeners));
        assert_eq!(Secured.skipped_by(AddListeners), Some(MoveNodes));
        assert_eq!(MoveNodes.skipped_by(Secured), None);
    }

    #[test]
    fn conflicts_cite_their_line() {
        for (rest, expected) in [
            ("[security]\nstage = \"move-nodes\"", ":5: port 9092 is not free for a secure listener of node 1"),
            ("[security]\ninter_broker_port = 9093", ":5: port 9093 is not free"),
            ("[security]\nstage = \"plaintext\"", ":6: unknown variant `plaintext`"),
            ("[security]\ncertificate_days = 0", ":5: certificate_days must be 60 to 3650"),
            ("\"ssl.client.auth\" = \"none\"\n[security]", ":5: ssl.client.auth is set by [security] on line 6"),
        ] {
            let error = read(&format!("{RAFT}{rest}\n")).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
