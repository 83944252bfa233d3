//! The directory that holds the data and server logs of a playground's brokers.

use kq_cli_base::failure::Failure;
use std::path::{Path, PathBuf};

/// The playground's directory. A temporary one is removed on drop.
pub struct PlaygroundDir {
    pub dir: PathBuf,
    pub temporary: bool,
}

impl PlaygroundDir {
    /// Creates the directory, or a temporary one if none is given.
    ///
    /// # Errors
    /// If the directory cannot be created.
    pub fn create(dir: Option<&Path>) -> Result<PlaygroundDir, Failure> {
        let data = match dir {
            Some(dir) => {
                PlaygroundDir { dir: std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf()), temporary: false }
            }
            None => PlaygroundDir {
                dir: std::env::temp_dir().join(format!("kq-playground-{}", std::process::id())),
                temporary: true,
            },
        };
        std::fs::create_dir_all(&data.dir).map_err(|error| {
            Failure::new("DATA_DIR", format!("cannot create {}", data.dir.display())).because(error)
        })?;
        Ok(data)
    }

    /// Returns the data directory. The broker writes its server log next to it.
    pub fn data_dir(&self) -> PathBuf {
        if self.temporary { self.dir.join("data") } else { self.dir.clone() }
    }

    /// Returns the directory that stands in for a bucket.
    pub fn remote_store(&self) -> PathBuf {
        self.dir.join("remote-store")
    }
}

impl Drop for PlaygroundDir {
    fn drop(&mut self) {
        if self.temporary {
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}
