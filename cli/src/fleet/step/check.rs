//! Preflight steps that run before anything is deployed or started on a host.

use super::PushConfig;
use crate::agent::service::Ports;
use crate::agent::zookeeper::{OWN_CHROOT_HINT, ReadOwner};
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::{Failure, Kind};
use kq_client::procedures::znodes::Owner;
use kq_config::BrokerSettings;

/// Checks that the ports are free, that no other release is running, and that ZooKeeper is usable if it is needed.
pub struct Check {
    /// The release to be deployed.
    pub version: Option<String>,
}

impl Step for Check {
    fn title(&self) -> String {
        "Check that kqd can run there".to_owned()
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        if self.version.is_some() {
            PushConfig::check_identity(site)?;
        }
        let state = site.state()?;
        if let Some(running) = state.running {
            let release = running.release.as_deref().unwrap_or("(unknown release)");
            match &self.version {
                Some(wanted) if running.release.as_ref() != Some(wanted) => {
                    let message = format!("kqd {release} is running and would be replaced by {wanted}");
                    return Err(Failure { kind: Kind::Preflight, ..Failure::new("RUNNING", message) }
                        .hint(format!("use `kq cluster upgrade {wanted}` for a rolling upgrade")));
                }
                _ => return Ok(Some(format!("kqd {release} is already running"))),
            }
        }
        let (settings, _) = BrokerSettings::load(&site.cluster.entries(site.node))
            .map_err(|error| Failure::usage(error.to_string()))?;
        let brokers = settings.listeners.iter().chain(&settings.cluster.controller_listeners).map(|l| l.port);
        let registry = settings.schema_registry.as_ref().map(|registry| &registry.address);
        let http = settings.http_listener.iter().chain(registry).map(|(_, port)| *port);
        let ports: Vec<u16> = brokers.chain(http).filter(|port| *port != 0).collect();
        let port_list = ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
        site.agent.call(&Ports { place: site.deployment.clone(), ports })?;
        let Some(connect) = site.cluster.zookeeper() else { return Ok(Some(format!("ports {port_list} are free"))) };
        check_zookeeper(site, connect)?;
        Ok(Some(format!("ports {port_list} are free; ZooKeeper is reachable")))
    }

    fn apply(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}

fn check_zookeeper(host: &mut HostContext<'_>, connect: &str) -> Result<(), Failure> {
    let failure = match host.agent.call(&ReadOwner(connect.to_owned(), host.cluster.settings(host.node))) {
        Ok(Owner::Unused | Owner::Cluster(_)) => return Ok(()),
        Ok(Owner::Kafka) => {
            let message = format!("ZooKeeper at {connect} holds an Apache Kafka cluster, which kqd cannot join");
            Failure::new("ZOOKEEPER", message).hint(OWN_CHROOT_HINT)
        }
        // The host itself no longer responds.
        Err(failure) if failure.kind == Kind::Unreachable => return Err(failure),
        Err(failure) => failure,
    };
    Err(Failure { kind: Kind::Preflight, ..failure })
}

/// Checks that the active release is the one in cluster.toml.
pub struct IsRelease(pub String);

impl Step for IsRelease {
    fn title(&self) -> String {
        format!("Check that release {} is in place", self.0)
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        let Some(other) = state.release.filter(|release| *release != self.0) else {
            return Ok(Some("no other release is active".to_owned()));
        };
        let wanted = &self.0;
        let message = format!("release {other} is active, but cluster.toml specifies {wanted}");
        Err(Failure { kind: Kind::Preflight, ..Failure::new("RELEASE", message) }.hint(format!(
            "use `kq cluster upgrade {wanted}` for a rolling upgrade, or set the version to {other} \
                 in cluster.toml"
        )))
    }

    fn apply(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}
