//! Compares entries with the host's file system. Makes no changes.

use super::blocks::DELTA_BYTES_MIN;
use super::entry::{Entry, Kind, Meta, sum};
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};

/// The data that a host needs from the sender for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Need {
    /// Nothing: the entry is up to date or can be created from the listing.
    Nothing = 0,
    /// The full content.
    Content = 1,
    /// A delta against the host's existing file.
    Blocks = 2,
}

/// The result of comparing an entry with the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Up to date. A directory's modification time may differ.
    Same,
    /// Same content, but different permissions or modification time.
    Touch,
    /// Missing or different.
    Differs { new: bool, lack: Need },
    /// A directory is in the way of a file or symlink.
    Blocked,
}

impl State {
    /// What to request from the sender.
    pub(crate) fn need(self) -> Need {
        if let State::Differs { lack, .. } = self { lack } else { Need::Nothing }
    }
}

/// Compares an entry with the metadata of the existing path. `there` is `None` if the path does not exist.
pub(crate) fn state(entry: &Entry, there: Option<&Metadata>, checksum: bool) -> io::Result<State> {
    let Some(meta) = there else {
        let lack = if matches!(entry.kind, Kind::File { .. }) { Need::Content } else { Need::Nothing };
        return Ok(State::Differs { new: true, lack });
    };
    let own = Meta::of(meta);
    let same_mode = own.mode == entry.meta.mode;
    Ok(match &entry.kind {
        Kind::Directory if meta.is_dir() && same_mode => State::Same,
        Kind::Directory if meta.is_dir() => State::Touch,
        Kind::Directory => State::Differs { new: false, lack: Need::Nothing },
        _ if meta.is_dir() => State::Blocked,
        Kind::Link(target) => match meta.is_symlink() && fs::read_link(&entry.path)? == *target {
            true if own.same_time(&entry.meta) => State::Same,
            true => State::Touch,
            false => State::Differs { new: false, lack: Need::Nothing },
        },
        Kind::File { size, stored, sum: wanted } => {
            let alike = meta.is_file() && meta.len() == *size;
            let same = match wanted {
                Some(wanted) if alike => sum(&entry.path).is_ok_and(|sum| sum == *wanted),
                // The sender could not compute a checksum, so the file is sent if it can be read at all.
                None if checksum => false,
                _ => alike && own.same_time(&entry.meta),
            };
            let whole = stored == size && meta.is_file() && meta.len() >= DELTA_BYTES_MIN && *size >= DELTA_BYTES_MIN;
            match same {
                true if same_mode && own.same_time(&entry.meta) => State::Same,
                true => State::Touch,
                false => State::Differs { new: false, lack: if whole { Need::Blocks } else { Need::Content } },
            }
        }
    })
}

/// The metadata of the entry's path, if it exists.
pub(crate) fn existing_metadata(entry: &Entry) -> io::Result<Option<Metadata>> {
    match fs::symlink_metadata(&entry.path) {
        Ok(meta) => Ok(Some(meta)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(error),
    }
}
