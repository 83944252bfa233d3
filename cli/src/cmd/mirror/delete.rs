//! `kq mirror delete`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq::api::alter_mirror::MirrorAction;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::ValidateOnly;
use kq_client::admin::mirror::{Change, alter_mirror, find_mirror};
use serde_json::json;

/// Delete a mirror and its credentials. Its topics, offsets and ACLs stay
#[derive(clap::Args, Debug)]
#[command(after_help = "A mirror with read-only topics is not deleted: promote them, fail over, or exclude and \
         delete them.\n\nExamples:\n  kq mirror delete old")]
pub(crate) struct Args {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<(String, &str)>] = &[
    Column::new("mirror", "string: the mirror's name", |r| json!(r.0)),
    Column::new("result", "string: deleted, or planned (--dry-run)", |r| json!(r.1)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    find_mirror(&mut kafka, &args.name)?;
    alter_mirror(&mut kafka, &args.name, MirrorAction::Delete, &Change::default(), ValidateOnly::Yes)?;
    if args.change.dry_run {
        return ui.rows(COLUMNS, &[(args.name.clone(), "planned")]);
    }
    args.change.confirm_delete(ui, "mirror", std::slice::from_ref(&args.name), "its settings and credentials")?;
    kafka.reset_deadline();
    alter_mirror(&mut kafka, &args.name, MirrorAction::Delete, &Change::default(), ValidateOnly::No)?;
    ui.rows(COLUMNS, &[(args.name.clone(), "deleted")])
}
