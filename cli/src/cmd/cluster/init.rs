//! `kq cluster init`.

use crate::args::VerbosityArgs;
use crate::output::{Format, Settings, Ui};
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use kq_cli_base::password;
use kq_cli_base::shell::quoted;
use kq_client::connection::zookeeper::parse_connect;
use kq_config::table::is_sensitive;
use kq_fleet::topology::{Bind, FILE, Security, Starter, Topology, begin_migration, expand_hosts, host_ranges, import};
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

/// Write a starter cluster.toml without changing any host
#[derive(clap::Args, Debug)]
#[command(after_help = "The cluster has TLS, SCRAM logins and ACLs, unless it is --insecure, is on this machine alone
(--hosts local), or follows the file of --from.

Keys in the file:
  [cluster]  name, version (the release to run), id = \"auto\"
  [global]   user (the account kqd runs as), instead_of_root (its account where
             the login user is root), deploy_dir, data_dirs, log_dir, service
             (auto, systemd, process), bind (all, address), port,
             controller_port, metrics_port (lets Prometheus on another host
             read /metrics), schema_registry_port (serves the schema registry
             on every broker)
  [server]   Kafka settings for every kqd, with quoted names:
             \"num.partitions\" = 12. With \"zookeeper.connect\", the metadata is
             stored in ZooKeeper and every node is only a broker
  [security] TLS, SCRAM logins and ACLs, managed by kq. All keys are optional:
             dir (the CA and the admin's login), inter_broker_port,
             certificate_days, metrics_login. To secure a running cluster:
             stage
             (add-listeners, move-nodes, secured), and port and controller_port
             for the secure listeners
  [remote_storage]
             The bucket for tiered storage and backups: url
             (s3://BUCKET/PREFIX, gs://… or az://…), and optionally endpoint,
             region, access_key_id, secret_access_key.
             Cloud stores are a preview
  [[nodes]]  id, host (ssh host name), address (used by other nodes),
             advertised (NAME:PORT for clients), listeners, port,
             controller_port, roles, rack, data_dirs, server = { … } (overrides
             [server])

Three of the hosts also become controllers, or five from five hosts on. They are spread over the racks.

Examples:
  kq cluster init --hosts kq1,kq2,kq3
  kq cluster init --hosts 'kq[1-40]' --template multi-rack
  kq cluster init --hosts kq1,kq2,kq3 --dir /opt/module/kq
  kq cluster init --hosts kq1,kq2,kq3 --insecure
  kq cluster init --hosts kq1,kq2,kq3 --zookeeper zk1:2181,zk2:2181,zk3:2181/kq
  kq cluster init --hosts kq1,kq2,kq3 --from config/server.properties
  kq cluster init --template 1node --hosts local")]
pub(crate) struct Args {
    /// Cluster name
    #[arg(long, value_name = "NAME", default_value = "prod")]
    name: String,
    /// The name without its flag. It may also be a host after a missing comma
    #[arg(hide = true, value_name = "NAME", conflicts_with_all = ["name", "secure_existing"])]
    words: Vec<String>,
    /// The ssh host names, such as `kq1,kq2` or `kq[1-40]`; `local` is this machine [default: kq1, kq2 and so on, one per node of the template]
    #[arg(long, value_name = "HOSTS")]
    hosts: Vec<String>,
    /// Cluster layout: 1node, 3node, multi-rack
    #[arg(long, value_enum, default_value_t = Template::ThreeNode, hide_possible_values = true)]
    template: Template,
    /// Take the settings from this server.properties. Node ids count up from its id, in the order of --hosts
    #[arg(long, value_name = "FILE", requires = "hosts", conflicts_with = "template")]
    from: Option<PathBuf>,
    /// Keep the release, the data and the logs in this directory of each host, such as one that a user without sudo owns.
    /// Directories in the file of --from take precedence
    /// [default: /opt/kq, /var/lib/kq and /var/log/kq]
    #[arg(long, value_name = "DIR")]
    dir: Option<String>,
    /// Store the metadata in this ZooKeeper ensemble: HOST:PORT,HOST:PORT/CHROOT
    #[arg(long, value_name = "CONNECT")]
    zookeeper: Option<String>,
    /// Use TLS, SCRAM logins and ACLs, also with --from or --hosts local. Creates a CA and the admin's password in
    /// NAME-secrets, beside the file
    #[arg(long)]
    secure: bool,
    /// Use no encryption and no logins, so that anyone who reaches a node's address can read and delete all records
    #[arg(long, conflicts_with = "secure")]
    insecure: bool,
    /// Begin to secure the running cluster in --file: add [security] to the file, and create the secrets
    #[arg(long, conflicts_with_all = ["name", "hosts", "template", "from", "dir", "zookeeper", "secure", "insecure"])]
    secure_existing: bool,
    /// File to write
    #[arg(long, value_name = "FILE", default_value = FILE)]
    file: PathBuf,
    #[command(flatten)]
    pub output: InitOutputArgs,
}

/// Output flags. The command writes nothing to stdout.
#[derive(clap::Args, Debug)]
pub(crate) struct InitOutputArgs {
    #[command(flatten)]
    verbosity: VerbosityArgs,
}

impl InitOutputArgs {
    /// Returns the output settings.
    pub(crate) fn settings(&self) -> Settings {
        self.verbosity.settings(Format::Table)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
enum Template {
    #[value(name = "1node")]
    OneNode,
    #[value(name = "3node")]
    ThreeNode,
    #[value(name = "multi-rack")]
    MultiRack,
}

const SELF_HEALING: &str = kq_config::declared!(Broker, "self.healing.enable");
/// The racks of the multi-rack template.
const RACKS: [&str; 3] = ["a", "b", "c"];

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    if args.secure_existing {
        let topology = begin_migration(&args.file)?;
        create_secrets(ui, &topology)?;
        let file = args.file.display();
        match topology.security.as_ref().is_some_and(Security::is_migrating) {
            true => ui.note(format!("{file} has a [security] section; next: kq cluster apply")),
            false => ui.note(format!("{file} is secured already; `kq cluster status` compares it with the hosts")),
        }
        return Ok(());
    }
    let count = match args.template {
        Template::OneNode => 1,
        Template::ThreeNode | Template::MultiRack => 3,
    };
    let hosts = match args.hosts.is_empty() {
        true => (1..=count).map(|id| format!("kq{id}")).collect(),
        false => expand_hosts(&args.hosts)?,
    };
    let name = cluster_name(ui, args, &hosts)?;
    if hosts.is_empty() || has_empty_host(args) {
        return Err(Failure::usage("--hosts has an empty host name").hint("use kq1,kq2 or kq[1-3,7]"));
    }
    let mut starter = from_template(name, &hosts, args.template);
    if let Some(dir) = args.dir.as_deref().map(|dir| dir.trim_end_matches('/')) {
        if !dir.starts_with('/') {
            return Err(
                Failure::usage("--dir must be an absolute path below /").hint("for example, --dir /opt/module/kq")
            );
        }
        dir.clone_into(&mut starter.deploy_dir);
        starter.data_dirs = vec![format!("{dir}/data")];
        starter.log_dir = format!("{dir}/logs");
    }
    if let Some(path) = &args.from {
        let default_dirs = starter.data_dirs.clone();
        import(path, &mut starter)?.iter().for_each(|warning| ui.warn(warning));
        if let Some(warning) = starter.single_replica_warning() {
            ui.warn(format!("{}: {warning}", path.display()));
        }
        if args.dir.is_some() && starter.data_dirs != default_dirs {
            ui.note(format!(
                "the data stays in {}, as log.dirs in {} says",
                starter.data_dirs.join(", "),
                path.display()
            ));
        }
    }
    // An older release only warns about a name that it does not know.
    if starter.server.iter().all(|(name, _)| name != SELF_HEALING) {
        starter.server.push((SELF_HEALING.to_owned(), "true".to_owned()));
    }
    if let Some(connect) = &args.zookeeper {
        parse_connect(connect)?;
        starter.set_zookeeper(connect);
    }
    protect(&mut starter, args)?;
    let text = starter.to_toml();
    let topology = Topology::read(&args.file, &text)?;
    let has_secrets = starter.server.iter().any(|(name, _)| is_sensitive(name));
    let created =
        File::options().write(true).create_new(true).mode(if has_secrets { 0o600 } else { 0o666 }).open(&args.file);
    let written = created.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| {
        let failure = Failure::new(TOPOLOGY_ERROR, format!("cannot write {}", args.file.display()));
        match error.kind() {
            ErrorKind::AlreadyExists => failure.because("the file already exists").hint(existing_file_hint(args)),
            _ => failure.because(error),
        }
    })?;
    create_secrets(ui, &topology)?;
    topology.temporary_data_warning().into_iter().for_each(|warning| ui.warn(warning));
    // Imported directories, ports and znodes may still be in use by the brokers that the file came from.
    let next = if args.from.is_some() { "kq cluster check" } else { "kq dist, then kq cluster start" };
    let voters: Vec<&str> = topology.voters().iter().map(|node| node.host.as_str()).collect();
    let hosts = match voters.len() {
        count if count == 0 || count == hosts.len() => hosts.join(", "),
        _ => {
            let all: Vec<&str> = hosts.iter().map(String::as_str).collect();
            format!("{}, of which {} are also controllers", host_ranges(&all), host_ranges(&voters))
        }
    };
    ui.note(format!("wrote {} with hosts {hosts}; next: {next}", args.file.display()));
    Ok(())
}

/// A new, secured file would not fit a cluster that runs without security.
fn existing_file_hint(args: &Args) -> String {
    let start_over = "remove it, or choose another path with --file";
    if !args.secure {
        return start_over.to_owned();
    }
    let path = args.file.to_string_lossy();
    let file = if path == FILE { String::new() } else { format!(" --file {}", quoted(&path)) };
    format!("if its cluster is deployed, run `kq cluster init --secure-existing{file}`; otherwise {start_over}")
}

/// Closes the cluster as far as the flags allow. An imported file keeps its own listeners and user.
fn protect(starter: &mut Starter, args: &Args) -> Result<(), Failure> {
    let is_imported = args.from.is_some();
    let is_local = starter.nodes.iter().all(|node| node.host == "local");
    starter.is_secured = args.secure || !(args.insecure || is_imported || is_local);
    starter.avoids_root = !is_imported;
    if !is_imported && (is_local || args.insecure) {
        starter.bind = Bind::Address;
    }
    if starter.is_secured {
        starter.protect_znodes(&password::generate()?);
    }
    Ok(())
}

fn has_empty_host(args: &Args) -> bool {
    args.hosts.iter().flat_map(|word| word.split(',')).any(str::is_empty)
}

fn cluster_name<'a>(ui: &Ui, args: &'a Args, hosts: &[String]) -> Result<&'a str, Failure> {
    let words = args.hosts.iter().chain(&args.words).flat_map(|word| word.split(','));
    let all_hosts = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(",");
    match args.words.as_slice() {
        [] => Ok(&args.name),
        [name] if !has_empty_host(args) => {
            if let ([host], false) = (hosts, args.hosts.is_empty()) {
                ui.warn(format!(
                    "{name} is the cluster's name, and {host} is its only host (hint: for two hosts, remove {} and pass \
                     --hosts {all_hosts})",
                    args.file.display()
                ));
            } else if !args.hosts.is_empty() {
                ui.note(format!("{name} is the cluster's name, and not one of its hosts"));
            }
            Ok(name)
        }
        words => Err(Failure::usage(format!("unexpected arguments: {}", words.join(" ")))
            .hint(format!("separate hosts with commas, as in --hosts {all_hosts}"))),
    }
}

