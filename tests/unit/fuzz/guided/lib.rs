//! The targets of `cargo fuzz`. `tests/unit/fuzz` includes this file too, and runs each target on its files in `seeds`.
//!
//! Each `check` panics if a property is violated. It returns whether kq accepted the input, which shows that a seed
//! still gets past the parser.

#[path = "../../../support/node.rs"]
pub mod node;

pub mod batches;
pub mod jaas;
pub mod messages;
pub mod properties;
pub mod recovery;
pub mod requests;
pub mod sasl;

/// Separates the parts of an input. Unlike a length prefix, it stays valid when a mutation inserts or removes bytes.
const SEPARATOR: &[u8] = b"\n--\n";

/// Splits an input into at least one part.
fn split(mut input: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some(at) = input.windows(SEPARATOR.len()).position(|window| window == SEPARATOR) {
        parts.push(&input[..at]);
        input = &input[at + SEPARATOR.len()..];
    }
    parts.push(input);
    parts
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}
