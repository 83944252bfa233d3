//! Reassignments and manual replica assignments.

use super::check;
use expect_test::expect;

#[test]
fn rule_18_a_reassignment_adds_replicas_and_completes_when_they_are_in_sync() {
    check(
        "brokers 1 2 3 4; create t 1,2; move t-0 3,4; moving; propose t-0 1,2,3; propose t-0 1,2,3,4; offer t; \
         show t-0; moving",
        expect![[r#"
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > move t-0 3,4
            t-0: replicas [3, 4, 1, 2], adding [3, 4], removing [1, 2]
            = t-0 ok
            > moving
            = t-0 [3, 4, 1, 2] adding [3, 4] removing [1, 2]
            > propose t-0 1,2,3
            t-0: isr [1, 2, 3]
            = isr [1, 2, 3] in 0/2
            > propose t-0 1,2,3,4
            t-0: isr [1, 2, 3, 4]
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, Some(3)))))
            = isr [1, 2, 3, 4] in 0/3
            > offer t
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, None))))
            t-0: leader 3, isr [3, 4], replicas [3, 4], adding [], removing []
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 1), true))))
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 2), true))))
            > show t-0
              t-0 leader 3 in 1/4, replicas [3, 4], isr [3, 4]
            > moving
            = nothing
        "#]],
    );
}

/// A leader that leaves the ISR needs no handover, so its own proposal completes the reassignment.
#[test]
fn rule_18_a_proposal_that_completes_the_removal_of_the_leader_gets_new_leader_elected() {
    check(
        "brokers 1 2 3; create t 1,2; move t-0 2,3; propose t-0 1,2,3; propose t-0 2,3; show t-0; moving",
        expect![[r#"
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > move t-0 2,3
            t-0: replicas [2, 3, 1], adding [3], removing [1]
            = t-0 ok
            > propose t-0 1,2,3
            t-0: isr [1, 2, 3]
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, Some(2)))))
            = isr [1, 2, 3] in 0/2
            > propose t-0 2,3
            t-0: leader 2, isr [2, 3], replicas [2, 3], adding [], removing []
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 1), true))))
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, None))))
            = NEW_LEADER_ELECTED
            > show t-0
              t-0 leader 2 in 1/3, replicas [2, 3], isr [2, 3]
            > moving
            = nothing
        "#]],
    );
}

#[test]
fn rule_18_a_reassignment_can_be_cancelled() {
    check(
        "brokers 1 2 3; create t 1,2; move t-0 2,3; propose t-0 1,2,3; offer t; show t-0; \
         brokers 1 2 3 4; create u 1,2; move u-0 3,4; propose u-0 1,2,3; move u-0 back; show u-0; move u-0 back",
        expect![[r#"
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > move t-0 2,3
            t-0: replicas [2, 3, 1], adding [3], removing [1]
            = t-0 ok
            > propose t-0 1,2,3
            t-0: isr [1, 2, 3]
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, Some(2)))))
            = isr [1, 2, 3] in 0/2
            > offer t
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, None))))
            t-0: leader 2, isr [2, 3], replicas [2, 3], adding [], removing []
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 1), true))))
            > show t-0
              t-0 leader 2 in 1/3, replicas [2, 3], isr [2, 3]
            > create u 1,2
            topic u
            u-0: leader 1, replicas [1, 2], isr [1, 2]
            > move u-0 3,4
            u-0: replicas [3, 4, 1, 2], adding [3, 4], removing [1, 2]
            = u-0 ok
            > propose u-0 1,2,3
            u-0: isr [1, 2, 3]
            = isr [1, 2, 3] in 0/2
            > move u-0 back
            u-0: leader 1, isr [1, 2], replicas [1, 2], adding [], removing []
            Table(TopicHistory(s0ZvinuBSYmkdMZqS5iwMA, Moved(((0, 3), true))))
            Table(TopicHistory(s0ZvinuBSYmkdMZqS5iwMA, Moved(((0, 4), true))))
            = u-0 ok
            > show u-0
              u-0 leader 1 in 1/3, replicas [1, 2], isr [1, 2]
            > move u-0 back
            = u-0 NO_REASSIGNMENT_IN_PROGRESS: No partition reassignment is in progress.
        "#]],
    );
}

