//! Reads the files that users give to `kqd` and `kq`, each up to a stated size.

use kq::config::provider::Environment;
use kq::config::text::{Legacy, decode};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The largest configuration file (properties, TOML, keys), in bytes.
pub const CONFIG_BYTES_MAX: u64 = 4 << 20;

/// A file's content. It may also be a pipe.
///
/// # Errors
/// It cannot be read, or is larger than `bytes_max`.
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

/// A text file, without a byte order mark and with `\n` for every line end.
///
/// # Errors
/// As [`read_bytes`], or it is not text.
pub fn read_text(path: &Path, bytes_max: u64, legacy: Legacy) -> io::Result<String> {
    decode(&read_bytes(path, bytes_max)?, legacy).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// A configuration file with `#` comments, in which legacy encodings are tolerated.
///
/// # Errors
/// As [`read_text`].
pub fn read_config(path: &Path) -> io::Result<String> {
    read_text(path, CONFIG_BYTES_MAX, Legacy::InComments)
}

/// The entries of a `.properties` file.
///
/// # Errors
/// As [`read_text`], or it has a malformed escape.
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
