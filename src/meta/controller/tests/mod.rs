//! Scripted controller tests, grouped by the replication rules that they cover.

mod after_crash;
mod busy;
mod demotions;
mod dirs;
mod features;
mod handovers;
mod lifecycle;
mod limits;
mod proposals;
mod reassignments;
mod restarts;
mod script_runner;
mod security;
mod unclean;

use expect_test::Expect;

fn check(script: &str, expected: Expect) {
    expected.assert_eq(&script_runner::ScriptRunner::default().run_script(script));
}
