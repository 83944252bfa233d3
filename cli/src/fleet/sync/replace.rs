//! Atomic file replacement. Files are written under temporary names next to their destinations and committed in groups:
//! all are synced, then each is renamed into place. A crash leaves the old files intact, and the next copy removes
//! leftover temporary files.

use super::entry::Meta;
use crate::host::each;
use kq_cli_base::failure::Failure;
use rustix::fs::syncfs;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, FileTimes, OpenOptions, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

/// Prefix of temporary file names. The hostname, the writer's pid and a counter follow.
pub(crate) const PARTIAL: &str = ".kq-partial-";
/// Up to this many files are synced individually. For more, syncing the file system is faster.
const SYNCED_SINGLY_MAX: usize = 16;

/// A temporary file next to its destination.
pub(crate) struct Partial {
    pub file: File,
    path: PathBuf,
    destination: PathBuf,
    placed: bool,
}

impl Drop for Partial {
    fn drop(&mut self) {
        if !self.placed {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Completed temporary files that are waiting to be committed.
#[derive(Default)]
pub(crate) struct PendingReplacements {
    ready: Vec<Ready>,
    /// Kept open while there are few, so that they can be synced regardless of their mode.
    files: Vec<File>,
    number: u64,
    cleared: BTreeSet<PathBuf>,
}

struct Ready {
    path: PathBuf,
    destination: PathBuf,
    device: u64,
}

impl PendingReplacements {
    /// Returns an unused temporary path next to `destination`.
    pub(crate) fn temp_path(&mut self, destination: &Path) -> PathBuf {
        let dir = destination.parent().unwrap_or(Path::new("/"));
        if !self.cleared.contains(dir) {
            clear(dir);
            self.cleared.insert(dir.to_owned());
        }
        self.number += 1;
        dir.join(format!("{}{}-{}", own_partial(), std::process::id(), self.number))
    }

    /// Creates a temporary file for `destination`.
    pub(crate) fn begin(&mut self, destination: &Path) -> io::Result<Partial> {
        let path = self.temp_path(destination);
        // Keep the file private until its final mode is set.
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        Ok(Partial { file, path, destination: destination.to_owned(), placed: false })
    }

    /// Queues a completed file for commit, setting its permissions and modification time and copying the owner of the
    /// file it replaces.
    pub(crate) fn finish(&mut self, mut partial: Partial, meta: &Meta) -> io::Result<()> {
        let own = partial.file.metadata()?;
        if let Ok(old) = fs::symlink_metadata(&partial.destination)
            && (old.uid(), old.gid()) != (own.uid(), own.gid())
        {
            // Only root can change the owner. Other users keep ownership.
            let _ = fchown(&partial.file, Some(old.uid()), Some(old.gid()));
        }
        partial.file.set_permissions(Permissions::from_mode(meta.mode))?;
        partial.file.set_times(FileTimes::new().set_modified(meta.modified()))?;
        partial.placed = true;
        let path = std::mem::take(&mut partial.path);
        let destination = std::mem::take(&mut partial.destination);
        self.ready.push(Ready { path, destination, device: own.dev() });
        if self.ready.len() <= SYNCED_SINGLY_MAX {
            self.files.extend(partial.file.try_clone());
        }
        Ok(())
    }

    /// Renames the completed files into place, calling `way` first to clear each destination. Returns the number
    /// committed and the errors of the files that were discarded.
    pub(crate) fn commit(&mut self, way: impl Fn(&Path) -> io::Result<()>) -> (u64, Vec<(PathBuf, io::Error)>) {
        let files = std::mem::take(&mut self.files);
        let ready = std::mem::take(&mut self.ready);
        let Some(first) = ready.first().map(|ready| ready.destination.clone()) else { return (0, Vec::new()) };
        let mut directories = Folders::new();
        for ready in &ready {
            let dir = ready.destination.parent().unwrap_or(Path::new("/"));
            let known = directories.entry(ready.device).or_default();
            if !known.contains(dir) {
                known.insert(dir.to_owned());
            }
        }
        let synced = match ready.len() == files.len() {
            true => each(&files, SYNCED_SINGLY_MAX, File::sync_all).into_iter().collect(),
            false => sync_file_systems(&directories),
        };
        if let Err(error) = synced {
            ready.iter().for_each(Ready::abandon);
            return (0, vec![(first, error)]);
        }
        let mut placed = 0;
        let mut failures = Vec::new();
        for ready in ready {
            match way(&ready.destination).and_then(|()| fs::rename(&ready.path, &ready.destination)) {
                Ok(()) => placed += 1,
                Err(error) => {
                    ready.abandon();
                    failures.push((ready.destination, error));
                }
            }
        }
        let synced = match directories.values().map(BTreeSet::len).sum::<usize>() <= SYNCED_SINGLY_MAX {
            true => directories.values().flatten().try_for_each(|dir| File::open(dir)?.sync_all()),
            false => sync_file_systems(&directories),
        };
        failures.extend(synced.err().map(|error| (first, error)));
        (placed, failures)
    }
}

impl Ready {
    fn abandon(&self) {
        let _ = fs::remove_file(&self.path);
    }
}

impl Drop for PendingReplacements {
    fn drop(&mut self) {
        self.ready.iter().for_each(Ready::abandon);
    }
}

/// Directories by device.
type Folders = BTreeMap<u64, BTreeSet<PathBuf>>;

fn sync_file_systems(directories: &Folders) -> io::Result<()> {
    directories.values().filter_map(BTreeSet::first).try_for_each(|dir| Ok(syncfs(File::open(dir)?)?))
}

/// The temporary file prefix of this host. Other hosts may share the directory.
fn own_partial() -> String {
    format!("{PARTIAL}{}.", rustix::system::uname().nodename().to_string_lossy().replace('/', "_"))
}

/// Removes the temporary files left by a killed copy.
fn clear(dir: &Path) {
    let own = own_partial();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let Some(rest) = name.to_str().and_then(|name| name.strip_prefix(own.as_str())) else { continue };
        let process = rest.split('-').next().unwrap_or_default();
        if !Path::new("/proc").join(process).exists() {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Whether the error would affect all remaining files too.
pub(crate) fn is_fatal(error: &io::Error) -> bool {
    use ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | ReadOnlyFilesystem)
        || error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
}

/// The failure for a file that could not be written, with a hint.
pub(crate) fn io_failure(path: &Path, error: &io::Error) -> Failure {
    let hint = match error.kind() {
        ErrorKind::StorageFull => "free some space on the host and try again; existing files are intact",
        ErrorKind::QuotaExceeded => "the user's disk quota is exceeded: free some space on the host and try again",
        ErrorKind::ReadOnlyFilesystem => "the file system is mounted read-only: check `dmesg` on the host",
        ErrorKind::PermissionDenied => "log in as a user with write access (`User` in ~/.ssh/config)",
        ErrorKind::IsADirectory | ErrorKind::DirectoryNotEmpty => "a directory is in the way on the host: remove it",
        ErrorKind::NotADirectory => "a file is in the way on the host: remove it",
        _ => "check the path on the host",
    };
    Failure::new("FILE", format!("cannot write {}", path.display())).because(error).hint(hint)
}
