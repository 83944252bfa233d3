//! `kq topic`: identical output on kqd and Apache Kafka.

use crate::transcript::{check, check_kqd};
use expect_test::expect;

#[test]
fn create_describe_delete() {
    check(
        "topic create life -p 3 -c retention.ms=3600000 --wait
         topic create life
         topic create life --if-not-exists -o tsv
         topic create life life2 --wait -q
         topic list -r 'life.*'
         topic list -r 'life.*' -d -o json
         topic describe life --section partitions
         topic describe life life2 --section offsets
         topic delete life
         topic delete life life2 -y
         topic delete life -y
         topic delete life -y --if-exists
         topic list -r 'life.*' -o yaml",
        expect![[r#"
            $ kq topic create life -p 3 -c retention.ms=3600000 --wait
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            life   3           1                   created
            exit 0
            $ kq topic create life
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            life   -           -                   TOPIC_ALREADY_EXISTS
            ! error: topic life: Topic 'life' already exists.
            !   hint:  add --if-not-exists to ignore existing topics
            exit 1
            $ kq topic create life --if-not-exists -o tsv
            life			exists	
            exit 0
            $ kq topic create life life2 --wait -q
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            life   -           -                   TOPIC_ALREADY_EXISTS
            life2  1           1                   created
            ! error: 1 of 2 failed: topic life: Topic 'life' already exists.
            !   hint:  add --if-not-exists to ignore existing topics
            exit 1
            $ kq topic list -r 'life.*'
            TOPIC  PARTITIONS  REPLICATION-FACTOR
            life   3           1
            life2  1           1
            exit 0
            $ kq topic list -r 'life.*' -d -o json
            {
              "kq": 1,
              "command": "topic.list",
              "data": [
                {
                  "topic": "life",
                  "partitions": 3,
                  "replication_factor": 1,
                  "under_replicated": 0,
                  "leaderless": 0,
                  "internal": false,
                  "id": "THE-22-LETTERS-OF-A-ID",
                  "leader_size_bytes": 0
                },
                {
                  "topic": "life2",
                  "partitions": 1,
                  "replication_factor": 1,
                  "under_replicated": 0,
                  "leaderless": 0,
                  "internal": false,
                  "id": "THE-22-LETTERS-OF-A-ID",
                  "leader_size_bytes": 0
                }
              ]
            }
            exit 0
            $ kq topic describe life --section partitions
            PARTITIONS
            ==========
            TOPIC  PARTITION  LEADER  EPOCH  REPLICAS  ISR  ELR  OFFLINE  HEALTH
            life   0          1       0      1         1    -    -        ok
            life   1          1       0      1         1    -    -        ok
            life   2          1       0      1         1    -    -        ok
            exit 0
            $ kq topic describe life life2 --section offsets
            OFFSETS
            =======
            TOPIC  PARTITION  START  END
            life   0          0      0
            life   1          0      0
            life   2          0      0
            life2  0          0      0
            exit 0
            $ kq topic delete life
            ! error: delete topic life with all records: cannot ask for confirmation without a terminal
            !   hint:  add -y to proceed without confirmation
            exit 2
            $ kq topic delete life life2 -y
            TOPIC  RESULT
            life   deleted
            life2  deleted
            exit 0
            $ kq topic delete life -y
            TOPIC  RESULT
            life   UNKNOWN_TOPIC_OR_PARTITION
            ! error: topic life: no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)
            !   hint:  add --if-exists to ignore missing topics
            exit 1
            $ kq topic delete life -y --if-exists
            TOPIC  RESULT
            life   absent
            exit 0
            $ kq topic list -r 'life.*' -o yaml
            kq: 1
            command: topic.list
            data: []
            exit 0
        "#]],
    );
}

#[test]
fn a_refusal_shows_the_error_message_of_the_broker() {
    check(
        "topic create a/b
         topic create refused -c no.such=1
         topic create refused -c retention.ms=soon -o json
         topic create refused --replica-assignment 1:x
         topic describe refused
         topic offsets refused
         topic alter refused --set retention.ms=1",
        expect![[r#"
            $ kq topic create a/b
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            a/b    -           -                   INVALID_TOPIC_EXCEPTION
            ! error: topic a/b: Topic name is invalid: 'a/b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'
            exit 1
            $ kq topic create refused -c no.such=1
            TOPIC    PARTITIONS  REPLICATION-FACTOR  RESULT
            refused  -           -                   INVALID_CONFIG
            ! error: topic refused: Unknown topic config name: no.such
            exit 1
            $ kq topic create refused -c retention.ms=soon -o json
            {
              "kq": 1,
              "command": "topic.create",
              "data": [
                {
                  "topic": "refused",
                  "partitions": null,
                  "replication_factor": null,
                  "result": "INVALID_CONFIG",
                  "id": null
                }
              ],
              "error": {
                "code": "INVALID_CONFIG",
                "message": "topic refused: Invalid value soon for configuration retention.ms: Not a number of type LONG",
                "cause": [],
                "hint": null
              }
            }
            ! error: topic refused: Invalid value soon for configuration retention.ms: Not a number of type LONG
            exit 1
            $ kq topic create refused --replica-assignment 1:x
            ! error: --replica-assignment 1:x: expected broker ids such as 1:2,2:3
            exit 2
            $ kq topic describe refused
            ! error: topic refused: no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)
            !   hint:  run `kq topic list` to see the existing topics
            exit 1
            $ kq topic offsets refused
            ! error: topic refused: no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)
            !   hint:  run `kq topic list` to see the existing topics
            exit 1
            $ kq topic alter refused --set retention.ms=1
            ! error: topic refused: no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)
            !   hint:  run `kq topic list` to see the existing topics
            exit 1
        "#]],
    );
}

