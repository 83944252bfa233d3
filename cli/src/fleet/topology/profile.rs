//! The profile of a cluster. It has the cluster's name, with a number if that profile belongs to another cluster.

use super::{Node, SecurityStage, Topology};
use crate::known_cluster::KnownCluster;
use crate::profile_values::{Connection, Login};
use crate::secrets::AUTHORITY_FILE;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_client::connection::profile::{Profile, Profiles};

impl Topology {
    /// The name that selects this cluster with `-C`.
    pub fn profile_name(&self) -> String {
        self.name_among(&Profiles::load().unwrap_or_default())
    }

    /// Removes the cluster's profile, unless the user has pointed it at other addresses.
    ///
    /// # Errors
    /// The profiles file cannot be read or written.
    pub fn remove_profile(&self) -> Result<(), Failure> {
        let mut profiles = Profiles::load()?;
        let name = self.name_among(&profiles);
        let servers = profiles.profiles.remove(&name).and_then(|profile| profile.bootstrap_server).unwrap_or_default();
        if !self.bootstrap().split(',').all(|own| servers.split(',').any(|server| server == own)) {
            return Ok(());
        }
        profiles.current.take_if(|current| *current == name);
        profiles.save()
    }

    /// Saves the profile, so that `-C NAME` works. The user's own changes to it stay.
    ///
    /// # Errors
    /// If the profiles file cannot be read or written.
    pub fn save_profile(&self) -> Result<(), Failure> {
        self.save_connection(&self.connection()?)
    }

    /// Creates the profile if it is missing.
    ///
    /// # Errors
    /// If the profiles file cannot be read or written.
    pub fn require_profile(&self) -> Result<(), Failure> {
        let profiles = Profiles::load()?;
        if profiles.profiles.contains_key(&self.name_among(&profiles)) { Ok(()) } else { self.save_profile() }
    }

    fn save_connection(&self, connection: &Connection) -> Result<(), Failure> {
        let mut profiles = Profiles::load()?;
        let name = self.name_among(&profiles);
        let profile = profiles.profiles.entry(name.clone()).or_default();
        let before = profile.clone();
        let known = KnownCluster::load(self);
        // `kq profile create` may have replaced the profile that the record describes.
        let saved = known.profile_values.filter(|_| before.topology.is_some());
        let values = connection.merge_into(profile, saved);
        if *profile != before {
            profiles.save()?;
        }
        KnownCluster::update(self, |known| {
            known.profile = Some(name);
            known.profile_values = Some(values);
        })
    }

    /// Saves the profile after a run that has started kqd. The run has succeeded, so a failure is only a warning.
    pub(crate) fn refresh_profile(&self, reporter: &dyn Reporter) {
        // The file may have edits that the brokers lack.
        let connection = match KnownCluster::load(self).latest {
            Some(latest) if latest.differs_from(self.text.expose()) => {
                latest.in_place_of(self).and_then(|deployed| deployed.connection())
            }
            _ => self.connection(),
        };
        if let Err(failure) = connection.and_then(|connection| self.save_connection(&connection)) {
            let why = failure.message;
            reporter.warn(&format!("the profile is not updated: {why}; correct that, and run `kq cluster start`"));
        }
    }

    /// Whether clients reach one of the nodes at this `HOST:PORT`.
    pub(crate) fn has_address(&self, server: &str) -> bool {
        self.nodes.iter().any(|node| node.client_address() == server.trim() || node.advertised == server.trim())
    }

    fn connection(&self) -> Result<Connection, Failure> {
        let login = match &self.security {
            Some(security) if security.stage < SecurityStage::MoveNodes => Login::Plaintext,
            Some(security) if self.admin_file().is_some() => {
                let authority = security.secrets.0.join(AUTHORITY_FILE);
                let trust_store = std::path::absolute(&authority).unwrap_or(authority).display().to_string();
                Login::Admin { trust_store, password: security.secrets.admin_password()? }
            }
            _ => Login::Unknown,
        };
        let topology = std::path::absolute(&self.path).ok();
        Ok(Connection { topology, bootstrap: self.bootstrap(), registry: self.registry_urls(), login })
    }

    /// The URLs of the brokers that serve the schema registry, comma-separated.
    pub(super) fn registry_urls(&self) -> String {
        let url = |node: &Node| {
            let settings = self.settings(node).load().ok()?;
            let registry = settings.schema_registry.as_ref()?;
            let has_tls = registry.security_listener.is_some_and(|at| settings.security.listeners[at].tls.is_some());
            let scheme = if has_tls { "https" } else { "http" };
            let address = node.client_address();
            Some(format!("{scheme}://{}:{}", address.rsplit_once(':')?.0, registry.address.1))
        };
        self.nodes.iter().filter_map(url).collect::<Vec<_>>().join(",")
    }

    fn name_among(&self, Profiles { profiles, .. }: &Profiles) -> String {
        let known = KnownCluster::load(self);
        let is_own = |name: &String, profile: &Profile| {
            let has_this_file = profile.topology == std::path::absolute(&self.path).ok();
            // The addresses may all have changed. Release 0.3.0 recorded an ID, but no profile.
            let saved = known.profile.as_ref().or(known.id.as_ref().map(|_| &self.name));
            match &profile.bootstrap_server {
                Some(servers) => {
                    servers.split(',').any(|server| self.has_address(server)) || (has_this_file && saved == Some(name))
                }
                None => has_this_file || profile.topology.is_none(),
            }
        };
        let numbered = (2..).map(|number| format!("{}-{number}", self.name));
        let mut names = known.profile.clone().into_iter().chain([self.name.clone()]).chain(numbered);
        names.find(|name| profiles.get(name).is_none_or(|profile| is_own(name, profile))).expect("the names do not end")
    }
}
