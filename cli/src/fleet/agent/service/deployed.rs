//! Keeps a copy of the configuration file as kq last wrote it. The copy distinguishes an edit on the host from a change
//! of the topology that has not reached the host.

use super::in_effect::last_run;
use super::prepare::replace_private;
use super::state::{kqd, service_status};
use super::{Deployment, InEffect, ServiceStatus};
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::PathBuf;

/// Request: keep this text as the configuration that kq has written.
#[derive(Serialize, Deserialize)]
pub(crate) struct KeepDeployed {
    pub deployment: Deployment,
    pub text: String,
}

impl AgentRequest for KeepDeployed {
    const NAME: &'static str = "keep-deployed";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let path = copy_path(&self.deployment);
        replace_private(&self.deployment, &path, &self.text)
            .map_err(|error| Failure::new("CONFIG_RECORD", format!("cannot write {}: {error}", path.display())))
    }
}

/// Request: read each version of the configuration. It does not contact kqd, which may hang.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadConfigs(pub Deployment);

/// The versions of a node's configuration on its host.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Configs {
    /// The content of the file, if there is one.
    pub file: Option<String>,
    /// The content that kq last wrote. Release 0.8.0 kept no copy.
    pub deployed: Option<String>,
    /// `None` if kqd is not running.
    pub in_effect: Option<InEffect>,
    /// The last content with which kq has started kqd or has seen it run.
    pub last_run: Option<String>,
    pub service: ServiceStatus,
}

impl AgentRequest for ReadConfigs {
    const NAME: &'static str = "read-configs";
    type Response = Configs;

    fn handle(self, _: &mut Link) -> Result<Configs, Failure> {
        let deployment = &self.0;
        Ok(Configs {
            file: fs::read_to_string(deployment.config()).ok(),
            deployed: fs::read_to_string(copy_path(deployment)).ok(),
            in_effect: kqd(deployment).map(|pid| InEffect::load(deployment, pid)),
            last_run: last_run(deployment),
            service: service_status(deployment),
        })
    }
}

fn copy_path(deployment: &Deployment) -> PathBuf {
    deployment.config().with_file_name("last-deployed")
}
