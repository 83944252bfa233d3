//! `kq release key`.

use crate::args::VerbosityArgs;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::release::Keys;

/// Print this machine's public signing key, generating a key pair if there is none
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq release key\n  kq release trust $(ssh build kq release key)")]
pub(crate) struct Args {
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

pub(crate) fn run(ui: &mut Ui) -> Result<(), Failure> {
    let keys = Keys::own();
    let (key, made) = keys.load_or_generate()?;
    if made {
        ui.note(format!(
            "created {}: keep it secret, because anyone with this file can sign releases as you",
            keys.secret_path().display()
        ));
    }
    ui.text(&format!("{key}\n"))
}
