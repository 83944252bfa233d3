//! Compares the topology file with what the hosts have deployed. A run reports each edit that it ignores, and refuses
//! one that it would deploy but cannot apply. [`super::deploy_dir`] covers the key that locates the deployment.

use super::Revision;
use crate::agent::service::{Config, InspectData, InspectRunAs};
use crate::config_change::{Action, Differences, NodeSettings, diff};
use crate::host::split_results;
use crate::known_cluster::KnownCluster;
use crate::plan::{HostContext, Hosts};
use crate::topology::{Node, Role, Service, Topology, ZOOKEEPER_CONNECT};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_client::connection::zookeeper::parse_connect;
use kq_config::parse_properties;
use std::collections::BTreeSet;

const VERSION: &str = "version";
const USER: &str = "user";
const SERVICE: &str = "service";
const CERTIFICATE_DAYS: &str = "certificate_days";
/// The table and name of each key that leaves no trace in `server.properties`, and is compared with the revision.
const UNRENDERED: [(&str, &str); 4] =
    [("cluster", VERSION), ("global", USER), ("global", SERVICE), ("security", CERTIFICATE_DAYS)];
const ROLES: &str = kq_config::declared!(Broker, "process.roles");

/// The edits of a topology file.
pub(crate) struct Edits<'a> {
    topology: &'a Topology,
    /// Those of [`UNRENDERED`] that differ from the latest revision.
    keys: BTreeSet<&'static str>,
}

impl<'a> Edits<'a> {
    /// Must follow [`RevisionArgs::compare`](super::RevisionArgs::compare), which finds the latest revision.
    pub(crate) fn of(topology: &'a Topology) -> Edits<'a> {
        let keys = KnownCluster::load(topology).latest.and_then(|latest| edited_keys(topology, &latest).ok());
        Edits { topology, keys: keys.unwrap_or_default() }
    }

    /// Checks a run before its first step. It writes the configuration of the nodes in `deploying`, restarts those in
    /// `restarting`, and starts those in `starting`.
    ///
    /// # Errors
    /// One of those nodes cannot take an edit.
    pub(crate) fn check_run(
        &self,
        reporter: &dyn Reporter,
        hosts: &Hosts<'_>,
        deploying: &[i32],
        restarting: &[i32],
        starting: &[i32],
    ) -> Result<(), Failure> {
        let starts_kqd = !starting.is_empty();
        let results = hosts.each(|host| {
            // A node that is leaving the cluster is no longer in the topology.
            let Some(node) = self.topology.node(&host.node.host) else { return Ok(None) };
            if !deploying.contains(&node.id) {
                let mut settings = NodeSettings::read(&mut host.agent, &host.deployment)?;
                if starts_kqd {
                    settings.list_overrides(&mut host.agent, self.topology, node);
                }
                return Ok(Some((node, settings)));
            }
            let Some(config) = host.agent.call(&Config(host.deployment.clone()))? else { return Ok(None) };
            self.require_applicable(host, &config).map(|()| None)
        });
        let count = results.len();
        let (unchanged, refusals) = split_results(results);
        Failure::of_hosts(reporter, refusals, count)?;

        let (restarted, others): (Vec<_>, Vec<_>) =
            unchanged.into_iter().flatten().partition(|(node, _)| restarting.contains(&node.id));
        Differences::of(self.topology, &restarted).report(reporter, Action::Restart);
        let action = if !starts_kqd {
            Action::Other
        } else if others.iter().all(|(node, _)| starting.contains(&node.id)) {
            Action::Start
        } else {
            Action::Inspect
        };
        Differences::of(self.topology, &others).report(reporter, action);

        let path = self.topology.path.display();
        if self.keys.contains(CERTIFICATE_DAYS) && self.topology.security.is_some() {
            reporter.warn(&format!(
                "the new {CERTIFICATE_DAYS} in {path} applies only to new certificates, which `kq cluster rotate-certs` \
                 issues"
            ));
        }
        if self.keys.contains(USER) && self.topology.global.user.is_none() {
            reporter.warn(&format!("{path} no longer sets {USER}, but kqd keeps its user until you name another"));
        }
        Ok(())
    }

    /// Reports an edited `version` that a finished run has not activated.
    pub(crate) fn report_release(&self, reporter: &dyn Reporter, hosts: &Hosts<'_>) {
        let Some(wanted) = self.topology.version.as_ref().filter(|_| self.keys.contains(VERSION)) else { return };
        let releases = hosts.each(|host| Ok(host.state()?.release));
        if let Some(active) = releases.into_iter().flatten().flatten().find(|active| active != wanted) {
            reporter.warn(&format!(
                "{} specifies release {wanted}, but {active} is active; `kq cluster upgrade {wanted}` changes that",
                self.topology.path.display()
            ));
        }
    }

    /// The edited keys that `kq cluster apply` deploys to every host's service.
    pub(crate) fn service_keys(&self) -> Vec<&'static str> {
        [USER, SERVICE].into_iter().filter(|key| self.keys.contains(key)).collect()
    }

