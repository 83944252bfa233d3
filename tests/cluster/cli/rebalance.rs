//! `kq cluster rebalance`, new replication factors and the throttles of reassignments, on a playground with three
//! brokers and on the suite's single brokers.

use crate::broker::brokers;
use crate::playground::{eventually, interrupt, partitions, produce, replicas, run, run_unchecked, start_several};
use crate::transcript::{kq, scratch};
use serde_json::Value;
use std::fs::File;
use std::process::Stdio;

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";

fn rebalance(home: &str, flags: &str) -> Value {
    let output: Value = serde_json::from_str(&run(home, &format!("cluster rebalance {flags} -o json"))).unwrap();
    output["data"].clone()
}

fn column(data: &Value, name: &str) -> Vec<u64> {
    data["brokers"].as_array().unwrap().iter().map(|broker| broker[name].as_u64().unwrap()).collect()
}

/// The throttle settings of all brokers and of the test's topics.
fn throttles(home: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entity in ["broker 1", "broker 2", "broker 3", "topic orders", "topic single"] {
        let settings = run(home, &format!("config get {entity} -o tsv"));
        found.extend(
            settings.lines().filter(|line| line.contains(".throttled.")).map(|line| format!("{entity}: {line}")),
        );
    }
    found
}

#[test]
fn an_interrupted_rebalance_is_finished_by_the_next_run() {
    let home = "rebalance";
    let playground = start_several(home, "3");
    run(home, "topic delete demo -y");
    run(home, "topic create orders --replica-assignment 1:2,1:2,1:2,1:2,1:2,1:2 --wait");
    run(home, "topic create single --replica-assignment 1,1,1 --wait");
    produce(home, "orders", 0..100_000);
    run(home, &format!("config set broker 2 {LEADER_RATE}=900000000"));
    run(home, &format!("config set topic orders {LEADER_REPLICAS}=0:2"));
    eventually("the user's throttle is visible", || throttles(home).len() == 2);
    let users_throttles = throttles(home);

    // Neither a dry run nor a missing confirmation changes anything.
    let export = scratch(home).join("before.json").display().to_string();
    let plan = rebalance(home, &format!("--dry-run --export {export}"));
    assert_eq!((column(&plan, "replicas"), column(&plan, "replicas_after")), (vec![9, 6, 0], vec![5; 3]), "{plan}");
    assert_eq!((column(&plan, "leaders"), column(&plan, "leaders_after")), (vec![9, 0, 0], vec![3; 3]), "{plan}");
    assert!(plan["summary"][0]["result"] == "planned" && plan["summary"][0]["replica_moves"] == 5, "{plan}");
    let (code, table, messages) = run_unchecked(home, "cluster rebalance");
    assert!(code == Some(2) && table.starts_with("BROKER") && messages.contains("add -y"), "{table}{messages}");
    assert!(messages.contains("broker 2 keeps the throttle rate"), "{messages}");
    assert_eq!(replicas(home, "orders"), [(1, 6), (2, 6)]);

    // At this rate the first batch that is copied delays all others for minutes.
    let mut slow = kq(home);
    slow.args("cluster rebalance --throttle 1 -y".split(' ')).stdout(Stdio::null()).stderr(Stdio::piped());
    let slow = slow.spawn().unwrap();
    eventually("a reassignment is in progress", || !run(home, "topic move --status -o tsv").is_empty());
    let (code, messages) = interrupt(slow);
    assert!(code == Some(130) && messages.contains("run `kq cluster rebalance` again"), "{messages}");
    assert_ne!(throttles(home), users_throttles);

    assert_eq!(rebalance(home, "-y --timeout 60s")["summary"][0]["result"], "rebalanced");
    assert_eq!(throttles(home), users_throttles);
    assert_eq!(replicas(home, "orders").len(), 3);
    assert!(partitions(home, "orders").iter().all(|row| row["leader"] == row["replicas"][0]));
    let again = rebalance(home, "");
    assert_eq!(again["summary"][0]["result"], "balanced");
    assert_eq!((column(&again, "replicas"), column(&again, "leaders")), (vec![5; 3], vec![3; 3]), "{again}");

    run(home, &format!("topic move --plan {export} -y --wait --timeout 60s"));
    assert_eq!(replicas(home, "orders"), [(1, 6), (2, 6)]);
    let read = run(home, "console-consumer --topic orders --from-beginning --max-messages 100000 -q");
    assert_eq!(read.lines().count(), 100_000);

    run(home, "playground kill 3");
    eventually("broker 3 is fenced", || run(home, "broker list -o tsv").contains("\tfenced\t"));
    let (code, _, messages) = run_unchecked(home, "cluster rebalance -y");
    assert!(code == Some(1) && messages.contains("broker 3 is down"), "{messages}");
    assert_eq!(replicas(home, "orders"), [(1, 6), (2, 6)]);
    assert_eq!(interrupt(playground).0, Some(0));
}

