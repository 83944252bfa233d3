//! Scripted tests of one node. Each script line is a request or a storage completion, and the node's effects form the
//! transcript.
//!
//! The script runner stands in for storage, so every completion arrives exactly where the script puts it.

#[path = "../../support/node.rs"]
pub mod node;

mod script_runner;
mod security;
mod telemetry;
mod trio;

use expect_test::{Expect, expect};
use script_runner::ScriptRunner;

fn check(script: &str, expected: Expect) {
    expected.assert_eq(&ScriptRunner::default().run(script));
}

#[test]
fn acks_all_waits_for_the_disk() {
    check(
        "create t; produce t acks=all; appended t; synced t",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > appended t
            sync t-0
            > synced t
            reply 1: t-0 at 0
        "#]],
    );
}

#[test]
fn a_zero_timeout_still_waits_for_the_local_disk() {
    let script = "create t; timeout 0; produce t acks=all; time 50; appended t; synced t; delete-records t below=1; \
                 time 100; trimmed t end=1";
    let output = ScriptRunner::default().run(script);
    assert!(output.contains("reply 1: t-0 at 0\n") && output.contains("reply 2: begins at 1, ok\n"), "{output}");
}

#[test]
fn acks_one_waits_for_the_page_cache() {
    check(
        "create t; produce t acks=1; appended t; synced t",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=1
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > appended t
            sync t-0
            reply 1: t-0 at 0
            > synced t
        "#]],
    );
}

