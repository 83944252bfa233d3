//! Seeded random operations, compared with a model that keeps one entry for each offset. Writes are stored and
//! completed in any order, and one that fails may be stored too.

use super::*;
use crate::rng::Rng;

const OFFSETS: usize = 60;
const MEMBERS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Copy)]
struct Record {
    state: RecordState,
    count: i16,
    lock: Option<(&'static str, Millis)>,
    /// The write of a pending acknowledgement.
    pending: Option<WriteId>,
}

impl Record {
    fn unlocked(state: RecordState, count: i16) -> Record {
        Record { state, count, lock: None, pending: None }
    }

    fn is_complete(&self) -> bool {
        self.state.is_final() && self.pending.is_none()
    }

    fn is_held(&self, member: &str) -> bool {
        self.state == Acquired && self.lock.is_some_and(|(holder, _)| holder == member)
    }

    fn failed(&self, rejected: bool, settings: &DeliverySettings) -> RecordState {
        match (rejected || self.count >= settings.delivery_count_limit, settings.dead_letters) {
            (false, _) => Available,
            (true, false) => Archived,
            (true, true) => Archiving,
        }
    }
}

struct Model {
    f: Fixture,
    rng: Rng,
    records: Vec<Record>,
    /// The share coordinator's state, with the batches of all stored writes.
    stored: ShareState,
    writes: Vec<(WriteId, ShareState)>,
    dead_letters: Vec<DeadLetterRange>,
    /// The offsets whose acceptance was answered.
    accepted: Vec<usize>,
}

impl Model {
    fn new(seed: u64) -> Model {
        let mut f = Fixture::new(OFFSETS as i64 / 4, 4);
        f.settings = DeliverySettings { max_record_locks: 18, dead_letters: seed & 1 == 1, ..SETTINGS };
        Model {
            f,
            rng: Rng(seed),
            records: vec![Record::unlocked(Available, 0); OFFSETS],
            stored: ShareState::default(),
            writes: Vec::new(),
            dead_letters: Vec::new(),
            accepted: Vec::new(),
        }
    }

    fn start(&self) -> usize {
        self.records.iter().take_while(|record| record.is_complete()).count()
    }

    fn fetch(&mut self, member: &'static str) {
        let max_records = 1 + self.rng.below(10);
        let record_limit = self.rng.below(2) == 0;
        self.f.limits.mode = if record_limit { AcquireMode::RecordLimit } else { AcquireMode::BatchOptimized };
        let span_end = self.start() + 18;
        let expected = self.records.iter().enumerate().position(|(offset, record)| {
            record.state == Available && record.pending.is_none() && (record.count > 0 || offset < span_end)
        });
        let acquired = self.f.fetch(member, max_records as i32);
        assert_eq!(acquired.first().map(|range| range.0 as usize), expected);
        let excess = if record_limit { 0 } else { 3 };
        let mut total = 0;
        let lock = Some((member, self.f.now + SETTINGS.lock_duration_ms));
        for (first, last, count) in acquired {
            assert!(count > 1 || (last as usize) < span_end + excess);
            for record in &mut self.records[first as usize..=last as usize] {
                assert_eq!((record.state, record.pending, record.count + 1), (Available, None, count));
                *record = Record { state: Acquired, count, lock, pending: None };
                total += 1;
            }
        }
        assert!(total <= max_records + excess);
    }

    fn acknowledge(&mut self, member: &str) {
        let held = self.records.iter().position(|record| record.is_held(member)).unwrap_or(0);
        let first = (held + self.rng.below(3)).saturating_sub(1);
        let upto = OFFSETS.min(first + 1 + self.rng.below(4));
        if first >= upto {
            return;
        }
        let kinds = [Accept, Accept, Release, Release, Reject, Gap, Renew];
        let types: Vec<AcknowledgeType> = (first..upto).map(|_| kinds[self.rng.below(kinds.len())]).collect();
        let start = self.start();
        let write = self.f.partition.next_write_id();
        let valid = (first.max(start)..upto).all(|offset| self.records[offset].is_held(member));
        assert_eq!(self.f.send(member, &[ack(first as i64, upto as i64 - 1, &types)]).is_ok(), valid);
        for (offset, kind) in (first..upto).zip(types).filter(|(offset, _)| valid && *offset >= start) {
            let record = &mut self.records[offset];
            record.state = match kind {
                Accept => ACCEPTED,
                Gap => Archived,
                Release | Reject => record.failed(kind == Reject, &self.f.settings),
                Renew => {
                    record.lock = record.lock.map(|(holder, _)| (holder, self.f.now + SETTINGS.lock_duration_ms));
                    continue;
                }
            };
            record.pending = Some(write);
        }
    }

