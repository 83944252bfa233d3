//! The faults of the product that the simulation finds and that are not fixed yet. A run that fails in one of these ways
//! is counted, and fails no test. The fix of a fault removes its entry.

use crate::coverage::Counter;
use crate::flaws::find_run;
use crate::run::Failure;

pub struct Known {
    pub name: &'static str,
    /// A run that fails in this way.
    run: &'static str,
    /// One of these has happened in the run.
    after: &'static [Counter],
    /// The message contains one of these.
    signs: &'static [&'static str],
}

const KNOWN: &[Known] = &[];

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
        let run = find_run(known.name, known.run, |run| run.attempt().is_err_and(is_same));
        assert!(run.is_some(), "no seed shows \"{}\": remove it from {}", known.name, file!());
    }
}
