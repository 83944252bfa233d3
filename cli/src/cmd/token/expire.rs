//! `kq token expire`.

use super::{COLUMNS, parse_period};
use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_base::types::Millis;
use kq_cli_base::failure::Failure;
use kq_client::admin::tokens::{expire_token, find_token};
use kq_config::excerpt;

/// Delete a delegation token, or set when it expires
#[derive(clap::Args, Debug)]
#[command(after_help = "Only the token's owner and its renewers may do this. Open connections stay logged in until \
         they re-authenticate. Asks for confirmation; without a terminal, -y is required.\n\nExamples:\n  \
         kq token expire 4bQm0xJ1TQe7Zs2kVn9cLw\n  kq token expire 4bQm0xJ1TQe7Zs2kVn9cLw --in 10m -y")]
pub(crate) struct Args {
    /// Token id
    id: String,
    /// Let it expire after this time instead of deleting it
    #[arg(long = "in", value_name = "TIME", value_parser = parse_period)]
    period: Option<Millis>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut token = find_token(&mut kafka, &args.id)?;
    if args.change.dry_run {
        ui.note("dry run: nothing was changed");
    } else {
        args.change.confirm(ui, &format!("expire token {} of {}?", excerpt(&token.id), excerpt(&token.owner)))?;
        kafka.reset_deadline();
        token.expires_at = expire_token(&mut kafka, &token.hmac, args.period.unwrap_or(-1))?;
    }
    ui.rows(COLUMNS, &[token])
}
