//! Finds the user that kqd has run as on a host, so that a command from another login does not change it.

use super::{Deployment, unit};
use crate::agent::{AgentRequest, Link, facts};
use kq_cli_base::failure::Failure;
use kq_log::checkpoint::META_PROPERTIES;
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// Request: report how kqd is set up to run.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InspectRunAs(pub Deployment);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RunAs {
    /// `None` on a host without the cluster.
    pub user: Option<String>,
    /// Whether the host has the cluster's configuration.
    pub is_deployed: bool,
    /// Whether it has the cluster's systemd unit.
    pub has_unit: bool,
}

impl AgentRequest for InspectRunAs {
    const NAME: &'static str = "inspect-run-as";
    type Response = RunAs;

    fn handle(self, _: &mut Link) -> Result<RunAs, Failure> {
        let deployment = self.0;
        let owner = |path: PathBuf| std::fs::metadata(path).map(|meta| meta.uid()).ok();
        let config_owner = owner(deployment.config());
        let own_dirs = deployment.data_dirs.iter().take(1).filter(|dir| kqd::refuse_foreign(dir).is_ok());
        let process_owner =
            super::kqd(&deployment).and_then(|pid| owner(format!("/proc/{}", pid.as_raw_nonzero()).into()));
        // The data may be from a broker that was set up by hand. Root may only have copied or restored a file.
        let data_owner = own_dirs.filter_map(|dir| owner(dir.join(META_PROPERTIES))).next();
        let file_owner = [config_owner, data_owner].into_iter().flatten().find(|uid| *uid != 0);
        let directory_owner = config_owner.and_then(|_| owner(deployment.data_dirs.first()?.clone())).or(config_owner);
        let is_ours = unit::is_ours(&deployment);
        let user = match is_ours {
            true => Some(unit::user().unwrap_or_else(|| facts::user(0))),
            false => file_owner.or(process_owner).or(directory_owner).map(facts::user),
        };
        Ok(RunAs { user, is_deployed: config_owner.is_some(), has_unit: is_ours || unit::is_unreadable() })
    }
}
