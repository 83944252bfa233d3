//! The settings that follow a source's broker defaults, and those that a standby keeps.

use super::changes::{config, set_config};
use super::pair::{Pair, SYNC_MS};

#[test]
fn broker_defaults_follow_whichever_side_has_changed_them() {
    let mut pair = Pair::with_properties(&[1], "message.max.bytes=5000000\n", "compression.type=gzip\n");
    pair.create(&[]);
    pair.await_copy("t");
    assert_eq!(config(&mut pair.target, "t", "max.message.bytes"), "5000000");
    assert_eq!(config(&mut pair.target, "t", "compression.type"), "producer");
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
