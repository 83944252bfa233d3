//! The layout of installed releases on a machine: `releases/VERSION`, and a `current` symlink to the active one.
//! Installing a release and switching `current` are both atomic. Releases for hosts of another architecture have the same
//! layout in `targets/TARGET`.

use super::{Manifest, Version, links, manifest};
use aws_lc_rs::digest::{Context, SHA256};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// A directory of installed releases.
#[derive(Clone, Debug)]
pub struct Home {
    dir: PathBuf,
}

impl Home {
    /// Uses the flag, else `KQ_HOME`, else `/opt/kq` for root and `~/.local/share/kq` for other users.
    pub fn find(flag: Option<&Path>) -> Home {
        let named = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let own = || match (rustix::process::getuid().is_root(), named("HOME")) {
            (false, Some(home)) => home.join(".local/share/kq"),
            _ => PathBuf::from("/opt/kq"),
        };
        Home::at(flag.map(Path::to_owned).or_else(|| named("KQ_HOME")).unwrap_or_else(own))
    }

    /// Uses `dir`, which is `deploy_dir` on a host.
    pub fn at(dir: impl Into<PathBuf>) -> Home {
        Home { dir: dir.into() }
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The directory of the releases for a platform.
    pub fn for_target(&self, target: &str) -> Home {
        if target == super::target() { self.clone() } else { Home::at(self.dir.join("targets").join(target)) }
    }

    /// The directories of all platforms, this machine's first.
    pub fn all_targets(&self) -> Vec<Home> {
        let others = super::TARGETS.iter().map(|target| self.for_target(target)).filter(|home| home.dir != self.dir);
        [self.clone()].into_iter().chain(others).collect()
    }

    /// Those of [`Home::all_targets`] that have a release.
    ///
    /// # Errors
    /// None has it.
    pub fn targets_with(&self, version: &Version) -> Result<Vec<Home>, Failure> {
        let homes: Vec<Home> = self.all_targets().into_iter().filter(|home| home.release(version).is_dir()).collect();
        if homes.is_empty() { Err(self.missing(version)) } else { Ok(homes) }
    }

    /// The `releases` directory.
    pub fn releases(&self) -> PathBuf {
        self.dir.join("releases")
    }

    /// The directory of a release, whether or not it is installed.
    pub fn release(&self, version: &Version) -> PathBuf {
        self.releases().join(version.as_str())
    }

    /// The staging directory of an incomplete release. Any holder of the lock may remove it.
    pub fn partial(&self, version: &Version) -> PathBuf {
        self.releases().join(format!("{version}.partial"))
    }

    /// The installed versions, newest first.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn installed(&self) -> Result<Vec<Version>, Failure> {
        let dir = self.releases();
        let entries = match fs::read_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(|error| cannot("read", &dir, &error))?,
        };
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()?.parse::<Version>().ok());
        let mut found: Vec<Version> = names.filter(|version| self.release(version).is_dir()).collect();
        found.shared_sort_by(|a, b| b.cmp(a));
        Ok(found)
    }

    /// The active version.
    pub fn current(&self) -> Option<Version> {
        let leads_to = fs::read_link(self.dir.join("current")).ok()?;
        leads_to.file_name()?.to_str()?.parse().ok().filter(|version| self.release(version).is_dir())
    }

    /// The directory of an installed release.
    ///
    /// # Errors
    /// The release is not installed. The hint lists those that are.
    pub(crate) fn find_installed(&self, version: &Version) -> Result<PathBuf, Failure> {
        let path = self.release(version);
        if path.is_dir() { Ok(path) } else { Err(self.missing(version)) }
    }

    /// Atomically activates a release. Returns false if it was already active.
    ///
    /// # Errors
    /// The release is not installed, or `current` cannot be replaced.
    pub fn switch(&self, version: &Version) -> Result<bool, Failure> {
        self.find_installed(version)?;
        if self.current().as_ref() == Some(version) {
            return Ok(false);
        }
        let link = self.dir.join("current");
        let partial = self.dir.join("current.partial");
        let _ = fs::remove_file(&partial);
        symlink(Path::new("releases").join(version.as_str()), &partial)
            .and_then(|()| fs::rename(&partial, &link))
            .and_then(|()| sync(&self.dir))
            .map_err(|error| cannot("switch", &link, &error))?;
        Ok(true)
    }

    /// Removes a release, and also `current` if the release is active.
    ///
    /// # Errors
    /// The release is not installed, or its files cannot be removed.
    pub fn remove(&self, version: &Version) -> Result<(), Failure> {
        let path = self.find_installed(version)?;
        let partial = self.partial(version);
        if self.current().as_ref() == Some(version) {
            let link = self.dir.join("current");
            fs::remove_file(&link).map_err(|error| cannot("remove", &link, &error))?;
        }
        let _ = fs::remove_dir_all(&partial);
        // After the rename the release counts as uninstalled, even if the deletion is interrupted.
        let removed = fs::rename(&path, &partial).and_then(|()| fs::remove_dir_all(&partial));
        removed.map_err(|error| cannot("remove", &path, &error))
    }

    /// Takes a lock that serialises installations. It is held until the file is dropped.
    ///
    /// # Errors
    /// The directory cannot be created or locked.
    pub fn lock(&self) -> Result<File, Failure> {
        let dir = self.releases();
        let lock = || -> io::Result<File> {
            fs::create_dir_all(&dir)?;
            let dir = File::open(&dir)?;
            dir.lock()?;
            Ok(dir)
        };
        lock().map_err(|error| cannot("use", &dir, &error).hint("choose another directory with --dir or KQ_HOME"))
    }

    /// The manifest of an installed release, or `None` if it is missing or invalid.
    pub fn manifest(&self, version: &Version) -> Option<Manifest> {
        let text = fs::read_to_string(self.release(version).join(manifest::FILE)).ok()?;
        Manifest::parse(&text).ok().filter(|manifest| manifest.version == *version)
    }

    fn missing(&self, version: &Version) -> Failure {
        let installed = self.installed().unwrap_or_default();
        let installed: Vec<&str> = installed.iter().map(Version::as_str).collect();
        let hint = match installed.is_empty() {
            true => format!("install it with `kq install {version}`"),
            false => {
                format!("installed releases: {}; install this one with `kq install {version}`", installed.join(", "))
            }
        };
        Failure::new("NOT_INSTALLED", format!("{version} is not installed in {}", self.dir.display())).hint(hint)
    }
}

/// The first file or link of a release that does not match the manifest.
pub(crate) fn damaged(dir: &Path, manifest: &Manifest) -> Option<String> {
    let sound = |path: &str, sum: &str| sum_of(&dir.join(path)).is_ok_and(|found| found == sum);
    let file = manifest.files.iter().find(|(path, sum)| !sound(path, sum)).map(|(path, _)| path.clone());
    file.or_else(|| links::first_replaced(dir, manifest))
}

/// The SHA-256 of a file.
pub(crate) fn sum_of(path: &Path) -> io::Result<manifest::Sum> {
    let mut file = File::open(path)?;
    let mut hash = Context::new(&SHA256);
    let mut buffer = vec![0; 256 << 10];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(super::keys::hex(hash.finish().as_ref())),
            read => hash.update(&buffer[..read]),
        }
    }
}

/// Syncs a directory's entries to disk.
pub(crate) fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// The failure for an I/O operation on `path`.
pub(crate) fn cannot(what: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new("RELEASE", format!("cannot {what} {}", path.display())).because(error)
}