    fn wait(&mut self, duration_ms: Millis) {
        let mut expired = self.f.wait(duration_ms);
        for record in &mut self.records {
            if record.state == Acquired && record.lock.is_some_and(|(_, deadline)| deadline <= self.f.now) {
                *record = Record::unlocked(record.failed(false, &self.f.settings), record.count);
                expired -= 1;
            }
        }
        assert_eq!(expired, 0);
    }

    fn release(&mut self, member: &'static str) {
        self.f.partition.release_member(self.f.now, member, &self.f.settings);
        for record in &mut self.records {
            if record.is_held(member) {
                *record = Record::unlocked(record.failed(false, &self.f.settings), record.count);
            } else if record.lock.is_some_and(|(holder, _)| holder == member) {
                record.lock = Some((member, self.f.now));
            }
        }
    }

    fn start_writes(&mut self) {
        if self.f.partition.needs_write() {
            let (id, state) = self.f.partition.start_write();
            for record in &self.records[..state.start_offset as usize] {
                assert!(record.state.is_final() && record.pending.is_none_or(|pending| pending == id));
            }
            self.writes.push((id, state));
        }
        self.dead_letters.extend(std::iter::from_fn(|| self.f.partition.take_dead_letters()));
    }

    fn complete_write(&mut self, succeeded: bool) {
        let (id, state) = self.writes.swap_remove(self.rng.below(self.writes.len()));
        if succeeded || self.rng.below(2) == 0 {
            self.stored.start_offset = self.stored.start_offset.max(state.start_offset);
            self.stored.delivery_complete_count = state.delivery_complete_count;
            self.stored.batches.extend(state.batches);
        }
        self.f.partition.complete_write(self.f.now, id, succeeded);
        for (offset, record) in self.records.iter_mut().enumerate().filter(|(_, record)| record.pending == Some(id)) {
            if succeeded {
                self.accepted.extend((record.state == ACCEPTED).then_some(offset));
                *record = Record::unlocked(record.state, record.count);
            } else {
                record.state = Acquired;
                record.pending = None;
            }
        }
        self.wait(0);
    }

    fn complete_dead_letters(&mut self, succeeded: bool) {
        let range = self.dead_letters.swap_remove(self.rng.below(self.dead_letters.len()));
        self.f.partition.complete_dead_letters(self.f.now, range, succeeded);
        for record in &mut self.records[range.first_offset as usize..=range.last_offset as usize] {
            assert_eq!((record.state, record.pending), (Archiving, None));
            record.state = if succeeded { Archived } else { Archiving };
        }
    }

    fn change_leader(&mut self) {
        self.writes.clear();
        self.dead_letters.clear();
        self.f.load(&self.stored);
        for (offset, record) in (0_i64..).zip(&mut self.records) {
            let batches = self.stored.batches.iter().filter(|b| (b.first_offset..=b.last_offset).contains(&offset));
            let (count, state) = batches.map(|b| (b.delivery_count, b.state)).max().unwrap_or((0, Available));
            *record = Record::unlocked(if offset < self.stored.start_offset { Archived } else { state }, count);
        }
        for offset in &self.accepted {
            // The state is Archiving if the write of an earlier rejection failed but was stored.
            assert!(self.records[*offset].state >= ACCEPTED, "offset {offset} would be delivered again");
        }
    }

    fn step(&mut self, faults: bool) {
        let member = MEMBERS[self.rng.below(MEMBERS.len())];
        let succeeded = !faults || self.rng.below(4) > 0;
        match self.rng.below(40) {
            0..8 => self.fetch(member),
            8..20 => self.acknowledge(member),
            20..27 => self.start_writes(),
            27..34 if !self.writes.is_empty() => self.complete_write(succeeded),
            34..37 if !self.dead_letters.is_empty() => self.complete_dead_letters(succeeded),
            37 => self.wait(12_000),
            38 => self.release(member),
            39 if !succeeded => self.change_leader(),
            _ => {}
        }
        let start = self.start();
        let complete = self.records[start..].iter().filter(|record| record.is_complete()).count();
        assert_eq!(self.f.partition.start_offset(), start as i64);
        assert_eq!(self.f.partition.delivery_complete_count(), complete as i32);
    }
}

#[test]
fn random_operations_match_the_model_and_end_without_lag() {
    for seed in 0..100 {
        println!("seed {seed}");
        let mut model = Model::new(seed);
        for _ in 0..600 {
            model.step(true);
        }
        let finished = (0..20_000).any(|_| {
            model.step(false);
            model.start() == OFFSETS && model.f.partition.is_idle()
        });
        assert!(finished);
        assert_eq!((model.stored.start_offset, model.stored.delivery_complete_count), (OFFSETS as i64, 0));
    }
}
