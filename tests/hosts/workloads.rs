//! Rows that need additional workloads: leader elections, reassignments, other topics and more group members.

use crate::client_conn::ClientConn;
use crate::fault::{Fault, Role};
use crate::history::History;
use crate::member;
use crate::reader::read_all;
use crate::rng::Rng;
use crate::rows::rounds;
use crate::stage::{BROKERS, HEAL_TIMEOUT, PARTITIONS, Stage, until};
use crate::watcher::topic_metadata;
use crate::writer::{PRODUCE_VERSION, TOPIC};
use kq::api::alter_partition_reassignments::{
    AlterPartitionReassignments, AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use kq::api::delete_topics::{DeleteTopicState, DeleteTopics, DeleteTopicsRequest};
use kq::api::elect_leaders::{ElectLeaders, ElectLeadersRequest, TopicPartitions};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::client::{Cluster, Partition};
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for all partitions of the wide topics to get a new leader.
const WIDE_LIMIT: Duration = Duration::from_secs(10);
const WIDE_TOPICS: usize = 3;
const WIDE_PARTITIONS: i32 = 1000;

impl Stage {
    /// Starts a reassignment without waiting for it to complete.
    pub fn reassign(&self, topic: &str, partition: i32, replicas: &[i32]) {
        let part = ReassignablePartition { partition_index: partition, replicas: Some(replicas.to_vec()) };
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: 10_000,
            topics: vec![ReassignableTopic { name: topic.into(), partitions: vec![part] }],
            ..Default::default()
        };
        match self.call::<AlterPartitionReassignments>(&request, 1) {
            Ok(answer) => {
                let code = answer.read().map_or(-1, |response| {
                    response.responses.first().map_or(response.error_code, |topic| topic.partitions[0].error_code)
                });
                if code != 0 {
                    self.history.count_error("reassignment", ErrorCode::from_code(code).name());
                }
            }
            Err(why) => self.history.count_error("reassignment", &why),
        }
    }

    /// Triggers a preferred leader election.
    pub fn elect(&self, topic: &str, partition: i32) {
        let parts = vec![TopicPartitions { topic: topic.into(), partitions: vec![partition] }];
        let request = ElectLeadersRequest { election_type: 0, topic_partitions: Some(parts), timeout_ms: 10_000 };
        if let Err(why) = self.call::<ElectLeaders>(&request, 2) {
            self.history.count_error("election", &why);
        }
    }

    /// Makes `broker` the leader of a partition that has a replica on every broker, and waits until all brokers agree.
    pub fn move_leader(&self, topic: &str, partition: i32, broker: i32) -> Result<(), String> {
        let replicas: Vec<i32> = [broker].into_iter().chain((1..=BROKERS).filter(|id| *id != broker)).collect();
        let leader_on =
            |id: i32| self.view(id, topic).ok()?.topics.get(topic)?.partitions.get(partition as usize)?.leader;
        let moved = until(HEAL_TIMEOUT, || {
            self.reassign(topic, partition, &replicas);
            self.elect(topic, partition);
            (1..=BROKERS).all(|id| leader_on(id) == Some(broker))
        });
        if moved {
            return Ok(());
        }
        Err(format!("broker {broker} did not become the leader of {topic}-{partition}: {:?}", self.view(broker, topic)))
    }

    pub fn delete(&self, topic: &str) {
        let state = DeleteTopicState { name: Some(topic.into()), ..Default::default() };
        let request = DeleteTopicsRequest { topics: vec![state], timeout_ms: 10_000, ..Default::default() };
        let gone = until(HEAL_TIMEOUT, || {
            let Ok(answer) = self.call::<DeleteTopics>(&request, 6) else { return false };
            let code = answer.read().map_or(-1, |response| response.responses[0].error_code);
            matches!(ErrorCode::from_code(code), ErrorCode::None | ErrorCode::UnknownTopicOrPartition)
        });
        if !gone {
            self.history.wrong(format!("cannot delete topic {topic}"));
        }
    }

    /// Returns a partition's replicas according to the first broker that responds.
    pub fn replicas(&self, topic: &str, partition: i32) -> Vec<i32> {
        let found = (1..=BROKERS).find_map(|broker| self.view(broker, topic).ok());
        let found = found.and_then(|cluster| cluster.topics.get(topic)?.partitions.get(partition as usize).cloned());
        found.map(|part| part.replicas).unwrap_or_default()
    }
}

