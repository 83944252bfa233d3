//! Leader tests: durability, the high watermark and ISR changes.

use super::*;
use kq_base::types::{ErrorCode, Millis};

/// Short forms for the common cases.
impl Leader {
    /// A fetch by a follower that has synced all that it has written.
    fn fetched_by(&mut self, now: Millis, node: NodeId, broker_epoch: i64, offset: Offset) -> Result<Moved, ErrorCode> {
        self.on_follower_fetch(now, node, broker_epoch, offset, offset)
    }

    /// The proposal for followers that must start where the leader's log starts.
    fn isr_change(
        &mut self,
        now: Millis,
        lag_max_ms: i64,
        may_join: &dyn Fn(NodeId, i64) -> bool,
    ) -> Option<IsrChange> {
        self.propose_isr_change(self.log_start(), now, lag_max_ms, may_join)
    }
}

fn without_followers(durability: Durability) -> Leader {
    Leader::new(0, LogId(1), 1, &assignment(0, 0, &[1], &[1]), Opened::default(), 0, durability)
}

#[test]
fn the_high_watermark_follows_syncs_in_disk_mode() {
    let mut leader = without_followers(Durability::Disk);
    leader.accept(0, &header(3)).expect("accepted");
    assert_eq!(leader.appended_to(0, 3), Moved { high_watermark: false, sync: true });
    leader.accept(0, &header(2)).expect("accepted");
    assert_eq!(leader.appended_to(0, 5), Moved { high_watermark: false, sync: false }, "one sync at a time");
    assert_eq!(leader.synced_to(0, 3), Moved { high_watermark: true, sync: true });
    assert_eq!((leader.high_watermark(), leader.end()), (3, 5));
    assert_eq!(leader.synced_to(0, 5), Moved { high_watermark: true, sync: false });
}

#[test]
fn page_cache_mode_syncs_by_count_and_by_time() {
    let mut leader = without_followers(Durability::PageCache { flush_messages: 4, flush_ms: 100 });
    leader.accept(0, &header(3)).expect("accepted");
    assert_eq!(leader.appended_to(7, 3), Moved { high_watermark: true, sync: false });
    assert_eq!(leader.flush_deadline(), Some(107));
    assert!(!leader.flush_due(106) && leader.flush_due(107) && !leader.flush_due(108));
    leader.synced_to(107, 3);
    leader.accept(0, &header(4)).expect("accepted");
    assert_eq!(leader.appended_to(108, 7), Moved { high_watermark: true, sync: true });
}

#[test]
fn a_closed_segment_is_synced_in_any_durability_mode() {
    let mut leader = without_followers(Durability::PageCache { flush_messages: i64::MAX, flush_ms: i64::MAX });
    leader.accept(0, &header(3)).expect("accepted");
    assert!(!leader.appended_to(0, 3).sync);
    leader.accept(0, &header(3)).expect("accepted");
    leader.rolled();
    assert!(leader.appended_to(0, 6).sync);
    leader.accept(0, &header(3)).expect("accepted");
    leader.rolled();
    assert!(!leader.appended_to(0, 9).sync, "one sync at a time");
    assert!(leader.synced_to(0, 6).sync && !leader.synced_to(0, 9).sync);
}

#[test]
fn stricter_durability_does_not_lower_the_high_watermark() {
    let mut leader = without_followers(Durability::PageCache { flush_messages: i64::MAX, flush_ms: i64::MAX });
    leader.accept(0, &header(3)).expect("accepted");
    leader.appended_to(0, 3);
    let moved = leader.set_durability(Durability::Disk);
    assert_eq!((moved.sync, leader.high_watermark()), (true, 3));
    leader.accept(0, &header(1)).expect("accepted");
    leader.appended_to(0, 4);
    assert_eq!(leader.high_watermark(), 3, "only synced records are committed after the change");
}

#[test]
fn deleted_records_move_the_start_only_forward() {
    let mut leader = without_followers(Durability::Disk);
    leader.accept(0, &header(9)).expect("accepted");
    leader.appended_to(0, 9);
    leader.synced_to(0, 9);
    leader.trimmed_to(5);
    leader.trimmed_to(2);
    assert_eq!((leader.start(), leader.high_watermark(), leader.epochs().entries()), (5, 9, &[(0, 5)][..]));
}

