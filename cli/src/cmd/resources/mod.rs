//! `kq export`, `kq diff` and `kq apply`, and the flags that the last two share.

pub(crate) mod apply;
pub(crate) mod diff;
pub(crate) mod export;
mod plan_text;

pub(crate) use plan_text::schema;

use super::Ctx;
use crate::args::{CommonArgs, RegistryArgs};
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_cli_base::pattern::Regex;
use kq_client::admin::acls::grant::parse_principal;
use kq_client::admin::topics::select::full_match_regex;
use kq_client::connection::To;
use kq_client::resources::declared::Declared;
use kq_client::resources::plan::{self, Options, Plan};
use kq_client::resources::{Kind, Target, files};
use std::path::PathBuf;

#[derive(clap::Args, Debug)]
pub(crate) struct PlanArgs {
    /// Files or directories with kq's TOML or Strimzi's YAML, or - for standard input
    #[arg(short = 'f', long = "file", value_name = "PATH", required = true, num_args = 1..)]
    files: Vec<PathBuf>,
    /// Only these kinds: topics, groups, users, acls, quotas, schemas
    #[arg(long, value_name = "KIND,…", value_delimiter = ',')]
    only: Option<Vec<Kind>>,
    /// Plan the deletion of the resources of these kinds that are in --scope, but not in the files (preview)
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', requires = "scope")]
    prune: Option<Vec<Kind>>,
    /// A regex for the full names that --prune may delete. ACLs and quotas have the name of their user (preview)
    #[arg(long, value_name = "RE", value_parser = parse_scope, requires = "prune")]
    scope: Option<Regex>,
    /// Also prune topics with unread records of an undeclared, stopped group, and topics whose use cannot be checked
    /// (preview)
    #[arg(long, requires = "prune")]
    force_prune: bool,
    /// The name of this set of files. The cluster records what they declare, and other files then leave that alone
    /// (preview)
    #[arg(long, value_name = "NAME", value_parser = plan::parse_owner)]
    owner: Option<String>,
    /// Take what the files declare from this owner, which keeps the rest; can be repeated (preview)
    #[arg(long, value_name = "OWNER")]
    take_over: Vec<String>,
    /// A directory with a password file for each user, named after it, where the files supply none
    #[arg(long, value_name = "DIR")]
    password_dir: Option<PathBuf>,
    /// Skip Strimzi's resources whose label strimzi.io/cluster has another value
    #[arg(long, value_name = "NAME")]
    strimzi_cluster: Option<String>,
    /// Your principal, for the lockout check under Kerberos, OAuth or mapped certificates
    #[arg(long, value_name = "NAME", value_parser = parse_principal)]
    principal: Option<String>,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// A plan and its inputs.
struct Planned {
    target: Target,
    declared: Declared,
    options: Options,
    plan: Plan,
}

impl PlanArgs {
    /// Reads the files and the cluster, and prints the target and the plan.
    fn plan(&self, ui: &mut Ui, ctx: &Ctx, reset_passwords: &[String]) -> Result<Planned, Failure> {
        let declared = files::read(&self.files, self.strimzi_cluster.as_deref())?;
        declared.warnings.iter().for_each(|warning| ui.warn(warning));
        if let Some(((name, at), flag)) =
            declared.owner.as_ref().zip(self.owner.as_ref()).filter(|(own, flag)| own.0 != **flag)
        {
            return Err(at.mistake(format!("the owner is {name}, but --owner names {flag}")).hint("omit the flag"));
        }
        let options = Options {
            owner: self.owner.clone().or(declared.owner.as_ref().map(|(name, _)| name.clone())),
            take_over: self.take_over.clone(),
            password_dir: self.password_dir.clone(),
            kinds: self.only.clone().unwrap_or(Kind::ALL.to_vec()),
            prune: self.prune.clone().zip(self.scope.clone()),
            forces_prune: self.force_prune,
            reset_passwords: reset_passwords.to_vec(),
            principal: self.principal.clone(),
        };
        let connect = self.registry.add_to(self.common.connect.clone());
        let mut target = Target::new(ctx.kafka(ui, &connect, self.common.timeout.get())?);
        let plan = plan::plan(&mut target, &declared, &options)?;
        let address = target.kafka.link(To::Any)?.address().to_owned();
        ui.note(format!("cluster {} at {address}", target.kafka.cluster.id.as_deref().unwrap_or_default()));
        if ui.is_for_people() {
            ui.text(&plan_text::text(&plan.changes, ui.colored(&std::io::stdout())))
                .and_then(|()| ui.flush())
                // A closed pipe usually ends a command with 0, which here would mean that the cluster is as declared.
                .map_err(|failure| {
                    Failure::new("STDOUT", "cannot print the plan; nothing was changed").because(failure)
                })?;
        }
        plan.warnings.iter().for_each(|warning| ui.warn(warning));
        Ok(Planned { target, declared, options, plan })
    }
}

fn parse_scope(text: &str) -> Result<Regex, &'static str> {
    full_match_regex(text).map_err(|_| "expected a regular expression, such as 'billing-.*', or '.*' for all names")
}
