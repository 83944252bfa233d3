//! The record of when topics were last used.

use super::world::{Hold, World};
use kq_base::types::ErrorCode;

/// A standalone node sends no regular heartbeat that would carry the second use later.
#[test]
fn a_standalone_node_records_a_use_that_comes_while_it_records_another() {
    let mut world = World::new(&[1]);
    assert!(world.run(10_000, |world| world.is_ready(1)));
    for topic in ["first", "second"] {
        assert_eq!(world.create(1, topic, 1, 1), ErrorCode::None);
    }

    world.hold(Hold::MetadataSyncs(1));
    for topic in ["first", "second"] {
        assert_eq!(world.produce(1, topic, "a record"), Ok(0));
    }
    assert!(world.node(1).status().has_unrecorded_usage());
    world.release();
    world.run(10, |_| false);

    assert!(!world.node(1).status().has_unrecorded_usage());
}