#[test]
fn rule_1_the_high_watermark_is_the_lowest_end_offset_in_the_maximal_isr() {
    let mut leader = leader_of_three(0);
    write(&mut leader, 10);
    assert_eq!(leader.high_watermark(), 0);
    assert_eq!(leader.fetched_by(1, 2, 7, 10), Ok(Moved::default()));
    assert_eq!(leader.fetched_by(1, 3, 7, 4), Ok(Moved { high_watermark: true, sync: false }));
    assert_eq!(leader.high_watermark(), 4);
    // The leader's own records count only once they are on disk.
    leader.accept(2, &header(5)).expect("accepted");
    leader.appended_to(2, 15);
    leader.fetched_by(2, 2, 7, 15).expect("a replica");
    leader.fetched_by(2, 3, 7, 15).expect("a replica");
    assert_eq!(leader.high_watermark(), 10);
    assert!(leader.synced_to(3, 15).high_watermark);
    assert_eq!(leader.high_watermark(), 15);
}

#[test]
fn rule_2_nothing_is_committed_while_too_few_are_in_sync() {
    let few = Assignment { min_isr: 2, ..assignment(3, 5, &[1, 2, 3], &[1]) };
    let mut leader = Leader::new(0, LogId(1), 1, &few, opened(0, &[]), 0, Durability::Disk);
    assert!(leader.is_under_min_isr());
    write(&mut leader, 3);
    assert_eq!(leader.high_watermark(), 0);
    leader.fetched_by(1, 2, 7, 3).expect("a replica");
    assert_eq!(leader.high_watermark(), 0, "the proposal alone is not enough");
    let change = leader.isr_change(1, LAG_MS, &all_eligible).expect("it has caught up");
    assert_eq!(members(&change), [1, 2]);
    assert_eq!(leader.high_watermark(), 0);
    assert!(leader.isr_accepted(3, 6, vec![1, 2]).high_watermark);
    assert_eq!((leader.high_watermark(), leader.is_under_min_isr()), (3, false));
    // The minimum is capped at the number of replicas.
    assert!(!leader.set_min_isr(9).high_watermark);
    assert!(leader.is_under_min_isr());
    leader.assigned(2, &Assignment { min_isr: 9, ..assignment(3, 7, &[1], &[1]) });
    assert!(!leader.is_under_min_isr());
}

#[test]
fn rule_4_the_leader_returns_the_largest_epoch_not_above_and_its_end_offset() {
    let log = opened(30, &[(1, 0), (3, 10), (6, 20)]);
    let leader = Leader::new(0, LogId(1), 1, &assignment(7, 9, &[1, 2], &[1]), log, 0, Durability::Disk);
    assert_eq!(leader.diverging(6, 30), None);
    assert_eq!(leader.diverging(6, 31), Some((6, 30)));
    assert_eq!(leader.diverging(5, 25), Some((3, 20)));
    assert_eq!(leader.diverging(3, 15), None);
    assert_eq!(leader.diverging(3, 21), Some((3, 20)));
    assert_eq!(leader.diverging(2, 8), Some((1, 10)), "the epoch differs, even though the follower's log is shorter");
    assert_eq!(leader.diverging(0, 5), Some((0, 0)), "all of the leader's records are from later epochs");
    let empty = Leader::new(0, LogId(1), 1, &assignment(7, 9, &[1, 2], &[1]), opened(0, &[]), 0, Durability::Disk);
    assert_eq!((empty.diverging(2, 0), empty.diverging(2, 5)), (None, Some((2, 0))));
}

