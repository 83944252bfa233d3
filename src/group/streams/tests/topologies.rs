//! Partition counts of internal topics, and the statuses and errors of topologies.

use super::*;
use crate::streams::TASKS_MAX;
use crate::streams::wire::CopartitionGroup;

type Names<'n> = &'n [&'static str];

fn part(
    id: &'static str,
    sources: Names<'_>,
    repartitioned: &[(&'static str, i32)],
    sinks: Names<'_>,
) -> Subtopology<'static> {
    Subtopology {
        subtopology_id: id.into(),
        source_topics: sources.iter().map(|name| (*name).into()).collect(),
        repartition_source_topics: repartitioned.iter().map(|&(name, count)| topic(name, count)).collect(),
        repartition_sink_topics: sinks.iter().map(|name| (*name).into()).collect(),
        ..Default::default()
    }
}

/// Copartitions all inputs, and adds the changelog `store`.
fn joined(part: Subtopology<'static>) -> Subtopology<'static> {
    let group = CopartitionGroup {
        source_topics: (0..).take(part.source_topics.len()).collect(),
        source_topic_regex: Vec::new(),
        repartition_source_topics: (0..).take(part.repartition_source_topics.len()).collect(),
    };
    Subtopology { copartition_groups: vec![group], state_changelog_topics: vec![topic("store", 0)], ..part }
}

fn join_with(epoch: Epoch, subtopologies: Vec<Subtopology<'static>>) -> Heartbeat {
    Heartbeat { topology: Some(Topology { epoch, subtopologies }), ..join("a") }
}

/// Checks the status of a topology that is not ready, and the topics to create. `in` has 2 partitions and `wide` has 5.
#[track_caller]
fn check(subtopologies: Vec<Subtopology<'static>>, status: i8, missing: &[(&str, i32)]) {
    let mut c = Coordinator::new();
    c.put_topics(&[("wide", 5)]);
    let reply = c.send(join_with(0, subtopologies));
    assert_eq!((reply.statuses[0].0 as i8, reply.tasks), (status, Some(Tasks::new())));
    assert_eq!(reply.missing_topics.iter().map(|topic| (&*topic.name, topic.partitions)).collect::<Vec<_>>(), missing);
    assert_eq!(c.describe().state, "NotReady");
    c.put_topics(missing);
    assert_eq!(c.statuses(heartbeat("a", 2, None)).is_empty(), status == 3);
}

#[test]
fn a_repartition_topic_gets_the_largest_input_of_its_writer() {
    let chain = |count| {
        let last = joined(part("2", &[], &[("s", 0)], &[]));
        vec![part("0", &["in"], &[("r", count)], &["s"]), part("1", &["wide"], &[], &["r"]), last]
    };
    check(chain(0), 3, &[("r", 5), ("s", 5), ("store", 5)]);
    check(chain(1), 3, &[("r", 1), ("s", 2), ("store", 2)]);
    check(vec![part("0", &["in"], &[("r", 0)], &["r"])], 3, &[("r", 2)]);
}

#[test]
fn copartitioned_topics_must_agree() {
    let writer = || part("0", &["wide"], &[], &["r"]);
    check(vec![writer(), joined(part("1", &["in"], &[("r", 0)], &[]))], 3, &[("r", 2), ("store", 2)]);
    check(vec![writer(), joined(part("1", &["in"], &[("r", 3)], &[]))], 2, &[]);
    check(vec![joined(part("0", &["in", "wide"], &[], &[]))], 2, &[]);
    for (fixed, count) in [(0, 5), (3, 3)] {
        let both = joined(part("2", &[], &[("r", 0), ("s", fixed)], &[]));
        check(
            vec![writer(), part("1", &["in"], &[], &["s"]), both],
            3,
            &[("r", count), ("s", count), ("store", count)],
        );
    }
}

#[test]
fn missing_sources_wrong_counts_and_too_many_tasks_are_statuses() {
    check(vec![joined(part("0", &["absent"], &[], &[]))], 1, &[]);
    check(vec![Subtopology { source_topics: vec!["wide".into()], ..stateful() }], 2, &[]);
    check(vec![part("0", &[], &[("r", TASKS_MAX as i32 + 1)], &[])], 2, &[]);
}

#[test]
fn a_source_topic_can_be_a_changelog_and_tasks_follow_its_partitions() {
    let mut c = Coordinator::new();
    let table = Subtopology { state_changelog_topics: vec![topic("in", 0)], ..stateful() };
    c.check(join_with(0, vec![table]), 2, Some("A0 A1"));
    assert_eq!(c.describe().topology.subtopologies[0].state_changelog_topics, [topic("in", 2)]);
    c.put_topics(&[("in", 3)]);
    c.check(heartbeat("a", 2, None), 3, Some("A0 A1 A2"));
    c.topics.remove("in");
    c.check(heartbeat("a", 3, None), 3, Some(""));
}

#[test]
fn an_invalid_topology_creates_no_group() {
    let bad_index = Subtopology { source_topics: vec!["in".into()], ..joined(part("0", &["in", "log"], &[], &[])) };
    for invalid in
        [part("0", &[], &[], &[]), part("0", &["in"], &[("r", 0)], &[]), part("0", &[], &[("r", 0)], &["r"]), bad_index]
    {
        let mut c = Coordinator::new();
        assert_eq!(c.error(join_with(0, vec![invalid])), ErrorCode::StreamsInvalidTopology);
        assert_eq!(c.shard.list().count(), 0);
    }
}

#[test]
fn a_changed_topology_is_refused_unless_its_epoch_is_older() {
    let mut c = Coordinator::new();
    c.send(join("b"));
    assert_eq!(c.error(join_with(1, Vec::new())), ErrorCode::InvalidRequest);
    assert_eq!(c.error(join_with(2, vec![stateful()])), ErrorCode::InvalidRequest);
    assert_eq!(c.statuses(join_with(0, Vec::new())), [0]);
}
