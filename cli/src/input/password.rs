//! Reads a new password from a hidden prompt or standard input.

use crate::output::{Ui, printable};
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind};
use kq_cli_base::password::{read, unreadable};
use kq_config::security::Secret;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use std::io::{self, Read};

const TERMINAL_LINE_BYTES_MAX: usize = 4096;

/// Reads the password from standard input, to its end.
///
/// # Errors
/// It cannot be read, or is not one line of text.
pub(crate) fn from_stdin() -> Result<Secret, Failure> {
    read(io::stdin(), "standard input")
}

/// Asks twice on the terminal, without echo.
///
/// # Errors
/// The user presses Ctrl-C, or the answers are empty or differ.
pub(crate) fn prompt(ui: &Ui, user: &str) -> Result<Secret, Failure> {
    let password = read_hidden(&printable(&ui.with_cluster(&format!("New password for {user}:"))))?;
    if read_hidden("Repeat the password:")? != password {
        return Err(Failure::usage("the passwords differ; nothing was changed"));
    }
    Ok(password)
}

fn read_hidden(question: &str) -> Result<Secret, Failure> {
    const SOURCE: &str = "the terminal";
    let failed = |error: rustix::io::Errno| unreadable(SOURCE, error.into());
    let normal = tcgetattr(io::stdin()).map_err(failed)?;
    let interrupt = normal.special_codes[SpecialCodeIndex::VINTR];
    // Ctrl-C ends the line instead of the process, which would leave the terminal without echo.
    let mut hidden = normal.clone();
    hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.local_modes.insert(LocalModes::ICANON);
    hidden.special_codes[SpecialCodeIndex::VEOL] = interrupt;
    tcsetattr(io::stdin(), OptionalActions::Flush, &hidden).map_err(failed)?;
    eprint!("{question} ");
    let mut buffer = [0_u8; TERMINAL_LINE_BYTES_MAX];
    let length = io::stdin().read(&mut buffer);
    tcsetattr(io::stdin(), OptionalActions::Now, &normal).map_err(failed)?;
    eprintln!();
    let line = &buffer[..length.map_err(|error| unreadable(SOURCE, error))?];
    if line.last() == Some(&interrupt) {
        let failure = Failure::new(INTERRUPTED, "interrupted; nothing was changed");
        return Err(Failure { kind: Kind::Interrupted, ..failure });
    }
    read(line, SOURCE)
}