#[test]
fn rule_7_a_leaving_replica_counts_until_the_controller_accepts() {
    let mut leader = leader_of_three(0);
    write(&mut leader, 10);
    leader.fetched_by(500, 2, 7, 10).expect("a replica");
    leader.fetched_by(500, 3, 7, 5).expect("a replica");
    assert_eq!(leader.isr_change(1_000, LAG_MS, &all_eligible), None);
    assert!(leader.wants_isr_change(1_001, LAG_MS));
    let change = leader.isr_change(1_001, LAG_MS, &all_eligible).expect("3 is behind");
    assert_eq!((members(&change), change.leader_epoch, change.partition_epoch), (vec![1, 2], 3, 5));
    assert_eq!(leader.high_watermark(), 5);
    assert_eq!(leader.isr_change(1_002, LAG_MS, &all_eligible), None, "one at a time");
    // The response is lost, so the same proposal is sent again.
    assert_eq!(leader.isr_rejected(&change, ErrorCode::RequestTimedOut).0, Refused::Resend);
    assert_eq!(leader.isr_change(1_100, LAG_MS, &all_eligible), Some(change.clone()));
    assert!(leader.isr_accepted(3, 6, vec![1, 2]).high_watermark);
    assert_eq!(leader.high_watermark(), 10);
    // A late response to the same proposal is ignored.
    assert_eq!(leader.isr_rejected(&change, ErrorCode::InvalidUpdateVersion).0, Refused::Late);
    assert_eq!(leader.isr_accepted(3, 6, vec![1]), Moved::default());
    assert_eq!(leader.isr(), [1, 2]);
}

#[test]
fn rule_8_joining_requires_the_high_watermark_and_the_epoch_start() {
    let mut leader =
        Leader::new(0, LogId(1), 1, &assignment(3, 5, &[1, 2, 3], &[1, 2]), opened(10, &[(1, 0)]), 4, Durability::Disk);
    // The high watermark is stale: 6 is above it, and yet records below 10 may be committed.
    leader.fetched_by(1, 3, 7, 6).expect("a replica");
    assert!(!leader.may_grow_by(3));
    assert_eq!(leader.isr_change(1, LAG_MS, &all_eligible), None);
    leader.fetched_by(2, 3, 7, 10).expect("a replica");
    assert!(leader.may_grow_by(3));
    let change = leader.isr_change(2, LAG_MS, &all_eligible).expect("it has reached the epoch start offset");
    assert_eq!(change.isr, [(1, -1), (2, -1), (3, 7)]);
}

#[test]
fn rule_9_a_new_leader_does_not_know_the_high_watermark() {
    let mut leader = leader_of_three(10);
    assert!(!leader.knows_high_watermark());
    leader.fetched_by(1, 2, 7, 10).expect("a replica");
    leader.fetched_by(1, 3, 7, 10).expect("a replica");
    assert!(leader.knows_high_watermark());
    let one = Leader::new(0, LogId(1), 1, &assignment(3, 5, &[1], &[1]), opened(9, &[(1, 0)]), 9, Durability::Disk);
    assert!(one.knows_high_watermark(), "with one replica there is nothing to wait for");
}

#[test]
fn rule_11_proposals_carry_the_broker_epochs_of_the_fetches() {
    let mut leader = Leader::new(0, LogId(1), 1, &assignment(3, 5, &[1, 2], &[1]), opened(0, &[]), 0, Durability::Disk);
    leader.fetched_by(1, 2, 8, 0).expect("a replica");
    assert_eq!(leader.isr_change(1, LAG_MS, &|node, epoch| (node, epoch) == (2, 9)), None, "the broker has restarted");
    assert_eq!(leader.fetched_by(2, 2, 7, 0), Err(ErrorCode::NotLeaderOrFollower), "stale broker epoch");
    leader.fetched_by(2, 2, 9, 0).expect("a replica");
    let change = leader.isr_change(2, LAG_MS, &|node, epoch| (node, epoch) == (2, 9)).expect("it is back");
    assert_eq!(change.isr, [(1, -1), (2, 9)]);
    // After a definite rejection, the follower must fetch again before it is proposed again.
    assert_eq!(leader.isr_rejected(&change, ErrorCode::IneligibleReplica).0, Refused::Dropped);
    assert_eq!(leader.isr_change(3, LAG_MS, &all_eligible), None);
    leader.fetched_by(3, 2, 9, 0).expect("a replica");
    assert!(leader.isr_change(3, LAG_MS, &all_eligible).is_some());
    assert_eq!(leader.fetched_by(3, 5, 9, 0), Err(ErrorCode::NotLeaderOrFollower), "not a replica");
}

