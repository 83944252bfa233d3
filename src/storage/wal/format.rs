//! The files of the write-ahead log, as docs/storage-format.md describes them.
//!
//! An entry takes whole blocks, so that no block with acknowledged data is written again. Every block has a header. Files
//! are reused, and a producer's bytes in an old entry could otherwise pass for the start of a new one.

use kq_base::collections::resize_with_zeros;
use kq_base::record::batch::{batches, check};
use kq_base::record::crc::crc32c;
use kq_base::types::{Offset, TopicId, Uuid};
use kq_base::wire::Reader;
use kq_log::checkpoint::WRITE_AHEAD_PREFIX;
use kq_log::{Disk, DiskError, DiskFile, DiskResult, TailAppend, replace_file};

pub(super) const CONTROL_FILE: &str = "write-ahead.control";
pub(super) const BLOCK_BYTES: usize = 4096;
const HEADER_BYTES: usize = 28;
const BLOCK_PAYLOAD_BYTES: usize = BLOCK_BYTES - HEADER_BYTES;
/// The last character is the version.
const MAGIC: &[u8] = b"kqw0";
/// The place of [`Control::bytes`] in its block.
const CONTROL_BYTES: std::ops::Range<usize> = HEADER_BYTES + 4..HEADER_BYTES + 12;
const APPEND: u8 = 1;
const CANCEL: u8 = 2;

pub(super) fn file_name(index: u32) -> String {
    format!("{WRITE_AHEAD_PREFIX}{index}")
}

/// The space that an entry with this much payload takes.
pub(super) fn entry_bytes(payload_bytes: usize) -> u64 {
    (payload_bytes.div_ceil(BLOCK_PAYLOAD_BYTES) * BLOCK_BYTES) as u64
}

/// Empties `buffer`, reserves `bytes` that begin at a multiple of the block size in memory, as a direct write needs, and
/// pads the buffer up to them. Returns the length of that padding.
pub(super) fn begin_aligned(buffer: &mut Vec<u8>, bytes: usize) -> usize {
    buffer.clear();
    buffer.reserve(BLOCK_BYTES + bytes);
    let padding = buffer.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    resize_with_zeros(buffer, padding);
    padding
}

/// Appends the blocks of an entry to `out`.
pub(super) fn encode_entry(number: i64, payload: &[u8], out: &mut Vec<u8>) {
    let entry_crc = crc32c(payload);
    for (index, part) in payload.chunks(BLOCK_PAYLOAD_BYTES).enumerate() {
        let start = out.len();
        out.extend([0; 4]);
        out.extend(MAGIC);
        out.extend(number.to_be_bytes());
        out.extend([entry_crc, payload.len() as u32, index as u32].map(u32::to_be_bytes).as_flattened());
        out.extend(part);
        resize_with_zeros(out, start + BLOCK_BYTES);
        seal(&mut out[start..]);
    }
}

fn seal(block: &mut [u8]) {
    let crc = crc32c(&block[4..]);
    block[..4].copy_from_slice(&crc.to_be_bytes());
}

/// What a new file is filled with. Unlike zeros, it differs from what a failing disk returns.
pub(super) fn unused_block() -> Vec<u8> {
    let mut block = Vec::new();
    encode_entry(-1, &[0], &mut block);
    block
}

/// A torn write leaves a block's old header or its new one, so a block without any is damaged.
pub(super) fn has_header(block: &[u8]) -> bool {
    block.get(4..8) == Some(MAGIC)
}

pub(super) struct Block<'a> {
    pub number: i64,
    /// The checksum and the length of the entry's whole payload.
    pub entry: (u32, usize),
    pub index: usize,
    pub payload: &'a [u8],
}

impl Block<'_> {
    pub(crate) fn decode(bytes: &[u8]) -> Option<Block<'_>> {
        let mut r = Reader::new(bytes);
        if r.u32().ok()? != crc32c(&bytes[4..]) || r.take(MAGIC.len()).ok()? != MAGIC {
            return None;
        }
        let number = r.i64().ok()?;
        let entry = (r.u32().ok()?, r.u32().ok()? as usize);
        let index = r.u32().ok()? as usize;
        let left = entry.1.checked_sub(index.checked_mul(BLOCK_PAYLOAD_BYTES)?)?;
        Some(Block { number, entry, index, payload: r.take(left.min(BLOCK_PAYLOAD_BYTES)).ok()? })
    }
}