/// Rotates leadership through the ISR ten times a second (KIP-279). A second topic is written with `acks=1`: it may
/// lose records, but its replicas must not diverge.
pub fn leader_transfers(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    const HASTY: &str = "hasty";
    if let Err(why) = stage.create(HASTY, PARTITIONS) {
        return stage.history.wrong(why);
    }
    stage.compared.push(HASTY);
    stage.spawn_client(move |history| {
        rounds(time, |number| {
            produce_one(HASTY, 1, &number.to_string())
                .unwrap_or_else(|why| history.wrong(format!("topic {HASTY}: {why}")));
            std::thread::sleep(Duration::from_millis(5));
        });
    });
    let mut turn: Vec<i32> = (1..=BROKERS).collect();
    rounds(time, |round| {
        let partition = rng.below(PARTITIONS);
        turn.rotate_left(1);
        for (topic, partition) in [(TOPIC, partition), (HASTY, 0)] {
            stage.reassign(topic, partition, &turn);
            stage.elect(topic, partition);
        }
        stage.wait(Duration::from_millis(rng.below(120)));
        if round % 60 == 59 {
            stage.inject(Fault::Kill(Role::Leader(partition)));
            stage.wait(Duration::from_millis(rng.below(1500)));
            stage.heal(10 * SECOND);
        }
        if round % 20 == 0 {
            stage.recover(5 * SECOND);
        }
    });
}

/// Repeatedly kills the group coordinator while members join and leave.
pub fn coordinators(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    let mut turn = 0;
    rounds(time, |round| {
        // Temporary members cause rebalances.
        let temporary_members = 1 + rng.below(20) as usize;
        stage.add_temporary_members(temporary_members, Duration::from_millis(2000 + rng.below(4000)));
        if let Ok(link) = member::coordinator(member::GROUP, BROKERS, &mut turn) {
            let id = link.broker;
            stage.log(&format!(
                "round {round}: killing the coordinator, broker {id}; {temporary_members} temporary members"
            ));
            stage.host(id).kill();
            stage.wait(Duration::from_millis(500 + rng.below(3000)));
        }
        stage.heal(5 * SECOND);
        stage.wait(Duration::from_millis(1000 + rng.below(3000)));
    });
}

/// Reassigns partitions while brokers fail. Each round also deletes and recreates a topic under the same name.
pub fn reassignments(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    let sets: [&[i32]; 4] = [&[1, 2], &[2, 3], &[3, 1], &[2, 3, 1]];
    rounds(time, |round| {
        for partition in 0..PARTITIONS {
            stage.reassign(TOPIC, partition, sets[rng.below(4) as usize]);
        }
        let name = "again";
        let made = stage.create(name, 1);
        let text = format!("incarnation {round}");
        if let Err(why) = made.and_then(|()| produce_one(name, -1, &text)) {
            stage.history.wrong(format!("topic {name}: {why}"));
        }
        match rng.below(4) {
            0 => stage.inject(Fault::Kill(Role::Leader(0))),
            1 => stage.inject(Fault::Isolate(Role::Follower(1))),
            2 => stage.inject(Fault::Kill(Role::Controller)),
            _ => {}
        }
        stage.wait(Duration::from_millis(rng.below(2500)));
        stage.heal(15 * SECOND);
        match read_all(name, 0, BROKERS) {
            Ok(all) if all == [(0, text.clone().into_bytes())] => {}
            Ok(all) => stage.history.wrong(format!("topic {name}, {text}, contains {all:?}")),
            Err(why) => stage.history.wrong(format!("topic {name}, {text}: {why}")),
        }
        stage.delete(name);
        stage.log(&format!("round {round}: replicas of partition 0 are {:?}", stage.replicas(TOPIC, 0)));
    });
    for partition in 0..PARTITIONS {
        stage.reassign(TOPIC, partition, &[1, 2, 3]);
    }
}

