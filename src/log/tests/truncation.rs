//! Truncates a follower's log, with power failures at any point. The recovered log must be a prefix of the original
//! that includes everything below the truncation offset, and never data that was truncated and overwritten.

use super::*;
use crate::Truncation;
use crate::checkpoint::{Offsets, RECOVERY_POINTS, read_offsets, write_offsets};
use kq_base::record::producer::Producers;
use kq_base::types::Epoch;

/// A follower's workload: appends with increasing leader epochs, and truncations.
struct FollowerWorkload {
    model: Model,
    chance: Rng,
    epoch: Epoch,
    /// All lower offsets were acknowledged as durable.
    safe: Offset,
    /// The target offset of the truncation in progress.
    truncating_to: Option<Offset>,
}

impl FollowerWorkload {
    fn new(seed: u64) -> FollowerWorkload {
        let mut chance = Rng(seed);
        let config = LogConfig {
            segment_bytes: 600 + chance.below(1500) as u32,
            index_interval_bytes: 1 + chance.below(300) as u32,
            ..LogConfig::default()
        };
        FollowerWorkload { model: Model::new(config), chance, epoch: 1, safe: 0, truncating_to: None }
    }

    fn step(&mut self) -> DiskResult<()> {
        self.model.now += 1;
        match self.chance.below(20) {
            0..9 => self.append()?,
            9..14 => {
                let end = self.model.sync()?;
                self.safe = end;
            }
            14 => {
                let producers = self.producers();
                self.model.log.save_producers(self.model.log.end(), &producers.encode())?;
            }
            15 => self.checkpoint(self.model.log.recovery_point())?,
            16 => self.epoch += 1,
            _ => self.cut()?,
        }
        Ok(())
    }

    fn producers(&self) -> Producers {
        let mut producers = Producers::new();
        for (base, bytes) in &self.model.batches {
            producers.apply(&BatchHeader::peek(bytes).unwrap(), *base, 0);
        }
        producers
    }

    fn checkpoint(&self, point: Offset) -> DiskResult<()> {
        write_offsets(&self.model.disk, RECOVERY_POINTS, &Offsets::from([(("topic".into(), 0), point)]))
    }

    /// Appends like a follower: first the leader epoch, then the leader's batch unchanged.
    fn append(&mut self) -> DiskResult<()> {
        let base = self.model.log.end();
        let mut builder = Builder::new(Codec::None, None);
        for _ in 0..=self.chance.below(4) {
            let value = vec![b'v'; self.chance.below(150) as usize];
            builder.push(self.model.now, None, Some(&value), &[]);
        }
        // A unique sequence number identifies each batch.
        builder.set_producer(self.chance.below(3) as i64, 0, self.model.now as i32);
        builder.set_position(base, self.epoch);
        let bytes = builder.finish();
        let mut epochs = self.model.log.epochs.entries().to_vec();
        if epochs.last().is_none_or(|(epoch, _)| *epoch < self.epoch) {
            epochs.push((self.epoch, base));
            self.model.log.epochs.save(epochs);
        }
        self.model.batches.push((base, bytes.clone()));
        let batch = AppendBatch { base_offset: base, epoch: self.epoch, bytes: &bytes };
        self.model.log.append(self.model.now, &[batch]).map(drop)
    }

    fn cut(&mut self) -> DiskResult<()> {
        let start = self.model.log.start();
        let end = self.model.log.end();
        let all = self.chance.below(12) == 0;
        let to = start + self.chance.below((end - start + 1) as u64) as i64;
        let cut =
            if all { Truncation::All(end + self.chance.below(50) as i64 - 10.min(end)) } else { Truncation::From(to) };
        self.truncating_to = Some(if all { 0 } else { to });
        // Reset the recovery point, so that recovery scans the whole log.
        self.checkpoint(0)?;
        self.model.log.apply_truncation(cut, self.model.now)?;
        self.truncating_to = None;
        self.model.batches.retain(|(_, bytes)| !all && BatchHeader::peek(bytes).unwrap().next_offset() <= to);
        let model_end = self.model.batches.last().map(|(_, bytes)| BatchHeader::peek(bytes).unwrap().next_offset());
        let expected =
            if let Truncation::All(start) = cut { start } else { model_end.unwrap_or(start).max(start).min(end) };
        assert_eq!(self.model.log.end(), expected);
        self.safe = expected;
        let found = self.model.log.reload_state()?;
        self.same_producers(&found.producers);
        self.same_epochs(&found.epochs);
        self.epoch += 1;
        Ok(())
    }

