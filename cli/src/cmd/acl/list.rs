//! `kq acl list`.

use super::{COLUMNS, ResourceArgs, Row};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui, without_result};
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::acls_of;
use kq_client::admin::acls::grant::{parse_principal, why_unmatched};
use kq_client::connection::To;

/// List ACLs
#[derive(clap::Args, Debug)]
#[command(after_help = "With principals or resources, lists the ACLs that apply to them, including wildcard and \
         prefixed ones.\n\nExamples:\n  kq acl list\n  kq acl list alice\n  kq acl list --topic orders -o json")]
pub(crate) struct Args {
    /// Only ACLs that apply to these principals: a user's name, or TYPE:NAME
    #[arg(value_name = "PRINCIPAL", value_parser = parse_principal)]
    principals: Vec<String>,
    #[command(flatten)]
    resources: ResourceArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(without_result(COLUMNS))
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut acls = acls_of(&mut kafka, &args.principals)?;
    let resources = args.resources.get();
    if !resources.is_empty() {
        acls.retain(|acl| resources.iter().any(|(kind, name)| *kind == acl.kind && acl.covers(name)));
    }
    let rows: Vec<Row> = acls.into_iter().map(|acl| Row { acl, result: "exists" }).collect();
    ui.rows(without_result(COLUMNS), &rows)?;
    if kafka.link(To::Any)?.is_kqd() {
        ui.flush()?;
        for Row { acl, .. } in &rows {
            if let Some(why) = why_unmatched(acl) {
                ui.warn(format!("{acl} has no effect: {why}"));
            }
        }
    }
    if rows.is_empty() && ui.is_for_people() {
        ui.note("no ACLs found");
    }
    Ok(())
}
