//! Finds the offset up to which two clusters have the same records in a partition.

use super::requests::{FETCH_BYTES, Log, is_compacted};
use super::survey::{MirroredTopic, Site};
use super::{Clusters, Error};
use crate::client::Topic;
use crate::mirror::partition::is_same_batch;
use kq_base::record::{BatchHeader, batch};
use kq_base::types::{Offset, Partition};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    pub topic: String,
    pub partition: Partition,
    /// The logs agree below this offset.
    pub offset: Offset,
    /// The offsets of the log that is truncated.
    pub start: Offset,
    pub end: Offset,
    /// The offsets of the other log, unless that cluster lacks the partition.
    pub active: Option<(Offset, Offset)>,
    /// Compaction or a restore makes the common part unreliable, so the whole topic is copied again.
    pub is_copied_afresh: bool,
    /// A cutover has ended the copy exactly here, and has aborted the transactions that were open.
    pub(super) is_at_cutover: bool,
}

impl Divergence {
    /// The end of the history that only the truncated log has. It is saved if the log is copied afresh.
    pub(super) fn history_end(&self) -> Offset {
        self.active.filter(|_| self.is_copied_afresh).map_or(0, |(start, _)| start.min(self.offset))
    }

    /// The number of offsets that are saved.
    pub fn saved(&self) -> Offset {
        self.end - self.offset.max(self.start).min(self.end) + (self.history_end() - self.start).max(0)
    }
}

/// A topic in both clusters.
pub(crate) struct Logs<'s> {
    pub active: &'s Site,
    passive: &'s Site,
    active_topic: &'s Topic,
    passive_topic: &'s Topic,
    pub is_compacted: bool,
    /// A restore may have aborted transactions in the truncated log.
    pub is_rolled_back: bool,
}

impl<'s> Logs<'s> {
    pub(crate) fn read(
        clusters: &mut impl Clusters,
        active: &'s Site,
        passive: &'s Site,
        topic: &str,
    ) -> Result<Self, Error> {
        let active_topic = active.topic(topic)?;
        let passive_topic = passive.topic(topic)?;
        let is_compacted = is_compacted(clusters, passive.side, topic)? || is_compacted(clusters, active.side, topic)?;
        Ok(Logs { active, passive, active_topic, passive_topic, is_compacted, is_rolled_back: false })
    }

    pub(crate) fn partitions(&self) -> std::ops::Range<Partition> {
        0..self.passive_topic.partitions.len() as Partition
    }

    /// The partition on the cluster that has the latest records, and on the one that is truncated.
    pub(crate) fn pair(&self, index: Partition) -> (Log<'s>, Log<'s>) {
        (
            Log { side: self.active.side, topic: self.active_topic, index },
            Log { side: self.passive.side, topic: self.passive_topic, index },
        )
    }

    /// Whether the log that is truncated has a transactional batch. One without is read whole.
    pub(crate) fn has_transactions(&self, clusters: &mut impl Clusters) -> Result<bool, Error> {
        for (_, log) in self.partitions().map(|index| self.pair(index)) {
            let mut offsets = log.offsets(clusters)?;
            while !offsets.is_empty() {
                let from = offsets.start;
                for found in batch::batches(&log.fetch(clusters, from, FETCH_BYTES, false)?.batches) {
                    let (header, _) = found.map_err(|error| log.damaged(from, &error))?;
                    if header.is_transactional() {
                        return Ok(true);
                    }
                    offsets.start = header.next_offset().max(from + 1);
                }
            }
        }
        Ok(false)
    }

    pub(crate) fn divergence(&self, clusters: &mut impl Clusters, partition: Partition) -> Result<Divergence, Error> {
        let (active, passive) = self.pair(partition);
        let topic = self.passive_topic.name.clone();
        let recorded = |row: Option<&MirroredTopic>, state: &str| {
            row.filter(|row| row.state == state)?.ends.get(&partition).copied()
        };
        let own = passive.offsets(clusters)?;
        // A new leader's high watermark may lag.
        let end = recorded(self.passive.topics.get(&topic), "fenced").unwrap_or(own.end);
        let cutover = recorded(self.active.topics.get(&topic), "stopped");
        let mut found = Divergence {
            topic,
            partition,
            offset: 0,
            start: own.start,
            end,
            active: None,
            is_copied_afresh: false,
            is_at_cutover: false,
        };
        if (partition as usize) < self.active_topic.partitions.len() {
            let theirs = active.offsets(clusters)?;
            let low = own.start.max(theirs.start);
            let high = end.min(theirs.end).min(cutover.unwrap_or(Offset::MAX));
            // The source may have been truncated or recreated, so the cutover counts only if nothing contradicts it.
            let last = if low < high { self.compare(clusters, partition, high - 1)? } else { None };
            let agrees = last.map_or(cutover.is_some(), |(is_same, header)| is_same && header.next_offset() == high);
            found.offset = if agrees { high } else { self.search(clusters, partition, low, high)? };
            found.is_at_cutover = cutover == Some(found.offset);
            found.active = Some((theirs.start, theirs.end));
        }
        found.is_copied_afresh = self.is_rolled_back || (self.is_compacted && found.offset < end);
        Ok(found)
    }

    /// The end of the last batch in `low..high` that both logs certainly have, or 0.
    fn search(
        &self,
        clusters: &mut impl Clusters,
        index: Partition,
        mut low: Offset,
        mut high: Offset,
    ) -> Result<Offset, Error> {
        let mut common = 0;
        while low < high {
            let middle = low + (high - low) / 2;
            match self.compare(clusters, index, middle)? {
                Some((true, header)) => {
                    common = header.next_offset();
                    low = header.next_offset().max(middle + 1);
                }
                _ => high = middle,
            }
        }
        Ok(common)
    }

    /// Whether both logs have the same batch at an offset, with its header. `None` if one of them has a gap there.
    fn compare(
        &self,
        clusters: &mut impl Clusters,
        index: Partition,
        offset: Offset,
    ) -> Result<Option<(bool, BatchHeader)>, Error> {
        let (active, passive) = self.pair(index);
        let theirs = active.header_at(clusters, offset)?;
        let own = passive.header_at(clusters, offset)?;
        let is_there = |header: &BatchHeader| header.base_offset <= offset && header.count > 0;
        Ok((is_there(&own) && is_there(&theirs)).then(|| (is_same_batch(&own, &theirs, self.is_compacted), own)))
    }
}
