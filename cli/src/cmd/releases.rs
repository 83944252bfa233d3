//! `kq releases`: lists installed releases, or those in a repository.

use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_fleet::release::{Home, Offer, Repository, Version, target};
use serde_json::json;
use std::path::PathBuf;

/// Show which releases are installed on this machine, and which one is active
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  kq releases\n  kq releases --remote --mirror /mnt/releases")]
pub(crate) struct Args {
    /// List the releases on the mirror instead
    #[arg(long)]
    remote: bool,
    /// Mirror directory or URL [env: KQ_MIRROR]
    #[arg(long, value_name = "DIR-or-URL", requires = "remote")]
    mirror: Option<String>,
    /// Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    pub output: OutputArgs,
}

struct Row {
    version: Version,
    active: bool,
    target: Option<String>,
    mib: Option<u64>,
    path: PathBuf,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("version", "string", |r| json!(r.version)),
    Column::new("active", "boolean: whether `current` points to this release", |r| json!(r.active)),
    Column::new("target", "string or null: target platform", |r| json!(r.target)),
    Column::new("mib", "integer or null: installed size", |r| json!(r.mib)),
    Column::new("path", "string: directory of the release", |r| json!(r.path)),
];

struct Remote {
    offer: Offer,
    installed: bool,
}

const REMOTE: &[Column<Remote>] = &[
    Column::new("version", "string", |r| json!(r.offer.version)),
    Column::new("installed", "boolean: whether it is installed on this machine", |r| json!(r.installed)),
    Column::new("file", "string: file name of the archive", |r| json!(r.offer.file)),
    Column::wide("sha256", "string: checksum of the archive", |r| json!(r.offer.sum)),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.remote { remote_schema() } else { OutputSchema::rows(COLUMNS) }
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let home = Home::find(args.dir.as_deref());
    if args.remote {
        return list_remote(ui, args.mirror.as_deref(), &home, &target());
    }
    let current = home.current();
    let row = |home: &Home, version: Version| {
        let manifest = home.manifest(&version);
        Row {
            active: current.as_ref() == Some(&version),
            mib: manifest.as_ref().map(|manifest| manifest.bytes >> 20),
            target: manifest.map(|manifest| manifest.target),
            path: home.release(&version),
            version,
        }
    };
    let mut rows = Vec::new();
    for home in home.all_targets() {
        rows.extend(home.installed()?.into_iter().map(|version| row(&home, version)));
    }
    if rows.is_empty() {
        ui.note(format!("no releases are installed in {}; install one with `kq install`", home.dir().display()));
    }
    ui.rows(COLUMNS, &rows)
}

pub(crate) fn remote_schema() -> OutputSchema {
    OutputSchema::rows(REMOTE)
}

/// Prints the releases that a repository has for a platform.
///
/// # Errors
/// If the repository cannot be read.
pub(crate) fn list_remote(ui: &mut Ui, repository: Option<&str>, home: &Home, target: &str) -> Result<(), Failure> {
    let offers = Repository::find(repository)?.offers(target)?;
    let installed = home.installed()?;
    let row = |offer: Offer| Remote { installed: installed.contains(&offer.version), offer };
    ui.rows(REMOTE, &offers.into_iter().map(row).collect::<Vec<_>>())
}
