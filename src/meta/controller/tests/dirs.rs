//! Log directory failure, recovery and replacement (KIP-858).

use super::check;
use expect_test::expect;

#[test]
fn a_failed_directory_loses_its_partitions_and_no_others() {
    check(
        "register 1 dir=11,12; beat 1; register 2 dir=21; beat 2; create t 1,2 1,2; \
         place t-0 on=1 dir=11; place t-1 on=1 dir=12; beat 1 failed=12; beat 1 failed=12; show t-0; show t-1; \
         propose t-1 2,1; elect preferred t-1",
        expect![[r#"
            > register 1 dir=11,12
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 dir=21
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create t 1,2 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            t-1: leader 1, replicas [1, 2], isr [1, 2]
            > place t-0 on=1 dir=11
            t-0: in [11, 21]
            > place t-1 on=1 dir=12
            t-1: in [12, 21]
            > beat 1 failed=12
            broker 1 has directories [11]
            t-1: leader 2, isr [2]
            Warn: broker 1 reported log directory failures (directories: 1, offline replicas: 1)
            > beat 1 failed=12
            > show t-0
              t-0 leader 1 in 0/1, replicas [1, 2], isr [1, 2]
            > show t-1
              t-1 leader 2 in 1/2, replicas [1, 2], isr [2]
            > propose t-1 2,1
            t-1: 
            = INELIGIBLE_REPLICA
            > elect preferred t-1
            = t-1 PREFERRED_LEADER_NOT_AVAILABLE: The preferred leader was not available.
        "#]],
    );
}

#[test]
fn the_last_isr_member_waits_for_its_directory() {
    check(
        "register 1 dir=11,12; beat 1; create t 1; place t-0 on=1 dir=12; beat 1 failed=12; show t-0; \
         wait 9000; register 1 dir=11; beat 1; show t-0; wait 9000; register 1 dir=11,12; beat 1; show t-0",
        expect![[r#"
            > register 1 dir=11,12
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > create t 1
            topic t
            t-0: leader 1, replicas [1], isr [1]
            > place t-0 on=1 dir=12
            t-0: in [12]
            > beat 1 failed=12
            broker 1 has directories [11]
            t-0: leader -1
            Warn: broker 1 reported log directory failures (directories: 1, offline replicas: 1)
            > show t-0
              t-0 leader -1 in 1/2, replicas [1], isr [1]
            > wait 9000
            broker 1 is fenced
            Warn: fencing an unresponsive broker broker=1 reason="no heartbeat for 9000 ms"
            > register 1 dir=11
            broker 1 under epoch 2
            > beat 1
            broker 1 is unfenced
            > show t-0
              t-0 leader -1 in 1/2, replicas [1], isr [1]
            > wait 9000
            broker 1 is fenced
            Warn: fencing an unresponsive broker broker=1 reason="no heartbeat for 9000 ms"
            > register 1 dir=11,12
            broker 1 under epoch 3
            > beat 1
            broker 1 is unfenced
            t-0: leader 1
            > show t-0
              t-0 leader 1 in 2/3, replicas [1], isr [1]
        "#]],
    );
}

#[test]
fn a_replica_recreated_in_another_directory_is_treated_as_empty() {
    check(
        "register 1 dir=11,12; beat 1; register 2 dir=21; beat 2; create t 1,2; place t-0 on=1 dir=12; \
         beat 1 stop; beat 1 stop; register 1 dir=11,13 clean; beat 1; beat 2; show t-0; place t-0 on=1 dir=13; show t-0; \
         propose t-0 2,1; place t-0 on=1 dir=11; show t-0",
        expect![[r#"
            > register 1 dir=11,12
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 dir=21
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > place t-0 on=1 dir=12
            t-0: in [12, 21]
            > beat 1 stop
            broker 1 is to stop
            t-0: leader 2, isr [2]
            > beat 1 stop
            > register 1 dir=11,13 clean
            broker 1 under epoch 3
            > beat 1
            broker 1 is unfenced
            > beat 2
            > show t-0
              t-0 leader 2 in 1/2, replicas [1, 2], isr [2]
            > place t-0 on=1 dir=13
            t-0: in [13, 21]
            > show t-0
              t-0 leader 2 in 1/3, replicas [1, 2], isr [2]
            > propose t-0 2,1
            t-0: isr [2, 1]
            = isr [2, 1] in 1/4
            > place t-0 on=1 dir=11
            t-0: in [11, 21]
            > show t-0
              t-0 leader 2 in 1/5, replicas [1, 2], isr [2, 1]
        "#]],
    );
}

#[test]
fn a_replica_assigned_to_an_offline_directory_leaves_the_isr() {
    check(
        "register 1 dir=11,12; beat 1; register 2 dir=21; beat 2; create t 1,2; beat 1 failed=12; \
         place t-0 on=1 dir=12; show t-0; place t-0 on=3 dir=12; place t-0 on=2 dir=21",
        expect![[r#"
            > register 1 dir=11,12
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 dir=21
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > beat 1 failed=12
            broker 1 has directories [11]
            Warn: broker 1 reported log directory failures (directories: 1, offline replicas: 0)
            > place t-0 on=1 dir=12
            t-0: leader 2, in [12, 21], isr [2]
            > show t-0
              t-0 leader 2 in 1/1, replicas [1, 2], isr [2]
            > place t-0 on=3 dir=12
            = STALE_BROKER_EPOCH: No broker registration found for broker id 3
            > place t-0 on=2 dir=21
        "#]],
    );
}

#[test]
fn an_empty_replica_is_not_elected_before_one_with_data() {
    check(
        "register 1 dir=11; beat 1; register 2 dir=21; beat 2; create t 1,2; wait 5000; beat 1; wait 5000; beat 1; show t-0; \
         wait 9000; register 1 dir=13; beat 1; place t-0 on=1 dir=13; register 2 dir=21; beat 2; place t-0 on=1 dir=13; \
         elect unclean t-0; place t-0 on=1 dir=13; show t-0",
        expect![[r#"
            > register 1 dir=11
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 dir=21
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > wait 5000
            > beat 1
            > wait 5000
            broker 2 is fenced
            t-0: isr [1]
            Warn: fencing an unresponsive broker broker=2 reason="no heartbeat for 10000 ms"
            > beat 1
            > show t-0
              t-0 leader 1 in 0/1, replicas [1, 2], isr [1]
            > wait 9000
            broker 1 is fenced
            t-0: leader -1
            Warn: fencing an unresponsive broker broker=1 reason="no heartbeat for 9000 ms"
            > register 1 dir=13
            broker 1 under epoch 3
            t-0: isr [], last known [1]
            > beat 1
            broker 1 is unfenced
            > place t-0 on=1 dir=13
            = LEADER_NOT_AVAILABLE
            > register 2 dir=21
            broker 2 under epoch 4
            > beat 2
            broker 2 is unfenced
            > place t-0 on=1 dir=13
            = LEADER_NOT_AVAILABLE
            > elect unclean t-0
            t-0: leader 2, isr [2], last known [], recovering
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, UnverifiedEpoch((0, Some(2)))))
            Error: unclean election: broker 2 is the new leader of t-0; any acknowledged records that it does not have are lost
            = t-0 ok
            > place t-0 on=1 dir=13
            t-0: in [13, 21]
            > show t-0
              t-0 leader 2 in 2/5, replicas [1, 2], isr [2], recovering
        "#]],
    );
}

#[test]
fn a_damaged_replica_leads_only_after_an_explicit_unclean_election() {
    check(
        "register 1 dir=11; beat 1; register 2 dir=12; beat 2; create t 1,2 min.insync.replicas=2; propose t-0 1; \
         gone 2; wait 500; place t-0 on=1 dir=lost; show t-0; place t-0 on=1 dir=11; elect unclean t-0; show t-0; \
         place t-0 on=1 dir=11; show t-0",
        expect![[r#"
            > register 1 dir=11
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 dir=12
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > create t 1,2 min.insync.replicas=2
            topic t
            config t min.insync.replicas=2
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > propose t-0 1
            t-0: isr [1], elr [2]
            = isr [1] in 0/1
            > gone 2
            > wait 500
            broker 2 is fenced
            Warn: fencing an unresponsive broker broker=2 reason="it disconnected and did not reconnect"
            > place t-0 on=1 dir=lost
            t-0: leader -1, in [0, 12]
            > show t-0
              t-0 leader -1 in 1/2, replicas [1, 2], isr [1], elr [2]
            > place t-0 on=1 dir=11
            = LEADER_NOT_AVAILABLE
            > elect unclean t-0
            t-0: leader 1, elr [], recovering
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, UnverifiedEpoch((0, Some(2)))))
            Error: unclean election: broker 1 is the new leader of t-0; any acknowledged records that it does not have are lost
            = t-0 ok
            > show t-0
              t-0 leader 1 in 2/3, replicas [1, 2], isr [1], recovering
            > place t-0 on=1 dir=11
            t-0: in [11, 12]
            > show t-0
              t-0 leader 1 in 2/4, replicas [1, 2], isr [1], recovering
        "#]],
    );
}