fn create_secrets(ui: &Ui, topology: &Topology) -> Result<(), Failure> {
    let Some(security) = &topology.security else { return Ok(()) };
    let dir = security.secrets.0.display();
    if security.secrets.create(&topology.name)? {
        ui.note(format!("created a CA and the admin's password in {dir}; keep a private backup of it"));
    } else {
        ui.note(format!("keeping the CA and the admin's password in {dir}"));
    }
    let has_acls = |node| topology.settings(node).load().is_ok_and(|settings| settings.security.zookeeper.set_acl);
    if topology.zookeeper().is_some() && !topology.nodes.iter().all(has_acls) {
        ui.warn("ZooKeeper will hold the users and ACLs: protect it with zookeeper.set.acl and a login, or a firewall");
    }
    Ok(())
}

fn from_template(name: &str, hosts: &[String], template: Template) -> Starter {
    let mut starter = Starter::new(name, hosts);
    if template == Template::MultiRack {
        for (node, rack) in starter.nodes.iter_mut().zip(RACKS.into_iter().cycle()) {
            node.rack = Some(rack.to_owned());
        }
    }
    starter
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn three_or_five_voters_are_spread_over_the_racks() {
        for (count, expected) in [(1, "a"), (2, "ab"), (3, "abc"), (4, "abc"), (5, "abcab"), (130, "abcab")] {
            let hosts: Vec<String> = (1..=count).map(|id| format!("h{id}")).collect();
            let text = from_template("x", &hosts, Template::MultiRack).to_toml();
            let topology = Topology::read(Path::new(FILE), &text).unwrap();
            let racks: String = topology.voters().iter().filter_map(|node| node.rack.as_deref()).collect();
            assert_eq!(racks, expected, "{count} hosts");
        }
    }

    #[test]
    fn every_template_is_a_topology() {
        let cases = [(Template::OneNode, 1), (Template::ThreeNode, 5), (Template::MultiRack, 4)];
        for (template, count) in cases {
            let hosts: Vec<String> = (1..=count).map(|id| format!("h{id}")).collect();
            let text = from_template("x", &hosts, template).to_toml();
            let topology = Topology::read(Path::new(FILE), &text).unwrap_or_else(|why| panic!("{template:?}: {why:?}"));
            assert_eq!(topology.nodes.len(), hosts.len());
        }
    }
}
