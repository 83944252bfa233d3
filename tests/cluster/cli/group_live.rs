//! `kq group` on active KIP-848 consumer groups. The test plays the members, so it controls when they send heartbeats
//! and how they react to assignments.

use crate::broker::{Broker, brokers};
use crate::group::{TIMEOUT, command, run, run_with_stdin};
use kq::api::Api;
use kq::api::consumer_group_heartbeat::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest, TopicPartitions};
use kq::api::offset_commit::{
    OffsetCommit, OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kq::client::{Connection, Handshake, frame_length};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::{Duration, Instant};

const TOPIC: &str = "lively";
const GROUP: &str = "lively-group";
/// Pause between heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

struct Member {
    stream: TcpStream,
    connection: Connection,
    id: &'static str,
    epoch: i32,
    owned: Vec<TopicPartitions>,
}

impl Member {
    /// Connects and joins the group.
    fn join(broker: &Broker, id: &'static str) -> Member {
        let stream = TcpStream::connect(&broker.address).expect("connect to the broker");
        stream.set_read_timeout(Some(TIMEOUT)).expect("set the read timeout");
        let mut connection = Connection::new("cli-test", ("cli-test", "1"));
        let hello = connection.negotiate();
        let mut member = Member { stream, connection, id, epoch: 0, owned: Vec::new() };
        let answer = member.exchange(&hello);
        assert_eq!(member.connection.negotiated(answer), Ok(Handshake::Ready));
        member.heartbeat();
        member
    }

    /// Sends a heartbeat and adopts the epoch and assignment in the response.
    fn heartbeat(&mut self) {
        let joins = self.epoch == 0;
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: self.id.into(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: if joins { 60_000 } else { -1 },
            subscribed_topic_names: joins.then(|| vec![TOPIC.into()]),
            topic_partitions: Some(self.owned.clone()),
            ..Default::default()
        };
        let (epoch, assignment) = self.call::<ConsumerGroupHeartbeat, _>(1, &request, |response| {
            assert_eq!(response.error_code, 0, "{:?}", response.error_message);
            (response.member_epoch, response.assignment.as_ref().map(|assignment| assignment.topic_partitions.clone()))
        });
        self.epoch = epoch;
        if let Some(assignment) = assignment {
            self.owned = assignment;
        }
    }

    fn leave(mut self) {
        self.epoch = -1;
        self.owned.clear();
        self.heartbeat();
    }

    fn partitions(&self) -> usize {
        self.owned.iter().map(|topic| topic.partitions.len()).sum()
    }

    /// Commits (partition, offset) pairs.
    fn commit(&mut self, offsets: &[(i32, i64)]) {
        let partition = |&(partition_index, committed_offset): &(i32, i64)| OffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            ..Default::default()
        };
        let partitions = offsets.iter().map(partition).collect();
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id_or_member_epoch: self.epoch,
            member_id: self.id.into(),
            topics: vec![OffsetCommitRequestTopic { name: TOPIC.into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        self.call::<OffsetCommit, _>(9, &request, |response| {
            assert!(response.topics[0].partitions.iter().all(|p| p.error_code == 0), "{response:?}");
        });
    }

    /// Sends a request with at most `version_max`, because later versions identify topics by ID.
    fn call<A: Api, T>(
        &mut self,
        version_max: i16,
        request: &A::Request<'_>,
        look: impl FnOnce(&A::Response<'_>) -> T,
    ) -> T {
        let frame = self.connection.request_up_to::<A>(request, version_max).expect("a mutually supported version");
        let frame = self.exchange(&frame);
        let answer = self.connection.answer::<A>(frame).expect("a matching response");
        look(&answer.read().expect("decode the response"))
    }

    /// Sends a request frame and returns the response frame.
    fn exchange(&mut self, frame: &[u8]) -> Vec<u8> {
        self.stream.write_all(frame).expect("write the request");
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).expect("read the response length");
        let mut answer = vec![0; frame_length(length).expect("a valid frame length")];
        self.stream.read_exact(&mut answer).expect("read the response");
        answer
    }
}

/// Sends heartbeats until every member owns `share` partitions.
fn wait_for_assignment(members: &mut [&mut Member], share: usize) {
    let deadline = Instant::now() + TIMEOUT;
    while members.iter().any(|member| member.partitions() != share) {
        assert!(Instant::now() < deadline, "not every member owns {share} partitions");
        std::thread::sleep(HEARTBEAT_INTERVAL);
        members.iter_mut().for_each(|member| member.heartbeat());
    }
    // One more heartbeat acknowledges the assignment.
    members.iter_mut().for_each(|member| member.heartbeat());
}

#[test]
fn an_active_group_of_the_consumer_protocol_is_shown() {
    for broker in brokers() {
        run(broker, "topic create lively -p 2 --wait -q");
        run_with_stdin(broker, "console-producer -t lively -p 0 -q", "1\n2\n3\n");
        run_with_stdin(broker, "console-producer -t lively -p 1 -q", "4\n");
        // The coordinator lookup makes sure that a coordinator exists.
        let nobody = command(broker, "group describe lively-group").output().expect("run kq");
        assert_eq!(nobody.status.code(), Some(1));

        let mut one = Member::join(broker, "m-one");
        wait_for_assignment(&mut [&mut one], 2);
        one.commit(&[(0, 1)]);
        members_and_state(broker, &mut one);
        lag(broker, &mut one);
        second_member_joins(broker, one);

        run(broker, "group delete lively-group -y -q");
        run(broker, "topic delete lively -y -q");
    }
}

fn members_and_state(broker: &Broker, one: &mut Member) {
    let row = format!("lively-group\tm-one\t\t/127.0.0.1\tcli-test\t2\t{}\tlively=0,1\t\tlively\n", one.epoch);
    assert_eq!(run(broker, "group describe lively-group --members -o tsv"), row, "{}", broker.name);
    let output = run(broker, "group describe lively-group --state -o tsv");
    let words: Vec<&str> = output.trim_end().split('\t').collect();
    let epoch = one.epoch.to_string();
    assert_eq!(words[2..], ["Consumer", "uniform", "Stable", "1", &epoch, &epoch], "{}", broker.name);
    let output = run(broker, "group describe lively-group -o tsv");
    let rows: Vec<&str> = output.lines().collect();
    assert!(
        rows[0].starts_with("lively-group\tlively\t0\t1\t3\t2\tm-one\t/127.0.0.1\tcli-test"),
        "{}: {output}",
        broker.name
    );
    assert!(rows[1].starts_with("lively-group\tlively\t1\t\t1\t1\tm-one\t"), "{}: {output}", broker.name);
    let output = run(broker, "group list --type consumer -o tsv");
    assert!(output.lines().any(|line| line.starts_with("lively-group\tConsumer\t")), "{}: {output}", broker.name);
}

/// `--watch` prints the lag as it changes, until it is interrupted or the lag exceeds `--max-lag`.
fn lag(broker: &Broker, one: &mut Member) {
    assert_eq!(
        run(broker, "group lag lively-group -o tsv"),
        "lively-group\tStable\t1\t2\t3\t2\t1\n",
        "{}",
        broker.name
    );
    let mut watch = command(broker, "group lag lively-group --watch --interval 100ms -o tsv");
    let mut child = watch.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("run kq");
    let mut lines = BufReader::new(child.stdout.take().expect("piped stdout")).lines();
    let mut next = || lines.next().expect("another line of output").expect("text");
    assert_eq!(next(), "lively-group\tStable\t1\t2\t3\t2\t1");
    one.commit(&[(0, 3), (1, 1)]);
    while next() != "lively-group\tStable\t1\t2\t0\t0\t0" {}
    run_with_stdin(broker, "console-producer -t lively -p 1 -q", "5\n6\n7\n8\n9\n");
    while next() != "lively-group\tStable\t1\t2\t5\t5\t0" {}
    kill_process(Pid::from_child(&child), Signal::INT).expect("send SIGINT");
    assert_eq!(child.wait().expect("wait for kq").code(), Some(130), "{}", broker.name);

    let too_far = command(broker, "group lag lively-group --watch --interval 100ms --max-lag 4 -o tsv").output();
    let too_far = too_far.expect("run kq");
    assert_eq!(too_far.status.code(), Some(10), "{}", broker.name);
    let near = run(broker, "group lag lively-group --max-lag 5 -o tsv");
    assert_eq!(near, "lively-group\tStable\t1\t2\t5\t5\t0\n", "{}", broker.name);
}

/// A second member waits until the first has revoked a partition. Then each owns one.
fn second_member_joins(broker: &Broker, mut one: Member) {
    let mut two = Member::join(broker, "m-two");
    let deadline = Instant::now() + TIMEOUT;
    let waits = loop {
        // The new target assignment may be delayed by a second (KIP-1263).
        two.heartbeat();
        let output = run(broker, "group describe lively-group --members -o tsv");
        if output.contains("lively=0,1") && output.lines().filter(|row| row.contains("lively=")).count() == 2 {
            break output;
        }
        assert!(Instant::now() < deadline, "{}: {output}", broker.name);
        std::thread::sleep(HEARTBEAT_INTERVAL);
    };
    let shares: Vec<&str> = waits.lines().filter_map(|row| row.split('\t').nth(5)).collect();
    assert_eq!(shares, ["2", "0"], "{}: {waits}", broker.name);
    wait_for_assignment(&mut [&mut one, &mut two], 1);
    let output = run(broker, "group describe lively-group --members -o tsv");
    let shares: Vec<&str> = output.lines().filter_map(|row| row.split('\t').nth(5)).collect();
    assert_eq!(shares, ["1", "1"], "{}: {output}", broker.name);
    one.leave();
    two.leave();
    assert_eq!(run(broker, "group describe lively-group --members -o tsv -q"), "", "{}", broker.name);

    let rebalances = run(broker, "group describe lively-group --rebalances -o tsv -q");
    let table = run(broker, "group describe lively-group -q");
    if broker.name == "kafka" {
        assert!(rebalances.is_empty() && !table.contains("REBALANCES"), "{rebalances}{table}");
    } else {
        assert!(rebalances.contains("\t2\tm-two\t/127.0.0.1\tcli-test\ta member joined\t"), "{rebalances}");
        assert!(rebalances.contains("\t0\tm-two\t/127.0.0.1\tcli-test\ta member left\t"), "{rebalances}");
        assert!(table.contains("REBALANCES"), "{table}");
    }
}
