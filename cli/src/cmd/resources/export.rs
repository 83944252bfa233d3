//! `kq export`.

use super::parse_scope;
use crate::args::{ConnectArgs, RegistryArgs, TimeoutArgs, VerbosityArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::{Failure, PROTOCOL_ERROR};
use kq_cli_base::pattern::Regex;
use kq_client::resources::export::export;
use kq_client::resources::{Kind, Target};

/// Print the topics, group settings, users, ACLs, quotas and schemas as TOML for `kq apply`
#[derive(clap::Args, Debug)]
#[command(after_help = "The output has no passwords, defaults or internal topics.\n\nExamples:\n  \
        kq export > resources.toml\n  kq export --only topics,acls --scope 'billing.*' > billing.toml")]
pub(crate) struct Args {
    /// Only these kinds: topics, groups, users, acls, quotas, schemas
    #[arg(long, value_name = "KIND,…", value_delimiter = ',')]
    only: Option<Vec<Kind>>,
    /// Only the resources whose full name matches this regex. ACLs and quotas have the name of their user
    #[arg(long, value_name = "RE", value_parser = parse_scope)]
    scope: Option<Regex>,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    timeout: TimeoutArgs,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut target = Target::new(ctx.kafka(ui, &args.registry.add_to(args.connect.clone()), args.timeout.get())?);
    let text = export(ui, &mut target, args.only.as_deref(), args.scope.as_ref()).map_err(|failure| {
        let is_of_one_kind = failure.is_authorization() || failure.code == PROTOCOL_ERROR;
        if is_of_one_kind && args.only.is_none() {
            failure.and_hint("--only and --scope export a part")
        } else {
            failure
        }
    })?;
    ui.text(&text)
}
