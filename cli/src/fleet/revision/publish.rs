//! Writes revisions to the hosts of a run, under their locks.

use super::check::outdated;
use super::{Edits, Revision};
use crate::agent::service::{CONFIG_CHANGED, Config, ReadRevision, WriteRevision};
use crate::agent::zookeeper::ReadOwner;
use crate::config_change::diff;
use crate::known_cluster::KnownCluster;
use crate::plan::{Hosts, RunOptions};
use crate::topology::Topology;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_client::procedures::znodes::Owner;

/// Keeps the hosts' revision up to date during a run. In a dry run, it does nothing.
pub(crate) struct Publisher {
    topology: Topology,
    latest: Option<Revision>,
    /// The hosts have the file as it is in `topology`.
    is_published: bool,
    dry_run: bool,
}

impl Publisher {
    /// Must follow [`RevisionArgs::check`](super::RevisionArgs::check), which takes no locks.
    ///
    /// # Errors
    /// Another operator has written a revision since that check.
    pub(crate) fn begin(
        topology: &Topology,
        hosts: &Hosts<'_>,
        options: &RunOptions<'_>,
    ) -> Result<Publisher, Failure> {
        let mut latest = KnownCluster::load(topology).latest;
        let dry_run = options.dry_run;
        let stored = hosts.each(|host| {
            let revision = host.agent.call(&ReadRevision(host.deployment.deploy_dir.clone()))?;
            Ok(revision.map(|revision| (host.node.host.clone(), revision)))
        });
        for (host, revision) in stored.into_iter().flatten().flatten().filter(|_| !dry_run) {
            if latest.as_ref().is_none_or(|seen| seen.series == revision.series && seen.rank() < revision.rank()) {
                if revision.share(topology.text.expose())?.to_text() != revision.text {
                    if latest.is_none() {
                        let message = format!("{host} responded too late to compare the topology; nothing was changed");
                        return Err(Failure::refusal("OUTDATED_TOPOLOGY", message).hint("run the command again"));
                    }
                    return Err(outdated(
                        topology,
                        &revision,
                        "the cluster has changed since this command began",
                        &host,
                    ));
                }
                latest = Some(revision);
            }
        }
        Ok(Publisher { topology: topology.clone(), latest, is_published: false, dry_run })
    }

    /// Makes the file the latest revision.
    ///
    /// # Errors
    /// This machine cannot record it.
    pub(crate) fn publish(&mut self, reporter: &dyn Reporter, hosts: &Hosts<'_>) -> Result<(), Failure> {
        if self.dry_run || self.is_published {
            return Ok(());
        }
        self.latest = Some(Revision::of(self.topology.text.expose(), self.latest.as_ref())?);
        self.is_published = true;
        self.write(reporter, hosts)
    }

    /// Like [`Publisher::publish`], after the run has edited the file.
    ///
    /// # Errors
    /// The file cannot be read, or this machine cannot record the revision.
    pub(crate) fn publish_saved(&mut self, reporter: &dyn Reporter, hosts: &Hosts<'_>) -> Result<(), Failure> {
        if self.latest.is_none() && !self.dry_run {
            // The first revision of a cluster from release 0.3.0 still has the nodes that leave now.
            let first = Revision::of(self.topology.text.expose(), None)?;
            self.latest = Some(Revision { cluster_id: self.cluster_id(hosts), ..first });
        }
        self.topology = Topology::load(&self.topology.path)?;
        self.is_published = false;
        self.publish(reporter, hosts)
    }

    /// Ends a successful run: updates the hosts that have missed a revision. A run that `starts_kqd` has verified the
    /// cluster's ID, and adds it.
    ///
    /// # Errors
    /// This machine cannot record the revision.
    pub(crate) fn finish(
        mut self,
        reporter: &dyn Reporter,
        hosts: &Hosts<'_>,
        starts_kqd: bool,
    ) -> Result<(), Failure> {
        if self.dry_run {
            return Ok(());
        }
        Edits::of(&self.topology).report_release(reporter, hosts);
        if self.latest.is_none() && self.is_deployed(hosts) {
            self.publish(reporter, hosts)?;
        }
        let id = if starts_kqd { self.cluster_id(hosts) } else { None };
        if let (Some(latest), Some(id)) = (&mut self.latest, id) {
            latest.cluster_id = Some(id);
        }
        self.write(reporter, hosts)?;
        if starts_kqd && runs_deployed_config(hosts) {
            self.topology.refresh_profile(reporter);
        }
        Ok(())
    }

    /// Whether every host has the configuration of the file. Release 0.3.0 deployed files without a revision.
    fn is_deployed(&self, hosts: &Hosts<'_>) -> bool {
        let matches = hosts.each(|host| {
            let config = host.agent.call(&Config(host.deployment.clone()))?;
            Ok(config.is_some_and(|config| diff(&config, &host.cluster.server_properties(host.node)).is_empty()))
        });
        matches.into_iter().flatten().filter(|matches| *matches).count() == self.topology.nodes.len()
    }

    fn cluster_id(&self, hosts: &Hosts<'_>) -> Option<String> {
        let Some(connect) = self.topology.zookeeper() else { return KnownCluster::load(&self.topology).id };
        let mut host = hosts.get(0);
        let request = ReadOwner(connect.to_owned(), host.cluster.settings(host.node));
        if let Ok(Owner::Cluster(id)) = host.agent.call(&request) { Some(id) } else { None }
    }

    /// A host that cannot store the revision does not fail the run, which may be the remedy for its full disk.
    fn write(&self, reporter: &dyn Reporter, hosts: &Hosts<'_>) -> Result<(), Failure> {
        let Some(revision) = &self.latest else { return Ok(()) };
        KnownCluster::update(&self.topology, |known| {
            known.latest = Some(revision.clone());
            if self.is_published {
                known.bases.insert(self.topology.file_key(), revision.digest());
            }
        })?;
        let results = hosts.each(|host| {
            host.check_lock()?;
            host.agent.call(&WriteRevision { deployment: host.deployment.clone(), revision: revision.clone() })
        });
        for failure in results.into_iter().filter_map(Result::err) {
            reporter.warn(&format!(
                "revision {} of the topology is not stored: {}",
                revision.number,
                failure.message_with_host()
            ));
        }
        Ok(())
    }
}

/// Whether any host runs its deployed configuration. After `apply --no-restart`, clients still need the old addresses.
fn runs_deployed_config(hosts: &Hosts<'_>) -> bool {
    let running = hosts.each(|host| Ok(host.state()?.running));
    running.into_iter().flatten().flatten().any(|kqd| kqd.outdated.as_deref() != Some(CONFIG_CHANGED))
}
