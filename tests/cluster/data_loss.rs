//! Recovery when a disk loses or corrupts data that had been flushed.

use crate::broker::{Broker, command, eventually, run_to_exit};
use crate::client::Client;
use crate::incomplete_logs::accept_by_election;
use crate::roles::{start_all, start_together};
use crate::setup::{ports, scratch};
use kq::api::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopics, CreateTopicsRequest,
};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};

const TOPIC: &str = "kept";

/// The topic's leader and ISR size.
fn leader(client: &mut Client) -> (i32, usize) {
    let topic = MetadataRequestTopic { name: Some(TOPIC.into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
    client.call::<Metadata, _>(12, &request, |response| {
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        partition.map_or((-1, 0), |partition| (partition.leader_id, partition.isr_nodes.len()))
    })
}

/// Waits until all three replicas are in sync and returns the leader.
fn wait_for_full_isr(brokers: &[Broker; 3]) -> &Broker {
    wait_for_isr(brokers, 3)
}

fn wait_for_isr(brokers: &[Broker; 3], replicas: usize) -> &Broker {
    let mut found = -1;
    eventually("all replicas are in sync", || {
        let leaders = brokers.each_ref().map(|broker| leader(&mut broker.client()));
        found = leaders[0].0;
        found > 0 && leaders.iter().all(|one| *one == (found, replicas))
    });
    &brokers[found as usize - 1]
}

fn create_on_3_and_2(broker: &Broker, min_isr: &str) {
    let topic = CreatableTopic {
        name: TOPIC.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![3, 2] }],
        configs: vec![CreatableTopicConfig { name: "min.insync.replicas".into(), value: Some(min_isr.into()) }],
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    assert_eq!(broker.client().call::<CreateTopics, _>(4, &request, |response| response.topics[0].error_code), 0);
}

#[test]
fn a_single_node_does_not_drop_topics_because_of_corrupt_metadata() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    for topic in ["first", "second"] {
        assert_eq!(client.create(topic, 1, &[]), 0);
        assert_eq!(client.produce_values(topic, &["kept"]), (0, 0));
    }
    // The clean shutdown checkpoints the recovery point. The unclean one after it forces log recovery.
    assert_eq!(broker.stop(), Some(0));
    Broker::start(dir.path(), &[]).kill();
    let log = dir.path().join(format!("data/__cluster_metadata-0/{:020}.log", 0));
    let mut bytes = std::fs::read(&log).unwrap();
    let second = bytes.windows(6).position(|window| window == b"second").expect("the topic's record");
    bytes[second] ^= 1;
    std::fs::write(&log, bytes).unwrap();
    for _ in 0..2 {
        let (code, stderr) = run_to_exit(command(dir.path(), &[]));
        assert_eq!(code, Some(1), "{stderr}");
        assert!(stderr.contains("kqd --accept-damaged-metadata"), "{stderr}");
    }
    let mut accepting = command(dir.path(), &[]);
    accepting.arg("--accept-damaged-metadata");
    let broker = Broker::run(accepting, dir.path());
    let mut client = broker.client();
    assert_eq!(client.read_all("first", 0).len(), 1);
    assert_eq!(client.create("second", 1, &[]), 0, "the topic should be unknown");
    assert!(client.read_all("second", 0).is_empty());
    let mut directories = std::fs::read_dir(dir.path().join("data")).unwrap().map(|entry| entry.unwrap().path());
    let aside = directories
        .find(|path| path.to_string_lossy().contains("/second-0.") && path.to_string_lossy().ends_with("-stray"))
        .expect("the old partition directory should be renamed to *-stray");
    assert!(std::fs::metadata(aside.join(format!("{:020}.log", 0))).unwrap().len() > 0);
    assert_eq!(broker.stop(), Some(0));
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().read_all("first", 0).len(), 1, "the flag should only be needed once");
}

#[test]
fn a_replica_that_lost_records_gets_them_from_the_others() {
    let dir = scratch("damage");
    let at = ports();
    let mut brokers = start_all(&dir, at);
    assert_eq!(brokers[0].client().create(TOPIC, 1, &[]), 0);
    let mut sent: Vec<String> = Vec::new();
    for damaged in 1..=3 {
        let mut client = wait_for_full_isr(&brokers).client();
        for _ in 0..20 {
            sent.push(format!("record {}", sent.len()));
            assert_eq!(client.produce_values(TOPIC, &[sent.last().unwrap()]).0, 0);
        }
        // The clean shutdown checkpoints the recovery point. The unclean one after it forces log recovery.
        let stopped = std::thread::scope(|scope| {
            brokers.map(|broker| scope.spawn(|| broker.stop())).map(|stopped| stopped.join().unwrap())
        });
        assert_eq!(stopped, [Some(0); 3]);
        brokers = start_all(&dir, at);
        wait_for_full_isr(&brokers);
        brokers.into_iter().for_each(Broker::kill);
        let log = dir.join(format!("node{damaged}/data/{TOPIC}-0/{:020}.log", 0));
        let mut bytes = std::fs::read(&log).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle..].fill(0);
        std::fs::write(&log, bytes).unwrap();
        brokers = start_all(&dir, at);
        let read = wait_for_full_isr(&brokers).client().read_all(TOPIC, 0);
        assert_eq!(read.into_iter().map(|(_, value)| value).collect::<Vec<_>>(), sent, "node {damaged} was damaged");
        brokers[damaged - 1].wait_for_log("the disk is damaged");
    }
}

