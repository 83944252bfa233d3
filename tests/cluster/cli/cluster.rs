//! Health, reassignments and leader elections with a single broker. See `playground.rs` for several brokers.

use crate::broker::brokers;
use crate::transcript::{check, kq};
use expect_test::expect;

#[test]
fn a_fully_replicated_cluster_is_healthy() {
    for broker in brokers() {
        let output = kq("none").args(["cluster", "health", "-o", "json", "-b", &broker.address]).output().unwrap();
        let health: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let summary = &health["data"]["summary"][0];
        assert_eq!(output.status.code(), Some(0), "{health}");
        assert_eq!((&summary["health"], &summary["controller"]), (&"healthy".into(), &1.into()), "{health}");
        assert_eq!((&summary["brokers"], &summary["leaderless"]), (&1.into(), &0.into()), "{health}");
    }
}

#[test]
fn moves_and_elections_show_their_plan() {
    check(
        "~ topic create stays -p 2 --wait
         topic move stays --brokers 1
         topic move stays --brokers 1 -y
         topic move stays -p 1:1,7
         topic move stays -p 7:1
         topic move stays --brokers 7
         topic move nowhere --brokers 1
         topic move stays
         topic move stays -p 1:1,1
         topic move --plan /nowhere
         topic elect-leaders stays
         topic elect-leaders stays -p 1 --type unclean
         topic elect-leaders nowhere
         topic elect-leaders stays -p 7
         broker decommission 99
         ~ topic delete stays -y",
        expect![[r#"
            $ kq topic move stays --brokers 1
            TOPIC  PARTITION  REPLICAS  TARGET  RESULT
            stays  0          1         1       same
            stays  1          1         1       same
            ! Plan for the cluster at BROKER
            ! dry run: nothing was changed; add -y (or --execute) to run the plan
            exit 0
            $ kq topic move stays --brokers 1 -y
            TOPIC  PARTITION  REPLICAS  TARGET  RESULT
            stays  0          1         1       same
            stays  1          1         1       same
            exit 0
            $ kq topic move stays -p 1:1,7
            ! Plan for the cluster at BROKER
            ! error: broker 7 does not exist or is down
            !   hint:  see `kq broker list`
            exit 2
            $ kq topic move stays -p 7:1
            ! Plan for the cluster at BROKER
            ! error: topic stays has no partition 7
            exit 2
            $ kq topic move stays --brokers 7
            ! Plan for the cluster at BROKER
            ! error: broker 7 does not exist or is down
            !   hint:  see `kq broker list`
            exit 2
            $ kq topic move nowhere --brokers 1
            ! Plan for the cluster at BROKER
            ! error: topic nowhere: no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)
            !   hint:  run `kq topic list` to see the existing topics
            exit 1
            $ kq topic move stays
            ! error: the following required arguments were not provided:
            !   <--partition <P:ID,ID…>|--brokers <ID,ID…>|--plan <FILE>|--status|--cancel>
            ! 
            ! Usage: kq topic move <--partition <P:ID,ID…>|--brokers <ID,ID…>|--plan <FILE>|--status|--cancel> <NAME>...
            ! 
            ! For more information, try '--help'.
            exit 2
            $ kq topic move stays -p 1:1,1
            ! error: invalid value '1:1,1' for '--partition <P:ID,ID…>': `1:1,1` lists a broker twice
            ! 
            ! For more information, try '--help'.
            exit 2
            $ kq topic move --plan /nowhere
            ! Plan for the cluster at BROKER
            ! error: cannot read /nowhere
            !   cause: No such file or directory (os error 2)
            exit 1
            $ kq topic elect-leaders stays
            TOPIC  PARTITION  WAS  LEADER  PREFERRED  RESULT
            stays  0          1    1       1          unneeded
            stays  1          1    1       1          unneeded
            ! every partition is led by its preferred replica
            exit 0
            $ kq topic elect-leaders stays -p 1 --type unclean
            TOPIC  PARTITION  WAS  LEADER  PREFERRED  RESULT
            stays  1          1    1       1          unneeded
            ! every partition has a leader
            exit 0
            $ kq topic elect-leaders nowhere
            ! error: topic nowhere: no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)
            !   hint:  run `kq topic list` to see the existing topics
            exit 1
            $ kq topic elect-leaders stays -p 7
            ! error: topic stays has no partition 7
            !   hint:  the topic has 2 partition(s), numbered 0 to 1
            exit 1
            $ kq broker decommission 99
            ! Plan for the cluster at BROKER
            ! error: broker 99 is not part of the cluster
            !   hint:  see `kq broker list`
            exit 1
        "#]],
    );
}

#[test]
fn decommission_status_is_empty_without_a_decommission() {
    check(
        "~ topic create only --wait
         broker decommission 1 --status
         ~ topic delete only -y",
        expect![[r#"
            $ kq broker decommission 1 --status
            TOPIC  PARTITION  REPLICAS  TARGET  RESULT
            exit 0
        "#]],
    );
}

#[test]
fn move_election_and_health_output_has_a_schema() {
    check(
        "topic move -o schema --status
         topic elect-leaders -o schema
         cluster health -o schema",
        expect![[r#"
            $ kq topic move -o schema --status
            topic      string: topic name
            partition  integer: partition index
            replicas   list of integers: current replicas, old and new
            target     list of integers: replicas after the reassignment
            adding     list of integers: replicas being added
            removing   list of integers: replicas being removed
            behind     list of integers: target replicas that are not in sync yet
            exit 0
            $ kq topic elect-leaders -o schema
            topic      string: topic name
            partition  integer: partition index
            was        integer or null: previous leader
            leader     integer or null: current leader
            preferred  integer or null: preferred leader (the first replica)
            result     string: elected, pending, unneeded, planned (--dry-run), or the Kafka error name
            exit 0
            $ kq cluster health -o schema
            summary:
            health            string: healthy or unhealthy
            controller        integer or null: id of the active controller
            brokers           integer: number of registered brokers
            fenced            list of integers: ids of registered brokers that are down
            topics            integer: number of topics, including internal ones
            partitions        integer: total number of partitions
            leaderless        integer: partitions without a leader
            under_min_isr     integer: partitions below min.insync.replicas, which reject acks=all
            under_replicated  integer: partitions with out-of-sync replicas
            moving            integer: partitions being reassigned
            reasons:
            reason  string: why the cluster is unhealthy
            warnings:
            warning  string: a problem that does not affect service yet
            exit 0
        "#]],
    );
}
