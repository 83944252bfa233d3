//! Malformed messages of formats 0 and 1 must not cause a panic or use unbounded memory.

use crate::damage::damage;
use crate::rng::Rng;
use crate::{counting, guided};

/// Mutated message sets per run.
const ROUNDS: usize = 10_000;
/// The buffers for LZ4's largest block size take most of this.
const MEMORY_BYTES_MAX: usize = 10 << 20;

const SEEDS: [&[u8]; 8] = [
    include_bytes!("guided/seeds/messages/v0-none"),
    include_bytes!("guided/seeds/messages/v0-lz4"),
    include_bytes!("guided/seeds/messages/v0-snappy"),
    include_bytes!("guided/seeds/messages/v0-compress-first"),
    include_bytes!("guided/seeds/messages/v1-none"),
    include_bytes!("guided/seeds/messages/v1-gzip"),
    include_bytes!("guided/seeds/messages/v1-lz4"),
    include_bytes!("guided/seeds/messages/v1-compress-first"),
];

#[test]
fn damaged_messages() {
    assert!(SEEDS.into_iter().all(guided::messages::check));

    let mut rng = Rng(0x6b71_0003);
    let mut readable = 0;
    for round in 0..ROUNDS {
        let mut bytes = SEEDS[rng.below(SEEDS.len())].to_vec();
        let other = SEEDS[rng.below(SEEDS.len())];
        damage(&mut rng, &mut bytes, other);

        let (is_readable, peak) = counting::peak(|| guided::messages::check(&bytes));
        assert!(peak <= MEMORY_BYTES_MAX, "round {round}: {peak} bytes of memory for {}", bytes.len());
        readable += usize::from(is_readable);
    }
    assert!(readable > ROUNDS / 100, "only {readable} mutated sets were readable: the mutations are too destructive");
}
