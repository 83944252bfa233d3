//! `kq quorum`: inspects and changes the metadata quorum.

mod change;

use super::{Ctx, perform};
use crate::args::CommonArgs;
use crate::output::{Column, OutputSchema, Ui, section};
use clap::Subcommand;
use kq_cli_base::failure::Failure;
use kq_client::admin::quorum::{self, Member, Summary};
use kq_client::connection::{Kafka, host_port};
use serde_json::json;

/// Subcommands of `kq quorum`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Status(StatusArgs),
    Add(change::AddArgs),
    Remove(change::RemoveArgs),
    Transfer(change::TransferArgs),
}

/// Show the metadata quorum's leader and the replication progress of its members
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq quorum status")]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub common: CommonArgs,
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Status(args) => {
                perform("quorum.status", args.common.settings(), status_schema(), |ui| status(ui, ctx, &args))
            }
            Verb::Add(args) => {
                perform("quorum.add", args.common.settings(), change::schema(), |ui| change::add(ui, ctx, &args))
            }
            Verb::Remove(args) => {
                perform("quorum.remove", args.common.settings(), change::schema(), |ui| change::remove(ui, ctx, &args))
            }
            Verb::Transfer(args) => perform("quorum.transfer", args.common.settings(), change::schema(), |ui| {
                change::transfer(ui, ctx, &args)
            }),
        }
    }
}

const SUMMARY: &[Column<Summary>] = &[
    Column::new("backend", "string: metadata backend: quorum (these nodes) or zookeeper", |s| {
        json!(if s.zookeeper_message.is_some() { "zookeeper" } else { "quorum" })
    }),
    Column::new("leader", "integer: id of the leader; -1 if there is none", |s| json!(s.leader)),
    Column::new("epoch", "integer: leader epoch", |s| json!(s.epoch)),
    Column::new("high_watermark", "integer: offset below which all records are committed", |s| json!(s.high_watermark)),
    Column::new("voters", "integer: number of voters", |s| json!(s.voters)),
];

const MEMBERS: &[Column<Member>] = &[
    Column::new("id", "integer: node id", |m| json!(m.id)),
    Column::new("role", "string: leader, follower, or observer (does not vote)", |m| json!(m.role)),
    Column::new("log_end", "integer or null: log end offset; null if the leader does not know it", |m| json!(m.end)),
    Column::new("lag", "integer or null: number of records behind the leader; null if the member is down", |m| {
        json!(m.lag)
    }),
    Column::new("address", "string or null: address of the controller listener", |m| {
        json!(m.listener.as_ref().map(|(_, host, port)| host_port(host, *port)))
    }),
    Column::wide("directory", "string or null: id of the metadata log directory", |m| {
        json!((!m.directory.is_zero()).then(|| m.directory.to_text()))
    }),
    Column::new("state", "string or null: up, or down if the leader has lost contact; null before Kafka 3.3", |m| {
        json!(m.is_up.map(|is_up| if is_up { "up" } else { "down" }))
    }),
    Column::new("last_contact_ms", "integer or null: time since the last contact; null if this leader had none", |m| {
        json!(m.silent_ms)
    }),
];

fn status_schema() -> OutputSchema {
    OutputSchema::sections(&[section("summary", SUMMARY, &[]), section("members", MEMBERS, &[])])
}

fn status(ui: &mut Ui, ctx: &Ctx, args: &StatusArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (summary, members) = quorum::describe_with_short_timeout(&mut kafka)?;
    for words in summary.iter().filter_map(|summary| summary.zookeeper_message.as_deref()) {
        ui.note(words);
    }
    for member in members.iter().filter(|member| member.is_down_voter()) {
        ui.warn(format!("voter {} is down, but counts toward the quorum size", member.id));
    }
    ui.sections(&[section("summary", SUMMARY, &summary), section("members", MEMBERS, &members)])
}

/// Like [`quorum::has_leader`], but warns if there is no leader, because brokers then serve stale metadata.
pub(crate) fn check_leader(ui: &Ui, kafka: &mut Kafka) -> bool {
    let led = quorum::has_leader(kafka);
    if !led && quorum::uses_zookeeper(kafka) {
        ui.warn(format!("{}, so this information may be stale", quorum::NO_ZOOKEEPER_CONTROLLER));
    } else if !led {
        ui.warn("the metadata quorum has no leader, so this information may be stale; see `kq quorum status`");
    }
    led
}
