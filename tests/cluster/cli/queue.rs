//! `kq console-consumer --queue`, and the setup that the tests of `kq push` share with it.

use crate::broker::{Broker, start_kqd};
use crate::group::{TIMEOUT, command, run, run_with_stdin};
use crate::transcript::check_on;
use expect_test::expect;
use std::process::Output;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Longer than the acquisition locks of [`broker`].
pub const BEYOND_LOCK: Duration = Duration::from_secs(3);

/// A kqd with acquisition locks of two seconds.
pub fn broker() -> &'static Broker {
    static KQD: OnceLock<Broker> = OnceLock::new();
    let settings = [
        "group.share.min.record.lock.duration.ms=1000",
        "group.share.record.lock.duration.ms=2000",
        "group.share.assignment.interval.ms=0",
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
    ];
    KQD.get_or_init(|| start_kqd("queue", &settings))
}

/// Creates a topic whose values are the numbers below `records`.
pub fn fill(topic: &str, partitions: u32, records: usize) {
    run(broker(), &format!("topic create {topic} -p {partitions} --wait -q"));
    let lines: Vec<String> = (0..records).map(|number| format!("{number}\n")).collect();
    run_with_stdin(broker(), &format!("console-producer -t {topic} -q"), &lines.concat());
}

/// Makes the group of a topic's name an existing one, which a worker gives no dead-letter topic.
pub fn without_dead_letters(topic: &str) {
    run(broker(), &format!("group seek {topic} --share --topic {topic} --to earliest -y"));
}

