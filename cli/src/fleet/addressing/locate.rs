//! Finds the topology file that a command refers to.

use crate::playground::state as playground;
use crate::topology::{FILE, Topology};
use kq_cli_base::failure::Failure;
use kq_cli_base::shell::quoted;
use kq_client::connection::profile::{Profiles, config_home};
use std::path::{Path, PathBuf};

/// The path of the topology file: the flag, else the named cluster's file, else `KQ_TOPOLOGY`, else `./cluster.toml`.
///
/// # Errors
/// Nothing names one, and the current directory has none.
pub fn find(flag: Option<&Path>, cluster: Option<&str>) -> Result<PathBuf, Failure> {
    if let Some(path) = flag {
        return Ok(path.to_owned());
    }
    if let Some(cluster) = cluster {
        let found = known_files()?.into_iter().find(|(name, _)| name == cluster);
        return found.map(|(_, path)| path).ok_or_else(|| {
            let hint = "`kq cluster list` shows the names; --topology selects a file, and -N a host".to_owned();
            Failure::usage(format!("no cluster with a topology file is named {cluster}"))
                .hint(playground_hint().filter(|_| cluster == playground::PROFILE).unwrap_or(hint))
        });
    }
    nearby_file().ok_or_else(|| {
        let failure = Failure::usage(format!("there is no {FILE} in the current directory"));
        let is_any_known = known_files().is_ok_and(|files| !files.is_empty());
        if let Some(hint) = playground_hint().filter(|_| !is_any_known) {
            return failure.hint(hint);
        }
        failure.hint(match is_any_known {
            true => "add -C NAME, with a name from `kq cluster list`, or give the file's path with --topology",
            false => {
                "create one with `kq cluster init --hosts a,b,c`, get a cluster's with `kq cluster pull HOST`, or \
                      give its path with --topology or KQ_TOPOLOGY"
            }
        })
    })
}

/// What to do in place of the commands for hosts, while a playground runs.
fn playground_hint() -> Option<String> {
    let logs: Vec<String> =
        playground::read().ok()?.iter().map(|it| quoted(&it.log.to_string_lossy()).to_string()).collect();
    let profile = playground::PROFILE;
    Some(format!(
        "the playground has no hosts: `kq cluster health -C {profile}` and `kq broker list -C {profile}` show its state, and \
         `tail -f {}` its logs",
        logs.join(" ")
    ))
}

/// The names that `-C` accepts, with their files: the profiles, then `clusters/NAME.toml` in the configuration
/// directory, and then the cluster in `KQ_TOPOLOGY` or the current directory. The first entry of a name counts.
///
/// # Errors
/// The profiles cannot be read.
pub fn known_files() -> Result<Vec<(String, PathBuf)>, Failure> {
    let profiles = Profiles::load()?.profiles;
    // A profile without a topology is another cluster than a file of the same name.
    let nearby = nearby_topology().map(|topology| (topology.name, topology.path));
    let nearby = nearby.filter(|(name, _)| !profiles.contains_key(name));
    let stored = std::fs::read_dir(config_home().join("clusters")).into_iter().flatten().flatten();
    let stored =
        stored.filter_map(|file| Some((file.file_name().to_str()?.strip_suffix(".toml")?.to_owned(), file.path())));
    let of_profiles = profiles.into_iter().filter_map(|(name, profile)| Some((name, profile.topology?)));
    Ok(of_profiles.chain(stored).chain(nearby).collect())
}

/// The cluster for a command that names none, and where that choice comes from. `None` if a file is nearby, or if the
/// client commands would go to another cluster.
pub fn default_cluster() -> Option<(String, &'static str)> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
    if nearby_file().is_some() || variable("KQ_BOOTSTRAP_SERVER").is_some() {
        return None;
    }
    let Profiles { current, profiles } = Profiles::load().ok()?;
    let from_variable = variable("KQ_CLUSTER").map(|name| (name, "the value of KQ_CLUSTER"));
    let (name, source) = from_variable.or(current.map(|name| (name, "the current profile")))?;
    profiles.get(&name)?.topology.as_ref()?;
    Some((name, source))
}

/// The cluster in `KQ_TOPOLOGY` or the current directory, if its file is valid.
pub(super) fn nearby_topology() -> Option<Topology> {
    // A pipe can be read only once.
    Topology::load(&nearby_file().filter(|path| path.is_file())?).ok()
}

fn nearby_file() -> Option<PathBuf> {
    let named = std::env::var_os("KQ_TOPOLOGY").filter(|path| !path.is_empty()).map(PathBuf::from);
    named.or_else(|| Some(PathBuf::from(FILE)).filter(|here| here.exists()))
}
