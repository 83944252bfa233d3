//! Reads and validates a new password, or generates one. It never comes from the command line, which other users of
//! the machine can see.

use crate::failure::Failure;
use crate::report::Reporter;
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use kq_config::security::Secret;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The longest password. A terminal's line can be four times as long, so a truncated line is always refused.
const PASSWORD_BYTES_MAX: usize = 1024;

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

/// Reads and validates a password, by the rules of [`kq_connect::input::read_secret_from`].
pub fn read(input: impl Read, source: &str) -> Result<Secret, Failure> {
    let invalid = |why: &str| Failure::usage(format!("the password from {source} {why}"));
    let too_long = || invalid(&format!("is longer than {PASSWORD_BYTES_MAX} bytes"));
    match kq_connect::input::read_secret_from(input) {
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
pub fn warn_about_spaces(reporter: &dyn Reporter, what: &str, secret: &Secret) {
    if secret.expose().trim_ascii() != secret.expose() {
        reporter.warn(&format!("{what} starts or ends with a space, which is part of it"));
    }
}

/// The failure for a `source` that cannot be read.
pub fn unreadable(source: &str, error: io::Error) -> Failure {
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
