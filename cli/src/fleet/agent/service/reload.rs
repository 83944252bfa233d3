//! Has the running kqd reload its configuration file, and keeps the record of what it has in effect up to date.

use super::http::{self, BAD_CONFIG, local};
use super::state::{CONFIG_CHANGED, kqd, proc, service_status};
use super::{Deployment, InEffect};
use crate::agent::{AgentRequest, Link, daemons};
use crate::config_change::diff;
use kq_cli_base::failure::Failure;
use rustix::process::Pid;
use serde::{Deserialize, Serialize};
use std::fs;

const ROUTE: &str = "/config/reload";
const OK: u16 = 200;
/// The response to a GET request for the route. A release without the route answers 404.
const METHOD_NOT_ALLOWED: u16 = 405;
const INVALID_CONFIG: u16 = 422;

/// Request: report the configuration file and the configuration of the running kqd. Makes no changes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InspectConfig(pub Deployment);

/// The configuration of a node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ConfigStatus {
    /// The content of the file, if there is one.
    pub file: Option<String>,
    /// `None` if kqd is not running.
    pub in_effect: Option<InEffect>,
    /// Whether kqd is running and accepts requests to reload.
    pub can_reload: bool,
}

impl ConfigStatus {
    /// The content that the running kqd has in effect if that is known, or else the content of the file.
    pub(crate) fn current(&self) -> Option<&str> {
        self.in_effect.as_ref().and_then(|in_effect| in_effect.text.as_deref()).or(self.file.as_deref())
    }

    /// Predicts whether kqd needs a restart after it was asked to reload a file with the content `wanted`.
    pub(crate) fn needs_restart(&self, wanted: &str) -> bool {
        let Some(in_effect) = &self.in_effect else { return false };
        let is_live = |text: &str| self.can_reload && diff(text, wanted).iter().all(|change| !change.needs_restart);
        !in_effect.satisfies(Some(wanted)) && !in_effect.text.as_deref().is_some_and(is_live)
    }
}

impl AgentRequest for InspectConfig {
    const NAME: &'static str = "inspect-config";
    type Response = ConfigStatus;

    fn handle(self, _: &mut Link) -> Result<ConfigStatus, Failure> {
        let deployment = &self.0;
        let pid = kqd(&self.0);
        let response = pid.and_then(|pid| http::get(&reload_address(deployment, pid)?, ROUTE));
        Ok(ConfigStatus {
            file: fs::read_to_string(deployment.config()).ok(),
            in_effect: pid.map(|pid| InEffect::load(deployment, pid)),
            can_reload: response.is_some_and(|(status, _)| status == METHOD_NOT_ALLOWED),
        })
    }
}

/// Request: record the configuration of the running kqd, if there is one, before its file is replaced.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecordConfig(pub Deployment);

impl AgentRequest for RecordConfig {
    const NAME: &'static str = "record-config";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        kqd(&self.0).map_or(Ok(()), |pid| InEffect::load(&self.0, pid).save(&self.0, pid))
    }
}

/// Request: have kqd reload its configuration file. It can be repeated.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReloadConfig(pub Deployment);

/// The result of [`ReloadConfig`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ReloadOutcome {
    NotRunning,
    /// kqd has read the file. These are the names of the settings that differed.
    Reloaded {
        applied: Vec<String>,
        restart_required: Vec<String>,
    },
    /// kqd cannot reload, but the changes do not affect a running node.
    NotNeeded,
    /// kqd cannot reload, so the changes need a restart.
    Unavailable,
}

/// The body of kqd's response to a successful reload.
#[derive(Deserialize)]
struct Reloaded {
    applied: Vec<String>,
    restart_required: Vec<String>,
}

/// The body of kqd's response if the configuration is invalid.
#[derive(Default, Deserialize)]
struct Rejected {
    errors: Vec<String>,
}

impl AgentRequest for ReloadConfig {
    const NAME: &'static str = "reload-config";
    type Response = ReloadOutcome;

    fn handle(self, _: &mut Link) -> Result<ReloadOutcome, Failure> {
        let deployment = &self.0;
        let Some(pid) = kqd(deployment) else { return Ok(ReloadOutcome::NotRunning) };
        let before = InEffect::load(deployment, pid);
        let file = InEffect { text: fs::read_to_string(deployment.config()).ok(), is_exact: true };
        let is_satisfied = before.satisfies(file.text.as_deref());
        let partial = InEffect { is_exact: false, ..before.clone() };
        if !is_satisfied {
            // If this request is interrupted, kqd may have the new values even if the old file is restored later.
            partial.save(deployment, pid)?;
        }
        let reloaded = match reload_address(deployment, pid).and_then(|address| http::post(&address, ROUTE)) {
            Some((OK, body)) => serde_json::from_str::<Reloaded>(&body).ok(),
            Some((INVALID_CONFIG, body)) => {
                before.save(deployment, pid)?;
                let errors = serde_json::from_str::<Rejected>(&body).unwrap_or_default().errors;
                return Err(Failure::new(BAD_CONFIG, format!("kqd rejected {}", deployment.config().display()))
                    .because(errors.join("; "))
                    .hint("kqd keeps running with its old settings; correct the topology and run `kq cluster apply`"));
            }
            _ => None,
        };
        let is_complete = reloaded.as_ref().map_or(is_satisfied, |reloaded| reloaded.restart_required.is_empty());
        let after = if is_complete { file } else { partial };
        after.save(deployment, pid)?;
        Ok(match reloaded {
            Some(Reloaded { applied, restart_required }) => ReloadOutcome::Reloaded { applied, restart_required },
            None if is_complete => ReloadOutcome::NotNeeded,
            None => ReloadOutcome::Unavailable,
        })
    }
}

/// The HTTP address at which process `pid` can be asked to reload, if there is one.
fn reload_address(deployment: &Deployment, pid: Pid) -> Option<(String, u16)> {
    // A process of another user or release needs a restart anyway, and may be unable to read the new file.
    if service_status(deployment).running?.outdated.is_some_and(|reason| reason != CONFIG_CHANGED) {
        return None;
    }
    let (host, port) = http::settings(deployment).ok()?.http_listener?;
    // The port may be new in the file, or belong to another kqd on this host. No ports are listed without permission.
    let ports = daemons::ports(&proc(pid));
    (ports.is_empty() || ports.contains(&port)).then(|| (local(&host).to_owned(), port))
}
