//! Reads user-supplied files for `kqd` and `kq`, with size limits.

use kq::config::provider::Environment;
use kq::config::text::{Legacy, decode};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// Maximum size of a configuration file (properties, TOML or keys).
pub const CONFIG_BYTES_MAX: u64 = 4 << 20;

/// Reads a file or a pipe to its end.
///
/// # Errors
/// Fails if it cannot be read or is larger than `bytes_max`.
pub fn read_bytes(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let file = std::fs::File::open(path)?;
    let too_large =
        || io::Error::new(ErrorKind::FileTooLarge, format!("it is larger than the limit of {} MiB", bytes_max >> 20));
    if file.metadata()?.len() > bytes_max {
        return Err(too_large());
    }
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max { Err(too_large()) } else { Ok(bytes) }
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
pub fn read_properties(path: &Path) -> io::Result<Vec<kq::config::Entry>> {
    let text = read_text(path, CONFIG_BYTES_MAX, Legacy::Latin1)?;
    kq::config::parse_properties(&text).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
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
    }
}