/// Produces one record, retrying until it is acknowledged.
fn produce_one(topic: &str, acks: i16, text: &str) -> Result<(), String> {
    let mut builder = Builder::new(Codec::None, None);
    // Retention would delete a record with an old timestamp.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |age| age.as_millis() as i64);
    builder.push(now, None, Some(text.as_bytes()), &[]);
    let batch = builder.finish();
    let mut turn = 0;
    let mut why = String::new();
    let done = until(HEAL_TIMEOUT, || {
        let outcome = crate::writer::leader(topic, 0, BROKERS, &mut turn, TIMEOUT)
            .and_then(|leader| ClientConn::open(leader, HEAL_TIMEOUT))
            .and_then(|mut link| produce(&mut link, topic, acks, &batch));
        match outcome {
            Ok(()) => return true,
            Err(error) => why = error,
        }
        false
    });
    if done { Ok(()) } else { Err(why) }
}

fn produce(link: &mut ClientConn, topic: &str, acks: i16, batch: &[u8]) -> Result<(), String> {
    let data = PartitionProduceData { index: 0, records: Some(Records::Bytes(batch.into())) };
    let topic = TopicProduceData { name: topic.into(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { transactional_id: None, acks, timeout_ms: 30_000, topic_data: vec![topic] };
    let answer = link.call::<Produce>(&request, PRODUCE_VERSION)?;
    let response = answer.read().map_err(|error| error.to_string())?;
    match ErrorCode::from_code(response.responses[0].partition_responses[0].error_code) {
        ErrorCode::None => Ok(()),
        code => Err(code.to_string()),
    }
}

/// A follower that cannot keep up leaves the ISR once, and rejoins when it has caught up.
pub fn slow_follower(stage: &mut Stage, _: &mut Rng, time: Duration) {
    let topic = "bulk";
    if let Err(why) = stage.create(topic, 1) {
        return stage.history.wrong(why);
    }
    let leader = wait_for_leader(topic);
    let slow = stage.other(leader);
    stage.log(&format!("broker {leader} leads {topic}, broker {slow} is throttled to 5 MB/s"));
    stage.host(slow).slow_down("40mbit");
    let writing = AtomicBool::new(true);
    let over = AtomicBool::new(false);
    let history = stage.history.clone();
    let hosts = &mut stage.hosts;
    let (changes, sent) = std::thread::scope(|scope| {
        // About twice the bandwidth of the throttled link.
        let bulk = scope.spawn(|| saturate(topic, Duration::from_millis(40), &writing));
        let isr_watcher = scope.spawn(|| watch_isr_size(topic, 0, &history, &over));
        std::thread::sleep(time);
        writing.store(false, Ordering::Relaxed);
        hosts[slow as usize - 1].heal();
        let whole =
            |view: Cluster| view.topics.get(topic).is_some_and(|t| t.partitions.iter().all(|p| p.isr.len() == 3));
        until(HEAL_TIMEOUT, || {
            std::thread::sleep(Duration::from_millis(200));
            ClientConn::open(leader, TIMEOUT).and_then(|mut link| topic_metadata(&mut link, topic)).is_ok_and(whole)
        });
        std::thread::sleep(SECOND);
        over.store(true, Ordering::Relaxed);
        (isr_watcher.join().unwrap_or_default(), bulk.join().unwrap_or_default())
    });
    stage.log(&format!("{} MB written, ISR sizes {changes:?}", sent >> 20));
    // One shrink and one expansion are expected. A second pair is tolerated; more is flapping.
    if changes.len() > 4 || changes.last() != Some(&3) {
        stage.history.wrong(format!("the ISR did not shrink and expand once: {changes:?}"));
    }
}

/// Polls the ISR until `over` is set and returns its size after each change.
pub fn watch_isr_size(topic: &str, partition: i32, history: &History, over: &AtomicBool) -> Vec<usize> {
    let mut changes = Vec::new();
    let mut last = 3;
    while !over.load(Ordering::Relaxed) {
        let view =
            (1..=BROKERS).find_map(|broker| topic_metadata(&mut ClientConn::open(broker, TIMEOUT).ok()?, topic).ok());
        let isr = view.and_then(|view| Some(view.topics.get(topic)?.partitions.get(partition as usize)?.isr.len()));
        if let Some(isr) = isr.filter(|isr| *isr != last) {
            eprintln!("  {:7.3} s  {isr} replicas of {topic}-{partition} in sync", history.clock());
            changes.push(isr);
            last = isr;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    changes
}

fn wait_for_leader(topic: &str) -> i32 {
    let mut turn = 0;
    let mut found = 1;
    until(HEAL_TIMEOUT, || {
        crate::writer::leader(topic, 0, BROKERS, &mut turn, TIMEOUT).is_ok_and(|leader| {
            found = leader;
            true
        })
    });
    found
}

/// Produces 512 KiB batches, `pace` apart. Returns the number of bytes acknowledged.
pub fn saturate(topic: &str, pace: Duration, writing: &AtomicBool) -> usize {
    let mut builder = Builder::new(Codec::None, None);
    for _ in 0..8 {
        builder.push(0, None, Some(&[b'x'; 64 << 10]), &[]);
    }
    let batch = builder.finish();
    let mut sent = 0;
    let mut turn = 0;
    while writing.load(Ordering::Relaxed) {
        let leader = crate::writer::leader(topic, 0, BROKERS, &mut turn, TIMEOUT);
        let Ok(mut link) = leader.and_then(|leader| ClientConn::open(leader, TIMEOUT)) else { continue };
        while writing.load(Ordering::Relaxed) && produce(&mut link, topic, 1, &batch).is_ok() {
            sent += batch.len();
            std::thread::sleep(pace);
        }
        // Back off after an error.
        std::thread::sleep(Duration::from_millis(20));
    }
    sent
}

/// With many partitions, all get a new leader soon after a broker dies, and are in sync again after it returns.
pub fn many_partitions(stage: &mut Stage, _: &mut Rng, time: Duration) {
    let names: Vec<String> = (0..WIDE_TOPICS).map(|index| format!("wide-{index}")).collect();
    for name in &names {
        let started = Instant::now();
        if let Err(why) = stage.create(name, WIDE_PARTITIONS) {
            return stage.history.wrong(why);
        }
        stage.log(&format!("{name} created in {:.1?}", started.elapsed()));
    }
    let all = |stage: &Stage, broker: i32, holds: &dyn Fn(&Partition) -> bool| {
        names.iter().all(|name| {
            stage.view(broker, name).is_ok_and(|view| {
                let parts = view.topics.get(name).map_or(&[][..], |topic| &topic.partitions);
                parts.len() == WIDE_PARTITIONS as usize && parts.iter().all(holds)
            })
        })
    };
    if !until(2 * HEAL_TIMEOUT, || all(stage, 1, &|part| part.isr.len() == 3)) {
        return stage.history.wrong("the 3,000 partitions never got in sync");
    }
    stage.log("all in sync");
    rounds(time, |round| {
        let id = round as i32 % BROKERS + 1;
        let other = stage.other(id);
        stage.log(&format!("killing broker {id}"));
        stage.host(id).kill();
        let started = Instant::now();
        let led = until(2 * HEAL_TIMEOUT, || all(stage, other, &|part| part.leader.is_some_and(|leader| leader != id)));
        let took = started.elapsed();
        stage.log(&format!("all partitions have a leader after {took:.1?}"));
        if !led || took > WIDE_LIMIT {
            stage.history.wrong(format!("failover of 3,000 partitions took {took:.1?}, the limit is {WIDE_LIMIT:?}"));
        }
        stage.recover(5 * SECOND);
        stage.heal(10 * SECOND);
        let started = Instant::now();
        if !until(2 * HEAL_TIMEOUT, || all(stage, other, &|part| part.isr.len() == 3)) {
            stage.history.wrong("the 3,000 partitions were not back in sync within a minute");
        }
        stage.log(&format!("all in sync again after {:.1?}", started.elapsed()));
    });
}
