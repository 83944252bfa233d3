//! File transfer operations. Each is one frame: a tag letter followed by its arguments.

use super::entry::Meta;
use kq_base::record::Codec;
use kq_base::record::compress::{compress, decompress};
use kq_base::wire::{Reader, WireError, Writer};
use std::io;

/// Maximum size of a chunk of file content.
pub(crate) const PIECE_BYTES: usize = 1 << 20;
/// The fastest zstd level, so that compression does not hold up the network or the disks.
const LEVEL: i32 = 1;

/// An operation sent to the host.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Op<'a> {
    /// Starts or restarts the file with this index in the batch. For a delta transfer, the host replies with its block
    /// checksums.
    Begin(u32),
    /// Uncompressed content.
    Data(&'a [u8]),
    /// Compressed content.
    Packed(&'a [u8]),
    /// A hole of this many bytes in a sparse file.
    Hole(u64),
    /// Copies `count` blocks of the host's old file, starting at block `first`.
    Copy { first: u32, count: u32 },
    /// The file is complete.
    Done(Meta),
    /// The host's file already has this content. Only its permissions and modification time may differ.
    Keep(Meta),
    /// The source cannot be read completely, so the old file is kept.
    Abort,
    /// Requests the old content of this file, if it is small.
    Show(u32),
    /// Moves the completed files into place, to bound the space used by temporary files.
    Commit,
    /// Ends the batch.
    End,
}

impl Op<'_> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut to = Writer::new();
        match self {
            Op::Begin(number) => {
                to.put(b"b");
                to.u32(*number);
            }
            Op::Data(bytes) => {
                to.put(b"d");
                to.put(bytes);
            }
            Op::Packed(bytes) => {
                to.put(b"p");
                to.put(bytes);
            }
            Op::Hole(length) => {
                to.put(b"h");
                to.varlong(*length as i64);
            }
            Op::Copy { first, count } => {
                to.put(b"c");
                to.u32(*first);
                to.u32(*count);
            }
            Op::Done(meta) => {
                to.put(b"f");
                meta.encode(&mut to);
            }
            Op::Keep(meta) => {
                to.put(b"k");
                meta.encode(&mut to);
            }
            Op::Abort => to.put(b"l"),
            Op::Show(number) => {
                to.put(b"s");
                to.u32(*number);
            }
            Op::Commit => to.put(b"C"),
            Op::End => to.put(b"E"),
        }
        to.into_bytes()
    }

    pub(crate) fn decode(frame: &[u8]) -> Result<Op<'_>, WireError> {
        let (letter, rest) = frame.split_first().ok_or(WireError::Truncated { need: 1, have: 0 })?;
        let mut from = Reader::new(rest);
        Ok(match letter {
            b'b' => Op::Begin(from.u32()?),
            b'd' => Op::Data(rest),
            b'p' => Op::Packed(rest),
            b'h' => Op::Hole(from.varlong()?.unsigned_abs()),
            b'c' => Op::Copy { first: from.u32()?, count: from.u32()? },
            b'f' => Op::Done(Meta::decode(&mut from)?),
            b'k' => Op::Keep(Meta::decode(&mut from)?),
            b'l' => Op::Abort,
            b's' => Op::Show(from.u32()?),
            b'C' => Op::Commit,
            b'E' => Op::End,
            other => return Err(WireError::BadLength(i64::from(*other))),
        })
    }
}

/// Encodes content, compressed if that saves at least a tenth.
pub(crate) fn packed(bytes: &[u8]) -> Vec<u8> {
    let packed = if bytes.len() < 128 { Vec::new() } else { compress(Codec::Zstd, Some(LEVEL), bytes) };
    match !packed.is_empty() && packed.len() < bytes.len() / 10 * 9 {
        true => Op::Packed(&packed).encode(),
        false => Op::Data(bytes).encode(),
    }
}

/// Decompresses the payload of [`Op::Packed`].
pub(crate) fn unpacked(bytes: &[u8]) -> io::Result<Vec<u8>> {
    decompress(Codec::Zstd, bytes, PIECE_BYTES)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_round_trip() {
        let meta = Meta { mode: 0o644, mtime_s: 1, mtime_ns: 2 };
        let words = [
            Op::Begin(7),
            Op::Data(b""),
            Op::Packed(b"x"),
            Op::Hole(1 << 40),
            Op::Copy { first: 1, count: 2 },
            Op::Done(meta),
            Op::Keep(meta),
            Op::Abort,
            Op::Show(9),
            Op::Commit,
            Op::End,
        ];
        for word in words {
            assert_eq!(Op::decode(&word.encode()).unwrap(), word);
        }
        assert!(Op::decode(b"").is_err() && Op::decode(b"b").is_err() && Op::decode(b"?").is_err());
        let same = vec![b'a'; PIECE_BYTES];
        let word = packed(&same);
        let Ok(Op::Packed(bytes)) = Op::decode(&word) else { panic!("compressible data must be compressed") };
        assert_eq!(unpacked(bytes).unwrap(), same);
    }
}
