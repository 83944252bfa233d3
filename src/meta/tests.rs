//! Tests of controller decisions and of rebuilding the state by replay.

use super::*;
use kq_base::types::{ErrorCode, Uuid};
use kq_config::BrokerSettings;
use std::sync::Arc;

fn controller() -> Controller {
    Controller::new(1, Arc::new(BrokerSettings::default()), [3, 4])
}

fn topic(name: &str, partitions: i32) -> NewTopic {
    NewTopic { name: name.to_owned(), partitions, replication_factor: 1, ..Default::default() }
}

/// Submits and commits a command. Returns its records and reply.
fn run(controller: &mut Controller, command: Command) -> (Vec<MetadataRecord>, Reply) {
    controller.submit(0, 1, command);
    controller.next_batch().expect("a batch");
    let (records, mut replies) = controller.commit_batch(0).expect("committed");
    (records, replies.remove(0).1)
}

fn create(controller: &mut Controller, topics: Vec<NewTopic>) -> Vec<Result<Created, Refusal>> {
    match run(controller, Command::CreateTopics { topics, dry_run: DryRun::No }).1 {
        Reply::Topics(results) => results.into_iter().map(|(_, result)| result).collect(),
        other => panic!("{other:?}"),
    }
}

fn code(result: &Result<Created, Refusal>) -> ErrorCode {
    result.as_ref().err().map_or(ErrorCode::None, |refusal| refusal.code)
}

#[test]
fn topics_are_created_once_and_names_are_validated() {
    let mut c = controller();
    let created = create(&mut c, vec![topic("a.b", 3)]);
    assert_eq!(created[0].as_ref().map(|created| created.partitions), Ok(3));
    let cases = [
        (topic("a.b", 1), ErrorCode::TopicAlreadyExists),
        (topic("a_b", 1), ErrorCode::InvalidTopicException),
        (topic("a/b", 1), ErrorCode::InvalidTopicException),
        (topic("", 1), ErrorCode::InvalidTopicException),
        (topic(&"x".repeat(250), 1), ErrorCode::InvalidTopicException),
        (topic("__cluster_metadata", 1), ErrorCode::InvalidRequest),
        (topic("zero", 0), ErrorCode::InvalidPartitions),
        (topic("many", TOPIC_PARTITIONS_MAX + 1), ErrorCode::InvalidPartitions),
        (NewTopic { replication_factor: 3, ..topic("rf", 1) }, ErrorCode::InvalidReplicationFactor),
        (NewTopic { assignments: vec![(0, vec![1])], ..topic("both", 1) }, ErrorCode::InvalidRequest),
        (
            NewTopic { assignments: vec![(0, vec![2])], replication_factor: -1, ..topic("who", -1) },
            ErrorCode::InvalidReplicaAssignment,
        ),
        (
            NewTopic { configs: vec![("no.such".to_owned(), Some("1".to_owned()))], ..topic("cfg", 1) },
            ErrorCode::InvalidConfig,
        ),
    ];
    for (wanted, expected) in cases {
        let name = wanted.name.clone();
        assert_eq!(code(&create(&mut c, vec![wanted])[0]), expected, "{name}");
    }
    let twice = create(&mut c, vec![topic("twice", 1), topic("twice", 1)]);
    assert_eq!((code(&twice[0]), code(&twice[1])), (ErrorCode::None, ErrorCode::InvalidRequest));
}

#[test]
fn a_dry_run_changes_nothing() {
    let mut c = controller();
    let command = Command::CreateTopics { topics: vec![topic("t", 2)], dry_run: DryRun::Yes };
    let (records, reply) = run(&mut c, command);
    assert!(records.is_empty() && matches!(reply, Reply::Topics(results) if results[0].1.is_ok()));
    assert_eq!(code(&create(&mut c, vec![topic("t", 2)])[0]), ErrorCode::None);
}

