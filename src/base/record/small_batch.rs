//! Decompresses a small LZ4 or zstd batch in one call, into a buffer that each thread reuses. Setting up a streaming
//! decoder costs a large part of what decoding such a batch does.
//!
//! Only the frames that common clients write are recognized. Any other input, and any that fails to decompress, is left
//! to [`super::stream`], which decides whether it is valid. No result depends on what the thread decoded before.

use super::compress::Codec;
use super::stream::LZ4_MAGIC;
use std::cell::RefCell;
use zstd::zstd_safe::{self, DCtx};

/// The size of the reused buffer, which holds the largest zstd block.
const BUFFER_BYTES: usize = 128 << 10;

/// Independent blocks of 64 KiB without checksums or a content size, and the checksum of those two bytes.
const LZ4_DESCRIPTOR: [u8; 3] = [0x60, 0x40, 0x82];
const LZ4_BLOCK_BYTES_MAX: usize = 64 << 10;
const LZ4_END_MARK: [u8; 4] = [0; 4];

const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// Bits of a zstd frame header's descriptor.
const ZSTD_SINGLE_SEGMENT: u8 = 0x20;
const ZSTD_CHECKSUM: u8 = 0x04;
/// What may follow the only block with data: an empty last block and a checksum.
const ZSTD_TRAILER_BYTES_MAX: usize = 3 + 4;

/// Allocated for a thread's first compressed batch.
struct Scratch {
    buffer: Vec<u8>,
    /// It never streams, so it has no window buffer and does not grow.
    zstd: Option<DCtx<'static>>,
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = const { RefCell::new(Scratch { buffer: Vec::new(), zstd: None }) };
}

/// Calls `read` with the decompressed payload. Returns `None` if the payload has to be streamed, which includes one
/// that decompresses to more than `max_bytes`.
pub(super) fn with_decompressed<T>(
    codec: Codec,
    payload: &[u8],
    max_bytes: usize,
    read: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    SCRATCH.with_borrow_mut(|scratch| scratch.decompress(codec, payload, max_bytes).map(read))
}

impl Scratch {
    fn decompress(&mut self, codec: Codec, payload: &[u8], max_bytes: usize) -> Option<&[u8]> {
        let length = match codec {
            Codec::Lz4 => {
                let block = only_lz4_block(payload)?;
                lz4_flex::block::decompress_into(block, self.output(max_bytes.min(LZ4_BLOCK_BYTES_MAX))).ok()?
            }
            Codec::Zstd if is_small_zstd_frame(payload) => {
                // A context that fails is dropped.
                let mut context = self.zstd.take().or_else(DCtx::try_create)?;
                let length = context.decompress(self.output(max_bytes.min(BUFFER_BYTES)), payload).ok()?;
                self.zstd = Some(context);
                length
            }
            _ => return None,
        };
        (length > 0).then(|| &self.buffer[..length])
    }

    fn output(&mut self, bytes: usize) -> &mut [u8] {
        if self.buffer.is_empty() {
            self.buffer = vec![0; BUFFER_BYTES];
        }
        &mut self.buffer[..bytes]
    }
}

/// The data of an LZ4 frame that consists of one compressed block.
fn only_lz4_block(payload: &[u8]) -> Option<&[u8]> {
    let blocks = payload.strip_prefix(&LZ4_MAGIC)?.strip_prefix(&LZ4_DESCRIPTOR)?.strip_suffix(&LZ4_END_MARK)?;
    let (length, block) = blocks.split_first_chunk::<4>()?;
    // The length of an uncompressed block has its top bit set, so it never matches.
    (little_endian(length) == block.len() && block.len() <= LZ4_BLOCK_BYTES_MAX).then_some(block)
}

/// Whether the payload is one zstd frame whose headers show that its content fits the buffer.
fn is_small_zstd_frame(payload: &[u8]) -> bool {
    let is_small = match payload.strip_prefix(&ZSTD_MAGIC) {
        Some([descriptor, ..]) if descriptor & ZSTD_SINGLE_SEGMENT != 0 => {
            matches!(zstd_safe::get_frame_content_size(payload), Ok(Some(bytes)) if bytes <= BUFFER_BYTES as u64)
        }
        // Streaming encoders, such as the Java client's, write no content size. Only a streaming decoder enforces the
        // window size, so that must be one that cannot matter: from 128 KiB to less than 128 MiB.
        Some([0 | ZSTD_CHECKSUM, window, low, middle, high, rest @ ..]) => {
            let block_bytes = little_endian(&[*low, *middle, *high]) >> 3;
            (17..27).contains(&(10 + (window >> 3))) && rest.len() <= block_bytes + ZSTD_TRAILER_BYTES_MAX
        }
        _ => false,
    };
    is_small && zstd_safe::find_frame_compressed_size(payload) == Ok(payload.len())
}

fn little_endian(bytes: &[u8]) -> usize {
    bytes.iter().rev().fold(0, |value, byte| (value << 8) | usize::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::compress::compress;
    use crate::record::stream::Decompressor;
    use std::io::Read;

    fn in_one_call(codec: Codec, payload: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
        with_decompressed(codec, payload, max_bytes, <[u8]>::to_vec)
    }

    fn streamed(codec: Codec, payload: &[u8]) -> Option<Vec<u8>> {
        let mut budget = usize::MAX;
        let mut bytes = Vec::new();
        let mut stream = Decompressor::new(codec, payload, &mut budget).ok()?;
        stream.read_to_end(&mut bytes).ok()?;
        stream.into_error().is_none().then_some(bytes)
    }

    fn frames(content: &[u8]) -> [(Codec, Vec<u8>); 3] {
        [
            (Codec::Lz4, compress(Codec::Lz4, None, content)),
            (Codec::Zstd, compress(Codec::Zstd, None, content)),
            (Codec::Zstd, zstd::stream::encode_all(content, 3).unwrap()),
        ]
    }

    #[test]
    fn only_small_frames_within_the_limit_are_decompressed() {
        let content = b"a record, ".repeat(30);
        for (codec, frame) in frames(&content) {
            assert_eq!(in_one_call(codec, &frame, content.len() - 1), None, "{codec}");
            assert_eq!(in_one_call(codec, &frame, content.len()), Some(content.clone()), "{codec}");
            assert_eq!(in_one_call(codec, &frame.repeat(2), usize::MAX), None, "{codec}");
        }
        for (codec, frame) in frames(&content.repeat(500)) {
            assert_eq!(in_one_call(codec, &frame, usize::MAX), None, "{codec}");
        }
    }

    #[test]
    fn a_changed_frame_is_accepted_only_if_streaming_gives_the_same_bytes() {
        for (codec, frame) in frames(&b"a record, ".repeat(30)) {
            for bit in 0..frame.len() * 8 {
                let mut changed = frame.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                if let Some(bytes) = in_one_call(codec, &changed, usize::MAX) {
                    assert_eq!(streamed(codec, &changed), Some(bytes), "{codec}, bit {bit}");
                }
            }
        }
    }
}
