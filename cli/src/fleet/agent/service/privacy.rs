//! Keeps the host's other users out of the directories with records and logs.

use super::Deployment;
use super::ownership::find_foreign_entry;
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

pub(super) const FILE_MODE: u32 = 0o640;
const DIRECTORY_MODE: u32 = 0o750;
const OTHER_USERS: u32 = 0o007;

/// Request: list the directories for records and logs that every user may enter. Makes no changes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FindOpenDirs(pub Deployment);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OpenDir {
    pub path: PathBuf,
    pub mode: u32,
    /// The directory may have files that are not kq's, whose owners need it to stay open.
    pub is_shared: bool,
}

impl AgentRequest for FindOpenDirs {
    const NAME: &'static str = "find-open-dirs";
    type Response = Vec<OpenDir>;

    fn handle(self, _: &mut Link) -> Result<Vec<OpenDir>, Failure> {
        Ok(open_dirs(&self.0))
    }
}

/// Request: close those of the open directories that are not shared. That hides the files below them too.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CloseDirs(pub Deployment);

impl AgentRequest for CloseDirs {
    const NAME: &'static str = "close-dirs";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        for OpenDir { path, mode, .. } in open_dirs(&self.0).into_iter().filter(|dir| !dir.is_shared) {
            fs::set_permissions(&path, Permissions::from_mode(mode & !OTHER_USERS))
                .map_err(|error| Failure::new("FOLDER", format!("cannot close {}", path.display())).because(error))?;
        }
        Ok(())
    }
}

fn open_dirs(deployment: &Deployment) -> Vec<OpenDir> {
    let inspect = |path: PathBuf| {
        let mode = fs::metadata(&path).ok()?.permissions().mode() & 0o7777;
        let is_shared = !matches!(find_foreign_entry(deployment, &path), Ok(None));
        Some(OpenDir { path, mode, is_shared })
    };
    deployment.private_dirs().into_iter().filter_map(inspect).filter(|dir| dir.mode & OTHER_USERS != 0).collect()
}

/// Closes a directory that kqd is about to use for the first time, such as the root of a new disk.
pub(super) fn close_if_unused(deployment: &Deployment, dir: &Path) -> io::Result<()> {
    let is_private = deployment.private_dirs().iter().any(|private| private == dir);
    if is_private && fs::read_dir(dir)?.flatten().all(|entry| entry.file_name() == "lost+found") {
        fs::set_permissions(dir, Permissions::from_mode(DIRECTORY_MODE))?;
    }
    Ok(())
}

/// Creates one of the deployment's directories. Those above it stay open, because kqd's user may not own them.
pub(super) fn create_dir(deployment: &Deployment, dir: &Path) -> io::Result<()> {
    if !deployment.private_dirs().iter().any(|private| private == dir) {
        return fs::create_dir_all(dir);
    }
    dir.parent().map_or(Ok(()), fs::create_dir_all)?;
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(dir)
}
