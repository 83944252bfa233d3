//! `kq release trust`.

use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_fleet::release::{Key, Keys};
use serde_json::json;

/// Trust releases signed by a key; without a key, list the trusted keys
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Run `kq release key` on the machine that packs the releases, and transfer the key over a channel \
         that you trust.\n\nExamples:\n  kq release trust KEY\n  kq release trust key.txt\n  kq release trust KEY \
         --remove"
)]
pub(crate) struct Args {
    /// Public key, or a file that contains it
    #[arg(value_name = "KEY|FILE")]
    key: Option<String>,
    /// Stop trusting the key; installed releases are kept
    #[arg(long, requires = "key")]
    remove: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

const COLUMNS: &[Column<(Key, String)>] = &[
    Column::new("key", "string: 64 hexadecimal digits", |(key, _)| json!(key.to_string())),
    Column::new("remark", "string: origin of the key", |(_, remark)| json!(remark)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let keys = Keys::own();
    let Some(given) = args.key.as_deref() else {
        return ui.rows(COLUMNS, &keys.trusted()?);
    };
    let (key, remark) = match given.parse::<Key>() {
        Ok(key) => (key, "by hand".to_owned()),
        Err(failure) => {
            let text = kq_connect::input::read_config(given.as_ref())
                .map_err(|error| failure.clone().because(format!("{given}: {error}")))?;
            (text.trim().parse().map_err(|_| failure)?, format!("from {given}"))
        }
    };
    let (changed, words) = match args.remove {
        true => (keys.distrust(key)?, ["is no longer trusted", "was not trusted"]),
        false => (keys.trust(key, &remark)?, ["is now trusted", "was already trusted"]),
    };
    ui.note(format!("{key} {}", words[usize::from(!changed)]));
    Ok(())
}
