//! The unpacked release that this executable belongs to.

use kq_cli_base::failure::Failure;
use std::path::{Path, PathBuf};

/// A directory with `bin`, `config` and `logs`, like one of Apache Kafka.
pub(crate) struct Installation {
    pub dir: PathBuf,
    /// The kqd next to this executable.
    pub kqd: PathBuf,
}

impl Installation {
    /// Resolves all links, so that a script also works through a link in another directory.
    ///
    /// # Errors
    /// `/proc` is not mounted.
    pub(crate) fn own() -> Result<Installation, Failure> {
        let kq = std::env::current_exe()
            .map_err(|error| Failure::new("INSTALLATION", "cannot find the path of kq").because(error))?;
        let programs = kq.parent().unwrap_or(Path::new("/"));
        let dir = programs.parent().filter(|_| programs.ends_with("bin")).unwrap_or(programs);
        Ok(Installation { dir: dir.to_owned(), kqd: programs.join("kqd") })
    }

    /// The default directory of `server.log`.
    pub(crate) fn logs(&self) -> PathBuf {
        self.dir.join("logs")
    }
}
