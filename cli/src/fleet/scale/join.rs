//! Checks new hosts and installs kqd on them, for `scale-out` and `replace`.

use super::ScaleOptions;
use crate::agent::health::HealthReport;
use crate::agent::service::{self, State};
use crate::check::collect::{HostFacts, collect};
use crate::peers::{Problem, View, advice, problems};
use crate::plan::{Plan, start_agent_read_only};
use crate::release::Release;
use crate::step::{Boot, Check, IssueCertificate, Prepare, PushConfig, PushRelease, Service, Start, Switch};
use crate::topology::{Node, Topology};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::time::Duration;

/// How kqd is installed on new hosts.
pub(super) struct Installation {
    release: Release,
    starts_at_boot: bool,
}

impl Installation {
    /// Takes the release and the boot setting from a member of the cluster.
    pub(super) fn like(
        topology: &Topology,
        member: &Node,
        options: &ScaleOptions<'_>,
    ) -> Result<Installation, Failure> {
        let (mut agent, deployment) = start_agent_read_only(topology, member, options.hosts.connect_options())?;
        let running = agent.call(&State(deployment.clone()))?.running.and_then(|running| running.release);
        let release = Release::find(running.as_deref().or(topology.version.as_deref()))?;
        let starts_at_boot =
            agent.call(&service::Boot { place: deployment, wanted: true, dry_run: true }).unwrap_or(false);
        Ok(Installation { release, starts_at_boot })
    }

    /// The preflight step for the new hosts.
    pub(super) fn check(&self) -> Check {
        Check { version: Some(self.release.version.clone()) }
    }

    /// Adds the steps that deploy and start the nodes with these IDs.
    pub(super) fn add_steps(
        self,
        plan: Plan,
        topology: &Topology,
        ids: &[i32],
        within: Duration,
    ) -> Result<Plan, Failure> {
        let version = self.release.version.clone();
        let plan = plan
            .on(ids, Prepare)
            .on(ids, PushRelease::new(self.release, topology, ids.len())?)
            .if_secured(|plan, security| plan.on(ids, IssueCertificate { security, renew: false }))
            .on(ids, PushConfig)
            .on(ids, Service)
            .on(ids, Switch { version })
            .on(ids, Start { within });
        Ok(if self.starts_at_boot { plan.on(ids, Boot::Enabled) } else { plan })
    }
}

/// Checks that the `joining` hosts and the others among `nodes` reach each other, and that the former hold no other
/// node's data.
pub(super) fn check_hosts(
    reporter: &dyn Reporter,
    topology: &Topology,
    nodes: &[&Node],
    joining: &[&Node],
    report: &HealthReport,
    options: &ScaleOptions<'_>,
) -> Result<(), Failure> {
    let hosts: Vec<String> = nodes.iter().map(|node| node.host.clone()).collect();
    let collected = collect(topology, &hosts, options.hosts.connect_options(), options.hosts.concurrency());
    let views: Vec<View> = collected.iter().flatten().map(|facts| facts.peers.clone()).collect();
    let found = problems(topology, &views);
    let is_new = |host: &str| joining.iter().any(|node| node.host == host);
    let check = |(node, facts): (&Node, Result<_, Failure>)| {
        let facts: HostFacts = facts?;
        let host = &node.host;
        let is_relevant =
            |problem: &&Problem<'_>| problem.from.id == node.id && (is_new(host) || is_new(&problem.to.host));
        let own: Vec<&Problem<'_>> = found.iter().filter(is_relevant).collect();
        if let Some(problem) = own.first() {
            let message = format!("{host} cannot reach port {} of {}", problem.endpoint.port, problem.to.host);
            let hint = format!("{}; give --address if the hosts know each other by another name", advice(&own));
            return Err(Failure::refusal("UNREACHABLE", message).because(problem).hint(hint).on(host));
        }
        for disk in facts.inspection.disks.iter().filter(|disk| is_new(host) && disk.is_for_logs) {
            if let (Some(id), Some(cluster)) = (disk.node, &disk.cluster)
                && (id != node.id || report.id.as_ref() != Some(cluster))
            {
                let message = format!("{} on {host} belongs to node {id} of cluster {cluster}", disk.path.display());
                return Err(Failure::refusal("OTHER_CLUSTER", message)
                    .hint("empty the directory, or use another")
                    .on(host));
            }
        }
        Ok(())
    };
    let failures = nodes.iter().copied().zip(collected).filter_map(|host| check(host).err()).collect();
    Failure::of_hosts(reporter, failures, hosts.len()).map_err(|failure| failure.and_hint("nothing was changed"))
}
