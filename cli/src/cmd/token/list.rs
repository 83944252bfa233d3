//! `kq token list`.

use super::{COLUMNS, COLUMNS_WITH_HMAC};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::grant::parse_principal;
use kq_client::admin::tokens::list_tokens;
use kq_client::connection::To;

/// List the delegation tokens that you may see
#[derive(clap::Args, Debug)]
#[command(after_help = "An expired token is listed until the controller deletes it.\n\nExamples:\n  \
         kq token list\n  kq token list alice --show-hmac -o json")]
pub(crate) struct Args {
    /// Only tokens that have one of these users as owner, requester or renewer
    #[arg(value_name = "USER", value_parser = parse_principal)]
    users: Vec<String>,
    /// Also print each token's HMAC, which is its password
    #[arg(long)]
    show_hmac: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema(args: &Args) -> OutputSchema {
    OutputSchema::rows(if args.show_hmac { COLUMNS_WITH_HMAC } else { COLUMNS })
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let columns = if args.show_hmac { COLUMNS_WITH_HMAC } else { COLUMNS };
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let tokens = list_tokens(&mut kafka, To::Any, &args.users)?;
    ui.rows(columns, &tokens)?;
    if tokens.is_empty() && ui.is_for_people() {
        ui.note("no tokens found");
    }
    Ok(())
}
