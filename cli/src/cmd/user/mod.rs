//! `kq user`: the users that log in with SCRAM.

mod client_files;
mod delete;
mod list;
mod set_password;

use super::{Ctx, perform};
use clap::Subcommand;
use kq_client::admin::users::parse_mechanism;

/// Subcommands of `kq user`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Create(set_password::CreateArgs),
    Passwd(set_password::PasswdArgs),
    #[command(alias = "rm")]
    Delete(delete::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("user.list", args.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Create(args) => perform("user.create", args.common.settings(), set_password::schema(), |ui| {
                set_password::create(ui, ctx, &args)
            }),
            Verb::Passwd(args) => perform("user.passwd", args.common.settings(), set_password::schema(), |ui| {
                set_password::passwd(ui, ctx, &args)
            }),
            Verb::Delete(args) => {
                perform("user.delete", args.common.settings(), delete::schema(), |ui| delete::run(ui, ctx, &args))
            }
        }
    }
}

fn parse_name(text: &str) -> Result<String, String> {
    match text.strip_prefix("User:") {
        Some(name) => Err(format!("give the name without the principal type: {name}")),
        None if text.is_empty() => Err("the name is empty".to_owned()),
        None => Ok(text.to_owned()),
    }
}
