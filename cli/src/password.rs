//! Obtains a new password from a hidden prompt, standard input, a file or the random source. It never comes from the
//! command line, which other users of the machine can see.

use crate::failure::{Failure, Kind};
use crate::output::{Ui, printable};
use kq::config::security::Secret;
use ring::rand::{SecureRandom, SystemRandom};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The longest password. A terminal's line can be four times as long, so a truncated line is always refused.
const PASSWORD_BYTES_MAX: usize = 1024;
const TERMINAL_LINE_BYTES_MAX: usize = 4096;

/// Returns unpredictable bytes.
///
/// # Errors
/// The operating system's random source fails.
pub fn random_bytes() -> Result<[u8; 32], Failure> {
    let mut bytes = [0; 32];
    SystemRandom::new().fill(&mut bytes).map_err(|_| Failure::new("RANDOM", "cannot read the random source"))?;
    Ok(bytes)
}

/// Generates 128 bits in hexadecimal, which need no quoting in a properties file, in JAAS or in a shell.
///
/// # Errors
/// See [`random_bytes`].
pub fn generate() -> Result<Secret, Failure> {
    let digits: Vec<String> = random_bytes()?.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
    Ok(Secret::new(digits.concat()))
}

/// Reads a file that holds only the password.
///
/// # Errors
/// The file cannot be read, or is not one line of text.
pub fn from_file(path: &Path) -> Result<Secret, Failure> {
    let source = path.display().to_string();
    read(File::open(path).map_err(|error| unreadable(&source, error))?, &source)
}

/// Reads the password from standard input, to its end.
///
/// # Errors
/// As for [`from_file`].
pub fn from_stdin() -> Result<Secret, Failure> {
    read(io::stdin(), "standard input")
}

/// Asks twice on the terminal, without echo.
///
/// # Errors
/// The user presses Ctrl-C, or the answers are empty or differ.
pub fn prompt(user: &str) -> Result<Secret, Failure> {
    let password = read_hidden(&format!("New password for {}:", printable(user)))?;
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
        let failure = Failure::new("INTERRUPTED", "interrupted; nothing was changed");
        return Err(Failure { kind: Kind::Interrupted, ..failure });
    }
    read(line, SOURCE)
}

/// Reads and validates a password, by the rules of [`kqd::input::read_secret_from`].
pub fn read(input: impl Read, source: &str) -> Result<Secret, Failure> {
    let invalid = |why: &str| Failure::usage(format!("the password from {source} {why}"));
    let too_long = || invalid(&format!("is longer than {PASSWORD_BYTES_MAX} bytes"));
    match kqd::input::read_secret_from(input) {
        Ok(password) if password.expose().len() > PASSWORD_BYTES_MAX => Err(too_long()),
        Ok(password) => Ok(password),
        Err(error) if error.kind() == ErrorKind::FileTooLarge => Err(too_long()),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(invalid("is empty")),
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            Err(Failure::usage(format!("cannot use the password from {source}: {error}")))
        }
        Err(error) => Err(unreadable(source, error)),
    }
}

/// Warns if a secret starts or ends with a space, which is part of it but easy to miss. `what` names the secret.
pub fn warn_about_spaces(ui: &Ui, what: &str, secret: &Secret) {
    if secret.expose().trim_ascii() != secret.expose() {
        ui.warn(format!("{what} starts or ends with a space, which is part of it"));
    }
}

fn unreadable(source: &str, error: io::Error) -> Failure {
    Failure::usage(format!("cannot read the password from {source}")).because(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_one_line_of_text() {
        for input in [" pä ss", " pä ss\n", " pä ss\r\n", "\u{feff} pä ss\r\n\r\n"] {
            assert_eq!(read(input.as_bytes(), "a test").unwrap().expose(), " pä ss");
        }
        let invalid: [&[u8]; 4] = [b"", b"\n", b"a\nb\n", b"\xff"];
        for input in invalid {
            assert!(read(input, "a test").is_err(), "{input:?}");
        }
        let pasted = read("a\u{a0}b".as_bytes(), "a test").unwrap_err().message;
        assert!(pasted.starts_with("cannot use the password from a test: it contains a no-break space"), "{pasted}");
        assert!(read(&[b'x'; 1024][..], "a test").is_ok() && read(&[b'x'; 1025][..], "a test").is_err());
        let endless = read(io::repeat(b'x'), "a test").unwrap_err();
        assert_eq!(endless.message, "the password from a test is longer than 1024 bytes");
    }
}
