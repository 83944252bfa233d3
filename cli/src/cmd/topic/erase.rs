//! `kq topic erase`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::client::set_aside::erase::Erasure;
use crate::client::topic_admin::delete::delete;
use crate::cmd::Ctx;
use crate::failure::Failure;
use crate::output::{Column, Ui};
use kq::types::TopicId;
use serde_json::json;
use std::time::Duration;

/// Permanently erase every copy of the records that were deleted from a topic
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Deletes what the brokers have set aside, the remote store's grace copies, and the contents of the \
    write-ahead logs. It includes deleted topics of this name. Every broker must be up. Waits 10 minutes unless you set \
    --timeout.\n\nExamples:\n  kq topic erase orders --delete-topic\n  kq topic trim orders --to end && kq topic erase orders"
)]
pub struct Args {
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
}

fn columns<'a>() -> [Column<Row<'a>>; 4] {
    [
        Column::new("topic", "string: topic name", |r| json!(r.topic)),
        Column::new("exists", "boolean: the topic remains, with the records that it has", |r| json!(r.exists)),
        Column::new("brokers", "integer: number of brokers that take part", |r| json!(r.brokers)),
        Column::new("result", "string: erased, or planned (--dry-run)", |r| json!(r.result)),
    ]
}

const WAIT: Duration = Duration::from_secs(600);

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(&columns(), &[]);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (topic, erasure) = (args.name.as_str(), Erasure::plan(&mut kafka, &args.name, args.delete_topic)?);
    let id = kafka.topic(topic).ok().map(|known| known.id);
    let deleted_id = id.filter(|_| args.delete_topic);
    let row = Row { topic, exists: id.is_some() && !args.delete_topic, brokers: erasure.brokers(), result: "planned" };
    if id.is_none() {
        ui.note(format!("no topic is named {topic}, so only the copies of deleted topics of that name are erased"));
    }
    if args.change.dry_run {
        return ui.rows(&columns(), &[row]);
    }
    let what = if deleted_id.is_some() { "topic" } else { "the deleted records of topic" };
    args.change.confirm(ui, &format!("erase {what} {topic}, so that no restore can bring them back?"))?;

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
