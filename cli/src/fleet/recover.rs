//! The plan of `kq cluster recover`. It depends only on the data that the hosts hold now. Once the first node has a new
//! formation, that node is a quorum by itself, so a resumed or repeated run only makes the others join it.

use crate::agent::service::{self, AssessLoss, MetadataCopy, PartitionSample};
use crate::host::{each, is_down};
use crate::plan::{Plan, start_agent_read_only};
use crate::release::{Release, Version};
use crate::step::{
    Boot, Check, CheckSecurity, DropMetadata, ElectLeaders, IsUnchanged, IssueCertificate, Prepare, PushConfig,
    PushRelease, RebuildQuorum, Rejoined, Service, SetAside, Start, Stop, Switch,
};
use crate::survey::DataState::{Current, Damaged, Empty, Foreign, Stale, Unknown};
use crate::survey::{Survey, SurveyedHost, cluster_id};
use crate::topology::{HostArgs, Node, Role, Topology, host_list, node_ids};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::time::format_time;
use kq_meta::METADATA_TOPIC;
use std::collections::BTreeMap;
use std::time::Duration;

/// The first release whose kqd has `--recover-quorum`.
const RELEASE_MIN: &str = "0.3.0";

/// The choices of the operator.
pub struct RecoverOptions<'a> {
    pub hosts: &'a HostArgs,
    /// The cluster to keep if the hosts hold several.
    pub cluster_id: Option<&'a str>,
    /// Rebuild a quorum whose voters are running with their metadata, but elect no leader.
    pub assume_lost: bool,
    /// Kill a kqd that does not stop in time.
    pub force: bool,
    /// Timeout of each step that waits.
    pub within: Duration,
    pub resumed: bool,
}

/// A recovery that is ready to run.
pub struct Recovery {
    pub plan: Plan,
    pub cluster_id: String,
    /// The confirmation to ask for, unless the plan only deploys and starts nodes.
    pub question: Option<String>,
}

/// What happens to each node.
struct Actions<'a> {
    /// The node with the latest metadata.
    source: &'a Node,
    /// The node that becomes the only voter, if the quorum is rebuilt.
    first: Option<&'a Node>,
    /// The nodes that give up their metadata and keep their partitions.
    dropping: Vec<&'a Node>,
    /// The nodes whose data belongs to another cluster.
    foreign: Vec<&'a Node>,
    stopping: Vec<&'a Node>,
    /// The nodes that are running at the end. It includes all of the above, except perhaps `source`.
    joining: Vec<&'a Node>,
}