    fn edited_settings(&self, node: &Node, config: &str) -> Vec<String> {
        let changes = diff(config, &self.topology.server_properties(node));
        changes.into_iter().map(|change| change.name).filter(|name| !self.topology.is_hidden(name)).collect()
    }

    /// The steps themselves refuse a new ID, a dropped data directory and a skipped security stage.
    fn require_applicable(&self, host: &mut HostContext<'_>, config: &str) -> Result<(), Failure> {
        let settings = self.edited_settings(host.node, config);
        if settings.iter().any(|name| name == ZOOKEEPER_CONNECT) {
            check_metadata_store(host, config)?;
        }
        if settings.iter().any(|name| name == ROLES) {
            check_roles(host)?;
        }
        let leaves_systemd = self.keys.contains(SERVICE) && self.topology.global.service == Service::Process;
        if leaves_systemd && host.agent.call(&InspectRunAs(host.deployment.clone()))?.has_unit {
            return Err(unsupported(self.topology, SERVICE, "kqd has a systemd unit").hint(REDEPLOY_HINT));
        }
        Ok(())
    }
}

/// The way to make an edit that needs a new deployment.
pub(super) const REDEPLOY_HINT: &str = "undo the edit; to make it with downtime, then run `kq cluster destroy \
     --keep-data`, edit the file again, and run `kq cluster deploy --start`";

/// The refusal of an edit of `key`.
pub(super) fn unsupported(topology: &Topology, key: &str, reason: &str) -> Failure {
    let message = format!("cannot apply the edit of {key} in {}: {reason}", topology.path.display());
    Failure::refusal("UNSUPPORTED_EDIT", format!("{message}; nothing was changed"))
}

fn edited_keys(topology: &Topology, latest: &Revision) -> Result<BTreeSet<&'static str>, Failure> {
    let file = latest.share(topology.text.expose())?;
    let deployed = latest.topology()?;
    let edited = UNRENDERED.into_iter().filter(|(table, key)| file.value(table, key) != deployed.value(table, key));
    Ok(edited.map(|(_, key)| key).collect_set())
}

/// The servers of an ensemble may change at any time. A recovery may give stopped brokers another chroot.
fn check_metadata_store(host: &mut HostContext<'_>, config: &str) -> Result<(), Failure> {
    let topology = host.cluster;
    let entries = parse_properties(config).unwrap_or_default();
    let deployed = entries.iter().rfind(|entry| entry.key == ZOOKEEPER_CONNECT).map(|entry| entry.value.trim());
    let chroot = |connect: Option<&str>| parse_connect(connect?).ok().map(|ensemble| ensemble.chroot);
    let old = chroot(deployed);
    let new = chroot(topology.zookeeper());

    if old.is_some() != new.is_some() && host.agent.call(&InspectData(host.deployment.clone()))?.cluster_id.is_some() {
        let reason = "metadata cannot move between ZooKeeper and the built-in quorum";
        return Err(unsupported(topology, ZOOKEEPER_CONNECT, reason)
            .hint("undo the edit; `kq mirror create` copies the topics to a new cluster"));
    }
    if old != new && host.state()?.running.is_some() {
        return Err(unsupported(topology, ZOOKEEPER_CONNECT, "the running brokers keep their metadata elsewhere")
            .hint("undo the edit; if you are moving the znodes yourself, run `kq cluster stop` first"));
    }
    Ok(())
}

