//! `xsync PATH...`: `kq dist` under the name of the script that Kafka tutorials use. That script has its hosts written
//! into it, so this one also works without a topology file.

use super::installation::Installation;
use super::options;
use super::server_start::OUTPUT_FILE;
use crate::cmd::{Ctx, dist, perform};
use crate::failure::Failure;
use crate::fleet::topology::{self, HostArgs};
use crate::output::Ui;
use kq::config::Entry;
use kq::config::listener::split_host_port;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::Path;

/// The environment variable that lists the hosts, in the syntax of `-N`.
const HOSTS_VARIABLE: &str = "KQ_HOSTS";
/// The settings that name other machines, in order of preference.
const SETTINGS: [&str; 3] = ["zookeeper.connect", "controller.quorum.voters", "controller.quorum.bootstrap.servers"];

#[derive(clap::Parser, Debug)]
#[command(
    name = "xsync",
    about = "Copy files and directories to the same path on the other hosts",
    after_help = "The hosts come from the first of: --hosts or -N; a topology file; KQ_HOSTS; zookeeper.connect, \
                  controller.quorum.voters or controller.quorum.bootstrap.servers in this installation's \
                  config/server.properties. Data directories and this installation's server logs are not copied."
)]
struct Options {
    /// Same as -N
    #[arg(long = "hosts", value_name = "HOSTS", help_heading = "Hosts")]
    host_names: Vec<String>,
    #[command(flatten)]
    dist: dist::Args,
}

pub fn main(words: &[OsString]) -> u8 {
    let Options { host_names, dist: mut args } = match options::parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    args.hosts.nodes.extend(host_names);
    perform("dist", args.output.settings(), |ui| {
        // Without paths, `kq dist` would distribute a release.
        if args.paths.is_empty() {
            return Err(Failure::usage("no path to copy").hint("run `xsync PATH...`"));
        }
        let installation = Installation::own()?;
        if !has_hosts(&args.hosts) {
            args.hosts.nodes = default_hosts(ui, &installation)?;
        }
        // Each host's broker writes its own log to the same path.
        let logs = globset::escape(&installation.logs().to_string_lossy());
        args.exclude_path.extend([format!("{logs}/server.log*"), format!("{logs}/{OUTPUT_FILE}")]);
        dist::run(ui, &Ctx::default(), &args)
    })
}

/// Whether the flags or a topology file select the hosts.
fn has_hosts(hosts: &HostArgs) -> bool {
    !hosts.nodes.is_empty()
        || hosts.topology.is_some()
        || hosts.cluster.is_some()
        || std::env::var_os("KQ_TOPOLOGY").is_some_and(|path| !path.is_empty())
        || Path::new(topology::FILE).exists()
}

fn default_hosts(ui: &Ui, installation: &Installation) -> Result<Vec<String>, Failure> {
    if let Some(hosts) = std::env::var(HOSTS_VARIABLE).ok().filter(|hosts| !hosts.is_empty()) {
        ui.note(format!("copying to {hosts} (from {HOSTS_VARIABLE})"));
        return Ok(vec![hosts]);
    }
    let file = installation.dir.join("config/server.properties");
    let no_hosts = || {
        Failure::usage(format!("no hosts were given, and {} names no other host", file.display()))
            .hint(format!("set zookeeper.connect there, pass --hosts a,b,c, or export {HOSTS_VARIABLE}=a,b,c"))
    };
    let entries = kq_connect::input::read_properties(&file).map_err(|error| no_hosts().because(error))?;
    let own_name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let (setting, hosts) = other_hosts(&entries, &own_name).ok_or_else(no_hosts)?;
    ui.note(format!("copying to {} (from {setting} in {})", hosts.join(", "), file.display()));
    Ok(hosts)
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
    use clap::CommandFactory;

    #[test]
    fn the_options_are_valid() {
        Options::command().debug_assert();
    }

    #[test]
    fn the_other_hosts_come_from_the_ensemble_or_the_quorum() {
        let hosts = |text: &str| {
            let entries = kq::config::parse_properties(text).unwrap();
            other_hosts(&entries, "a").map(|(setting, hosts)| format!("{setting}: {}", hosts.join(" ")))
        };
        assert_eq!(hosts("zookeeper.connect=a:2181, b:2181,b:2182,c/kafka").unwrap(), "zookeeper.connect: b c");
        assert_eq!(hosts("controller.quorum.voters=1@a:1,2@b:1").unwrap(), "controller.quorum.voters: b");
        assert_eq!(hosts("zookeeper.connect=localhost:2181,127.0.0.1:2182"), None);
    }
}