#[test]
fn one_setting_selects_page_cache_mode() {
    check(
        "create t flush.messages=9223372036854775807; produce t acks=all; appended t",
        expect![[r#"
            > create t flush.messages=9223372036854775807
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > appended t
            reply 1: t-0 at 0
        "#]],
    );
}

#[test]
fn a_duplicate_gets_the_original_offset_and_waits_for_the_same_sync() {
    check(
        "create t; produce t acks=all pid=7 seq=0; produce t acks=all pid=7 seq=0; appended t; synced t; \
         produce t acks=all pid=7 seq=0; produce t acks=all pid=7 seq=5",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all pid=7 seq=0
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > produce t acks=all pid=7 seq=0
            > appended t
            sync t-0
            > synced t
            reply 1: t-0 at 0
            reply 2: t-0 at 0
            > produce t acks=all pid=7 seq=0
            reply 3: t-0 at 0
            > produce t acks=all pid=7 seq=5
            reply 4: t-0 OUT_OF_ORDER_SEQUENCE_NUMBER (45)
        "#]],
    );
}

#[test]
fn producer_state_is_snapshotted_when_records_are_deleted() {
    check(
        "create t; produce t pid=7 seq=0; produce t pid=7 seq=1; appended t; synced t; delete-records t below=1; \
         trimmed t end=1; produce t pid=7 seq=0",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t pid=7 seq=0
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > produce t pid=7 seq=1
            append t-0 at 1
            > appended t
            sync t-0
            reply 1: t-0 at 0
            reply 2: t-0 at 1
            > synced t
            > delete-records t below=1
            producers t-0 as of 2
            trim t-0 below 1
            > trimmed t end=1
            producers t-0 as of 2
            reply 3: begins at 1, ok
            > produce t pid=7 seq=0
            reply 4: t-0 at 0
        "#]],
    );
}

#[test]
fn a_failed_append_voids_the_offsets_assigned_after_it() {
    check(
        "create t; produce t acks=all pid=7 seq=0; produce t acks=1; append-failed t; appended t; opened t end=0; \
         produce t acks=1",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all pid=7 seq=0
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > produce t acks=1
            append t-0 at 1
            > append-failed t
            Error: append to t-0 failed: no luck; reopening the log
            open t-0 anew
            reply 2: t-0 KAFKA_STORAGE_ERROR (56)
            reply 1: t-0 KAFKA_STORAGE_ERROR (56)
            > appended t
            > opened t end=0
            > produce t acks=1
            epochs t-0 [(0, 0)]
            append t-0 at 0
        "#]],
    );
}

/// A range located in a log that is deleted before the result arrives must not be read.
#[test]
fn a_fetch_does_not_read_a_topic_that_is_deleted_during_its_lookup() {
    check(
        "create t; produce t acks=all; appended t; synced t; fetch t from=0; delete t; located t bytes=100",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > appended t
            sync t-0
            > synced t
            reply 1: t-0 at 0
            > fetch t from=0
            ask where is t-0 from 0 below 1
            > delete t
            append __cluster_metadata-0 at 10
            sync __cluster_metadata-0
            delete t-0
            reply 3: deleted, ok
            > located t bytes=100
            reply 2: fetched nothing, UNKNOWN_TOPIC_OR_PARTITION (3), high watermark -1
        "#]],
    );
}

#[test]
fn a_failed_sync_takes_the_partition_offline() {
    check(
        "create t; produce t acks=all; appended t; sync-failed t; produce t acks=all; fetch t from=0",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > appended t
            sync t-0
            > sync-failed t
            Error: t-0 is offline: no luck
            reply 1: t-0 KAFKA_STORAGE_ERROR (56)
            > produce t acks=all
            reply 2: t-0 KAFKA_STORAGE_ERROR (56)
            > fetch t from=0
            reply 3: fetched nothing, KAFKA_STORAGE_ERROR (56), high watermark -1
        "#]],
    );
}

#[test]
fn a_fetch_waits_for_data_and_never_sees_what_is_not_synced() {
    check(
        "create t; fetch t from=0 wait=500; produce t acks=all; appended t; synced t; located t bytes=100",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > fetch t from=0 wait=500
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            > appended t
            sync t-0
            > synced t
            reply 2: t-0 at 0
            ask where is t-0 from 0 below 1
            > located t bytes=100
            reply 1: fetched with 100 bytes of t-0
        "#]],
    );
}

#[test]
fn a_fetch_returns_at_its_deadline() {
    check(
        "create t; fetch t from=0 wait=500; time 499; time 501",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > fetch t from=0 wait=500
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > time 499
            > time 501
            reply 1: fetched nothing, ok, high watermark 0
        "#]],
    );
}

#[test]
fn a_fetch_below_the_start_or_above_the_end_is_out_of_range() {
    check(
        "create t; fetch t from=1",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > fetch t from=1
            reply 1: fetched nothing, OFFSET_OUT_OF_RANGE (1), high watermark -1
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
        "#]],
    );
}

#[test]
fn deleting_a_topic_fails_its_delayed_requests() {
    check(
        "create t; produce t acks=all; delete t; appended t",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > delete t
            append __cluster_metadata-0 at 10
            sync __cluster_metadata-0
            delete t-0
            reply 1: t-0 UNKNOWN_TOPIC_OR_PARTITION (3)
            reply 2: deleted, ok
            > appended t
        "#]],
    );
}

#[test]
fn a_fetch_session_returns_only_changed_partitions() {
    // KIP-227: the second fetch lists no partitions and gets none back. A wrong epoch or an unknown session is
    // rejected.
    check(
        "create t; fetch t from=0 epoch=0; fetch - epoch=1; fetch - epoch=1; fetch - epoch=2 wait=9; produce t acks=all; \
         appended t; synced t; located t bytes=100; fetch t from=1 epoch=3; fetch t from=1 epoch=-1",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > fetch t from=0 epoch=0
            reply 1: fetched nothing in a session, ok, high watermark 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > fetch - epoch=1
            reply 2: fetched nothing to tell in a session, ok
            > fetch - epoch=1
            reply 3: fetched nothing to tell, INVALID_FETCH_SESSION_EPOCH (71)
            > fetch - epoch=2 wait=9
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            > appended t
            sync t-0
            > synced t
            reply 5: t-0 at 0
            ask where is t-0 from 0 below 1
            > located t bytes=100
            reply 4: fetched with 100 bytes of t-0
            > fetch t from=1 epoch=3
            reply 6: fetched nothing to tell in a session, ok
            > fetch t from=1 epoch=-1
            reply 7: fetched nothing, ok, high watermark 1
        "#]],
    );
}

#[test]
fn a_fetch_session_reports_a_new_high_watermark_without_data() {
    check(
        "create t; fetch t from=0 epoch=0; produce t acks=all; appended t; synced t; fetch t from=1 epoch=1; \
         fetch - epoch=2; fetch t from=9 epoch=3; fetch t from=1 epoch=4",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > fetch t from=0 epoch=0
            reply 1: fetched nothing in a session, ok, high watermark 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            > appended t
            sync t-0
            > synced t
            reply 2: t-0 at 0
            > fetch t from=1 epoch=1
            reply 3: fetched nothing in a session, ok, high watermark 1
            > fetch - epoch=2
            reply 4: fetched nothing to tell in a session, ok
            > fetch t from=9 epoch=3
            reply 5: fetched nothing in a session, OFFSET_OUT_OF_RANGE (1), high watermark -1
            > fetch t from=1 epoch=4
            reply 6: fetched nothing in a session, ok, high watermark 1
        "#]],
    );
}

#[test]
fn a_produce_that_the_disk_does_not_finish_times_out() {
    check(
        "create t; produce t acks=all; appended t; time 9999; time 10001; synced t",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > produce t acks=all
            epochs t-0 [(0, 0)]
            append t-0 at 0
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            > appended t
            sync t-0
            > time 9999
            > time 10001
            reply 1: t-0 REQUEST_TIMED_OUT (7)
            > synced t
        "#]],
    );
}

#[test]
fn a_full_disk_refuses_a_change_and_takes_the_next_one() {
    check(
        "create t; metadata-full; create u; create v; delete t",
        expect![[r#"
            > create t
            append __cluster_metadata-0 at 6
            sync __cluster_metadata-0
            open t-0
            reply 0: t ok
            > metadata-full
            > create u
            append __cluster_metadata-0 at 8
            Error: append to the metadata log failed: no space; reopening the log
            open __cluster_metadata-0 anew
            reply 1: u KAFKA_STORAGE_ERROR (56)
            > create v
            append __cluster_metadata-0 at 8
            sync __cluster_metadata-0
            open v-0
            reply 2: v ok
            > delete t
            append __cluster_metadata-0 at 11
            sync __cluster_metadata-0
            delete t-0
            reply 3: deleted, ok
        "#]],
    );
}
