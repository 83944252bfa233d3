//! The recent rebalances and evictions of a group.

use super::{AT_ONCE, ScriptRunner, TWO};

/// Checks the newest events after a script.
#[track_caller]
fn check_newest(script: &str, expected: &[&str]) {
    let transcript = ScriptRunner::new(AT_ONCE).run(&format!("{script}; history"));
    let (_, history) = transcript.split_once("> history\n").expect("the last command");
    let events: Vec<&str> = history.lines().collect();
    assert!(events.ends_with(expected) && events.is_empty() == expected.is_empty(), "{transcript}");
}

#[test]
fn a_rebalance_has_the_reason_of_its_client() {
    check_newest(
        &format!("{TWO}; time 5; leave b reason=slow; join a"),
        &[r#"5 Rebalance { generation: 2, members: 1 }: a member left: b (b/h) "slow""#],
    );
    check_newest(
        &format!("{TWO}; join a reason=metadata; join b"),
        &[r#"0 Rebalance { generation: 2, members: 2 }: the leader rejoined: a (a/h) "metadata""#],
    );
}

#[test]
fn an_eviction_is_listed_before_its_rebalance_ends() {
    check_newest(
        &format!("{TWO}; time 9000; beat a gen=1; time 10000"),
        &[r#"10000 Eviction: sent no heartbeat within the session timeout: b (b/h) """#],
    );
}

#[test]
fn a_member_that_leaves_during_a_rebalance_keeps_its_reason() {
    check_newest(
        &format!("{TWO}; join a reason=metadata; leave b reason=slow"),
        &[
            r#"0 Leave: left during a rebalance: b (b/h) "slow""#,
            r#"0 Rebalance { generation: 2, members: 1 }: the leader rejoined: a (a/h) "metadata""#,
        ],
    );
}

#[test]
fn a_consumer_group_lists_its_evictions() {
    check_newest(
        "consume a; time 45000",
        &[
            r#"0 Rebalance { generation: 2, members: 1 }: a member joined: a () """#,
            r#"45000 Eviction: sent no heartbeat within the session timeout: a () """#,
            r#"45000 Rebalance { generation: 3, members: 0 }: a member timed out: a () """#,
        ],
    );
}

#[test]
fn a_history_ends_with_its_group_or_its_coordinator() {
    check_newest(&format!("{TWO}; restart"), &[]);
    check_newest(&format!("{TWO}; leave a; leave b; delete"), &[]);
}
