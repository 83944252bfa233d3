//! `kq mirror update`.

use super::create::check_reachable_source;
use super::list::MIRRORS;
use super::settings::{SettingArgs, source_client};
use crate::args::{CommonArgs, DataLossArgs};
use crate::cmd::Ctx;
use crate::output::{OutputSchema, Ui};
use kq::api::alter_mirror::MirrorAction;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::ValidateOnly;
use kq_client::admin::mirror::{Change, alter_mirror, find_mirror};
use kq_client::procedures::mirror::log_starts::loss_of_update;
use kq_client::procedures::mirror::source::inline_security;
use std::path::PathBuf;

/// Change a mirror's settings while it runs
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Settings that are not named stay as they are.\n\nExamples:\n  kq mirror update old --max-rate \
         20M\n  kq mirror update old --from-config new-password.properties\n  kq mirror update old --acls=false\n  kq \
         mirror update old --unset topics.exclude"
)]
pub(crate) struct Args {
    /// The mirror's name
    #[arg(value_name = "NAME")]
    name: String,
    /// Other bootstrap servers of the same source
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<String>,
    /// Replace all TLS and SASL settings for the source with those in this file
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingArgs,
    /// Restore a setting's default; can be repeated
    #[arg(long, value_name = "K")]
    unset: Vec<String>,
    /// Have the controller validate the change, without making it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    loss: DataLossArgs,
    #[command(flatten)]
    pub common: CommonArgs,
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(MIRRORS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut change = Change::default();
    change.settings.extend(args.unset.iter().map(|name| (name.clone(), None)));
    let values = args.settings.values(args.from.as_deref())?;
    change.settings.extend(values.into_iter().map(|(name, value)| (name, Some(value))));
    if change.settings.is_empty() && args.from_config.is_none() {
        return Err(Failure::usage("no setting to change").hint("`kq mirror update --help` lists the flags"));
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if let Some(path) = &args.from_config {
        let mirror = find_mirror(&mut kafka, &args.name)?;
        let mut source = source_client(ui, args.from.as_deref().unwrap_or(mirror.source()), Some(path), None)?;
        change.security = Some(inline_security(source.settings())?);
        // A new password may be stored before the source has it.
        if let Err(failure) = check_reachable_source(ui, &kafka, &mut source) {
            ui.warn(format!("the new settings do not work from this machine, so copying may stop: {failure}"));
        }
        kafka.reset_deadline();
    }
    let mirror = find_mirror(&mut kafka, &args.name)?;
    ui.accept(loss_of_update(&mut kafka, &mirror, change.settings.iter()), &args.loss.consent(args.dry_run))?;
    kafka.reset_deadline();
    let validate_only = if args.dry_run { ValidateOnly::Yes } else { ValidateOnly::No };
    alter_mirror(&mut kafka, &args.name, MirrorAction::Update, &change, validate_only)?;
    if args.dry_run {
        ui.note("dry run: nothing was changed");
    }
    ui.rows(MIRRORS, &[find_mirror(&mut kafka, &args.name)?])
}
