//! Tests of the share coordinator's state machine. After each operation, a shard that is loaded from the pruned log
//! must agree with the running one.

use super::batches::combine;
use super::record::{Record, Snapshot, Value};
use super::shard::BATCHES_MAX;
use super::{Cx, Shard, coordinator_key, parse_coordinator_key};
use crate::RecordState::{self, Acknowledged, Archived, Archiving, Available};
use crate::{SharePartitionKey, ShareState, StateBatch, StateCommand};
use kq_base::types::{ErrorCode, Millis, Offset, Uuid};

const STATE_EPOCH: i32 = 3;
const UPDATES_PER_SNAPSHOT: i32 = 4;
const COLD_MS: Millis = 1_000;

#[derive(Default)]
struct Fixture {
    shard: Shard,
    now: Millis,
    log: Vec<Record>,
}

impl Fixture {
    fn initialized(topics: &[u8]) -> Fixture {
        let mut fixture = Fixture::default();
        for topic in topics {
            fixture.run(*topic, initialize(STATE_EPOCH, -1)).unwrap();
        }
        fixture
    }

    fn cx(&self) -> Cx {
        Cx {
            now: self.now,
            log_end: self.log.len() as Offset,
            updates_per_snapshot: UPDATES_PER_SNAPSHOT,
            partition_epoch: None,
            is_compacted: false,
        }
    }

    fn run(&mut self, topic: u8, command: StateCommand) -> Result<ShareState, ErrorCode> {
        let (record, reply) = self.shard.submit(self.cx(), &key(topic), command).map_err(|error| error.code)?;
        self.append(record.into_iter().collect());
        Ok(reply)
    }

    fn summary(&mut self, topic: u8) -> (Offset, i32) {
        let state = self.run(topic, StateCommand::Summary).unwrap();
        (state.start_offset, state.delivery_complete_count)
    }

    /// Returns the number of snapshots written.
    fn snapshot_cold(&mut self) -> usize {
        self.now += COLD_MS;
        let records = self.shard.snapshot_cold(self.cx(), COLD_MS);
        let count = records.len();
        self.append(records);
        count
    }

    fn append(&mut self, records: Vec<Record>) {
        for record in records {
            let (key, value) = record.encode();
            assert_eq!(Record::decode(&key, value.as_deref()), Ok(Some(record.clone())));
            self.log.push(record);
        }
        // A replica may have pruned less than the leader.
        for start in 0..=self.redundant_below() {
            let mut loaded = Shard::default();
            for (offset, record) in (0..).zip(&self.log).skip(start as usize) {
                loaded.replay(offset, record.clone());
            }
            assert_eq!(loaded.partition_count(), self.shard.partition_count());
            for topic in 1..=2 {
                let running = self.shard.submit(self.cx(), &key(topic), StateCommand::Summary);
                assert_eq!(loaded.submit(self.cx(), &key(topic), StateCommand::Summary), running);
            }
        }
    }

    fn reload(&mut self) {
        let start = self.redundant_below() as usize;
        self.shard = Shard::default();
        for (offset, record) in (0..).zip(&self.log).skip(start) {
            self.shard.replay(offset, record.clone());
        }
    }

    fn redundant_below(&self) -> Offset {
        self.shard.redundant_below(self.cx())
    }
}

fn key(topic: u8) -> SharePartitionKey {
    SharePartitionKey { group: "g".into(), topic_id: Uuid([topic; 16]), partition: 2 }
}

fn batch(first_offset: Offset, last_offset: Offset, state: RecordState, delivery_count: i16) -> StateBatch {
    StateBatch { first_offset, last_offset, state, delivery_count }
}

fn state(leader_epoch: i32, start_offset: Offset, delivery_complete_count: i32, batches: &[StateBatch]) -> ShareState {
    let batches = batches.to_vec();
    ShareState { state_epoch: STATE_EPOCH, leader_epoch, start_offset, delivery_complete_count, batches }
}

fn initialize(state_epoch: i32, start_offset: Offset) -> StateCommand {
    StateCommand::Initialize { state_epoch, start_offset }
}

fn read(leader_epoch: i32) -> StateCommand {
    StateCommand::Read { leader_epoch }
}

fn write(leader_epoch: i32, start_offset: Offset, count: i32, batches: &[StateBatch]) -> StateCommand {
    StateCommand::Write(state(leader_epoch, start_offset, count, batches))
}

