//! `kq uninstall`: removes a release from this machine.

use crate::args::{ChangeArgs, VerbosityArgs};
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::release::{Home, Version};
use std::path::PathBuf;

/// Remove a release from this machine; the active one requires confirmation
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq uninstall 0.3.1\n  kq uninstall 0.5.0 -y")]
pub(crate) struct Args {
    /// Release to remove
    #[arg(value_name = "VERSION")]
    version: String,
    /// Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let home = Home::find(args.dir.as_deref());
    let version = args.version.parse::<Version>()?;
    let homes = home.targets_with(&version)?;
    if args.change.dry_run {
        homes.iter().for_each(|home| ui.note(format!("would remove {}", home.release(&version).display())));
        return Ok(());
    }
    if home.current().as_ref() == Some(&version) {
        args.change.confirm(ui, &format!("{version} is the active release: remove it?"))?;
    }
    for home in homes {
        home.remove(&version)?;
        ui.note(format!("removed {}", home.release(&version).display()));
    }
    Ok(())
}