#[test]
fn a_reassignment_keeps_enough_replicas_in_sync() {
    check(
        "brokers 1 2 3 4 5; create t 1,2,3 min.insync.replicas=2; move t-0 1,2,4; propose t-0 1,3; propose t-0 1,3,4; \
         create u 1,2,3 min.insync.replicas=2; propose u-0 1,3; move u-0 1,2; show u-0; propose u-0 1,2,3; \
         create v 1,2,3 min.insync.replicas=2; move v-0 1,4,5; propose v-0 1; propose v-0 1,4; move v-0 back; show v-0; \
         propose v-0 1,2,4; move v-0 back",
        expect![[r#"
            > create t 1,2,3 min.insync.replicas=2
            topic t
            config t min.insync.replicas=2
            t-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > move t-0 1,2,4
            t-0: replicas [1, 2, 4, 3], adding [4], removing [3]
            = t-0 ok
            > propose t-0 1,3
            t-0: isr [1, 3]
            = isr [1, 3] in 0/2
            > propose t-0 1,3,4
            t-0: leader 1, isr [1, 4], replicas [1, 2, 4], adding [], removing []
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 3), true))))
            = isr [1, 4] in 1/3
            > create u 1,2,3 min.insync.replicas=2
            topic u
            config u min.insync.replicas=2
            u-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > propose u-0 1,3
            u-0: isr [1, 3]
            = isr [1, 3] in 0/1
            > move u-0 1,2
            u-0: removing [3]
            = u-0 ok
            > show u-0
              u-0 leader 1 in 0/2, replicas [1, 2, 3], isr [1, 3]
            > propose u-0 1,2,3
            u-0: leader 1, isr [1, 2], replicas [1, 2], removing []
            Table(TopicHistory(s0ZvinuBSYmkdMZqS5iwMA, Moved(((0, 3), true))))
            = isr [1, 2] in 1/3
            > create v 1,2,3 min.insync.replicas=2
            topic v
            config v min.insync.replicas=2
            v-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > move v-0 1,4,5
            v-0: replicas [1, 4, 5, 2, 3], adding [4, 5], removing [2, 3]
            = v-0 ok
            > propose v-0 1
            v-0: isr [1], elr [2, 3]
            = isr [1] in 0/2
            > propose v-0 1,4
            v-0: isr [1, 4], elr []
            = isr [1, 4] in 0/3
            > move v-0 back
            = v-0 INVALID_REPLICA_ASSIGNMENT: Unable to revert partition assignment for v:0 because too few of the remaining replicas have every acknowledged record; min.insync.replicas requires 2. Bring the other replicas back in sync first, or choose different replicas.
            > show v-0
              v-0 leader 1 in 0/3, replicas [1, 4, 5, 2, 3], isr [1, 4]
            > propose v-0 1,2,4
            v-0: isr [1, 2, 4]
            = isr [1, 2, 4] in 0/4
            > move v-0 back
            v-0: leader 1, isr [1, 2], replicas [1, 2, 3], adding [], removing []
            Table(TopicHistory(nOvoptBQTQGb7xn8jnuEXw, Moved(((0, 4), true))))
            Table(TopicHistory(nOvoptBQTQGb7xn8jnuEXw, Moved(((0, 5), true))))
            = v-0 ok
        "#]],
    );
}

#[test]
fn a_reassignment_waits_for_another_complete_replica_if_the_removed_one_is_down() {
    check(
        "brokers 1 2 3; create t 1,2,3 min.insync.replicas=2; propose t-0 1,3; move t-0 1,2; gone 3; wait 500; show t-0; \
         propose t-0 1,2; show t-0",
        expect![[r#"
            > create t 1,2,3 min.insync.replicas=2
            topic t
            config t min.insync.replicas=2
            t-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > propose t-0 1,3
            t-0: isr [1, 3]
            = isr [1, 3] in 0/1
            > move t-0 1,2
            t-0: removing [3]
            = t-0 ok
            > gone 3
            > wait 500
            broker 3 is fenced
            t-0: isr [1], elr [3]
            Warn: fencing an unresponsive broker broker=3 reason="it disconnected and did not reconnect"
            > show t-0
              t-0 leader 1 in 0/3, replicas [1, 2, 3], isr [1], elr [3]
            > propose t-0 1,2
            t-0: leader 1, isr [1, 2], replicas [1, 2], removing [], elr []
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 3), true))))
            = isr [1, 2] in 1/4
            > show t-0
              t-0 leader 1 in 1/4, replicas [1, 2], isr [1, 2]
        "#]],
    );
}