/// Inspects the hosts, prints what a recovery may lose, and returns its plan.
///
/// # Errors
/// The cluster needs no recovery, or no reachable host has its metadata.
pub fn plan(reporter: &dyn Reporter, topology: &Topology, options: &RecoverOptions<'_>) -> Result<Recovery, Failure> {
    let name = &topology.name;
    if topology.zookeeper().is_some() {
        let message = format!("recovery does not apply to cluster {name}, which stores its metadata in ZooKeeper");
        return Err(Failure::usage(message).hint(
            "follow the runbook \"Recover from the loss of ZooKeeper's data\"; \
             `kq cluster deploy --start` starts wiped brokers",
        ));
    }
    let survey = survey(reporter, topology, options)?;
    let (Some(cluster_id), Some((source, copy))) = (&survey.cluster_id, survey.latest()) else {
        return Err(no_source(&survey, topology));
    };
    let actions = decide(&survey, source.node, name, options)?;
    let (mut agent, deployment) = start_agent_read_only(topology, source.node, options.hosts.connect_options())?;
    if actions.first.is_some() {
        let own = survey.hosts.iter().filter(|host| host.cluster_id() == Some(cluster_id.as_str()));
        let survivors = own.filter_map(|host| Some((host.node.id, host.stored()?.directory_ids.clone()))).collect();
        let loss = agent.call(&AssessLoss { deployment: deployment.clone(), survivors })?;
        warn_of_rebuild(reporter, &survey, source.node, copy);
        warn_of_partitions(reporter, &loss.without_replica, "have no surviving replica and stay offline");
        warn_of_partitions(
            reporter,
            &loss.out_of_sync,
            "survive only on out-of-sync replicas and lose their last records",
        );
        warn_of_partitions(
            reporter,
            &loss.unsynced,
            "survive on one in-sync replica, and lose the acknowledged records that it had not synced at a crash",
        );
    }
    warn_of_rejoin(reporter, &survey);
    let version = choose_release(reporter, &survey, topology, &actions)?;
    let starts_at_boot = agent.call(&service::Boot { place: deployment, wanted: true, dry_run: true }).unwrap_or(false);

    let title = match actions.first {
        Some(_) => format!("recover cluster {name} from the metadata of {}", source.node.host),
        None => format!("make {} rejoin cluster {name}", host_list(&actions.joining)),
    };
    let question = actions.changes_data().then(|| format!("{title}?"));
    let mut plan = Plan::new(title, topology, &actions.joining).recovering();
    if options.cluster_id.is_none() {
        plan = plan.resume_args(format!("--cluster-id={cluster_id}"));
    }
    plan = stop_and_deploy(plan, &survey, topology, &actions, version, options)?;
    plan = plan.on(&node_ids(&actions.foreign), SetAside { cluster_id: cluster_id.clone() });
    plan = change_metadata(plan, &actions, copy, options);
    plan = start(plan, &survey, &actions, starts_at_boot, options.within);
    Ok(Recovery { plan, cluster_id: cluster_id.clone(), question })
}

impl Actions<'_> {
    fn changes_data(&self) -> bool {
        self.first.is_some() || !self.dropping.is_empty() || !self.foreign.is_empty()
    }
}

/// Only a host that is down or excluded counts as lost. One that fails in any other way, such as by refusing the login, may
/// have the latest metadata.
fn survey<'a>(
    reporter: &dyn Reporter,
    topology: &'a Topology,
    options: &RecoverOptions<'_>,
) -> Result<Survey<'a>, Failure> {
    let hosts = options.hosts;
    let nodes = hosts.nodes(topology)?;
    let are_down = each(&nodes, hosts.concurrency(), |node| is_down(&node.host, hosts.connect_options()));
    let responses = Survey::ask(topology, &nodes, hosts);
    let others = nodes.iter().zip(are_down).filter(|(_, is_down)| !is_down);
    let failures = others.filter_map(|(node, _)| Some(responses[&node.id].as_ref().err()?.clone().on(&node.host)));
    Failure::of_hosts(reporter, failures.collect(), nodes.len()).map_err(|failure| {
        failure.hint(
            "nothing was changed, because these hosts may still have their data: fix them, or give them up with -x",
        )
    })?;
    let mut survey = Survey::new(topology, responses, cluster_id::load(topology));
    if let Some(id) = options.cluster_id {
        survey.choose_cluster(Some(id.to_owned()));
    }
    require_one_origin(&survey)?;
    Ok(survey)
}

/// Wiped voters that knew the cluster ID can have formed a second cluster under it. Only the operator can tell which of
/// the two has the records.
fn require_one_origin(survey: &Survey<'_>) -> Result<(), Failure> {
    let own = survey.hosts.iter().filter(|host| matches!(host.state, Current | Stale));
    let mut by_origin: BTreeMap<u64, Vec<&Node>> = BTreeMap::new();
    for (node, copy) in own.filter_map(|host| Some((host.node, host.stored()?.copy()?))) {
        by_origin.entry(copy.first_formation).or_default().push(node);
    }
    if by_origin.len() < 2 {
        return Ok(());
    }
    let groups: Vec<String> = by_origin.values().map(|nodes| host_list(nodes)).collect();
    Err(Failure::refusal(
        "MIXED_CLUSTERS",
        "the hosts hold separate clusters with the same ID; nothing was changed".to_owned(),
    )
    .because(format!("one is on {}", groups.join(", and another on ")))
    .hint("stop the hosts that formed a cluster after they lost their disks, and move their data directories away"))
}

