//! Names and values that exceed the protocol's limit of 32,767 bytes for a string.

use crate::broker::kqd;
use crate::group::{command, run};

#[test]
fn an_overlong_name_or_value_is_a_usage_error_and_is_not_stored() {
    run(kqd(), "topic create overlong -p 1 --wait -q");
    let long = format!("{}0:1", "0:1,".repeat(10_000));
    for line in [
        "config set topic overlong leader.replication.throttled.replicas=LONG",
        "topic list -X client.id=LONG",
        "topic describe LONG",
        "group describe LONG",
        "console-consumer -t overlong -g LONG",
        "console-consumer -t overlong -g overlong -X group.instance.id=LONG",
        "console-consumer -t overlong --queue LONG",
    ] {
        let output = command(kqd(), &line.replace("LONG", &long)).output().expect("run kq");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && stderr.contains("32767 bytes"), "{line}: {stderr:.300}");
    }
    assert!(!run(kqd(), "config get topic overlong -o tsv").contains("0:1"));
    run(kqd(), "topic delete overlong -y -q");
}
