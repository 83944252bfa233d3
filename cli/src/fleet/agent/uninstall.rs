//! Removes the agent's own executable from a host that no cluster uses any more.

use super::daemons::kqd_processes;
use super::service::Deployment;
use super::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

/// The beginning of the name under which the executable is uploaded.
pub(crate) const FILE_PREFIX: &str = "agent-";

/// Request: remove the agent, unless a kqd runs on the host or is deployed in one of `deploy_dirs`. A stopped cluster
/// elsewhere goes unnoticed, and its next command uploads the agent again.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Uninstall {
    pub deploy_dirs: Vec<PathBuf>,
}

impl AgentRequest for Uninstall {
    const NAME: &'static str = "uninstall";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        if is_kqd_running() || self.deploy_dirs.iter().any(|dir| Deployment::is_in(dir)) {
            return Ok(());
        }
        // Unlike `current_exe`, this is not the target of a link, which may be an installed kq.
        let path = PathBuf::from(std::env::args_os().next().unwrap_or_default());
        if !path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(FILE_PREFIX)) {
            return Ok(());
        }
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != ErrorKind::NotFound
        {
            return Err(Failure::new("REMOVE", format!("cannot remove kq's agent {}: {error}", path.display())));
        }
        // The directory is only removed if it is empty.
        let _ = fs::remove_dir(path.with_file_name(""));
        Ok(())
    }
}

/// A process that has exited, but has not been reaped, has no command line.
fn is_kqd_running() -> bool {
    kqd_processes().iter().any(|(_, dir)| fs::read(dir.join("cmdline")).is_ok_and(|line| !line.is_empty()))
}
