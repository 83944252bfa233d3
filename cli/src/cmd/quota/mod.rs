//! `kq quota`: client quotas, and the flags and columns that its subcommands share.

mod delete;
mod list;
mod set;

use super::{Ctx, perform};
use crate::output::Column;
use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;
use kq_cli_base::failure::Failure;
use kq_client::admin::quotas::Entity;
use kq_security::quota_config::{CLIENT_ID, IP, USER};
use serde_json::{Value, json};

/// Subcommands of `kq quota`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Set(set::Args),
    #[command(alias = "rm")]
    Delete(delete::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("quota.list", args.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Set(args) => {
                perform("quota.set", args.common.settings(), set::schema(), |ui| set::run(ui, ctx, &args))
            }
            Verb::Delete(args) => {
                perform("quota.delete", args.common.settings(), delete::schema(), |ui| delete::run(ui, ctx, &args))
            }
        }
    }
}

// An empty name is refused, so that an unset shell variable does not select the default entity.
#[derive(clap::Args, Debug)]
struct EntityArgs {
    /// A user's name, without "User:"
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    user: Option<String>,
    /// Each user that has no quota of its own
    #[arg(long, conflicts_with = "user")]
    default_user: bool,
    /// A client.id. It can be combined with a user
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    client_id: Option<String>,
    /// Each client.id that has no quota of its own
    #[arg(long, conflicts_with = "client_id")]
    default_client_id: bool,
    /// A client's IP address
    #[arg(
        long,
        value_name = "ADDRESS",
        value_parser = NonEmptyStringValueParser::new(),
        conflicts_with_all = ["user", "default_user", "client_id", "default_client_id"]
    )]
    ip: Option<String>,
    /// Each IP address that has no quota of its own
    #[arg(long, conflicts_with_all = ["user", "default_user", "client_id", "default_client_id", "ip"])]
    default_ip: bool,
}

impl EntityArgs {
    fn get(&self) -> Entity {
        let flags = [
            (USER, &self.user, self.default_user),
            (CLIENT_ID, &self.client_id, self.default_client_id),
            (IP, &self.ip, self.default_ip),
        ];
        let given = flags.into_iter().filter(|(_, name, is_default)| name.is_some() || *is_default);
        Entity(given.map(|(entity_type, name, _)| (entity_type.to_owned(), name.clone().unwrap_or_default())).collect())
    }

    fn require(&self) -> Result<Entity, Failure> {
        let entity = self.get();
        if entity.0.is_empty() {
            return Err(Failure::usage("no entity is given")
                .hint("use --user, --client-id or --ip, or a default such as --default-user"));
        }
        Ok(entity)
    }
}

struct Row {
    entity: Entity,
    quota: String,
    limit: f64,
    result: &'static str,
}

impl Row {
    fn name(&self, entity_type: &str) -> Value {
        json!(self.entity.name(entity_type).map(|name| if name.is_empty() { "<default>" } else { name }))
    }

    /// A whole number is printed without a fraction.
    fn limit(&self) -> Value {
        let whole = self.limit as i64;
        if whole as f64 == self.limit { json!(whole) } else { json!(self.limit) }
    }
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("user", "string or null: user name, or <default>", |r| r.name(USER)),
    Column::new("client_id", "string or null: client.id, or <default>", |r| r.name(CLIENT_ID)),
    Column::new("ip", "string or null: IP address, or <default>", |r| r.name(IP)),
    Column::new("quota", "string: producer_byte_rate, consumer_byte_rate, …", |r| json!(r.quota)),
    Column::new("limit", "number: limit on each broker", Row::limit),
    Column::new("result", "string: set, deleted, or valid (--dry-run)", |r| json!(r.result)),
];
