//! `kafka-metadata-quorum.sh`: describes the metadata quorum, and adds and removes voters.

use super::admin::{self, print, print_fields};
use super::node_config;
use super::options::{self, ClusterOptions, ControllerOptions};
use super::partition_lists::join;
use crate::output::Ui;
use clap::{ArgGroup, Parser, Subcommand};
use kq_base::types::Uuid;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::quorum::{self, Member, MemberRole, Summary};
use kq_client::admin::voters::{self, Candidate};
use kq_client::connection::profile::Profiles;
use kq_client::connection::{Kafka, Settings, read_client_config};
use kq_config::{Entry, client};
use std::ffi::OsString;
use std::path::Path;

const HEADER: [&str; 7] =
    ["NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"];
/// Printed for an offset or a time that the leader does not know.
const UNKNOWN: i64 = -1;

/// Describes the metadata quorum, and adds and removes controllers
#[derive(Parser, Debug)]
#[command(name = "kafka-metadata-quorum.sh")]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    #[command(flatten)]
    controllers: ControllerOptions,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand, Debug)]
enum Action {
    /// Describe the quorum
    #[command(group(ArgGroup::new("view").required(true).args(["status", "replication"])))]
    Describe {
        /// A summary
        #[arg(long)]
        status: bool,
        /// The progress of each member
        #[arg(long)]
        replication: bool,
        /// Print the times of --replication as milliseconds ago
        #[arg(long, conflicts_with = "status")]
        human_readable: bool,
    },
    /// Make a running controller a voter. Run this on its host, with its configuration file as --command-config
    AddController {
        /// Print what would be done
        #[arg(long)]
        dry_run: bool,
    },
    /// Remove a voter
    RemoveController {
        /// The voter's node.id
        #[arg(short = 'i', long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
        controller_id: i32,
        /// The voter's directory id, as `describe --status` prints it
        #[arg(short = 'd', long, value_name = "ID", allow_hyphen_values = true, value_parser = parse_directory_id)]
        controller_directory_id: Uuid,
        /// Also unregister the controller
        #[arg(long)]
        unregister: bool,
        /// Print what would be done
        #[arg(long)]
        dry_run: bool,
    },
}

