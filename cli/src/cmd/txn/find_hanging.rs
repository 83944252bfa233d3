//! `kq txn find-hanging`.

use super::describe::PRODUCERS;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::safety::Safety;
use kq_cli_base::time::parse_duration;
use kq_client::admin::transactions::hanging::find_hanging;
use kq_client::admin::visibility::{sees_all_topics, sees_all_transactional_ids};
use kq_client::records::producers::Scope;
use std::time::Duration;

/// Find transactions that are open in a partition but unknown to their coordinator
#[derive(clap::Args, Debug)]
#[command(
    after_help = "A hanging transaction blocks read_committed consumers and compaction until `kq txn abort` ends \
         it. Exits with code 10 if there is one.\n\nExamples:\n  kq txn find-hanging\n  \
         kq txn find-hanging --topic orders --older-than 0"
)]
pub(crate) struct Args {
    /// Search only this topic [default: all topics, including internal ones]
    #[arg(short = 't', long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Search only this partition of the topic
    #[arg(short = 'p', long, value_name = "N", requires = "topic")]
    partition: Option<i32>,
    /// Search only the partitions that this broker leads
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Ignore transactions whose last record has a more recent timestamp than this
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "15m")]
    older_than: Duration,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(PRODUCERS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let scope = Scope { topic: args.topic.as_deref(), partition: args.partition, leader: args.broker };
    let hanging = find_hanging(&mut kafka, &scope, args.older_than)?;
    ui.rows(PRODUCERS, &hanging)?;
    if args.topic.is_none() {
        Safety::if_seen("transactions hang in other topics", sees_all_topics(&mut kafka)).advise(ui);
    }
    if hanging.is_empty() {
        if ui.is_for_people() {
            ui.note("no hanging transactions");
        }
        return Ok(());
    }
    let count = hanging.len();
    let code = "HANGING_TRANSACTIONS";
    let failure = match sees_all_transactional_ids(&mut kafka) {
        Ok(()) => Failure::new(code, format!("hanging transactions: {count}"))
            .hint("abort each with `kq txn abort --topic TOPIC --partition N --start-offset OFFSET`"),
        Err(cause) => {
            let failure = Failure::new(code, format!("open transactions that may be running or hanging: {count}"));
            Failure { hint: cause.hint.clone(), ..failure.because(cause) }
                .and_hint("do not abort them on this evidence")
        }
    };
    Err(Failure { kind: Kind::OverLimit, ..failure })
}
