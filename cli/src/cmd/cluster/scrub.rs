//! `kq cluster scrub`.

use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui, section};
use kq::api::scrub_logs::RangeState;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::wait::Wait;
use kq_client::connection::Kafka;
use kq_client::procedures::scrub::{Finding, Scrub};
use serde_json::json;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Check stored records for damage now, and repair it from other replicas or the bucket
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Reads at full speed. The brokers continue if the command is interrupted.\n\nExit codes: 0 no damage \
         remains, 10 damage remains, 1 a broker was not checked, 124 not finished within --timeout.\n\nExamples:\n  \
         kq cluster scrub\n  kq cluster scrub --broker 2\n  kq cluster scrub --topic orders --give-up"
)]
pub(crate) struct Args {
    /// Check only this topic
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Check only this broker
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Accept the loss of records that no source can repair, so that readers get past them
    #[arg(long)]
    give_up: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

const SUMMARY: &[Column<Scrub>] = &[
    Column::new("brokers", "integer: number of brokers that were checked", |s| {
        json!(s.brokers.values().filter(|broker| broker.failure.is_none()).count())
    }),
    Column::new("checked_bytes", "integer: bytes read", |s| json!(checked_bytes(s))),
    Column::new("found", "integer: damaged ranges", |s| json!(s.findings().count())),
    Column::new("repaired", "integer: ranges that are repaired or replaced", |s| {
        json!(count(s, |state| matches!(state, RangeState::Repaired | RangeState::Replaced)))
    }),
    Column::new("left", "integer: ranges that are still damaged", |s| json!(count(s, RangeState::is_damaged))),
];

const RANGES: &[Column<Finding>] = &[
    Column::new("broker", "integer: broker id", |f| json!(f.broker)),
    Column::new("topic", "string: topic name", |f| json!(f.topic)),
    Column::new("partition", "integer: partition number", |f| json!(f.partition)),
    Column::new("first_offset", "integer: first damaged offset", |f| json!(f.offsets.start)),
    Column::new("last_offset", "integer: last damaged offset", |f| json!(f.offsets.end.saturating_sub(1))),
    Column::new(
        "state",
        "string: repaired, replaced, deleted, given-up, repairing, waiting, mismatched or no-copy",
        |f| json!(f.state.describe().0),
    ),
    Column::new("detail", "string: what the state means", |f| json!(f.state.describe().1)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[section("summary", SUMMARY, &[]), section("ranges", RANGES, &[])])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let timeout = args.common.timeout.get();
    let mut kafka = ctx.kafka(ui, &args.common.connect, timeout)?;
    let mut scrub = Scrub::plan(&mut kafka, args.topic.as_deref(), args.broker)?;
    follow(ui, &mut kafka, &mut scrub, &[], timeout);
    let lost: Vec<Finding> = scrub.findings().filter(|finding| finding.state.can_be_given_up()).cloned().collect();
    if args.give_up && !lost.is_empty() && !scrub.is_busy() {
        ui.warn("if a range holds a transaction marker, its loss can make aborted records visible");
        if !args.yes {
            for Finding { broker, topic, partition, offsets, state } in &lost {
                let first = offsets.start;
                let last = offsets.end.saturating_sub(1);
                let detail = state.describe().1;
                ui.warn(format!("{topic}-{partition} on broker {broker}, offsets {first} to {last}: {detail}"));
            }
            ui.confirm(&format!("permanently discard the records in {} damaged range(s)?", lost.len()))?;
        }
        follow(ui, &mut kafka, &mut scrub, &lost, timeout);
    }
    show(ui, std::slice::from_ref(&scrub))?;
    verdict(ui, &scrub)
}

/// Polls until the pass and the repairs have ended, or the time is up.
fn follow(ui: &Ui, kafka: &mut Kafka, scrub: &mut Scrub, lost: &[Finding], timeout: Option<Duration>) {
    let wait = Wait::every(POLL_INTERVAL).within(timeout);
    scrub.poll(kafka, lost);
    let mut bar = None;
    while scrub.is_busy() && wait.next_attempt() {
        scrub.poll(kafka, &[]);
        let total = scrub.brokers.values().map(|broker| broker.total_bytes).sum();
        bar.get_or_insert_with(|| ui.transfer("checking and repairing", total)).at(checked_bytes(scrub));
    }
}

fn checked_bytes(scrub: &Scrub) -> u64 {
    scrub.brokers.values().map(|broker| broker.checked_bytes).sum()
}

fn count(scrub: &Scrub, is_counted: fn(RangeState) -> bool) -> usize {
    scrub.findings().filter(|finding| is_counted(finding.state)).count()
}

fn show(ui: &mut Ui, scrub: &[Scrub]) -> Result<(), Failure> {
    let findings: Vec<Finding> = scrub.iter().flat_map(Scrub::findings).cloned().collect();
    if ui.is_for_people() && findings.is_empty() {
        return ui.rows(SUMMARY, scrub);
    }
    ui.sections(&[section("summary", SUMMARY, scrub), section("ranges", RANGES, &findings)])
}

fn verdict(ui: &Ui, scrub: &Scrub) -> Result<(), Failure> {
    let failures: Vec<Failure> = scrub.brokers.values().filter_map(|broker| broker.failure.clone()).collect();
    let left = count(scrub, RangeState::is_damaged);
    if left == 0 && !scrub.is_busy() {
        return Failure::of_many(failures, scrub.brokers.len());
    }
    failures.iter().for_each(|failure| ui.error(failure));
    if scrub.is_busy() {
        return Err(Failure::timed_out("the scrub has not finished; the brokers continue it"));
    }
    let hint = if count(scrub, |state| state == RangeState::NoCopy) == left {
        "add --give-up to accept the loss of these records"
    } else {
        "the brokers keep trying; `kq cluster health` shows which replicas or buckets are unavailable"
    };
    let message = format!("{left} range(s) are still damaged");
    Err(Failure { kind: Kind::OverLimit, ..Failure::new("DAMAGED", message) }.hint(hint))
}