#[test]
fn a_dry_run_changes_nothing() {
    check(
        "topic create dry -p 2 --dry-run
         topic list -r dry
         topic create dry -p 2 --wait -q
         topic alter dry --partitions 4 --dry-run
         topic delete dry --dry-run
         topic list -r dry -o tsv
         topic delete dry -y",
        expect![[r#"
            $ kq topic create dry -p 2 --dry-run
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            dry    2           1                   valid
            ! Plan for the cluster at BROKER
            exit 0
            $ kq topic list -r dry
            TOPIC  PARTITIONS  REPLICATION-FACTOR
            ! no topic matches
            exit 0
            $ kq topic create dry -p 2 --wait -q
            TOPIC  PARTITIONS  REPLICATION-FACTOR  RESULT
            dry    2           1                   created
            exit 0
            $ kq topic alter dry --partitions 4 --dry-run
            TOPIC  RESULT
            dry    valid
            ! Plan for the cluster at BROKER
            exit 0
            $ kq topic delete dry --dry-run
            TOPIC  RESULT
            dry    exists
            ! Plan for the cluster at BROKER
            exit 0
            $ kq topic list -r dry -o tsv
            dry	2	1	0	0	false	THE-22-LETTERS-OF-A-ID	0
            exit 0
            $ kq topic delete dry -y
            TOPIC  RESULT
            dry    deleted
            exit 0
        "#]],
    );
}

#[test]
fn alter_and_trim() {
    check(
        "topic create change -p 2 --wait -q
         topic alter change --set retention.ms=1000 --set cleanup.policy=compact
         config get topic change retention.ms cleanup.policy
         topic trim change --to end -y -p 0
         topic alter change --append cleanup.policy=delete
         topic alter change --subtract cleanup.policy=compact
         config get topic change cleanup.policy
         topic alter change --partitions 3
         topic alter change --partitions 2
         topic alter change --add-partitions 1
         topic list -r change
         topic trim change --to 5 -y
         topic trim change --to end -p 1 -y
         topic trim change --to end -p 9 -y
         topic trim change --to end
         topic delete change -y",
        expect![[r#"
            $ kq topic create change -p 2 --wait -q
            TOPIC   PARTITIONS  REPLICATION-FACTOR  RESULT
            change  2           1                   created
            exit 0
            $ kq topic alter change --set retention.ms=1000 --set cleanup.policy=compact
            TOPIC   RESULT
            change  altered
            exit 0
            $ kq config get topic change retention.ms cleanup.policy
            NAME            VALUE    SOURCE
            cleanup.policy  compact  DYNAMIC_TOPIC_CONFIG
            retention.ms    1000     DYNAMIC_TOPIC_CONFIG
            exit 0
            $ kq topic trim change --to end -y -p 0
            PARTITION  START  RESULT
            0          -      POLICY_VIOLATION
            ! error: topic change, partition 0: the request violates a policy (POLICY_VIOLATION)
            !   hint:  only topics whose cleanup.policy includes delete can be trimmed, unless they have deletion.protection.enable
            exit 1
            $ kq topic alter change --append cleanup.policy=delete
            TOPIC   RESULT
            change  altered
            exit 0
            $ kq topic alter change --subtract cleanup.policy=compact
            TOPIC   RESULT
            change  altered
            exit 0
            $ kq config get topic change cleanup.policy
            NAME            VALUE   SOURCE
            cleanup.policy  delete  DYNAMIC_TOPIC_CONFIG
            exit 0
            $ kq topic alter change --partitions 3
            TOPIC   RESULT
            change  altered
            exit 0
            $ kq topic alter change --partitions 2
            TOPIC   RESULT
            change  INVALID_PARTITIONS
            ! error: topic change: The topic change currently has 3 partition(s); 2 would not be an increase.
            exit 1
            $ kq topic alter change --add-partitions 1
            TOPIC   RESULT
            change  altered
            exit 0
            $ kq topic list -r change
            TOPIC   PARTITIONS  REPLICATION-FACTOR
            change  4           1
            exit 0
            $ kq topic trim change --to 5 -y
            PARTITION  START  RESULT
            0          -      OFFSET_OUT_OF_RANGE
            1          -      OFFSET_OUT_OF_RANGE
            2          -      OFFSET_OUT_OF_RANGE
            3          -      OFFSET_OUT_OF_RANGE
            ! error: 4 of 4 failed: topic change, partition 0: the offset is out of range (OFFSET_OUT_OF_RANGE); topic change, partition 1: the offset is out of range (OFFSET_OUT_OF_RANGE); topic change, partition 2: the offset is out of range (OFFSET_OUT_OF_RANGE); topic change, partition 3: the offset is out of range (OFFSET_OUT_OF_RANGE)
            !   hint:  run `kq topic offsets` to see the valid offsets
            exit 1
            $ kq topic trim change --to end -p 1 -y
            PARTITION  START  RESULT
            1          0      trimmed
            exit 0
            $ kq topic trim change --to end -p 9 -y
            ! error: topic change has no partition 9
            !   hint:  the topic has 4 partition(s), numbered 0 to 3
            exit 1
            $ kq topic trim change --to end
            ! error: delete the records of topic change below end in 4 partition(s): cannot ask for confirmation without a terminal
            !   hint:  add -y to proceed without confirmation
            exit 2
            $ kq topic delete change -y
            TOPIC   RESULT
            change  deleted
            exit 0
        "#]],
    );
}

#[test]
fn offsets_by_time() {
    check(
        "~ topic create times --wait
         ~ bench produce -t times --num-records 1000 --record-size 10 --batch-size 1000
         topic offsets times --time max -o schema
         topic offsets times
         topic offsets times --time earliest
         topic offsets times --time latest
         topic offsets times --time @2000-01-01 -o json
         topic offsets times --time @2100-01-01
         topic trim times --to 400 -y
         topic offsets times -o tsv
         topic trim times --to @2100-01-01 --dry-run
         ~ topic delete times -y",
        expect![[r#"
            $ kq topic offsets times --time max -o schema
            partition  integer: partition index
            offset     integer or null: the offset found
            timestamp  string or null: timestamp of that record
            exit 0
            $ kq topic offsets times
            PARTITION  START  END   OFFSETS
            0          0      1000  1000
            exit 0
            $ kq topic offsets times --time earliest
            PARTITION  OFFSET  TIMESTAMP
            0          0       -
            exit 0
            $ kq topic offsets times --time latest
            PARTITION  OFFSET  TIMESTAMP
            0          1000    -
            exit 0
            $ kq topic offsets times --time @2000-01-01 -o json
            {
              "kq": 1,
              "command": "topic.offsets",
              "data": [
                {
                  "partition": 0,
                  "offset": 0,
                  "timestamp": "2026-01-02T03:04:05.678Z"
                }
              ]
            }
            exit 0
            $ kq topic offsets times --time @2100-01-01
            PARTITION  OFFSET  TIMESTAMP
            0          -       -
            exit 0
            $ kq topic trim times --to 400 -y
            PARTITION  START  RESULT
            0          400    trimmed
            exit 0
            $ kq topic offsets times -o tsv
            0	400	1000	600
            exit 0
            $ kq topic trim times --to @2100-01-01 --dry-run
            PARTITION  START  RESULT
            0          1000   valid
            ! Plan for the cluster at BROKER
            ! warning: the time is in the future, so even the newest records are deleted
            exit 0
        "#]],
    );
}

#[test]
fn every_output_has_a_schema() {
    check_kqd(
        "topic list -o schema
         topic describe -o schema --section summary,size
         broker list -o schema",
        expect![[r#"
            $ kq topic list -o schema
            topic               string: topic name
            partitions          integer: number of partitions
            replication_factor  integer: number of replicas of partition 0
            under_replicated    integer: partitions with out-of-sync replicas
            leaderless          integer: partitions without a leader
            internal            boolean: whether this is an internal topic
            id                  string: topic id, which never changes
            leader_size_bytes   integer or null: size on the leaders' disks
            exit 0
            $ kq topic describe -o schema --section summary,size
            summary:
            topic               string: topic name
            id                  string: topic id, which never changes
            partitions          integer: number of partitions
            replication_factor  integer: number of replicas of partition 0
            internal            boolean: whether this is an internal topic
            durability          string: what acks=all guarantees: on disk, or in the page cache
            flush_replicas      string or null: the in-sync replicas that flush: all, or all-but-one
            size:
            topic      string: topic name
            partition  integer: partition index
            broker     integer: id of the broker that hosts the replica
            bytes      integer: size on disk
            log_dir    string: path of the log directory
            exit 0
            $ kq broker list -o schema
            id           integer: broker id
            host         string: advertised host
            port         integer: advertised port
            rack         string or null: rack
            leaders      integer: number of partitions led
            replicas     integer: number of replicas hosted
            out_of_sync  integer: number of hosted replicas outside the ISR
            state        string: up, or fenced (registered but not heartbeating; leads no partitions)
            controller   boolean: reported as the controller (KRaft clusters may report any broker)
            demoted      string or null: manual, leave-isrs or automatic, if the broker is elected last
            exit 0
        "#]],
    );
}

#[test]
fn describe_shows_the_durability() {
    check_kqd(
        "topic create promise -q
         topic create careless -c flush.messages=9223372036854775807 -q
         topic describe promise careless --section summary,configs
         topic describe promise careless -o tsv
         topic delete promise careless -y -q",
        expect![[r#"
            $ kq topic create promise -q
            TOPIC    PARTITIONS  REPLICATION-FACTOR  RESULT
            promise  1           1                   created
            exit 0
            $ kq topic create careless -c flush.messages=9223372036854775807 -q
            TOPIC     PARTITIONS  REPLICATION-FACTOR  RESULT
            careless  1           1                   created
            exit 0
            $ kq topic describe promise careless --section summary,configs
            SUMMARY
            =======
            TOPIC     ID                      PARTITIONS  REPLICATION-FACTOR  DURABILITY
            promise   THE-22-LETTERS-OF-A-ID  1           1                   acks=all: on disk (group commit)
            careless  THE-22-LETTERS-OF-A-ID  1           1                   acks=all: page cache

            CONFIGS
            =======
            TOPIC     NAME            VALUE                SOURCE
            promise   segment.bytes   1048576              STATIC_BROKER_CONFIG
            careless  flush.messages  9223372036854775807  DYNAMIC_TOPIC_CONFIG
            careless  segment.bytes   1048576              STATIC_BROKER_CONFIG
            exit 0
            $ kq topic describe promise careless -o tsv
            Topic: promise	TopicId: THE-22-LETTERS-OF-A-ID	PartitionCount: 1	ReplicationFactor: 1	Configs: segment.bytes=1048576
            	Topic: promise	Partition: 0	Leader: 1	Replicas: 1	Isr: 1	Elr: 	LastKnownElr: 
            Topic: careless	TopicId: THE-22-LETTERS-OF-A-ID	PartitionCount: 1	ReplicationFactor: 1	Configs: flush.messages=9223372036854775807,segment.bytes=1048576
            	Topic: careless	Partition: 0	Leader: 1	Replicas: 1	Isr: 1	Elr: 	LastKnownElr: 
            exit 0
            $ kq topic delete promise careless -y -q
            TOPIC     RESULT
            promise   deleted
            careless  deleted
            exit 0
        "#]],
    );
}
