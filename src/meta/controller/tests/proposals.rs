//! ISR changes through AlterPartition.

use super::check;
use expect_test::expect;

#[test]
fn rule_7_a_proposal_must_match_the_current_partition_state() {
    check(
        "brokers 1 2 3; create t 1,2,3; propose t-0 1,2; propose t-0 1,2,3 stale; propose t-0 1,2,3 by=2; \
         propose t-0 2,3; propose t-0 1,1; propose t-0 1,4; propose t-0 1,2,3; show t-0; \
         elect preferred t-0; gone 1; wait 500; propose t-0 1,2,3 by=1",
        expect![[r#"
            > create t 1,2,3
            topic t
            t-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > propose t-0 1,2
            t-0: isr [1, 2]
            = isr [1, 2] in 0/1
            > propose t-0 1,2,3 stale
            = INVALID_UPDATE_VERSION
            > propose t-0 1,2,3 by=2
            = INVALID_REQUEST
            > propose t-0 2,3
            = INVALID_REQUEST
            > propose t-0 1,1
            = INVALID_REQUEST
            > propose t-0 1,4
            = INVALID_REQUEST
            > propose t-0 1,2,3
            t-0: isr [1, 2, 3]
            = isr [1, 2, 3] in 0/2
            > show t-0
              t-0 leader 1 in 0/2, replicas [1, 2, 3], isr [1, 2, 3]
            > elect preferred t-0
            = t-0 ELECTION_NOT_NEEDED: Leader election not needed for topic partition.
            > gone 1
            > wait 500
            broker 1 is fenced
            t-0: leader 2, isr [2, 3]
            Warn: fencing an unresponsive broker broker=1 reason="it disconnected and did not reconnect"
            > propose t-0 1,2,3 by=1
            = INVALID_REQUEST
        "#]],
    );
}

#[test]
fn rule_11_an_isr_member_with_a_stale_broker_epoch_is_rejected() {
    check(
        "brokers 1 2; create t 1,2; gone 2; wait 500; register 2; beat 2; propose t-0 1,2 epoch=2; propose t-0 1,2; show t-0",
        expect![[r#"
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > gone 2
            > wait 500
            broker 2 is fenced
            t-0: isr [1]
            Warn: fencing an unresponsive broker broker=2 reason="it disconnected and did not reconnect"
            > register 2
            broker 2 under epoch 3
            > beat 2
            broker 2 is unfenced
            > propose t-0 1,2 epoch=2
            t-0: 
            = INELIGIBLE_REPLICA
            > propose t-0 1,2
            t-0: isr [1, 2]
            = isr [1, 2] in 0/3
            > show t-0
              t-0 leader 1 in 0/3, replicas [1, 2], isr [1, 2]
        "#]],
    );
}

#[test]
fn an_unchanged_isr_writes_no_record() {
    check(
        "brokers 1 2; create t 1,2; propose t-0 1,2; show t-0",
        expect![[r#"
        > create t 1,2
        topic t
        t-0: leader 1, replicas [1, 2], isr [1, 2]
        > propose t-0 1,2
        = isr [1, 2] in 0/0
        > show t-0
          t-0 leader 1 in 0/0, replicas [1, 2], isr [1, 2]
    "#]],
    );
}

#[test]
fn the_elr_follows_the_leaders_static_min_isr() {
    // A rolling config change: broker 1 already has `min.insync.replicas=1` and broker 2 does not.
    check(
        "file min.insync.replicas:2; register 1 file=min.insync.replicas:1; beat 1; \
         register 2 file=min.insync.replicas:2; beat 2; create t 1,2 2,1; propose t-0 1; propose t-1 2 by=2; \
         gone 2; wait 500; register 2 file=min.insync.replicas:1; beat 2; config t min.insync.replicas=2; propose t-0 1,2; propose t-0 1",
        expect![[r#"
            > file min.insync.replicas:2
            > register 1 file=min.insync.replicas:1
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 file=min.insync.replicas:2
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create t 1,2 2,1
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            t-1: leader 2, replicas [2, 1], isr [2, 1]
            > propose t-0 1
            t-0: isr [1]
            = isr [1] in 0/1
            > propose t-1 2 by=2
            t-1: isr [2], elr [1]
            = isr [2] in 0/1
            > gone 2
            > wait 500
            broker 2 is fenced
            t-1: leader 1, isr [1], elr []
            Warn: fencing an unresponsive broker broker=2 reason="it disconnected and did not reconnect"
            > register 2 file=min.insync.replicas:1
            broker 2 under epoch 3
            > beat 2
            broker 2 is unfenced
            > config t min.insync.replicas=2
            config t min.insync.replicas=2
            > propose t-0 1,2
            t-0: isr [1, 2]
            = isr [1, 2] in 0/2
            > propose t-0 1
            t-0: isr [1], elr [2]
            = isr [1] in 0/3
        "#]],
    );
}

#[test]
fn a_dedicated_controllers_static_min_isr_is_ignored() {
    let two = "file=min.insync.replicas:2";
    check(
        &format!("register 1 {two}; beat 1; register 2 {two}; beat 2; create t 1,2; gone 2; wait 500; show t-0"),
        expect![[r#"
            > register 1 file=min.insync.replicas:2
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 file=min.insync.replicas:2
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > gone 2
            > wait 500
            broker 2 is fenced
            t-0: isr [1], elr [2]
            Warn: fencing an unresponsive broker broker=2 reason="it disconnected and did not reconnect"
            > show t-0
              t-0 leader 1 in 0/1, replicas [1, 2], isr [1], elr [2]
        "#]],
    );
}

#[test]
fn an_isr_member_may_remove_only_itself() {
    check(
        "brokers 1 2 3; create t 1,2,3; propose t-0 1 by=3; propose t-0 1,3 by=3; propose t-0 1,2 by=3; \
         propose t-0 1,2 by=3; propose t-0 2 stale; propose t-0 2; propose t-0 1 by=2",
        expect![[r#"
            > create t 1,2,3
            topic t
            t-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > propose t-0 1 by=3
            = INVALID_REQUEST
            > propose t-0 1,3 by=3
            = INVALID_REQUEST
            > propose t-0 1,2 by=3
            t-0: isr [1, 2]
            = isr [1, 2] in 0/1
            > propose t-0 1,2 by=3
            = INVALID_REQUEST
            > propose t-0 2 stale
            = INVALID_UPDATE_VERSION
            > propose t-0 2
            t-0: leader 2, isr [2]
            = NEW_LEADER_ELECTED
            > propose t-0 1 by=2
            = INVALID_REQUEST
        "#]],
    );
}
