//! Follower tests: fetch positions, response handling and truncation.

use super::*;
use crate::follower::FOLLOW_RETRY_MS;
use kq_base::types::ErrorCode;

fn follower(end: Offset, epochs: &[(Epoch, Offset)]) -> Follower {
    Follower::new(LogId(1), 1, 7, 2, opened(end, epochs), 0, Durability::Disk)
}

fn position(offset: Offset, last_epoch: Epoch) -> Position {
    Position { offset, last_epoch, epoch: 7, start: 0, high_watermark: 0 }
}

fn empty_response<'a>() -> FetchPartitionResponse<'a> {
    FetchPartitionResponse { error: ErrorCode::None, high_watermark: 0, start: 0, diverging: None, batches: &[] }
}

fn diverging_response<'a>(epoch: Epoch, end: Offset) -> FetchPartitionResponse<'a> {
    FetchPartitionResponse { diverging: Some((epoch, end)), ..empty_response() }
}

/// The base offset, end offset and epoch of each batch to append.
fn appended(step: &Step<'_>) -> Vec<(Offset, Offset, Epoch)> {
    let Step::Append { batches, .. } = step else { panic!("{step:?}") };
    let ranges = batches.iter().map(|copied| {
        let header = kq_base::record::batch::check(&copied.bytes).expect("a valid batch");
        assert_eq!((header.base_offset, header.leader_epoch), (copied.base, copied.epoch));
        (copied.base, header.next_offset(), copied.epoch)
    });
    ranges.collect()
}

#[test]
fn rule_1_the_high_watermark_follows_the_next_response_up_to_the_durable_offset() {
    let mut follower = follower(0, &[]);
    let batches = [batch_at(0, 3, 4), batch_at(4, 7, 2)].concat();
    let response = FetchPartitionResponse { high_watermark: 6, batches: &batches, ..empty_response() };
    let step = follower.handle_response(0, &position(0, -1), &response);
    assert_eq!(appended(&step), [(0, 4, 3), (4, 6, 7)]);
    assert_eq!(follower.epochs().entries(), [(3, 0), (7, 4)]);
    assert_eq!((follower.high_watermark(), follower.position(0)), (0, None));
    assert!(follower.appended_to(0, 6).sync);
    assert_eq!((follower.high_watermark(), follower.position(0)), (0, None), "it is not on disk yet");
    assert!(follower.synced_to(0, 6).high_watermark);
    assert_eq!(
        (follower.high_watermark(), follower.position(0)),
        (6, Some(Position { high_watermark: 6, ..position(6, 7) }))
    );
}

#[test]
fn a_follower_in_page_cache_mode_fetches_again_immediately() {
    let durability = Durability::PageCache { flush_messages: i64::MAX, flush_ms: i64::MAX };
    let mut follower = Follower::new(LogId(1), 1, 7, 2, opened(0, &[]), 0, durability);
    follower.handle_response(
        0,
        &position(0, -1),
        &FetchPartitionResponse { batches: &batch_at(0, 7, 4), ..empty_response() },
    );
    assert!(!follower.appended_to(0, 4).sync);
    assert_eq!(follower.position(0), Some(position(4, 7)));
}

#[test]
fn rule_3_a_follower_truncates_by_epoch_and_not_to_its_high_watermark() {
    let mut follower = Follower::new(LogId(1), 1, 7, 2, opened(20, &[(1, 0), (5, 10)]), 4, Durability::Disk);
    // Local records after epoch 1 were never committed. Records below 10 may have been, despite the high watermark.
    assert_eq!(follower.handle_response(0, &position(20, 5), &diverging_response(1, 15)), Step::Truncate(10));
    assert_eq!(follower.high_watermark(), 4);
}

#[test]
fn rule_4_a_follower_truncates_again_until_the_epochs_agree() {
    let mut first = follower(30, &[(1, 0), (2, 10), (4, 20)]);
    // The leader's largest epoch below 4 is 3, which the follower lacks. It truncates all of epoch 4 and fetches again.
    assert_eq!(first.handle_response(0, &position(30, 4), &diverging_response(3, 25)), Step::Truncate(20));
    let mut second = follower(20, &[(1, 0), (2, 10)]);
    assert_eq!(second.handle_response(0, &position(20, 2), &diverging_response(1, 7)), Step::Truncate(7));
    let mut third = follower(7, &[(1, 0)]);
    assert_eq!(third.handle_response(0, &position(7, 1), &empty_response()), Step::Nothing);
}

