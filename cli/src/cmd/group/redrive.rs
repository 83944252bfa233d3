//! `kq group redrive`.

use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::procedures::redrive::{Position, Redrive, TopicSummary, Trust};
use serde_json::json;

/// Send a share group's dead letters back to their topic
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Each record is appended to its partition again, so every group that reads the topic receives it \
         again, not only this one. It is read from the topic, or else from the dead letter's copy, which has no \
         headers. The dead letters stay in their topic. The share group kq-redrive.GROUP stores the progress, so the \
         next run, also after an interruption, sends only the rest. Skipped dead letters stay available to a run with the flag that they need. Run one redrive per group at a time.\n\n\
         Examples:\n  kq group redrive workers --dry-run\n  kq group redrive workers -y\n  kq group redrive workers --letter 0:17,0:20"
)]
pub(crate) struct Args {
    /// The share group that gave the records up
    #[arg(value_name = "GROUP")]
    group: String,
    /// Send only the dead letters at these positions of the dead-letter topic; the others stay available
    #[arg(long = "letter", value_name = "PARTITION:OFFSET", value_delimiter = ',')]
    letters: Vec<Position>,
    /// Send this topic's records even if the group does not read it, or a copy does not match it (repeatable)
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Skip such dead letters of other topics instead of failing
    #[arg(long)]
    skip_unconfirmed: bool,
    /// Also send the records of aborted transactions, which come back as ordinary records
    #[arg(long)]
    include_aborted: bool,
    /// Also send the records that replace newer values of their keys in a compacted topic
    #[arg(long)]
    allow_data_loss: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    topic: String,
    summary: TopicSummary,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: the topic that the records came from", |r| json!(r.topic)),
    Column::new("records", "integer: records sent to it", |r| json!(r.summary.sent)),
    Column::new("without_headers", "integer: those of them that were taken from the dead letter's copy", |r| {
        json!(r.summary.without_headers)
    }),
    Column::new("duplicates", "integer: dead letters whose record was already sent", |r| json!(r.summary.duplicates)),
    Column::new("lost", "integer: dead letters without a copy whose original is gone", |r| json!(r.summary.lost)),
    Column::new("result", "string: sent, lost, nothing sent, or planned (--dry-run)", |r| json!(r.result)),
    Column::wide("skipped", "integer: dead letters that wait for --include-aborted or --allow-data-loss", |r| {
        json!(r.summary.aborted + r.summary.superseded)
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut redrive = Redrive::new(&mut kafka, &args.group)?;
    redrive.trust = Trust {
        topics: args.topics.clone(),
        skips_others: args.skip_unconfirmed,
        includes_aborted: args.include_aborted,
        overwrites: args.allow_data_loss,
    };
    if !args.letters.is_empty() {
        redrive.select(&mut kafka, &args.letters)?;
    }
    let planned = redrive.run(&mut kafka, true)?;
    let mut summaries = planned.topics;
    let skipped = planned.skipped;
    let has_letters = skipped > 0 || !summaries.is_empty();
    if skipped > 0 {
        ui.warn(format!("{skipped} unconfirmed dead letter(s) are skipped; a run with --topic sends them"));
    }
    if planned.passed > 0 {
        ui.warn(format!(
            "{} selected dead letter(s) are left out, because an earlier redrive has handled them; one that it skipped \
             needs its flag",
            planned.passed
        ));
    }
    for (topic, summary) in &summaries {
        warn(ui, topic, summary);
    }
    if !has_letters && args.letters.is_empty() {
        ui.note(format!("{} has no new dead letters of group {}", redrive.dead_letter_topic, args.group));
    }
    if !has_letters && !redrive.first_skipped(&mut kafka)?.is_empty() {
        ui.note("earlier runs have skipped some, which wait for --include-aborted or --allow-data-loss");
    }
    if !args.change.dry_run {
        if has_letters {
            let records: u64 = summaries.values().map(|summary| summary.sent).sum();
            args.change.confirm(ui, &format!("send {records} record(s) from {} again?", redrive.dead_letter_topic))?;
        }
        summaries = redrive.run(&mut kafka, false)?.topics;
    }
    let row = |(topic, summary): (String, TopicSummary)| {
        let result = match (summary.sent, summary.lost) {
            _ if args.change.dry_run => "planned",
            (0, 0) => "nothing sent",
            (0, _) => "lost",
            _ => "sent",
        };
        Row { topic, summary, result }
    };
    let rows: Vec<Row> = summaries.into_iter().map(row).collect();
    ui.rows(COLUMNS, &rows)?;

    let lost: u64 = rows.iter().map(|row| row.summary.lost).sum();
    if lost > 0 && !args.letters.is_empty() && !args.change.dry_run {
        let message = format!("the records of {lost} selected dead letter(s) are lost");
        return Err(Failure::new("RECORD_NOT_FOUND", message)
            .hint("set errors.deadletterqueue.copy.record.enable=true for the group, to keep copies from now on"));
    }
    Ok(())
}

fn warn(ui: &Ui, topic: &str, summary: &TopicSummary) {
    if summary.sent > 0 {
        ui.warn(format!("every group that reads {topic} receives the {} record(s) again", summary.sent));
    }
    if summary.aborted > 0 {
        let count = summary.aborted;
        ui.warn(format!("{count} record(s) of {topic} are skipped, because they belong, or may belong, to aborted transactions; --include-aborted sends them"));
    }
    if summary.superseded > 0 {
        ui.warn(format!(
            "{} record(s) are skipped, because they would replace newer values in the compacted topic {topic}; --allow-data-loss \
             sends them",
            summary.superseded
        ));
    }
    if summary.unidentified > 0 {
        ui.warn(format!(
            "{} dead letter(s) name only an offset; if {topic} has been recreated or restored since, other records may \
             be there (hint: set errors.deadletterqueue.copy.record.enable=true for the group)",
            summary.unidentified
        ));
    }
    if summary.lost > 0 {
        let name = |(partition, offset): &(i32, i64)| format!("{topic}-{partition} at offset {offset}");
        let mut names: Vec<String> = summary.first_lost.iter().map(name).collect();
        if summary.lost > names.len() as u64 {
            names.push("and others".to_owned());
        }
        ui.warn(format!(
            "{} record(s) cannot be sent, because they are gone and their dead letters have no copy: {}",
            summary.lost,
            names.join(", ")
        ));
    }
}
