//! Step: write a node's configuration file and have the running kqd reload it.

use super::PushConfig;
use crate::agent::service::{Chown, InspectConfig, ReloadConfig, ReloadOutcome};
use crate::plan::{HostContext, Step, TopologyChange};
use kq_cli_base::failure::Failure;

/// Writes the configuration file if it has changed, and applies it as far as possible without a restart. The node stays
/// outdated only if a setting needs one. The step never restarts kqd.
pub struct UpdateConfig;

impl Step for UpdateConfig {
    fn title(&self) -> String {
        "Update the configuration".to_owned()
    }

    fn topology_change(&self) -> Option<TopologyChange> {
        Some(TopologyChange::Deploys)
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let status = host.agent.call(&InspectConfig(host.deployment.clone()))?;
        let is_written = status.file == Some(host.cluster.server_properties(host.node));
        let is_in_effect = status.in_effect.is_none_or(|config| config.is_exact && config.text == status.file);
        Ok((is_written && is_in_effect).then(|| "unchanged".to_owned()))
    }

    fn dry_run(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let status = host.agent.call(&InspectConfig(host.deployment.clone()))?;
        let wanted = host.cluster.server_properties(host.node);
        host.planned.reloaded = !status.needs_restart(&wanted);
        if status.file == Some(wanted) {
            return Ok("the file is already written".to_owned());
        }
        PushConfig.dry_run(host)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let mut details = Vec::new();
        if PushConfig.done(host)?.is_none() {
            details.push(PushConfig.apply(host)?);
        } else {
            // An interrupted run may have written the file without making it readable for kqd.
            host.agent.call(&Chown { place: host.deployment.clone(), path: host.deployment.config() })?;
        }
        match host.agent.call(&ReloadConfig(host.deployment.clone()))? {
            ReloadOutcome::NotRunning => details.push("takes effect at the next start".to_owned()),
            ReloadOutcome::NotNeeded => details.push("kqd needs no reload".to_owned()),
            ReloadOutcome::Unavailable => details.push("kqd cannot reload and needs a restart".to_owned()),
            ReloadOutcome::Reloaded { restart_required, .. } if restart_required.is_empty() => {
                details.push("reloaded".to_owned());
            }
            ReloadOutcome::Reloaded { applied, restart_required } => {
                details.extend((!applied.is_empty()).then(|| format!("reloaded {}", applied.join(", "))));
                details.push(format!("a restart is needed for {}", restart_required.join(", ")));
            }
        }
        Ok(details.join("; "))
    }
}
