//! `kq cluster status`.

use super::health::node_id;
use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui, section};
use kq_cli_base::failure::{Failure, Kind};
use kq_client::admin::quorum::ZOOKEEPER_HINT;
use kq_fleet::agent::health::{Health, HealthReport};
use kq_fleet::agent::service::{InspectCertificate, InspectData, ServiceStatus, State, StoredData};
use kq_fleet::config_change::{Action, Differences, NodeSettings};
use kq_fleet::host::each;
use kq_fleet::plan::start_agent_read_only;
use kq_fleet::revision::{Deployed, RevisionArgs};
use kq_fleet::survey::{HostData, RECOVER_HINT, Responses, Survey, cluster_id};
use kq_fleet::topology::{HostArgs, Node, Topology};
use serde_json::json;
use std::time::Duration;

/// Show each node's state, uptime, release and load
#[derive(clap::Args, Debug)]
#[command(after_help = "Exit codes: 0 healthy, 10 a node is down or the cluster is unhealthy, 3 the topology file \
         is outdated, 4 a host is unreachable.\n\nExample:\n  kq cluster status -o json")]
pub(crate) struct Args {
    #[command(flatten)]
    hosts: HostArgs,
    #[command(flatten)]
    revision: RevisionArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

struct Row {
    node: Node,
    /// `None` if the host is unreachable.
    service: Option<ServiceStatus>,
    load: Option<(usize, usize)>,
}

/// The responses of one host.
struct NodeReport {
    service: ServiceStatus,
    health: Option<HealthReport>,
    certificate_problem: Option<String>,
    /// `None` with ZooKeeper, or if the data directories cannot be inspected.
    stored: Option<StoredData>,
    deployed: Deployed,
    settings: NodeSettings,
}

struct ClusterSummary {
    name: String,
    state: Option<HealthReport>,
    is_table: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum NodeState {
    Up,
    /// Up, but needs a restart.
    Outdated,
    Down,
    Crashing,
    /// Not deployed.
    Absent,
    Unreachable,
}

impl NodeState {
    fn name(self) -> &'static str {
        match self {
            NodeState::Up => "up",
            NodeState::Outdated => "outdated",
            NodeState::Down => "down",
            NodeState::Crashing => "crashing",
            NodeState::Absent => "absent",
            NodeState::Unreachable => "unreachable",
        }
    }
}

impl Row {
    fn state(&self) -> NodeState {
        match &self.service {
            None => NodeState::Unreachable,
            Some(ServiceStatus { running: Some(running), .. }) if running.outdated.is_some() => NodeState::Outdated,
            Some(ServiceStatus { running: Some(_), .. }) => NodeState::Up,
            Some(ServiceStatus { kept: true, .. }) => NodeState::Crashing,
            Some(ServiceStatus { whole: true, .. }) => NodeState::Down,
            Some(_) => NodeState::Absent,
        }
    }
}

const CLUSTER: &[Column<ClusterSummary>] = &[
    Column::new("name", "string: cluster name", |w| json!(w.name)),
    Column::new("health", "string: healthy, unhealthy, or down (no broker responds)", |w| {
        json!(match &w.state {
            None => "down",
            Some(health) if health.reasons.is_empty() => "healthy",
            Some(_) => "unhealthy",
        })
    }),
    Column::new("controller", "integer or null: id of the active controller", |w| {
        json!(w.state.as_ref().and_then(|p| p.health.controller).map(|id| node_id(id, w.is_table)))
    }),
    Column::new("topics", "integer or null", |w| json!(w.state.as_ref().map(|p| p.health.topics))),
    Column::new("partitions", "integer or null", |w| json!(w.state.as_ref().map(|p| p.health.partitions))),
    Column::new("urp", "integer or null: under-replicated partitions", |w| {
        json!(w.state.as_ref().map(|p| p.health.under_replicated))
    }),
    Column::new("id", "string or null: cluster id", |w| json!(w.state.as_ref().map(|p| &p.id))),
    Column::wide("reasons", "list of strings: why the cluster is unhealthy", |w| {
        json!(w.state.as_ref().map(|p| &p.reasons))
    }),
];

const NODES: &[Column<Row>] = &[
    Column::new("id", "integer: node.id", |r| json!(r.node.id)),
    Column::new("host", "string: ssh host name", |r| json!(r.node.host)),
    Column::new("roles", "list of strings: broker, controller", |r| {
        json!(r.node.roles.iter().map(|role| format!("{role:?}").to_lowercase()).collect::<Vec<_>>())
    }),
    Column::new("rack", "string or null", |r| json!(r.node.rack)),
    Column::new("ports", "list of integers: client port and, without ZooKeeper, metadata quorum port", |r| {
        json!(std::iter::once(r.node.client_port()).chain(r.node.quorum_port()).collect::<Vec<_>>())
    }),
    Column::new(
        "state",
        "string: up, outdated (up, but needs a restart), down, crashing, absent (not deployed), unreachable",
        |r| json!(r.state().name()),
    ),
    Column::new("uptime_s", "integer or null: seconds since kqd started", |r| {
        json!(r.service.as_ref().and_then(|s| Some(s.running.as_ref()?.uptime_ms / 1000)))
    }),
    Column::new("version", "string or null: the running release, or the installed one if kqd is down", |r| {
        let service = r.service.as_ref();
        json!(service.and_then(|s| s.running.as_ref().map_or(s.release.clone(), |running| running.release.clone())))
    }),
    Column::new("leaders", "integer or null: number of partitions led", |r| json!(r.load.map(|load| load.0))),
    Column::new("urp", "integer or null: number of hosted replicas outside the ISR", |r| {
        json!(r.load.map(|load| load.1))
    }),
    Column::new("disk_percent", "integer or null: disk usage of the first data directory", |r| {
        let disk = r.service.as_ref().and_then(|s| s.disk).filter(|(size, _)| *size > 0);
        json!(disk.map(|(size, free)| (size - free) * 100 / size))
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[section("cluster", CLUSTER, &[]), section("nodes", NODES, &[])])
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let topology = kq_fleet::addressing::topology(ui, &args.hosts)?;
    let nodes = args.hosts.nodes(&topology)?;
    let answers = each(&nodes, args.hosts.concurrency(), |node| query_node(args, &topology, node));
    let deployed =
        nodes.iter().zip(&answers).filter_map(|(node, report)| Some((*node, report.as_ref().ok()?.deployed.clone())));
    let is_edited = args.revision.compare(ui, &topology, deployed.collect())?;
    if topology.security.as_ref().is_some_and(|security| security.secrets.is_rotating()) {
        ui.warn("the old CA is still trusted: finish `kq cluster rotate-ca`, whose last step is `drop`");
    }
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    let mut health = None::<HealthReport>;
    let mut responses = Responses::new();
    let mut all_settings = Vec::new();
    for (node, answer) in nodes.iter().zip(answers) {
        let service = match answer {
            Ok(NodeReport { service, health: seen, certificate_problem, stored, settings, .. }) => {
                all_settings.push((*node, settings));
                if let Some(stored) = stored {
                    responses.insert(node.id, Ok(HostData { service: service.clone(), stored }));
                }
                if let Some(problem) = certificate_problem {
                    ui.warn(format!("{}: {problem}; run `kq cluster rotate-certs`", node.host));
                }
                health = health.or(seen);
                Some(service)
            }
            Err(failure) => {
                failures.push(failure);
                None
            }
        };
        rows.push(Row { node: (*node).clone(), service, load: None });
    }
    let differences = Differences::of(&topology, &all_settings);
    differences.report(ui, Action::Inspect);
    if is_edited && !differences.has_undeployed() {
        ui.note(format!(
            "{} has changes that the hosts lack; `kq cluster apply` deploys them",
            topology.path.display()
        ));
    }
    for row in &mut rows {
        let load = health.as_ref().and_then(|p| p.load.iter().find(|(id, ..)| *id == row.node.id));
        row.load = load.map(|(_, leaders, out_of_sync)| (*leaders, *out_of_sync));
    }
    let problems = match topology.zookeeper() {
        None => metadata_problems(ui, &Survey::new(&topology, responses, cluster_id::load(&topology))),
        Some(_) => Vec::new(),
    };
    if let Some(health) = &mut health {
        health.reasons.extend(problems.iter().cloned());
    }
    let whole = ClusterSummary { name: topology.name.clone(), state: health, is_table: ui.is_for_people() };
    ui.sections(&[section("cluster", CLUSTER, std::slice::from_ref(&whole)), section("nodes", NODES, &rows)])?;
    ui.flush()?;
    Failure::of_hosts(ui, failures, nodes.len())?;
    verdict(&whole, &rows, &problems, nodes.len() < topology.nodes.len())
}

/// The problems that only `kq cluster recover` solves. The brokers of a cluster that formed by accident report none.
fn metadata_problems(ui: &Ui, survey: &Survey<'_>) -> Vec<String> {
    if let Some(warning) = survey.new_cluster_warning() {
        ui.warn(warning);
    }
    let mut problems = survey.conflicts(|_| true);
    if survey.is_quorum_lost() {
        problems.push("too few voters have the cluster's metadata for a quorum".to_owned());
    }
    problems
}

fn query_node(args: &Args, topology: &Topology, node: &Node) -> Result<NodeReport, Failure> {
    let (mut agent, deployment) = start_agent_read_only(topology, node, args.hosts.connect_options())?;
    let service = agent.call(&State(deployment.clone()))?;
    let stored = if topology.zookeeper().is_none() { agent.call(&InspectData(deployment.clone())).ok() } else { None };
    let deployed = Deployed::read(topology, &mut agent, &deployment);
    let mut settings = NodeSettings::read(&mut agent, &deployment)?;
    let certificate_problem = if topology.security.is_some() && service.whole {
        agent.call(&InspectCertificate { deployment, names: node.certificate_names() })?.problem
    } else {
        None
    };
    let brokers = topology.nodes.iter().filter(|node| node.is(kq_fleet::topology::Role::Broker)).map(|node| node.id);
    let question = Health { access: topology.access(node), brokers: brokers.collect(), within: Duration::ZERO };
    let health = if service.running.is_some() { agent.call(&question).ok() } else { None };
    if health.is_some() {
        settings.list_overrides(&mut agent, topology, node);
    }
    Ok(NodeReport { service, health, certificate_problem, stored, deployed, settings })
}

fn verdict(
    whole: &ClusterSummary,
    rows: &[Row],
    metadata_problems: &[String],
    is_partial: bool,
) -> Result<(), Failure> {
    // The causes come before their effects.
    let failed = rows.iter().filter(|row| !matches!(row.state(), NodeState::Up | NodeState::Outdated));
    let mut reasons: Vec<String> = failed.map(|row| format!("{} is {}", row.node.host, row.state().name())).collect();
    reasons.extend_from_slice(whole.state.as_ref().map_or(metadata_problems, |health| health.reasons.as_slice()));
    let asked = rows.iter().any(|row| row.service.as_ref().is_some_and(|service| service.running.is_some()));
    if whole.state.is_none() && asked {
        reasons.push("no broker responds".to_owned());
    }
    if reasons.is_empty() {
        return Ok(());
    }
    let message = format!("cluster {} is unhealthy: {}", whole.name, reasons.join("; "));
    let hint = match whole.state.as_ref().is_some_and(|report| report.health.awaits_zookeeper) {
        true => ZOOKEEPER_HINT,
        false if !metadata_problems.is_empty() => RECOVER_HINT,
        false => node_hint(rows, is_partial),
    };
    Err(Failure { kind: Kind::OverLimit, ..Failure::new("UNHEALTHY", message) }.hint(hint))
}

/// The next step for an unhealthy cluster, from the states of its nodes. `is_partial` means that some have no row.
fn node_hint(rows: &[Row], is_partial: bool) -> &'static str {
    let any = |state: NodeState| rows.iter().any(|row| row.state() == state);
    if any(NodeState::Crashing) {
        "kqd exits after each start; `kq logs` shows why"
    } else if any(NodeState::Absent) {
        "run `kq cluster deploy --start` to install and start the absent nodes"
    } else if any(NodeState::Down) {
        "run `kq cluster start` to start stopped nodes, and `kq logs` to see why they stopped"
    } else if any(NodeState::Unreachable) {
        "check that the unreachable hosts are up and accept SSH, then run `kq cluster start`"
    } else if is_partial {
        "the selected nodes are running; leave out -N, -R and -x to see the others"
    } else {
        "every node is running and may still be starting or catching up; if this lasts, see `kq logs`, and `kq \
         cluster apply --dry-run` for a node that has missed a setting or a new CA"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_fleet::agent::service::Running;
    use std::path::Path;

    #[test]
    fn the_hint_follows_the_states_of_the_nodes() {
        let text = "nodes = [{ id = 1, host = \"a\" }]\n[cluster]\nname = \"prod\"\n";
        let topology = Topology::read(Path::new("cluster.toml"), text).unwrap();
        let row = |service| Row { node: topology.nodes[0].clone(), service: Some(service), load: None };
        let running = Running { pid: 1, uptime_ms: 1, release: None, outdated: None };
        let down = ServiceStatus { whole: true, ..ServiceStatus::default() };
        let up = ServiceStatus { running: Some(running), ..down.clone() };
        for (service, expected) in [
            (up.clone(), "every node is running"),
            (ServiceStatus { kept: true, ..down.clone() }, "kqd exits after each start"),
            (down, "run `kq cluster start`"),
            (ServiceStatus::default(), "run `kq cluster deploy --start`"),
        ] {
            assert!(node_hint(&[row(up.clone()), row(service)], false).starts_with(expected), "{expected}");
        }
        assert!(node_hint(&[Row { service: None, ..row(up.clone()) }], false).contains("unreachable hosts"));
        assert!(node_hint(&[row(up)], true).starts_with("the selected nodes are running"));
    }
}