#[test]
fn a_fully_diverged_log_is_truncated_completely() {
    let mut late = follower(30, &[(4, 0)]);
    assert_eq!(
        late.handle_response(0, &position(30, 4), &FetchPartitionResponse { start: 12, ..diverging_response(2, 0) }),
        Step::Restart(12, &[])
    );
    let mut behind = follower(8, &[(4, 0)]);
    let out_of_range = FetchPartitionResponse {
        error: ErrorCode::OffsetOutOfRange,
        start: 50,
        high_watermark: -1,
        ..empty_response()
    };
    assert_eq!(behind.handle_response(0, &position(8, 4), &out_of_range), Step::Restart(50, &[]));
    let mut unknown = follower(8, &[(4, 0)]);
    let out_of_range = FetchPartitionResponse { start: 0, ..out_of_range };
    assert_eq!(unknown.handle_response(0, &position(8, 4), &out_of_range), Step::Backoff(FOLLOW_BACKOFF_MS));
}

#[test]
fn rule_5_another_leader_epoch_changes_nothing() {
    let mut follower = follower(5, &[(1, 0)]);
    // The same applies to a leader that does not know the topic yet.
    for code in [
        ErrorCode::FencedLeaderEpoch,
        ErrorCode::UnknownLeaderEpoch,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::UnknownTopicId,
    ] {
        let refused = FetchPartitionResponse {
            error: code,
            high_watermark: 5,
            batches: &batch_at(5, 7, 1),
            ..diverging_response(0, 0)
        };
        assert_eq!(follower.handle_response(10, &position(5, 1), &refused), Step::Backoff(FOLLOW_RETRY_MS));
        assert_eq!((follower.end(), follower.high_watermark()), (5, 0));
        assert_eq!(follower.position(10), None);
        assert!(follower.position(10 + FOLLOW_RETRY_MS).is_some());
    }
    // A leader change cancels the backoff.
    follower.handle_response(
        10,
        &position(5, 1),
        &FetchPartitionResponse { error: ErrorCode::KafkaStorageError, ..empty_response() },
    );
    follower.follow(8, 3);
    assert_eq!(follower.position(10).map(|position| position.epoch), Some(8));
    follower.follow(7, 2);
    assert_eq!((follower.epoch, follower.leader), (8, 3), "the leader epoch must not decrease");
}

#[test]
fn rule_6_no_data_is_appended_when_logs_diverge() {
    let mut follower = follower(20, &[(1, 0), (5, 10)]);
    let response =
        FetchPartitionResponse { high_watermark: 20, batches: &batch_at(20, 7, 1), ..diverging_response(1, 10) };
    assert_eq!(follower.handle_response(0, &position(20, 5), &response), Step::Truncate(10));
    assert_eq!((follower.end(), follower.high_watermark()), (20, 0));
}

/// The follower led an epoch in which nothing was committed. The leader has more records, from an earlier epoch.
#[test]
fn a_log_with_epochs_unknown_to_the_leader_is_truncated_fully() {
    let mut short = follower(4, &[(2, 0)]);
    assert_eq!(short.handle_response(0, &position(4, 2), &diverging_response(0, 9)), Step::Restart(0, &[]));
    let mut long = follower(20, &[(2, 0)]);
    assert_eq!(long.handle_response(0, &position(20, 2), &diverging_response(0, 9)), Step::Restart(0, &[]));
}

#[test]
fn a_response_for_an_outdated_position_is_ignored() {
    let mut follower = follower(20, &[(1, 0), (5, 10)]);
    let late = [
        Position { epoch: 6, ..position(20, 5) },
        Position { offset: 15, ..position(20, 5) },
        Position { last_epoch: 4, ..position(20, 5) },
    ];
    for requested in late {
        assert_eq!(follower.handle_response(0, &requested, &diverging_response(1, 5)), Step::Nothing);
    }
    // While a write is in progress there is no fetch position, so every response is stale.
    follower.handle_response(
        0,
        &position(20, 5),
        &FetchPartitionResponse { batches: &batch_at(20, 7, 1), ..empty_response() },
    );
    assert_eq!(follower.handle_response(0, &position(20, 5), &diverging_response(1, 5)), Step::Nothing);
    assert_eq!(
        follower.handle_response(
            0,
            &Position { offset: 21, last_epoch: 7, ..position(0, 0) },
            &diverging_response(1, 5)
        ),
        Step::Nothing
    );
}

#[test]
fn a_compaction_gap_is_filled_with_an_empty_batch() {
    let mut follower = follower(5, &[(1, 0)]);
    let batches = [batch_at(8, 1, 2), batch_at(10, 2, 1), batch_at(40, 3, 2)].concat();
    let step =
        follower.handle_response(0, &position(5, 1), &FetchPartitionResponse { batches: &batches, ..empty_response() });
    assert_eq!(appended(&step), [(5, 8, 1), (8, 10, 1), (10, 11, 2), (11, 40, 3), (40, 42, 3)]);
    assert_eq!(follower.epochs().entries(), [(1, 0), (2, 10), (3, 11)]);
}

