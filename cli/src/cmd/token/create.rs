//! `kq token create`.

use super::{COLUMNS_WITH_HMAC, parse_period};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_base::types::Millis;
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::grant::parse_principal;
use kq_client::admin::tokens::create_token;

/// Create a delegation token, and print it with its HMAC
#[derive(clap::Args, Debug)]
#[command(after_help = "A client logs in with SCRAM, the id as its user name, the HMAC as its password, and \
         tokenauth=true in sasl.jaas.config. It then has the owner's rights.\n\nExamples:\n  \
         kq token create --renewer yarn\n  kq token create --owner alice --max-lifetime 12h -o json")]
pub(crate) struct Args {
    /// The user that the token logs in as. Needs CREATE_TOKENS on that user [default: yourself]
    #[arg(long, value_name = "USER", value_parser = parse_principal)]
    owner: Option<String>,
    /// Another user who may see, renew and expire the token. Repeatable
    #[arg(long, value_name = "USER", value_parser = parse_principal)]
    renewer: Vec<String>,
    /// The lifetime including all renewals [default and maximum: delegation.token.max.lifetime.ms]
    #[arg(long, value_name = "TIME", value_parser = parse_period)]
    max_lifetime: Option<Millis>,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS_WITH_HMAC)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let token = create_token(&mut kafka, args.owner.as_deref(), &args.renewer, args.max_lifetime.unwrap_or(-1))?;
    ui.rows(COLUMNS_WITH_HMAC, &[token])
}
