//! Step: copy a release to every host.

use crate::plan::{HostContext, Step};
use crate::release::Release;
use crate::sync::{Options, Outcome, Source};
use crate::topology::Topology;
use kq_cli_base::failure::Failure;

/// Copies the missing files of a release. A new release appears atomically, and the active release does not change.
pub struct PushRelease {
    release: Release,
    sources: Vec<Source>,
}

impl PushRelease {
    /// Scans the release for copying to `hosts` hosts.
    ///
    /// # Errors
    /// The release cannot be read.
    pub fn new(release: Release, cluster: &Topology, hosts: usize) -> Result<PushRelease, Failure> {
        let sources = release.scan(&cluster.global.deploy_dir, &Options::default(), hosts)?;
        Ok(PushRelease { release, sources })
    }

    fn push(&self, site: &mut HostContext<'_>, dry_run: bool) -> Result<Outcome, Failure> {
        let source = &self.sources[self.release.build_for(&site.agent)?];
        let outcome = source.push_atomic(&mut site.agent, &Options { dry_run, ..Options::default() })?;
        let failures = source.read_failures().into_iter().chain(outcome.failures.iter().cloned());
        failures.take(1).try_for_each(Err)?;
        Ok(outcome)
    }
}

impl Step for PushRelease {
    fn title(&self) -> String {
        format!("Distribute release {}", self.release.version)
    }

    fn check(&self, site: &mut HostContext<'_>) -> Result<(), Failure> {
        self.release.build_for(&site.agent).map(drop)
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let found = self.push(site, true)?;
        Ok((found.changed + found.deleted == 0).then(|| format!("{} files unchanged", found.unchanged)))
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let done = self.push(site, false)?;
        Ok(format!("{} files, {:.1} MiB sent", done.changed, done.sent_bytes as f64 / f64::from(1 << 20)))
    }
}