#[test]
fn a_follower_replaces_a_leader_that_lacks_committed_records() {
    let dir = scratch("rolled-back");
    let at = ports();
    let brokers = start_all(&dir, at);
    // Node 1 has no replica, so it can complete the quorum in which node 3 is elected again.
    create_on_3_and_2(&brokers[0], "2");
    let data = dir.join("node3/data");
    let mut sizes = Vec::new();
    let log = data.join(format!("{TOPIC}-0/{:020}.log", 0));
    for value in ["first", "second"] {
        assert_eq!(wait_for_isr(&brokers, 2).client().produce_values(TOPIC, &[value]).0, 0);
        sizes.push(std::fs::metadata(&log).unwrap().len());
    }
    // The high watermark reaches a follower with its next fetch.
    let checkpoint = dir.join("node2/data/replication-offset-checkpoint");
    eventually("node 2 knows both records as committed", || {
        std::fs::read_to_string(&checkpoint).is_ok_and(|text| text.contains("kept 0 2"))
    });
    // Node 3 is the last in the ISR, and its disk then returns to an earlier state in which nothing is amiss.
    assert_eq!(brokers.map(Broker::stop), [Some(0); 3]);
    std::fs::File::options().write(true).open(&log).unwrap().set_len(sizes[0]).unwrap();
    std::fs::write(log.with_extension("timeindex"), "").unwrap();
    for name in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"] {
        let text = std::fs::read_to_string(data.join(name)).unwrap();
        std::fs::write(data.join(name), text.replace("kept 0 2", "kept 0 1")).unwrap();
    }
    let [first, third] = start_together(&dir, at, [1, 3]);
    eventually("node 3 leads", || leader(&mut third.client()) == (3, 1));
    let [second] = start_together(&dir, at, [2]);
    second.wait_for_log("its leader 3 lacks the committed offsets 1 to 1");
    eventually("node 3 has the record again", || std::fs::metadata(&log).unwrap().len() == sizes[1]);
    let brokers = [first, second, third];
    assert_eq!(wait_for_isr(&brokers, 2).client().read_all(TOPIC, 0).len(), 2);
}

#[test]
fn an_unclean_election_prefers_an_incomplete_replica_to_a_shorter_one() {
    let dir = scratch("longest");
    let at = ports();
    let brokers = start_all(&dir, at);
    create_on_3_and_2(&brokers[0], "1");
    assert_eq!(wait_for_isr(&brokers, 2).client().produce_values(TOPIC, &["on both"]), (0, 0));
    let [first, second, third] = brokers;
    assert_eq!(second.stop(), Some(0));
    eventually("node 3 is alone in the ISR", || leader(&mut third.client()) == (3, 1));

    let log = dir.join(format!("node3/data/{TOPIC}-0/{:020}.log", 0));
    assert_eq!(third.client().produce_values(TOPIC, &["remains"]), (0, 1));
    let size = std::fs::metadata(&log).unwrap().len();
    assert_eq!(third.client().produce_values(TOPIC, &["lost"]), (0, 2));
    assert_eq!(third.stop(), Some(0));
    std::fs::File::options().write(true).open(&log).unwrap().set_len(size).unwrap();
    std::fs::write(log.with_extension("timeindex"), "").unwrap();

    let [second, third] = start_together(&dir, at, [2, 3]);
    accept_by_election(&third);
    let brokers = [first, second, third];
    assert_eq!(wait_for_isr(&brokers, 2).client().read_all(TOPIC, 0).len(), 2);
}

#[test]
fn after_a_crash_of_all_brokers_a_loss_that_no_checkpoint_shows_costs_nothing() {
    for gone in 1..=3 {
        let dir = scratch(&format!("unnoticed-{gone}"));
        let at = ports();
        let brokers = start_all(&dir, at);
        assert_eq!(brokers[0].client().create(TOPIC, 1, &[]), 0);
        assert_eq!(wait_for_full_isr(&brokers).client().produce_values(TOPIC, &["kept"]), (0, 0));
        brokers.into_iter().for_each(Broker::kill);
        std::fs::remove_dir_all(dir.join(format!("node{gone}/data/{TOPIC}-0"))).unwrap();
        let brokers = start_all(&dir, at);
        assert_eq!(wait_for_full_isr(&brokers).client().read_all(TOPIC, 0).len(), 1, "node {gone} has lost its log");
    }
}

