//! The cluster of the commands that connect to brokers or to a schema registry.

use super::locate::nearby_topology;
use crate::topology::Topology;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::shell::quoted;
use kq_client::connection::profile::Profiles;
use kq_client::connection::{SettingSources, Settings, URL_SETTING, host_port};
use kq_connect::client::{ConnectError, connect};
use std::path::PathBuf;
use std::time::Duration;

const BOOTSTRAP_SETTING: &str = kq_config::declared!(Client, "bootstrap.servers");

/// The client settings that the flags, the environment and the profiles select. `alters` says that the command may delete or
/// alter something.
///
/// # Errors
/// A usage error if a setting is invalid, or if such a command may be meant for the cluster of a nearby topology file.
pub fn client_settings(
    reporter: &dyn Reporter,
    sources: &SettingSources,
    timeout: Option<Duration>,
    alters: bool,
) -> Result<Settings, Failure> {
    let settings = resolve(reporter, sources, timeout)?;
    report_cluster(reporter, sources, &settings, alters)?;
    Ok(settings)
}

/// Like [`client_settings`], for a command that uses only the registry. A URL that is not from the profile may belong
/// to any cluster.
///
/// # Errors
/// A usage error if a setting is invalid.
pub fn registry_settings(
    reporter: &dyn Reporter,
    sources: &SettingSources,
    timeout: Option<Duration>,
    alters: bool,
) -> Result<Settings, Failure> {
    let settings = resolve(reporter, sources, timeout)?;
    match settings.get(URL_SETTING).filter(|_| source_profile(&settings, URL_SETTING).is_none()) {
        Some(urls) => {
            let without_login = urls.rsplit_once('@').map_or(urls, |(_, address)| address);
            reporter.set_cluster(&format!("the registry at {without_login}"));
        }
        None => report_cluster(reporter, sources, &settings, alters)?,
    }
    Ok(settings)
}

/// The client settings for the brokers of a topology. The login is the admin's, unless `sources` has a profile or a file.
///
/// # Errors
/// A usage error if a setting is invalid.
pub fn topology_settings(
    reporter: &dyn Reporter,
    topology: &Topology,
    mut sources: SettingSources,
    timeout: Option<Duration>,
) -> Result<Settings, Failure> {
    sources.bootstrap_server = Some(topology.bootstrap());
    if sources.cluster.is_none() && sources.command_config.is_none() {
        sources.command_config = topology.admin_file();
    }
    let settings = resolve(reporter, &sources, timeout)?;
    reporter.set_cluster(&format!("cluster {} at {}", topology.name, first_address(&settings)));
    report_flag(reporter, &settings);
    Ok(settings)
}

/// `cluster prod at kq1:9092`. The name is that of the profile that has supplied the address.
pub fn cluster_label(settings: &Settings) -> String {
    let address = first_address(settings);
    match source_profile(settings, BOOTSTRAP_SETTING) {
        Some(name) => format!("cluster {name} at {address}"),
        None => format!("the cluster at {address}"),
    }
}

/// The topology of the profile that has supplied the address, if it has a valid one.
pub fn profile_topology(settings: &Settings) -> Option<Topology> {
    let name = source_profile(settings, BOOTSTRAP_SETTING)?;
    let profiles = Profiles::load().ok()?.profiles;
    Topology::load(profiles.get(name)?.topology.as_ref()?).ok()
}

/// The cluster of a nearby topology file, if the command line names no cluster and `settings` lead to another.
pub fn other_nearby_cluster(sources: &SettingSources, settings: &Settings) -> Option<Topology> {
    let is_default = match source_profile(settings, BOOTSTRAP_SETTING) {
        Some(_) => sources.cluster.is_none(),
        None => settings.all.get(BOOTSTRAP_SETTING).is_none_or(|origin| origin.from.starts_with("env ")),
    };
    is_default.then(nearby_topology).flatten().filter(|nearby| !is_same_cluster(nearby, settings))
}

