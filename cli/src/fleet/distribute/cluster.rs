//! Gives a cluster's hosts everything that `kq cluster start` needs. Unlike a plan, it goes on without a host that fails.

use super::{Copied, Row, with_progress};
use crate::agent::service::{CONFIG_MODE, KeepClusterId};
use crate::config_change::{Action, Differences, NodeSettings, hide_secrets, losses};
use crate::host::split_results;
use crate::plan::{HostContext, Hosts, Plan, PlanReporter, Record, RunOptions, Step, with_hosts};
use crate::release::{Home, Release};
use crate::release_change::check_release;
use crate::revision::{Edits, Publisher};
use crate::step::{CheckSecurity, IssueCertificate, Prepare, PushConfig, Service, Switch};
use crate::sync::{Options, Outcome, Source, put_with};
use crate::topology::{Node, Topology, node_ids};
use kq_cli_base::failure::{Failure, Kind, UNIT_ERROR};
use std::path::Path;
use std::time::Instant;

/// Step name in the journal.
pub const STEP: &str = "Copy";

/// Each host's configuration, and perhaps a release.
pub struct ClusterFiles<'a> {
    topology: &'a Topology,
    release: Option<Release>,
    /// The release was chosen explicitly, so it may replace a different running release.
    is_explicit: bool,
}

impl<'a> ClusterFiles<'a> {
    pub fn config_only(topology: &'a Topology) -> ClusterFiles<'a> {
        ClusterFiles { topology, release: None, is_explicit: false }
    }

    /// Selects a release as `kq cluster deploy` does, or from the installation in `dir`.
    ///
    /// # Errors
    /// The release is not installed.
    pub fn with_release(
        topology: &'a Topology,
        version: Option<&str>,
        dir: Option<&Path>,
    ) -> Result<ClusterFiles<'a>, Failure> {
        let home = Home::find(dir);
        let named = version.or(topology.version.as_deref());
        let found = if dir.is_none() { Release::find_unverified(&home, named).ok() } else { None };
        let release = match (found, named.map(str::parse).transpose()?.or_else(|| home.current())) {
            (Some(release), _) => release,
            (None, Some(version)) => Release::installed(&home, &version)?,
            (None, None) => {
                let message = format!("no release is installed on this machine in {}", home.dir().display());
                return Err(Failure::new("NOT_INSTALLED", message).hint(
                    "run `kq install` with an archive from `config/release/build.sh`, or use --config-only to copy only \
                     the configuration",
                ));
            }
        };
        Ok(ClusterFiles { topology, release: Some(release), is_explicit: named.is_some() })
    }

    pub fn title(&self) -> String {
        let files = self.release.as_ref().map(|release| format!("release {}", release.version));
        format!("distribute {} to cluster {}", files.as_deref().unwrap_or("the configuration"), self.topology.name)
    }

