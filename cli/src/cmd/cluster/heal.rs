//! `kq cluster heal`.

use super::fleet::connect_to_topology;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui, section};
use kq::api::heal_cluster::{DESCRIBE, HealClusterRequest, PAUSE, RESUME};
use kq_cli_base::failure::Failure;
use kq_client::admin::heal::{Move, Status, Wait, heal};
use serde_json::json;
use std::path::PathBuf;

/// Show, pause or resume the automatic moves of replicas
#[derive(clap::Args, Debug)]
#[command(after_help = "With self.healing.enable, the controller replaces the replicas of lost brokers and disks,
and relieves disks that are nearly full. A pause lets running moves finish.

Examples:
  kq cluster heal status
  kq cluster heal pause
  kq cluster heal resume")]
pub(crate) struct Args {
    /// One of status, pause and resume
    #[arg(value_enum, default_value_t = Action::Status, hide_possible_values = true)]
    action: Action,
    /// Connect to the brokers in this topology file
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap_server", help_heading = "Connection")]
    topology: Option<PathBuf>,
    #[command(flatten)]
    pub common: CommonArgs,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Action {
    Status,
    Pause,
    Resume,
}

const SUMMARY: &[Column<Status>] = &[
    Column::new("state", "string: off, paused, moving, waiting or idle", |s| json!(state(s).0)),
    Column::new("enabled", "boolean: the controller's self.healing.enable", |s| json!(s.is_enabled)),
    Column::new("paused", "boolean: an operator has paused self-healing", |s| json!(s.is_paused)),
    Column::new("hint", "string or null: the command that turns it on", |s| json!(state(s).1)),
];

const MOVES: &[Column<Move>] = &[
    Column::new("topic", "string: topic name", |m| json!(m.topic)),
    Column::new("partition", "integer: partition index", |m| json!(m.partition)),
    Column::new("from", "integer: broker that loses the replica", |m| json!(m.from)),
    Column::new("to", "integer: broker that gets the replica", |m| json!(m.to)),
    Column::new("bytes", "integer: estimated size when the move began", |m| json!(m.bytes)),
    Column::new("cause", "string: broker_down, dir_offline, dir_stalled, disk_usage or rack_spread", |m| {
        json!(m.cause)
    }),
];

const WAITING: &[Column<Wait>] = &[
    Column::new("broker", "integer: broker whose replicas should move", |w| json!(w.broker)),
    Column::new("cause", "string: as for a move", |w| json!(w.cause)),
    Column::new("replicas", "integer: replicas that wait; for disk_usage, the candidates", |w| json!(w.replicas)),
    Column::new("reason", "string: why they wait, such as delay, maintenance or no_broker", |w| json!(w.reason)),
    Column::new("detail", "string: the reason in words", |w| json!(w.detail)),
    Column::new("hint", "string: the next command", |w| json!(w.hint)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[
        section("summary", SUMMARY, &[]),
        section("moves", MOVES, &[]),
        section("waiting", WAITING, &[]),
    ])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let (mut kafka, _) = connect_to_topology(ui, ctx, &args.common, args.topology.as_deref())?;
    let action = match args.action {
        Action::Status => DESCRIBE,
        Action::Pause => PAUSE,
        Action::Resume => RESUME,
    };
    let status = heal(&mut kafka, &HealClusterRequest { action, ..Default::default() })?;
    let mut sections = vec![section("summary", SUMMARY, std::slice::from_ref(&status))];
    if !status.moves.is_empty() || !ui.is_for_people() {
        sections.push(section("moves", MOVES, &status.moves));
    }
    if !status.waits.is_empty() || !ui.is_for_people() {
        sections.push(section("waiting", WAITING, &status.waits));
    }
    ui.sections(&sections)
}

/// The name of the state, and the command that lets moves start.
fn state(status: &Status) -> (&'static str, Option<&'static str>) {
    match status {
        Status { is_enabled: false, .. } => ("off", Some("kq config set cluster self.healing.enable=true")),
        Status { is_paused: true, .. } => ("paused", Some("kq cluster heal resume")),
        _ if !status.moves.is_empty() => ("moving", None),
        _ if !status.waits.is_empty() => ("waiting", None),
        _ => ("idle", None),
    }
}
