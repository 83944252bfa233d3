//! Entries of a file tree and their wire format. Each path is prefix-compressed against the previous one.

use aws_lc_rs::digest::{Context, SHA256};
use kq_base::wire::{Reader, WireError, Writer};
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Bound on timestamps, far beyond any real clock, that prevents overflow in time arithmetic.
const TIME_LIMIT_S: i64 = 1 << 40;

/// SHA-256 of a file's content.
pub(crate) type Sum = [u8; 32];

/// The desired state of a file, directory or symlink.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The absolute path on the host.
    pub path: PathBuf,
    pub kind: Kind,
    pub meta: Meta,
}

/// The type of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Directory,
    /// A symlink and its target.
    Link(PathBuf),
    /// A file of `size` bytes that needs `stored` bytes on disk. `sum` is only set when comparing by checksum.
    File {
        size: u64,
        stored: u64,
        sum: Option<Sum>,
    },
}

/// Permissions and modification time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Meta {
    /// The lower twelve bits of the mode.
    pub mode: u32,
    /// Modification time in seconds since the Unix epoch.
    pub mtime_s: i64,
    /// The nanosecond part of the modification time.
    pub mtime_ns: u32,
}

impl Meta {
    pub(crate) fn of(meta: &Metadata) -> Meta {
        let mtime_s = meta.mtime().clamp(1 - TIME_LIMIT_S, TIME_LIMIT_S - 1);
        Meta { mode: meta.mode() & 0o7777, mtime_s, mtime_ns: meta.mtime_nsec() as u32 }
    }

    /// Whether the modification times match. Some file systems store only whole seconds.
    pub(crate) fn same_time(&self, other: &Meta) -> bool {
        let coarse = self.mtime_ns == 0 || other.mtime_ns == 0;
        self.mtime_s == other.mtime_s && (coarse || self.mtime_ns == other.mtime_ns)
    }

    /// The modification time as a `SystemTime`.
    pub(crate) fn modified(&self) -> SystemTime {
        let part = Duration::from_nanos(self.mtime_ns.into());
        match u64::try_from(self.mtime_s) {
            Ok(after) => SystemTime::UNIX_EPOCH + Duration::from_secs(after) + part,
            Err(_) => SystemTime::UNIX_EPOCH - Duration::from_secs(self.mtime_s.unsigned_abs()) + part,
        }
    }

    pub(crate) fn encode(&self, to: &mut Writer) {
        to.u16(self.mode as u16);
        to.varlong(self.mtime_s);
        to.u32(self.mtime_ns);
    }

    pub(crate) fn decode(from: &mut Reader) -> Result<Meta, WireError> {
        let meta = Meta { mode: from.u16()?.into(), mtime_s: from.varlong()?, mtime_ns: from.u32()? };
        let sane = meta.mode <= 0o7777 && meta.mtime_ns < 1_000_000_000 && meta.mtime_s.abs() < TIME_LIMIT_S;
        if sane { Ok(meta) } else { Err(WireError::BadLength(meta.mtime_s)) }
    }
}

const FOLDER: i8 = 0;
const LINK: i8 = 1;
const FILE: i8 = 2;
const SUMMED_FILE: i8 = 3;

/// Encodes an entry. `before` is the path of the previous entry.
pub(crate) fn encode(entry: &Entry, before: &Path, to: &mut Writer) {
    let path = entry.path.as_os_str().as_bytes();
    let before = before.as_os_str().as_bytes();
    // Most entries are in the same directory as the previous entry, or below it.
    let dir = before.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
    let shared = match path.starts_with(before) {
        true => before.len(),
        false if path.starts_with(&before[..dir]) => dir,
        false => path.iter().zip(before).take_while(|(a, b)| a == b).count(),
    };
    to.uvarint(shared as u32);
    put(&path[shared..], to);
    entry.meta.encode(to);
    match &entry.kind {
        Kind::Directory => to.i8(FOLDER),
        Kind::Link(target) => {
            to.i8(LINK);
            put(target.as_os_str().as_bytes(), to);
        }
        Kind::File { size, stored, sum } => {
            to.i8(if sum.is_some() { SUMMED_FILE } else { FILE });
            to.varlong(*size as i64);
            to.varlong(*stored as i64);
            to.put(sum.as_ref().map_or(&[], |sum| &sum[..]));
        }
    }
}

/// Decodes an entry. `before` is the path of the previous entry.
pub(crate) fn decode(before: &Path, from: &mut Reader) -> Result<Entry, WireError> {
    let shared = from.uvarint()? as usize;
    let before = before.as_os_str().as_bytes();
    let mut path = before.get(..shared).ok_or(WireError::BadLength(shared as i64))?.to_vec();
    path.extend_from_slice(take(from)?);
    let meta = Meta::decode(from)?;
    let kind = match from.i8()? {
        FOLDER => Kind::Directory,
        LINK => Kind::Link(OsStr::from_bytes(take(from)?).into()),
        kind @ (FILE | SUMMED_FILE) => {
            let size = from.varlong()? as u64;
            let stored = from.varlong()? as u64;
            let sum = if kind == FILE { None } else { from.take(32)?.try_into().ok() };
            Kind::File { size, stored, sum }
        }
        other => return Err(WireError::BadLength(other.into())),
    };
    Ok(Entry { path: OsStr::from_bytes(&path).into(), kind, meta })
}

fn put(bytes: &[u8], to: &mut Writer) {
    to.uvarint(bytes.len() as u32);
    to.put(bytes);
}

fn take<'a>(from: &mut Reader<'a>) -> Result<&'a [u8], WireError> {
    let length = from.uvarint()? as usize;
    from.take(length)
}

/// The SHA-256 of a file.
pub(crate) fn sum(path: &Path) -> io::Result<Sum> {
    let mut file = File::open(path)?;
    let mut hash = Context::new(&SHA256);
    let mut buffer = vec![0; 256 << 10];
    loop {
        match file.read(&mut buffer)? {
            0 => return Sum::try_from(hash.finish().as_ref()).map_err(io::Error::other),
            read => hash.update(&buffer[..read]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_round_trip() {
        let meta = Meta { mode: 0o4755, mtime_s: -5, mtime_ns: 999_999_999 };
        let name = |bytes: &[u8]| PathBuf::from(OsStr::from_bytes(bytes));
        let file = |sum| Kind::File { size: 1 << 40, stored: 0, sum };
        let entries = [
            Entry { path: name(b"/a"), kind: Kind::Directory, meta },
            Entry { path: name(b"/a/\xff\n"), kind: file(None), meta },
            Entry { path: name(b"/a/\xff\n2"), kind: file(Some([7; 32])), meta },
            Entry { path: name(b"/b"), kind: Kind::Link(name(b"../\xfe")), meta },
        ];
        let mut writer = Writer::new();
        let mut before = PathBuf::new();
        for entry in &entries {
            encode(entry, &before, &mut writer);
            before.clone_from(&entry.path);
        }
        let bytes = writer.into_bytes();
        let mut before = PathBuf::new();
        let mut reader = Reader::new(&bytes);
        for entry in &entries {
            assert_eq!(&decode(&before, &mut reader).unwrap(), entry);
            before.clone_from(&entry.path);
        }
        reader.finish().unwrap();
        for cut in 0..bytes.len() {
            let mut reader = Reader::new(&bytes[..cut]);
            let mut before = PathBuf::new();
            while let Ok(entry) = decode(&before, &mut reader) {
                before = entry.path;
            }
        }
        assert!(meta.modified() < SystemTime::UNIX_EPOCH);
    }
}
