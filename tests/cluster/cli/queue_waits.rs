//! Back-off, delay and key order in the queue commands.

use crate::group::{command, run, run_with_stdin};
use crate::queue::{broker, fill, wait_until};
use serde_json::Value;

fn stderr(line: &str, code: i32) -> String {
    let output = command(broker(), line).output().expect("run kq");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn a_failed_record_waits_on_the_broker_and_blocks_only_its_key() {
    run(broker(), "topic create by-key -p 1 --wait -q");
    run_with_stdin(broker(), "console-producer -t by-key --key 007 -q", "a\nb\nc\n");
    run_with_stdin(broker(), "console-producer -t by-key --key other -q", "d\n");
    let line =
        "console-consumer -t by-key --queue by-key --from-beginning --retry-backoff 5m --ordering key -n 2 --exec";
    let output = command(broker(), line).arg("cat; [ $KQ_KEY = other ]").output().expect("run kq");
    assert_eq!(output.stdout, b"ad", "{output:?}");
    let json: Value = serde_json::from_str(&run(broker(), "group describe by-key --waiting -o json")).expect("JSON");
    let row = &json["data"][0];
    assert!(row["backing_off"] == 1 && row["blocked_by_key"] == 2 && row["blocking_key"] == "007", "{json}");
    assert!(run(broker(), "group describe by-key").contains("NEXT-DUE"));
    assert!(!run(broker(), "group describe by-key -o json").contains("next_due"));
}

#[test]
fn a_delay_is_checked_against_the_topic_and_reported_at_exit() {
    run(broker(), "topic create unpaid -p 1 -c retention.ms=3600000 --wait -q");
    run_with_stdin(broker(), "console-producer -t unpaid -q", "a\nb\n");
    let consume = "console-consumer -t unpaid --queue unpaid --from-beginning --timeout-ms 1000 --delay";
    assert!(stderr(&format!("{consume} 2h"), 3).contains("add --allow-data-loss"));
    for line in [
        format!("{consume} 2h --allow-data-loss"),
        "config set group unpaid share.delivery.delay.ms=3h --dry-run".into(),
    ] {
        let text = stderr(&line, 0);
        assert!(text.contains("retention.ms") && text.contains("LogAppendTime"), "{text}");
    }
    wait_until("kq reports the records", &mut || stderr(&format!("{consume} 2h"), 0).contains("up to 2 records wait"));
    assert!(stderr(&format!("{consume} 1s"), 2).contains("has share.delivery.delay.ms=7200000"));
}

#[test]
fn a_group_that_is_not_loaded_has_warnings_and_delayed_records() {
    run(broker(), "topic create unloaded -p 1 -c message.timestamp.type=LogAppendTime --wait -q");
    run_with_stdin(broker(), "console-producer -t unloaded -q", "a\nb\n");
    run(broker(), "group seek unloaded --share --topic unloaded --to earliest -y");
    run(broker(), "config set group unloaded share.delivery.delay.ms=1h");
    assert!(!stderr("config set topic unloaded retention.ms=2h", 0).contains("may delete"));
    assert!(stderr("config set topic unloaded retention.ms=9m", 3).contains("share group unloaded: topic unloaded"));
    assert!(
        stderr("config set topic unloaded retention.ms=9m --allow-data-loss", 0)
            .contains("share group unloaded: topic unloaded")
    );
    let text = stderr("group describe unloaded", 0);
    assert!(text.contains("may delete") && text.contains("is not loaded"), "{text}");
    let json: Value = serde_json::from_str(&run(broker(), "group describe unloaded --waiting -o json")).expect("JSON");
    assert!(json["data"][0]["delayed"] == 2 && json["data"][0]["next_due"].is_string(), "{json}");
}

#[test]
fn other_groups_are_unaffected() {
    fill("no-waits", 1, 1);
    run(broker(), "console-consumer -t no-waits --queue no-waits --from-beginning -n 1");
    assert!(!run(broker(), "group describe no-waits").contains("WAITING"));
    assert!(stderr("console-consumer -t no-waits -e --delay 1s", 2).contains("--delay needs --queue"));
}

#[test]
fn more_partitions_under_key_order_cause_a_warning() {
    fill("grown", 1, 1);
    run(broker(), "console-consumer -t grown --queue grown --from-beginning --ordering key -n 1");
    assert!(stderr("topic alter grown --partitions 2 --dry-run", 0).contains("share group grown: it keeps the order"));
}
