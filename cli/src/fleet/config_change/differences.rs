//! Finds where a setting differs between the topology file, the file on a host, the running kqd and the dynamic
//! configuration. Every command that shows such a difference takes its words and its next step from here.
//!
//! If the two files disagree, the host's file is unchanged if it has the value that kq last wrote there, or that of the
//! latest revision. The revision alone cannot decide, because a host may have missed its deployment.

use super::NodeSettings;
use super::diff::{SettingChange, diff};
use crate::agent::service::{CONFIG_CHANGED, Configs, Overrides};
use crate::known_cluster::KnownCluster;
use crate::revision::Edits;
use crate::topology::{Node, Topology};
use kq_cli_base::report::Reporter;
use kq_config::{Entry, table};
use std::collections::BTreeSet;

/// What the command that shows the differences does to the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The command resolves no difference.
    Inspect,
    /// The command writes the nodes' files.
    Deploy,
    /// The command starts the stopped nodes with the files that they have.
    Start,
    /// The command restarts the nodes with the files that they have.
    Restart,
    /// The command neither writes the nodes' files nor starts kqd, so only the files are compared.
    Other,
}

/// A difference on one host. Hosts with equal ones share a line.
#[derive(PartialEq, Eq)]
enum Drift {
    /// The host's file has values that did not come from the topology file.
    Edited {
        changes: String,
        /// False without a copy of the deployed file: the host may also have missed a deployment.
        is_certain: bool,
        kqd: Kqd,
    },
    /// The running kqd lacks something that is deployed.
    Outdated(String),
}

/// Whether kqd has the values of an edit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kqd {
    Stopped,
    HasThem,
    LacksThem,
    Unknown,
}

/// The differences of some nodes.
pub struct Differences<'a> {
    topology: &'a Topology,
    /// The settings and keys whose change in the topology file has not reached `lacking_hosts`.
    undeployed: BTreeSet<String>,
    lacking_hosts: Vec<String>,
    drifts: Vec<(Drift, Vec<String>)>,
    /// A set, because a cluster-wide override hides the same setting on many hosts.
    overrides: BTreeSet<String>,
}