#[test]
fn a_reassignment_is_not_cancelled_if_only_an_added_replica_is_complete() {
    check(
        "brokers 1 2 3 4; create t 1,2 min.insync.replicas=2 flush.messages=10; move t-0 3,4; propose t-0 1,2,4; \
         gone 2; wait 500; gone 4; wait 500; gone 1; wait 500; register 2; register 1; show t-0; move t-0 back; beat 1; \
         register 4 clean; beat 4; show t-0",
        expect![[r#"
            > create t 1,2 min.insync.replicas=2 flush.messages=10
            topic t
            config t flush.messages=10
            config t min.insync.replicas=2
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > move t-0 3,4
            t-0: replicas [3, 4, 1, 2], adding [3, 4], removing [1, 2]
            = t-0 ok
            > propose t-0 1,2,4
            t-0: isr [1, 2, 4]
            = isr [1, 2, 4] in 0/2
            > gone 2
            > wait 500
            broker 2 is fenced
            t-0: isr [1, 4]
            Warn: fencing an unresponsive broker broker=2 reason="it disconnected and did not reconnect"
            > gone 4
            > wait 500
            broker 4 is fenced
            t-0: isr [1], elr [4]
            Warn: fencing an unresponsive broker broker=4 reason="it disconnected and did not reconnect"
            > gone 1
            > wait 500
            broker 1 is fenced
            t-0: leader -1
            Warn: fencing an unresponsive broker broker=1 reason="it disconnected and did not reconnect"
            > register 2
            broker 2 under epoch 5
            > register 1
            broker 1 under epoch 6
            t-0: isr [], last known [1]
            > show t-0
              t-0 leader -1 in 1/6, replicas [3, 4, 1, 2], isr [], elr [4], last known [1]
            > move t-0 back
            = t-0 INVALID_REPLICA_ASSIGNMENT: Unable to revert partition assignment for t:0 because too few of the remaining replicas have every acknowledged record; min.insync.replicas requires 2. Bring the other replicas back in sync first, or choose different replicas.
            > beat 1
            broker 1 is unfenced
            > register 4 clean
            broker 4 under epoch 7
            > beat 4
            broker 4 is unfenced
            t-0: leader 4, isr [4], elr []
            > show t-0
              t-0 leader 4 in 2/7, replicas [3, 4, 1, 2], isr [4], last known [1]
        "#]],
    );
}

#[test]
fn a_new_target_immediately_drops_replicas_that_only_the_old_target_added() {
    check(
        "brokers 1 2 3 4; create t 1,2; move t-0 3,2; propose t-0 1,2; move t-0 4,2; show t-0; moving; \
         propose t-0 1,2,4; offer t; show t-0",
        expect![[r#"
            > create t 1,2
            topic t
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > move t-0 3,2
            t-0: replicas [3, 2, 1], adding [3], removing [1]
            = t-0 ok
            > propose t-0 1,2
            = isr [1, 2] in 0/1
            > move t-0 4,2
            t-0: leader 1, replicas [4, 2, 1], adding [4]
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 3), true))))
            = t-0 ok
            > show t-0
              t-0 leader 1 in 1/2, replicas [4, 2, 1], isr [1, 2]
            > moving
            = t-0 [4, 2, 1] adding [4] removing [1]
            > propose t-0 1,2,4
            t-0: isr [1, 2, 4]
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, Some(4)))))
            = isr [1, 2, 4] in 1/3
            > offer t
            Table(Handovers(HQsU5NsBT-2uc-Ny4jOKyg, Successor((0, None))))
            t-0: leader 4, isr [2, 4], replicas [4, 2], adding [], removing []
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 1), true))))
            > show t-0
              t-0 leader 4 in 2/4, replicas [4, 2], isr [2, 4]
        "#]],
    );
}

