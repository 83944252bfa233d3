//! Old clients get the error codes that they know.

use super::world::call;
use super::*;

#[test]
fn a_storage_error_sends_a_producer_before_version_4_to_another_leader() {
    let mut world = World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)));
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    world.disk(1).is_full = true;
    for (version, expected) in [(3, ErrorCode::NotLeaderOrFollower), (4, ErrorCode::KafkaStorageError)] {
        let conn = world.connect(1);
        let request = world.produce_request((-1, -1), "t", "a");
        let response = call::<Produce>(&mut world, conn, version, &request);
        assert_eq!(response.responses[0].partition_responses[0].error_code, expected.code());
        world.run(1_000, |_| false);
    }
}
