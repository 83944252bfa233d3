//! Keeps a plan that starts kqd from forming a new cluster where one existed, and from starting nodes of several
//! clusters as if they were one.

use super::{DataState, Survey, cluster_id};
use crate::known_cluster::KnownCluster;
use crate::topology::{HostArgs, Role, Topology, host_list};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::report::Reporter;
use kq_log::checkpoint::META_PROPERTIES;
use std::collections::BTreeSet;

/// The hint for hosts that have lost the metadata or disagree about it.
pub const RECOVER_HINT: &str = "if a data disk is not mounted, mount it; otherwise `kq cluster recover` restores the cluster \
     from the hosts that have its data; to give \
     up all data and start over, run `kq cluster destroy`";

/// Checks that the nodes with the IDs in `starting` may start, and records the cluster's ID. Returns true if they form
/// the cluster for the first time.
///
/// # Errors
/// They could form a new cluster in place of the old one, or they belong to different clusters or formations.
pub(crate) fn check_start(
    reporter: &dyn Reporter,
    topology: &Topology,
    starting: &[i32],
    args: &HostArgs,
    dry_run: bool,
) -> Result<bool, Failure> {
    let mut survey = Survey::take(topology, args);
    // Running nodes may have been read in the middle of forming the cluster.
    if refusal(&survey, starting, || false).is_some() && survey.hosts.iter().any(|host| host.is_running()) {
        survey = Survey::take(topology, args);
    }
    if let Some(failure) = refusal(&survey, starting, || survey.has_active_controller(args.connect_options())) {
        return Err(Failure { kind: Kind::Preflight, ..failure });
    }
    if let Some(warning) = survey.new_cluster_warning() {
        reporter.warn(&warning);
    }
    if !dry_run {
        record(reporter, &survey);
    }
    Ok(survey.is_complete() && !survey.was_formed())
}

/// Records the ID of a cluster that has just formed.
pub(crate) fn record_new_cluster(reporter: &dyn Reporter, topology: &Topology, args: &HostArgs) {
    record(reporter, &Survey::take(topology, args));
}

/// A host that did not respond may hold the real cluster, so a new ID needs a response from all.
fn record(reporter: &dyn Reporter, survey: &Survey<'_>) {
    if let Some(id) = &survey.cluster_id
        && (survey.is_complete() || survey.recorded.is_some())
    {
        cluster_id::save(reporter, survey.topology, id);
    }
}

/// `has_controller` is only called if hosts that did not respond may be running a quorum.
pub(super) fn refusal(survey: &Survey<'_>, starting: &[i32], has_controller: impl FnOnce() -> bool) -> Option<Failure> {
    let name = &survey.topology.name;
    let conflicts = survey.conflicts(|host| starting.contains(&host.node.id) || host.is_running());
    if !conflicts.is_empty() {
        let message = format!("the hosts of cluster {name} do not belong to one cluster; nothing was changed");
        return Some(with_evidence(survey, Failure::new("MIXED_CLUSTERS", message).because(conflicts.join("; "))));
    }
    let voters =
        |states: &[DataState]| survey.nodes(|host| host.node.is(Role::Controller) && states.contains(&host.state));
    let empty = voters(&[DataState::Empty]);
    if !survey.was_formed() || !empty.iter().any(|node| starting.contains(&node.id)) || survey.has_running_quorum() {
        return None;
    }
    // kqd forms a cluster from a majority of the configured voters, whichever voters the old one had.
    let all = survey.topology.nodes.iter().filter(|node| node.is(Role::Controller)).count();
    let could_form = voters(&[DataState::Empty, DataState::Unknown, DataState::Damaged]).len() > all / 2;
    if !(could_form || survey.is_quorum_lost()) || (!survey.is_complete() && has_controller()) {
        return None;
    }
    let outcome = if could_form { "could form a new, empty cluster" } else { "cannot restore the quorum" };
    let message = format!(
        "cluster {name} was deployed before, but its metadata is gone from {}: a start {outcome}; nothing was changed",
        host_list(&empty)
    );
    let failure = with_evidence(survey, Failure::new("QUORUM_LOST", message));
    if !survey.has_quorum() {
        return Some(failure);
    }
    let current = host_list(&voters(&[DataState::Current])).replace(' ', "");
    Some(failure.hint(format!("start the voters that have the metadata first: `kq cluster start -N {current}`")))
}

fn with_evidence(survey: &Survey<'_>, mut failure: Failure) -> Failure {
    let current = survey.nodes(|host| host.state == DataState::Current);
    if !current.is_empty() {
        failure = failure.because(format!("the metadata is on {}", host_list(&current)));
    } else if let Some(id) = &survey.recorded {
        failure = failure.because(format!("{} records cluster ID {id}", KnownCluster::path(survey.topology).display()));
    }
    for host in &survey.hosts {
        if let Err(unreachable) = &host.data {
            failure = failure.because(unreachable.message_with_host());
        }
    }
    if survey.has_running_quorum() {
        return failure.hint(
            "the cluster still has its quorum: leave out a host that serves another cluster, or make it rejoin this one \
             with `kq cluster recover`",
        );
    }
    match current.is_empty() {
        true => failure.hint(format!("{}; otherwise {RECOVER_HINT}", moved_data_hint(survey.topology))),
        false => failure.hint(RECOVER_HINT),
    }
}

/// Data that is gone from every host has more likely been moved or unmounted than lost.
pub(crate) fn moved_data_hint(topology: &Topology) -> String {
    let dirs = topology
        .nodes
        .iter()
        .filter_map(|node| node.metadata_dir().or_else(|| Some(node.data_dirs.first()?.as_path())));
    let files: BTreeSet<String> = dirs.map(|dir| dir.join(META_PROPERTIES).display().to_string()).collect_set();
    format!("if the data was moved or is not mounted, put it where {} exists", Vec::from_iter(files).join(" or "))
}