#[test]
fn a_reassignment_is_validated() {
    check(
        "brokers 1 2; create t 1; move t-0 1,2 same-factor; move t-0 3; move t-0 1,1; move t-0 ,; move u-0 1; \
         move t-1 1; move t-0 1,2; propose t-0 1,2; show t-0",
        expect![[r#"
            > create t 1
            topic t
            t-0: leader 1, replicas [1], isr [1]
            > move t-0 1,2 same-factor
            = t-0 INVALID_REPLICATION_FACTOR: The replication factor is changed from 1 to 2
            > move t-0 3
            = t-0 INVALID_REPLICA_ASSIGNMENT: The manual partition assignment includes broker 3, but no such broker is registered.
            > move t-0 1,1
            = t-0 INVALID_REPLICA_ASSIGNMENT: The manual partition assignment includes the broker 1 more than once.
            > move t-0 ,
            = t-0 INVALID_REPLICA_ASSIGNMENT: The manual partition assignment includes an empty replica list.
            > move u-0 1
            = u-0 UNKNOWN_TOPIC_OR_PARTITION: Unable to find a topic named u.
            > move t-1 1
            = t-1 UNKNOWN_TOPIC_OR_PARTITION: Unable to find partition t:1.
            > move t-0 1,2
            t-0: replicas [1, 2], adding [2]
            = t-0 ok
            > propose t-0 1,2
            t-0: isr [1, 2], adding []
            = isr [1, 2] in 0/2
            > show t-0
              t-0 leader 1 in 0/2, replicas [1, 2], isr [1, 2]
        "#]],
    );
}

#[test]
fn a_manual_assignment_needs_live_brokers() {
    check(
        "brokers 1 2; register 3; create t 3; create t 3,1 1,3; show t-0; create u 1,2 1; create v 1,4; create w 1,2,1",
        expect![[r#"
            > register 3
            broker 3 under epoch 3
            > create t 3
            = INVALID_REPLICA_ASSIGNMENT: All brokers specified in the manual partition assignment for partition 0 are fenced or in controlled shutdown.
            > create t 3,1 1,3
            topic t
            t-0: leader 1, replicas [3, 1], isr [1]
            t-1: leader 1, replicas [1, 3], isr [1]
            > show t-0
              t-0 leader 1 in 0/0, replicas [3, 1], isr [1]
            > create u 1,2 1
            = INVALID_REPLICA_ASSIGNMENT: The manual partition assignment includes a partition with 1 replica(s), but this is not consistent with previous partitions, which have 2 replica(s).
            > create v 1,4
            = INVALID_REPLICA_ASSIGNMENT: The manual partition assignment includes broker 4, but no such broker is registered.
            > create w 1,2,1
            = INVALID_REPLICA_ASSIGNMENT: The manual partition assignment includes the broker 1 more than once.
        "#]],
    );
}

#[test]
fn an_unclean_election_prefers_an_original_replica() {
    // A replica being added has no data yet. If no other replica is alive, the operator may elect it, which completes
    // the reassignment.
    check(
        "brokers 1 2 3; create t 1,2 min.insync.replicas=1; propose t-0 1; move t-0 3,2; gone 1; wait 500; elect unclean t-0",
        expect![[r#"
            > create t 1,2 min.insync.replicas=1
            topic t
            config t min.insync.replicas=1
            t-0: leader 1, replicas [1, 2], isr [1, 2]
            > propose t-0 1
            t-0: isr [1]
            = isr [1] in 0/1
            > move t-0 3,2
            t-0: replicas [3, 2, 1], adding [3], removing [1]
            = t-0 ok
            > gone 1
            > wait 500
            broker 1 is fenced
            t-0: leader -1
            Warn: fencing an unresponsive broker broker=1 reason="it disconnected and did not reconnect"
            > elect unclean t-0
            t-0: leader 2, isr [2], recovering
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, UnverifiedEpoch((0, Some(2)))))
            Error: unclean election: broker 2 is the new leader of t-0; any acknowledged records that it does not have are lost
            = t-0 ok
        "#]],
    );
    check(
        "brokers 1 2; create t 1 min.insync.replicas=2; move t-0 2; gone 1; wait 500; elect unclean t-0",
        expect![[r#"
            > create t 1 min.insync.replicas=2
            topic t
            config t min.insync.replicas=2
            t-0: leader 1, replicas [1], isr [1]
            > move t-0 2
            t-0: replicas [2, 1], adding [2], removing [1]
            = t-0 ok
            > gone 1
            > wait 500
            broker 1 is fenced
            t-0: leader -1
            Warn: fencing an unresponsive broker broker=1 reason="it disconnected and did not reconnect"
            > elect unclean t-0
            t-0: leader 2, isr [2], replicas [2], adding [], removing [], recovering
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, Moved(((0, 1), true))))
            Table(TopicHistory(HQsU5NsBT-2uc-Ny4jOKyg, UnverifiedEpoch((0, Some(2)))))
            Error: unclean election: broker 2 is the new leader of t-0; any acknowledged records that it does not have are lost
            = t-0 ok
        "#]],
    );
}
