//! The lists of commands in `--help`, grouped by task. Their lines fit into 80 columns.

/// The template of a command whose subcommands are listed in its `after_help`.
pub(crate) const OWN_LIST: &str = "{about}\n\n{usage-heading} {usage}{after-help}\n";
/// The template of a command whose `before_help` has its examples.
pub(crate) const EXAMPLES_FIRST: &str = "{about}\n\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}\n";

pub(crate) const COMMANDS: &str = "\
Your first cluster, after `kq cluster init --hosts kq1,kq2,kq3`
  kq dist
  kq cluster start
  kq topic create -C prod --topic first
  kq console-producer -C prod --topic first
  kq console-consumer -C prod --topic first --from-beginning

Getting started
  playground        run local test brokers: `kq playground -n 3`
  ui                serve a web console for topics, groups and health

Topics and records
  topic             create, list, describe, alter, delete, copy, trim, erase,
                    offsets, elect-leaders, move
  console-producer  write records: `kq produce orders`
  console-consumer  read records: `kq consume orders --from-beginning`
  push              deliver records to a URL
  schema            list, get, register, check, diff, delete, config

Groups and transactions
  group             list, describe, lag, seek, delete, delete-offsets, copy,
                    redrive
  txn               list, describe, abort, find-hanging

Cluster
  cluster           deploy, start, stop, upgrade and scale a cluster
  broker            list, describe, logdirs, demote, promote, decommission,
                    api-versions
  client            list who is connected, and who was refused
  mirror            copy another cluster with the same offsets
  top               live throughput and lag of brokers, topics and groups
  quorum            status, add, remove, transfer: the metadata quorum
  feature           list, upgrade, downgrade: cluster-wide feature levels
  config            get, set, unset, diff: dynamic settings
  backup            status, now, verify, reset: the backup in the remote store
  restore           restore topics or a whole cluster from the remote store
  set-aside         list, copy, discard: records removed from a log, but kept
  doctor            check connectivity from this machine to the cluster
  dump-log          print log segments, indexes and snapshots
  bench             produce, consume, e2e, compare (with Apache Kafka), curves

Security
  user              list, create, passwd, delete: users that log in with SCRAM
  token             list, create, renew, expire: delegation tokens for jobs
  acl               list, add, remove, check: who may do what
  quota             list, set, delete: rate limits of users and clients

Resources as files
  export            print topics, users, ACLs, quotas and schemas
  diff              show how the cluster differs from files; exit with 3 if so
  apply             make the cluster match files in TOML or Strimzi's YAML

Hosts (over ssh)
  xcall             run a command on all hosts: `kq xcall -- uptime`
  dist              copy files to the same path on all hosts, like xsync
  ps                list kqd processes: pid, version, uptime, memory, ports
  logs              merge server.log from all hosts: `kq logs -f`
  resume            continue an interrupted run
  audit             show who changed which hosts, and the results

Releases
  install           verify and install a release from a file or a web server
  uninstall         remove a release from this machine
  releases          list installed releases; --remote lists available ones
  release           pack, key, trust: build releases and manage signing keys

Client
  profile           save named clusters, so that -b is not needed
  completion        print completions for bash, zsh, fish, powershell
  version           print the version

Every command has help: `kq topic create --help`. Broker addresses come from
-b, KQ_BOOTSTRAP_SERVER or a profile. A feature that is marked as a preview has
known gaps.

Exit codes: 0 success, 1 failed, 2 usage error, 3 check failed, 4 host
unreachable, 5 failed on a host, 6 authentication failed, 10 unhealthy or over
a limit, 124 timed out, 130 interrupted.";

pub(crate) const CLUSTER_COMMANDS: &str = "\
Describe a cluster
  init          write a cluster.toml for a list of hosts
  validate      find the mistakes in cluster.toml
  show          show its nodes, or the configuration of one node
  list          list the clusters that this machine knows
  pull          get a cluster's cluster.toml from one of its hosts

Run it
  check         test whether the hosts are fit to run kqd
  deploy        install the release, the configuration and the service
  start         start the nodes
  stop          stop the nodes
  restart       restart them at once, by host or by rack
  enable        start kqd at boot
  disable       do not start kqd at boot
  destroy       remove kqd and its data from the hosts

Watch it
  status        show the state of each node, over ssh
  health        check brokers and replicas; exit with 10 if unhealthy

Change it
  apply         roll out the changes in cluster.toml
  upgrade       move to another release, one host or rack at a time
  rollback      return to the previous release
  scale-out     add hosts
  scale-in      remove hosts
  rebalance     spread the replicas evenly over the brokers
  rotate-certs  renew the certificates of the nodes
  rotate-ca     replace the certificate authority

Repair it
  replace       put a new host in the place of a lost one
  heal          show, pause or resume the automatic moves of replicas
  scrub         verify the stored records, and repair damaged ones
  recover       rebuild the quorum after a majority of its voters is lost

Every command has help: `kq cluster start --help`.";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cmd::Cli;
    use clap::CommandFactory;

    /// Help is wrapped to the terminal, which would cut an example into two commands.
    #[test]
    fn the_examples_of_every_page_fit_into_80_columns() {
        let mut commands = vec![Cli::command()];
        let mut long_lines = Vec::new();
        while let Some(command) = commands.pop() {
            let before = [command.get_before_help(), command.get_before_long_help(), command.get_long_about()];
            for text in before.into_iter().chain([command.get_after_help(), command.get_after_long_help()]).flatten() {
                let text = text.to_string();
                let long = text.lines().filter(|line| line.starts_with("  ") && line.chars().count() >= 80);
                long_lines.extend(long.map(str::to_owned));
            }
            commands.extend(command.get_subcommands().cloned());
        }
        assert_eq!(long_lines, [""; 0]);
    }

    #[test]
    fn the_lists_have_every_command_and_fit_into_80_columns() {
        let root = Cli::command();
        for (parent, list) in [(&root, COMMANDS), (root.find_subcommand("cluster").unwrap(), CLUSTER_COMMANDS)] {
            for name in parent.get_subcommands().filter(|it| !it.is_hide_set()).map(clap::Command::get_name) {
                assert!(list.contains(&format!("\n  {name} ")), "add a line for `{name}` to {}", file!());
            }
            assert_eq!(list.lines().find(|line| line.len() >= 80), None);
        }
    }
}
