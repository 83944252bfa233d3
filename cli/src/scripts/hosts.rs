//! The hosts of `xsync` and `xcall.sh`. The tutorials' scripts have their hosts written into them, so these also work
//! without a topology file.

use super::installation::Installation;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_config::Entry;
use kq_config::listener::split_host_port;
use kq_fleet::addressing;
use kq_fleet::topology::HostArgs;
use std::net::IpAddr;

/// The help text on where the hosts come from.
pub(crate) const HELP: &str = "The hosts come from the first of: --hosts or -N; a topology file; KQ_HOSTS; zookeeper.connect, \
    controller.quorum.voters or controller.quorum.bootstrap.servers in this installation's config/server.properties; \
    the current profile.";
/// The environment variable that lists the hosts, in the syntax of `-N`.
const HOSTS_VARIABLE: &str = "KQ_HOSTS";
/// The settings that name other machines, in order of preference.
const SETTINGS: [&str; 3] = [
    kq_config::declared!(Broker, "zookeeper.connect"),
    kq_config::declared!(Broker, "controller.quorum.voters"),
    kq_config::declared!(Broker, "controller.quorum.bootstrap.servers"),
];

/// What a script does on the hosts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Leaves out this machine.
    Copy,
    Run,
}

/// Selects the default hosts, unless the flags or a topology file select some.
///
/// # Errors
/// Nothing names any host.
pub(crate) fn complete(
    ui: &Ui,
    hosts: &mut HostArgs,
    installation: &Installation,
    purpose: Purpose,
) -> Result<(), Failure> {
    if !hosts.nodes.is_empty()
        || hosts.topology.is_some()
        || hosts.cluster.is_some()
        || addressing::find(None, None).is_ok()
    {
        return Ok(());
    }
    let action = if purpose == Purpose::Copy { "copying to" } else { "running on" };
    if let Some(names) = std::env::var(HOSTS_VARIABLE).ok().filter(|names| !names.is_empty()) {
        ui.note(format!("{action} {names} (from {HOSTS_VARIABLE})"));
        hosts.nodes.push(names);
        return Ok(());
    }
    let file = installation.dir.join("config/server.properties");
    let entries = kq_connect::input::read_properties(&file);
    let own_name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let left_out = if purpose == Purpose::Copy { own_name.as_str() } else { "" };
    if let Some((setting, names)) = entries.as_ref().ok().and_then(|entries| other_hosts(entries, left_out)) {
        ui.note(format!("{action} {} (from {setting} in {})", names.join(", "), file.display()));
        hosts.nodes = names;
    } else if addressing::default_cluster().is_none() {
        let failure = Failure::usage(format!("no hosts were given, and {} names no other host", file.display()))
            .hint(format!("set zookeeper.connect there, pass --hosts a,b,c, or export {HOSTS_VARIABLE}=a,b,c"));
        return Err(entries.err().into_iter().fold(failure, |failure, error| failure.because(error)));
    }
    Ok(())
}

/// The first setting that names other machines than this one, and their names.
fn other_hosts(entries: &[Entry], own_name: &str) -> Option<(&'static str, Vec<String>)> {
    let is_own = |host: &str| {
        ["localhost", own_name].iter().any(|name| name.eq_ignore_ascii_case(host))
            || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    };
    SETTINGS.into_iter().find_map(|setting| {
        let value = &entries.iter().rfind(|entry| entry.key == setting)?.value;
        let mut hosts = Vec::new();
        // The servers may have a voter id before them and a chroot after them.
        for server in value.split('/').next()?.split(',').filter_map(|server| server.rsplit('@').next()) {
            let host = split_host_port(server).map_or_else(|| server.trim().to_owned(), |(host, _)| host);
            if !host.is_empty() && !is_own(&host) && !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        (!hosts.is_empty()).then_some((setting, hosts))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_hosts_come_from_the_ensemble_or_the_quorum() {
        let hosts = |text: &str| {
            let entries = kq_config::parse_properties(text).unwrap();
            other_hosts(&entries, "a").map(|(setting, hosts)| format!("{setting}: {}", hosts.join(" ")))
        };
        assert_eq!(hosts("zookeeper.connect=a:2181, b:2181,b:2182,c/kafka").unwrap(), "zookeeper.connect: b c");
        assert_eq!(hosts("controller.quorum.voters=1@a:1,2@b:1").unwrap(), "controller.quorum.voters: b");
        assert_eq!(hosts("zookeeper.connect=localhost:2181,127.0.0.1:2182"), None);
    }
}
