//! Block checksums of a host's existing file, which let the sender transfer only the missing data.

use aws_lc_rs::digest::{SHA256, digest};
use kq_base::record::crc::crc32c;
use kq_base::wire::{Reader, WireError, Writer};
use std::io::{self, Read};

/// Files smaller than this are sent in full.
pub(crate) const DELTA_BYTES_MIN: u64 = 256 << 10;
const BLOCK_BYTES_MIN: u64 = 8 << 10;
const BLOCK_BYTES_MAX: u64 = 16 << 20;
/// Maximum number of blocks. Data beyond them is sent in full.
const BLOCKS_MAX: usize = 1 << 18;

/// The checksums of one block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    /// CRC-32C.
    pub rolling: u32,
    /// The first 16 bytes of the SHA-256.
    pub strong: [u8; 16],
}

impl Block {
    pub(crate) fn of(bytes: &[u8]) -> Block {
        Block { rolling: crc32c(bytes), strong: strong_checksum(bytes) }
    }
}

/// The first 16 bytes of the SHA-256 of `bytes`.
pub(crate) fn strong_checksum(bytes: &[u8]) -> [u8; 16] {
    let mut out = [0; 16];
    out.copy_from_slice(&digest(&SHA256, bytes).as_ref()[..16]);
    out
}

/// The checksums of all blocks of a file, in order. The last block may be short.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Blocks {
    pub block_bytes: u32,
    pub size: u64,
    pub blocks: Vec<Block>,
}

impl Blocks {
    /// Computes the checksums of a file. The block size is chosen to give about 16,000 blocks for `size` bytes, within
    /// its limits.
    pub(crate) fn of(file: &mut impl Read, size: u64) -> io::Result<Blocks> {
        let block_bytes = (size >> 14).next_power_of_two().clamp(BLOCK_BYTES_MIN, BLOCK_BYTES_MAX);
        let mut blocks = Vec::new();
        let mut buffer = Vec::new();
        let mut read = 0;
        loop {
            buffer.clear();
            read += file.take(block_bytes).read_to_end(&mut buffer)? as u64;
            if buffer.is_empty() || blocks.len() == BLOCKS_MAX {
                let size = read - buffer.len() as u64;
                return Ok(Blocks { block_bytes: block_bytes as u32, size, blocks });
            }
            blocks.push(Block::of(&buffer));
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut to = Writer::with_capacity(16 + self.blocks.len() * 20);
        to.u32(self.block_bytes);
        to.varlong(self.size as i64);
        for block in &self.blocks {
            to.u32(block.rolling);
            to.put(&block.strong);
        }
        to.into_bytes()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Blocks, WireError> {
        let mut from = Reader::new(bytes);
        let block_bytes = from.u32()?;
        let size = from.varlong()? as u64;
        let mut blocks = Vec::with_capacity(from.remaining() / 20);
        while from.remaining() > 0 {
            let rolling = from.u32()?;
            let mut sure = [0; 16];
            sure.copy_from_slice(from.take(16)?);
            blocks.push(Block { rolling, strong: sure });
        }
        match u64::from(block_bytes).max(1).checked_mul(blocks.len() as u64) {
            Some(most) if block_bytes > 0 && size <= most => Ok(Blocks { block_bytes, size, blocks }),
            _ => Err(WireError::BadLength(size as i64)),
        }
    }
}
