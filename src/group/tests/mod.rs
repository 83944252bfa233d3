//! Scripted tests of the classic protocol and offsets on one shard.

mod classic;
mod history;
mod limits;
mod offsets;
mod overrides;
mod restarts;
mod script_runner;
mod statics;
mod transaction_reload;
mod transactions;

use expect_test::Expect;
use script_runner::ScriptRunner;

/// Disables the initial rebalance delay.
const AT_ONCE: &str = "group.initial.rebalance.delay.ms=0\n";
/// Sets up a stable group in generation 1 with members `a` (the leader) and `b`.
const TWO: &str = "join a; join b; join a; join b; time 0; sync b gen=1; sync a gen=1 gives=a:0,b:1";

fn check(script: &str, expected: Expect) {
    expected.assert_eq(&ScriptRunner::new(AT_ONCE).run(script));
}

/// Runs a script after [`TWO`] and checks only that script's output.
fn after_two(script: &str, expected: Expect) {
    let transcript = ScriptRunner::new(AT_ONCE).run(&format!("{TWO}; time 0; {script}"));
    let after_setup = transcript.split_once("> time 0\n").and_then(|(_, rest)| rest.split_once("> time 0\n"));
    expected.assert_eq(after_setup.map_or("", |(_, rest)| rest));
}

fn check_with(properties: &str, script: &str, expected: Expect) {
    expected.assert_eq(&ScriptRunner::new(&format!("{AT_ONCE}{properties}")).run(script));
}

#[test]
fn groups_map_to_the_same_partitions_as_in_kafka() {
    // String.hashCode: "test" is 3556498, "payment-processors" is -885514168, "polygenelubricants" is i32::MIN.
    assert_eq!(super::partition_of("test", 50), 48);
    assert_eq!(super::partition_of("payment-processors", 50), 18);
    assert_eq!(super::partition_of("polygenelubricants", 50), 0);
    assert_eq!(super::partition_of("", 50), 0);
}
