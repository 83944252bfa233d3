//! The profile of a cluster. It has the cluster's name, with a number if that profile belongs to another cluster.

use super::{Node, Topology};
use crate::client::profile::{Profile, Profiles};
use crate::client::registry::URL_SETTING;
use crate::failure::Failure;
use crate::fleet::known_cluster::KnownCluster;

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
        if profiles.profiles.remove(&name).and_then(|profile| profile.bootstrap_server) != Some(self.bootstrap()) {
            return Ok(());
        }
        profiles.current.take_if(|current| *current == name);
        profiles.save()
    }

    /// Saves the profile, so that `-C NAME` works.
    ///
    /// # Errors
    /// If the profiles file cannot be read or written.
    pub fn save_profile(&self) -> Result<(), Failure> {
        let mut profiles = Profiles::load()?;
        let name = self.name_among(&profiles);
        KnownCluster::update(self, |known| known.profile = Some(name.clone()))?;
        let profile = profiles.profiles.entry(name).or_default();
        let (bootstrap, path) = (Some(self.bootstrap()), std::path::absolute(&self.path).ok());
        let before = profile.clone();
        (profile.bootstrap_server, profile.topology) = (bootstrap, path);
        if let Some(security) = &self.security {
            // Another topology file has its own secrets directory.
            let has_moved = before.topology.is_some() && before.topology != profile.topology;
            security.update_profile(profile, has_moved && self.admin_file().is_some())?;
        }
        // A URL that the user has entered, such as that of a load balancer, stays.
        let old_hosts = before.bootstrap_server.iter().flat_map(|servers| servers.split(','));
        let mut old_hosts = old_hosts.filter_map(|server| Some(format!("://{}:", server.rsplit_once(':')?.0)));
        let urls = self.registry_urls();
        if !urls.is_empty()
            && before.settings.get(URL_SETTING).is_none_or(|old| old_hosts.any(|host| old.contains(&host)))
        {
            profile.set(URL_SETTING, &urls);
        }
        if *profile == before { Ok(()) } else { profiles.save() }
    }

    /// The URLs of the brokers that serve the schema registry, comma-separated.
    pub(super) fn registry_urls(&self) -> String {
        let url = |node: &Node| {
            let settings = self.settings(node).load().ok()?;
            let registry = settings.schema_registry()?;
            let has_tls = registry.security_listener.is_some_and(|at| settings.security.listeners[at].tls.is_some());
            let (scheme, address) = (if has_tls { "https" } else { "http" }, node.client_address());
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
            let is_broker = |server: &str| {
                self.nodes.iter().any(|node| node.client_address() == server.trim() || node.advertised == server.trim())
            };
            match &profile.bootstrap_server {
                Some(servers) => servers.split(',').any(is_broker) || (has_this_file && saved == Some(name)),
                None => has_this_file || profile.topology.is_none(),
            }
        };
        let numbered = (2..).map(|number| format!("{}-{number}", self.name));
        let mut names = known.profile.clone().into_iter().chain([self.name.clone()]).chain(numbered);
        names.find(|name| profiles.get(name).is_none_or(|profile| is_own(name, profile))).expect("the names do not end")
    }
}
