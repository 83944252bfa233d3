//! Scripted controller tests, grouped by the replication rules that they cover.

mod dirs;
mod limits;
mod lives;
mod moves;
mod proposals;
mod returns;
mod teller;

use expect_test::Expect;

fn check(story: &str, expected: Expect) {
    expected.assert_eq(&teller::ScriptRunner::default().run_script(story));
}
