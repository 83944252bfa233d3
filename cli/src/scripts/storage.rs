//! `kafka-storage.sh`: `random-uuid`, `format` and `info`. Formatting sets the cluster id, the feature levels and the
//! first SCRAM users. With `--standalone`, it also makes the node the first voter of a new quorum.

use super::add_scram;
use super::node_config::load;
use super::options::{self, FAILED};
use crate::output::printable;
use kq_base::types::Uuid;
use kq_config::BrokerSettings;
use kq_log::checkpoint::MetaProperties;
use kq_meta::InitialFeatures;
use kqd::{format, storage_dirs, write_standalone_quorum};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Prepare and inspect log directories
#[derive(clap::Parser, Debug)]
#[command(name = "kafka-storage.sh")]
struct Options {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand, Debug)]
enum Action {
    /// Print a new cluster id
    RandomUuid,
    /// Write the cluster id to the log directories; optional, because kqd formats new directories itself
    Format(FormatOptions),
    /// Show which cluster and node the log directories belong to
    Info {
        /// The broker's configuration file
        #[arg(short = 'c', long, value_name = "FILE")]
        config: PathBuf,
    },
}

#[derive(clap::Args, Debug)]
struct FormatOptions {
    /// The broker's configuration file
    #[arg(short = 'c', long, value_name = "FILE")]
    config: PathBuf,
    /// The cluster id, which must be the same on every node
    #[arg(short = 't', long, value_name = "ID", allow_hyphen_values = true)]
    cluster_id: String,
    /// Skip directories that are already formatted
    #[arg(short = 'g', long)]
    ignore_formatted: bool,
    /// Create the cluster with this node as its only voter
    #[arg(short = 's', long, conflicts_with = "no_initial_controllers")]
    standalone: bool,
    /// Check that this node does not create a cluster on its own
    #[arg(short = 'N', long)]
    no_initial_controllers: bool,
    /// Start a new cluster with the feature levels of this Kafka release, such as 4.1
    #[arg(short = 'r', long, value_name = "VERSION")]
    release_version: Option<String>,
    /// Start a new cluster with this feature level; may be repeated
    #[arg(short = 'f', long, value_name = "NAME=LEVEL")]
    feature: Vec<String>,
    #[arg(short = 'I', long, hide = true)]
    initial_controllers: Option<String>,
    /// A user to create at the first start: 'SCRAM-SHA-256=[name=alice,password=secret]'
    #[arg(short = 'S', long, value_name = "CREDENTIAL")]
    add_scram: Vec<String>,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    let result = match options::parse::<Options>(words).map(|options| options.action) {
        Ok(Action::RandomUuid) => format::random_id().map(|id| {
            println!("{id}");
            0
        }),
        Ok(Action::Format(options)) => format_dirs(&options).map(|()| 0),
        Ok(Action::Info { config }) => load(&config).map(|settings| info(&settings)),
        Err(code) => Ok(code),
    };
    result.unwrap_or_else(|message| {
        message.lines().for_each(|line| eprintln!("{}", printable(line)));
        FAILED
    })
}

fn format_dirs(options: &FormatOptions) -> Result<(), String> {
    kqd::keep_new_files_private();
    let settings = load(&options.config)?;
    let features = options.features()?;
    options.check_quorum(&settings)?;
    let users = add_scram::parse_all(&options.add_scram)?;
    let given = &options.cluster_id;
    let id = format::named_id(given)?;
    let dirs = storage_dirs(&settings);
    // Check every directory before the first is written.
    let mut unformatted = Vec::new();
    for (index, dir) in dirs.iter().enumerate() {
        match format::read(Path::new(dir))? {
            None => unformatted.push((index, dir)),
            Some(meta) if Uuid::from_text(&meta.cluster_id) != Some(id) => {
                let found = meta.cluster_id;
                return Err(format!("Invalid cluster.id in: {dir}/meta.properties. Expected {id}, but read {found}"));
            }
            Some(_) if options.ignore_formatted => {}
            Some(_) => {
                return Err(format!(
                    "Log directory {dir} is already formatted. Use --ignore-formatted to ignore this directory and \
                     format the others."
                ));
            }
        }
    }
    if id.to_text() != *given {
        eprintln!("WARN the cluster id is stored in its canonical form, {id}");
    }
    if !users.is_empty() && unformatted.first().is_none_or(|(index, _)| *index != 0) {
        eprintln!("WARN --add-scram has no effect, because the metadata directory is already formatted");
    }
    if unformatted.is_empty() {
        println!("All of the log directories are already formatted.");
    }
    let is_new_node = unformatted.len() == dirs.len();
    for (index, dir) in unformatted {
        let kind = match (index, options.standalone) {
            (0, true) => "dynamic metadata voter",
            (0, false) => "metadata",
            _ => "data",
        };
        println!(
            "Formatting {kind} directory {} with metadata.version {}.",
            printable(dir),
            features.metadata_version()
        );
        if index == 0 {
            if options.standalone {
                make_first_voter(&settings, Path::new(dir), is_new_node)?;
            }
            format::write_with_features(Path::new(dir), id, settings.node_id, &users, &features)?;
        } else {
            format::write(Path::new(dir), id, settings.node_id)?;
        }
    }
    Ok(())
}

