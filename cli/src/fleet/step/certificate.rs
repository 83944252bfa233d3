//! Steps for a cluster with a `[security]` section: check that a change is safe, and issue the hosts' certificates.

use crate::agent::service::{
    AwaitCertificate, CertificateStatus, InspectCertificate, InspectConfig, InstallCertificate,
};
use crate::plan::{HostContext, Plan, PlanReporter, RunOptions, Step, with_hosts};
use crate::secrets::Trust;
use crate::topology::{HostArgs, Node, Security, SecurityStage, Topology};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, Kind};
use kq_config::{BrokerSettings, parse_properties};
use std::collections::BTreeSet;
use std::time::Duration;

/// Checks that the host can take the topology's stage and CA, and that a missing certificate can be issued.
pub struct CheckSecurity(pub Security);

impl Step for CheckSecurity {
    fn title(&self) -> String {
        "Check the security settings".to_owned()
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let config = host.agent.call(&InspectConfig(host.deployment.clone()))?;
        check_stage(host, config.current())?;
        let status = inspect(host)?;
        let has_other = has_other_authority(&self.0, &status);
        let is_outdated = self.0.secrets.trust().is_ok_and(|own| trusted(&status).is_newer_than(&own));
        // During a rotation, a stopped host that has dropped the old CA must not get it back.
        let has_dropped = self.0.secrets.next_authority()?.is_some_and(|next| next == trusted(&status));
        if has_other && (config.in_effect.is_some() || is_outdated || has_dropped) {
            return Err(other_authority(&self.0, host, &status));
        }
        if has_other || status.problem.is_some() {
            self.0.secrets.authority()?;
        }
        Ok(Some(format!("stage {}", host.node.security_stage().name())))
    }

    fn apply(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}

/// Checks the secrets directory against the hosts that are not among `nodes`, because a wiped host has no CA to compare.
///
/// # Errors
/// One of them has a newer CA.
pub fn check_other_hosts(
    reporter: &dyn PlanReporter,
    topology: &Topology,
    nodes: &[&Node],
    hosts: &HostArgs,
) -> Result<(), Failure> {
    let others: Vec<&Node> = topology.nodes.iter().filter(|node| nodes.iter().all(|own| own.id != node.id)).collect();
    let Some(security) = topology.security.as_ref().filter(|_| !others.is_empty()) else { return Ok(()) };
    let Ok(own) = security.secrets.trust() else { return Ok(()) };
    let plan = Plan::new("check the CA".to_owned(), topology, &others);
    let refusals = with_hosts(
        reporter,
        &plan,
        &RunOptions { hosts, dry_run: true, resumes: None, consent: Default::default() },
        None,
        |hosts, _| {
            hosts.each(|host| match inspect(host) {
                Ok(status) if trusted(&status).is_newer_than(&own) => Err(other_authority(security, host, &status)),
                _ => Ok(()),
            })
        },
    );
    refusals.into_iter().collect()
}

/// Refuses to skip a stage while kqd is running, because the node could not rejoin the others after its restart.
/// `deployed` is the host's configuration.
pub(super) fn check_stage(host: &mut HostContext<'_>, deployed: Option<&str>) -> Result<(), Failure> {
    let wanted = host.node.security_stage();
    let current = deployed.map_or(wanted, SecurityStage::of);
    let Some(next) = current.skipped_by(wanted) else { return Ok(()) };
    if host.state()?.running.is_none() {
        return Ok(());
    }
    let message = format!("a running node cannot go from security stage {} to {}", current.name(), wanted.name());
    let hint = format!("apply stage = \"{}\" under [security] first, or run `kq cluster stop`", next.name());
    Err(Failure { kind: Kind::Preflight, ..Failure::new("SECURITY_STAGE", message) }.hint(hint))
}

/// Gives the host a new key and certificate if it lacks valid ones. It must follow [`CheckSecurity`].
pub struct IssueCertificate {
    pub security: Security,
    /// Replace a valid certificate too, once per run.
    pub renew: bool,
}

impl Step for IssueCertificate {
    fn title(&self) -> String {
        "Issue the certificate".to_owned()
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        if self.renew {
            return Ok(host.completed_earlier(&self.title()).then(|| "already renewed".to_owned()));
        }
        let status = inspect(host)?;
        Ok((status.problem.is_none() && !has_other_authority(&self.security, &status)).then(|| "valid".to_owned()))
    }

