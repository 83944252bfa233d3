//! Fuzzes the codec and the code that uses it. No input may cause a panic or use memory out of proportion to its
//! length, and every message that decodes must survive a round trip.

#[path = "../../support/rng.rs"]
pub mod rng;

mod batches;
mod counting;
mod damage;
mod groups;
#[path = "guided/lib.rs"]
mod guided;
#[path = "../golden/lines.rs"]
mod lines;
mod messages;
mod seeds;

use damage::damage;
use kq::api::TABLE;
use kq_base::wire::{Message, Writer};
use lines::{Job, Kind, LISTS, lines, recode, with_type};
use rng::Rng;

/// Mutated frames per run.
const ROUNDS: usize = 300_000;
/// Maximum bytes of memory that decoding may use per byte of the frame.
const MEMORY_PER_BYTE_MAX: usize = 64;
/// Additional memory allowed regardless of the frame's length.
const MEMORY_BASE_MAX: usize = 4096;

/// Decodes a message. Returns the peak memory use and the re-encoded bytes.
struct Read<'a>(&'a [u8], i16);

impl<'a> Job<'a> for Read<'a> {
    type Output = (usize, Option<Vec<u8>>);
    fn run<M: Message<'a>>(self) -> Self::Output {
        let (message, peak) = counting::peak(|| M::read(self.0, self.1));
        let written = message.ok().map(|message| {
            let mut writer = Writer::new();
            message.write(&mut writer, self.1);
            writer.into_bytes()
        });
        (peak, written)
    }
}

/// Checks a frame derived from `origin`. Returns whether it decodes.
fn check(origin: &str, kind: Kind, key: i16, version: i16, bytes: &[u8]) -> bool {
    let at = || format!("key {key} v{version} {kind:?}, derived from {origin}: {bytes:02x?}");
    let written = match with_type(kind, key, Read(bytes, version)) {
        Some((peak, written)) => {
            let most = MEMORY_BASE_MAX + MEMORY_PER_BYTE_MAX * bytes.len();
            assert!(peak <= most, "{peak} bytes of memory for a frame of {}: {}", bytes.len(), at());
            written
        }
        None => recode(kind, key, version, bytes).and_then(Result::ok),
    };
    if let Some(written) = &written {
        assert_eq!(recode(kind, key, version, written), Some(Ok(written.clone())), "{}", at());
    }
    written.is_some()
}

#[test]
fn damaged_frames() {
    let lines = lines();
    let mut rng = Rng(0x6b71_6b71);
    let mut readable = 0;
    for _ in 0..ROUNDS {
        let line = &lines[rng.below(lines.len())];
        let mut bytes = line.bytes.clone();
        let other = &lines[rng.below(lines.len())];
        damage(&mut rng, &mut bytes, &other.bytes);
        // Occasionally decode with a random version, which may be unsupported.
        let version = if rng.below(8) == 0 { rng.below(22) as i16 - 1 } else { line.version };
        readable += usize::from(check(line.instance, line.kind, line.key, version, &bytes));
    }
    assert!(readable > ROUNDS / 20, "only {readable} mutated frames were readable: the mutations are too destructive");
}

#[test]
fn frames_of_one_repeated_byte_are_decoded_safely() {
    let requests = TABLE.iter().map(|row| (Kind::Request, row.key));
    let responses = TABLE.iter().map(|row| (Kind::Response, row.key));
    let listed = LISTS.iter().flat_map(|(kind, keys)| keys.iter().map(|key| (*kind, *key)));
    for (kind, key) in requests.chain(responses).chain(listed) {
        for version in -1..=20 {
            for byte in [0x00, 0x01, 0x02, 0x0f, 0x7f, 0x80, 0xff] {
                for len in [0, 1, 2, 3, 7, 16, 64, 500, 4000] {
                    check("claims", kind, key, version, &vec![byte; len]);
                }
            }
        }
    }
}
