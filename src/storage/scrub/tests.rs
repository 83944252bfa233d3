//! Damage in one log on a memory disk: how it is found, read around, kept through a crash, and repaired.

use crate::{LogDir, Pass, StorageManager};
use kq_base::event::{LogName, QueryResult, Read, StorageQuery};
use kq_base::record::{Builder, Codec, batches, check};
use kq_base::types::{LogId, Millis, Offset, Uuid};
use kq_config::BrokerSettings;
use kq_log::LogConfig;
use kq_log::memory::MemoryDisk;
use kq_log::removal::Removal;
use kq_step::{Effect, Input, RepairError, ScrubCommand, ScrubEvent};
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

const NOW: Millis = 1_000_000;
const LOG: LogId = LogId(1);
const SEGMENT: &str = "t-0/00000000000000000000.log";
/// The size of each of the ten batches.
const SIZE: usize = 100;

struct Harness {
    manager: StorageManager<MemoryDisk>,
    disk: MemoryDisk,
    damage: Vec<(Offset, Offset)>,
    answer: Option<ScrubEvent>,
    results: Vec<QueryResult>,
}

impl Harness {
    fn open(disk: MemoryDisk) -> Harness {
        let dirs = vec![LogDir::load("/data".into(), disk.clone(), None).unwrap()];
        let mut manager = StorageManager::new(dirs, Vec::new(), Vec::new(), &BrokerSettings::default());
        manager.limit_write_ahead_log(0);
        let mut h = Harness { manager, disk, damage: Vec::new(), answer: None, results: Vec::new() };
        let name = LogName { topic: "t".to_owned(), topic_id: Uuid([1; 16]), partition: 0 };
        let config = Arc::new(LogConfig { index_interval_bytes: 150, ..LogConfig::default() });
        h.submit(Effect::Open { log: LOG, generation: 0, name, dir: None, config, replay: false, must_exist: false });
        h
    }

    fn filled() -> (Harness, Vec<u8>) {
        let mut h = Harness::open(MemoryDisk::new());
        h.submit(Effect::SaveEpochs { log: LOG, generation: 0, epochs: vec![(3, 0)] });
        for base_offset in 0..10 {
            let mut builder = Builder::new(Codec::None, None);
            builder.push(NOW + base_offset, None, Some([7u8; 32].as_slice()), &[]);
            h.submit(Effect::Append {
                log: LOG,
                generation: 0,
                base_offset,
                epoch: 3,
                batch: Cow::Owned(builder.finish()),
            });
        }
        h.submit(Effect::Sync { log: LOG, generation: 0 });
        let intact = h.disk.image()[SEGMENT].clone();
        assert_eq!(intact.len(), 10 * SIZE);
        (h, intact)
    }

    /// A log whose batch at `offset` was damaged while the broker was down.
    fn restarted_with_damage(offset: usize) -> Harness {
        let (h, _) = Harness::filled();
        h.manager.close().unwrap();
        h.disk.tamper(SEGMENT, |bytes| bytes[offset * SIZE + 90] ^= 1);
        let h = Harness::open(h.disk);
        assert!(h.damage.is_empty());
        h
    }

    fn submit(&mut self, effect: Effect<'static>) {
        let mut pass = Pass::default();
        self.manager.submit(NOW, effect, &mut pass);
        self.manager.end_pass(NOW, &mut pass);
        while !self.manager.out.jobs.is_empty() {
            let result = self.manager.out.jobs.remove(0).run();
            self.manager.complete(NOW, result);
        }
        for input in self.manager.out.inputs.drain(..) {
            match input {
                Input::Scrub(event) => match *event {
                    ScrubEvent::Damage { ranges, .. } => {
                        self.damage = ranges.iter().map(|r| (r.start, r.end)).collect()
                    }
                    other => self.answer = Some(other),
                },
                Input::Answer { answer, .. } => self.results.push(answer),
                _ => {}
            }
        }
    }

