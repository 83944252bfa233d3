//! The faults of the product that the simulation finds and that are not fixed yet. A run that fails in one of these ways
//! is counted, and fails no test. The fix of a fault removes its entry.

use crate::run::{Failure, Run};

/// The number of seeds of its preset that are tried when a change has outdated a known failure's run.
const SEEDS_MAX: u64 = 2_000;

pub struct Known {
    pub name: &'static str,
    /// A run that fails in this way. Only runs of its preset match.
    run: &'static str,
    /// The message contains one of these.
    signs: &'static [&'static str],
}

const KNOWN: &[Known] = &[
    Known {
        name: "a follower that hangs costs heavy acks=1 producers between a third and half of their rate",
        run: "hung-follower:33",
        signs: &["a hung follower leaves acks=1 less than two thirds"],
    },
    Known {
        name: "a replica gains too slowly on a leader whose link is full of large batches",
        run: "busy-rejoin:63",
        signs: &["ms, topic-1-"],
    },
    Known {
        name: "a leader with a full link is demoted, because its peers send more than half as much with ease",
        run: "busy-rejoin:59",
        signs: &["its records took long to reach each of its followers"],
    },
];

pub fn find(failure: &Failure) -> Option<&'static Known> {
    KNOWN.iter().find(|known| {
        let is_alike = Run::parse(known.run).preset.name == failure.run.preset.name;
        is_alike && known.signs.iter().any(|sign| failure.message.contains(sign))
    })
}

#[test]
fn known_failures_still_occur() {
    for known in KNOWN {
        let is_same = |failure: Box<Failure>| find(&failure).is_some_and(|found| found.name == known.name);
        let recorded = Run::parse(known.run);
        let preset = recorded.preset;
        let mut runs = [recorded].into_iter().chain((0..SEEDS_MAX).map(|seed| Run::new(preset, seed)));
        let run = runs.find(|run| run.attempt().is_err_and(is_same));
        assert!(run.is_some(), "no seed shows \"{}\": remove it from {}", known.name, file!());
    }
}
