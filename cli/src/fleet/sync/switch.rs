//! Switches the active release on a host.

use crate::agent::{AgentRequest, Link};
use crate::release::{Home, Version};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Request: point `current` at this release. Returns whether it changed. A running kqd is not affected.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Switch {
    /// `deploy_dir`.
    pub dir: PathBuf,
    /// Must be installed in `dir`.
    pub version: Version,
}

impl AgentRequest for Switch {
    const NAME: &'static str = "switch";
    type Response = bool;

    fn handle(self, _: &mut Link) -> Result<bool, Failure> {
        Home::at(self.dir).switch(&self.version)
    }
}
