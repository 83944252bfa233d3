//! A message writer whose output can include ranges of segment files.

use super::WireError;
use crate::types::FileRange;

/// A part of a frame that is ready to be sent.
#[derive(Clone, Debug, PartialEq)]
pub enum Chunk {
    /// Bytes in memory.
    Bytes(Vec<u8>),
    /// Bytes to send directly from a segment file.
    Range(FileRange),
}

impl Chunk {
    /// Length in bytes.
    pub fn len(&self) -> usize {
        match self {
            Chunk::Bytes(bytes) => bytes.len(),
            Chunk::Range(range) => range.len as usize,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Builds a message. All values are big-endian.
///
/// A value that cannot be encoded fails the writer. [`Writer::check`] then returns the error, and the output is empty,
/// so that no reader can take it for a message.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    bytes: Vec<u8>,
    file_ranges: Vec<(usize, FileRange)>,
    /// The error codes written, each with its number of occurrences.
    errors: Vec<(i16, u64)>,
    /// The length of the first string that was too long.
    overlong_bytes: Option<usize>,
    is_in_error_message: bool,
}

impl Writer {
    pub fn new() -> Self {
        Writer::default()
    }

    #[inline]
    pub fn with_capacity(bytes: usize) -> Self {
        Writer { bytes: Vec::with_capacity(bytes), ..Writer::default() }
    }

    /// Checks that every value so far could be encoded.
    ///
    /// # Errors
    /// [`WireError::BadLength`] with the length of a string that exceeds [`STRING_BYTES_MAX`](super::STRING_BYTES_MAX).
    #[inline]
    pub fn check(&self) -> Result<(), WireError> {
        self.overlong_bytes.map_or(Ok(()), |bytes| Err(WireError::BadLength(bytes as i64)))
    }

    pub(super) fn fail(&mut self, string_bytes: usize) {
        self.overlong_bytes.get_or_insert(string_bytes);
    }

    /// Marks the start or the end of an error message field. `message!` calls this.
    #[inline]
    pub fn set_in_error_message(&mut self, is_inside: bool) {
        self.is_in_error_message = is_inside;
    }

    pub(super) fn is_in_error_message(&self) -> bool {
        self.is_in_error_message
    }

    /// Returns the bytes of a tagged field that was written to `inner`, and adopts its failure. `message!` calls this.
    #[inline]
    pub fn finish_tagged(&mut self, inner: Writer) -> Vec<u8> {
        self.overlong_bytes = self.overlong_bytes.or(inner.overlong_bytes);
        inner.into_bytes()
    }

    /// Writes the tagged fields of a struct, in the order of their tags. `message!` calls this.
    #[inline]
    pub fn tagged_fields(&mut self, fields: Vec<(u32, Vec<u8>)>) {
        if fields.is_empty() { self.uvarint(0) } else { self.put_tagged_fields(fields) }
    }

    /// Inside `message!`, the sort would be compiled once for each of several hundred structs.
    fn put_tagged_fields(&mut self, mut fields: Vec<(u32, Vec<u8>)>) {
        fields.sort_by_key(|(tag, _)| *tag);
        self.uvarint(fields.len() as u32);
        for (tag, bytes) in &fields {
            self.uvarint(*tag);
            self.uvarint(bytes.len() as u32);
            self.put(bytes);
        }
    }

    /// Bytes written so far, file ranges included.
    pub fn len(&self) -> usize {
        self.bytes.len() + self.file_ranges.iter().map(|(_, range)| range.len as usize).sum::<usize>()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Raw bytes.
    #[inline]
    pub fn put(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// One signed byte.
    #[inline]
    pub fn i8(&mut self, v: i8) {
        self.put(&v.to_be_bytes());
    }

    /// Two bytes, signed.
    #[inline]
    pub fn i16(&mut self, v: i16) {
        self.put(&v.to_be_bytes());
    }

    /// Two bytes, unsigned.
    #[inline]
    pub fn u16(&mut self, v: u16) {
        self.put(&v.to_be_bytes());
    }

    /// Four bytes, signed.
    #[inline]
    pub fn i32(&mut self, v: i32) {
        self.put(&v.to_be_bytes());
    }

    /// Four bytes, unsigned.
    #[inline]
    pub fn u32(&mut self, v: u32) {
        self.put(&v.to_be_bytes());
    }

    /// Eight bytes, signed.
    #[inline]
    pub fn i64(&mut self, v: i64) {
        self.put(&v.to_be_bytes());
    }

    /// Eight bytes, IEEE 754.
    #[inline]
    pub fn f64(&mut self, v: f64) {
        self.put(&v.to_be_bytes());
    }

    /// An unsigned variable-length integer.
    #[inline]
    pub fn uvarint(&mut self, mut v: u32) {
        while v >= 0x80 {
            self.bytes.push(v as u8 | 0x80);
            v >>= 7;
        }
        self.bytes.push(v as u8);
    }

    /// A zigzag variable-length integer.
    #[inline]
    pub(crate) fn varint(&mut self, v: i32) {
        self.uvarint(((v << 1) ^ (v >> 31)) as u32);
    }

    /// A zigzag variable-length integer of 64 bits.
    #[inline]
    pub fn varlong(&mut self, v: i64) {
        let mut raw = ((v << 1) ^ (v >> 63)) as u64;
        while raw >= 0x80 {
            self.bytes.push(raw as u8 | 0x80);
            raw >>= 7;
        }
        self.bytes.push(raw as u8);
    }

    /// Notes the value of an error code field. `message!` calls this.
    #[inline]
    pub fn note_error_code(&mut self, code: i16) {
        if code != 0 {
            self.count_error(code);
        }
    }

    #[cold]
    fn count_error(&mut self, code: i16) {
        match self.errors.iter_mut().find(|(known, _)| *known == code) {
            Some((_, count)) => *count += 1,
            None => self.errors.push((code, 1)),
        }
    }

    /// Takes the error codes written so far, each with its number of occurrences.
    pub fn take_errors(&mut self) -> Vec<(i16, u64)> {
        std::mem::take(&mut self.errors)
    }

    /// Appends a file range, which is read when the frame is sent.
    pub fn range(&mut self, range: FileRange) {
        self.file_ranges.push((self.bytes.len(), range));
    }

    /// Overwrites four bytes at `position`, for a length or checksum computed later. No file range may precede it.
    pub fn patch_u32(&mut self, position: usize, v: u32) {
        self.bytes[position..position + 4].copy_from_slice(&v.to_be_bytes());
    }

    /// The bytes written, for messages without file ranges.
    pub fn as_bytes(&self) -> &[u8] {
        if self.overlong_bytes.is_some() { &[] } else { &self.bytes }
    }

    /// Returns the message as one buffer.
    ///
    /// # Panics
    /// If the message contains a file range. Use [`Writer::into_chunks`] in that case.
    pub fn into_bytes(self) -> Vec<u8> {
        assert!(self.file_ranges.is_empty(), "a message with file ranges has no single buffer");
        if self.overlong_bytes.is_some() { Vec::new() } else { self.bytes }
    }

    /// Returns the message as chunks, in order.
    pub fn into_chunks(mut self) -> Vec<Chunk> {
        if self.overlong_bytes.is_some() {
            return Vec::new();
        }
        let mut chunks = Vec::with_capacity(self.file_ranges.len() * 2 + 1);
        for (at, range) in self.file_ranges.drain(..).rev() {
            let tail = self.bytes.split_off(at);
            if !tail.is_empty() {
                chunks.push(Chunk::Bytes(tail));
            }
            chunks.push(Chunk::Range(range));
        }
        if !self.bytes.is_empty() {
            chunks.push(Chunk::Bytes(self.bytes));
        }
        chunks.reverse();
        chunks
    }
}
