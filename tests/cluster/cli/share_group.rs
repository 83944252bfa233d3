//! `kq group` on share groups.

use crate::broker::{Broker, brokers, start_kqd};
use crate::group::{TIMEOUT, command, run, run_with_stdin};
use crate::transcript::check_on;
use expect_test::expect;
use rustix::process::{Pid, Signal, kill_process};
use std::process::Stdio;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// A separate kqd, because the first share group changes the feature levels, which other tests print.
fn kqd() -> &'static Broker {
    static KQD: OnceLock<Broker> = OnceLock::new();
    let settings = ["offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2"];
    KQD.get_or_init(|| start_kqd("share-group", &settings))
}

#[test]
fn start_offsets_are_set_copied_and_deleted() {
    check_start_offsets(kqd());
    brokers().into_iter().filter(|broker| broker.name == "kafka").for_each(check_start_offsets);
}

fn check_start_offsets(broker: &Broker) {
    check_on(
        broker,
        "~ topic create chores -p 2 --wait -q
         '1\\n2\\n3\\n' | console-producer -t chores -p 0 -q
         ~ config set group crew share.delivery.count.limit=3 share.auto.offset.reset=earliest
         group seek crew --share --to earliest --topic chores -y -o tsv
         group seek crew --to +1 --topic chores:0 -y -o tsv
         group describe crew
         group lag crew --max-lag 1 -o tsv
         ~ group copy crew crew-copy
         group seek crew-copy --share --to latest -o tsv -q
         group seek crew-reader --to group:crew -y -o tsv
         group seek crew-reader --share --to earliest
         group delete-offsets crew --topic chores:0 -y
         group delete-offsets crew --topic chores -y -o tsv
         group delete-offsets crew --topic chores -y
         group delete crew crew-copy crew-reader -y -o tsv
         ~ topic delete chores -y -q",
        expect![[r#"
            $ kq '1\n2\n3\n' | console-producer -t chores -p 0 -q
            exit 0
            $ kq group seek crew --share --to earliest --topic chores -y -o tsv
            crew	chores	0		0	moved
            crew	chores	1		0	moved
            ! Set share.isolation.level=read_committed for the new group crew
            exit 0
            $ kq group seek crew --to +1 --topic chores:0 -y -o tsv
            crew	chores	0	0	1	moved
            exit 0
            $ kq group describe crew
            GROUP  TOPIC   PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG  CONSUMER-ID  HOST  CLIENT-ID
            crew   chores  0          1               3               2    -            -     -
            crew   chores  1          0               0               0    -            -     -
            ! group crew has no active members
            exit 0
            $ kq group lag crew --max-lag 1 -o tsv
            crew	Empty	0	2	2	2	0
            ! error: group crew is 2 records behind (limit 1)
            !   hint:  run `kq group describe --only-lag` to see which partitions lag
            exit 10
            $ kq group seek crew-copy --share --to latest -o tsv -q
            crew-copy	chores	0	1	3	planned
            crew-copy	chores	1	0	0	planned
            exit 0
            $ kq group seek crew-reader --to group:crew -y -o tsv
            crew-reader	chores	0		1	moved
            crew-reader	chores	1		0	moved
            exit 0
            $ kq group seek crew-reader --share --to earliest
            ! Plan for the cluster at BROKER
            ! error: group crew-reader is not a share group
            !   hint:  leave out --share, or choose another group id
            exit 1
            $ kq group delete-offsets crew --topic chores:0 -y
            ! error: crew is a share group, whose offsets are deleted by topic
            !   hint:  leave out the partitions, or reset them with `kq group seek`
            exit 2
            $ kq group delete-offsets crew --topic chores -y -o tsv
            chores	0	1	deleted
            chores	1	0	deleted
            exit 0
            $ kq group delete-offsets crew --topic chores -y
            ! error: group crew has no start offsets for topic chores
            !   hint:  run `kq group describe` to see the start offsets
            exit 1
            $ kq group delete crew crew-copy crew-reader -y -o tsv
            crew	deleted
            crew-copy	deleted
            crew-reader	deleted
            exit 0
        "#]],
    );
}

#[test]
fn a_group_with_a_member_is_shown_and_cannot_be_changed() {
    let broker = kqd();
    run(broker, "topic create tickets -p 1 --wait -q");
    run_with_stdin(broker, "console-producer -t tickets -q", "1\n2\n3\n");
    run(broker, "group seek desk --share --to earliest --topic tickets -y");
    let mut consumer =
        command(broker, "console-consumer -t tickets --queue desk -q").stdout(Stdio::null()).spawn().expect("run kq");
    let deadline = Instant::now() + TIMEOUT;
    let mut lag = String::new();
    while lag != "desk\ttickets\t1\t1\t0\t0\t0\n" && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
        lag = run(broker, "group lag desk --by topic -o tsv");
    }
    let listed = run(broker, "group list --type share -o tsv");
    let changes = ["seek desk --to earliest", "delete-offsets desk --topic tickets", "delete desk"]
        .map(|change| command(broker, &format!("group {change} -y -o json")).output().expect("run kq"));
    kill_process(Pid::from_child(&consumer), Signal::INT).expect("interrupt the consumer");
    consumer.wait().expect("wait for the consumer");

    assert_eq!(lag, "desk\ttickets\t1\t1\t0\t0\t0\n");
    assert!(listed.contains("desk\tShare\tshare\tStable\t"), "{listed}");
    for output in changes {
        assert!(String::from_utf8_lossy(&output.stdout).contains("NON_EMPTY_GROUP"), "{output:?}");
    }
    run(broker, "topic delete tickets -y -q");
}
