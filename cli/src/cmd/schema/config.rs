//! `kq schema config`.

use super::TargetArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::records::registry::{Config, IMPORT, READONLY, READONLY_OVERRIDE, READWRITE, parse_level};
use kq_registry::api::Level;
use serde_json::json;

/// Show or change the compatibility level and mode of a subject, or of the whole registry
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  kq schema config\n  kq schema config orders-value --compatibility full_transitive\n  \
        kq schema config --mode readonly"
)]
pub(crate) struct Args {
    /// Subject name [default: the whole registry]
    subject: Option<String>,
    /// backward, forward or full, each optionally with _transitive, or none
    #[arg(long, value_name = "LEVEL", value_parser = parse_level)]
    compatibility: Option<Level>,
    /// Whether every schema is normalized before it is registered or looked up
    #[arg(long, value_name = "BOOL")]
    normalize: Option<bool>,
    /// readwrite, readonly, readonly_override, or import to register schemas with their IDs
    #[arg(long, value_name = "MODE", value_parser = parse_mode)]
    mode: Option<String>,
    /// Allow --mode import although there are schemas
    #[arg(long, requires = "mode")]
    force: bool,
    /// Remove the subject's own settings, or give the registry its defaults
    #[arg(long, conflicts_with_all = ["compatibility", "normalize", "mode"])]
    reset: bool,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

const COLUMNS: &[Column<(Option<String>, Config)>] = &[
    Column::new("subject", "string or null: subject name", |r| json!(r.0)),
    Column::new("compatibility", "string: compatibility level", |r| json!(r.1.compatibility)),
    Column::new("inherited", "boolean: whether the subject has the registry's level", |r| json!(r.1.is_inherited)),
    Column::new("normalize", "boolean: whether every schema is normalized", |r| json!(r.1.normalize)),
    Column::new("mode", "string or null: READWRITE, READONLY, READONLY_OVERRIDE or IMPORT", |r| json!(r.1.mode)),
];

fn parse_mode(text: &str) -> Result<String, String> {
    let mode = text.replace('-', "_").to_uppercase();
    let is_known = matches!(mode.as_str(), READWRITE | READONLY | READONLY_OVERRIDE | IMPORT);
    is_known.then_some(mode).ok_or_else(|| "expected readwrite, readonly, readonly_override or import".to_owned())
}

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let registry = args.target.open(ui, ctx)?;
    let subject = args.subject.as_deref();
    let set_mode = |mode: Option<&str>| mode.map_or(Ok(()), |mode| registry.set_mode(subject, mode, args.force));
    // A read-only subject takes no config, so that mode is set last and left first.
    let is_read_only = |mode: &&str| matches!(*mode, READONLY | READONLY_OVERRIDE);
    set_mode(args.mode.as_deref().filter(|mode| !is_read_only(mode)))?;
    if args.compatibility.is_some() || args.normalize.is_some() {
        registry.set_config(subject, args.compatibility.map(Level::name), args.normalize)?;
    }
    set_mode(args.mode.as_deref().filter(is_read_only))?;
    if args.reset {
        registry.reset_config(subject)?;
    }
    ui.rows(COLUMNS, &[(args.subject.clone(), registry.config(subject)?)])
}