fn no_source(survey: &Survey<'_>, topology: &Topology) -> Failure {
    let name = &topology.name;
    let conflicts = survey.conflicts(|_| true);
    let mut failure = if survey.cluster_id.is_none() && !conflicts.is_empty() {
        Failure::refusal("MIXED_CLUSTERS", format!("the hosts of cluster {name} hold several clusters"))
            .hint("name the one to keep with --cluster-id; `kq xcall ls DATA_DIR` shows the partitions of each")
    } else {
        let has_store = topology.nodes.iter().any(|node| topology.remote_store(node).is_some());
        let otherwise = if has_store {
            "bring back a host that has its data; to rebuild the cluster from its bucket, run `kq cluster destroy`, \
             `kq cluster deploy --start` and `kq restore --all`"
        } else {
            "bring back a host that has its data; to give up all data and start over, run `kq cluster destroy`"
        };
        Failure::refusal("NO_METADATA", format!("no reachable host has the metadata of cluster {name}"))
            .hint(format!("{}; otherwise {otherwise}", super::survey::moved_data_hint(topology)))
    };
    failure.causes = conflicts;
    failure.causes.extend(survey.hosts.iter().filter_map(problem));
    failure
}

/// Why the metadata of a host is not known.
fn problem(host: &SurveyedHost<'_>) -> Option<String> {
    match &host.data {
        Err(failure) => Some(failure.message_with_host()),
        Ok(data) => data.stored.metadata.as_ref().err().map(|why| format!("{}: {why}", host.node.host)),
    }
}

fn decide<'a>(
    survey: &Survey<'a>,
    source: &'a Node,
    name: &str,
    options: &RecoverOptions<'_>,
) -> Result<Actions<'a>, Failure> {
    let has_controller = || survey.has_active_controller(options.hosts.connect_options());
    let (is_running, is_lost) = if survey.has_running_quorum() {
        let is_lost = options.assume_lost && !has_controller();
        (!is_lost, is_lost)
    } else {
        // kqd may be running on a host that ssh cannot reach.
        let is_running = survey.hosts.iter().any(|host| host.state == Unknown) && has_controller();
        (is_running, !is_running && !survey.has_quorum())
    };
    let reachable = survey.nodes(|host| host.state != Unknown);
    let foreign = survey.nodes(|host| host.state == Foreign);
    if is_lost {
        require_readable(survey)?;
        let first = choose_first(survey, source)?;
        let dropping =
            survey.nodes(|host| host.node.id != first.id && host.state != Foreign && host.cluster_id().is_some());
        let stopping = reachable.clone();
        return Ok(Actions { source, first: Some(first), dropping, foreign, stopping, joining: reachable });
    }
    // Empty voters that run without a quorum could form a cluster of their own.
    let stopping = survey.nodes(|host| matches!(host.state, Stale | Foreign) || (host.state == Empty && !is_running));
    let joining = if is_running && !options.resumed { stopping.clone() } else { reachable };
    let dropping = survey.nodes(|host| host.state == Stale);
    let actions = Actions { source, first: None, dropping, foreign, stopping, joining };
    if actions.changes_data() || options.resumed {
        return Ok(actions);
    }
    let failure =
        Failure::refusal("QUORUM_INTACT", format!("cluster {name} has not lost its quorum; nothing was changed"));
    Err(if is_running {
        failure.because("a majority of the voters is running with the metadata").hint(
            "use `kq cluster deploy --start` for a wiped host and `kq cluster replace` for a dead one; if the voters \
             reach each other but elect no leader, add --assume-lost",
        )
    } else {
        let voters = host_list(&survey.nodes(|host| host.state == Current && host.node.is(Role::Controller)));
        failure.because("a majority of the voters has the metadata").hint(format!(
            "run `kq cluster start -N {}`, and then `kq cluster deploy --start`",
            voters.replace(' ', "")
        ))
    })
}

