//! The questions about a loss, which are refusals here because there is no terminal.

use crate::broker::start_kqd;
use crate::group::{command, run};
use crate::queue::{broker, fill, wait_until, without_dead_letters};
use crate::transcript::{check, check_on};
use expect_test::expect;

#[test]
fn a_change_of_retention_is_refused_only_if_records_would_go() {
    check(
        "~ topic create kept -p 2 --wait -q
         config set topic kept retention.ms=1h -q
         config set topic kept retention.ms=-1 -q
         '1\\n2\\n3\\n' | console-producer -t kept -p 0 --timestamp -30d -q
         '4\\n' | console-producer -t kept -p 1 -q
         config set topic kept retention.ms=90d -q
         config set topic kept retention.ms=1d
         topic alter kept --set retention.ms=1d -q
         topic alter kept --set retention.ms=1d --partitions 2 -q
         config unset topic kept retention.ms
         config set topic kept retention.bytes=1
         config set topic kept cleanup.policy=compact
         config set topic kept retention.ms=1d --dry-run -q
         config set topic kept retention.ms=1d --allow-data-loss -q
         ~ topic delete kept -y -q",
        expect![[r#"
            $ kq config set topic kept retention.ms=1h -q
            NAME          BEFORE     AFTER    RESULT
            retention.ms  604800000  3600000  set
            exit 0
            $ kq config set topic kept retention.ms=-1 -q
            NAME          BEFORE   AFTER  RESULT
            retention.ms  3600000  -1     set
            exit 0
            $ kq '1\n2\n3\n' | console-producer -t kept -p 0 --timestamp -30d -q
            exit 0
            $ kq '4\n' | console-producer -t kept -p 1 -q
            exit 0
            $ kq config set topic kept retention.ms=90d -q
            NAME          BEFORE  AFTER       RESULT
            retention.ms  -1      7776000000  set
            exit 0
            $ kq config set topic kept retention.ms=1d
            ! error: the change deletes up to 3 existing record(s); nothing was changed
            !   cause: kept: up to 3 of its 4 records, because retention.ms falls to 86400000
            !   hint:  add --allow-data-loss if that is intended
            exit 3
            $ kq topic alter kept --set retention.ms=1d -q
            ! error: the change deletes up to 3 existing record(s); nothing was changed
            !   cause: kept: up to 3 of its 4 records, because retention.ms falls to 86400000
            !   hint:  add --allow-data-loss if that is intended
            exit 3
            $ kq topic alter kept --set retention.ms=1d --partitions 2 -q
            TOPIC  RESULT
            kept   INVALID_PARTITIONS
            ! error: topic kept: Topic already has 2 partition(s).
            exit 1
            $ kq config unset topic kept retention.ms
            ! error: the change deletes up to 3 existing record(s); nothing was changed
            !   cause: kept: up to 3 of its 4 records, because retention.ms falls to 604800000
            !   hint:  add --allow-data-loss if that is intended
            exit 3
            $ kq config set topic kept retention.bytes=1
            ! error: the change deletes up to 4 existing record(s); nothing was changed
            !   cause: kept: up to 4 of its 4 records, because retention.bytes falls to 1 B for each partition
            !   hint:  add --allow-data-loss if that is intended
            exit 3
            $ kq config set topic kept cleanup.policy=compact
            ! error: the change deletes up to 4 existing record(s); nothing was changed
            !   cause: kept: up to 4 of its 4 records, because compaction keeps only the last record of each key
            !   hint:  add --allow-data-loss if that is intended
            exit 3
            $ kq config set topic kept retention.ms=1d --dry-run -q
            NAME          BEFORE      AFTER     RESULT
            retention.ms  7776000000  86400000  valid
            exit 0
            $ kq config set topic kept retention.ms=1d --allow-data-loss -q
            NAME          BEFORE      AFTER     RESULT
            retention.ms  7776000000  86400000  set
            exit 0
        "#]],
    );
}

#[test]
fn a_change_of_the_default_counts_the_topics_that_follow_it() {
    check_on(
        &start_kqd("default-retention", &[]),
        "~ topic create follows -p 1 --wait -q
         ~ topic create own -p 1 -c retention.ms=-1 --wait -q
         '1\\n2\\n' | console-producer -t follows --timestamp -2d -q
         '1\\n' | console-producer -t own --timestamp -2d -q
         config set cluster log.retention.ms=3d -q
         config set cluster log.retention.ms=1d
         config set broker 1 log.retention.ms=1d",
        expect![[r#"
            $ kq '1\n2\n' | console-producer -t follows --timestamp -2d -q
            exit 0
            $ kq '1\n' | console-producer -t own --timestamp -2d -q
            exit 0
            $ kq config set cluster log.retention.ms=3d -q
            NAME              BEFORE  AFTER      RESULT
            log.retention.ms  -       259200000  set
            exit 0
            $ kq config set cluster log.retention.ms=1d
            ! error: the change deletes up to 2 existing record(s); nothing was changed
            !   cause: follows: up to 2 of its 2 records, because retention.ms falls to 86400000
            !   hint:  add --allow-data-loss if that is intended
            exit 3
            $ kq config set broker 1 log.retention.ms=1d
            ! error: the change deletes up to 2 existing record(s); nothing was changed
            !   cause: follows: up to 2 of its 2 records, because retention.ms falls to 86400000
            !   hint:  add --allow-data-loss if that is intended
            exit 3
        "#]],
    );
}

#[test]
fn more_partitions_are_refused_for_a_compacted_topic_with_records() {
    check(
        "~ topic create prices -p 1 -c cleanup.policy=compact --wait -q
         topic alter prices --partitions 2 -q
         '1\\n' | console-producer -t prices --key k -q
         topic alter prices --partitions 3
         topic alter prices --partitions 3 --split-keys -q
         ~ topic delete prices -y -q",
        expect![[r#"
            $ kq topic alter prices --partitions 2 -q
            TOPIC   RESULT
            prices  altered
            exit 0
            $ kq '1\n' | console-producer -t prices --key k -q
            exit 0
            $ kq topic alter prices --partitions 3
            ! error: with more partitions, a key's new values go to another partition and never replace its old value; nothing was changed
            !   cause: prices is compacted, and has records
            !   hint:  add --split-keys if that is intended
            exit 3
            $ kq topic alter prices --partitions 3 --split-keys -q
            TOPIC   RESULT
            prices  altered
            exit 0
        "#]],
    );
}

#[test]
fn the_producer_refuses_a_likely_typo_and_unintended_tombstones() {
    check_on(
        &start_kqd("typos", &[]),
        "~ topic create invoices-1 -p 1 --wait -q
         'a\\n' | console-producer -t invoicse-1
         'a\\n' | console-producer -t Invoices-1
         'a\\n' | console-producer -t invoices-2 -q
         'a\\n' | console-producer -t invoice-1 -y -q
         'key\\nk\\n' | console-producer -t invoices-1 --input csv -q
         'key\\nk\\n' | console-producer -t invoices-1 --input csv -Z -q
         'k:7\\n' | console-producer -t invoices-1 -f %k:%V -q
         'k\\n' | console-producer -t invoices-1 -f %k -Z -q
         topic list",
        expect![[r#"
            $ kq 'a\n' | console-producer -t invoicse-1
            ! error: topic invoicse-1 does not exist, and would be created; nothing was changed
            !   cause: did you mean invoices-1?
            !   hint:  add -y if that is intended
            exit 2
            $ kq 'a\n' | console-producer -t Invoices-1
            ! error: topic Invoices-1 does not exist, and would be created; nothing was changed
            !   cause: did you mean invoices-1?
            !   hint:  add -y if that is intended
            exit 2
            $ kq 'a\n' | console-producer -t invoices-2 -q
            exit 0
            $ kq 'a\n' | console-producer -t invoice-1 -y -q
            exit 0
            $ kq 'key\nk\n' | console-producer -t invoices-1 --input csv -q
            ! error: the input has no value column, so every record would be a tombstone
            !   hint:  name a column `value`, or pass -Z to delete these keys
            exit 3
            $ kq 'key\nk\n' | console-producer -t invoices-1 --input csv -Z -q
            exit 0
            $ kq 'k:7\n' | console-producer -t invoices-1 -f %k:%V -q
            ! error: the template has no %v, so every record would be a tombstone
            !   hint:  add %v, or pass -Z to delete these keys
            exit 3
            $ kq 'k\n' | console-producer -t invoices-1 -f %k -Z -q
            exit 0
            $ kq topic list
            TOPIC       PARTITIONS  REPLICATION-FACTOR
            invoice-1   1           1
            invoices-1  1           1
            invoices-2  1           1
            exit 0
        "#]],
    );
}

/// Runs a worker that refuses the record 0, until it is idle.
fn work(group: &str, flags: &str) -> String {
    let line = format!(
        "console-consumer -t {group} --queue {group} --from-beginning --reject-exit-code 65 --max-backoff 100ms \
         --timeout-ms 1500 {flags} --exec"
    );
    let output = command(broker(), &line).arg("[ $(cat) != 0 ] || exit 65").output().expect("run kq");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn lag(group: &str) -> String {
    run(broker(), &format!("group lag {group} -o tsv")).split('\t').nth(4).expect("the lag").to_owned()
}

#[test]
fn a_new_group_keeps_a_failed_job_in_a_dead_letter_topic() {
    fill("new-workers", 1, 3);
    let messages = work("new-workers", "");
    assert!(messages.contains("share.isolation.level=read_committed"), "{messages}");
    let copy = run(broker(), "console-consumer -t dlq.new-workers --from-beginning -n 1 --timeout-ms 60000");
    assert_eq!(copy, "0\n");
    assert!(run(broker(), "config get topic dlq.new-workers retention.ms -o tsv").contains("\t-1\t"));
}

#[test]
fn an_existing_group_without_dead_letters_holds_a_failed_job_until_it_may_drop_it() {
    fill("old-workers", 1, 3);
    without_dead_letters("old-workers");
    assert!(work("old-workers", "").contains("--drop-failed"));
    assert_eq!(lag("old-workers"), "1");
    assert!(!run(broker(), "topic list -o tsv").contains("dlq.old-workers"));

    run(broker(), "console-producer -t old-workers --value 3 -q");
    work("old-workers", "--drop-failed");
    wait_until("the job is dropped", &mut || lag("old-workers") == "0");
}
