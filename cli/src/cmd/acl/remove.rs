//! `kq acl remove`.

use super::{COLUMNS, GrantArgs, Row};
use crate::args::{ChangeArgs, CommonArgs};
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::{delete_acls, exactly, list_acls};
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::To;
use kq_security::acl::AclFilter;

/// Remove ACLs
#[derive(clap::Args, Debug)]
#[command(after_help = "Takes the flags of `kq acl add`. Without resources, operations or hosts, it selects all of \
         them. DENY ACLs are removed only with --deny. Asks for confirmation; without a terminal, -y is required.\n\n\
         Examples:\n  kq acl remove alice --producer --topic orders\n  kq acl remove alice --dry-run\n  \
         kq acl remove '*' --deny --topic orders -y")]
pub(crate) struct Args {
    #[command(flatten)]
    grant: GrantArgs,
    /// Do not fail if no ACL matches
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let grant = args.grant.get();
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let mut acls = list_acls(&mut kafka, To::Any, &AclFilter::default())?;
    acls.retain(|acl| grant.selects(acl));
    if acls.is_empty() && !args.if_exists {
        return Err(Failure::new("NO_MATCH", format!("no {} ACL matches", grant.permission.name()))
            .hint("see `kq acl list`; a PREFIXED ACL needs --prefixed, and a DENY needs --deny"));
    }
    if args.change.dry_run {
        ui.note("dry run: nothing was changed");
    } else if !acls.is_empty() {
        if !args.change.yes {
            acls.iter().for_each(|acl| ui.note(acl.to_string()));
        }
        let plural = if acls.len() == 1 { "" } else { "s" };
        args.change.confirm(ui, &format!("remove {} ACL{plural}?", acls.len()))?;
        kafka.reset_deadline();
        // Exact filters, so that an ACL added since the listing is kept.
        delete_acls(&mut kafka, Bootstrap::Brokers, &acls.iter().map(exactly).collect::<Vec<_>>())?;
    }
    let result = if args.change.dry_run { "planned" } else { "removed" };
    ui.rows(COLUMNS, &acls.into_iter().map(|acl| Row { acl, result }).collect::<Vec<_>>())
}
