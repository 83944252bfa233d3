//! The plans that replace a cluster's CA. Each step depends only on the secrets directory and the hosts' stores, and first
//! checks that every host has completed the step before it, so nodes accept each other throughout.

use super::agent::service::InstallTrust;
use super::plan::{HostContext, Plan, Step};
use super::secrets::Trust;
use super::step::certificate::{inspect, other_authority, trusted};
use super::step::{IssueCertificate, ServeCertificate};
use super::topology::{Node, Security, Topology};
use kq_cli_base::failure::Failure;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum RotationStep {
    /// Create a new CA, and make the hosts trust both
    Trust,
    /// Give the hosts certificates from the new CA. Clients must trust it by now
    Reissue,
    /// Make the hosts trust only the new CA
    Drop,
}

/// # Errors
/// The secrets directory is unusable, or no rotation has begun.
pub fn plan(
    topology: &Topology,
    security: &Security,
    nodes: &[&Node],
    step: RotationStep,
    within: Duration,
) -> Result<Plan, Failure> {
    let own = security.secrets.trust()?;
    let next = security.secrets.next_authority()?;
    if next.is_none() && step == RotationStep::Reissue {
        return Err(too_early(format!("{} has no new CA", security.secrets.0.display()), "trust"));
    }
    // Without a rotation, `drop` has nothing left to do but to confirm that the hosts trust this machine's CA.
    let next = next.unwrap_or_else(|| own.clone());
    let rotation = || Rotation { security: security.clone(), step, known: own.union(&next), next: next.clone() };
    let name = &topology.name;
    let first = nodes[0].id;
    let serve = || ServeCertificate { within };
    let begin = |title: String| Plan::new(title, topology, nodes).all(CheckHost(rotation()));
    Ok(match step {
        RotationStep::Trust => begin(format!("make cluster {name} trust a new CA"))
            .one(first, UpdateSecrets(rotation()))
            .all(UpdateHost(rotation()))
            .all(serve()),
        // The step before may have been interrupted before kqd reloaded its stores.
        RotationStep::Reissue => begin(format!("give cluster {name} certificates from the new CA"))
            .all(serve())
            .one(first, UpdateSecrets(rotation()))
            .all(UpdateHost(rotation()))
            .all(serve()),
        RotationStep::Drop => begin(format!("make cluster {name} trust only the new CA"))
            .all(serve())
            .all(UpdateHost(rotation()))
            .all(serve())
            .one(first, UpdateSecrets(rotation())),
    })
}

struct Rotation {
    security: Security,
    step: RotationStep,
    /// All CAs that this machine had when the command began.
    known: Trust,
    /// The new CA, for `reissue` and `drop`.
    next: Trust,
}

struct CheckHost(Rotation);

impl Step for CheckHost {
    fn title(&self) -> String {
        "Check the trusted CAs".to_owned()
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let Rotation { security, step, known, next } = &self.0;
        let status = inspect(host)?;
        let trusted = trusted(&status);
        let has_dropped = security.secrets.is_rotating() && trusted == *next;
        if trusted.is_empty() {
            Err(Failure::refusal("CERTIFICATE", "the host has no CA").hint("run `kq cluster deploy` first"))
        } else if !known.includes(&trusted) || (has_dropped && *step != RotationStep::Drop) {
            Err(other_authority(security, host, &status))
        } else if *step != RotationStep::Trust && !trusted.includes(next) {
            Err(too_early("the host does not trust the new CA".to_owned(), "trust"))
        } else if *step == RotationStep::Drop && Trust::parse(&status.issuer) != *next {
            Err(too_early("the host's certificate is from the old CA".to_owned(), "reissue"))
        } else {
            Ok(Some("ready".to_owned()))
        }
    }

    fn apply(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}

/// It is a step so that it happens under the hosts' locks.
struct UpdateSecrets(Rotation);

impl Step for UpdateSecrets {
    fn title(&self) -> String {
        "Update the secrets directory".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let secrets = &self.0.security.secrets;
        match self.0.step {
            RotationStep::Trust => secrets.add_authority(&host.cluster.name)?,
            RotationStep::Reissue => secrets.switch_authority()?,
            RotationStep::Drop => secrets.drop_old_authority()?,
        }
        Ok(format!("{} on this machine", secrets.0.display()))
    }
}

struct UpdateHost(Rotation);

impl Step for UpdateHost {
    fn title(&self) -> String {
        match self.0.step {
            RotationStep::Trust => "Trust both CAs",
            RotationStep::Reissue => "Issue the certificate",
            RotationStep::Drop => "Trust only the new CA",
        }
        .to_owned()
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let Rotation { security, step, next, .. } = &self.0;
        let status = inspect(host)?;
        let is_done = match step {
            RotationStep::Trust => {
                security.secrets.next_authority()?.is_some_and(|next| trusted(&status).includes(&next))
            }
            RotationStep::Reissue => Trust::parse(&status.issuer) == *next,
            RotationStep::Drop => trusted(&status) == *next,
        };
        Ok(is_done.then(|| "unchanged".to_owned()))
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let Rotation { security, step, next, .. } = &self.0;
        let authority = match step {
            RotationStep::Trust => security.secrets.trust()?.to_pem(),
            RotationStep::Reissue => return IssueCertificate { security: security.clone(), renew: true }.apply(host),
            RotationStep::Drop => next.to_pem(),
        };
        host.agent.call(&InstallTrust { deployment: host.deployment.clone(), authority }).map(|()| String::new())
    }
}

fn too_early(message: String, step: &str) -> Failure {
    Failure::refusal("CA_ROTATION", message).hint(format!("run `kq cluster rotate-ca {step}` first"))
}
