//! Prints each host's pending changes of settings, and warns about dynamic overrides that hide values of its file.

use super::diff;
use crate::agent::service::{ConfigStatus, InspectConfig, ListOverrides, Overrides};
use crate::host::each;
use crate::plan::start_agent_read_only;
use crate::topology::{HostArgs, Node, Role, Topology, by_hosts};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_config::guard_rails::is_retention_default;
use kq_config::{Entry, table};
use std::collections::BTreeSet;

/// Reports the preview without changing anything. With `write_only`, no running kqd is going to be updated. Hosts that
/// cannot be inspected are left out, because the plan that follows reports them. With `folds`, hosts with equal
/// changes share their lines.
pub fn preview(
    reporter: &dyn Reporter,
    hosts: &HostArgs,
    topology: &Topology,
    nodes: &[&Node],
    write_only: bool,
    folds: bool,
) {
    let inspected = each(nodes, hosts.concurrency(), |node| inspect(hosts, topology, node));
    // A set, because a cluster-wide override hides the same setting on many hosts.
    let mut warnings = BTreeSet::new();
    let mut changes = Vec::new();
    for (node, inspection) in nodes.iter().zip(inspected) {
        let Ok((status, overrides)) = inspection else { continue };
        let wanted = topology.server_properties(node);
        if status.current().is_none() {
            warnings.insert(format!(
                "this command does not install kqd on {0}; for that, run `kq cluster deploy --start -N {0}`",
                node.host
            ));
        }
        changes.push((node.host.as_str(), describe_changes(&status, &wanted, write_only)));
        match overrides {
            Ok(overrides) => warnings.extend(override_warnings(topology, node, &overrides)),
            Err(failure) => {
                reporter.warn(&format!("{}: cannot check for dynamic overrides: {}", node.host, failure.message))
            }
        }
    }
    for (hosts, changes) in by_hosts(changes.into_iter(), folds) {
        match changes {
            Changes::None(reason) => reporter.note(&format!("Settings on {hosts}: {reason}")),
            Changes::Lines(lines) => {
                reporter.note(&format!("Settings on {hosts}:"));
                lines.iter().for_each(|line| reporter.note(line));
            }
        }
    }
    for warning in warnings {
        reporter.warn(&warning);
    }
}

type Inspection = (ConfigStatus, Result<Overrides, Failure>);

fn inspect(hosts: &HostArgs, topology: &Topology, node: &Node) -> Result<Inspection, Failure> {
    let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
    let status = agent.call(&InspectConfig(deployment))?;
    let request = ListOverrides { access: topology.access(node), broker: node.is(Role::Broker).then_some(node.id) };
    let overrides = if status.in_effect.is_some() { agent.call(&request) } else { Ok(Overrides::default()) };
    Ok((status, overrides))
}

#[derive(Debug, PartialEq)]
enum Changes {
    None(&'static str),
    Lines(Vec<String>),
}

fn describe_changes(status: &ConfigStatus, wanted: &str, write_only: bool) -> Changes {
    let Some(current) = status.current() else { return Changes::None("no file yet") };
    let changes = diff(current, wanted);
    if changes.is_empty() {
        return Changes::None("no changes");
    }
    let mut lines = Vec::new();
    for change in changes {
        let effect = if write_only || status.in_effect.is_none() {
            "at the next start"
        } else if !change.needs_restart && (status.can_reload || !status.needs_restart(wanted)) {
            if is_retention_default(&change.name) { "live, or with a restart if a topic is protected" } else { "live" }
        } else {
            "needs a restart"
        };
        lines.push(format!("  {change}  ({effect})"));
    }
    Changes::Lines(lines)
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

    #[test]
    fn an_override_hides_its_setting_and_the_synonyms() {
        let entries = parse_properties("log.retention.hours=1\nnum.io.threads=2").unwrap();
        assert_eq!(hidden_by("log.retention.ms", &entries).collect::<Vec<_>>(), ["log.retention.hours"]);
        assert_eq!(hidden_by("num.io.threads", &entries).collect::<Vec<_>>(), ["num.io.threads"]);
        assert_eq!(hidden_by("max.connections", &entries).count(), 0);
    }

    #[test]
    fn a_dynamic_setting_is_live_only_if_kqd_runs_and_can_reload() {
        let file = Some("num.io.threads=2".to_owned());
        for (is_running, can_reload, write_only, effect) in [
            (true, true, false, "live"),
            (true, false, false, "needs a restart"),
            (true, true, true, "at the next start"),
            (false, false, false, "at the next start"),
        ] {
            let in_effect = is_running.then(|| InEffect { text: file.clone(), is_exact: true });
            let status = ConfigStatus { file: file.clone(), in_effect, can_reload };
            let changes = describe_changes(&status, "num.io.threads=4", write_only);
            assert_eq!(changes, Changes::Lines(vec![format!("  num.io.threads: 2 -> 4  ({effect})")]));
        }
    }
}
