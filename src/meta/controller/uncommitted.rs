//! [`UncommittedMetadata`]: the controller's image, and the records by which it is ahead of the committed log.
//!
//! A record is applied at once, so that the next decision sees it. It then waits for the next batch. One batch is in flight
//! at a time, and the decisions that are made meanwhile form the next one. A reply travels with the batch that has its
//! records, so no client learns of a change that may still be lost.

use super::command::{CommittedBatch, Reply};
use crate::{Image, MetadataRecord};
use kq_base::types::Millis;
use kq_config::BrokerSettings;

#[derive(Debug, Default)]
pub(super) struct UncommittedMetadata {
    image: Image,
    /// Records and replies that have not been proposed to the log yet.
    pending_records: Vec<MetadataRecord>,
    pending_replies: Vec<(u64, Reply)>,
    in_flight: Option<InFlightBatch>,
}

#[derive(Debug)]
struct InFlightBatch {
    records: Vec<MetadataRecord>,
    replies: Vec<(u64, Reply)>,
    /// When the commit becomes overdue.
    overdue_at: Option<Millis>,
}

impl UncommittedMetadata {
    /// Starts from the committed metadata.
    pub(crate) fn reset(&mut self, committed: Image) {
        assert!(
            self.in_flight.is_none() && self.pending_records.is_empty(),
            "pending commands must be abandoned before activation"
        );
        self.image = committed;
    }

    pub(crate) fn image(&self) -> &Image {
        &self.image
    }

    pub(crate) fn append(&mut self, record: MetadataRecord) {
        self.image.apply(&record);
        self.pending_records.push(record);
    }

    /// Holds a reply until all records that were appended before it are committed.
    pub(crate) fn defer_reply(&mut self, token: u64, reply: Reply) {
        self.pending_replies.push((token, reply));
    }

    /// Turns the pending records and replies into the batch in flight, unless there is one already.
    pub(crate) fn next_batch(&mut self) -> Option<&[MetadataRecord]> {
        if self.in_flight.is_some() || (self.pending_records.is_empty() && self.pending_replies.is_empty()) {
            return None;
        }
        let records = std::mem::take(&mut self.pending_records);
        let batch = InFlightBatch { records, replies: std::mem::take(&mut self.pending_replies), overdue_at: None };
        Some(&self.in_flight.insert(batch).records)
    }

    /// Starts to time the commit of the batch in flight.
    pub(crate) fn begin_commit_wait(&mut self, now: Millis, settings: &BrokerSettings) {
        let cluster = &settings.cluster;
        let timeout_ms = cluster.broker_heartbeat_interval_ms.min(cluster.broker_session_timeout_ms / 4).max(1);
        let batch = self.in_flight.as_mut().expect("only a batch in flight is proposed");
        batch.overdue_at = Some(now.saturating_add(timeout_ms));
    }

    pub(crate) fn is_commit_overdue(&self, now: Millis) -> bool {
        self.in_flight.as_ref().and_then(|batch| batch.overdue_at).is_some_and(|at| at < now)
    }

    /// Returns for how long the commit was overdue, if it was.
    pub(crate) fn end_commit_wait(&mut self, now: Millis) -> Option<Millis> {
        let overdue_at = self.in_flight.as_mut().and_then(|batch| batch.overdue_at.take());
        overdue_at.map(|at| now.saturating_sub(at)).filter(|ms| *ms > 0)
    }

    /// Releases the batch in flight, which the log has committed.
    pub(crate) fn commit(&mut self) -> Option<CommittedBatch> {
        let batch = self.in_flight.take()?;
        Some((batch.records, batch.replies))
    }

    /// Discards the uncommitted records, and returns the tokens of the commands that will get no reply. The image keeps
    /// those records, so it is invalid until the next [`reset`](Self::reset).
    pub(crate) fn abandon(&mut self) -> Vec<u64> {
        self.pending_records.clear();
        let in_flight = self.in_flight.take().map(|batch| batch.replies).unwrap_or_default();
        in_flight.into_iter().chain(self.pending_replies.drain(..)).map(|(token, _)| token).collect()
    }

    #[cfg(test)]
    pub(crate) fn take_pending_records(&mut self) -> Vec<MetadataRecord> {
        std::mem::take(&mut self.pending_records)
    }
}
