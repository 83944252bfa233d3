//! `kq quota set`.

use super::{COLUMNS, EntityArgs, Row};
use crate::args::{CommonArgs, setting};
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::quotas::alter_quotas;

/// Set quotas of a user, a client.id or an IP address
#[derive(clap::Args, Debug)]
#[command(after_help = "Each broker enforces a quota by itself, for all connections of the entity together.\n\n\
         Quotas:\n  producer_byte_rate        bytes per second\n  consumer_byte_rate        bytes per second\n  \
         request_percentage        request handling time; 100 is one thread\n  \
         controller_mutation_rate  partitions created or deleted per second\n  \
         connection_creation_rate  new connections per second; an IP's only quota\n\n\
         Examples:\n  kq quota set --user alice producer_byte_rate=1MiB consumer_byte_rate=2e6\n  \
         kq quota set --default-user --client-id backup request_percentage=20\n  \
         kq quota set --default-ip connection_creation_rate=50")]
pub(crate) struct Args {
    /// The quotas and their limits
    #[arg(required = true, value_name = "QUOTA=LIMIT")]
    limits: Vec<String>,
    #[command(flatten)]
    entity: EntityArgs,
    /// Validate the change on the broker without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let entity = args.entity.require()?;
    check_user(args.entity.user.as_deref().unwrap_or_default())?;
    let result = if args.dry_run { "valid" } else { "set" };
    let mut changes = Vec::new();
    let mut rows = Vec::new();
    for text in &args.limits {
        let (name, value) = setting("quota", text)?;
        let kind = entity.quota_kind(name)?;
        let limit = value.parse::<f64>().map_err(|_| Failure::usage(format!("quota {text}: expected a number")))?;
        kind.check(limit).map_err(Failure::usage)?;
        changes.push((name, Some(limit)));
        rows.push(Row { entity: entity.clone(), quota: name.to_owned(), limit, result });
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    alter_quotas(&mut kafka, Bootstrap::Brokers, &entity, &changes, args.dry_run)?;
    ui.rows(COLUMNS, &rows)
}

/// Refuses the two spellings of `kq acl` that would select no user here.
fn check_user(user: &str) -> Result<(), Failure> {
    let hint = match user.strip_prefix("User:").unwrap_or(user) {
        "*" => "use --default-user for each user that has no quota of its own".to_owned(),
        name if name != user => format!("give the name without the principal type: --user {name}"),
        _ => return Ok(()),
    };
    Err(Failure::usage(format!("--user {user} is not a user's name")).hint(hint))
}