fn require_readable(survey: &Survey<'_>) -> Result<(), Failure> {
    let Some(host) = survey.hosts.iter().find(|host| host.state == Damaged) else { return Ok(()) };
    let message = format!("cannot read the metadata on {}, which may be the latest", host.node.host);
    Err(Failure::refusal("METADATA", message).because(problem(host).unwrap_or_default()).hint(format!(
        "repair the disk; or move {METADATA_TOPIC}-0 out of its data directory, which keeps the node's replicas"
    )))
}

/// A broker cannot vote, so its metadata goes to a controller, preferably one that has data of the cluster.
fn choose_first<'a>(survey: &Survey<'a>, source: &'a Node) -> Result<&'a Node, Failure> {
    let controllers = survey.hosts.iter().filter(|host| host.state != Unknown && host.node.is(Role::Controller));
    let first = controllers.min_by_key(|host| (host.node.id != source.id, host.state != Current));
    first.map(|host| host.node).ok_or_else(|| {
        Failure::refusal("NO_CONTROLLER", "no host with the controller role is reachable".to_owned())
            .hint("in the topology file, change the host of a controller to a new machine")
    })
}

fn warn_of_rebuild(reporter: &dyn Reporter, survey: &Survey<'_>, source: &Node, copy: &MetadataCopy) {
    let host = &source.host;
    let time = format_time(copy.written_ms);
    reporter.warn(&format!(
        "{host} has the latest metadata left: any change to topics, settings, users or ACLs after {time} is lost"
    ));
    for host in &survey.hosts {
        if let Err(failure) = &host.data {
            let cause = failure.causes.first().map(|cause| format!(" ({cause})")).unwrap_or_default();
            reporter.warn(&format!(
                "{}{cause}: it may have newer metadata and records, which are lost even if it returns",
                failure.message_with_host()
            ));
        }
    }
}

fn warn_of_partitions(reporter: &dyn Reporter, sample: &PartitionSample, outcome: &str) {
    if sample.count == 0 {
        return;
    }
    let mut warning = format!("these partitions {outcome}: {}", sample.names.join(", "));
    if sample.count > sample.names.len() {
        warning += &format!(" and {} more", sample.count - sample.names.len());
    }
    if !sample.brokers.is_empty() {
        let brokers: Vec<String> = sample.brokers.iter().map(i32::to_string).collect();
        warning +=
            &format!(" (hint: broker {} can save them, if it returns with its disks first)", brokers.join(" or "));
    }
    reporter.warn(&warning);
}

fn warn_of_rejoin(reporter: &dyn Reporter, survey: &Survey<'_>) {
    for conflict in survey.conflicts(|host| host.state == Stale) {
        reporter.warn(&format!("{conflict}: its records that the current leaders lack are lost"));
    }
    for conflict in survey.conflicts(|host| host.state == Foreign) {
        reporter.warn(&format!(
            "{conflict}: that data is moved to a subdirectory and no longer served; --cluster-id selects the cluster \
             to keep"
        ));
    }
}

/// The release of the nodes that have the metadata, or this kq's own if theirs cannot recover a quorum.
fn choose_release(
    reporter: &dyn Reporter,
    survey: &Survey<'_>,
    topology: &Topology,
    actions: &Actions<'_>,
) -> Result<Version, Failure> {
    let current = survey.hosts.iter().filter(|host| host.state == Current);
    let active = current.filter_map(|host| host.data.as_ref().ok()?.service.release.as_ref()?.parse::<Version>().ok());
    let named = topology.version.as_ref().and_then(|version| version.parse::<Version>().ok());
    let own = Version::own();
    let minimum = RELEASE_MIN.parse::<Version>()?;
    let Some(deployed) = active.max().or(named) else { return Ok(own) };
    if deployed >= minimum || (actions.first.is_none() && actions.dropping.is_empty()) {
        return Ok(deployed);
    }
    reporter.warn(&format!("release {deployed} cannot recover a quorum, so the hosts are upgraded to {own}"));
    if topology.version.is_some() {
        reporter.warn(&format!("set version = \"{own}\" in {} afterwards", topology.path.display()));
    }
    Ok(own)
}

