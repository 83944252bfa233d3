//! Merges a cluster's addresses and login into its profile. kq records the values that it has written, so that it can
//! replace those later and keep the user's.

use super::secrets::{ADMIN, ADMIN_MECHANISM};
use aws_lc_rs::digest::{SHA256, digest};
use kq_client::connection::URL_SETTING;
use kq_client::connection::profile::Profile;
use kq_config::security::Secret;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

const PROTOCOL: &str = kq_config::declared!(Client, "security.protocol");
const TRUST_STORE: &str = kq_config::declared!(Client, "ssl.truststore.location");

/// How clients reach a cluster, according to its topology file.
pub(crate) struct Connection {
    pub topology: Option<PathBuf>,
    pub bootstrap: String,
    /// The URLs of the schema registry. Empty if it is off.
    pub registry: String,
    pub login: Login,
}

pub(crate) enum Login {
    /// kq does not manage the cluster's security, or this machine lacks the secrets.
    Unknown,
    Plaintext,
    Admin {
        trust_store: String,
        password: Secret,
    },
}

/// The record of the last [`Connection`] that was merged into a profile.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProfileValues {
    bootstrap: String,
    registry: String,
    trust_store: Option<String>,
    password_digest: Vec<u8>,
}

impl Connection {
    /// Applies the changes since `saved` to the profile, and returns the record for the next time.
    pub(crate) fn merge_into(&self, profile: &mut Profile, saved: Option<ProfileValues>) -> ProfileValues {
        let mut saved = saved.unwrap_or_else(|| self.presumed_values(profile));
        profile.topology.clone_from(&self.topology);

        match merge_list(profile.settings.get(URL_SETTING), &saved.registry, &self.registry).as_deref() {
            Some("") => {
                profile.settings.remove(URL_SETTING);
            }
            Some(urls) => profile.set(URL_SETTING, urls),
            None => {}
        }

        match merge_list(profile.bootstrap_server.as_ref(), &saved.bootstrap, &self.bootstrap) {
            Some(servers) => {
                profile.bootstrap_server = Some(servers);
                self.merge_protocol(profile, &saved);
            }
            // The user's address may lead to another listener, so its protocol stays too.
            None if saved.bootstrap != self.bootstrap => {
                tracing::info!("the profile keeps the address that you gave it; the brokers are at {}", self.bootstrap);
            }
            None => {}
        }

        if let Login::Admin { trust_store, password } = &self.login {
            if saved.trust_store.is_some() && profile.settings.get(TRUST_STORE) == saved.trust_store.as_ref() {
                profile.set(TRUST_STORE, trust_store);
            }
            if saved.password_digest != password_digest(password) && profile.logs_in_as(ADMIN, ADMIN_MECHANISM) {
                profile.set_scram_login(ADMIN, password);
            }
            saved.trust_store = Some(trust_store.clone());
            saved.password_digest = password_digest(password);
        }
        ProfileValues { bootstrap: self.bootstrap.clone(), registry: self.registry.clone(), ..saved }
    }

    /// Switches the profile between plaintext and SASL_SSL. The user's own login and trust store stay.
    fn merge_protocol(&self, profile: &mut Profile, saved: &ProfileValues) {
        match &self.login {
            Login::Plaintext => {
                profile.settings.remove(PROTOCOL);
                if profile.settings.get(TRUST_STORE) == saved.trust_store.as_ref() {
                    profile.settings.remove(TRUST_STORE);
                }
                if profile.logs_in_as(ADMIN, ADMIN_MECHANISM) {
                    profile.settings.retain(|name, _| !name.starts_with("sasl."));
                }
            }
            Login::Admin { trust_store, password } if !profile.settings.contains_key(PROTOCOL) => {
                profile.set(PROTOCOL, "SASL_SSL");
                if !has_any(
                    profile,
                    &[
                        TRUST_STORE,
                        kq_config::declared!(Client, "ssl.truststore.certificates"),
                        kq_config::declared!(Client, "ssl.ca.location"),
                    ],
                ) {
                    profile.set(TRUST_STORE, trust_store);
                }
                if !has_any(
                    profile,
                    &[kq_config::declared!(Client, "sasl.mechanism"), kq_config::declared!(Client, "sasl.mechanisms")],
                ) {
                    profile.set(kq_config::declared!(Client, "sasl.mechanism"), ADMIN_MECHANISM.name());
                    profile.set_scram_login(ADMIN, password);
                }
            }
            Login::Admin { .. } | Login::Unknown => {}
        }
    }

