//! The settings that follow a source's broker defaults, and those that a standby keeps.

use super::changes::{config, config_source, set_config};
use super::pair::{Pair, SYNC_MS, create_request, request};
use kq::api::alter_mirror::{AlterMirrorRequest, MirrorAction, MirrorSkip};
use kq_config::Source;

/// The target is a primary whose empty topic `t` now follows the source.
fn reversed(of_standby: &str, of_primary: &str, on_standby: Option<&str>) -> Pair {
    let mut pair = Pair::with_properties(&[1], of_standby, of_primary);
    set_config(&mut pair.source, "t", "retention.ms", on_standby);
    pair.target.create_on("t", &[1], &[]);
    let fence =
        AlterMirrorRequest { action: MirrorAction::Fence as i8, topics: vec!["t".into()], ..create_request(&[]) };
    assert_eq!(pair.alter(&fence), Ok(()));
    pair.await_state("t", "fenced");

    let skips = vec![MirrorSkip { topic: "t".into(), partition: 0, offset: 0 }];
    assert_eq!(pair.alter(&AlterMirrorRequest { skips, ..request(MirrorAction::Reverse) }), Ok(()));
    pair.await_state("t", "mirroring");
    pair
}

#[test]
fn a_standbys_defaults_stay_on_the_primary_only_if_they_keep_more() {
    for action in [MirrorAction::Promote, MirrorAction::Failover] {
        let of_standby = "compression.type=gzip\nlog.retention.ms=1000000\n";
        let mut pair = reversed(of_standby, "log.retention.bytes=5000000\n", None);
        assert_eq!(config(&mut pair.target, "t", "retention.ms"), "604800000");
        pair.cut_over(action);
        let found =
            ["compression.type", "retention.ms", "retention.bytes"].map(|name| config(&mut pair.target, "t", name));
        assert_eq!(found, ["producer", "604800000", "-1"]);
    }
}

#[test]
fn a_reversal_holds_a_longer_retention_until_the_source_keeps_as_much() {
    let mut pair = reversed("", "log.retention.ms=5000000\n", Some("1000000"));
    for (at_source, expected) in [("2000000", "5000000"), ("9000000", "9000000")] {
        set_config(&mut pair.source, "t", "retention.ms", Some(at_source));
        pair.run(SYNC_MS);
        assert_eq!(config(&mut pair.target, "t", "retention.ms"), expected);
    }
    assert!(pair.topic("t").unwrap().skipped_settings.is_empty());
}

#[test]
fn the_retention_that_a_protected_copy_keeps_is_listed() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    set_config(&mut pair.target, "t", "deletion.protection.enable", Some("true"));
    set_config(&mut pair.source, "t", "retention.ms", Some("123456789"));
    pair.run(SYNC_MS);
    assert_eq!(pair.topic("t").unwrap().skipped_settings, ["deletion.protection.enable", "retention.ms"]);
}

#[test]
fn broker_defaults_follow_whichever_side_has_changed_them() {
    let mut pair = Pair::with_properties(&[1], "message.max.bytes=5000000\n", "compression.type=gzip\n");
    pair.create(&[]);
    pair.await_copy("t");
    assert_eq!(config(&mut pair.target, "t", "max.message.bytes"), "5000000");
    assert_eq!(config(&mut pair.target, "t", "compression.type"), "producer");
}

#[test]
fn a_default_in_another_spelling_becomes_no_override() {
    let mut pair = Pair::with_properties(&[1], "", "log.cleaner.min.cleanable.ratio=0.50\n");
    pair.create(&[]);
    pair.await_copy("t");
    pair.run(SYNC_MS);
    assert_eq!(config_source(&mut pair.target, "t", "min.cleanable.dirty.ratio"), Source::StaticBroker as i8);
}

#[test]
fn a_setting_set_to_the_same_value_is_kept_until_its_override_is_deleted() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    let kept = config(&mut pair.target, "t", "retention.ms");
    set_config(&mut pair.target, "t", "retention.ms", Some(&kept));
    set_config(&mut pair.source, "t", "retention.ms", Some("123456789"));
    pair.run(3 * SYNC_MS);
    assert_eq!(config(&mut pair.target, "t", "retention.ms"), kept);
    assert_eq!(pair.topic("t").unwrap().skipped_settings, ["retention.ms"]);

    set_config(&mut pair.target, "t", "retention.ms", None);
    pair.until(|pair| (config(&mut pair.target, "t", "retention.ms") == "123456789").then_some(()));
}

#[test]
fn the_minimum_isr_is_only_raised_and_leaves_a_spare_replica() {
    const MIN_ISR: &str = "min.insync.replicas";
    let mut pair = Pair::with_properties(&[1, 2, 3], "", "min.insync.replicas=1\n");
    set_config(&mut pair.source, "t", MIN_ISR, Some("3"));
    pair.create(&[]);
    pair.await_copy("t");
    assert_eq!(config(&mut pair.target, "t", MIN_ISR), "2");

    // The source lowers it, and then an operator of the copy does.
    for (at_source, at_target, expected) in [("1", None, "2"), ("2", Some("1"), "1")] {
        set_config(&mut pair.source, "t", MIN_ISR, Some(at_source));
        if at_target.is_some() {
            set_config(&mut pair.target, "t", MIN_ISR, at_target);
        }
        pair.run(SYNC_MS);
        assert_eq!(config(&mut pair.target, "t", MIN_ISR), expected);
    }
}