/// The leader filled a longer gap as a follower. Its single empty batch also covers records that this follower still
/// has.
#[test]
fn a_gap_that_starts_below_the_log_end_is_filled_from_the_log_end() {
    let mut follower = follower(4, &[(1, 0)]);
    let batches = [kq_base::record::compact::filler(0, 7, 1), batch_at(8, 1, 2)].concat();
    let step =
        follower.handle_response(0, &position(4, 1), &FetchPartitionResponse { batches: &batches, ..empty_response() });
    assert_eq!(appended(&step), [(4, 8, 1), (8, 10, 1)]);
}

#[test]
fn a_log_that_starts_inside_a_batch_restarts_at_its_base_offset() {
    let mut empty = Follower::new(
        LogId(1),
        1,
        7,
        2,
        Opened { start: 55, end: 55, synced: 55, ..Opened::default() },
        0,
        Durability::Disk,
    );
    let batches = batch_at(50, 6, 10);
    let response = FetchPartitionResponse { start: 55, high_watermark: 60, batches: &batches, ..empty_response() };
    let requested = Position { offset: 55, last_epoch: -1, epoch: 7, start: 55, high_watermark: 0 };
    let Step::Restart(50, kept) = empty.handle_response(0, &requested, &response) else { panic!("expected a restart") };
    let mut again = Follower::new(
        LogId(1),
        2,
        7,
        2,
        Opened { start: 50, end: 50, synced: 50, ..Opened::default() },
        0,
        Durability::Disk,
    );
    assert_eq!(appended(&again.resume(0, kept)), [(50, 60, 6)]);
    again.appended_to(0, 60);
    again.synced_to(0, 60);
    // The follower also deletes the records, once it knows that they are committed.
    let requested = Position { offset: 60, last_epoch: 6, epoch: 7, start: 50, high_watermark: 0 };
    assert_eq!(again.trim_due(), None);
    again.handle_response(0, &requested, &FetchPartitionResponse { start: 55, high_watermark: 60, ..empty_response() });
    assert_eq!((again.trim_due(), again.trim_due()), (Some(55), None));
    again.trimmed_to(55);
    assert_eq!((again.start(), again.high_watermark()), (55, 60));
}

#[test]
fn invalid_batches_are_not_appended() {
    let good = batch_at(5, 7, 2);
    let mut torn = [good.clone(), batch_at(7, 7, 1)].concat();
    let last = torn.len() - 1;
    torn[last] ^= 1;
    let bad = [
        torn,
        [good.clone(), batch_at(7, 8, 1)].concat(),
        [good.clone(), batch_at(7, 6, 1)].concat(),
        [good.clone(), batch_at(6, 7, 1)].concat(),
        good[..].iter().copied().chain(batch_at(7, 7, 1).into_iter().take(30)).collect(),
    ];
    for batches in bad {
        let mut follower = follower(5, &[(1, 0)]);
        let step = follower.handle_response(
            0,
            &position(5, 1),
            &FetchPartitionResponse { batches: &batches, ..empty_response() },
        );
        assert_eq!(appended(&step), [(5, 7, 7)]);
    }
    let mut follower = follower(5, &[(1, 0)]);
    let response = FetchPartitionResponse { batches: &good[..70], ..empty_response() };
    assert_eq!(follower.handle_response(0, &position(5, 1), &response), Step::Backoff(FOLLOW_BACKOFF_MS));
}

#[test]
fn rule_24_a_follower_tracks_producer_state_and_keeps_it_as_leader() {
    let mut builder = Builder::new(Codec::None, None);
    builder.push(0, None, Some(b"v"), &[]);
    builder.set_producer(9, 0, 0);
    builder.set_position(0, 7);
    let batch = builder.finish();
    let mut follower = follower(0, &[]);
    follower.handle_response(0, &position(0, -1), &FetchPartitionResponse { batches: &batch, ..empty_response() });
    follower.appended_to(0, 1);
    follower.synced_to(0, 1);
    let mut leader = Leader::take_over(0, follower, &assignment(8, 9, &[1, 2], &[1, 2]));
    let again = BatchHeader::peek(&batch).expect("a batch");
    assert!(matches!(leader.accept(0, &again), Ok(Accepted::Duplicate { base: 0, end: 1, .. })));
    assert_eq!(leader.high_watermark(), 0, "a new leader commits nothing alone");
    let follower = Follower::step_down(leader, 9, 2);
    assert_eq!(follower.position(0).map(|p| (p.offset, p.last_epoch, p.epoch)), Some((1, 7, 9)));
}