    /// The values that count as kq's in a profile without a record: those that release 0.5.0 would replace.
    fn presumed_values(&self, profile: &Profile) -> ProfileValues {
        let bootstrap = profile.bootstrap_server.clone().unwrap_or_default();
        let is_on_broker = |url: &&str| {
            items(&bootstrap)
                .filter_map(|server| server.rsplit_once(':'))
                .any(|(host, _)| url.contains(&format!("://{host}:")))
        };
        let urls = profile.settings.get(URL_SETTING).filter(|_| !self.registry.is_empty()).map_or("", String::as_str);
        let registry = items(urls).filter(is_on_broker).collect::<Vec<_>>().join(",");

        let mut values = ProfileValues { bootstrap, registry, ..ProfileValues::default() };
        if profile.topology.is_some() && profile.topology != self.topology {
            // Another topology file has its own secrets directory.
            values.trust_store = profile.settings.get(TRUST_STORE).cloned();
        } else if let Login::Admin { password, .. } = &self.login {
            values.password_digest = password_digest(password);
        }
        values
    }
}

/// Replaces the `old` items of a comma-separated list with the `new` ones. Returns `None` if the list has only the
/// user's items, such as the address of a load balancer.
fn merge_list(current: Option<&String>, old: &str, new: &str) -> Option<String> {
    let is_generated = |item: &&str| items(old).chain(items(new)).any(|known| known == *item);
    let (generated, added): (Vec<&str>, Vec<&str>) = items(current.map_or("", String::as_str)).partition(is_generated);
    if generated.is_empty() && !added.is_empty() {
        return None;
    }
    Some(items(new).chain(added).collect::<Vec<_>>().join(","))
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn has_any(profile: &Profile, names: &[&str]) -> bool {
    names.iter().any(|name| profile.settings.contains_key(*name))
}

fn password_digest(password: &Secret) -> Vec<u8> {
    digest(&SHA256, password.expose().as_bytes()).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection(registry: &str, login: Login) -> Connection {
        Connection { topology: None, bootstrap: "a:1".into(), registry: registry.into(), login }
    }

    fn admin(trust_store: &str, password: &str) -> Connection {
        connection("", Login::Admin { trust_store: trust_store.into(), password: Secret::new(password) })
    }

    #[test]
    fn only_generated_items_are_replaced() {
        for (current, expected) in [("", Some("b,c")), ("a,b", Some("b,c")), ("own, a", Some("b,c,own")), ("own", None)]
        {
            assert_eq!(merge_list(Some(&String::from(current)), "a,b", "b,c").as_deref(), expected, "{current}");
        }
    }

    #[test]
    fn only_the_clusters_own_registry_is_removed() {
        let mut profile = Profile::default();
        let saved = connection("http://a:2", Login::Unknown).merge_into(&mut profile, None);
        assert_eq!(profile.settings[URL_SETTING], "http://a:2");
        let saved = connection("", Login::Unknown).merge_into(&mut profile, Some(saved));
        assert!(profile.settings.is_empty());

        profile.set(URL_SETTING, "http://a:3");
        for saved in [Some(saved), None] {
            connection("", Login::Unknown).merge_into(&mut profile, saved);
            assert_eq!(profile.settings[URL_SETTING], "http://a:3");
        }
    }

    #[test]
    fn the_admins_login_follows_the_secrets_and_another_login_stays() {
        let mut profile = Profile::default();
        let saved = admin("/old", "first").merge_into(&mut profile, None);
        profile.set("sasl.password", "typed");
        let saved = admin("/new", "first").merge_into(&mut profile, Some(saved));
        assert_eq!(profile.settings["sasl.password"], "typed");
        assert_eq!(profile.settings[TRUST_STORE], "/new");
        let saved = admin("/new", "second").merge_into(&mut profile, Some(saved));
        assert_eq!(profile.settings["sasl.password"], "second");

        profile.set("sasl.username", "alice");
        let own = profile.clone();
        let saved = connection("", Login::Plaintext).merge_into(&mut profile, Some(saved));
        assert!(!profile.settings.contains_key(PROTOCOL));
        admin("/new", "third").merge_into(&mut profile, Some(saved));
        assert_eq!(profile, own);
    }
}
