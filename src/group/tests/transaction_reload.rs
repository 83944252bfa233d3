//! A running shard, a reload of its log and a reload after compaction agree on transactional offsets.

use super::script_runner::{TwoTopics, batch, load, marker};
use crate::command::{Commit, CommitTopic, FetchOffsets, Identity};
use crate::offsets::offset_tombstone;
use crate::{Cx, GroupCommand, GroupReply, NO_OVERRIDES, Shard, Topics};
use kq_base::record::compact;
use kq_base::types::{Offset, ProducerId, TopicId, Uuid};
use kq_config::{BrokerSettings, GroupSettings, parse_properties};

/// An operation on partition 0 of topic `t` in group `g`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// Commits the step's position as the offset, in a transaction if there is a producer.
    Commit(Option<ProducerId>),
    End(ProducerId, bool),
    DeleteGroup,
}

const STEPS: [Step; 8] = [
    Step::Commit(None),
    Step::Commit(Some(1)),
    Step::Commit(Some(2)),
    Step::End(1, true),
    Step::End(1, false),
    Step::End(2, true),
    Step::End(2, false),
    Step::DeleteGroup,
];
const HISTORY_STEPS: u32 = 5;

fn settings() -> GroupSettings {
    BrokerSettings::load(&parse_properties("").expect("properties")).expect("settings").0.groups
}

fn context(settings: &GroupSettings) -> Cx<'_> {
    let fresh = Uuid([1; 16]);
    Cx { now: 0, written_at: 0, settings, own: NO_OVERRIDES, topics: &TwoTopics, fresh, record_bytes_max: 10_000 }
}

fn commit(id: TopicId, offset: Offset) -> Commit {
    let topics = vec![CommitTopic { name: "t".to_owned(), id, partitions: vec![(0, offset, -1, String::new())] }];
    Commit { who: Identity { generation: -1, ..Identity::default() }, retention_ms: -1, version: 9, topics }
}

/// The committed offset, and whether it is unstable.
fn observe(cx: &Cx<'_>, shard: &mut Shard) -> (Option<Offset>, bool) {
    let request = FetchOffsets { member_id: None, member_epoch: -1, topics: Some(vec![("t".to_owned(), vec![0])]) };
    let replies = shard.execute(cx, 1, "g", GroupCommand::FetchOffsets(request)).replies;
    let [(_, GroupReply::Offsets(topics))] = &replies[..] else { panic!("{replies:?}") };
    (topics[0].1[0].1.as_ref().map(|committed| committed.offset), !shard.unstable_partitions("g").is_empty())
}

/// Runs the steps, and returns the shard and one batch for each step.
fn run(cx: &Cx<'_>, history: &[Step]) -> (Shard, Vec<Vec<u8>>) {
    let mut shard = Shard::default();
    let mut log = Vec::new();
    for (position, step) in history.iter().enumerate() {
        let request = commit(TopicId::ZERO, position as Offset);
        log.push(match *step {
            Step::Commit(None) => batch(0, None, &shard.execute(cx, 1, "g", GroupCommand::Commit(request)).records),
            Step::Commit(Some(id)) => {
                batch(0, Some(id), &shard.execute(cx, 1, "g", GroupCommand::CommitTransactional(id, request)).records)
            }
            Step::End(id, commit) => {
                shard.end_transaction(id, commit);
                marker(id, commit)
            }
            Step::DeleteGroup => match shard.execute(cx, 1, "g", GroupCommand::Delete).records {
                records if records.is_empty() => Vec::new(),
                records => batch(0, None, &records),
            },
        });
    }
    (shard, log)
}

/// The position of the marker that ends the transactional commit at `position`.
fn marker_of(history: &[Step], position: usize) -> Option<usize> {
    let Step::Commit(Some(producer)) = history[position] else { return None };
    (position..history.len()).find(|later| matches!(history[*later], Step::End(id, _) if id == producer))
}

