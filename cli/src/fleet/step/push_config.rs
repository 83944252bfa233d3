//! Step: write each node's `server.properties`, generated from the topology.

use super::certificate::check_stage;
use crate::agent::service::{CONFIG_MODE, Chown, Config, KeepDeployed, RecordConfig};
use crate::config_change::diff;
use crate::plan::{HostContext, Step, TopologyChange};
use crate::sync::{CompareIdentity, Identity, IdentityChange, put};
use kq_cli_base::failure::Failure;

/// Writes the configuration file if it has changed.
pub struct PushConfig;

impl PushConfig {
    /// Returns how the new configuration changes the node's ID or its log directories.
    ///
    /// # Errors
    /// The host has the data of another ID, with which kqd would not start.
    pub(crate) fn check_identity(site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let request = CompareIdentity(site.deployment.config(), Identity::of(&site.cluster.entries(site.node)));
        match site.agent.call(&request)? {
            Some(IdentityChange { description, foreign_dir: Some(dir), .. }) => {
                let message = format!("the topology changes {description}, but {dir} holds the data of the old ID");
                let hint = format!("restore the id of {} in {}", site.node.host, site.cluster.path.display());
                Err(Failure::refusal("NODE_ID_CHANGED", message).hint(hint))
            }
            change => Ok(change.map(|change| change.description)),
        }
    }
}

impl Step for PushConfig {
    fn title(&self) -> String {
        "Write the configuration".to_owned()
    }

    fn topology_change(&self) -> Option<TopologyChange> {
        Some(TopologyChange::Deploys)
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let there = site.agent.call(&Config(site.deployment.clone()))?;
        Ok((there.as_deref() == Some(&site.cluster.server_properties(site.node))).then(|| "unchanged".to_owned()))
    }

    fn dry_run(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        site.planned.config = true;
        let before = site.agent.call(&Config(site.deployment.clone()))?;
        let text = site.cluster.server_properties(site.node);
        check_stage(site, before.as_deref())?;
        PushConfig::check_identity(site)?;
        Ok(before.map(|before| format!("changes {}", differing(&before, &text))).unwrap_or_default())
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let path = site.deployment.config();
        let text = site.cluster.server_properties(site.node);
        let before = site.agent.call(&Config(site.deployment.clone()))?;
        check_stage(site, before.as_deref())?;
        PushConfig::check_identity(site)?;
        site.agent.call(&RecordConfig(site.deployment.clone()))?;
        put(&mut site.agent, &path, text.as_bytes(), CONFIG_MODE)?;
        site.agent.call(&Chown { place: site.deployment.clone(), path: path.clone() })?;
        site.agent.call(&KeepDeployed { deployment: site.deployment.clone(), text: text.clone() })?;
        Ok(match before {
            Some(before) => format!("changed {}", differing(&before, &text)),
            None => path.display().to_string(),
        })
    }
}

/// The names of the settings that differ between two configurations.
fn differing(before: &str, after: &str) -> String {
    let names: Vec<String> = diff(before, after).into_iter().map(|change| change.name).collect();
    if names.is_empty() { "only comments or formatting".to_owned() } else { names.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::differing;

    #[test]
    fn changed_settings_are_named() {
        assert_eq!(differing("# a\na=1\nb=2\nc=3\n", "# b\na=1\nb=3\nd=4\n"), "b, c, d");
        assert_eq!(differing("# a\na=1\n", "# b\na=1\n"), "only comments or formatting");
    }
}
