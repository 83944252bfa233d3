//! The flags of the commands that act on hosts.

use crate::fleet::agent::tail::Level;
use crate::fleet::check::Category;
use crate::fleet::host::SshArgs;
use crate::fleet::revision::RevisionArgs;
use crate::fleet::rotate_ca::RotationStep;
use crate::fleet::step::Hooks;
use crate::fleet::topology::{HostArgs, Role};
use crate::time::parse_duration;
use clap::value_parser;
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

/// Flags shared by all commands that operate on hosts.
#[derive(clap::Args)]
struct HostFlags {
    /// Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh
    /// destinations
    #[arg(short = 'N', long = "node", value_name = "HOSTS", help_heading = "Hosts")]
    nodes: Vec<String>,
    /// Only nodes with this role
    #[arg(short = 'R', long = "role", value_name = "ROLE", value_enum, help_heading = "Hosts")]
    role: Option<Role>,
    /// Exclude these hosts, node ids or racks
    #[arg(short = 'x', long = "exclude", value_name = "HOSTS", help_heading = "Hosts")]
    exclude: Vec<String>,
    /// Number of hosts to work on in parallel [default: 16]
    #[arg(short = 'c', long, value_name = "N", value_parser = value_parser!(u16).range(1..), help_heading = "Hosts")]
    concurrency: Option<u16>,
    /// Treat a host as unreachable if it does not respond within this time [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Hosts")]
    connect_timeout: Option<Duration>,
    /// Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no
    /// topology file]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Hosts")]
    cluster: Option<String>,
    /// The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]
    #[arg(long, value_name = "FILE", help_heading = "Hosts")]
    topology: Option<PathBuf>,
    #[command(flatten)]
    ssh: SshArgs,
}

parse_with!(HostFlags => HostArgs: nodes, role, exclude, concurrency, connect_timeout, cluster, topology, ssh);

/// Flags of the commands that use ssh. The values live until kq exits, which lets the flags be copied to any thread.
#[derive(clap::Args)]
struct SshFlags {
    /// Use this ssh configuration file instead of ~/.ssh/config [env: KQ_SSH_CONFIG]
    #[arg(long, value_name = "FILE", value_parser = leak, overrides_with = "ssh_config", help_heading = "Hosts")]
    ssh_config: Option<&'static str>,
    /// Log in as this user, unless the host is given as USER@HOST [env: KQ_SSH_USER]
    #[arg(long, value_name = "USER", value_parser = leak, overrides_with = "ssh_user", help_heading = "Hosts")]
    ssh_user: Option<&'static str>,
    /// Log in with this private key [env: KQ_SSH_KEY]
    #[arg(long, value_name = "FILE", value_parser = leak, overrides_with = "ssh_key", help_heading = "Hosts")]
    ssh_key: Option<&'static str>,
}

parse_with!(SshFlags => SshArgs: ssh_config, ssh_user, ssh_key);

fn leak(text: &str) -> Result<&'static str, Infallible> {
    Ok(text.to_owned().leak())
}

/// The flag of the commands that compare the topology file with the hosts' revision.
#[derive(clap::Args)]
struct RevisionFlags {
    /// Use the topology file even if the hosts have a newer revision. Deploying it undoes that revision's changes
    #[arg(long, help_heading = "Hosts")]
    force_topology: bool,
}

parse_with!(RevisionFlags => RevisionArgs: force_topology);

/// User-supplied programs to run around each restart.
#[derive(clap::Args)]
struct HookFlags {
    /// Run this program locally before stopping kqd on a host; if it fails, the host is left unchanged. KQ_HOST,
    /// KQ_NODE and KQ_CLUSTER_NAME identify the host
    #[arg(long, value_name = "FILE")]
    pre_hook: Option<PathBuf>,
    /// Run this program locally after kqd on a host has restarted and caught up
    #[arg(long, value_name = "FILE")]
    post_hook: Option<PathBuf>,
}

parse_with!(HookFlags => Hooks: pre_hook, post_hook);

values! {
    Role:
    Broker = "broker", "Stores partitions and serves clients";
    Controller = "controller", "Votes in the metadata quorum";
}

values! {
    Level:
    Debug = "debug", "All messages";
    Info = "info", "Informational messages, warnings and errors";
    Warn = "warn", "Warnings and errors";
    Error = "error", "Errors only";
}

values! {
    RotationStep:
    Trust = "trust", "Create a new CA, and make the hosts trust both";
    Reissue = "reissue", "Give the hosts certificates from the new CA. Clients must trust it by now";
    Drop = "drop", "Make the hosts trust only the new CA";
}

values! {
    Category:
    Os = "os";
    Disk = "disk";
    Net = "net";
    Time = "time";
    Port = "port";
    Ssh = "ssh";
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, Command, FromArgMatches};

    #[test]
    fn nested_flags_reach_the_options() {
        let words = ["kq", "-N", "kq1", "-R", "controller", "--ssh-user", "alice"];
        let matches = HostArgs::augment_args(Command::new("kq")).try_get_matches_from(words).unwrap();
        let hosts = HostArgs::from_arg_matches(&matches).unwrap();
        assert_eq!(hosts.nodes, ["kq1"]);
        assert_eq!((hosts.role, hosts.ssh.ssh_user), (Some(Role::Controller), Some("alice")));
    }
}
