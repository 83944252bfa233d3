//! What must hold between the bucket, the local logs and the records that clients read.

use super::oracle::PartitionId;

use crate::workloads::client::Topic;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use kq_base::types::{Millis, Offset};
use kq_remote::{TOPICS_PREFIX, topic_prefix};
use std::ops::Range;

/// Time limit for the bucket to have every record and nothing else, in milliseconds.
const UPLOAD_MS_MAX: Millis = 10_000;
/// More than a segment holds.
const SEGMENT_BYTES_MAX: u64 = 6_000;
/// More than acks=all producers leave uncommitted on a deposed leader, whose retention counts those bytes.
const UNCOMMITTED_BYTES_MAX: u64 = 5_000;

fn retention_bytes(topic: &Topic) -> Option<u64> {
    topic.config("retention.bytes")?.parse().ok()
}

impl Cluster {
    fn partitions(&self) -> impl Iterator<Item = (&Topic, PartitionId)> {
        let known = self.topics.iter().filter_map(|topic| Some((topic, topic.id?)));
        known.flat_map(|(topic, id)| (0..topic.partitions).map(move |partition| (topic, (id, partition))))
    }

    /// The host and the offsets of each open replica.
    pub fn local_logs(&self, partition_id: PartitionId) -> impl Iterator<Item = (usize, Range<Offset>)> {
        self.processes().filter_map(move |(h, process)| Some((h, process.store.offsets(partition_id)?)))
    }

    /// No replica of a tiered partition has deleted a record that the bucket lacks, and no topic in use is swept.
    pub fn check_local_logs(&mut self) {
        let Some(store) = &self.store else { return };
        let violation = self.partitions().find_map(|(topic, partition_id)| {
            let manifest = store.bucket.manifest(partition_id);
            let name = &topic.name;
            let index = partition_id.1;
            if manifest.is_some_and(|manifest| manifest.is_deleted) {
                return Some(format!("{name}-{index} exists, but is being deleted from the bucket"));
            }
            let uploaded = manifest.map_or(0, |manifest| manifest.end);
            let (h, log) = self
                .local_logs(partition_id)
                .find(|(h, log)| topic.is_tiered() && log.start > uploaded && !self.hosts[*h].has_lost_data)?;
            Some(format!("{name}-{index} starts at {} on n{}, but ends at {uploaded} in the bucket", log.start, h + 1))
        });
        if let Some(what) = violation {
            self.oracle.violated(what);
        }
    }

    /// Waits until the bucket has every record within its retention, and no object that nothing refers to.
    pub fn await_uploads(&mut self) {
        let unfinished = |cluster: &Cluster| cluster.missing_upload().or_else(|| cluster.leaked_object());
        if self.store.is_some()
            && !self.advance_until(UPLOAD_MS_MAX, |cluster| unfinished(cluster).is_none())
            && let Some(what) = unfinished(self)
        {
            self.oracle.violated(format!("{UPLOAD_MS_MAX} ms after the last write, {what}"));
        }
        if self.store.is_some() && !self.await_point(UPLOAD_MS_MAX) {
            self.oracle.violated("no restore point completes".to_owned());
        }
        self.check_local_logs();
    }

    /// Waits for a restore point that begins after now.
    pub fn await_point(&mut self, within_ms: Millis) -> bool {
        let points = |cluster: &mut Cluster| -> Vec<String> {
            cluster.store().bucket.objects.keys().filter(|key| key.ends_with(".complete")).cloned().collect()
        };
        let before = points(self);
        // A deposed controller's point may still be on its way, beside the current one.
        self.advance_until(within_ms, |cluster| points(cluster).iter().filter(|key| !before.contains(key)).count() > 2)
    }

    pub fn missing_upload(&self) -> Option<String> {
        let bucket = &self.store.as_ref()?.bucket;
        self.partitions().find_map(|(topic, partition_id)| {
            let name = &topic.name;
            let index = partition_id.1;
            let manifest = bucket.manifest(partition_id);
            let (start, end, bytes) = manifest.map_or((0, 0, 0), |found| (found.start, found.end, found.bytes()));
            // A backup keeps what a local log has. On a slow disk, a segment of that can outgrow `segment.bytes`.
            let is_local = !topic.is_tiered() && self.local_logs(partition_id).any(|(_, log)| log.start <= start);
            if !is_local && retention_bytes(topic).is_some_and(|limit| bytes > limit + SEGMENT_BYTES_MAX) {
                return Some(format!("{name}-{index} has {bytes} bytes in the bucket, beyond its retention"));
            }
            let (_, log) = self.local_logs(partition_id).find(|(_, log)| !log.is_empty() && log.end > end)?;
            Some(format!("{name}-{index} ends at {}, but at {end} in the bucket", log.end))
        })
    }

    fn leaked_object(&self) -> Option<String> {
        let store = self.store.as_ref()?;
        let live: Vec<String> = self
            .processes()
            .flat_map(|(_, it)| it.store.manager.logs())
            .map(|(.., log)| topic_prefix(log.name().topic_id))
            .collect();
        let is_below = |prefixes: &[String], key: &str| prefixes.iter().any(|prefix| key.starts_with(prefix));
        let is_leaked = |key: &str| match is_below(&live, key) {
            true => !store.bucket.is_in_use(key),
            false => key.starts_with(TOPICS_PREFIX) && !store.foreign.contains(key),
        };
        store.bucket.objects.keys().find(|key| is_leaked(key)).map(|key| format!("{key} has leaked"))
    }

    /// Checks that the final reads began no later than retention and DeleteRecords allow.
    pub fn check_retention(&mut self) {
        for conn in &self.clients {
            let AnyClient::Consumer(consumer) = &conn.client else { continue };
            let (topic, Some((id, audit))) = (&self.topics[consumer.of().0], consumer.audited()) else { continue };
            let is_full = |limit: u64| audit.bytes + UNCOMMITTED_BYTES_MAX >= limit;
            let is_ordered = self.oracle.partitions.get(&id).is_none_or(|known| audit.start <= known.may_start_at);
            let is_gap =
                consumer.of() == (0, 0) && self.store.as_ref().is_some_and(|store| store.gap == (0..audit.start));
            if !is_ordered && !is_gap && !retention_bytes(topic).is_some_and(is_full) {
                let name = &topic.name;
                let start = audit.start;
                let bytes = audit.bytes;
                self.oracle.violated(format!("{name} has lost the records below {start}, and has only {bytes} bytes"));
            }
        }
    }
}