    /// Copies the files to the hosts of `nodes`.
    ///
    /// # Errors
    /// A host fails a preflight check, or the topology file is outdated. Nothing has changed then.
    pub fn copy(
        &self,
        reporter: &dyn PlanReporter,
        nodes: &[&Node],
        run: &RunOptions<'_>,
        options: &Options,
        record: Option<&Record>,
    ) -> Result<Copied, Failure> {
        self.topology.require_secrets()?;
        if let Some(release) = &self.release {
            check_release(run.hosts, self.topology, &release.version.parse()?)?;
        }
        let scan = |release: &Release| release.scan(&self.topology.global.deploy_dir, options, nodes.len());
        let sources = self.release.as_ref().map(scan).transpose()?.unwrap_or_default();
        let plan = Plan::new(self.title(), self.topology, nodes);
        let mut differences = Vec::new();
        let mut awaits_start = false;
        let (rows, failures) = with_hosts(reporter, &plan, run, record, |hosts, mut failures| {
            let (_, unfit) = split_results(hosts.each(|host| self.check(host)));
            if !unfit.is_empty() || failures.iter().any(|failure| failure.kind == Kind::Preflight) {
                Failure::of_hosts(reporter, [failures.as_slice(), &unfit].concat(), nodes.len())
                    .map_err(|failure| failure.and_hint("nothing was changed"))?;
            }
            let edits = Edits::of(self.topology);
            edits.check_run(reporter, hosts, &node_ids(nodes), &[], &[])?;
            Differences::of(self.topology, &self.settings(hosts, false)).report(reporter, Action::Deploy);
            reporter.accept(losses(self.topology, hosts, &node_ids(nodes), &[], &[])?, &run.consent)?;
            let mut publisher = Publisher::begin(self.topology, hosts, run)?;
            let deliver = |host: &mut HostContext<'_>| {
                let began = Instant::now();
                let outcome = self.deliver(host, &sources, options);
                if let Some(record) = record {
                    let summary = outcome.as_ref().map(|outcome| format!("{} changed", outcome.changed));
                    record.record_step(STEP, &host.node.host, summary, began.elapsed())?;
                }
                Ok(Row { host: host.node.host.clone(), outcome: outcome?, took: began.elapsed() })
            };
            let (rows, failed) = split_results(with_progress(reporter, || &sources, || hosts.each(deliver)));
            if rows.iter().any(|row| row.outcome.failed == 0) {
                publisher.publish(reporter, hosts)?;
            }
            edits.report_release(reporter, hosts);
            if !run.dry_run {
                let settings = self.settings(hosts, true);
                differences = Differences::of(self.topology, &settings).lines(Action::Inspect);
                awaits_start = settings.iter().any(|(_, settings)| settings.awaits_start());
            }
            failures.extend(failed);
            Ok::<_, Failure>((rows, failures))
        })?;
        Ok(Copied { sources, rows, failures, differences, awaits_start })
    }

    /// The settings of the hosts that respond. The copy reports the others.
    fn settings(&self, hosts: &Hosts<'_>, with_overrides: bool) -> Vec<(&'a Node, NodeSettings)> {
        let topology = self.topology;
        let results = hosts.each(|host| {
            let mut settings = NodeSettings::read(&mut host.agent, &host.deployment)?;
            if with_overrides {
                settings.list_overrides(&mut host.agent, topology, host.node);
            }
            Ok(topology.node(&host.node.host).map(|node| (node, settings)))
        });
        results.into_iter().flatten().flatten().collect()
    }

    fn check(&self, host: &mut HostContext<'_>) -> Result<(), Failure> {
        Prepare.done(host)?;
        PushConfig::check_identity(host)?;
        if let Some(security) = &self.topology.security {
            CheckSecurity(security.clone()).done(host)?;
        }
        let Some(release) = &self.release else { return Ok(()) };
        release.build_for(&host.agent)?;
        let version = &release.version;
        let running = host.state()?.running.and_then(|running| running.release);
        let Some(other) = running.filter(|other| other != version && !self.is_explicit) else { return Ok(()) };
        let message = format!("the host runs kqd {other}, which would be replaced by the local release {version}");
        Err(Failure::refusal("RUNNING", message)
            .hint(format!("run `kq install --use {other}` first, or pass `--release {version}` to replace it")))
    }

    fn deliver(&self, host: &mut HostContext<'_>, sources: &[Source], options: &Options) -> Result<Outcome, Failure> {
        let dry_run = options.dry_run;
        // Only files count as entries, so the other changes are just listed.
        let mut setup = Vec::new();
        let mut set_up = |host: &mut HostContext<'_>, step: &dyn Step| {
            host.ensure(step, dry_run).map(|changed| setup.extend(changed.then(|| step.title().to_lowercase())))
        };
        set_up(host, &Prepare)?;
        let mut outcome = match &self.release {
            Some(release) => sources[release.build_for(&host.agent)?].push_atomic(&mut host.agent, options)?,
            None => Outcome::default(),
        };
        if !outcome.failures.is_empty() || outcome.failed > 0 {
            return Ok(outcome);
        }
        if let Some(security) = self.topology.security.clone() {
            set_up(host, &IssueCertificate { security, renew: false })?;
        }
        let config = host.deployment.config();
        if options.diff {
            let text = self.topology.server_properties(host.node);
            let options = Options { dry_run: true, ..*options };
            let (_, diff) = put_with(&mut host.agent, &config, text.as_bytes(), CONFIG_MODE, &options)?;
            outcome.diffs.extend(diff.as_deref().map(hide_secrets));
        }
        outcome
            .warnings
            .extend(PushConfig::check_identity(host)?.map(|change| format!("the topology changes {change}")));
        outcome.count(host.ensure(&PushConfig, dry_run)?, &format!("change {}", config.display()));
        match set_up(host, &Service) {
            // The operator may run the distributed files with a unit of their own.
            Err(failure) if failure.code == UNIT_ERROR && failure.kind == Kind::Preflight => {
                host.report(&failure.message)
            }
            result => result?,
        }
        if let Some(Release { version, .. }) = &self.release {
            let changed = host.ensure(&Switch { version: version.clone() }, dry_run)?;
            outcome.count(changed, &format!("switch {} to {version}", host.deployment.current().display()));
        }
        if !dry_run {
            host.agent.call(&KeepClusterId(host.deployment.clone()))?;
        }
        outcome.paths.extend(setup);
        Ok(outcome)
    }
}
