//! Generates record values that compress like application data: JSON events with fixed field names, a few common
//! values, and random identifiers.

use crate::payload::text;

const ACTIONS: [&str; 6] = ["page_view", "search", "add_to_cart", "checkout", "login", "page_view"];
const COUNTRIES: [&str; 7] = ["US", "DE", "CN", "BR", "IN", "US", "JP"];
const DEVICES: [&str; 3] = ["android", "ios", "desktop"];
/// Length of an event's random identifier.
const ID_BYTES: usize = 16;

/// `count` lines of `size` bytes each, without the line break. The last event of a line is cut off at that size.
pub(crate) fn lines(size: usize, count: usize) -> Vec<u8> {
    let mut lines = Vec::new();
    let mut number: u64 = 0;
    for _ in 0..count {
        let end = lines.len() + size;
        while lines.len() < end {
            number += 1;
            lines.extend_from_slice(event(number).as_bytes());
        }
        lines.truncate(end);
        lines.push(b'\n');
    }
    lines
}

fn event(number: u64) -> String {
    // Fibonacci hashing spreads consecutive numbers over the upper bits.
    let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let random = (hash ^ (hash >> 29)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let below = |shift: u32, bound: usize| (random >> shift) as usize % bound;
    format!(
        "{{\"id\":\"{}\",\"timestamp\":{},\"user_id\":{},\"action\":\"{}\",\"path\":\"/catalog/products/{}\",\
         \"country\":\"{}\",\"device\":\"{}\",\"status\":200,\"duration_ms\":{}}}",
        String::from_utf8_lossy(&text(ID_BYTES, random)),
        1_700_000_000_000 + 7 * number,
        below(8, 1_000_000),
        ACTIONS[below(20, ACTIONS.len())],
        below(26, 5_000),
        COUNTRIES[below(34, COUNTRIES.len())],
        DEVICES[below(40, DEVICES.len())],
        below(46, 900),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec};

    #[test]
    fn a_batch_compresses_to_between_a_half_and_an_eighth() {
        let lines = lines(1024, 16);
        assert_eq!(lines.len(), 16 * 1025);
        for codec in [Codec::Lz4, Codec::Zstd] {
            let mut batch = Builder::new(codec, None);
            for line in lines.chunks(1025) {
                assert_eq!(line.iter().position(|byte| *byte == b'\n'), Some(1024));
                batch.push(0, None, Some(&line[..1024]), &[]);
            }
            let size = batch.finish().len();
            assert!((2_048..8_192).contains(&size), "{codec:?}: {size} bytes");
        }
    }
}
