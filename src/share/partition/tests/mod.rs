//! Tests of [`SharePartition`], and the helpers that they share.

mod acknowledge;
mod acquire;
mod model;
mod waits;
mod writes;

use super::AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
use super::*;
use crate::RecordState::{Acquired, Archived, Archiving, Available};
use crate::StateBatch;
use kq_base::types::ErrorCode;
use std::sync::Arc;

const ACCEPTED: RecordState = RecordState::Acknowledged;

const SETTINGS: DeliverySettings = DeliverySettings {
    lock_duration_ms: 30_000,
    delivery_count_limit: 5,
    max_record_locks: 2_000,
    renew_enabled: true,
    dead_letters: false,
};

/// First offset, last offset and delivery count.
type Delivered = (Offset, Offset, i16);

/// A share-partition with its log, its settings and a clock.
struct Fixture {
    partition: SharePartition,
    log: Vec<LogBatch>,
    settings: DeliverySettings,
    limits: AcquireLimits,
    now: Millis,
}

impl Fixture {
    /// A log of `batches` batches with `size` records each, and nothing delivered.
    fn new(batches: i64, size: i64) -> Fixture {
        Fixture {
            partition: SharePartition::load(&ShareState::default(), 0, 0, &SETTINGS),
            log: (0..batches).map(|index| batch(index * size, (index + 1) * size - 1)).collect(),
            settings: SETTINGS,
            limits: AcquireLimits { mode: AcquireMode::BatchOptimized, max_records: 0, batch_size: i32::MAX },
            now: 0,
        }
    }

    fn load(&mut self, stored: &ShareState) {
        self.partition = SharePartition::load(stored, 1, 0, &self.settings);
    }

    fn fetch(&mut self, member: &str, max_records: i32) -> Vec<Delivered> {
        let Some(offset) = self.partition.next_fetch_offset(&self.settings) else { return Vec::new() };
        let batches = &self.log[self.log.partition_point(|batch| batch.last_offset < offset)..];
        let limits = AcquireLimits { max_records, ..self.limits };
        let acquired = self.partition.acquire(self.now, &Arc::from(member), limits, offset, batches, &self.settings);
        acquired.iter().map(|range| (range.first_offset, range.last_offset, range.delivery_count)).collect()
    }

    fn send(&mut self, member: &str, batches: &[AcknowledgementBatch]) -> Result<Acknowledged, ErrorCode> {
        self.partition.acknowledge(self.now, member, batches, &self.settings).map_err(|error| error.code)
    }

    /// Acknowledges a range and starts the write.
    fn begin(&mut self, member: &str, first: Offset, last: Offset, kind: AcknowledgeType) -> (WriteId, ShareState) {
        let acknowledged = self.send(member, &[ack(first, last, &[kind])]).unwrap();
        assert!(self.partition.needs_write());
        let (id, state) = self.partition.start_write();
        assert_eq!(acknowledged.write, Some(id));
        (id, state)
    }

    /// Acknowledges a range and completes the write.
    fn commit(&mut self, member: &str, first: Offset, last: Offset, kind: AcknowledgeType) -> ShareState {
        let (id, state) = self.begin(member, first, last, kind);
        self.partition.complete_write(self.now, id, true);
        state
    }

    /// Starts and completes the write that must be due.
    fn write(&mut self, succeeded: bool) -> ShareState {
        assert!(self.partition.needs_write());
        let (id, state) = self.partition.start_write();
        self.partition.complete_write(self.now, id, succeeded);
        state
    }

    /// Advances the clock, and returns the number of expired locks.
    fn wait(&mut self, duration_ms: Millis) -> u64 {
        self.now += duration_ms;
        self.partition.tick(self.now, &self.settings)
    }
}

fn batch(first_offset: Offset, last_offset: Offset) -> LogBatch {
    LogBatch { first_offset, last_offset, aborted: false }
}

fn ack(first_offset: Offset, last_offset: Offset, types: &[AcknowledgeType]) -> AcknowledgementBatch {
    AcknowledgementBatch { first_offset, last_offset, types: types.iter().map(|kind| *kind as i8).collect() }
}

/// A state with both epochs at 0.
fn state(start_offset: Offset, complete: i32, batches: &[(Offset, Offset, RecordState, i16)]) -> ShareState {
    let batches = batches.iter().map(|&(first_offset, last_offset, state, delivery_count)| StateBatch {
        first_offset,
        last_offset,
        state,
        delivery_count,
    });
    ShareState { start_offset, delivery_complete_count: complete, batches: batches.collect(), ..ShareState::default() }
}
