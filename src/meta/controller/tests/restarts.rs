//! Brokers that return after a controlled shutdown or a session timeout.

use super::check;
use expect_test::expect;

#[test]
fn rule_16_controlled_shutdown_waits_until_all_brokers_know_the_new_leaders() {
    check(
        "brokers 1 2 3; create t 1,2,3; create u 1; beat 1 stop; beat 1 stop; beat 2; beat 1 stop; beat 3; \
         beat 1 stop; show t-0; show u-0; register 1 clean; beat 1; show u-0",
        expect![[r#"
            > create t 1,2,3
            topic t
            t-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > create u 1
            topic u
            u-0: leader 1, replicas [1], isr [1]
            > beat 1 stop
            broker 1 is to stop
            t-0: leader 2, isr [2, 3]
            > beat 1 stop
            > beat 2
            > beat 1 stop
            > beat 3
            > beat 1 stop
            broker 1 is fenced
            = caught up, fenced, may stop
            > show t-0
              t-0 leader 2 in 1/1, replicas [1, 2, 3], isr [2, 3]
            > show u-0
              u-0 leader 1 in 0/0, replicas [1], isr [1]
            > register 1 clean
            broker 1 under epoch 4
            > beat 1
            broker 1 is unfenced
            > show u-0
              u-0 leader 1 in 0/0, replicas [1], isr [1]
        "#]],
    );
}

/// Otherwise the broker would keep acting as a leader and give consumers stale information.
#[test]
fn a_fenced_broker_is_unfenced_only_after_catching_up() {
    check(
        "brokers 1 2; gone 2; wait 500; beat 2 behind; beat 2",
        expect![[r#"
            > gone 2
            > wait 500
            broker 2 is fenced
            Warn: fencing an unresponsive broker broker=2 reason="it disconnected and did not reconnect"
            > beat 2 behind
            = fenced
            > beat 2
            broker 2 is unfenced
        "#]],
    );
}

#[test]
fn an_overdue_commit_does_not_count_against_sessions() {
    let script = "register 1; beat 1; register 2; beat 2; freeze 40000; wait 1000; beat 1; wait 6000";
    let out = super::script_runner::ScriptRunner::default().run_script(script);
    assert!(!out.contains("broker 1 is fenced") && out.contains("broker 2 is fenced"), "{out}");
}
