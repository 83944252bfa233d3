//! Selects the release to deploy: a locally installed one, or else the running kq and the kqd next to it. A
//! release has one build for each platform.

use super::{Home, Version, damaged, links, scripts};
use crate::agent::service::Deployment;
use crate::host::{Agent, Platform, required_platform, strip_debug_data};
use crate::sync::{Excludes, Item, Options, Source};
use kq_cli_base::failure::Failure;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// A release on this machine.
#[derive(Debug)]
pub struct Release {
    pub version: String,
    /// At least one.
    builds: Vec<Build>,
    /// Holds a build that was assembled for this run.
    _assembled: Option<TempDir>,
}

#[derive(Debug)]
struct Build {
    dir: PathBuf,
    required: Option<Platform>,
}

impl Build {
    fn at(dir: PathBuf) -> Build {
        // kq contains the broker, so it needs everything that kqd needs.
        let required = fs::read(dir.join("bin/kq")).ok().and_then(|program| required_platform(&program));
        Build { dir, required }
    }
}

impl Release {
    /// Finds the requested release, else the active one, else the executables next to this one.
    ///
    /// # Errors
    /// The release is not installed or is damaged.
    pub fn find(version: Option<&str>) -> Result<Release, Failure> {
        let home = Home::find(None);
        let release = Release::find_unverified(&home, version)?;
        let version = release.version.parse()?;
        home.targets_with(&version).unwrap_or_default().iter().try_for_each(|home| verify(home, &version))?;
        Ok(release)
    }

    /// Like [`Release::find`], without reading the manifests.
    ///
    /// # Errors
    /// The release is not installed.
    pub(crate) fn find_unverified(home: &Home, version: Option<&str>) -> Result<Release, Failure> {
        let named = version.map(str::parse::<Version>).transpose()?.or_else(|| home.current());
        if let Some(version) = named.as_ref().filter(|version| home.release(version).is_dir()) {
            return Release::installed(home, version);
        }
        // On a build machine nothing is installed, but kq's own version is still available.
        match (Release::from_local_build(), named) {
            (Ok(local), Some(version)) if local.version != version.as_str() => Release::installed(home, &version),
            (Ok(mut local), _) => {
                let others = Release::installed(home, &local.version.parse()?);
                local.builds.extend(others.into_iter().flat_map(|release| release.builds));
                Ok(local)
            }
            (Err(_), Some(version)) => Release::installed(home, &version),
            (Err(failure), None) => Release::installed(home, &Version::own()).map_err(|_| failure),
        }
    }

    /// The builds of a release in `home`.
    ///
    /// # Errors
    /// There is none.
    pub fn installed(home: &Home, version: &Version) -> Result<Release, Failure> {
        let builds = home.targets_with(version)?.iter().map(|home| Build::at(home.release(version))).collect();
        Ok(Release { version: version.to_string(), builds, _assembled: None })
    }

    /// Scans each build for copying into `deploy_dir` on `hosts` hosts.
    ///
    /// # Errors
    /// A build cannot be read.
    pub fn scan(&self, deploy_dir: &Path, options: &Options, hosts: usize) -> Result<Vec<Source>, Failure> {
        let to = Home::at(deploy_dir).release(&self.version.parse()?);
        let items = self.builds.iter().map(|build| Item { from: build.dir.clone(), to: to.clone() });
        items.map(|item| Source::scan(&[item], &Excludes::default(), options, hosts)).collect()
    }

    /// The index, in the result of [`Release::scan`], of the first build that the agent's host can run.
    ///
    /// # Errors
    /// It can run none.
    pub(crate) fn build_for(&self, agent: &Agent) -> Result<usize, Failure> {
        self.builds.iter().position(|build| agent.platform.runs(build.required.as_ref())).ok_or_else(|| {
            let required: Vec<&Platform> = self.builds.iter().filter_map(|build| build.required.as_ref()).collect();
            agent.platform.refusal(agent.host().name(), &format!("release {}", self.version), &self.version, &required)
        })
    }

    /// Assembles a temporary release from this executable and the kqd in the same directory.
    fn from_local_build() -> Result<Release, Failure> {
        let kq = std::env::current_exe().map_err(|error| assembly_failure(&error))?;
        let kqd = kq.with_file_name("kqd");
        let output = Command::new(&kqd).arg("--version").output().map_err(|error| {
            Failure::new("RELEASE", "no release is installed, and there is no kqd next to kq")
                .because(error)
                .hint("install one with `kq install`, or build one with `config/release/build.sh`")
        })?;
        let version = String::from_utf8_lossy(&output.stdout).trim().rsplit(' ').next().unwrap_or_default().to_owned();
        // Use a private directory so that other users cannot add files to the release.
        let dir = tempfile::Builder::new().prefix("kq-release-").tempdir().map_err(|error| assembly_failure(&error))?;
        let bin = dir.path().join("bin");
        fs::create_dir_all(&bin).map_err(|error| assembly_failure(&error))?;
        // Other users run the release on the hosts, so ignore the local umask.
        for directory in [dir.path(), &bin] {
            fs::set_permissions(directory, fs::Permissions::from_mode(0o755))
                .map_err(|error| assembly_failure(&error))?;
        }
        for name in scripts::NAMES {
            write_executable(&bin.join(name), scripts::TEXT.as_bytes(), &kq)
                .map_err(|error| assembly_failure(&error))?;
        }
        for program in [kq, kqd] {
            copy_stripped(&program, &bin).map_err(|error| assembly_failure(&error))?;
        }
        links::create(dir.path(), &links::own_paths())?;
        Ok(Release { version, builds: vec![Build::at(dir.path().to_owned())], _assembled: Some(dir) })
    }
}

fn verify(home: &Home, version: &Version) -> Result<(), Failure> {
    let dir = home.release(version);
    let why = match home.manifest(version).map(|manifest| damaged(&dir, &manifest)) {
        Some(None) => return Ok(()),
        Some(Some(file)) => format!("{file} is missing or modified"),
        // If this machine is also a host, it may have received a local build, which has no manifest.
        None if Deployment::is_in(home.dir()) && dir.join("bin/kqd").is_file() => return Ok(()),
        None => "its MANIFEST is missing".to_owned(),
    };
    Err(Failure::new("RELEASE", format!("release {version} in {} is damaged", dir.display()))
        .because(why)
        .hint(format!("`kq uninstall {version}`, then `kq install {version}`")))
}

fn assembly_failure(error: &io::Error) -> Failure {
    Failure::new("RELEASE", "cannot assemble a release from kq and the kqd next to it").because(error)
}

/// Copies an executable without its debug data.
fn copy_stripped(program: &Path, to: &Path) -> io::Result<()> {
    let mut content = fs::read(program)?;
    strip_debug_data(&mut content)?;
    write_executable(&to.join(program.file_name().unwrap_or_default()), &content, program)
}

/// The file gets the modification time of `program`, so that the next run sees it as unchanged.
fn write_executable(path: &Path, content: &[u8], program: &Path) -> io::Result<()> {
    fs::write(path, content)?;
    let file = File::options().write(true).open(path)?;
    file.set_permissions(fs::Permissions::from_mode(0o755))?;
    file.set_modified(fs::metadata(program)?.modified()?)
}