#[test]
fn a_refused_follower_waits_longer_each_time_and_keeps_no_other_out() {
    let alone = |partition_epoch| assignment(3, partition_epoch, &[1, 2, 3], &[1]);
    let mut leader = Leader::new(0, LogId(1), 1, &alone(5), opened(0, &[]), 0, Durability::Disk);
    let propose = |leader: &mut Leader, now| {
        leader.fetched_by(now, 2, 7, 0).expect("a replica");
        leader.fetched_by(now, 3, 7, 0).expect("a replica");
        leader.isr_change(now, LAG_MS, &all_eligible)
    };
    let both = propose(&mut leader, 0).expect("both have caught up");
    leader.assigned(0, &alone(6));
    assert_eq!(leader.back_off(0, &both, 1_000), [50, 50]);
    assert_eq!(propose(&mut leader, 49), None);
    let first = propose(&mut leader, 50).expect("the wait is over");
    leader.assigned(50, &alone(7));
    assert_eq!(leader.back_off(50, &first, 1_000), [150]);
    assert_eq!(propose(&mut leader, 50).expect("3 is next").isr, [(1, -1), (3, 7)]);
}

#[test]
fn measured_only_fetches_in_the_current_epoch_count() {
    let mut leader = leader_of_three(0);
    write(&mut leader, 10);
    leader.fetched_by(1, 2, 7, 10).expect("a replica");
    leader.fetched_by(1, 3, 7, 10).expect("a replica");
    leader.assigned(2, &assignment(4, 6, &[1, 2, 3], &[1, 2]));
    write(&mut leader, 5);
    assert_eq!(leader.high_watermark(), 10);
    assert_eq!(leader.isr_change(2, LAG_MS, &all_eligible), None, "3 caught up only in an earlier epoch");
    assert!(!leader.may_grow_by(3));
}

#[test]
fn measured_a_new_member_counts_before_the_controller_publishes_it() {
    let mut leader =
        Leader::new(0, LogId(1), 1, &assignment(3, 5, &[1, 2, 3], &[1, 2]), opened(0, &[]), 0, Durability::Disk);
    leader.fetched_by(1, 3, 7, 0).expect("a replica");
    assert!(leader.isr_change(1, LAG_MS, &all_eligible).is_some());
    write(&mut leader, 10);
    leader.fetched_by(2, 2, 7, 10).expect("a replica");
    assert_eq!(leader.high_watermark(), 0, "3 may be a member by now");
    // The outcome is unknown, so the proposal still counts.
    let proposal = IsrChange { leader_epoch: 3, partition_epoch: 5, isr: vec![(1, -1), (2, -1), (3, 7)] };
    assert_eq!(leader.isr_rejected(&proposal, ErrorCode::NotController).0, Refused::Resend);
    assert_eq!(leader.high_watermark(), 0);
    assert_eq!(leader.isr_rejected(&proposal, ErrorCode::InvalidUpdateVersion).0, Refused::Waits);
    assert_eq!(leader.high_watermark(), 0);
    // New metadata shows that the proposal was not applied.
    assert!(leader.assigned(3, &assignment(3, 6, &[1, 2, 3], &[1, 2])).high_watermark);
    assert_eq!(leader.high_watermark(), 10);
}

#[test]
fn a_caught_up_follower_counts_while_another_change_is_pending() {
    let mut leader =
        Leader::new(0, LogId(1), 1, &assignment(3, 5, &[1, 2, 3], &[1]), opened(0, &[]), 0, Durability::Disk);
    leader.fetched_by(1, 2, 7, 0).expect("a replica");
    assert!(leader.isr_change(1, LAG_MS, &all_eligible).is_some());
    leader.fetched_by(1, 3, 7, 0).expect("a replica");
    assert_eq!(leader.isr_change(1, LAG_MS, &all_eligible), None);
    write(&mut leader, 10);
    leader.fetched_by(2, 2, 7, 10).expect("a replica");
    assert_eq!(leader.high_watermark(), 0);
    leader.isr_accepted(3, 6, vec![1, 2]);
    let change = leader.isr_change(2, LAG_MS, &all_eligible);
    assert_eq!(change, None, "3 is below the high watermark");
    leader.fetched_by(3, 3, 7, 10).expect("a replica");
    assert_eq!(leader.isr_change(3, LAG_MS, &all_eligible).map(|c| members(&c)), Some(vec![1, 2, 3]));
}