#[test]
fn a_replica_that_lost_its_directory_does_not_truncate_the_others() {
    let dir = scratch("gone");
    let at = ports();
    let mut brokers = start_all(&dir, at);
    assert_eq!(brokers[0].client().create(TOPIC, 1, &[]), 0);
    let sent: Vec<String> = (0..20).map(|number| format!("record {number}")).collect();
    for value in &sent {
        assert_eq!(wait_for_full_isr(&brokers).client().produce_values(TOPIC, &[value]).0, 0);
    }
    for gone in 1..=3 {
        let stopped = std::thread::scope(|scope| {
            brokers.map(|broker| scope.spawn(|| broker.stop())).map(|stopped| stopped.join().unwrap())
        });
        assert_eq!(stopped, [Some(0); 3]);
        std::fs::remove_dir_all(dir.join(format!("node{gone}/data/{TOPIC}-0"))).unwrap();
        brokers = start_all(&dir, at);
        let read = wait_for_full_isr(&brokers).client().read_all(TOPIC, 0);
        assert_eq!(
            read.into_iter().map(|(_, value)| value).collect::<Vec<_>>(),
            sent,
            "node {gone} had lost its replica"
        );
        brokers[gone - 1].wait_for_log("the directory is missing, but was flushed up to offset");
    }
}

#[test]
fn a_recreated_topic_survives_a_crash_of_all_nodes() {
    // A node only records a metadata change as committed with the next change, so at startup the nodes still see the
    // earlier topic.
    let dir = scratch("anew");
    let at = ports();
    let brokers = start_all(&dir, at);
    assert_eq!(brokers[0].client().create(TOPIC, 1, &[]), 0);
    assert_eq!(wait_for_full_isr(&brokers).client().produce_values(TOPIC, &["earlier"]).0, 0);
    let topic = |name: &'static str| CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: -1,
        ..Default::default()
    };
    let create = |name| CreateTopicsRequest { topics: vec![topic(name)], timeout_ms: 10_000, ..Default::default() };
    let delete = DeleteTopicsRequest { topic_names: vec![TOPIC.into()], timeout_ms: 10_000, ..Default::default() };
    // The second and third requests wait while the first is being committed, and are then committed together.
    let mut client = brokers[0].client();
    let first = client.send::<CreateTopics>(4, &create("other")).unwrap();
    let second = client.send::<DeleteTopics>(3, &delete).unwrap();
    let third = client.send::<CreateTopics>(4, &create(TOPIC)).unwrap();
    assert_eq!(client.read_response::<CreateTopics, _>(4, first, |response| response.topics[0].error_code), 0);
    assert_eq!(client.read_response::<DeleteTopics, _>(3, second, |response| response.responses[0].error_code), 0);
    assert_eq!(client.read_response::<CreateTopics, _>(4, third, |response| response.topics[0].error_code), 0);
    eventually("the topic accepts records", || {
        wait_for_full_isr(&brokers).client().produce_values(TOPIC, &["kept"]).0 == 0
    });
    brokers.into_iter().for_each(Broker::kill);
    let brokers = start_all(&dir, at);
    let mut read: Vec<String> =
        wait_for_full_isr(&brokers).client().read_all(TOPIC, 0).into_iter().map(|(_, value)| value).collect();
    read.dedup(); // A retry may have duplicated the record.
    assert_eq!(read, ["kept"]);
}

#[test]
fn a_corrupt_topic_id_loses_no_records() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().create(TOPIC, 1, &[]), 0);
    assert_eq!(broker.client().produce_values(TOPIC, &["kept"]), (0, 0));
    assert_eq!(broker.stop(), Some(0));
    let file = dir.path().join(format!("data/{TOPIC}-0/partition.metadata"));
    let text = std::fs::read_to_string(&file).unwrap();
    let at = text.find("topic_id: ").unwrap() + 12;
    // A different topic ID, an invalid one, and a missing file.
    let other = if &text[at..=at] == "A" { "B" } else { "A" };
    for damaged in [Some(other), Some("~"), None] {
        match damaged {
            Some(letter) => std::fs::write(&file, format!("{}{letter}{}", &text[..at], &text[at + 1..])).unwrap(),
            None => std::fs::remove_file(&file).unwrap(),
        }
        let broker = Broker::start(dir.path(), &[]);
        assert_eq!(broker.client().read_all(TOPIC, 0).len(), 1, "{damaged:?}");
        broker.kill();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), text, "the file should be rewritten");
    }
}