/// Copies the release before the nodes stop, because they may still be serving clients.
fn stop_and_deploy(
    plan: Plan,
    survey: &Survey<'_>,
    topology: &Topology,
    actions: &Actions<'_>,
    version: Version,
    options: &RecoverOptions<'_>,
) -> Result<Plan, Failure> {
    let joining = node_ids(&actions.joining);
    let stopping = node_ids(&actions.stopping);
    let is_deployed_to = |host: &SurveyedHost<'_>| {
        stopping.contains(&host.node.id) || (joining.contains(&host.node.id) && !host.is_running())
    };
    let has_release = |host: &SurveyedHost<'_>| {
        let service = host.data.as_ref().map(|data| &data.service);
        service.is_ok_and(|service| service.whole && service.release.as_deref() == Some(version.as_str()))
    };
    let deploying = node_ids(&survey.nodes(is_deployed_to));
    let lacking = node_ids(&survey.nodes(|host| is_deployed_to(host) && !has_release(host)));
    let stored = survey.hosts.iter().filter_map(|host| Some((host.node.id, host.stored()?.clone()))).collect_map();
    let mut plan = plan
        .on(&stopping, IsUnchanged(stored))
        .if_secured(|plan, security| plan.on(&deploying, CheckSecurity(security)))
        .on(&deploying, Prepare);
    if !lacking.is_empty() {
        plan = plan.on(&lacking, PushRelease::new(Release::find(Some(version.as_str()))?, topology, lacking.len())?);
    }
    Ok(plan
        .if_secured(|plan, security| plan.on(&deploying, IssueCertificate { security, renew: false }))
        .on(&stopping, Stop { within: options.within, force: options.force, gives_up_data: false, unless: None })
        .on(&deploying, Check { version: None })
        .on(&deploying, PushConfig)
        .on(&deploying, Service)
        .on(&deploying, Switch { version: version.to_string() }))
}

/// The first node goes first: until it has the new formation, the others' metadata is still needed.
fn change_metadata(mut plan: Plan, actions: &Actions<'_>, copy: &MetadataCopy, options: &RecoverOptions<'_>) -> Plan {
    let dropping = node_ids(&actions.dropping);
    let voter = copy.voters.iter().copied().find(|id| !dropping.contains(id)).unwrap_or(actions.source.id);
    let mut survivors = vec![actions.first.map_or(voter, |first| first.id)];
    survivors.extend(&dropping);
    if let Some(first) = actions.first {
        let source = actions.source.clone();
        let connect = options.hosts.connect_options();
        plan = plan.one(first.id, RebuildQuorum { survivors: survivors.clone(), source, connect });
    }
    plan.on(&dropping, DropMetadata { survivors })
}

/// The voters that have the metadata start first, so that the other nodes find a cluster to join.
fn start(plan: Plan, survey: &Survey<'_>, actions: &Actions<'_>, starts_at_boot: bool, within: Duration) -> Plan {
    let voters = match actions.first {
        Some(first) => vec![first.id],
        None => node_ids(&survey.nodes(|host| host.state == Current && host.node.is(Role::Controller))),
    };
    let joining = node_ids(&actions.joining);
    let others: Vec<i32> = joining.iter().copied().filter(|id| !voters.contains(id)).collect();
    let mut plan = plan.on(&voters, Start { within });
    if starts_at_boot {
        plan = plan.on(&node_ids(&survey.nodes(|host| matches!(host.state, Empty | Foreign))), Boot::Enabled);
    }
    plan = plan.on(&others, Start { within });
    // Without a reachable broker, there is nothing to ask.
    if !survey.hosts.iter().any(|host| host.state != Unknown && host.node.is(Role::Broker)) {
        return plan;
    }
    let id = joining[0];
    plan.one(id, Rejoined { node_ids: joining, within }).one(id, ElectLeaders { within })
}