fn parse_directory_id(text: &str) -> Result<Uuid, &'static str> {
    Uuid::from_text(text).ok_or("a directory id has 22 characters of Base64")
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => admin::run(&[], |ui| run(ui, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let (cluster, bootstrap) = options.controllers.select(&options.cluster);
    match options.action {
        Action::Describe { status, human_readable, .. } => {
            let mut kafka = connect(ui, cluster.client()?, bootstrap)?;
            let (summaries, members) = quorum::describe(&mut kafka)?;
            let leader = members.iter().find(|member| summaries.iter().any(|summary| summary.leader == member.id));
            let (Some(summary), Some(leader)) = (summaries.first(), leader) else {
                return Err(Failure::new("NO_CONTROLLER", "the metadata quorum has no leader"));
            };
            summary.zookeeper_message.iter().for_each(|message| ui.note(message));
            if status {
                print_status(ui, kafka.cluster.id.as_deref().unwrap_or("null"), summary, leader, &members)
            } else {
                print_replication(ui, leader, &members, human_readable)
            }
        }
        Action::AddController { dry_run } => add(ui, cluster, bootstrap, dry_run),
        Action::RemoveController { controller_id: id, controller_directory_id: directory, unregister, dry_run } => {
            let mut kafka = if dry_run { None } else { Some(connect(ui, cluster.client()?, bootstrap)?) };
            if let Some(kafka) = &mut kafka {
                remove(kafka, id, directory)?;
            }
            let verb = if dry_run { "DRY RUN of removing" } else { "Removed" };
            print(ui, &format!("{verb} KRaft controller {id} with directory id {directory}"))?;
            if !unregister {
                return Ok(());
            }
            if let Some(kafka) = &mut kafka {
                voters::unregister(kafka, id)?;
            }
            let verb = if dry_run { "DRY RUN of unregistering" } else { "Unregistered" };
            print(ui, &format!("{verb} KRaft controller {id}"))
        }
    }
}

fn remove(kafka: &mut Kafka, id: i32, directory: Uuid) -> Result<(), Failure> {
    let (_, members) = quorum::describe(kafka)?;
    let is_named = |member: &&Member| member.id == id && member.directory == directory;
    let voter =
        members.iter().filter(is_named).find(|member| member.role != MemberRole::Observer).ok_or_else(|| {
            Failure::new("VOTER_NOT_FOUND", format!("no voter has id {id} and directory id {directory}"))
                .hint("`describe --status` lists the voters")
        })?;
    voters::remove(kafka, voter)
}

/// Connects to a broker, or to the active controller: a standby controller does not forward requests.
fn connect(ui: &Ui, mut kafka: Kafka, bootstrap: Bootstrap) -> Result<Kafka, Failure> {
    admin::connect(ui, &mut kafka, bootstrap)?;
    let active = kafka.cluster.controller.and_then(|id| kafka.cluster.brokers.get(&id));
    let Some(active) = active.filter(|_| bootstrap == Bootstrap::Controllers) else { return Ok(kafka) };
    let seeds = vec![(active.host.clone(), active.port)];
    let mut direct = Kafka::new(Settings { seeds, ..kafka.settings().clone() });
    direct.cluster.id = kafka.cluster.id.take();
    Ok(direct)
}

fn end_offset(member: &Member) -> i64 {
    member.end.unwrap_or(UNKNOWN)
}

fn endpoint((name, host, port): &(String, String, u16)) -> String {
    if host.contains(':') { format!("{name}://[{host}]:{port}") } else { format!("{name}://{host}:{port}") }
}

fn print_status(
    ui: &mut Ui,
    cluster_id: &str,
    summary: &Summary,
    leader: &Member,
    members: &[Member],
) -> Result<(), Failure> {
    let (observers, voters): (Vec<&Member>, Vec<&Member>) =
        members.iter().partition(|member| member.role == MemberRole::Observer);
    let slowest = voters.iter().copied().min_by_key(|voter| end_offset(voter)).unwrap_or(leader);
    let lag_ms = match leader.last_caught_up_ms.zip(slowest.last_caught_up_ms) {
        _ if slowest.id == leader.id => 0,
        Some((leader_ms, slowest_ms)) => leader_ms - slowest_ms,
        None => UNKNOWN,
    };
    let node = |member: &Member| {
        let directory = (!member.directory.is_zero()).then(|| format!(r#", "directoryId": "{}""#, member.directory));
        let endpoints =
            member.listener.as_ref().map(|listener| format!(r#", "endpoints": ["{}"]"#, endpoint(listener)));
        format!(r#"{{"id": {}{}{}}}"#, member.id, directory.unwrap_or_default(), endpoints.unwrap_or_default())
    };
    for (label, value) in [
        ("ClusterId:", cluster_id.to_owned()),
        ("LeaderId:", summary.leader.to_string()),
        ("LeaderEpoch:", summary.epoch.to_string()),
        ("HighWatermark:", summary.high_watermark.to_string()),
        ("MaxFollowerLag:", (end_offset(leader) - end_offset(slowest)).to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", format!("[{}]", join(voters.into_iter().map(node), ", "))),
        ("CurrentObservers:", format!("[{}]", join(observers.into_iter().map(node), ", "))),
    ] {
        print(ui, &format!("{label:<24}{value}"))?;
    }
    Ok(())
}

fn print_replication(ui: &mut Ui, leader: &Member, members: &[Member], is_relative: bool) -> Result<(), Failure> {
    let time = |timestamp: Option<i64>| match timestamp {
        Some(ms) if is_relative => format!("{} ms ago", (now_ms() - ms).max(0)),
        _ => timestamp.unwrap_or(UNKNOWN).to_string(),
    };
    let mut rows = vec![HEADER.map(String::from)];
    for (role, status) in
        [(MemberRole::Leader, "Leader"), (MemberRole::Follower, "Follower"), (MemberRole::Observer, "Observer")]
    {
        rows.extend(members.iter().filter(|member| member.role == role).map(|member| {
            [
                member.id.to_string(),
                member.directory.to_text(),
                end_offset(member).to_string(),
                (end_offset(leader) - end_offset(member)).to_string(),
                time(member.last_fetch_ms),
                time(member.last_caught_up_ms),
                status.to_owned(),
            ]
        }));
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    for row in &rows {
        let cells = row.iter().enumerate().map(|(column, cell)| format!("{cell:<size$}", size = width(column)));
        // Kafka ends the last cell with a tab too.
        print_fields(ui, &cells.chain([String::new()]).collect::<Vec<_>>())?;
    }
    Ok(())
}

fn add(ui: &mut Ui, mut cluster: ClusterOptions, bootstrap: Bootstrap, dry_run: bool) -> Result<(), Failure> {
    let Some(path) = cluster.command_config.take() else {
        return Err(Failure::usage("add-controller needs the new controller's configuration file as --command-config"));
    };
    let candidate = read_candidate(&path).map_err(|why| Failure::usage(format!("{}: {why}", path.display())))?;
    let Candidate { id, directory, listener } = &candidate;
    let subject = format!("controller {id} with directory id {directory} and endpoints: {}", endpoint(listener));
    if dry_run {
        return print(ui, &format!("DRY RUN of adding {subject}"));
    }
    // The file also holds the client's settings. A broker's compression.type has other values than a client's.
    let entries = read_client_config(&path)?;
    let is_for_client =
        |entry: &&Entry| client::is_known(&entry.key) && entry.key != kq_config::declared!(Client, "compression.type");
    let properties: Vec<(&str, &str)> =
        entries.iter().filter(is_for_client).map(|entry| (entry.key.as_str(), entry.value.as_str())).collect();
    let settings = Settings::resolve_with(&cluster.connect_args()?.sources(), &properties, None, &Profiles::default())?;
    let mut kafka = connect(ui, Kafka::new(settings), bootstrap)?;
    voters::add(&mut kafka, candidate)?;
    print(ui, &format!("Added {subject}"))
}

/// Reads a controller's identity from its configuration file and its metadata directory.
fn read_candidate(config: &Path) -> Result<Candidate, String> {
    let settings = node_config::load(config)?;
    let cluster = &settings.cluster;
    let (Some(listener), Some((host, port))) = (cluster.controller_listeners.first(), &cluster.controller_address)
    else {
        return Err("this is not the configuration of a controller".into());
    };
    let dirs = kqd::storage_dirs(&settings);
    let dir = &dirs[0];
    let meta = kqd::format::read(Path::new(dir))?
        .ok_or_else(|| format!("{dir} is not formatted: start the controller first, and run this on its host"))?;
    let listener = (listener.name.clone(), host.clone(), *port);
    Ok(Candidate { id: settings.node_id, directory: meta.directory_id, listener })
}