    fn dry_run(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        self.security.secrets.authority().map(|_| String::new())
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let authority = self.security.secrets.authority()?;
        let days = self.security.certificate_days;
        let mut names = host.node.certificate_names();
        // A running kqd reloads the certificate at once, but keeps its addresses until it restarts.
        let config = host.agent.call(&InspectConfig(host.deployment.clone()))?;
        names.extend(config.in_effect.and_then(|config| advertised_names(&config.text?)).unwrap_or_default());
        let detail = format!("for {}, valid for {days} days", names.iter().cloned().collect::<Vec<_>>().join(", "));
        let key_store = authority.issue(&names, days)?.expose().to_owned();
        let deployment = host.deployment.clone();
        let authority = authority.certificate;
        host.agent.call(&InstallCertificate { deployment, names, authority, key_store }).map(|()| detail)
    }
}

/// Waits until the running kqd uses the certificate and the CAs on its host for new connections.
pub struct ServeCertificate {
    pub within: Duration,
}

impl Step for ServeCertificate {
    fn title(&self) -> String {
        "Wait until kqd serves the certificate".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let request = AwaitCertificate { deployment: host.deployment.clone(), within: self.within };
        Ok(match host.call_interruptible(&request)? {
            None => "takes effect at the next start".to_owned(),
            Some(listeners) if listeners.is_empty() => "no listener uses it yet".to_owned(),
            Some(listeners) => format!("on {}", listeners.join(", ")),
        })
    }
}

pub(crate) fn inspect(host: &mut HostContext<'_>) -> Result<CertificateStatus, Failure> {
    host.agent.call(&InspectCertificate { deployment: host.deployment.clone(), names: host.node.certificate_names() })
}

fn has_other_authority(security: &Security, status: &CertificateStatus) -> bool {
    status.authority.is_some() && security.secrets.trust().is_ok_and(|own| own != trusted(status))
}

/// The CAs that a host trusts.
pub(crate) fn trusted(status: &CertificateStatus) -> Trust {
    Trust::parse(status.authority.as_deref().unwrap_or_default())
}

/// The refusal of a host that trusts other CAs than this machine.
pub(crate) fn other_authority(security: &Security, host: &HostContext<'_>, status: &CertificateStatus) -> Failure {
    let own = security.secrets.trust().unwrap_or_default();
    let name = &host.node.host;
    let hint = if security.secrets.is_rotating() && own.includes(&trusted(status)) {
        let has_dropped = security.secrets.next_authority().is_ok_and(|next| next == Some(trusted(status)));
        format!("finish `kq cluster rotate-ca {}`", if has_dropped { "drop" } else { "trust" })
    } else if trusted(status).is_newer_than(&own) {
        "the host has a newer CA: copy the secrets directory from the operator who created it".to_owned()
    } else {
        format!(
            "use the secrets directory of this cluster; if only this host has missed a new CA, run `kq cluster stop -N \
             {name}` and `kq cluster deploy --start -N {name}`"
        )
    };
    let message = format!("kqd trusts another CA than the one in {}", security.secrets.0.display());
    Failure::refusal("OTHER_CA", message).hint(hint)
}

/// The hosts under which a node with this configuration is reached over TLS.
fn advertised_names(properties: &str) -> Option<BTreeSet<String>> {
    let settings = BrokerSettings::check(&parse_properties(properties).ok()?, |_| true).settings?;
    let listeners = settings.advertised_listeners.into_iter().filter(|listener| listener.protocol.has_tls());
    let voter = settings.cluster.controller_address.map(|(host, _)| host);
    Some(listeners.map(|listener| listener.host).chain(voter).filter(|host| !host.is_empty()).collect_set())
}
