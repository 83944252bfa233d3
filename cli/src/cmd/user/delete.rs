//! `kq user delete`.

use super::parse_mechanism;
use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::{CollectSet, SharedSort};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::tokens::tokens_warning;
use kq_client::admin::users::{delete_credentials, list_credentials, unknown_user};
use kq_client::connection::To;
use kq_config::security::Mechanism;
use serde_json::json;

/// Delete users' SCRAM credentials
#[derive(clap::Args, Debug)]
#[command(after_help = "ACLs, quotas and delegation tokens are kept. kqd closes the connections of a user who has no \
         credential left; Apache Kafka does not. Asks for confirmation; without a terminal, -y is \
         required.\n\nExamples:\n  kq user delete alice\n  kq user delete bob --mechanism SCRAM-SHA-256 -y")]
pub(crate) struct Args {
    /// User names
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Only the credential for this mechanism: SCRAM-SHA-256 or SCRAM-SHA-512
    #[arg(long, value_name = "NAME", value_parser = parse_mechanism)]
    mechanism: Option<Mechanism>,
    /// Do not fail if a user does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    user: String,
    mechanisms: Vec<Mechanism>,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("user", "string: user name", |r| json!(r.user)),
    Column::new("mechanisms", "array of strings: mechanisms of the deleted credentials", |r| {
        json!(r.mechanisms.iter().copied().map(Mechanism::name).collect::<Vec<_>>())
    }),
    Column::new("result", "string: deleted, absent, failed, or planned (--dry-run)", |r| json!(r.result)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut credentials = list_credentials(&mut kafka, To::Any, None)?;
    credentials.retain(|credential| args.mechanism.is_none_or(|only| only == credential.mechanism));
    credentials.shared_sort_by_key(|credential| credential.mechanism);
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    for name in args.names.iter().collect_set() {
        let own = credentials.iter().filter(|credential| credential.user == *name);
        let mechanisms: Vec<Mechanism> = own.map(|credential| credential.mechanism).collect();
        if mechanisms.is_empty() && !args.if_exists {
            failures.push(unknown_user(name));
        }
        let result = if mechanisms.is_empty() { "absent" } else { "planned" };
        rows.push(Row { user: name.clone(), mechanisms, result });
    }
    let found: Vec<String> = rows.iter().filter(|row| !row.mechanisms.is_empty()).map(|row| row.user.clone()).collect();
    for warning in found.iter().filter_map(|user| tokens_warning(&mut kafka, user)) {
        ui.warn(warning);
    }
    if args.change.dry_run {
        ui.note("dry run: nothing was changed");
    } else if !found.is_empty() {
        let which = args.mechanism.map_or("SCRAM", Mechanism::name);
        args.change.confirm(ui, &format!("delete the {which} credentials of {}?", found.join(", ")))?;
        for row in rows.iter_mut().filter(|row| !row.mechanisms.is_empty()) {
            kafka.reset_deadline();
            let outcome = delete_credentials(&mut kafka, Bootstrap::Brokers, &row.user, &row.mechanisms);
            row.result = if outcome.is_ok() { "deleted" } else { "failed" };
            failures.extend(outcome.err());
        }
    }
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, rows.len())
}
