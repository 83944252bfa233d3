//! Grows a buffer with zeros.

static ZEROS: [u8; 4096] = [0; 4096];

/// Like `bytes.resize(len, 0)`, which writes one byte at a time unless it is fully optimized.
#[inline]
pub fn resize_with_zeros(bytes: &mut Vec<u8>, len: usize) {
    bytes.truncate(len);
    bytes.reserve(len - bytes.len());
    while bytes.len() < len {
        bytes.extend_from_slice(&ZEROS[..ZEROS.len().min(len - bytes.len())]);
    }
}