    fn same_producers(&self, found: &Producers) {
        let last = |producers: &Producers| -> Vec<_> {
            producers.iter().map(|p| (p.id, p.last_sequence(), p.last_offset())).collect()
        };
        assert_eq!(last(found), last(&self.producers()));
    }

    fn same_epochs(&self, found: &[(Epoch, Offset)]) {
        let mut epochs: Vec<(Epoch, Offset)> = Vec::new();
        for (base, bytes) in &self.model.batches {
            let epoch = BatchHeader::peek(bytes).unwrap().leader_epoch;
            if epochs.last().is_none_or(|(last, _)| *last < epoch) {
                epochs.push((epoch, *base));
            }
        }
        assert_eq!(found, epochs);
    }

    /// Returns false if a full truncation was interrupted. Whatever remains of the old log is then discarded anyway.
    fn recover(&mut self, disk: MemoryDisk) -> bool {
        let points = read_offsets(&disk, RECOVERY_POINTS).unwrap();
        let recovery_point = points.get(&("topic".into(), 0)).copied().unwrap_or(0);
        let found = self.model.reopen(disk, Opening { clean: false, recovery_point, log_start: 0 });
        assert!(!found.damaged, "{:?}", found.notes);
        let truncating_to = self.truncating_to.take();
        let kept = truncating_to.unwrap_or(i64::MAX).min(self.safe);
        // A batch that spans the truncation offset is removed whole.
        let batch_ends = self.model.batches.iter().map(|(_, bytes)| BatchHeader::peek(bytes).unwrap().next_offset());
        let kept = batch_ends.filter(|next| *next <= kept).max().unwrap_or(0);
        let start = found.start;
        let end = found.end;
        self.model.batches.retain(|(base, _)| *base >= start && *base < end);
        self.model.check(&mut self.chance);
        if truncating_to == Some(0) {
            return false;
        }
        assert!(end >= kept, "synced up to {kept}, but recovered only up to {end}");
        self.same_producers(&found.producers);
        self.same_epochs(&found.epochs);
        self.safe = end;
        self.epoch += 1;
        true
    }
}

#[test]
fn a_power_failure_at_any_write_leaves_a_prefix_of_the_log() {
    for seed in 0..300 {
        let mut workload = FollowerWorkload::new(seed);
        for _ in 0..5 {
            let n = 1 + workload.chance.below(80);
            workload.model.disk.freeze_at_change(n);
            while workload.step().is_ok() {}
            let disk = workload.model.disk.clone();
            let disk = match workload.chance.below(3) {
                0 => disk.kill(),
                1 => disk.power_cut_all_lost(),
                _ => disk.power_cut(&mut || workload.chance.bits()),
            };
            if !workload.recover(disk) {
                break;
            }
        }
    }
}

#[test]
fn a_truncation_survives_a_clean_shutdown() {
    for seed in 0..100 {
        let mut workload = FollowerWorkload::new(seed);
        for _ in 0..200 {
            workload.step().unwrap();
        }
        let found = workload.model.restart();
        workload.same_producers(&found.producers);
        workload.same_epochs(&found.epochs);
        workload.model.check(&mut workload.chance);
    }
}

#[test]
fn truncation_inside_a_batch_removes_the_whole_batch() {
    let mut model = Model::new(small());
    let three = batch_of(&[(1, None, Some("a")), (2, None, Some("b")), (3, None, Some("c"))]);
    model.append(&[three.clone(), three]).unwrap();
    model.log.apply_truncation(Truncation::From(4), 0).unwrap();
    assert_eq!((model.log.end(), model.log.recovery_point()), (3, 3));
    model.forget_above(3);
    model.check(&mut Rng(1));
    model.log.apply_truncation(Truncation::All(77), 0).unwrap();
    assert_eq!((model.log.start(), model.log.end(), model.log.segments.sizes().count()), (77, 77, 1));
}