/// The nearby topology file, for a command that only reads, if nothing names a cluster and the default address refuses.
pub fn fallback_topology(reporter: &dyn Reporter, sources: &SettingSources) -> Option<PathBuf> {
    let settings = Settings::resolve(sources, None, &Profiles::load().ok()?).ok()?;
    if sources.cluster.is_some() || settings.all.contains_key(BOOTSTRAP_SETTING) {
        return None;
    }
    let nearby = nearby_topology()?;
    let (host, port) = settings.seeds.first()?;
    let connected = connect((host, *port), settings.connect_timeout, None);
    if !matches!(connected, Err(ConnectError::Failed { is_refused: true, .. })) {
        return None;
    }
    let address = first_address(&settings);
    reporter.note(&format!(
        "nothing listens on {address}; using cluster {} from {}",
        nearby.name,
        nearby.path.display()
    ));
    Some(nearby.path)
}

/// The address that the environment or the current profile selects, if it is not of `topology`'s cluster.
pub(super) fn other_default_address(topology: &Topology) -> Option<String> {
    let settings = default_settings()?;
    let origin = settings.all.get(BOOTSTRAP_SETTING).filter(|_| !is_same_cluster(topology, &settings))?;
    Some(format!("{} ({})", first_address(&settings), origin.from))
}

/// The cluster's own profile counts whatever its addresses are, because the file may have been edited since.
pub(super) fn is_same_cluster(topology: &Topology, settings: &Settings) -> bool {
    settings.seeds.iter().any(|(host, port)| topology.has_address(&host_port(host, port)))
        || source_profile(settings, BOOTSTRAP_SETTING).is_some_and(|name| name == topology.profile_name())
}

/// The settings of a command without flags, if the environment or the current profile has an address.
fn default_settings() -> Option<Settings> {
    let settings = Settings::resolve(&SettingSources::default(), None, &Profiles::load().ok()?).ok()?;
    settings.all.contains_key(BOOTSTRAP_SETTING).then_some(settings)
}

fn report_flag(reporter: &dyn Reporter, settings: &Settings) {
    if default_settings().is_none_or(|default| default.seeds.iter().any(|seed| settings.seeds.contains(seed))) {
        return;
    }
    reporter.set_cluster_flag(&flag_of(settings));
}

/// The flag that selects the cluster of `settings`.
fn flag_of(settings: &Settings) -> String {
    match source_profile(settings, BOOTSTRAP_SETTING) {
        Some(name) => format!("-C {}", quoted(name)),
        None => format!("-b {}", quoted(&first_address(settings))),
    }
}

fn resolve(reporter: &dyn Reporter, sources: &SettingSources, timeout: Option<Duration>) -> Result<Settings, Failure> {
    let settings = Settings::resolve(sources, timeout, &Profiles::load()?)?;
    settings.warnings.iter().for_each(|warning| reporter.warn(warning));
    Ok(settings)
}

fn report_cluster(
    reporter: &dyn Reporter,
    sources: &SettingSources,
    settings: &Settings,
    alters: bool,
) -> Result<(), Failure> {
    reporter.set_cluster(&cluster_label(settings));
    report_flag(reporter, settings);
    let Some(nearby) = other_nearby_cluster(sources, settings) else { return Ok(()) };

    let source = source_profile(settings, BOOTSTRAP_SETTING).map(|name| format!(" (profile {name})"));
    let profile = nearby.profile_name();
    let has_profile = Profiles::load().is_ok_and(|all| all.profiles.contains_key(&profile));
    let flag = if has_profile { format!("-C {profile}") } else { format!("-b {}", nearby.bootstrap()) };
    if alters && settings.all.contains_key(BOOTSTRAP_SETTING) {
        let message = format!(
            "{} describes cluster {}, but the default is {}; nothing was changed",
            nearby.path.display(),
            nearby.name,
            cluster_label(settings)
        );
        let hint = format!("name the cluster: add {flag}, or {}", flag_of(settings));
        return Err(Failure { code: "AMBIGUOUS_CLUSTER".into(), ..Failure::usage(message) }.hint(hint));
    }
    reporter.warn(&format!(
        "connecting to {}{}, which is not listed in {}; for cluster {}, add {flag}",
        first_address(settings),
        source.unwrap_or_default(),
        nearby.path.display(),
        nearby.name
    ));
    Ok(())
}

/// The name of the profile that has supplied a setting.
fn source_profile<'a>(settings: &'a Settings, setting: &str) -> Option<&'a str> {
    settings.all.get(setting)?.from.strip_prefix("profile ")
}

fn first_address(settings: &Settings) -> String {
    settings.seeds.first().map(|(host, port)| host_port(host, port)).unwrap_or_default()
}
