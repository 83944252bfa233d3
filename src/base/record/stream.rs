//! Streaming decompression for validation: one block in memory at a time, and only framing that every client can read.

use super::batch::UNPACKED_BYTES_MAX;
use super::compress::{Codec, SnappyBlocks, failed, unpack_snappy};
use super::error::RecordError;
use std::io::{self, BufRead, Read};

/// Bytes decompressed at a time, for codecs without blocks of their own.
const CHUNK_BYTES: usize = 16 << 10;
pub(super) const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
/// The bit of an LZ4 frame's flags that says that its blocks are independent.
const LZ4_INDEPENDENT_BLOCKS: u8 = 0x20;

/// The decompressed bytes of a batch. The stream ends at the first error, which [`Decompressor::into_error`] returns.
pub(super) struct Decompressor<'a> {
    codec: Codec,
    source: Source<'a>,
    chunk: Vec<u8>,
    position: usize,
    budget: &'a mut usize,
    max_bytes: usize,
    total_bytes: usize,
    error: Option<RecordError>,
}

enum Source<'a> {
    Reader(Box<dyn Read + 'a>),
    Lz4(Box<lz4_flex::frame::FrameDecoder<Unfinished<'a>>>),
    Snappy(SnappyBlocks<'a>),
    Ended,
}

/// Input that fails when it runs out. The LZ4 decoder accepts a frame without an end mark; Kafka's consumers do not.
struct Unfinished<'a>(&'a [u8]);

impl Read for Unfinished<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer)? {
            0 if !buffer.is_empty() => Err(io::Error::other("the frame is truncated")),
            read => Ok(read),
        }
    }
}

impl<'a> Decompressor<'a> {
    /// Decompresses `bytes`, subtracting the output from `budget`.
    pub(super) fn new(codec: Codec, bytes: &'a [u8], budget: &'a mut usize) -> Result<Self, RecordError> {
        let source = match codec {
            Codec::None => Source::Reader(Box::new(bytes)),
            Codec::Gzip => Source::Reader(Box::new(flate2::bufread::MultiGzDecoder::new(bytes))),
            Codec::Zstd => {
                let decoder = zstd::stream::read::Decoder::with_buffer(bytes).map_err(|error| failed(codec, &error))?;
                Source::Reader(Box::new(decoder))
            }
            Codec::Snappy => Source::Snappy(SnappyBlocks::new(bytes)),
            Codec::Lz4 => match bytes.strip_prefix(&LZ4_MAGIC) {
                Some([flags, ..]) if flags & LZ4_INDEPENDENT_BLOCKS != 0 => {
                    Source::Lz4(Box::new(lz4_flex::frame::FrameDecoder::new(Unfinished(bytes))))
                }
                _ => return Err(failed(codec, &"Kafka clients read only frames of independent blocks")),
            },
        };
        let max_bytes = UNPACKED_BYTES_MAX.min(*budget);
        Ok(Self { codec, source, chunk: Vec::new(), position: 0, budget, max_bytes, total_bytes: 0, error: None })
    }

    pub(super) fn into_error(self) -> Option<RecordError> {
        self.error
    }

    /// Replaces the chunk with the next one, which may be empty before the end.
    #[inline(never)]
    fn refill(&mut self) -> Result<(), RecordError> {
        let codec = self.codec;
        let too_large = RecordError::TooLarge { max_bytes: self.max_bytes };
        let read_chunk = |reader: &mut dyn Read, chunk: &mut Vec<u8>| {
            chunk.resize(CHUNK_BYTES, 0);
            let read = reader.read(chunk).map_err(|error| failed(codec, &error))?;
            chunk.truncate(read);
            Ok::<bool, RecordError>(read == 0)
        };
        self.position = 0;
        let has_ended = match &mut self.source {
            Source::Reader(reader) => read_chunk(reader, &mut self.chunk)?,
            Source::Lz4(decoder) => match read_chunk(decoder, &mut self.chunk)? {
                true if !decoder.get_ref().0.is_empty() => return Err(failed(codec, &"bytes follow the frame")),
                has_ended => has_ended,
            },
            Source::Snappy(blocks) => {
                self.chunk.clear();
                let block = blocks.next().transpose()?;
                match block.map(|block| unpack_snappy(block, self.max_bytes - self.total_bytes, &mut self.chunk)) {
                    Some(Err(RecordError::TooLarge { .. })) => return Err(too_large),
                    unpacked => unpacked.transpose()?.is_none(),
                }
            }
            Source::Ended => true,
        };
        if has_ended {
            self.source = Source::Ended;
        }
        *self.budget = self.budget.saturating_sub(self.chunk.len());
        self.total_bytes += self.chunk.len();
        if self.total_bytes > self.max_bytes { Err(too_large) } else { Ok(()) }
    }
}

impl BufRead for Decompressor<'_> {
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.position == self.chunk.len() && !matches!(self.source, Source::Ended) {
            if let Err(error) = self.refill() {
                self.error = Some(error);
                self.source = Source::Ended;
                self.chunk.clear();
            }
        }
        Ok(&self.chunk[self.position..])
    }

    #[inline]
    fn consume(&mut self, bytes: usize) {
        self.position += bytes;
    }
}

impl Read for Decompressor<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}
