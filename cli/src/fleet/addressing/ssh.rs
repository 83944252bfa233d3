//! The cluster of the commands that act on hosts.

use super::brokers::other_default_address;
use super::locate::{default_cluster, find};
use crate::known_cluster::KnownCluster;
use crate::topology::{HostArgs, Target, Topology};
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use kq_cli_base::report::Reporter;
use kq_cli_base::shell::quoted;
use std::path::Path;

/// Like [`topology_file`]. Also validates the ssh settings, so that a mistake is reported once and before any
/// connection.
///
/// # Errors
/// The topology is missing or invalid, or an ssh setting is invalid.
pub fn topology(reporter: &dyn Reporter, args: &HostArgs) -> Result<Topology, Failure> {
    args.ssh.resolve()?;
    topology_file(reporter, args.topology.as_deref(), args.cluster.as_deref())
}

/// Loads the file that [`find`] selects, or else that of the [default cluster](default_cluster).
///
/// # Errors
/// The topology is missing or invalid.
pub fn topology_file(reporter: &dyn Reporter, flag: Option<&Path>, cluster: Option<&str>) -> Result<Topology, Failure> {
    let is_unnamed = flag.is_none() && cluster.is_none();
    let Some((name, source)) = is_unnamed.then(default_cluster).flatten() else {
        return load(reporter, flag, cluster);
    };
    let topology =
        load(reporter, None, Some(&name)).map_err(|failure| failure.because(format!("{name} is {source}")))?;
    reporter.note(&format!("using cluster {name}, {source}"));
    Ok(topology)
}

/// Loads the file that [`find`] selects, for a command that also works without one.
///
/// # Errors
/// The file is invalid, or `flag` names one that cannot be read.
pub fn optional_topology(
    reporter: &dyn Reporter,
    flag: Option<&Path>,
    cluster: Option<&str>,
) -> Result<Option<Topology>, Failure> {
    match load(reporter, flag, cluster) {
        Err(failure) if flag.is_some() || failure.code == TOPOLOGY_ERROR => Err(failure),
        result => Ok(result.ok()),
    }
}

/// The selected hosts, in topology order. `-N` may also name other ssh destinations, and makes the topology optional.
///
/// # Errors
/// No host is selected, or a name or an ssh setting is invalid.
pub fn hosts(reporter: &dyn Reporter, args: &HostArgs) -> Result<Vec<Target>, Failure> {
    args.ssh.resolve()?;
    let flag = args.topology.as_deref();
    let cluster = args.cluster.as_deref();
    // A list of ssh destinations needs no cluster, so the default one cannot get in its way.
    let needs_cluster = args.nodes.is_empty()
        || args.role.is_some()
        || args.nodes.iter().chain(&args.exclude).any(|word| word.contains("id="));
    let loaded = if needs_cluster { topology_file(reporter, flag, cluster) } else { read(flag, cluster) };

    let is_required = args.nodes.is_empty() || flag.is_some() || cluster.is_some();
    match loaded {
        Err(failure) if is_required || failure.code == TOPOLOGY_ERROR => Err(failure),
        result => args.choose(result.as_ref().ok()),
    }
}

fn load(reporter: &dyn Reporter, flag: Option<&Path>, cluster: Option<&str>) -> Result<Topology, Failure> {
    let topology = read(flag, cluster)?;
    let name = &topology.name;
    let label = match KnownCluster::load(&topology).profile.filter(|profile| profile != name) {
        Some(profile) => format!("cluster {name} (profile {profile})"),
        None => format!("cluster {name}"),
    };
    reporter.set_cluster(&label);

    let Some(other) = other_default_address(&topology) else { return Ok(topology) };
    reporter.set_cluster_flag(&format!("-C {}", quoted(&topology.profile_name())));
    if flag.is_none() && cluster.is_none() {
        let path = topology.path.display();
        reporter.warn(&format!("using {label} from {path}, but commands such as `kq topic` connect to {other}"));
    }
    Ok(topology)
}

fn read(flag: Option<&Path>, cluster: Option<&str>) -> Result<Topology, Failure> {
    let topology = Topology::load(&find(flag, cluster)?)?;
    if let Some(profile) = cluster.filter(|_| flag.is_none()) {
        KnownCluster::check_profile(profile, &topology)?;
    }
    Ok(topology)
}
