//! The faults of the product that the simulation finds and that are not fixed yet. A run that fails in one of these ways
//! is counted, and fails no test. The fix of a fault removes its entry.

use crate::checks::exemptions::Exemption;
use crate::coverage::Counter;
use crate::run::{Failure, Run};

/// The number of seeds of its preset that are tried when a change has outdated a known failure's run.
const SEEDS_MAX: u64 = 2_000;

pub struct Known {
    pub name: &'static str,
    /// A run that fails in this way.
    run: &'static str,
    /// One of these has happened in the run.
    after: &'static [Counter],
    /// The message contains one of these.
    signs: &'static [&'static str],
}

const KNOWN: &[Known] = &[Known {
    name: "a share group is described with the start offset of a log that has lost records",
    run: "lost-jobs:5003",
    after: &[Counter::Exempt(Exemption::PageCacheLoss)],
    signs: &["before the first delivery after a loss"],
}];

pub fn find(failure: &Failure) -> Option<&'static Known> {
    KNOWN.iter().find(|known| {
        known.after.iter().any(|counter| failure.coverage.get(*counter) > 0)
            && known.signs.iter().any(|sign| failure.message.contains(sign))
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