#[test]
fn overlaps_go_to_the_higher_count_and_then_the_higher_state() {
    let check = |stored: &[StateBatch], new: &[StateBatch], start: Offset, expected: &[StateBatch]| {
        assert_eq!(combine(stored, new, start), expected);
        assert_eq!(combine(new, stored, start), expected);
    };
    let wide = [batch(0, 9, Available, 2)];
    check(&wide, &[batch(3, 4, Acknowledged, 1)], -1, &wide);
    check(&wide, &wide, 0, &wide);
    let split = [batch(0, 2, Available, 2), batch(3, 4, Acknowledged, 2), batch(5, 9, Available, 2)];
    check(&wide, &split[1..2], 0, &split);
    check(&wide, &[batch(8, 12, Available, 3)], 5, &[batch(5, 7, Available, 2), batch(8, 12, Available, 3)]);
    check(&wide, &[batch(10, 11, Available, 2)], 0, &[batch(0, 11, Available, 2)]);
    check(&wide, &[batch(11, 11, Available, 2)], 0, &[wide[0], batch(11, 11, Available, 2)]);
    check(&wide, &[], 10, &[]);
    check(&[batch(1, 1, Archiving, 5)], &[batch(1, 1, Archived, 5)], 0, &[batch(1, 1, Archived, 5)]);
}

#[test]
fn only_initialized_state_is_read_or_written() {
    let mut f = Fixture::default();
    assert_eq!(f.run(1, read(0)), Err(ErrorCode::InvalidRequest));
    assert_eq!(f.run(1, write(0, 0, 0, &[])), Err(ErrorCode::InvalidRequest));
    assert_eq!(f.summary(1), (-1, -1));
    assert!(f.log.is_empty());
    f.run(1, initialize(STATE_EPOCH, -1)).unwrap();
    assert_eq!(f.run(1, read(0)), Ok(state(0, -1, -1, &[])));
    f.run(1, StateCommand::Delete).unwrap();
    assert_eq!(f.run(1, write(0, 0, 0, &[])), Err(ErrorCode::InvalidRequest));
}

