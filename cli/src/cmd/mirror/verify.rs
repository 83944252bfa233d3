//! `kq mirror verify`.

use super::settings::{SourceArgs, source_client};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::{Failure, Kind};
use kq_client::admin::mirror::find_mirror;
use kq_client::admin::mirror::state::{MirrorState, Severity};
use kq_client::procedures::mirror::source::connect;
use kq_client::procedures::mirror::verify::{Verified, verify};
use serde_json::json;

/// Compare the copied records with the source's; exit with 3 if they differ, and with 10 if a copy has failed or is missing
#[derive(clap::Args, Debug)]
#[command(after_help = "This machine reads both clusters, and compares the offsets that both have: keys, values, \
         headers, timestamps and transaction markers. In a compacted topic, a record that only one side still has is \
         counted and is not a difference.\n\nExamples:\n  kq mirror verify old\n  kq mirror verify old --sample 100\n  \
         kq mirror verify old -t orders --from-config client.properties")]
pub(crate) struct Args {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    /// Compare only this topic; can be repeated
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Compare only N batches of each partition, spread evenly from the first to the last
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    sample: Option<u32>,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

const COLUMNS: &[Column<Verified>] = &[
    Column::new("topic", "string: topic name", |v| json!(v.partition.0)),
    Column::new("partition", "integer: partition index", |v| json!(v.partition.1)),
    Column::new("start", "integer: the first offset that both sides have", |v| json!(v.range.start)),
    Column::new("end", "integer: the offset after the last one that both sides have", |v| json!(v.range.end)),
    Column::new("records", "integer: equal records, with markers and aborted records", |v| json!(v.counts.records)),
    Column::new("compacted", "integer: records that only one side still has", |v| json!(v.counts.compacted)),
    Column::wide("earlier", "integer: the source's offsets before the copy's log start", |v| json!(v.earlier)),
    Column::new("not_copied", "integer: the source's offsets after the end of the copy", |v| json!(v.later)),
    Column::new("result", "string: equal, different, or the name of the error", |v| {
        json!(match (&v.difference, &v.failure) {
            (Some(_), _) => "different",
            (None, Some(failure)) => failure.code.as_str(),
            (None, None) => "equal",
        })
    }),
    Column::wide("difference", "string or null: the first difference", |v| json!(v.difference)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mirror = find_mirror(&mut kafka, &args.name)?;
    if mirror.state == MirrorState::Reversed {
        return Err(Failure::new(
            "MIRROR_REVERSED",
            format!("mirror {} was reversed, so its source has the copy", mirror.name),
        )
        .hint(format!("run this command with -b {}", mirror.source())));
    }
    let uncopied = mirror.uncopied(&args.topics);
    let selected = mirror.select(&args.topics);
    if !selected.as_ref().is_ok_and(|topics| !topics.is_empty()) {
        check_copied(&mirror.name, uncopied.clone())?;
    }
    let topics = selected?;
    if topics.is_empty() {
        return Err(Failure::new("NO_TOPICS", format!("mirror {} has no topics to compare", mirror.name))
            .hint(format!("`kq mirror status {}` shows its problems", mirror.name)));
    }
    let servers = args.source.from.as_deref().unwrap_or(mirror.source());
    let mut source = source_client(ui, servers, args.source.from_config.as_deref(), args.common.timeout.get())?;
    connect(&mut source, &mirror)?;
    let results = verify(&mut kafka, &mut source, &*ui, &topics, args.sample)?;
    ui.rows(COLUMNS, &results)?;
    ui.flush()?;
    let earlier = results.iter().filter(|result| result.earlier > 0).count();
    if earlier > 0 {
        ui.warn(format!("in {earlier} partition(s), the source has records before the copy's log start; see -o wide"));
    }
    let later: i64 = results.iter().map(|result| result.later).sum();
    if later > 0 {
        ui.note(format!("{later} offsets of the source are not in the copy, and were not compared"));
    }
    // Equal records do not show that copying goes on, or that every topic has a copy.
    for finding in mirror.findings(&topics).iter().filter(|finding| finding.severity != Severity::Warning) {
        if !uncopied.contains(&finding.text()) {
            ui.warn(finding.text());
        }
    }
    let differences: Vec<String> = results
        .iter()
        .filter_map(|v| Some(format!("{}-{}: {}", v.partition.0, v.partition.1, v.difference.as_ref()?)))
        .collect();
    let count = results.len();
    if !differences.is_empty() {
        uncopied.iter().for_each(|reason| ui.warn(reason));
        let message = format!("{} of {count} partitions differ from the source", differences.len());
        return Err(Failure { kind: Kind::Preflight, causes: differences, ..Failure::new("COPY_DIFFERS", message) });
    }
    check_copied(&mirror.name, uncopied)?;
    Failure::of_many(results.into_iter().filter_map(|result| result.failure).collect(), count)
}

fn check_copied(mirror: &str, uncopied: Vec<String>) -> Result<(), Failure> {
    if uncopied.is_empty() {
        return Ok(());
    }
    let failure =
        Failure::new("MIRROR_UNHEALTHY", format!("mirror {mirror} has copies that have failed or are missing"));
    Err(Failure { kind: Kind::OverLimit, causes: uncopied, ..failure })
}
