//! The totals of a group's lag, in `kq group lag` and `kq top`.

use crate::broker::{brokers, start_kqd};
use crate::group::{command, run, run_with_stdin};
use serde_json::{Value, json};

#[test]
fn lag_includes_the_partitions_without_a_commit() {
    for broker in brokers() {
        run(broker, "topic create partly -p 3 --wait -q");
        run_with_stdin(broker, "console-producer -t partly -p 0 -q", "1\n2\n");
        run_with_stdin(broker, "console-producer -t partly -p 1 -q", "1\n2\n3\n4\n5\n");
        run(broker, "topic trim partly -p 1 --to 2 -y");
        run(broker, "group seek partial --to 1 --topic partly:0 -y");
        // Partition 1 counts from its log start offset, and partition 2 is empty.
        assert_eq!(run(broker, "group lag partial -o tsv"), "partial\tEmpty\t0\t2\t4\t3\t1\n", "{}", broker.name);
        assert_eq!(run(broker, "group lag partial --by topic -o tsv"), "partial\tpartly\t0\t2\t4\t3\t1\n");
        let rows = run(broker, "group lag partial --by partition -o tsv");
        assert_eq!(rows, "partial\tpartly\t0\t1\t2\t1\npartial\tpartly\t1\t\t5\t3\n");
        assert_eq!(run(broker, "group describe partial --only-lag -o tsv").lines().count(), 2);
        let over = command(broker, "group lag partial --max-lag 3").output().expect("run kq");
        let messages = String::from_utf8_lossy(&over.stderr);
        assert!(over.status.code() == Some(10) && messages.contains("all their records: 3 of the lag"), "{messages}");
        run(broker, "group delete partial -y -q");
        run(broker, "topic delete partly -y -q");
    }
}

#[test]
fn top_sums_the_lag_by_topic_and_by_group() {
    let broker = &start_kqd("top-lag", &[]);
    run(broker, "topic create a b -p 2 --wait -q");
    run_with_stdin(broker, "console-producer -t a -p 0 -q", "1\n2\n");
    run_with_stdin(broker, "console-producer -t b -p 1 -q", "1\n2\n3\n");
    run(broker, "group seek one --to earliest --topic a --topic b:0 -y");
    run(broker, "group seek two --to 1 --topic a:0 -y");
    run(broker, "group seek up-to-date --to latest --topic a -y");
    let top: Value = serde_json::from_str(&run(broker, "top --once --interval 10ms --sort lag -o json")).unwrap();
    let rows = |section: &str, name: &str| -> Value {
        let rows = top["data"][section].as_array().unwrap().iter();
        rows.take(2).map(|row| json!([row[name], row["lag"], row["records_s"]])).collect()
    };
    assert_eq!(rows("topics", "topic"), json!([["a", 3, 0.0], ["b", 3, 0.0]]));
    // A group with lag may be working between two commits.
    assert_eq!(rows("groups", "group"), json!([["one", 5, null], ["two", 1, null]]));
    assert_eq!(top["data"]["groups"][2]["records_s"], json!(0.0));
}