fn check_roles(host: &mut HostContext<'_>) -> Result<(), Failure> {
    let stored = host.agent.call(&InspectData(host.deployment.clone()))?;
    let id = host.node.id;
    let (state, command) = if !host.node.is(Role::Broker) && stored.has_partitions {
        ("has replicas", "broker decommission")
    } else if !host.node.is(Role::Controller) && stored.copy().is_some_and(|copy| copy.voters.contains(&id)) {
        ("is a voter", "quorum remove")
    } else {
        return Ok(());
    };
    let profile = host.cluster.profile_name();
    Err(unsupported(host.cluster, "roles", &format!("node {id} {state}"))
        .hint(format!("first run `kq {command} -C {profile} {id}` while the node is running")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;
    use toml::Table;

    const FILE: &str = "[cluster]\nname = 'p'\n[global]\nmetrics_port = 9644\n[server]\n[remote_storage]\nurl = 's3://bucket/a'\n\
        access_key_id = 'a'\nsecret_access_key = 'a'\n[security]\nstage = 'add-listeners'\nport = 9095\n\
        controller_port = 9096\n[[nodes]]\nid = 1\nhost = 'a'\n[[nodes]]\nid = 2\nhost = 'b'\n";
    /// Another value for each key.
    const EDITS: &str = "[cluster]\nversion = '9.9.9'\n\
        [global]\nuser = 'x'\nbind = 'address'\ndata_dirs = ['/x']\nlog_dir = '/x'\nservice = 'process'\nport = 7000\n\
        controller_port = 7000\nmetrics_port = 7000\nschema_registry_port = 7000\n\
        [server]\n'num.partitions' = 7\n\
        [remote_storage]\nurl = 's3://bucket/x'\nendpoint = 'https://x'\nregion = 'x'\naccess_key_id = 'x'\n\
        secret_access_key = 'x'\n\
        [security]\nstage = 'move-nodes'\nport = 7000\ncontroller_port = 7000\ninter_broker_port = 7000\n\
        certificate_days = 99\nmetrics_login = true\n\
        [nodes]\nid = 7\nhost = 'x'\nrack = 'x'\nroles = ['broker']\naddress = 'x'\nadvertised = 'x:7000'\n\
        listeners = ['PLAINTEXT://:7000']\nport = 7000\ncontroller_port = 7000\ndata_dirs = ['/x']\n\
        server = { 'num.partitions' = 7 }\n";
    /// Every command refuses an edit of the first three. The others change no host that is deployed.
    const NOT_COMPARED: [&str; 5] =
        ["cluster.name", "cluster.id", "global.deploy_dir", "security.dir", "global.instead_of_root"];

    fn edited(table: &str, key: &str, value: toml::Value) -> String {
        let mut file: Table = FILE.parse().unwrap();
        let section = if table == "nodes" { &mut file[table][0] } else { &mut file[table] };
        section.as_table_mut().unwrap().insert(key.to_owned(), value);
        file.to_string()
    }

    fn is_detected(text: &str) -> bool {
        let deployed = Topology::read(Path::new("file"), FILE).unwrap();
        let topology = &Topology::read(Path::new("file"), text).unwrap();
        let edits = Edits { topology, keys: edited_keys(topology, &Revision::of(FILE, None).unwrap()).unwrap() };
        let configs = deployed.nodes.iter().map(|node| deployed.server_properties(node));
        let mut nodes = topology.nodes.iter().zip(configs);
        nodes.any(|(node, config)| !edits.edited_settings(node, &config).is_empty()) || !edits.keys.is_empty()
    }

    #[test]
    fn an_edit_of_any_key_is_detected() {
        assert!(!is_detected(&format!("# A comment.\n{FILE}")));
        let edits: Table = EDITS.parse().unwrap();
        let tables = Topology::expected_keys(&format!("unknown = 1\n{FILE}"));
        assert_eq!(tables.len(), edits.len());
        for table in tables {
            let values = edits[&table].as_table().unwrap();
            for key in Topology::expected_keys(&edited(&table, "unknown", 1.into())) {
                let name = format!("{table}.{key}");
                assert!(values.contains_key(&key) || NOT_COMPARED.contains(&name.as_str()), "add {name} to EDITS");
            }
            for (key, value) in values {
                assert!(is_detected(&edited(&table, key, value.clone())), "{table}.{key}");
            }
        }
    }
}
