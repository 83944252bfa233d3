//! `kq resume`: repeats a run's command in its original directory, under the same run id. Each step detects work that
//! is already done.

use super::{Cli, perform};
use crate::output::{OutputSchema, Settings, Ui};
use kq_cli_base::failure::Failure;
use kq_fleet::host::SshArgs;
use kq_fleet::plan::journal::Run;
use std::ffi::OsString;

/// Continue a run that was interrupted by Ctrl-C, kq exiting, a lost connection or a host failure
#[derive(clap::Args, Debug)]
#[command(after_help = "Completed steps are skipped. The topology file is read again. The run keeps its ssh flags \
         unless they are given here.\n\nExamples:\n  kq resume\n  kq resume 20261217-3f2a")]
pub(crate) struct Args {
    /// Run id, as shown by the plan and `kq audit` [default: the last run, if it is unfinished]
    id: Option<String>,
    #[command(flatten)]
    ssh: SshArgs,
}

pub(crate) fn run(args: &Args) -> u8 {
    let mut found = None;
    let code = perform("resume", Settings::default(), OutputSchema::None, |ui| {
        found = Some(find(ui, args)?);
        Ok(())
    });
    match found {
        Some((cli, id)) => cli.run_in(Some(id)),
        None => code,
    }
}

/// The command line and the id of the run.
fn find(ui: &Ui, args: &Args) -> Result<(Cli, String), Failure> {
    let run = match &args.id {
        Some(id) => Run::load(id)?,
        // Never pick an older run, because later runs may have reversed it.
        None => Run::all().into_iter().rfind(|run| !run.live).filter(|run| !run.is_done()).ok_or_else(|| {
            Failure::usage("the last run is already complete")
                .hint("list all runs with `kq audit`, then continue one with `kq resume ID`")
        })?,
    };
    if run.is_done() {
        return Err(Failure::usage(format!("run {} is already complete", run.began.id))
            .hint("run the command again to start a new run"));
    }
    if run.live {
        return Err(run.in_progress_failure());
    }
    let began = run.began;
    let mut words = began.argv.clone();
    if words.iter().any(|word| word.contains(kq_fleet::plan::HIDDEN)) {
        return Err(Failure::usage(format!("run {} used a secret, which was not recorded", began.id))
            .hint("run the same command again; completed steps are skipped"));
    }
    let mut flags = args.ssh.to_arguments()?;
    std::env::set_current_dir(&began.directory).map_err(|error| {
        Failure::new("RESUME", format!("cannot change to the run's working directory {}", began.directory.display()))
            .because(error)
    })?;
    if !words.iter().any(|word| word == "--topology" || word.starts_with("--topology=")) {
        flags.extend(["--topology".to_owned(), began.topology.to_string_lossy().into_owned()]);
    }
    // Everything after `--` is a positional argument.
    let positionals = words.split_off(words.iter().position(|word| word == "--").unwrap_or(words.len()));
    words.extend(flags.into_iter().chain(positionals));
    ui.note(format!("resuming run {}: kq {}", began.id, began.argv.join(" ")));
    let words: Vec<OsString> = std::iter::once("kq".to_owned()).chain(words).map(OsString::from).collect();
    let cli = Cli::from_words(&words).map_err(|error| {
        Failure::usage(format!("run {} was started by a different version of kq: {error}", began.id))
    })?;
    Ok((cli, began.id))
}
