//! `kq acl add`.

use super::{COLUMNS, GrantArgs, Row};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::{check_principal, create_acls, list_acls};
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::To;
use kq_security::acl::{Acl, AclFilter};

/// Allow or deny operations on resources
#[derive(clap::Args, Debug)]
#[command(after_help = "The name '*' means all resources of a type. An ACL that exists is left as it is.\n\n\
         Examples:\n  kq acl add alice --producer --topic orders\n  \
         kq acl add bob --consumer --topic billing- --group billing- --prefixed\n  \
         kq acl add audit --operation describe --topic '*' --group '*' --kafka-cluster\n  \
         kq acl add '*' --deny --operation delete --topic orders")]
pub(crate) struct Args {
    #[command(flatten)]
    grant: GrantArgs,
    /// Show the ACLs without adding them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let grant = args.grant.get();
    let wanted = grant.acls()?;
    if grant.lacks_group() {
        ui.warn("without --group, these ACLs do not let the consumer join a group or commit offsets");
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    for principal in &grant.principals {
        if let Some(warning) = check_principal(&mut kafka, principal)? {
            ui.warn(warning);
        }
    }
    let existing = list_acls(&mut kafka, To::Any, &AclFilter::default())?;
    let is_new = |acl: &Acl| existing.binary_search(acl).is_err();
    let result = if args.dry_run {
        ui.note("dry run: nothing was changed");
        "planned"
    } else {
        let new: Vec<Acl> = wanted.iter().filter(|acl| is_new(acl)).cloned().collect();
        create_acls(&mut kafka, Bootstrap::Brokers, &new)?;
        "added"
    };
    let row = |acl: Acl| Row { result: if is_new(&acl) { result } else { "exists" }, acl };
    ui.rows(COLUMNS, &wanted.into_iter().map(row).collect::<Vec<_>>())
}
