//! `kq release pack`.

use crate::args::OutputArgs;
use crate::cmd::completion;
use crate::output::{Column, OutputSchema, Ui};
use clap::Command;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_fleet::release::{Keys, Packed, pack};
use serde_json::json;
use std::path::PathBuf;

/// Package this kq and the kqd next to it as a signed release
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Writes kq-VERSION-TARGET.tar.gz to a directory and adds its checksum to SHA256SUMS there. `kq install` can use that \
directory as a mirror, directly or through a web server. The same binaries and key always produce an identical archive.

Examples:
  kq release pack
  kq release pack --to /srv/kq"
)]
pub(crate) struct Args {
    /// Output directory
    #[arg(long, value_name = "DIR", default_value = ".")]
    to: PathBuf,
    /// Pack the kq and kqd in this directory, which may be built for another architecture
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
    #[command(flatten)]
    pub output: OutputArgs,
}

const COLUMNS: &[Column<Packed>] = &[
    Column::new("version", "string", |p| json!(p.manifest.version)),
    Column::new("target", "string: target platform", |p| json!(p.manifest.target)),
    Column::new("files", "integer", |p| json!(p.manifest.files.len())),
    Column::new("mib", "number: archive size", |p| json!((p.bytes as f64 / 104_857.6).round() / 10.0)),
    Column::new("path", "string: path of the archive", |p| json!(p.path)),
    Column::wide("sha256", "string: checksum of the archive", |p| json!(p.sum)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, tree: &Command, args: &Args) -> Result<(), Failure> {
    let generated = completion::files(tree)
        .map_err(|error| Failure::new("GENERATE", "cannot generate the man pages").because(error))?;
    let place = |(path, content): (PathBuf, Vec<u8>)| {
        let path = path.to_string_lossy().into_owned();
        (if path.starts_with("man/") { path } else { format!("completions/{path}") }, content)
    };
    let keys = Keys::own();
    let (key, made) = keys.load_or_generate()?;
    if made {
        ui.note(format!("created a release signing key: {}", keys.secret_path().display()));
        ui.note(format!("to install these releases on another machine, run `kq release trust {key}` there"));
    }
    ui.rows(
        COLUMNS,
        &[pack(&args.to, args.binaries.as_deref(), generated.into_iter().map(place).collect_map(), &keys)?],
    )
}