pub fn wait_until(what: &str, condition: &mut dyn FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn exec(topic: &str, records: u32, script: &str) -> Output {
    let line =
        format!("console-consumer -t {topic} --queue {topic} --from-beginning -n {records} --max-backoff 200ms --exec");
    command(broker(), &line).arg(script).output().expect("run kq")
}

#[test]
fn each_record_is_acquired_once_and_only_when_it_is_needed() {
    fill("jobs", 1, 5);
    let consume = "console-consumer -t jobs --queue jobs --from-beginning";
    assert_eq!(run(broker(), &format!("{consume} -n 2")), "0\n1\n");
    assert_eq!(exec("jobs", 1, "echo $(cat) $KQ_DELIVERY_COUNT").stdout, b"2 1\n");
    assert_eq!(run(broker(), &format!("{consume} -n 2")), "3\n4\n");
    assert_eq!(run(broker(), &format!("{consume} --timeout-ms 300")), "");
    // Only a group without members can be deleted.
    run(broker(), "group delete jobs -y");
}

#[test]
fn transaction_markers_are_skipped() {
    run(broker(), "topic create marked -p 1 --wait -q");
    for value in ["a\n", "b\n"] {
        run_with_stdin(broker(), "console-producer -t marked --transactional-id marked -q", value);
    }
    assert_eq!(exec("marked", 2, "echo $(cat) $KQ_OFFSET").stdout, b"a 0\nb 2\n");
}

#[test]
fn a_command_decides_by_its_exit_code_and_may_outlast_the_lock() {
    run(broker(), "topic create scripted -p 1 --wait -q");
    run_with_stdin(broker(), "console-producer -t scripted --key $(k) -q", "`v`; exit 9\n");
    let missing = exec("scripted", 1, "./no-such-command");
    assert_eq!(missing.status.code(), Some(1), "{missing:?}");
    let script = format!(
        "echo \"$KQ_TOPIC $KQ_PARTITION $KQ_DELIVERY_COUNT $KQ_KEY $(cat)\"; [ $KQ_DELIVERY_COUNT = 3 ] && sleep {}",
        BEYOND_LOCK.as_secs()
    );
    let output = exec("scripted", 2, &script);
    expect![[r#"
        scripted 0 2 %24%28k%29 `v`; exit 9
        scripted 0 3 %24%28k%29 `v`; exit 9
        warning: scripted-0 at offset 0 will be retried: the command failed (exit status: 1)
        Processed a total of 2 messages
    "#]]
    .assert_eq(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    assert_eq!(run(broker(), "console-consumer -t scripted --queue scripted --timeout-ms 300"), "");
}

#[test]
fn a_command_that_fails_for_every_record_uses_no_attempt() {
    fill("outage", 1, 20);
    let line = "console-consumer -t outage --queue outage --from-beginning --retry-backoff 1ms --max-backoff 100ms";
    let work = |script: &str| {
        command(broker(), &format!("{line} --timeout-ms 500 --exec")).arg(script).output().expect("run kq")
    };
    let failed = work("exit 1");
    assert!(String::from_utf8_lossy(&failed.stderr).contains("failed records stay in the queue"), "{failed:?}");
    assert_eq!(work("echo $KQ_DELIVERY_COUNT").stdout, b"1\n".repeat(20));
}

#[test]
fn only_the_named_exit_codes_reject_a_record() {
    fill("judged", 1, 1);
    let line = "console-consumer -t judged --queue judged --from-beginning -n 2 --reject-exit-code 65,66 --exec";
    let output = command(broker(), line).arg("exit $((63 + KQ_DELIVERY_COUNT))").output().expect("run kq");
    let expected = "judged-0 at offset 0 rejected: the command failed (exit status: 65)";
    assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
}

#[test]
fn restarts_drop_no_record_for_a_missing_command_or_a_blocked_key() {
    for (topic, config, script) in [("absent", "", "./no-such-command"), ("stuck", " share.ordering=key", "false")] {
        run(broker(), &format!("topic create {topic} -p 1 --wait -q"));
        run_with_stdin(broker(), &format!("console-producer -t {topic} --key k -q"), "a\nb\n");
        without_dead_letters(topic);
        run(broker(), &format!("config set group {topic} share.delivery.count.limit=2{config}"));
        for _ in 0..3 {
            exec(topic, 1, script);
        }
        assert_eq!(exec(topic, 1, "cat").stdout, b"a", "{topic}");
    }
}

#[test]
fn bad_records_that_return_from_their_backoff_do_not_hold_up_the_good_ones() {
    fill("returning", 1, 300);
    let line = "console-consumer -t returning --queue returning --from-beginning --retry-backoff 20ms --timeout-ms 2000 --exec";
    let output = command(broker(), line).arg("[ $((KQ_OFFSET % 10)) != 9 ] && echo").output().expect("run kq");
    assert_eq!(output.stdout.len(), 270, "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn short_workers_drop_a_failing_record_only_after_a_later_success() {
    fill("doomed", 1, 2);
    without_dead_letters("doomed");
    run(broker(), "config set group doomed share.delivery.count.limit=2 share.auto.offset.reset=earliest");
    let outputs = [(); 3].map(|()| exec("doomed", 1, "echo $KQ_OFFSET; [ $KQ_OFFSET = 1 ]"));
    assert_eq!(outputs.each_ref().map(|output| output.stdout.as_slice()), [b"0\n"; 3]);
    assert!(String::from_utf8_lossy(&outputs[2].stderr).contains("keeps its last attempt"), "{outputs:?}");
    let line = "console-consumer -t doomed --queue doomed -n 7 --max-backoff 200ms --drop-failed --exec";
    let longer = command(broker(), line).arg("[ $KQ_OFFSET = 1 ]").output().expect("run kq");
    assert!(String::from_utf8_lossy(&longer.stderr).contains("dropped after delivery 2"), "{longer:?}");
    let described = command(broker(), "group describe doomed").output().expect("run kq");
    assert!(String::from_utf8_lossy(&described.stderr).contains(": 1 at the delivery limit;"), "{described:?}");
}

#[test]
fn records_that_are_deleted_before_their_turn_are_reported() {
    fill("overtaken", 1, 10);
    let consume = "console-consumer -t overtaken --queue overtaken --from-beginning -n 1";
    let warnings = || command(broker(), "group describe overtaken").output().expect("run kq").stderr;
    run(broker(), consume);
    run(broker(), "topic trim overtaken --to 8 -y");
    assert!(String::from_utf8_lossy(&warnings()).contains("will skip up to 7 records of overtaken"));
    assert_eq!(run(broker(), consume), "8\n");
    assert!(String::from_utf8_lossy(&warnings()).contains(": 7 deleted before they were processed;"));
}

#[test]
fn an_unusable_dead_letter_topic_causes_a_warning() {
    check_on(
        broker(),
        "~ topic create warned -p 1 --wait -q
         ~ config set group warned errors.deadletterqueue.topic.name=dlq.warned
         console-consumer -t warned --queue warned -n 0 --exec true
         ~ topic create dlq.warned -p 1 -c cleanup.policy=compact --wait -q
         console-consumer -t warned --queue warned -n 0 --exec true
         ~ config set topic dlq.warned errors.deadletterqueue.group.enable=true
         console-consumer -t warned --queue warned -n 0 --exec true
         ~ config set topic dlq.warned cleanup.policy=delete
         console-consumer -t warned --queue warned -n 0 --exec true",
        expect![[r#"
            $ kq console-consumer -t warned --queue warned -n 0 --exec true
            ! Set share.isolation.level=read_committed for the new group warned
            ! warning: the dead-letter topic of group warned is not usable, so a failed record will stop its partition; run `kq topic create dlq.warned -c errors.deadletterqueue.group.enable=true`
            ! Processed a total of 0 messages
            exit 0
            $ kq console-consumer -t warned --queue warned -n 0 --exec true
            ! warning: the dead-letter topic of group warned is not usable, so a failed record will stop its partition; run `kq config set topic dlq.warned errors.deadletterqueue.group.enable=true`
            ! Processed a total of 0 messages
            exit 0
            $ kq console-consumer -t warned --queue warned -n 0 --exec true
            ! warning: the dead-letter topic of group warned is not usable, so a failed record will stop its partition; run `kq config set topic dlq.warned cleanup.policy=delete`
            ! Processed a total of 0 messages
            exit 0
            $ kq console-consumer -t warned --queue warned -n 0 --exec true
            ! Processed a total of 0 messages
            exit 0
        "#]],
    );
}

#[test]
fn flags_that_contradict_a_queue_are_refused() {
    check_on(
        broker(),
        "console-consumer -t t --queue q --grep v:x
         console-consumer -t t --queue q -e
         console-consumer --include t --queue q
         ~ topic create late --wait -q
         ~ config set group late share.auto.offset.reset=by_duration:PT1H -q
         console-consumer -t late --queue late --from-beginning",
        expect![[r#"
            $ kq console-consumer -t t --queue q --grep v:x
            ! error: --grep cannot be used with --queue
            !   hint:  records that do not match would leave the queue unseen
            exit 2
            $ kq console-consumer -t t --queue q -e
            ! error: --exit-at-end cannot be used with --queue
            !   hint:  use --timeout-ms to exit when no more records arrive
            exit 2
            $ kq console-consumer --include t --queue q
            ! error: --include cannot be used with --queue
            !   hint:  name the topic with --topic
            exit 2
            $ kq console-consumer -t late --queue late --from-beginning
            ! error: --from-beginning: group late has share.auto.offset.reset=by_duration:PT1H
            !   hint:  omit --from-beginning, or run `kq config set group late share.auto.offset.reset=earliest` first
            exit 2
        "#]],
    );
}
