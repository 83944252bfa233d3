//! Short forms of commands, and durations and sizes as the values of settings.

use crate::transcript::{check, check_without_broker};
use expect_test::expect;

#[test]
fn produce_and_consume_take_a_bare_topic() {
    check(
        r"~ --timeout 20s topic create short-forms -p 1 -c retention.ms=-1 --wait
          'a\n' | produce short-forms --timestamp 1000
          'b\n' | -X client.id=short topic produce --timestamp 2000 short-forms
          consume short-forms -o start:end
          topic consume short-forms -o json -o 1:2",
        expect![[r#"
            $ kq 'a\n' | produce short-forms --timestamp 1000
            ! 1 produced, 0 failed
            exit 0
            $ kq 'b\n' | -X client.id=short topic produce --timestamp 2000 short-forms
            ! 1 produced, 0 failed
            exit 0
            $ kq consume short-forms -o start:end
            a
            b
            ! Processed a total of 2 messages
            exit 0
            $ kq topic consume short-forms -o json -o 1:2
            {"topic":"short-forms","partition":0,"offset":1,"timestamp":2000,"timestamp_type":"CreateTime","leader_epoch":0,"headers":[],"key":null,"value":"b"}
            ! Processed a total of 1 messages
            exit 0
        "#]],
    );
}

#[test]
fn connection_flags_may_come_first() {
    check_without_broker(
        "flags-first",
        "-C nowhere cluster info
         topic -X no.such=1 list",
        expect![[r#"
            $ kq -C nowhere cluster info
            ! error: no profile named nowhere
            !   hint:  create one with `kq profile create NAME -b HOST:PORT`
            exit 2
            $ kq topic -X no.such=1 list
            ! error: -X no.such: no such client setting
            !   hint:  `-X list` shows all settings
            exit 2
        "#]],
    );
}

#[test]
fn settings_take_durations_and_sizes() {
    check(
        "~ topic create with-units -p 1 --wait -c retention.ms=2d -c retention.bytes=1GiB
         ~ topic alter with-units --set segment.ms=90m
         config set topic with-units retention.ms=12h retention.bytes=1.5GiB segment.ms=1d -o tsv
         config set topic with-units retention.ms=1h retention.bytes=30m
         topic alter with-units --set retention.ms=1GiB
         topic create too-large -c segment.bytes=2GiB",
        expect![[r#"
            $ kq config set topic with-units retention.ms=12h retention.bytes=1.5GiB segment.ms=1d -o tsv
            retention.ms	172800000	43200000	set
            retention.bytes	1073741824	1610612736	set
            segment.ms	5400000	86400000	set
            exit 0
            $ kq config set topic with-units retention.ms=1h retention.bytes=30m
            ! error: retention.bytes=30m: the unit is ambiguous, because m also means minutes; use M or MiB
            exit 2
            $ kq topic alter with-units --set retention.ms=1GiB
            ! error: retention.ms=1GiB: expected a number, or a duration in ms, s, m (minutes), h or d
            exit 2
            $ kq topic create too-large -c segment.bytes=2GiB
            ! error: segment.bytes=2GiB: more than 2147483647 bytes
            exit 2
        "#]],
    );
}
