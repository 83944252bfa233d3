//! `kq config`, `kq feature` and `kq broker`.

use crate::broker::{brokers, start_kqd};
use crate::transcript::{check, check_on, kq};
use expect_test::expect;

#[test]
fn features_of_the_cluster() {
    // The downgrade would disable the consumer protocol for other tests on the shared kqd.
    check_on(
        &start_kqd("features", &[]),
        "feature list
         feature downgrade group.version=0 --dry-run
         feature downgrade group.version=0
         feature downgrade group.version=0 -y
         feature list -o tsv
         feature upgrade
         feature upgrade
         feature upgrade group.version=7
         feature upgrade group.version
         feature downgrade eligible.leader.replicas.version=0 -y",
        expect![[r#"
            $ kq feature list
            FEATURE                           LEVEL  MIN  MAX
            eligible.leader.replicas.version  1      1    1
            group.version                     1      0    1
            kraft.version                     1      1    1
            metadata.version                  33     7    33
            share.version                     2      0    2
            streams.version                   1      0    1
            transaction.version               2      0    2
            exit 0
            $ kq feature downgrade group.version=0 --dry-run
            FEATURE        BEFORE  AFTER  RESULT
            group.version  1       0      valid
            ! Plan for the cluster at BROKER
            exit 0
            $ kq feature downgrade group.version=0
            ! error: downgrade group.version for the whole cluster: cannot ask for confirmation without a terminal
            !   hint:  add -y to proceed without confirmation
            exit 2
            $ kq feature downgrade group.version=0 -y
            FEATURE        BEFORE  AFTER  RESULT
            group.version  1       0      changed
            exit 0
            $ kq feature list -o tsv
            eligible.leader.replicas.version	1	1	1
            group.version	0	0	1
            kraft.version	1	1	1
            metadata.version	33	7	33
            share.version	2	0	2
            streams.version	1	0	1
            transaction.version	2	0	2
            exit 0
            $ kq feature upgrade
            FEATURE        BEFORE  AFTER  RESULT
            group.version  0       1      changed
            exit 0
            $ kq feature upgrade
            FEATURE  BEFORE  AFTER  RESULT
            ! every feature is already at the highest level the broker supports
            exit 0
            $ kq feature upgrade group.version=7
            ! error: no features were changed: The update failed for all features since the following feature had an error: Invalid update version 7 for feature group.version. Local controller 1 only supports versions 0-1
            exit 1
            $ kq feature upgrade group.version
            ! error: feature group.version: expected NAME=VALUE
            exit 2
            $ kq feature downgrade eligible.leader.replicas.version=0 -y
            ! error: no features were changed: The update failed for all features since the following feature had an error: Invalid update version 0 for feature eligible.leader.replicas.version. Local controller 1 only supports versions 1
            exit 1
        "#]],
    );
}

#[test]
fn set_get_diff_unset() {
    check(
        "topic create tuned --wait -q
         topic create plain --wait -q
         config set topic tuned retention.ms=1000 max.message.bytes=2000
         config get topic tuned retention.ms max.message.bytes
         config get --entity topic tuned no.such
         config diff topic tuned plain
         config set topic tuned retention.ms=-7
         config set topic tuned retention.ms=5 --dry-run
         config unset topic tuned retention.ms max.message.bytes -q -o tsv
         config diff topic tuned plain
         config set broker 1 log.dirs=/elsewhere
         config get broker one
         config get broker 77
         config get topic nowhere
         topic delete tuned plain -y -q",
        expect![[r#"
            $ kq topic create tuned --wait -q
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            tuned  1           1                   created
            exit 0
            $ kq topic create plain --wait -q
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            plain  1           1                   created
            exit 0
            $ kq config set topic tuned retention.ms=1000 max.message.bytes=2000
            NAME               BEFORE     AFTER  RESULT
            retention.ms       604800000  1000   set
            max.message.bytes  1048588    2000   set
            exit 0
            $ kq config get topic tuned retention.ms max.message.bytes
            NAME               VALUE  SOURCE
            max.message.bytes  2000   DYNAMIC_TOPIC_CONFIG
            retention.ms       1000   DYNAMIC_TOPIC_CONFIG
            exit 0
            $ kq config get --entity topic tuned no.such
            ! error: topic tuned has no setting named no.such
            !   hint:  add --all to see every setting
            exit 1
            $ kq config diff topic tuned plain
            NAME               LEFT  RIGHT
            max.message.bytes  2000  1048588
            retention.ms       1000  604800000
            exit 0
            $ kq config set topic tuned retention.ms=-7
            ! error: topic tuned: Invalid value -7 for configuration retention.ms: Value must be at least -1
            exit 1
            $ kq config set topic tuned retention.ms=5 --dry-run
            NAME          BEFORE  AFTER  RESULT
            retention.ms  1000    5      valid
            ! Plan for the cluster at BROKER
            exit 0
            $ kq config unset topic tuned retention.ms max.message.bytes -q -o tsv
            retention.ms	1000		unset
            max.message.bytes	2000	1048588	unset
            exit 0
            $ kq config diff topic tuned plain
            NAME  LEFT  RIGHT
            ! no difference
            exit 0
            $ kq config set broker 1 log.dirs=/elsewhere
            ! error: broker 1: log.dirs cannot be changed while the broker is running
            !   hint:  set log.dirs in the broker's configuration file, then restart the broker
            exit 1
            $ kq config get broker one
            ! error: `one` is not a broker id
            !   hint:  see `kq broker list`
            exit 2
            $ kq config get broker 77
            ! error: broker 77 is not part of the cluster
            !   hint:  see `kq broker list`
            exit 1
            $ kq config get topic nowhere
            ! error: topic nowhere: no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)
            exit 1
            $ kq topic delete tuned plain -y -q
            TOPIC  RESULT
            tuned  deleted
            plain  deleted
            exit 0
        "#]],
    );
}

#[test]
fn brokers_and_their_directories() {
    for broker in brokers() {
        let run = |line: &str| {
            let mut command = kq("none");
            let output =
                command.env("KQ_BOOTSTRAP_SERVER", &broker.address).args(line.split_whitespace()).output().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            String::from_utf8(output.stdout).unwrap()
        };
        run("topic create carried -p 2 --wait");
        let list = run("broker list -o tsv");
        assert!(list.starts_with(&format!("1\t{}\t", broker.address.replace(':', "\t"))), "{list}");
        let dirs = run("broker logdirs -o tsv");
        assert!(dirs.starts_with(&format!("1\t{}", broker.data)) && dirs.contains("\tonline\t"), "{dirs}");
        let topics = run("broker logdirs --by topic -o tsv");
        assert!(topics.contains("carried\t2\t0\n"), "{}: {topics}", broker.name);
        assert!(run("broker logdirs 1 --by partition -o tsv").contains("1\tcarried\t1\t0\t"));
        let value: serde_json::Value = serde_json::from_str(&run("broker describe 1 -o json")).unwrap();
        let dir = value["data"]["logdirs"][0]["log_dir"].as_str().unwrap_or_default();
        assert!(dir.starts_with(&broker.data), "{dir}");
        assert!(run("broker api-versions -o tsv").contains("18\tApiVersions\t0\t5\t5\n"));
        run("topic delete carried -y");
    }
    check(
        "broker describe 99",
        expect![[r#"
        $ kq broker describe 99
        ! error: broker 99 is not part of the cluster
        !   hint:  see `kq broker list`
        exit 1
    "#]],
    );
}

#[test]
fn a_cluster_setting_takes_effect_at_once() {
    // Other tests on the shared kqd would see the setting in their topics.
    check_on(
        &start_kqd("cluster-setting", &[]),
        "config set cluster log.cleaner.delete.retention.ms=7200000
         config get cluster
         config get broker 1 log.cleaner.delete.retention.ms
         config unset cluster log.cleaner.delete.retention.ms",
        expect![[r#"
            $ kq config set cluster log.cleaner.delete.retention.ms=7200000
            NAME                             BEFORE  AFTER    RESULT
            log.cleaner.delete.retention.ms  -       7200000  set
            exit 0
            $ kq config get cluster
            NAME                             VALUE    SOURCE
            log.cleaner.delete.retention.ms  7200000  DYNAMIC_DEFAULT_BROKER_CONFIG
            exit 0
            $ kq config get broker 1 log.cleaner.delete.retention.ms
            NAME                             VALUE    SOURCE
            log.cleaner.delete.retention.ms  7200000  DYNAMIC_DEFAULT_BROKER_CONFIG
            exit 0
            $ kq config unset cluster log.cleaner.delete.retention.ms
            NAME                             BEFORE   AFTER  RESULT
            log.cleaner.delete.retention.ms  7200000  -      unset
            exit 0
        "#]],
    );
}

#[test]
fn a_secret_is_not_printed_when_it_is_set() {
    let broker = start_kqd("secret-setting", &[]);
    let setting = r#"listener.name.plaintext.plain.sasl.jaas.config=x required password="hidden";"#;
    let output = kq("none").args(["config", "set", "-b", &broker.address, "broker", "1", setting]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(printed.contains("sasl.jaas.config") && !printed.contains("hidden"), "{printed}");
}