#[test]
fn a_follower_is_caught_up_when_it_reaches_the_log_end_of_its_previous_fetch() {
    let mut leader = leader_of_three(0);
    leader.fetched_by(0, 3, 7, 0).expect("a replica");
    for now in (100..5_000).step_by(100) {
        let before = leader.end();
        write(&mut leader, 1);
        leader.fetched_by(now, 2, 7, before).expect("a replica");
    }
    let change = leader.isr_change(5_000, LAG_MS, &all_eligible).expect("3 has stopped");
    assert_eq!(members(&change), [1, 2]);
}

#[test]
fn a_hung_write_does_not_count_as_follower_lag() {
    let mut leader = leader_of_three(0);
    leader.fetched_by(0, 2, 7, 0).expect("a replica");
    leader.fetched_by(0, 3, 7, 0).expect("a replica");
    leader.accept(1, &header(1)).expect("accepted");
    assert_eq!(leader.isr_change(60_000, LAG_MS, &all_eligible), None);
    leader.appended_to(60_000, 1);
    assert!(!leader.wants_isr_change(60_000 + LAG_MS, LAG_MS));
    assert!(leader.would_shrink_to_itself(60_001 + LAG_MS, LAG_MS));
}

#[test]
fn appends_in_flight_do_not_count_as_follower_lag() {
    // There is always one batch that has offsets but is not appended yet.
    let mut leader = leader_of_three(0);
    let mut previous_end = 0;
    for now in (100..5_000).step_by(100) {
        leader.accept(now, &header(1)).expect("accepted");
        leader.fetched_by(now, 2, 7, previous_end).expect("a replica");
        leader.fetched_by(now, 3, 7, previous_end).expect("a replica");
        previous_end = leader.end() - 1;
        leader.appended_to(now, previous_end);
    }
    assert_eq!(leader.isr_change(5_000, LAG_MS, &all_eligible), None, "both are in sync");
}

#[test]
fn a_sole_isr_member_knows_the_high_watermark_on_election() {
    // The log directory was offline and no other replica could lead. There may be no write for a long time.
    let taken_over = |replicas: &[NodeId]| {
        let follower = Follower::new(LogId(1), 1, 7, 2, opened(5, &[(7, 0)]), 2, Durability::Disk);
        Leader::take_over(0, follower, &assignment(8, 9, replicas, &[1]))
    };
    assert_eq!(taken_over(&[1]).high_watermark(), 5);
    assert_eq!(taken_over(&[1, 2, 3]).high_watermark(), 5);
}

#[test]
fn a_follower_joins_under_continuous_load() {
    let near = || {
        let set = assignment(3, 5, &[1, 2], &[1]);
        let mut leader = Leader::new(0, LogId(1), 1, &set, opened(0, &[]), 0, Durability::Disk);
        write(&mut leader, 3);
        leader.fetched_by(0, 2, 7, 0).expect("a replica");
        write(&mut leader, 3);
        leader.fetched_by(3, 2, 7, 3).expect("a replica");
        leader.set_follower_start(2, 0);
        assert!(leader.may_grow_by(2));
        assert_eq!(leader.isr_change(3, LAG_MS, &all_eligible), None);
        write(&mut leader, 3);
        assert_eq!(leader.high_watermark(), 6, "it waits for the follower");
        leader
    };
    let mut leader = near();
    leader.fetched_by(6, 2, 7, 6).expect("a replica");
    assert_eq!(leader.isr_change(6, LAG_MS, &all_eligible).map(|change| members(&change)), Some(vec![1, 2]));
    // The follower stops fetching.
    let mut leader = near();
    assert!(leader.wants_isr_change(1_001, LAG_MS));
    assert_eq!(leader.isr_change(1_001, LAG_MS, &all_eligible), None);
    assert!(leader.recount().high_watermark);
    assert_eq!(leader.high_watermark(), 9);
}
