//! The framing that the bucket's metadata shares: a magic number, a format version and a checksum.

use super::store::{StoreError, StoreErrorKind, StoreResult};
use kq_base::record::crc::crc32c;
use kq_base::types::Uuid;
use kq_base::wire::{Reader, WireError, Writer};

const FORMAT_VERSION: i16 = 0;
pub(super) const NEWER_FORMAT: &str = "was written by a newer kqd (hint: upgrade this broker)";
const CRC_AT: usize = 4;
const CRC_FROM: usize = 8;

/// Frames what `body` writes.
pub fn seal(magic: &[u8; 4], body: impl FnOnce(&mut Writer)) -> Vec<u8> {
    let mut w = Writer::new();
    w.put(magic);
    w.u32(0);
    w.i16(FORMAT_VERSION);
    body(&mut w);
    let crc = crc32c(&w.as_bytes()[CRC_FROM..]);
    w.patch_u32(CRC_AT, crc);
    w.into_bytes()
}

/// Verifies the framing of the object `key`, and decodes all of its content with `body`.
pub fn unseal<'a, T>(
    key: &str,
    magic: &[u8; 4],
    bytes: &'a [u8],
    body: impl FnOnce(&mut Reader<'a>) -> Result<T, WireError>,
) -> StoreResult<T> {
    let mut r = Reader::new(bytes);
    let is_intact = r.take(magic.len()).is_ok_and(|found| found == magic)
        && r.u32().is_ok_and(|crc| crc == crc32c(&bytes[CRC_FROM..]));
    if !is_intact {
        return Err(damaged(key, "the checksum does not match"));
    }
    if r.i16().ok() != Some(FORMAT_VERSION) {
        let message = format!("the remote object {key} {NEWER_FORMAT}");
        return Err(StoreError::new(StoreErrorKind::Damaged, message));
    }
    body(&mut r).and_then(|value| r.finish().map(|()| value)).map_err(|error| damaged(key, &error.to_string()))
}

/// Repeats a read that finds damage, which may have happened on the way.
pub async fn confirmed<T>(read: impl AsyncFn() -> StoreResult<T>) -> StoreResult<T> {
    const RETRIES_MAX: usize = 4;
    for _ in 0..RETRIES_MAX {
        match read().await {
            Err(error) if error.kind == StoreErrorKind::Damaged => {}
            result => return result,
        }
    }
    read().await
}

pub fn damaged(key: &str, why: &str) -> StoreError {
    StoreError::new(StoreErrorKind::Damaged, format!("the remote object {key} is damaged: {why}"))
}

pub fn write_bytes(w: &mut Writer, bytes: &[u8]) {
    w.u32(bytes.len() as u32);
    w.put(bytes);
}

pub fn read_bytes<'a>(r: &mut Reader<'a>) -> Result<&'a [u8], WireError> {
    let length = r.u32()?;
    r.take(length as usize)
}

pub fn read_text(r: &mut Reader<'_>) -> Result<String, WireError> {
    String::from_utf8(read_bytes(r)?.to_vec()).map_err(|_| WireError::BadUtf8)
}

pub fn read_uuid(r: &mut Reader<'_>) -> Result<Uuid, WireError> {
    Ok(Uuid(r.take(16)?.try_into().expect("the reader returns 16 bytes or fails")))
}

/// Reads a size or a count, which is stored in eight bytes.
pub(crate) fn read_size(r: &mut Reader<'_>) -> Result<u64, WireError> {
    Ok(r.i64()?.max(0) as u64)
}

pub fn write_list<T>(w: &mut Writer, items: impl ExactSizeIterator<Item = T>, mut write: impl FnMut(&mut Writer, T)) {
    w.u32(items.len() as u32);
    for item in items {
        write(w, item);
    }
}

pub fn read_list<'a, T>(
    r: &mut Reader<'a>,
    mut read: impl FnMut(&mut Reader<'a>) -> Result<T, WireError>,
) -> Result<Vec<T>, WireError> {
    let count = r.u32()?;
    (0..count).map(|_| read(r)).collect()
}