#[test]
fn commands_that_arrive_while_a_batch_is_in_flight_form_the_next_batch() {
    let mut c = controller();
    let command = |name: &str| Command::CreateTopics { topics: vec![topic(name, 1)], dry_run: DryRun::No };
    c.submit(0, 1, command("a"));
    assert_eq!(c.next_batch().map(<[MetadataRecord]>::len), Some(2));
    c.submit(0, 2, command("a"));
    c.submit(0, 3, command("b"));
    assert!(c.next_batch().is_none(), "the first is not committed yet");
    let (_, replies) = c.commit_batch(0).expect("the first is committed");
    assert_eq!(replies.iter().map(|(token, _)| *token).collect::<Vec<_>>(), [1]);
    assert_eq!(c.next_batch().map(<[MetadataRecord]>::len), Some(2));
    let (_, replies) = c.commit_batch(0).expect("the second is committed");
    let results: Vec<ErrorCode> = replies
        .iter()
        .map(|(_, reply)| match reply {
            Reply::Topics(results) => code(&results[0].1),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(results, [ErrorCode::TopicAlreadyExists, ErrorCode::None]);
}

#[test]
fn a_recreated_topic_has_a_new_id() {
    let mut c = controller();
    let id = |results: Vec<Result<Created, Refusal>>| results[0].as_ref().map(|created| created.id).expect("made");
    let first = id(create(&mut c, vec![topic("t", 1)]));
    run(&mut c, Command::DeleteTopics(vec![first]));
    let second = id(create(&mut c, vec![topic("t", 1)]));
    assert_ne!(first, second);
    assert!(first != Uuid::ZERO && first.0[6] >> 4 == 4, "a random uuid is of version 4");
}

#[test]
fn replaying_the_log_makes_the_same_image_twice() {
    let mut c = controller();
    let mut log = Vec::new();
    let mut records = |command| log.extend(run(&mut c, command).0);
    let configs = vec![("retention.ms".to_owned(), Some("5".to_owned()))];
    records(Command::CreateTopics {
        topics: vec![NewTopic { configs, ..topic("t", 2) }, topic("u", 1)],
        dry_run: DryRun::No,
    });
    records(Command::CreatePartitions {
        topics: vec![MorePartitions { topic: "u".to_owned(), total: 4, assignments: None }],
        dry_run: DryRun::No,
    });
    let values = vec![("a".to_owned(), Some("1".to_owned()))];
    records(Command::SetConfigs(vec![ConfigChange { resource: ResourceType::Broker, name: String::new(), values }]));
    records(Command::AllocateProducerIds { broker: 1, epoch: -1 });
    let replay = || {
        let mut image = Image::default();
        log.iter().for_each(|record| image.apply(record));
        image
    };
    let image = replay();
    assert_eq!(image, replay());
    assert_eq!(image.topics().map(|topic| topic.partitions.len()).sum::<usize>(), 6);
    assert_eq!(image.next_producer_id(), PRODUCER_ID_BLOCK);
    assert_eq!(image.overrides(ResourceType::Topic, "t").get("retention.ms").map(String::as_str), Some("5"));
    let reread = decode_records(&encode_records(0, &log)).expect("its own records");
    assert_eq!(reread, log);
}

#[test]
fn a_leader_change_bumps_the_leader_and_partition_epochs() {
    let mut c = controller();
    let id = create(&mut c, vec![topic("t", 1)])[0].as_ref().map(|created| created.id).expect("made");
    let (records, _) = run(&mut c, Command::BumpLeaderEpochs(vec![(id, 0)]));
    let mut image = Image::default();
    image.apply(&MetadataRecord::topic("t", id));
    image.apply(&MetadataRecord::partition(id, 0, vec![1]));
    records.iter().for_each(|record| image.apply(record));
    let partition = &image.topic("t").expect("there").partitions[0];
    assert_eq!((partition.leader, partition.leader_epoch, partition.partition_epoch), (1, 1, 1));
}
