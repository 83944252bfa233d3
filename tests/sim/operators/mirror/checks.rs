//! The mirror's oracle. After the cutover, it compares the records and group offsets of both clusters, reads every
//! replica with `read_committed`, and checks that the target keeps what its new clients write.

use super::operator::{Ends, Side};
use super::{GROUPS, Pair};
use crate::checks::invariants::{compare_keys, outcomes};
use crate::checks::oracle::transactions::{TopicPartition, partition_name};
use crate::checks::oracle::{Cleanup, Durability};
use crate::workloads::client::read;
use crate::world::Cluster;
use crate::world::storage::Content;
use kq::api::alter_mirror::MirrorAction;
use kq::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use kq_base::record::{BatchHeader, Marker, batches, decode};
use kq_base::types::{Millis, Offset, ProducerId};
use std::collections::{BTreeMap, BTreeSet};

/// What must be equal at an offset of both clusters. Compaction keeps all of it.
#[derive(Debug, PartialEq)]
struct Stored {
    timestamp: Millis,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    producer: (ProducerId, i16),
    is_transactional: bool,
    /// For a marker, whether it commits.
    marker: Option<bool>,
}

fn records_of(header: &BatchHeader, batch: &[u8]) -> Vec<(Offset, Stored)> {
    let decoded = decode(batch, usize::MAX).expect("whole batches");
    let stored = |record: kq_base::record::Record<'_>| Stored {
        timestamp: record.timestamp,
        key: record.key.map(<[u8]>::to_vec),
        value: record.value.map(<[u8]>::to_vec),
        producer: (header.producer_id, header.producer_epoch),
        is_transactional: header.is_transactional(),
        marker: Marker::read(batch).filter(|_| header.is_control()).map(|marker| marker.commit),
    };
    decoded.iter().map(|record| record.expect("whole records")).map(|record| (record.offset, stored(record))).collect()
}

/// The records from `start` on, with the markers.
fn records(log: &Content, start: Offset) -> BTreeMap<Offset, Stored> {
    let all = batches(&log.bytes).map(|batch| batch.expect("whole batches"));
    all.flat_map(|(header, batch)| records_of(&header, batch)).filter(|(offset, _)| *offset >= start).collect()
}

/// Compares a copy with the source below `end`. Returns the number of equal records.
fn compare(source: &Content, copy: &Content, end: Offset, is_compacted: bool) -> Result<u64, String> {
    let start = source.start.max(copy.start);
    let there = records(source, start);
    let here = records(copy, start);
    let offsets: BTreeSet<Offset> = there.keys().chain(here.keys()).copied().filter(|offset| *offset < end).collect();
    let mut equal = 0;
    for offset in offsets {
        match (there.get(&offset), here.get(&offset)) {
            (there, here) if there == here => equal += 1,
            // Each side compacts on its own. A promotion is also checked for the last value of each key.
            (None, _) | (_, None) if is_compacted => {}
            (there, here) => {
                return Err(format!("offset {offset} is {there:?} at the source and {here:?} in the copy"));
            }
        }
    }
    Ok(equal)
}

impl Cluster {
    /// The replicas of a partition on the running nodes, with their host indexes.
    fn replicas(&mut self, (topic, partition): TopicPartition) -> Vec<(usize, Content)> {
        let id = self.topics[topic].id;
        let logs = self.logs().into_iter();
        logs.filter(|(_, log)| Some(log.name.topic_id) == id && log.name.partition == partition).collect()
    }
}

impl Pair {
    /// Checks each group's offset in the first partition, whose copy ends at `end`. `before` has the source's offsets
    /// from before a promotion: a commit that was in doubt then may or may not have been copied.
    pub(super) fn check_offsets(&mut self, before: Option<Vec<Offset>>, end: Offset) -> Result<(), String> {
        let after = self.source_offsets()?;
        for (index, group) in GROUPS.into_iter().enumerate() {
            let (offset, epoch) = self.committed(Side::Target, group)?;
            let before = before.as_ref().map_or(-1, |before| before[index]);
            let after = after[index];
            let expected = before.min(after).min(end)..=before.max(after).min(end);
            if !expected.contains(&offset) || epoch != -1 {
                return Err(format!("{group} has offset {offset} in epoch {epoch}, and not one of {expected:?}"));
            }
        }
        Ok(())
    }

    pub(super) fn check_copies(&mut self, ends: &Ends, cutover: MirrorAction) -> Result<(), String> {
        self.source.await_convergence();
        self.target.await_convergence();
        self.check_violations()?;
        if let Some(offset) = self.early_writes.iter().find(|offset| **offset < ends[0].1) {
            return Err(format!("a write was accepted at {offset}, but copying ended at {}", ends[0].1));
        }
        for &(partition, end) in ends {
            let result = self.check_copy(partition, end, cutover).and_then(|()| self.check_read_committed(partition));
            result.map_err(|what| format!("{}, copied up to {end}: {what}", partition_name(partition)))?;
        }
        Ok(())
    }

