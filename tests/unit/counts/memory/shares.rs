//! The cases for share groups.

use super::client::{Client, LONG_MS, PARTITIONS, SETTLE_MS, TOPIC, expect};
use super::records::produce;
use super::{Case, name};
use kq::api::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledge, ShareAcknowledgeRequest,
};
use kq::api::share_fetch::{FetchPartition, FetchTopic, ShareFetch, ShareFetchRequest};
use kq::api::share_group_heartbeat::{ShareGroupHeartbeat, ShareGroupHeartbeatRequest};
use kq_base::types::ErrorCode;

const GROUP: &str = "workers";
const VERSION: i16 = 1;
/// The acknowledgement type of a processed record.
const ACCEPT: i8 = 1;

pub fn cases() -> Vec<Case> {
    vec![
        Case::new("new share groups", |client, number| join(client, &name("group", number))),
        Case::new("acquire and acknowledge", acquire_and_acknowledge),
        Case::new("new share sessions", |client, number| {
            prepare_group(client, number);
            let request = fetch_request(client, name("member", number), 0);
            expect(client.call::<ShareFetch>(VERSION, &request).error_code, ErrorCode::None);
        }),
        Case::waiting("share fetches wait", |client, number| {
            prepare_group(client, number);
            let request = fetch_request(client, name("member", number), LONG_MS);
            client.begin_wait::<ShareFetch>(VERSION, &request);
        }),
    ]
}

fn join(client: &mut Client, group: &str) {
    let request = ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    };
    client.retry(|client| client.call::<ShareGroupHeartbeat>(VERSION, &request).error_code);
}

/// Creates the group in the first repetition. Its first fetch sets the start offsets to the ends of the partitions.
fn prepare_group(client: &mut Client, number: usize) {
    if number > 0 {
        return;
    }
    join(client, GROUP);
    client.run_for(10 * SETTLE_MS);

    let request = fetch_request(client, "member".to_owned(), SETTLE_MS as i32);
    let response = client.call::<ShareFetch>(VERSION, &request);
    expect(response.error_code, ErrorCode::None);
    for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
        expect(partition.error_code, ErrorCode::None);
    }
}

/// Opens a session for all partitions.
fn fetch_request(client: &Client, member: String, max_wait_ms: i32) -> ShareFetchRequest<'static> {
    let partition = |partition_index| FetchPartition { partition_index, ..Default::default() };
    ShareFetchRequest {
        group_id: Some(GROUP.into()),
        member_id: Some(member.into()),
        max_wait_ms,
        min_bytes: 1,
        max_records: 100,
        batch_size: 100,
        topics: vec![FetchTopic { topic_id: client.topic_id, partitions: (0..PARTITIONS).map(partition).collect() }],
        ..Default::default()
    }
}

/// A new member takes one record, and closes its session with the acknowledgement.
fn acquire_and_acknowledge(client: &mut Client, number: usize) {
    prepare_group(client, number);
    expect(produce(client, TOPIC, 0, None), ErrorCode::None);

    let mut request = fetch_request(client, name("member", number), LONG_MS);
    request.topics[0].partitions.truncate(1);
    let offset =
        client.call::<ShareFetch>(VERSION, &request).responses[0].partitions[0].acquired_records[0].first_offset;
    assert_eq!(offset, number as i64);

    let batch = AcknowledgementBatch { first_offset: offset, last_offset: offset, acknowledge_types: vec![ACCEPT] };
    let partitions = vec![AcknowledgePartition { partition_index: 0, acknowledgement_batches: vec![batch] }];
    let request = ShareAcknowledgeRequest {
        group_id: Some(GROUP.into()),
        member_id: Some(name("member", number).into()),
        share_session_epoch: -1,
        topics: vec![AcknowledgeTopic { topic_id: client.topic_id, partitions }],
        ..Default::default()
    };
    expect(client.call::<ShareAcknowledge>(VERSION, &request).responses[0].partitions[0].error_code, ErrorCode::None);
}