impl<'a> Differences<'a> {
    /// Must follow [`RevisionArgs::compare`](crate::revision::RevisionArgs::compare), which finds the latest revision.
    pub fn of(topology: &'a Topology, nodes: &[(&Node, NodeSettings)]) -> Differences<'a> {
        let latest = KnownCluster::load(topology).latest.and_then(|latest| latest.in_place_of(topology).ok());
        let keys = Edits::of(topology).service_keys();
        let mut differences = Differences::none(topology);
        for (node, settings) in nodes {
            let revised = latest.as_ref().and_then(|latest| Some(latest.server_properties(latest.node(&node.host)?)));
            differences.compare(node, &settings.configs, revised.as_deref(), &keys);
            differences.overrides.extend(override_warnings(topology, node, &settings.overrides));
        }
        differences
    }

    /// Whether the topology file has changes that `kq cluster apply` would deploy.
    pub fn has_undeployed(&self) -> bool {
        !self.lacking_hosts.is_empty()
    }

    /// Warns of each difference.
    pub fn report(&self, reporter: &dyn Reporter, action: Action) {
        for line in self.lines(action) {
            reporter.warn(&line);
        }
    }

    /// One sentence for each difference, with its next step.
    pub(crate) fn lines(&self, action: Action) -> Vec<String> {
        let path = self.topology.path.display();
        let mut lines = Vec::new();
        if self.has_undeployed() {
            let names = Vec::from_iter(self.undeployed.iter().map(String::as_str)).join(", ");
            let hosts = self.lacking_hosts.join(", ");
            let next = match action {
                Action::Deploy => "this command deploys them",
                _ => "`kq cluster apply` deploys them, and a start or restart does not",
            };
            lines.push(format!("{path} has changes that the hosts lack ({names} on {hosts}); {next}"));
        }
        lines.extend(self.drifts.iter().filter_map(|(drift, hosts)| self.describe(drift, &hosts.join(", "), action)));
        lines.extend(self.overrides.iter().cloned());
        lines
    }

    fn describe(&self, drift: &Drift, hosts: &str, action: Action) -> Option<String> {
        let path = self.topology.path.display();
        match drift {
            Drift::Edited { changes, is_certain, kqd } => {
                let cause = if *is_certain { "was edited" } else { "was edited, or missed a deployment," };
                let finding = format!("server.properties {cause} on {hosts} ({changes})");
                let effect = match action {
                    Action::Deploy => return Some(format!("{finding}; this command restores the values of {path}")),
                    _ if *kqd == Kqd::HasThem => "kqd runs with these values",
                    Action::Start if *kqd == Kqd::Stopped => "this start puts these values into effect",
                    Action::Restart => "this restart puts these values into effect",
                    _ => "the next start or restart puts these values into effect",
                };
                let doubt = if *kqd == Kqd::Unknown { ", unless kqd already runs with them" } else { "" };
                Some(format!(
                    "{finding}; {effect}{doubt}; to keep them, copy them to {path}; `kq cluster apply` undoes them"
                ))
            }
            Drift::Outdated(reason) => {
                let next = match action {
                    Action::Inspect | Action::Start => "`kq cluster apply` reloads or restarts it, one host at a time",
                    Action::Restart => "this restart puts that into effect",
                    Action::Deploy | Action::Other => return None,
                };
                Some(format!("kqd needs a restart on {hosts} ({reason}); {next}"))
            }
        }
    }

    fn none(topology: &'a Topology) -> Differences<'a> {
        Differences {
            topology,
            undeployed: BTreeSet::new(),
            lacking_hosts: Vec::new(),
            drifts: Vec::new(),
            overrides: BTreeSet::new(),
        }
    }

    /// `revised` is the node's file according to the latest revision. `keys` are edits that leave no trace in that file.
    fn compare(&mut self, node: &Node, configs: &Configs, revised: Option<&str>, keys: &[&str]) {
        let Some(file) = configs.file.as_deref() else { return };
        let wanted = self.topology.server_properties(node);
        let deployed = configs.deployed.as_deref();
        let since_deployment = deployed.map(|text| diff(text, file));
        let since_revision = revised.map(|text| diff(text, file));
        let in_topology = deployed.map(|text| diff(text, &wanted)).unwrap_or_default();

        let mut undeployed: Vec<String> = keys.iter().map(|key| (*key).to_owned()).collect();
        let mut edited = Vec::new();
        for change in diff(&wanted, file).into_iter().filter(|change| !self.topology.is_hidden(&change.name)) {
            let is_unchanged = since_deployment.iter().chain(&since_revision).any(|since| !contains(since, &change));
            if is_unchanged || contains(&in_topology, &change) {
                undeployed.push(change.name.clone());
            }
            if !is_unchanged {
                edited.push(change);
            }
        }
        if !undeployed.is_empty() {
            self.undeployed.extend(undeployed);
            self.lacking_hosts.push(node.host.clone());
        }

        let running = configs.in_effect.as_ref().and_then(|config| config.text.as_deref());
        let at_restart = running.map(|text| diff(text, file));
        if !edited.is_empty() {
            let kqd = match &at_restart {
                Some(pending) if edited.iter().any(|change| contains(pending, change)) => Kqd::LacksThem,
                Some(_) => Kqd::HasThem,
                None if configs.in_effect.is_some() => Kqd::Unknown,
                None => Kqd::Stopped,
            };
            // The topology file may have values that the host never had.
            let mut shown = since_deployment.or(since_revision).unwrap_or_else(|| diff(&wanted, file));
            shown.retain(|change| contains(&edited, change));
            self.add(node, Drift::Edited { changes: list(&shown), is_certain: deployed.is_some(), kqd });
        }

        let outdated = configs.service.running.as_ref().and_then(|kqd| kqd.outdated.as_deref());
        if let Some(reason) = outdated.filter(|reason| *reason != CONFIG_CHANGED) {
            self.add(node, Drift::Outdated(reason.to_owned()));
        }
        if configs.in_effect.as_ref().is_some_and(|config| !config.satisfies(Some(file))) {
            let mut pending = at_restart.unwrap_or_default();
            pending.retain(|change| !contains(&edited, change));
            if !pending.is_empty() {
                self.add(node, Drift::Outdated(list(&pending)));
            } else if edited.is_empty() {
                self.add(node, Drift::Outdated(CONFIG_CHANGED.to_owned()));
            }
        }
    }

    fn add(&mut self, node: &Node, drift: Drift) {
        match self.drifts.iter_mut().find(|(other, _)| *other == drift) {
            Some((_, hosts)) => hosts.push(node.host.clone()),
            None => self.drifts.push((drift, vec![node.host.clone()])),
        }
    }
}

/// Whether `changes` concern the setting of `change`.
fn contains(changes: &[SettingChange], change: &SettingChange) -> bool {
    changes.iter().any(|other| other.name == change.name)
}

fn list(changes: &[SettingChange]) -> String {
    changes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn override_warnings(topology: &Topology, node: &Node, overrides: &Overrides) -> Vec<String> {
    let entries = topology.entries(node);
    let layers = [
        (&overrides.cluster, "the cluster-wide dynamic override".to_owned(), "cluster".to_owned()),
        (&overrides.broker, format!("{}: the dynamic override", node.host), format!("broker {}", node.id)),
    ];
    let mut warnings = Vec::new();
    for (names, subject, entity) in layers {
        for name in names {
            warnings.extend(hidden_by(name, &entries).map(|hidden| {
                format!(
                    "{subject} of {name} hides {hidden} in {}; remove it with `kq config unset -C {} {entity} {name}`",
                    topology.path.display(),
                    topology.profile_name()
                )
            }));
        }
    }
    warnings
}

/// The settings of a file that a dynamic override of `name` hides: that setting and its synonyms.
fn hidden_by<'a>(name: &'a str, entries: &'a [Entry]) -> impl Iterator<Item = &'a str> {
    let synonyms = table::family(name).unwrap_or_default();
    entries.iter().map(|entry| entry.key.as_str()).filter(move |key| *key == name || synonyms.contains(key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::service::InEffect;
    use kq_config::parse_properties;
    use std::path::Path;

    fn topology(partitions: char) -> Topology {
        let text = format!(
            "[cluster]\nname = 'p'\n[server]\n'num.partitions' = {partitions}\n[[nodes]]\nid = 1\nhost = 'a'\n"
        );
        Topology::read(Path::new("cluster.toml"), &text).unwrap()
    }

    /// `values` has the setting in the topology file, the revision, the deployed copy, the host's file and the running
    /// kqd. A `?` is unknown, and a `-` is a stopped kqd.
    fn lines(values: &str, action: Action) -> Vec<String> {
        let values: Vec<char> = values.chars().collect();
        let render = |topology: Topology| topology.server_properties(&topology.nodes[0]);
        let text = |index: usize| Some(values[index]).filter(char::is_ascii_digit).map(topology).map(render);
        let in_effect = (values[4] != '-').then(|| InEffect { text: text(4), is_exact: text(4).is_some() });
        let configs = Configs { file: text(3), deployed: text(2), in_effect, ..Configs::default() };
        let wanted = topology(values[0]);
        let mut differences = Differences::none(&wanted);
        differences.compare(&wanted.nodes[0], &configs, text(1).as_deref(), &[]);
        differences.lines(action)
    }

    #[test]
    fn the_side_that_changed_is_named() {
        let undeployed = "cluster.toml has changes that the hosts lack (num.partitions on a)";
        for (values, action, expected) in [
            ("11111", Action::Inspect, vec![]),
            ("21111", Action::Restart, vec![undeployed]),
            ("21?11", Action::Inspect, vec![undeployed]),
            ("22111", Action::Inspect, vec![undeployed]),
            ("1112?", Action::Restart, vec!["was edited on a (num.partitions: 1 -> 2); this restart puts"]),
            ("11121", Action::Inspect, vec!["the next start or restart puts"]),
            ("1112?", Action::Inspect, vec!["unless kqd already runs with them"]),
            ("1112-", Action::Start, vec!["this start puts"]),
            ("11121", Action::Start, vec!["the next start or restart puts"]),
            ("11122", Action::Inspect, vec!["kqd runs with these values"]),
            ("11122", Action::Deploy, vec!["this command restores the values of cluster.toml"]),
            ("11?22", Action::Inspect, vec!["was edited, or missed a deployment, on a"]),
            ("31121", Action::Inspect, vec![undeployed, "was edited on a (num.partitions: 1 -> 2)"]),
            ("22221", Action::Inspect, vec!["kqd needs a restart on a (num.partitions: 1 -> 2); `kq cluster apply`"]),
            ("2222?", Action::Restart, vec!["(its configuration was changed); this restart"]),
            ("22221", Action::Other, vec![]),
        ] {
            let actual = lines(values, action);
            assert_eq!(actual.len(), expected.len(), "{values}: {actual:?}");
            assert!(actual.iter().zip(expected).all(|(line, part)| line.contains(part)), "{values}: {actual:?}");
        }
    }

    #[test]
    fn an_override_hides_its_setting_and_the_synonyms() {
        let entries = parse_properties("log.retention.hours=1\nnum.io.threads=2").unwrap();
        assert_eq!(hidden_by("log.retention.ms", &entries).collect::<Vec<_>>(), ["log.retention.hours"]);
        assert_eq!(hidden_by("num.io.threads", &entries).collect::<Vec<_>>(), ["num.io.threads"]);
        assert_eq!(hidden_by("max.connections", &entries).count(), 0);
    }
}
