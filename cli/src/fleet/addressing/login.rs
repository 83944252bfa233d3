//! Keeps the logins that this machine stores for a cluster valid after a password has changed.

use super::brokers::is_same_cluster;
use super::locate::known_files;
use crate::secrets::{ADMIN, ADMIN_MECHANISM};
use crate::topology::Topology;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_client::admin::users::Credential;
use kq_client::connection::profile::Profiles;
use kq_client::connection::{Settings, parse_seeds};
use kq_config::security::Secret;

/// Stores the new password of `credentials` in the profiles that log in with them at the cluster of `settings`, and in
/// that cluster's `admin.properties`. The brokers already have the password, so a failure is only a warning.
pub fn save_password(reporter: &dyn Reporter, settings: &Settings, credentials: &[Credential], password: &Secret) {
    let mut results = vec![update_profiles(reporter, settings, credentials, password)];
    if credentials.iter().any(|changed| changed.user == ADMIN && changed.mechanism == ADMIN_MECHANISM) {
        results.push(update_admin_files(reporter, settings, password));
    }
    for failure in results.into_iter().filter_map(Result::err) {
        reporter.warn(&format!("the password has changed, but {}; enter the new password there", failure.message));
    }
}

fn update_profiles(
    reporter: &dyn Reporter,
    settings: &Settings,
    credentials: &[Credential],
    password: &Secret,
) -> Result<(), Failure> {
    let mut profiles = Profiles::load()?;
    let mut updated = Vec::new();
    for (name, profile) in &mut profiles.profiles {
        let Some(Ok(seeds)) = profile.bootstrap_server.as_deref().map(parse_seeds) else { continue };
        let login = credentials.iter().find(|changed| profile.logs_in_as(&changed.user, changed.mechanism));
        if let Some(login) = login.filter(|_| seeds.iter().any(|seed| settings.seeds.contains(seed))) {
            profile.set_scram_login(&login.user, password);
            updated.push(name.clone());
        }
    }
    if !updated.is_empty() {
        profiles.save()?;
    }
    for name in updated {
        reporter.note(&format!("profile {name} has the new password"));
    }
    Ok(())
}

fn update_admin_files(reporter: &dyn Reporter, settings: &Settings, password: &Secret) -> Result<(), Failure> {
    let topologies = known_files()?.into_iter().filter_map(|(_, path)| Topology::load(&path).ok());
    let own = topologies.filter(|topology| is_same_cluster(topology, settings));
    for security in own.filter_map(|topology| topology.security) {
        if security.secrets.admin_password().is_ok_and(|stored| stored != *password) {
            security.secrets.set_admin_password(password)?;
            let file = security.secrets.admin_file();
            reporter.note(&format!("{} has the new password; share it with the other operators", file.display()));
        }
    }
    Ok(())
}
