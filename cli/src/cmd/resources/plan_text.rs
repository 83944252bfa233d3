//! A plan as text for people, and as rows for programs.

use crate::output::{Column, OutputSchema, Ui, printable};
use kq_cli_base::failure::Failure;
use kq_client::resources::change::{Action, Change, Field};
use serde_json::json;

/// The number of failures that are printed in full.
const FAILURES_SHOWN_MAX: usize = 20;

/// The name, the sign and the colour of an action.
fn style(action: Action) -> (&'static str, char, u8) {
    match action {
        Action::Create => ("create", '+', 32),
        Action::Update => ("update", '~', 33),
        Action::Delete => ("delete", '-', 31),
        Action::Conflict => ("conflict", '!', 35),
    }
}

pub(crate) fn text(changes: &[Change], is_colored: bool) -> String {
    let mut text = String::new();
    for change in changes {
        let (_, sign, colour) = style(change.action);
        let loss = if change.deletes_records { " (DELETES RECORDS)" } else { "" };
        let title = format!("{sign} {} {}{loss}", change.kind.noun(), printable(&change.name));
        text += &if is_colored { format!("\x1b[{colour}m{title}\x1b[0m\n") } else { title + "\n" };
        let fields = change.fields.iter().map(|Field { name, before, after }| {
            let before = before.as_ref().map(|value| format!("{value} -> ")).unwrap_or_default();
            format!("{name}: {before}{}", after.as_deref().unwrap_or("(not set)"))
        });
        let lines = fields.chain(change.notes.iter().map(|note| format!("note: {note}")));
        text.extend(lines.map(|line| format!("    {}\n", printable(&line))));
    }
    text
}

/// Such as `2 to create, 1 to delete`.
pub(crate) fn summary(changes: &[Change]) -> String {
    let parts = [Action::Create, Action::Update, Action::Delete, Action::Conflict].into_iter().filter_map(|action| {
        let count = changes.iter().filter(|change| change.action == action).count();
        let word = if action == Action::Conflict { "in" } else { "to" };
        (count > 0).then(|| format!("{count} {word} {}", style(action).0))
    });
    parts.collect::<Vec<_>>().join(", ")
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(&columns())
}

/// The columns of a change and its result.
fn columns<'a>() -> Vec<Column<(&'a Change, &'a str)>> {
    let columns: [Column<(&'a Change, &'a str)>; 8] = [
        Column::new("action", "string: create, update, delete, or conflict (cannot be applied)", |r| {
            json!(style(r.0.action).0)
        }),
        Column::new("kind", "string: topic, group, user, acl, quota or schema", |r| json!(r.0.kind.noun())),
        Column::new("name", "string: the resource", |r| json!(r.0.name)),
        Column::new("fields", "array of objects: name, before and after; null if not set", |r| json!(r.0.fields)),
        Column::new("deletes_records", "boolean: whether it needs --allow-data-loss", |r| json!(r.0.deletes_records)),
        Column::new("notes", "array of strings: further consequences", |r| json!(r.0.notes)),
        Column::new("source", "string or null: FILE:LINE", |r| json!(r.0.at.as_ref().map(ToString::to_string))),
        Column::new("result", "string: planned, applied, or an error code", |r| json!(r.1)),
    ];
    columns.into()
}

/// Prints the changes unless the output is for people. The changes beyond `outcomes` were not attempted.
pub(crate) fn print_rows(ui: &mut Ui, changes: &[Change], outcomes: &[Result<(), Failure>]) -> Result<(), Failure> {
    let results = outcomes.iter().map(|outcome| outcome.as_ref().map_or_else(|failure| &*failure.code, |()| "applied"));
    let rows: Vec<_> = changes.iter().zip(results.chain(std::iter::repeat("planned"))).collect();
    if ui.is_for_people() { Ok(()) } else { ui.rows(&columns(), &rows) }
}

/// Prints the first failures. Those of one request often have the same message.
pub(crate) fn print_failures<'a>(ui: &Ui, failures: impl IntoIterator<Item = &'a Failure>) {
    let mut failures: Vec<&Failure> = failures.into_iter().collect();
    failures.dedup_by_key(|failure| &failure.message);
    failures.iter().take(FAILURES_SHOWN_MAX).for_each(|failure| ui.error(failure));
    if failures.len() > FAILURES_SHOWN_MAX {
        ui.note(format!("{} further errors are not shown", failures.len() - FAILURES_SHOWN_MAX));
    }
}
