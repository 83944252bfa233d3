//! Malformed record batches must not cause a panic or exceed the decompression limit.

use crate::counting;
use crate::damage::damage;
use crate::guided::batches::seal;
use crate::lines::unhex;
use crate::rng::Rng;
use kq_base::record::records::recompress;
use kq_base::record::{Codec, batches, check, decode};

/// Mutated batches per run.
const ROUNDS: usize = 20_000;
/// Maximum decompressed size of a batch.
const UNPACKED_BYTES_MAX: usize = 1 << 16;
/// Additional memory allowed for the codecs' windows and tables.
const CODEC_BYTES_MAX: usize = 1 << 20;

/// The golden batches, each in every codec.
fn golden() -> Vec<Vec<u8>> {
    let lines = include_str!("../golden/records.txt").lines().filter_map(|line| line.strip_prefix("batch "));
    let written = lines.map(|line| unhex(line.split(' ').nth(1).unwrap_or_default()).expect("bytes in hex"));
    written
        .flat_map(|batch| {
            Codec::ALL.map(|codec| recompress(&batch, codec, None, &mut { 1 << 20 }).expect("the batch decompresses"))
        })
        .collect()
}

#[test]
fn damaged_batches() {
    let golden = golden();
    let mut rng = Rng(0x6b71_0002);
    let mut readable = 0;
    for round in 0..ROUNDS {
        let mut bytes = golden[rng.below(golden.len())].clone();
        let other = &golden[rng.below(golden.len())];
        damage(&mut rng, &mut bytes, other);
        // Usually repair the length and checksum, so that the mutation gets past header validation.
        if rng.below(4) > 0 && bytes.len() > 61 {
            seal(&mut bytes);
        }
        let (read, peak) = counting::peak(|| {
            for batch in batches(&bytes) {
                let _ = batch.is_ok();
            }
            check(&bytes)?;
            decode(&bytes, UNPACKED_BYTES_MAX).map(|decoded| (&decoded).into_iter().filter(Result::is_ok).count())
        });
        assert!(
            peak <= 2 * UNPACKED_BYTES_MAX + CODEC_BYTES_MAX,
            "round {round}: {peak} bytes of memory for {}",
            bytes.len()
        );
        readable += usize::from(read.is_ok());
    }
    assert!(
        readable > ROUNDS / 100,
        "only {readable} mutated batches were readable: the mutations are too destructive"
    );
}
