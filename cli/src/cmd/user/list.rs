//! `kq user list`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_client::admin::users::{Credential, list_credentials};
use kq_client::connection::To;
use serde_json::json;

/// List the SCRAM credentials of all users
#[derive(clap::Args, Debug)]
#[command(after_help = "Users of PLAIN, OAUTHBEARER and client certificates are not stored in the cluster, and are \
         not listed.\n\nExamples:\n  kq user list\n  kq user list -o tsv | cut -f1 | uniq")]
pub(crate) struct Args {
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Credential>] = &[
    Column::new("user", "string: user name", |c| json!(c.user)),
    Column::new("mechanism", "string: SCRAM-SHA-256 or SCRAM-SHA-512", |c| json!(c.mechanism.name())),
    Column::new("iterations", "integer: iteration count of the password hash", |c| json!(c.iterations)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut credentials = list_credentials(&mut kafka, To::Any, None)?;
    credentials.shared_sort_by(|a, b| (&a.user, a.mechanism).cmp(&(&b.user, b.mechanism)));
    ui.rows(COLUMNS, &credentials)?;
    if credentials.is_empty() && ui.is_for_people() {
        ui.note("no users found");
    }
    Ok(())
}