fn is_open(history: &[Step], position: usize) -> bool {
    matches!(history[position], Step::Commit(Some(_))) && marker_of(history, position).is_none()
}

/// The position of the last record before `end` that is plain, or whose transaction has committed.
fn last_effective(history: &[Step], end: usize) -> Option<usize> {
    (0..end).rfind(|position| match history[*position] {
        Step::Commit(None) | Step::DeleteGroup => true,
        Step::Commit(Some(id)) => marker_of(history, *position).is_some_and(|at| history[at] == Step::End(id, true)),
        Step::End(..) => false,
    })
}

/// Empties the batches below the last stable offset, except for the last effective record and its marker.
fn compacted(history: &[Step], mut log: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let stable = (0..history.len()).find(|position| is_open(history, *position)).unwrap_or(history.len());
    let record = last_effective(history, stable);
    let retained = [record, record.and_then(|position| marker_of(history, position))];
    for (position, bytes) in log.iter_mut().enumerate().take(stable) {
        if !bytes.is_empty() && !retained.contains(&Some(position)) {
            *bytes = compact::empty(bytes).expect("a batch");
        }
    }
    log
}

#[test]
fn every_short_history_gives_the_last_effective_record() {
    let settings = settings();
    let cx = &context(&settings);
    for number in 0..STEPS.len().pow(HISTORY_STEPS) {
        let step = |digit| STEPS[number / STEPS.len().pow(digit) % STEPS.len()];
        let history: Vec<Step> = (0..HISTORY_STEPS).map(step).collect();
        let last = last_effective(&history, history.len()).filter(|at| history[*at] != Step::DeleteGroup);
        let since_delete = history.iter().rposition(|step| *step == Step::DeleteGroup).unwrap_or(0);
        let is_unstable = (since_delete..history.len()).any(|position| is_open(&history, position));
        let expected = (last.map(|position| position as Offset), is_unstable);

        let (mut shard, log) = run(cx, &history);
        let mut reloaded = load(&log);
        assert_eq!(observe(cx, &mut shard), expected, "running: {history:?}");
        assert_eq!(observe(cx, &mut reloaded), expected, "reloaded: {history:?}");
        assert!(shard.list().eq(reloaded.list()), "groups: {history:?}");
        assert_eq!(observe(cx, &mut load(&compacted(&history, log))), expected, "compacted: {history:?}");
    }
}

/// The load reads a batch, and compaction then removes its records and empties the marker.
#[test]
fn an_emptied_marker_leaves_nothing_pending() {
    let settings = settings();
    let cx = &context(&settings);
    let (_, mut log) = run(cx, &[Step::Commit(Some(1)), Step::End(1, false)]);
    log[1] = compact::empty(&log[1]).expect("a batch");
    assert_eq!(observe(cx, &mut load(&log)), (None, false));
}

#[test]
fn the_newest_offset_decides_whether_its_topic_is_deleted() {
    let settings = settings();
    let cx = &context(&settings);
    let deleted = Uuid([9; 16]);
    let current = TwoTopics.id_of("t").expect("a topic");
    let mut shard = Shard::default();
    shard.execute(cx, 1, "g", GroupCommand::Commit(commit(deleted, 1)));
    shard.execute(cx, 2, "g", GroupCommand::CommitTransactional(1, commit(current, 2)));
    assert!(shard.remove_deleted_topics(cx).records.is_empty());
    assert!(shard.remove_topic("t", deleted).records.is_empty());
    shard.end_transaction(1, true);
    assert_eq!(observe(cx, &mut shard), (Some(2), false));

    shard.execute(cx, 3, "g", GroupCommand::CommitTransactional(1, commit(deleted, 3)));
    assert_eq!(shard.remove_deleted_topics(cx).records, [offset_tombstone("g", "t", 0)]);
    shard.end_transaction(1, true);
    assert_eq!(observe(cx, &mut shard), (None, false));
}
