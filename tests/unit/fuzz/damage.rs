//! Deterministic mutation of frames. Shared with `tests/unit/golden`.

use crate::rng::Rng;

/// Boundary bytes for lengths, varints and signs.
const BOUNDARY_BYTES: [u8; 8] = [0x00, 0x01, 0x02, 0x7f, 0x80, 0x81, 0xfe, 0xff];
/// Boundary values for length fields.
const BOUNDARY_LENGTHS: [i32; 8] = [-2, -1, 0, 1, 0xffff, 0x00ff_ffff, i32::MAX - 1, i32::MAX];

/// Applies one to four mutations to `bytes`. Some splice in parts of `other`.
pub fn damage(rng: &mut Rng, bytes: &mut Vec<u8>, other: &[u8]) {
    for _ in 0..=rng.below(4) {
        let at = rng.below(bytes.len());
        let to = at + rng.below(bytes.len() - at);
        match rng.below(9) {
            0 if !bytes.is_empty() => bytes[at] ^= 1 << rng.below(8),
            1 if !bytes.is_empty() => bytes[at] = BOUNDARY_BYTES[rng.below(BOUNDARY_BYTES.len())],
            2 if bytes.len() >= at + 4 => {
                bytes[at..at + 4].copy_from_slice(&BOUNDARY_LENGTHS[rng.below(BOUNDARY_LENGTHS.len())].to_be_bytes())
            }
            3 if bytes.len() >= at + 5 => {
                bytes[at..at + 5].copy_from_slice(&[0xff, 0xff, 0xff, 0xff, BOUNDARY_BYTES[rng.below(8)]])
            }
            4 => bytes.truncate(to),
            5 => drop(bytes.drain(at..to)),
            6 => {
                let piece = bytes[at..to].to_vec();
                bytes.splice(at..at, piece);
            }
            7 => {
                let from = rng.below(other.len());
                bytes.splice(at..to, other[from..].iter().copied().take(32));
            }
            _ => bytes.insert(at, BOUNDARY_BYTES[rng.below(BOUNDARY_BYTES.len())]),
        }
    }
}
