//! Tracks a group's committed offsets and when they may disappear: through deletion of the topic, the group or the
//! offset, or through expiry.

use super::groups::TopicPartition;
use kq_base::types::{Millis, Offset};
use std::collections::{BTreeMap, BTreeSet};

/// `offsets.retention.minutes` of a slow run, in milliseconds.
pub const RETENTION_MS: Millis = 60_000;

/// The offsets of one partition.
#[derive(Default)]
struct Committed {
    /// The highest offset that was acknowledged or read.
    floor: Option<Offset>,
    /// Every offset that was sent, with the time it was first sent.
    sent: BTreeMap<Offset, Millis>,
}

/// A deletion with an unknown outcome.
struct PendingDeletion {
    /// The affected topic, or `None` for all.
    topic: Option<String>,
    floors: BTreeMap<TopicPartition, Offset>,
}

impl PendingDeletion {
    fn covers(&self, part: &TopicPartition) -> bool {
        self.topic.as_ref().is_none_or(|topic| *topic == part.0)
    }
}

/// Lower bound for the result of an OffsetFetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Floor {
    at_least: Option<Offset>,
    age: u64,
}

#[derive(Default)]
pub struct Offsets {
    known: BTreeMap<TopicPartition, Committed>,
    pending_deletions: Vec<PendingDeletion>,
    age: u64,
    /// `None` if offsets do not expire within a run.
    pub retention_ms: Option<Millis>,
    /// Topics whose offsets do not expire, because members subscribe to them.
    pub in_use: BTreeSet<String>,
}

impl Offsets {
    /// Incremented whenever offsets or the group may have been deleted. Responses to earlier requests then prove
    /// nothing.
    pub fn age(&self) -> u64 {
        self.age
    }

    /// Records that a commit was sent.
    pub fn committing(&mut self, now: Millis, part: &TopicPartition, offset: Offset) {
        self.known.entry(part.clone()).or_default().sent.entry(offset).or_insert(now);
    }

    pub fn highest_sent(&self, part: &TopicPartition) -> Offset {
        self.known.get(part).and_then(|known| known.sent.last_key_value()).map_or(0, |(offset, _)| *offset)
    }

    /// Whether `floor` is still valid for the partition.
    pub fn is_current(&self, part: &TopicPartition, floor: Floor) -> bool {
        floor.age == self.age && !self.has_pending_deletion(part)
    }

    /// Records the acknowledgement of a commit that was sent at `age`.
    pub fn committed(&mut self, part: &TopicPartition, offset: Offset, age: u64) {
        if age == self.age && !self.has_pending_deletion(part) {
            let known = self.known.entry(part.clone()).or_default();
            known.floor = known.floor.max(Some(offset));
        }
    }

    /// The minimum offset that an OffsetFetch sent now must return.
    pub fn floor(&self, part: &TopicPartition) -> Floor {
        let known = self.known.get(part).filter(|_| !self.has_pending_deletion(part));
        Floor { at_least: known.and_then(|known| known.floor), age: self.age }
    }

    /// The lower bounds of all known partitions.
    pub fn floors(&self) -> BTreeMap<TopicPartition, Floor> {
        self.known.keys().map(|part| (part.clone(), self.floor(part))).collect()
    }

    /// Checks a fetched offset against the `floor` taken when the request was sent. `None` means no committed offset.
    ///
    /// # Errors
    /// The offset is below the floor, or was never sent.
    pub fn read(
        &mut self,
        now: Millis,
        part: &TopicPartition,
        floor: Floor,
        offset: Option<Offset>,
    ) -> Result<(), String> {
        let is_current = self.is_current(part, floor);
        let known = self.known.entry(part.clone()).or_default();
        if let Some(offset) = offset.filter(|offset| !known.sent.contains_key(offset)) {
            return Err(format!("offset {offset} of {part:?} was never committed"));
        }
        if !is_current {
            return Ok(());
        }
        if offset < floor.at_least {
            let sent_at = floor.at_least.and_then(|at| known.sent.get(&at)).copied().unwrap_or(now);
            if offset.is_some()
                || self.in_use.contains(&part.0)
                || self.retention_ms.is_none_or(|ms| now < sent_at + ms)
            {
                return Err(format!("{part:?} was committed at {:?}, now it is at {offset:?}", floor.at_least));
            }
            // The offset expired. Commits made in the meantime still count.
            if known.floor == floor.at_least {
                known.floor = None;
            }
        }
        known.floor = known.floor.max(offset);
        Ok(())
    }

    /// Records that the offsets of a topic, or all offsets, may be deleted from now on.
    pub fn begin_deletion(&mut self, topic: Option<&str>) {
        self.age += 1;
        let mut deletion = PendingDeletion { topic: topic.map(str::to_owned), floors: BTreeMap::new() };
        for (part, known) in self.known.iter_mut().filter(|(part, _)| topic.is_none_or(|topic| part.0 == topic)) {
            deletion.floors.extend(known.floor.take().map(|floor| (part.clone(), floor)));
        }
        self.pending_deletions.push(deletion);
    }

    /// Records that the deletion was, or may have been, applied.
    pub fn deletion_applied(&mut self, topic: Option<&str>) {
        self.age += 1;
        self.pending_deletions.retain(|deletion| deletion.topic.as_deref() != topic);
    }

    /// Records that the deletion was rejected.
    pub fn deletion_rejected(&mut self, topic: Option<&str>) {
        self.age += 1;
        let Some(at) = self.pending_deletions.iter().position(|deletion| deletion.topic.as_deref() == topic) else {
            return;
        };
        for (part, floor) in self.pending_deletions.remove(at).floors {
            if !self.has_pending_deletion(&part) {
                let known = self.known.entry(part).or_default();
                known.floor = known.floor.max(Some(floor));
            }
        }
    }

    /// Whether the whole group may have been deleted.
    pub fn may_be_gone(&self) -> bool {
        self.pending_deletions.iter().any(|deletion| deletion.topic.is_none())
    }

    fn has_pending_deletion(&self, part: &TopicPartition) -> bool {
        self.pending_deletions.iter().any(|deletion| deletion.covers(part))
    }
}
