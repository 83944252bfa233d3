//! `kq group redrive`, on dead letters that kqd has written.

use crate::group::{command, run, run_with_stdin};
use crate::queue::{broker, fill};
use crate::transcript::check_on;
use expect_test::expect;

fn create_dead_letter_topic(topic: &str) {
    run(broker(), &format!("topic create {topic} -p 1 -c errors.deadletterqueue.group.enable=true --wait -q"));
}

/// Makes `group` reject the records of `topic`, none of which is a 64-bit integer, and waits until
/// `dlq.TOPIC` has `total` dead letters.
fn reject(topic: &str, group: &str, has_copies: bool, total: usize) {
    let prefix = "errors.deadletterqueue";
    let configs = format!("{prefix}.topic.name=dlq.{topic} {prefix}.copy.record.enable={has_copies}");
    run(broker(), &format!("config set group {group} {configs} share.auto.offset.reset=earliest"));
    let flags = "--value-deserializer Long --skip-message-on-error -q";
    let line = format!("console-consumer -t {topic} --queue {group} {flags}");
    let mut member = command(broker(), &line).spawn().expect("run kq");
    let wait = format!("console-consumer -t dlq.{topic} --from-beginning -n {total} --timeout-ms 60000 -f %o\\n");
    let written = command(broker(), &wait).output();
    member.kill().expect("kill kq");
    member.wait().expect("wait for kq");
    assert_eq!(String::from_utf8_lossy(&written.expect("run kq").stdout).lines().count(), total);
}

/// The records of `topic` from this offset on, in this format.
fn read(topic: &str, offset: usize, format: &str) -> String {
    run(broker(), &format!("console-consumer -t {topic} -o {offset} -e -f {format}\\n"))
}

