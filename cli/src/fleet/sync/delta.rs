//! Delta transfer of large files, as in rsync. The host sends a rolling and a strong checksum for each block of its old
//! file. The sender searches for those blocks at every byte offset of the new file, so data shifted by an insertion or
//! deletion is not resent.

use super::blocks::{Blocks, strong_checksum};
use super::op::{Op, PIECE_BYTES, packed};
use kq_base::record::crc::crc32c;
use std::collections::HashMap;
use std::io::{self, Read};

/// A rolling CRC-32C. The CRC is linear, so the contribution of the byte that leaves the window can be removed.
struct Rolling {
    /// The CRC of the window, XORed with `zeros`.
    sum: u32,
    /// The CRC of an all-zero window.
    zeros: u32,
    /// The contribution of the byte that enters the window.
    into: [u32; 256],
    /// The contribution of the byte that leaves the window.
    out_of: [u32; 256],
}

impl Rolling {
    /// Creates the tables for a window of `block_bytes`.
    fn new(block_bytes: usize) -> Rolling {
        const POLYNOMIAL: u32 = 0x82f6_3b78;
        let mut window = vec![0; block_bytes + 1];
        let nothing = crc32c(&window);
        let mut into = [0; 256];
        let mut out_of = [0; 256];
        for bit in 0..8 {
            window[0] = 1 << bit;
            out_of[1 << bit] = crc32c(&window) ^ nothing;
        }
        for byte in 0..256usize {
            let low = byte & byte.wrapping_neg();
            out_of[byte] = out_of[low] ^ if byte == low { 0 } else { out_of[byte ^ low] };
            into[byte] =
                (0..8).fold(byte as u32, |sum, _| if sum & 1 == 1 { (sum >> 1) ^ POLYNOMIAL } else { sum >> 1 });
        }
        Rolling { sum: 0, zeros: crc32c(&window[1..]), into, out_of }
    }

    fn begin(&mut self, window: &[u8]) {
        self.sum = crc32c(window) ^ self.zeros;
    }

    fn value(&self) -> u32 {
        self.sum ^ self.zeros
    }

    fn roll(&mut self, out: u8, new: u8) {
        let index = (self.sum as u8) ^ new;
        self.sum = (self.sum >> 8) ^ self.into[usize::from(index)] ^ self.out_of[usize::from(out)];
    }
}

