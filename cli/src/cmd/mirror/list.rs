//! `kq mirror list`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::mirror::list_mirrors;
use kq_client::admin::mirror::state::Mirror;
use serde_json::{Value, json};

/// List the mirrors of this cluster
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq mirror list\n  kq mirror list -o wide")]
pub(crate) struct Args {
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Milliseconds as seconds with one decimal place.
pub(crate) fn seconds(ms: Option<i64>) -> Value {
    json!(ms.map(|ms| (ms as f64 / 100.0).round() / 10.0))
}

pub(crate) const MIRRORS: &[Column<Mirror>] = &[
    Column::new("mirror", "string: the mirror's name", |m| json!(m.name)),
    Column::new("state", "string: mirroring, paused, stopped, fenced or reversed", |m| json!(m.state)),
    Column::new("source", "string: the source's bootstrap servers", |m| json!(m.source())),
    Column::new("topics", "integer: number of topics, including stopped ones", |m| json!(m.topics.len())),
    Column::new("groups", "integer: groups whose offsets are copied", |m| json!(m.groups)),
    Column::new("lag", "integer or null: offsets left to copy", |m| json!(m.lag())),
    Column::new("lag_s", "number or null: seconds that the slowest partition is behind", |m| seconds(m.lag_ms())),
    Column::new("bytes_per_s", "integer: the current rate", |m| json!(m.bytes_per_second)),
    Column::new("problems", "integer: reasons why something is not copied", |m| json!(m.problem_count())),
    Column::wide("contact_s", "number or null: longest time since the source answered a partition's fetch", |m| {
        seconds(m.contact_age_ms())
    }),
    Column::wide("topic_sync_s", "number or null: seconds since the source's topics were read", |m| {
        seconds(m.topic_sync_age_ms)
    }),
    Column::wide("group_sync_s", "number or null: seconds since the source's group offsets were read", |m| {
        seconds(m.group_sync_age_ms)
    }),
    Column::wide("acls", "integer: ACLs that the mirror has created", |m| json!(m.acls)),
    Column::wide("source_cluster_id", "string or null: null until the source has been reached", |m| {
        json!(m.source_cluster_id)
    }),
    Column::wide("promotion_step", "string or null: what a promotion waits for", |m| json!(m.promotion_step)),
    Column::wide("settings", "object: the settings that were set", |m| json!(m.settings)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(MIRRORS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mirrors = list_mirrors(&mut ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?)?;
    ui.rows(MIRRORS, &mirrors)
}
