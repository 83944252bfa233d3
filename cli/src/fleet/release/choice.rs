//! Selects the release to deploy: a locally installed one, or else the running kq and the kqd next to it.

use super::{Home, damaged, links};
use crate::failure::Failure;
use crate::fleet::host::strip_debug_data;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A release on this machine.
#[derive(Debug)]
pub struct Release {
    pub version: String,
    pub dir: PathBuf,
    /// The directory was created for this run and is removed on drop.
    temporary: bool,
}

impl Release {
    /// Finds the requested release, else the active one, else the executables next to this one.
    ///
    /// # Errors
    /// The release is not installed or is damaged.
    pub fn find(version: Option<&str>) -> Result<Release, Failure> {
        let home = Home::find(None);
        let version = version.map(str::parse).transpose()?.or_else(|| home.current());
        let Some(version) = version else { return Release::from_local_build() };
        let dir = match home.find_installed(&version) {
            Ok(dir) => dir,
            // On a build machine nothing is installed, but kq's own version is still available.
            Err(missing) => {
                return Release::from_local_build().ok().filter(|r| r.version == version.as_str()).ok_or(missing);
            }
        };
        let broken = home.manifest(&version).map(|manifest| damaged(&dir, &manifest));
        if let Some(None) = broken {
            return Ok(Release { version: version.to_string(), dir, temporary: false });
        }
        let why = broken
            .flatten()
            .map_or("its MANIFEST is missing".to_owned(), |file| format!("{file} is missing or modified"));
        Err(Failure::new("RELEASE", format!("release {version} in {} is damaged", dir.display()))
            .because(why)
            .hint(format!("`kq uninstall {version}`, then `kq install {version}`")))
    }

    /// Assembles a temporary release from this executable and the kqd in the same directory.
    fn from_local_build() -> Result<Release, Failure> {
        let kq = std::env::current_exe().map_err(|error| assembly_failure(&error))?;
        let kqd = kq.with_file_name("kqd");
        let output = Command::new(&kqd).arg("--version").output().map_err(|error| {
            Failure::new("RELEASE", "no release is installed, and there is no kqd next to kq")
                .because(error)
                .hint("install one with `kq install`, or build from source with `cargo build --release`")
        })?;
        let version = String::from_utf8_lossy(&output.stdout).trim().rsplit(' ').next().unwrap_or_default().to_owned();
        // Use a private directory so that other users cannot add files to the release.
        let dir =
            tempfile::Builder::new().prefix("kq-release-").tempdir().map_err(|error| assembly_failure(&error))?.keep();
        let release = Release { version, dir, temporary: true };
        let bin = release.dir.join("bin");
        fs::create_dir_all(&bin).map_err(|error| assembly_failure(&error))?;
        // Other users run the release on the hosts, so ignore the local umask.
        for directory in [&release.dir, &bin] {
            fs::set_permissions(directory, fs::Permissions::from_mode(0o755))
                .map_err(|error| assembly_failure(&error))?;
        }
        for program in [kq, kqd] {
            copy_stripped(&program, &bin).map_err(|error| assembly_failure(&error))?;
        }
        links::create(&release.dir, &links::own_paths())?;
        Ok(release)
    }
}

fn assembly_failure(error: &io::Error) -> Failure {
    Failure::new("RELEASE", "cannot assemble a release from kq and the kqd next to it").because(error)
}

/// Copies an executable without its debug data. Keeps the modification time so that the next run sees it as unchanged.
fn copy_stripped(program: &Path, to: &Path) -> io::Result<()> {
    let mut content = fs::read(program)?;
    strip_debug_data(&mut content)?;
    let to = to.join(program.file_name().unwrap_or_default());
    fs::write(&to, content)?;
    let file = File::options().write(true).open(&to)?;
    file.set_permissions(fs::Permissions::from_mode(0o755))?;
    file.set_modified(fs::metadata(program)?.modified()?)
}

impl Drop for Release {
    fn drop(&mut self) {
        if self.temporary {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}
