//! Prints each host's pending changes of settings, and which side has changed.

use super::{Action, Differences, NodeSettings, diff};
use crate::agent::service::{ConfigStatus, InspectConfig};
use crate::host::each;
use crate::plan::start_agent_read_only;
use crate::topology::{HostArgs, Node, Topology, by_hosts};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_config::guard_rails::is_retention_default;
use std::time::Duration;

/// Time limit for listing the dynamic overrides.
const OVERRIDES_TIMEOUT: Duration = Duration::from_secs(5);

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
    let mut warnings = Vec::new();
    let mut all = Vec::new();
    let mut changes = Vec::new();
    for (node, inspection) in nodes.iter().zip(inspected) {
        let Ok((status, settings, listed)) = inspection else { continue };
        let wanted = topology.server_properties(node);
        if status.current().is_none() {
            warnings.push(format!(
                "this command does not install kqd on {0}; for that, run `kq cluster deploy --start -N {0}`",
                node.host
            ));
        }
        changes.push((node.host.as_str(), describe_changes(&status, &wanted, write_only)));
        if let Err(failure) = listed {
            reporter.warn(&format!("{}: cannot check for dynamic overrides: {}", node.host, failure.message));
        }
        all.push((*node, settings));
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
    Differences::of(topology, &all).report(reporter, Action::Deploy);
}

type Inspection = (ConfigStatus, NodeSettings, Result<(), Failure>);

fn inspect(hosts: &HostArgs, topology: &Topology, node: &Node) -> Result<Inspection, Failure> {
    let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
    let mut settings = NodeSettings::read(&mut agent, &deployment)?;
    let status = agent.call(&InspectConfig(deployment))?;
    let listed = settings.list_overrides_within(&mut agent, topology, node, OVERRIDES_TIMEOUT);
    Ok((status, settings, listed))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::service::InEffect;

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
