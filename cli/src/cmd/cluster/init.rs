//! `kq cluster init`.

use crate::args::VerbosityArgs;
use crate::fleet::topology::{FILE, Topology};
use crate::output::failure::Failure;
use crate::output::{Format, Settings, Ui};
use std::fmt::Write as _;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::PathBuf;

/// Write a starter cluster.toml without changing any host
#[derive(clap::Args, Debug)]
#[command(after_help = "Keys in the file:
  [cluster]  name, version (the release to run), id = \"auto\"
  [global]   user (the account kqd runs as), deploy_dir, data_dirs, log_dir, service (auto, systemd, process),
             port, controller_port
  [server]   Kafka settings for every kqd, with quoted names: \"num.partitions\" = 12
  [[nodes]]  id, host (ssh host name), address (used by other nodes), advertised (NAME:PORT for clients),
             listeners, port, controller_port, roles, rack, data_dirs, server = { … } (overrides [server])

Examples:
  kq cluster init --hosts kq1,kq2,kq3
  kq cluster init --template 1node --hosts local")]
pub struct Args {
    /// Cluster name
    #[arg(long, value_name = "NAME", default_value = "prod")]
    name: String,
    /// The ssh host names; `local` is this machine [default: kq1, kq2 and so on, one per node of the template]
    #[arg(long, value_delimiter = ',', value_name = "HOSTS")]
    hosts: Vec<String>,
    /// Cluster layout: 1node, 3node, multi-rack
    #[arg(long, value_enum, default_value_t = Template::ThreeNode, hide_possible_values = true)]
    template: Template,
    /// File to write
    #[arg(long, value_name = "FILE", default_value = FILE)]
    file: PathBuf,
    #[command(flatten)]
    pub story: InitOutputArgs,
}

/// Output flags. The command writes nothing to stdout.
#[derive(clap::Args, Debug)]
pub struct InitOutputArgs {
    #[command(flatten)]
    story: VerbosityArgs,
}

impl InitOutputArgs {
    /// Returns the output settings.
    pub fn settings(&self) -> Settings {
        self.story.settings(Format::Table)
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

/// Maximum default replication factor, and the number of racks.
const THREE: usize = 3;

pub fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let count = match args.template {
        Template::OneNode => 1,
        Template::ThreeNode | Template::MultiRack => 3,
    };
    let hosts = match args.hosts.is_empty() {
        true => (1..=count).map(|id| format!("kq{id}")).collect(),
        false => args.hosts.clone(),
    };
    let text = text(&args.name, &hosts, args.template);
    Topology::read(&args.file, &text)?;
    let written = File::create_new(&args.file).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| {
        let failure = Failure::new("TOPOLOGY", format!("cannot write {}", args.file.display()));
        match error.kind() {
            ErrorKind::AlreadyExists => {
                failure.because("the file already exists").hint("remove it, or choose another path with --file")
            }
            _ => failure.because(error),
        }
    })?;
    ui.note(format!("wrote {} with hosts {}; next: kq cluster deploy --start", args.file.display(), hosts.join(", ")));
    Ok(())
}

fn text(name: &str, hosts: &[String], template: Template) -> String {
    let replicas = hosts.len().min(THREE);
    let mut text = format!(
        "# Topology for `kq cluster`. Check it with `kq cluster validate` and roll it out with `kq cluster apply`.\n\n\
         [cluster]\nname = \"{name}\"\n\n\
         [global]\n# user = \"kq\"                     # the account kqd runs as; defaults to the login user\n\
         deploy_dir = \"/opt/kq\"\ndata_dirs = [\"/var/lib/kq\"]\nlog_dir = \"/var/log/kq\"\n\
         service = \"auto\"                  # systemd if the host runs it, otherwise process\n\n\
         # Kafka settings for every kqd. A node's own `server = {{ … }}` overrides them.\n\
         [server]\n\"default.replication.factor\" = {replicas}\n\"min.insync.replicas\" = {}\n",
        replicas.max(2) - 1
    );
    for (index, host) in hosts.iter().enumerate() {
        let _ = write!(text, "\n[[nodes]]\nid = {}\nhost = \"{host}\"\n", index + 1);
        if template == Template::MultiRack {
            let _ = writeln!(text, "rack = \"{}\"", ["a", "b", "c"][index % THREE]);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn every_template_is_a_topology() {
        let cases = [(Template::OneNode, 1), (Template::ThreeNode, 5), (Template::MultiRack, 4)];
        for (template, count) in cases {
            let hosts: Vec<String> = (1..=count).map(|id| format!("h{id}")).collect();
            let text = text("x", &hosts, template);
            let topology = Topology::read(Path::new(FILE), &text).unwrap_or_else(|why| panic!("{template:?}: {why:?}"));
            assert_eq!(topology.nodes.len(), hosts.len());
        }
    }
}
