//! `kq install`: installs a release on this machine. `kq dist` and `kq cluster` copy it to other hosts from here.

use super::releases::{list_remote, remote_schema};
use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_fleet::release::{
    Home, Keys, Outcome, ReleaseRequirements, Repository, TARGETS, Version, links, target, unpack,
};
use serde_json::json;
use std::fs::File;
use std::path::{Path, PathBuf};

/// Install a kq release: broker, CLI, configuration, completions and man pages
#[derive(clap::Args, Debug)]
#[command(
    after_help = "A release is installed only if it is signed by a trusted key (`kq release trust`) and every file matches its \
manifest. This check cannot be skipped. The release is installed atomically in DIR/releases/VERSION. The first \
release becomes the active one (DIR/current); later ones only with --use.

Exit codes: 0 installed, 1 rejected or failed, 2 usage error, 4 the mirror is unreachable.

Examples:
  kq install --from-file kq-0.5.0-x86_64-linux.tar.gz
  kq install 0.5.0 --mirror /mnt/releases --use --link /usr/local/bin
  kq install 0.5.0 --mirror /mnt/releases --target aarch64-linux
  kq install --mirror http://files.example.com/kq"
)]
pub(crate) struct Args {
    /// Release to install; `latest` is the newest available [default: latest]
    #[arg(value_name = "VERSION")]
    version: Option<String>,
    /// Install from this archive
    #[arg(long, value_name = "FILE", conflicts_with_all = ["mirror", "list"])]
    from_file: Option<PathBuf>,
    /// Install from this directory or URL, which must have a SHA256SUMS file [env: KQ_MIRROR]
    #[arg(long, value_name = "DIR-or-URL")]
    mirror: Option<String>,
    /// Local installation directory [env: KQ_HOME] [default: /opt/kq for root, else ~/.local/share/kq]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Install the build for hosts of this platform. `kq dist` and `kq cluster` give each host the one that it can run
    /// [default: this machine's]
    #[arg(long, value_name = "PLATFORM", value_parser = TARGETS)]
    target: Option<String>,
    /// Make this release the active one
    #[arg(long = "use")]
    switch: bool,
    /// Link kq, xsync and xcall.sh of the active release into this directory, which should be in PATH
    #[arg(long, value_name = "DIR", conflicts_with = "list")]
    link: Option<PathBuf>,
    /// List the releases on the mirror without installing
    #[arg(long)]
    list: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

struct Row {
    version: Version,
    result: &'static str,
    active: bool,
    path: PathBuf,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("version", "string", |r| json!(r.version)),
    Column::new("result", "string: installed, already there, mended", |r| json!(r.result)),
    Column::new("active", "boolean: whether `current` points to this release", |r| json!(r.active)),
    Column::new("path", "string: directory of the release", |r| json!(r.path)),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    if args.list { remote_schema() } else { OutputSchema::rows(COLUMNS) }
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let own = Home::find(args.dir.as_deref());
    let platform = args.target.clone().unwrap_or_else(target);
    let home = own.for_target(&platform);
    let is_native = platform == target();
    if args.list {
        return list_remote(ui, args.mirror.as_deref(), &home, &platform);
    }
    let version = args.version.as_deref().filter(|text| *text != "latest").map(str::parse).transpose()?;
    let wanted = ReleaseRequirements { version, target: platform };
    let (manifest, outcome) = match &args.from_file {
        Some(path) => from_file(ui, &home, path, &wanted)?,
        None => {
            let repository = Repository::find(args.mirror.as_deref())?;
            let offer = repository.choose(wanted.version.as_ref(), &wanted.target)?;
            let wanted = ReleaseRequirements { version: Some(offer.version.clone()), ..wanted };
            let fetched = repository.fetch(&offer, &home, ui)?;
            let installed = from_file(ui, &home, &fetched.path, &wanted);
            fetched.cleanup();
            installed?
        }
    };
    let version = manifest.version;
    if is_native && (args.switch || home.current().is_none()) {
        home.switch(&version)?;
    }
    let result = match outcome {
        Outcome::Installed => "installed",
        Outcome::Already => "already there",
        Outcome::Repaired => "mended",
    };
    let row = Row { result, active: own.current().as_ref() == Some(&version), path: home.release(&version), version };
    if is_native && !row.active {
        ui.note(format!(
            "{} is still the active release; to switch, run `kq install {} --use`",
            active(&home),
            row.version
        ));
    }
    if let Some(dir) = &args.link {
        link(ui, &own, dir)?;
    }
    ui.rows(COLUMNS, &[row])
}

fn link(ui: &Ui, home: &Home, dir: &Path) -> Result<(), Failure> {
    if home.current().is_none() {
        return Err(Failure::usage("--link needs a release for this machine").hint("install one without --target"));
    }
    for path in links::link_commands(home, dir)? {
        ui.warn(format!("{} exists and was kept (hint: remove it, and run this command again)", path.display()));
    }
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    if std::env::split_paths(&search_path).all(|listed| listed.canonicalize().ok() != dir.canonicalize().ok()) {
        ui.warn(format!("{} is not in PATH (hint: add it in ~/.profile, and log in again)", dir.display()));
    }
    Ok(())
}

fn active(home: &Home) -> String {
    home.current().map_or_else(|| "none".into(), |version| version.to_string())
}

fn from_file(
    ui: &Ui,
    home: &Home,
    path: &Path,
    wanted: &ReleaseRequirements,
) -> Result<(kq_fleet::release::Manifest, Outcome), Failure> {
    let unreadable = |error| Failure::new("ARCHIVE", format!("cannot read {}", path.display())).because(error);
    let progress = ui.transfer("Unpacking", 0);
    let done = std::cell::Cell::new(0);
    let at = |more| {
        done.set(done.get() + more);
        progress.at(done.get());
    };
    unpack(File::open(path).map_err(unreadable)?, home, &Keys::own(), wanted, at)
        .map_err(|failure| Failure { message: format!("{}: {}", path.display(), failure.message), ..failure })
}
