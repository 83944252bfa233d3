//! `kq token renew`.

use super::{COLUMNS, parse_period};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_base::types::Millis;
use kq_cli_base::failure::Failure;
use kq_client::admin::tokens::{find_token, renew_token};

/// Renew a delegation token before it expires
#[derive(clap::Args, Debug)]
#[command(after_help = "Only the token's owner and its renewers may do this.\n\nExamples:\n  \
         kq token renew 4bQm0xJ1TQe7Zs2kVn9cLw\n  kq token renew 4bQm0xJ1TQe7Zs2kVn9cLw --for 2h")]
pub(crate) struct Args {
    /// Token id
    id: String,
    /// The time from now until it expires [default and maximum: delegation.token.expiry.time.ms]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_period)]
    period: Option<Millis>,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut token = find_token(&mut kafka, &args.id)?;
    token.expires_at = renew_token(&mut kafka, &token.hmac, args.period.unwrap_or(-1))?;
    if token.expires_at == token.renewable_until {
        ui.warn("the token cannot be renewed beyond this expiry; create a new one before then");
    }
    ui.rows(COLUMNS, &[token])
}
