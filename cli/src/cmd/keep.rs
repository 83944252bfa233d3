//! `kq --keep CONFIG STDERR_FILE [FLAG]…`: runs the supervisor of kqd.

use kq_fleet::supervisor::{FLAG, supervise};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

pub(crate) fn run(mut words: impl Iterator<Item = OsString>) -> ExitCode {
    let (Some(config), Some(log)) = (words.next(), words.next()) else {
        eprintln!("{FLAG} requires kqd's configuration file and a file for its stderr");
        return ExitCode::from(2);
    };
    match supervise(&config, Path::new(&log), words.collect()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot supervise kqd: {error}");
            ExitCode::FAILURE
        }
    }
}