#[test]
fn a_read_fences_older_leaders_even_after_a_reload() {
    let mut f = Fixture::initialized(&[1]);
    let accepted = [batch(20, 29, Acknowledged, 1)];
    f.run(1, write(5, 10, 10, &accepted)).unwrap();
    f.reload();
    // Nothing is stored about offsets 10 to 19, which the old leader had handed out.
    assert_eq!(f.run(1, read(6)), Ok(state(6, 10, 10, &accepted)));
    f.reload();
    assert_eq!(f.run(1, write(5, 30, 0, &[])), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(f.run(1, read(5)), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(f.summary(1), (10, 10));
}

#[test]
fn a_new_state_epoch_resets_the_state_and_fences_its_writers() {
    let mut f = Fixture::initialized(&[1]);
    f.run(1, write(5, 10, 1, &[batch(12, 12, Archived, 1)])).unwrap();
    for start_offset in [-1, 4] {
        f.run(1, initialize(STATE_EPOCH, start_offset)).unwrap();
        assert_eq!(f.summary(1), (10, 1), "a repeated initialization changes nothing");
    }
    f.run(1, initialize(STATE_EPOCH + 1, 4)).unwrap();
    assert_eq!(f.summary(1), (4, 0));
    assert_eq!(f.run(1, write(5, 20, 0, &[])), Err(ErrorCode::FencedStateEpoch));
    assert_eq!(f.run(1, initialize(STATE_EPOCH, 0)), Err(ErrorCode::FencedStateEpoch));
    assert_eq!(f.run(1, read(4)), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(f.run(1, read(5)), Ok(ShareState { state_epoch: STATE_EPOCH + 1, ..state(5, 4, 0, &[]) }));

    // A group that is deleted and created again starts at a lower epoch.
    f.run(1, StateCommand::Delete).unwrap();
    f.run(1, initialize(1, -1)).unwrap();
    assert_eq!(f.run(1, write(5, 20, 0, &[])), Err(ErrorCode::FencedStateEpoch));
}

#[test]
fn writes_give_the_same_state_in_any_order() {
    let writes = [
        write(0, 0, 0, &[batch(0, 19, Available, 1)]),
        write(0, 0, 5, &[batch(15, 19, Acknowledged, 2)]),
        write(0, 10, 5, &[batch(0, 9, Acknowledged, 2)]),
    ];
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0], [2, 0, 1]] {
        let mut f = Fixture::initialized(&[1]);
        for index in order {
            f.run(1, writes[index].clone()).unwrap();
        }
        let batches = [batch(10, 14, Available, 1), batch(15, 19, Acknowledged, 2)];
        assert_eq!(f.run(1, read(0)), Ok(state(0, 10, 5, &batches)));
    }
}

#[test]
fn the_summary_counts_records_that_concurrent_writes_left_out() {
    let mut f = Fixture::initialized(&[1]);
    f.run(1, write(0, 0, 2, &[batch(1, 2, Acknowledged, 1)])).unwrap();
    f.run(1, write(0, 0, 1, &[batch(3, 3, Archived, 1), batch(4, 4, Archiving, 1)])).unwrap();
    assert_eq!(f.summary(1), (0, 3));
}

#[test]
fn commands_that_change_nothing_still_produce_a_record() {
    let mut f = Fixture::initialized(&[1]);
    f.run(1, read(0)).unwrap();
    let commands = [read(0), write(0, -1, -1, &[]), initialize(STATE_EPOCH, -1)];
    for (topic, command) in commands.map(|command| (1, command)).into_iter().chain([(2, StateCommand::Delete)]) {
        let before = f.log.len();
        f.run(topic, command).unwrap();
        assert_eq!(f.log.len(), before + 1);
    }
}

#[test]
fn invalid_writes_change_nothing() {
    let mut f = Fixture::initialized(&[1]);
    let too_many: Vec<StateBatch> = (0..=BATCHES_MAX as Offset).map(|at| batch(2 * at, 2 * at, Archived, 1)).collect();
    for batches in [vec![batch(5, 4, Archived, 1)], vec![batch(-1, 4, Archived, 1)], too_many] {
        assert_eq!(f.run(1, write(0, 0, 0, &batches)), Err(ErrorCode::InvalidRequest));
    }
    let long = SharePartitionKey { group: "g".repeat(1 << 15).into(), ..key(1) };
    assert!(f.shard.submit(f.cx(), &long, initialize(0, -1)).is_err());
    assert_eq!((f.summary(1), f.log.len()), ((-1, -1), 1));
}

#[test]
fn a_snapshot_follows_the_configured_number_of_updates() {
    let mut f = Fixture::initialized(&[1]);
    for offset in 1..=11 {
        f.run(1, write(0, 0, offset as i32, &[batch(offset, offset, Acknowledged, 1)])).unwrap();
        f.reload();
    }
    let snapshots: Vec<usize> = (0..f.log.len()).filter(|at| matches!(f.log[*at].value, Value::Snapshot(_))).collect();
    assert_eq!((snapshots, f.redundant_below()), (vec![0, 5, 10], 10));
    assert_eq!(f.run(1, read(0)), Ok(state(0, 0, 11, &[batch(1, 11, Acknowledged, 1)])));
}

#[test]
fn an_idle_share_partition_neither_blocks_pruning_nor_grows_the_log() {
    let mut f = Fixture::initialized(&[1, 2]);
    for offset in 0..7 {
        f.run(2, write(0, offset, 0, &[])).unwrap();
    }
    assert_eq!(f.redundant_below(), 0);
    assert!(f.shard.snapshot_cold(f.cx(), COLD_MS).is_empty(), "recent snapshots stay");
    assert_eq!((f.snapshot_cold(), f.redundant_below()), (2, 9));
    assert_eq!(f.snapshot_cold(), 0);
    f.reload();
    assert_eq!((f.snapshot_cold(), f.summary(2)), (0, (6, 0)));
}

#[test]
fn deleted_topics_release_their_records() {
    let mut f = Fixture::initialized(&[1, 2]);
    f.run(1, write(0, 7, 0, &[])).unwrap();
    let tombstones = f.shard.remove_topics(&|id| id == key(1).topic_id);
    assert_eq!(tombstones, [Record { key: key(1), value: Value::Tombstone }]);
    f.append(tombstones);
    assert_eq!((f.shard.partition_count(), f.redundant_below()), (1, 1));
    f.run(2, StateCommand::Delete).unwrap();
    assert_eq!(f.redundant_below(), 5);
}

#[test]
fn records_have_kafkas_layout() {
    let change = state(4, 5, 6, &[batch(7, 8, Acknowledged, 9)]);
    let long = |value: u8| [0, 0, 0, 0, 0, 0, 0, value];
    let batches = [&[2u8][..], &long(7), &long(8), &[2, 0, 9, 0]].concat();
    let tags: [u8; 7] = [1, 0, 4, 0, 0, 0, 6];
    let key_bytes = |key_type: u8| [&[0, key_type, 0, 1, b'g'][..], &[1; 16], &[0, 0, 0, 2]].concat();
    let encode = |value| Record { key: key(1), value }.encode();

    let snapshot = Snapshot { epoch: 1, created_at: 10, written_at: 11, log_epochs: Vec::new(), state: change.clone() };
    let epochs: [u8; 14] = [0, 0, 0, 0, 0, 1, 0, 0, 0, 3, 0, 0, 0, 4];
    let bytes = [&epochs[..], &long(5), &long(10), &long(11), &batches[..], &tags].concat();
    assert_eq!(encode(Value::Snapshot(snapshot)), (key_bytes(0), Some(bytes)));
    let mut bytes = [&[0u8, 0, 0, 0, 0, 1, 0, 0, 0, 4][..], &long(5), &batches[..], &tags].concat();
    assert_eq!(encode(Value::Update { snapshot_epoch: 1, change }), (key_bytes(1), Some(bytes.clone())));
    assert_eq!(encode(Value::Tombstone), (key_bytes(0), None));

    assert_eq!(Record::decode(&key_bytes(2), Some(&bytes[..])), Ok(None));
    assert!(Record::decode(&key_bytes(1), Some(&bytes[..20])).is_err());
    bytes[1] = 1;
    assert!(Record::decode(&key_bytes(1), Some(&bytes[..])).is_err_and(|why| why.contains("version")));
}

#[test]
fn coordinator_keys_have_kafkas_form() {
    let text = "a:b:GWWRBfA4S5qG1yQbCgT5sg:12";
    let parsed = parse_coordinator_key(text).unwrap();
    assert_eq!((&*parsed.group, parsed.partition), ("a:b", 12));
    assert_eq!(coordinator_key(&parsed), text);
    for bad in ["", "g", "g:short:0", " :GWWRBfA4S5qG1yQbCgT5sg:0", "g:GWWRBfA4S5qG1yQbCgT5sg:x"] {
        assert_eq!(parse_coordinator_key(bad), None, "{bad}");
    }
}

#[test]
fn batches_travel_as_text_and_are_clipped_without_their_locks() {
    let batch = |first_offset, last_offset, state| StateBatch { first_offset, last_offset, state, delivery_count: 2 };
    let batches = [batch(3, 3, RecordState::Acquired), batch(4, 9, Acknowledged), batch(12, 12, Archived)];
    let text = super::to_text(&batches, usize::MAX);
    assert_eq!(text, "3,1,1,2;0,6,2,2;2,1,4,2;");
    assert_eq!(super::from_text(&text).unwrap(), batches);
    assert_eq!(super::from_text(&super::to_text(&batches, 20)).unwrap(), batches[..2]);
    assert_eq!(super::clip(&batches, 6), [batch(3, 3, Available), batch(4, 5, Acknowledged)]);
    for invalid in ["1,0,2,1;", "-1,1,2,1;", "1,1,9,1;", "1,1,2;", "9223372036854775807,1,2,1;", "x"] {
        assert_eq!(super::from_text(invalid), None, "{invalid}");
    }
}

#[test]
fn the_state_is_cut_where_the_log_differs_from_the_one_that_it_refers_to() {
    let reconcile = |f: &mut Fixture, leader_epoch, starts: &[(i32, Offset)], end| {
        let log = crate::LogEpochs { leader_epoch, starts: starts.to_vec(), end };
        let record = f.shard.reconcile(f.cx(), &key(1), &log).unwrap();
        f.append(vec![record]);
        f.summary(1).0
    };
    // The leader of epoch 2 begins at offset 3, and its group reaches offset 9.
    let consumed = |leader_epoch| {
        let mut f = Fixture::initialized(&[1]);
        reconcile(&mut f, 2, &[(0, 0)], 3);
        f.run(1, StateCommand::Read { leader_epoch }).unwrap();
        let change = ShareState { state_epoch: STATE_EPOCH, leader_epoch, start_offset: 9, ..ShareState::default() };
        f.run(1, StateCommand::Write(change)).unwrap();
        f
    };
    for (case, leader_epoch, starts, expected) in [
        ("a repeated request", 2, &[(0, 0)][..], 9),
        ("a clean election", 5, &[(0, 0), (2, 3), (5, 12)], 9),
        ("a clean election after retention", 5, &[(2, 7)], 9),
        ("an unclean election", 5, &[(0, 0), (2, 3), (4, 6)], 6),
        ("the return of the first leader", 5, &[(0, 0), (5, 15)], 3),
    ] {
        assert_eq!(reconcile(&mut consumed(2), leader_epoch, starts, 20), expected, "{case}");
    }
    assert_eq!(reconcile(&mut consumed(3), 5, &[(0, 0), (4, 6)], 20), 9, "a leader of an earlier release");
    let mut f = consumed(2);
    let (record, _) =
        f.shard.submit(Cx { partition_epoch: Some(3), ..f.cx() }, &key(1), initialize(STATE_EPOCH + 1, 15)).unwrap();
    f.append(Vec::from_iter(record));
    assert_eq!(reconcile(&mut f, 5, &[(0, 0), (2, 3), (3, 10), (5, 12)], 20), 12, "an unclean election after a seek");
}