    fn command(&mut self, command: ScrubCommand) {
        self.submit(Effect::Scrub(Box::new(command)));
    }

    fn repair(&mut self, range: Range<Offset>, batches: &[u8]) {
        self.command(ScrubCommand::Repair { log: LOG, generation: 0, range, batches: batches.to_vec() });
    }

    fn read(&mut self, offset: Offset) -> Option<Vec<u8>> {
        self.manager.log_mut(LOG).unwrap().segments.content(&read_from(offset)).ok()
    }
}

fn read_from(offset: Offset) -> Read {
    Read { log: LOG, offset, upto: 10, max_bytes: 1 << 20, at_least_one: true, skip_empty: false }
}

#[test]
fn a_read_that_replaces_a_failed_one_is_verified() {
    let mut h = Harness::restarted_with_damage(3);
    let reads = vec![Read { log: LogId(2), ..read_from(0) }, Read { at_least_one: false, ..read_from(3) }];
    h.submit(Effect::Query { token: 1, question: StorageQuery::Locate { reads, max_bytes: 0 } });
    assert!(matches!(&h.results[..], [QueryResult::Located(located)] if located[1].is_err()), "{:?}", h.results);
    assert_eq!(h.damage, [(3, 4)]);
}

#[test]
fn a_first_read_does_not_hide_damage_just_before_its_offset() {
    for damaged in 0..5 {
        let mut h = Harness::restarted_with_damage(damaged as usize);
        for offset in [damaged + 1, damaged] {
            h.submit(Effect::Query { token: 1, question: StorageQuery::Content(read_from(offset)) });
        }
        assert!(matches!(h.results[..], [QueryResult::Content(Ok(_)), QueryResult::Content(Err(_))]), "{damaged}");
    }
}

#[test]
fn the_nodes_own_read_finds_damage_in_the_page_cache() {
    let (mut h, intact) = Harness::filled();
    h.disk.tamper(SEGMENT, |bytes| bytes[3 * SIZE + 90] ^= 1);
    for offset in [0, 0, 3] {
        h.submit(Effect::Query { token: 1, question: StorageQuery::Content(read_from(offset)) });
    }
    let [QueryResult::Content(Err(_)), QueryResult::Content(Ok(before)), QueryResult::Content(Err(_))] = &h.results[..]
    else {
        panic!("{:?}", h.results);
    };
    assert_eq!(before[..], intact[..3 * SIZE]);
    assert_eq!(h.damage, [(3, 4)]);
}

#[test]
fn any_flipped_bit_costs_one_batch_until_it_is_repaired() {
    let (mut h, intact) = Harness::filled();
    for (n, bit) in [0, 4, 9].into_iter().flat_map(|n: usize| (0..8 * SIZE).map(move |bit| (n, bit))) {
        let offset = n as Offset;
        let start = n * SIZE;
        let end = (n + 1) * SIZE;
        h.disk.tamper(SEGMENT, |bytes| bytes[start + bit / 8] ^= 1 << (bit % 8));
        h.command(ScrubCommand::Start { logs: None });
        assert_eq!(h.damage, [(offset, offset + 1)], "bit {bit}");
        assert_eq!(h.read(0).unwrap_or_default(), intact[..start]);
        assert_eq!(h.read(offset), None);
        assert_eq!(h.read(offset + 1).unwrap(), intact[end..]);
        h.repair(offset..offset + 1, &intact[start..end]);
        assert!(h.damage.is_empty());
        assert_eq!(h.read(0).unwrap(), intact);
    }
}