    fn check_copy(&mut self, partition: TopicPartition, end: Offset, cutover: MirrorAction) -> Result<(), String> {
        let source = self.source.replicas(partition).swap_remove(0).1;
        let copy = self.target.replicas(partition).swap_remove(0).1;
        let topic = &self.source.topics[partition.0];
        let is_compacted = topic.cleanup == Cleanup::Compact;
        if end > source.end.min(copy.end) {
            return Err(format!("the source ends at {} and the copy at {}", source.end, copy.end));
        }
        crate::coverage::work("mirrored records compared", compare(&source, &copy, end, is_compacted)?);
        let added = records(&copy, end);
        let markers: Vec<bool> = added.values().filter_map(|record| record.marker).collect();
        if markers.contains(&true) || (cutover == MirrorAction::Promote && !markers.is_empty()) {
            return Err(format!("the cutover has added {added:?}"));
        }
        if cutover == MirrorAction::Promote {
            let oracle = &self.source.oracle;
            let id = topic.id.unwrap_or_default();
            let acked_end = oracle.max_high_watermark((id, partition.1)).max(oracle.transactions.acked_end(partition));
            if end < acked_end {
                return Err(format!("the source has acknowledged records up to {acked_end}"));
            }
            if is_compacted && source.end == end {
                compare_keys((0, &source), (1, &copy))?;
            }
        }
        Ok(())
    }

    /// Checks that each replica gives a `read_committed` consumer exactly the batches that the log's markers commit.
    pub(super) fn check_read_committed(&mut self, partition: TopicPartition) -> Result<(), String> {
        for (host, log) in self.target.replicas(partition) {
            let all = outcomes(&log, log.start);
            if let Some((header, ..)) = all.iter().find(|(header, _, outcome)| outcome.is_none() && header.count > 0) {
                return Err(format!("the transaction at {} is still open on n{}", header.base_offset, host + 1));
            }
            let committed: BTreeMap<Offset, bool> =
                all.iter().map(|(header, _, outcome)| (header.base_offset, *outcome == Some(true))).collect();
            let mut position = log.start;
            while position < log.end {
                let (next, found) = self.retry(|pair| pair.fetch_committed(host, partition, position))?;
                if let Some((offset, _)) = found.iter().find(|(at, is_kept)| committed.get(at) == Some(&!*is_kept)) {
                    return Err(format!("n{} gives a consumer the wrong outcome of the batch at {offset}", host + 1));
                }
                position = next;
            }
        }
        Ok(())
    }

    /// Returns the next position, and for each data batch its offset and whether a consumer keeps it.
    fn fetch_committed(
        &mut self,
        host: usize,
        (topic, partition): TopicPartition,
        fetch_offset: Offset,
    ) -> Result<(Offset, Vec<(Offset, bool)>), String> {
        let topic_id = self.target.topics[topic].id.unwrap_or_default();
        let store = self.target.hosts[host].process.as_ref().map(|process| &process.store);
        // Retention keeps running during the read.
        let start = store.and_then(|store| store.offsets((topic_id, partition))).map_or(0, |log| log.start);
        if start > fetch_offset {
            return Ok((start, Vec::new()));
        }
        let partitions =
            vec![FetchPartition { partition, fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
        let topics = vec![FetchTopic { topic_id, partitions, ..Default::default() }];
        let request = FetchRequest { isolation_level: 1, topics, ..Default::default() };
        let bytes = self.ask((Side::Target, Some(host)), 13, &request).ok_or("Fetch gets no response")?;
        let response: FetchResponse<'_> = read(&bytes, 13);
        let data = response.responses.first().and_then(|topic| topic.partitions.first()).ok_or("an empty response")?;
        let mut listed: Vec<(Offset, ProducerId)> =
            data.aborted_transactions.iter().flatten().map(|one| (one.first_offset, one.producer_id)).collect();
        let mut aborting = BTreeSet::new();
        let mut found = Vec::new();
        let mut next = fetch_offset;
        for batch in batches(data.records.as_ref().map_or(&[][..], |records| records.bytes())) {
            let (header, batch) = batch.expect("whole batches");
            aborting.extend(listed.extract_if(.., |(first, _)| *first <= header.last_offset()).map(|(_, id)| id));
            if !header.is_control() && header.count > 0 {
                let is_aborted = header.is_transactional() && aborting.contains(&header.producer_id);
                found.push((header.base_offset, !is_aborted));
            } else if header.is_control() && Marker::read(batch).is_some_and(|marker| !marker.commit) {
                aborting.remove(&header.producer_id);
            }
            next = next.max(header.next_offset());
        }
        if next > fetch_offset {
            return Ok((next, found));
        }
        let code = data.error_code;
        let stable = data.last_stable_offset;
        Err(format!("n{} returns nothing at {fetch_offset}: error {code}, last stable offset {stable}", host + 1))
    }

    /// Runs new clients on the target, with the final checks of every cluster, and looks for their records.
    pub(super) fn write_to_target(&mut self, ends: &Ends) -> Result<(), String> {
        let target = &mut self.target;
        for &((topic, partition), end) in ends {
            let topic = &target.topics[topic];
            let id = topic.id.unwrap_or_default();
            target.oracle.created(id, topic.partitions, Durability::Disk, topic.cleanup);
            target.oracle.partitions.entry((id, partition)).or_default().may_start_at = end;
            // A batch that is taken for a duplicate is acknowledged at one of these offsets.
            target.oracle.sending((id, partition), "a copied record");
            (0..end).for_each(|offset| target.oracle.observed((id, partition), offset, "a copied record"));
        }
        self.add_target_clients();
        let target = &mut self.target;
        target.finish();
        for &(partition, end) in ends {
            let Some((_, log)) = target.replicas(partition).pop() else { continue };
            let start = end.max(log.start);
            let own = records(&log, start).into_iter().filter(|(_, one)| one.producer.0 >= 0 && !one.is_transactional);
            let text = |value: Option<Vec<u8>>| String::from_utf8(value.unwrap_or_default()).expect("a text");
            let content = own.map(|(offset, record)| (offset, text(record.value))).collect();
            target.oracle.check((log.name.topic_id, partition.1), start, log.end, &content);
        }
        Ok(())
    }
}