/// A part of an entry's payload. `dir` is the name of a log's directory.
pub(crate) enum Record<'a> {
    Append {
        dir: &'a str,
        topic_id: TopicId,
        base: Offset,
        position: u32,
        batches: &'a [u8],
    },
    /// The log's earlier appends must not be replayed.
    Cancel {
        dir: &'a str,
    },
}

fn put_head(kind: u8, dir: &str, payload: &mut Vec<u8>) {
    payload.push(kind);
    payload.extend((dir.len() as u16).to_be_bytes());
    payload.extend(dir.as_bytes());
}

pub(super) fn put_cancel(dir: &str, payload: &mut Vec<u8>) {
    put_head(CANCEL, dir, payload);
}

pub(super) fn append_bytes<F>(append: &TailAppend<F>) -> usize {
    3 + append.tail.dir.len() + 32 + append.positions.len()
}

/// Takes an append from its copy, or else from its segment's page cache. Returns false, and adds nothing, if it is not intact
/// there: the kernel may drop pages that it has failed to write.
pub(super) fn put_append<F: DiskFile>(append: &TailAppend<F>, payload: &mut Vec<u8>) -> bool {
    let start = payload.len();
    let length = append.positions.len();
    put_head(APPEND, &append.tail.dir, payload);
    payload.extend(append.tail.topic_id.0);
    payload.extend(append.base.to_be_bytes());
    payload.extend([append.positions.start, length as u32].map(u32::to_be_bytes).as_flattened());
    if let Some(copy) = &append.copy {
        payload.extend_from_slice(copy);
        return true;
    }
    let from = payload.len();
    let read = append.file.read_onto(payload, u64::from(append.positions.start), length);
    let is_intact = read == Ok(length) && are_intact(&payload[from..]);
    if !is_intact {
        payload.truncate(start);
    }
    is_intact
}

fn are_intact(bytes: &[u8]) -> bool {
    let valid = batches(bytes).map_while(Result::ok).take_while(|(_, batch)| check(batch).is_ok());
    valid.map(|(_, batch)| batch.len()).sum::<usize>() == bytes.len()
}

pub(super) fn decode_records(payload: &[u8]) -> Option<Vec<Record<'_>>> {
    let mut r = Reader::new(payload);
    let mut records = Vec::new();
    while r.remaining() > 0 {
        let kind = r.take(1).ok()?[0];
        let length = r.u16().ok()?;
        let dir = str::from_utf8(r.take(usize::from(length)).ok()?).ok().filter(|dir| !dir.contains('/'))?;
        records.push(match kind {
            APPEND => {
                let topic_id = Uuid(r.take(16).ok()?.try_into().ok()?);
                let base = r.i64().ok()?;
                let position = r.u32().ok()?;
                let length = r.u32().ok()?;
                Record::Append { dir, topic_id, base, position, batches: r.take(length as usize).ok()? }
            }
            CANCEL => Record::Cancel { dir },
            _ => return None,
        });
    }
    Some(records)
}

/// The content of the control file. It has two copies, which are overwritten in turn: that works on a full disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Control {
    /// The number of the first entry that a replay needs.
    pub first: i64,
    /// The number of files that may have entries.
    pub files: u32,
    /// Their total size. It follows the payload, where release 0.4.0 writes zeros and reads nothing.
    pub bytes: u64,
}

impl Control {
    fn encode(self) -> Vec<u8> {
        let mut block = Vec::new();
        encode_entry(self.first, &self.files.to_be_bytes(), &mut block);
        block[CONTROL_BYTES].copy_from_slice(&self.bytes.to_be_bytes());
        seal(&mut block);
        block
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Control> {
        let (block, whole) = bytes.chunks(BLOCK_BYTES).find_map(|whole| Some((Block::decode(whole)?, whole)))?;
        let files = u32::from_be_bytes(block.payload.try_into().ok()?);
        Some(Control {
            first: block.number,
            files,
            bytes: u64::from_be_bytes(whole.get(CONTROL_BYTES)?.try_into().ok()?),
        })
    }

    pub(crate) fn create<D: Disk>(disk: &D) -> DiskResult<D::File> {
        replace_file(disk, "", CONTROL_FILE, &Control::default().encode().repeat(2))?;
        disk.open(CONTROL_FILE)
    }

    pub(crate) fn write<F: DiskFile>(self, file: &F) -> DiskResult<()> {
        let block = self.encode();
        [0, BLOCK_BYTES as u64].into_iter().try_for_each(|position| {
            file.write_at(&[&block], position)?;
            file.sync().map_err(DiskError::unsynced)
        })
    }
}
