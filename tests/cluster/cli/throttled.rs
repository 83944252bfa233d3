//! kq under a client quota whose delay exceeds its timeouts.

use crate::broker::{Broker, start_kqd};
use crate::group::{command, run, run_with_stdin};
use crate::queue::wait_until;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};
use std::sync::OnceLock;

const RECORD_BYTES: usize = 40_000;

/// A kqd that measures rates over one sample of two seconds.
fn broker() -> &'static Broker {
    static KQD: OnceLock<Broker> = OnceLock::new();
    let settings = [
        "quota.window.num=2",
        "quota.window.size.seconds=2",
        "group.initial.rebalance.delay.ms=0",
        "group.share.assignment.interval.ms=0",
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
    ];
    KQD.get_or_init(|| start_kqd("throttled", &settings))
}

fn record(bytes: usize) -> String {
    format!("{}\n", "x".repeat(bytes))
}

/// Creates a topic with two batches, and a quota for the client id of the same name.
fn prepare(name: &str, quota: &str) {
    run(broker(), &format!("topic create {name} -p 1 --wait -q"));
    for _ in 0..2 {
        run_with_stdin(broker(), &format!("console-producer -t {name} -q"), &record(RECORD_BYTES));
    }
    run(broker(), &format!("quota set --client-id {name} {quota}"));
}

/// Starts a command whose requests time out after a second. Its stderr reports each throttle and each retry.
fn start(name: &str, line: &str, input: String) -> Child {
    let mut command = command(broker(), &format!("{line} -v -X client.id={name} -X request.timeout.ms=1000"));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("run kq");
    let mut stdin = child.stdin.take().expect("piped stdin");
    std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    child
}

/// Checks that the command is throttled, and succeeds without a timeout. Returns its stderr.
fn waits(name: &str, line: &str, input: String) -> String {
    let output = start(name, line, input).wait_with_output().expect("wait for kq");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() && stderr.contains("throttles this client"), "{line}: {stderr}");
    assert!(!stderr.contains(" in time"), "{line}: {stderr}");
    stderr
}

#[test]
fn consumers_wait_out_a_throttle() {
    std::thread::scope(|scope| {
        for (name, mode) in [("alone", ""), ("grouped", "-g grouped"), ("queued", "--queue queued")] {
            scope.spawn(move || {
                prepare(name, "consumer_byte_rate=10000");
                let line = format!("console-consumer -t {name} {mode} --from-beginning -n 2 -X fetch.max.wait.ms=100");
                let stderr = waits(name, &line, String::new());
                assert!(stderr.contains("Processed a total of 2 messages"), "{stderr}");
            });
        }
    });
}

#[test]
fn a_producer_waits_out_a_throttle() {
    prepare("produced", "producer_byte_rate=10000");
    let line = "console-producer -t produced -X batch.size=1000 -X max.in.flight.requests.per.connection=1";
    let stderr = waits("produced", line, record(RECORD_BYTES) + &record(2_000));
    assert!(stderr.contains("2 produced, 0 failed"), "{stderr}");
}

#[test]
fn a_throttle_does_not_count_against_the_timeout_of_an_admin_command() {
    run(broker(), "quota set --client-id slow-admin request_percentage=0.00001");
    waits("slow-admin", "broker list --timeout 2s", String::new());
}

#[test]
fn ctrl_c_ends_the_wait_for_a_quota() {
    // The delay is more than ten hours.
    prepare("stopped", "consumer_byte_rate=1 producer_byte_rate=1");
    for (line, input) in [
        ("console-consumer -t stopped --from-beginning", String::new()),
        ("console-consumer -t stopped --from-beginning --queue stopped", String::new()),
        (
            "console-producer -t stopped -X batch.size=1000 -X max.in.flight.requests.per.connection=1",
            record(RECORD_BYTES).repeat(2),
        ),
    ] {
        let mut child = start("stopped", line, input);
        let mut lines = BufReader::new(child.stderr.take().expect("piped stderr")).lines().map_while(Result::ok);
        assert!(lines.any(|line| line.contains("throttles this client")), "{line}");
        kill_process(Pid::from_child(&child), Signal::INT).expect("send SIGINT");
        wait_until("kq has exited", &mut || child.try_wait().expect("wait for kq").is_some());
        assert_eq!(child.wait().expect("wait for kq").code(), Some(130), "{line}: {:?}", lines.collect::<Vec<_>>());
    }
}
