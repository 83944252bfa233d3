//! The faults of the product that the simulation finds and that are not fixed yet. A run that meets one counts it and goes
//! on, so that its other checks still apply. The fix of a fault removes its entry.

use crate::coverage::Counter;
use crate::run::Run;

/// The number of seeds of its preset that are tried when a change has outdated a known failure's run.
const SEEDS_MAX: u64 = 2_000;

pub struct Known {
    pub name: &'static str,
    /// A run that fails in this way. Only runs of its preset match.
    run: &'static str,
    /// A part of the message that no other fault causes.
    sign: &'static str,
    /// The share of the preset's runs that meet it, measured over at least a hundred seeds.
    percent: f64,
}

pub const KNOWN: &[Known] = &[Known {
    name: "a steady producer waits for 5 to 7 s after a disk has slowed down",
    run: "slowed-disk:34000133",
    sign: "a client waits 1000 ms or longer",
    percent: 1.5,
}];

impl Known {
    pub fn preset(&self) -> &'static str {
        Run::parse(self.run).preset.name
    }

    /// Whether `count` of the preset's `runs` is over four standard deviations more than the recorded share explains.
    pub fn is_too_frequent(&self, count: u64, runs: u64) -> bool {
        let expected = runs as f64 * self.percent / 100.0;
        count as f64 > expected + 4.0 * expected.sqrt() + 2.0
    }
}

pub fn find(preset: &str, message: &str) -> Option<&'static Known> {
    KNOWN.iter().find(|known| message.contains(known.sign) && known.preset() == preset)
}

#[test]
fn known_failures_still_occur() {
    for known in KNOWN {
        let recorded = Run::parse(known.run);
        let preset = recorded.preset;
        let mut runs = [recorded].into_iter().chain((0..SEEDS_MAX).map(|seed| Run::new(preset, seed)));
        let meets_it = |run: Run| run.attempt().is_ok_and(|coverage| coverage.get(Counter::Known(known.name)) > 0);
        assert!(runs.any(meets_it), "no seed shows \"{}\": remove it from {}", known.name, file!());
    }
}

#[test]
fn a_known_failure_that_becomes_frequent_fails() {
    let known = Known { name: "", run: "", sign: "", percent: 3.0 };
    assert!(!known.is_too_frequent(2, 3) && !known.is_too_frequent(45, 1_000));
    assert!(known.is_too_frequent(4, 4) && known.is_too_frequent(60, 1_000));
}