/// Whether the configuration alone makes this node create a cluster as its only voter.
fn is_sole_founder(settings: &BrokerSettings) -> bool {
    settings.cluster.zookeeper.is_none() && settings.cluster.founders(settings.node_id) == [settings.node_id]
}

/// Carries out `--standalone` for the metadata directory `dir`.
fn make_first_voter(settings: &BrokerSettings, dir: &Path, is_new_node: bool) -> Result<(), String> {
    if is_sole_founder(settings) {
        return Ok(());
    }
    if !is_new_node {
        // A start script may format with the same flags after one disk was replaced.
        eprintln!("WARN --standalone has no effect, because another directory already belongs to the cluster");
        return Ok(());
    }
    write_standalone_quorum(dir, settings.node_id)
}

impl FormatOptions {
    fn features(&self) -> Result<InitialFeatures, String> {
        let of_release = self.release_version.as_deref().map(InitialFeatures::of_release).transpose();
        let mut features = of_release.map_err(|why| format!("--release-version: {why}"))?.unwrap_or_default();
        self.feature.iter().try_for_each(|text| features.set(text)).map_err(|why| format!("--feature: {why}"))?;
        Ok(features)
    }

    fn check_quorum(&self, settings: &BrokerSettings) -> Result<(), String> {
        if self.initial_controllers.is_some() {
            return Err("--initial-controllers is not supported (hint: list them in controller.quorum.voters; voters \
                        can change later)"
                .to_owned());
        }
        let cluster = &settings.cluster;
        if self.standalone && (cluster.zookeeper.is_some() || !cluster.roles.controller) {
            return Err("--standalone is only for a controller of a Raft quorum (hint: omit the flag)".to_owned());
        }
        if self.standalone && cluster.voters.len() > 1 {
            return Err("--standalone does not match controller.quorum.voters, which lists other controllers (hint: \
                        omit the flag, or list them in controller.quorum.bootstrap.servers instead)"
                .to_owned());
        }
        if self.no_initial_controllers && is_sole_founder(settings) && cluster.voters.is_empty() {
            return Err(
                "--no-initial-controllers does not match the configuration, with which this node would create \
                        a cluster (hint: list the running controllers in controller.quorum.bootstrap.servers)"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

/// Prints the state of the log directories and returns the exit code.
fn info(settings: &BrokerSettings) -> u8 {
    let mut found = Vec::new();
    let mut problems = Vec::new();
    let mut first: Option<MetaProperties> = None;
    let mut dirs = storage_dirs(settings);
    dirs.sort();
    for dir in dirs {
        if !Path::new(&dir).is_dir() {
            let problem = if Path::new(&dir).exists() { "is not a directory" } else { "does not exist" };
            problems.push(format!("{dir} {problem}"));
            continue;
        }
        match format::read(Path::new(&dir)) {
            Ok(Some(meta)) => {
                let first = first.get_or_insert_with(|| meta.clone());
                if first.cluster_id != meta.cluster_id {
                    problems.push("Mismatched cluster IDs between storage directories.".to_owned());
                } else if first.node_id != meta.node_id {
                    problems.push("Mismatched node IDs between storage directories.".to_owned());
                }
            }
            Ok(None) => problems.push(format!("{dir} is not formatted.")),
            Err(why) => problems.push(why),
        }
        found.push(dir);
    }
    print_list("log directory", "log directories", &found);
    if let Some(MetaProperties { cluster_id, node_id, directory_id }) = first {
        let id = printable(&cluster_id);
        println!("Found metadata: {{cluster.id={id}, directory.id={directory_id}, node.id={node_id}, version=1}}\n");
    }
    print_list("problem", "problems", &problems);
    if problems.is_empty() { 0 } else { FAILED }
}

fn print_list(singular: &str, plural: &str, items: &[String]) {
    if !items.is_empty() {
        println!("Found {}:", if items.len() == 1 { singular } else { plural });
        items.iter().for_each(|item| println!("  {}", printable(item)));
        println!();
    }
}
