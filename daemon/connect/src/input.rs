//! Reads user-supplied files for `kqd` and `kq`, with size limits.

use kq_config::provider::Environment;
use kq_config::security::Secret;
use kq_config::text::{Legacy, decode, decode_secret};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::{LocalModes, QueueSelector, tcflush, tcgetattr};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::time::{Duration, Instant};

/// Maximum size of a configuration file (properties, TOML or keys).
pub const CONFIG_BYTES_MAX: u64 = 4 << 20;
/// Maximum size of a file that holds one password, key or token.
pub const SECRET_BYTES_MAX: u64 = 64 << 10;
/// Maximum length of a line from a terminal, which silently drops all but 4,095 bytes. The margin catches a cut line
/// whose last characters were then erased.
const TERMINAL_LINE_BYTES_MAX: usize = 4000;
/// A paste has ended when no line arrives for this long.
const PASTE_PAUSE: Timespec = Timespec { tv_sec: 0, tv_nsec: 200_000_000 };
/// Maximum time spent discarding the rest of a paste.
const PASTE_TIME_MAX: Duration = Duration::from_secs(10);

/// Reads a file or a pipe to its end.
///
/// # Errors
/// Fails if it cannot be read or is larger than `bytes_max`, and like [`refuse_cut_lines`].
pub fn read_bytes(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    if file.metadata()?.len() > bytes_max {
        return Err(too_large(bytes_max));
    }
    let bytes = read_limited(&file, bytes_max)?;
    refuse_cut_lines(&file, &bytes)?;
    Ok(bytes)
}

/// Checks `bytes` that were read from `file`, in case it is a terminal in line mode.
///
/// # Errors
/// The terminal may have cut a line. The rest of the paste is then discarded, because the shell would run it.
pub fn refuse_cut_lines(file: &File, bytes: &[u8]) -> io::Result<()> {
    let may_be_cut = bytes.len() > TERMINAL_LINE_BYTES_MAX
        && tcgetattr(file).is_ok_and(|terminal| terminal.local_modes.contains(LocalModes::ICANON))
        && bytes.split(|byte| *byte == b'\n').any(|line| line.len() > TERMINAL_LINE_BYTES_MAX);
    if !may_be_cut {
        return Ok(());
    }

    discard_paste(file);
    let message =
        format!("the terminal may have cut a line of more than {TERMINAL_LINE_BYTES_MAX} bytes; use a file or a pipe");
    Err(io::Error::new(ErrorKind::InvalidData, message))
}

fn discard_paste(terminal: &File) {
    let started = Instant::now();
    while started.elapsed() < PASTE_TIME_MAX {
        let ready = poll(&mut [PollFd::new(terminal, PollFlags::IN)], Some(&PASTE_PAUSE));
        let flushed = tcflush(terminal, QueueSelector::IFlush);
        if ready != Ok(1) || flushed.is_err() {
            break;
        }
    }
}

/// Like [`read_bytes`], for a stream.
fn read_limited(input: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max { Err(too_large(bytes_max)) } else { Ok(bytes) }
}

pub(crate) fn too_large(bytes_max: u64) -> io::Error {
    let limit = match bytes_max.trailing_zeros() {
        20.. => format!("{} MiB", bytes_max >> 20),
        10.. => format!("{} KiB", bytes_max >> 10),
        _ => format!("{bytes_max} bytes"),
    };
    io::Error::new(ErrorKind::FileTooLarge, format!("it is larger than the limit of {limit}"))
}

/// Reads a file that holds one password, key or token, by the rules of [`decode_secret`].
///
/// # Errors
/// Fails like [`read_secret_from`].
pub fn read_secret(path: &Path) -> io::Result<Secret> {
    read_secret_from(read_bytes(path, SECRET_BYTES_MAX)?.as_slice())
}

/// Like [`read_secret`], for standard input or the value of a variable.
///
/// # Errors
/// The kind is `FileTooLarge` beyond [`SECRET_BYTES_MAX`], `UnexpectedEof` for blank input, and `InvalidData` unless
/// the input is one line of visible text. These messages start with "it" and never quote the input.
pub fn read_secret_from(input: impl Read) -> io::Result<Secret> {
    match decode_secret(&read_limited(input, SECRET_BYTES_MAX)?) {
        Ok(text) if text.is_empty() => Err(io::Error::new(ErrorKind::UnexpectedEof, "it is empty")),
        Ok(text) => Ok(Secret::new(text)),
        Err(error) => Err(io::Error::new(ErrorKind::InvalidData, error)),
    }
}

/// Reads a text file, removing any byte order mark and normalizing line endings to `\n`.
///
/// # Errors
/// Fails like [`read_bytes`], or if the content is not text.
pub fn read_text(path: &Path, bytes_max: u64, legacy: Legacy) -> io::Result<String> {
    decode(&read_bytes(path, bytes_max)?, legacy).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// Reads a configuration file, tolerating legacy encodings in `#` comments.
///
/// # Errors
/// Fails like [`read_text`].
pub fn read_config(path: &Path) -> io::Result<String> {
    read_text(path, CONFIG_BYTES_MAX, Legacy::InComments)
}

/// Reads the entries of a `.properties` file.
///
/// # Errors
/// Fails like [`read_text`], or on a malformed escape sequence.
pub fn read_properties(path: &Path) -> io::Result<Vec<kq_config::Entry>> {
    let text = read_text(path, CONFIG_BYTES_MAX, Legacy::Latin1)?;
    kq_config::parse_properties(&text).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// This process's environment and files, for config providers.
#[derive(Clone, Copy, Debug)]
pub struct Process;

impl Environment for Process {
    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }

    fn file(&self, path: &Path) -> Result<Vec<u8>, String> {
        read_bytes(path, CONFIG_BYTES_MAX).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_input_is_refused() {
        let error = read_config(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.to_string(), "it is larger than the limit of 4 MiB");
        let error = read_secret(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.to_string(), "it is larger than the limit of 64 KiB");
        let error = read_bytes(Path::new("/dev/zero"), 1500).unwrap_err();
        assert_eq!(error.to_string(), "it is larger than the limit of 1500 bytes");
    }
}
