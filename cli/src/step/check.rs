//! Before anything is put on a host or started there: is there room for kqd?

use crate::agent::service::Ports;
use crate::failure::{Failure, Kind};
use crate::plan::{Site, Step};
use kq::config::BrokerSettings;

/// Ports are free, and no other release runs.
pub struct Check {
    /// The release that is to be put there.
    pub version: Option<String>,
}

impl Step for Check {
    fn title(&self) -> String {
        "Check that kqd can run there".to_owned()
    }

    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        if let Some(running) = state.running {
            let release = running.release.as_deref().unwrap_or("a release that is gone");
            match &self.version {
                Some(wanted) if running.release.as_ref() != Some(wanted) => {
                    let message = format!("kqd {release} runs there, and {wanted} would take its place");
                    return Err(Failure { kind: Kind::Preflight, ..Failure::new("RUNNING", message) }
                        .hint(format!("`kq cluster upgrade {wanted}` does that host by host")));
                }
                _ => return Ok(Some(format!("kqd {release} runs already"))),
            }
        }
        let (settings, _) = BrokerSettings::load(&site.cluster.entries(site.node))
            .map_err(|error| Failure::usage(error.to_string()))?;
        let brokers = settings.listeners.iter().chain(&settings.cluster.controller_listeners).map(|l| l.port);
        let http = settings.http_listener.iter().map(|(_, port)| *port);
        let ports: Vec<u16> = brokers.chain(http).filter(|port| *port != 0).collect();
        let told = ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
        site.agent.ask(&Ports { place: site.place.clone(), ports })?;
        Ok(Some(format!("ports {told} are free")))
    }

    fn apply(&self, _: &mut Site<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}

/// The release that cluster.toml names is in place.
pub struct IsRelease(pub String);

impl Step for IsRelease {
    fn title(&self) -> String {
        format!("Check that release {} is in place", self.0)
    }

    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        let Some(other) = state.release.filter(|release| *release != self.0) else {
            return Ok(Some("it is".to_owned()));
        };
        let wanted = &self.0;
        let message = format!("release {other} is in place, and cluster.toml names {wanted}");
        Err(Failure { kind: Kind::Preflight, ..Failure::new("RELEASE", message) }
            .hint(format!("`kq cluster upgrade {wanted}` changes it host by host; or write {other} into cluster.toml")))
    }

    fn apply(&self, _: &mut Site<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}
