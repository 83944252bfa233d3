//! A DeleteTopics request that a broker repeats because the controller's response was lost.

use super::world::Hold;
use super::*;
use kq_step::Channel;

#[test]
fn a_repeated_deletion_spares_a_new_topic_of_the_same_name() {
    for (version, is_recreated) in [(0, true), (1, true), (6, true), (0, false), (1, false), (6, false)] {
        let mut world = cluster();
        let controller = 1;
        let forwarder = 2;
        assert_eq!(world.create(controller, "t", 1, 3), ErrorCode::None);
        world.await_leader(forwarder, "t", 3);
        world.hold(Hold::RepliesFrom(controller, Channel::Control));
        let topics = vec![DeleteTopicState { name: Some("t".into()), ..Default::default() }];
        let request = match version {
            6 => DeleteTopicsRequest { topics, timeout_ms: 30_000, ..Default::default() },
            _ => DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms: 30_000, ..Default::default() },
        };
        let conn = world.connect(forwarder);
        world.send(conn, version, &request);
        world.run(50, |_| false);
        assert!(!world.has_reply(conn) && world.partition(forwarder, "t").0 == -1, "the first attempt has run");
        if is_recreated {
            assert_eq!(world.create(controller, "t", 1, 3), ErrorCode::None);
        }
        world.kill(controller);
        let code = world.reply(conn, 20, version >= 4, |body| {
            ErrorCode::from_code(DeleteTopicsResponse::read(body, version).expect("a response").responses[0].error_code)
        });
        assert_eq!(code, if is_recreated { ErrorCode::RequestTimedOut } else { ErrorCode::None });
        world.run(2_000, |_| false);
        assert_eq!(world.partition(forwarder, "t").0 >= 0, is_recreated);
    }
}
