//! The rights to topics that share groups require, in requests that are only partly allowed.

use super::{AUTHORIZER, World, allow, call, connect_as, create_topic, start};
use kq::api::alter_share_group_offsets::*;
use kq::api::delete_share_group_offsets::*;
use kq::api::describe_share_group_offsets::*;
use kq::api::find_coordinator::*;
use kq::api::share_fetch::*;
use kq::api::share_group_describe::*;
use kq::api::share_group_heartbeat::*;
use kq_base::types::{ConnId, TopicId};
use kq_security::acl::Operation::{Delete, Read};
use kq_security::acl::ResourceKind::{Group, Topic};

const TOPIC_DENIED: i16 = 29;
const TOPICS: [&str; 3] = ["a", "hidden", "z"];

fn heartbeat(world: &mut World, conn: ConnId, member_epoch: i32) -> ShareGroupHeartbeatResponse<'static> {
    let request = ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "member".into(),
        member_epoch,
        subscribed_topic_names: (member_epoch == 0).then(|| TOPICS.map(Into::into).to_vec()),
        ..Default::default()
    };
    call::<ShareGroupHeartbeat>(world, conn, 1, &request)
}

/// The group `g` has a member of `admin` that is assigned all topics. `alice` has rights to the group and to all topics
/// but `hidden`. Returns their connections and the topic ids.
fn setup() -> (World, ConnId, ConnId, Vec<TopicId>) {
    let mut world = start(&[1], &format!("{AUTHORIZER}share.coordinator.state.topic.num.partitions=1\n"));
    TOPICS.into_iter().for_each(|topic| create_topic(&mut world, topic));
    for (operation, kind, name) in [(Read, Topic, "a"), (Read, Topic, "z"), (Read, Group, "g"), (Delete, Group, "g")] {
        allow(&mut world, "alice", operation, kind, name);
    }
    let admin = connect_as(&mut world, 1, "admin");
    let alice = connect_as(&mut world, 1, "alice");
    call::<FindCoordinator>(&mut world, admin, 3, &FindCoordinatorRequest { key: "g".into(), ..Default::default() });
    for _ in 0..10 {
        world.run(1_000, |_| false);
        let assigned = heartbeat(&mut world, admin, 0).assignment.unwrap_or_default().topic_partitions;
        if assigned.len() == TOPICS.len() {
            return (world, admin, alice, assigned.iter().map(|topic| topic.topic_id).collect());
        }
    }
    panic!("the member gets no assignment: {:#?}", world.log_lines);
}

#[test]
fn a_denied_topic_cannot_be_subscribed_to_described_or_fetched() {
    let (mut world, _, alice, topic_ids) = setup();
    assert_eq!(heartbeat(&mut world, alice, 0).error_code, TOPIC_DENIED);
    let request = ShareGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
    let group = call::<ShareGroupDescribe>(&mut world, alice, 1, &request).groups.remove(0);
    assert_eq!((group.error_code, group.members.len()), (TOPIC_DENIED, 0));
    let topic = |topic_id| FetchTopic { topic_id, partitions: vec![FetchPartition::default()] };
    let request = ShareFetchRequest {
        group_id: Some("g".into()),
        member_id: Some("other".into()),
        max_records: 1,
        topics: topic_ids.into_iter().map(topic).collect(),
        ..Default::default()
    };
    let response = call::<ShareFetch>(&mut world, alice, 2, &request);
    let mut codes: Vec<i16> = response.responses.iter().map(|topic| topic.partitions[0].error_code).collect();
    codes.retain(|code| *code != 0);
    assert_eq!(codes, [TOPIC_DENIED]);
}

#[test]
fn offsets_of_a_denied_topic_are_hidden_and_stay_unchanged() {
    let (mut world, admin, alice, _) = setup();
    let describe = |world: &mut World, conn: ConnId, is_named: bool| {
        let topic =
            |name: &'static str| DescribeShareGroupOffsetsRequestTopic { topic_name: name.into(), partitions: vec![0] };
        let topics = is_named.then(|| TOPICS.map(topic).to_vec());
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: "g".into(), topics }];
        let response = call::<DescribeShareGroupOffsets>(world, conn, 1, &DescribeShareGroupOffsetsRequest { groups });
        let topics = response.groups[0].topics.iter();
        let mut lines: Vec<String> =
            topics.map(|topic| format!("{} {}", topic.topic_name, topic.partitions[0].error_code)).collect();
        lines.sort();
        lines
    };
    assert_eq!(describe(&mut world, alice, true), ["a 0", "hidden 29", "z 0"]);
    assert_eq!(describe(&mut world, alice, false), ["a 0", "z 0"]);
    assert_eq!(heartbeat(&mut world, admin, -1).error_code, 0);

    let topics = TOPICS.map(|name| AlterShareGroupOffsetsRequestTopic {
        topic_name: name.into(),
        partitions: vec![AlterShareGroupOffsetsRequestPartition::default()],
    });
    let request = AlterShareGroupOffsetsRequest { group_id: "g".into(), topics: topics.to_vec() };
    let response = call::<AlterShareGroupOffsets>(&mut world, alice, 0, &request);
    let codes: Vec<i16> = response.responses.iter().map(|topic| topic.partitions[0].error_code).collect();
    assert_eq!(codes, [0, TOPIC_DENIED, 0]);

    let topics = TOPICS.map(|name| DeleteShareGroupOffsetsRequestTopic { topic_name: name.into() }).to_vec();
    let request = DeleteShareGroupOffsetsRequest { group_id: "g".into(), topics };
    let response = call::<DeleteShareGroupOffsets>(&mut world, alice, 0, &request);
    let codes: Vec<i16> = response.responses.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [0, TOPIC_DENIED, 0]);
    assert_eq!(describe(&mut world, admin, false), ["hidden 0"]);
}