#[test]
fn records_return_once_from_the_topic_or_from_their_copy() {
    create_dead_letter_topic("dlq.returns");
    run(broker(), "topic create returns -p 1 --wait -q");
    run_with_stdin(broker(), "console-producer -t returns --key k -H trace=1 -q", "gone\nkept\n");
    reject("returns", "copying", true, 2);
    reject("returns", "plain", false, 4);
    check_on(
        broker(),
        "~ topic trim returns --to 1 -y
         group redrive nobody -y
         group redrive plain --dry-run
         group redrive plain -q
         group redrive plain -y -q -o tsv
         group redrive plain -y -o tsv
         group redrive copying -y -o tsv",
        expect![[r#"
            $ kq group redrive nobody -y
            ! error: group nobody has no dead-letter topic
            !   hint:  the group config errors.deadletterqueue.topic.name names it; see `kq config get group nobody`
            exit 1
            $ kq group redrive plain --dry-run
            TOPIC    RECORDS  WITHOUT-HEADERS  DUPLICATES  LOST  RESULT
            returns  1        0                0           1     planned
            ! Plan for the cluster at BROKER
            ! warning: every group that reads returns receives the 1 record(s) again
            ! warning: 1 record(s) cannot be sent, because they are gone and their dead letters have no copy: returns-0 at offset 0
            exit 0
            $ kq group redrive plain -q
            ! error: send 1 record(s) from dlq.returns again: cannot ask for confirmation without a terminal
            !   hint:  add -y to proceed without confirmation
            exit 2
            $ kq group redrive plain -y -q -o tsv
            returns	1	0	0	1	sent	0
            exit 0
            $ kq group redrive plain -y -o tsv
            ! dlq.returns has no new dead letters of group plain
            exit 0
            $ kq group redrive copying -y -o tsv
            returns	2	1	0	0	sent	0
            ! warning: every group that reads returns receives the 2 record(s) again
            exit 0
        "#]],
    );
    expect![[r#"
        k/kept/trace=1,__dlq.redrive.topic=returns,__dlq.redrive.partition=0,__dlq.redrive.offset=1,__dlq.redrive.group=plain
        k/gone/__dlq.redrive.topic=returns,__dlq.redrive.partition=0,__dlq.redrive.offset=0,__dlq.redrive.group=copying
        k/kept/trace=1,__dlq.redrive.topic=returns,__dlq.redrive.partition=0,__dlq.redrive.offset=1,__dlq.redrive.group=copying
    "#]]
    .assert_eq(&read("returns", 2, "%k/%s/%h"));
}

#[test]
fn an_interrupted_redrive_continues_without_a_gap_or_a_repeat() {
    create_dead_letter_topic("dlq.resumed");
    fill("resumed", 1, 250);
    // This record does not compress to the limit below, so the run fails in the middle of its second round.
    let numbers: Vec<String> = (1..2000_u64).map(|number| (number.pow(5) % 1_000_003).to_string()).collect();
    run_with_stdin(broker(), "console-producer -t resumed -q", &format!("{}\nlast\n", numbers.concat()));
    let originals = read("resumed", 0, "%s");
    reject("resumed", "resumed", false, 252);
    run(broker(), "config set topic resumed max.message.bytes=3000");
    let failed = command(broker(), "group redrive resumed -y").output().expect("run kq");
    assert_eq!(failed.status.code(), Some(1), "{failed:?}");
    assert_eq!(read("resumed", 252, "%s").lines().count(), 250);

    run(broker(), "config set topic resumed max.message.bytes=1000000");
    // A selection repeats nothing of the interrupted run, and leaves its positions to the next full one.
    let selected = run(broker(), "group redrive resumed --letter 0:249,0:250 -y -o tsv");
    assert_eq!(selected, "resumed\t1\t0\t1\t0\tsent\t0\n");
    assert_eq!(run(broker(), "group redrive resumed -y -o tsv"), "resumed\t1\t0\t51\t0\tsent\t0\n");
    assert_eq!(read("resumed", 252, "%s"), originals);
    let groups = run(broker(), "group list -o tsv");
    assert!(groups.contains("kq-redrive.resumed") && !groups.contains("kq-redrive-pending.resumed"), "{groups}");
}

#[test]
fn a_selected_dead_letter_is_sent_once_and_the_others_stay() {
    create_dead_letter_topic("dlq.picked");
    fill("picked", 1, 3);
    reject("picked", "picked", false, 3);
    for (letters, error) in [("0:1,0:3", "no dead letter of group picked at 0:3"), ("1", "PARTITION:OFFSET")] {
        let output =
            command(broker(), &format!("group redrive picked -y --letter {letters}")).output().expect("run kq");
        assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains(error), "{output:?}");
    }
    let steps =
        [("--letter 0:1", "1\n"), ("--letter 0:1,0:2", "1\n2\n"), ("", "1\n2\n0\n"), ("--letter 0:0", "1\n2\n0\n")];
    for (flags, expected) in steps {
        run(broker(), &format!("group redrive picked -y {flags}"));
        assert_eq!(read("picked", 3, "%s"), expected, "{flags}");
    }
    assert!(!run(broker(), "group list -o tsv").contains("kq-redrive-sent.picked"));
}

#[test]
fn a_dead_letter_that_the_cluster_does_not_confirm_is_sent_only_on_request() {
    create_dead_letter_topic("dlq.forged");
    run(broker(), "topic create forged-other -p 1 --wait -q");
    fill("forged", 1, 1);
    reject("forged", "forged", true, 1);
    let forge = |topic: &str, offset: i64| {
        let fields =
            [format!("topic={topic}"), format!("offset={offset}"), "partition=0".into(), "group=forged".into()];
        let headers = fields.map(|field| format!("-H __dlq.errors.{field}")).join(" ");
        run_with_stdin(broker(), &format!("console-producer -t dlq.forged {headers} -q"), "invented\n");
    };
    let refusal = |flags: &str| {
        let output = command(broker(), &format!("group redrive forged {flags}")).output().expect("run kq");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    forge("forged-other", 0);
    assert!(refusal("-y").contains("forged-other-0 at offset 0, but group forged has no start offset"));
    assert!(refusal("-y --topic forged").contains("has no start offset"));
    assert_eq!(read("forged", 0, "%s") + &read("forged-other", 0, "%s"), "0\n");
    run(broker(), "group redrive forged -y --topic forged-other");
    for offset in [0, 1000, -1] {
        forge("forged", offset);
        assert!(refusal("-y").contains("its copy does not match the topic"), "{offset}");
        run(broker(), "group redrive forged -y --skip-unconfirmed");
    }
    assert_eq!(read("forged", 0, "%s") + &read("forged-other", 0, "%s"), "0\n0\ninvented\n");
}

#[test]
fn a_suggested_command_quotes_the_name_of_the_group() {
    let output = command(broker(), "group redrive -y").arg("a;touch b").output().expect("run kq");
    assert!(String::from_utf8_lossy(&output.stderr).contains("`kq config get group 'a;touch b'`"), "{output:?}");
}

#[test]
fn a_later_record_at_the_offset_of_a_dead_letter_is_not_sent() {
    create_dead_letter_topic("dlq.reborn");
    fill("reborn", 1, 1);
    reject("reborn", "reborn", false, 1);
    run(broker(), "topic delete reborn -y");
    fill("reborn", 1, 1);
    let selected =
        command(broker(), "group redrive reborn --topic reborn --letter 0:0 -y -o tsv").output().expect("run kq");
    assert_eq!(selected.status.code(), Some(1), "{selected:?}");
    assert!(String::from_utf8_lossy(&selected.stdout).contains("\tlost\t"), "{selected:?}");
    run(broker(), "group redrive reborn --topic reborn -y");
    assert_eq!(read("reborn", 0, "%o"), "0\n");
}

#[test]
fn a_record_whose_key_has_a_newer_value_waits_for_the_flag() {
    create_dead_letter_topic("dlq.latest");
    run(broker(), "topic create latest -p 1 -c cleanup.policy=compact --wait -q");
    run_with_stdin(broker(), "console-producer -t latest --key a -q", "old\n");
    run_with_stdin(broker(), "console-producer -t latest --key b -q", "only\n");
    reject("latest", "latest", true, 2);
    run_with_stdin(broker(), "console-producer -t latest --key a -q", "new\n");
    for (flags, expected) in
        [("--letter 0:0", ""), ("", "b/only\n"), ("", "b/only\n"), ("--allow-data-loss", "b/only\na/old\n")]
    {
        run(broker(), &format!("group redrive latest -y {flags}"));
        assert_eq!(read("latest", 3, "%k/%s"), expected, "{flags}");
    }
    assert_eq!(run(broker(), "group redrive latest -y --allow-data-loss -o tsv"), "");
}