/// Calls `say` with the operations that rebuild `file` from the host's blocks, excluding the final `Done` or `Keep`.
/// Returns true, without emitting anything, if the files are identical.
pub(crate) fn differences(
    file: &mut impl Read,
    theirs: &Blocks,
    mut say: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<bool> {
    let block = theirs.block_bytes as usize;
    let tail = (theirs.size % u64::from(theirs.block_bytes)) as usize;
    let full = theirs.blocks.len() - usize::from(tail > 0);
    let mut by_sum: HashMap<u32, Vec<u32>> = HashMap::with_capacity(full);
    for (number, sums) in theirs.blocks[..full].iter().enumerate() {
        let same = by_sum.entry(sums.rolling).or_default();
        // A file of zeros repeats one block many times, and any copy will do.
        if same.len() < 8 {
            same.push(number as u32);
        }
    }
    let mut encoder = DeltaEncoder { run: None, nothing_emitted: true };
    let mut window = Vec::new();
    let mut start = 0;
    let mut at = 0;
    let mut ended = false;
    let mut rolling = Rolling::new(block);
    let mut rolls = false;
    loop {
        if window.len() < at + block + 1 && !ended {
            window.drain(..start);
            at -= start;
            start = 0;
            let wanted = at + block + 1 + block.max(PIECE_BYTES) - window.len();
            ended = (&mut *file).take(wanted as u64).read_to_end(&mut window)? < wanted;
        }
        if window.len() < at + block {
            break;
        }
        let here = &window[at..at + block];
        // The next block in sequence is the most likely match.
        let next = encoder.next();
        let found = if !rolls && next < full && theirs.blocks[next].strong == strong_checksum(here) {
            Some(next as u32)
        } else {
            if !rolls {
                rolling.begin(here);
            }
            let alike = by_sum.get(&rolling.value()).map(|numbers| (numbers, strong_checksum(here)));
            alike.and_then(|(numbers, sure)| {
                numbers.iter().find(|n| theirs.blocks[**n as usize].strong == sure).copied()
            })
        };
        match found {
            Some(number) => {
                encoder.content(&window[start..at], &mut say)?;
                encoder.copy(number, &mut say)?;
                at += block;
                start = at;
                rolls = false;
            }
            None if window.len() == at + block => break,
            None => {
                rolling.roll(window[at], window[at + block]);
                rolls = true;
                at += 1;
                if at - start >= PIECE_BYTES {
                    encoder.content(&window[start..at], &mut say)?;
                    start = at;
                }
            }
        }
    }
    // A short last block can only match the end of the file.
    let rest = &window[start..];
    let (before, last) = rest.split_at(rest.len().saturating_sub(tail));
    let ends_alike = tail > 0 && last.len() == tail && theirs.blocks[full].strong == strong_checksum(last);
    encoder.content(if ends_alike { before } else { rest }, &mut say)?;
    if ends_alike {
        encoder.copy(full as u32, &mut say)?;
    }
    if encoder.nothing_emitted && encoder.run == Some((0, theirs.blocks.len() as u32)) {
        return Ok(true);
    }
    encoder.flush(&mut say)?;
    Ok(false)
}

/// Emits delta operations. Consecutive blocks are merged into one `Copy`, emitted when the run ends.
struct DeltaEncoder {
    run: Option<(u32, u32)>,
    nothing_emitted: bool,
}

impl DeltaEncoder {
    /// The block that would extend the current run.
    fn next(&self) -> usize {
        self.run.map_or(0, |(first, count)| first + count) as usize
    }

    fn copy(&mut self, number: u32, say: &mut impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        match &mut self.run {
            Some((first, count)) if *first + *count == number => *count += 1,
            _ => {
                self.flush(say)?;
                self.run = Some((number, 1));
            }
        }
        Ok(())
    }

    fn content(&mut self, bytes: &[u8], say: &mut impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        self.flush(say)?;
        self.nothing_emitted = false;
        bytes.chunks(PIECE_BYTES).try_for_each(|piece| say(&packed(piece)))
    }

    fn flush(&mut self, say: &mut impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let Some((first, count)) = self.run.take() else { return Ok(()) };
        self.nothing_emitted = false;
        say(&Op::Copy { first, count }.encode())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use crate::sync::op::unpacked;

    /// Rebuilds `new` from `old` as a host would. Returns the bytes sent and whether the files were identical.
    fn check(old: &[u8], new: &[u8]) -> (usize, bool) {
        let theirs = Blocks::of(&mut &old[..], old.len() as u64).unwrap();
        let theirs = Blocks::decode(&theirs.encode()).unwrap();
        let mut made = Vec::new();
        let mut sent = 0;
        let same = differences(&mut &new[..], &theirs, |encoded| {
            sent += encoded.len();
            match Op::decode(encoded).unwrap() {
                Op::Data(bytes) => made.extend_from_slice(bytes),
                Op::Packed(bytes) => made.extend(unpacked(bytes).unwrap()),
                Op::Copy { first, count } => {
                    let block = theirs.block_bytes as usize;
                    let end = ((first + count) as usize * block).min(old.len());
                    made.extend_from_slice(&old[first as usize * block..end]);
                }
                other => panic!("{other:?}"),
            }
            Ok(())
        });
        let same = same.unwrap();
        assert!(if same { made.is_empty() && old == new } else { made == new }, "the rebuilt file differs");
        (sent, same)
    }

    #[test]
    fn only_changed_data_is_sent() {
        let old = Rng::new(1).bytes(1_000_000);
        assert_eq!(check(&old, &old), (0, true));
        let appended = [&old[..], b"more"].concat();
        assert!(check(&old, &appended).0 < 9_000, "an append costs one block");
        let inserted = [&old[..500], b"x", &old[500..]].concat();
        assert!(check(&old, &inserted).0 < 9_000, "data after an insertion is not resent");
        let removed = [&old[..300_000], &old[300_001..]].concat();
        assert!(check(&old, &removed).0 < 17_000);
        let mut touched = old.clone();
        touched[700_000] ^= 1;
        assert!(check(&old, &touched).0 < 9_000);
        let swapped = [&old[500_000..], &old[..500_000]].concat();
        assert!(check(&old, &swapped).0 < 30_000);
    }

    #[test]
    fn the_new_file_is_rebuilt_for_any_sizes() {
        let noise = Rng::new(2).bytes(200_000);
        for length in [0, 1, 8191, 8192, 8193, 16_384, 20_000, 199_999] {
            for other in [0, 1, 8192, 16_385, 200_000] {
                check(&noise[..length], &noise[..other]);
                check(&noise[..length], &noise[length / 2..length.max(other)]);
            }
        }
        let zeros = vec![0; 100_000];
        assert!(check(&zeros, &zeros[..50_000]).0 < 100);
        assert!(check(&zeros, &[&zeros[..], &noise[..10]].concat()).0 < 2_000);
        check(&noise, &zeros);
    }

    #[test]
    fn inconsistent_block_lists_are_rejected() {
        let mut bytes = Blocks { block_bytes: 8, size: 64, blocks: Vec::new() }.encode();
        assert!(Blocks::decode(&bytes).is_err());
        bytes.truncate(3);
        assert!(Blocks::decode(&bytes).is_err());
    }
}
