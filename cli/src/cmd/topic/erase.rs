//! `kq topic erase`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, Format, OutputSchema, Section, Ui, fitted_table, section};
use kq_base::types::TopicId;
use kq_cli_base::failure::Failure;
use kq_client::admin::topics::delete::delete;
use kq_client::procedures::set_aside::erase::Erasure;
use kq_client::procedures::set_aside::erased::Item;
use serde_json::json;
use std::time::Duration;

/// Permanently erase every copy of the records that were deleted from a topic
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Deletes what the brokers have set aside, the remote store's grace copies, and the contents of the \
    write-ahead logs. It includes deleted topics of this name. Every broker must be up. Waits 10 minutes unless you set \
    --timeout.\n\nExamples:\n  kq topic erase orders --delete-topic\n  kq topic trim orders --to end && kq topic erase orders"
)]
pub(crate) struct Args {
    /// Topic name
    #[arg(value_name = "NAME")]
    name: String,
    /// Delete the topic first, so that all of its records are erased
    #[arg(long)]
    delete_topic: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row<'a> {
    topic: &'a str,
    exists: bool,
    brokers: usize,
    result: &'static str,
    /// Filled in only for a dry run.
    items: &'a [Item],
}

fn columns<'a>() -> [Column<Row<'a>>; 4] {
    [
        Column::new("topic", "string: topic name", |r| json!(r.topic)),
        Column::new("exists", "boolean: the topic remains, with the records that it has", |r| json!(r.exists)),
        Column::new("brokers", "integer: number of brokers that take part", |r| json!(r.brokers)),
        Column::new("result", "string: erased, or planned (--dry-run)", |r| json!(r.result)),
    ]
}

/// The fields of a dry run in JSON and YAML.
fn plan_columns<'a>() -> Vec<Column<Row<'a>>> {
    let listing: [Column<Row<'a>>; 2] = [
        Column::new("complete", "boolean (--dry-run, JSON and YAML): no item has the kind unknown", |r| {
            json!(!r.items.iter().any(Item::is_unknown))
        }),
        Column::new(
            "destroys",
            "array (--dry-run, JSON and YAML): objects with kind, broker, topic_id, partition, first_offset, \
            last_offset, size_bytes and detail",
            |r| item_section(r.items).to_json(),
        ),
    ];
    columns().into_iter().chain(listing).collect()
}

const ITEMS: &[Column<Item>] = &[
    Column::new("kind", "string: the kind of copy", |i| json!(i.kind)),
    Column::new("broker", "integer or null: broker id", |i| json!(i.broker)),
    Column::new("topic_id", "string or null: topic id", |i| json!(i.topic_id.map(|id| id.to_text()))),
    Column::new("partition", "integer or null: partition number", |i| json!(i.partition)),
    Column::new("first_offset", "integer or null: first offset", |i| json!(i.offsets.clone().next())),
    Column::new("last_offset", "integer or null: last offset", |i| json!(i.offsets.clone().next_back())),
    Column::new("size_bytes", "integer or null: size of the records", |i| json!(i.bytes)),
    Column::new("detail", "string: description", |i| json!(i.detail)),
];

const WAIT: Duration = Duration::from_secs(600);

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(&plan_columns())
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let topic = args.name.as_str();
    let erasure = Erasure::plan(&mut kafka, &args.name, args.delete_topic)?;
    let id = kafka.topic(topic).ok().map(|known| known.id);
    let deleted_id = id.filter(|_| args.delete_topic);
    let row = Row {
        topic,
        exists: id.is_some() && !args.delete_topic,
        brokers: erasure.brokers(),
        result: "planned",
        items: &[],
    };
    if id.is_none() {
        ui.note(format!("no topic is named {topic}, so only the copies of deleted topics of that name are erased"));
    }
    if args.change.dry_run {
        let items = erasure.list(&mut kafka, deleted_id);
        return print_plan(ui, Row { items: &items, ..row });
    }

    if !args.change.yes && ui.can_prompt() {
        let items = erasure.list(&mut kafka, deleted_id);
        ui.note_lines(item_table(&items));
        warn_if_incomplete(ui, &items);
    }
    let what = if deleted_id.is_some() { "topic" } else { "the deleted records of topic" };
    args.change.confirm(ui, &format!("erase {what} {topic}, so that no restore can bring them back?"))?;

    kafka.reset_deadline();
    if deleted_id.is_some() {
        Failure::of_many(delete(&mut kafka, std::slice::from_ref(&args.name), true)?.1, 1)?;
    }
    erasure.complete(&mut kafka, deleted_id.unwrap_or(TopicId::ZERO), args.common.timeout.get().unwrap_or(WAIT))?;
    if row.exists {
        ui.note(
            "deleted records that share a segment with remaining ones stay in it, until that segment is deleted too",
        );
    }
    ui.rows(&columns(), &[Row { result: "erased", ..row }])
}

fn print_plan(ui: &mut Ui, row: Row<'_>) -> Result<(), Failure> {
    let items = row.items;
    warn_if_incomplete(ui, items);
    match ui.format() {
        Format::Json | Format::Yaml | Format::Schema => ui.rows(&plan_columns(), &[row]),
        Format::Table | Format::Wide => {
            ui.rows(&columns(), &[row])?;
            ui.text(&format!("\n{}", item_table(items)))
        }
        // Scripts expect one line, so the list goes to stderr.
        Format::Tsv => {
            ui.note_lines(item_table(items));
            ui.rows(&columns(), &[row])
        }
    }
}

fn item_section(items: &[Item]) -> Section {
    section("", ITEMS, items)
}

fn item_table(items: &[Item]) -> String {
    format!("The erasure destroys:\n{}", fitted_table(&item_section(items), false, false, std::io::stderr()))
}

fn warn_if_incomplete(ui: &Ui, items: &[Item]) {
    if let Some(item) = items.iter().find(|item| item.is_unknown()) {
        ui.warn(format!("the erasure may destroy more than is listed: {}", item.detail));
    }
}
