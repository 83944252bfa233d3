//! Writes the hosts' latest revision to a topology file on this machine.

use super::deploy_dir::candidates;
use super::{Revision, digest};
use crate::agent::service::{ReadRevision, ReadSecrets};
use crate::host::{Agent, ConnectOptions, connect, each};
use crate::known_cluster::KnownCluster;
use crate::topology::shared::Shared;
use crate::topology::{HostArgs, Topology, write_file};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The choices of the operator.
pub struct Pull<'a> {
    pub host: &'a str,
    pub path: &'a Path,
    pub deploy_dir: Option<&'a Path>,
    pub with_secrets: bool,
    pub dry_run: bool,
    pub hosts: &'a HostArgs,
}

/// The result of a pull.
pub struct Pulled {
    pub revision: Revision,
    /// The changes to an existing file.
    pub diff: Option<String>,
    /// The copy of a file that had changes or secrets of its own.
    pub backup: Option<PathBuf>,
    /// The failures of the other hosts, which may have a later revision.
    pub failures: Vec<Failure>,
    /// The file is invalid if it needs a secret that it lacks.
    pub topology: Result<Topology, Failure>,
}

impl Pull<'_> {
    /// Updates or creates the file, and the cluster's profile.
    ///
    /// # Errors
    /// The host has no revision, or the file describes another cluster or cannot be written.
    pub fn run(&self) -> Result<Pulled, Failure> {
        let name = self.path.display().to_string();
        let before = match kq_connect::input::read_config(self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text.map_err(|error| Failure::usage(format!("cannot read {name}")).because(error))?,
        };
        let own = Shared::new(&before, "")
            .map_err(|_| Failure::usage(format!("{name} is not valid TOML")).hint("correct it, or move it away"))?;
        let (deploy_dir, first) = self.find(own.get("global", "deploy_dir"))?;
        let (revision, mut agents, failures) = self.ask_members(&deploy_dir, first)?;
        let own = revision.share(&before)?;
        let latest = revision.topology()?;
        self.check_same_cluster(&own, &revision)?;

        let mut secrets = own.secrets.clone();
        secrets.retain(|placeholder, _| latest.placeholders.contains(placeholder));
        let drops_secrets = secrets.len() < own.secrets.len();
        let request =
            ReadSecrets { deploy_dir, key: revision.series.clone(), placeholders: latest.placeholders.clone() };
        for agent in agents.iter_mut().filter(|_| self.with_secrets) {
            for (placeholder, secret) in agent.call(&request)? {
                secrets.entry(placeholder).or_insert(secret.into());
            }
        }
        let after = latest.merge_into(&before, &secrets)?;
        let diff = revision.diff_from(&name, &own).filter(|_| !before.is_empty());
        let topology = Topology::read(self.path, &after);
        let mut backup = None;
        if self.dry_run {
            return Ok(Pulled { revision, diff, backup, failures, topology });
        }
        if diff.is_some() && (drops_secrets || !revision.history.contains(&digest(&own.to_text()))) {
            let mut paths = (1..).map(|number| self.path.with_added_extension(format!("before-pull-{number}")));
            let path = paths.find(|path| !path.exists()).expect("the names do not end");
            write_file(backup.insert(path), &before, true)?;
        }
        if after != before {
            write_file(self.path, &after, self.with_secrets && !secrets.is_empty())?;
        }
        if let Ok(topology) = &topology {
            KnownCluster::follow(topology, &revision)?;
            KnownCluster::update(topology, |known| {
                if known.latest.as_ref().is_some_and(|seen| seen.series != revision.series) {
                    // Another operator has destroyed the cluster that this machine knew.
                    known.id = None;
                }
                known.latest = Some(revision.clone());
                known.bases.insert(topology.file_key(), revision.digest());
            })?;
            topology.save_profile()?;
        }
        Ok(Pulled { revision, diff, backup, failures, topology })
    }

    /// Finds the `deploy_dir` on the named host, and its revision. `in_file` is the one in the existing file.
    fn find(&self, in_file: Option<&str>) -> Result<(PathBuf, Revision), Failure> {
        let host = self.host;
        let options = self.hosts.connect_options();
        let mut dirs: BTreeSet<PathBuf> =
            self.deploy_dir.or(in_file.map(Path::new)).map(Path::to_owned).into_iter().collect_set();
        if dirs.is_empty() {
            dirs = candidates(&mut Agent::start(&connect(host, options)?)?)?;
        }
        let mut found = Vec::new();
        for dir in &dirs {
            found.extend(read(host, dir, options)?.1.map(|revision| (dir.clone(), revision)));
        }
        let dirs = dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ");
        match found.len() {
            1 => Ok(found.remove(0)),
            0 => Err(Failure::refusal("NO_TOPOLOGY", format!("{host} has no topology in {dirs}")).hint(
                "give the cluster's directory with --deploy-dir; a cluster from before release 0.4.0 gets its topology \
                 from the next `kq cluster apply`",
            )),
            _ => {
                Err(Failure::usage(format!("{host} has several clusters, in {dirs}"))
                    .hint("choose one with --deploy-dir"))
            }
        }
    }

    /// Follows the revisions from host to host, because the named one may have missed some or left the cluster.
    fn ask_members(&self, dir: &Path, mut latest: Revision) -> Result<(Revision, Vec<Agent>, Vec<Failure>), Failure> {
        let mut asked: BTreeMap<String, Result<Agent, Failure>> = BTreeMap::new();
        loop {
            let members: Vec<String> = latest.topology()?.hosts().map(|(_, host)| host.to_owned()).collect();
            if self.host != "local" && members.iter().any(|host| host == "local") {
                return Err(Failure::refusal(
                    TOPOLOGY_ERROR,
                    "the cluster has a node with host = \"local\"".to_owned(),
                )
                .hint("on that machine, give the node its hostname and run `kq cluster apply`"));
            }
            let new: Vec<&String> = members.iter().filter(|host| !asked.contains_key(*host)).collect();
            if new.is_empty() {
                let results: Vec<_> = members.iter().filter_map(|host| asked.remove(host)).collect();
                let (mut agents, failures) = crate::host::split_results(results);
                if agents.is_empty() {
                    // The revision may list addresses that the hosts no longer have.
                    agents.push(read(self.host, dir, self.hosts.connect_options())?.0);
                }
                return Ok((latest, agents, failures));
            }
            let responses = each(&new, self.hosts.concurrency(), |host| read(host, dir, self.hosts.connect_options()));
            for (host, response) in new.into_iter().zip(responses) {
                if let Ok((_, Some(revision))) = &response
                    && revision.series == latest.series
                    && revision.rank() > latest.rank()
                {
                    latest = revision.clone();
                }
                asked.insert(host.clone(), response.map(|(agent, _)| agent));
            }
        }
    }

    fn check_same_cluster(&self, own: &Shared, revision: &Revision) -> Result<(), Failure> {
        let latest = revision.topology()?;
        // A host that has left the cluster may serve another one by now.
        let hosts: BTreeSet<String> = latest.members().into_iter().map(|node| node.1).collect_set();
        let is_earlier = own.to_text().is_empty() || revision.history.contains(&digest(&own.to_text()));
        let has_same_name = own.get("cluster", "name") == latest.get("cluster", "name");
        let shares_host = own.members().iter().any(|(_, host)| hosts.contains(host));
        // After all hosts got new addresses, either the file or the revision may still have the old ones.
        let lists_host = own.hosts().any(|(_, host)| host == self.host);
        let was_deployed = Topology::read(self.path, &own.to_text())
            .is_ok_and(|file| KnownCluster::load(&file).latest.is_some_and(|seen| seen.has_series_of(revision)));
        if is_earlier || (has_same_name && (shares_host || lists_host || was_deployed)) {
            return Ok(());
        }
        let message = format!("{} does not describe the cluster on {}", self.path.display(), self.host);
        Err(Failure::refusal("OTHER_CLUSTER", message).hint("choose another file with --topology"))
    }
}

/// Reads a host's revision, with sudo if it belongs to another user.
fn read(host: &str, deploy_dir: &Path, options: ConnectOptions) -> Result<(Agent, Option<Revision>), Failure> {
    let host = connect(host, options)?;
    let request = ReadRevision(deploy_dir.to_owned());
    let ask = |mut agent: Agent| agent.call(&request).map(|revision| (agent, revision));
    ask(Agent::start(&host)?).or_else(|failure| ask(Agent::start_as_root(&host).map_err(|_| failure)?))
}
