//! `kq mirror pause` and `kq mirror resume`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq::api::alter_mirror::MirrorAction;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::ValidateOnly;
use kq_client::admin::mirror::state::MirrorTopic;
use kq_client::admin::mirror::{Change, Skip, alter_mirror, find_mirror};
use kq_client::connection::Kafka;
use serde_json::json;

/// Stop copying for now. The topics stay read-only
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Resume before the source's retention deletes records that are not copied yet.\n\nExamples:\n  \
         kq mirror pause old\n  kq mirror pause old -t orders"
)]
pub(crate) struct PauseArgs {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    /// Pause only this topic; can be repeated
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Continue copying after a pause, or retry after a failure
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq mirror resume old\n  kq mirror resume old -t orders\n  kq mirror resume old \
         --skip orders:0:1500")]
pub(crate) struct ResumeArgs {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    /// Resume only this topic; can be repeated
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Resume this topic, and continue the partition at a later offset; can be repeated. The records before that offset
    /// are never copied
    #[arg(long = "skip", value_name = "TOPIC:PARTITION:OFFSET")]
    skips: Vec<Skip>,
    /// Do not ask for confirmation of --skip
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<(String, String)>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.0)),
    Column::new("state", "string: the topic's state after the change", |r| json!(r.1)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn pause(ui: &mut Ui, ctx: &Ctx, args: &PauseArgs) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    apply(ui, &mut kafka, &args.name, MirrorAction::Pause, &Change { topics: args.topics.clone(), ..Change::default() })
}

pub(crate) fn resume(ui: &mut Ui, ctx: &Ctx, args: &ResumeArgs) -> Result<(), Failure> {
    let mut topics: Vec<String> =
        args.topics.iter().chain(args.skips.iter().map(|skip| &skip.topic)).cloned().collect();
    topics.sort();
    topics.dedup();
    let change = Change { topics, skips: args.skips.clone(), ..Change::default() };
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if !args.skips.is_empty() && !args.yes {
        alter_mirror(&mut kafka, &args.name, MirrorAction::Resume, &change, ValidateOnly::Yes)?;
        ui.confirm(&format!("leave out the records before the given offset in {} partition(s)?", args.skips.len()))?;
        kafka.reset_deadline();
    }
    apply(ui, &mut kafka, &args.name, MirrorAction::Resume, &change)
}

fn apply(ui: &mut Ui, kafka: &mut Kafka, name: &str, action: MirrorAction, change: &Change) -> Result<(), Failure> {
    alter_mirror(kafka, name, action, change, ValidateOnly::No)?;
    let mirror = find_mirror(kafka, name)?;
    let row = |topic: &MirrorTopic| (topic.name.clone(), topic.state.to_string());
    let rows: Vec<(String, String)> = mirror.select(&change.topics)?.into_iter().map(row).collect();
    ui.rows(COLUMNS, &rows)
}
