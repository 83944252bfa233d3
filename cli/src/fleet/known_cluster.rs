//! What the operator's machine remembers about a cluster, in `clusters/NAME.id.json`. Further clusters of the same name
//! get `NAME+2.id.json` and so on, and are distinguished by their hosts.

use super::profile_values::ProfileValues;
use super::revision::Revision;
use super::topology::{DEPLOY_DIR, Topology};
use kq_cli_base::failure::Failure;
use kq_client::connection::profile::{config_home, write_private};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownCluster {
    /// The cluster ID, once the cluster has formed.
    pub id: Option<String>,
    /// The name of the profile that kq has saved for the cluster.
    pub profile: Option<String>,
    /// What kq last put into that profile. Release 0.5.0 did not record it.
    pub profile_values: Option<ProfileValues>,
    /// The latest revision that this machine has seen.
    pub latest: Option<Revision>,
    /// For each topology file, the digest of the revision that it last matched. Edits are based on that revision.
    pub bases: BTreeMap<String, String>,
    /// `HOST:DEPLOY_DIR` of each node.
    locations: Vec<String>,
    /// The nodes' addresses. Two ssh configurations may use one name for different hosts.
    addresses: Vec<String>,
}

impl KnownCluster {
    /// The record of a cluster. It is empty if this machine has none.
    pub fn load(topology: &Topology) -> KnownCluster {
        find(topology).1
    }

    /// The file that holds the record, or would hold it.
    pub fn path(topology: &Topology) -> PathBuf {
        find(topology).0
    }

    /// The latest revision of each cluster that this file has described, whatever hosts the file lists now.
    pub(crate) fn revisions_of_file(topology: &Topology) -> Vec<Revision> {
        records_of_file(topology).into_iter().filter_map(|(_, known)| known.latest).collect()
    }

    /// The default `deploy_dir`, and that of each cluster that this machine knows.
    pub(crate) fn deploy_dirs() -> Vec<PathBuf> {
        let mut dirs = vec![PathBuf::from(DEPLOY_DIR)];
        for location in records().flat_map(|(.., known)| known.locations) {
            dirs.extend(location.rsplit_once(":/").map(|(_, dir)| PathBuf::from(format!("/{dir}"))));
        }
        dirs.dedup();
        dirs
    }

    /// Keeps the record of a cluster whose hosts all have new addresses, at which they hold `revision`. The file must be
    /// the same, because clones of the hosts hold that revision too.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn follow(topology: &Topology, revision: &Revision) -> Result<(), Failure> {
        if KnownCluster::path(topology).exists() {
            return Ok(());
        }
        let is_same = |known: &KnownCluster| known.latest.as_ref().is_some_and(|seen| seen.has_series_of(revision));
        let moved = records_of_file(topology).into_iter().find(|(_, known)| is_same(known));
        let Some((path, mut known)) = moved else { return Ok(()) };
        known.locations = locations(topology);
        write_private(&path, &serde_json::to_vec(&known).expect("a record is JSON"))
            .map_err(|error| Failure::new("FILE", format!("cannot write {}: {error}", path.display())))
    }

    /// Changes the record, and stores the cluster's current hosts in it.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn update(topology: &Topology, change: impl FnOnce(&mut KnownCluster)) -> Result<(), Failure> {
        let write = || -> io::Result<()> {
            fs::create_dir_all(directory())?;
            let lock = fs::File::create(directory().join(".lock"))?;
            lock.lock()?;
            let (path, before) = find(topology);
            let addresses = topology.nodes.iter().map(|node| node.address.clone()).collect();
            let mut after = KnownCluster { locations: locations(topology), addresses, ..before.clone() };
            change(&mut after);
            if after == before { Ok(()) } else { write_private(&path, &serde_json::to_vec(&after)?) }
        };
        write().map_err(|error| {
            Failure::new("FILE", format!("cannot write {}: {error}", KnownCluster::path(topology).display()))
        })
    }

    /// Deletes the record, so that the hosts may form a new cluster.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub fn forget(topology: &Topology) -> Result<(), Failure> {
        let path = KnownCluster::path(topology);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(Failure::new("REMOVE", format!("cannot remove {}", path.display())).because(error))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the file that `profile` names has not been overwritten with another cluster's.
    ///
    /// # Errors
    /// kq saved the profile for a cluster that has none of the file's hosts.
    pub(crate) fn check_profile(profile: &str, topology: &Topology) -> Result<(), Failure> {
        let owners = records().map(|(.., known)| known).filter(|known| known.profile.as_deref() == Some(profile));
        let owners: Vec<KnownCluster> = owners.collect();
        if owners.is_empty() || owners.iter().any(|known| known.shared_hosts(topology) > 0) {
            return Ok(());
        }
        let path = topology.path.display();
        let hosts = owners[0].addresses.join(", ");
        let message = format!("profile {profile} is the cluster on {hosts}, but its file {path} lists other hosts");
        Err(Failure::refusal("OTHER_CLUSTER", message).hint(
            "get that cluster's file with `kq cluster pull HOST --topology FILE`; if the hosts have new addresses, use \
             --topology instead of -C",
        ))
    }

    /// The number of the topology's hosts that belong to this cluster.
    fn shared_hosts(&self, topology: &Topology) -> usize {
        let has_same_addresses = self.addresses.is_empty()
            || self.bases.contains_key(&topology.file_key())
            || topology.nodes.iter().any(|node| self.addresses.contains(&node.address));
        locations(topology).iter().filter(|location| has_same_addresses && self.locations.contains(location)).count()
    }
}

fn directory() -> PathBuf {
    config_home().join("clusters")
}

/// The cluster's name, the path and the content of each record.
fn records() -> impl Iterator<Item = (String, PathBuf, KnownCluster)> {
    fs::read_dir(directory()).into_iter().flatten().flatten().filter_map(|entry| {
        let name = entry.file_name().to_str()?.strip_suffix(".id.json")?.split('+').next()?.to_owned();
        Some((name, entry.path(), serde_json::from_slice(&fs::read(entry.path()).ok()?).ok()?))
    })
}

fn records_of_file(topology: &Topology) -> Vec<(PathBuf, KnownCluster)> {
    let file = topology.file_key();
    let own = records().filter(|(name, _, known)| *name == topology.name && known.bases.contains_key(&file));
    own.map(|(_, path, known)| (path, known)).collect()
}

fn find(topology: &Topology) -> (PathBuf, KnownCluster) {
    let name = topology.name.as_str();
    let records = records().filter(|(other, _, known)| other == name && known.shared_hosts(topology) > 0);
    let records = records.map(|(_, path, known)| (path, known));
    records.max_by_key(|(path, known)| (known.shared_hosts(topology), path.clone())).unwrap_or_else(|| {
        let stems = [name.to_owned()].into_iter().chain((2..).map(|number| format!("{name}+{number}")));
        let unused = stems.map(|stem| directory().join(format!("{stem}.id.json"))).find(|path| !path.exists());
        (unused.expect("the names do not end"), KnownCluster::default())
    })
}

fn locations(topology: &Topology) -> Vec<String> {
    topology.nodes.iter().map(|node| format!("{}:{}", node.host, topology.global.deploy_dir.display())).collect()
}
