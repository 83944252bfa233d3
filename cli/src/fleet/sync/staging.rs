//! Creates a directory atomically by staging it as `NAME.partial` next to its destination. An existing directory is
//! repaired in place instead. Uses the same lock as local installations on the host.

use super::replace::io_failure;
use kq_cli_base::failure::Failure;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// A directory that is being staged.
pub(crate) struct StagedDir {
    /// The final path.
    pub destination: PathBuf,
    partial: PathBuf,
    folder: File,
}

impl StagedDir {
    /// Locks the parent directory against concurrent installations.
    pub(crate) fn begin(destination: &Path) -> Result<StagedDir, Failure> {
        let above = destination.parent().unwrap_or(Path::new("/"));
        let opened = fs::create_dir_all(above).and_then(|()| File::open(above));
        let dir = opened.map_err(|error| io_failure(destination, &error))?;
        match dir.try_lock() {
            Err(TryLockError::WouldBlock) => {
                let message = format!("another installation into {} is in progress", above.display());
                return Err(Failure::new("LOCKED", message)
                    .hint("try again when it has finished; check with `kq ps` and `ps aux`"));
            }
            Err(TryLockError::Error(error)) => return Err(io_failure(above, &error)),
            Ok(()) => {}
        }
        let mut partial = destination.as_os_str().to_owned();
        partial.push(".partial");
        Ok(StagedDir { destination: destination.to_owned(), partial: partial.into(), folder: dir })
    }

    /// Rewrites a path under the destination to its staging path.
    pub(crate) fn redirect(&self, path: &mut PathBuf) {
        if let Ok(below) = path.strip_prefix(&self.destination) {
            // Joining an empty path would add a trailing slash.
            let whole = below.as_os_str().is_empty();
            *path = if whole { self.partial.clone() } else { self.partial.join(below) };
        }
    }

    /// Renames the completed directory into place.
    pub(crate) fn commit(&self) -> io::Result<()> {
        fs::rename(&self.partial, &self.destination)?;
        self.folder.sync_all()
    }
}
