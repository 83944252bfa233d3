//! Runs the targets of `cargo fuzz` on their seeds, which include the inputs that have found bugs.

use crate::guided;
use std::path::Path;

#[allow(clippy::disallowed_methods, reason = "the seeds are files")]
fn replay(target: &str, check: fn(&[u8]) -> bool) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/unit/fuzz/guided/seeds").join(target);
    let mut seeds = 0;
    let mut accepted = 0;
    for entry in std::fs::read_dir(dir).expect("a directory of seeds") {
        let path = entry.expect("a readable entry").path();
        // If the target panics, the last line of the output names the seed.
        println!("{}", path.display());
        seeds += 1;
        accepted += usize::from(check(&std::fs::read(&path).expect("a readable seed")));
    }
    assert!(accepted > seeds / 4, "kq accepts only {accepted} of {seeds} seeds: check the target's input format");
}

#[test]
fn batches() {
    replay("batches", guided::batches::check);
}

#[test]
fn jaas() {
    replay("jaas", guided::jaas::check);
}

#[test]
fn messages() {
    replay("messages", guided::messages::check);
}

#[test]
fn properties() {
    replay("properties", guided::properties::check);
}

#[test]
fn recovery() {
    replay("recovery", guided::recovery::check);
}

#[test]
fn requests() {
    replay("requests", guided::requests::check);
}

#[test]
fn sasl() {
    replay("sasl", guided::sasl::check);
}
