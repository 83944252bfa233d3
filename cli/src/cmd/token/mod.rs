//! `kq token`: delegation tokens, with which jobs log in on a user's behalf.

mod create;
mod expire;
mod list;
mod renew;

use super::{Ctx, perform};
use crate::output::Column;
use clap::Subcommand;
use kq_base::types::Millis;
use kq_cli_base::time::{format_time, parse_duration};
use kq_client::admin::tokens::Token;
use serde_json::json;

/// Subcommands of `kq token`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Create(create::Args),
    Renew(renew::Args),
    Expire(expire::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("token.list", args.common.settings(), list::schema(&args), |ui| list::run(ui, ctx, &args))
            }
            Verb::Create(args) => {
                perform("token.create", args.common.settings(), create::schema(), |ui| create::run(ui, ctx, &args))
            }
            Verb::Renew(args) => {
                perform("token.renew", args.common.settings(), renew::schema(), |ui| renew::run(ui, ctx, &args))
            }
            Verb::Expire(args) => {
                perform("token.expire", args.common.settings(), expire::schema(), |ui| expire::run(ui, ctx, &args))
            }
        }
    }
}

const COLUMNS_WITH_HMAC: &[Column<Token>] = &[
    Column::new("id", "string: token id, the user name of a login", |t| json!(t.id)),
    Column::new("owner", "string: the principal that the token logs in as", |t| json!(t.owner)),
    Column::wide("requester", "string: the principal that created the token", |t| json!(t.requester)),
    Column::new("renewers", "array of strings: other principals that may renew or expire it", |t| json!(t.renewers)),
    Column::wide("issued", "string: time of creation, in UTC", |t| json!(format_time(t.issued_at))),
    Column::new("expires", "string: time of expiry, in UTC", |t| json!(format_time(t.expires_at))),
    Column::new("renewable_until", "string: the latest possible expiry, in UTC", |t| {
        json!(format_time(t.renewable_until))
    }),
    Column::new("hmac", "string: the password of a login", |t| json!(t.password())),
];

/// The columns without the secret.
const COLUMNS: &[Column<Token>] = COLUMNS_WITH_HMAC.split_at(COLUMNS_WITH_HMAC.len() - 1).0;

/// Parses a positive period. The protocol takes a lifetime or renewal of 0 for the longest one.
fn parse_period(text: &str) -> Result<Millis, String> {
    match parse_duration(text)?.as_millis() {
        0 => Err("expected at least 1ms".to_owned()),
        ms => Ok(Millis::try_from(ms).unwrap_or(Millis::MAX)),
    }
}