#[test]
fn zeroed_batches_survive_a_crash_and_are_repaired_in_pieces() {
    let (mut h, intact) = Harness::filled();
    h.disk.tamper(SEGMENT, |bytes| bytes[280..530].fill(0));
    h.command(ScrubCommand::Verify { log: LOG, offsets: 3..4 });
    let mut h = Harness::open(h.disk.power_cut_all_lost());
    assert_eq!(h.damage, [(2, 6)]);
    h.command(ScrubCommand::Read { token: 1, log: LOG, offsets: 6..8, bytes_max: 1000 });
    assert_eq!(h.answer, Some(ScrubEvent::Read { token: 1, result: Ok(intact[600..800].to_vec()) }));
    h.repair(2..6, &intact[300..400]);
    assert_eq!(h.answer, Some(ScrubEvent::Repaired { log: LOG, result: Err(RepairError::Mismatch) }));
    h.repair(2..6, &intact[200..400]);
    assert_eq!(h.damage, [(4, 6)]);
    h.command(ScrubCommand::GiveUp { log: LOG, generation: 0, range: 4..6 });
    let content = h.read(0).unwrap();
    assert_eq!(batches(&content).flatten().filter(|(_, bytes)| check(bytes).is_ok()).count(), 9);
    assert_eq!(h.disk.image()["t-0/.kq_lost_4_5"].len(), 2 * SIZE);
    assert!(!h.disk.image().contains_key("t-0/.kq_damage"));
}

#[test]
fn recovery_and_truncation_keep_the_batches_after_unknown_damage() {
    let (h, intact) = Harness::filled();
    h.manager.close().unwrap();
    h.disk.take_away(".kafka_cleanshutdown");
    h.disk.tamper(SEGMENT, |bytes| bytes[700..720].fill(0));
    let mut h = Harness::open(h.disk);
    assert_eq!(h.damage, [(7, 8)]);
    h.disk.tamper(SEGMENT, |bytes| bytes[200..220].fill(0));
    h.submit(Effect::Truncate { log: LOG, generation: 1, to: 6, removal: Removal::unchecked() });
    assert_eq!(h.damage, [(2, 3)]);
    assert_eq!(h.read(3).unwrap(), intact[300..600]);
}

#[test]
fn recovery_adopts_no_damaged_leader_epoch() {
    for offset in [0, 4, 9] {
        let (h, intact) = Harness::filled();
        h.manager.close().unwrap();
        h.disk.take_away(".kafka_cleanshutdown");
        let start = offset as usize * SIZE;
        h.disk.tamper(SEGMENT, |bytes| bytes[start + 13] ^= 0x80);
        let mut h = Harness::open(h.disk);
        assert_eq!(h.damage, [(offset, offset + 1)]);
        h.repair(offset..offset + 1, &intact[start..start + SIZE]);
        assert_eq!(h.read(0).unwrap(), intact);
        assert_eq!(h.disk.image()["t-0/leader-epoch-checkpoint"], b"0\n1\n3 0\n");
    }
}

#[test]
fn the_repair_of_damage_that_a_replay_has_passed_outdates_the_state() {
    let (mut h, intact) = Harness::filled();
    h.disk.tamper(SEGMENT, |bytes| bytes[300..400].fill(0));
    h.command(ScrubCommand::Verify { log: LOG, offsets: 3..4 });
    let mut h = Harness::open(h.disk.power_cut_all_lost());
    assert_eq!(h.answer, None);
    h.repair(3..4, &intact[300..400]);
    h.submit(Effect::Sync { log: LOG, generation: 0 });
    assert_eq!(h.answer, Some(ScrubEvent::StateOutdated { log: LOG, generation: 0 }));
}

#[test]
fn a_bad_index_is_rebuilt() {
    let (h, _) = Harness::filled();
    h.manager.close().unwrap();
    let path = SEGMENT.replace(".log", ".index");
    let intact = h.disk.image()[&path].clone();
    h.disk.tamper(&path, |bytes| bytes[7] ^= 1);
    let mut h = Harness::open(h.disk);
    h.command(ScrubCommand::Start { logs: None });
    assert!(h.damage.is_empty());
    assert_eq!(h.disk.image()[&path], intact);
}