#[test]
fn a_move_keeps_the_throttles_of_other_moves_and_of_users() {
    let home = "move-throttles";
    let playground = start_several(home, "3");
    run(home, "topic create orders --replica-assignment 1,1,1 --wait");
    run(home, "topic create single --replica-assignment 1 --wait");
    // Copying takes several fetches, and at 1,000 bytes per second the first one delays the others for minutes.
    let input = scratch(home).join("records.txt");
    std::fs::write(&input, format!("{}\n", "x".repeat(10_000)).repeat(400)).unwrap();
    for partition in ["0", "1"] {
        let mut producer = kq(home);
        producer.args(["console-producer", "-t", "orders", "-q", "-p", partition]);
        assert!(producer.stdin(File::open(&input).unwrap()).status().unwrap().success());
    }
    run(home, &format!("config set broker 3 {LEADER_RATE}=900000000"));
    run(home, &format!("config set topic orders {LEADER_REPLICAS}=2:1"));
    eventually("the user's throttle is visible", || throttles(home).len() == 2);
    let users_throttles = throttles(home);
    let moving = || run(home, "topic move --status -o tsv").lines().count();

    let mut warnings = Vec::new();
    for (count, flags) in [(1, "-p 0:2 --throttle 1000"), (2, "-p 1:3 --throttle 500000000")] {
        let mut mover = kq(home);
        mover.args(format!("topic move orders {flags} -y --wait").split(' '));
        let mover = mover.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        eventually("the reassignment is in progress", || moving() == count);
        warnings.push(interrupt(mover).1);
    }
    assert_eq!(warnings[0], "");
    assert!(warnings[1].contains("broker 1 keeps") && warnings[1].contains("broker 3 keeps"), "{warnings:?}");
    let values = || -> Vec<String> {
        throttles(home).iter().map(|line| line.split('\t').take(2).collect::<Vec<_>>().join("=")).collect()
    };
    let expected = [
        "broker 1: follower.replication.throttled.rate=1074",
        "broker 1: leader.replication.throttled.rate=1074",
        "broker 2: follower.replication.throttled.rate=1074",
        "broker 2: leader.replication.throttled.rate=1074",
        "broker 3: follower.replication.throttled.rate=500000074",
        "broker 3: leader.replication.throttled.rate=900000000",
        "topic orders: follower.replication.throttled.replicas=2147483647:0,0:2,1:3,2147483647:1",
        "topic orders: leader.replication.throttled.replicas=2:1,2147483647:0,0:1,1:1,2147483647:1",
    ];
    assert_eq!(values(), expected);
    run(home, "topic move single --cancel -y");
    assert_eq!(values(), expected);
    assert_eq!(moving(), 2);
    let (_, _, messages) = run_unchecked(home, "cluster rebalance --dry-run");
    assert!(messages.contains("broker 2 keeps the throttle rate"), "{messages}");

    run(home, "broker decommission 1 --cancel -y");
    eventually("only the user's throttle is left", || throttles(home) == users_throttles);
    run(home, "topic move --cancel -y");
    run(home, "topic move single -p 0:3 --throttle 500000000 -y --wait --timeout 60s");
    eventually("the completed move has removed its throttle", || throttles(home) == users_throttles);

    raise_the_replication_factor(home);
    assert_eq!(throttles(home), users_throttles);
    lower_the_replication_factor(home);
    assert_eq!(interrupt(playground).0, Some(0));
}

/// Checks a command's exit code and a part of its messages.
fn expect(home: &str, line: &str, code: i32, text: &str) {
    let (actual, _, messages) = run_unchecked(home, line);
    assert!(actual == Some(code) && messages.contains(text), "{line}: {actual:?}: {messages}");
}

/// `orders` has one replica on broker 1, and the playground's `min.insync.replicas` of 2.
fn raise_the_replication_factor(home: &str) {
    expect(home, "topic create pair -r 2", 0, "kq topic alter pair --replication-factor 3");
    expect(home, "topic alter orders -r 4", 1, "no broker can take another replica");
    expect(home, "topic alter orders -r 2 --dry-run", 0, "cannot spare one replica");
    assert_eq!(replicas(home, "orders"), [(1, 3)]);

    let mut slow = kq(home);
    slow.args("topic alter orders -r 3 --throttle 1000".split(' ')).stdout(Stdio::null()).stderr(Stdio::piped());
    let slow = slow.spawn().unwrap();
    let is_copying = || !run(home, "topic move --status -o tsv").is_empty();
    eventually("the copy has begun", is_copying);
    let (code, messages) = interrupt(slow);
    assert!(code == Some(130) && messages.contains("run the same command again"), "{messages}");

    // Writes with acks=all do not wait for the new replicas.
    let input = scratch(home).join("one.txt");
    std::fs::write(&input, "one\n").unwrap();
    run(home, &format!("console-producer -t orders -p 0 --file {}", input.display()));
    assert!(is_copying());

    run(home, "topic alter orders -r 3 --throttle 500000000 --timeout 60s");
    assert_eq!(replicas(home, "orders"), [(1, 3), (2, 3), (3, 3)]);
}

/// The preferred leader normally stays, but not if it is dead.
fn lower_the_replication_factor(home: &str) {
    expect(home, "topic alter orders -r 1", 2, "add -y");

    run(home, "playground kill 1");
    eventually("the replicas are removed", || run_unchecked(home, "topic alter orders -r 1 -y").0 == Some(0));
    assert_eq!(run(home, "console-consumer -t orders --from-beginning -e -q").lines().count(), 801);
}

#[test]
fn a_single_broker_is_balanced() {
    for broker in brokers() {
        let data = rebalance("none", &format!("--dry-run -b {}", broker.address));
        assert_eq!(data["summary"][0]["replica_moves"], 0, "{}: {data}", broker.name);
        assert_eq!(column(&data, "replicas"), column(&data, "replicas_after"), "{}: {data}", broker.name);
    }
}
