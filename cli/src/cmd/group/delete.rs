//! `kq group delete`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::delete_groups;
use kq_client::admin::groups::describe::describe_any_groups;
use kq_client::connection::coordinator::explain;
use kq_client::state_enum;
use serde_json::json;

/// Delete groups and their offsets
#[derive(clap::Args, Debug)]
#[command(after_help = "A group with members is not deleted. Asks for confirmation; without a terminal, -y is \
         required.\n\nExamples:\n  kq group delete billing\n  kq group delete -y test-1 test-2")]
pub(crate) struct Args {
    /// Group ids
    #[arg(required_unless_present = "more", value_name = "GROUP")]
    groups: Vec<String>,
    /// Group id, for compatibility with kafka-consumer-groups.sh
    #[arg(long = "group", value_name = "GROUP", hide = true)]
    more: Vec<String>,
    /// Do not fail if a group does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

state_enum! {
    /// The result for one group. `Other` holds the code of a failure.
    pub enum Outcome {
        Deleted = "deleted",
        Absent = "absent",
        /// A dry run found that the group can be deleted.
        Empty = "empty",
        /// A dry run found that the group has members.
        Active = "active",
    }
}

struct Row {
    group: String,
    result: Outcome,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("group", "string: group id", |r| json!(r.group)),
    Column::new(
        "result",
        "string: deleted, absent (--if-exists), empty or active (--dry-run), or the Kafka error name",
        |r| json!(r.result),
    ),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let groups: Vec<String> = args.groups.iter().chain(&args.more).cloned().collect();
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let results: Vec<(String, Result<Outcome, Failure>)> = if args.change.dry_run {
        let mut results = describe_any_groups(&mut kafka, &groups)?;
        let one = |group: &String| {
            let found = results.remove(group)?;
            Some((group.clone(), found.map(|found| if found.is_inactive() { Outcome::Empty } else { Outcome::Active })))
        };
        groups.iter().filter_map(one).collect()
    } else {
        args.change.confirm_delete(ui, "group", &groups, "all offsets")?;
        kafka.reset_deadline();
        let mut results = delete_groups(&mut kafka, &groups)?;
        let one = |group: &String| Some((group.clone(), results.remove(group)?.map(|()| Outcome::Deleted)));
        groups.iter().filter_map(one).collect()
    };
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    for (group, result) in results {
        let result = match result {
            Ok(Outcome::Active) => {
                failures.push(explain(ErrorCode::NonEmptyGroup, format!("group {group}"), None));
                Outcome::Active
            }
            Ok(outcome) => outcome,
            Err(failure) if failure.is(ErrorCode::GroupIdNotFound) && args.if_exists => Outcome::Absent,
            Err(failure) => {
                let code = failure.code.clone();
                failures.push(failure);
                Outcome::Other(code)
            }
        };
        rows.push(Row { group, result });
    }
    ui.rows(COLUMNS, &rows)?;
    Failure::of_many(failures, rows.len())
}
