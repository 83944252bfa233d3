//! What a mirror reports, and how it answers the operator's requests.

use super::pair::{Network, Pair, SYNC_MS, create_request, request};
use super::requests::{delete_topic, write};
use crate::trio::IDS;
use crate::trio::monitoring::scrape;
use kq::api::alter_mirror::{AlterMirrorRequest, MirrorAction};
use kq::api::fetch::Fetch;
use kq_base::types::ErrorCode;

#[test]
fn the_status_has_the_lag_the_last_contact_and_the_last_syncs() {
    let mut pair = Pair::mirroring(&IDS, &["a"]);
    pair.run(2 * SYNC_MS);
    let mirror = pair.status();
    let status = pair.partition();
    assert_eq!((status.copied_offset, status.source_start_offset, status.source_end_offset), (1, 0, 1));
    assert!(mirror.source_cluster_id.is_some() && mirror.problems.is_empty(), "{mirror:#?}");
    for age_ms in [status.lag_ms, status.contact_age_ms, mirror.topic_sync_age_ms, mirror.group_sync_age_ms] {
        assert!((0..SYNC_MS).contains(&age_ms), "{mirror:#?}");
    }
    pair.fall_behind(40);
    pair.write(&["b"]);
    pair.run(10_000);
    let status = pair.partition();
    assert_eq!((status.copied_offset, status.source_end_offset), (2, 42));
    assert!(status.lag_ms >= 8_000 && status.contact_age_ms < SYNC_MS, "{status:?}");
    scrape(&mut pair.target, &IDS).check(&[
        ("kqd_mirror_partitions old", 1),
        ("kqd_mirror_failed_partitions old", 0),
        ("kqd_mirror_lag_records old", 40),
    ]);
    pair.network = Network::Refusing;
    pair.run(20_000);
    let mirror = pair.status();
    let status = pair.partition();
    assert!(status.delay.is_some() && status.failure.is_none() && !mirror.problems.is_empty(), "{mirror:#?}");
    for age_ms in [status.contact_age_ms, mirror.topic_sync_age_ms, mirror.group_sync_age_ms] {
        assert!(age_ms >= 18_000, "{mirror:#?}");
    }
}

#[test]
fn a_partition_that_lags_without_progress_has_stalled_unless_it_is_paused() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    let check = |pair: &mut Pair, stalled: u32| {
        scrape(&mut pair.target, &[1]).check(&[("kqd_mirror_stalled_partitions old", stalled)]);
        assert_eq!(pair.partition().delay.is_some(), stalled > 0);
        let problems = pair.target.node(1).status().problems();
        let warnings = problems.iter().filter(|problem| problem.kind == "mirror_stalled" && problem.is_warning);
        assert_eq!(warnings.count(), stalled as usize);
    };
    pair.run(70_000);
    check(&mut pair, 0);

    pair.fall_behind(40);
    pair.write(&["b"]);
    pair.run(50_000);
    check(&mut pair, 0);
    pair.run(15_000);
    check(&mut pair, 1);

    pair.act(MirrorAction::Pause, &[]);
    pair.run(3_000);
    check(&mut pair, 0);
}

#[test]
fn a_source_that_withholds_its_responses_is_named() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.rewrite::<Fetch>(|response| {
        response.throttle_time_ms = 1_000;
        response.responses.clear();
    });
    pair.run(15_000);
    assert!(pair.partition().delay.is_some_and(|delay| delay.contains("throttles")));
}

#[test]
fn a_silent_source_delays_no_other_client_and_is_retried() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.target.create_on("own", &[1], &[]);
    pair.network = Network::Silent;
    pair.write(&["b"]);
    for offset in 0..10 {
        pair.run(10_000);
        let started_at = pair.target.now;
        assert_eq!((write(&mut pair.target, "own", "x"), pair.target.now), (Ok(offset), started_at));
    }
    assert!(pair.partition().delay.is_some());
    pair.network = Network::Up;
    assert_eq!(pair.await_copy("t").text(), "0:a 1:b");
}

#[test]
fn a_paused_topic_is_not_copied() {
    for topics in [&[][..], &["t"]] {
        let mut pair = Pair::mirroring(&[1], &["a"]);
        pair.act(MirrorAction::Pause, topics);
        pair.write(&["b"]);
        pair.run(SYNC_MS);
        assert_eq!(pair.copy().text(), "0:a");
        pair.act(MirrorAction::Resume, topics);
        assert_eq!(pair.await_copy("t").text(), "0:a 1:b");
    }
}

#[test]
fn a_topic_that_was_failed_over_is_a_problem_until_it_is_excluded_or_copied_again() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.act(MirrorAction::Failover, &["t"]);
    pair.await_state("t", "stopped");
    let problem = pair.until(|pair| pair.partition().delay);
    assert!(problem.contains("failed over") && !problem.contains("delete"), "{problem}");
    scrape(&mut pair.target, &[1]).check(&[("kqd_mirror_problems old", 1)]);

    pair.update(&[("topics.exclude", "t")]);
    pair.run(SYNC_MS);
    assert_eq!(pair.partition().delay, None);

    pair.update(&[("topics.exclude", "other")]);
    pair.write(&["b"]);
    delete_topic(&mut pair.target, "t");
    assert_eq!(pair.await_copy("t").text(), "0:a 1:b");
}

#[test]
fn a_promoted_topic_is_a_problem_once_the_source_has_records_that_it_lacks() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.act(MirrorAction::Promote, &["t"]);
    pair.await_state("t", "stopped");
    assert_eq!(pair.partition().delay, None);

    pair.write(&["b"]);
    assert!(pair.until(|pair| pair.partition().delay).contains("later records"));

    delete_topic(&mut pair.target, "t");
    pair.await_problem("promoted and then deleted");

    delete_topic(&mut pair.source, "t");
    pair.source.create_on("t", &[1], &[]);
    pair.write(&["x"]);
    assert_eq!(pair.await_copy("t").text(), "0:x");
    let mirror = pair.status();
    assert!(mirror.problems.is_empty() && mirror.warnings.is_empty(), "{mirror:#?}");
}

#[test]
fn wrong_requests_are_refused_and_repeated_ones_are_harmless() {
    let mut pair = Pair::new(&[1]);
    assert_eq!(pair.alter(&request(MirrorAction::Pause)), Err(ErrorCode::ResourceNotFound));
    assert_eq!(pair.alter(&request(MirrorAction::Create)), Err(ErrorCode::InvalidConfig));
    for wrong in [("topics.include", "("), ("max.bytes.per.second", "-1"), ("topic.include", "t")] {
        assert_eq!(pair.alter(&create_request(&[wrong])), Err(ErrorCode::InvalidConfig), "{wrong:?}");
    }
    assert_eq!(pair.alter(&AlterMirrorRequest { validate_only: true, ..create_request(&[]) }), Ok(()));
    pair.run(SYNC_MS);
    assert!(pair.mirrors().is_empty() && pair.sent.is_empty());
    pair.create(&[]);
    pair.await_copy("t");
    pair.create(&[]);
    assert_eq!(pair.alter(&create_request(&[("topics.include", "t")])), Err(ErrorCode::DuplicateResource));
    let unknown = AlterMirrorRequest { topics: vec!["u".into()], ..request(MirrorAction::Promote) };
    assert_eq!(pair.alter(&unknown), Err(ErrorCode::UnknownTopicOrPartition));
    pair.act(MirrorAction::Promote, &[]);
    pair.cut_over(MirrorAction::Promote);
    pair.cut_over(MirrorAction::Failover);
    assert_eq!(write(&mut pair.target, "t", "a"), Ok(0));
}
